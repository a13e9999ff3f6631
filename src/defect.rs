//! Switches for the zoo, a collection of historical protocol bugs. All are off by default.
//!
//! Each switch is a single `if` next to the rule that it breaks. Without the cargo feature
//! `defects`, every such condition is the constant `false` and only the correct protocol remains.

use core::fmt;

use strum::{IntoStaticStr, VariantArray};

/// A protocol bug that can be switched on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "kebab-case", const_into_str)]
#[doc(hidden)]
pub enum Defect {
    /// In a new leader epoch, a follower truncates to its own high watermark. Correct: truncate to
    /// the epoch and end offset that the leader returns. (KIP-101; spec
    /// KafkaTruncateToHighWatermark)
    TruncateToHw,
    /// The leader returns only the end offset of the *requested* epoch (or the start of the next),
    /// and the follower truncates once. Correct: the leader returns its largest epoch ≤ the
    /// requested one with its end offset, and the follower repeats with its own largest epoch ≤
    /// that. (KIP-279, KAFKA-6361)
    TruncateSingleEpochLookup,
    /// A follower skips truncation if the leader id is unchanged. Correct: skip only if the new
    /// epoch ≤ the old epoch + 1; current Kafka validates on every epoch change. (KAFKA-7164)
    SkipTruncateOnMissedEpoch,
    /// A follower joins the ISR as soon as it fetches in the current epoch. Correct: its log end
    /// offset must reach the leader's high watermark. ("CHECK" guard in the KIP-966 spec)
    IsrJoinBelowHw,
    /// A follower only has to reach the high watermark to join the ISR. Correct: it must also reach
    /// the leader epoch start offset, because a new leader's high watermark may be stale.
    /// (KAFKA-7128; KIP-966 spec)
    IsrJoinNoLeso,
    /// AlterPartition carries only broker ids. Correct: it carries the broker epoch from the fetch,
    /// and the controller returns INELIGIBLE_REPLICA if that is not the registered epoch. (KIP-903,
    /// KAFKA-14617)
    IsrRejoinStaleBrokerEpoch,
    /// The leader and the controller admit a fenced or shutting-down replica to the ISR. Correct:
    /// reject it. (KIP-841, KAFKA-13916/14140)
    IsrRejoinFenced,
    /// The high watermark is computed over the *proposed*, smaller ISR. Correct: use the maximal
    /// ISR, the union of the committed and the pending ISR. (KIP-497, AsyncIsr spec, related to
    /// KAFKA-13091)
    HwOptimisticShrink,
    /// The high watermark is computed over the committed ISR while an expansion is pending.
    /// Correct: use the maximal ISR. (KIP-497)
    HwCommittedIsrOnExpand,
    /// The controller accepts AlterPartition with an old partition epoch. Correct: return
    /// INVALID_UPDATE_VERSION for a lower epoch and NOT_CONTROLLER for a higher one. (KIP-497,
    /// KAFKA-12367)
    AlterPartitionNoCas,
    /// A follower's fetch counts toward the high watermark regardless of its leader epoch. Correct:
    /// count only fetches that carry the current leader epoch. (KIP-320 rule 3)
    HwNoFollowerEpoch,
    /// Any broker that considers itself leader serves OffsetForLeaderEpoch. Correct: check
    /// `currentLeaderEpoch`, and return FENCED_LEADER_EPOCH or UNKNOWN_LEADER_EPOCH. (KIP-320 rule
    /// 2)
    UnfencedTruncationLookup,
    /// The leader records the fetch offset as the follower's log end offset even when it returns
    /// `divergingEpoch`. Correct: skip the update. (KAFKA-13141)
    DivergingFetchCounts,
    /// The high watermark advances while the ISR is below `min.insync.replicas`. Correct: it does
    /// not advance. (KAFKA-15583, KIP-966)
    HwBelowMinIsr,
    /// The last ISR member remains the only candidate even after it lost data in a restart.
    /// Correct: let the ISR become empty and use the ELR. (KIP-966 "last replica standing")
    ReelectLastIsr,
    /// A broker that may have lost data registers again and stays in the ISR or ELR. Correct:
    /// remove it if `previousBrokerEpoch` differs from the stored epoch. (KIP-966, KAFKA-15586)
    UncleanRestartKeepsElr,
    /// Any live replica is elected when the ISR is empty. Correct: the partition stays offline or
    /// enters recovery. (Jepsen Kafka 2013: 987 acknowledged, 520 lost; KIP-106)
    UncleanElectionOn,
    /// A write with `acks=all` is acknowledged when only the leader is in the ISR. Correct: check
    /// `min.insync.replicas` at append *and* at completion, and return NOT_ENOUGH_REPLICAS or
    /// NOT_ENOUGH_REPLICAS_AFTER_APPEND. (Jepsen Kafka 2013; `checkEnoughReplicasReachOffset`)
    MinIsrOne,
    /// A new leader treats its whole log as committed. Correct: serve and decide only after an
    /// entry of its own epoch is committed. (Redpanda #5090/#5025)
    LeaderServesBeforeBarrier,
    /// A replica of a deleted topic is reused for a new topic of the same name. Correct: compare
    /// topic ids and delete the old replica before serving. (KIP-516, KAFKA-14616)
    NoTopicIdCheck,
    /// The high watermark advances once a majority is at the epoch start offset. Correct: a
    /// majority must be **beyond** it, so that the leader's own LeaderChange record is replicated.
    /// (KAFKA-12619, off by one)
    KraftCommitPriorEpoch,
    /// A restarted leader remains leader in the same epoch. Correct: it starts as Resigned in that
    /// epoch. (KAFKA-10527)
    KraftLeaderResumesEpoch,
    /// The leader sends, and followers acknowledge, unflushed data. Correct: data counts only after
    /// a flush. (KAFKA-10533)
    KraftNoFlush,
    /// A voter responds before it persists its epoch and vote. Correct: persist them first. (review
    /// of the quorum-state file, confluentinc/kafka#302; ClickHouse #111454 is similar)
    KraftVoteNotDurable,
    /// A voter with a wiped disk rejoins under the same id. Correct: a voter is identified by node
    /// id and directory id, so a wiped node is not a voter. (KIP-853, KAFKA-17426)
    KraftAmnesiacVoter,
    /// A voter grants its vote if the candidate's end offset is at least its own. Correct: compare
    /// the last epoch first, then the offset. (Raft §5.4.1; `handleVoteRequest`)
    KraftVoteIgnoresRecency,
    /// A partitioned leader never resigns. Correct: resign if no majority fetches within 1.5 times
    /// the fetch timeout. (KAFKA-15489)
    KraftNoCheckQuorum,
    /// The controller responds from uncommitted state. Correct: respond after the record is
    /// committed. (KIP-631; KAFKA-14457 is a variant in metrics)
    ControllerReplyBeforeCommit,
    /// The controller registers a new incarnation while the old session is valid. Correct: return
    /// DUPLICATE_BROKER_REGISTRATION; the same incarnation keeps its epoch. (KIP-631, KAFKA-16952)
    BrokerDoubleRegistration,
    /// The next producer id block is missing from snapshots. Correct: include the ProducerIds
    /// record. (KIP-730, KAFKA-13357)
    PidBlockReissued,
    /// A retry of an appended batch gets OUT_OF_ORDER_SEQUENCE_NUMBER. Correct: succeed with the
    /// cached offset. (Redpanda #3039)
    DedupeReturnsOos,
    /// Only the last batch is kept for deduplication. Correct: keep the last 5 per producer and
    /// partition. (KAFKA-5494, Redpanda #3038)
    DedupeWindowOne,
    /// Any sequence number above the last one is accepted. Correct: accept only the next one, which
    /// is 0 after the maximum. (KIP-98 and Kafka's source code)
    SeqGapAccepted,
    /// A follower does not rebuild producer state. Correct: rebuild it during replication and
    /// recovery. (KAFKA-5249, 9892)
    ProducerStateNotReplicated,
    /// The log is truncated, but the producer state and the first unstable offset are not. Correct:
    /// rewind both first. (KAFKA-12153)
    ProducerStateNotTruncated,
    /// The sequence number overflows after its maximum. Correct: it wraps to 0. (KAFKA-7692/7693)
    SeqWrap,
    /// The in-flight limit applies per connection, so a partition whose leader moves has two
    /// requests in flight. Correct: with `max.in.flight=1`, a partition waits for its request
    /// regardless of the leader. (KAFKA-3197)
    ReorderInflight,
    /// The client reuses its sequence numbers in the next transaction, and the broker treats the
    /// batch as a duplicate of an aborted one. Correct: bump the epoch or reset per transaction.
    /// (Redpanda #5026)
    SeqReuseAfterAbort,
    /// EndTxn is identified only by producer id and epoch, and the epoch is constant across
    /// transactions. Correct: bump the epoch with each transaction (KIP-890 part 2). (KAFKA-17754)
    DelayedEndtxn,
    /// A transactional batch is appended although the coordinator has no open transaction. Correct:
    /// verify the partition first (v1) or add it implicitly (v2). (KIP-890 part 1,
    /// KAFKA-14561/14402)
    ProduceAfterMarker,
    /// An abort after a timeout keeps the producer epoch. Correct: bump the epoch and abort with
    /// the new one. (KAFKA-6119)
    TimeoutNoBump,
    /// InitProducerId aborts an open transaction with the old epoch. Correct: bump the epoch first.
    /// (KAFKA-5231)
    InitpidNoBump,
    /// A partition ignores the coordinator epoch of a marker. Correct: reject a lower epoch with
    /// TRANSACTION_COORDINATOR_FENCED. (KIP-98)
    ZombieTcMarker,
    /// The coordinator sends markers and responds before the Prepare record is committed. Correct:
    /// wait for the commit. (KIP-98)
    TcDecideBeforeDurable,
    /// A loading coordinator does not resume transactions in a Prepare state. Correct: resend their
    /// markers. (KoP #1412)
    TcLoadDropsPrepare,
    /// A new coordinator reads its log to the end and sends markers for every Prepare record, even
    /// an uncommitted one. If the log then loses that record, the next coordinator aborts a
    /// transaction that one partition has already committed. Correct: wait until all loaded records
    /// are committed. (Apache Kafka up to 4.3.0: `TransactionStateManager.loadTransactionMetadata`)
    TcLoadUncommittedPrepare,
    /// A coordinator drops a transition whose append times out, and continues from the previous
    /// state. Correct: keep it pending, because the log may still commit it. (Apache Kafka up to
    /// 4.3.0: `TransactionStateManager.appendTransactionToLog`)
    TcForgetsLateAppend,
    /// A partition accepts a marker with the current producer epoch. Correct: v2 requires a higher
    /// epoch. (KIP-1228, KAFKA-19446)
    Tv2MarkerSameEpochOk,
    /// The coordinator adds partitions while the previous transaction is in a Prepare state.
    /// Correct: return CONCURRENT_TRANSACTIONS. (KIP-98)
    NewTxnBeforeComplete,
    /// The client sends EndTxn while sends are unacknowledged. Correct: wait for all of them.
    /// (client contract)
    CommitBeforeFlush,
    /// A `read_committed` consumer can read the record at the last stable offset. Correct: it reads
    /// only below that offset. (Redpanda #3036)
    LsoOffByOne,
    /// The last stable offset equals the high watermark. Correct: it is at most the first offset of
    /// any open transaction. (KIP-98)
    LsoIgnoresOpen,
    /// A delayed fetch omits the list of aborted transactions. Correct: include it. (KAFKA-5376)
    AbortedListDropped,
    /// The consumer drops all batches of a producer that aborted, regardless of offset. Correct:
    /// drop them only from the transaction's first offset to its abort marker. (librdkafka
    /// #3020/#2377)
    ClientAbortFilterLoose,
    /// OffsetCommit is accepted from any member. Correct: the member id and generation must match.
    /// (KAFKA-2555)
    CommitNoGenerationCheck,
    /// TxnOffsetCommit is not checked for member id and generation. Correct: check it like
    /// OffsetCommit. (KIP-447, KAFKA-9365)
    TxnCommitNoFencing,
    /// OffsetFetch ignores pending offsets of an open transaction. Correct: return
    /// UNSTABLE_OFFSET_COMMIT if the request requires stable offsets. (KIP-447)
    OffsetFetchUnstable,
    /// A commit marker overwrites a newer non-transactional commit. Correct: the record that is
    /// later in the log wins. (KAFKA-14505, Redpanda CORE-17000)
    TxnOffsetLastWins,
    /// A former coordinator completes deferred commits when the new leader's records advance the
    /// high watermark. Correct: complete them only while it is the leader. (KAFKA-20634)
    GroupHwAfterDemotion,
    /// A new coordinator serves requests before it has replayed its whole log. Correct: return
    /// COORDINATOR_LOAD_IN_PROGRESS. (KAFKA-16030)
    LoadPartial,
    /// A partition that is pending revocation loses its epoch when it is targeted again. Correct:
    /// keep the epoch until the partition is released. (KAFKA-16147)
    #[strum(to_string = "double-assign-848")]
    DoubleAssign848,
    /// A group migrates to KIP-848 with only the members' latest assignments. Correct: also include
    /// the partitions that members still own and have yet to revoke. (Apache Kafka 4.3.0)
    #[strum(to_string = "forget-kept-848")]
    ForgetKept848,
    /// A cooperative rebalance assigns a partition to its new owner while the old owner still has
    /// it. Correct: use two rounds; the claim with the highest generation wins. (KIP-429,
    /// KAFKA-14639/13419/12984)
    AssignBeforeRevoke,
    /// Offsets are committed before the side effect. Correct: commit after the side effect, or do
    /// both in one transaction. (Kafka's documentation: at most once)
    CommitThenProcess,
    /// Auto-commit commits the positions of the current poll. Correct: commit those of the previous
    /// poll. (Jepsen, 2024-11-13)
    AutocommitLatestPoll,
    /// The side effect has no id. Correct: deduplicate by record id, atomically with the side
    /// effect. (Kafka's documentation)
    ProcessThenCommitNoDedupe,
    /// A paused owner writes after another consumer took over. Correct: the store accepts only the
    /// newest fencing token that it issued. (motivation of KIP-447)
    ZombieConsumerEffect,
    /// Each start uses a new transactional id. Correct: use a stable id, or the group metadata of
    /// KIP-447. (iceberg #18038/#18039)
    RandomTransactionalId,
    /// The consumer keeps its position after an abort. Correct: seek to the committed offsets.
    /// (KAFKA-17582, franz-go #1222)
    NoRewindOnAbort,
    /// Balances include uncommitted records. Correct: use `read_committed`. (KIP-98)
    ReadUncommittedLedger,
    /// The balance is read and the debit is appended later, without serialization. Correct: use one
    /// writer per account, and check the balance when applying the debit. (write skew)
    LedgerCheckThenAct,
    /// The debit and the credit are two separate sends. Correct: use one transaction or one record.
    /// (Redpanda's chaos tests)
    LedgerSplitLegs,
    /// Deduplication entries expire before retries end. Correct: keep them longer than the delivery
    /// timeout. (KIP-854/360)
    DedupeKeyExpiry,
    /// A client retries with a new request id. Correct: reuse the id. (Jepsen: indeterminate
    /// results)
    RetryFreshId,
    /// Recovery accepts a partial last batch. Correct: stop at the first invalid CRC or length.
    /// (`analyzeAndValidateRecords`, recovery)
    TornTailNoCrc,
    /// Appends continue after a failed write. Correct: fence the log. (KAFKA-10778)
    AppendAfterIoError,
    /// The high watermark, leader epoch or producer snapshot file is written lazily or
    /// non-atomically. Correct: fsync and rename, and tolerate a missing file. (KAFKA-16541, 9892,
    /// 1647)
    CheckpointNotFsynced,
    /// The last leader of a partition is elected again although its log has lost durable records.
    /// Correct: elect the replica with the longest log. (KIP-966)
    IncompleteLogLeads,
}

impl Defect {
    /// All defects, in declaration order.
    pub const ALL: &'static [Defect] = Defect::VARIANTS;

    /// Returns the name that scenarios use.
    #[must_use]
    pub const fn id(self) -> &'static str {
        self.into_str()
    }

    #[expect(clippy::as_conversions, reason = "only a cast yields the discriminant")]
    const fn bit(self) -> u128 {
        1 << self as u32
    }
}

impl fmt::Display for Defect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.id())
    }
}

/// The defects that are enabled in one process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Defects(u128);

impl Defects {
    /// No defects: the correct protocol.
    pub const NONE: Defects = Defects(0);

    /// Returns whether `defect` is enabled. Always `false` without the feature `defects`.
    #[must_use]
    #[inline]
    #[doc(hidden)]
    pub const fn has(self, defect: Defect) -> bool {
        cfg!(feature = "defects") && self.0 & defect.bit() != 0
    }

    #[must_use]
    #[doc(hidden)]
    pub const fn with(self, defect: Defect) -> Self {
        Defects(self.0 | defect.bit())
    }

    #[must_use]
    #[doc(hidden)]
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Returns the enabled defects, in declaration order.
    #[doc(hidden)]
    pub fn iter(self) -> impl Iterator<Item = Defect> {
        Defect::ALL.iter().copied().filter(move |defect| self.0 & defect.bit() != 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_defect_has_a_distinct_bit() {
        let all = Defect::ALL.iter().fold(Defects::NONE, |defects, defect| defects.with(*defect));
        assert_eq!(all.iter().count(), Defect::ALL.len());
        assert_eq!(Defects::NONE.iter().count(), 0);
    }
}
