//! Derives faults from the calls of the baseline.

use std::collections::{BTreeMap, BTreeSet};

use seedlog::collections::{CollectTree as _, CompactSort as _};

use super::order::{Rank, Ranked, Tier};
use super::templates::*;
use super::traffic::steady_since;
use super::{Case, Planner, Position, early_kill};
use crate::baseline::Baseline;
use crate::call::{Call, ErrorKind, Protocol, Replication};
use crate::expiry::Locks;
use crate::fault::Action::{self, *};
use crate::fault::When::{self, After};
use crate::fault::{ATTEMPTS, CallPoint, Fault, Target};
use crate::history::Destination;
use crate::rules::Rule;

/// The most calls of one kind for one input that get faults.
const MAX_OCCURRENCE: usize = 4;
/// A rarer call without tokens may come from a timer, and then need not come in a round.
const MIN_CALLS: usize = 4;
/// How long writes are refused where no conflict can be repeated. It outlasts ten slow attempts.
const REFUSAL_SECONDS: u64 = 40;

/// The calls of a process at one point.
pub(super) struct CallGroup<'a> {
    pub process: &'a str,
    pub point: CallPoint,
    pub calls: Vec<&'a Call>,
}

impl<'a> CallGroup<'a> {
    /// Returns whether a framework or the user declares that the calls are no output. Those for an
    /// input may still decide about its outputs, as a marker or an outbox does.
    pub fn is_bookkeeping(&self, baseline: &Baseline) -> bool {
        let operation = &self.calls[0].operation;
        let is_known = match operation.protocol {
            Protocol::Store => {
                Rule::FrameworkTable.matches(&operation.object)
                    || baseline.scope.waives_output(&Destination::Table(operation.object.clone()))
            }
            Protocol::Http => {
                self.calls[0].is_bookkeeping()
                    || baseline.scope.waives_output(&Destination::Route(operation.clone()))
            }
            Protocol::Tcp => false,
        };
        is_known && !self.calls.iter().any(|call| call.has_tokens())
    }

    /// Returns whether a round in the middle of a trial can expect such a call.
    pub fn is_recurring(&self, baseline: &Baseline) -> bool {
        self.calls.iter().any(|call| match call.inputs.iter().chain(&call.returned).max() {
            Some(input) => *input >= baseline.count() / 2,
            None => self.calls.len() >= MIN_CALLS && call.at >= steady_since(baseline),
        })
    }

    pub fn fault(&self, action: Action, when: When) -> Fault {
        let call = Some(self.point.clone());
        Fault { call, ..Fault::new(action, self.process, when, self.target()) }
    }

    pub fn target(&self) -> Target {
        Target::of(&self.calls[0].operation)
    }

    /// Returns the request with which its writes take effect.
    pub fn effect_target(&self) -> Target {
        let is_in_transaction = self.calls.iter().any(|call| call.is_in_transaction);
        let target = self.target();
        let has_commit =
            target == Target::SqlStatement || (target == Target::Command && is_in_transaction);
        if has_commit { Target::SqlCommit } else { target }
    }

    /// Returns the calls at which a fault can fire, if there are any.
    fn reached_by(&self, fault: &Fault) -> Option<CallGroup<'a>> {
        let fault = fault.parse().ok()?;
        let mut calls = self.calls.clone();
        calls.retain(|call| fault.is_possible_at(call));
        (!calls.is_empty()).then(|| CallGroup {
            process: self.process,
            point: self.point.clone(),
            calls,
        })
    }

    fn locking_reads(&self) -> Option<CallGroup<'a>> {
        let calls = self.calls.iter().filter(|call| call.is_read() && call.locks_rows);
        let calls: Vec<&Call> = calls.copied().collect();
        (!calls.is_empty()).then(|| CallGroup {
            process: self.process,
            point: self.point.locking(),
            calls,
        })
    }
}

/// Groups some calls by their points, in the order of their first use.
pub(super) fn groups<'a>(calls: impl Iterator<Item = &'a Call>) -> Vec<CallGroup<'a>> {
    let mut all: BTreeMap<_, Vec<&Call>> = BTreeMap::new();
    for call in calls.filter(|call| !call.is_nested && (call.is_read() || call.has_effect())) {
        all.entry((call.by.process(), CallPoint::of(call))).or_default().push(call);
    }
    let all = all.into_iter().map(|((process, point), calls)| CallGroup { process, point, calls });
    let mut groups: Vec<CallGroup<'_>> = all.collect();
    groups.compact_sort_by_key(|group| group.calls[0].at);
    groups
}

/// Returns the first write of each process to each dependency, or else its first read.
pub(super) fn main_calls(baseline: &Baseline) -> Vec<CallGroup<'_>> {
    let mut all = groups(baseline.history.calls_since_first_input());
    all.retain(|group| group.is_recurring(baseline) && !group.is_bookkeeping(baseline));
    let locks = Locks::of(&baseline.history);
    all.compact_sort_by_key(|group| {
        let first = group.calls[0];
        (first.is_read(), locks.is_used_by(first), !first.has_tokens())
    });
    let mut seen = BTreeSet::new();
    all.retain(|group| seen.insert((group.process, group.point.dependency.clone())));
    all
}

impl Planner<'_> {
    pub(super) fn calls(&self, omitted: &mut Vec<String>) -> Vec<Ranked> {
        let mut ranked = Vec::new();
        let mut commits = BTreeSet::new();
        for group in groups(self.baseline.history.calls_since_first_input()) {
            let first = group.calls[0];
            if first.occurrence == MAX_OCCURRENCE + 1 {
                let operation = &first.operation;
                omitted.push(format!("faults at {operation} after {MAX_OCCURRENCE} for one input"));
            }
            if first.occurrence > MAX_OCCURRENCE {
                continue;
            }
            let target = group.target();
            if group.is_bookkeeping(self.baseline) {
                ranked.extend(self.at(&group, target, AT_BOOKKEEPING));
            } else if first.replication == Some(Replication::Change) {
                ranked.extend(self.at(&group, target, AT_CHANGE));
            } else if first.replication.is_some() {
                ranked.extend(self.at(&group, target, AT_CONFIRMATION));
            } else if first.is_read() {
                ranked.extend(self.at(&group, target, AT_READ));
                if let Some(locking) = group.locking_reads() {
                    ranked.extend(self.at(&locking, target, AT_LOCKING_READ));
                }
            } else {
                // Statements that always share a transaction have the same commit.
                let transactions = group.calls.iter().map(|call| call.transaction);
                let is_first = commits.insert(transactions.collect_tree::<BTreeSet<u64>>());
                ranked.extend(self.at_write(&group, is_first));
            }
        }
        ranked
    }

    /// `is_first` says whether it is the first write of its transaction.
    fn at_write(&self, group: &CallGroup<'_>, is_first: bool) -> Vec<Ranked> {
        let target = group.target();
        let mut ranked = self.at(group, target, AT_ITEM);
        if group.calls[0].operation.protocol != Protocol::Store {
            ranked.extend(self.at(group, target, AT_EFFECT));
        } else if is_first {
            ranked.extend(self.at(group, group.effect_target(), AT_EFFECT));
            ranked.extend(self.at(group, target, AT_FIRST_WRITE));
            ranked.extend(self.at(group, target, AT_STATEMENT));
        } else if group.effect_target() != target {
            ranked.extend(self.at(group, target, AT_STATEMENT));
            ranked.extend(self.at(group, target, AT_LATER_WRITE));
        }
        ranked
    }

    fn is_essential(&self, group: &CallGroup<'_>, template: &Template) -> bool {
        let mut main_calls = self.main_calls.iter();
        let is_main =
            main_calls.any(|main| main.process == group.process && main.point == group.point);
        match template.essential {
            Essential::Always => true,
            Essential::ExceptAtFurtherCommands => {
                is_main || group.effect_target() != Target::Command
            }
            Essential::AtCommands => group.target() == Target::Command,
            Essential::AtMainCall => is_main,
            Essential::Never => false,
        }
    }

    fn fault_of(&self, group: &CallGroup<'_>, request: Target, template: &Template) -> Fault {
        let Template { action, when, status, .. } = *template;
        let mut fault = Fault { request, status, ..group.fault(action, when) };
        if template.is_repeated {
            fault.attempts = Some(ATTEMPTS);
            // The single fault has the first error, and many clients retry only that one.
            fault.error = fault.call_errors().into_iter().skip(1).next_back().map(Into::into);
        } else if action == Pause {
            fault.seconds = self.pause_beyond_locks(group);
        } else if action == ReadOnly && !group.calls[0].can_fail_with(ErrorKind::Conflict) {
            fault.seconds = Some(REFUSAL_SECONDS);
        }
        fault
    }

    fn at(&self, group: &CallGroup<'_>, target: Target, templates: &[Template]) -> Vec<Ranked> {
        let mut ranked = Vec::new();
        let process = group.process;
        for (order, template) in templates.iter().enumerate() {
            let Template { action, when, .. } = *template;
            let fault = self.fault_of(group, target, template);
            let Some(reached) = group.reached_by(&fault) else { continue };
            if !self.actions.contains(&action)
                || (action == HoldAndKill && !self.works_without_commits(process))
                // A lookup may always get 404.
                || (when == After && group.calls.iter().all(|call| call.failure.is_some()))
            {
                continue;
            }
            // A few inputs at a time may not fill a bulk write.
            let needs_backlog =
                action == PartialFailure && reached.calls.len() * 2 < group.calls.len();
            let is_recurring =
                if needs_backlog { group } else { &reached }.is_recurring(self.baseline);
            let is_essential = self.is_essential(group, template);
            for &position in positions(&fault, is_recurring, is_essential && !needs_backlog) {
                let mut faults = vec![self.at_position(fault.clone(), position)];
                if matches!(action, Hold | HoldAll) && self.can_commit_early(process) {
                    faults.push(early_kill(process));
                } else if needs_backlog && self.actions.contains(&Backlog) {
                    faults = self.in_backlog(faults.clone()).unwrap_or(faults);
                }
                let is_essential = is_essential && position == Position::Middle;
                ranked.push(self.rank(Case { faults, position, is_essential }, order));
            }
        }
        ranked
    }

    fn rank(&self, case: Case, order: usize) -> Ranked {
        let Case { position, is_essential, .. } = case;
        let action = case.main_fault().action;
        let is_expensive = !is_essential
            && self.baseline.has_slow_start()
            && (action.starts_instance() || position == Position::First);
        let tier = if is_essential { Tier::Essential } else { Tier::Data };
        // A failure that one quick fault of a whole call shows is easier to understand.
        let is_complex =
            matches!(action, RepeatedError | ReadOnly | ReplacedPrimary | PartialFailure);
        let order = if is_complex { order + AT_EFFECT.len() / 2 } else { order };
        Ranked { rank: Rank { tier, is_expensive, position, order }, case }
    }
}

fn positions(fault: &Fault, is_recurring: bool, is_essential: bool) -> &'static [Position] {
    let is_quick = fault.seconds.is_none()
        && fault.attempts.is_none()
        && !fault.action.delays_output()
        && fault.action != Pause;
    match (is_recurring, is_quick && is_essential) {
        (true, true) => &[Position::Middle, Position::Last],
        (true, false) => &[Position::Middle],
        (false, _) => &[Position::First],
    }
}
