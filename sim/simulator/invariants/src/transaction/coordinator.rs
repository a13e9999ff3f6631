//! Checks the decisions of transaction coordinators: T1, T7.
//!
//! A coordinator reports each record when it appends it. Whether the record was committed is read
//! from the partition's committed log, not from the coordinator.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use indexmap::IndexMap;
use rustc_hash::FxBuildHasher;
use seedlog::event::{TransactionNote, TransactionState};
use seedlog::ids::{LeaderEpoch, Offset, PartitionId, ProducerEpoch, ProducerId, TopicName};
use seedlog::time::Instant;

use super::super::checks::{Check, CheckResults};
use super::view::Closed;
use crate::subject::detail;

/// The number of decisions that are remembered for each producer ID.
const MAX_DECISIONS: usize = 8;
/// The number of remembered producer IDs. The oldest are evicted first.
const PRODUCERS: usize = 1 << 10;

/// The partition, offset and leader epoch of a record in `__transaction_state`.
type ShardPosition = (i32, Offset, LeaderEpoch);

/// The committed contents of `__transaction_state`.
#[derive(Clone, Debug, Default)]
pub struct CoordinatorLog {
    /// The last committed offset of each partition, and the epoch of the leader that wrote it.
    ends: BTreeMap<i32, (Offset, LeaderEpoch)>,
    /// The appended records that are not yet known to be committed.
    appended: BTreeMap<ShardPosition, Arc<TransactionNote>>,
    /// The state of each transactional ID in the committed log.
    states: BTreeMap<Arc<str>, Durable>,
    decisions: IndexMap<ProducerId, VecDeque<Decided>, FxBuildHasher>,
    /// The producers whose decisions may be lost, because their log lost more data than the
    /// protocol tolerates.
    untracked: BTreeSet<ProducerId>,
    /// The coordinator partition of each producer ID.
    shards: BTreeMap<ProducerId, i32>,
}

#[derive(Clone, Debug)]
struct Durable {
    state: TransactionState,
    producer: ProducerId,
    epoch: ProducerEpoch,
    offset: Offset,
    since: Instant,
    /// The epoch of the coordinator that wrote it.
    written_in: LeaderEpoch,
}

/// The producer ID and partitions of the transaction that a decision ends.
pub type Scope = (ProducerId, Arc<[(TopicName, i32)]>);

/// A transition that is in the committed log.
#[derive(Clone, Debug)]
pub struct Committed {
    pub note: Arc<TransactionNote>,
    /// The transaction that the transition completes, if there is a known one.
    pub completes: Option<Scope>,
}

/// A decision that is in the committed log.
#[derive(Clone, Debug)]
pub struct Decided {
    /// The producer epoch of its markers.
    pub epoch: ProducerEpoch,
    pub commit: bool,
    pub partitions: Arc<[(TopicName, i32)]>,
    /// The offset in the coordinator's log.
    pub at: Offset,
    /// The epoch of the coordinator that wrote it.
    pub written_in: LeaderEpoch,
}

/// Returns whether a state transition is legal. KIP-890 also allows aborting an empty transaction.
fn is_legal(from: TransactionState, to: TransactionState) -> bool {
    use TransactionState::{
        CompleteAbort, CompleteCommit, Dead, Empty, Ongoing, PrepareAbort, PrepareCommit,
        PrepareEpochFence,
    };
    let idle = matches!(from, Empty | CompleteCommit | CompleteAbort);
    match to {
        Empty | Dead => idle,
        Ongoing => idle || from == Ongoing,
        PrepareCommit => from == Ongoing,
        PrepareAbort => idle || from == Ongoing,
        CompleteCommit => from == PrepareCommit,
        CompleteAbort => from == PrepareAbort,
        // This state is never written to the log.
        PrepareEpochFence => false,
    }
}

impl CoordinatorLog {
    /// Checks a transition that a coordinator appended.
    pub fn appended(&mut self, note: &Arc<TransactionNote>, checks: &mut CheckResults) {
        checks.expect(Check::LegalTransition, is_legal(note.from, note.to), || {
            detail!(
                [process(&note.transactional_id)],
                "the coordinator of {:?} moves its transaction from {:?} to {:?}, which the \
                 protocol does not allow",
                note.transactional_id,
                note.from,
                note.to
            )
        });
        let key = (note.shard, note.offset, note.coordinator_epoch);
        self.appended.insert(key, Arc::clone(note));
        self.shards.insert(note.producer_id, note.shard);
        if self.shards.len() > PRODUCERS {
            self.shards.pop_first();
        }
    }

    #[must_use]
    pub fn shard(&self, producer: ProducerId) -> Option<i32> {
        self.shards.get(&producer).copied()
    }

    /// T7: a coordinator acts on a transition only after it is committed. `committed` is the true
    /// high watermark of its log.
    pub fn claimed(&self, note: &TransactionNote, committed: Offset, checks: &mut CheckResults) {
        checks.expect(Check::SingleDecision, note.offset < committed, || {
            detail!(
                [transition(note), offset(committed)],
                "the coordinator of {:?} acts on {:?} at __transaction_state-{} offset {}, but \
                 only records below offset {committed} are committed",
                note.transactional_id,
                note.to,
                note.shard,
                note.offset
            )
        });
    }

    /// Returns whether the record of a transition is committed. A replaced coordinator writes other
    /// records at the same offsets, so the epoch must match.
    #[must_use]
    pub fn is_committed(&self, note: &TransactionNote) -> bool {
        let end = self.ends.get(&note.shard);
        end.is_some_and(|(last, epoch)| note.offset <= *last && note.coordinator_epoch == *epoch)
    }

    /// Applies a committed batch of a coordinator's log. Returns its transitions.
    pub fn committed(
        &mut self,
        shard: i32,
        base: Offset,
        last: Offset,
        epoch: LeaderEpoch,
        checks: &mut CheckResults,
    ) -> Vec<Committed> {
        let end = self.ends.entry(shard).or_insert((last, epoch));
        *end = (last, epoch).max(*end);
        let mut durable = Vec::new();
        while let Some(((_, offset, written), note)) = self.next_below(shard, last) {
            // The other records were truncated before they were committed.
            if offset >= base && written == epoch {
                let completes = self.completes(&note);
                self.durable(&note, checks);
                durable.push(Committed { note, completes });
            }
        }
        durable
    }

    /// Removes and returns a partition's first appended record at or below `last`.
    fn next_below(
        &mut self,
        shard: i32,
        last: Offset,
    ) -> Option<(ShardPosition, Arc<TransactionNote>)> {
        let from = (shard, Offset(i64::MIN), LeaderEpoch(i32::MIN));
        let end = (shard, last, LeaderEpoch(i32::MAX));
        let key = *self.appended.range(from..=end).next()?.0;
        self.appended.remove_entry(&key)
    }

    fn completes(&self, note: &TransactionNote) -> Option<Scope> {
        let completes =
            matches!(note.to, TransactionState::CompleteCommit | TransactionState::CompleteAbort);
        let known = self.states.get(&note.transactional_id).filter(|_| completes)?;
        let decided = self.decision(known.producer, known.epoch)?;
        Some((known.producer, Arc::clone(&decided.partitions)))
    }

    fn durable(&mut self, note: &TransactionNote, checks: &mut CheckResults) {
        let id = &note.transactional_id;
        let known = self.states.get(id);
        let state = known.map_or(TransactionState::Empty, |known| known.state);
        checks.expect(Check::LegalTransition, state == note.from, || {
            detail!(
                [transition(note)],
                "the coordinator of {id:?} moves its transaction from {:?} to {:?} at \
                 __transaction_state-{} offset {}, but its state was {state:?}",
                note.from,
                note.to,
                note.shard,
                note.offset
            )
        });
        if let Some(known) = known {
            let decreases = known.producer == note.producer_id && note.producer_epoch < known.epoch;
            checks.expect(Check::EpochsMonotone, !decreases, || {
                detail!(
                    [transition(note), offset(known.offset)],
                    "the epoch of {id:?} (producer id {}) decreases to {} at \
                     __transaction_state-{} offset {}, from {} at offset {}",
                    note.producer_id,
                    note.producer_epoch,
                    note.shard,
                    note.offset,
                    known.epoch,
                    known.offset
                )
            });
        }
        if note.to == TransactionState::Dead {
            self.states.remove(id);
            return;
        }
        let producer = note.producer_id;
        let epoch = note.producer_epoch;
        let state = note.to;
        let offset = note.offset;
        let since = checks.now();
        let written_in = note.coordinator_epoch;
        let durable = Durable { state, producer, epoch, offset, since, written_in };
        self.states.insert(Arc::clone(id), durable);
        let Some(commit) = note.to.decision() else { return };
        if self.decisions.len() > 2 * PRODUCERS {
            self.decisions.drain(..PRODUCERS);
        }
        let decisions = self.decisions.entry(producer).or_default();
        decisions.push_back(Decided {
            epoch,
            commit,
            partitions: Arc::clone(&note.partitions),
            at: note.offset,
            written_in,
        });
        if decisions.len() > MAX_DECISIONS {
            decisions.pop_front();
        }
    }

    /// Returns whether a producer's transaction is ongoing in the committed log, and the time of
    /// its last transition.
    #[must_use]
    pub fn status(&self, producer: ProducerId) -> (bool, Instant) {
        let known = self.states.values().find(|known| known.producer == producer);
        known.map_or((false, Instant::ZERO), |known| {
            (known.state == TransactionState::Ongoing, known.since)
        })
    }

    /// Returns the epoch of the coordinator that wrote the last record of a transactional ID.
    #[must_use]
    pub fn written_in(&self, transactional_id: &str) -> Option<LeaderEpoch> {
        self.states.get(transactional_id).map(|known| known.written_in)
    }

    /// T2: finds the decision that a marker carries out, and compares the two. A marker that ends
    /// no records is not checked, because it may repeat an old decision.
    pub fn check_marker(
        &self,
        id: PartitionId,
        named: Option<&(TopicName, i32)>,
        closed: &Closed,
        checks: &mut CheckResults,
    ) -> Option<(ProducerId, Offset)> {
        let open = closed.open.as_ref().filter(|_| !self.is_untracked(closed.producer))?;
        let Closed { producer, epoch, marker, .. } = *closed;
        let decided = self.decision(producer, epoch);
        let fits = decided.is_some_and(|decided| decided.commit == closed.commit);
        let was_added = |name| decided.is_some_and(|decided| decided.partitions.contains(name));
        let kind = if closed.commit { "commit" } else { "abort" };
        checks.expect(Check::MarkerAttribution, fits, || {
            let decided = match decided {
                Some(decided) if decided.commit => "decided to commit",
                Some(_) => "decided to abort",
                None => "has no committed decision",
            };
            detail!(
                [at(id, marker), offset(open.first)],
                "the {kind} marker at {id} offset {marker} ends the records of producer id \
                 {producer} (epoch {epoch}) from offset {}, but its coordinator {decided}",
                open.first
            )
        });
        checks.expect(Check::MarkerAttribution, !fits || named.is_none_or(was_added), || {
            detail!(
                [at(id, marker), offset(open.first)],
                "the {kind} marker at {id} offset {marker} ends the records of producer id \
                 {producer} from offset {}, but that partition was not added to the transaction",
                open.first
            )
        });
        decided.filter(|_| fits).map(|decided| (producer, decided.at))
    }

    /// Records that the decisions for a producer may be lost.
    pub fn lost(&mut self, producer: ProducerId) {
        self.untracked.insert(producer);
        if self.untracked.len() > PRODUCERS {
            self.untracked.pop_first();
        }
    }

    /// Returns whether the decisions for a producer may be lost.
    #[must_use]
    pub fn is_untracked(&self, producer: ProducerId) -> bool {
        self.untracked.contains(&producer)
    }

    /// Returns the last decision for a producer with this epoch.
    #[must_use]
    pub fn decision(&self, producer: ProducerId, epoch: ProducerEpoch) -> Option<&Decided> {
        self.decisions.get(&producer)?.iter().rev().find(|decided| decided.epoch == epoch)
    }
}
