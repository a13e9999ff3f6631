//! The retriable errors that Kafka 4.3 returns for each request.
//!
//! Each can follow from a state that has passed when the client retries: a leader or a coordinator
//! has moved and come back, a replica was slow, or a transaction was still being completed. Errors
//! that need a lasting state, such as UNKNOWN_MEMBER_ID, come only from faults that create it.

use seedlog::error::ErrorCode::{self, *};
use seedlog::message::Api;

use super::When;

/// The errors with which a leader reports that it could not replicate a write. They need acks=all.
pub const REPLICATION_ERRORS: [ErrorCode; 3] =
    [NotEnoughReplicas, NotEnoughReplicasAfterAppend, RequestTimedOut];

/// Returns the errors for a request before or after it takes effect.
#[expect(clippy::wildcard_enum_match_arm, reason = "no fault fires at the other requests")]
pub const fn retriable_errors(api: Api, when: When) -> &'static [ErrorCode] {
    if !matches!(when, When::Before) {
        return match api {
            Api::Produce => &[RequestTimedOut, NotEnoughReplicasAfterAppend, NotLeaderOrFollower],
            Api::OffsetCommit | Api::TxnOffsetCommit | Api::EndTxn => {
                &[NotCoordinator, CoordinatorNotAvailable]
            }
            _ => &[],
        };
    }
    match api {
        Api::Produce => &[NotEnoughReplicas, NotLeaderOrFollower, KafkaStorageError],
        Api::Fetch | Api::ListOffsets | Api::OffsetForLeaderEpoch => &[NotLeaderOrFollower],
        Api::Metadata => &[LeaderNotAvailable],
        Api::FindCoordinator => &[CoordinatorNotAvailable],
        // A coordinator that still loads its groups responds to these without that error.
        Api::Heartbeat | Api::SyncGroup => &[CoordinatorNotAvailable, NotCoordinator],
        Api::JoinGroup
        | Api::ConsumerGroupHeartbeat
        | Api::OffsetCommit
        | Api::OffsetFetch
        | Api::TxnOffsetCommit
        | Api::InitProducerId
        | Api::EndTxn => &[CoordinatorNotAvailable, NotCoordinator, CoordinatorLoadInProgress],
        Api::AddPartitionsToTxn | Api::AddOffsetsToTxn => &[
            CoordinatorNotAvailable,
            NotCoordinator,
            CoordinatorLoadInProgress,
            ConcurrentTransactions,
        ],
        _ => &[],
    }
}
