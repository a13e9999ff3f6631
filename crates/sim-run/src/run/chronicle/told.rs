//! What is told of one event, and words that several tellers share.

use seedlog::ids::{NodeId, Offset, PartitionId, TopicName, TopicRef};
use seedlog_sim_check::RecordId;
use seedlog_sim_cluster::cluster::Cluster;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Told {
    /// Goes on from the name of whoever does it.
    pub what: String,
    pub about: About,
    pub weight: Weight,
    pub shape: Shape,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum About {
    /// A fault or its end, which may matter to anything.
    Everything,
    /// Who is registered and fenced.
    Brokers,
    /// The metadata quorum.
    Quorum,
    /// Who leads a partition and who is in sync.
    Replicas(String),
    /// What is written to a partition and read from it.
    Records(String),
    /// What readers of committed data are served of it.
    Served(String),
    /// What applications ask of the store beside them.
    Store,
    Group(String),
    /// A transactional id, or the producer that has it.
    Transaction(String),
}

/// How much a line says, where there is no room for all.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Weight {
    /// The lines around it let one guess it.
    Aside,
    /// The daily work of a cluster.
    Usual,
    /// Somebody has another part from now on.
    Change,
    /// It does not happen while all is well.
    Trouble,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Shape {
    Line,
    /// Something is written. What follows from it is told in the same line.
    Write,
    /// What follows from a write, and how that is said in its line: `copied by`, the names of all
    /// who did the same, `up to 3`.
    Sequel(&'static str, String),
    /// How things stand. Told only of the moment when the cluster begins to serve.
    State,
}

impl About {
    pub fn says(self, weight: Weight, what: String) -> Told {
        Told { what, about: self, weight, shape: Shape::Line }
    }
}

impl Told {
    pub fn shaped(self, shape: Shape) -> Told {
        Told { shape, ..self }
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

/// `a, b`, or `none` if there is nothing.
pub fn list(all: impl IntoIterator<Item = String>, none: &str) -> String {
    let all: Vec<String> = all.into_iter().collect();
    if all.is_empty() { none.into() } else { all.join(", ") }
}

/// `orders-0, orders-1`
pub fn partitions(all: &[(TopicName, i32)]) -> String {
    list(all.iter().map(|(topic, partition)| format!("{topic}-{partition}")), "nothing")
}

pub fn node(node: NodeId, cluster: &Cluster) -> String {
    cluster.of_node(node).map_or_else(|| "nobody".into(), |it| cluster.who(it).to_string())
}

/// `[b1, b2]`
pub fn nodes(all: &[NodeId], cluster: &Cluster) -> String {
    let mut all = all.to_vec();
    all.sort_unstable();
    format!("[{}]", list(all.into_iter().map(|one| node(one, cluster)), ""))
}

/// `offset 3`, `offsets 3 to 5`
pub fn offsets(first: Offset, last: Offset) -> String {
    if first == last { format!("offset {first}") } else { format!("offsets {first} to {last}") }
}

/// `p1 #3, p1 #4`, or only how many there are if no producer of the workload has made them.
pub fn records(ids: &[RecordId], count: usize) -> String {
    match ids {
        [] if count == 1 => "a record".into(),
        [] => format!("{count} records"),
        [first, _, _, .., last] => format!("{count} records ({first} to {last})"),
        few => list(few.iter().map(ToString::to_string), ""),
    }
}
