//! Writes the inputs of a workload: `steady` input, or a `backlog`.

mod backlog;
mod steady;

use std::time::Duration;

use self::backlog::Backlog;
use self::steady::Steady;
use super::app::App;
use super::clock::WaitStart;
use crate::baseline::Baseline;
use crate::fault::{Trigger, Workload};
use crate::history::Trace;
use crate::trial::error::Fatal;

/// How far the other faults of a round are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultStage {
    /// One has yet to fire.
    Awaited,
    Active,
    /// One ends only when the application is idle, or lasts for minutes.
    Resting,
    Over,
}

pub enum Load {
    Steady(Box<Steady>),
    Backlog(Backlog),
}

impl Load {
    /// `rule` is a name for the rules that it adds.
    pub fn new(app: &App<'_>, baseline: &Baseline, workload: Workload, rule: &str) -> Load {
        match workload {
            Workload::Steady(time) => Load::Steady(Box::new(Steady::new(app, baseline, time))),
            Workload::Backlog { inputs, record_bytes } => {
                Load::Backlog(Backlog::new(baseline, inputs, record_bytes, rule))
            }
        }
    }

    /// Writes the inputs that are due, at most `left`. Returns whether no others may be written.
    pub fn feed(
        &mut self,
        app: &mut App<'_>,
        stage: FaultStage,
        left: usize,
    ) -> Result<bool, Fatal> {
        match self {
            Load::Steady(steady) => steady.feed(app, stage, left),
            Load::Backlog(backlog) => backlog.feed(app, stage, left),
        }
    }

    /// Returns whether the next fault would meet the load.
    pub fn is_ready_for(&self, trigger: &Trigger) -> bool {
        match self {
            Load::Steady(steady) => steady.has_lasted,
            Load::Backlog(backlog) => backlog.is_ready_for(trigger),
        }
    }

    pub const fn is_steady(&self) -> bool {
        matches!(self, Load::Steady(_))
    }
}

/// The time for which an application may work on a load without any visible progress.
#[derive(Clone, Copy, Debug)]
pub struct WorkTime {
    since: WaitStart,
    length: Duration,
    pub first_input: usize,
}

impl App<'_> {
    /// Gives the application twice its usual time for some inputs, which may be a single batch.
    pub fn allow_work(&mut self, inputs: usize) {
        let per_input = self.baseline.map_or(Duration::ZERO, |baseline| baseline.timing.per_input);
        let needed = per_input * u32::try_from(inputs * 2).unwrap_or(u32::MAX);
        let length = self.work_time.map_or(needed, |time| time.length.max(needed));
        let first_input =
            self.work_time.map_or(self.history.inputs().len(), |time| time.first_input);
        self.work_time = Some(WorkTime { since: self.clock.start_wait(), length, first_input });
    }

    /// After a fault, the application may have to do all the work again.
    pub const fn restart_work_time(&mut self) {
        if let Some(time) = &mut self.work_time {
            time.since = self.clock.start_wait();
        }
    }

    /// Returns whether the current round has had a load.
    pub const fn is_loaded(&self) -> bool {
        self.work_time.is_some()
    }

    pub fn may_be_working(&self) -> bool {
        self.may_have_worked_within(Duration::ZERO)
    }

    pub fn may_have_worked_within(&self, period: Duration) -> bool {
        self.work_time.is_some_and(|time| self.clock.waited(time.since) < time.length + period)
    }
}

/// Returns whether an input has reached the application.
const fn is_received(trace: &Trace) -> bool {
    trace.is_accepted() || !trace.fetches.is_empty()
}
