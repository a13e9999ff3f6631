//! The invariant checkers of the simulator.
//!
//! The checkers observe every effect of every process and keep shadow state that no process can
//! see: the contents of each replica's disk, and everything that was ever committed. Every check is
//! incremental, so all checks run after every event. `docs/reference/output.md` explains the codes:
//! R (replication), K (metadata quorum), P (producers), T (transactions), G (groups), A and L
//! (applications), J (the Jepsen Kafka anomalies) and D (conformance).
//!
//! Observations enter through three modules: `server` (effects of brokers and controllers),
//! `outcome` (results that clients receive) and `application` (events of applications). `server`
//! passes newly committed batches to `committed` and `metadata`.

mod application;
mod checks;
mod client;
pub mod codecs;
mod committed;
mod compaction;
mod cycle;
mod external;
mod group;
mod known_issue;
mod metadata;
pub mod naming;
mod outcome;
pub mod panics;
mod partition;
mod payload;
mod producer;
mod property;
mod proposals;
mod quorum;
mod readable;
mod retry;
mod rule;
mod server;
mod shadow;
mod subject;
#[cfg(test)]
mod tests;
mod transaction;

use std::collections::{BTreeMap, BTreeSet};

use indexmap::IndexMap;
use rustc_hash::FxBuildHasher;
use seedlog::config::{ExtraSettings, IsolationLevel, OffsetReset};
use seedlog::ids::{NodeId, Offset, PartitionId, TopicId, TopicName};
use seedlog::message::admin::ConfigResource;
use seedlog::metadata::Image;
use seedlog::record::BatchHeader;
use seedlog::time::{Duration, Instant, Timestamp};

use application::Applications;
pub use application::{
    Content, DeliveryGuarantee, DuplicateOutputs, ExpectedOutputs, Function, Invariant, Pipeline,
    ProcessingSpec, RepeatedStep, Values, Visible,
};
use checks::CheckResults;
pub use checks::{Check, Count, Family, Violation};
use client::RecordHistory;
pub use client::{Misplaced, ProducerGuarantees};
use cycle::Cycles;
pub use cycle::{Cycle, Dependency, Graph};
pub use external::LoggedBatch;
use group::Groups;
pub use group::is_fuzz_client;
pub use known_issue::KnownIssue;
use partition::{Partition, PartitionContext};
pub use payload::{RecordId, Tag};
pub use property::Property;
use quorum::Quorum;
pub use readable::ReadableRecords;
pub use rule::rule;
use server::Server;
use shadow::ShadowLog;
pub use subject::{Subject, mentions};
use transaction::Transactions;
pub use transaction::{Decision, TransactionOutcome, TransactionRef};

/// The settings that the checkers need before a run starts.
#[derive(Clone, Debug)]
pub struct CheckSettings {
    pub voters: Vec<NodeId>,
    pub guarantees: ProducerGuarantees,
    /// The highest sequence number. It wraps to 0.
    pub sequence_max: i32,
    /// `producer.id.expiration.ms`.
    pub producer_expiration: Duration,
    /// Whether partitions keep eligible leader replicas (KIP-966).
    pub elr_enabled: bool,
    /// The `isolation.level` of consumers.
    pub isolation: IsolationLevel,
    /// The `auto.offset.reset` of consumers.
    pub reset: OffsetReset,
    /// The longest time a transaction may stay ongoing: its timeout plus the time that its
    /// coordinator takes to detect the expiration.
    pub transaction_limit: Duration,
    /// The built-in pipelines and their delivery guarantees.
    pub pipelines: Vec<Pipeline>,
    /// The processing specifications of user applications.
    pub specs: Vec<ProcessingSpec>,
}

/// All checkers of one run.
#[derive(Clone, Debug)]
pub struct Checkers {
    settings: CheckSettings,
    checks: CheckResults,
    quorum: Quorum,
    image: Image,
    partitions: IndexMap<PartitionId, Partition, FxBuildHasher>,
    /// All topic names so far. A topic that reuses a name may receive writes from older producer
    /// sessions.
    names: BTreeSet<TopicName>,
    /// The topics that were deleted.
    removed: BTreeSet<TopicId>,
    recreated: BTreeMap<TopicId, TopicRecreation>,
    /// The metadata offset at which each topic's `min.insync.replicas` was last raised.
    raised: BTreeMap<TopicId, Offset>,
    /// The partitions for which an operator requested an unclean election.
    unclean: BTreeSet<PartitionId>,
    /// The replicas that have lost durable records, and have not joined the ISR since.
    damaged: BTreeSet<(PartitionId, NodeId)>,
    nodes: BTreeMap<NodeId, Server>,
    history: RecordHistory,
    transactions: Transactions,
    groups: Groups,
    applications: Applications,
    cycles: Cycles,
    last_produce: Option<retry::LastProduce>,
    /// Whether all wall clocks agree with the simulated time.
    clocks_agree: bool,
    /// Whether clients outside the simulation have sent requests. Their settings and their code are
    /// unknown, so the checks that depend on the behavior of a client do not apply.
    has_external_clients: bool,
    /// The `isolation.level` and `auto.offset.reset` of each consumer that has started.
    readers: BTreeMap<u32, (IsolationLevel, OffsetReset)>,
}

/// When a topic with a previously used name was created.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct TopicRecreation {
    /// The number of the event.
    event: u64,
    /// The offset in the metadata log.
    at: Offset,
}

/// Returns whether a broker is running in the incarnation that the controller has registered.
fn is_current(image: &Image, nodes: &BTreeMap<NodeId, Server>, node: NodeId) -> bool {
    let Some(state) = nodes.get(&node) else { return false };
    let Some(broker) = image.brokers.get(&node) else { return false };
    state.running && state.registered == Some(broker.epoch)
}

/// Returns a topic's `min.insync.replicas` on a server with these static settings, or `None` if a
/// topic or cluster-wide setting overrides them.
#[must_use]
pub fn min_isr_with(image: &Image, topic: &TopicName, settings: &ExtraSettings) -> Option<u32> {
    const NAME: &str = "min.insync.replicas";
    let levels = [ConfigResource::Topic(topic.clone()), ConfigResource::Broker(None)];
    let is_set = |level| image.configs.get(level).is_some_and(|it| it.contains_key(NAME));
    let overridden = settings.get(NAME).and_then(|value| value.trim().parse().ok());
    (!levels.iter().any(is_set)).then_some(overridden.unwrap_or(1))
}

impl Checkers {
    #[must_use]
    pub fn new(settings: CheckSettings) -> Self {
        let quorum = Quorum::new(settings.voters.iter().copied());
        let applications = Applications::new(&settings.pipelines, &settings.specs);
        Checkers {
            settings,
            checks: CheckResults::default(),
            quorum,
            image: Image::default(),
            partitions: IndexMap::default(),
            names: BTreeSet::new(),
            removed: BTreeSet::new(),
            recreated: BTreeMap::new(),
            raised: BTreeMap::new(),
            unclean: BTreeSet::new(),
            damaged: BTreeSet::new(),
            nodes: BTreeMap::new(),
            history: RecordHistory::default(),
            transactions: Transactions::default(),
            groups: Groups::default(),
            applications,
            cycles: Cycles::default(),
            last_produce: None,
            clocks_agree: true,
            has_external_clients: false,
            readers: BTreeMap::new(),
        }
    }

    /// Calls `work` with a partition's shadow state, its context and the check results.
    fn with_partition<T>(
        &mut self,
        id: PartitionId,
        work: impl FnOnce(&mut Partition, &PartitionContext<'_>, &mut CheckResults) -> T,
    ) -> T {
        let Checkers { image, partitions, nodes, raised, checks, .. } = self;
        let current = |node: NodeId| is_current(image, nodes, node);
        let raised = raised.get(&id.topic);
        let has_min_isr = |node: NodeId| {
            raised.is_none_or(|at| nodes.get(&node).is_some_and(|state| state.applied >= *at))
        };
        let topic = image.topics.get(&id.topic);
        let state = topic.and_then(|it| it.partitions.get(usize::try_from(id.partition).ok()?));
        let configured = topic.map_or(1, |topic| topic.config.min_insync_replicas);
        let replicas = state.map_or(1, |state| state.replicas.len());
        let needs_fewer = |node: NodeId| {
            let overridden = topic
                .zip(nodes.get(&node))
                .and_then(|(topic, state)| min_isr_with(image, &topic.name, &state.settings));
            overridden.is_some_and(|overridden| overridden < configured)
        };
        let cx = PartitionContext {
            image: state.map(|state| &**state),
            min_insync_replicas: usize::try_from(configured)
                .unwrap_or(usize::MAX)
                .min(replicas)
                .max(1),
            current: &current,
            has_min_isr: &has_min_isr,
            needs_fewer: &needs_fewer,
        };
        let partition = partitions.entry(id).or_insert_with(|| Partition::new(id));
        work(partition, &cx, checks)
    }

    /// Sets the simulated time and the number of the next event.
    pub fn at(&mut self, now: Instant, event: u64) {
        self.checks.at(now, event);
    }

    #[must_use]
    pub fn violations(&self) -> &[Violation] {
        self.checks.violations()
    }

    #[must_use]
    pub fn count(&self, check: Check) -> Count {
        self.checks.count(check)
    }

    /// Records one evaluation of a check that is implemented elsewhere. If it fails, the
    /// [`Subject`] is extracted from the message with [`Subject::from_text`].
    pub fn expect(&mut self, check: Check, holds: bool, detail: impl FnOnce() -> String) {
        self.checks.expect(check, holds, || detail().into());
    }

    /// Returns the base offsets of a replica's batches, starting at `from`.
    pub fn written(
        &self,
        node: NodeId,
        id: PartitionId,
        from: Offset,
    ) -> impl Iterator<Item = Offset> {
        let log = self.partitions.get(&id).and_then(|partition| partition.held(node));
        log.into_iter().flat_map(move |log| log.from(from)).map(|batch| batch.base)
    }

    /// Returns the largest timestamp of a replica's batches that end below `end`.
    pub fn newest_below(&self, node: NodeId, id: PartitionId, end: Offset) -> Option<Timestamp> {
        let log = self.partitions.get(&id)?.held(node)?;
        let batches = log.batches_from(log.start()).take_while(|batch| batch.last < end);
        batches.flat_map(|batch| BatchHeader::parse(&batch.bytes)).map(|it| it.max_timestamp).max()
    }

    /// Makes known Kafka issues count as violations, for scenarios that are meant to fail.
    pub fn show_known_issues(&mut self) {
        self.checks.issues.show();
    }

    /// Returns the known Kafka issues that occurred, with their counts.
    pub fn known_issues(&self) -> impl Iterator<Item = (KnownIssue, u64)> {
        self.checks.issues.met()
    }

    /// Returns the committed metadata, as the checkers have read it from the log.
    #[must_use]
    pub fn image(&self) -> &Image {
        &self.image
    }

    /// Records that an operator requested an unclean election for a partition.
    pub fn allow_unclean(&mut self, id: PartitionId) {
        self.unclean.insert(id);
    }

    /// Exempts records from J2 if the network duplicated their request, which a real connection
    /// never does.
    ///
    /// One copy of a batch may be appended although the other was rejected as out of order. If the
    /// producer then resends it in a new session, it is in the log twice. J2 still applies to all
    /// other records, and P2 applies within a session.
    pub fn excuse_second_copies(&mut self) {
        self.history.excuses_copied = true;
    }

    /// Returns whether every duplicate is exempt under [`Self::excuse_second_copies`].
    pub fn are_doubles_excused(&self) -> bool {
        !self.history.has_unexempt_duplicates
    }

    /// Returns the number of records that were committed after later records of their producer.
    #[must_use]
    pub fn reordered(&self) -> u64 {
        self.history.reordered().values().map(|anomaly| anomaly.count).sum()
    }

    /// Returns the reordered records by partition.
    #[must_use]
    pub fn overtaken(&self) -> &BTreeMap<PartitionId, Misplaced> {
        self.history.reordered()
    }

    /// Returns the records that were committed more than once, by partition.
    #[must_use]
    pub fn duplicated(&self) -> &BTreeMap<PartitionId, Misplaced> {
        self.history.duplicated()
    }

    /// Records that a server's wall clock is wrong, so that time-based expiration may happen at any
    /// time.
    pub fn doubt_clocks(&mut self) {
        self.clocks_agree = false;
    }

    /// Returns the number of rejected offset commits from removed or fenced members.
    #[must_use]
    pub fn refused_commits(&self) -> u64 {
        self.groups.refused()
    }

    /// Returns the highest high watermark that a partition has reached.
    #[must_use]
    pub fn committed_end(&self, id: PartitionId) -> Offset {
        self.partitions.get(&id).map_or(Offset::ZERO, Partition::true_high_watermark)
    }

    /// Returns the number of batches and the number of other entries that the checkers keep.
    #[must_use]
    pub fn size(&self) -> (usize, usize) {
        let partitions = self.partitions.values().map(Partition::batches);
        let others = self.transactions.size() + self.groups.size() + self.cycles.size();
        (partitions.sum::<usize>() + self.quorum.batches(), self.history.size() + others)
    }
}
