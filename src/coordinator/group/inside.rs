//! A coordinator's state, for checkers. They can read and copy it, but call nothing of it: what
//! should become of it they have to work out by themselves.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;

use super::GroupCoordinator;
pub use super::classic::{ClassicGroup, ClassicMember, FirstRound, State};
pub use super::consumer::{ConsumerGroup, ConsumerMember};
pub use super::deadlines::Timer;
pub use super::groups::{Group, Kind};
pub use super::offsets::{Commit, Offsets};
pub use super::record::{ClassicMetadata, CurrentValue, MemberState, MemberValue, PatternValue};
pub use super::waiting::Waiting;
use crate::ids::Offset;
use crate::time::Instant;

/// A copy of the coordinator shares its groups and its timers until they change.
#[derive(Clone, Copy, Debug)]
pub struct Inside<'a> {
    pub groups: &'a Arc<BTreeMap<Arc<str>, Arc<Group>>>,
    pub timers: &'a Arc<BTreeMap<Timer, Instant>>,
    /// By the offset below which all has to be committed, and by number.
    pub waiting: &'a BTreeMap<(Offset, u64), Waiting>,
    /// The offset after the last record.
    pub end: Offset,
}

impl GroupCoordinator {
    #[must_use]
    pub fn inside(&self) -> Inside<'_> {
        Inside {
            groups: &self.groups.by_name,
            timers: &self.deadlines.by_timer,
            waiting: &self.log.waiting.entries,
            end: self.log.end(),
        }
    }
}
