//! The writes that the crash of a store may have undone.

use seedlog::time::Instant;

use super::Evidence;
use super::symptoms::Symptoms;
use crate::call::{Access, Call};
use crate::history::{Destination, Name};
use crate::verdict::Problem;

pub(super) struct CrashedWrite<'a> {
    pub write: &'a Call,
    /// The table that lacks the output.
    pub table: Option<Name>,
}

/// A table with wrong rows, or all tables if a check has failed.
pub(super) struct WrongTable<'a> {
    /// The latest is first.
    pub writes: Vec<&'a Call>,
    pub is_named: bool,
    /// Whether no input was delivered again, and no write has failed.
    pub is_undisturbed: bool,
}

impl<'a> Evidence<'a> {
    /// Returns when the store of a committed write crashed next.
    pub(super) fn crash_after(&self, write: &Call) -> Option<Instant> {
        let committed = write.committed.filter(|_| write.is_change())?;
        self.faults(None).find_map(|(at, fault)| {
            (fault.store.as_deref() == Some(&write.operation.dependency) && committed <= at)
                .then_some(at)
        })
    }

    /// Returns the committed row or outbox entry for a missing output, if a store has crashed.
    pub(super) fn crashed_write(
        &self,
        input: usize,
        output: &Destination,
    ) -> Option<CrashedWrite<'a>> {
        self.faults(None).find(|(_, fault)| fault.store.is_some())?;
        let history = self.history;
        let was_relayed = history.calls_of(input).any(|call| call.has_polled(input));
        let is_streamed = output.table().is_none()
            && self.baseline_calls(input).any(|call| call.replication.is_some());
        let write = history.calls_of(input).rfind(|call| {
            let is_unstreamed = is_streamed
                && call.has_asynchronous_commit
                && call.operation.access != Access::Delete;
            let is_queued = !was_relayed
                && (is_unstreamed || self.baseline.history.is_polled(&call.operation.object));
            let is_routine = call.operation.access == Access::Write
                && output.table().is_some()
                && output.location() == call.operation.dependency;
            call.has_effect() && (output.is_written_by(call) || is_queued || is_routine)
        })?;
        Some(CrashedWrite { write, table: output.table().cloned() })
    }

    pub(super) fn is_lost_in_crash(&self, problem: &Problem) -> bool {
        let crashed = self.crashed_write(problem.input, &problem.destination);
        Symptoms { crashed, ..self.symptoms() }.explain().is_some()
    }

    pub(super) fn wrong_table(&self, table: Option<&Name>) -> WrongTable<'a> {
        let history = self.history;
        let writes = history
            .calls()
            .iter()
            .rev()
            .filter(|call| table.is_none_or(|table| call.operation.is_on_table(table)));
        let is_undisturbed = !(0..history.inputs().len()).any(|input| history.is_disturbed(input));
        WrongTable { writes: writes.collect(), is_named: table.is_some(), is_undisturbed }
    }
}
