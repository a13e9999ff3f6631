//! The errors of admin commands, and explanations and suggested fixes for Kafka error codes.

use seedlog::error::ErrorCode;

use super::table::printable;

/// Why an admin command failed.
#[derive(Debug, thiserror::Error)]
pub enum AdminError {
    #[error("{}", explain_error(.subject, *.code, None))]
    Kafka { subject: String, code: ErrorCode },
    /// The command failed for some of its topics, groups or transactions.
    #[error("{}", .lines.join("\nseedlog: "))]
    Several { lines: Vec<String> },
    #[error(
        "no response from {bootstrap} within {seconds} s; check --bootstrap and that the brokers \
         are running, or raise --timeout{caveat}"
    )]
    Timeout { bootstrap: String, seconds: u64, caveat: &'static str },
    #[error("{text:?}: expected a topic such as orders, or orders:0,2")]
    InvalidSelection { text: String },
    #[error("{source}: expected a time such as 2026-12-24T18:30:00, in UTC")]
    InvalidTime { source: humantime::TimestampError },
    #[error(
        "group {group} is active ({state}, members: {members}), so its offsets cannot be reset; \
         stop its members first"
    )]
    GroupActive { group: String, state: String, members: usize },
    #[error("topic {topic} has no partition {index} (partition count: {count}, numbered from 0)")]
    UnknownPartition { topic: String, index: i32, count: usize },
    #[error("{partition} has no leader or was deleted; exclude it, or retry later")]
    NoLeader { partition: String },
    #[error("{partition}: the group has no committed offset to shift; use --to-offset instead")]
    NoCommittedOffset { partition: String },
    #[error(
        "topic {topic}: the partition does not exist or has no leader; check with `seedlog topic \
         describe`"
    )]
    PartitionUnavailable { topic: String },
    #[error(
        "{partition}: no open transaction begins at offset {start}; run `seedlog txn list \
         --topic {topic}` to see the open ones"
    )]
    NoOpenTransaction { partition: String, start: seedlog::ids::Offset, topic: String },
}

/// Formats an error about `subject` on one line. `message` is the broker's error message.
pub fn explain_error(subject: &str, error: ErrorCode, message: Option<&str>) -> String {
    let explained = ERROR_HINTS.iter().find(|(code, ..)| *code == error);
    let mut line = format!("{subject}: {error}");
    if let Some((_, meaning, fix)) = explained {
        line += &format!(": {meaning}; {fix}");
    }
    if let Some(message) = message.filter(|message| !message.is_empty()) {
        line += &format!(" (broker message: {})", printable(message));
    }
    line
}

/// The errors that users are likely to see, each with its meaning and a fix.
const ERROR_HINTS: [(ErrorCode, &str, &str); 30] = [
    (
        ErrorCode::UnknownTopicOrPartition,
        "the topic or partition does not exist",
        "run `seedlog topic list` to see the topics",
    ),
    (
        ErrorCode::InvalidTopicException,
        "the topic name is invalid or reserved",
        "use up to 249 letters, digits, '.', '_' and '-'",
    ),
    (
        ErrorCode::TopicAlreadyExists,
        "the topic already exists",
        "use `seedlog topic alter` to change it",
    ),
    (ErrorCode::InvalidPartitions, "the partition count is invalid", "it can only be increased"),
    (
        ErrorCode::InvalidReplicationFactor,
        "the replication factor exceeds the number of available brokers",
        "lower it, or start more brokers",
    ),
    (
        ErrorCode::InvalidConfig,
        "the topic setting is unknown or its value is invalid",
        "use Kafka's topic settings, such as retention.ms",
    ),
    (
        ErrorCode::MessageTooLarge,
        "the record exceeds the size limit of the topic or the producer",
        "split it into smaller records",
    ),
    (
        ErrorCode::NotEnoughReplicas,
        "there are fewer in-sync replicas than min.insync.replicas",
        "start the brokers that are down",
    ),
    (
        ErrorCode::NotEnoughReplicasAfterAppend,
        "there are fewer in-sync replicas than min.insync.replicas",
        "start the brokers that are down",
    ),
    (
        ErrorCode::RequestTimedOut,
        "no broker responded in time",
        "check that the brokers are running and reachable",
    ),
    (
        ErrorCode::PolicyViolation,
        "a cluster policy forbids the request",
        "contact the cluster administrator",
    ),
    (
        ErrorCode::TopicDeletionDisabled,
        "topic deletion is disabled",
        "set delete.topic.enable=true on the brokers",
    ),
    (
        ErrorCode::ReassignmentInProgress,
        "a partition reassignment is in progress",
        "retry when it has finished",
    ),
    (
        ErrorCode::TopicAuthorizationFailed,
        "the client is not authorized for this operation on the topic",
        "contact the cluster administrator",
    ),
    (
        ErrorCode::GroupAuthorizationFailed,
        "the client is not authorized for this operation on the group",
        "contact the cluster administrator",
    ),
    (
        ErrorCode::ClusterAuthorizationFailed,
        "the client is not authorized for this operation on the cluster",
        "contact the cluster administrator",
    ),
    (ErrorCode::ThrottlingQuotaExceeded, "the quota for topic changes was exceeded", "retry later"),
    (
        ErrorCode::InvalidGroupId,
        "the group ID is invalid",
        "run `seedlog group list` to see the groups",
    ),
    (
        ErrorCode::GroupIdNotFound,
        "the group does not exist",
        "run `seedlog group list` to see the groups",
    ),
    (
        ErrorCode::NonEmptyGroup,
        "the group has members",
        "stop them first (`seedlog group describe` lists them)",
    ),
    (
        ErrorCode::UnknownMemberId,
        "members have joined the group",
        "stop them first (`seedlog group describe` lists them)",
    ),
    (
        ErrorCode::RebalanceInProgress,
        "members are joining the group",
        "stop them first (`seedlog group describe` lists them)",
    ),
    (
        ErrorCode::OffsetMetadataTooLarge,
        "the offset metadata is too large",
        "raise offset.metadata.max.bytes on the brokers",
    ),
    (
        ErrorCode::CoordinatorNotAvailable,
        "the coordinator is not available",
        "retry when all brokers are running",
    ),
    (
        ErrorCode::TransactionalIdNotFound,
        "the transactional ID does not exist",
        "run `seedlog txn list` to see the IDs",
    ),
    (
        ErrorCode::TransactionalIdAuthorizationFailed,
        "the client is not authorized for the transactional ID",
        "contact the cluster administrator",
    ),
    (
        ErrorCode::InvalidProducerEpoch,
        "the producer epoch has changed",
        "check the transaction again with `seedlog txn list --topic`",
    ),
    (
        ErrorCode::TransactionCoordinatorFenced,
        "a newer coordinator has written a marker to the partition",
        "check the transaction again with `seedlog txn list --topic`",
    ),
    (
        ErrorCode::UnsupportedVersion,
        "the brokers do not support this request",
        "Kafka 3.0 or later is required",
    ),
    (
        ErrorCode::UnknownServerError,
        "the broker reported an unexpected error",
        "check the broker's log",
    ),
];
