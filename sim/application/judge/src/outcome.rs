//! The outputs in which right runs can differ: those of `one-of`, and those of competing copies.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use seedlog::collections::{CollectTree as _, CompactSort as _};

use crate::history::{Destination, History, Trace};
use crate::scope::Scope;
use crate::undecided::{ReasonId, UndecidedReason};

/// Returns the destinations in which an input has an output.
pub fn destinations_of(trace: &Trace) -> BTreeSet<Destination> {
    let topics = trace.outputs().map(|record| Destination::Topic(record.partition.topic.clone()));
    let others = trace.rows.iter().filter(|(_, rows)| !rows.seen.is_empty());
    topics.chain(others.map(|(destination, _)| destination.clone())).collect_tree()
}

/// An output that `one-of` names.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Alternative {
    pub group: usize,
    /// The position of its input in the entity.
    pub position: usize,
    pub destination: Destination,
}

/// The sorted alternatives that one entity has reached.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Outcome(pub Vec<Alternative>);

impl Outcome {
    pub fn of(scope: &Scope, history: &History, input: usize) -> Outcome {
        let mut all = Vec::new();
        for (position, input) in
            history.entity_of(input).enumerate().filter(|_| !scope.one_of.is_empty())
        {
            for destination in destinations_of(&history.inputs()[input]) {
                all.extend(scope.group_of(&destination).map(|group| Alternative {
                    group,
                    position,
                    destination,
                }));
            }
        }
        all.compact_sort();
        Outcome(all)
    }

    pub fn in_group(&self, group: usize) -> impl Iterator<Item = &Alternative> {
        self.0.iter().filter(move |alternative| alternative.group == group)
    }

    /// Returns the alternatives for which another outcome has others of their group.
    pub fn replaced_in<'a>(&'a self, other: &'a Outcome) -> impl Iterator<Item = &'a Alternative> {
        self.0.iter().filter(move |alternative| {
            !other.0.contains(alternative)
                && other.in_group(alternative.group).count()
                    >= self.in_group(alternative.group).count()
        })
    }
}

/// Describes alternatives that several steps of one entity reach without faults. That is right for
/// two withdrawals and wrong for one order, so an invariant has to judge it.
pub fn unjudged_alternatives(scope: &Scope, normal: &History) -> Option<UndecidedReason> {
    (0..normal.inputs().len()).find_map(|input| {
        let outcome = Outcome::of(scope, normal, input);
        let step = |reached: &Alternative| {
            normal.copies_of(normal.entity_of(input).start + reached.position)
        };
        outcome.0.iter().find_map(|one| {
            let other = outcome.in_group(one.group).find(|other| {
                other.destination != one.destination
                    && step(other) != step(one)
                    && !scope.guards_both(&one.destination, &other.destination)
            })?;
            Some(ReasonId::BothAlternatives.with(format!(
                "without faults, different steps of one entity reach both {} and {}; one-of \
                 applies to each input, so add an invariant that reads both",
                one.destination, other.destination
            )))
        })
    })
}

/// Returns how many copies of an input have an output in a destination.
pub fn copies_with(history: &History, input: usize, destination: &Destination) -> usize {
    history.inputs()[history.copies_of(input)]
        .iter()
        .filter(|trace| !trace.arrivals(destination).is_empty())
        .count()
}

/// How many copies have each destination in which they differ.
type Shares = BTreeMap<Destination, RangeInclusive<usize>>;

/// The destinations that only some copies of a step reach, as when one seat has two buyers.
#[derive(Clone, Debug, Default)]
pub struct Competition {
    /// One for each input of a pass, or none if no step has copies.
    shares: Vec<Shares>,
}

impl Competition {
    pub fn new(runs: [&History; 2], count: usize) -> Competition {
        if !runs[1].steps.have_copies() {
            return Competition::default();
        }
        let mut all = vec![Shares::new(); count];
        for run in runs {
            for (input, trace) in run.inputs().iter().enumerate() {
                for destination in destinations_of(trace) {
                    let copies = run.copies_of(input);
                    let count_in = |trace: &Trace| trace.arrivals(&destination).len();
                    if run.inputs()[copies.clone()]
                        .iter()
                        .all(|copy| count_in(copy) == count_in(trace))
                        || run.is_shared_by_steps(input, &destination)
                    {
                        continue;
                    }
                    let share = share_of(runs, count, input % count, &destination);
                    copies.for_each(|copy| {
                        _ = all[copy % count].insert(destination.clone(), share.clone())
                    });
                }
            }
        }
        Competition { shares: all }
    }

    pub fn shares(
        &self,
        input: usize,
    ) -> impl Iterator<Item = (&Destination, &RangeInclusive<usize>)> + Clone {
        self.shares.get(input % self.shares.len().max(1)).into_iter().flatten()
    }

    pub fn has(&self, destination: &Destination) -> bool {
        self.shares.iter().any(|shares| shares.contains_key(destination))
    }

    /// Returns whether two inputs at the same place of a pass may both be right although their
    /// outputs in a destination differ.
    pub fn allows_difference(
        &self,
        scope: &Scope,
        runs: [&History; 2],
        inputs: [usize; 2],
        destination: &Destination,
    ) -> bool {
        let [one, other] = [0, 1].map(|side| Outcome::of(scope, runs[side], inputs[side]));
        self.shares(inputs[0]).any(|(shared, _)| shared == destination)
            || one.replaced_in(&other).next().is_some()
    }
}

fn share_of(
    runs: [&History; 2],
    count: usize,
    base: usize,
    destination: &Destination,
) -> RangeInclusive<usize> {
    let counts = runs.into_iter().flat_map(|run| {
        (base..run.inputs().len())
            .step_by(count)
            .map(move |input| copies_with(run, input, destination))
    });
    counts.clone().min().unwrap_or(0)..=counts.max().unwrap_or(0)
}
