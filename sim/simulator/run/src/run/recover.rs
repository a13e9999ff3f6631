//! Continues a run after a crash point: the process restarts, and the cluster heals.

use std::sync::Arc;

use seedlog::time::Duration;
use seedlog_world::Crashed;

use super::{Phase, Run, Script, SuppressedFaults, processes};

impl Run {
    /// Restarts the crashed process. Clients continue for `time`, without a script or new faults.
    /// Then all processes heal, and the usual end-of-run checks apply. If the crash exceeded the
    /// fault budget, only safety is checked.
    pub fn recover(&mut self, crashed: &Crashed, time: Duration) {
        self.refresh_metadata();
        let survives = self.survivors().survive(crashed);
        self.faults.has_fault_budget &= survives;
        let scenario = Arc::make_mut(&mut self.scenario);
        scenario.fault_budget.brokers = 0;
        scenario.fault_budget.controllers = 0;
        scenario.phases.safety = time;
        // The scenario's own liveness time may only cover its planned faults.
        if !scenario.phases.liveness.is_zero() {
            scenario.phases.liveness = scenario.phases.liveness.max(scenario.recovery_time());
        }
        if !survives {
            scenario.claims.clear();
        }
        self.script = Script::new(&[]);
        self.action_filter.spare = SuppressedFaults::Rest;
        if self.has_booted() {
            self.phase = Phase::Safety { until: self.world.now() + time };
        }
        processes::start(crashed.process, &mut self.world, &mut self.watch);
    }
}
