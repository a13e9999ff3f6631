//! Recognizes an early commit for which the traffic cannot show the culprit.

use super::{Cause, Detail, Evidence, Explanation};

impl Evidence<'_> {
    /// Marks a commit after SIGTERM of an input for which nothing was sent. The application may
    /// have left it unfinished, or a client that was closing may never have handed it over.
    pub(super) fn with_shutdown(&self, found: Explanation, input: usize) -> Explanation {
        let Some(signal) = self.terminated(&found.instance) else { return found };
        let Some(commit) = self.commit_at(input, None) else { return found };
        let is_early =
            matches!(found.cause, Cause::CommitBeforeAck | Cause::CommitBeforeProcessing)
                && found.detail.is_none();
        let is_at_shutdown = commit.by == found.instance
            && signal <= commit.at
            && self.is_orderly_during(signal..commit.at);
        let is_unsent = self.history.batches_of(input).all(|batch| batch.by != commit.by)
            && self.history.calls_of(input).all(|call| call.by != commit.by);
        if is_early && is_at_shutdown && is_unsent {
            found.with_detail(Detail::UnsentAtShutdown)
        } else {
            found
        }
    }
}
