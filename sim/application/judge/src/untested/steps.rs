//! Finds the steps that the application never accepted, and the copies that could not compete.

use crate::call::Call;
use crate::history::{History, Slot, StepEvent, StepResult};
use crate::rules::names::is_dead_letter;
use crate::scope::Scope;
use crate::undecided::{ReasonId, UndecidedReason};

/// A step with the inputs of all its copies and entities.
struct Step<'a> {
    slot: &'a Slot,
    name: String,
    inputs: Vec<usize>,
}

fn steps(history: &History) -> impl Iterator<Item = Step<'_>> {
    let slots = history.steps.slots.chunk_by(|one, next| one.copies == next.copies);
    slots.filter_map(|copies| {
        let slot = &copies[0];
        let origin = &*history.inputs().get(slot.copies.start)?.partition.topic;
        let name = match &slot.label {
            Some(label) if label != origin => format!("{label} ({origin})"),
            _ => origin.to_owned(),
        };
        let all = 0..history.inputs().len();
        let inputs = all.filter(|input| slot.copies.contains(&history.steps.position(*input)));
        Some(Step { slot, name, inputs: inputs.collect() })
    })
}

/// Says how the application has rejected an input. A record has no response, so it counts as
/// rejected if its only effect is a dead letter or an error in the log.
fn rejection(scope: &Scope, history: &History, input: usize) -> Option<String> {
    let trace = &history.inputs()[input];
    if trace.submission.is_some() {
        return trace.failure().map(Into::into);
    }
    let has_effect = trace.has_rows()
        || history.calls_of(input).any(Call::has_effect)
        || trace.outputs().any(|record| !is_dead_letter(&record.partition.topic));
    if has_effect {
        return None;
    } else if let Some(record) = trace.outputs().next() {
        // A test that names the topic expects records there.
        let topic = &record.partition.topic;
        let is_expected = scope.named.iter().any(|named| named.topic() == Some(topic))
            || scope.invariants.iter().any(|rule| rule.mentions.topics.contains(&**topic));
        return (!is_expected).then(|| format!("went to {topic}"));
    }
    let mut errors = history.input_errors.get(&input)?.iter();
    let error = errors.find(|line| !scope.ignored.errors.iter().any(|text| line.contains(text)))?;
    Some(format!("had no effect, and logged `{error}`"))
}

/// Returns the first failed step of a sequence, if no entity got to the end of that sequence.
fn common_failure<'a>(history: &'a History, slot: &Slot) -> Option<&'a StepEvent> {
    let steps = &history.steps;
    let entities = (slot.entity.start..history.inputs().len()).step_by(steps.slots.len());
    let mut failures = entities.map(|entity| {
        steps
            .events
            .iter()
            .find(|event| event.entity == entity && event.result == StepResult::Failed)
    });
    failures.next()?.filter(|_| failures.all(|failure| failure.is_some()))
}

fn always_rejected(scope: &Scope, history: &History, step: &Step<'_>) -> Option<UndecidedReason> {
    let Step { slot, name, inputs } = step;
    // After a step has failed, the later inputs of its entity are not even sent.
    if let Some(event) = common_failure(history, slot) {
        return Some(ReasonId::StepFailed.with(format!("without faults, {}", event.text)));
    }
    let mut rejections = inputs.iter().map(|input| rejection(scope, history, *input));
    let first = rejections.next()??;
    (!slot.may_be_rejected && rejections.all(|rejection| rejection.is_some())).then(|| {
        ReasonId::StepAlwaysRejected.with(format!(
            "without faults, {name} was always rejected: it {first}; correct the step, or set \
             may-be-rejected = true in it if that is intended"
        ))
    })
}

/// Returns a reason for the first step of each sequence that was rejected for every entity.
pub fn rejected_steps(scope: &Scope, history: &History) -> Vec<UndecidedReason> {
    let all = Vec::from_iter(steps(history));
    let sequences = all.chunk_by(|one, next| one.slot.entity == next.slot.entity);
    sequences
        .filter_map(|steps| steps.iter().find_map(|step| always_rejected(scope, history, step)))
        .collect()
}

/// Returns a note for each step whose copies always went to one partition. That is no mistake if
/// the real producer also chooses the key in this way.
pub fn copies_in_one_partition(history: &History) -> Vec<String> {
    let is_with_first_copy = |input: &usize| {
        let trace = &history.inputs()[*input];
        let first = &history.inputs()[history.copies_of(*input).start];
        trace.submission.is_none() && trace.partition == first.partition
    };
    let in_order = steps(history)
        .filter(|step| step.slot.copies.len() > 1 && step.inputs.iter().all(is_with_first_copy));
    let notes = in_order.map(|Step { name, .. }| {
        format!(
            "the copies of {name} never competed between instances, because they share one \
             partition; if real records can be in different partitions, set key = \"{{token}}\" \
             in that step, and give its topic several partitions"
        )
    });
    notes.collect()
}
