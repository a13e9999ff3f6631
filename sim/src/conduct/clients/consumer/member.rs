//! A member of either protocol gives its application what its group has assigned, and takes away
//! no more and no less than the group does.

use std::collections::BTreeSet;
use std::sync::Arc;

use seedlog::error::ErrorCode;
use seedlog::ids::{CorrelationId, TopicName};
use seedlog::message::commit::Committer;
use seedlog::message::consumer_group::TopicPartitions;
use seedlog::message::{Request, Response};
use seedlog::op::{Outcome, Rebalance};
use seedlog::time::Instant;

use super::classic::Round;
use crate::conduct::calm::error_of;
use crate::conduct::clients::leaders::Leaders;
use crate::conduct::clients::links::Flight;
use crate::conduct::clients::turn::{Deed, Partition, Retry, Turn, passes};

/// After so many heartbeats that were accepted, a member is surely done with finding out what a
/// new coordinator knows of it.
pub const CONFIRMED: u32 = 3;

#[derive(Clone, Default)]
pub struct Member {
    /// Its subscription; empty if it has none.
    pub topics: BTreeSet<TopicName>,
    pub subscriptions: u64,
    pub is_classic: bool,
    pub is_static: bool,
    pub is_leaving: bool,
    pub stage: Stage,
    pub id: Arc<str>,
    /// Or its member epoch.
    pub generation: i32,
    /// What its application was given, and not told to give up.
    pub held: BTreeSet<Partition>,
    /// Since it last joined.
    pub loss: Loss,
    /// How often it may have lost its partitions.
    pub losses: u64,
    /// The heartbeat whose answer counts.
    pub beating: Option<CorrelationId>,
    pub beats: Retry,
    /// Since when its application works, if no heartbeat becomes due meanwhile.
    pub silent: Option<Instant>,
    /// Heartbeats accepted in a row, by the same coordinator.
    pub accepted: u32,
    pub round: Round,
    /// With KIP-848: what its coordinator has assigned, and what it has said to own.
    pub target: TopicPartitions,
    pub reported: TopicPartitions,
    /// The epoch in its last heartbeat.
    pub reported_epoch: i32,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum Stage {
    /// It joins when it can.
    #[default]
    Out,
    Joining(CorrelationId),
    Joined,
    Syncing(CorrelationId),
    Stable,
    /// It has left for want of a poll.
    Away,
    /// Only a new subscription helps it.
    Failed,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum Loss {
    #[default]
    No,
    /// A commit was refused while it was about to join again: it may or may not heed that.
    Maybe,
    Yes,
}

/// Whether a member asks again as the same member.
pub fn is_passing(error: ErrorCode) -> bool {
    passes(error) || error == ErrorCode::UnknownServerError
}

impl Member {
    pub fn take(&mut self, deed: Deed<'_>, leaders: &Leaders, turn: &mut Turn<'_, '_>) {
        match deed {
            Deed::Sent(flight) => self.sent(flight, leaders, turn),
            Deed::Answered(flight, response) => self.ended(flight, Some(response), turn),
            Deed::Unanswered(flight) => self.ended(flight, None, turn),
            Deed::Returned(_, Outcome::Rebalanced(change)) => self.tells(change, leaders, turn),
            Deed::Returned(_, Outcome::Polled(records)) if !self.topics.is_empty() => {
                for part in
                    records.chunk_by(|a, b| (a.partition, &a.topic) == (b.partition, &b.topic))
                {
                    let (topic, partition) = (part[0].topic.clone(), part[0].partition);
                    let may = self.held.contains(&(topic, partition)) && self.loss != Loss::Yes;
                    must!(turn, may, "gives records of a partition that its application lacks");
                }
            }
            Deed::Called(..) | Deed::Woken | Deed::Disconnected | Deed::Returned(..) => {}
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the others are not about its membership")]
    fn sent(&mut self, flight: &Flight, leaders: &Leaders, turn: &mut Turn<'_, '_>) {
        match &*flight.request {
            Request::JoinGroup(it) => self.joins(flight.correlation, it, leaders, turn),
            Request::SyncGroup(it) => self.syncs(flight.correlation, it, leaders, turn),
            Request::Heartbeat(it) => self.beats(flight.correlation, it, turn),
            Request::ConsumerGroupHeartbeat(it) if it.member_epoch >= 0 => {
                self.reports(flight.correlation, it, leaders, turn);
            }
            _ => return,
        }
        let (may, name) =
            (!self.is_leaving && !self.topics.is_empty(), flight.request.api().name());
        must!(turn, may, "sends {name}, though its application has unsubscribed");
    }

    /// A request has this answer, or none.
    fn ended(&mut self, flight: &Flight, response: Option<&Response>, turn: &Turn<'_, '_>) {
        let error =
            response.map_or(ErrorCode::NetworkException, |it| error_of(it).unwrap_or_default());
        let own = flight.correlation;
        if self.beating.take_if(|beating| *beating == own).is_some() {
            self.accepted = if error.is_ok() { self.accepted + 1 } else { 0 };
            match self.is_classic {
                true => self.heard(error, turn),
                false => self.reported(response, error, turn),
            }
        } else if [Stage::Joining(own), Stage::Syncing(own)].contains(&self.stage) {
            self.round_ended(response, error, turn);
        } else if let Request::FindCoordinator(_) = *flight.request {
            self.accepted = 0;
        } else if let Request::OffsetCommit(commit) = &*flight.request
            && self.is_classic
            && self.is(&commit.committer)
        {
            self.commit_ended(error);
        }
    }

    fn tells(&mut self, change: &Rebalance, leaders: &Leaders, turn: &mut Turn<'_, '_>) {
        match change {
            Rebalance::Assigned(new, membership) => {
                self.held.extend(new.iter().cloned());
                let is_own =
                    membership.member == self.id && membership.generation == self.generation;
                let is_right = !self.is_at_rest(leaders) || is_own;
                must!(turn, is_right, "tells its application of another membership than it has");
                let is_given = |it: &Partition| self.is_assigned(it, leaders) != Some(false);
                let may = !self.is_classic || !self.is_at_rest(leaders) || new.iter().all(is_given);
                must!(turn, may, "gives its application a partition that is not assigned to it");
            }
            Rebalance::Revoked(old) => {
                let is_kept = |it: &Partition| self.is_assigned(it, leaders) == Some(true);
                let may = match (self.is_classic, self.round.is_cooperative) {
                    (true, true) => !old.iter().any(is_kept),
                    (true, false) => !self.is_at_rest(leaders),
                    // The target may have changed back since.
                    (false, _) => true,
                };
                must!(turn, may, "takes a partition away that its group leaves it");
                self.held.retain(|it| !old.contains(it));
            }
            Rebalance::Lost(old) => {
                must!(
                    turn,
                    self.loss != Loss::No,
                    "says without a reason that partitions are lost"
                );
                self.held.retain(|it| !old.contains(it));
                must!(turn, self.held.is_empty(), "lets its application keep lost partitions");
            }
        }
    }

    /// The member can reach its coordinator. It is free if it does not wait for its application.
    pub fn settled(
        &self,
        (is_polled, is_free): (bool, bool),
        leaders: &Leaders,
        turn: &mut Turn<'_, '_>,
    ) {
        let is_awake = is_polled || turn.settings.consumer.heartbeat_while_working;
        let is_to_join = !self.topics.is_empty() && self.loss != Loss::Maybe;
        match self.stage {
            Stage::Out if is_free && self.beating.is_none() && is_to_join => {
                turn.owes(self.round.retry.latest.max(self.beats.latest), "join its group");
            }
            Stage::Joined if is_polled && self.round.members.is_empty() => {
                turn.owes(turn.now, "ask for its assignment");
            }
            Stage::Stable if is_free && self.round.must_rejoin => turn.owes(turn.now, "join again"),
            Stage::Stable => {
                if is_awake && self.beating.is_none() {
                    turn.owes(self.beats.latest, "send a heartbeat");
                }
                if is_free && turn.step.is_audit && self.is_at_rest(leaders) {
                    self.audit(leaders, turn);
                }
            }
            Stage::Out
            | Stage::Joining(_)
            | Stage::Joined
            | Stage::Syncing(_)
            | Stage::Away
            | Stage::Failed => {}
        }
    }

    /// Nothing is left to wait for, so the application has just what is assigned.
    fn audit(&self, leaders: &Leaders, turn: &mut Turn<'_, '_>) {
        let Some(assigned) = self.assignment(leaders) else { return };
        must!(turn, self.held == assigned, "lets a poll wait, and has not told of its assignment");
        if !self.is_classic && self.beating.is_none() && self.accepted >= CONFIRMED {
            let is_told = self.named(&self.reported, leaders).is_none_or(|it| it == assigned);
            must!(turn, is_told, "does not tell its coordinator at once what it owns");
        }
    }

    /// None if the member cannot name all of its topics.
    fn assignment(&self, leaders: &Leaders) -> Option<BTreeSet<Partition>> {
        match self.is_classic {
            true => Some(self.round.assignment.clone()),
            false => self.named(&self.target, leaders),
        }
    }

    fn is_assigned(&self, partition: &Partition, leaders: &Leaders) -> Option<bool> {
        self.assignment(leaders).map(|assigned| assigned.contains(partition))
    }

    /// Whether it has a place in its group, and no reason to join again.
    pub fn is_at_rest(&self, leaders: &Leaders) -> bool {
        self.stage == Stage::Stable && !(self.is_classic && self.round.may_rejoin(leaders))
    }

    /// Whether a commit names the place that it has now.
    pub fn is(&self, committer: &Committer) -> bool {
        self.stage == Stage::Stable
            && (&committer.member, committer.generation) == (&self.id, self.generation)
    }

    pub fn subscribes(&mut self, topics: &[TopicName]) {
        let topics: BTreeSet<TopicName> = topics.iter().cloned().collect();
        self.round.must_rejoin |= self.is_classic && topics != self.topics;
        (self.topics, self.subscriptions) = (topics, self.subscriptions + 1);
    }

    /// The group has gone on without it.
    pub fn lose(&mut self, stage: Stage) {
        (self.stage, self.generation, self.beating) = (stage, 0, None);
        (self.loss, self.losses) = (Loss::Yes, self.losses + 1);
        (self.beats, self.accepted) = (Retry::default(), 0);
        (self.target, self.round.assignment) = (Vec::new(), BTreeSet::new());
    }

    /// It forgets its membership.
    pub fn begin(&mut self, stage: Stage) {
        self.lose(stage);
        (self.id, self.round) = (Arc::default(), Round::default());
    }

    pub fn has_left(&mut self) {
        self.begin(Stage::Out);
        (self.topics, self.held, self.is_leaving) = (BTreeSet::new(), BTreeSet::new(), false);
    }
}
