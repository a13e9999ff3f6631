//! A member of the classic protocol joins when it has reason to, syncs, and sends its heartbeats in
//! time, each with the id and the generation that it was given.

use std::collections::BTreeSet;
use std::sync::Arc;

use seedlog::client::consumer::decode_assignment;
use seedlog::error::ErrorCode;
use seedlog::ids::CorrelationId;
use seedlog::message::Response;
use seedlog::message::group::{
    HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, JoinedMember, SyncGroupRequest,
};

use super::assignments::{self, Subscription};
use super::member::{CONFIRMED, Loss, Member, Stage, is_passing};
use crate::conduct::clients::leaders::Leaders;
use crate::conduct::clients::turn::{Partition, Retry, Turn};

/// What only a member of the classic protocol keeps.
#[derive(Clone, Default)]
pub struct Round {
    /// Of JoinGroup and SyncGroup.
    pub retry: Retry,
    pub is_cooperative: bool,
    pub must_rejoin: bool,
    /// Its last assignment lacks something, or has too much.
    is_displaced: bool,
    /// If it leads: all members.
    pub members: Vec<JoinedMember>,
    /// KIP-814: it leads, and the last assignment stands.
    skips: bool,
    /// [`Leaders::changes`] when it joined.
    changes: u64,
    pub assignment: BTreeSet<Partition>,
    /// It has joined with partitions.
    claims: bool,
    seen: Generations,
}

/// The last generations that a member has had a part in.
#[derive(Clone, Copy, Default)]
struct Generations {
    assigned: i32,
    /// As far as its coordinator is sure to know.
    joined: i32,
}

impl Round {
    pub fn may_rejoin(&self, leaders: &Leaders) -> bool {
        let has_grown = !self.members.is_empty() && self.changes != leaders.changes;
        self.must_rejoin || self.is_displaced || has_grown
    }
}

fn is_put_out(error: ErrorCode) -> bool {
    use ErrorCode::{GroupIdNotFound, IllegalGeneration, UnknownMemberId};
    matches!(error, UnknownMemberId | IllegalGeneration | GroupIdNotFound)
}

impl Member {
    pub(super) fn joins(
        &mut self,
        correlation: CorrelationId,
        join: &JoinGroupRequest,
        leaders: &Leaders,
        turn: &mut Turn<'_, '_>,
    ) {
        let may = self.stage == Stage::Out
            || (self.stage == Stage::Stable && self.round.may_rejoin(leaders));
        must!(turn, may, "joins its group without a reason");
        let is_own = join.member == self.id || self.loss == Loss::Maybe;
        must!(turn, is_own, "joins with another member id than it has");
        self.round.retry.tries("JoinGroup", turn);
        let Some((assignor, subscription)) = join.protocols.first() else { return };
        // KIP-429: only with a cooperative assignor does it keep partitions while it joins.
        let is_cooperative = &**assignor == "cooperative-sticky";
        let keeps = is_cooperative && self.loss != Loss::Yes;
        must!(turn, keeps || self.held.is_empty(), "joins before it has given its partitions up");
        let said = Subscription::read(subscription).unwrap_or_default();
        let is_true = said.topics == self.topics
            && self.held.is_subset(&said.owned)
            && said.owned.is_subset(&self.round.assignment);
        must!(turn, is_true, "joins with other topics or partitions than it has");
        (self.is_classic, self.is_static) = (true, join.instance.is_some());
        (self.stage, self.id) = (Stage::Joining(correlation), Arc::clone(&join.member));
        (self.loss, self.beating, self.beats) = (Loss::No, None, Retry::default());
        let (retry, assignment) = (self.round.retry, std::mem::take(&mut self.round.assignment));
        let (changes, claims, seen) = (leaders.changes, !said.owned.is_empty(), self.round.seen);
        self.round =
            Round { retry, is_cooperative, changes, assignment, claims, seen, ..Round::default() };
    }

    pub(super) fn syncs(
        &mut self,
        correlation: CorrelationId,
        sync: &SyncGroupRequest,
        leaders: &Leaders,
        turn: &mut Turn<'_, '_>,
    ) {
        let is_own = (&sync.member, sync.generation) == (&self.id, self.generation);
        must!(
            turn,
            self.stage == Stage::Joined && is_own,
            "syncs with a round that is not its own"
        );
        self.stage = Stage::Syncing(correlation);
        if self.round.members.is_empty() || self.round.skips {
            must!(turn, sync.assignments.is_empty(), "assigns partitions, though it must not");
        } else {
            assignments::judge(&self.round.members, sync, leaders, turn);
        }
    }

    pub(super) fn beats(
        &mut self,
        correlation: CorrelationId,
        beat: &HeartbeatRequest,
        turn: &mut Turn<'_, '_>,
    ) {
        let is_in = matches!(self.stage, Stage::Joined | Stage::Syncing(_) | Stage::Stable);
        let is_own = (&beat.member, beat.generation) == (&self.id, self.generation);
        must!(turn, is_in && is_own, "sends a heartbeat for a place that it does not have");
        let is_alone = self.beating.replace(correlation).is_none();
        must!(turn, is_alone, "sends a heartbeat while it waits for one");
        // It may ask a new coordinator at once to confirm its partitions.
        if self.accepted >= CONFIRMED || self.beats.failures > 0 {
            self.beats.tries("a heartbeat", turn);
            let may = self.silent.is_none_or(|since| self.beats.earliest <= since);
            must!(turn, may, "sends a heartbeat while its application works");
        }
        let due = turn.now + turn.settings.consumer.heartbeat_interval;
        self.beats = Retry { failures: self.beats.failures, ..Retry::at(due) };
    }

    /// A heartbeat is answered, or will not be.
    pub(super) fn heard(&mut self, error: ErrorCode, turn: &Turn<'_, '_>) {
        if error.is_ok() || error == ErrorCode::RebalanceInProgress {
            self.beats.failures = 0;
            self.round.must_rejoin |= !error.is_ok() && self.stage == Stage::Stable;
            self.accepted *= u32::from(self.stage == Stage::Stable);
        } else if is_passing(error) {
            self.beats.failed(turn);
        } else {
            self.put_out(error);
        }
    }

    /// A JoinGroup or a SyncGroup is answered, or will not be.
    pub(super) fn round_ended(
        &mut self,
        response: Option<&Response>,
        error: ErrorCode,
        turn: &Turn<'_, '_>,
    ) {
        match (response, error) {
            (Some(Response::JoinGroup(it)), ErrorCode::MemberIdRequired) => {
                (self.stage, self.id) = (Stage::Out, Arc::clone(&it.member));
            }
            (Some(Response::JoinGroup(it)), ErrorCode::None) if self.was_passed_over(it) => {
                self.id = Arc::clone(&it.member);
                self.lose(Stage::Out);
            }
            (Some(Response::JoinGroup(it)), ErrorCode::None) => {
                self.round.seen.joined = it.generation;
                (self.stage, self.generation) = (Stage::Joined, it.generation);
                (self.id, self.accepted) = (Arc::clone(&it.member), 0);
                self.beats = Retry::at(turn.now + turn.settings.consumer.heartbeat_interval);
                (self.round.retry, self.round.skips) = (Retry::default(), it.skip_assignment);
                self.round.members.clone_from(&it.members);
            }
            (Some(Response::SyncGroup(it)), ErrorCode::None) => {
                let given = decode_assignment(&it.assignment).unwrap_or_default();
                let wanted = given.iter().filter(|(topic, _)| self.topics.contains(topic));
                let (wanted, round): (BTreeSet<_>, _) =
                    (wanted.cloned().collect(), &mut self.round);
                // KIP-429: what it gives up goes to another member in the next round.
                round.must_rejoin |= !self.held.is_subset(&wanted) || wanted.len() < given.len();
                round.must_rejoin |= it.assignment.ends_with(b"rejoin");
                round.is_displaced = round.is_cooperative && !round.assignment.is_subset(&wanted);
                round.seen.assigned = self.generation;
                (round.assignment, self.stage) = (wanted, Stage::Stable);
            }
            (_refused, _) => {
                (self.stage, self.beating, self.beats) = (Stage::Out, None, Retry::default());
                self.round.retry.failed(turn);
                if is_passing(error) {
                    self.round.seen.joined = self.round.seen.assigned;
                } else if error != ErrorCode::RebalanceInProgress {
                    self.put_out(error);
                }
            }
        }
    }

    /// KIP-345: a leader may have given its partitions away in a round without it.
    fn was_passed_over(&self, answer: &JoinGroupResponse) -> bool {
        let is_next = answer.generation <= self.round.seen.joined.saturating_add(1);
        self.is_static && self.round.claims && !is_next && !answer.leader.is_empty()
    }

    /// A commit in the name of its present generation is answered.
    pub(super) fn commit_ended(&mut self, error: ErrorCode) {
        self.round.must_rejoin |= error == ErrorCode::RebalanceInProgress;
        if !is_put_out(error) && error != ErrorCode::FencedInstanceId {
            return;
        }
        let round = &self.round;
        if round.must_rejoin || round.is_displaced || !round.members.is_empty() {
            (self.stage, self.loss, self.losses) = (Stage::Out, Loss::Maybe, self.losses + 1);
            self.beating = None;
        } else {
            self.put_out(error);
        }
    }

    fn put_out(&mut self, error: ErrorCode) {
        self.lose(if is_put_out(error) { Stage::Out } else { Stage::Failed });
        if error != ErrorCode::IllegalGeneration {
            self.id = Arc::default();
        }
    }
}
