//! The writes without an input that a counted output gets only in trials with faults.

use std::collections::BTreeMap;

use seedlog::time::Instant;

use super::{Survey, Write};
use crate::claim::Kind;
use crate::fault::{Action, Class, describe_all};
use crate::history::{Destination, Event, Fields, History};
use crate::inventory::{ExtraWrites, Gap, Method, Status};

/// So many writes between the outputs of different inputs are no longer one periodic report.
const MIN_OCCASIONS: usize = 3;
const MAX_EXAMPLE_FIELDS: usize = 3;
const MAX_FIELD_BYTES: usize = 60;

impl ExtraWrites {
    fn new(history: &History, destination: &Destination, writes: &[Write<'_>]) -> ExtraWrites {
        let first = writes.first().map_or(Instant::FAR, |write| write.at);
        let since = if writes.is_empty() { Instant::ZERO } else { history.round_start(first) };
        let events = history.events.iter().filter(|event| (since..=first).contains(&event.at));
        let update = destination
            .topic()
            .and_then(|topic| history.updates_in(topic).find(|update| update.at >= first));
        ExtraWrites {
            count: writes.len(),
            faults: describe_all(&Vec::from_iter(events.filter_map(Event::fault).cloned())),
            example: update
                .filter(|_| !history.lineage().follows(destination))
                .and_then(|update| describe_fields(&update.fields)),
        }
    }
}

/// Leaves out long values, because a part of a secret would not be redacted.
fn describe_fields(fields: &Fields) -> Option<String> {
    let short = fields.iter().filter_map(|(path, field)| {
        let text = field.text().filter(|text| text.len() <= MAX_FIELD_BYTES)?;
        Some(if text.contains(char::is_control) {
            format!("{path} = {text:?}")
        } else {
            format!("{path} = {text}")
        })
    });
    let shown = Vec::from_iter(short.take(MAX_EXAMPLE_FIELDS));
    (!shown.is_empty()).then(|| shown.join(", "))
}

/// Returns whether a fault changes only how valid inputs are stored in their topic.
fn changes_format(action: Action) -> bool {
    (action.class() == Class::Load && !action.is_workload())
        || matches!(action, Action::CompactedInput | Action::AbortedTransactions)
}

/// Returns whether a round had another format of inputs by some time, and nothing to report.
fn has_only_other_format(history: &History, at: Instant) -> bool {
    let round = history.round_start(at)..=at;
    let events = history.events.iter().filter(|event| round.contains(&event.at));
    let mut actions = events.filter_map(Event::fault).map(|fault| fault.action);
    actions.clone().any(changes_format)
        && actions.all(|action| changes_format(action) || action.is_workload())
}

/// Returns whether an output has the value of a transaction marker: version 0 in two bytes, and a
/// small coordinator epoch in four. A field has binary values as escaped text.
fn has_copied_marker(history: &History, destination: &Destination) -> bool {
    let updates = destination.topic().into_iter().flat_map(|topic| history.updates_in(topic));
    updates.filter_map(|update| update.fields.get("value")?.text()).any(|text| {
        let bytes = text.replace(['"', '\\'], "");
        bytes.strip_prefix("x00x00x00x00x00").is_some_and(|last| (1..=3).contains(&last.len()))
    })
}

/// A write without an input, with the number of outputs before it.
struct Occasion {
    at: Instant,
    outputs: usize,
}

impl Survey<'_> {
    /// Returns the status of a destination that has counted outputs, and writes without an input.
    /// After a fault, those can be duplicates or wrong outputs, but cannot hide a missing one.
    pub(super) fn with_extra_writes(
        &self,
        destination: &Destination,
        writes: &[Write<'_>],
    ) -> Status {
        if !self.is_trial {
            return Status::Unknown(Gap::SomeWithoutInput);
        }
        let history = self.history;
        let mut in_format = writes.to_vec();
        in_format.retain(|write| has_only_other_format(history, write.at));
        let is_judged = self.baseline.judged.contains(destination);
        let is_limited =
            self.scope.forbids_duplicates_in(destination) || self.scope.claims(Kind::Changed);
        let is_unexplained = !in_format.is_empty()
            && (has_copied_marker(history, destination)
                || self.are_frequent(destination, &in_format));
        if is_judged && is_unexplained {
            Status::Unknown(Gap::InOtherFormat(ExtraWrites::new(history, destination, &in_format)))
        } else if is_judged && is_limited {
            Status::Unknown(Gap::ExtraWrite)
        } else {
            let extra = ExtraWrites::new(history, destination, writes);
            Status::Judged(Method::DespiteExtraWrites(extra))
        }
    }

    /// Returns whether some writes are too early or too close together for a periodic report. The
    /// run without faults would have shown a timer or a counter with so short a period.
    fn are_frequent(&self, destination: &Destination, writes: &[Write<'_>]) -> bool {
        let normal = &self.baseline.history;
        let end = normal.requests.values().copied().fold(normal.active, Instant::max);
        let duration = end.since(normal.inputs().first().map_or(end, |trace| trace.written));
        let mut arrivals: Vec<Instant> = (self.history.inputs().iter())
            .filter_map(|trace| trace.arrivals(destination).first().copied())
            .collect();
        arrivals.sort_unstable();
        let mut by_instance: BTreeMap<&str, Vec<Occasion>> = BTreeMap::new();
        for write in writes {
            let outputs = arrivals.partition_point(|at| *at <= write.at);
            let is_early = self
                .history
                .inputs()
                .first()
                .is_some_and(|trace| write.at < trace.written + duration / 2);
            if is_early && outputs <= normal.inputs().len() / 2 {
                return true;
            }
            let occasions = by_instance.entry(write.by).or_default();
            if occasions.last().is_none_or(|last| last.outputs < outputs) {
                occasions.push(Occasion { at: write.at, outputs });
            }
        }
        by_instance.values().flat_map(|occasions| occasions.windows(MIN_OCCASIONS)).any(|window| {
            let [first, .., last] = window else { return false };
            last.at.since(first.at) < duration
                && last.outputs - first.outputs < normal.inputs().len()
        })
    }
}
