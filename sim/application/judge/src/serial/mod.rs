//! What the copies of a step do when they are sent one after another, as in the baseline.
//!
//! No name tells whether `paid` or `declined` is the success, but the order does: a success is an
//! `effect` that the first copy has, and the last copy lacks. Copies that compete may have fewer
//! successes after a `refusal`, but never more.

mod effect;
mod refusal;

use std::collections::{BTreeMap, BTreeSet};

use seedlog::collections::{CollectTree as _, CompactSort as _};
use seedlog::time::Instant;

pub use self::effect::Effect;
use crate::call::Operation;
use crate::content::Content;
use crate::history::{Destination, History};
use crate::model::{Model, Role, TopicRole};
use crate::outcome::destinations_of;
use crate::scope::Scope;

/// Returns the first copy of each step that has several, for each entity.
pub fn first_copies(history: &History) -> impl Iterator<Item = usize> {
    let inputs = if history.steps.have_copies() { history.inputs().len() } else { 0 };
    (0..inputs).filter(|input| {
        let copies = history.copies_of(*input);
        copies.start == *input && copies.len() > 1
    })
}

/// Returns the copies of an input in the order in which they were sent. In older recordings, they
/// were sent together, so the order of their first outputs decides.
pub fn in_order(history: &History, input: usize) -> Vec<usize> {
    let mut copies = Vec::from_iter(history.copies_of(input));
    copies.compact_sort_by_key(|copy| {
        (history.inputs()[*copy].written, first_output(history, *copy))
    });
    copies
}

/// Returns when an input first had an output of its own, or a time in the far future.
pub fn first_output(history: &History, input: usize) -> Instant {
    output_times(history, input).min().unwrap_or(Instant::FAR)
}

/// Returns when the outputs appeared that name an input, and not only its entity.
pub fn output_times(history: &History, input: usize) -> impl Iterator<Item = Instant> {
    let trace = &history.inputs()[input];
    let own = destinations_of(trace)
        .into_iter()
        .filter(move |output| !history.is_shared_by_steps(input, output));
    own.flat_map(|output| trace.arrivals(&output))
}

pub fn count_with(copies: &[BTreeSet<Effect>], effect: &Effect) -> usize {
    copies.iter().filter(|effects| effects.contains(effect)).count()
}

/// For how many entities the first and the last copy of a step had an effect.
#[derive(Clone, Copy, Debug, Default)]
struct Tally {
    only_first: usize,
    only_last: usize,
    both: usize,
}

#[derive(Clone, Debug, Default)]
struct StepTally {
    entities: usize,
    effects: BTreeMap<Effect, Tally>,
}

impl StepTally {
    fn add(&mut self, first: &BTreeSet<Effect>, last: &BTreeSet<Effect>) {
        self.entities += 1;
        for effect in first.union(last) {
            let tally = self.effects.entry(effect.clone()).or_default();
            if !last.contains(effect) {
                tally.only_first += 1;
            } else if !first.contains(effect) {
                tally.only_last += 1;
            } else {
                tally.both += 1;
            }
        }
    }

    /// A random value, or one that follows `{copy}`, is equally frequent in both copies.
    fn is_success(&self, tally: Tally) -> bool {
        let is_frequent = tally.only_first > 1 && tally.only_first * 4 >= self.entities;
        // If a stub declines the first copy, the last can succeed in its place.
        let is_exclusive = tally.both == 0 && tally.only_first * 2 > tally.only_last * 3;
        is_frequent && (tally.only_last == 0 || is_exclusive)
    }

    /// Keeps only the best evidence in each destination.
    fn successes(&self, step_topics: &BTreeSet<Destination>) -> Vec<Effect> {
        let all = self.effects.iter().filter(|(_, tally)| self.is_success(**tally));
        let mut all = Vec::from_iter(all.map(|(effect, _)| effect));
        // A number is usually an amount, so it counts only if nothing else shows the decision.
        if !all.iter().all(|effect| effect.is_number()) {
            all.retain(|effect| !effect.is_number());
        }
        // A later process may still decline what an earlier one has let pass.
        let is_passed_on =
            |effect: &Effect| effect.destination().is_some_and(|topic| step_topics.contains(topic));
        if all.iter().any(|effect| effect.destination().is_some() && !is_passed_on(effect)) {
            all.retain(|effect| !is_passed_on(effect));
        }
        let best = all.iter().filter(|effect| {
            let mut others = all.iter().filter(|other| other.destination() == effect.destination());
            ***effect != Effect::Rejected && others.all(|other| other.rank() >= effect.rank())
        });
        best.copied().cloned().collect()
    }

    /// Returns the effects that clearly more than half of the first copies have.
    fn usual(&self) -> BTreeSet<Effect> {
        let all = self.effects.iter();
        let usual =
            all.filter(|(_, tally)| (tally.only_first + tally.both) * 5 > self.entities * 3);
        usual.map(|(effect, _)| effect.clone()).collect_tree()
    }
}

#[derive(Clone, Debug)]
struct StepOutcomes {
    successes: Vec<Effect>,
    /// What the first copy has.
    usual: BTreeSet<Effect>,
}

#[derive(Clone, Debug, Default)]
pub struct SerialOutcomes {
    /// The number of inputs in one pass.
    count: usize,
    /// By the position of the first copy in its cycle.
    steps: BTreeMap<usize, StepOutcomes>,
    /// The most copies that had each effect, by the position of the first copy in its pass.
    limits: BTreeMap<usize, BTreeMap<Effect, usize>>,
    /// Locks, outboxes and changelogs, which have no decisions.
    excluded: BTreeSet<Destination>,
    /// The calls that fail or find no row even though nothing competes.
    usual_failures: BTreeSet<Operation>,
}

impl SerialOutcomes {
    pub fn new(
        runs: [&History; 2],
        count: usize,
        scope: &Scope,
        model: &Model,
        content: &Content,
    ) -> SerialOutcomes {
        let mut outcomes = SerialOutcomes { count, ..SerialOutcomes::default() };
        let internal_tables = model.tables.iter().filter(|(_, choice)| choice.role != Role::Sink);
        outcomes.excluded.extend(internal_tables.map(|(name, _)| Destination::Table(name.clone())));
        for role in [TopicRole::State, TopicRole::Bookkeeping] {
            outcomes.excluded.extend(model.topics_with(role));
        }
        let is_ignored = |effect: &Effect| {
            effect.destination().is_some_and(|destination| scope.waives_output(destination))
                || effect.path().is_some_and(|path| content.is_ignored(path))
        };
        let mut tallies: BTreeMap<usize, StepTally> = BTreeMap::new();
        for run in runs {
            let failures = run.calls_since_first_input().filter(|call| refusal::has_failed(call));
            outcomes.usual_failures.extend(failures.map(|call| call.operation.clone()));
            for first in first_copies(run) {
                let mut copies = outcomes.effects_of(run, in_order(run, first));
                copies.iter_mut().for_each(|effects| effects.retain(|effect| !is_ignored(effect)));
                let tally = tallies.entry(run.steps.position(first)).or_default();
                tally.add(&copies[0], &copies[copies.len() - 1]);
                let limits = outcomes.limits.entry(first % count).or_default();
                for effect in copies.iter().flatten() {
                    let limit = limits.entry(effect.clone()).or_default();
                    *limit = count_with(&copies, effect).max(*limit);
                }
            }
        }
        let step_topics = model.topics_with(TopicRole::Intermediate).collect_tree();
        for (position, tally) in tallies {
            let step =
                StepOutcomes { successes: tally.successes(&step_topics), usual: tally.usual() };
            outcomes.steps.insert(position, step);
        }
        outcomes
    }

    /// Returns the effects of each of some inputs.
    pub fn effects_of(
        &self,
        history: &History,
        inputs: impl IntoIterator<Item = usize>,
    ) -> Vec<BTreeSet<Effect>> {
        let mut all = Vec::new();
        for input in inputs {
            let mut effects = Effect::all_of(history, input);
            effects.retain(|effect| {
                effect.destination().is_none_or(|output| !self.excluded.contains(output))
            });
            all.push(effects);
        }
        all
    }

    /// Returns the effects that show the success of a copy. `first` is the first copy.
    pub fn successes(&self, history: &History, first: usize) -> &[Effect] {
        self.steps.get(&history.steps.position(first)).map_or(&[], |step| &step.successes)
    }

    /// Returns the most copies that have an effect if they are sent one after another.
    pub fn limit(&self, first: usize, effect: &Effect) -> usize {
        let limits = self.limits.get(&(first % self.count));
        limits.and_then(|limits| limits.get(effect)).copied().unwrap_or(0)
    }
}
