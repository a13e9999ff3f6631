//! A private network for unmodified processes, on Linux and without root.
//!
//! In a [`Network`], every name resolves to an address of its own. Each TCP connection goes to a
//! [`Router`], unless a process of the network listens at its destination. This prevents accidents.
//! It is no sandbox for hostile code, because the processes keep their access to files. A command
//! in a [`Container`] has only the files of an image.
//!
//! This crate is internal. Use the `sim` command.

mod container;
mod descriptors;
mod error;
mod proc_net;
mod router;

#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
#[path = "linux/mod.rs"]
mod platform;
#[cfg(not(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64"))))]
#[path = "other.rs"]
mod platform;

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

pub use container::{Contained, Container, Mount, Step};
pub use descriptors::close_files_on_exec;
pub use error::Unavailable;
#[doc(hidden)]
pub use proc_net::parse_proc_address;
pub use router::{Destination, Progress, Route, Router};
use seedlog_clock::Clock;

/// Dropping a network closes its connections. Its processes keep running, but cannot connect.
pub struct Network(platform::Network);

impl Network {
    /// Checks that this system allows private networks.
    ///
    /// # Errors
    /// The error names the cause and the fix.
    pub fn check() -> Result<(), Unavailable> {
        platform::Network::check()
    }

    /// Creates a network whose own address depends only on `number`.
    ///
    /// # Errors
    /// Fails as [`Network::check`] does.
    pub fn new(number: u16, router: Arc<dyn Router>, clock: &Clock) -> Result<Self, Unavailable> {
        platform::Network::new(number, router, clock).map(Network)
    }

    /// Makes a command start in this network, or not at all. Start it once, with [`Clock::spawn`].
    ///
    /// # Errors
    /// Fails if this process cannot have more files or threads.
    pub fn isolate(&self, command: &mut Command) -> io::Result<()> {
        self.isolate_with_files(command, &BTreeMap::new())
    }

    /// Is like [`Network::isolate`]. Only this command sees each existing file that is a key of
    /// `replaced` with the content of the file that is its value.
    ///
    /// # Errors
    /// Fails as [`Network::isolate`] does.
    pub fn isolate_with_files(
        &self,
        command: &mut Command,
        replaced: &BTreeMap<PathBuf, PathBuf>,
    ) -> io::Result<()> {
        self.0.isolate(command, replaced)
    }

    /// Checks that this system can run containers whose writable layers are in a directory.
    ///
    /// # Errors
    /// The error names the cause and the fix.
    pub fn check_containers(directory: &Path) -> Result<(), Unavailable> {
        platform::Network::check_containers(directory)
    }

    /// Is like [`Network::isolate`]. Start the command with [`Clock::spawn_sibling`].
    ///
    /// # Errors
    /// Also fails if the directories of the container cannot be created.
    pub fn contain(&self, command: &mut Command, container: &Container) -> io::Result<Contained> {
        self.0.contain(command, container)
    }

    /// Returns the address to which the name of this host resolves in the network.
    #[must_use]
    pub fn address(&self) -> Ipv4Addr {
        self.0.address()
    }

    /// Returns where the processes listen for TCP connections.
    ///
    /// # Errors
    /// Fails if `/proc` cannot be read.
    pub fn listeners(&self) -> io::Result<Vec<SocketAddr>> {
        self.0.listeners()
    }

    /// Connects to the process that listens on a port, at any address.
    ///
    /// # Errors
    /// The connection is refused if there is none.
    pub fn connect(&self, port: u16) -> io::Result<TcpStream> {
        self.0.connect(port)
    }

    /// Returns whether a process of this network has bound a Unix socket by an absolute path.
    #[must_use]
    pub fn owns_socket(&self, path: &Path) -> bool {
        self.0.owns_socket(path)
    }
}
