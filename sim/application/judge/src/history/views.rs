//! Read access to the views of a history. Only an observation changes them, so that a recording
//! always has the same views as its test.

use super::lineage::Lineage;
use super::{History, Journal, Observed, Tables, Trace, Update};
use crate::call::Call;

impl History {
    /// A trial with faults needs the lineage of its baseline.
    pub fn new(observed: Observed, lineage: Lineage, is_recorded: bool) -> History {
        History {
            observed,
            lineage,
            journal: is_recorded.then(Journal::default),
            ..History::default()
        }
    }

    pub const fn inputs(&self) -> &[Trace] {
        self.inputs.as_slice()
    }

    pub const fn updates(&self) -> &[Update] {
        self.updates.as_slice()
    }

    pub const fn calls(&self) -> &[Call] {
        self.calls.as_slice()
    }

    pub const fn tables(&self) -> &Tables {
        &self.tables
    }

    /// Only a run without faults has these.
    pub const fn tables_after_first_pass(&self) -> &Tables {
        &self.tables_after_first_pass
    }

    pub const fn lineage(&self) -> &Lineage {
        &self.lineage
    }
}

/// Tests build and damage histories directly.
#[cfg(any(test, feature = "fixtures"))]
impl History {
    pub const fn inputs_mut(&mut self) -> &mut Vec<Trace> {
        &mut self.inputs
    }

    pub const fn updates_mut(&mut self) -> &mut Vec<Update> {
        &mut self.updates
    }

    pub const fn calls_mut(&mut self) -> &mut Vec<Call> {
        &mut self.calls
    }

    pub const fn tables_mut(&mut self) -> &mut Tables {
        &mut self.tables
    }

    pub const fn tables_after_first_pass_mut(&mut self) -> &mut Tables {
        &mut self.tables_after_first_pass
    }

    pub const fn lineage_mut(&mut self) -> &mut Lineage {
        &mut self.lineage
    }
}
