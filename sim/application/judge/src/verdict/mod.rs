//! Decides what happened to each input of a history. Everything here is a pure function.

mod dirty_read;
mod exhaustion;
mod expectation;
mod harm;
mod incremental;
mod missing_output;
mod order;
mod prefix;
mod rejection;
mod slot;
mod waits;

use std::cell::OnceCell;
use std::collections::BTreeSet;

use seedlog::collections::{CollectTree as _, CompactSort as _};
use seedlog::ids::TopicName;
use seedlog::time::Instant;
use serde::{Deserialize, Serialize};

pub use self::dirty_read::dirty_read;
pub use self::exhaustion::may_be_exhausted;
pub use self::expectation::{Expectation, both_alternatives, one_of_for, proposed_one_of};
pub use self::incremental::IncrementalJudge;
use self::incremental::Revision;
pub use self::missing_output::{is_dead_letter, reported_failure};
pub use self::order::{SplitKey, is_unordered, ordered_tables, stale_writes_to};
pub use self::prefix::check_omits_last_tokens;
pub use self::rejection::wrongly_rejected_by;
pub use self::waits::Waits;
use crate::baseline::{Baseline, outputs_of};
use crate::call::Operation;
use crate::claim::{Claim, Kind};
use crate::content::{Change, Deviation, InputIn, Stability};
use crate::history::{BadRows, Check, Destination, History, Name, Record, Trace};
use crate::model::{Role, TopicRole, has_only_expiring_flags, is_for_dead_letters};
pub use crate::outcome::unjudged_alternatives;
use crate::tokens::COMMON_PREFIX_TOKENS;

/// How an input ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivery {
    Delivered,
    Lost,
    Duplicated,
    /// An output reports its failure, or it is in another place, such as a dead-letter topic.
    Diverted,
    NotJudged(Reason),
}

impl Delivery {
    /// Returns whether waiting longer could have decided the input.
    pub const fn is_open(&self) -> bool {
        matches!(self, Delivery::NotJudged(reason) if reason.is_open())
    }
}

/// Why an input is not judged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum Reason {
    /// It has no output without faults either.
    Filtered,
    /// No output has a token.
    NoToken,
    /// The application buffers outputs, and too few inputs followed this one.
    Buffered,
    /// It only closes the windows of the inputs before it.
    OpenWindow,
    /// Its request or its command failed, so it may arrive or not.
    NotAccepted,
    /// It went to a topic that the application itself reads, and no output followed.
    Consumed,
    /// An output is missing, but the application may fetch the input again.
    Uncommitted,
    /// An output is not replicated, or is in an open transaction.
    Unreadable,
    /// An output is missing, but the input still waits in a table, such as an outbox.
    Queued,
    /// An output is missing, but the application was not idle when the history ended.
    #[strum(serialize = "stopped")]
    StillRunning,
    /// Its transaction was aborted, and it rightly has no output.
    Aborted,
}

impl Reason {
    pub fn key(self) -> &'static str {
        self.into()
    }

    /// Completes a sentence such as "12 inputs ...".
    pub const fn text(self) -> &'static str {
        match self {
            Reason::Filtered => "with no output even without faults",
            Reason::NoToken => {
                "that only invariants, the last values of keys or the exit code of --check cover"
            }
            Reason::Buffered => "that may be in the application's buffer at the end of a trial",
            Reason::OpenWindow => "that were sent to close windows, and whose window may be open",
            Reason::NotAccepted => "that were not accepted, and have no output",
            Reason::Consumed => {
                "that ended in another table, or in a topic that the application reads"
            }
            Reason::Uncommitted => "with neither an output nor a commit when their trial ended",
            Reason::Unreadable => "whose output was in an open transaction or not replicated",
            Reason::Aborted => "that were in aborted transactions, and rightly have no output",
            Reason::Queued => "that were still in an outbox or a retry table",
            Reason::StillRunning => "whose trial was stopped before the application was idle",
        }
    }

    /// Returns whether waiting longer could have decided the input.
    pub const fn is_open(self) -> bool {
        matches!(
            self,
            Reason::Uncommitted | Reason::Unreadable | Reason::Queued | Reason::StillRunning
        )
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    pub kind: Kind,
    pub input: usize,
    pub destination: Destination,
    /// When the input was written if it is lost, and else when the wrong output appeared.
    pub at: Instant,
}

/// What a trial can show to be wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub enum Violation {
    /// The invariant with this index.
    Invariant(usize),
    Check,
    /// More competing copies of a step have succeeded than do one after another.
    Copies,
    Claim(Kind),
    /// The application took longer to catch up than the claim `recovery` allows.
    Recovery,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Judgment {
    /// The delivery result of each input, from the first one that was judged.
    pub results: Vec<Delivery>,
    pub problems: Vec<Problem>,
    /// The changed outputs. Those of an input are also among the problems.
    pub changes: Vec<Change>,
    /// These are also among the problems.
    pub split_keys: Vec<SplitKey>,
    /// The kinds of problem that the default claims forbid in this history.
    pub harm: BTreeSet<Kind>,
    pub has_check_failed: bool,
    pub violated_invariant: Option<usize>,
    /// The inputs with two alternatives of `one-of`, or with an output for an aborted record of the
    /// application. They count as duplicates, and no claim allows them.
    pub forbidden: BTreeSet<usize>,
    /// Whether an aborted input has an output. That counts as a duplicate, and no claim allows it.
    pub has_aborted_output: bool,
    /// Whether the check failed, or totals were not compared, after an input that may have arrived
    /// or not.
    pub is_check_unknown: bool,
    pub is_state_unknown: bool,
}

impl Judgment {
    fn add_change(&mut self, change: Change) {
        let destination = change.destination.clone();
        let at = change.at;
        self.problems.extend(change.input.map(|input| Problem {
            kind: Kind::Changed,
            input,
            destination,
            at,
        }));
        self.changes.push(change);
    }

    pub fn of(&self, kind: Kind) -> impl Iterator<Item = &Problem> {
        self.problems.iter().filter(move |problem| problem.kind == kind)
    }

    /// Returns the number of inputs and keys that have a kind of problem.
    pub fn count(&self, kind: Kind) -> u64 {
        let inputs: BTreeSet<usize> = self.of(kind).map(|problem| problem.input).collect_tree();
        (inputs.len() + self.keys(kind)).try_into().unwrap_or(u64::MAX)
    }

    /// Returns the number of keys without tokens that have a kind of problem.
    pub fn keys(&self, kind: Kind) -> usize {
        self.changes.iter().filter(|change| kind == Kind::Changed && change.input.is_none()).count()
    }

    /// Returns whether a claim or the check depends on an input that may have arrived or not.
    pub fn is_unknown(&self, claims: &[Claim]) -> bool {
        self.is_check_unknown || (self.is_state_unknown && Kind::Changed.bound(claims).is_some())
    }

    pub fn violations(&self, claims: &[Claim]) -> Vec<Violation> {
        if let Some(index) = self.violated_invariant {
            return vec![Violation::Invariant(index)];
        }
        // A check that failed may not have printed all tokens.
        if self.has_check_failed {
            return vec![Violation::Check];
        }
        let is_violated = |kind: &Kind| {
            let count = self.count(*kind);
            let exceeds_claim = kind.bound(claims).is_some_and(|bound| count > bound);
            let is_harm = self.harm.contains(kind) && count > 0;
            // No bound on duplicates allows an output that must not exist at all.
            let has_forbidden_output = self.has_aborted_output || !self.forbidden.is_empty();
            exceeds_claim || is_harm || (*kind == Kind::Duplicated && has_forbidden_output)
        };
        Kind::ALL.into_iter().filter(is_violated).map(Violation::Claim).collect()
    }

    /// Returns whether it has a violation that a late output would remove.
    pub fn lacks_output(&self, claims: &[Claim]) -> bool {
        self.violations(claims).into_iter().any(|violation| match violation {
            Violation::Invariant(_)
            | Violation::Copies
            | Violation::Check
            | Violation::Claim(Kind::Lost) => true,
            Violation::Claim(Kind::Changed) => self.has_wrong_state(),
            Violation::Claim(Kind::Duplicated | Kind::Reordered | Kind::Stuck)
            | Violation::Recovery => false,
        })
    }

    /// Returns whether a total or a row is wrong, which a further write can still change.
    pub fn has_wrong_state(&self) -> bool {
        let mut changes = self.changes.iter();
        changes.any(|change| change.input.is_none() || change.destination.table().is_some())
    }

    /// Returns whether an input may still get its output.
    pub fn is_open(&self) -> bool {
        self.results.iter().any(Delivery::is_open)
    }
}

/// Judges the inputs of a history from the one with the number `first`. The first `settled` inputs
/// get no further output, because the application was idle for long enough after them.
pub fn judge(baseline: &Baseline, history: &History, first: usize, settled: usize) -> Judgment {
    IncrementalJudge::default().judge(baseline, history, first, settled)
}

/// Returns the number of inputs that the last successful check covers, but not the last input.
fn last_pass(history: &History) -> usize {
    let passed = history.checks.iter().rfind(|check| check.failure.is_none());
    passed.map_or(0, |check| check.inputs).min(history.inputs().len().saturating_sub(1))
}

/// Returns the rows that violate an invariant. The application has finished `settled` inputs.
pub fn bad_rows(history: &History, settled: usize) -> Option<&BadRows> {
    let at_rest = history.final_rest_failure().filter(|_| settled == history.inputs().len());
    history.evaluations.violation.as_ref().or(at_rest)
}

/// Returns the columns in which the rows of an input have not ended as without faults.
pub fn deviations(
    baseline: &Baseline,
    history: &History,
    input: usize,
    table: &Destination,
) -> Vec<Deviation> {
    let Some(normal) = Expectation::of(baseline, history, input).normal_in(table) else {
        return Vec::new();
    };
    // Any of the competing copies may have been the first.
    let rows = |copy: usize| baseline.expected(copy).get(table);
    let copies =
        baseline.history.copies_of(normal.input).filter(|copy| rows(*copy) == rows(normal.input));
    let all = copies.map(|copy| {
        baseline.content.deviations(
            table,
            InputIn { input: copy, ..normal },
            InputIn { history, input },
        )
    });
    all.min_by_key(|found| (found.iter().any(|deviation| deviation.is_loss), found.len()))
        .unwrap_or_default()
}

/// Returns a column that shows a missing step, if an input has all its rows in a table.
pub fn unfinished(
    baseline: &Baseline,
    history: &History,
    input: usize,
    table: &Destination,
) -> Option<Change> {
    let mut all = deviations(baseline, history, input, table);
    all.compact_sort_by_key(|deviation| !deviation.is_status);
    all.into_iter().find(|deviation| deviation.is_loss).map(|deviation| deviation.change)
}

/// Returns the destinations in which an input has too few outputs, or an unfinished row.
pub fn missing(baseline: &Baseline, history: &History, input: usize) -> Vec<Destination> {
    if history.is_aborted(input) {
        return Vec::new();
    }
    let found = outputs_of(&history.inputs()[input]);
    let expectation = Expectation::of(baseline, history, input);
    let actual = InputIn { history, input };
    let mut missing = Vec::new();
    for (destination, expected) in expectation.outputs.iter() {
        let found = found.get(destination).copied().unwrap_or_default();
        // A duplicate of one output must not hide the loss of another.
        if found.count < expected.count
            || found.distinct < expected.distinct
            || expectation.normal_in(destination).is_some_and(|normal| {
                baseline.content.has_substitute(destination, normal, actual)
                    || baseline.content.compare_occurrences(destination, normal, actual).is_lt()
            })
            || unfinished(baseline, history, input, destination).is_some()
        {
            missing.push(destination.clone());
        }
    }
    for (name, rows) in baseline.model.latest.iter().filter(|_| expectation.normal.is_some()) {
        let table = Destination::Table(name.clone());
        if rows.is_missing(history, input, &table) {
            missing.push(table);
        }
    }
    missing
}

/// Returns the destinations in which an input has too many outputs.
pub fn excess(baseline: &Baseline, history: &History, input: usize) -> Vec<Destination> {
    let expectation = Expectation::of(baseline, history, input);
    let actual = InputIn { history, input };
    let mut excess = Vec::new();
    for (destination, found) in outputs_of(&history.inputs()[input]) {
        let Some(expected) = expectation.outputs.get(&destination) else { continue };
        let has_more_outputs = found.count > expected.count;
        // The number of outputs is right if a copy stands in the place of a missing output.
        let has_more_copies = found.count - found.distinct > expected.count - expected.distinct;
        let has_copy_for_missing = has_more_copies && found.distinct < expected.distinct;
        let repeats_content = |normal| {
            let content = &baseline.content;
            content.has_substitute(&destination, normal, actual)
                || content.compare_occurrences(&destination, normal, actual).is_gt()
        };
        // An aborted input must have no output, so each one is too many.
        if history.is_aborted(input)
            || has_more_outputs
            || has_copy_for_missing
            || expectation.normal_in(&destination).is_some_and(repeats_content)
        {
            excess.push(destination);
        }
    }
    excess
}

/// Returns whether a topic that no option names also gets inputs that it does not get without
/// faults, as a report on every tenth input does. Its records cannot be counted.
pub fn is_sampled(baseline: &Baseline, history: &History, destination: &Destination) -> bool {
    let Some(topic) = destination.topic() else { return false };
    let is_additional = |(input, trace): (usize, &Trace)| {
        !baseline.expected(input).contains_key(destination)
            && trace.outputs_in(topic).next().is_some()
            && missing(baseline, history, input).is_empty()
            && Expectation::of(baseline, history, input).normal.is_some()
    };
    let is_declared = baseline.scope.named.contains(destination)
        || baseline.scope.group_of(destination).is_some();
    // These topics are expected to get other inputs after a fault.
    let depends_on_faults =
        baseline.model.competition.has(destination) || is_for_dead_letters(topic);
    baseline.judged.contains(destination)
        && !is_declared
        && !depends_on_faults
        && history.inputs().iter().enumerate().any(is_additional)
}

struct Judge<'a> {
    /// The destinations in which outputs are counted in this history.
    judged: BTreeSet<Destination>,
    baseline: &'a Baseline,
    history: &'a History,
    settled: usize,
    relays: BTreeSet<TopicName>,
    waits: Waits<'a>,
    /// The statements that find inputs without knowing them.
    polls: OnceCell<BTreeSet<&'a Operation>>,
    /// The state is known only if the application has got the same inputs as without faults.
    has_same_inputs: bool,
    check_omits_last_tokens: bool,
    /// From then on, the test itself has made Kafka deliver inputs again.
    repeats_inputs_since: Instant,
}

impl<'a> Judge<'a> {
    fn new(
        baseline: &'a Baseline,
        history: &'a History,
        first: usize,
        settled: usize,
    ) -> Judge<'a> {
        let mut judged = baseline.judged.clone();
        judged.retain(|destination| !is_sampled(baseline, history, destination));
        judged.extend(baseline.model.latest.keys().cloned().map(Destination::Table));
        let mut pairs = history.inputs().iter().zip(baseline.history.inputs());
        let has_same_inputs =
            pairs.all(|(one, other)| one.failure().is_some() == other.failure().is_some());
        let repetition = history.events.iter().find(|event| {
            baseline.scope.intent.allows_repeated_inputs
                && event.fault().is_some_and(|fault| fault.action.repeats_inputs())
        });
        Judge {
            repeats_inputs_since: repetition.map_or(Instant::FAR, |it| history.round_start(it.at)),
            judged,
            baseline,
            history,
            settled,
            relays: relays(baseline, history, first),
            waits: Waits::new(baseline, history),
            polls: OnceCell::new(),
            has_same_inputs,
            check_omits_last_tokens: check_omits_last_tokens(baseline, history),
        }
    }

    fn run(&self, first: usize, verified: &mut [Option<Revision>]) -> Judgment {
        let Judge { baseline, history, .. } = *self;
        let mut judgment = Judgment::default();
        let mut changed_constants = Vec::new();
        for (input, verified) in verified.iter_mut().enumerate().skip(first) {
            self.add_forbidden_output(input, &mut judgment);
            let revision = Some(Revision::of(history, input));
            if *verified == revision {
                judgment.results.push(Delivery::Delivered);
                continue;
            }
            let delivery = self.delivery(input, &mut judgment.problems);
            judgment.results.push(delivery);
            if reported_failure(baseline, history, input).is_some() {
                continue;
            }
            let change = self.unfiltered_output(input).or_else(|| self.change(input));
            let constants = self.changed_constants(input, change.as_ref());
            let is_unchanged = change.is_none() && constants.is_empty();
            changed_constants.extend(constants);
            change.into_iter().for_each(|change| judgment.add_change(change));
            if is_unchanged && delivery == Delivery::Delivered && self.judged == baseline.judged {
                *verified = revision;
            }
        }
        for topic in baseline.scope.named.iter().filter_map(Destination::topic) {
            judgment.split_keys.extend(order::split_keys(history, topic, first));
        }
        judgment.problems.extend(judgment.split_keys.iter().map(|split| split.problem.clone()));
        judgment.problems.extend(order::reordered(baseline, history, first));
        judgment.problems.extend(order::reordered_rows(baseline, history, first, self.settled));
        self.compare_state(&mut judgment);
        self.add_harm(first, changed_constants, &mut judgment);
        judgment.violated_invariant = bad_rows(history, self.settled).map(|rows| rows.invariant);
        if history.rest_failure().is_some()
            && judgment.violated_invariant.is_none()
            && let Some(last) = judgment.results.last_mut()
        {
            *last = Delivery::NotJudged(Reason::StillRunning);
        }
        if history.check_failure().is_some() {
            self.add_check_failure(first, &mut judgment);
        }
        let has_aborted_output =
            judgment.of(Kind::Duplicated).any(|problem| history.is_aborted(problem.input));
        judgment.has_aborted_output = has_aborted_output;
        if let Some(hang) = &history.hang {
            let inputs = hang.inputs.iter().filter(|input| self.waits.has_waited(**input, hang.at));
            judgment.problems.extend(inputs.map(|input| Problem {
                kind: Kind::Stuck,
                input: *input,
                destination: Destination::Topic(hang.partition.topic.clone()),
                at: hang.at,
            }));
        }
        judgment
    }

    fn add_forbidden_output(&self, input: usize, judgment: &mut Judgment) {
        let Judge { baseline, history, .. } = *self;
        let mut dirty = dirty_read(history, input).into_iter().flat_map(|read| read.destinations);
        let dirty = dirty.find(|destination| {
            self.judged.contains(destination) || baseline.steps.contains(destination)
        });
        if let Some(destination) =
            dirty.or_else(|| both_alternatives(baseline, history, input).map(|[own, _]| own))
        {
            judgment.forbidden.insert(input);
            judgment.problems.push(Problem {
                kind: Kind::Duplicated,
                input,
                destination,
                at: history.inputs()[input].written,
            });
        }
    }

    fn add_check_failure(&self, first: usize, judgment: &mut Judgment) {
        let Judge { history, settled, .. } = *self;
        let is_committed = (first..history.inputs().len()).all(|input| history.is_passed(input));
        if settled != history.inputs().len() || !is_committed {
            let reason = if is_committed { Reason::StillRunning } else { Reason::Uncommitted };
            let open = settled.min(last_pass(history));
            let results = judgment.results.iter_mut().skip(open.saturating_sub(first));
            results.for_each(|delivery| *delivery = Delivery::NotJudged(reason));
            judgment.problems.retain(|problem| problem.input < open);
        } else if history.bad_records().next().is_some()
            || history.checks.last().is_some_and(Check::is_unavailable)
            || self.check_omits_last_tokens
            || (history.inputs().iter().any(|trace| trace.failure().is_some())
                && !history.has_tokens_in_tables())
        {
            judgment.is_check_unknown = true;
            judgment.problems.retain(|problem| problem.destination != Destination::Sink);
        } else {
            judgment.has_check_failed = true;
        }
    }

    fn change(&self, input: usize) -> Option<Change> {
        let Judge { baseline, history, .. } = *self;
        let normal = baseline.history.inputs();
        let has_same_state = input < normal.len() && self.has_same_inputs;
        let base = if has_same_state { input } else { input % baseline.count() };
        let limit = if has_same_state { Stability::Stateful } else { Stability::Constant };
        Expectation::of(baseline, history, input).normal?;
        let copies = baseline.history.copies_of(base);
        let changes = copies.map(|copy| {
            baseline.content.of_input(copy, &normal[copy], input, &history.inputs()[input], limit)
        });
        changes.collect::<Option<Vec<Change>>>()?.pop()
    }

    fn compare_state(&self, judgment: &mut Judgment) {
        let Judge { baseline, history, has_same_inputs, .. } = *self;
        let content = &baseline.content;
        judgment.is_state_unknown = !has_same_inputs && content.is_stateful();
        let mut changes = content.of_aggregates(&baseline.history, history);
        changes.extend(content.of_tables(&baseline.history, history));
        changes.retain(|change| match change.input.and_then(|input| history.inputs().get(input)) {
            Some(trace) => trace.failure().is_none() && !judgment.is_state_unknown,
            None => has_same_inputs && change.input.is_none(),
        });
        changes.retain(|change| {
            change.input.is_none_or(|input| reported_failure(baseline, history, input).is_none())
        });
        changes.retain(|change| {
            change.input.is_none_or(|input| {
                let is_interchangeable = history.copies_of(input).len() > 1
                    || Expectation::of(baseline, history, input).normal.is_none();
                !is_interchangeable
                    || !deviations(baseline, history, input, &change.destination).is_empty()
            })
        });
        if changes.is_empty() {
            return;
        }
        let reason = if history.has_unreadable_records {
            Reason::Unreadable
        } else if !(0..history.inputs().len()).all(|input| history.is_passed(input)) {
            Reason::Uncommitted
        } else if self.settled < baseline.history.inputs().len() {
            Reason::StillRunning
        } else {
            return changes.into_iter().for_each(|change| judgment.add_change(change));
        };
        if let Some(delivery) = judgment.results.last_mut() {
            *delivery = Delivery::NotJudged(reason);
        }
    }

    /// Returns whether the application has left an input behind. Without commits, it must have
    /// delivered a later input of the same partition.
    fn is_passed(&self, input: usize) -> bool {
        let history = self.history;
        let trace = &history.inputs()[input];
        if !history.is_passed(input) || slot::waits_in_slot(self.baseline, history, input) {
            return false;
        }
        let is_answered = trace.is_accepted() || trace.failure().is_some();
        is_answered || history.has_reader(input) || self.waits.has_later_output(input)
    }

    /// Returns why an input cannot be judged, whatever the application does with it.
    fn why_never_judged(&self, input: usize) -> Option<Reason> {
        let baseline = self.baseline;
        if !baseline
            .history
            .entity_of(input % baseline.count())
            .any(|step| baseline.has_output(step))
        {
            Some(if baseline.is_check_only() { Reason::NoToken } else { Reason::Filtered })
        } else if baseline.has_windows() && input >= baseline.count() {
            Some(Reason::OpenWindow)
        } else if self.check_omits_last_tokens && input >= COMMON_PREFIX_TOKENS {
            Some(Reason::NoToken)
        } else {
            None
        }
    }

    /// Returns the destinations in which the loss of an input would be reported.
    fn counted_missing(&self, input: usize) -> Vec<Destination> {
        let Judge { baseline, history, .. } = *self;
        let mut missing = missing(baseline, history, input);
        missing.retain(|table| !may_reuse_row(baseline, history, input, table));
        // A step counts only if no output shows the loss.
        let lacks_output = missing.iter().any(|destination| self.judged.contains(destination));
        let counted = if lacks_output { &self.judged } else { &baseline.steps };
        missing.retain(|destination| counted.contains(destination));
        missing
    }

    /// Judges one input. If it has both a duplicate and a missing output, the latter decides.
    fn delivery(&self, input: usize, problems: &mut Vec<Problem>) -> Delivery {
        let Judge { baseline, history, .. } = self;
        let trace = &history.inputs()[input];
        if let Some(reason) = self.why_never_judged(input) {
            return Delivery::NotJudged(reason);
        }
        let mut delivery = Delivery::Delivered;
        for destination in excess(baseline, history, input) {
            let is_alternative = baseline.scope.group_of(&destination).is_some()
                && !destination.topic().is_some_and(|topic| history.is_read(topic));
            if self.judged.contains(&destination) || is_alternative {
                let at = trace.arrivals(&destination).into_iter().max().unwrap_or(trace.written);
                let is_excused = destination.topic().is_some()
                    && at >= self.repeats_inputs_since
                    && !history.is_aborted(input);
                if !is_excused {
                    problems.push(Problem { kind: Kind::Duplicated, input, destination, at });
                    delivery = Delivery::Duplicated;
                }
            }
        }
        if delivery == Delivery::Delivered && history.is_aborted(input) {
            return Delivery::NotJudged(Reason::Aborted);
        }
        if reported_failure(baseline, history, input).is_some() {
            return Delivery::Diverted;
        }
        let missing = self.counted_missing(input);
        if missing.is_empty() {
            return delivery;
        }
        let delivery = self.classify_missing(input);
        if delivery == Delivery::Lost {
            let at = trace.written;
            let lost = |destination| Problem { kind: Kind::Lost, input, destination, at };
            problems.extend(missing.into_iter().map(lost));
        }
        delivery
    }
}

/// Returns whether an input may rightly have no row in a table that gets an equal row for each
/// input without faults. It has its other outputs and met no failure, so those runs may be what is
/// wrong.
pub fn may_reuse_row(
    baseline: &Baseline,
    history: &History,
    input: usize,
    table: &Destination,
) -> bool {
    let trace = &history.inputs()[input];
    let mut others = baseline.judged.iter().filter(|other| !baseline.equal_rows.contains(other));
    baseline.equal_rows.contains(table)
        && history.calls_of(input).all(|call| call.failure.is_none() || call.has_tokens())
        && others.any(|other| !trace.arrivals(other).is_empty())
}

/// Returns whether a destination is for an outcome, so that it excuses no missing output.
fn has_own_outcomes(baseline: &Baseline, destination: &Destination) -> bool {
    let Baseline { scope, model, .. } = baseline;
    let is_plain_table =
        destination.table().is_some_and(|name| crate::model::diversion(name).is_none());
    scope.group_of(destination).is_some()
        || model.competition.has(destination)
        || (is_plain_table && !scope.one_of.is_empty())
}

/// Returns the tables that have an input, and do not keep it without faults.
pub fn extra_tables<'a>(
    baseline: &'a Baseline,
    history: &'a History,
    input: usize,
) -> impl Iterator<Item = &'a Name> {
    let found = history.inputs()[input].rows.iter().filter(|(_, rows)| !rows.seen.is_empty());
    found.filter_map(move |(destination, _)| {
        destination.table().filter(|table| match baseline.role(table) {
            Some(Role::State | Role::Transient | Role::Lock | Role::Prepared) => false,
            Some(Role::Sink) | None if has_own_outcomes(baseline, destination) => false,
            Some(Role::Sink) | None if baseline.refused_copies(history, input).contains(&input) => {
                false
            }
            Some(Role::Sink) => !baseline.expected(input).contains_key(destination),
            Some(Role::Emptied) => true,
            None => {
                is_for_dead_letters(table)
                    || !history.table(table).is_some_and(has_only_expiring_flags)
            }
        })
    })
}

/// Returns the records of an input in the topics where it does not go without faults.
pub fn diversions<'a>(
    baseline: &'a Baseline,
    history: &'a History,
    input: usize,
) -> impl Iterator<Item = &'a Record> {
    let expected = baseline.expected(input);
    let is_unexpected = |record: &&Record| {
        let topic = Destination::Topic(record.partition.topic.clone());
        !expected.contains_key(&topic)
            && !has_own_outcomes(baseline, &topic)
            && (baseline.judged.contains(&topic) || !baseline.scope.waives_output(&topic))
    };
    // Whether the changelog of a window has a token depends on when it was flushed.
    let is_changelog = |record: &Record| {
        baseline.has_windows()
            && baseline.model.topic(&baseline.history, &record.partition.topic) == TopicRole::State
    };
    history.inputs()[input]
        .outputs()
        .filter(is_unexpected)
        .filter(move |record| !is_changelog(record))
        // A refusal is a result, and excuses no missing output of another copy.
        .filter(move |_| !baseline.refused_copies(history, input).contains(&input))
}

/// Returns the topics from which the application has passed a record on, such as retry topics.
fn relays(baseline: &Baseline, history: &History, first: usize) -> BTreeSet<TopicName> {
    let mut relays = BTreeSet::new();
    for trace in baseline.history.inputs().iter().chain(&history.inputs()[first..]) {
        // After another fetch of the input, a later output need not come from the other topic.
        if trace.fetches.iter().filter(|fetch| fetch.topic == trace.partition.topic).count() > 1 {
            continue;
        }
        for fetch in trace.fetches.iter().filter(|fetch| fetch.topic != trace.partition.topic) {
            let mut others = trace.outputs().filter(|record| record.partition.topic != fetch.topic);
            if others.any(|record| record.at > fetch.at)
                || trace.row_times().any(|at| at > fetch.at)
            {
                relays.insert(fetch.topic.clone());
            }
        }
    }
    relays
}
