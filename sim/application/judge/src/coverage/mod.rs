//! Hands out the cases of a search, and keeps the result of each.

mod adapt;
mod repeats;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use seedlog::collections::CollectTree as _;
use seedlog::message::Api;
use seedlog::time::Instant;
use serde::{Deserialize, Serialize};

pub use self::repeats::Rank;
use crate::baseline::Baseline;
use crate::broadcast::{DroppedInput, dropped_input};
use crate::call::TableName;
use crate::claim::Kind;
use crate::diagnosis::Cause;
use crate::fault::{Action, Class, Fault, main_fault};
use crate::history::{Destination, Evaluations, EventKind, History, RequestKind, StepResult};
use crate::inventory::Inventory;
use crate::model::is_for_dead_letters;
use crate::plan::{Case, Plan, Position, Recovery};
use crate::reactions::Reactions;
use crate::recovery::RecoveryTime;
use crate::review::Review;
pub use crate::review::round_at;
use crate::trial::{End, Finished, Job, Miss, Round, State};
use crate::undecided::{ReasonId, UndecidedReason};
use crate::verdict::{
    Delivery, Judgment, Problem, Reason, diversions, extra_tables, reported_failure,
};

/// How often a case is tried until it has its effect.
const ESSENTIAL_ATTEMPTS: u32 = 3;
const OTHER_ATTEMPTS: u32 = 2;
/// The most rounds in one trial, which keeps its history and its log short.
const MAX_ROUNDS: usize = 30;
/// The planned cases that are not essential mostly repeat those that are.
const CHAINS_PER_PLANNED_CASE: usize = 4;

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub enum Status {
    Waiting,
    Running,
    Passed,
    /// It had these problems, which no claim forbids.
    Allowed(String),
    Violated,
    /// It violated a claim for a cause that `--skip` names.
    Skipped(Cause),
    Missed(Miss),
    /// The application did not finish, for this reason.
    Stalled(String),
}

impl Status {
    /// Returns the result for the grid of the page.
    pub const fn key(&self) -> &'static str {
        match self {
            Status::Passed => "passed",
            Status::Allowed(_) => "allowed",
            Status::Violated => "violated",
            Status::Skipped(_) => "skipped",
            Status::Waiting | Status::Running | Status::Missed(_) | Status::Stalled(_) => "missed",
        }
    }

    pub fn detail(&self) -> String {
        match self {
            Status::Passed | Status::Violated => String::new(),
            Status::Allowed(problems) => problems.clone(),
            Status::Skipped(cause) => format!("it violated a claim, with the cause {}", cause.id()),
            Status::Waiting | Status::Running => "the search ended first".into(),
            Status::Missed(miss) => miss.text(),
            Status::Stalled(reason) => format!("it stalled: {reason}"),
        }
    }

    const fn is_inconclusive(&self) -> bool {
        matches!(self, Status::Stalled(_) | Status::Missed(Miss::Unjudged | Miss::UnknownInputs))
    }

    /// Returns whether the fault had its effect, and its inputs were judged.
    pub const fn is_covered(&self) -> bool {
        matches!(self, Status::Passed | Status::Allowed(_) | Status::Violated | Status::Skipped(_))
    }
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Entry {
    pub case: Case,
    /// Whether it is a chain, which is not part of the plan. No pass needs it, but one whose case
    /// is essential runs with those of the plan.
    #[serde(alias = "is_random")]
    pub is_chain: bool,
    pub status: Status,
    /// Whether its kill has waited for an early commit in vain.
    pub lacks_kill: bool,
    attempts: u32,
    /// Whether its last fault is at a request that an earlier recovery has sent.
    is_at_recovery: bool,
    /// Whether it begins with faults that have led to a new error branch.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_extension: bool,
    /// Whether an attempt has stalled, or had inputs that could not be judged. Those may have been
    /// harmed, and a later attempt replaces the status even if it is aborted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub was_inconclusive: bool,
    /// Whether it was aborted because it needed too much of the budget.
    #[serde(skip)]
    pub is_too_slow: bool,
    /// An essential case has this once the search has confirmed a failure.
    #[serde(skip)]
    cost_per_bug: Option<Duration>,
}

impl Entry {
    fn new(case: Case, is_chain: bool) -> Entry {
        Entry {
            case,
            is_chain,
            status: Status::Waiting,
            lacks_kill: false,
            attempts: 0,
            is_at_recovery: false,
            is_extension: false,
            was_inconclusive: false,
            is_too_slow: false,
            cost_per_bug: None,
        }
    }

    /// Returns whether a pass needs it.
    pub const fn is_required(&self) -> bool {
        self.case.is_essential && !self.is_chain
    }

    const fn has_passed(&self) -> bool {
        matches!(self.status, Status::Passed | Status::Allowed(_))
    }

    fn needs_run(&self) -> bool {
        let max_attempts = match (self.is_chain, self.case.is_essential) {
            (true, _) => 1,
            (false, true) => ESSENTIAL_ATTEMPTS,
            (false, false) if self.is_at_recovery => 1,
            (false, false) => OTHER_ATTEMPTS,
        };
        match self.status {
            Status::Waiting if self.is_too_slow => false,
            Status::Waiting => !self.is_chain || self.case.is_essential,
            Status::Missed(Miss::NoEarlyCommit) => false,
            Status::Missed(_) => self.attempts < max_attempts,
            // A stall costs much time.
            Status::Stalled(_) => self.attempts < max_attempts - 1,
            Status::Running
            | Status::Passed
            | Status::Allowed(_)
            | Status::Violated
            | Status::Skipped(_) => false,
        }
    }

    /// Returns whether it is not covered only because the search has ended.
    pub fn lacked_time(&self) -> bool {
        let is_pending =
            matches!(self.status, Status::Waiting | Status::Running) || self.needs_run();
        is_pending && !self.was_inconclusive && !self.status.is_inconclusive()
    }

    /// Returns whether a result shows that no trial can count on the request of its fault.
    fn is_unreliable(&self, status: &Status) -> bool {
        let Status::Missed(miss) = status else { return false };
        let is_absent = matches!(miss, Miss::NoRequest(_));
        // Some drivers combine writes only by chance, even in a backlog.
        let awaits_bulk_write = self.case.faults[0].action == Action::Backlog
            && self.case.main_fault().action == Action::PartialFailure;
        let awaits_lookup = self.case.faults.iter().any(Fault::awaits_lookup);
        let lacks_occasional_request = is_absent && (awaits_bulk_write || awaits_lookup);
        // Not every client validates its position.
        let lacks_validation = *miss == Miss::NoRequest(Api::OffsetForLeaderEpoch.into());
        // What an application sends while it recovers depends on where the first fault hit it.
        let has_other_recovery =
            self.is_at_recovery && (is_absent || *miss == Miss::ErrorNotReceived);
        lacks_occasional_request
            || lacks_validation
            || has_other_recovery
            || *miss == Miss::NoEarlyCommit
    }

    /// Returns whether it can follow other rounds in a trial. An essential one is retried alone.
    fn fits(&self, state: State) -> bool {
        let needs_leaders = self.case.faults.iter().any(|fault| fault.partition.is_some());
        let is_alone = self.case.needs_new_trial() || (self.case.is_essential && self.attempts > 0);
        !is_alone && (!needs_leaders || !state.have_leaders_moved)
    }
}

/// How often a kind of problem occurred.
#[derive(Clone, Copy, Debug, Default)]
pub struct Occurrences {
    pub trials: u64,
    pub faults: u64,
    /// The most inputs that had it after one fault.
    pub max: usize,
}

/// A round of a finished trial that the user may want to debug.
#[derive(Clone, Debug)]
pub struct Example {
    pub trial: Finished,
    pub round: usize,
}

impl Example {
    pub fn faults(&self) -> &[Fault] {
        let Some(round) = self.trial.rounds.get(self.round) else { return &[] };
        let has_fired = round.miss.is_none() || round.fired.len() > 1;
        if has_fired { &round.fired } else { &round.job.case.faults }
    }

    pub fn time(&self) -> Range<Instant> {
        self.trial.time_of(self.round)
    }
}

/// Where an input ended without an output, if that is not known to be for dead letters.
pub struct DeadEnd {
    pub destination: Destination,
    pub example: Example,
}

/// Why a trial keeps the test from holding.
pub struct TrialDoubt {
    pub reason: UndecidedReason,
    pub example: Example,
}

impl TrialDoubt {
    fn of_extra_success(review: &Review<'_>) -> Option<TrialDoubt> {
        let trial = review.trial;
        review.extra_successes.iter().find_map(|extra| {
            let reason = extra.doubt(&trial.history)?;
            let round = round_at(&trial.rounds, trial.history.inputs()[extra.input].written);
            Some(TrialDoubt { reason, example: Example { trial: trial.clone(), round } })
        })
    }

    fn of_broadcast(baseline: &Baseline, trial: &Finished) -> Option<TrialDoubt> {
        let DroppedInput { input, reason } =
            dropped_input(baseline, &trial.history, trial.settled)?;
        let round = round_at(&trial.rounds, trial.history.inputs()[input].written);
        Some(TrialDoubt { reason, example: Example { trial: trial.clone(), round } })
    }

    /// Returns the first unknown write, with the round by whose end it was known.
    fn of_unknown_write(baseline: &Baseline, trial: &Finished) -> Option<TrialDoubt> {
        (0..trial.rounds.len()).find_map(|round| {
            let end = trial.rounds.get(round + 1).map_or(trial.settled, |next| next.inputs.start);
            let reason = Inventory::of_trial(baseline, &trial.history, end).unknown().next()?;
            Some(TrialDoubt { reason, example: Example { trial: trial.clone(), round } })
        })
    }
}

/// The cases that a search hands out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Extent {
    Essential,
    Plan,
    /// After the essential cases, chains take turns with the rest of the plan.
    #[default]
    Unlimited,
}

/// How much of its plan a search has covered.
#[derive(Clone, Copy, Debug, Default)]
pub struct Share {
    pub covered: usize,
    pub planned: usize,
    pub chains: usize,
}

#[derive(Default)]
pub struct Coverage {
    plan: Option<Plan>,
    pub entries: Vec<Entry>,
    /// What the search leaves out, and why.
    pub omitted: Vec<String>,
    pub extent: Extent,
    /// Whether the search can pass without the cases for which it has no time.
    pub is_quick: bool,
    pub trials: u64,
    /// The rounds whose faults had their effect, and whose inputs were all judged.
    pub(crate) covered_rounds: u64,
    pub stalled_trials: u64,
    pub stalled: Option<Example>,
    /// The latest round in which an essential fault had no effect.
    pub missed: Option<Example>,
    /// The number of rounds in which the application needed a restart, and the first.
    pub restarts: u64,
    pub restarted: Option<Example>,
    pub longest_recovery: Option<RecoveryTime>,
    /// The longest of those that took much longer than their timeouts explain.
    pub slow_recovery: Option<RecoveryTime>,
    pub occurrences: BTreeMap<Kind, Occurrences>,
    pub diverted: u64,
    /// The topics and tables that got diverted inputs.
    pub diverted_to: BTreeSet<String>,
    /// The writes that only trials with faults have shown.
    pub inventory: Inventory,
    pub unknown_write: Option<TrialDoubt>,
    pub incomplete_broadcast: Option<TrialDoubt>,
    /// The first trial without faults that has stalled. No entry of the plan would show it.
    pub stalled_without_faults: Option<Example>,
    pub dead_end: Option<DeadEnd>,
    /// The first trial whose check failed at rest without proving a violation.
    pub failed_check: Option<Example>,
    /// The sum of the commits, and all `sometimes` invariants that had a row.
    pub evaluations: Evaluations,
    /// The first trial in which an invariant or a step had no result.
    pub unfinished_rule: Option<TrialDoubt>,
    /// The first trial in which too many copies succeeded.
    pub extra_success: Option<TrialDoubt>,
    pub reactions: Reactions,
    /// The number of chains that were handed out since the last planned case.
    chains_in_a_row: usize,
    /// The faults of each known failure.
    avoided: Vec<Vec<Fault>>,
    /// The main fault of each round that has violated a claim.
    failed: Vec<Fault>,
    /// Whether the search has confirmed a failure, so that it can no longer pass.
    has_bug: bool,
    pub inputs: u64,
    pub not_judged: BTreeMap<Reason, u64>,
    /// The processes that have resumed at an offset that they did not look up.
    resuming: BTreeSet<String>,
    /// The kinds of request that any trial has sent.
    requests: BTreeSet<RequestKind>,
}

/// Returns whether an input may still turn out to be lost, so that its round has not passed.
fn is_undecided(delivery: &Delivery) -> bool {
    delivery.is_open() || *delivery == Delivery::NotJudged(Reason::Buffered)
}

fn unfinished_status(trial: &Finished) -> Status {
    match &trial.end {
        End::Aborted(_) => Status::Waiting,
        End::Stalled(reason) => Status::Stalled(reason.to_string()),
        End::Settled => Status::Stalled("some of its inputs could not be judged".into()),
    }
}

fn last_place(baseline: &Baseline, history: &History, input: usize) -> Option<Destination> {
    if let Some(record) = diversions(baseline, history, input).last() {
        return Some(Destination::Topic(record.partition.topic.clone()));
    }
    extra_tables(baseline, history, input)
        .find(|table| is_for_dead_letters(table))
        .cloned()
        .map(Destination::Table)
}

/// Returns whether a round has waited for an early commit in vain, and had no other fault.
fn has_no_fault(round: &Round) -> bool {
    round.job.case.faults.iter().any(Fault::is_optional)
        && round.fired.iter().all(|fault| fault.action.class() == Class::Load)
}

/// A chain has tested the faults that have fired, even if the request of another did not come.
fn status_of_chain(status: Status, round: &Round) -> Status {
    match status {
        Status::Missed(Miss::Unjudged | Miss::UnknownInputs) => status,
        Status::Missed(_) if !round.fired.is_empty() => Status::Passed,
        Status::Waiting
        | Status::Running
        | Status::Passed
        | Status::Allowed(_)
        | Status::Violated
        | Status::Skipped(_)
        | Status::Missed(_)
        | Status::Stalled(_) => status,
    }
}

/// Returns the recovery in a round, if that had one fault that is quick to repeat.
fn recovery_in<'a>(
    baseline: &'a Baseline,
    trial: &'a Finished,
    index: usize,
) -> Option<Recovery<'a>> {
    let round = &trial.rounds[index];
    let mut faults = round.fired.iter().filter(|fault| fault.action.class() != Class::Load);
    let fault = faults.next()?;
    let is_quick = fault.action == Action::Terminate
        || (fault.seconds.is_none()
            && !fault.is_recurring()
            && !fault.action.needs_second_instance()
            && fault.action.class() != Class::Races
            && !fault.request.is_none());
    // A member notices a rebalance only at its next heartbeat, which may come a round later.
    let mut earlier = trial.rounds[..index].iter().rev().take(2).flat_map(|round| &round.fired);
    let follows_rebalance = earlier.any(|fault| fault.action == Action::Rebalance);
    if !is_quick
        || follows_rebalance
        || fault.is_optional()
        || faults.next().is_some()
        || round.job.case.position != Position::Middle
    {
        return None;
    }
    let history = &trial.history;
    let kind = EventKind::Fault(fault.clone());
    let event =
        history.events.iter().find(|event| event.at >= round.started_at && event.kind == kind)?;
    let end = trial.rounds.get(index + 1).map_or(Instant::FAR, |next| next.started_at);
    Some(Recovery { baseline, history, fault, time: event.at..end })
}

impl Coverage {
    pub fn new(mut plan: Plan) -> Coverage {
        let mut entries = Vec::from_iter(plan.cases.drain(..).map(|case| Entry::new(case, false)));
        let is_empty = entries.is_empty();
        for _ in (0..plan.early_chains).filter(|_| !is_empty) {
            let chain = plan.chain(true).map(|case| Case { is_essential: true, ..case });
            entries.extend(chain.map(|case| Entry::new(case, true)));
        }
        Coverage {
            entries,
            omitted: std::mem::take(&mut plan.omitted),
            plan: Some(plan),
            ..Coverage::default()
        }
    }

    pub fn planned(&self) -> impl Iterator<Item = &Entry> + Clone {
        self.entries.iter().filter(|entry| !entry.is_chain)
    }

    pub fn share(&self) -> Share {
        let covered = self.entries.iter().filter(|entry| entry.status.is_covered());
        let chains = covered.clone().filter(|entry| entry.is_chain).count();
        let covered = covered.count() - chains;
        Share { covered, planned: self.planned().count(), chains }
    }

    /// Returns whether the trials have shown that a process keeps its offsets outside Kafka.
    pub fn keeps_offsets_elsewhere(&self, process: &str) -> bool {
        let mut requests = self.requests.iter().filter(|kind| kind.process == process);
        self.resuming.contains(process)
            && !requests.any(|kind| matches!(kind.api, Api::OffsetCommit | Api::TxnOffsetCommit))
    }

    /// Returns the topics that any trial has written or read.
    pub fn requested_topics(&self) -> impl Iterator<Item = &str> {
        self.requests.iter().filter_map(|kind| kind.topic.as_deref())
    }

    pub fn has_passed(&self, faults: &[Fault]) -> bool {
        let mut entries = self.entries.iter().filter(|entry| entry.case.faults == faults);
        entries
            .any(|entry| entry.has_passed() || entry.status == Status::Missed(Miss::NoEarlyCommit))
    }

    /// See [`Plan::scale_in_after`]. A known failure may be one of that deploy.
    pub fn scale_in_after(&self, case: &Case) -> Option<Case> {
        self.plan.as_ref()?.scale_in_after(case).filter(|_| self.avoided.is_empty())
    }

    fn add_chain(&mut self, state: Option<State>) -> Option<usize> {
        let chain = self.plan.as_mut()?.chain(state.is_none())?;
        self.entries.push(Entry::new(chain, true));
        Some(self.entries.len() - 1)
    }

    /// Returns the next case for a trial in this state, or for a new trial.
    pub fn take(&mut self, state: Option<State>) -> Option<Job> {
        if state.is_some_and(|state| state.rounds >= MAX_ROUNDS) {
            return None;
        }
        let pending = self.entries.iter().enumerate().filter(|(_, entry)| entry.needs_run());
        let pending = Vec::from_iter(pending.map(|(id, entry)| (id, entry, self.is_urgent(entry))));
        let has_urgent = pending.iter().any(|(_, _, is_urgent)| *is_urgent);
        // A short case comes first even if it needs a new trial.
        let has_short =
            pending.iter().any(|(id, _, is_urgent)| *is_urgent && !self.rank(*id).waits);
        let wants_only_urgent = has_urgent || self.extent == Extent::Essential;
        let candidates = pending.into_iter().filter(|(id, entry, is_urgent)| {
            let is_postponed_as_optional = wants_only_urgent && !is_urgent;
            let is_postponed_as_long = has_short && self.rank(*id).waits;
            !is_postponed_as_optional
                && !is_postponed_as_long
                && state.is_none_or(|state| entry.fits(state))
        });
        // A new trial is the only chance for the cases that need one, and no chain has a backlog
        // as large as the planned ones, or as many repetitions of a fault.
        let best = candidates.min_by_key(|(id, entry, is_urgent)| {
            let can_wait = !entry.case.needs_new_trial()
                && !entry.is_at_recovery
                && !entry.case.is_backlog_alone()
                && !entry.case.main_fault().is_recurring();
            let optional =
                || (self.repeats(&entry.case), !entry.is_extension, entry.attempts, can_wait);
            (is_urgent.then(|| self.rank(*id)), (!is_urgent).then(optional), *id)
        });
        let is_chain_due = best.is_none_or(|(_, entry, _)| {
            let may_wait = !entry.is_extension && self.chains_in_a_row < CHAINS_PER_PLANNED_CASE;
            may_wait || self.repeats(&entry.case)
        });
        let planned = best.map(|(id, ..)| id);
        let id = if self.extent == Extent::Unlimited && !has_urgent && is_chain_due {
            self.add_chain(state).or(planned)?
        } else {
            planned?
        };
        self.chains_in_a_row = if self.entries[id].is_chain { self.chains_in_a_row + 1 } else { 0 };
        self.entries[id].status = Status::Running;
        let entry = &self.entries[id];
        Some(Job { id, case: Case { is_essential: self.is_urgent(entry), ..entry.case.clone() } })
    }

    /// Counts a finished trial. `tolerated` is the cause of its violations, if the user has
    /// accepted or skipped all of them.
    pub fn add(&mut self, review: &Review<'_>, tolerated: Option<Cause>) {
        let Review { baseline, trial, ref judgment, .. } = *review;
        let violations = review.violations();
        if self.incomplete_broadcast.is_none() {
            self.incomplete_broadcast = TrialDoubt::of_broadcast(baseline, trial);
        }
        if self.extra_success.is_none() {
            self.extra_success = TrialDoubt::of_extra_success(review);
        }
        self.count(trial, judgment);
        self.add_recovery_times(&review.recoveries);
        self.add_evaluations(baseline, trial, judgment);
        let has_unexplained_check = trial.end == End::Settled
            && trial.history.check_failure().is_some()
            && violations.is_empty();
        if (judgment.is_check_unknown || has_unexplained_check) && self.failed_check.is_none() {
            let round = trial.rounds.len().saturating_sub(1);
            self.failed_check = Some(Example { trial: trial.clone(), round });
        }
        self.inventory.merge(Inventory::of_trial(baseline, &trial.history, trial.settled));
        if self.unknown_write.is_none() && self.inventory.unknown().next().is_some() {
            self.unknown_write = TrialDoubt::of_unknown_write(baseline, trial);
        }
        for (input, _) in judgment
            .results
            .iter()
            .enumerate()
            .filter(|(_, delivery)| **delivery == Delivery::Diverted)
        {
            let topics = diversions(baseline, &trial.history, input)
                .map(|record| record.partition.topic.to_string());
            let tables = extra_tables(baseline, &trial.history, input);
            let value = reported_failure(baseline, &trial.history, input);
            self.diverted_to.extend(value.map(ToString::to_string));
            self.diverted_to
                .extend(topics.chain(tables.map(|table| TableName::parse(table).to_string())));
        }
        self.add_rounds(review, tolerated);
        let consumed = judgment
            .results
            .iter()
            .position(|delivery| *delivery == Delivery::NotJudged(Reason::Consumed));
        if let (Some(input), None) = (consumed, &self.dead_end)
            && let Some(destination) = last_place(baseline, &trial.history, input)
        {
            let round = round_at(&trial.rounds, trial.history.inputs()[input].written);
            let example = Example { trial: trial.clone(), round };
            self.dead_end = Some(DeadEnd { destination, example });
        }
        self.adapt_plan(baseline, trial);
        self.add_recoveries(baseline, trial);
        if self.has_bug {
            self.order_for_further_bugs(baseline);
        }
    }

    /// Returns the result of the round in which a trial has violated a claim.
    fn status_of_violation(review: &Review<'_>, round: &Round, tolerated: Option<Cause>) -> Status {
        let Some(cause) = tolerated else { return Status::Violated };
        // An accepted broadcast has duplicates in every round, even in one that has tested nothing.
        let has_only_duplicates = review.has_only_duplicates();
        match round.miss {
            _ if has_only_duplicates && !round.is_complete => unfinished_status(review.trial),
            Some(miss) if has_only_duplicates => Status::Missed(miss),
            Some(_) | None => Status::Skipped(cause),
        }
    }

    fn add_rounds(&mut self, review: &Review<'_>, tolerated: Option<Cause>) {
        let Review { trial, ref judgment, .. } = *review;
        let violations = review.violations().into_iter();
        let violating_round = violations.map(|violation| review.round_of(violation)).min();
        for (index, round) in trial.rounds.iter().enumerate() {
            let status = match violating_round {
                Some(violating_round) if index == violating_round => {
                    Coverage::status_of_violation(review, round, tolerated)
                }
                Some(violating_round) if index > violating_round => Status::Waiting,
                Some(_) | None => self.status_of(trial, judgment, index),
            };
            let is_chain = self.entries.get(round.job.id).is_some_and(|entry| entry.is_chain);
            let status = if is_chain { status_of_chain(status, round) } else { status };
            let is_required = round.job.case.is_essential && !is_chain;
            if status != Status::Waiting {
                self.reactions.add(&trial.history, trial.time_of(index), is_chain);
            }
            // A fixed application has no early commit that the kill of a replay could meet.
            self.covered_rounds +=
                u64::from(status.is_covered() || status == Status::Missed(Miss::NoEarlyCommit));
            if matches!(status, Status::Skipped(_)) && !review.has_only_duplicates() {
                self.avoid(&round.fired);
            } else if status == Status::Violated {
                self.failed.extend(main_fault(&round.fired).cloned());
            }
            let example = || Example { trial: trial.clone(), round: index };
            if let Status::Stalled(_) = status {
                self.stalled_trials += 1;
                if index == 0 && round.job.id == Job::UNPLANNED {
                    self.stalled_without_faults.get_or_insert_with(example);
                }
                // Show an essential case if one has stalled, or else the first.
                if is_required || self.stalled.is_none() {
                    self.stalled = Some(example());
                }
            } else if matches!(status, Status::Missed(miss) if miss != Miss::NoEarlyCommit)
                && is_required
            {
                self.missed = Some(example());
            } else if round.was_restarted
                && status.is_covered()
                && (Some(index) != violating_round || judgment.count(Kind::Stuck) == 0)
            {
                self.restarts += 1;
                self.restarted.get_or_insert_with(example);
            }
            if let Some(entry) = self.entries.get_mut(round.job.id) {
                entry.attempts += u32::from(status != Status::Waiting);
                if let (Status::Missed(Miss::NoTakeover), Some(plan)) = (&status, &self.plan) {
                    plan.start_successor_first(&mut entry.case);
                }
                if entry.is_unreliable(&status) {
                    entry.case.is_essential = false;
                }
                entry.lacks_kill = round.lacks_kill();
                entry.was_inconclusive |= status.is_inconclusive();
                entry.status = status;
            }
        }
    }

    fn add_evaluations(&mut self, baseline: &Baseline, trial: &Finished, judgment: &Judgment) {
        let history = &trial.history;
        self.evaluations.commits += history.evaluations.commits;
        self.evaluations.checked_commits += history.evaluations.checked_commits;
        self.evaluations.absorb(&history.evaluations);
        let is_open =
            judgment.violated_invariant.is_none() && !matches!(trial.end, End::Aborted(_));
        let open = history.rest_failure().filter(|_| is_open).and_then(|rows| {
            let name = &baseline.scope.invariants.get(rows.invariant)?.name;
            Some(ReasonId::InvariantNotConfirmed.with(format!(
                "the invariant {name:?} had rows, but the application did not finish its inputs"
            )))
        });
        let step = history.steps.first_event(StepResult::Impossible);
        let step = step.map(|event| ReasonId::StepImpossible.with(&event.text));
        let query = history.evaluations.error.as_ref();
        if let Some(reason) = query.map(|error| ReasonId::QueryFailed.with(error)).or(step).or(open)
            && self.unfinished_rule.is_none()
        {
            let example =
                Example { trial: trial.clone(), round: trial.rounds.len().saturating_sub(1) };
            self.unfinished_rule = Some(TrialDoubt { reason, example });
        }
    }

    fn add_recoveries(&mut self, baseline: &Baseline, trial: &Finished) {
        let Some(plan) = &mut self.plan else { return };
        for (index, round) in trial.rounds.iter().enumerate() {
            let entry = self.entries.get(round.job.id);
            if !entry.is_some_and(|entry| entry.has_passed() && !entry.is_chain) {
                continue;
            }
            let flood =
                round.recovery.and_then(|time| plan.flood_after(baseline, &round.job.case, time));
            self.entries.extend(flood.map(|case| Entry::new(case, false)));
            if let Some(recovery) = recovery_in(baseline, trial, index) {
                for mut case in plan.add_recovery(&recovery) {
                    case.is_essential &= round.job.case.is_essential;
                    self.entries.push(Entry { is_at_recovery: true, ..Entry::new(case, false) });
                }
            }
        }
    }

    fn add_recovery_times(&mut self, recoveries: &[RecoveryTime]) {
        let longest = |known: &Option<RecoveryTime>, only_slow: bool| {
            let all = recoveries.iter().filter(|recovery| !only_slow || recovery.is_slow());
            all.chain(known).max_by_key(|recovery| recovery.time).cloned()
        };
        self.longest_recovery = longest(&self.longest_recovery, false);
        self.slow_recovery = longest(&self.slow_recovery, true);
    }

    fn count(&mut self, trial: &Finished, judgment: &Judgment) {
        for (name, client) in &trial.history.clients {
            if client.starts.values().any(|start| start.offset > 0 && !start.is_at_end) {
                self.resuming.insert(name.process().into());
            }
        }
        let has_result = trial.rounds.iter().any(|round| round.is_complete);
        self.trials += u64::from(has_result || !matches!(trial.end, End::Aborted(_)));
        for delivery in &judgment.results {
            self.inputs += 1;
            if let Delivery::NotJudged(reason) = delivery {
                *self.not_judged.entry(*reason).or_default() += 1;
            }
        }
        for kind in Kind::ALL.into_iter().filter(|kind| judgment.count(*kind) > 0) {
            self.occurrences.entry(kind).or_default().trials += 1;
        }
    }

    /// Returns the result of a round that violated no claim.
    fn status_of(&mut self, trial: &Finished, judgment: &Judgment, index: usize) -> Status {
        let round = &trial.rounds[index];
        let end =
            trial.rounds.get(index + 1).map_or(judgment.results.len(), |next| next.inputs.start);
        let results = judgment.results[round.inputs.start..end].iter();
        // The inputs after the recovery may stay in a buffer, but a settled trial has no open ones.
        let has_open_input = trial.end == End::Settled && results.clone().any(Delivery::is_open);
        if !round.is_complete
            || has_open_input
            || judgment.results[round.inputs.clone()].iter().any(is_undecided)
        {
            return unfinished_status(trial);
        }
        let mut allowed = self.count_allowed_problems(trial, judgment, index);
        if results.clone().any(|delivery| *delivery == Delivery::NotJudged(Reason::Consumed)) {
            return Status::Missed(Miss::Unjudged);
        }
        if let diverted @ 1.. = results.filter(|delivery| **delivery == Delivery::Diverted).count()
        {
            self.diverted += 1;
            allowed.push(format!("{diverted} diverted"));
        }
        match round.miss {
            Some(miss) => Status::Missed(miss),
            None if has_no_fault(round) => Status::Missed(Miss::NoEarlyCommit),
            None if allowed.is_empty() => Status::Passed,
            None => Status::Allowed(allowed.join(", ")),
        }
    }

    /// Counts the problems of a round that the claims allow, and describes each kind.
    fn count_allowed_problems(
        &mut self,
        trial: &Finished,
        judgment: &Judgment,
        index: usize,
    ) -> Vec<String> {
        let mut allowed = Vec::new();
        for kind in Kind::ALL {
            let is_in_round = |problem: &&Problem| round_at(&trial.rounds, problem.at) == index;
            let inputs: BTreeSet<usize> =
                judgment.of(kind).filter(is_in_round).map(|problem| problem.input).collect_tree();
            if let count @ 1.. = inputs.len() + judgment.keys(kind) {
                let seen = self.occurrences.entry(kind).or_default();
                seen.faults += 1;
                seen.max = seen.max.max(count);
                allowed.push(format!("{count} {}", kind.key()));
            }
        }
        allowed
    }
}
