//! A served run: one whose cluster also has clients outside the simulation.
//!
//! Each external client is a process that decides nothing. The driver emits its effects, and
//! collects its inputs as [`Arrival`]s. The run stays in the safety phase, and continues after a
//! violation.

use std::sync::Arc;

use seedlog::ids::CallId;
use seedlog::machine::{Effect, Effects, Input};
use seedlog::op::Outcome;
use seedlog::time::{Instant, Timestamp};
use seedlog_cluster::cluster::{Setup, View};
use seedlog_cluster::scenario::Scenario;
use seedlog_cluster::scenario::claims::ClaimKind;
use seedlog_cluster::scenario::script::ActionClass;
use seedlog_world::{Lifecycle, ProcessId};

use super::disks::Disks;
use super::{Phase, Report, Run, RunView};
use crate::delivery::{Note, Statement};

/// An event that the driver of a served run handles.
#[derive(Clone, Debug)]
pub enum Arrival {
    /// An input of an external client.
    Input(Input),
    /// An external client started, stopped, paused or resumed.
    Lifecycle(ProcessId, Lifecycle),
    /// A call of the admin client returned.
    Admin(CallId, Outcome),
}

impl Run {
    /// Creates a served run with `externals` processes for external clients. They are numbered
    /// after the applications of the scenario, and are down until the driver starts them.
    #[must_use]
    pub fn served(scenario: &Arc<Scenario>, seed: u64, externals: u32) -> Run {
        let mut run = Run::new(scenario, seed, true);
        for _ in 0..externals {
            run.cluster.apps += 1;
            let process = run.cluster.everybody().last().expect("the cluster has processes");
            run.world.add(&run.cluster.who(process).to_string(), Setup::External);
        }
        let disk = seedlog_cluster::cluster::world_config(&run.scenario).disk;
        run.disks = Disks::new(disk, &run.cluster);
        run.watch.cluster = run.cluster.clone();
        run.watch.arrivals = Some(Vec::new());
        if let Some(delivery) = &mut run.watch.delivery {
            delivery.is_served = true;
        }
        run
    }

    /// Sets the wall clocks of all processes, so that the current moment is `now`.
    pub fn set_wall_clock(&mut self, now: Timestamp) {
        let epoch_ms = now.0 - self.simulated_ms();
        self.world.set_epoch(epoch_ms);
        if let Some(delivery) = &mut self.watch.delivery {
            delivery.set_epoch(epoch_ms);
        }
    }

    /// Delivers the next event if it is due by `end`, and returns whether there was one.
    pub fn step_until(&mut self, end: Instant) -> bool {
        let Some(stepped) = self.world.step_until(end, &mut self.watch) else { return false };
        self.handle(stepped);
        self.settle();
        true
    }

    /// Moves the time forward to `now`. No event may be due by then.
    pub fn skip_to(&mut self, now: Instant) {
        self.world.run_for(now.since(self.world.now()), &mut self.watch);
    }

    /// Completes a step or an action of the driver. Afterward the run can be inspected without
    /// changing it, so inspections need not be recorded.
    pub fn settle(&mut self) {
        self.update_workload();
        self.refresh_metadata();
        if self.ending.stop.is_some() && self.script.is_running() {
            self.script.end();
        }
    }

    /// Starts an external client.
    pub fn start_external(&mut self, process: ProcessId) {
        self.world.start(process, &mut self.watch);
    }

    /// Applies an effect of an external client, which must be up and not paused.
    pub fn emit(&mut self, process: ProcessId, effect: Effect) {
        if let (Effect::Send { request, .. }, Some(checkers)) = (&effect, &mut self.watch.checkers)
        {
            checkers.external_request(request);
        }
        let mut effects = Effects::new();
        effects.push(effect);
        self.world.emit(process, effects, &mut self.watch);
    }

    /// Removes and returns the events for the driver.
    pub fn take_arrivals(&mut self) -> Vec<Arrival> {
        self.watch.arrivals.as_mut().map(std::mem::take).unwrap_or_default()
    }

    /// Adds a fault that the driver injected to the timeline and the diagram.
    pub fn note_fault(&mut self, text: &str) {
        if let Some(diagram) = &mut self.watch.diagram {
            diagram.action(&self.world, ActionClass::Fault, text);
        }
        if let Some(timeline) = &mut self.watch.timeline {
            timeline.injected(&self.world, text);
        }
    }

    /// Returns whether this is a served run whose fault sources have had their time.
    pub(super) fn has_served_all_faults(&self) -> bool {
        let is_over = matches!(self.phase, Phase::Safety { until } if self.world.now() >= until);
        self.watch.is_served() && is_over
    }

    /// Builds the report of a served run, with the findings about its external clients. `judged`
    /// lists the claims that their traffic can judge.
    #[must_use]
    pub fn report_with(
        &self,
        (statements, notes): (Vec<Statement>, Vec<Note>),
        judged: &[ClaimKind],
    ) -> Report {
        let mut simulated = Scenario::clone(&self.scenario);
        simulated.claims.retain(|claim| !judged.contains(&claim.kind));
        let view = View { scenario: &simulated, ..self.view() };
        let mut summary = RunView { view, ..self.judge() }.summary();
        summary.statements.splice(..0, statements);
        summary.notes.extend(notes);
        self.judge().report_of(&self.ending, summary)
    }
}
