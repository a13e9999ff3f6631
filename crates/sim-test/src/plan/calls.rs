//! Derives faults from the calls of the baseline.

use std::collections::{BTreeMap, BTreeSet};

use super::{Case, Planner, Position, Rank, SLOW_START, Tier, early_kill};
use crate::call::{Call, Protocol};
use crate::fault::Action::{self, *};
use crate::fault::When::{self, After, Before};
use crate::fault::{CallPoint, Fault, Target};
use crate::history::{History, process_of};

/// The most calls of one kind for one input that get faults.
const MAX_OCCURRENCE: usize = 4;
/// A rarer call without tokens may come from a timer, and then need not come in a round.
const MIN_CALLS: usize = 4;

#[derive(Clone, Copy)]
struct Template {
    action: Action,
    when: When,
    status: Option<u16>,
    is_essential: bool,
}

const fn essential(action: Action, when: When) -> Template {
    Template { action, when, status: None, is_essential: true }
}

const fn optional(action: Action, when: When) -> Template {
    Template { action, when, status: None, is_essential: false }
}

impl Template {
    const fn status(self, status: u16) -> Template {
        Template { status: Some(status), ..self }
    }
}

/// The faults at a commit, and at an HTTP or TCP request that may have an effect.
const AT_EFFECT: &[Template] = &[
    essential(Kill, Before),
    essential(Kill, After),
    essential(LoseResponse, After),
    essential(SerializationFailure, Before),
    essential(HttpError, Before).status(500),
    essential(Disconnect, Before),
    essential(HoldAll, Before),
    essential(Pause, Before),
    essential(HttpError, Before).status(429),
    essential(HttpError, Before).status(503),
    essential(Hold, Before),
    essential(HoldAndKill, Before),
    essential(Outage, Before),
    essential(Outage, Before).status(503),
    essential(SlowResponse, After),
    optional(RepeatedError, Before),
    optional(Pause, After),
    optional(Terminate, Before),
    optional(Terminate, After),
    optional(Outage, Before).status(500),
    optional(Outage, Before).status(429),
];
const AT_READ: &[Template] = &[
    essential(Disconnect, Before),
    essential(HttpError, Before).status(500),
    essential(Pause, After),
    optional(HttpError, Before).status(429),
    optional(Kill, After),
    optional(Outage, Before),
    optional(Outage, Before).status(503),
    optional(SlowResponse, After),
];
/// The faults at a statement that writes. An application may handle its errors apart from those of
/// the commit.
const AT_STATEMENT: &[Template] =
    &[essential(SerializationFailure, Before), optional(Disconnect, Before)];
/// The further faults at the first write of a transaction. They outlast a limited number of retries.
const AT_FIRST_WRITE: &[Template] =
    &[essential(RepeatedError, Before), essential(ReadOnly, Before)];
/// The further faults at `SELECT ... FOR UPDATE`, which is where a conflict surfaces.
const AT_LOCKING_READ: &[Template] =
    &[essential(SerializationFailure, Before), essential(RepeatedError, Before)];

/// The calls of a process at one point.
struct Group<'a> {
    process: &'a str,
    point: CallPoint,
    calls: Vec<&'a Call>,
}

/// Returns the calls that followed the first input, in the order of their first use.
fn groups(history: &History) -> Vec<Group<'_>> {
    let mut all: BTreeMap<_, Vec<&Call>> = BTreeMap::new();
    for call in history.calls_since_first_input().filter(|it| it.is_read() || it.has_effect()) {
        all.entry((process_of(&call.by), CallPoint::of(call))).or_default().push(call);
    }
    let all = all.into_iter().map(|((process, point), calls)| Group { process, point, calls });
    let mut groups: Vec<Group<'_>> = all.collect();
    groups.sort_by_key(|group| group.calls[0].at);
    groups
}

impl Planner<'_> {
    pub(super) fn calls(&self, omitted: &mut Vec<String>) -> Vec<(Rank, Case)> {
        let (mut ranked, mut commits) = (Vec::new(), BTreeSet::new());
        for group in groups(&self.baseline.history) {
            let first = group.calls[0];
            if first.occurrence == MAX_OCCURRENCE + 1 {
                let operation = &first.operation;
                omitted.push(format!("faults at {operation} after {MAX_OCCURRENCE} for one input"));
            }
            if first.occurrence > MAX_OCCURRENCE {
                continue;
            }
            let templates = if first.is_read() { AT_READ } else { AT_EFFECT };
            let mut add = |target, templates| ranked.extend(self.at(&group, target, templates));
            match first.operation.protocol {
                Protocol::Http => add(Target::Http, templates),
                Protocol::Tcp => add(Target::Tcp, templates),
                Protocol::Postgres if first.is_read() => {
                    add(Target::SqlStatement, templates);
                    if group.calls.iter().any(|call| call.locks_rows) {
                        add(Target::SqlStatement, AT_LOCKING_READ);
                    }
                }
                Protocol::Postgres => {
                    // Statements that always share a transaction have the same commit.
                    let transactions = group.calls.iter().map(|call| call.transaction);
                    if commits.insert(transactions.collect::<BTreeSet<u64>>()) {
                        add(Target::SqlCommit, templates);
                        add(Target::SqlStatement, AT_FIRST_WRITE);
                    }
                    add(Target::SqlStatement, AT_STATEMENT);
                }
            }
        }
        ranked
    }

    /// Returns whether a round in the middle of a trial can expect such a call.
    fn is_recurring(&self, group: &Group<'_>) -> bool {
        let history = &self.baseline.history;
        let later = history.inputs[self.baseline.count() / 2].written;
        let is_late = |call: &&Call| match call.inputs.iter().chain(&call.returned).max() {
            Some(input) => *input >= self.baseline.count() / 2,
            None if group.calls.len() >= MIN_CALLS => {
                call.at >= history.passes.first().map_or(later, |it| history.inputs[*it].written)
            }
            None => false,
        };
        group.calls.iter().any(is_late)
    }

    fn at(&self, group: &Group<'_>, target: Target, templates: &[Template]) -> Vec<(Rank, Case)> {
        let (mut ranked, process) = (Vec::new(), group.process);
        let is_recurring = self.is_recurring(group);
        for (order, template) in templates.iter().enumerate() {
            let Template { action, when, status, .. } = *template;
            let call = Some(group.point.clone());
            let fault = Fault { call, status, ..Fault::new(action, process, when, target) };
            if fault.parse().is_err()
                || !self.actions.contains(&action)
                || (action == HoldAndKill && !self.works_without_commits(process))
                // A lookup may always get 404.
                || (when == After && group.calls.iter().all(|call| call.failure.is_some()))
            {
                continue;
            }
            let is_quick = fault.seconds.is_none()
                && fault.attempts.is_none()
                && !action.delays_output()
                && action != Pause;
            let positions = match (is_recurring, is_quick && template.is_essential) {
                (true, true) => &[Position::Middle, Position::Last][..],
                (true, false) => &[Position::Middle],
                (false, _) => &[Position::First],
            };
            for &position in positions {
                let mut faults = vec![self.at_position(fault.clone(), position)];
                if matches!(action, Hold | HoldAll) && self.can_commit_early(process) {
                    faults.push(early_kill(process));
                }
                let is_essential = template.is_essential && position == Position::Middle;
                let is_expensive = !is_essential
                    && self.baseline.timing.startup > SLOW_START
                    && (action.starts_instance() || position == Position::First);
                let tier = if is_essential { Tier::Essential } else { Tier::Data };
                // A failure that one quick fault shows is easier to understand.
                let is_persistent = matches!(action, RepeatedError | ReadOnly);
                let order = if is_persistent { order + AT_EFFECT.len() / 2 } else { order };
                let rank = Rank { tier, is_expensive, position, order };
                ranked.push((rank, Case { faults, position, is_essential }));
            }
        }
        ranked
    }
}
