//! A leader: which followers are in sync, what is committed, and which writes it accepts.

use std::collections::BTreeMap;

use seedlog::error::ErrorCode;
use seedlog::ids::{BrokerEpoch, LeaderEpoch, NodeId, Offset, ProducerEpoch, ProducerId, TopicRef};
use seedlog::log::Marker;
use seedlog::message::fetch::FetchPartition;
use seedlog::message::produce::Acks;
use seedlog::message::transaction::TransactionVersion;
use seedlog::replica::{Budget, Reader};
use seedlog::time::Instant;

use super::proposals::Proposal;
use super::{CHANGES, CheckResult, Fixture, ID, LOCAL, PEERS, batch, expect};

pub struct ModelTest {
    pub fixture: Fixture,
    pub followers: BTreeMap<NodeId, Follower>,
    pub proposal: Option<Proposal>,
    began: Offset,
    high_watermark: Offset,
    check_at: Instant,
}

#[derive(Clone, Copy, Default)]
pub struct Follower {
    pub last: Option<Fetch>,
    caught_up: Option<Instant>,
}

#[derive(Clone, Copy)]
pub struct Fetch {
    pub broker_epoch: BrokerEpoch,
    at: Instant,
    start: Offset,
    end: Offset,
    leader_end: Offset,
}

pub fn run_case(fixture: Fixture) -> CheckResult {
    let mut model_test = ModelTest {
        fixture,
        followers: BTreeMap::new(),
        proposal: None,
        began: Offset::ZERO,
        high_watermark: Offset::ZERO,
        check_at: Instant::ZERO,
    };
    model_test.update_metadata(true);
    for _ in 0..CHANGES {
        model_test.compare()?;
        match model_test.fixture.rng.below(32) {
            0..=4 => model_test.append()?,
            5..=12 => model_test.fetch()?,
            13..=18 => model_test.tick(),
            19..=27 => model_test.exchange_proposal()?,
            28 => model_test.fixture.apply_stale_metadata(),
            29 => model_test.change_broker(),
            _ => model_test.update_metadata(false),
        }
    }
    model_test.compare()
}

impl ModelTest {
    fn end(&self) -> Offset {
        self.fixture.replica.log().end_offset()
    }

    /// Returns whether `members` satisfies `min.insync.replicas`, capped at the replica count
    /// (KIP-966).
    fn is_enough(&self, members: usize) -> bool {
        let configured = self.fixture.replica.log().config().topic.min_insync_replicas;
        usize::try_from(configured).is_ok_and(|least| members >= least)
            || members >= self.fixture.state.replicas.len()
    }

    fn keeps_up(&self, follower: &Follower) -> bool {
        let max_lag = self.fixture.world.config.replica_lag_time_max;
        follower.last.is_some_and(|last| last.end == self.end())
            || follower.caught_up.is_some_and(|at| self.fixture.now().since(at) <= max_lag)
    }

    /// Returns whether the follower is active and fetched with its current broker epoch (KIP-841,
    /// KIP-903).
    fn is_eligible(&self, node: NodeId) -> bool {
        let broker = &self.fixture.world.image.brokers[&node];
        let is_current =
            |last: Fetch| [BrokerEpoch::NONE, broker.epoch].contains(&last.broker_epoch);
        broker.is_active() && self.followers[&node].last.is_some_and(is_current)
    }

    /// Advances the high watermark (KIP-497). It also waits for followers that are about to join
    /// the ISR (KAFKA-7128).
    pub fn commit(&mut self) {
        let world = &self.fixture.world;
        let state = &self.fixture.state;
        let is_applied = world.image.partition(ID).is_some_and(|it| **it == *state);
        if !self.is_enough(state.isr.len())
            || (world.config.replica_commit_awaits_metadata && !is_applied)
        {
            return;
        }
        let maximal = self.maximal();
        let counted = self.followers.iter().filter(|(node, follower)| {
            maximal.contains(node) || (self.keeps_up(follower) && self.is_eligible(**node))
        });
        let ends = counted.map(|(_, it)| it.last.map_or(Offset::NONE, |last| last.end));
        let replicated = ends.fold(self.end(), Offset::min);
        self.fixture.changes.high_watermark |= replicated > self.high_watermark;
        self.high_watermark = self.high_watermark.max(replicated);
    }

    /// Publishes metadata that catches up with a response, or that has a new ISR, assignment or
    /// leader epoch.
    fn update_metadata(&mut self, is_first: bool) {
        let end = self.end();
        let fixture = &mut self.fixture;
        let is_elected = is_first || fixture.rng.chance(1, 4);
        if is_elected || fixture.rng.chance(1, 2) {
            let others = &PEERS[..fixture.rng.pick(&[0, 1, 2, 2, 2, 2, 3, 3])];
            let in_sync = others.iter().copied().filter(|_| fixture.rng.chance(1, 2));
            fixture.state.isr = in_sync.chain([LOCAL]).collect();
            fixture.state.replicas = others.iter().copied().chain([LOCAL]).collect();
            fixture.state.partition_epoch.0 += 1;
            self.proposal = None;
        }
        if is_elected {
            fixture.state.leader = LOCAL;
            fixture.state.leader_epoch.0 += 1;
            fixture.changes.role = true;
            self.began = end;
            self.check_at = fixture.now() + fixture.world.config.replica_lag_time_max / 2;
            self.followers.clear();
        }
        self.followers.retain(|node, _| fixture.state.replicas.contains(node));
        for node in fixture.state.replicas.iter().filter(|node| **node != LOCAL) {
            let caught_up = fixture.state.isr.contains(node).then_some(fixture.now());
            self.followers.entry(*node).or_insert(Follower { last: None, caught_up });
        }
        fixture.publish();
        self.commit();
    }

    fn change_broker(&mut self) {
        let node = self.fixture.rng.pick(&PEERS);
        let change = self.fixture.rng.below(4);
        let broker =
            self.fixture.world.image.brokers.get_mut(&node).expect("all brokers are registered");
        broker.fenced = change == 0;
        broker.in_controlled_shutdown = change == 1;
        broker.epoch.0 += i64::from(change == 2);
    }

    fn append(&mut self) -> CheckResult {
        let kind = self.fixture.rng.below(6);
        let is_enough = self.is_enough(self.fixture.state.isr.len());
        let Fixture { replica, world, out, .. } = &mut self.fixture;
        let marker = Marker {
            producer_id: ProducerId(0),
            producer_epoch: ProducerEpoch(0),
            coordinator_epoch: 0,
            commit: true,
            version: TransactionVersion::V1,
        };
        let error = match kind {
            0 => replica.append_marker(&world.ctx(), marker, out).err(),
            1 => replica.append_own(&world.ctx(), &batch(1), out).err(),
            2 => replica.append(&world.ctx(), Acks::All, &batch(1), out).err(),
            _ => replica.append(&world.ctx(), Acks::Leader, &batch(1), out).err(),
        };
        let is_accepted = is_enough || kind > 2;
        if is_accepted {
            self.fixture.changes.end_offset = true;
            self.commit();
        }
        expect(
            error == (!is_accepted).then_some(ErrorCode::NotEnoughReplicas),
            "the writes that it accepts",
        )
    }

    fn fetch(&mut self) -> CheckResult {
        let node = self.fixture.rng.pick(&PEERS);
        let leader_end = self.end();
        let Some(follower) = self.followers.get_mut(&node) else { return Ok(()) };
        let fixture = &mut self.fixture;
        let hwm = self.high_watermark;
        let had = follower.last.map_or(leader_end, |last| last.leader_end);
        let end =
            fixture.rng.pick(&[leader_end, leader_end, had, had, had + -1, hwm, self.began + -1]);
        let end = end.max(Offset::ZERO);
        let start = Offset(fixture.rng.pick(&[0, 0, 0, 1]));
        let registered = fixture.world.image.brokers[&node].epoch;
        let newest = follower.last.map_or(registered, |last| last.broker_epoch.max(registered));
        let unusual = fixture.rng.pick(&[
            BrokerEpoch::NONE,
            BrokerEpoch(newest.0 - 1),
            BrokerEpoch(newest.0 + 1),
        ]);
        let broker_epoch = if fixture.rng.chance(1, 6) { unusual } else { newest };
        let part = FetchPartition {
            topic: TopicRef::Id(ID.topic),
            partition: ID.partition,
            current_leader_epoch: fixture.state.leader_epoch,
            fetch_offset: end,
            last_fetched_epoch: LeaderEpoch::NONE,
            log_start_offset: start,
            max_bytes: 0,
        };
        let reader = Reader::Replica(node, broker_epoch);
        let budget = Budget { bytes: 0, at_least_one: false };
        let reply =
            fixture.replica.fetch(&fixture.world.ctx(), &part, reader, budget, &mut fixture.out);
        if broker_epoch != BrokerEpoch::NONE && broker_epoch < newest {
            return expect(
                reply.error == ErrorCode::NotLeaderOrFollower,
                "its handling of a stale broker epoch",
            );
        }
        let at = fixture.now();
        let last = follower.last;
        let then = last.filter(|last| end >= last.leader_end).map(|last| last.at);
        follower.caught_up =
            follower.caught_up.max(if end == leader_end { Some(at) } else { then });
        follower.last = Some(Fetch { broker_epoch, at, start, end, leader_end });
        fixture.changes.start_offset =
            last.is_none_or(|last| last.start != start || last.end > end);
        let isr = fixture.state.isr.to_vec();
        if !isr.contains(&node) && end >= hwm.max(self.began) && self.is_eligible(node) {
            self.propose(isr, Some(node));
        }
        self.commit();
        expect(reply.error.is_ok() && reply.high_watermark == hwm, "its response to a follower")
    }

    fn tick(&mut self) {
        self.fixture.pass();
        let Fixture { replica, world, out, .. } = &mut self.fixture;
        replica.tick(&world.ctx(), out);
        self.fixture.changes.proposal = self.wake();
        if self.fixture.now() >= self.check_at {
            self.check_at = self.fixture.now() + self.fixture.world.config.replica_lag_time_max / 2;
            let mut isr = self.fixture.state.isr.to_vec();
            isr.retain(|node| self.followers.get(node).is_none_or(|it| self.keeps_up(it)));
            if isr.len() < self.fixture.state.isr.len() {
                self.propose(isr, None);
            }
            self.commit();
        }
    }

    fn compare(&mut self) -> CheckResult {
        self.fixture.settle()?;
        let replica = &self.fixture.replica;
        let world = &self.fixture.world;
        let hwm = self.high_watermark;
        expect(replica.high_watermark() == hwm, "its high watermark")?;
        let has_isr = replica.isr_view().is_some_and(|isr| {
            isr.committed == self.fixture.state.isr && *isr.maximal == self.maximal()
        });
        expect(
            has_isr && replica.epoch_start() == Some(self.began),
            "its ISR or its epoch start offset",
        )?;
        let deadline = self.retry_at().map_or(self.check_at, |at| at.min(self.check_at));
        expect(replica.deadline() == Some(deadline), "its deadline")?;
        let is_enough = self.is_enough(self.maximal().len());
        let outcome = if is_enough { Ok(()) } else { Err(ErrorCode::NotEnoughReplicasAfterAppend) };
        let reply = [hwm, hwm.next()].map(|required| replica.acked(&world.ctx(), required));
        expect(reply == [Some(outcome), None], "the writes that it acknowledges")?;
        let alive = self.followers.iter().filter(|(node, _)| !world.image.brokers[node].fenced);
        let starts = alive.map(|(_, it)| it.last.map_or(Offset::NONE, |last| last.start));
        let lowest = starts.fold(Offset::ZERO, Offset::min);
        expect(replica.low_watermark(&world.ctx()) == Some(lowest), "its low watermark")
    }
}
