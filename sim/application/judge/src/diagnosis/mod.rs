//! Explains a violation from the history alone.
//!
//! Each cause has a module in `causes`, with its text, fix, conditions and examples. A diagnosis
//! collects the `symptoms` of a violation, and takes the first condition of `precedence` that
//! holds for them. Modules such as `loss`, `duplicate` and `stuck` find those symptoms. For
//! a loss, the first wrong step in the trace of the input chooses the conditions.
//!
//! `invariant`, `outcome` and `extra_success` apply to a test file, and follow a whole `entity`.
//! `container` applies the causes of an image, which need reruns.
//! `step` finds where a pipeline lost an input, and `fix` adapts the advice to the software.
//! `timeline` and `calls` list the facts about one affected input, and `relevance` selects those
//! for a report. `requests` chooses the requests whose place in the code explains a cause.

mod affected;
mod calls;
mod causes;
mod check;
mod container;
mod crash;
mod culprit;
mod dependency;
mod dropped;
mod duplicate;
mod early_commit;
mod entity;
mod expiry;
mod extra_success;
mod fix;
mod groups;
mod invariant;
mod known_issue;
mod loss;
mod order;
mod ordering;
mod outcome;
mod precedence;
mod producer;
mod race;
mod recovery;
mod redelivery;
mod relevance;
mod replication;
mod requests;
mod shutdown;
mod software;
mod specific_fixes;
mod state;
mod step;
mod store_error;
mod stuck;
mod symptoms;
mod timeline;

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;

use seedlog::collections::CollectTree as _;
use seedlog::time::Instant;
use seedlog_catalog::stores::StoreKind;
use seedlog_catalog::text::counted;

use crate::baseline::Baseline;
use crate::call::{Call, TableName};
use crate::claim::Kind;
use crate::content::Change;
use crate::expiry::Locks;
use crate::fault::{Action, Class, Fault};
use crate::history::{BadRows, Event, EventKind, History, describe_duration};
use crate::instance::Instance;
use crate::verdict::{Judgment, Problem, Violation, bad_rows, unfinished};
pub use affected::{AffectedInput, affected_inputs};
pub(crate) use causes::idle_member::idle_member_fact;
pub(crate) use causes::unstable_group_id::writers;
pub use causes::{Cause, Definition, SECTIONS, Section};
pub use container::container_fact;
pub use culprit::Culprit;
pub use extra_success::diagnose_extra_success;
use fix::Fix;
pub(crate) use invariant::diagnose_invariant;
pub use known_issue::KnownIssue;
pub(crate) use ordering::{Delivered, diagnose_race_without_faults};
pub use race::{HandlerRequest, Interleaving};
pub(crate) use recovery::{diagnose_lasting_failure, diagnose_recovery};
pub use requests::{Arrival, Passed, RequestType, SentRequest};
pub use software::{Software, framework_name, recognize};
use symptoms::Symptoms;
pub use timeline::{Fact, FactKind, insert_logged};

/// The number of affected inputs that are examined.
const MAX_EXAMINED: usize = 300;

/// The same in a trial with many inputs, where each takes long.
const MAX_EXAMINED_UNDER_LOAD: usize = 30;
const MANY_INPUTS: usize = 5_000;
const MAX_ROWS: usize = 20;
const IDENTICAL_OUTPUTS: &str = "even without faults, the same output is written more than once";
const WRITE_ONCE: &str =
    "look for a second send or write, or for a handler that is registered twice";

#[derive(Clone, Debug)]
pub struct Diagnosis {
    pub violation: Violation,
    pub summary: String,
    /// The number of affected inputs, or 0 for a check.
    pub count: u64,
    /// The input that the timeline follows.
    pub input: Option<usize>,
    /// The outputs in which that input has the problem.
    pub outputs: Vec<String>,
    pub timeline: Vec<Fact>,
    pub cause: Cause,
    /// The instance that shows the cause.
    pub instance: Option<Instance>,
    /// The cause in words.
    pub explanation: String,
    /// The cause of which that is a special case.
    pub general_cause: Option<Cause>,
    pub fix: String,
    pub culprit: Option<Culprit>,
    pub software: Software,
    pub library: Option<String>,
    pub bad_rows: Option<BadRows>,
    /// The two handlers of a race.
    pub interleaving: Option<Interleaving>,
    /// A fault that brings about the order of handlers or inputs that the violation needs.
    pub order_fault: Option<Fault>,
}

impl Diagnosis {
    /// Makes the cause unknown, because the trial has another explanation.
    pub fn withdraw_cause(&mut self) {
        self.general_cause = Some(self.cause);
        self.cause = Cause::Unknown;
        self.explanation = Cause::Unknown.text().into();
        self.fix = Cause::Unknown.general_fix().into();
        self.culprit = None;
    }

    /// Returns one for a run without faults, which has no baseline to be compared with.
    pub(crate) fn without_faults(
        violation: Violation,
        cause: Cause,
        summary: &str,
        timeline: Vec<Fact>,
    ) -> Diagnosis {
        let software = recognize(&Default::default());
        let fix = Fix::from_catalog(cause, software);
        Diagnosis {
            violation,
            summary: format!("without faults, {summary}"),
            count: 0,
            outputs: Vec::new(),
            input: None,
            timeline,
            cause,
            instance: None,
            explanation: cause.text().into(),
            general_cause: None,
            fix: fix.text,
            culprit: fix.culprit,
            software,
            library: None,
            bad_rows: None,
            interleaving: None,
            order_fault: None,
        }
    }

    /// Returns one whose fix does not depend on the client library.
    fn of_explanation(
        violation: Violation,
        summary: String,
        timeline: Vec<Fact>,
        explanation: Option<&Explanation>,
    ) -> Diagnosis {
        let cause = explanation.map_or(Cause::Unknown, |found| found.cause);
        let general = Diagnosis::without_faults(violation, cause, "", timeline);
        let interleaving = explanation.and_then(|found| found.interleaving.as_deref().cloned());
        let fix = explanation.and_then(Explanation::fix_in_store);
        Diagnosis {
            summary,
            fix: fix.unwrap_or(general.fix),
            instance: explanation.map(|found| found.instance.clone()),
            explanation: explanation.map_or(general.explanation, Explanation::text),
            order_fault: interleaving.as_ref().map(|race| race.fault.clone()),
            interleaving,
            ..general
        }
    }

    /// A trial ends when it violates an invariant, so that cannot be skipped.
    pub fn is_skipped_by(&self, skipped: &[Cause]) -> bool {
        self.bad_rows.is_none()
            && skipped
                .iter()
                .any(|cause| *cause == self.cause || Some(*cause) == self.general_cause)
    }
}

/// A cause with the instance that shows it.
struct Explanation {
    cause: Cause,
    instance: Instance,
    /// The input that shows it, if the violation names none.
    input: Option<usize>,
    detail: Option<Detail>,
    general_cause: Option<Cause>,
    /// The evidence that the timeline of the input does not have.
    fact: Option<Fact>,
    /// The store that the fix is about.
    store: Option<&'static StoreKind>,
    interleaving: Option<Box<Interleaving>>,
}

impl Explanation {
    fn new(cause: Cause, instance: &Instance) -> Explanation {
        Explanation {
            cause,
            instance: instance.clone(),
            input: None,
            detail: None,
            general_cause: None,
            fact: None,
            store: None,
            interleaving: None,
        }
    }

    fn at_call(cause: Cause, call: &Call) -> Explanation {
        Explanation { store: call.operation.product(), ..Explanation::new(cause, &call.by) }
    }

    fn text(&self) -> String {
        if self.cause == Cause::CommitBeforeAck
            && matches!(self.detail, Some(Detail::UnsentAtShutdown))
        {
            return "at shutdown, offsets are committed for records whose output was never sent"
                .into();
        }
        let in_store = self.cause.definition().hooks.text_in_store.zip(self.store);
        in_store.map_or_else(|| self.cause.text().into(), |(word, store)| word(store))
    }

    fn fix_in_store(&self) -> Option<String> {
        Some(self.cause.definition().hooks.fix_in_store?(self.store?))
    }

    fn with_detail(self, detail: Detail) -> Explanation {
        Explanation { detail: Some(detail), ..self }
    }

    fn with_advice(self, text: impl Into<String>) -> Explanation {
        self.with_detail(Detail::Advice(text.into()))
    }

    fn with_fact(self, at: Instant, text: String) -> Explanation {
        let fact = Fact::new(at, FactKind::Lifecycle, &self.instance, text);
        Explanation { fact: Some(Fact { is_problem: true, ..fact }), ..self }
    }

    fn narrowed_to(self, special: Option<Explanation>) -> Explanation {
        match special {
            Some(special) => Explanation {
                general_cause: Some(self.cause),
                store: special.store.or(self.store),
                interleaving: self.interleaving,
                ..special
            },
            None => self,
        }
    }
}

/// Evidence that allows a more exact fix than the cause alone.
enum Detail {
    /// It replaces the general fix.
    Advice(String),
    /// It also names the culprit, and gets no further advice.
    Fix(Fix),
    /// An instance committed the input after SIGTERM, and had sent nothing for it.
    UnsentAtShutdown,
    /// The input was already committed when its write failed.
    AfterEarlyCommit,
}

impl Detail {
    fn fix(text: impl Into<String>, culprit: Culprit) -> Detail {
        Detail::Fix(Fix { text: text.into(), culprit: Some(culprit) })
    }
}

/// The part of a violation that the report follows.
#[derive(Default)]
struct ReportedProblem<'a> {
    problem: Option<&'a Problem>,
    change: Option<&'a Change>,
    explanation: Option<Explanation>,
}

/// Everything that a cause can rest on.
#[derive(Clone, Copy)]
struct Evidence<'a> {
    baseline: &'a Baseline,
    history: &'a History,
    judgment: &'a Judgment,
    locks: &'a Locks<'a>,
    /// The input that the report must follow.
    chosen: Option<usize>,
}

/// Explains a violation in a judgment of all inputs.
pub fn diagnose(
    baseline: &Baseline,
    history: &History,
    judgment: &Judgment,
    violation: Violation,
) -> Diagnosis {
    diagnose_input(baseline, history, judgment, violation, None)
}

/// Does the same for one of the affected inputs.
pub fn diagnose_input(
    baseline: &Baseline,
    history: &History,
    judgment: &Judgment,
    violation: Violation,
    chosen: Option<usize>,
) -> Diagnosis {
    let locks = &Locks::of(&baseline.history);
    let evidence = Evidence { baseline, history, judgment, locks, chosen };
    if let Violation::Invariant(_) = violation
        && let Some(rows) = bad_rows(history, history.inputs().len())
    {
        return evidence.diagnose_invariant(rows);
    } else if violation == Violation::Claim(Kind::Duplicated)
        && let Some(diagnosis) = evidence.diagnose_forbidden_output()
    {
        return diagnosis;
    }
    let ReportedProblem { problem, change, explanation } = evidence.example(violation);
    // No fault is needed for these, so none explains them.
    let is_copy = problem.is_some_and(|Problem { kind, input, destination, .. }| {
        *kind == Kind::Duplicated && baseline.has_identical_outputs(*input, destination)
    });
    let explanation = explanation.filter(|_| !is_copy);
    let process = explanation.as_ref().map(|explanation| explanation.instance.process());
    let signature =
        process.and_then(|process| history.signatures.get(process)).cloned().unwrap_or_default();
    let software = recognize(&signature);
    let cause = explanation.as_ref().map_or(Cause::Unknown, |explanation| explanation.cause);
    // A repeated input would mislead if a total is wrong for another reason.
    let follows_input =
        change.is_none() || matches!(cause, Cause::StateUpdatedTwice | Cause::NonIdempotentWrite);
    let input = problem.map(|problem| problem.input).or(change.and_then(|change| change.input));
    let input = input.or(explanation.as_ref().and_then(|explanation| explanation.input));
    let input = input.or_else(|| evidence.input_for_check().filter(|_| follows_input));
    let general_cause = explanation.as_ref().and_then(|explanation| explanation.general_cause);
    let interleaving =
        explanation.as_ref().and_then(|found| found.interleaving.as_deref().cloned());
    let race = interleaving.as_ref().filter(|_| problem.is_none());
    let input = if race.is_none() { input } else { None };
    let calls = race.map_or_else(|| calls::of(history, input), |race| race.facts.clone());
    let hang = history.hang.as_ref().filter(|_| violation == Violation::Claim(Kind::Stuck));
    let mut timeline = match hang.zip(input) {
        Some((hang, input)) => evidence.stuck_timeline(hang, input),
        None if let Some(facts) = problem.and_then(|problem| evidence.shared_timeline(problem)) => {
            facts
        }
        None => timeline::of(history, Instant::ZERO..Instant::FAR, input, problem, calls),
    };
    timeline::add_client_behavior(&mut timeline, cause);
    if let Some(fact) = explanation.as_ref().and_then(|explanation| explanation.fact.clone()) {
        timeline::insert(&mut timeline, fact);
    }
    if let Some(problem) = problem.filter(|problem| problem.kind == Kind::Reordered) {
        evidence.describe_order(&mut timeline, problem);
    }
    let fetch = input.and_then(|input| history.inputs()[input].fetches.last());
    if let Some(fetch) = fetch.filter(|_| cause == Cause::TableNotLoaded)
        && let Some(table) = evidence.unread_table(fetch)
    {
        timeline::add_unread_table(&mut timeline, fetch, table);
    }
    if let Some(column) = problem.and_then(|problem| evidence.unfinished_column(problem)) {
        // The row exists, so the column replaces the line about a missing output.
        timeline.pop();
        timeline.push(timeline::change(&column, &timeline));
    }
    timeline.extend(change.map(|change| timeline::change(change, &timeline)));
    timeline.extend(problem.and_then(|problem| evidence.step_fact(problem, timeline.last()?)));
    let general_text = if is_copy { IDENTICAL_OUTPUTS } else { cause.text() };
    let fix = match &explanation {
        None if is_copy => Fix { text: WRITE_ONCE.into(), culprit: None },
        Some(explanation) => evidence.fix(explanation, software, input),
        None => Fix::from_catalog(cause, software),
    };
    Diagnosis {
        violation,
        summary: evidence.summarize(violation),
        count: match violation {
            Violation::Invariant(_)
            | Violation::Copies
            | Violation::Recovery
            | Violation::Check => 0,
            Violation::Claim(kind) => judgment.count(kind),
        },
        input,
        outputs: problem.map(|problem| evidence.harmed_outputs(problem)).unwrap_or_default(),
        timeline,
        cause,
        instance: explanation.as_ref().map(|found| found.instance.clone()),
        explanation: explanation.map_or_else(|| general_text.into(), |found| found.text()),
        general_cause,
        fix: fix.text,
        culprit: fix.culprit,
        software,
        library: software::library(software, &signature),
        bad_rows: None,
        order_fault: interleaving.as_ref().map(|race| race.fault.clone()),
        interleaving,
    }
}

/// Returns the faults, errors and exits of a history during some time.
pub fn outline(history: &History, time: Range<Instant>) -> Vec<Fact> {
    timeline::of(history, time, None, None, Vec::new())
}

/// Returns what happened to one input.
pub(crate) fn timeline_of(history: &History, input: usize) -> Vec<Fact> {
    timeline::of(
        history,
        Instant::ZERO..Instant::FAR,
        Some(input),
        None,
        calls::of(history, Some(input)),
    )
}

fn join<T: Ord + ToString>(items: impl Iterator<Item = T>) -> String {
    let names: BTreeSet<String> =
        BTreeSet::from_iter(items).iter().map(T::to_string).collect_tree();
    Vec::from_iter(names).join(", ")
}

impl<'a> Evidence<'a> {
    fn summarize(&self, violation: Violation) -> String {
        let Evidence { history, judgment, .. } = self;
        let Violation::Claim(kind) = violation else {
            return format!("the check command {}", history.check_failure().unwrap_or("failed"));
        };
        if let keys @ 1.. = judgment.keys(kind) {
            let changed = judgment.changes.iter().map(|change| &change.destination);
            let tables = changed.clone().map(|destination| destination.table());
            let unit = tables
                .min()
                .flatten()
                .map_or("key", |table| TableName::parse(table).product.words.row);
            let keys = counted(keys.try_into().unwrap_or(0), unit);
            let names = join(changed);
            return format!(
                "the last value of {keys} in {names} differs from the run without faults"
            );
        }
        let names = join(judgment.of(kind).map(|problem| &problem.destination));
        let effect = match kind {
            Kind::Lost => self.summarize_losses(),
            Kind::Stuck => {
                let waited = history.hang.as_ref().map(|hang| hang.at.since(hang.since));
                format!("were stuck for {}", describe_duration(waited.unwrap_or_default()))
            }
            Kind::Duplicated
                if judgment.of(kind).all(|problem| history.is_aborted(problem.input)) =>
            {
                format!("reached {names} although their transaction was aborted")
            }
            Kind::Duplicated => format!("reached {names} too often"),
            Kind::Changed => format!("reached {names} with different content"),
            Kind::Reordered if !judgment.split_keys.is_empty() => {
                format!("reached {names} without an order, with one key in several partitions")
            }
            Kind::Reordered => format!("reached {names} after a later record with the same key"),
        };
        let all = counted(history.inputs().len().try_into().unwrap_or(u64::MAX), "record");
        let origins = join(history.inputs().iter().map(|trace| &trace.partition.topic));
        format!("{} of {all} of {origins} {effect}", judgment.count(kind))
    }

    fn summarize_losses(&self) -> String {
        let mut parts = Vec::new();
        for (verb, is_unfinished) in [("never reached", false), ("stayed unfinished in", true)] {
            let losses = self.judgment.of(Kind::Lost);
            let losses =
                losses.filter(|loss| self.unfinished_column(loss).is_some() == is_unfinished);
            let names = join(losses.map(|loss| &loss.destination));
            if !names.is_empty() {
                parts.push(format!("{verb} {names}"));
            }
        }
        parts.join(", or ")
    }

    /// Returns the column that shows a loss, if the row of the input exists.
    fn unfinished_column(&self, problem: &Problem) -> Option<Change> {
        unfinished(self.baseline, self.history, problem.input, &problem.destination)
            .filter(|_| problem.kind == Kind::Lost)
    }

    fn example(&self, violation: Violation) -> ReportedProblem<'a> {
        match violation {
            Violation::Invariant(_) | Violation::Copies | Violation::Recovery => {
                ReportedProblem::default()
            }
            // The number of writes says nothing if the application also had other records.
            Violation::Check if !self.history.extra_records.is_empty() => {
                ReportedProblem::default()
            }
            Violation::Check => ReportedProblem {
                explanation: (self.explain_race_after_fault())
                    .or_else(|| self.explain_table(None))
                    .or_else(|| self.explain_check()),
                ..ReportedProblem::default()
            },
            Violation::Claim(Kind::Changed) => {
                let limit =
                    if self.history.tables().is_empty() { self.max_examined() } else { MAX_ROWS };
                let mut changes = self.judgment.changes.iter().take(limit);
                let change = changes.find(|change| self.explain_change(change).is_some());
                ReportedProblem {
                    problem: None,
                    change: change.or(self.judgment.changes.first()),
                    explanation: change.and_then(|change| self.explain_change(change)),
                }
            }
            Violation::Claim(kind) => self.explain(kind),
        }
    }

    fn software_of(&self, explanation: &Explanation) -> Software {
        recognize(
            &self
                .history
                .signatures
                .get(explanation.instance.process())
                .cloned()
                .unwrap_or_default(),
        )
    }

    fn symptoms(&self) -> Symptoms<'a> {
        Symptoms { evidence: Some(*self), ..Symptoms::of(self.history) }
    }

    fn explain_problem(&self, problem: &Problem) -> Option<Explanation> {
        let input = problem.input;
        let mut symptoms = match problem.kind {
            Kind::Lost => Symptoms { lost: Some(input), ..self.loss_symptoms(problem) },
            Kind::Duplicated => self.duplicate_symptoms(problem),
            Kind::Reordered => Symptoms { order: self.reordering(problem), ..self.symptoms() },
            Kind::Stuck => self.stuck_symptoms(),
            Kind::Changed => self.symptoms(),
        };
        symptoms.problem = Some(problem);
        symptoms.stale = self.stale_write_for(problem);
        self.add_order(&mut symptoms, problem);
        let found = symptoms.explain().filter(|found| !self.lacks_failure(found.cause, input))?;
        Some(self.with_shutdown(found, input))
    }

    /// Returns the first affected input whose cause is known, or else the first. Later inputs often
    /// suffer from what happened to an earlier one.
    fn explain(&self, kind: Kind) -> ReportedProblem<'a> {
        let mut problems = Vec::from_iter(self.judgment.of(kind));
        if let Some(problem) = problems.iter().find(|problem| Some(problem.input) == self.chosen) {
            let explanation = self.explain_problem(problem);
            return ReportedProblem { problem: Some(problem), change: None, explanation };
        }
        if kind == Kind::Duplicated && self.judgment.has_aborted_output {
            problems.retain(|problem| self.history.is_aborted(problem.input));
        } else if kind == Kind::Stuck {
            // The others wait behind the input that fails again and again.
            problems.sort_by_cached_key(|problem| {
                let calls = self.history.calls_of(problem.input);
                Reverse(calls.filter(|call| call.failure.is_some()).count())
            });
        }
        let first = problems.first().copied();
        for problem in problems.into_iter().take(self.max_examined()) {
            let Some(explanation) = self.explain_problem(problem) else { continue };
            // The first input may have been in flight while the others still waited in a queue.
            if explanation.cause == Cause::CommitBeforeAck
                && let Some(last) = self.judgment.of(kind).last()
                && let Some(later) = self.loss_symptoms(last).explain()
                && later.cause == Cause::CommitBeforeProcessing
            {
                return ReportedProblem {
                    problem: Some(last),
                    change: None,
                    explanation: Some(later),
                };
            }
            return ReportedProblem {
                problem: Some(problem),
                change: None,
                explanation: Some(explanation),
            };
        }
        ReportedProblem { problem: first, ..ReportedProblem::default() }
    }

    /// Returns the line that follows the result of a lost input in a pipeline.
    fn step_fact(&self, problem: &Problem, result: &Fact) -> Option<Fact> {
        let is_lost_in_pipeline = problem.kind == Kind::Lost && self.is_pipeline(problem.input);
        let is_undone = self.stale_write_for(problem).is_some() || self.is_lost_in_crash(problem);
        if !is_lost_in_pipeline || is_undone || self.may_be_due_to_other_step(problem) {
            return None;
        }
        let step = self.failed_step(problem.input, &problem.destination)?;
        let location = Some(step.destination(&problem.destination).location());
        Some(Fact { text: step.describe(problem.input), location, ..result.clone() })
    }

    const fn max_examined(&self) -> usize {
        if self.history.inputs().len() < MANY_INPUTS {
            MAX_EXAMINED
        } else {
            MAX_EXAMINED_UNDER_LOAD
        }
    }

    fn actions(&self) -> impl Iterator<Item = Action> {
        self.history.events.iter().filter_map(Event::fault).map(|fault| fault.action)
    }

    /// Returns whether no fault has killed or paused an instance, or has disturbed a request.
    fn is_orderly(&self) -> bool {
        self.is_orderly_during(Instant::ZERO..Instant::FAR)
    }

    /// The same for the rounds of some period.
    fn is_orderly_during(&self, time: Range<Instant>) -> bool {
        let rounds = self.history.round_start(time.start)..=time.end;
        let events = self.history.events.iter().filter(|event| rounds.contains(&event.at));
        events.filter_map(Event::fault).map(|fault| fault.action).all(|action| {
            !action.moves_leaders()
                && !matches!(action.class(), Class::Crashes | Class::Errors | Class::Outages)
        })
    }

    fn has_fired(&self, action: Action, time: Range<Instant>) -> bool {
        self.faults(None).any(|(at, fault)| fault.action == action && time.contains(&at))
    }

    /// Returns when a fault sent SIGTERM to an instance.
    fn terminated(&self, instance: &str) -> Option<Instant> {
        let mut events = self.history.events_of(instance, Instant::ZERO);
        let signal = events
            .find(|event| event.fault().is_some_and(|fault| fault.action == Action::Terminate));
        signal.map(|event| event.at)
    }

    /// Returns when the instances of a process joined or left their group, since the first deploy.
    fn rebalances(&self, process: &str) -> BTreeSet<Instant> {
        (self.history.events.iter())
            .skip_while(|event| {
                event.fault().is_none_or(|fault| fault.action.class() != Class::Deploys)
            })
            .filter(|event| matches!(event.kind, EventKind::Joined | EventKind::Left))
            .filter(|event| event.instance.process() == process)
            .map(|event| event.at)
            .collect_tree()
    }

    /// Returns the faults of an instance, or of all, with their times. Load is not among them.
    fn faults(&self, instance: Option<&'a str>) -> impl Iterator<Item = (Instant, &'a Fault)> {
        self.history.events.iter().filter_map(move |event| {
            let fault = event.disruption()?;
            instance.is_none_or(|name| *event.instance == *name).then_some((event.at, fault))
        })
    }

    /// Returns the instances that were killed or exited.
    fn stops(&self) -> BTreeSet<&'a Instance> {
        self.history
            .events
            .iter()
            .filter(|event| event.is_stop())
            .map(|event| &event.instance)
            .collect_tree()
    }

    /// Returns when an instance was killed or exited.
    fn stopped(&self, instance: &str) -> Option<Instant> {
        let mut events = self.history.events_of(instance, Instant::ZERO);
        events.find(|event| event.is_stop()).map(|event| event.at)
    }

    /// Returns whether an instance stopped while it still had work.
    fn was_interrupted(&self, instance: &str) -> bool {
        let mut events = self.history.events_of(instance, Instant::ZERO);
        self.stopped(instance).is_some() && !events.any(|event| event.kind == EventKind::Restarted)
    }

    /// Returns whether an instance has neither stopped nor rejoined its group since a failure. It
    /// would not have fetched the input again even if that had been uncommitted.
    fn has_ignored_failure(&self, instance: &str, at: Instant) -> bool {
        let mut events = self.history.events_of(instance, at);
        !self.was_interrupted(instance)
            && !events.any(|event| matches!(event.kind, EventKind::Joined | EventKind::Left))
    }

    /// Returns when an instance continued after a pause.
    fn resumed(&self, instance: &str) -> Option<Instant> {
        let mut events = self.history.events_of(instance, Instant::ZERO);
        events.find(|event| event.kind == EventKind::Resumed).map(|event| event.at)
    }
}
