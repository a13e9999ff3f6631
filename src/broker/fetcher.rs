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
use crate::broker::partitions::Replicas;
use crate::channel::{Backoff, Channels};
use crate::coordinator::Requester;
use crate::ids::{ConnId, NodeId, PartitionId, TopicRef};
use crate::machine::Effects;
use crate::message::fetch::{FetchPartition, FetchRequest, Isolation};
use crate::message::{Request, Response};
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
    leaders: BTreeMap<NodeId, BTreeSet<PartitionId>>,
    /// Leaders for which a fetch may be ready, because of a response, a timer, or a change to a
    /// connection or partition.
    awake: BTreeSet<NodeId>,
    /// The time at which the reconnect backoff for each leader ends.
    dial_at: BTreeMap<NodeId, Instant>,
    /// Fetches that failed with their connection and have not been reported to the replicas yet.
    failed: Vec<Arc<Request>>,
}

impl Fetchers {
    pub(super) fn new() -> Self {
        Fetchers {
            channels: Channels::new(SPACE, RECONNECT),
            followed: BTreeMap::new(),
            leaders: BTreeMap::new(),
            awake: BTreeSet::new(),
            dial_at: BTreeMap::new(),
            failed: Vec::new(),
        }
    }

    /// Sets the leader to fetch a partition from. `None` stops fetching the partition.
    pub(super) fn follow(&mut self, id: PartitionId, leader: Option<NodeId>, out: &mut Effects) {
        let old = self.followed.get(&id).copied();
        if let Some(leader) = leader {
            self.awake.insert(leader);
        }
        if old == leader {
            return;
        }
        if let Some(old) = old {
            self.followed.remove(&id);
            let others = self.leaders.get_mut(&old).expect("a followed leader has a fetcher");
            others.remove(&id);
            if others.is_empty() {
                self.leaders.remove(&old);
                self.awake.remove(&old);
                self.dial_at.remove(&old);
                // An in-flight fetch can be dropped, because the replica would ignore its response.
                self.channels.close(&old, out);
            }
        }
        if let Some(leader) = leader {
            self.followed.insert(id, leader);
            self.leaders.entry(leader).or_default().insert(id);
        }
        let partitions: usize = self.leaders.values().map(BTreeSet::len).sum();
        assert_eq!(partitions, self.followed.len(), "each partition has exactly one fetcher");
        assert!(
            self.leaders.values().all(|each| !each.is_empty()),
            "every fetcher has a partition"
        );
    }

    /// Marks the fetcher for `leader` as having a partition that is ready to fetch.
    pub(super) fn wake(&mut self, leader: NodeId) {
        self.awake.insert(leader);
    }

    pub(super) fn opened(&mut self, conn: ConnId) {
        self.awake.extend(self.channels.opened(conn));
    }

    pub(super) fn closed(&mut self, now: Instant, conn: ConnId, rng: &mut Rng) {
        if let Some((leader, lost)) = self.channels.closed(now, conn, rng) {
            self.awake.insert(leader);
            self.failed.extend(lost);
        }
    }

    /// Fails fetches that have timed out, and wakes the fetchers whose reconnect backoff has ended.
    pub(super) fn expire(&mut self, now: Instant, rng: &mut Rng, out: &mut Effects) {
        for (leader, lost) in self.channels.expire(now, rng, out) {
            self.awake.insert(leader);
            self.failed.extend(lost);
        }
        let Fetchers { dial_at, awake, .. } = self;
        dial_at.retain(|leader, at| {
            if *at <= now {
                awake.insert(*leader);
            }
            *at > now
        });
    }

    /// Closes all connections and stops fetching.
    pub(super) fn stop(&mut self, out: &mut Effects) {
        self.channels.close_all(out);
        self.followed.clear();
        self.leaders.clear();
        self.awake.clear();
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
            self.awake.is_empty() && self.failed.is_empty(),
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
        for lost in &self.failed {
            failed(replicas, lost);
        }
        self.failed.clear();
    }

    /// Sends the fetches that are ready.
    pub(super) fn run(&mut self, replicas: &Replicas<'_>, out: &mut Effects) {
        while let Some(leader) = self.awake.pop_first() {
            self.fetch_from(replicas, leader, out);
        }
    }

    #[inline(never)]
    fn fetch_from(&mut self, replicas: &Replicas<'_>, leader: NodeId, out: &mut Effects) {
        let (now, ctx) = (replicas.now, replicas.ctx());
        let Fetchers { channels, leaders, dial_at, .. } = self;
        let Some(ids) = leaders.get(&leader) else { return };
        if channels.in_flight(&leader) > 0 {
            return;
        }
        let followed = ids.iter().filter_map(|id| replicas.partitions.get(*id));
        let mut partitions = Vec::with_capacity(ids.len());
        partitions.extend(followed.filter_map(|replica| replica.fetch_request(&ctx)));
        if partitions.is_empty() {
            return;
        }
        let Some(endpoint) = ctx.image.brokers.get(&leader).map(|broker| &broker.endpoint) else {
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
        }));
        let deadline = now.mono + ctx.config.request_timeout;
        channels.send(&leader, Arc::clone(&request), deadline, request, out);
    }

    pub(super) fn answered(
        &mut self,
        replicas: &mut Replicas<'_>,
        (conn, correlation): Requester,
        response: &Response,
        out: &mut Effects,
    ) {
        let Some((leader, sent)) = self.channels.answered(conn, correlation) else { return };
        self.awake.insert(leader);
        let Response::Fetch(answer) = response else { return failed(replicas, &sent) };
        let asked = fetch_of(&sent);
        let ctx = replicas.ctx();
        // KIP-903: a response cannot belong to another incarnation of this broker, but it could
        // belong to another broker epoch of the same process.
        let own = asked.replica.is_some_and(|(_, epoch)| epoch == ctx.broker_epoch);
        if !answer.error.is_ok() || answer.partitions.len() != asked.partitions.len() || !own {
            return failed(replicas, &sent);
        }
        for (ask, partition) in asked.partitions.iter().zip(&answer.partitions) {
            let Some(replica) = replicas.partitions.touch(id_of(ask)) else { continue };
            if replica.follows() == Some(leader) {
                replica.fetched(&ctx, ask, partition, out);
            }
        }
    }
}

/// Reports a failed fetch to its replicas, so that they back off.
#[cold]
fn failed(replicas: &mut Replicas<'_>, sent: &Request) {
    let ctx = replicas.ctx();
    for ask in &fetch_of(sent).partitions {
        if let Some(replica) = replicas.partitions.touch(id_of(ask)) {
            replica.fetch_failed(&ctx, ask);
        }
    }
}

fn fetch_of(request: &Request) -> &FetchRequest {
    let Request::Fetch(fetch) = request else { panic!("fetchers send only Fetch requests") };
    fetch
}

fn id_of(ask: &FetchPartition) -> PartitionId {
    let TopicRef::Id(topic) = ask.topic else { panic!("replicas fetch by topic id (KIP-516)") };
    PartitionId { topic, partition: ask.partition }
}
