//! The broker state machine, which dispatches each input to the responsible component.

mod serve;
mod settle;
#[cfg(test)]
pub(super) mod tests;

use alloc::sync::Arc;

use bytes::Bytes;

use crate::access::{ScramCredential, ScramMechanism};
use crate::broker::access::Access;
use crate::broker::component::Component;
use crate::broker::controller_requests::ControllerRequests;
use crate::broker::coordination::{Coordinators, Resources};
use crate::broker::fetch::Fetches;
use crate::broker::fetch_sessions::FetchSessions;
use crate::broker::fetcher::{self, Fetchers};
use crate::broker::lifecycle::Lifecycle;
use crate::broker::lookup::Lookups;
use crate::broker::metadata_log::Metadata;
use crate::broker::node::Node;
use crate::broker::offsets::Deletions;
use crate::broker::partitions::{Partitions, Replicas};
use crate::broker::produce::Produces;
use crate::broker::recovery::RecoveredLogs;
use crate::broker::shutdown::Shutdown;
use crate::broker::throttle::Throttles;
use crate::broker::transaction::{self, Transactions, WaitingMarkers};
use crate::broker::{BrokerSetup, controller_channel, lookup, recovery};
use crate::channel::RequestQueues;
use crate::coordinator::group::GroupCoordinator;
use crate::coordinator::transaction::TransactionCoordinator;
use crate::error::ErrorCode;
use crate::format;
use crate::ids::{BrokerEpoch, CallId, ConnId, LogId, Offset, PartitionId, TopicName, Uuid};
use crate::machine::{Effect, Effects, FileKey, Input, Machine, Survived};
use crate::message::raft::ReplicaKey;
use crate::metadata::{Image, LocalNode};
use crate::op::{Op, Outcome};
use crate::raft::Raft;
use crate::record::Codecs;
use crate::replica::Replica;
use crate::rng::Rng;
use crate::time::{Instant, Now, Timers, earliest};

/// The id of the metadata log. Partition logs have higher ids.
const METADATA_LOG: LogId = LogId(0);

/// The broker's own timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    /// Write the high watermark checkpoint.
    Checkpoint,
    /// Delete and compact old records.
    Retention,
    /// Shut down without the controller's approval, because controlled shutdown timed out.
    Shutdown,
}

/// A Kafka broker as a deterministic state machine.
#[derive(Clone, Debug)]
pub struct Broker {
    turns: RequestQueues,
    raft: Raft,
    node: Node,
    controller: ControllerRequests,
    partitions: Partitions,
    fetchers: Fetchers,
    produces: Produces,
    fetches: Fetches,
    sessions: FetchSessions,
    deletions: Deletions,
    lookups: Lookups,
    markers: WaitingMarkers,
    coordinators: Coordinators,
    transactions: Transactions,
    timers: Timers<Timer>,
    shutdown: Shutdown,
    access: Access,
    throttles: Throttles,
}

/// Evaluates an expression for every component of a broker. The pattern lists all fields, so adding
/// a field without handling it here is a compile error.
macro_rules! components {
    ($broker:ident, |$each:ident| $call:expr; $($component:ident),*) => {{
        let Broker { turns: _, node: _, timers: _, shutdown: _, sessions: _, $($component),* } =
            $broker;
        [$({ let $each = $component; $call }),*]
    }};
    ($broker:ident, |$each:ident| $call:expr) => {
        components!(
            $broker, |$each| $call; raft, controller, partitions, fetchers, produces, fetches,
            deletions, lookups, markers, coordinators, transactions, access, throttles
        )
    };
}

impl Broker {
    /// Starts a new incarnation from the state that a crash or shutdown left on disk. `seed` must
    /// be different for each incarnation. [`Op::Close`](crate::op::Op::Close) starts a controlled
    /// shutdown.
    #[must_use]
    pub fn start(
        setup: &Arc<BrokerSetup>,
        seed: [u8; 32],
        now: Now,
        disk: Survived,
        out: &mut Effects,
    ) -> Self {
        let mut rng = Rng::new(seed);
        let server = &setup.server;
        let file = disk.file(FileKey::MetaProperties);
        let (directory, file) = format::identity(file, &server.cluster_id, server.node, &mut rng);
        if let Some(value) = file {
            out.push(Effect::Save { file: FileKey::MetaProperties, value });
        }
        let incomplete = recovery::incomplete_logs(&disk, out);
        let previous_epoch = recovery::last_clean_epoch(&disk, &incomplete, out);
        let incarnation = Uuid::random(&mut rng);
        let key = ReplicaKey { node: server.node, directory };
        let mut seed = [0; 32];
        for chunk in seed.as_chunks_mut::<8>().0 {
            chunk.copy_from_slice(&rng.next_u64().to_le_bytes());
        }
        let raft = Raft::start(server, key, Rng::new(seed), now, &disk, METADATA_LOG, out);
        let last_log = disk.logs.iter().map(|log| log.log).max().unwrap_or(METADATA_LOG);
        let found = RecoveredLogs::new(disk, incomplete);
        let mut timers = Timers::default();
        let every = setup.broker.high_watermark_checkpoint_interval;
        timers.set(Timer::Checkpoint, now.mono + every);
        let every = setup.broker.log_retention_check_interval;
        timers.set(Timer::Retention, now.mono + every);
        let local_node = LocalNode { node: server.node, given: setup.broker.others.clone() };
        let node = Node {
            setup: Arc::clone(setup),
            codecs: None,
            rng,
            lifecycle: Lifecycle::new(incarnation, directory, previous_epoch, now.mono),
            metadata: Metadata::new(local_node),
        };
        let mut broker = Broker {
            turns: RequestQueues::default(),
            raft,
            node,
            controller: ControllerRequests::new(),
            partitions: Partitions::new(LogId(last_log.0 + 1), found),
            fetchers: Fetchers::new(),
            produces: Produces::default(),
            fetches: Fetches::default(),
            sessions: FetchSessions::default(),
            deletions: Deletions::default(),
            lookups: Lookups::default(),
            markers: WaitingMarkers::default(),
            coordinators: Coordinators::new(),
            transactions: Transactions::new(),
            timers,
            shutdown: Shutdown::default(),
            access: Access::new(setup.broker.authorizer()),
            throttles: Throttles::new(&setup.broker),
        };
        broker.settle(now, out);
        broker
    }

    #[must_use]
    pub fn setup(&self) -> &Arc<BrokerSetup> {
        &self.node.setup
    }

    /// Sets the codecs that decompress batches. A broker without codecs rejects compressed batches.
    #[must_use]
    pub fn with_codecs(mut self, codecs: Codecs) -> Self {
        self.node.codecs = Some(codecs);
        self
    }

    /// Returns the cluster metadata that this broker has applied.
    #[must_use]
    pub fn image(&self) -> &Arc<Image> {
        self.node.image()
    }

    /// Returns the broker epoch of this incarnation, or [`BrokerEpoch::NONE`] before registration.
    #[must_use]
    pub fn epoch(&self) -> BrokerEpoch {
        self.node.lifecycle.epoch()
    }

    /// Returns whether another incarnation has since registered with this broker's id, which makes
    /// this broker halt. A delayed registration from a dead incarnation can cause this after this
    /// broker's session has expired.
    #[must_use]
    pub fn is_replaced(&self) -> bool {
        let registered = self.node.metadata.image().brokers.get(&self.node.id());
        self.node.lifecycle.is_registered() && registered.is_some_and(|it| it.epoch > self.epoch())
    }

    /// Returns this broker's observer of the metadata quorum.
    #[must_use]
    pub fn raft(&self) -> &Raft {
        &self.raft
    }

    /// Returns this broker's replica of a partition, if it hosts one.
    #[must_use]
    pub fn replica(&self, partition: PartitionId) -> Option<&Replica> {
        self.partitions.get(partition)
    }

    /// Returns all replicas that this broker hosts, sorted by partition id. There are none until
    /// the broker has applied its own registration from the metadata log.
    pub fn replicas(&self) -> impl Iterator<Item = (PartitionId, &Replica)> {
        self.partitions.iter()
    }

    /// Returns a group's committed offset for a partition, if this broker coordinates the group.
    #[must_use]
    pub fn committed_offset(
        &self,
        group: &str,
        topic: &TopicName,
        partition: i32,
    ) -> Option<Offset> {
        self.coordinators.committed(self.image(), group, topic, partition)
    }

    /// Returns the coordinator of a `__consumer_offsets` partition, if it is active on this broker.
    #[must_use]
    pub fn group_coordinator(&self, id: PartitionId) -> Option<&GroupCoordinator> {
        self.coordinators.of_groups(id)
    }

    /// Returns the coordinator of a `__transaction_state` partition, if it is active on this
    /// broker.
    #[must_use]
    pub fn transaction_coordinator(&self, id: PartitionId) -> Option<&TransactionCoordinator> {
        self.coordinators.of_transactions(id)
    }

    /// Returns a user's SCRAM credential from this broker's metadata.
    #[must_use]
    pub fn scram_credential(
        &self,
        user: &str,
        mechanism: ScramMechanism,
    ) -> Option<&ScramCredential> {
        self.image().credentials.get(&(user.into(), mechanism))
    }

    /// Returns whether a controlled shutdown is in progress. During it, the broker gives up its
    /// leaderships, leaves its ISRs and then stops.
    #[must_use]
    pub fn is_shutting_down(&self) -> bool {
        self.shutdown.is_in_progress()
    }

    /// Checks internal invariants. The simulator calls this after every step.
    ///
    /// # Panics
    /// Panics if an invariant is violated, which indicates a bug in the broker.
    pub fn check(&self) {
        self.node.lifecycle.check();
        components!(self, |component| Component::check(component));
        let ctx = self.node.for_replicas(Now::default());
        self.sessions.check(&ctx, &self.partitions);
        self.fetchers.check_sessions(&ctx, &self.partitions);
    }

    fn opened(&mut self, now: Now, conn: ConnId, out: &mut Effects) {
        match conn.space() {
            fetcher::SPACE => self.fetchers.opened(conn),
            controller_channel::SPACE => self.controller.opened(conn),
            transaction::SPACE => self.transactions.opened(conn),
            _ => self.raft.opened(now, conn, out),
        }
    }

    fn closed(&mut self, now: Now, conn: ConnId, out: &mut Effects) {
        let Broker { node, partitions, .. } = self;
        match conn.space() {
            fetcher::SPACE => self.fetchers.closed(now.mono, conn, &mut node.rng),
            controller_channel::SPACE => self.controller.closed(now, conn, node, partitions, out),
            transaction::SPACE => self.transactions.closed(now.mono, conn, &mut node.rng),
            0 => {
                self.hang_up(conn);
                self.raft.closed(now, conn, out);
            }
            _ => self.raft.closed(now, conn, out),
        }
    }

    /// Drops the delayed requests of a closed client connection.
    fn hang_up(&mut self, conn: ConnId) {
        components!(self, |component| Component::hang_up(component, conn));
        self.sessions.hang_up(conn, &mut self.partitions);
    }

    fn call(&mut self, now: Now, call: CallId, op: &Op, out: &mut Effects) {
        match op {
            Op::Close => self.shut_down(now, call, out),
            Op::Send(_)
            | Op::Flush
            | Op::Assign(_)
            | Op::Poll { .. }
            | Op::Seek { .. }
            | Op::Pause { .. }
            | Op::Resume { .. }
            | Op::Subscribe(_)
            | Op::Unsubscribe
            | Op::Commit(_)
            | Op::Committed(_)
            | Op::InitTransactions
            | Op::BeginTransaction
            | Op::SendOffsets { .. }
            | Op::CommitTransaction
            | Op::AbortTransaction
            | Op::Admin(_) => {
                let outcome = Outcome::Failed(ErrorCode::InvalidRequest);
                out.push(Effect::Return { call, outcome });
            }
        }
    }

    /// Starts a controlled shutdown. The call returns when the shutdown is complete.
    fn shut_down(&mut self, now: Now, call: CallId, out: &mut Effects) {
        if self.shutdown.is_in_progress() {
            // Only the first call waits for the end of the shutdown.
            out.push(Effect::Return { call, outcome: Outcome::Done });
            return;
        }
        self.shutdown = Shutdown::begin(call);
        let Node { setup, lifecycle, .. } = &mut self.node;
        if lifecycle.is_registered() && setup.broker.controlled_shutdown {
            lifecycle.shut_down(now.mono);
            self.timers.set(Timer::Shutdown, now.mono + setup.broker.request_timeout);
        } else {
            self.flush_and_leave(out);
        }
    }

    /// Starts the final flush, after the controller approved the shutdown or the wait for it timed
    /// out.
    fn flush_and_leave(&mut self, out: &mut Effects) {
        if !self.shutdown.waits_for_controller() {
            return;
        }
        self.timers.clear();
        self.fetchers.stop(out);
        // Stop the coordinators, whose timers could append records after the final flush.
        for id in self.partitions.ids() {
            self.coordinators.evict(id, out);
        }
        self.shutdown.flush(&mut self.partitions, out);
        self.checkpoint(out);
        self.shutdown.mark_clean(&self.node, &self.partitions, out);
    }

    fn checkpoint(&mut self, out: &mut Effects) {
        // Keep the previous incarnation's checkpoint until this broker has acted on the metadata.
        if self.node.metadata.is_published() {
            self.partitions.checkpoint(out);
        }
    }

    fn wake(&mut self, now: Now, out: &mut Effects) {
        self.raft.wake(now, out);
        let Broker { node, partitions, .. } = self;
        self.fetchers.expire(now.mono, &mut node.rng, out);
        self.controller.expire_sent(now, node, partitions, out);
        self.expire(now, out);
        while let Some(timer) = self.timers.pop_due(now.mono) {
            let config = &self.node.setup.broker;
            match timer {
                Timer::Checkpoint => {
                    let every = config.high_watermark_checkpoint_interval;
                    self.timers.set(Timer::Checkpoint, now.mono + every);
                    self.checkpoint(out);
                }
                Timer::Retention => {
                    let every = config.log_retention_check_interval;
                    self.timers.set(Timer::Retention, now.mono + every);
                    self.partitions.retain(now, out);
                    self.invalidate_sessions();
                }
                Timer::Shutdown => self.flush_and_leave(out),
            }
        }
        let ctx = self.node.for_replicas(now);
        for id in self.partitions.take_expired(now.mono) {
            let replica = self.partitions.touch(id);
            replica.expect("only hosted replicas have deadlines").tick(&ctx, out);
        }
        let Broker { node, partitions, controller, coordinators, .. } = self;
        let replicas = Replicas::new(now, node, partitions);
        coordinators.wake(&mut Resources { replicas, ids: &mut controller.producer_ids }, out);
    }

    /// Halts the broker after a disk failure. The disk may have lost records that are still in
    /// memory, and a replica that kept serving them would wrongly count as in sync.
    fn disk_failed(&mut self, log: Option<LogId>, out: &mut Effects) {
        let lost = log.and_then(|log| self.partitions.by_log(log));
        let is_tolerated = lost.is_some_and(|replica| {
            replica.log_mut().lost();
            !replica.log().is_lost()
        });
        if !is_tolerated {
            self.invalidate_sessions();
            out.push(Effect::Halt);
        }
    }

    fn invalidate_sessions(&mut self) {
        self.sessions.invalidate();
        self.fetchers.invalidate();
    }

    fn loaded(&mut self, now: Now, log: LogId, from: Offset, batches: &[Bytes], out: &mut Effects) {
        let Broker { node, partitions, controller, coordinators, lookups, .. } = self;
        if let Some(replica) = partitions.by_log(log) {
            replica.log_mut().loaded(now, from, batches, out);
            let id = replica.id();
            let replicas = Replicas::new(now, node, partitions);
            let resources = &mut Resources { replicas, ids: &mut controller.producer_ids };
            coordinators.loaded(resources, id, from, batches, out);
        }
        let replicas = &Replicas::new(now, node, partitions);
        lookup::loaded(replicas, lookups, (log, from), batches, out);
    }

    /// Processes one input and settles its effects.
    fn take(&mut self, now: Now, input: Input, out: &mut Effects) {
        self.partitions.begin();
        self.coordinators.begin();
        match input {
            Input::Wake => self.wake(now, out),
            Input::Opened { conn } => self.opened(now, conn, out),
            Input::Closed { conn } => self.closed(now, conn, out),
            Input::Request { from, correlation, request } => {
                self.serve(now, (from, correlation), &request, out);
            }
            Input::Response { conn, correlation, response } => {
                self.response(now, (conn, correlation), &response, out);
            }
            Input::Flushed { log, upto: end } if log == METADATA_LOG => {
                self.raft.flushed(now, end, out)
            }
            Input::Flushed { log, upto: end } => {
                if let Some(replica) = self.partitions.by_log(log) {
                    replica.log_mut().flushed(end);
                    self.shutdown.mark_clean(&self.node, &self.partitions, out);
                }
            }
            Input::Saved { file } => {
                if !self.raft.saved(now, file, out) {
                    self.shutdown.saved(file, out);
                }
            }
            Input::Loaded { log, from, batches } => self.loaded(now, log, from, &batches, out),
            Input::Lost { log } => self.disk_failed(Some(log), out),
            Input::LostFile { .. } => self.disk_failed(None, out),
            Input::Call { call, op } => self.call(now, call, &op, out),
            Input::Identified { from, who: peer } => self.access.identified(from, peer),
        }
        self.settle(now, out);
    }
}

impl Machine for Broker {
    fn listens(&self) -> bool {
        // Kafka's `BrokerServer` opens its port only after the broker is unfenced. Before that, the
        // broker leads no partitions and would silently drop records sent with acks=0.
        self.node.lifecycle.was_unfenced()
    }

    fn step(&mut self, now: Now, input: Input, out: &mut Effects) {
        let mut seen = out.len();
        let is_woken = matches!(input, Input::Wake);
        let mut next = self.turns.admit(input);
        while let Some(input) = next {
            self.take(now, input, out);
            self.throttles.complete(now.mono, &mut self.turns, out, seen);
            for closed in self.access.complete(self.node.image(), out, seen) {
                self.hang_up(closed);
            }
            let replicas = &mut Replicas::new(now, &self.node, &mut self.partitions);
            self.sessions.complete(replicas, out, seen);
            next = self.turns.next(out, &mut seen);
            if is_woken && next.is_none() {
                next = self.turns.unmute(now.mono);
            }
        }
    }

    fn deadline(&self) -> Option<Instant> {
        let components = earliest(components!(self, |component| Component::deadline(component)));
        earliest([
            components,
            self.controller.next_send(&self.node),
            self.timers.next(),
            self.turns.deadline(),
        ])
    }
}
