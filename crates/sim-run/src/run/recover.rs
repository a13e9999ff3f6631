//! What a run does after a crash point: the process starts again, and the cluster heals.

use std::sync::Arc;

use seedlog::time::Duration;
use seedlog_sim_world::Crashed;

use super::{Phase, Run, Script, Spare, processes};

impl Run {
    /// Starts the process again. Clients go on for that long, without a script and without new
    /// faults. Then everybody is healed, and judged as at the end of any run. If the crash was more
    /// than the cluster is meant to survive, only safety counts.
    pub fn recover(&mut self, crashed: &Crashed, time: Duration) {
        self.refresh_metadata();
        let survives = self.survivors().survive(crashed);
        self.faults.atlas_on &= survives;
        let scenario = Arc::make_mut(&mut self.scenario);
        (scenario.atlas.brokers, scenario.atlas.controllers) = (0, 0);
        scenario.phases.safety = time;
        // Its own time may be just enough for the faults that it has planned.
        if !scenario.phases.liveness.is_zero() {
            scenario.phases.liveness = scenario.phases.liveness.max(scenario.recovery_time());
        }
        if !survives {
            scenario.claims.clear();
        }
        self.script = Script::new(&[]);
        self.deeds.spare = Spare::Rest;
        if self.has_booted() {
            self.phase = Phase::Safety { until: self.world.now() + time };
        }
        processes::start(crashed.process, &mut self.world, &mut self.watch);
    }
}
