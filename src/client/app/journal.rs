//! A log of the calls between an application and its embedded clients, for checkers. These calls
//! stay inside the process, so they do not appear as effects.

use alloc::vec::Vec;

use crate::client::app::engine::TurnOutput;
pub use crate::client::app::engine::{Command, Purpose};
pub use crate::client::app::task::TaskRef;

use crate::event::ApplicationNote;
use crate::ids::Offset;
use crate::op::Outcome;
use crate::time::Instant;

/// The actions that an application took for one cause.
#[derive(Clone, Debug)]
pub struct Entry {
    pub cause: Cause,
    pub asks: Vec<Command>,
    pub notes: Vec<ApplicationNote>,
}

/// The cause of an application's actions.
#[derive(Clone, Debug)]
pub enum Cause {
    /// A call returned.
    Outcome(Purpose, Outcome),
    /// The engine handled all outcomes and then did the work that was possible.
    Work {
        /// The restore position in each changelog partition.
        restored: Vec<(i32, Offset)>,
        /// The next wake-up, unless an outcome arrives first.
        wake: Option<Instant>,
    },
}

/// The entries of the last step.
#[derive(Clone, Debug, Default)]
pub(super) struct Journal {
    /// `None` if the journal is disabled.
    pub entries: Option<Vec<Entry>>,
    /// How many commands and notes of the current turn are already in the journal.
    written: (usize, usize),
}

impl Journal {
    pub fn enabled() -> Self {
        Journal { entries: Some(Vec::new()), written: (0, 0) }
    }

    /// Builds the cause only if the journal is enabled, to avoid copying the outcome.
    pub fn cause(&self, cause: impl FnOnce() -> Cause) -> Option<Cause> {
        self.entries.is_some().then(cause)
    }

    /// Records the commands and notes that `cause` added to the turn.
    pub fn write(&mut self, cause: Option<Cause>, turn: &TurnOutput) {
        let Some(cause) = cause else { return };
        let Some(entries) = &mut self.entries else { return };
        let (commands, notes) = self.written;
        self.written = match cause {
            Cause::Outcome(..) => (turn.commands.len(), turn.notes.len()),
            Cause::Work { .. } => (0, 0),
        };
        let commands = turn.commands[commands..].to_vec();
        let notes = turn.notes[notes..].to_vec();
        entries.push(Entry { cause, asks: commands, notes });
    }
}
