//! A coordinator's timers. With many members there are many, so setting, moving and taking one
//! takes logarithmic time.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;

use crate::ids::Offset;
use crate::time::Instant;

/// What a timer is for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// Look for expired offsets and empty groups.
    Expire,
    /// The records under a waiting answer should be committed by now.
    Write(Offset, u64),
    /// The members of a classic group should have joined by now.
    Join(Arc<str>),
    /// The members of a classic group should have sent SyncGroup by now.
    Sync(Arc<str>),
    /// A member's session has run out.
    Session(Arc<str>, Arc<str>),
    /// A member of a KIP-848 group should have given up its revoked partitions by now; if it speaks
    /// the classic protocol, it should have sent JoinGroup and SyncGroup.
    Revoke(Arc<str>, Arc<str>),
    /// Look up again which topics the patterns of a KIP-848 group match.
    Patterns(Arc<str>),
    /// From then on a KIP-848 group may have a new target assignment.
    Assigned(Arc<str>),
}

#[derive(Clone, Debug, Default)]
pub(super) struct Deadlines {
    ordered: Arc<BTreeSet<(Instant, Timer)>>,
    pub by_timer: Arc<BTreeMap<Timer, Instant>>,
}

impl Deadlines {
    /// Sets a timer. It replaces the deadline that the timer had.
    pub fn set(&mut self, timer: Timer, at: Instant) {
        let ordered = Arc::make_mut(&mut self.ordered);
        if let Some(old) = Arc::make_mut(&mut self.by_timer).insert(timer.clone(), at) {
            ordered.remove(&(old, timer.clone()));
        }
        ordered.insert((at, timer));
    }

    pub fn cancel(&mut self, timer: &Timer) {
        if !self.by_timer.contains_key(timer) {
            return;
        }
        if let Some(at) = Arc::make_mut(&mut self.by_timer).remove(timer) {
            Arc::make_mut(&mut self.ordered).remove(&(at, timer.clone()));
        }
    }

    #[must_use]
    pub fn is_set(&self, timer: &Timer) -> bool {
        self.by_timer.contains_key(timer)
    }

    /// Whether the timer is set and not due yet.
    #[must_use]
    pub fn is_ahead(&self, timer: &Timer, now: Instant) -> bool {
        self.by_timer.get(timer).is_some_and(|at| *at > now)
    }

    #[must_use]
    pub fn next(&self) -> Option<Instant> {
        self.ordered.first().map(|(at, _)| *at)
    }

    /// Takes the earliest timer that is due.
    pub fn pop_due(&mut self, now: Instant) -> Option<Timer> {
        if self.next()? > now {
            return None;
        }
        let (_, timer) = Arc::make_mut(&mut self.ordered).pop_first()?;
        Arc::make_mut(&mut self.by_timer).remove(&timer);
        Some(timer)
    }

    pub fn check(&self) {
        assert_eq!(self.ordered.len(), self.by_timer.len(), "a timer has one deadline");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timer_has_one_deadline_and_the_earliest_goes_first() {
        let at = Instant::from_nanos;
        let session = |member: &str| Timer::Session("g".into(), member.into());
        let mut deadlines = Deadlines::default();
        deadlines.set(session("a"), at(5));
        deadlines.set(session("b"), at(3));
        deadlines.set(session("b"), at(7));
        deadlines.set(Timer::Expire, at(6));
        deadlines.cancel(&Timer::Expire);
        deadlines.check();
        assert_eq!(deadlines.next(), Some(at(5)));
        assert_eq!(deadlines.pop_due(at(4)), None);
        assert_eq!(deadlines.pop_due(at(9)), Some(session("a")));
        assert_eq!(deadlines.pop_due(at(9)), Some(session("b")));
        assert_eq!(deadlines.pop_due(at(9)), None);
        deadlines.check();
    }
}
