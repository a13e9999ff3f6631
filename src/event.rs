//! Events that state machines emit for checkers, in addition to their effects. An event (also
//! called a note) never changes a machine's behavior.
//!
//! Appends, truncations and messages need no event, because the driver sees them as effects.

use alloc::sync::Arc;

use bytes::Bytes;
use strum::{IntoStaticStr, VariantArray};

use crate::config::OffsetReset;
use crate::ids::{
    BrokerEpoch, ConnId, CorrelationId, LeaderEpoch, LogPoint, NodeId, Offset, PartitionEpoch,
    PartitionId, ProducerEpoch, ProducerId, QuorumEpoch, TopicId, TopicName,
};
use crate::message::quota::ByteRate;
use crate::op::{Outcome, Rebalance, SendRecord};
use crate::time::Duration;

/// The name of the metadata log in [`Event::Damaged`].
#[doc(hidden)]
pub const METADATA_LOG_NAME: &str = "metadata log";

/// An observable event. It is kept small because it shares a cache line with the other effects.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Event {
    /// This broker became a partition's leader. `start` is the leader epoch start offset (LESO).
    LeaderStarted { partition: PartitionId, leader_epoch: LeaderEpoch, start: Offset },
    /// This broker became a follower in a new leader epoch.
    FollowerStarted { partition: PartitionId, leader_epoch: LeaderEpoch, leader: NodeId },
    /// This broker no longer hosts the partition, or the partition has no leader.
    ReplicaStopped { partition: PartitionId },
    /// A replica's high watermark moved.
    HighWatermark {
        partition: PartitionId,
        leader_epoch: LeaderEpoch,
        offset: Offset,
        /// Whether this replica is the leader.
        leads: bool,
    },
    /// The leader's view of the ISR changed. See [`IsrView`].
    Isr { partition: PartitionId, view: Arc<IsrView> },
    /// A broker received its broker epoch from the controller.
    Registered { epoch: BrokerEpoch },
    /// A broker's own metadata image now shows it as fenced or unfenced.
    Fenced { fenced: bool },
    /// A broker has applied the metadata log up to and including `offset`.
    MetadataApplied { offset: Offset, state: u64 },
    /// Raft: this node's epoch and vote became durable.
    Voted { epoch: QuorumEpoch, for_node: NodeId },
    /// Raft: this node changed its role.
    RoleChanged { epoch: QuorumEpoch, role: RaftRole, leader: NodeId },
    /// Raft: this node's high watermark moved.
    QuorumHighWatermark { epoch: QuorumEpoch, offset: Offset, leads: bool },
    /// Raft: a snapshot was created or loaded. The log starts where the snapshot ends.
    Snapshot { point: LogPoint, loaded: bool },
    /// A controller has applied the committed records up to and including `offset`. `state` is a
    /// hash of its metadata image.
    StateApplied { offset: Offset, state: u64 },
    /// The controller sent a response that depends on the records below `offset`. The records below
    /// `committed` are committed.
    ControllerReplied { offset: Offset, committed: Offset },
    /// Transaction coordinator: a transactional id changed its state.
    Transaction(Arc<TransactionNote>),
    /// Group coordinator: a group changed.
    Group(Arc<GroupNote>),
    /// Group coordinator: an offset was committed.
    OffsetCommitted(Arc<OffsetNote>),
    /// An action of an application or its external store.
    Application(Arc<ApplicationNote>),
    /// A consumer without a position in a partition requested or received a reset offset.
    Reset(Arc<ResetNote>),
    /// A coverage point was reached.
    Sometimes(CoveragePoint),
    /// A Kafka setting that has no effect here was set on a topic, a broker or a group.
    SettingWithoutEffect { name: Arc<str> },
    /// A quorum voter found corrupt data on its disk and does not start. `what` names the data.
    Damaged { what: &'static str },
    /// A client exceeded a quota with this request. Its connection is muted for `time`.
    Throttled {
        request: (ConnId, CorrelationId),
        client_id: Arc<str>,
        quota: ByteRate,
        time: Duration,
    },
    /// A broker found at startup that a log has lost durable records. It now ends at `end`.
    LogIncomplete { topic: TopicName, partition: i32, end: Offset },
}

/// A coverage point: a rare code path that some run is expected to reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "kebab-case", const_into_str)]
pub enum CoveragePoint {
    /// Log recovery truncated the data after the last complete batch.
    TornTailCut,
    /// A follower truncated records that its leader does not have (KIP-101, KIP-279).
    DivergenceTruncated,
    /// A follower restarted at its leader's log start offset, because the records in between were
    /// deleted.
    FollowerReset,
    /// A leader rejected a follower's fetch because of its leader epoch (KIP-320).
    FetchFenced,
    /// A follower fetched a corrupt batch and did not append it.
    CorruptFetched,
    /// A leader rejected a corrupt batch.
    CorruptRefused,
    /// A leader acknowledged a duplicate batch that was already in its log (KIP-98).
    DuplicateAnswered,
    /// A batch was appended with `acks=all`, and the ISR then became too small.
    NotEnoughReplicasAfterAppend,
    /// A Produce request timed out while waiting for replicas.
    ProduceTimedOut,
    /// The controller rejected an ISR expansion, and the leader rolled it back (KIP-497).
    IsrExpandRolledBack,
    /// The controller refused to add a fenced broker, or one with a stale broker epoch, to an ISR
    /// (KIP-841, KIP-903).
    IneligibleReplica,
    /// The controller rejected an ISR change that was based on a stale ISR (KIP-497).
    StaleIsrRefused,
    /// An eligible leader replica (ELR) was elected because the ISR was empty (KIP-966).
    ElrElected,
    /// The last known leader was elected because the ISR and the ELR were empty (KIP-966).
    LastLeaderElected,
    /// An unclean leader election chose a replica outside the ISR and the ELR.
    UncleanElected,
    /// A partition lost its leader, and no replica could be elected.
    Leaderless,
    /// A controller lost its leadership before its records were committed, and failed the requests
    /// that depended on them.
    DecisionDropped,
    /// A broker's registration was rejected because another incarnation was still alive (KIP-631).
    RegistrationRefused,
    /// A quorum leader resigned because it lost contact with the majority (check quorum).
    CheckQuorumResigned,
    /// A voter rejected a pre-vote (KIP-996).
    PreVoteRefused,
    /// A quorum node truncated metadata records that its leader does not have.
    MetadataTruncated,
    /// A quorum node loaded a snapshot from its leader (KIP-630).
    SnapshotLoaded,
    /// A producer retried a batch that was rejected as out of order.
    OutOfOrderRetried,
    /// A producer split a batch that was too large for its topic.
    BatchSplit,
    /// A producer bumped its epoch and reset its sequence numbers (KIP-360).
    ProducerEpochBumped,
    /// A producer id ran out of epochs, and its transactional id received a new producer id.
    ProducerIdRotated,
    /// A producer failed a batch because its delivery timeout expired (KIP-91).
    BatchExpired,
    /// A consumer detected that the log was truncated below its position (KIP-320).
    ConsumerTruncated,
    /// A consumer's position was out of range.
    ConsumerReset,
    /// A consumer received records from the follower in its rack (KIP-392).
    FollowerRead,
    /// A broker throttled a producer that exceeded its quota.
    ProduceThrottled,
    /// A broker throttled a consumer that exceeded its quota.
    FetchThrottled,
}

impl CoveragePoint {
    pub const ALL: &'static [CoveragePoint] = CoveragePoint::VARIANTS;

    /// Returns the name used in reports and scenarios.
    #[must_use]
    pub const fn name(self) -> &'static str {
        self.into_str()
    }
}

/// A leader's view of the ISR. `committed` is confirmed by the controller. `maximal` is the largest
/// ISR that pending changes could produce.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct IsrView {
    pub leader_epoch: LeaderEpoch,
    pub partition_epoch: PartitionEpoch,
    pub committed: Arc<[NodeId]>,
    pub maximal: Arc<[NodeId]>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RaftRole {
    Resigned,
    Unattached,
    Prospective,
    Candidate,
    Leader,
    Follower,
}

/// The states of a transaction (KIP-98, KIP-890).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, IntoStaticStr, VariantArray)]
#[strum(const_into_str)]
pub enum TransactionState {
    Empty,
    Ongoing,
    PrepareCommit,
    PrepareAbort,
    CompleteCommit,
    CompleteAbort,
    Dead,
    /// A new producer is about to abort its predecessor's open transaction. This state is never
    /// written to the log.
    PrepareEpochFence,
}

impl TransactionState {
    /// All states. The index of a state is its number in the log.
    pub const ALL: &'static [TransactionState] = TransactionState::VARIANTS;

    /// Returns `Some(true)` while commit markers are being written, `Some(false)` while abort
    /// markers are, and `None` otherwise.
    #[must_use]
    pub const fn decision(self) -> Option<bool> {
        match self {
            TransactionState::PrepareCommit => Some(true),
            TransactionState::PrepareAbort => Some(false),
            TransactionState::Empty
            | TransactionState::Ongoing
            | TransactionState::CompleteCommit
            | TransactionState::CompleteAbort
            | TransactionState::Dead
            | TransactionState::PrepareEpochFence => None,
        }
    }

    /// Returns Kafka's name for the state.
    #[must_use]
    pub const fn name(self) -> &'static str {
        self.into_str()
    }
}

/// A state transition. It is emitted twice: when its record is appended to the coordinator's log,
/// and when that record is committed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct TransactionNote {
    pub transactional_id: Arc<str>,
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
    pub from: TransactionState,
    pub to: TransactionState,
    /// The partition of `__transaction_state` that holds the record at `offset`.
    pub shard: i32,
    pub offset: Offset,
    /// The leader epoch of the coordinator's partition.
    pub coordinator_epoch: LeaderEpoch,
    pub committed: bool,
    /// The partitions in the transaction.
    pub partitions: Arc<[(TopicName, i32)]>,
}

/// A group's state according to the coordinator's committed log.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct GroupNote {
    pub group: Arc<str>,
    /// The generation of a classic group, or the group epoch of a KIP-848 group.
    pub generation: i32,
    pub shard: i32,
    pub coordinator_epoch: LeaderEpoch,
    pub members: Arc<[GroupMemberNote]>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct GroupMemberNote {
    pub member: Arc<str>,
    /// The generation, or the member epoch.
    pub epoch: i32,
    pub assigned: Arc<[(TopicName, i32)]>,
    /// The partitions that are being revoked and that the member may still own.
    pub revoking: Arc<[(TopicName, i32)]>,
}

/// A committed offset. It is emitted when its record, or its transaction's marker, is committed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct OffsetNote {
    pub group: Arc<str>,
    pub topic: TopicName,
    /// The topic id, or [`TopicId::ZERO`] if the record has none.
    pub topic_id: TopicId,
    pub partition: i32,
    /// The committed offset, or [`Offset::NONE`] if it was deleted.
    pub offset: Offset,
    pub member: Arc<str>,
    pub generation: i32,
    /// The producer id and epoch, if the offset was committed in a transaction.
    pub producer: Option<(ProducerId, ProducerEpoch)>,
    pub shard: i32,
    /// The offset in the coordinator's log.
    pub at: Offset,
    /// The leader epoch of the coordinator's partition.
    pub coordinator_epoch: LeaderEpoch,
}

/// An offset reset of a consumer. The partition has no committed offset, or the offset is out of
/// range.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ResetNote {
    pub topic: TopicName,
    pub partition: i32,
    pub to: OffsetReset,
    /// The new position, or [`Offset::NONE`] when the request is sent.
    pub offset: Offset,
}

/// An action of an application.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ApplicationNote {
    /// A record is fully processed: its output is acknowledged and the store has responded. With
    /// exactly-once delivery, its transaction is about to be committed.
    Processed { group: Arc<str>, topic: TopicName, partition: i32, offset: Offset },
    /// The store changed these balances atomically.
    Applied(AppliedNote),
    /// A message was scheduled for retry number `attempt`.
    Retried { group: Arc<str>, id: Arc<str>, attempt: u32 },
    /// A message was sent to the dead-letter topic.
    DeadLettered { group: Arc<str>, id: Arc<str> },
    /// A message or request had already been handled.
    Duplicate { group: Arc<str>, id: Arc<str> },
    /// A record's value could not be decoded in the application's format.
    Malformed(MalformedNote),
    /// A record was emitted to a topic that does not exist.
    Astray(AstrayNote),
    /// The state of a partition was restored from its changelog.
    Restored(RestoredNote),
    /// A rebalance changed the process's assignment.
    Rebalanced { group: Arc<str>, change: Arc<Rebalance> },
    /// The send of an output record failed.
    Unsent(UnsentNote),
    /// A processor was invoked on a record. The simulator emits this note, not the application.
    Worked(WorkedNote),
    /// The counts since the process last emitted this note.
    Counters { group: Arc<str>, counters: Counters },
}

impl ApplicationNote {
    /// Returns whether the note exists only for human-readable reports. Its information is also
    /// available elsewhere.
    #[must_use]
    pub fn is_aside(&self) -> bool {
        matches!(
            self,
            ApplicationNote::Rebalanced { .. }
                | ApplicationNote::Unsent(_)
                | ApplicationNote::Worked(_)
        )
    }
}

/// The state of one partition after it was restored from a changelog.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RestoredNote {
    /// The application process.
    pub by: Arc<str>,
    pub changelog: TopicName,
    pub partition: i32,
    /// The changelog offset up to which records were read (exclusive).
    pub upto: Offset,
    /// The [`digest`](crate::client::app::processor::digest) of the restored state.
    pub digest: u64,
}

/// One invocation of a processor on a record, with the actions that it requested.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct WorkedNote {
    pub group: Arc<str>,
    pub topic: TopicName,
    pub partition: i32,
    pub offset: Offset,
    pub key: Option<Bytes>,
    /// The attempt number, starting at 1.
    pub attempt: u32,
    pub emitted: Arc<[SendRecord]>,
    /// The redelivery delay, if the record is not done.
    pub again_after: Option<Duration>,
}

/// A failed send of an application's output record.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct UnsentNote {
    /// The topic of the input record. `partition` and `offset` also refer to the input.
    pub topic: TopicName,
    pub partition: i32,
    pub offset: Offset,
    /// The destination topic.
    pub to: TopicName,
    pub outcome: Outcome,
}

/// A record whose value cannot be decoded.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct MalformedNote {
    pub group: Arc<str>,
    pub topic: TopicName,
    pub partition: i32,
    pub offset: Offset,
    /// The name of the expected format.
    pub format: Arc<str>,
    pub reason: Arc<str>,
}

/// An output record whose destination topic does not exist.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AstrayNote {
    pub group: Arc<str>,
    pub topic: TopicName,
    pub partition: i32,
    pub offset: Offset,
    /// The destination topic.
    pub to: TopicName,
}

/// One atomic change of an external store.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AppliedNote {
    /// The id of the request.
    pub id: Arc<str>,
    /// The application process that sent the request.
    pub by: Arc<str>,
    /// Whether the request set a value unconditionally instead of applying a delta.
    pub overwrites: bool,
    pub changes: Arc<[AppliedChange]>,
}

/// The change to one key.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AppliedChange {
    pub key: Arc<str>,
    pub delta: i64,
    /// The value after the change.
    pub balance: i64,
}

/// An application's counters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Counters {
    /// Output records that were acknowledged.
    pub published: u64,
    /// Records polled.
    pub received: u64,
    /// Records that were fully processed. With exactly-once delivery, they are counted when the
    /// commit of their transaction starts.
    pub processed: u64,
    /// Attempts that failed.
    pub failed: u64,
    /// Messages that were scheduled for a retry.
    pub retried: u64,
    pub dead_lettered: u64,
    pub duplicates: u64,
    /// The number of times polling paused because the buffer was full.
    pub paused: u64,
    /// The highest number of records in progress at the same time.
    pub busiest: u64,
}

impl Counters {
    /// Merges the counts in `more` into these.
    pub fn add(&mut self, more: &Counters) {
        let Counters {
            published,
            received,
            processed,
            failed,
            retried,
            dead_lettered,
            duplicates,
            paused,
            busiest,
        } = more;
        self.published += published;
        self.received += received;
        self.processed += processed;
        self.failed += failed;
        self.retried += retried;
        self.dead_lettered += dead_lettered;
        self.duplicates += duplicates;
        self.paused += paused;
        self.busiest = self.busiest.max(*busiest);
    }
}
