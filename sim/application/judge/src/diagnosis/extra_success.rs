//! Explains competing copies of a step of which too many have succeeded.

use std::collections::BTreeSet;

use seedlog::collections::{CollectTree as _, CompactSort as _};

use super::entity::Entity;
use super::invariant::destination_of;
use super::symptoms::Symptoms;
use super::{Diagnosis, Fact, timeline};
use crate::call::Call;
use crate::expiry::Locks;
use crate::history::{Destination, History, names_only_entity};
use crate::scope::Scope;
use crate::verdict::Violation;

/// Returns the copies of an input with their calls, without those of the other steps.
fn copies(history: &History, input: usize) -> Entity<'_> {
    let copies = history.copies_of(input);
    let mut entity = Entity::new(history, [input], &[]);
    let of_other_steps = entity.calls.iter().filter(|call| {
        let mut named = call.inputs.iter().filter(|input| !names_only_entity(&call.sent, **input));
        let names_others =
            named.clone().next().is_some() && named.all(|input| !copies.contains(input));
        names_others || call.at < history.inputs()[copies.start].written
    });
    let mut others = BTreeSet::from_iter(of_other_steps.map(|call| call.transaction));
    // A transaction for a copy may also name an earlier input, such as the order that it pays.
    for call in copies.clone().flat_map(|copy| history.calls_of(copy)) {
        others.remove(&call.transaction);
    }
    entity.calls.retain(|call| !others.contains(&call.transaction));
    entity.inputs = copies.collect_tree();
    entity
}

/// Explains why more copies of `input` have succeeded than do one after another. Returns `None`
/// unless their reads and writes show a race.
pub fn diagnose_extra_success(
    scope: &Scope,
    history: &History,
    input: usize,
    summary: String,
) -> Option<Diagnosis> {
    let copies = copies(history, input);
    let locks = Locks::of(history);
    let is_relevant =
        |write: &Call| !locks.is_used_by(write) && !scope.waives_output(&destination_of(write));
    let race = copies.race_symptoms(is_relevant);
    let stale_check = race.stale_check.or_else(|| copies.ignored_conflict(is_relevant));
    let explanation = Symptoms { competing: Some(&copies), stale_check, ..race }.explain()?;

    let entity = Entity::new(history, [input], &[]);
    let writes = copies.calls.iter().filter_map(|call| call.committed);
    let sends = copies.batches().map(|batch| batch.acknowledged().unwrap_or(batch.at));
    let responses = copies
        .inputs
        .iter()
        .filter_map(|copy| timeline::submission(&history.inputs()[*copy], *copy));
    let end = writes.chain(sends).chain(responses.map(|fact| fact.at)).max()?;
    let mut timeline = entity.timeline(end);
    timeline.extend(explanation.fact.clone());
    timeline.compact_sort_by_key(|fact| fact.at);
    let origin = Destination::Topic(history.inputs()[input].partition.topic.clone());
    let result = "more of these copies succeeded than do one after another";
    timeline.push(Fact::about(end, &origin, result.into(), true));
    let diagnosis =
        Diagnosis::of_explanation(Violation::Copies, summary, timeline, Some(&explanation));
    Some(Diagnosis { count: 1, input: Some(input), ..diagnosis })
}
