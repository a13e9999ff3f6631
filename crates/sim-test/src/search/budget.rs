//! Fits the plan to the real time that a test has.

use std::time::Duration;

use seedlog_sim_run::delivery::counted;

use super::Search;
use crate::baseline::Baseline;
use crate::cluster::session_timeout;
use crate::coverage::{Coverage, Status};
use crate::plan::{Case, Plan};
use crate::report::number;

/// The time that an application may need to recover from a long fault with the real clock.
const RECOVERY: Duration = Duration::from_secs(30);
/// Short faults have more work than waiting, so the simulated clock gains less in them.
const SHORT_FAULT_SPEED: u32 = 5;

fn factor(count: usize) -> u32 {
    count.try_into().unwrap_or(u32::MAX)
}

fn left_out(count: usize, reason: &str) -> Option<String> {
    (count > 0).then(|| format!("{}, because {reason}", counted(number(count), "long fault")))
}

impl Search<'_> {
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
        } else if self.defers_long_faults() && self.context.test.spec.budget.is_some() {
            Some("trials run one at a time with the real clock; remove --budget".into())
        } else if self.started + needed > self.deadline {
            Some(format!("the real clock needs --budget {}m", needed.as_secs() / 60 + 1))
        } else {
            None
        }
    }

    /// Estimates the real time until some cases have ended. `speed` is that of the clock while the
    /// application waits.
    fn estimate(&self, baseline: &Baseline, cases: &[&Case], speed: u32) -> Duration {
        // Starts need the CPU, and real waits overlap.
        let starts = cases.iter().filter(|case| case.faults[0].action.starts_instance()).count();
        let starting = baseline.timing.startup * factor(2 * starts + self.jobs.min);
        let is_simulated = self.context.clock.is_simulated();
        let mut longest = Duration::ZERO;
        let mut total = Duration::ZERO;
        for case in cases {
            let speed = if case.is_long() { speed } else { speed.min(SHORT_FAULT_SPEED) };
            let time = case.duration(baseline) / speed;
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

    /// Plans the faults, and says how long they take.
    pub(super) fn plan(&self, baseline: &Baseline, speed: u32) -> Plan {
        let test = self.context.test;
        let mut plan = Plan::new(baseline, &self.scope());
        let long = plan.cases.iter().filter(|case| case.is_long());
        if let Some(reason) = long.clone().find_map(|case| self.obstacle(baseline, case)) {
            plan.omitted.extend(left_out(long.count(), &reason));
            plan.cases.retain(|case| !case.is_long());
        }
        let essential: Vec<&Case> = plan.cases.iter().filter(|case| case.is_essential).collect();
        let needed = self.estimate(baseline, &essential, speed);
        let time = match test.spec.budget {
            Some(_) if self.started + needed > self.deadline => format!(
                "they need about {} s in all, which is more than --budget",
                needed.as_secs()
            ),
            Some(_) => format!("the test takes {} s", test.budget.as_secs()),
            None => {
                let time = needed.clamp(test.budget, self.deadline - self.started);
                format!("the test takes about {} minutes", (time.as_secs() + 30) / 60)
            }
        };
        let faults = counted(number(plan.cases.len()), "fault");
        (self.console.line)(&format!(
            "planned: {faults}, of which {} are essential; {time}",
            essential.len()
        ));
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
    pub(super) fn omit_unfinished_long_faults(&self, coverage: &mut Coverage) {
        let is_limited = self.context.test.spec.budget.is_some() || self.defers_long_faults();
        if !is_limited || self.has_time() {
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
