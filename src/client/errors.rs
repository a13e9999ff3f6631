//! Classifies error codes for clients: retry, refresh the metadata, or fail.

use crate::error::ErrorCode;
use crate::message::produce::Acks;

/// Returns whether the same request may succeed later (Kafka's `RetriableException`).
#[must_use]
pub(crate) const fn is_retriable(error: ErrorCode) -> bool {
    is_stale_metadata(error)
        || matches!(
            error,
            ErrorCode::CorruptMessage
                | ErrorCode::RequestTimedOut
                | ErrorCode::BrokerNotAvailable
                | ErrorCode::CoordinatorLoadInProgress
                | ErrorCode::CoordinatorNotAvailable
                | ErrorCode::NotCoordinator
                | ErrorCode::NotEnoughReplicas
                | ErrorCode::NotEnoughReplicasAfterAppend
                | ErrorCode::NotController
                | ErrorCode::ConcurrentTransactions
                | ErrorCode::FetchSessionIdNotFound
                | ErrorCode::InvalidFetchSessionEpoch
                | ErrorCode::UnknownLeaderEpoch
                | ErrorCode::StaleBrokerEpoch
                | ErrorCode::OffsetNotAvailable
                | ErrorCode::PreferredLeaderNotAvailable
                | ErrorCode::EligibleLeadersNotAvailable
                | ErrorCode::UnstableOffsetCommit
                | ErrorCode::ThrottlingQuotaExceeded
        )
}

/// Returns whether the error means that the client's metadata is stale (Kafka's
/// `InvalidMetadataException`).
#[must_use]
pub(crate) const fn is_stale_metadata(error: ErrorCode) -> bool {
    matches!(
        error,
        ErrorCode::UnknownTopicOrPartition
            | ErrorCode::LeaderNotAvailable
            | ErrorCode::NotLeaderOrFollower
            | ErrorCode::ReplicaNotAvailable
            | ErrorCode::NetworkException
            | ErrorCode::KafkaStorageError
            | ErrorCode::FencedLeaderEpoch
            | ErrorCode::UnknownTopicId
            | ErrorCode::InconsistentTopicId
    )
}

/// Returns whether this error in a Produce response guarantees that the batch was not appended.
///
/// With `acks=all`, a broker appends first and then waits for the replicas. If it loses the
/// leadership or the topic is deleted while it waits, it returns codes that also occur before an
/// append. Those codes are ambiguous.
#[must_use]
pub(crate) const fn refuses(error: ErrorCode, acks: Acks) -> bool {
    let before_append = matches!(
        error,
        ErrorCode::CorruptMessage
            | ErrorCode::InvalidFetchSize
            | ErrorCode::LeaderNotAvailable
            | ErrorCode::MessageTooLarge
            | ErrorCode::InvalidTopicException
            | ErrorCode::RecordListTooLarge
            | ErrorCode::NotEnoughReplicas
            | ErrorCode::InvalidRequiredAcks
            | ErrorCode::InvalidTimestamp
            | ErrorCode::UnsupportedVersion
            | ErrorCode::InvalidRequest
            | ErrorCode::UnsupportedForMessageFormat
            | ErrorCode::PolicyViolation
            | ErrorCode::OutOfOrderSequenceNumber
            | ErrorCode::InvalidProducerEpoch
            | ErrorCode::InvalidTxnState
            | ErrorCode::InvalidProducerIdMapping
            | ErrorCode::ConcurrentTransactions
            | ErrorCode::TransactionalIdAuthorizationFailed
            | ErrorCode::TopicAuthorizationFailed
            | ErrorCode::ClusterAuthorizationFailed
            | ErrorCode::UnknownProducerId
            | ErrorCode::UnsupportedCompressionType
            | ErrorCode::InvalidRecord
            | ErrorCode::ProducerFenced
            | ErrorCode::OperationNotAttempted
            | ErrorCode::TransactionAbortable
    );
    let is_misrouted = matches!(
        error,
        ErrorCode::UnknownTopicOrPartition
            | ErrorCode::NotLeaderOrFollower
            | ErrorCode::UnknownTopicId
            | ErrorCode::InconsistentTopicId
            | ErrorCode::FencedLeaderEpoch
    );
    before_append || (is_misrouted && !matches!(acks, Acks::All))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_leadership_is_ambiguous_only_with_acks_all() {
        assert!(refuses(ErrorCode::NotLeaderOrFollower, Acks::Leader));
        assert!(!refuses(ErrorCode::NotLeaderOrFollower, Acks::All));
        assert!(refuses(ErrorCode::NotEnoughReplicas, Acks::All));
        assert!(!refuses(ErrorCode::NotEnoughReplicasAfterAppend, Acks::All));
        assert!(!refuses(ErrorCode::RequestTimedOut, Acks::Leader));
        assert!(!refuses(ErrorCode::UnknownServerError, Acks::Leader));
    }

    #[test]
    fn stale_metadata_errors_are_retriable() {
        assert!(is_retriable(ErrorCode::NotLeaderOrFollower));
        assert!(is_retriable(ErrorCode::NotEnoughReplicas));
        assert!(!is_retriable(ErrorCode::MessageTooLarge));
        assert!(!is_stale_metadata(ErrorCode::NotEnoughReplicas));
    }
}
