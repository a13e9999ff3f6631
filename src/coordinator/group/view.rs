//! A read-only view of a coordinator's state, for checkers. Checkers can read and clone the state
//! but cannot call its methods, so they must compute the expected results independently.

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

/// The state of a group coordinator. Its groups and timers are copy-on-write, so clones share them
/// until they change.
#[derive(Clone, Copy, Debug)]
pub struct CoordinatorView<'a> {
    pub groups: &'a Arc<BTreeMap<Arc<str>, Arc<Group>>>,
    pub timers: &'a Arc<BTreeMap<Timer, Instant>>,
    /// Keyed by the required high watermark and a sequence number.
    pub waiting: &'a BTreeMap<(Offset, u64), Waiting>,
    /// The offset after the last record.
    pub end: Offset,
}

impl GroupCoordinator {
    #[must_use]
    pub fn inside(&self) -> CoordinatorView<'_> {
        CoordinatorView {
            groups: &self.groups.by_name,
            timers: &self.deadlines.by_timer,
            waiting: &self.log.waiting.entries,
            end: self.log.end(),
        }
    }
}
