//! The state of one fault source: its random stream and its current fault.

use seedlog::rng::Rng;
use seedlog_cluster::scenario::script::Action;
use seedlog_cluster::scenario::{FaultSource, Scenario};
use seedlog_world::value::Span;
use seedlog_world::{ProcessId, Seed};

/// A source of faults in a run.
#[derive(Clone, Debug)]
pub struct Source {
    pub settings: FaultSource,
    pub rng: Rng,
    /// The number of faults that it has begun.
    pub begun: u64,
    /// The number of permanent faults that were blocked because they would exceed the fault budget.
    pub held_back: u64,
    /// Whether the fault budget blocked a fault before the first one began.
    pub was_blocked: bool,
    /// The actions that end its current fault.
    pub undo: Vec<Action>,
    /// The processes that its current fault makes unavailable.
    pub away: Vec<ProcessId>,
    /// Whether it is waiting for its trigger.
    pub waits_for_state: bool,
    /// The server that triggered it.
    pub coordinator: Option<ProcessId>,
    /// The next server of a rolling restart.
    pub next_server: u32,
}

/// Draws the sources that are active in this run.
#[must_use]
pub fn sources(scenario: &Scenario, seed: Seed) -> Vec<Source> {
    let mut list = Vec::new();
    for (index, settings) in scenario.faults.iter().enumerate() {
        let entity = u64::try_from(index).expect("the source index fits u64");
        let mut rng = seed.stream("fault", entity, 0);
        let mut exists = settings.exists.draw(&mut rng);
        let mut settings = settings.clone();
        if scenario.swarm {
            // A swarm uses half of the sources, at intervals from a quarter to four times the usual
            // ones.
            exists &= rng.chance(1, 2);
            settings.every = scaled(settings.every, rng.below(5));
        }
        if exists {
            list.push(Source {
                settings,
                rng,
                begun: 0,
                held_back: 0,
                was_blocked: false,
                undo: Vec::new(),
                away: Vec::new(),
                waits_for_state: false,
                coordinator: None,
                next_server: 0,
            });
        }
    }
    list
}

/// Scales a span by 1/4, 1/2, 1, 2 or 4.
fn scaled(span: Span, step: u64) -> Span {
    let times = |duration: seedlog::time::Duration| match step {
        0 => duration / 4,
        1 => duration / 2,
        2 => duration,
        3 => duration * 2,
        _ => duration * 4,
    };
    Span::new(times(span.low()), times(span.high()))
}
