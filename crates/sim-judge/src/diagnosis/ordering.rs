//! The conditions of the causes that lie in the order of reads, writes and commits.

use std::collections::BTreeSet;

use super::entity::Entity;
use super::{Cause, Diagnosis, Evidence, Explanation, Fact};
use crate::call::{Access, Call};
use crate::claim::Kind;
use crate::fault::{Action, Fault};
use crate::history::{Destination, Fetch, History, Logged, Name};
use crate::overwrites::StaleWrite;
use crate::tokens::token;
use crate::verdict::{Violation, diversions, stale_writes_to};

impl<'a> Entity<'a> {
    /// Returns the writes whose transaction was open when their instance published an event.
    pub fn announced_writes(&self) -> impl Iterator<Item = &'a Call> {
        self.calls.iter().copied().filter(|write| {
            write.is_change()
                && write.is_in_transaction
                && self.batches().any(|batch| {
                    batch.by == write.by
                        && batch.transactional_id.is_none()
                        && self.history.logged(batch) == Logged::Readable
                        && write.at <= batch.at
                        && write
                            .committed
                            .or(write.failure.as_ref().map(|failure| failure.at))
                            .is_none_or(|end| batch.at < end)
                })
        })
    }

    /// Finds a handler of an event that has not found the row of which the event tells.
    pub fn event_before_commit(&self) -> Option<Explanation> {
        let fetches = self.inputs.iter().flat_map(|input| &self.history.inputs[*input].fetches);
        let write = self.announced_writes().find(|write| {
            let lookups = self.calls.iter().filter(|call| {
                call.transaction != write.transaction
                    && call.operation.access != Access::Insert
                    && call.operation.has_same_object(&write.operation)
            });
            lookups.max_by_key(|call| call.at).is_some_and(|lookup| {
                lookup.rows == Some(0)
                    && lookup.failure.is_none()
                    && write.committed.is_none_or(|at| lookup.at < at)
                    && fetches.clone().any(|fetch| {
                        fetch.by == lookup.by
                            && (write.at..=lookup.at).contains(&fetch.at)
                            && self.batches().any(|batch| batch.to.topic == fetch.topic)
                    })
            })
        })?;
        Some(Explanation::at_call(Cause::EventBeforeCommit, write))
    }
}

/// Returns the first delivery of an input from its topic.
fn first_fetch(history: &History, input: usize) -> Option<&Fetch> {
    let trace = &history.inputs[input];
    trace.fetches.iter().find(|fetch| fetch.topic == trace.partition.topic)
}

impl Entity<'_> {
    /// Finds an input that has overtaken an earlier one, if nothing but a lag has disturbed them.
    pub fn overtaking(&self) -> Option<Explanation> {
        let history = self.history;
        let events = history.events_of_round_at(history.inputs[*self.inputs.first()?].written);
        let faults = Vec::from_iter(events.filter_map(|event| event.disruption()));
        let [lag] = faults[..] else { return None };
        if lag.action != Action::Lag || self.inputs.iter().any(|input| history.is_disturbed(*input))
        {
            return None;
        }
        let is_late = |input: &usize| history.inputs[*input].partition.lags_in(lag);
        self.inputs.iter().filter(|input| is_late(input)).find_map(|&late| {
            let arrival = first_fetch(history, late)?;
            let mut others = self
                .inputs
                .iter()
                .filter(|other| !is_late(other) && (!history.steps.exist() || **other > late));
            let early = *others.find(|other| {
                first_fetch(history, **other).is_some_and(|fetch| fetch.at < arrival.at)
            })?;
            let fetch = first_fetch(history, early)?;
            let text = format!(
                "{} had not yet got input {} from {}",
                fetch.by,
                token(late),
                history.inputs[late].partition
            );
            Some(Explanation::new(Cause::AssumedOrder, &fetch.by).with_fact(fetch.at, text))
        })
    }
}

/// Finds a row that no poll has returned, because a later one was committed and polled first.
pub fn late_commit(history: &History, input: usize) -> Option<Explanation> {
    if history.calls_of(input).any(|call| call.has_polled(input)) {
        return None;
    }
    let is_insert = |call: &&Call| call.operation.access == Access::Insert && call.has_effect();
    history.calls_of(input).filter(is_insert).find_map(|insert| {
        let mut polls = history.calls.iter().filter(|poll| {
            poll.is_read()
                && poll.replication.is_none()
                && poll.inputs.is_empty()
                && poll.operation.has_same_object(&insert.operation)
        });
        // A poller that has stopped altogether has another problem.
        polls.clone().find(|poll| Some(poll.at) > insert.committed && !poll.returned.is_empty())?;
        polls.find_map(|poll| {
            let later = poll.returned.iter().filter(|_| Some(poll.at) < insert.committed).find(
                |other| {
                    history.calls_of(**other).filter(is_insert).any(|call| {
                        call.operation == insert.operation && call.executed > Some(insert.at)
                    })
                },
            )?;
            let text = format!(
                "{} read the later row of input {} from {}",
                poll.by,
                token(*later),
                poll.operation.local_object()
            );
            Some(
                Explanation::at_call(Cause::LateCommitPassed, poll)
                    .with_fact(poll.executed?.min(insert.committed?), text),
            )
        })
    })
}

/// Explains a loss by a reader that came before a commit.
pub fn commit_race(history: &History, input: usize) -> Option<Explanation> {
    late_commit(history, input).or_else(|| Entity::new(history, [input], &[]).event_before_commit())
}

/// An input of a run without faults that has all its outputs.
#[derive(Clone, Copy)]
pub struct Delivered<'a> {
    pub history: &'a History,
    pub input: usize,
}

impl Delivered<'_> {
    /// Returns the input of another topic that shares a call with it, as an order does with its
    /// payment.
    pub(super) fn partner(self) -> Option<usize> {
        let topic = |input: usize| &self.history.inputs[input].partition.topic;
        let calls = self.history.calls_of(self.input).filter(|call| call.inputs.len() == 2);
        calls.flat_map(|call| call.inputs.clone()).find(|other| topic(*other) != topic(self.input))
    }
}

/// Returns the calls that have looked for an input in vain before its first write.
fn early_calls(history: &History, input: usize) -> Vec<&Call> {
    let written =
        history.calls_of(input).find(|call| call.has_effect()).and_then(|call| call.committed);
    let calls = history.calls_of(input);
    calls.filter(|call| call.rows == Some(0) && call.executed < written).collect()
}

struct Overtaken<'a> {
    partner: usize,
    early_call: &'a Call,
}

/// Returns the partner of an input and a call that came too early for it, unless a delivered copy
/// of the input has as many such calls.
fn overtaken<'a>(history: &'a History, input: usize, copy: Delivered<'_>) -> Option<Overtaken<'a>> {
    let usual = copy.partner()?;
    let partner =
        (input + usual).checked_sub(copy.input).filter(|at| *at < history.inputs.len())?;
    let calls = early_calls(history, partner);
    let last = *calls.last().filter(|_| calls.len() > early_calls(copy.history, usual).len())?;
    Some(Overtaken { partner, early_call: last })
}

/// Explains a missing output in a run without faults, if a reader came before a commit, or an input
/// before the one that it refers to.
pub fn diagnose_race_without_faults(
    history: &History,
    input: usize,
    copy: Delivered<'_>,
    destination: &Destination,
) -> Option<Diagnosis> {
    let mut inputs = vec![input];
    let mut lag = None;
    let explanation = commit_race(history, input).or_else(|| {
        let Overtaken { partner, early_call: call } = overtaken(history, input, copy)?;
        let topic = Some(history.inputs[partner].partition.topic.to_string());
        inputs.push(partner);
        lag = Some(Fault { topic, ..Fault::without_request(Action::Lag, call.by.process()) });
        Some(Explanation::new(Cause::AssumedOrder, &call.by))
    })?;
    let entity = Entity::new(history, inputs, &[]);
    let loss = format!("input {} never reached {destination}", token(input));
    let summary = format!("without faults, {loss}");
    let mut timeline = entity.timeline(history.active);
    timeline.extend(explanation.fact.clone());
    timeline.sort_by_key(|fact| fact.at);
    timeline.push(Fact::about(history.active, destination, loss, true));
    let diagnosis = Diagnosis::of_explanation(
        Violation::Claim(Kind::Lost),
        summary,
        timeline,
        Some(&explanation),
    );
    Some(Diagnosis { count: 1, input: Some(input), order_fault: lag, ..diagnosis })
}

impl<'a> Evidence<'a> {
    /// Returns whether the application has read an input back from a topic for retries.
    pub(super) fn was_retried_later(&self, input: usize) -> bool {
        let fetches = &self.history.inputs[input].fetches;
        diversions(self.baseline, self.history, input)
            .any(|record| fetches.iter().any(|fetch| fetch.topic == record.partition.topic))
    }

    /// Returns the last stale write to a table that concerns one of some inputs.
    pub(super) fn stale_write(
        &self,
        inputs: &BTreeSet<usize>,
        table: &'a Name,
    ) -> Option<StaleWrite<'a>> {
        let mut all = stale_writes_to(self.baseline, self.history, table, 0).into_iter();
        all.rfind(|stale| {
            inputs.contains(&stale.older.input) || inputs.contains(&stale.newer.input)
        })
    }

    pub(super) fn explain_stale_write(&self, stale: &StaleWrite<'_>) -> Explanation {
        let is_retry =
            self.history.entity_of(stale.older.input).any(|input| self.was_retried_later(input));
        Explanation::at_call(
            if is_retry { Cause::RetryReorders } else { Cause::StaleWrite },
            stale.older.call,
        )
    }
}
