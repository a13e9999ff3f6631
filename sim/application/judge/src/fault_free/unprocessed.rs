//! Tells inputs that the application never processes from those that it filters.

use std::collections::BTreeMap;
use std::time::Duration;

use seedlog::collections::CompactSort as _;
use seedlog::time::Instant;

use super::Failure;
use crate::claim::Kind;
use crate::diagnosis::{Cause, Diagnosis, Fact, idle_member_fact, timeline_of};
use crate::history::{Control, Destination, History, Partition, Trace};
use crate::rules::Rule;
use crate::scope::Scope;
use crate::tokens::token;
use crate::trial::{End, Finished};
use crate::undecided::{ReasonId, UndecidedReason};
use crate::verdict::Violation;

/// A consumer that has sent no fetch for this long has stopped reading.
const MAX_FETCH_PAUSE: Duration = Duration::from_secs(20);
/// A shorter wait does not show that inputs are stuck. It is the default `max.poll.interval.ms`.
const MIN_WAIT: Duration = Duration::from_mins(5);
/// Fewer inputs in a row without an effect may be filtered by chance.
const MIN_DROPPED: usize = 5;

/// An input that is fetched this often without an effect is retried without a limit.
pub const MIN_REPEATED_FETCHES: usize = 10;

fn has_effect(trace: &Trace) -> bool {
    trace.outputs().next().is_some() || !trace.rows.is_empty() || !trace.calls.is_empty()
}

/// Returns the inputs that differ from one only in their tokens, starting with itself.
fn later_copies(history: &History, input: usize) -> impl Iterator<Item = &Trace> {
    history.inputs()[input..]
        .iter()
        .step_by(history.passes.first().copied().unwrap_or(usize::MAX).max(1))
}

/// Returns whether a run has ended without an obstacle that could explain missing outputs.
fn is_undisturbed(run: &Finished) -> bool {
    !matches!(run.end, End::Aborted(_)) && run.observations.exits == 0 && !run.history.has_refusal()
}

/// The last inputs of a partition, none of which had any effect.
struct Tail<'a> {
    run: &'a Finished,
    partition: &'a Partition,
    inputs: Vec<usize>,
    is_whole_partition: bool,
}

/// Returns the tails in the topics that a group reads, and of which some input had an effect.
fn tails(run: &Finished) -> Vec<Tail<'_>> {
    let history = &run.history;
    let mut all = BTreeMap::new();
    for (input, trace) in history.inputs().iter().enumerate() {
        let partition = &trace.partition;
        let tail = all.entry(partition).or_insert(Tail {
            run,
            partition,
            inputs: Vec::new(),
            is_whole_partition: true,
        });
        tail.inputs.push(input);
        if history.inputs()[history.entity_of(input)].iter().any(has_effect)
            && (has_effect(trace) || history.is_finished(input))
        {
            tail.inputs.clear();
            tail.is_whole_partition = false;
        }
    }
    all.retain(|Partition { topic, .. }, tail| {
        is_undisturbed(run)
            && !tail.inputs.is_empty()
            && history.subscriptions.contains(topic)
            && history
                .inputs()
                .iter()
                .any(|trace| trace.partition.topic == *topic && has_effect(trace))
    });
    all.into_values().collect()
}

impl Tail<'_> {
    fn is_committed(&self) -> bool {
        self.inputs.iter().all(|input| self.run.history.is_passed(*input))
    }

    /// Returns whether no instance has read it in the end.
    fn is_abandoned(&self) -> bool {
        let history = &self.run.history;
        let fetches =
            history.clients.values().filter_map(|client| client.last_fetches.get(self.partition));
        let end = history.active + self.run.idle;
        let is_unread = self.inputs.iter().any(|input| history.inputs()[*input].fetches.is_empty());
        !self.is_committed()
            && (is_unread || fetches.max().is_none_or(|at| end.since(*at) > MAX_FETCH_PAUSE))
    }

    /// Returns whether its first input was fetched again and again, for minutes.
    fn is_retried_in_vain(&self) -> bool {
        let fetches = &self.run.history.inputs()[self.inputs[0]].fetches;
        let [first, .., last] = &fetches[..] else { return false };
        !self.is_committed()
            && fetches.len() >= MIN_REPEATED_FETCHES
            && last.at.since(first.at) >= MIN_WAIT
    }

    /// Returns whether one of its inputs had an effect when it was repeated in another partition.
    fn works_elsewhere(&self) -> bool {
        let history = &self.run.history;
        history.control == Some(Control::OtherPartitions)
            && self.spans_later_passes()
            && self.inputs.iter().flat_map(|input| later_copies(history, *input)).any(has_effect)
    }

    /// Returns whether it begins in the first pass, and other partitions work in the later ones.
    fn spans_later_passes(&self) -> bool {
        let history = &self.run.history;
        let Some(&count) = history.passes.first() else { return false };
        self.inputs[0] < count
            && self.inputs.last() >= Some(&count)
            && history.inputs()[count..].iter().any(has_effect)
    }

    fn is_suspicious(&self) -> bool {
        self.is_abandoned()
            || self.is_retried_in_vain()
            || (self.spans_later_passes() && (self.is_whole_partition || !self.is_committed()))
    }

    fn is_proven(&self) -> bool {
        self.is_suspicious()
            && (self.works_elsewhere()
                || self.is_retried_in_vain()
                || (self.is_abandoned() && self.run.idle >= MIN_WAIT))
    }

    /// Describes an instance with several members at once, if it has processed other partitions.
    fn idle_member(&self) -> Option<Fact> {
        let history = &self.run.history;
        let mut later = history.inputs()[self.inputs[0]..].iter();
        later.find(|trace| trace.partition.topic == self.partition.topic && has_effect(trace))?;
        idle_member_fact(history)
    }

    fn diagnose(&self, scope: &Scope) -> Option<Diagnosis> {
        let history = &self.run.history;
        let kind = if self.is_committed() { Kind::Lost } else { Kind::Stuck };
        let partition = self.partition;
        let result = if self.works_elsewhere() {
            format!(
                "no later input in {partition} had an output, but copies in another partition did"
            )
        } else if self.is_retried_in_vain() {
            format!(
                "it was fetched again and again, and no later input in {partition} had an output"
            )
        } else {
            format!(
                "no later input in {partition} had an output, and no instance read that partition any more"
            )
        };
        let member = self.idle_member().filter(|_| self.is_whole_partition);
        let cause = if member.is_some() { Cause::IdleMember } else { Cause::Unknown };
        let mut diagnosis = diagnose(history, &self.inputs, kind, cause, &result, scope)?;
        diagnosis.timeline.extend(member);
        diagnosis.timeline.compact_sort_by_key(|fact| fact.at);
        Some(diagnosis)
    }
}

/// Returns `None` if the claims allow so many inputs of this kind.
fn diagnose(
    history: &History,
    inputs: &[usize],
    kind: Kind,
    cause: Cause,
    evidence: &str,
    scope: &Scope,
) -> Option<Diagnosis> {
    let count = u64::try_from(inputs.len()).ok()?;
    kind.bound(&scope.claims).filter(|bound| count > *bound)?;
    let input = inputs[0];
    let topic = &history.inputs()[input].partition.topic;
    let effect = if kind == Kind::Lost {
        "were committed without an output"
    } else {
        "were never processed"
    };
    let summary = format!("{count} of {} records of {topic} {effect}", history.inputs().len());
    let mut timeline = timeline_of(history, input);
    let end = timeline.iter().map(|fact| fact.at).fold(history.active, Instant::max);
    let text = format!("input {} had no output; {evidence}", token(input));
    timeline.push(Fact::about(end, &Destination::Topic(topic.clone()), text, true));
    Some(Diagnosis {
        count,
        input: Some(input),
        ..Diagnosis::without_faults(Violation::Claim(kind), cause, &summary, timeline)
    })
}

pub(super) fn is_suspicious(run: &Finished) -> bool {
    tails(run).iter().any(Tail::is_suspicious)
}

/// Returns whether a run shows a stall that the real clock would take minutes to repeat.
pub fn retries_in_vain(run: &Finished) -> bool {
    tails(run).iter().any(Tail::is_retried_in_vain)
}

/// Finds a partition that is not processed, if more than one run has one.
pub(super) fn find<'a>(runs: &'a [Finished], scope: &Scope) -> Option<Failure<'a>> {
    let tail = runs.iter().flat_map(tails).find(Tail::is_proven)?;
    let mut failures = vec![tail.run];
    failures.extend(runs.iter().filter(|run| run.id != tail.run.id && is_suspicious(run)));
    let diagnosis = tail.diagnose(scope)?;
    (failures.len() > 1).then_some(Failure { diagnosis, runs: failures })
}

/// Returns whether a later input with the same key may have replaced one in their batch.
fn may_be_superseded(history: &History, input: usize) -> bool {
    let trace = &history.inputs()[input];
    let fetched = trace.fetches.first().map(|fetch| fetch.at);
    history.inputs()[input + 1..].iter().any(|later| {
        later.key == trace.key && later.fetches.first().map(|fetch| fetch.at) == fetched
    })
}

/// Returns the committed inputs without any effect that had one in another run.
fn dropped_inputs(run: &Finished, runs: &[Finished]) -> Vec<usize> {
    let history = &run.history;
    let dropped = (0..history.inputs().len()).filter(|input| {
        let mut same = runs.iter().filter_map(|other| other.history.inputs().get(*input));
        !history.inputs()[history.copies_of(*input)].iter().any(has_effect)
            && history.is_passed(*input)
            && same.any(has_effect)
    });
    dropped.collect()
}

/// Returns whether no state or sampling explains why some inputs had no effect.
fn are_lost(run: &Finished, dropped: &[usize]) -> bool {
    let history = &run.history;
    let has_state = history.calls_since_first_input().any(|call| !call.has_tokens())
        || history.batches.iter().any(|batch| Rule::StateTopic.matches(&batch.to.topic));
    let delivered = history.inputs().iter().filter(|trace| has_effect(trace)).count();
    // A service that keeps only the last input of each key in a batch drops most earlier ones.
    let earlier = (0..history.inputs().len()).filter(|input| may_be_superseded(history, *input));
    let (kept, superseded): (Vec<usize>, Vec<usize>) =
        earlier.partition(|input| has_effect(&history.inputs()[*input]));
    let keeps_only_last = superseded.len() >= kept.len();
    !has_state
        && is_undisturbed(run)
        && 2 * delivered > history.inputs().len()
        && dropped.iter().any(|input| {
            !(keeps_only_last && superseded.contains(input))
                && later_copies(history, *input).any(has_effect)
        })
}

/// Returns whether a run has dropped an input that has an effect when it is repeated. Further seeds
/// can show whether that is a loss.
pub fn may_lose_at_random(run: &Finished) -> bool {
    let history = &run.history;
    let dropped = (0..history.inputs().len()).filter(|input| {
        !history.inputs()[history.copies_of(*input)].iter().any(has_effect)
            && history.is_passed(*input)
    });
    are_lost(run, &Vec::from_iter(dropped))
}

/// Finds an application that drops other inputs in each run. It is the last explanation for runs
/// that differ, because windows look the same until the event times are fixed.
pub(super) fn random_loss<'a>(runs: &'a [Finished], scope: &Scope) -> Option<Failure<'a>> {
    let failures =
        Vec::from_iter(runs.iter().filter(|run| are_lost(run, &dropped_inputs(run, runs))));
    let [run, _, ..] = failures[..] else { return None };
    let evidence = "in another run without faults, the same input had one";
    let diagnosis = diagnose(
        &run.history,
        &dropped_inputs(run, runs),
        Kind::Lost,
        Cause::Unknown,
        evidence,
        scope,
    )?;
    Some(Failure { diagnosis, runs: failures })
}

/// Describes a run in which repeated inputs have outputs at first, and then none any more. An
/// application that removes duplicates would have dropped all of them.
pub fn end_of_outputs(history: &History, count: usize) -> Option<UndecidedReason> {
    let last = history.inputs().iter().rposition(has_effect).filter(|last| *last >= count)?;
    let later = last + 1..history.inputs().len();
    let dropped = later
        .filter(|input| history.is_passed(*input) && has_effect(&history.inputs()[input % count]))
        .count();
    (dropped >= MIN_DROPPED).then(|| {
        ReasonId::OutputsEnd.with(format!(
            "without faults, the outputs end after about {} inputs, and {dropped} later ones were \
             committed without any; they are lost, unless the test has used up a stock or a quota",
            last + 1
        ))
    })
}
