//! Tracks long-running transactions, which block `read_committed` consumers.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use seedlog::event::{TransactionNote, TransactionState};
use seedlog::time::{Duration, Instant};

use super::{Period, TopicPartition, push_bounded};

/// A transaction that is open, or that was open for a long time.
#[derive(Clone, Debug)]
pub struct LongTransaction {
    pub id: Arc<str>,
    pub from: Instant,
    to: Option<Instant>,
    partitions: Arc<[TopicPartition]>,
}

#[derive(Clone, Debug, Default)]
pub struct LongTransactions {
    open: BTreeMap<Arc<str>, LongTransaction>,
    completed: VecDeque<LongTransaction>,
}

/// Shorter transactions are dropped when they complete.
const MIN_DURATION: Duration = Duration::from_secs(1);
const MAX_COMPLETED: usize = 1 << 10;

impl LongTransactions {
    /// Records a transaction state change from the coordinator's log.
    pub fn noted(&mut self, note: &TransactionNote, now: Instant) {
        let id = &note.transactional_id;
        match note.to {
            TransactionState::Ongoing => {
                let from = self.open.get(id).map_or(now, |open| open.from);
                let partitions = Arc::clone(&note.partitions);
                let open = LongTransaction { id: Arc::clone(id), from, to: None, partitions };
                self.open.insert(Arc::clone(id), open);
            }
            TransactionState::CompleteCommit
            | TransactionState::CompleteAbort
            | TransactionState::Empty
            | TransactionState::Dead => {
                let Some(open) = self.open.remove(id) else { return };
                if now.since(open.from) >= MIN_DURATION {
                    let ended = LongTransaction { to: Some(now), ..open };
                    push_bounded(&mut self.completed, ended, MAX_COMPLETED);
                }
            }
            TransactionState::PrepareCommit
            | TransactionState::PrepareAbort
            | TransactionState::PrepareEpochFence => {}
        }
    }

    /// Returns the transaction that blocked a partition for at least half of the interval.
    pub fn during(&self, tp: &TopicPartition, period: Period) -> Option<&LongTransaction> {
        let share = |open: &LongTransaction| period.overlap(open.from, open.to);
        let all = self.completed.iter().chain(self.open.values());
        let matching = all.filter(|open| open.partitions.contains(tp));
        matching.max_by_key(|open| share(open)).filter(|open| share(open) * 2 >= period.length())
    }
}
