//! The errors of commands that a session runs.

use seedlog::error::ErrorCode;

use crate::rule::ParseError;

/// Why a command, or a step of a named fault, failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum CommandError {
    #[error(transparent)]
    Parse(#[from] ParseError),
    /// The scenario language rejected the text. Its API reports the reason as text.
    #[error("{0}")]
    Script(String),
    #[error("expected \")\" after the client ID")]
    UnclosedClient,
    #[error("the cluster has had {max} rules; create a new cluster")]
    TooManyRules { max: usize },
    #[error("{name} does not hold requests that Kafka rejects with {code}")]
    CannotReject { name: String, code: ErrorCode },
    #[error("{reason} (`sim do --list` shows rules and named faults)")]
    UnknownVerb { reason: String },
    #[error("there is no such topic or partition")]
    NoSuchPartition,
    #[error(
        "no process can perform it now; check that its topic, group or transactional ID exists \
         and has a leader"
    )]
    NoProcess,
    #[error("the condition is longer than 4096 bytes")]
    ConditionTooLong,
    #[error("no client with the ID {id:?} has connected yet")]
    UnknownClient { id: String },
    #[error("there is no rule named {name:?}; name one with name={name}")]
    NoRules { name: String },
    #[error("there is no rule named {name:?}; {hint}")]
    UnknownRule { name: String, hint: String },
    #[error("the request names no group; add group=NAME")]
    NoGroupInRequest,
    #[error("the request has no transactional ID; add transactional-id=ID")]
    NoTransactionalIdInRequest,
    #[error("the request names no partition that exists; add topic=NAME")]
    NoPartitionInRequest,
    #[error("there is no topic {topic:?}{with_partition}")]
    UnknownTopic { topic: String, with_partition: String },
    #[error("{partition} has no leader")]
    NoLeader { partition: String },
    #[error("{partition} has no follower that is in sync; it needs two replicas")]
    NoFollower { partition: String },
    #[error("{broker} is not a running broker")]
    BrokerNotRunning { broker: String },
    #[error("no client has used the {noun} {key:?} yet; add nth=1 to wait for it")]
    UnusedKey { noun: &'static str, key: String },
    #[error("group {group:?} has no members")]
    EmptyGroup { group: String },
    #[error("group {group:?} has no member{with_client}")]
    NoMember { group: String, with_client: String },
    #[error("{fault} is still in effect; remove it first")]
    StillInEffect { fault: String },
    #[error("timed out after {seconds} s while waiting for {awaited}")]
    Timeout { seconds: u64, awaited: String },
    #[error("{line}: {source}")]
    Action { line: String, source: Box<CommandError> },
    #[error("the coordinator of {key:?} did not accept the request")]
    CoordinatorUnavailable { key: String },
    #[error("{api} for {key:?}: {code}")]
    CoordinatorRefused { api: &'static str, key: String, code: ErrorCode },
    #[error("{line}: {code}")]
    ControllerRefused { line: String, code: ErrorCode },
}

/// The exported API reports errors as text.
impl From<CommandError> for String {
    fn from(error: CommandError) -> String {
        error.to_string()
    }
}
