//! The list of invariants, and the counts and violations of a run.

use seedlog::time::Instant;
use strum::VariantArray;

use super::known_issue::KnownIssues;
use super::subject::{Detail, Subject};

/// The part of the system that a property concerns. It selects the events and the mitigations that
/// are relevant to a violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Family {
    Replication,
    Quorum,
    Producer,
    /// What clients observe.
    History,
    Transaction,
    Group,
    Application,
    Ledger,
    User,
    Conformance,
    Progress,
    /// The script, claims and limits of the scenario.
    Scenario,
    Panic,
}

/// Defines [`Check`] with a required family, code, names and description for each variant. A macro
/// is used because strum's messages are optional.
macro_rules! checks {
    ($(
        [$family:ident]
        $($variant:ident = $code:literal $id:literal $name:literal $claim:literal,)*
    )*) => {
        /// An invariant that the simulator checks.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, VariantArray)]
        pub enum Check {
            $($(#[doc = concat!($name, ": ", $claim)] $variant,)*)*
        }

        impl Check {
            /// Returns the code that JSON reports and recordings use.
            #[must_use]
            pub const fn code(self) -> &'static str {
                match self { $($(Check::$variant => $code,)*)* }
            }

            /// Returns the name that messages, scenarios and `sim describe` use.
            #[must_use]
            pub const fn id(self) -> &'static str {
                match self { $($(Check::$variant => $id,)*)* }
            }

            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $($(Check::$variant => $name,)*)* }
            }

            /// Returns a one-sentence description of the invariant.
            #[must_use]
            pub const fn claim(self) -> &'static str {
                match self { $($(Check::$variant => $claim,)*)* }
            }

            #[must_use]
            pub const fn family(self) -> Family {
                match self { $($(Check::$variant)|* => Family::$family,)* }
            }
        }
    };
}

checks! {
    [Replication]
    LogMatching = "R1" "replicas-match" "LogMatching"
        "two replicas hold the same batches below both of their high watermarks",
    EpochOffsetUnique = "R2" "unique-epoch-offset" "EpochOffsetUnique"
        "each (leader epoch, offset) is written with only one content",
    LeaderCompleteness = "R3" "leader-complete" "LeaderCompleteness"
        "the leader of the current epoch holds every committed record",
    CandidateCompleteness = "R4" "isr-complete" "LeaderCandidateCompleteness"
        "every running member of the ISR and ELR holds every committed record",
    QuorumSuperset = "R5" "isr-covers-candidates" "ReplicationQuorumSuperset"
        "the ISR that a leader waits for contains every replica that the controller may elect",
    ConsistentRead = "R6" "committed-unchanged" "ConsistentRead"
        "the record committed at an offset never changes, and a leader's high watermark never \
         decreases",
    MetadataSane = "R7" "consistent-metadata" "MetadataSane"
        "partition metadata is consistent: the ISR is within the replicas, the leader is in the \
         ISR, and the ELR and ISR are disjoint",
    Bounds = "R8" "offset-bounds" "Bounds"
        "log start <= high watermark <= log end",
    OneLeaderPerEpoch = "R9" "one-leader-per-epoch" "OneLeaderPerEpoch"
        "at most one broker leads a partition in a leader epoch",
    EpochsMonotone = "R10" "epochs-increase" "EpochsMonotone"
        "no durable epoch decreases, and each broker incarnation has only one epoch",
    AckedDurable = "R11" "acknowledged-durable" "AckedDurable"
        "a record acknowledged with acks=all is committed and remains on at least one replica",
    Compaction = "R12" "safe-compaction" "CompactionKeeps"
        "compaction removes only superseded records, aborted records and expired tombstones",

    [Quorum]
    ElectionSafety = "K1" "one-quorum-leader" "ElectionSafety"
        "at most one controller leads a quorum epoch",
    QuorumLeaderCompleteness = "K2" "quorum-leader-complete" "QuorumLeaderCompleteness"
        "a new quorum leader holds every committed metadata record",
    QuorumLogMatching = "K3" "quorum-logs-match" "QuorumLogMatching"
        "metadata logs have the same content at each (epoch, offset) and at each committed offset",
    MonotonicHighWatermark = "K4" "quorum-high-watermark" "MonotonicHighWatermark"
        "the high watermark that quorum leaders report never decreases",
    MajorityReachedHighWatermark = "K5" "majority-flushed" "MajorityReachedHighWatermark"
        "a majority of voters has flushed everything below the leader's high watermark",
    VoteOnce = "K6" "one-vote-per-epoch" "VoteOnce"
        "a voter casts at most one durable vote per epoch",
    StateMachineAgreement = "K7" "same-metadata" "StateMachineAgreement"
        "all nodes that applied the metadata log up to the same offset have the same state",
    SnapshotDiscipline = "K8" "committed-snapshot" "SnapshotAtLogStart"
        "a snapshot covers only committed records, and a leader never loads one",
    NoUncommittedReply = "K9" "committed-responses" "NoUncommittedReply"
        "the controller's responses reflect only committed metadata",

    [Producer]
    SequenceContiguity = "P1" "contiguous-sequences" "SequenceContiguity"
        "a producer session's committed batches have contiguous sequences from 0",
    NoDuplicate = "P2" "idempotent-write" "NoDuplicate"
        "an idempotent producer session never commits a record twice",
    ProducerOrder = "P3" "producer-order" "ProducerOrder"
        "the log holds the records of a producer session in the order they were sent",
    AckTruth = "P4" "acknowledged-offset" "AckTruth"
        "an acknowledged offset holds exactly the acknowledged record",
    ProducerEpochMonotone = "P5" "producer-epoch-order" "ProducerEpochMonotone"
        "a producer's epoch never decreases within a partition's log",
    RetryRecognised = "P6" "retry-recognized" "RetryRecognised"
        "a retry of one of the producer's last five batches in the leader's log is not rejected \
         as out of order",

    [History]
    InconsistentOffsets = "J1" "same-record-at-offset" "inconsistent-offsets"
        "all consumers read the same record at an offset",
    Duplicate = "J2" "one-offset-per-record" "duplicate"
        "each record is committed at only one offset",
    AbortedRead = "J3" "no-failed-read" "G1a"
        "a record whose send definitely failed is never read",
    LostWrite = "J4" "no-lost-write" "lost-write"
        "no acknowledged record is missing between records that were read",
    PollSkip = "J5" "no-poll-skip" "poll-skip"
        "a consumer's polls never skip a record",
    NonmonotonicPoll = "J6" "poll-order" "nonmonotonic-poll"
        "a consumer's polls never move backward",
    NonmonotonicSend = "J7" "send-order" "nonmonotonic-send"
        "a producer's acknowledged sends have increasing offsets",
    Unseen = "J8" "all-records-read" "unseen"
        "every acknowledged record is read by the end of the run",
    IntermediateRead = "J9" "no-partial-read" "G1b"
        "a consumer never sees only part of a transaction's writes to a partition",
    PrecommittedRead = "J10" "no-read-of-own-write" "precommitted-read"
        "a transaction never reads its own writes",
    CircularRead = "J11" "no-circular-read" "G1c"
        "transactions never read each other's writes in a cycle",
    StaleRead = "J12" "no-stale-balance" "stale-balance"
        "no ledger request acts on a balance that another request has since changed",

    [Transaction]
    LegalTransition = "T1" "transaction-states" "LegalTxnTransition"
        "a transactional ID makes only the state transitions that the protocol allows",
    MarkerAttribution = "T2" "transaction-markers" "MarkerAttribution"
        "a marker ends exactly the open records of one transaction, as its coordinator decided",
    AtomicVisibility = "T3" "atomic-visibility" "AtomicVisibility"
        "either all records of a transaction become visible, or none do",
    NoAbortedRead = "T4" "no-aborted-read" "NoAbortedRead"
        "a read_committed consumer receives no record of an aborted or open transaction",
    NoHangingTransaction = "T5" "no-hanging-transaction" "NoHangingTxn"
        "at the end of the run, no open transaction blocks read_committed consumers",
    LastStableBound = "T6" "last-stable-offset" "LSOBound"
        "a broker's last stable offset never passes the first record of an open transaction",
    SingleDecision = "T7" "single-decision" "SingleDecision"
        "a transaction is decided once, and the decision takes effect only after it is committed \
         to the log",
    Fencing = "T8" "producer-fencing" "Fencing"
        "after a producer receives its epoch, no write from an earlier epoch of its ID is accepted",
    OutcomeTruth = "T9" "reported-outcome" "OutcomeTruth"
        "the transaction outcome reported to a client matches what consumers see",
    OffsetOutputAtomic = "T10" "atomic-offsets" "OffsetOutputAtomic"
        "a transaction's offset commits are applied if and only if its records are visible",

    [Group]
    SingleOwner = "G1" "single-assignment" "SingleOwner"
        "a partition is assigned to at most one member of a group",
    NoTwoBelievers = "G2" "single-owner" "NoTwoBelievers"
        "no two unfenced members of a group act as the owner of the same partition",
    OffsetMonotone = "G3" "commit-order" "OffsetMonotone"
        "a group's committed offset never decreases unless it is reset",
    CommitFencing = "G4" "commit-fencing" "CommitFencing"
        "an offset commit is accepted only from a current member of the group",
    AckedCommitDurable = "G6" "commit-durable" "AckedCommitDurable"
        "an acknowledged offset commit is in the committed log and is not lost",
    ResetPolicy = "G7" "offset-reset-policy" "ResetPolicy"
        "a consumer without a position starts where auto.offset.reset specifies, and skips \
         nothing else",

    [Application]
    AtLeastOnce = "A1" "at-least-once" "AtLeastOnce"
        "every input record below the group's committed offset was processed",
    ExactlyOnce = "A2" "exactly-once" "ExactlyOnce"
        "each input record produces its expected output, no more often than the delivery \
         guarantee allows",
    PerKeyOrder = "A3" "order-per-key" "PerKeyOrder"
        "the outputs for one key keep the order of their inputs",

    [Ledger]
    Conservation = "L1" "money-conserved" "Conservation"
        "money is neither created nor lost",
    NoOverdraft = "L2" "no-overdraft" "NoOverdraft"
        "no account falls below its limit",
    NoDoubleSpend = "L3" "no-double-spend" "NoDoubleSpend"
        "no request moves its money twice, and no funding pays out more than its amount",
    DeterministicFold = "L4" "balance-matches-postings" "DeterministicFold"
        "an account's state equals the sum of its committed postings",

    [User]
    UserInvariant = "U1" "user-invariant" "user"
        "a user-defined invariant holds",

    [Conformance]
    AnsweredInTime = "D1" "timely-response" "AnsweredInTime"
        "each request gets one response, as soon as possible and within its timeout",
    NoFlood = "D2" "retry-backoff" "NoFlood"
        "no process retries the same request repeatedly without backoff",
    TrueAnswer = "D3" "broker-responses" "TrueAnswer"
        "a broker's responses match the state of its replicas, and every error has a cause",
    JustReplica = "D4" "replica-roles" "JustReplica"
        "replica roles follow the metadata, and ISRs and high watermarks follow the fetches of \
         their epoch",
    LogKnowledge = "D5" "log-state" "LogKnowledge"
        "a log's epoch, producer and transaction state matches its batches",
    LogKeeping = "D6" "log-retention" "LogKeeping"
        "a log is flushed, deleted and compacted as its settings specify, and never deleted early",
    JustVoter = "D7" "raft-voting" "JustVoter"
        "a controller votes, leads and resigns only as Raft allows, and persists its votes and \
         epochs",
    JustController = "D8" "controller-changes" "JustController"
        "the controller carries out valid requests and makes no change without a cause",
    JustClient = "D9" "client-calls" "JustClient"
        "a client completes each call once and on time, and follows its settings",
    Stabilization = "D10" "stabilization" "Calm"
        "after faults end, the cluster stabilizes: no request is rejected or delayed, and no \
         process is fenced or reset",
    JustCoordinator = "D11" "coordinator-timeouts" "JustCoordinator"
        "a coordinator removes exactly the members and transactions that time out, and rejects \
         old epochs",
}

impl Check {
    pub const ALL: &'static [Check] = Check::VARIANTS;

    /// Returns the check whose evaluations a counter such as `check.isr-complete` counts.
    #[must_use]
    pub fn of_counter(counter: &str) -> Option<Check> {
        let name = counter.strip_prefix("check.")?;
        Check::ALL.iter().copied().find(|check| check.id() == name || check.code() == name)
    }

    /// Returns the user-facing name of the property that this check shares with related checks.
    #[must_use]
    pub const fn group(self) -> &'static str {
        match self {
            Check::LogMatching
            | Check::EpochOffsetUnique
            | Check::QuorumSuperset
            | Check::ConsistentRead
            | Check::MetadataSane
            | Check::Bounds
            | Check::OneLeaderPerEpoch
            | Check::EpochsMonotone => "replica consistency",
            Check::LeaderCompleteness
            | Check::CandidateCompleteness
            | Check::AckedDurable
            | Check::Compaction
            | Check::AckTruth
            | Check::LostWrite
            | Check::Unseen => "no loss of acknowledged records",
            Check::ElectionSafety
            | Check::QuorumLeaderCompleteness
            | Check::QuorumLogMatching
            | Check::MonotonicHighWatermark
            | Check::MajorityReachedHighWatermark
            | Check::VoteOnce
            | Check::StateMachineAgreement
            | Check::SnapshotDiscipline
            | Check::NoUncommittedReply => "metadata quorum safety",
            Check::SequenceContiguity
            | Check::NoDuplicate
            | Check::ProducerEpochMonotone
            | Check::RetryRecognised
            | Check::Duplicate => "producer idempotence",
            Check::ProducerOrder
            | Check::NonmonotonicSend
            | Check::NonmonotonicPoll
            | Check::PerKeyOrder => "ordering per partition",
            Check::InconsistentOffsets | Check::AbortedRead | Check::PollSkip => "consistent reads",
            Check::IntermediateRead
            | Check::PrecommittedRead
            | Check::CircularRead
            | Check::AtomicVisibility
            | Check::NoAbortedRead
            | Check::LastStableBound
            | Check::OutcomeTruth
            | Check::OffsetOutputAtomic => "atomic visibility of transactions",
            Check::LegalTransition
            | Check::MarkerAttribution
            | Check::NoHangingTransaction
            | Check::SingleDecision
            | Check::Fencing => "transaction completion and fencing",
            Check::SingleOwner | Check::NoTwoBelievers => "consumer group ownership",
            Check::OffsetMonotone
            | Check::CommitFencing
            | Check::AckedCommitDurable
            | Check::ResetPolicy => "consumer offsets",
            Check::AtLeastOnce | Check::ExactlyOnce => "processing guarantees",
            Check::StaleRead
            | Check::Conservation
            | Check::NoOverdraft
            | Check::NoDoubleSpend
            | Check::DeterministicFold => "ledger balances",
            Check::UserInvariant => "user-defined invariants",
            Check::AnsweredInTime
            | Check::NoFlood
            | Check::TrueAnswer
            | Check::JustReplica
            | Check::LogKnowledge
            | Check::LogKeeping
            | Check::JustVoter
            | Check::JustController
            | Check::JustClient
            | Check::Stabilization
            | Check::JustCoordinator => "protocol conformance",
        }
    }

    fn concerns_quorum(self) -> bool {
        self.family() == Family::Quorum || self == Check::JustVoter
    }

    /// Returns whether the check concerns the records that consumers fetch.
    const fn concerns_reads(self) -> bool {
        matches!(
            self,
            Check::InconsistentOffsets
                | Check::LostWrite
                | Check::PollSkip
                | Check::Unseen
                | Check::IntermediateRead
                | Check::PrecommittedRead
                | Check::CircularRead
                | Check::NoAbortedRead
                | Check::LastStableBound
        )
    }

    #[expect(clippy::as_conversions, reason = "only a cast returns the index of a variant")]
    const fn index(self) -> usize {
        self as usize
    }
}

/// How often an invariant was checked and how often it was violated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Count {
    pub checked: u64,
    pub violations: u64,
}

/// One violation of an invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    pub check: Check,
    /// Simulated time.
    pub at: Instant,
    /// The number of the event after which the violation was detected.
    pub event: u64,
    /// A message that describes the conflicting facts.
    pub detail: String,
    /// The processes, partitions, groups and records that the violation concerns.
    pub subject: Subject,
}

/// The maximum number of violations kept per run. A faulty core can cause thousands.
const MAX_VIOLATIONS: usize = 32;

/// The counts of every check, and the first violations.
#[derive(Clone, Debug)]
pub struct CheckResults {
    counts: [Count; Check::ALL.len()],
    violations: Vec<Violation>,
    pub issues: KnownIssues,
    now: Instant,
    event: u64,
}

impl Default for CheckResults {
    fn default() -> Self {
        CheckResults {
            counts: [Count::default(); Check::ALL.len()],
            violations: Vec::new(),
            issues: KnownIssues::default(),
            now: Instant::ZERO,
            event: 0,
        }
    }
}

impl CheckResults {
    /// Sets the time and number of the current event.
    pub fn at(&mut self, now: Instant, event: u64) {
        self.now = now;
        self.event = event;
    }

    /// Returns the number of the current event.
    #[must_use]
    pub fn event(&self) -> u64 {
        self.event
    }

    /// Returns the simulated time of the current event.
    #[must_use]
    pub fn now(&self) -> Instant {
        self.now
    }

    /// Records that an invariant held `times` times.
    pub fn held(&mut self, check: Check, times: u64) {
        self.counts[check.index()].checked += times;
    }

    /// Records one evaluation of an invariant. Calls `detail` only if `holds` is false.
    #[inline]
    pub(crate) fn expect(&mut self, check: Check, holds: bool, detail: impl FnOnce() -> Detail) {
        self.held(check, 1);
        if !holds {
            self.violated(check, detail);
        }
    }

    /// Records a violation. Kept out of line so that formatting does not slow down passing checks.
    #[cold]
    #[inline(never)]
    fn violated(&mut self, check: Check, detail: impl FnOnce() -> Detail) {
        if self.count_violation(check) {
            self.keep_violation(check, detail());
        }
    }

    /// Returns whether there is room for its detail. Each caller has a copy of `violated`, so the
    /// work is done here.
    #[inline(never)]
    fn count_violation(&mut self, check: Check) -> bool {
        self.counts[check.index()].violations += 1;
        self.violations.len() < MAX_VIOLATIONS
    }

    #[inline(never)]
    fn keep_violation(&mut self, check: Check, Detail { text, mut subject }: Detail) {
        subject.is_quorum = check.concerns_quorum();
        subject.is_read = check.concerns_reads();
        let at = self.now;
        let event = self.event;
        self.violations.push(Violation { check, at, event, detail: text, subject });
    }

    #[must_use]
    pub fn count(&self, check: Check) -> Count {
        self.counts[check.index()]
    }

    /// Returns the first violations, in the order of detection.
    #[must_use]
    pub fn violations(&self) -> &[Violation] {
        &self.violations
    }
}
