//! The named faults and their parameters. `session/plan.rs` turns each into steps.

use seedlog::message::Api;
use seedlog::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultKind {
    LeaderElection,
    BrokerOutage,
    NotEnoughReplicas,
    UncleanElection,
    CoordinatorMove,
    RebalanceDuringCommit,
    MemberExpired,
    ProducerFenced,
    LostProduceResponse,
    LostEndTxn,
    SlowBroker,
    OffsetsExpired,
}

/// The name of a fault, and how it starts.
pub struct FaultRow {
    pub name: &'static str,
    pub kind: FaultKind,
    /// The requests that it waits for, unless it starts at once.
    pub apis: &'static [Api],
    /// The keys that name its target. With one of them it can start at once.
    pub targets: &'static [&'static str],
    /// Its other parameters.
    pub options: &'static [&'static str],
}

const fn row(
    name: &'static str,
    kind: FaultKind,
    apis: &'static [Api],
    targets: &'static [&'static str],
    options: &'static [&'static str],
) -> FaultRow {
    FaultRow { name, kind, apis, targets, options }
}

const PRODUCE: &[Api] = &[Api::Produce];
const COMMITS: &[Api] = &[Api::OffsetCommit, Api::TxnOffsetCommit];

#[rustfmt::skip]
pub const FAULTS: &[FaultRow] = &[
    row("leader-election", FaultKind::LeaderElection, PRODUCE, &["topic"], &["partition"]),
    row(
        "broker-outage", FaultKind::BrokerOutage,
        PRODUCE, &["broker", "topic"], &["partition", "for"],
    ),
    row(
        "not-enough-replicas", FaultKind::NotEnoughReplicas,
        PRODUCE, &["topic"], &["partition", "for"],
    ),
    row("unclean-election", FaultKind::UncleanElection, PRODUCE, &[], &[]),
    row(
        "coordinator-move", FaultKind::CoordinatorMove,
        &[Api::OffsetCommit, Api::EndTxn], &["group", "transactional-id"], &[],
    ),
    row("rebalance-during-commit", FaultKind::RebalanceDuringCommit, COMMITS, &[], &[]),
    row("member-expired", FaultKind::MemberExpired, COMMITS, &["group"], &["client"]),
    row("producer-fenced", FaultKind::ProducerFenced, &[Api::EndTxn], &["transactional-id"], &[]),
    row("lost-produce-response", FaultKind::LostProduceResponse, PRODUCE, &[], &[]),
    row("lost-end-txn", FaultKind::LostEndTxn, &[Api::EndTxn], &[], &[]),
    row(
        "slow-broker", FaultKind::SlowBroker,
        PRODUCE, &["broker", "topic"], &["partition", "for", "by"],
    ),
    row(
        "offsets-expired", FaultKind::OffsetsExpired,
        &[Api::JoinGroup, Api::ConsumerGroupHeartbeat], &["group"], &[],
    ),
];

/// A named fault with its parameters. A missing target is taken from the message that triggers it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedFault {
    pub kind: FaultKind,
    pub topic: Option<String>,
    pub partition: Option<i32>,
    pub group: Option<String>,
    pub transactional_id: Option<String>,
    pub client: Option<String>,
    /// A process expression, such as `b1` or `leader(orders-0)`.
    pub broker: Option<String>,
    /// How long the fault lasts.
    pub duration: Duration,
    /// The latency of a slow broker.
    pub by: Duration,
}

impl NamedFault {
    /// Returns a fault without a target, and with the default times.
    pub const fn new(kind: FaultKind) -> NamedFault {
        NamedFault {
            kind,
            topic: None,
            partition: None,
            group: None,
            transactional_id: None,
            client: None,
            broker: None,
            duration: Duration::from_secs(10),
            by: Duration::from_secs(1),
        }
    }
}
