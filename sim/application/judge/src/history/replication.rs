//! What the relays of change data capture have read and confirmed.

use std::time::Duration;

use super::History;
use crate::call::{Call, Replication};

fn has_succeeded(call: &Call, kind: Replication) -> bool {
    call.replication == Some(kind) && call.executed.is_some() && call.rows != Some(0)
}

impl History {
    pub fn replication_calls(&self, kind: Replication) -> impl DoubleEndedIterator<Item = &Call> {
        self.calls.iter().filter(move |call| has_succeeded(call, kind))
    }

    pub fn reads_changes(&self, process: &str) -> bool {
        self.replication_calls(Replication::Change).any(|call| call.by.process() == process)
    }

    /// Returns the last time that a process got a change of an input.
    pub fn last_change(&self, input: usize, process: &str) -> Option<&Call> {
        self.calls_of(input)
            .rfind(|call| has_succeeded(call, Replication::Change) && call.by.process() == process)
    }

    /// Returns the confirmation of that change. One whose position is not known counts because the
    /// change has not been read since.
    pub fn confirmation(&self, input: usize, process: &str) -> Option<&Call> {
        let change = self.last_change(input, process)?;
        let mut indexes = self.inputs[input].calls.iter();
        let later = &self.calls[*indexes.rfind(|index| self.calls[**index].at <= change.at)?..];
        let unknown = later.iter().filter(|call| call.rows.is_none());
        self.calls_of(input).chain(unknown).find(|call| {
            has_succeeded(call, Replication::Confirmation)
                && call.by == change.by
                && call.at >= change.at
        })
    }

    /// Returns the longest time that a process took to confirm a change, if it confirmed any.
    pub fn confirmation_delay(&self, process: &str) -> Option<Duration> {
        let delays = (0..self.inputs.len()).filter_map(|input| {
            Some(self.confirmation(input, process)?.at.since(self.last_change(input, process)?.at))
        });
        delays.max()
    }
}
