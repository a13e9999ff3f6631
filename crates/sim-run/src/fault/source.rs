//! The state of one fault source: its own stream of randomness, and what it has done.

use seedlog::rng::Rng;
use seedlog_sim_cluster::scenario::script::Action;
use seedlog_sim_cluster::scenario::{FaultSource, Scenario};
use seedlog_sim_world::value::Span;
use seedlog_sim_world::{ProcessId, Seed};

/// A source of faults in a run.
#[derive(Clone, Debug)]
pub struct Source {
    pub settings: FaultSource,
    pub rng: Rng,
    /// Faults that it has begun.
    pub begun: u64,
    /// Permanent faults that it did not begin, since the cluster would not have survived them.
    pub held_back: u64,
    /// The actions that end its current fault.
    pub undo: Vec<Action>,
    /// Who is away because of it.
    pub away: Vec<ProcessId>,
    /// Whether it waits for the state that it aims at.
    pub waits_for_state: bool,
    /// The server that has come to that state.
    pub coordinator: Option<ProcessId>,
    /// Of a rolling restart: the server that comes next.
    pub next_server: u32,
}

/// The sources that exist in this run, drawn by seed.
#[must_use]
pub fn sources(scenario: &Scenario, seed: Seed) -> Vec<Source> {
    let mut list = Vec::new();
    for (index, settings) in scenario.faults.iter().enumerate() {
        let entity = u64::try_from(index).expect("few sources");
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

/// 1/4, 1/2, 1, 2 or 4 times a span.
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
