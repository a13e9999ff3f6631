//! The rule that each planted bug violates, with the KIP or issue that describes it.

use seedlog::defect::Defect;

/// Returns the rule that a planted bug violates. It equals the `claim` of the bug's zoo scenario.
#[must_use]
pub fn rule(defect: Defect) -> &'static str {
    let found = RULES.iter().find(|(known, _)| *known == defect);
    found.map_or("", |(_, rule)| rule)
}

const RULES: [(Defect, &str); Defect::ALL.len()] = [
    (
        Defect::TruncateToHw,
        "A follower keeps its replicated records when a new leader epoch begins (KIP-101).",
    ),
    (
        Defect::TruncateSingleEpochLookup,
        "For an epoch that it never had, a leader returns the end offset of the next lower epoch \
         (KIP-279).",
    ),
    (
        Defect::SkipTruncateOnMissedEpoch,
        "A follower compares its log with the leader's in every new epoch, even if the leader is \
         the same (KAFKA-7164).",
    ),
    (
        Defect::IsrJoinBelowHw,
        "A replica joins the ISR only after it holds every record below the high watermark \
         (KIP-966).",
    ),
    (
        Defect::IsrJoinNoLeso,
        "A replica joins the ISR only after it holds every record below the leader epoch's start \
         offset (KAFKA-7128, KIP-966).",
    ),
    (
        Defect::IsrRejoinStaleBrokerEpoch,
        "The controller admits a replica to the ISR only with the broker epoch that the leader \
         saw in its fetches (KIP-903).",
    ),
    (
        Defect::IsrRejoinFenced,
        "A fenced broker is not admitted to the ISR, even if it has caught up (KIP-841).",
    ),
    (
        Defect::HwOptimisticShrink,
        "Until the controller confirms a smaller ISR, the leader waits for the larger one \
         (KIP-497).",
    ),
    (
        Defect::HwCommittedIsrOnExpand,
        "While an ISR expansion is pending, the leader also waits for the new member (KIP-497).",
    ),
    (
        Defect::AlterPartitionNoCas,
        "The controller changes an ISR only if the request has the current partition epoch \
         (KIP-497).",
    ),
    (
        Defect::HwNoFollowerEpoch,
        "A fetch advances the high watermark only in the leader epoch in which it was sent \
         (KIP-320).",
    ),
    (
        Defect::UnfencedTruncationLookup,
        "A follower truncates only on a response from the leader of the epoch in its request \
         (KIP-320).",
    ),
    (
        Defect::DivergingFetchCounts,
        "A diverging fetch does not count as replication progress (KAFKA-13141).",
    ),
    (
        Defect::HwBelowMinIsr,
        "The high watermark does not advance while the ISR is smaller than min.insync.replicas \
         (KAFKA-15583, KIP-966).",
    ),
    (
        Defect::ReelectLastIsr,
        "If the last ISR member restarts uncleanly, a member of the ELR is elected instead \
         (KIP-966).",
    ),
    (
        Defect::UncleanRestartKeepsElr,
        "A broker that starts without proof of a clean shutdown is removed from the ISR and ELR \
         (KIP-966).",
    ),
    (Defect::UncleanElectionOn, "A leader is elected only from the ISR or ELR (KIP-106)."),
    (
        Defect::MinIsrOne,
        "A leader acknowledges no acks=all write while its ISR is smaller than \
         min.insync.replicas.",
    ),
    (
        Defect::LeaderServesBeforeBarrier,
        "A new leader's records are committed only when its ISR has replicated them.",
    ),
    (
        Defect::NoTopicIdCheck,
        "A recreated topic is a different topic, and the records of the deleted one are not \
         served (KIP-516).",
    ),
    (
        Defect::KraftCommitPriorEpoch,
        "A new quorum leader commits nothing until it commits a record of its own epoch (Raft \
         figure 8, KAFKA-12619).",
    ),
    (
        Defect::KraftLeaderResumesEpoch,
        "A quorum leader that restarts does not resume leadership in the same epoch (KAFKA-10527).",
    ),
    (
        Defect::KraftNoFlush,
        "Only flushed records count toward the quorum's high watermark (KAFKA-10533).",
    ),
    (Defect::KraftVoteNotDurable, "A voter persists its vote before it sends it (KIP-595)."),
    (
        Defect::KraftAmnesiacVoter,
        "A voter with a new disk is a different voter, because it has lost its log and its votes \
         (KIP-853, KAFKA-17426).",
    ),
    (
        Defect::KraftVoteIgnoresRecency,
        "A voter compares logs by the epoch of the last record first, and by its offset second \
         (Raft 5.4.1).",
    ),
    (
        Defect::KraftNoCheckQuorum,
        "A quorum leader resigns if it receives no fetches from a majority (KAFKA-15489).",
    ),
    (
        Defect::ControllerReplyBeforeCommit,
        "A controller responds only after the change is committed (KIP-631).",
    ),
    (
        Defect::BrokerDoubleRegistration,
        "A broker incarnation has one epoch, even if it registers more than once (KIP-631, \
         KAFKA-16952).",
    ),
    (
        Defect::PidBlockReissued,
        "Metadata snapshots include the next block of producer IDs (KIP-730, KAFKA-13357).",
    ),
    (
        Defect::DedupeReturnsOos,
        "A retried batch that is already in the log is acknowledged with its original offset \
         (KIP-98).",
    ),
    (
        Defect::DedupeWindowOne,
        "A log remembers the last five batches of a producer, the most that may be in flight \
         (KAFKA-5494).",
    ),
    (
        Defect::SeqGapAccepted,
        "A producer's batches in the log have no gap in their sequence numbers (KIP-98).",
    ),
    (
        Defect::ProducerStateNotReplicated,
        "A follower rebuilds producer state from replicated batches, so that it can become \
         leader (KAFKA-5249, KAFKA-9892).",
    ),
    (
        Defect::ProducerStateNotTruncated,
        "A follower that truncates a batch also removes it from its producer state (KAFKA-12153).",
    ),
    (Defect::SeqWrap, "Sequence numbers wrap to 0 (KAFKA-7692, KAFKA-7693)."),
    (
        Defect::ReorderInflight,
        "A limit of one in-flight request applies per partition, even when the leader changes. \
         Otherwise the next request can overtake a retry (KAFKA-3197).",
    ),
    (
        Defect::SeqReuseAfterAbort,
        "After an abort, sequence numbers restart only in a new epoch. Otherwise a new record is \
         mistaken for a duplicate of an aborted one (Redpanda 5026).",
    ),
    (
        Defect::DelayedEndtxn,
        "Each transaction has its own epoch, so that a late EndTxn cannot end another \
         transaction (KAFKA-17754, KIP-890).",
    ),
    (
        Defect::ProduceAfterMarker,
        "A partition accepts a transaction's first record only after the coordinator has added \
         the partition to the transaction. Otherwise no marker ends the transaction there \
         (KAFKA-14402).",
    ),
    (
        Defect::TimeoutNoBump,
        "A producer whose transaction timed out is fenced by an epoch bump (KAFKA-6119).",
    ),
    (
        Defect::InitpidNoBump,
        "A producer that takes over a transactional ID gets an epoch that fences its predecessor \
         (KAFKA-5231).",
    ),
    (
        Defect::ZombieTcMarker,
        "A marker from a replaced coordinator is rejected (KIP-98). This uses transaction \
         version 1, because in version 2 the producer epoch also fences it.",
    ),
    (
        Defect::TcDecideBeforeDurable,
        "A decision takes effect only after it is committed, because the next coordinator may \
         decide differently (KIP-98).",
    ),
    (
        Defect::TcLoadDropsPrepare,
        "A new coordinator completes decided transactions. Otherwise their markers are never \
         written (KoP 1412).",
    ),
    (
        Defect::TcLoadUncommittedPrepare,
        "A new coordinator acts only on committed decisions. Otherwise a transaction can commit \
         in one partition and abort in another, as in Apache Kafka 4.3.0.",
    ),
    (
        Defect::TcForgetsLateAppend,
        "After a write to its log times out, a coordinator does not continue from the previous \
         state, because the write may still be committed.",
    ),
    (Defect::Tv2MarkerSameEpochOk, "A late marker does not end another transaction (KIP-1228)."),
    (
        Defect::NewTxnBeforeComplete,
        "A transaction begins only after the previous one has ended in all partitions (KIP-98).",
    ),
    (
        Defect::CommitBeforeFlush,
        "A transaction ends only after all its records are written (KIP-98).",
    ),
    (
        Defect::LsoOffByOne,
        "A read_committed consumer receives no record of an open transaction, not even the first \
         (KIP-98).",
    ),
    (
        Defect::LsoIgnoresOpen,
        "A read_committed consumer receives no record of an open transaction (KIP-98).",
    ),
    (
        Defect::AbortedListDropped,
        "A fetch that waits until a transaction is aborted lists it as aborted (KAFKA-5376).",
    ),
    (
        Defect::ClientAbortFilterLoose,
        "A consumer drops a producer's aborted records, but not its later committed ones (KIP-98).",
    ),
    (
        Defect::CommitNoGenerationCheck,
        "Only a member of the current generation commits the group's offsets (KAFKA-2555).",
    ),
    (
        Defect::TxnCommitNoFencing,
        "A transaction commits offsets only for a member of the current generation (KIP-447).",
    ),
    (
        Defect::OffsetFetchUnstable,
        "A partition's new owner waits for the outcome of a transaction with a pending offset \
         commit (KIP-447).",
    ),
    (
        Defect::TxnOffsetLastWins,
        "Of two offset commits, the later one in the log wins, regardless of when its \
         transaction ends (KAFKA-14505).",
    ),
    (
        Defect::GroupHwAfterDemotion,
        "A coordinator treats its appends as committed only while it is still the leader \
         (KAFKA-20634).",
    ),
    (
        Defect::LoadPartial,
        "A new coordinator responds only after it has loaded everything that its predecessors \
         acknowledged (KAFKA-16030).",
    ),
    (
        Defect::DoubleAssign848,
        "A member owns a partition until it has revoked it, regardless of its next target \
         assignment (KAFKA-16147).",
    ),
    (
        Defect::ForgetKept848,
        "A member owns its partitions until it has revoked them, even when its group migrates to \
         KIP-848 (KIP-429).",
    ),
    (
        Defect::AssignBeforeRevoke,
        "A partition is assigned to its new owner one rebalance after the old owner has revoked \
         it (KIP-429, KAFKA-14639).",
    ),
    (
        Defect::CommitThenProcess,
        "If an offset is committed before its records are processed, a crash loses those records.",
    ),
    (
        Defect::AutocommitLatestPoll,
        "An auto-commit uses the positions of the previous poll, because the current records are \
         still being processed.",
    ),
    (
        Defect::ProcessThenCommitNoDedupe,
        "A side effect without an ID repeats when its record is redelivered, so deduplicate in \
         the same atomic unit.",
    ),
    (
        Defect::ZombieConsumerEffect,
        "A consumer that has not noticed the loss of its partition must not write to the store, \
         because its fencing token is stale.",
    ),
    (
        Defect::RandomTransactionalId,
        "A pipeline that uses a new transactional ID at each start fences no zombie, which can \
         then commit for partitions it has lost.",
    ),
    (
        Defect::NoRewindOnAbort,
        "An abort discards a transaction's output, so its input must be read again (KAFKA-17582).",
    ),
    (
        Defect::ReadUncommittedLedger,
        "Balances include only committed transactions, never aborted ones.",
    ),
    (
        Defect::LedgerCheckThenAct,
        "A balance is checked where it is changed, because an earlier read may be stale (write \
         skew).",
    ),
    (
        Defect::LedgerSplitLegs,
        "Debit and credit are one transaction. Otherwise a crash between them loses money.",
    ),
    (
        Defect::DedupeKeyExpiry,
        "A deduplication key must be kept for longer than its request can be redelivered.",
    ),
    (
        Defect::RetryFreshId,
        "A request without a response is retried with the same ID, because it may have been \
         applied.",
    ),
    (
        Defect::TornTailNoCrc,
        "Recovery truncates a log at the first corrupt batch (Kafka's analyzeAndValidateRecords).",
    ),
    (
        Defect::AppendAfterIoError,
        "After a failed write, nothing more is appended to that log (KAFKA-10778).",
    ),
    (
        Defect::CheckpointNotFsynced,
        "A checkpoint may be older than its log, so recovery relies on the batches (KAFKA-9892, \
         KAFKA-16541).",
    ),
    (
        Defect::IncompleteLogLeads,
        "A replica that has lost durable records does not lead while another replica has them \
         (KIP-966).",
    ),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_planted_bug_has_a_rule() {
        assert!(Defect::ALL.iter().all(|defect| rule(*defect).ends_with('.')));
    }
}
