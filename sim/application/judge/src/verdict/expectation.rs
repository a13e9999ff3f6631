//! Chooses the outputs that an input must have, given the outcome that it has reached.

use std::borrow::Cow;
use std::collections::BTreeMap;

use seedlog::collections::{CollectTree as _, CompactSort as _};
use seedlog::time::Instant;

use crate::baseline::{Baseline, Outputs, outputs_of};
use crate::call::TableName;
use crate::content::InputIn;
use crate::history::{Destination, History};
use crate::model;
use crate::outcome::{Outcome, copies_with, destinations_of};

pub struct Expectation<'a> {
    pub outputs: Cow<'a, BTreeMap<Destination, Outputs>>,
    /// The input without faults whose content it must have. Another outcome has none.
    pub normal: Option<InputIn<'a>>,
    /// The input without faults that has the same place in its pass.
    same_place: usize,
}

impl<'a> Expectation<'a> {
    pub fn of(baseline: &'a Baseline, history: &History, input: usize) -> Expectation<'a> {
        let same_place = input % baseline.count();
        if let Some(outputs) = after_refusal(baseline, history, input) {
            return Expectation { outputs: Cow::Owned(outputs), normal: None, same_place };
        }
        let base = match matching_copy(baseline, history, input)
            .or_else(|| swapped_copy(baseline, history, input))
        {
            Some(copy) => copy,
            None if let Some(outputs) = other_outcome(baseline, history, input) => {
                return Expectation { outputs: Cow::Owned(outputs), normal: None, same_place };
            }
            None => accepted_copy(baseline, history, input).unwrap_or(same_place),
        };
        let normal = &baseline.history;
        let mut outputs = Cow::Borrowed(baseline.expected(base));
        if base != same_place {
            let mut of_entity = baseline.expected(same_place).clone();
            of_entity.retain(|destination, _| is_of_entity(normal, base, destination));
            outputs.to_mut().retain(|destination, _| !is_of_entity(normal, base, destination));
            outputs.to_mut().extend(of_entity);
        }
        Expectation { outputs, normal: Some(InputIn { history: normal, input: base }), same_place }
    }

    /// Returns the input without faults whose content it must have in one destination.
    pub fn normal_in(&self, destination: &Destination) -> Option<InputIn<'a>> {
        let normal = self.normal?;
        let is_moved = normal.input != self.same_place
            && is_of_entity(normal.history, normal.input, destination);
        Some(if is_moved { InputIn { input: self.same_place, ..normal } } else { normal })
    }
}

/// Returns whether the outputs in a destination name only their entity. They belong to its first
/// input, whichever copy has caused them.
fn is_of_entity(normal: &History, input: usize, destination: &Destination) -> bool {
    normal.is_shared_by_steps(normal.entity_of(input).start, destination)
}

/// Returns the outputs that are due if a copy of the entity was refused after a conflict.
fn after_refusal(
    baseline: &Baseline,
    history: &History,
    input: usize,
) -> Option<BTreeMap<Destination, Outputs>> {
    let refused = baseline.refused_copies(history, input);
    refused.first()?;
    let Baseline { history: normal, serial, .. } = baseline;
    let base = input % baseline.count();
    let own = &serial.effects_of(history, [input])[0];
    let most_similar = normal.copies_of(base).min_by_key(|copy| {
        let has_other_response =
            normal.inputs()[*copy].is_accepted() != history.inputs()[input].is_accepted();
        (
            has_other_response,
            serial.effects_of(normal, [*copy])[0].symmetric_difference(own).count(),
        )
    })?;
    let mut outputs = baseline.expected(most_similar).clone();
    if refused.contains(&input) {
        let usual = std::mem::replace(&mut outputs, outputs_of(&history.inputs()[input]));
        for (destination, due) in &mut outputs {
            let count = usual.get(destination).map_or(1, |usual| usual.count);
            *due = Outputs { count: count.min(due.count), distinct: 1 };
        }
    }
    // The outputs of the entity depend on how many copies have succeeded, but the first is due.
    outputs.retain(|destination, _| !is_of_entity(normal, base, destination));
    let copies = history.copies_of(refused[0]);
    let last_sent =
        copies.clone().map(|copy| normal.inputs()[copy % baseline.count()].written).max();
    for (destination, usual) in baseline.expected(base) {
        let arrival = normal.inputs()[base].arrivals(destination).into_iter().min();
        let is_prepared = destination.table().is_some_and(|table| {
            normal.steps.prepared_tables.contains(TableName::parse(table).local)
        });
        let is_due = (is_prepared || arrival <= last_sent) && refused.len() < copies.len();
        if is_due && is_of_entity(normal, base, destination) {
            let found = history.inputs()[input].arrivals(destination).len();
            outputs.insert(
                destination.clone(),
                Outputs { count: found.max(1).min(usual.count), distinct: 1 },
            );
        }
    }
    Some(outputs)
}

/// Returns the copy without faults whose place an input has taken.
fn matching_copy(baseline: &Baseline, history: &History, input: usize) -> Option<usize> {
    let shares = baseline.model.competition.shares(input);
    shares.clone().next()?;
    let found = outputs_of(&history.inputs()[input]);
    let has_failure =
        history.inputs()[history.copies_of(input)].iter().any(|copy| copy.failure().is_some());
    let is_complete = shares
        .clone()
        .all(|(destination, share)| copies_with(history, input, destination) >= *share.start());
    let base = input % baseline.count();
    let is_accepted = history.inputs()[input].is_accepted();
    let copies = baseline.history.copies_of(base).filter(|copy| {
        // The failure of another copy does not turn an accepted one into a refused one.
        let has_response = !is_accepted || baseline.history.inputs()[*copy].is_accepted();
        (is_complete || (has_failure && has_response))
            && shares.clone().all(|(destination, _)| {
                let expected =
                    baseline.expected(*copy).get(destination).map(|outputs| outputs.count);
                let found = found.get(destination).map(|outputs| outputs.count);
                expected.is_some() == found.is_some() && expected <= found
            })
    });
    copies.max_by_key(|copy| {
        (
            baseline.expected(*copy).values().map(|outputs| outputs.count).sum::<usize>(),
            *copy == base,
        )
    })
}

/// Returns a copy that was accepted without faults, if an input was accepted only in this trial.
fn accepted_copy(baseline: &Baseline, history: &History, input: usize) -> Option<usize> {
    baseline.model.competition.shares(input).next()?;
    let normal = &baseline.history;
    let base = input % baseline.count();
    let was_accepted = |copy: &usize| normal.inputs()[*copy].is_accepted();
    let is_newly_accepted = history.inputs()[input].is_accepted() && !was_accepted(&base);
    normal.copies_of(base).rfind(was_accepted).filter(|_| is_newly_accepted)
}

/// Returns the copy with the same alternatives, if the copies have only exchanged their outcomes.
fn swapped_copy(baseline: &Baseline, history: &History, input: usize) -> Option<usize> {
    let normal = &baseline.history;
    let base = input % baseline.count();
    let alternatives = |history: &History, input: usize| {
        let mut all = destinations_of(&history.inputs()[input]);
        all.retain(|destination| baseline.scope.group_of(destination).is_some());
        all
    };
    let of_copies = |history: &History, input| {
        let mut all =
            Vec::from_iter(history.copies_of(input).map(|copy| alternatives(history, copy)));
        all.compact_sort();
        all
    };
    baseline.model.competition.shares(input).next()?;
    let own = alternatives(history, input);
    let is_swapped =
        own != alternatives(normal, base) && of_copies(history, input) == of_copies(normal, base);
    normal.copies_of(base).find(|copy| is_swapped && alternatives(normal, *copy) == own)
}

/// Returns the outputs that are due if the entity has another alternative than without faults.
fn other_outcome(
    baseline: &Baseline,
    history: &History,
    input: usize,
) -> Option<BTreeMap<Destination, Outputs>> {
    let Baseline { scope, history: normal, .. } = baseline;
    let base = input % baseline.count();
    let usual = Outcome::of(scope, normal, base);
    let found = Outcome::of(scope, history, input);
    let entity = &normal.inputs()[normal.entity_of(base)];
    let arrivals = usual
        .replaced_in(&found)
        .flat_map(|replaced| entity[replaced.position].arrivals(&replaced.destination));
    let decided = arrivals.min()?;

    // Whatever the deciding handler and the later ones write may depend on the outcome.
    let fetches = entity.iter().flat_map(|trace| &trace.fetches).map(|fetch| fetch.at);
    let handled = fetches.filter(|at| *at <= decided).max().unwrap_or(Instant::ZERO);
    let mut outputs = baseline.expected(base).clone();
    outputs.retain(|destination, _| {
        scope.group_of(destination).is_none()
            && normal.inputs()[base].arrivals(destination).iter().all(|at| *at < handled)
    });
    for (destination, actual) in outputs_of(&history.inputs()[input]) {
        let Some(group) = scope.group_of(&destination) else { continue };
        let counts = usual
            .in_group(group)
            .map(|other| entity[other.position].arrivals(&other.destination).len());
        outputs.insert(
            destination,
            Outputs { count: actual.count.min(counts.max().unwrap_or(1)), distinct: 1 },
        );
    }
    outputs.extend(consequences(baseline, base, &found));
    Some(outputs)
}

/// Returns the outputs that come with an outcome or after it, if a similar input shows them
/// without faults. What leads to the outcome may differ.
fn consequences(
    baseline: &Baseline,
    base: usize,
    outcome: &Outcome,
) -> BTreeMap<Destination, Outputs> {
    let normal = &baseline.history;
    let similar = (0..baseline.count()).find(|other| {
        normal.steps.position(*other) == normal.steps.position(base)
            && normal.inputs()[*other].partition.topic == normal.inputs()[base].partition.topic
            && Outcome::of(&baseline.scope, normal, *other) == *outcome
    });
    let Some(similar) = similar else { return BTreeMap::new() };
    let entity = &normal.inputs()[normal.entity_of(similar)];
    let decided = outcome
        .0
        .iter()
        .flat_map(|reached| entity[reached.position].arrivals(&reached.destination))
        .max();
    let mut outputs = baseline.expected(similar).clone();
    outputs.retain(|destination, _| {
        normal.inputs()[similar].arrivals(destination).into_iter().min() >= decided
    });
    outputs
}

/// Returns two alternatives of one group that an input or its entity has both reached.
pub fn both_alternatives(
    baseline: &Baseline,
    history: &History,
    input: usize,
) -> Option<[Destination; 2]> {
    let found = Outcome::of(&baseline.scope, history, input);
    let position = input - history.entity_of(input).start;
    found.0.iter().filter(|own| own.position == position).find_map(|own| {
        let other = found
            .in_group(own.group)
            .filter(|other| other.destination != own.destination)
            .min_by_key(|other| other.position != position)?;
        let usual = Outcome::of(&baseline.scope, &baseline.history, input % baseline.count());
        let is_one_input =
            other.position == position && !history.is_shared_by_steps(input, &own.destination);
        let is_extra = !usual.0.contains(own)
            && found.in_group(own.group).count() > usual.in_group(own.group).count();
        (is_one_input || is_extra).then(|| [own.destination.clone(), other.destination.clone()])
    })
}

/// Returns the `one-of` line that would accept an output in the place of a missing one.
pub fn proposed_one_of(baseline: &Baseline, history: &History) -> Option<String> {
    (0..history.inputs().len()).find_map(|input| one_of_for(baseline, history, input))
}

/// Returns the same for one input.
pub fn one_of_for(baseline: &Baseline, history: &History, input: usize) -> Option<String> {
    let name = |destination: &Destination| match destination {
        Destination::Topic(name) | Destination::Table(name) => Some(name.to_string()),
        Destination::Route(route) => Some(route.to_string()),
        Destination::Sink => None,
    };
    let mut missing = super::missing(baseline, history, input).into_iter();
    let lacking =
        missing.rfind(|destination| history.inputs()[input].arrivals(destination).is_empty())?;
    let normal = &baseline.history;
    let entity = &normal.inputs()[normal.entity_of(input % baseline.count())];
    let usual = entity.iter().flat_map(destinations_of).collect_tree();
    let mut others = Vec::new();
    for trace in &history.inputs()[history.entity_of(input)] {
        for destination in destinations_of(trace).difference(&usual) {
            let is_internal = destination
                .table()
                .and_then(|table| baseline.role(table))
                .is_some_and(|role| role != model::Role::Sink);
            let is_for_failures = model::diversion(&name(destination)?)
                .is_some_and(|choice| choice.role != model::Diversion::Failures);
            let is_declared = baseline.scope.group_of(destination).is_some();
            if !is_internal && !is_for_failures && !is_declared {
                others.push((trace.arrivals(destination), name(destination)?));
            }
        }
    }
    let (_, last) =
        others.into_iter().max().filter(|_| !baseline.model.competition.has(&lacking))?;
    Some(format!("one-of = [[{:?}, {last:?}]]", name(&lacking)?))
}
