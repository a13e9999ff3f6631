//! An error of Kafka's: its name, what it means here, and what helps.

use seedlog::error::ErrorCode;

use super::table::printable;

/// One line about what was refused. `message` is the broker's own explanation.
pub fn refusal(what: &str, error: ErrorCode, message: Option<&str>) -> String {
    let explained = EXPLAINED.iter().find(|(known, ..)| *known == error);
    let mut line = format!("{what}: {error}");
    if let Some((_, meaning, cure)) = explained {
        line += &format!(": {meaning}; {cure}");
    }
    if let Some(message) = message.filter(|message| !message.is_empty()) {
        line += &format!(" (the broker says: {})", printable(message));
    }
    line
}

/// Errors that a user can meet, with their meaning and their cure.
const EXPLAINED: [(ErrorCode, &str, &str); 30] = [
    (
        ErrorCode::UnknownTopicOrPartition,
        "there is no such topic or partition",
        "`seedlog topic list` shows the topics",
    ),
    (
        ErrorCode::InvalidTopicException,
        "that is no name of a topic, or an internal one",
        "a name has up to 249 letters, digits, '.', '_' and '-'",
    ),
    (
        ErrorCode::TopicAlreadyExists,
        "there is a topic of that name",
        "`seedlog topic alter` changes it",
    ),
    (
        ErrorCode::InvalidPartitions,
        "a topic cannot have that many partitions",
        "their number can only grow",
    ),
    (
        ErrorCode::InvalidReplicationFactor,
        "there are not as many brokers that run",
        "ask for fewer replicas, or start more brokers",
    ),
    (
        ErrorCode::InvalidConfig,
        "there is no such setting of topics, or not with that value",
        "settings have Kafka's names, such as retention.ms",
    ),
    (
        ErrorCode::MessageTooLarge,
        "it is larger than the topic or its producer allows",
        "send it in parts",
    ),
    (
        ErrorCode::NotEnoughReplicas,
        "fewer replicas are in sync than min.insync.replicas asks for",
        "start the brokers that are missing",
    ),
    (
        ErrorCode::NotEnoughReplicasAfterAppend,
        "fewer replicas are in sync than min.insync.replicas asks for",
        "start the brokers that are missing",
    ),
    (
        ErrorCode::RequestTimedOut,
        "no broker has answered in time",
        "look whether the brokers are there and run",
    ),
    (ErrorCode::PolicyViolation, "a policy of the cluster forbids it", "ask who runs the cluster"),
    (
        ErrorCode::TopicDeletionDisabled,
        "the cluster keeps all topics",
        "set delete.topic.enable=true at its brokers",
    ),
    (
        ErrorCode::ReassignmentInProgress,
        "the topic's partitions are being moved",
        "try again when that is over",
    ),
    (
        ErrorCode::TopicAuthorizationFailed,
        "this client may not do that with the topic",
        "ask who runs the cluster",
    ),
    (
        ErrorCode::GroupAuthorizationFailed,
        "this client may not do that with the group",
        "ask who runs the cluster",
    ),
    (
        ErrorCode::ClusterAuthorizationFailed,
        "this client may not do that with the cluster",
        "ask who runs the cluster",
    ),
    (
        ErrorCode::ThrottlingQuotaExceeded,
        "too many changes of topics came in a short time",
        "try again later",
    ),
    (
        ErrorCode::InvalidGroupId,
        "that is no name of a group",
        "`seedlog group list` shows the groups",
    ),
    (ErrorCode::GroupIdNotFound, "there is no such group", "`seedlog group list` shows the groups"),
    (
        ErrorCode::NonEmptyGroup,
        "the group has members",
        "stop them first: `seedlog group describe` shows them",
    ),
    (
        ErrorCode::UnknownMemberId,
        "the group has members by now",
        "stop them first: `seedlog group describe` shows them",
    ),
    (
        ErrorCode::RebalanceInProgress,
        "members are joining the group",
        "stop them first: `seedlog group describe` shows them",
    ),
    (
        ErrorCode::OffsetMetadataTooLarge,
        "what is noted with the offset is too long",
        "raise offset.metadata.max.bytes at the brokers",
    ),
    (
        ErrorCode::CoordinatorNotAvailable,
        "no broker coordinates it at present",
        "try again when all brokers run",
    ),
    (
        ErrorCode::TransactionalIdNotFound,
        "there is no such transactional id",
        "`seedlog txn list` shows what there is",
    ),
    (
        ErrorCode::TransactionalIdAuthorizationFailed,
        "this client may not see the transactional id",
        "ask who runs the cluster",
    ),
    (
        ErrorCode::InvalidProducerEpoch,
        "the producer has gone on meanwhile",
        "look at the transaction again: `seedlog txn list --topic`",
    ),
    (
        ErrorCode::TransactionCoordinatorFenced,
        "a newer coordinator has ended a transaction there",
        "look at the transaction again: `seedlog txn list --topic`",
    ),
    (
        ErrorCode::UnsupportedVersion,
        "the brokers are too old for that",
        "they must be of Kafka 3.0 or newer",
    ),
    (ErrorCode::UnknownServerError, "the broker names no reason that is known here", "its log may"),
];
