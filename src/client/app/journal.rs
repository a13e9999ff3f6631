//! What has passed between an application and the clients inside it, for checkers. These calls
//! never leave the process, so no effect shows them.

use alloc::vec::Vec;

use crate::client::app::engine::Todo;
pub use crate::client::app::engine::{Ask, Purpose};
pub use crate::client::app::task::TaskRef;
use crate::event::ApplicationNote;
use crate::ids::Offset;
use crate::op::Outcome;
use crate::time::Instant;

/// What an application has done for one cause.
#[derive(Clone, Debug)]
pub struct Entry {
    pub cause: Cause,
    pub asks: Vec<Ask>,
    pub notes: Vec<ApplicationNote>,
}

/// Why an application has done something.
#[derive(Clone, Debug)]
pub enum Cause {
    /// A call has ended.
    Outcome(Purpose, Outcome),
    /// It has taken all outcomes, and does what is possible now.
    Work {
        /// How far each partition of the changelog is read.
        restored: Vec<(i32, Offset)>,
        /// When it wants to go on, if no outcome comes first.
        wake: Option<Instant>,
    },
}

/// The entries of the last step.
#[derive(Clone, Debug, Default)]
pub(super) struct Journal {
    /// None unless the journal is kept.
    pub entries: Option<Vec<Entry>>,
    /// How many asks and notes of the present turn have their entries.
    written: (usize, usize),
}

impl Journal {
    pub fn kept() -> Self {
        Journal { entries: Some(Vec::new()), written: (0, 0) }
    }

    /// Spares the copy of an outcome that nobody will read.
    pub fn cause(&self, cause: impl FnOnce() -> Cause) -> Option<Cause> {
        self.entries.is_some().then(cause)
    }

    /// Writes down what that cause has added to the turn.
    pub fn write(&mut self, cause: Option<Cause>, todo: &Todo) {
        let (Some(cause), Some(entries)) = (cause, &mut self.entries) else { return };
        let (asks, notes) = self.written;
        self.written = match cause {
            Cause::Outcome(..) => (todo.asks.len(), todo.notes.len()),
            Cause::Work { .. } => (0, 0),
        };
        let (asks, notes) = (todo.asks[asks..].to_vec(), todo.notes[notes..].to_vec());
        entries.push(Entry { cause, asks, notes });
    }
}
