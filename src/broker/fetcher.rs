//! Replica fetchers for the partitions that this broker follows. There is one fetcher per leader,
//! with at most one request in flight.
//!
//! This module is only the transport. Each replica builds its part of the request and handles its
//! part of the response ([`Replica::fetch_request`](crate::replica::Replica::fetch_request)). The
//! leader delays a fetch that finds no records, so an idle cluster has little traffic.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::broker::component::Component;
use crate::broker::fetch_sessions::CHECKED_PARTITIONS;
use crate::broker::partitions::{Partitions, Replicas};
use crate::channel::{Backoff, Channels, FetchSessionHandler};
use crate::coordinator::Requester;
use crate::error::ErrorCode;
use crate::ids::{ConnId, NodeId, PartitionId, TopicRef};
use crate::machine::Effects;
use crate::message::fetch::{
    FetchPartition, FetchRequest, FetchSession, FetchedPartition, Isolation,
};
use crate::message::{Request, Response};
use crate::replica::Context;
use crate::rng::Rng;
use crate::time::{Duration, Instant, earliest};

/// The connection id space of the fetchers.
pub(super) const SPACE: u8 = 2;

const RECONNECT: Backoff = Backoff { base: Duration::from_millis(50), max: Duration::from_secs(1) };

/// All fetchers, by leader.
#[derive(Clone, Debug)]
pub(super) struct Fetchers {
    channels: Channels<NodeId, Arc<Request>>,
    followed: BTreeMap<PartitionId, NodeId>,
    leaders: BTreeMap<NodeId, Fetcher>,
    /// Leaders for which a fetch may be ready, because of a response, a timer, or a change to a
    /// connection or partition.
    runnable: BTreeSet<NodeId>,
    /// The time at which the reconnect backoff for each leader ends.
    dial_at: BTreeMap<NodeId, Instant>,
    /// Fetches that failed with their connection and have not been reported to the replicas yet.
    failed: Vec<FetchPartition>,
}

/// The partitions that this broker fetches from one leader.
#[derive(Clone, Debug, Default)]
struct Fetcher {
    partitions: BTreeSet<PartitionId>,
    session: FetchSessionHandler,
    /// The partitions whose fetch may differ from the one in the session.
    changed: BTreeSet<PartitionId>,
}

impl Fetcher {
    fn mark_changed(&mut self, id: PartitionId) {
        if self.session.is_open() {
            self.changed.insert(id);
        }
    }

    /// Returns the partitions and the session fields of the next request, or `None` if no partition
    /// can be fetched.
    fn next_fetch(
        &mut self,
        replicas: &Replicas<'_>,
    ) -> Option<(Vec<FetchPartition>, FetchSession)> {
        let ctx = replicas.ctx();
        let next_fetch = |id: &PartitionId| replicas.partitions.get(*id)?.fetch_request(&ctx);
        let mut fetches = Vec::new();
        let mut forgotten = Vec::new();
        let changed = core::mem::take(&mut self.changed);
        if !self.session.is_open() {
            fetches.reserve(self.partitions.len());
            fetches.extend(self.partitions.iter().filter_map(next_fetch));
            return (!fetches.is_empty()).then(|| (fetches, self.session.header(forgotten)));
        }
        for id in changed {
            match self.partitions.get(&id).and_then(next_fetch) {
                Some(fetch) if self.session.update(&fetch) => fetches.push(fetch),
                None if self.session.forget(&key_of(id)) => forgotten.push(key_of(id)),
                Some(_) | None => {}
            }
        }
        if self.session.is_empty() {
            self.session.reset();
            return None;
        }
        Some((fetches, self.session.header(forgotten)))
    }

    /// Ends the session after a request has failed. Returns all that the request was fetching.
    fn abandon(&mut self, sent: &Request) -> Vec<FetchPartition> {
        let sent = fetch_of(sent);
        let cached = self.session.reset();
        if sent.is_incremental() { cached } else { sent.partitions.clone() }
    }
}

impl Fetchers {
    pub(super) fn new() -> Self {
        Fetchers {
            channels: Channels::new(SPACE, RECONNECT),
            followed: BTreeMap::new(),
            leaders: BTreeMap::new(),
            runnable: BTreeSet::new(),
            dial_at: BTreeMap::new(),
            failed: Vec::new(),
        }
    }

    /// Sets the leader to fetch a partition from. `None` stops fetching the partition.
    pub(super) fn follow(&mut self, id: PartitionId, leader: Option<NodeId>, out: &mut Effects) {
        let old = self.followed.get(&id).copied();
        if let Some(leader) = leader {
            self.runnable.insert(leader);
            self.leaders.entry(leader).or_default().mark_changed(id);
        }
        if old == leader {
            return;
        }
        if let Some(old) = old {
            self.followed.remove(&id);
            let others = self.leaders.get_mut(&old).expect("a followed leader has a fetcher");
            others.partitions.remove(&id);
            others.mark_changed(id);
            if others.partitions.is_empty() {
                self.leaders.remove(&old);
                self.runnable.remove(&old);
                self.dial_at.remove(&old);
                // An in-flight fetch can be dropped, because the replica would ignore its response.
                self.channels.close(&old, out);
            }
        }
        if let Some(leader) = leader {
            self.followed.insert(id, leader);
            self.leaders.entry(leader).or_default().partitions.insert(id);
        }
        let partitions: usize = self.leaders.values().map(|each| each.partitions.len()).sum();
        assert_eq!(partitions, self.followed.len(), "each partition has exactly one fetcher");
        assert!(
            self.leaders.values().all(|each| !each.partitions.is_empty()),
            "every fetcher has a partition"
        );
    }

    /// Marks the fetcher for `leader` as having a partition that is ready to fetch.
    pub(super) fn wake(&mut self, leader: NodeId, id: PartitionId) {
        self.runnable.insert(leader);
        if let Some(fetcher) = self.leaders.get_mut(&leader) {
            fetcher.mark_changed(id);
        }
    }

    /// Makes each session compare all its partitions before its next request. Call it after a
    /// change that replicas do not report, such as retention.
    pub(super) fn invalidate(&mut self) {
        for fetcher in self.leaders.values_mut().filter(|fetcher| fetcher.session.is_open()) {
            fetcher.changed.extend(&fetcher.partitions);
        }
    }

    /// Handles the end of a connection, which also ends its session.
    fn disconnected(&mut self, leader: NodeId, lost: impl IntoIterator<Item = Arc<Request>>) {
        self.runnable.insert(leader);
        let Some(fetcher) = self.leaders.get_mut(&leader) else { return };
        self.failed.extend(lost.into_iter().flat_map(|sent| fetcher.abandon(&sent)));
        fetcher.session.reset();
    }

    pub(super) fn opened(&mut self, conn: ConnId) {
        self.runnable.extend(self.channels.opened(conn));
    }

    pub(super) fn closed(&mut self, now: Instant, conn: ConnId, rng: &mut Rng) {
        if let Some((leader, lost)) = self.channels.closed(now, conn, rng) {
            self.disconnected(leader, lost);
        }
    }

    /// Fails fetches that have timed out, and wakes the fetchers whose reconnect backoff has ended.
    pub(super) fn expire(&mut self, now: Instant, rng: &mut Rng, out: &mut Effects) {
        for (leader, lost) in self.channels.expire(now, rng, out) {
            self.disconnected(leader, lost);
        }
        let Fetchers { dial_at, runnable, .. } = self;
        dial_at.retain(|leader, at| {
            if *at <= now {
                runnable.insert(*leader);
            }
            *at > now
        });
    }

    /// Closes all connections and stops fetching.
    pub(super) fn stop(&mut self, out: &mut Effects) {
        self.channels.close_all(out);
        self.followed.clear();
        self.leaders.clear();
        self.runnable.clear();
        self.dial_at.clear();
    }
}

impl Component for Fetchers {
    fn deadline(&self) -> Option<Instant> {
        let dial = self.dial_at.values().min().copied();
        earliest([self.channels.deadline(), dial])
    }

    fn check(&self) {
        assert!(
            self.runnable.is_empty() && self.failed.is_empty(),
            "no fetcher work remains after a step"
        );
        let is_followed = |leader| self.leaders.contains_key(leader);
        assert!(self.dial_at.keys().all(is_followed), "only followed leaders are reconnected");
        assert_eq!(
            self.followed.is_empty(),
            self.leaders.is_empty(),
            "fetchers exist exactly when partitions are followed"
        );
    }
}

impl Fetchers {
    /// Reports failed fetches to the replicas.
    pub(super) fn report_lost(&mut self, replicas: &mut Replicas<'_>) {
        if !self.failed.is_empty() {
            failed(replicas, core::mem::take(&mut self.failed));
        }
    }

    /// Checks that each session has the current fetch of every partition that is not marked as
    /// changed.
    pub(super) fn check_sessions(&self, ctx: &Context<'_>, partitions: &Partitions) {
        for fetcher in self.leaders.values().filter(|fetcher| fetcher.session.is_open()) {
            for id in fetcher.partitions.iter().take(CHECKED_PARTITIONS) {
                let replica = partitions.get(*id).expect("a followed partition is hosted");
                let is_current = fetcher.changed.contains(id)
                    || replica.deadline().is_some()
                    || replica.fetch_request(ctx).as_ref() == fetcher.session.cached(&key_of(*id));
                assert!(is_current, "a fetcher has missed a change of {id}");
            }
        }
    }

    /// Sends the fetches that are ready.
    pub(super) fn run(&mut self, replicas: &Replicas<'_>, out: &mut Effects) {
        while let Some(leader) = self.runnable.pop_first() {
            self.fetch_from(replicas, leader, out);
        }
    }

    #[inline(never)]
    fn fetch_from(&mut self, replicas: &Replicas<'_>, leader: NodeId, out: &mut Effects) {
        let now = replicas.now;
        let ctx = replicas.ctx();
        let Fetchers { channels, leaders, dial_at, .. } = self;
        let Some(fetcher) = leaders.get_mut(&leader) else { return };
        if channels.in_flight(&leader) > 0 {
            return;
        }
        let endpoint = ctx.image.brokers.get(&leader).map(|broker| &broker.endpoint);
        if fetcher.session.is_open()
            && !endpoint.is_some_and(|endpoint| channels.ready(now.mono, &leader, endpoint, out))
        {
            fetcher.session.reset();
        }
        let Some((partitions, session)) = fetcher.next_fetch(replicas) else { return };
        let Some(endpoint) = endpoint else {
            // The leader is not in the metadata. A later metadata update will assign a new leader.
            return;
        };
        if !channels.ready(now.mono, &leader, endpoint, out) {
            if let Some(until) = channels.blocked_until(&leader) {
                dial_at.insert(leader, until);
            }
            return;
        }
        let request = Arc::new(Request::Fetch(FetchRequest {
            replica: Some((ctx.node, ctx.broker_epoch)),
            max_wait: ctx.config.replica_fetch_wait_max,
            min_bytes: 1,
            max_bytes: ctx.config.replica_fetch_response_max_bytes,
            isolation: Isolation::ReadUncommitted,
            partitions,
            rack: None,
            client_id: None,
            session: Some(session),
        }));
        let deadline = now.mono + ctx.config.request_timeout;
        channels.send(&leader, Arc::clone(&request), deadline, request, out);
    }

    pub(super) fn on_response(
        &mut self,
        replicas: &mut Replicas<'_>,
        (conn, correlation): Requester,
        response: &Response,
        out: &mut Effects,
    ) {
        let Some((leader, sent)) = self.channels.answered(conn, correlation) else { return };
        self.runnable.insert(leader);
        let Some(fetcher) = self.leaders.get_mut(&leader) else { return };
        let request = fetch_of(&sent);
        let ctx = replicas.ctx();
        let Response::Fetch(response) = response else {
            return failed(replicas, fetcher.abandon(&sent));
        };
        let session_errors =
            [ErrorCode::FetchSessionIdNotFound, ErrorCode::InvalidFetchSessionEpoch];
        if request.is_incremental() && session_errors.contains(&response.error) {
            // A full request follows without a backoff.
            fetcher.session.reset();
            return;
        }
        // KIP-903: a response cannot belong to another incarnation of this broker, but it could
        // belong to another broker epoch of the same process.
        let is_current_epoch = request.replica.is_some_and(|(_, epoch)| epoch == ctx.broker_epoch);
        let is_whole =
            request.is_incremental() || response.partitions.len() == request.partitions.len();
        if !response.error.is_ok() || !is_whole || !is_current_epoch {
            return failed(replicas, fetcher.abandon(&sent));
        }
        let mut apply = |fetch: &FetchPartition, partition: &FetchedPartition| {
            let replica = replicas.partitions.touch(id_of(fetch));
            if let Some(replica) = replica.filter(|replica| replica.follows() == Some(leader)) {
                replica.fetched(&ctx, fetch, partition, out);
            }
        };
        if request.is_incremental() {
            for partition in &response.partitions {
                let Some(fetch) = fetcher.session.cached(&partition.key()) else { continue };
                apply(fetch, partition);
                fetcher.changed.insert(id_of(fetch));
            }
        } else {
            for (fetch, fetched) in request.partitions.iter().zip(&response.partitions) {
                apply(fetch, fetched);
            }
        }
        fetcher.session.on_response(response);
        if !request.is_incremental() && fetcher.session.is_open() {
            fetcher.changed.extend(request.partitions.iter().map(id_of));
            fetcher.changed.extend(&fetcher.partitions);
        }
    }
}

/// Reports a failed fetch to its replicas, so that they back off.
#[cold]
fn failed(replicas: &mut Replicas<'_>, fetches: Vec<FetchPartition>) {
    let ctx = replicas.ctx();
    for fetch in fetches {
        if let Some(replica) = replicas.partitions.touch(id_of(&fetch)) {
            replica.fetch_failed(&ctx, &fetch);
        }
    }
}

fn key_of(id: PartitionId) -> (TopicRef, i32) {
    (TopicRef::Id(id.topic), id.partition)
}

fn fetch_of(request: &Request) -> &FetchRequest {
    let Request::Fetch(fetch) = request else { panic!("fetchers send only Fetch requests") };
    fetch
}

fn id_of(fetch: &FetchPartition) -> PartitionId {
    let TopicRef::Id(topic) = fetch.topic else { panic!("replicas fetch by topic id (KIP-516)") };
    PartitionId { topic, partition: fetch.partition }
}
