//! One line of what a run is told in.

use seedlog::time::{Instant, millis};
use seedlog_sim_cluster::cluster::Process;
use seedlog_sim_world::World;

/// A place in a run. Faults strike between events, so an event's number alone does not name it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment {
    /// The number of the last event, as `sim trace` has it.
    pub event: u64,
    pub time: Instant,
}

impl Moment {
    pub const START: Moment = Moment { event: 0, time: Instant::ZERO };

    #[must_use]
    pub fn of(world: &World<Process>) -> Moment {
        Moment { event: world.events(), time: world.now() }
    }

    /// Simulated milliseconds.
    #[must_use]
    pub fn ms(self) -> i64 {
        millis(self.time.since(Instant::ZERO))
    }
}

/// Somebody did something.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    pub at: Moment,
    /// One process or several; empty: the network, or an operator.
    pub who: String,
    pub what: String,
    /// If it tells of a fault: which of the run's, from 0.
    pub fault: Option<usize>,
}

impl Line {
    /// `   3.142 s  b1  leads orders-0`
    #[must_use]
    pub fn print(&self) -> String {
        let (s, ms) = (self.at.ms() / 1_000, self.at.ms() % 1_000);
        format!("{s:>4}.{ms:03} s  {:<3} {}", self.who, self.what)
    }

    /// `b1 leads orders-0`
    #[must_use]
    pub fn sentence(&self) -> String {
        format!("{} {}", self.who, self.what).trim_start().to_owned()
    }
}

/// Whether a text names something: the word by itself, and not as part of a longer one.
#[must_use]
pub fn mentions(text: &str, word: &str) -> bool {
    let part = |c: Option<char>| c.is_some_and(char::is_alphanumeric);
    !word.is_empty()
        && text.match_indices(word).any(|(at, _)| {
            !part(text[..at].chars().next_back()) && !part(text[at + word.len()..].chars().next())
        })
}
