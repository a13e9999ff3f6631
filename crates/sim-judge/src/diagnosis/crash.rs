//! The conditions of the causes that the crash of a store exposes.

use seedlog::time::Instant;

use super::{Cause, Evidence, Explanation};
use crate::call::{Access, Call, TableName};
use crate::history::{Destination, Name};

impl Evidence<'_> {
    /// Returns when the store of a committed write crashed next.
    fn crash_after(&self, write: &Call) -> Option<Instant> {
        let committed = write.committed.filter(|_| write.is_change())?;
        self.faults(None).find_map(|(at, fault)| {
            (fault.store.as_deref() == Some(&write.operation.dependency) && committed <= at)
                .then_some(at)
        })
    }

    /// Explains the loss of a write to an unlogged table. A routine may have written `table`.
    fn explain_unlogged(&self, write: &Call, table: Option<&Name>) -> Option<Explanation> {
        let mut unlogged = self.history.database.unlogged_tables.iter();
        let name = unlogged.find(|name| {
            write.operation.is_on_table(name) || table.is_some_and(|table| **table == ***name)
        })?;
        let text = format!("the recovery emptied the unlogged {}", TableName::parse(name));
        Some(
            Explanation::at_call(Cause::UnloggedTable, write)
                .with_fact(self.crash_after(write)?, text),
        )
    }

    fn explain_asynchronous(&self, write: &Call) -> Option<Explanation> {
        let crashed = write.has_asynchronous_commit.then(|| self.crash_after(write))??;
        let text = format!("the commit of {} had not waited for the disk", write.operation);
        Some(Explanation::at_call(Cause::AsynchronousCommit, write).with_fact(crashed, text))
    }

    /// Explains a missing output whose row or outbox entry was committed before a crash.
    pub(super) fn explain_loss_in_crash(
        &self,
        input: usize,
        output: &Destination,
    ) -> Option<Explanation> {
        self.faults(None).find(|(_, fault)| fault.store.is_some())?;
        let history = self.history;
        let was_relayed = history.calls_of(input).any(|call| call.has_polled(input));
        let is_streamed = output.table().is_none()
            && self.baseline_calls(input).any(|call| call.replication.is_some());
        let write = history.calls_of(input).rfind(|call| {
            let is_queued = !was_relayed
                && (self.baseline.history.is_polled(&call.operation.object)
                    || (is_streamed
                        && call.has_asynchronous_commit
                        && call.operation.access != Access::Delete));
            let is_routine = call.operation.access == Access::Write
                && output.table().is_some()
                && output.location() == call.operation.dependency;
            call.has_effect() && (output.is_written_by(call) || is_queued || is_routine)
        })?;
        self.explain_unlogged(write, output.table()).or_else(|| self.explain_asynchronous(write))
    }

    /// Explains repeated work by a marker that was written both before and after a crash.
    pub(super) fn explain_unlogged_marker(&self, input: usize) -> Option<Explanation> {
        let writes: Vec<&Call> =
            self.history.calls_of(input).filter(|call| call.has_effect()).collect();
        // A marker is written before the work, or is looked up.
        let first = self.baseline_calls(input).next()?;
        let mut markers =
            writes.iter().filter(|call| call.operation.has_same_object(&first.operation));
        let marker = markers.next()?;
        let crashed = self.crash_after(marker)?;
        self.explain_unlogged(marker, None).filter(|_| markers.any(|again| again.at > crashed))
    }

    /// Explains wrong rows in a table, or in any, for which the right writes were committed.
    pub(super) fn explain_state_after_crash(&self, table: Option<&Name>) -> Option<Explanation> {
        let mut writes = (self.history.calls.iter().rev())
            .filter(|call| table.is_none_or(|table| call.operation.is_on_table(table)));
        let is_undisturbed =
            !(0..self.history.inputs.len()).any(|input| self.history.is_disturbed(input));
        writes.find_map(|write| {
            let unlogged =
                self.explain_unlogged(write, None).filter(|_| table.is_some() || is_undisturbed);
            unlogged.or_else(|| self.explain_asynchronous(write).filter(|_| is_undisturbed))
        })
    }
}
