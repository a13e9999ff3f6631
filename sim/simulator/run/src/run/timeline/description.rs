//! The description of one event, and shared formatting functions.

use std::fmt::{self, Display, Formatter};

use seedlog::ids::{NodeId, Offset, PartitionId, TopicName, TopicRef};
use seedlog_cluster::cluster::Cluster;
use seedlog_invariants::RecordId;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Description {
    /// The phrase that follows the name of the process.
    pub text: String,
    pub entity: Entity,
    pub weight: Weight,
    pub shape: Shape,
    pub detail: Option<Detail>,
}

/// A property of an event that affects whether and how its line is shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Detail {
    /// The part of the text that has the producer ID, epoch and sequence number.
    Producer(String),
    Truncation,
    /// The event is about the leader of epoch 0.
    FirstLeader,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Entity {
    /// A fault or its end, which may affect anything.
    Everything,
    /// Broker registration and fencing.
    Brokers,
    /// The metadata quorum.
    Quorum,
    /// The leader and ISR of a partition.
    Replicas(String),
    /// Writes to and reads from a partition.
    Records(String),
    /// `read_committed` fetch responses for a partition.
    Served(String),
    /// Requests from applications to their external store.
    Store,
    Group(String),
    /// A transactional ID, or the producer that uses it.
    Transaction(String),
}

/// The priority of a line when not all lines fit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Weight {
    /// It can be inferred from the surrounding lines.
    Minor,
    /// Routine work of a cluster.
    Routine,
    /// The role of a process changes.
    Change,
    /// It does not happen in a healthy cluster.
    Anomaly,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    Line,
    /// A write. Its consequences are appended to the same line.
    Write(Option<Extent>),
    /// A consequence of a write. It is appended to the write's line as the verb (`copied by`), the
    /// names of the processes, and the extent (`up to 3`).
    FollowUp(Verb, Option<Extent>),
    /// A state. It is shown only for the moment when the cluster becomes ready.
    State,
}

/// The kind of consequence of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verb {
    Copied,
    Flushed,
    Committed,
    HighWatermarkRaised,
    Replicated,
    Stored,
    Read,
    Acknowledged,
}

impl Verb {
    pub const fn text(self) -> &'static str {
        match self {
            Verb::Copied => "copied",
            Verb::Flushed => "flushed",
            Verb::Committed => "committed",
            Verb::HighWatermarkRaised => "high watermark raised",
            Verb::Replicated => "replicated",
            Verb::Stored => "stored",
            Verb::Read => "read",
            Verb::Acknowledged => "acknowledged",
        }
    }
}

/// The offsets that a write or its consequence covers. The last one is included.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extent {
    UpTo(Offset),
    Range(Offset, Offset),
    GroupOffset(Offset),
    TransactionalOffset(Offset),
}

impl Extent {
    const fn last(self) -> Offset {
        let (Self::UpTo(last)
        | Self::Range(_, last)
        | Self::GroupOffset(last)
        | Self::TransactionalOffset(last)) = self;
        last
    }

    /// Returns whether it adds nothing to a line that shows `shown`.
    pub fn repeats(self, shown: Extent) -> bool {
        match self {
            Self::Range(first, last) if first != last => self == shown,
            Self::UpTo(_) | Self::Range(..) | Self::GroupOffset(_) => self.last() == shown.last(),
            Self::TransactionalOffset(_) => false,
        }
    }
}

impl Display for Extent {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match *self {
            Self::UpTo(last) => write!(f, "up to {last}"),
            Self::Range(first, last) => write!(f, "at {}", offsets(first, last)),
            Self::GroupOffset(offset) => write!(f, "as {offset}"),
            Self::TransactionalOffset(offset) => write!(f, "as {offset}, in a transaction"),
        }
    }
}

impl Entity {
    pub fn describe(self, weight: Weight, text: String) -> Description {
        Description { text, entity: self, weight, shape: Shape::Line, detail: None }
    }
}

impl Description {
    pub fn shaped(self, shape: Shape) -> Description {
        Description { shape, ..self }
    }

    pub fn follow_up(self, verb: Verb, extent: Extent) -> Description {
        self.shaped(Shape::FollowUp(verb, Some(extent)))
    }

    pub fn with_detail(self, detail: Option<Detail>) -> Description {
        Description { detail, ..self }
    }
}

pub const fn decision(commits: bool) -> &'static str {
    if commits { "commit" } else { "abort" }
}

pub fn partition(topic: &TopicRef, partition: i32) -> String {
    match topic {
        TopicRef::Id(topic) => PartitionId { topic: *topic, partition }.to_string(),
        TopicRef::Name(name) => format!("{name}-{partition}"),
    }
}

/// Joins items as `a, b`. Returns `none` if there are no items.
pub fn list(all: impl IntoIterator<Item = String>, none: &str) -> String {
    let all: Vec<String> = all.into_iter().collect();
    if all.is_empty() { none.into() } else { all.join(", ") }
}

/// Formats partitions as `orders-0, orders-1`.
pub fn partitions(all: &[(TopicName, i32)]) -> String {
    list(all.iter().map(|(topic, partition)| format!("{topic}-{partition}")), "nothing")
}

pub fn node(node: NodeId, cluster: &Cluster) -> String {
    cluster.of_node(node).map_or_else(|| "none".into(), |it| cluster.who(it).to_string())
}

/// Formats nodes as `[b1, b2]`.
pub fn nodes(all: &[NodeId], cluster: &Cluster) -> String {
    let mut all = all.to_vec();
    all.sort_unstable();
    format!("[{}]", list(all.into_iter().map(|one| node(one, cluster)), ""))
}

/// Formats a range as `offset 3` or `offsets 3 to 5`.
pub fn offsets(first: Offset, last: Offset) -> String {
    if first == last { format!("offset {first}") } else { format!("offsets {first} to {last}") }
}

/// Formats records as `p1 #3, p1 #4`, or as a count if they are not from a workload producer.
pub fn records(ids: &[RecordId], count: usize) -> String {
    match ids {
        [] if count == 1 => "a record".into(),
        [] => format!("{count} records"),
        [first, _, _, .., last] => format!("{count} records ({first} to {last})"),
        few => list(few.iter().map(ToString::to_string), ""),
    }
}
