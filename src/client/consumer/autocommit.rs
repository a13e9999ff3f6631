//! Implements `enable.auto.commit`: the consumer commits the offsets of polled records.

use crate::client::consumer::Consumer;
use crate::defect::Defect;
use crate::time::Instant;

/// A point at which the consumer may auto-commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CommitTrigger {
    /// The application calls poll, which means that it has processed all earlier records.
    Poll,
    /// Records are being returned to the application.
    Delivery,
    /// The background timer fires, independently of the application.
    Timer,
}

impl Consumer {
    fn commits_by_itself(&self) -> bool {
        self.setup.config.enable_auto_commit && self.group.is_some()
    }

    /// Commits if `auto.commit.interval.ms` has passed.
    pub(super) fn auto_commit(&mut self, now: Instant, trigger: CommitTrigger) {
        // Records count as processed when the application polls again. If they were committed
        // earlier, a crash in between would skip them (found by Jepsen).
        let right = if self.setup.config.auto_commit_in_background {
            CommitTrigger::Timer
        } else if self.setup.defects.has(Defect::AutocommitLatestPoll) {
            CommitTrigger::Delivery
        } else {
            CommitTrigger::Poll
        };
        let interval = self.setup.config.auto_commit_interval;
        let Some(group) = &mut self.group else { return };
        let busy = !group.commits.is_empty() || group.is_leaving();
        if trigger != right || group.auto_at > now || busy {
            return;
        }
        group.auto_at = now + interval;
        // If this commit fails, the next auto-commit replaces it.
        self.commit_for_itself(now, now + interval);
    }

    /// Returns the time of the next background commit, or `None` while a commit is pending.
    pub(super) fn auto_commit_deadline(&self) -> Option<Instant> {
        let by_timer = self.setup.config.auto_commit_in_background && self.commits_by_itself();
        let group = self.group.as_ref().filter(|_| by_timer && !self.slots.is_empty())?;
        (group.commits.is_empty() && !group.is_leaving()).then_some(group.auto_at)
    }

    /// Queues an auto-commit of the polled positions. Also called before a revocation and on close.
    pub(super) fn commit_for_itself(&mut self, now: Instant, until: Instant) {
        let positions = self.polled_positions();
        let last = self.group.as_ref().and_then(|group| group.commits.back());
        let new = last.is_none_or(|last| last.positions != positions);
        if self.commits_by_itself() && new && !positions.is_empty() {
            // A member cannot commit between generations. The next owner then resumes from the last
            // commit.
            let _refused = self.commit(now, None, positions, until);
        }
    }
}
