//! Routes each input to the relevant part of the model, and compares the node with the result.

use std::collections::BTreeSet;

use seedlog::event::RaftRole;
use seedlog::ids::NodeId;
use seedlog::machine::{FileKey, Input};
use seedlog::message::raft::ReplicaKey;
use seedlog::message::{Api, Request, Response};
use seedlog::time::Instant;

use super::election::ElectionState;
use super::following::Following;
use super::leading::Leading;
use super::links::{Links, SentRequest};
use super::storage::Storage;
use super::{StepView, is_role_change, serving};
use crate::context::CheckContext;
use crate::requests::AttemptId;

/// The reference model of a node.
#[derive(Clone)]
pub struct Node {
    pub election: ElectionState,
    links: Links,
    pub storage: Storage,
    pub following: Following,
    pub leading: Option<Leading>,
    /// The voters that have been sent a Vote or an EndQuorumEpoch in this role.
    notified: BTreeSet<NodeId>,
    /// The preferred successors after a resignation.
    successors: Vec<ReplicaKey>,
    /// The other voters, as far as elections have revealed them.
    pub voters: BTreeSet<ReplicaKey>,
    /// The expected responses.
    expected_responses: Vec<(AttemptId, Response)>,
}

impl Node {
    pub fn started(at: StepView<'_>, cx: &mut CheckContext<'_>) -> Self {
        let mut node = Node {
            election: ElectionState::started(at, cx),
            links: Links::default(),
            storage: Storage::started(at.raft),
            following: Following::default(),
            leading: None,
            notified: BTreeSet::new(),
            successors: Vec::new(),
            voters: BTreeSet::new(),
            expected_responses: Vec::new(),
        };
        node.check_output(at, cx);
        node
    }

    pub fn step(&mut self, at: StepView<'_>, cx: &mut CheckContext<'_>) {
        let StepView { step, raft, requests } = at;
        for lost in self.links.closed(step) {
            self.loses(&lost, at);
        }
        if let Some(sent) = self.links.complete(step)
            && let Input::Response { response, .. } = step.input
        {
            self.on_response(&sent, response, at, cx);
        } else if *step.input == (Input::Saved { file: FileKey::QuorumState }) {
            self.election.count_votes(at);
        } else if *step.input == Input::Wake {
            self.wakes(at);
        }
        self.takes_role(at);
        for (seq, request) in requests.begun(step) {
            let verdict = self.on_request(seq, request, at, cx);
            self.expected_responses.extend(verdict.map(|response| (seq, response)));
            self.takes_role(at);
        }
        let ElectionState { role, epoch, leader, .. } = self.election;
        let actual = (raft.role(), raft.epoch(), raft.leader());
        let label = "role, quorum epoch and leader";
        let expected = (role, epoch, leader);
        rule!(
            cx,
            JustVoter,
            actual == expected,
            "has {actual:?} as its {label}; expected {expected:?}"
        );
        self.check_responses(at, cx);
        self.check_output(at, cx);
    }

    /// Resets the state that belongs to one role, if the role has changed.
    fn takes_role(&mut self, at: StepView<'_>) {
        if !std::mem::take(&mut self.election.is_new) {
            return;
        }
        self.notified.clear();
        self.following.stop();
        if let Some(led) = self.leading.take() {
            self.successors = led.successors();
        }
        if self.election.role == RaftRole::Leader {
            self.leading = Some(Leading::new(self.storage.end, at));
        }
    }

    fn wakes(&mut self, at: StepView<'_>) {
        // The node chooses its exact timeout, within bounds.
        let mut changed_role = !self.election.is_new && at.step.effects.iter().any(is_role_change);
        while self.election.is_timed_out(at.now(), std::mem::take(&mut changed_role)) {
            if !at.raft.is_voter() && self.election.role == RaftRole::Unattached {
                self.following.fetch_next();
            }
            self.election.time_out(at);
        }
    }

    fn loses(&mut self, lost: &SentRequest, at: StepView<'_>) {
        let ElectionState { role, epoch, .. } = self.election;
        let must_retry = if let Request::Vote(vote) = &*lost.request {
            vote.epoch == epoch && role != RaftRole::Resigned
        } else {
            matches!(&*lost.request, Request::EndQuorumEpoch(end) if end.epoch == epoch)
        };
        if must_retry {
            self.notified.remove(&lost.to);
        }
        if let Some(leading) = &mut self.leading {
            leading.on_request_end(lost, epoch, at);
        }
        if self.following.ends(lost) {
            self.following.fails(&mut self.election, at);
        }
    }

    fn on_response(
        &mut self,
        sent: &SentRequest,
        reply: &Response,
        at: StepView<'_>,
        cx: &mut CheckContext<'_>,
    ) {
        let election = &mut self.election;
        match (&*sent.request, reply) {
            (Request::Vote(vote), Response::Vote(reply)) if vote.epoch == election.epoch => {
                election.gets_vote(vote, reply, at);
            }
            (Request::BeginQuorumEpoch(begin), Response::BeginQuorumEpoch(reply))
                if begin.epoch == election.epoch =>
            {
                election.learn(reply.epoch, reply.leader, at);
                if let Some(leading) = &mut self.leading {
                    leading.on_request_end(sent, begin.epoch, at);
                }
            }
            (Request::EndQuorumEpoch(end), Response::EndQuorumEpoch(reply))
                if end.epoch == election.epoch =>
            {
                election.learn(reply.epoch, reply.leader, at);
            }
            _ if self.following.ends(sent) => {
                self.following.on_response(election, self.storage.high_watermark, at, cx);
            }
            _ => {}
        }
    }

    /// Applies a request, and returns the expected response if the model can compute all of it.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other requests are not quorum requests"
    )]
    fn on_request(
        &mut self,
        seq: AttemptId,
        request: &Request,
        at: StepView<'_>,
        cx: &mut CheckContext<'_>,
    ) -> Option<Response> {
        let election = &mut self.election;
        let (replica, epoch) = match request {
            Request::Vote(vote) => {
                self.voters.insert(vote.candidate);
                return Some(Response::Vote(election.votes(vote, at)));
            }
            Request::BeginQuorumEpoch(begin) => {
                return Some(Response::BeginQuorumEpoch(election.leader_begins(begin, at)));
            }
            Request::EndQuorumEpoch(end) => {
                return Some(Response::EndQuorumEpoch(election.leader_ends(end, at)));
            }
            Request::QuorumFetch(fetch) => (fetch.replica, fetch.epoch),
            Request::FetchSnapshot(fetch) => (fetch.replica, fetch.epoch),
            _ => return None,
        };
        let response = at.requests.responses(at.step).find(|(of, _)| *of == seq);
        let response = response.map(|(_, response)| response.response);
        let reaches =
            serving::check_immediate_response(request, response, election, &self.storage, at, cx);
        if let Some(leading) = self.leading.as_mut()
            && epoch == election.epoch
        {
            leading.is_fetched(replica, reaches, &self.storage, at);
            election.resign_at(leading.majority_fetched(at), at);
        }
        None
    }

    fn check_responses(&mut self, at: StepView<'_>, cx: &mut CheckContext<'_>) {
        let (epoch, voted) = at.raft.durable_vote();
        for (seq, sent) in at.requests.responses(at.step) {
            let Some((_, expected)) = self.expected_responses.iter().find(|(of, _)| *of == seq)
            else {
                continue;
            };
            let request = &*sent.request;
            let reply = sent.response;
            rule!(
                cx,
                JustVoter,
                reply == expected,
                "responded with {reply:?} to {request:?}; expected {expected:?}"
            );
            if let (Request::Vote(vote), Response::Vote(reply)) = (request, reply) {
                let is_binding = reply.granted && !vote.pre_vote;
                let is_saved = epoch > reply.epoch
                    || (epoch == reply.epoch && (!is_binding || voted == Some(vote.candidate)));
                rule!(
                    cx,
                    JustVoter,
                    is_saved,
                    "responded to a candidate before its vote was saved"
                );
            }
        }
        self.expected_responses.retain(|(seq, _)| at.requests.is_waiting(*seq));
        let is_unsaved = !self.election.is_saved(at);
        let is_allowed =
            self.expected_responses.iter().all(|(_, it)| is_unsaved && it.api() == Api::Vote);
        rule!(
            cx,
            AnsweredInTime,
            is_allowed,
            "delayed its response to a voter although it could respond"
        );
    }

    /// Checks what the node sends and writes, and that its remaining work is scheduled.
    fn check_output(&mut self, at: StepView<'_>, cx: &mut CheckContext<'_>) {
        let effects = at.step.effects;
        let role_begins = effects.iter().rposition(is_role_change).unwrap_or(0);
        for (index, effect) in effects.iter().enumerate() {
            if let Some(sent) = self.links.effect(effect)
                && index >= role_begins
            {
                self.sends(&sent, at, cx);
            }
        }
        if let Some(leading) = &self.leading {
            leading.leads(&self.links, &self.storage, at, cx);
            serving::fetches(leading, at, cx);
        }
        self.storage.step(at, self.leading.is_some(), cx);
        let election = &self.election;
        if let Some(deadline) = election.latest_timeout() {
            let role = election.role;
            rule!(
                cx,
                JustVoter,
                at.wakes_by(deadline),
                "has no wake-up scheduled for the timeout of its {role:?} role"
            );
        }
        if election.may_fetch(at) && self.storage.is_idle(at.raft) {
            self.following.fetches(election, &self.links, at, cx);
        }
        for node in at.others().filter(|node| election.must_notify(*node, at)) {
            let is_allowed =
                self.notified.contains(&node) || self.links.will_send(node, Instant::ZERO, at);
            rule!(
                cx,
                JustVoter,
                is_allowed,
                "is {:?}, but did not send Vote or EndQuorumEpoch to node {node}",
                election.role
            );
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the other requests are fetches")]
    fn sends(&mut self, sent: &SentRequest, at: StepView<'_>, cx: &mut CheckContext<'_>) {
        let election = &self.election;
        let key = at.raft.key();
        let is_allowed = match &*sent.request {
            Request::Vote(vote) => {
                self.voters.insert(vote.voter);
                let role = if vote.pre_vote { RaftRole::Prospective } else { RaftRole::Candidate };
                self.notified.insert(sent.to)
                    && (role, vote.epoch) == (election.role, election.epoch)
                    && (vote.candidate, vote.voter.node) == (key, sent.to)
                    && vote.last == at.raft.last()
                    && election.is_saved(at)
            }
            Request::BeginQuorumEpoch(begin) => {
                (begin.epoch, begin.leader, begin.voter.node) == (election.epoch, key.node, sent.to)
                    && self
                        .leading
                        .as_mut()
                        .is_some_and(|leading| leading.sends_begin_epoch(sent.to, at))
            }
            Request::EndQuorumEpoch(end) => {
                (RaftRole::Resigned, end.epoch) == (election.role, election.epoch)
                    && (end.leader, &end.preferred) == (key.node, &self.successors)
                    && self.notified.insert(sent.to)
            }
            _ => self.following.sends(sent, election, at),
        };
        let SentRequest { request, to, .. } = sent;
        rule!(cx, JustVoter, is_allowed, "sent {request:?} to node {to}, which is not allowed now");
    }
}
