//! What happened to clients, as far as checkers and the account have to know of it.

use std::sync::Arc;

use seedlog::ids::TopicName;
use seedlog::op::{ConsumedRecord, Outcome, Position, Rebalance};
use seedlog::time::Instant;
use seedlog_sim_check::{Decision, RecordId, TransactionRef};

use super::Fed;

/// A send that ended.
#[derive(Clone, Debug)]
pub struct Sent {
    pub record: RecordId,
    pub topic: TopicName,
    pub outcome: Outcome,
    /// When its application asked for it.
    pub since: Instant,
}

/// Something that a client did, or that its application learned from it.
#[derive(Clone, Debug)]
pub enum ClientEvent {
    Sent(Sent),
    Fed(Fed),
    Polled {
        consumer: u32,
        records: Arc<[ConsumedRecord]>,
    },
    /// A record was sent in a transaction.
    Joined(TransactionRef, RecordId),
    /// A consumer's positions were given to a transaction.
    Offsets(TransactionRef, Arc<str>, Vec<Position>),
    /// An application asks its producer to commit or to abort.
    Ending(TransactionRef, Decision),
    /// What came of that.
    Ended(TransactionRef, Decision, Outcome),
    Rebalanced {
        consumer: u32,
        group: Arc<str>,
        change: Arc<Rebalance>,
    },
    /// A member has worked on these records.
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
