//! Runs private servers in a temporary directory, and removes both afterwards.
//!
//! A [`Directory`] has a watchdog, which also cleans up if this process is killed. Each
//! [`ServerProcess`] whose command was passed to [`Directory::supervise`] ends with it.
//!
//! This crate is internal. Use the `sim` command.
#![expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "it runs real servers")]

mod directory;
mod files;
mod process;
mod random;
#[cfg(test)]
mod tests;

pub use directory::{Cleanup, Directory};
pub use files::{copy_tree, create_private_file, find_program};
pub use process::{ServerProcess, Startup, lock_spawning};
pub use random::random_id;
