//! The storage of a node, in memory or in files.

mod batches;
mod blocks;
mod change;
mod checkpoints;
mod content;
mod files;
mod log;
mod memory;
mod naming;
mod segment;
mod sync;
#[cfg(test)]
mod tests;
mod worker;

use std::time::Duration;

use bytes::Bytes;
use seedlog::machine::{Effect, Input, Survived};
use seedlog::message::LogRange;
use seedlog::message::overview::LogDirectory;

pub use files::{Files, hold};
pub use memory::Memory;
pub use sync::{create_dir, save};

use crate::error::StorageError;
use crate::mailbox::Mailbox;

/// How long to wait for a port or directory that is in use. The processes of a killed cluster exit
/// shortly after it, or later if the disk is busy.
pub const RELEASE_TIMEOUT: Duration = Duration::from_secs(3);

/// Stores the logs and small files of a node.
pub enum Disk {
    Memory(Memory),
    Files(Box<Files>),
}

impl Default for Disk {
    fn default() -> Self {
        Disk::Memory(Memory::default())
    }
}

impl Disk {
    /// Returns the state for a new incarnation. Completions of later effects are sent to `mailbox`.
    ///
    /// # Errors
    /// Returns an error with the path if a file cannot be read.
    pub fn recover(&mut self, mailbox: &Mailbox) -> Result<Survived, StorageError> {
        match self {
            Disk::Memory(memory) => Ok(memory.recover()),
            Disk::Files(files) => files.recover(mailbox),
        }
    }

    /// Reads the batches for a fetch response.
    pub fn read(&self, range: LogRange) -> Vec<Bytes> {
        match self {
            Disk::Memory(memory) => memory.read(range),
            Disk::Files(files) => files.read(range),
        }
    }

    /// Returns the data directory, if the logs are in files.
    pub fn describe(&self) -> Option<LogDirectory> {
        match self {
            Disk::Memory(_) => None,
            Disk::Files(files) => files.describe(),
        }
    }

    /// Executes a disk effect, and returns its result if that is available immediately. Returns any
    /// other effect as `Err`.
    pub fn execute(&mut self, effect: Effect) -> Result<Option<Input>, Effect> {
        match self {
            Disk::Memory(memory) => memory.execute(effect),
            Disk::Files(files) => files.execute(effect),
        }
    }
}
