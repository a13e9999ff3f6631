//! The APIs that rules can match, with the filters and error codes of each. The codes are those
//! that Kafka 4.3 documents or returns for the API.

use seedlog::config::suggestion;
use seedlog::error::ErrorCode::{self, *};
use seedlog::message::Api;

use super::error::ParseError;

/// What the requests of an API name, and how they can fail.
pub struct ApiRow {
    pub api: Api,
    /// The filters that apply, besides `client`.
    pub keys: &'static [&'static str],
    /// The errors of a request that had no effect.
    rejected: &'static [&'static [ErrorCode]],
    /// The errors of a request that may have taken effect.
    ambiguous: &'static [ErrorCode],
}

const PARTITION: &[&str] = &["topic", "partition"];
const GROUP: &[&str] = &["group"];
const COMMIT: &[&str] = &["group", "topic", "partition"];
const TRANSACTION: &[&str] = &["transactional-id"];

const LEADER_ERRORS: &[ErrorCode] =
    &[NotLeaderOrFollower, UnknownTopicOrPartition, KafkaStorageError, TopicAuthorizationFailed];
const READ_ERRORS: &[ErrorCode] = &[ReplicaNotAvailable, FencedLeaderEpoch, UnknownLeaderEpoch];
const COORD_ERRORS: &[ErrorCode] =
    &[NotCoordinator, CoordinatorNotAvailable, CoordinatorLoadInProgress];
const MEMBER_ERRORS: &[ErrorCode] = &[UnknownMemberId, FencedInstanceId, GroupAuthorizationFailed];
const GENERATION_ERRORS: &[ErrorCode] = &[RebalanceInProgress, IllegalGeneration];
const COMMIT_ERRORS: &[ErrorCode] = &[
    UnknownTopicOrPartition,
    TopicAuthorizationFailed,
    OffsetMetadataTooLarge,
    InvalidCommitOffsetSize,
    GroupIdNotFound,
];
const TXN_ERRORS: &[ErrorCode] = &[
    InvalidProducerEpoch,
    InvalidTxnState,
    InvalidProducerIdMapping,
    ConcurrentTransactions,
    TransactionAbortable,
    TransactionalIdAuthorizationFailed,
];
const BATCH_ERRORS: &[ErrorCode] = &[
    CorruptMessage,
    MessageTooLarge,
    RecordListTooLarge,
    InvalidRecord,
    InvalidTimestamp,
    InvalidTopicException,
    UnsupportedCompressionType,
    UnsupportedForMessageFormat,
    NotEnoughReplicas,
    OutOfOrderSequenceNumber,
    UnknownProducerId,
    UnknownTopicId,
    ClusterAuthorizationFailed,
    RequestTimedOut,
];
/// A coordinator lost its partition or timed out while it waited for its write.
const AMBIGUOUS_WRITE: &[ErrorCode] = &[NotCoordinator, CoordinatorNotAvailable];

const fn row(
    api: Api,
    keys: &'static [&'static str],
    rejected: &'static [&'static [ErrorCode]],
    ambiguous: &'static [ErrorCode],
) -> ApiRow {
    ApiRow { api, keys, rejected, ambiguous }
}

#[rustfmt::skip]
const ROWS: &[ApiRow] = &[
    row(
        Api::Produce,
        &["topic", "partition", "transactional-id", "key", "value", "contains"],
        &[LEADER_ERRORS, BATCH_ERRORS, TXN_ERRORS],
        &[RequestTimedOut, NotEnoughReplicasAfterAppend, NotLeaderOrFollower],
    ),
    row(
        Api::Fetch,
        &["topic", "partition", "key", "value", "contains"],
        &[LEADER_ERRORS, READ_ERRORS, &[OffsetOutOfRange, CorruptMessage, UnknownTopicId]],
        &[],
    ),
    row(Api::ListOffsets, PARTITION, &[LEADER_ERRORS, READ_ERRORS, &[OffsetNotAvailable]], &[]),
    row(Api::OffsetForLeaderEpoch, PARTITION, &[LEADER_ERRORS, READ_ERRORS], &[]),
    row(
        Api::Metadata,
        &["topic"],
        &[&[
            UnknownTopicOrPartition, LeaderNotAvailable, InvalidTopicException,
            TopicAuthorizationFailed,
        ]],
        &[],
    ),
    row(
        Api::FindCoordinator,
        &["group", "transactional-id"],
        &[&[CoordinatorNotAvailable, GroupAuthorizationFailed, TransactionalIdAuthorizationFailed]],
        &[],
    ),
    row(
        Api::JoinGroup,
        GROUP,
        &[COORD_ERRORS, MEMBER_ERRORS, &[
            RebalanceInProgress, InconsistentGroupProtocol, InvalidSessionTimeout, InvalidGroupId,
            GroupMaxSizeReached,
        ]],
        AMBIGUOUS_WRITE,
    ),
    row(Api::SyncGroup, GROUP, &[COORD_ERRORS, MEMBER_ERRORS, GENERATION_ERRORS], AMBIGUOUS_WRITE),
    row(Api::Heartbeat, GROUP, &[COORD_ERRORS, MEMBER_ERRORS, GENERATION_ERRORS], &[]),
    row(Api::LeaveGroup, GROUP, &[COORD_ERRORS, MEMBER_ERRORS], AMBIGUOUS_WRITE),
    row(
        Api::ConsumerGroupHeartbeat,
        GROUP,
        &[COORD_ERRORS, MEMBER_ERRORS, &[
            FencedMemberEpoch, UnsupportedAssignor, UnreleasedInstanceId, GroupMaxSizeReached,
            InvalidRegularExpression, TopicAuthorizationFailed, InvalidRequest,
        ]],
        AMBIGUOUS_WRITE,
    ),
    row(
        Api::OffsetCommit,
        COMMIT,
        &[COORD_ERRORS, MEMBER_ERRORS, GENERATION_ERRORS, COMMIT_ERRORS, &[StaleMemberEpoch]],
        &[NotCoordinator, CoordinatorNotAvailable, RequestTimedOut],
    ),
    row(
        Api::OffsetFetch,
        COMMIT,
        &[COORD_ERRORS, &[GroupAuthorizationFailed, UnknownMemberId, StaleMemberEpoch]],
        &[],
    ),
    row(
        Api::InitProducerId,
        TRANSACTION,
        &[COORD_ERRORS, &[
            ConcurrentTransactions, ProducerFenced, InvalidProducerEpoch,
            InvalidTransactionTimeout, TransactionalIdAuthorizationFailed,
            ClusterAuthorizationFailed,
        ]],
        AMBIGUOUS_WRITE,
    ),
    row(
        Api::AddPartitionsToTxn,
        &["transactional-id", "topic", "partition"],
        &[COORD_ERRORS, TXN_ERRORS, &[
            ProducerFenced, UnknownTopicOrPartition, TopicAuthorizationFailed,
        ]],
        AMBIGUOUS_WRITE,
    ),
    row(
        Api::AddOffsetsToTxn,
        &["transactional-id", "group"],
        &[COORD_ERRORS, TXN_ERRORS, &[ProducerFenced, GroupAuthorizationFailed]],
        AMBIGUOUS_WRITE,
    ),
    row(
        Api::TxnOffsetCommit,
        &["transactional-id", "group", "topic", "partition"],
        &[COORD_ERRORS, MEMBER_ERRORS, COMMIT_ERRORS, TXN_ERRORS, &[IllegalGeneration]],
        &[NotCoordinator, CoordinatorNotAvailable, RequestTimedOut],
    ),
    row(
        Api::EndTxn,
        TRANSACTION,
        &[COORD_ERRORS, TXN_ERRORS, &[ProducerFenced]],
        AMBIGUOUS_WRITE,
    ),
    row(
        Api::CreateTopics,
        &["topic"],
        &[&[
            TopicAlreadyExists, InvalidPartitions, InvalidReplicationFactor, InvalidConfig,
            PolicyViolation, NotController, TopicAuthorizationFailed, ThrottlingQuotaExceeded,
        ]],
        &[RequestTimedOut],
    ),
    row(
        Api::DeleteTopics,
        &["topic"],
        &[&[
            UnknownTopicOrPartition, TopicDeletionDisabled, NotController,
            TopicAuthorizationFailed, ThrottlingQuotaExceeded,
        ]],
        &[RequestTimedOut],
    ),
];

/// Returns the row of an API.
pub fn of(api: Api) -> &'static ApiRow {
    ROWS.iter().find(|row| row.api == api).expect("rules name only the APIs that have a row")
}

/// Returns the API with this name, in any letter case.
pub fn named(word: &str) -> Result<Api, ParseError> {
    let found = ROWS.iter().find(|row| row.api.name().eq_ignore_ascii_case(word));
    found.map(|row| row.api).ok_or_else(|| {
        let known: Vec<&str> = ROWS.iter().map(|row| row.api.name()).chain(["any"]).collect();
        ParseError::UnknownApi { word: word.to_string(), hint: suggestion(word, &known) }
    })
}

/// Returns an error with which Kafka rejects some request, by its name or number.
pub fn error_named(word: &str) -> Result<ErrorCode, ParseError> {
    let found = ROWS.iter().find_map(|row| row.error(word, false).ok());
    let unknown = || ParseError::UnknownErrorCode { word: word.to_string() };
    found.map(|(error, _)| error).ok_or_else(unknown)
}

/// Returns whether Kafka gives an error for a request that had no effect.
pub fn can_reject(api: Api, error: ErrorCode) -> bool {
    let mut rows = ROWS.iter().filter(|row| row.api == api);
    rows.any(|row| row.error(error.name(), false) == Ok((error, false)))
}

impl ApiRow {
    /// Returns an error by its name or number, and whether it replaces the response to a request
    /// that took effect. `is_response` is whether the rule asks for that.
    pub fn error(&self, word: &str, is_response: bool) -> Result<(ErrorCode, bool), ParseError> {
        // An API without ambiguous errors changes nothing, so any error can replace its response.
        let is_after = is_response && !self.ambiguous.is_empty();
        let mut errors: Vec<(ErrorCode, bool)> = Vec::new();
        if !is_after {
            errors
                .extend(self.rejected.iter().copied().flatten().map(|error| (*error, is_response)));
        }
        errors.push((UnknownServerError, is_response));
        errors.extend(self.ambiguous.iter().map(|error| (*error, true)));
        let is_named = |error: ErrorCode| {
            error.name().eq_ignore_ascii_case(word) || error.code().to_string() == word
        };
        errors.iter().copied().find(|(error, _)| is_named(*error)).ok_or_else(|| {
            let mut known: Vec<&str> = errors.iter().map(|(error, _)| error.name()).collect();
            known.sort_unstable();
            known.dedup();
            let api = self.api.name();
            let known = known.join(", ");
            let when = if is_after { " after it took effect" } else { "" };
            ParseError::ImpossibleErrorCode { api, word: word.to_string(), when, known }
        })
    }
}
