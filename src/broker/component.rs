//! The interface that the components of the broker share.

use crate::ids::ConnId;
use crate::raft::Raft;
use crate::time::Instant;

/// A part of the broker that has its own state.
pub(super) trait Component {
    /// Returns when the component next needs to be woken by a timer.
    fn deadline(&self) -> Option<Instant>;

    /// Drops the delayed requests of a closed client connection.
    fn hang_up(&mut self, _conn: ConnId) {}

    /// Checks internal invariants.
    ///
    /// # Panics
    /// Panics if an invariant is violated, which indicates a bug in the broker.
    fn check(&self) {}
}

impl Component for Raft {
    fn deadline(&self) -> Option<Instant> {
        Raft::deadline(self)
    }

    fn check(&self) {
        Raft::check(self);
    }
}
