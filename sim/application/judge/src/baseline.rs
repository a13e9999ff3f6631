//! What the application does without faults.
//!
//! A run without faults writes the user's inputs, and then some of them again with new tokens. The
//! later passes show whether the first left outputs in a buffer, and whether inputs can be
//! repeated.
//!
//! Nothing competes in these runs, because a race must not become what is normal. Each process has
//! one instance if it can work alone, and the copies of a step are sent one after another.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use seedlog::collections::CollectTree as _;
use seedlog::time::Instant;

use crate::content::{Content, number};
use crate::copies;
use crate::fields::{Field, field_name, is_status, without_indexes};
use crate::history::{CommitIndex, Destination, History, Name, Trace};
use crate::inventory::Inventory;
use crate::model::{Model, Role, TopicRole};
use crate::outcome::Competition;
use crate::scope::Scope;
use crate::serial::SerialOutcomes;

const SLOW_START: Duration = Duration::from_secs(2);
/// A commit that comes later than this after its fetch may come from a timer.
const TIMER_DELAY: Duration = Duration::from_millis(500);

/// An output that appears this soon after a commit was part of its transaction.
const SAME_TIME: Duration = Duration::from_millis(300);

/// The outputs of one input in one destination.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Outputs {
    pub count: usize,
    /// How many of them have different content.
    pub distinct: usize,
}

/// Returns the outputs of an input in each destination that has any.
pub fn outputs_of(trace: &Trace) -> BTreeMap<Destination, Outputs> {
    let mut contents: BTreeMap<Destination, Vec<u64>> = BTreeMap::new();
    for record in trace.outputs() {
        let topic = Destination::Topic(record.partition.topic.clone());
        contents.entry(topic).or_default().push(record.content);
    }
    let mut outputs = BTreeMap::new();
    for (topic, all) in contents {
        let distinct = all.iter().collect_tree::<BTreeSet<_>>().len();
        outputs.insert(topic, Outputs { count: all.len(), distinct });
    }
    for (destination, rows) in &trace.rows {
        if let count @ 1.. = rows.seen.len() {
            outputs.insert(destination.clone(), Outputs { count, distinct: count });
        }
    }
    outputs
}

/// The observed speed of the application, from which all waits are derived.
#[derive(Clone, Copy, Debug, Default)]
pub struct Timing {
    /// The time until it fetched.
    pub startup: Duration,
    /// The longest silence before an output.
    pub gap: Duration,
    /// The longest time from the output of an input, or else its fetch, to its commit.
    pub commit_delay: Duration,
    /// The time that it needed for each input.
    pub per_input: Duration,
}

impl Timing {
    /// Measures a run without faults, whose first pass has `count` inputs.
    pub fn of(history: &History, count: usize) -> Timing {
        let first_pass = &history.inputs()[..count.min(history.inputs().len())];
        let Some(first) = first_pass.first() else { return Timing::default() };
        let started = history.events.first().map_or(first.written, |event| event.at);
        let commits = CommitIndex::new(&history.commits);
        let mut commit_delay = Duration::ZERO;
        for trace in history.inputs() {
            for record in &trace.records {
                let fetch =
                    trace.fetches.iter().find(|fetch| fetch.topic == record.partition.topic);
                if let (Some(fetch), Some(commit)) = (fetch, commits.first_past(record)) {
                    // The time until its output is spent in a queue, and not in waiting for a
                    // timer.
                    let done = output_times(trace).filter(|at| *at <= commit.at + SAME_TIME).max();
                    let since = done.unwrap_or(fetch.at).max(fetch.at);
                    commit_delay = commit_delay.max(commit.at.since(since));
                }
            }
        }
        // If commits come from a timer, the inputs have seen only a part of its interval.
        if let Some(commit) = history.commits.first().filter(|_| commit_delay > TIMER_DELAY)
            && let Some(client) = history.clients.get(&commit.by)
        {
            commit_delay = commit_delay.max(commit.at.since(client.connected));
        }
        // Later outputs were buffered, so they say nothing about the speed.
        let second_pass = history.inputs().get(count).map_or(Instant::FAR, |trace| trace.written);
        let outputs = first_pass.iter().flat_map(output_times).filter(|at| *at <= second_pass);
        let passed =
            history.checks.iter().find(|check| check.failure.is_none() && check.inputs >= count);
        let finished = outputs.max().or(passed.map(|check| check.started)).unwrap_or(first.written);
        Timing {
            startup: first.written.since(started),
            gap: longest_gap(history),
            commit_delay,
            per_input: finished.since(first.written).saturating_sub(history.steps.wait)
                / u32::try_from(count).unwrap_or(u32::MAX),
        }
    }

    fn max(self, other: Timing) -> Timing {
        Timing {
            startup: self.startup.max(other.startup),
            gap: self.gap.max(other.gap),
            commit_delay: self.commit_delay.max(other.commit_delay),
            per_input: self.per_input.max(other.per_input),
        }
    }
}

fn output_times(trace: &Trace) -> impl Iterator<Item = Instant> {
    trace.outputs().map(|record| record.at).chain(trace.row_times())
}

/// Returns the longest time between an output and the input or output before it.
pub fn longest_gap(history: &History) -> Duration {
    let mut outputs: BTreeSet<Instant> =
        history.inputs().iter().flat_map(output_times).collect_tree();
    if history.is_fixed {
        // A trial waits for the commits anyway, and thereby for the totals that they flush.
        let last = history.commits.last().map_or(Instant::ZERO, |commit| commit.at + SAME_TIME);
        outputs.extend(history.updates().iter().map(|update| update.at).filter(|at| *at > last));
    }
    let mut all: BTreeSet<Instant> =
        history.inputs().iter().map(|trace| trace.written).collect_tree();
    // A row whose statement is unknown has the time of its input.
    outputs.retain(|at| !all.contains(at));
    all.extend(&outputs);
    let gaps = outputs.iter().filter_map(|at| Some(at.since(*all.range(..at).next_back()?)));
    gaps.max().unwrap_or_default()
}

#[derive(Clone, Debug)]
pub struct Baseline {
    /// One of the runs.
    pub history: History,
    /// The destinations that the claims are about.
    pub judged: BTreeSet<Destination>,
    /// The topics between the steps of the application, in which only a loss counts.
    pub steps: BTreeSet<Destination>,
    pub scope: Scope,
    pub inventory: Inventory,
    /// The outputs of each of the user's inputs, in all destinations.
    expected: Vec<BTreeMap<Destination, Outputs>>,
    /// The tables without tokens that get the same row for every input, apart from its ID.
    pub equal_rows: BTreeSet<Destination>,
    /// Whether an input gives the same outputs when it is repeated with a new token.
    pub can_repeat: bool,
    /// Whether the application keeps the last outputs until more inputs arrive.
    pub buffers: bool,
    /// Whether an accepted input from outside Kafka had its output only sometimes.
    pub loses_without_faults: bool,
    /// Whether it works next to another copy of itself.
    pub can_coexist: bool,
    /// The groups that had the same name in both runs.
    pub stable_groups: BTreeSet<Name>,
    pub timing: Timing,
    pub content: Content,
    pub model: Model,
    pub serial: SerialOutcomes,
    /// The number of instances of each process in the other trials.
    pub instances: BTreeMap<String, usize>,
}

/// Why two runs without faults do not show what is normal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unrepeatable {
    /// This many inputs had different numbers of outputs.
    Differs(usize),
    /// Outputs are buffered, and no repeated input can flush them.
    CannotFlush,
}

/// The two runs without faults.
struct NormalRuns<'a> {
    runs: [&'a History; 2],
    /// The number of inputs in one pass.
    count: usize,
    judged: &'a BTreeSet<Destination>,
    scope: &'a Scope,
    competition: &'a Competition,
}

impl<'a> NormalRuns<'a> {
    fn output_counts(&self, trace: &Trace) -> Vec<usize> {
        self.judged.iter().map(|destination| trace.arrivals(destination).len()).collect()
    }

    /// Returns whether two inputs differ only where both can be right.
    fn are_equivalent(&self, runs: [&History; 2], inputs: [usize; 2]) -> bool {
        self.judged.iter().all(|destination| {
            let [one, other] =
                [0, 1].map(|side| runs[side].inputs()[inputs[side]].arrivals(destination).len());
            one == other
                || self.competition.allows_difference(self.scope, runs, inputs, destination)
        })
    }

    fn is_dropped(&self, trace: &Trace) -> bool {
        trace.is_accepted() && self.output_counts(trace).iter().all(|count| *count == 0)
    }

    /// Returns a delivered copy of an input that a run has dropped. An accepted input that has an
    /// output in any run or pass must always have it.
    fn replacement(&self, run: &History, input: usize) -> Option<&'a Trace> {
        if !self.is_dropped(&run.inputs()[input]) || self.competition.shares(input).next().is_some()
        {
            return None;
        }
        let mut copies =
            self.runs.into_iter().flat_map(|run| run.inputs()[input..].iter().step_by(self.count));
        copies.find(|trace| trace.is_accepted() && !self.is_dropped(trace))
    }

    /// Returns the first pass of a run, as it would be without lost inputs.
    fn first_pass(&self, run: &'a History) -> Vec<&'a Trace> {
        (0..self.count)
            .map(|input| self.replacement(run, input).unwrap_or(&run.inputs()[input]))
            .collect()
    }

    fn loses_input(&self) -> bool {
        self.runs
            .iter()
            .any(|run| (0..self.count).any(|input| self.replacement(run, input).is_some()))
    }

    /// Returns whether some outputs appear only after further inputs.
    fn buffers(&self) -> bool {
        if self.runs[1].is_fixed {
            self.runs.iter().any(|run| !self.repeats_outputs(run, false))
        } else {
            self.runs.iter().any(|run| !late_inputs(run, self.judged).is_empty())
        }
    }

    /// Returns whether the later passes of a run have as many outputs as the first. If the
    /// application buffers, the last pass may have fewer, because no input follows to flush it.
    fn repeats_outputs(&self, run: &History, buffers: bool) -> bool {
        let (first, later) = run.inputs().split_at(self.count);
        if later.is_empty() || run.check_failure().is_some() {
            return false;
        }
        later.iter().enumerate().all(|(number, trace)| {
            let old = self.output_counts(&first[number % self.count]);
            let new = self.output_counts(trace);
            let may_be_buffered = buffers && later.len() - number <= self.count;
            self.are_equivalent([run; 2], [number % self.count, number + self.count])
                || (may_be_buffered && old.iter().zip(&new).all(|(old, new)| new <= old))
        })
    }
}

impl Baseline {
    pub(crate) fn compare(
        runs: [&History; 2],
        count: usize,
        scope: Scope,
    ) -> Result<Baseline, Unrepeatable> {
        let model = Model::new(runs, count, &scope);
        let judged = model.outputs(runs, &scope);
        let steps = model.topics_with(TopicRole::Intermediate).collect_tree();
        let normal = NormalRuns {
            runs,
            count,
            judged: &judged,
            scope: &scope,
            competition: &model.competition,
        };
        let [one, other] = runs.map(|run| normal.first_pass(run));
        let differing = (0..count)
            .filter(|&input| {
                normal.output_counts(one[input]) != normal.output_counts(other[input])
                    && !normal.are_equivalent(runs, [input; 2])
            })
            .count();
        if differing > 0 {
            return Err(Unrepeatable::Differs(differing));
        }
        let is_fixed = runs[1].is_fixed;
        let loses_without_faults = normal.loses_input();
        let buffers = normal.buffers();
        let can_repeat = !is_fixed && runs.iter().all(|run| normal.repeats_outputs(run, buffers));
        if buffers && !can_repeat && !is_fixed {
            return Err(Unrepeatable::CannotFlush);
        }

        let mut expected = expected_outputs(&other, runs, &model);
        let doubted = Vec::from_iter(judged.iter().filter(|it| copies::is_doubted(&scope, it)));
        for (input, outputs) in expected.iter_mut().enumerate() {
            for destination in doubted.iter().filter(|it| scope.forbids_duplicates_in(it)) {
                let copies = runs.map(|run| copies::count(run, input, destination));
                if let Some(outputs) = outputs.get_mut(destination) {
                    outputs.count -= copies[0].min(copies[1]).min(outputs.count - 1);
                    outputs.distinct = outputs.distinct.min(outputs.count);
                }
            }
        }
        let equal_rows = doubted.into_iter().filter(|it| copies::has_equal_rows(runs[1], it));
        let equal_rows = equal_rows.cloned().collect_tree();
        let groups: [BTreeSet<Name>; 2] =
            runs.map(|run| run.offsets.keys().map(|reader| reader.group.clone()).collect_tree());
        let mut history = runs[1].clone();
        history.observed.evaluations.absorb(&runs[0].evaluations);
        history.observed.registry_requests =
            runs[0].registry_requests.min(runs[1].registry_requests);
        Ok(Baseline {
            content: Content::new(runs, count, &judged, &model),
            model,
            serial: SerialOutcomes::default(),
            instances: BTreeMap::new(),
            history,
            judged,
            steps,
            scope,
            inventory: Inventory::default(),
            expected,
            equal_rows,
            can_repeat,
            buffers,
            loses_without_faults,
            can_coexist: true,
            stable_groups: &groups[0] & &groups[1],
            timing: Timing::of(runs[0], count).max(Timing::of(runs[1], count)),
        })
    }

    /// Returns the number of the user's inputs.
    pub fn count(&self) -> usize {
        self.expected.len()
    }

    /// Returns whether a start is worth avoiding. Computing takes no simulated time, so that clock
    /// does not show how slow Spring is.
    pub fn has_slow_start(&self) -> bool {
        let mut signatures = self.history.signatures.values();
        self.timing.startup > SLOW_START || signatures.any(|it| it.logs_like_spring)
    }

    /// Returns the outputs that an input has without faults, in all destinations.
    pub fn expected(&self, input: usize) -> &BTreeMap<Destination, Outputs> {
        &self.expected[input % self.count()]
    }

    /// Returns the number of instances with which a process begins a trial with faults.
    pub fn instance_count(&self, process: &str) -> usize {
        self.instances.get(process).copied().unwrap_or_else(|| self.history.instance_count(process))
    }

    /// Returns whether the other trials have instances or copies that compete, unlike these runs.
    pub fn lacks_competition(&self) -> bool {
        let mut instances = self.instances.iter();
        self.history.steps.have_copies()
            || instances
                .any(|(process, count)| *count > self.history.instance_count(process).max(1))
    }

    /// Returns the fields that may name the only instance of these runs, such as `worker-1`.
    pub fn instance_fields(&self) -> Vec<String> {
        let mut values: BTreeMap<&String, BTreeSet<&Field>> = BTreeMap::new();
        for trace in self.history.inputs() {
            for (path, field) in
                self.judged.iter().flat_map(|output| trace.fields_in(output)).flatten()
            {
                values.entry(path).or_default().insert(field);
            }
        }
        values.retain(|path, all| {
            all.len() == 1 && all.iter().all(|field| may_name_first_instance(path, field))
        });
        values.keys().map(|path| without_indexes(field_name(path))).collect()
    }

    /// Returns the copies of the entity of an input that were refused after a conflict.
    pub fn refused_copies(&self, history: &History, input: usize) -> Vec<usize> {
        self.serial.refused_copies(&self.history, history, input)
    }

    pub fn role(&self, table: &str) -> Option<Role> {
        self.model.table(table)
    }

    /// Returns the tables in which several inputs may write to one row.
    pub fn tables_with_order(&self) -> impl Iterator<Item = &Name> {
        let of_entities =
            self.model.tables_with(Role::Sink).chain(self.model.tables_with(Role::Emptied));
        self.model.latest.keys().chain(of_entities.filter(|_| self.history.steps.exist()))
    }

    /// Returns the number of outputs of one pass in a destination.
    pub fn total(&self, destination: &Destination) -> usize {
        self.expected
            .iter()
            .filter_map(|outputs| outputs.get(destination))
            .map(|outputs| outputs.count)
            .sum()
    }

    pub fn has_identical_outputs(&self, input: usize, destination: &Destination) -> bool {
        copies::is_doubted(&self.scope, destination)
            && copies::count(&self.history, input % self.count(), destination) > 0
    }

    /// Returns whether a destination gets records, and none of them has a token.
    pub fn is_opaque(&self, destination: &Destination) -> bool {
        let Destination::Topic(topic) = destination else { return false };
        let mut logs = self.history.logs.iter();
        logs.any(|(partition, log)| partition.topic == *topic && log.end > 0)
            && self.total(destination) == 0
    }

    /// Returns whether an input has an output that the claims are about.
    pub fn has_output(&self, input: usize) -> bool {
        self.expected(input).keys().any(|destination| self.judged.contains(destination))
            || self.model.latest.values().any(|rows| rows.row_of(input).is_some())
    }

    /// Returns whether no output has a token, so that only totals or a check are judged.
    pub fn is_check_only(&self) -> bool {
        !(0..self.count()).any(|input| self.has_output(input))
    }

    /// Returns the input topics of which no token reaches an output.
    pub fn topics_without_output(&self) -> Vec<&str> {
        let topic = |input: usize| &*self.history.inputs()[input].partition.topic;
        let mut topics: BTreeSet<&str> = (0..self.count()).map(topic).collect_tree();
        for input in (0..self.count()).filter(|input| self.has_output(*input)) {
            topics.remove(topic(input));
        }
        topics.into_iter().collect()
    }

    /// Returns whether outputs wait for later event times.
    pub const fn has_windows(&self) -> bool {
        self.buffers && self.history.observed.is_fixed
    }

    /// Returns whether a process commits offsets.
    pub fn commits(&self, process: &str) -> bool {
        self.history.has_committed(process, 0..self.history.inputs().len())
    }
}

fn may_name_first_instance(path: &str, field: &Field) -> bool {
    let Some(text) = field.text().filter(|_| !is_status(path, field)) else { return false };
    let has_one =
        text.split(|character: char| !character.is_ascii_digit()).any(|digits| digits == "1");
    // A plain number may be a quantity.
    has_one && (number(text).is_none() || path.to_lowercase().contains("instance"))
}

/// Returns the outputs that each input of the first pass must have.
fn expected_outputs(
    first_pass: &[&Trace],
    runs: [&History; 2],
    model: &Model,
) -> Vec<BTreeMap<Destination, Outputs>> {
    let mut expected: Vec<_> = first_pass.iter().copied().map(outputs_of).collect();
    for name in model
        .tables_with(Role::Transient)
        .chain(model.tables_with(Role::Prepared))
        .chain(model.latest.keys())
    {
        let table = Destination::Table(name.clone());
        expected.iter_mut().for_each(|outputs| _ = outputs.remove(&table));
    }
    // Outputs that differ only in a timestamp may be equal in one run and not in another.
    for (number, trace) in runs.iter().flat_map(|run| run.inputs().iter().enumerate()) {
        for (destination, found) in outputs_of(trace) {
            if let Some(outputs) = expected[number % first_pass.len()].get_mut(&destination)
                && outputs.count == found.count
            {
                outputs.distinct = outputs.distinct.min(found.distinct);
            }
        }
    }
    expected
}

/// Returns the number of inputs in the second pass. It has no factor in common with that of the
/// first, so that an application that writes in blocks cannot end both with an empty buffer.
pub fn second_pass(count: usize) -> usize {
    [41, 43, 47]
        .into_iter()
        .find(|prime| !count.is_multiple_of(*prime))
        .unwrap_or(53)
        .min(count + 1)
}

/// Returns the inputs that got their first output in a destination only when the next pass began.
pub fn late_inputs(run: &History, judged: &BTreeSet<Destination>) -> BTreeSet<usize> {
    let mut late = BTreeSet::new();
    for &next in &run.passes {
        let Some(started_at) = run.inputs().get(next).map(|trace| trace.written) else { continue };
        late.extend((0..next).filter(|input| {
            let trace = &run.inputs()[*input];
            judged.iter().any(|destination| {
                trace.arrivals(destination).first().is_some_and(|at| *at > started_at)
            })
        }));
    }
    late
}
