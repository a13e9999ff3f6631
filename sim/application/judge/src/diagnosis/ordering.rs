//! The symptoms in the order of reads, writes and commits.

use std::collections::BTreeSet;

use seedlog::collections::CompactSort as _;

use super::entity::Entity;
use super::symptoms::Symptoms;
use super::{Cause, Diagnosis, Evidence, Fact};
use crate::call::Call;
use crate::claim::Kind;
use crate::fault::{Action, Fault};
use crate::history::{Destination, History, Name};
use crate::overwrites::StaleWrite;
use crate::tokens::token;
use crate::verdict::{Violation, stale_writes_to};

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
        let topic = |input: usize| &self.history.inputs()[input].partition.topic;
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
        (input + usual).checked_sub(copy.input).filter(|at| *at < history.inputs().len())?;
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
    let overtaken = overtaken(history, input, copy);
    let early_call = overtaken.as_ref().map(|overtaken| overtaken.early_call);
    let explanation =
        Symptoms { lost: Some(input), early_call, ..Symptoms::of(history) }.explain()?;
    if let Some(Overtaken { partner, early_call }) = overtaken
        && explanation.cause == Cause::AssumedOrder
    {
        let topic = Some(history.inputs()[partner].partition.topic.to_string());
        inputs.push(partner);
        lag = Some(Fault { topic, ..Fault::without_request(Action::Lag, early_call.by.process()) });
    }
    let entity = Entity::new(history, inputs, &[]);
    let loss = format!("input {} never reached {destination}", token(input));
    let summary = format!("without faults, {loss}");
    let mut timeline = entity.timeline(history.active);
    timeline.extend(explanation.fact.clone());
    timeline.compact_sort_by_key(|fact| fact.at);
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
}
