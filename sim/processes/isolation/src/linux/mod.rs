//! Isolation on Linux.
//!
//! A seccomp `filter` suspends each `call` that names a server, a file or a process, and
//! `intercept` decides on it. `tcp` connects a socket to the one port of the `gateway`, from where
//! a server takes the connection or a `relay` copies its bytes. `unix` decides on Unix sockets, and
//! `changes` on writes to `files`. `datagrams` serves a `dns` server, which gives addresses to
//! `names`.
//!
//! With `namespaces`, the `interfaces` of a `network` lead nowhere, `mounts` point the resolvers at
//! that server, and an `overlay` takes the changes to files. No other port is bound there, so the
//! processes can listen on those that they connect to. `listeners` tells where they do.
//!
//! Without namespaces, this process creates all Internet sockets, and keeps them on the `loopback`
//! interface. `udp` sends each `message` of theirs, and `landlock` protects the files a second
//! time.
//!
//! A container gets its files from `root`, and has one `identity`.
//!
//! Only descriptors keep the namespaces alive, so nothing is left if this process is killed.
//! `diagnosis` explains a failure to create them. All unsafe code is in `sys`.

mod call;
mod changes;
mod context;
mod datagrams;
mod diagnosis;
mod dns;
mod files;
mod filter;
mod gateway;
mod identity;
mod intercept;
mod interfaces;
mod landlock;
mod listeners;
mod loopback;
mod message;
mod mounts;
mod moves;
mod names;
mod namespaces;
mod network;
mod overlay;
mod paths;
mod probe;
mod relay;
mod root;
mod saved;
mod sys;
mod tcp;
mod udp;
mod unix;

pub use self::files::Files;
pub use self::network::Network;
pub use self::probe::{can_intercept, check_containers, try_namespaces};
