//! Checkers: what must stay true.
//!
//! The oracle sees every effect of every process and keeps a shadow of it that no process can see:
//! what each replica's disk holds, and what was ever committed. Every check is incremental, so that
//! all of them run after every event. `docs/reading-a-run.md` explains the codes: R (replication),
//! K (metadata quorum), P (producers), T (transactions), G (groups), A and L (applications), J (the
//! Jepsen Kafka anomalies).
//!
//! It learns of things in three files: `server` (effects of brokers and controllers), `outcome`
//! (what clients are told) and `application` (what applications note). The first finds out what is
//! `committed`, and keeps the `metadata` image.

mod application;
mod client;
pub mod codecs;
mod committed;
mod compaction;
mod cycle;
mod found;
mod group;
mod hole;
mod metadata;
mod outcome;
pub mod panics;
mod partition;
mod payload;
mod producer;
mod proposals;
mod quorum;
mod retry;
mod rule;
mod server;
mod shadow;
mod tally;
#[cfg(test)]
mod tests;
mod transaction;
pub mod words;

use std::collections::{BTreeMap, BTreeSet};

use indexmap::IndexMap;
use rustc_hash::FxBuildHasher;
use seedlog::config::{IsolationLevel, OffsetReset};
use seedlog::ids::{NodeId, Offset, PartitionId, TopicId, TopicName};
use seedlog::metadata::Image;
use seedlog::record::BatchHeader;
use seedlog::time::{Duration, Instant, Timestamp};

use application::Applications;
pub use application::{
    Content, Duty, Function, Invariant, Makes, Pipeline, Promise, Values, Visible,
};
use client::RecordHistory;
pub use client::{Misplaced, Promises};
use cycle::Cycles;
pub use cycle::{Cycle, Dependency, Graph};
pub use found::Found;
use group::Groups;
pub use group::is_stray;
pub use hole::Hole;
use partition::{Partition, Surroundings};
pub use payload::{RecordId, Tag};
use quorum::Quorum;
pub use rule::rule;
use server::Server;
use shadow::ShadowLog;
use tally::Tally;
pub use tally::{Check, Count, Violation};
use transaction::Transactions;
pub use transaction::{Decision, Fate, TransactionRef};

/// What the oracle has to know beforehand.
#[derive(Clone, Debug)]
pub struct CheckSettings {
    pub voters: Vec<NodeId>,
    pub promises: Promises,
    /// The highest sequence number; 0 comes next.
    pub sequence_max: i32,
    /// `producer.id.expiration.ms`.
    pub producer_expiration: Duration,
    /// Whether partitions keep eligible leader replicas (KIP-966).
    pub elr_enabled: bool,
    /// The `isolation.level` of consumers.
    pub isolation: IsolationLevel,
    /// The `auto.offset.reset` of consumers.
    pub reset: OffsetReset,
    /// How long a transaction may be ongoing: its timeout, and the time until its coordinator
    /// notices that it has expired.
    pub transaction_limit: Duration,
    /// Applications, and what they promise.
    pub pipelines: Vec<Pipeline>,
    /// Users' own applications, with what they have to make of each record.
    pub duties: Vec<Duty>,
}

/// All checkers of one run.
#[derive(Clone, Debug)]
pub struct Checkers {
    settings: CheckSettings,
    tally: Tally,
    quorum: Quorum,
    image: Image,
    partitions: IndexMap<PartitionId, Partition, FxBuildHasher>,
    /// All topic names so far: a topic that reuses one may meet producer sessions older than
    /// itself.
    names: BTreeSet<TopicName>,
    /// The topics that were deleted.
    removed: BTreeSet<TopicId>,
    reborn: BTreeMap<TopicId, Birth>,
    /// Where in the metadata log the min.insync.replicas of a topic was raised last.
    raised: BTreeMap<TopicId, Offset>,
    /// Partitions for which an operator has asked for an unclean election.
    unclean: BTreeSet<PartitionId>,
    nodes: BTreeMap<NodeId, Server>,
    history: RecordHistory,
    transactions: Transactions,
    groups: Groups,
    applications: Applications,
    cycles: Cycles,
    asked: Option<retry::LastProduce>,
    /// Whether all wall clocks agree with the simulated time.
    steady: bool,
}

/// When a topic was created whose name had been used before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Birth {
    /// The number of the event.
    event: u64,
    /// Where in the metadata log.
    at: Offset,
}

/// Whether a broker runs in the incarnation that the controller has registered.
fn is_current(image: &Image, nodes: &BTreeMap<NodeId, Server>, node: NodeId) -> bool {
    let Some(state) = nodes.get(&node) else { return false };
    let Some(broker) = image.brokers.get(&node) else { return false };
    state.running && state.registered == Some(broker.epoch)
}

impl Checkers {
    #[must_use]
    pub fn new(settings: CheckSettings) -> Self {
        let quorum = Quorum::new(settings.voters.iter().copied());
        let applications = Applications::new(&settings.pipelines, &settings.duties);
        Checkers {
            settings,
            tally: Tally::default(),
            quorum,
            image: Image::default(),
            partitions: IndexMap::default(),
            names: BTreeSet::new(),
            removed: BTreeSet::new(),
            reborn: BTreeMap::new(),
            raised: BTreeMap::new(),
            unclean: BTreeSet::new(),
            nodes: BTreeMap::new(),
            history: RecordHistory::default(),
            transactions: Transactions::default(),
            groups: Groups::default(),
            applications,
            cycles: Cycles::default(),
            asked: None,
            steady: true,
        }
    }

    /// Splits the oracle: a partition to work on, what surrounds it, and the tally.
    fn with_partition<T>(
        &mut self,
        id: PartitionId,
        work: impl FnOnce(&mut Partition, &Surroundings<'_>, &mut Tally) -> T,
    ) -> T {
        let Checkers { image, partitions, nodes, raised, tally, .. } = self;
        let current = |node: NodeId| is_current(image, nodes, node);
        let raised = raised.get(&id.topic);
        let has_heard = |node: NodeId| {
            raised.is_none_or(|at| nodes.get(&node).is_some_and(|state| state.applied >= *at))
        };
        let topic = image.topics.get(&id.topic);
        let state = topic.and_then(|it| it.partitions.get(usize::try_from(id.partition).ok()?));
        let configured = topic.map_or(1, |topic| topic.config.min_insync_replicas);
        let replicas = state.map_or(1, |state| state.replicas.len());
        let around = Surroundings {
            image: state.map(|state| &**state),
            min_insync_replicas: usize::try_from(configured)
                .unwrap_or(usize::MAX)
                .min(replicas)
                .max(1),
            current: &current,
            has_heard: &has_heard,
        };
        let partition = partitions.entry(id).or_insert_with(|| Partition::new(id));
        work(partition, &around, tally)
    }

    /// Sets the simulated time and the number of the event that comes next.
    pub fn at(&mut self, now: Instant, event: u64) {
        self.tally.at(now, event);
    }

    #[must_use]
    pub fn violations(&self) -> &[Violation] {
        self.tally.violations()
    }

    #[must_use]
    pub fn count(&self, check: Check) -> Count {
        self.tally.count(check)
    }

    /// A rule that is watched elsewhere was checked once.
    pub fn expect(&mut self, check: Check, holds: bool, detail: impl FnOnce() -> String) {
        self.tally.expect(check, holds, detail);
    }

    /// Where the batches begin that a replica has written from an offset on.
    pub fn written(
        &self,
        node: NodeId,
        id: PartitionId,
        from: Offset,
    ) -> impl Iterator<Item = Offset> {
        let log = self.partitions.get(&id).and_then(|partition| partition.held(node));
        log.into_iter().flat_map(move |log| log.from(from)).map(|batch| batch.base)
    }

    /// The greatest timestamp of the whole batches that a replica has below an offset.
    pub fn newest_below(&self, node: NodeId, id: PartitionId, end: Offset) -> Option<Timestamp> {
        let log = self.partitions.get(&id)?.held(node)?;
        let batches = log.holding(log.start()).take_while(|batch| batch.last < end);
        batches.flat_map(|batch| BatchHeader::parse(&batch.bytes)).map(|it| it.max_timestamp).max()
    }

    /// The scenario is meant to break a promise: holes of Kafka's own count as violations, too.
    pub fn show_holes(&mut self) {
        self.tally.holes.show();
    }

    /// The holes of Kafka's own that were met, and how often.
    pub fn holes(&self) -> impl Iterator<Item = (Hole, u64)> {
        self.tally.holes.met()
    }

    /// The committed metadata, as the oracle has read it from the log.
    #[must_use]
    pub fn image(&self) -> &Image {
        &self.image
    }

    /// An operator asks for an unclean election in that partition.
    pub fn allow_unclean(&mut self, id: PartitionId) {
        self.unclean.insert(id);
    }

    /// The network may deliver a message twice, which a real connection never does. One copy of a
    /// batch may then be appended although the other was refused as out of order. If its producer
    /// sends it again in a new session, it is in the log twice. J2 still counts for all other
    /// records, and P2 within a session.
    pub fn excuse_second_copies(&mut self) {
        self.history.excuses_copied = true;
    }

    /// Whether only such records were committed more than once.
    pub fn are_doubles_excused(&self) -> bool {
        !self.history.has_own_doubles
    }

    /// How many records were committed behind later ones of their producer.
    #[must_use]
    pub fn reordered(&self) -> u64 {
        self.history.reordered().values().map(|oddity| oddity.count).sum()
    }

    /// The same by partition.
    #[must_use]
    pub fn overtaken(&self) -> &BTreeMap<PartitionId, Misplaced> {
        self.history.reordered()
    }

    /// Records that were committed more than once, by partition.
    #[must_use]
    pub fn doubled(&self) -> &BTreeMap<PartitionId, Misplaced> {
        self.history.doubled()
    }

    /// A server's wall clock is wrong: what expires by it may do so at any time.
    pub fn doubt_clocks(&mut self) {
        self.steady = false;
    }

    /// How many commits of members that had lost their place were refused.
    #[must_use]
    pub fn refused_commits(&self) -> u64 {
        self.groups.refused()
    }

    /// How far a partition was ever committed.
    #[must_use]
    pub fn committed_end(&self, id: PartitionId) -> Offset {
        self.partitions.get(&id).map_or(Offset::ZERO, Partition::true_high_watermark)
    }

    /// How many batches the oracle keeps, and how many records it can look up.
    #[must_use]
    pub fn size(&self) -> (usize, usize) {
        let partitions = self.partitions.values().map(Partition::batches);
        let others = self.transactions.size() + self.groups.size() + self.cycles.size();
        (partitions.sum::<usize>() + self.quorum.batches(), self.history.size() + others)
    }
}
