//! A leader's ISR proposals, and every response that a controller may send (KIP-497).

use seedlog::error::ErrorCode;
use seedlog::ids::{BrokerEpoch, NodeId, PartitionEpoch};
use seedlog::message::partition::{AlterPartition, AlteredPartition, LeaderRecovery};
use seedlog::time::Instant;

use super::leading::ModelTest;
use super::{BROKER_EPOCH, CheckResult, ID, LOCAL, TICK, expect};
use crate::replicas::isr::{DECIDED, REFUSED};

const NO_RESPONSE: [ErrorCode; 2] = [ErrorCode::NetworkException, ErrorCode::RequestTimedOut];

pub struct Proposal {
    request: AlterPartition,
    joins: Option<NodeId>,
    phase: Phase,
    /// When the last attempt got no response. Cleared once an attempt is sent that it can no longer
    /// arrive after.
    lost_at: Option<Instant>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Unsent,
    Backoff(Instant),
    Sent,
    Decided,
}

impl ModelTest {
    /// Returns the ISR including the follower that may have joined.
    pub fn maximal(&self) -> Vec<NodeId> {
        let joins = self.proposal.as_ref().and_then(|it| it.joins);
        self.fixture.state.isr.iter().copied().chain(joins).collect()
    }

    /// Makes a proposal, unless one is in progress.
    pub fn propose(&mut self, stay: Vec<NodeId>, joins: Option<NodeId>) {
        let broker_epoch = |node| match self.followers.get(&node) {
            Some(follower) => follower.last.map_or(BrokerEpoch::NONE, |last| last.broker_epoch),
            None => BROKER_EPOCH,
        };
        let request = AlterPartition {
            partition: ID,
            leader_epoch: self.fixture.state.leader_epoch,
            partition_epoch: self.fixture.state.partition_epoch,
            new_isr: stay.into_iter().chain(joins).map(|node| (node, broker_epoch(node))).collect(),
            recovery: LeaderRecovery::Recovered,
        };
        self.fixture.changes.proposal |= self.proposal.is_none();
        self.proposal.get_or_insert(Proposal {
            request,
            joins,
            phase: Phase::Unsent,
            lost_at: None,
        });
    }

    pub fn retry_at(&self) -> Option<Instant> {
        if let Phase::Backoff(at) = self.proposal.as_ref()?.phase { Some(at) } else { None }
    }

    /// Ends an expired backoff, and returns whether there was one.
    pub fn wake(&mut self) -> bool {
        let is_done = self.retry_at().is_some_and(|at| at <= self.fixture.now());
        if let Some(proposal) = self.proposal.as_mut()
            && is_done
        {
            proposal.phase = Phase::Unsent;
        }
        is_done
    }

    /// Checks that the leader sends the proposal that is due, and may respond to it.
    pub fn exchange_proposal(&mut self) -> CheckResult {
        if self.retry_at().is_some() && self.fixture.rng.chance(1, 2) {
            self.fixture.pass();
        }
        self.wake();
        let now = self.fixture.now();
        let timeout = self.fixture.world.config.request_timeout;
        let expected =
            self.proposal.as_mut().filter(|it| it.phase == Phase::Unsent).map(|proposal| {
                proposal.phase = Phase::Sent;
                proposal.lost_at = proposal.lost_at.filter(|at| now.since(*at) <= timeout);
                proposal.request.clone()
            });
        expect(
            self.fixture.replica.isr_proposal(&self.fixture.world.ctx()) == expected,
            "its ISR proposal",
        )?;
        if let Some(proposal) = self.proposal.take_if(|it| it.phase == Phase::Sent) {
            self.proposal = self.respond(proposal);
            if self.proposal.is_none() {
                self.commit();
            }
        }
        Ok(())
    }

    /// Responds to a proposal. Returns the proposal unless it has ended.
    fn respond(&mut self, mut proposal: Proposal) -> Option<Proposal> {
        let fixture = &mut self.fixture;
        let mut sent = proposal.request.clone();
        let now = fixture.now();
        let other = [ErrorCode::NotController, ErrorCode::RequestTimedOut];
        let errors = [&[ErrorCode::None][..], &REFUSED, &NO_RESPONSE, &DECIDED, &other];
        let errors = errors[fixture.rng.pick(&[0, 0, 0, 1, 1, 1, 2, 2, 3, 4])];
        let error = fixture.rng.pick(errors);
        let is_top_level = errors == NO_RESPONSE || (errors == other && fixture.rng.chance(1, 2));
        let mut reply = AlteredPartition {
            partition: ID,
            error,
            leader: LOCAL,
            leader_epoch: sent.leader_epoch,
            partition_epoch: sent.partition_epoch.next(),
            isr: sent.new_isr.iter().map(|(node, _)| *node).collect(),
            recovery: LeaderRecovery::Recovered,
        };
        match fixture.rng.below(16) {
            0 => sent.partition_epoch.0 -= 1,
            1 => reply.leader_epoch.0 += 1,
            2 => reply.partition_epoch = PartitionEpoch(sent.partition_epoch.0 - 1),
            3 => {
                reply.partition_epoch = sent.partition_epoch;
                reply.isr = fixture.state.isr.to_vec();
            }
            _ => {}
        }
        let response = if is_top_level { Err(error) } else { Ok(&reply) };
        fixture.replica.isr_answer(&fixture.world.ctx(), &sent, response, &mut fixture.out);
        let is_current = reply.leader_epoch == sent.leader_epoch
            && reply.partition_epoch >= sent.partition_epoch;
        // An attempt without a response may still add the follower.
        let is_alive = proposal.joins.and(proposal.lost_at).is_some();
        if sent != proposal.request {
            return Some(proposal);
        } else if error.is_ok() && is_current {
            fixture.state.partition_epoch = reply.partition_epoch;
            fixture.state.isr = reply.isr.into();
            return None;
        } else if REFUSED.contains(&error) && !is_alive {
            return None;
        } else if is_top_level && NO_RESPONSE.contains(&error) {
            proposal.lost_at = Some(now);
        }
        let is_decided = DECIDED.contains(&error);
        proposal.phase = if is_decided { Phase::Decided } else { Phase::Backoff(now + TICK) };
        Some(proposal)
    }
}
