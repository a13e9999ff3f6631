//! A consumer fetches from the position set by the last response, the committed offset, a seek or
//! `auto.offset.reset`. It validates that position with each new leader (KIP-320).

use std::collections::BTreeSet;

use seedlog::collections::CollectTree as _;
use seedlog::config::{ConsumerConfig, IsolationLevel, OffsetReset};
use seedlog::error::ErrorCode;
use seedlog::ids::{LeaderEpoch, NodeId, Offset, TopicId, TopicRef};
use seedlog::message::fetch::{FetchRequest, FetchedPartition, Isolation};
use seedlog::message::offsets::{EpochEnd, ListedOffset, OffsetSpec};
use seedlog::message::{Api, Request, Response};
use seedlog::time::Instant;

use super::fetch_state::{At, FetchPosition, FetchState, InFlightRequest};
use super::view::View;
use super::{Consumer, Reply};
use crate::clients::context::{ClientContext, Partition, Retry};
use crate::clients::links::{InFlight, Links};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LeaderQuery {
    Offset(OffsetSpec),
    End(LeaderEpoch),
    Records(Offset),
}

/// One partition of a request, with its leader epoch.
type Part = (TopicRef, i32, LeaderEpoch, LeaderQuery);

impl LeaderQuery {
    fn of(reading: &FetchState, leader: LeaderEpoch) -> Option<Self> {
        match reading.position {
            _ if !reading.is_idle() => None,
            FetchPosition::Reset(spec) => Some(LeaderQuery::Offset(spec)),
            FetchPosition::At(at) if at.checked < leader => Some(LeaderQuery::End(at.epoch)),
            FetchPosition::At(at) => {
                Some(LeaderQuery::Records(at.fork.map_or(at.offset, |it| it.0)))
            }
            FetchPosition::Committed | FetchPosition::Failed(_) => None,
        }
    }

    fn api(self) -> Api {
        match self {
            LeaderQuery::Offset(_) => Api::ListOffsets,
            LeaderQuery::End(_) => Api::OffsetForLeaderEpoch,
            LeaderQuery::Records(_) => Api::Fetch,
        }
    }
}

impl Consumer {
    /// Sets the assigned partitions. Those that remain assigned keep their positions.
    pub(super) fn reads(&mut self, partitions: BTreeSet<Partition>) {
        let has_group = self.member.group.is_some();
        let first =
            if has_group { FetchPosition::Committed } else { FetchPosition::reset(&self.config) };
        self.readings.retain(|partition, _| partitions.contains(partition));
        for partition in partitions {
            self.readings.entry(partition).or_insert_with(|| FetchState::new(first));
        }
        self.watches();
    }

    pub(super) fn watches(&mut self) {
        let read = self.readings.keys().map(|(topic, _)| topic);
        self.view.watches(self.member.needs().chain(read).cloned().collect_tree());
    }

    pub(super) fn update_leaders(&mut self, now: Instant) {
        for (partition, reading) in &mut self.readings {
            let Some(((_, epoch), topic)) = self.view.leader(partition) else {
                if let Some(error) = self.view.refused.get(&partition.0) {
                    reading.position = FetchPosition::Failed(*error);
                    reading.fetched.clear();
                }
                self.view.is_fresh = false;
                continue;
            };
            if let (true, FetchPosition::At(at)) = (reading.is_idle(), &mut reading.position) {
                // A recreated topic has a different log.
                if ![topic, TopicId::ZERO].contains(&std::mem::replace(&mut at.topic, topic)) {
                    at.checked = LeaderEpoch::NONE;
                }
                if at.epoch == LeaderEpoch::NONE {
                    at.checked = at.checked.max(epoch);
                }
            }
            if let Some(LeaderQuery::Records(_)) = LeaderQuery::of(reading, epoch) {
                reading.read_replica.take_if(|(node, named_in, until)| {
                    *named_in < epoch || *until <= now || !self.view.brokers.contains_key(node)
                });
            }
        }
    }

    /// Checks that a request to a leader covers all partitions that are due for that leader.
    pub(super) fn on_leader_request(&mut self, flight: &InFlight, ctx: &mut ClientContext<'_, '_>) {
        let api = flight.request.api();
        let sent = parts(&flight.request);
        let mut expected = Vec::new();
        for (partition, reading) in &mut self.readings {
            let Some(((node, epoch), id)) = self.view.leader(partition) else { continue };
            let query = LeaderQuery::of(reading, epoch).filter(|it| it.api() == api);
            let Some(query) = query.filter(|_| reading.destination(api, node) == flight.node)
            else {
                continue;
            };
            let is_by_id = api == Api::Fetch && id != TopicId::ZERO;
            let topic =
                if is_by_id { TopicRef::Id(id) } else { TopicRef::Name(partition.0.clone()) };
            let part = (topic, partition.1, epoch, query);
            if let Some(index) = sent.iter().position(|it| *it == part) {
                reading.retry.tries(api.name(), ctx);
                reading.in_flight =
                    Some(InFlightRequest { correlation: flight.correlation, index, epoch });
            }
            if reading.in_flight.is_some() || reading.retry.latest <= ctx.now {
                expected.push(part);
            }
        }
        if let Request::Fetch(fetch) = &*flight.request {
            let first = self.rotation.checked_rem(expected.len()).unwrap_or(0);
            expected.rotate_left(first);
            self.rotation += 1;
            must!(ctx, keeps_settings(fetch, ctx), "sent a fetch that contradicts its settings");
        }
        let node = flight.node;
        must!(
            ctx,
            sent == expected && !sent.is_empty(),
            "requested {sent:?} from b{node}; expected {expected:?}"
        );
        self.lines.insert(node, flight.conn);
    }

    /// Processes a leader's response. A partition that it omits fails as if there were no response.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other responses do not come from a leader"
    )]
    pub(super) fn leader_ended(&mut self, reply: Reply<'_>, ctx: &ClientContext<'_, '_>) {
        let view = &mut self.view;
        let config = &*self.config;
        for (key, it) in &mut self.readings {
            let Some(sent) = it.in_flight.take_if(|it| it.correlation == reply.of) else {
                continue;
            };
            let mut hint = None;
            let error = reply.response.and_then(|response| match response {
                Response::Fetch(all) if all.error.is_ok() => {
                    let Some(part) = all.partitions.get(sent.index) else {
                        // A throttled fetch is empty, which is no failure.
                        return (!all.throttle_time.is_zero()).then_some(ErrorCode::None);
                    };
                    hint =
                        part.current_leader.filter(|_| part.error != ErrorCode::OffsetOutOfRange);
                    let redirect = Some(part).filter(|part| part.partition == key.1);
                    let error = redirect
                        .and_then(|part| it.is_redirected(part, sent.epoch, ctx.now, view, config));
                    Some(error.unwrap_or_else(|| it.is_sent(key, part, config)))
                }
                Response::ListOffsets(all) => {
                    Some(it.is_listed(key, all.partitions.get(sent.index)?, view))
                }
                Response::OffsetForLeaderEpoch(all) => {
                    Some(it.is_checked(sent.epoch, all.partitions.get(sent.index)?, config))
                }
                _ => None,
            });
            if error != Some(ErrorCode::None) {
                it.is_refused(error.unwrap_or(ErrorCode::NetworkException), view, ctx);
                // KIP-951: the request goes to a new leader without backoff.
                if hint.is_some_and(|hint| view.takes_hint(key, hint)) {
                    it.retry.shorten_to(ctx.now);
                }
            }
        }
    }

    pub(super) fn check_fetch_progress(&self, links: &Links, ctx: &mut ClientContext<'_, '_>) {
        for (partition, reading) in self.readings.iter().filter(|(_, it)| it.is_idle()) {
            let Some(((node, epoch), _)) = self.view.leader(partition) else { continue };
            let Some(api) = LeaderQuery::of(reading, epoch).map(LeaderQuery::api) else { continue };
            let node = reading.destination(api, node);
            let deadline = reading.retry.latest.max(links.throttled_until(node));
            let fetches = |it: &InFlight| it.node == node && it.request.api() == Api::Fetch;
            if !self.lines.get(&node).is_some_and(|conn| links.is_open(*conn)) {
                let pause = self.config.reconnect_backoff_max * 6 / 5;
                let since = links.cut_off(node).map_or(Instant::FAR, |since| since + pause);
                ctx.must_wake_by(deadline.max(since), "connect to a leader");
            } else if api != Api::Fetch || !links.flights().iter().any(fetches) {
                ctx.sends_by(deadline, "send a request to a leader");
            }
        }
    }
}

impl FetchState {
    /// Returns the broker to which a request for this partition goes.
    fn destination(&self, api: Api, leader: NodeId) -> NodeId {
        self.read_replica.filter(|_| api == Api::Fetch).map_or(leader, |(node, ..)| node)
    }
}

/// Each method applies one partition of a response, and returns the error that remains to be
/// handled.
impl FetchState {
    /// Returns `None` unless the response moves the fetches to a follower, or back to the leader
    /// because the follower lacks the offset (KIP-392).
    fn is_redirected(
        &mut self,
        it: &FetchedPartition,
        epoch: LeaderEpoch,
        now: Instant,
        view: &View,
        by: &ConsumerConfig,
    ) -> Option<ErrorCode> {
        if it.error == ErrorCode::OffsetOutOfRange && self.read_replica.is_some() {
            return Some(ErrorCode::OffsetNotAvailable);
        }
        let node = it.preferred_read_replica.filter(|_| it.error.is_ok())?;
        self.read_replica = Some((node, epoch, now + by.metadata_max_age.max(by.fetch_max_wait)));
        let is_known = view.brokers.contains_key(&node);
        Some(if is_known { ErrorCode::None } else { ErrorCode::ReplicaNotAvailable })
    }

    fn is_sent(
        &mut self,
        key: &Partition,
        it: &FetchedPartition,
        by: &ConsumerConfig,
    ) -> ErrorCode {
        match self.at().filter(|_| it.partition == key.1) {
            Some(at) if it.error.is_ok() => {
                if at.fork.is_some_and(|(offset, _)| offset < it.high_watermark) {
                    self.on_divergence(by);
                }
                if let Some(at) = self.at().filter(|at| at.fork.is_none()) {
                    self.fills(at.offset, it, by);
                }
            }
            Some(_) if it.error == ErrorCode::OffsetOutOfRange => {
                self.moves(FetchPosition::reset(by))
            }
            Some(_) => return it.error,
            None => return ErrorCode::None,
        }
        self.retry = Retry::default();
        ErrorCode::None
    }

    fn is_listed(&mut self, key: &Partition, it: &ListedOffset, view: &mut View) -> ErrorCode {
        let (FetchPosition::Reset(spec), true) = (self.position, it.error.is_ok()) else {
            return it.error;
        };
        self.moves(FetchPosition::Reset(OffsetSpec::Latest));
        if it.offset != Offset::NONE {
            self.position = FetchPosition::at(it.offset, it.leader_epoch, it.leader_epoch);
            self.since = if let OffsetSpec::At(time) = spec { Some(time) } else { None };
            view.observe_epoch(key, it.leader_epoch);
        }
        ErrorCode::None
    }

    fn is_checked(
        &mut self,
        checked: LeaderEpoch,
        it: &EpochEnd,
        by: &ConsumerConfig,
    ) -> ErrorCode {
        let Some(at) = self.at().filter(|_| it.error.is_ok()) else { return it.error };
        let differs = it.end_offset < at.offset || (at.has_read && it.leader_epoch < at.epoch);
        let fork = differs.then_some((at.offset.min(it.end_offset), it.leader_epoch));
        self.position = FetchPosition::At(At { checked, fork, ..at });
        self.retry = Retry::default();
        if it.end_offset == Offset::NONE || it.leader_epoch == LeaderEpoch::NONE {
            self.moves(FetchPosition::reset(by));
        } else if checked <= at.epoch {
            self.on_divergence(by);
        }
        ErrorCode::None
    }

    fn on_divergence(&mut self, by: &ConsumerConfig) {
        let Some(at @ At { fork: Some((offset, epoch)), .. }) = self.at() else { return };
        self.position = FetchPosition::At(At { offset, epoch, fork: None, ..at });
        if by.auto_offset_reset == OffsetReset::None {
            self.moves(FetchPosition::reset(by));
        }
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the other requests do not go to a leader")]
fn parts(request: &Request) -> Vec<Part> {
    match request {
        Request::Fetch(all) => Vec::from_iter(all.partitions.iter().map(|it| {
            let query = LeaderQuery::Records(it.fetch_offset);
            (it.topic.clone(), it.partition, it.current_leader_epoch, query)
        })),
        Request::ListOffsets(all) => Vec::from_iter(all.partitions.iter().map(|it| {
            (it.topic.clone(), it.partition, it.current_leader_epoch, LeaderQuery::Offset(it.spec))
        })),
        Request::OffsetForLeaderEpoch(all) => Vec::from_iter(all.partitions.iter().map(|it| {
            let query = LeaderQuery::End(it.leader_epoch);
            (it.topic.clone(), it.partition, it.current_leader_epoch, query)
        })),
        _ => Vec::new(),
    }
}

fn keeps_settings(fetch: &FetchRequest, ctx: &ClientContext<'_, '_>) -> bool {
    let config = ctx.settings.consumer;
    let is_committed = config.isolation_level == IsolationLevel::ReadCommitted;
    (fetch.isolation == Isolation::ReadCommitted) == is_committed
        && (fetch.max_wait, fetch.min_bytes) == (config.fetch_max_wait, config.fetch_min_bytes)
        && fetch.max_bytes == config.fetch_max_bytes
        && fetch.rack.as_deref().unwrap_or_default() == &*config.client_rack
        && fetch.partitions.iter().all(|it| it.max_bytes == config.max_partition_fetch_bytes)
}
