//! Derives other faults from those of a replay file: for an application whose requests have
//! changed, and for the moments around a fault.

use seedlog::collections::CompactSort as _;
use seedlog::message::Api;

use super::Plan;
use super::calls::{CallGroup, groups};
use crate::baseline::Baseline;
use crate::fault::{Action, CallPoint, Fault, Target, When};
use crate::pace::Pace;

/// The most calls to which one fault is moved.
const MAX_CORRESPONDING: usize = 6;
/// The number of later moments at which a fault is tried.
const LATER_MOMENTS: u8 = 2;

/// Moves a fault from OffsetCommit to the commit of a transaction, if a fix has replaced the one
/// with the other.
pub fn in_transaction(baseline: &Baseline, fault: &Fault) -> Fault {
    let sends = |api| baseline.history.has_sent(&fault.process, api);
    if fault.request != Api::OffsetCommit
        || fault.is_optional()
        || sends(Api::OffsetCommit)
        || !sends(Api::TxnOffsetCommit)
    {
        return fault.clone();
    }
    let at = |api: Api| Fault { request: api.into(), ..fault.clone() };
    if at(Api::EndTxn).parse().map(|moved| moved.effect) == fault.parse().map(|given| given.effect)
    {
        at(Api::EndTxn)
    } else {
        at(Api::TxnOffsetCommit)
    }
}

/// Returns the calls that take the place of a fault's call, if the application does not make that.
/// These are the writes to the same dependency and the reads of the same table or route.
fn corresponding_calls(baseline: &Baseline, fault: &Fault) -> Vec<CallPoint> {
    let Some(point) = &fault.call else { return Vec::new() };
    let mut calls = baseline.history.calls_since_first_input();
    if calls.any(|call| call.by.process() == fault.process && point.matches(call)) {
        return Vec::new();
    }
    let has_same_object = |group: &CallGroup<'_>| {
        point.operation.split(' ').nth(1) == Some(group.calls[0].operation.local_object())
    };
    let needs_write = fault.request == Target::SqlCommit
        || matches!(
            fault.action,
            Action::ReadOnly | Action::UnknownCommit | Action::PartialFailure
        );
    let mut groups = groups(baseline.history.calls_since_first_input());
    groups.retain(|group| {
        let has_same_route =
            group.process == fault.process && group.point.dependency == point.dependency;
        // A read can replace the call only on the same object, and only for a fault that a read
        // can have.
        let can_take_fault = !group.calls[0].is_read() || (has_same_object(group) && !needs_write);
        has_same_route
            && can_take_fault
            && !group.is_bookkeeping(baseline)
            && group.is_recurring(baseline)
    });
    groups.compact_sort_by_key(|group| (group.point.occurrence, !has_same_object(group)));
    groups.into_iter().take(MAX_CORRESPONDING).map(|group| group.point).collect()
}

/// Moves the faults at calls that a fix has removed. Returns a list of faults for each call that
/// corresponds, and nothing if no fault moves.
pub fn at_corresponding_calls(baseline: &Baseline, faults: &[Fault]) -> Vec<Vec<Fault>> {
    let points: Vec<_> = faults.iter().map(|fault| corresponding_calls(baseline, fault)).collect();
    let count = points.iter().map(Vec::len).max().unwrap_or(0);
    let mut lists = vec![faults.to_vec(); count];
    for (index, points) in points.iter().enumerate() {
        for (list, point) in lists.iter_mut().zip(points.iter().cycle()) {
            list[index].call = Some(point.clone());
        }
    }
    lists
}

/// Returns a signal on the other side of its request's effect.
fn on_other_side(fault: &Fault) -> Option<Fault> {
    let when = match fault.when {
        When::Before => When::After,
        When::After => When::Before,
        When::EarlyCommit => return None,
    };
    // On the other side of a commit, a kill tests for duplicates instead of losses.
    let is_write = fault.call.is_some() || fault.request == Api::Produce;
    let other = Fault { when, ..fault.clone() };
    (is_write && fault.action.starts_instance() && other.parse().is_ok()).then_some(other)
}

/// Moves a fault by some calls, or else by some bursts of inputs.
fn later(fault: &Fault, steps: u8, pace: Pace) -> Fault {
    let mut later = fault.clone();
    if fault.call.is_some() || fault.request == Target::Registry {
        later.after_requests = Some(fault.after_requests.unwrap_or(0).saturating_add(steps.into()));
    } else if fault.after_inputs > 1 {
        // An earlier fault is meant for the start or the first request, and is only repeated.
        later.after_inputs = fault.after_inputs.saturating_add(usize::from(steps) * pace.burst);
    }
    later
}

impl Plan {
    /// Returns the faults of a replay file with their last round at other moments. Those that
    /// depend least on timing come first.
    pub fn nearby(&self, baseline: &Baseline, faults: &[Fault]) -> Vec<Vec<Fault>> {
        let start = faults.iter().rposition(|fault| fault.new_round).unwrap_or(0);
        let (earlier, round) = faults.split_at(start);
        let Some(last) = round.last() else { return Vec::new() };
        if faults.iter().any(Fault::is_long) || last.action.is_workload() {
            // It takes minutes, and meets inputs in every state.
            return Vec::new();
        }
        let mut rounds = Vec::new();
        rounds.extend(
            on_other_side(last).map(|other| [&round[..round.len() - 1], &[other]].concat()),
        );
        if let [kill] = round {
            rounds.extend(self.with_delayed_writes(kill));
        }
        for steps in 1..=LATER_MOMENTS {
            let pace = Pace::of(baseline);
            rounds.push(round.iter().map(|fault| later(fault, steps, pace)).collect());
        }
        for round in &mut rounds {
            round[0].new_round = start > 0;
        }
        rounds.iter().map(|round| [earlier, round].concat()).collect()
    }

    /// A kill that loses an input races with its writes. Returns the cases that hold those back.
    pub fn with_delayed_writes(&self, kill: &Fault) -> Vec<Vec<Fault>> {
        if kill.action != Action::Kill || kill.state.is_some_and(|state| !state.committed) {
            return Vec::new();
        }
        let delayed = self.cases.iter().filter(|case| {
            let first = &case.faults[0];
            case.is_essential
                && first.process == kill.process
                && matches!(first.action, Action::HoldAll | Action::HoldAndKill)
                && case.faults.iter().any(|fault| fault.action.kills())
        });
        delayed.map(|case| case.faults.clone()).collect()
    }
}
