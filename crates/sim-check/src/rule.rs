//! The rules that planted bugs break, each with the KIP or the issue that tells of it.

use seedlog::defect::Defect;

/// The rule that a planted bug breaks, as its scenario in the zoo begins.
#[must_use]
pub fn rule(defect: Defect) -> &'static str {
    let found = RULES.iter().find(|(known, _)| *known == defect);
    found.map_or("", |(_, rule)| rule)
}

const RULES: [(Defect, &str); Defect::ALL.len()] = [
    (
        Defect::TruncateToHw,
        "A follower keeps what it has replicated when it meets a new leader epoch (KIP-101).",
    ),
    (
        Defect::TruncateSingleEpochLookup,
        "A leader asked for the end of an epoch that it never had answers with the epoch below (KIP-279).",
    ),
    (
        Defect::SkipTruncateOnMissedEpoch,
        "A follower compares its log with the leader of every new epoch, also when it knows the leader already (KAFKA-7164).",
    ),
    (
        Defect::IsrJoinBelowHw,
        "A replica joins the ISR only once it holds everything below the high watermark (KIP-966).",
    ),
    (
        Defect::IsrJoinNoLeso,
        "A replica joins the ISR only once it holds everything below the leader epoch's start (KAFKA-7128, KIP-966).",
    ),
    (
        Defect::IsrRejoinStaleBrokerEpoch,
        "The controller admits a replica only in the incarnation that the leader has seen fetch (KIP-903).",
    ),
    (
        Defect::IsrRejoinFenced,
        "A fenced broker is not admitted to the ISR, however well it fetches (KIP-841).",
    ),
    (
        Defect::HwOptimisticShrink,
        "Until the controller has confirmed a smaller ISR, the leader waits for the larger one (KIP-497).",
    ),
    (
        Defect::HwCommittedIsrOnExpand,
        "While an expansion of the ISR is pending, the leader waits for the new member too (KIP-497).",
    ),
    (
        Defect::AlterPartitionNoCas,
        "The controller changes an ISR only from the partition epoch that the leader saw (KIP-497).",
    ),
    (
        Defect::HwNoFollowerEpoch,
        "A fetch counts for the high watermark only in the epoch in which it was sent (KIP-320).",
    ),
    (
        Defect::UnfencedTruncationLookup,
        "Only a leader of the epoch that the follower names says where to truncate (KIP-320).",
    ),
    (
        Defect::DivergingFetchCounts,
        "A fetch that is answered with a divergence says nothing about what the follower holds (KAFKA-13141).",
    ),
    (
        Defect::HwBelowMinIsr,
        "With fewer than min.insync.replicas in the ISR the high watermark stands still (KAFKA-15583, KIP-966).",
    ),
    (
        Defect::ReelectLastIsr,
        "The last member of the ISR is not its own witness: after a lossy restart a member of the ELR leads (KIP-966).",
    ),
    (
        Defect::UncleanRestartKeepsElr,
        "A broker that starts without proof of a clean shutdown leaves ISR and ELR (KIP-966).",
    ),
    (Defect::UncleanElectionOn, "A leader comes from ISR or ELR, or there is none (KIP-106)."),
    (
        Defect::MinIsrOne,
        "A leader alone in its ISR acknowledges nothing with acks=all below min.insync.replicas.",
    ),
    (
        Defect::LeaderServesBeforeBarrier,
        "What a new leader holds is committed when its ISR holds it, not because it leads.",
    ),
    (
        Defect::NoTopicIdCheck,
        "A topic that is deleted and made again is another topic: what is left of the first is not served (KIP-516).",
    ),
    (
        Defect::KraftCommitPriorEpoch,
        "A new quorum leader commits nothing before a record of its own epoch (Raft figure 8, KAFKA-12619).",
    ),
    (
        Defect::KraftLeaderResumesEpoch,
        "A quorum leader that restarts leads no longer in its epoch (KAFKA-10527).",
    ),
    (
        Defect::KraftNoFlush,
        "What is not flushed does not count for the high watermark of the quorum (KAFKA-10533).",
    ),
    (Defect::KraftVoteNotDurable, "A voter's vote is durable before it is given (KIP-595)."),
    (
        Defect::KraftAmnesiacVoter,
        "A voter with another disk is another voter: it has forgotten its log and its votes (KIP-853, KAFKA-17426).",
    ),
    (
        Defect::KraftVoteIgnoresRecency,
        "Votes go by the epoch of the last record first, by its offset second (Raft 5.4.1).",
    ),
    (
        Defect::KraftNoCheckQuorum,
        "A quorum leader that no majority fetches from resigns (KAFKA-15489).",
    ),
    (
        Defect::ControllerReplyBeforeCommit,
        "A controller answers with what is committed, not with what it has decided (KIP-631).",
    ),
    (
        Defect::BrokerDoubleRegistration,
        "One incarnation of a broker has one epoch, however often it registers (KIP-631, KAFKA-16952).",
    ),
    (
        Defect::PidBlockReissued,
        "The next block of producer ids is in the snapshots of the metadata (KIP-730, KAFKA-13357).",
    ),
    (
        Defect::DedupeReturnsOos,
        "A batch that is in the log already is acknowledged again with the offset it has (KIP-98).",
    ),
    (
        Defect::DedupeWindowOne,
        "A log remembers the last five batches of a producer, as many as may be in flight (KAFKA-5494).",
    ),
    (
        Defect::SeqGapAccepted,
        "A producer's batches follow each other in the log without a gap (KIP-98).",
    ),
    (
        Defect::ProducerStateNotReplicated,
        "A follower rebuilds the producers' state from what it replicates, to lead after its leader (KAFKA-5249, KAFKA-9892).",
    ),
    (
        Defect::ProducerStateNotTruncated,
        "What a follower truncates is no producer's last batch any more (KAFKA-12153).",
    ),
    (Defect::SeqWrap, "After the last sequence number comes 0 (KAFKA-7692, KAFKA-7693)."),
    (
        Defect::ReorderInflight,
        "One request in flight is one a partition, also while its leader moves: else the next one overtakes a retry (KAFKA-3197).",
    ),
    (
        Defect::SeqReuseAfterAbort,
        "After an abort numbers begin anew under another epoch: else a record is taken for one of the aborted ones (Redpanda 5026).",
    ),
    (
        Defect::DelayedEndtxn,
        "Each transaction has an epoch of its own, so that an EndTxn that comes late ends no other (KAFKA-17754, KIP-890).",
    ),
    (
        Defect::ProduceAfterMarker,
        "A transaction's first record in a partition waits until its coordinator knows of it: else no marker ever ends it (KAFKA-14402).",
    ),
    (
        Defect::TimeoutNoBump,
        "Whoever was timed out must not go on as if nothing had happened (KAFKA-6119).",
    ),
    (
        Defect::InitpidNoBump,
        "Whoever takes over a transactional id gets an epoch that fences its predecessor first (KAFKA-5231).",
    ),
    (
        Defect::ZombieTcMarker,
        "A marker of a coordinator that was replaced counts no more (KIP-98). With protocol 1: in 2 its epoch is one too low, too.",
    ),
    (
        Defect::TcDecideBeforeDurable,
        "Nobody acts on a decision before it is committed: the next coordinator may decide otherwise (KIP-98).",
    ),
    (
        Defect::TcLoadDropsPrepare,
        "A coordinator that takes over goes on with what is decided: else the markers never come (KoP 1412).",
    ),
    (
        Defect::TcLoadUncommittedPrepare,
        "A new coordinator acts on no decision that may still be lost: else a transaction is committed in one partition and aborted in another, as in Apache Kafka 4.3.0.",
    ),
    (
        Defect::TcForgetsLateAppend,
        "A coordinator goes on from no state that its log may have left: a decision that is not committed in time may be committed later.",
    ),
    (
        Defect::Tv2MarkerSameEpochOk,
        "A marker that comes late ends no other transaction (KIP-1228).",
    ),
    (
        Defect::NewTxnBeforeComplete,
        "A transaction begins after the one before has ended everywhere (KIP-98).",
    ),
    (Defect::CommitBeforeFlush, "A transaction ends after all of its records (KIP-98)."),
    (
        Defect::LsoOffByOne,
        "Readers of committed data get nothing of an open transaction, not even its first record (KIP-98).",
    ),
    (
        Defect::LsoIgnoresOpen,
        "Readers of committed data get nothing of an open transaction (KIP-98).",
    ),
    (
        Defect::AbortedListDropped,
        "A fetch that waits until a transaction has ended says that it was aborted (KAFKA-5376).",
    ),
    (
        Defect::ClientAbortFilterLoose,
        "A producer's aborted records are dropped, and the committed ones behind them are not (KIP-98).",
    ),
    (
        Defect::CommitNoGenerationCheck,
        "Only a member of the present generation moves the group's offsets (KAFKA-2555).",
    ),
    (
        Defect::TxnCommitNoFencing,
        "A transaction commits offsets only in the name of a member of the present generation (KIP-447).",
    ),
    (
        Defect::OffsetFetchUnstable,
        "Whoever takes a partition over waits for the outcome of the transaction that is about to move its offset (KIP-447).",
    ),
    (
        Defect::TxnOffsetLastWins,
        "Of two offsets the one whose record is later in the log holds, whenever its transaction ends (KAFKA-14505).",
    ),
    (
        Defect::GroupHwAfterDemotion,
        "What a coordinator appended is committed only if it still leads when it hears so (KAFKA-20634).",
    ),
    (
        Defect::LoadPartial,
        "A new coordinator answers when it knows all that its predecessors have promised (KAFKA-16030).",
    ),
    (
        Defect::DoubleAssign848,
        "What a member still has to give up stays its own, whatever it shall have next (KAFKA-16147).",
    ),
    (
        Defect::ForgetKept848,
        "A member keeps what it had until it has given it up, also if its group goes over to KIP-848 (KIP-429).",
    ),
    (
        Defect::AssignBeforeRevoke,
        "A partition is given to its new owner one round after the old one has let go (KIP-429, KAFKA-14639).",
    ),
    (
        Defect::CommitThenProcess,
        "A position that is committed before its records are processed loses them with their process.",
    ),
    (
        Defect::AutocommitLatestPoll,
        "An auto-commit takes the positions of the poll before: those of the present one are still being worked on.",
    ),
    (
        Defect::ProcessThenCommitNoDedupe,
        "An effect without an id is made again when its record comes again: dedupe in the unit that makes it.",
    ),
    (
        Defect::ZombieConsumerEffect,
        "Who lost its partition without knowing must not write to the store: its token is old.",
    ),
    (
        Defect::RandomTransactionalId,
        "A pipeline that takes a new transactional id at each start fences nobody: who lost its partitions commits for them.",
    ),
    (
        Defect::NoRewindOnAbort,
        "An abort takes back what a transaction sent, and so the input must be read again (KAFKA-17582).",
    ),
    (
        Defect::ReadUncommittedLedger,
        "Balances are what was committed: an aborted transaction's never were.",
    ),
    (
        Defect::LedgerCheckThenAct,
        "A balance is checked where it is changed: what was read a while ago is somebody else's by now (write skew).",
    ),
    (
        Defect::LedgerSplitLegs,
        "Debit and credit are one transaction: a crash between two loses the money.",
    ),
    (Defect::DedupeKeyExpiry, "What was done must be known for longer than it can come again."),
    (
        Defect::RetryFreshId,
        "A request without an answer is asked again under its own id: it may have been done.",
    ),
    (
        Defect::TornTailNoCrc,
        "Recovery ends a log before the first batch that is not whole (Kafka's analyzeAndValidateRecords).",
    ),
    (
        Defect::AppendAfterIoError,
        "After a failed write nothing is appended to that log any more (KAFKA-10778).",
    ),
    (
        Defect::CheckpointNotFsynced,
        "A checkpoint may be older than its log: recovery goes by the batches (KAFKA-9892, KAFKA-16541).",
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
