//! What the application does without faults, and how another trial differs from that.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use seedlog::ids::TopicName;
use seedlog::time::Instant;
use seedlog_sim_cluster::scenario::claims::ClaimKind;

use crate::history::{Found, History, SINK};
use crate::inputs::Input;
use crate::spec::Test;

/// The time above which the outputs of one fetch count as produced one by one.
const SPREAD: Duration = Duration::from_millis(25);

/// A trial without faults.
#[derive(Clone, Debug)]
pub struct Baseline {
    pub history: History,
    /// When half of the inputs had been written.
    pub halfway: Instant,
    /// The time until the application was ready, and the duration of the trial.
    pub startup: Duration,
    pub duration: Duration,
    /// Whether two trials gave outputs with the same content.
    pub is_exact: bool,
    /// Whether the application works next to another copy of itself.
    pub can_coexist: bool,
    /// The longest silence while outputs were due.
    pub gap: Duration,
    /// The longest time from the fetch of an input to its commit.
    pub commit_delay: Duration,
}

/// The outputs of a trial that differ from the baseline's, by input and topic.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Difference {
    pub lost: Vec<(usize, TopicName)>,
    pub duplicated: Vec<(usize, TopicName)>,
    pub reordered: Vec<(usize, TopicName)>,
    /// The number of inputs whose output is missing, but which are in a topic where the baseline
    /// did not put them, such as a dead-letter topic.
    pub diverted: usize,
}

pub const KINDS: [ClaimKind; 3] = [ClaimKind::Lost, ClaimKind::Doubled, ClaimKind::Reordered];

impl Difference {
    pub fn of(&self, kind: ClaimKind) -> &[(usize, TopicName)] {
        let all = [&self.lost, &self.duplicated, &self.reordered];
        KINDS.iter().position(|it| *it == kind).map_or(&[], |index| all[index])
    }

    /// Returns the number of inputs that have a kind of problem.
    pub fn count(&self, kind: ClaimKind) -> u64 {
        let inputs: BTreeSet<usize> = self.of(kind).iter().map(|(input, _)| *input).collect();
        inputs.len().try_into().unwrap_or(u64::MAX)
    }

    pub fn exceeds(&self, test: &Test, kind: ClaimKind) -> bool {
        test.bound(kind).is_some_and(|most| self.count(kind) > most)
    }
}

/// Returns the entries for the topics and the sink that a test judges.
pub fn outputs<'a>(
    test: &'a Test,
    found: &'a Found,
) -> impl Iterator<Item = (&'a (usize, TopicName), &'a Vec<u64>)> {
    found.iter().filter(|((_, topic), _)| &**topic == SINK || test.outputs.contains(topic))
}

/// Returns the number of inputs that have an output.
pub fn count_with_output(test: &Test, found: &Found) -> usize {
    outputs(test, found).map(|((input, _), _)| input).collect::<BTreeSet<_>>().len()
}

/// Returns the inputs after the last one with an output in their partition. An application that
/// writes in blocks keeps them in its buffer until more arrive.
pub fn tail(test: &Test, inputs: &[Input], found: &Found) -> BTreeSet<usize> {
    let last: BTreeMap<i32, usize> =
        outputs(test, found).map(|((input, _), _)| (inputs[*input].partition, *input)).collect();
    (0..inputs.len())
        .filter(|it| last.get(&inputs[*it].partition).is_some_and(|last| it > last))
        .collect()
}

/// Returns the longest time for which the application was silent before it sent an output.
pub fn longest_gap(history: &History) -> Duration {
    let mut sends: Vec<(Instant, Instant)> = Vec::new();
    for trace in &history.traces {
        for send in &trace.sends {
            let fetched = trace.fetches.iter().rfind(|(at, by)| *by == send.by && *at <= send.at);
            sends.push((send.at, fetched.map_or(send.at, |(at, _)| *at)));
        }
    }
    sends.sort_unstable();
    let before = [Instant::ZERO].into_iter().chain(sends.iter().map(|(at, _)| *at));
    sends
        .iter()
        .zip(before)
        .map(|((at, fetched), before)| at.since(before.max(*fetched)))
        .max()
        .unwrap_or_default()
}

impl Baseline {
    pub fn new(
        history: History,
        halfway: Instant,
        startup: Duration,
        duration: Duration,
    ) -> Baseline {
        let delays = history.traces.iter().enumerate().filter_map(|(input, trace)| {
            Some(history.commit_past(input)?.at.since(trace.fetches.first()?.0))
        });
        let (gap, commit_delay) = (longest_gap(&history), delays.max().unwrap_or_default());
        Baseline {
            history,
            halfway,
            startup,
            duration,
            is_exact: false,
            can_coexist: true,
            gap,
            commit_delay,
        }
    }

    /// Returns whether the outputs for one fetch are spread over time, as slow processing does.
    pub fn processes_slowly(&self) -> bool {
        let mut spans: BTreeMap<Instant, (Instant, Instant)> = BTreeMap::new();
        for trace in &self.history.traces {
            if let (Some((fetched, _)), Some(send)) = (trace.fetches.first(), trace.sends.first()) {
                let span = spans.entry(*fetched).or_insert((send.at, send.at));
                *span = (span.0.min(send.at), span.1.max(send.at));
            }
        }
        2 * spans.values().filter(|(first, last)| last.since(*first) > SPREAD).count() > spans.len()
    }

    /// Returns whether a trial has fewer records for an input in a topic than the baseline, and
    /// whether it has more.
    pub fn compare_one(&self, found: &Found, key: &(usize, TopicName)) -> (bool, bool) {
        let Some(expected) = self.history.found.get(key) else { return (false, false) };
        let actual = found.get(key).map_or(&[][..], Vec::as_slice);
        // A duplicate of one output must not hide the loss of another output of the same input.
        if self.is_exact && expected.len() > 1 && actual.iter().all(|it| expected.contains(it)) {
            let count = |all: &[u64], hash: &u64| all.iter().filter(|it| *it == hash).count();
            let orders: Vec<_> =
                expected.iter().map(|it| count(actual, it).cmp(&count(expected, it))).collect();
            return (orders.iter().any(|it| it.is_lt()), orders.iter().any(|it| it.is_gt()));
        }
        (actual.len() < expected.len(), actual.len() > expected.len())
    }

    pub fn compare(&self, test: &Test, inputs: &[Input], history: &History) -> Difference {
        let mut difference =
            Difference { reordered: reordered(test, inputs, history), ..Difference::default() };
        let buffers = !tail(test, inputs, &self.history.found).is_empty();
        let buffered = if buffers { tail(test, inputs, &history.found) } else { BTreeSet::new() };
        for (key, _) in
            outputs(test, &self.history.found).filter(|(key, _)| !buffered.contains(&key.0))
        {
            let (is_lost, is_duplicated) = self.compare_one(&history.found, key);
            let places = &history.traces[key.0].places;
            let is_diverted = is_lost
                && places.iter().any(|((topic, _), _)| {
                    !self.history.found.contains_key(&(key.0, topic.clone()))
                });
            difference.diverted += usize::from(is_diverted);
            difference.lost.extend((is_lost && !is_diverted).then(|| key.clone()));
            difference.duplicated.extend(is_duplicated.then(|| key.clone()));
        }
        difference
    }
}

/// Finds the inputs whose first record in a partition follows that of a later input with the same
/// key.
fn reordered(test: &Test, inputs: &[Input], history: &History) -> Vec<(usize, TopicName)> {
    let (mut latest, mut found) = (BTreeMap::new(), Vec::new());
    for (input, trace) in history.traces.iter().enumerate().rev() {
        let (Some(key), mut seen) = (&inputs[input].key, BTreeSet::new()) else { continue };
        for (partition, offset) in &trace.places {
            if test.outputs.contains(&partition.0) && seen.insert(partition) {
                let lowest = latest.entry((key, partition)).or_insert(*offset);
                found.extend((*offset > *lowest).then(|| (input, partition.0.clone())));
                *lowest = (*offset).min(*lowest);
            }
        }
    }
    found.reverse();
    found
}
