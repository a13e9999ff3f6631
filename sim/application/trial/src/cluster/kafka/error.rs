//! Why a test on a real cluster cannot start or go on.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use seedlog::error::ErrorCode;
use seedlog::ids::NodeId;

use crate::history::{Name, Partition};
use crate::spec::AddressError;

/// Why the brokers cannot be found.
#[derive(Debug, thiserror::Error)]
pub enum TargetError {
    #[error(transparent)]
    Address(#[from] AddressError),
    #[error(transparent)]
    Connection(#[from] io::Error),
    #[error("cannot use {bootstrap}: {source}; name a PLAINTEXT listener of a running broker")]
    Bootstrap { bootstrap: String, source: Box<TargetError> },
    #[error("broker {node} has {server} in advertised.listeners: {source}")]
    Advertised { node: NodeId, server: String, source: Box<TargetError> },
    #[error("it lists no brokers")]
    NoBrokers,
}

/// Why a trial or its cleanup has failed. The first failure is kept, and returned again.
#[derive(Clone, Debug, thiserror::Error)]
pub enum KafkaError {
    /// The proxy has failed or refused a request, with this message.
    #[error("{0}")]
    Proxy(String),
    #[error("cannot {action}: {code}")]
    Rejected { action: String, code: ErrorCode },
    #[error("broker {node} joined the cluster during the test")]
    NewBroker { node: NodeId },
    #[error("cannot connect to broker {node} at {address}: {source}")]
    Connect { node: NodeId, address: SocketAddr, source: Arc<io::Error> },
    #[error("lost the connection to broker {node} at {address}: {source}")]
    Disconnected { node: NodeId, address: SocketAddr, source: Arc<io::Error> },
    #[error("cannot look up topic {name:?}: {code}")]
    Lookup { name: Name, code: ErrorCode },
    #[error("no coordinator is available; {setting} may exceed the number of brokers")]
    NoCoordinator { setting: &'static str },
    #[error("{api} for {key:?} fails with {code}")]
    CoordinatorNotReady { api: &'static str, key: Name, code: ErrorCode },
    #[error(
        "{kind} {name:?} already exists, and was not changed; the test needs to create it, so use \
         another cluster, or delete it if nothing needs it"
    )]
    AlreadyExists { kind: &'static str, name: Name },
    #[error("topic {name:?} was deleted during the test")]
    TopicDeleted { name: String },
    #[error("broker {node} has stale metadata for topic {name:?}")]
    StaleMetadata { node: NodeId, name: Name },
    #[error("another client has used group {name:?} for {topic:?}")]
    ForeignOffsets { name: Name, topic: Name },
    #[error("group {name:?} still has members")]
    GroupNotEmpty { name: Name },
    #[error("cannot delete group {name:?}: {code}")]
    DeleteGroup { name: Name, code: ErrorCode },
    #[error("cannot delete topic {name:?}: {code}")]
    DeleteTopic { name: Name, code: ErrorCode },
    #[error("cannot join group {group:?}: {source}")]
    Join { group: Name, source: Arc<io::Error> },
    #[error("cannot cause a rebalance of group {group:?}: {code}")]
    Rebalance { group: Name, code: ErrorCode },
    #[error(
        "{client} sent {api}, which could change more than the test's topics and groups, and was \
         not forwarded; turn that off in the application"
    )]
    UnsafeRequest { client: Name, api: &'static str },
    #[error("topic {name:?} was replaced during the test")]
    TopicReplaced { name: Name },
    #[error("cannot write an input to {partition}: {code}")]
    Produce { partition: Partition, code: ErrorCode },
    #[error(
        "a client wrote to {partition} without the proxy, so no fault can reach it; it must use \
         the address in KAFKA_BOOTSTRAP_SERVERS or {{bootstrap}}"
    )]
    Bypassed { partition: Partition },
    #[error("{wait}; shorten it")]
    LongTimeout { wait: String },
    #[error("a request of the application gets no response")]
    NoResponse,
}
