//! Tracks the current step of a scripted scenario and what it waits for.

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::time::Instant;
use seedlog_cluster::cluster::{Cluster, Process, Timer};
use seedlog_cluster::scenario::script::{OnTimeout, Step};
use seedlog_world::World;

use super::TICK;
use super::evaluate::{BoundValue, Evaluator};

/// The execution state of a script.
#[derive(Clone, Debug)]
pub struct Script {
    steps: Arc<[Step]>,
    at: usize,
    /// When the previous step ended and the current one began to wait.
    pub since: Instant,
    is_running: bool,
    bound: BTreeMap<String, BoundValue>,
}

/// What the waiting step does next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StepDue {
    /// It keeps waiting.
    Nothing,
    Act,
    Skip,
    /// The script ends here.
    End,
    /// It timed out waiting for this condition.
    GiveUp(String),
}

impl Script {
    #[must_use]
    pub fn new(steps: &[Step]) -> Self {
        Script {
            steps: steps.into(),
            at: 0,
            since: Instant::ZERO,
            is_running: false,
            bound: BTreeMap::new(),
        }
    }

    #[must_use]
    pub fn bound(&self, name: &str) -> Option<BoundValue> {
        self.bound.get(name).copied()
    }

    /// Replaces the bound names in a line with their values.
    #[must_use]
    pub fn resolve(&self, mut line: String, cluster: &Cluster) -> String {
        // Use reverse order, so that `$older` is replaced before `$old`.
        for (name, value) in self.bound.iter().rev() {
            let value = match value {
                BoundValue::Process(process) => cluster.who(*process).to_string(),
                BoundValue::Number(number) => number.to_string(),
            };
            line = line.replace(&format!("${name}"), &value);
        }
        line
    }

    pub fn bind(&mut self, name: &str, value: BoundValue) {
        self.bound.insert(name.into(), value);
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }

    /// Returns whether a step is waiting.
    #[must_use]
    pub fn is_running(&self) -> bool {
        self.is_running
    }

    /// Returns all steps and the index of the waiting one.
    #[must_use]
    pub fn position(&self) -> (Arc<[Step]>, usize) {
        (Arc::clone(&self.steps), self.at)
    }

    pub fn begin(&mut self, world: &mut World<Process>) {
        self.is_running = true;
        self.wait_for(0, world);
    }

    pub fn end(&mut self) {
        self.is_running = false;
        self.at = self.steps.len();
    }

    /// Starts waiting for a step, and sets timers for its delay and its timeout.
    pub fn wait_for(&mut self, step: usize, world: &mut World<Process>) {
        self.at = step;
        self.since = world.now();
        let Some(step) = self.steps.get(step) else {
            self.is_running = false;
            return;
        };
        let begin = self.since + step.after;
        for at in [begin, begin + step.within] {
            Timer::Script.set(world, at);
        }
        if !step.when.is_empty() {
            self.tick(world);
        }
    }

    /// Sets a timer to reevaluate the waiting step's conditions, because a condition on time can
    /// become true without any event.
    pub fn tick(&self, world: &mut World<Process>) {
        if self.is_running {
            let at = world.now() + TICK;
            Timer::ScriptTick.set(world, at);
        }
    }

    /// Returns what a step that has waited since [`Script::since`] does now.
    #[must_use]
    pub fn due(&self, step: &Step, now: &Evaluator<'_>) -> StepDue {
        let time = now.view.world.now();
        let begin = self.since + step.after;
        if time < begin {
            return StepDue::Nothing;
        }
        let Some(missing) = step.when.iter().find(|condition| !now.holds(&condition.what)) else {
            return StepDue::Act;
        };
        if time < begin + step.within {
            return StepDue::Nothing;
        }
        match step.otherwise {
            OnTimeout::GoOn => StepDue::Act,
            OnTimeout::Skip => StepDue::Skip,
            OnTimeout::End => StepDue::End,
            OnTimeout::Undecided => StepDue::GiveUp(missing.to_string()),
        }
    }
}
