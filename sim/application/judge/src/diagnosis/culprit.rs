//! Decides whether a cause lies in the application, its settings or its client library.

use super::Cause;
use super::Software::{self, *};

/// What has to change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Culprit {
    /// Its own code, or the framework that calls the client.
    Application,
    Settings,
    ClientLibrary,
    /// The traffic cannot show whether the client reported a failure.
    ApplicationOrClient,
}

impl Culprit {
    pub const fn key(self) -> &'static str {
        match self {
            Culprit::Application => "application",
            Culprit::Settings => "settings",
            Culprit::ClientLibrary => "client-library",
            Culprit::ApplicationOrClient => "application-or-client-library",
        }
    }
}

impl Cause {
    pub const fn culprit(self, software: Software) -> Option<Culprit> {
        use Cause::*;
        Some(match (self, software) {
            (Unknown | EndlessRebalance, _) => return None,
            (SequenceReused | BatchNotRetried, _)
            | (UnfencedCommit, KafkaJs | Aiokafka | Faust) => Culprit::ClientLibrary,
            (
                CommitAfterFailedSend
                | UnfencedCommit
                | Skipped
                | DroppedInFailover
                | Hang
                | OffsetFetchNotRetried
                | FetchedAndDropped
                | DroppedInRebalance
                | OffsetRewound
                | CommitNotUsed
                | StopAtGap
                | UnreadableBatch
                | Partitioner
                | NewPartition
                | DroppedWithBadRecord,
                _,
            ) => Culprit::ApplicationOrClient,
            (Acks | RetryWithoutIdempotence | OffsetsExpired | ReadUncommitted, _)
            | (UnstableGroupId, _)
            | (Reprocessing | Zombie | StateUpdatedTwice, Streams | Quix)
            | (RetriesExhausted, Spring) => Culprit::Settings,
            _ => Culprit::Application,
        })
    }
}
