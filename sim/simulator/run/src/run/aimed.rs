//! Drives the [`Aim`] of a run: passes it the risks and its timer, and executes its decisions.

use seedlog::time::{Duration, Instant};
use seedlog_cluster::cluster::Timer;
use seedlog_world::ProcessId;

use super::{Phase, Run};
use crate::fault::aim::{Aim, Context, RiskMonitor};
use crate::workload::MemberClient;

/// How long before the end of the safety phase the last delay ends.
const MARGIN: Duration = Duration::from_millis(100);
/// How late the timer fires. A replay cannot keep the order of an action and an event at the same
/// time, and many events occur at whole milliseconds after another.
const OFFSET: Duration = Duration::from_nanos(7);

/// The state of an aimed run.
#[derive(Clone)]
pub(super) struct Aimed {
    aim: Aim,
    /// When its timer fires next. Earlier settings of the timer are ignored.
    wakes_at: Option<Instant>,
}

impl Run {
    /// Schedules the first fault of every source.
    pub(super) fn begin_faults(&mut self) {
        if self.scenario.aim != Some(true) || self.faults.sources.is_empty() {
            return self.faults.begin(&mut self.world);
        }
        let aim = Aim::new(&self.scenario, self.world.seed());
        self.aimed = Some(Box::new(Aimed { aim, wakes_at: None }));
        self.watch.risks = Some(RiskMonitor::new(self.view()));
        for source in 0..self.faults.sources.len() {
            let pause = self.faults.sources[source].pause();
            self.schedule_fault(source, pause, &[]);
        }
    }

    /// Schedules the next fault of a source, whose previous fault hit `recovering`.
    pub(super) fn schedule_fault(
        &mut self,
        source: usize,
        pause: Duration,
        recovering: &[ProcessId],
    ) {
        if self.aimed.is_none() || !self.faults.sources[source].settings.can_be_aimed() {
            let at = self.world.now() + pause;
            Timer::FaultBegins(source).set(&mut self.world, at);
        } else if self.faults.is_due(source) {
            self.with_aim(|aim, cx| aim.schedule(source, pause, recovering, cx));
        }
    }

    #[inline(never)]
    pub(super) fn observe_risks(&mut self) {
        self.with_aim(|aim, cx| aim.observe(cx));
        if let Some(risks) = &mut self.watch.risks {
            risks.clear_news();
        }
    }

    /// Returns the timer of the aim, which has the number after the last source.
    pub(super) fn aim_timer(&self) -> Timer {
        Timer::FaultBegins(self.faults.sources.len())
    }

    pub(super) fn wake_aim(&mut self) {
        let now = self.world.now();
        if self.aimed.as_mut().and_then(|it| it.wakes_at.take_if(|at| *at <= now)).is_none() {
            return;
        }
        self.refresh_metadata();
        for fault in self.with_aim(Aim::wake).unwrap_or_default() {
            if !self.has_served_all_faults() {
                let view = self.metadata.view(&self.scenario, &self.world, &self.watch);
                let task = self.faults.begin_aimed(&fault, view);
                self.run_task(task, &[]);
            }
        }
    }

    fn member_at(&self, process: ProcessId) -> Option<&MemberClient> {
        self.workload.members.iter().find(|member| member.process == process)
    }

    /// Calls the aim, executes its actions and sets its timer. Removes it after the safety phase.
    fn with_aim<T>(&mut self, call: impl FnOnce(&mut Aim, &mut Context<'_>) -> T) -> Option<T> {
        let mut aimed = self.aimed.take()?;
        let now = self.world.now();
        let Phase::Safety { until } = self.phase else {
            self.watch.risks = None;
            return None;
        };
        let end = Instant::ZERO + until.since(Instant::ZERO).saturating_sub(MARGIN);
        let mut cx = Context {
            survivors: self.survivors(),
            risks: self.watch.risks.as_ref()?,
            is_holding: &|name| self.held.count(name, &self.world) > 0,
            early_commit_until: &|process| self.member_at(process)?.early_commit_until(),
            next_commit: &|process| self.member_at(process)?.next_commit(),
            now,
            end: if self.script.is_empty() { end } else { Instant::FAR },
            actions: Vec::new(),
        };
        let result = call(&mut aimed.aim, &mut cx);
        for action in cx.actions {
            self.decided(&action);
        }
        let next = aimed.aim.deadline().filter(|at| *at < Instant::FAR);
        if let Some(at) = next.map(|at| at.max(now) + OFFSET)
            && aimed.wakes_at.is_none_or(|wakes_at| at < wakes_at)
        {
            aimed.wakes_at = Some(at);
            self.aim_timer().set(&mut self.world, at);
        }
        self.aimed = Some(aimed);
        Some(result)
    }
}
