//! The client events that the checkers and the delivery report consume.

use std::sync::Arc;

use seedlog::ids::TopicName;
use seedlog::op::{ConsumedRecord, Outcome, Position, Rebalance};
use seedlog::time::Instant;
use seedlog_cluster::scenario::group::PoisonAction;
use seedlog_invariants::{Decision, RecordId, TransactionRef};

use super::FeedSend;

/// A completed send.
#[derive(Clone, Debug)]
pub struct Sent {
    pub record: RecordId,
    pub topic: TopicName,
    pub outcome: Outcome,
    /// When the application called send.
    pub since: Instant,
}

/// An operation of a client, or a result that it reported to its application.
#[derive(Clone, Debug)]
pub enum ClientEvent {
    Sent(Sent),
    Fed(FeedSend),
    /// A producer without transactions died while this send was pending.
    Abandoned {
        record: RecordId,
        topic: TopicName,
        since: Instant,
    },
    /// A member's application failed on a record.
    Poisoned {
        consumer: u32,
        record: Box<ConsumedRecord>,
        action: PoisonAction,
    },
    Polled {
        consumer: u32,
        records: Arc<[ConsumedRecord]>,
    },
    /// A record was sent in a transaction.
    Joined(TransactionRef, RecordId),
    /// A consumer's offsets were added to a transaction.
    Offsets(TransactionRef, Arc<str>, Vec<Position>),
    /// The application requested a commit or an abort.
    Ending(TransactionRef, Decision),
    /// The commit or abort returned.
    Ended(TransactionRef, Decision, Outcome),
    Rebalanced {
        consumer: u32,
        group: Arc<str>,
        change: Arc<Rebalance>,
    },
    /// A member processed these records.
    Worked {
        group: Arc<str>,
        records: Arc<[ConsumedRecord]>,
    },
    /// A member has left its group.
    Left {
        consumer: u32,
    },
    Committed {
        consumer: u32,
        group: Arc<str>,
        positions: Vec<Position>,
        outcome: Outcome,
    },
}
