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
use super::{CHANGES, ID, ME, OTHERS, Stage, Verdict, batch, expect};

pub struct Drill {
    pub stage: Stage,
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
    pub life: BrokerEpoch,
    at: Instant,
    start: Offset,
    end: Offset,
    leader_end: Offset,
}

pub fn hold(stage: Stage) -> Verdict {
    let mut drill = Drill {
        stage,
        followers: BTreeMap::new(),
        proposal: None,
        began: Offset::ZERO,
        high_watermark: Offset::ZERO,
        check_at: Instant::ZERO,
    };
    drill.update_metadata(true);
    for _ in 0..CHANGES {
        drill.compare()?;
        match drill.stage.rng.below(32) {
            0..=4 => drill.append()?,
            5..=12 => drill.fetch()?,
            13..=18 => drill.tick(),
            19..=27 => drill.talk()?,
            28 => drill.stage.mislead(),
            29 => drill.change_broker(),
            _ => drill.update_metadata(false),
        }
    }
    drill.compare()
}

impl Drill {
    fn end(&self) -> Offset {
        self.stage.own.log().end_offset()
    }

    /// Returns whether `members` satisfies `min.insync.replicas`, capped at the replica count
    /// (KIP-966).
    fn is_enough(&self, members: usize) -> bool {
        let configured = self.stage.own.log().config().topic.min_insync_replicas;
        usize::try_from(configured).is_ok_and(|least| members >= least)
            || members >= self.stage.state.replicas.len()
    }

    fn keeps_up(&self, follower: &Follower) -> bool {
        let max_lag = self.stage.world.config.replica_lag_time_max;
        follower.last.is_some_and(|last| last.end == self.end())
            || follower.caught_up.is_some_and(|at| self.stage.now().since(at) <= max_lag)
    }

    /// Returns whether the follower is active and fetched with its current broker epoch (KIP-841,
    /// KIP-903).
    fn is_eligible(&self, node: NodeId) -> bool {
        let broker = &self.stage.world.image.brokers[&node];
        let is_its = |last: Fetch| [BrokerEpoch::NONE, broker.epoch].contains(&last.life);
        broker.is_active() && self.followers[&node].last.is_some_and(is_its)
    }

    /// Advances the high watermark (KIP-497). It also waits for followers that are about to join
    /// the ISR (KAFKA-7128).
    pub fn commit(&mut self) {
        let (world, state) = (&self.stage.world, &self.stage.state);
        let has_heard = world.image.partition(ID).is_some_and(|it| **it == *state);
        if !self.is_enough(state.isr.len())
            || (world.config.replica_commit_awaits_metadata && !has_heard)
        {
            return;
        }
        let maximal = self.maximal();
        let counted = self.followers.iter().filter(|(node, follower)| {
            maximal.contains(node) || (self.keeps_up(follower) && self.is_eligible(**node))
        });
        let ends = counted.map(|(_, it)| it.last.map_or(Offset::NONE, |last| last.end));
        let replicated = ends.fold(self.end(), Offset::min);
        self.stage.changes.high_watermark |= replicated > self.high_watermark;
        self.high_watermark = self.high_watermark.max(replicated);
    }

    /// Publishes metadata that catches up with a response, or that has a new ISR, assignment or
    /// leader epoch.
    fn update_metadata(&mut self, is_first: bool) {
        let (end, stage) = (self.end(), &mut self.stage);
        let is_elected = is_first || stage.rng.chance(1, 4);
        if is_elected || stage.rng.chance(1, 2) {
            let others = &OTHERS[..stage.rng.pick(&[0, 1, 2, 2, 2, 2, 3, 3])];
            let in_sync = others.iter().copied().filter(|_| stage.rng.chance(1, 2));
            stage.state.isr = in_sync.chain([ME]).collect();
            stage.state.replicas = others.iter().copied().chain([ME]).collect();
            stage.state.partition_epoch.0 += 1;
            self.proposal = None;
        }
        if is_elected {
            stage.state.leader = ME;
            stage.state.leader_epoch.0 += 1;
            stage.changes.role = true;
            self.began = end;
            self.check_at = stage.now() + stage.world.config.replica_lag_time_max / 2;
            self.followers.clear();
        }
        self.followers.retain(|node, _| stage.state.replicas.contains(node));
        for node in stage.state.replicas.iter().filter(|node| **node != ME) {
            let caught_up = stage.state.isr.contains(node).then_some(stage.now());
            self.followers.entry(*node).or_insert(Follower { last: None, caught_up });
        }
        stage.publish();
        self.commit();
    }

    fn change_broker(&mut self) {
        let (node, change) = (self.stage.rng.pick(&OTHERS), self.stage.rng.below(4));
        let broker =
            self.stage.world.image.brokers.get_mut(&node).expect("all brokers are registered");
        (broker.fenced, broker.in_controlled_shutdown) = (change == 0, change == 1);
        broker.epoch.0 += i64::from(change == 2);
    }

    fn append(&mut self) -> Verdict {
        let (kind, is_enough) =
            (self.stage.rng.below(6), self.is_enough(self.stage.state.isr.len()));
        let Stage { own, world, out, .. } = &mut self.stage;
        let marker = Marker {
            producer_id: ProducerId(0),
            producer_epoch: ProducerEpoch(0),
            coordinator_epoch: 0,
            commit: true,
            version: TransactionVersion::V1,
        };
        let error = match kind {
            0 => own.append_marker(&world.ctx(), marker, out).err(),
            1 => own.append_own(&world.ctx(), &batch(1), out).err(),
            2 => own.append(&world.ctx(), Acks::All, &batch(1), out).err(),
            _ => own.append(&world.ctx(), Acks::Leader, &batch(1), out).err(),
        };
        let is_taken = is_enough || kind > 2;
        if is_taken {
            self.stage.changes.end_offset = true;
            self.commit();
        }
        expect(
            error == (!is_taken).then_some(ErrorCode::NotEnoughReplicas),
            "the writes that it accepts",
        )
    }

    fn fetch(&mut self) -> Verdict {
        let (node, leader_end) = (self.stage.rng.pick(&OTHERS), self.end());
        let Some(follower) = self.followers.get_mut(&node) else { return Ok(()) };
        let (stage, mark) = (&mut self.stage, self.high_watermark);
        let had = follower.last.map_or(leader_end, |last| last.leader_end);
        let end =
            stage.rng.pick(&[leader_end, leader_end, had, had, had + -1, mark, self.began + -1]);
        let (end, start) = (end.max(Offset::ZERO), Offset(stage.rng.pick(&[0, 0, 0, 1])));
        let registered = stage.world.image.brokers[&node].epoch;
        let newest = follower.last.map_or(registered, |last| last.life.max(registered));
        let odd = stage.rng.pick(&[
            BrokerEpoch::NONE,
            BrokerEpoch(newest.0 - 1),
            BrokerEpoch(newest.0 + 1),
        ]);
        let life = if stage.rng.chance(1, 6) { odd } else { newest };
        let ask = FetchPartition {
            topic: TopicRef::Id(ID.topic),
            partition: ID.partition,
            current_leader_epoch: stage.state.leader_epoch,
            fetch_offset: end,
            last_fetched_epoch: LeaderEpoch::NONE,
            log_start_offset: start,
            max_bytes: 0,
        };
        let (reader, budget) =
            (Reader::Replica(node, life), Budget { bytes: 0, at_least_one: false });
        let told = stage.own.fetch(&stage.world.ctx(), &ask, reader, budget, &mut stage.out);
        if life != BrokerEpoch::NONE && life < newest {
            return expect(
                told.error == ErrorCode::NotLeaderOrFollower,
                "its handling of a stale broker epoch",
            );
        }
        let (at, last) = (stage.now(), follower.last);
        let then = last.filter(|last| end >= last.leader_end).map(|last| last.at);
        follower.caught_up =
            follower.caught_up.max(if end == leader_end { Some(at) } else { then });
        follower.last = Some(Fetch { life, at, start, end, leader_end });
        stage.changes.start_offset = last.is_none_or(|last| last.start != start);
        let isr = stage.state.isr.to_vec();
        if !isr.contains(&node) && end >= mark.max(self.began) && self.is_eligible(node) {
            self.propose(isr, Some(node));
        }
        self.commit();
        expect(told.error.is_ok() && told.high_watermark == mark, "its response to a follower")
    }

    fn tick(&mut self) {
        self.stage.pass();
        let Stage { own, world, out, .. } = &mut self.stage;
        own.tick(&world.ctx(), out);
        self.stage.changes.proposal = self.wake();
        if self.stage.now() >= self.check_at {
            self.check_at = self.stage.now() + self.stage.world.config.replica_lag_time_max / 2;
            let mut isr = self.stage.state.isr.to_vec();
            isr.retain(|node| self.followers.get(node).is_none_or(|it| self.keeps_up(it)));
            if isr.len() < self.stage.state.isr.len() {
                self.propose(isr, None);
            }
            self.commit();
        }
    }

    fn compare(&mut self) -> Verdict {
        self.stage.settle()?;
        let (own, world, mark) = (&self.stage.own, &self.stage.world, self.high_watermark);
        expect(own.high_watermark() == mark, "its high watermark")?;
        let has_isr = own.isr_view().is_some_and(|isr| {
            isr.committed == self.stage.state.isr && *isr.maximal == self.maximal()
        });
        expect(
            has_isr && own.epoch_start() == Some(self.began),
            "its ISR or its epoch start offset",
        )?;
        let deadline = self.rests_until().map_or(self.check_at, |at| at.min(self.check_at));
        expect(own.deadline() == Some(deadline), "its deadline")?;
        let is_enough = self.is_enough(self.maximal().len());
        let outcome = if is_enough { Ok(()) } else { Err(ErrorCode::NotEnoughReplicasAfterAppend) };
        let told = [mark, mark.next()].map(|required| own.acked(&world.ctx(), required));
        expect(told == [Some(outcome), None], "the writes that it acknowledges")?;
        let alive = self.followers.iter().filter(|(node, _)| !world.image.brokers[node].fenced);
        let starts = alive.map(|(_, it)| it.last.map_or(Offset::NONE, |last| last.start));
        let lowest = starts.fold(Offset::ZERO, Offset::min);
        expect(own.low_watermark(&world.ctx()) == Some(lowest), "its low watermark")
    }
}
