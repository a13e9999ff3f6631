//! One line of a timeline.

use seedlog::time::{Instant, millis};
use seedlog_cluster::cluster::Process;
pub use seedlog_invariants::mentions;
use seedlog_world::World;

/// A point in a run. Faults are injected between events, so the event number alone is ambiguous.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment {
    /// The number of the last event, as `sim trace` prints it.
    pub event: u64,
    pub time: Instant,
}

impl Moment {
    pub const START: Moment = Moment { event: 0, time: Instant::ZERO };

    #[must_use]
    pub fn of(world: &World<Process>) -> Moment {
        Moment { event: world.events(), time: world.now() }
    }

    /// Returns the simulated time in milliseconds.
    #[must_use]
    pub fn ms(self) -> i64 {
        millis(self.time.since(Instant::ZERO))
    }
}

/// One action in a timeline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    pub at: Moment,
    /// The name of one or more processes. Empty for the network or an operator.
    pub who: String,
    pub what: String,
    /// The zero-based index of the fault that this line describes, if any.
    pub fault: Option<usize>,
}

impl Line {
    /// Formats the line with its time: `   3.142 s  b1  leads orders-0`.
    #[must_use]
    pub fn print(&self) -> String {
        let s = self.at.ms() / 1_000;
        let ms = self.at.ms() % 1_000;
        format!("{s:>4}.{ms:03} s  {:<3} {}", self.who, self.what)
    }

    /// Formats the line without its time: `b1 leads orders-0`.
    #[must_use]
    pub fn sentence(&self) -> String {
        format!("{} {}", self.who, self.what).trim_start().to_owned()
    }
}
