//! The record of an application that has stopped working.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};
use std::time::Duration;

use seedlog::time::Instant;
use serde::{Deserialize, Serialize};

use super::{Client, Partition};
use crate::instance::Instance;
use crate::undecided::ReasonId;

/// The state of a trial after the whole wait for some inputs, and before the test's restart.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Hang {
    /// The last progress. All faults had ended by then.
    pub since: Instant,
    pub at: Instant,
    pub inputs: Vec<usize>,
    /// Where the first of them waits.
    pub partition: Partition,
    /// Whether the application has also finished no later input of some partition.
    pub is_blocked: bool,
    pub clients: BTreeMap<Instance, Client>,
}

/// Why a trial could neither show nor rule out a violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub enum Doubt {
    /// Inputs waited for this long.
    RealClock(Duration),
    OutsideServer(Duration),
    NoSkipping(Duration),
    /// The inputs may be scheduled for later, or the history does not show which they are.
    Unfinished(Duration),
}

impl Doubt {
    pub const fn id(self) -> ReasonId {
        match self {
            Doubt::RealClock(_) | Doubt::NoSkipping(_) => ReasonId::HangOrLongWait,
            Doubt::OutsideServer(_) | Doubt::Unfinished(_) => ReasonId::UnfinishedWork,
        }
    }
}

impl Display for Doubt {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let (Doubt::RealClock(waited)
        | Doubt::OutsideServer(waited)
        | Doubt::NoSkipping(waited)
        | Doubt::Unfinished(waited)) = *self;
        let reason = match self {
            Doubt::RealClock(_) => {
                "with the real clock, the test cannot tell a hang from a longer wait; pass \
                 --idle 10m to wait long enough, or --skip stuck"
            }
            Doubt::OutsideServer(_) => {
                "it may hang, or wait for a lease in a server that keeps the real time; raise \
                 --idle, or pass --skip stuck"
            }
            Doubt::NoSkipping(_) => {
                "the clock could not skip the rest of the wait, as when a thread spins; pass \
                 --idle 10m to wait in real time"
            }
            Doubt::Unfinished(_) => "if it continues later, raise --idle, or pass --skip stuck",
        };
        let waited = describe_duration(waited);
        write!(f, "the application left work unfinished for {waited}; {reason}")
    }
}

/// Rounds a duration down to seconds, or from three minutes on to minutes.
pub fn describe_duration(duration: Duration) -> String {
    match duration.as_secs() {
        seconds @ ..180 => format!("{seconds} s"),
        seconds => format!("{} minutes", seconds / 60),
    }
}
