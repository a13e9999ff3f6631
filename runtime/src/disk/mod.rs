//! What a process keeps over a restart: in memory, or in files.

mod batches;
mod change;
mod content;
mod files;
mod log;
mod memory;
mod segment;
#[cfg(test)]
mod tests;
mod worker;

use std::time::Duration;

use bytes::Bytes;
use seedlog::machine::{Effect, Input, Survived};
use seedlog::message::LogRange;

pub use files::{Files, hold};
pub use memory::Memory;
pub use worker::save;

use crate::mailbox::Mailbox;

/// How long a port or a directory that is in use is waited for: the processes of a cluster that
/// was killed end a moment after it, and later if their disk is busy.
pub const RELEASE_TIMEOUT: Duration = Duration::from_secs(3);

/// Where a process keeps its logs and small files.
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
    /// What the next incarnation finds. It is told in `mail` what was done since it asked.
    ///
    /// # Errors
    /// A file cannot be read: which, and why.
    pub fn survived(&mut self, mail: &Mailbox) -> Result<Survived, String> {
        match self {
            Disk::Memory(memory) => Ok(memory.survived()),
            Disk::Files(files) => files.survived(mail),
        }
    }

    /// The batches that an answer names.
    pub fn read(&self, range: LogRange) -> Vec<Bytes> {
        match self {
            Disk::Memory(memory) => memory.read(range),
            Disk::Files(files) => files.read(range),
        }
    }

    /// Carries out an effect on the disk, and says what it leads to if that is known at once;
    /// others come back.
    pub fn carry_out(&mut self, effect: Effect) -> Result<Option<Input>, Effect> {
        match self {
            Disk::Memory(memory) => memory.carry_out(effect),
            Disk::Files(files) => files.carry_out(effect),
        }
    }
}
