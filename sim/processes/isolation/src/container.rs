//! What a command needs to run in an image, and what it reports back.

use std::io::{self, Read as _};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

/// The command becomes PID 1, with its own root directory.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Container {
    /// The files of the image, which are not changed.
    pub image: PathBuf,
    /// The directory that gets the changes.
    pub writable_layer: PathBuf,
    /// A directory for this start alone, on the same file system.
    pub scratch: PathBuf,
    /// These are its only IDs. Every file appears to belong to them.
    pub user: u32,
    pub group: u32,
    pub host_name: String,
    pub working_directory: PathBuf,
    /// They are applied in this order.
    pub mounts: Vec<Mount>,
    /// Gets the first other user or group ID to which root tries to switch.
    pub other_id: Arc<OnceLock<u32>>,
}

/// A file or a directory of this machine that a container sees at another path.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Mount {
    pub source: PathBuf,
    pub target: PathBuf,
}

impl Mount {
    pub fn new(source: impl Into<PathBuf>, target: impl Into<PathBuf>) -> Mount {
        Mount { source: source.into(), target: target.into() }
    }
}

/// A step between the start of a command and its program.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::VariantArray)]
#[non_exhaustive]
pub enum Step {
    Namespaces,
    Overlay,
    Proc,
    SystemFiles,
    Mounts,
    WorkingDirectory,
    User,
}

impl Step {
    #[must_use]
    pub const fn action(self) -> &'static str {
        match self {
            Step::Namespaces => "create its namespaces",
            Step::Overlay => "mount a writable layer",
            Step::Proc => "mount /proc",
            Step::SystemFiles => "create /dev, /sys and /etc",
            Step::Mounts => "mount the volumes",
            Step::WorkingDirectory => "enter the working directory",
            Step::User => "switch to the user",
        }
    }
}

/// What a command in a container reports.
pub struct Contained {
    pub(crate) process: UnixStream,
    pub(crate) failure: UnixStream,
}

fn receive<const N: usize>(mut socket: &UnixStream) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    socket.set_nonblocking(true)?;
    socket.read_exact(&mut bytes).map(|()| bytes)
}

impl Contained {
    /// Returns the ID of its PID 1 on this machine, once, after the command was spawned.
    #[must_use]
    pub fn take_process(&self) -> Option<u32> {
        receive(&self.process).ok().map(u32::from_ne_bytes)
    }

    /// Returns the step at which the spawning has failed, unless that was the program itself.
    #[must_use]
    pub fn take_failed_step(&self) -> Option<Step> {
        let index = usize::from_ne_bytes(receive(&self.failure).ok()?);
        <Step as strum::VariantArray>::VARIANTS.get(index).copied()
    }
}
