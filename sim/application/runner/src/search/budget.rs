//! Fits the plan to the real time that a test has.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use seedlog_run::delivery::counted;

use super::Search;
use super::shrink::{has_workload, is_load, without};
use crate::baseline::Baseline;
use crate::cluster::session_timeout;
use crate::coverage::{Coverage, Status};
use crate::fault::Class;
use crate::history::Destination;
use crate::inputs::COMMON_PREFIX_TOKENS;
use crate::pace::Pace;
use crate::plan::{Case, Plan};
use crate::report::number;

/// The time that an application may need to recover from a long fault with the real clock.
const RECOVERY: Duration = Duration::from_secs(30);
/// Short faults have more work than waiting, so the simulated clock gains less in them.
const SHORT_FAULT_SPEED: u32 = 5;
/// The real time that the test itself spends on an input of a backlog.
const TIME_PER_INPUT: Duration = Duration::from_micros(300);

fn factor(count: usize) -> u32 {
    count.try_into().unwrap_or(u32::MAX)
}

fn left_out(count: usize, reason: &str) -> Option<String> {
    (count > 0).then(|| format!("{}, because {reason}", counted(number(count), "long fault")))
}

fn essential(cases: &[Case]) -> impl Iterator<Item = &Case> {
    cases.iter().filter(|case| case.is_essential)
}

/// Estimates the real time of a case, without its starts. `speed` is that of the clock while the
/// application waits.
pub(super) fn real_time(baseline: &Baseline, case: &Case, speed: u32) -> Duration {
    let speed = if case.is_long() { speed } else { speed.min(SHORT_FAULT_SPEED) };
    let inputs = case.faults.iter().filter_map(|fault| fault.inputs).sum();
    case.duration(baseline) / speed.max(1) + TIME_PER_INPUT * factor(inputs)
}

/// Removes the load from the essential faults, except for the first of each class. Their forms
/// under load run if time is left. Returns how many there are.
fn postpone_load(cases: &mut Vec<Case>, middle: usize) -> usize {
    let mut classes = BTreeSet::new();
    let mut postponed = Vec::new();
    for mut case in std::mem::take(cases) {
        let class = case.class();
        let is_combined = case.is_essential && class != Class::Load && has_workload(&case.faults);
        if is_combined && !classes.insert(class) {
            postponed.push(Case { is_essential: false, ..case.clone() });
            case.faults = without(&case.faults, middle, is_load);
        }
        if !cases.contains(&case) {
            cases.push(case);
        }
    }
    let count = postponed.len();
    let end = cases.partition_point(|case| case.is_essential);
    cases.splice(end..end, postponed);
    count
}

/// Shortens the backlogs that would use up the inputs of a trial, and says so.
fn limit_backlogs(cases: &mut [Case], capacity: usize) -> Option<String> {
    // The rest is for the inputs before and after a backlog.
    let limit = capacity * 9 / 10;
    let mut largest = 0;
    for inputs in
        cases.iter_mut().flat_map(|case| &mut case.faults).flat_map(|fault| &mut fault.inputs)
    {
        largest = largest.max(*inputs);
        *inputs = limit.min(*inputs);
    }
    (largest > limit).then(|| {
        format!(
            "a backlog of {}, because a trial of this test has at most {}",
            counted(number(largest), "input"),
            counted(number(capacity), "token")
        )
    })
}

impl Search<'_> {
    /// Returns the most inputs that a trial can judge. A check that prints no tokens does not show
    /// whether it relies on their usual prefix.
    fn capacity(&self, baseline: &Baseline) -> usize {
        let capacity = self.context.inputs.capacity();
        if self.context.test.spec.check.is_some() && baseline.total(&Destination::Sink) == 0 {
            return capacity.min(COMMON_PREFIX_TOKENS);
        }
        capacity
    }

    /// Returns whether the long faults run after the budget, because they would take all of it.
    pub(super) const fn defers_long_faults(&self) -> bool {
        !self.context.clock.is_simulated() && self.jobs.capacity == 1
    }

    /// Returns why this test cannot run a long case.
    fn obstacle(&self, baseline: &Baseline, case: &Case) -> Option<String> {
        let needed = self.started.elapsed() + case.duration(baseline) + RECOVERY;
        if self.skipped.long_faults {
            Some("of --skip".into())
        } else if self.context.clock.is_simulated() {
            None
        } else if self.defers_long_faults() && self.context.test.has_time_limit {
            Some("trials run one at a time with the real clock; remove --budget".into())
        } else if self.started + needed > self.deadline {
            Some(format!("the real clock needs --budget {}m", needed.as_secs() / 60 + 1))
        } else {
            None
        }
    }

    /// Estimates the real time until the essential cases have ended.
    fn estimate(&self, baseline: &Baseline, cases: &[Case], speed: u32) -> Duration {
        // Starts need the CPU, and real waits overlap.
        let faults = essential(cases).flat_map(|case| &case.faults);
        let starts =
            faults.filter(|fault| fault.action.starts_instance() && !fault.is_optional()).count();
        let starting = baseline.timing.startup * factor(2 * starts + self.jobs.min);
        let is_simulated = self.context.clock.is_simulated();
        let mut longest = Duration::ZERO;
        let mut total = Duration::ZERO;
        for case in essential(cases) {
            let time = real_time(baseline, case, speed);
            longest = longest.max(time);
            if is_simulated || !case.is_long() || self.defers_long_faults() {
                total += time;
            }
        }
        let jobs = if is_simulated { self.jobs.min } else { self.jobs.max.min(self.jobs.min * 2) };
        let mut needed = starting / factor(self.jobs.min) + longest.max(total / factor(jobs));
        let history = &baseline.history;
        if self.context.kafka.is_some() && !history.offsets.is_empty() {
            let timeouts = history.clients.keys().map(|client| session_timeout(history, client));
            needed += timeouts.max().unwrap_or_default() * factor(starts);
        }
        self.started.elapsed() + needed
    }

    /// Returns when the time for the essential faults of a plan is up. The cost of a workload
    /// depends on the machine, so they may then exceed `--budget`.
    pub(super) fn deadline_for(&self, plan: &Plan) -> Instant {
        let test = self.context.test;
        let has_load = essential(&plan.cases).any(|case| has_workload(&case.faults));
        if test.has_time_limit && has_load {
            return self.deadline + test.budget / 2;
        }
        self.deadline
    }

    /// Plans the faults, and says how long they take.
    pub(super) fn plan(&self, baseline: &Baseline, speed: u32) -> Plan {
        let test = self.context.test;
        let mut plan = Plan::new(baseline, &self.scope());
        plan.share_restarts();
        plan.omitted.extend(self.omitted_on_kafka());
        plan.omitted.extend(self.omitted_partitions(&plan));
        plan.omitted.extend(limit_backlogs(&mut plan.cases, self.capacity(baseline)));
        let long = plan.cases.iter().filter(|case| case.is_long());
        if let Some(reason) = long.clone().find_map(|case| self.obstacle(baseline, case)) {
            plan.omitted.extend(left_out(long.count(), &reason));
            plan.cases.retain(|case| !case.is_long());
        }
        let end = self.started + self.estimate(baseline, &plan.cases, speed);
        if end > self.deadline_for(&plan)
            && !test.names_classes()
            && let count @ 1.. = postpone_load(&mut plan.cases, Pace::of(baseline).middle())
        {
            (self.console.line)(&format!(
                "note: to fit the budget, the test first runs {} without load",
                counted(number(count), "essential fault")
            ));
        }
        if !plan.cases.is_empty() {
            let needed = self.estimate(baseline, &plan.cases, speed);
            let count = essential(&plan.cases).count();
            let warning =
                (test.has_time_limit && self.started + needed > self.deadline).then(|| {
                    format!(
                        "; they need about {} s in all, which is more than --budget",
                        needed.as_secs()
                    )
                });
            (self.console.line)(&format!(
                "planned: {}, of which {count} {} essential{}",
                counted(number(plan.cases.len()), "fault"),
                if count == 1 { "is" } else { "are" },
                warning.unwrap_or_default()
            ));
        }
        plan
    }

    /// Keeps the deferred cases from being handed out, and returns their numbers.
    pub(super) fn defer(&self, coverage: &mut Coverage) -> Vec<usize> {
        let mut deferred = Vec::new();
        for (id, entry) in coverage.entries.iter_mut().enumerate() {
            if entry.case.is_long() && self.defers_long_faults() {
                entry.status = Status::Running;
                deferred.push(id);
            }
        }
        deferred
    }

    /// Lets a test hold without the long faults that did not fit the user's budget, or one job.
    /// A class that the user has named needs them.
    pub(super) fn omit_unfinished_long_faults(&self, coverage: &mut Coverage) {
        let is_limited = self.context.test.has_time_limit || self.defers_long_faults();
        if !is_limited || self.has_time() || self.context.test.names_classes() {
            return;
        }
        let mut count = 0;
        for entry in &mut coverage.entries {
            if entry.case.is_long() && matches!(entry.status, Status::Waiting | Status::Running) {
                entry.case.is_essential = false;
                count += 1;
            }
        }
        coverage.omitted.extend(left_out(count, "the time ran out"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fault::Action::{self, Backlog, Join, Kill, SteadyInput, Terminate};
    use crate::fault::Fault;
    use crate::plan::Position;

    fn case(actions: &[Action]) -> Case {
        let faults = actions.iter().map(|action| Fault::without_request(*action, "app")).collect();
        Case { faults, position: Position::Middle, is_essential: true }
    }

    #[test]
    fn a_short_budget_keeps_every_essential_fault_and_load_in_every_class() {
        let kept = [
            case(&[SteadyInput]),
            case(&[Backlog]),
            case(&[SteadyInput, Terminate]),
            case(&[Backlog, Kill]),
        ];
        let mut cases = [&kept[..], &[case(&[Backlog, Join])]].concat();
        assert_eq!(postpone_load(&mut cases, 0), 1);
        let postponed = Case { is_essential: false, ..case(&[Backlog, Join]) };
        assert_eq!(cases, [&kept[..], &[case(&[Join]), postponed]].concat());
    }

    #[test]
    fn a_backlog_that_does_not_fit_is_shortened_and_reported() {
        let mut cases = [case(&[Backlog])];
        cases[0].faults[0].inputs = Some(110_000);
        assert_eq!(limit_backlogs(&mut cases, 130_000), None);
        assert!(limit_backlogs(&mut cases, 30_000).unwrap().contains("110,000 inputs"));
        assert_eq!(cases[0].faults[0].inputs, Some(27_000));
    }
}
