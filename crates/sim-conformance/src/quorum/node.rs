//! Routes each input to the relevant part of the model, and compares the node with the result.

use std::collections::BTreeSet;

use seedlog::event::RaftRole;
use seedlog::ids::NodeId;
use seedlog::machine::{FileKey, Input};
use seedlog::message::raft::ReplicaKey;
use seedlog::message::{Api, Request, Response};
use seedlog::time::Instant;

use super::following::Following;
use super::leading::Leading;
use super::links::{Asked, Links};
use super::standing::Standing;
use super::storage::Storage;
use super::{Moment, is_role_change, serving};
use crate::court::Court;
use crate::requests::Turn;

/// The reference model of a node.
#[derive(Clone)]
pub struct Node {
    pub standing: Standing,
    links: Links,
    pub storage: Storage,
    pub following: Following,
    pub leading: Option<Leading>,
    /// The voters that have been sent a Vote or an EndQuorumEpoch in this role.
    told: BTreeSet<NodeId>,
    /// The preferred successors after a resignation.
    heirs: Vec<ReplicaKey>,
    /// The other voters, as far as elections have revealed them.
    pub voters: BTreeSet<ReplicaKey>,
    /// The expected responses.
    expected_responses: Vec<(Turn, Response)>,
}

impl Node {
    pub fn started(at: Moment<'_>, court: &mut Court<'_>) -> Self {
        let mut node = Node {
            standing: Standing::started(at, court),
            links: Links::default(),
            storage: Storage::started(at.raft),
            following: Following::default(),
            leading: None,
            told: BTreeSet::new(),
            heirs: Vec::new(),
            voters: BTreeSet::new(),
            expected_responses: Vec::new(),
        };
        node.acts(at, court);
        node
    }

    pub fn step(&mut self, at: Moment<'_>, court: &mut Court<'_>) {
        let Moment { step, raft, requests } = at;
        for lost in self.links.closed(step) {
            self.loses(&lost, at);
        }
        if let Some(asked) = self.links.answered(step)
            && let Input::Response { response, .. } = step.input
        {
            self.hears(&asked, response, at, court);
        } else if *step.input == (Input::Saved { file: FileKey::QuorumState }) {
            self.standing.count_votes(at);
        } else if *step.input == Input::Wake {
            self.wakes(at);
        }
        self.takes_role(at);
        for (turn, request) in requests.begun(step) {
            let verdict = self.is_asked(turn, request, at, court);
            self.expected_responses.extend(verdict.map(|response| (turn, response)));
            self.takes_role(at);
        }
        let Standing { role, epoch, leader, .. } = self.standing;
        let is = (raft.role(), raft.epoch(), raft.leader());
        let what = "role, quorum epoch and leader";
        let wanted = (role, epoch, leader);
        rule!(court, JustVoter, is == wanted, "has {is:?} as its {what}; expected {wanted:?}");
        self.answers(at, court);
        self.acts(at, court);
    }

    /// Resets the state that belongs to one role, if the role has changed.
    fn takes_role(&mut self, at: Moment<'_>) {
        if !std::mem::take(&mut self.standing.is_new) {
            return;
        }
        self.told.clear();
        self.following.stop();
        if let Some(led) = self.leading.take() {
            self.heirs = led.heirs();
        }
        if self.standing.role == RaftRole::Leader {
            self.leading = Some(Leading::new(self.storage.end, at));
        }
    }

    fn wakes(&mut self, at: Moment<'_>) {
        // The node chooses its exact timeout, within bounds.
        let mut has_acted = !self.standing.is_new && at.step.effects.iter().any(is_role_change);
        while self.standing.is_timed_out(at.now(), std::mem::take(&mut has_acted)) {
            if !at.raft.is_voter() && self.standing.role == RaftRole::Unattached {
                self.following.ask_next();
            }
            self.standing.time_out(at);
        }
    }

    fn loses(&mut self, lost: &Asked, at: Moment<'_>) {
        let Standing { role, epoch, .. } = self.standing;
        let is_to_repeat = if let Request::Vote(vote) = &*lost.request {
            vote.epoch == epoch && role != RaftRole::Resigned
        } else {
            matches!(&*lost.request, Request::EndQuorumEpoch(end) if end.epoch == epoch)
        };
        if is_to_repeat {
            self.told.remove(&lost.to);
        }
        if let Some(leading) = &mut self.leading {
            leading.has_told(lost, epoch, at);
        }
        if self.following.ends(lost) {
            self.following.fails(&mut self.standing, at);
        }
    }

    fn hears(&mut self, asked: &Asked, told: &Response, at: Moment<'_>, court: &mut Court<'_>) {
        let standing = &mut self.standing;
        match (&*asked.request, told) {
            (Request::Vote(vote), Response::Vote(told)) if vote.epoch == standing.epoch => {
                standing.gets_vote(vote, told, at);
            }
            (Request::BeginQuorumEpoch(begin), Response::BeginQuorumEpoch(told))
                if begin.epoch == standing.epoch =>
            {
                standing.learn(told.epoch, told.leader, at);
                if let Some(leading) = &mut self.leading {
                    leading.has_told(asked, begin.epoch, at);
                }
            }
            (Request::EndQuorumEpoch(end), Response::EndQuorumEpoch(told))
                if end.epoch == standing.epoch =>
            {
                standing.learn(told.epoch, told.leader, at);
            }
            _ if self.following.ends(asked) => {
                self.following.hears(standing, self.storage.high_watermark, at, court);
            }
            _ => {}
        }
    }

    /// Applies a request, and returns the expected response if the model can compute all of it.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other requests are not quorum requests"
    )]
    fn is_asked(
        &mut self,
        turn: Turn,
        request: &Request,
        at: Moment<'_>,
        court: &mut Court<'_>,
    ) -> Option<Response> {
        let standing = &mut self.standing;
        let (replica, epoch) = match request {
            Request::Vote(vote) => {
                self.voters.insert(vote.candidate);
                return Some(Response::Vote(standing.votes(vote, at)));
            }
            Request::BeginQuorumEpoch(begin) => {
                return Some(Response::BeginQuorumEpoch(standing.leader_begins(begin, at)));
            }
            Request::EndQuorumEpoch(end) => {
                return Some(Response::EndQuorumEpoch(standing.leader_ends(end, at)));
            }
            Request::QuorumFetch(fetch) => (fetch.replica, fetch.epoch),
            Request::FetchSnapshot(fetch) => (fetch.replica, fetch.epoch),
            _ => return None,
        };
        let answer = at.requests.answers(at.step).find(|(of, _)| *of == turn);
        let answer = answer.map(|(_, answer)| answer.response);
        let reaches = serving::first_answer(request, answer, standing, &self.storage, at, court);
        if let Some(leading) = self.leading.as_mut().filter(|_| epoch == standing.epoch) {
            leading.is_fetched(replica, reaches, &self.storage, at);
            standing.resign_at(leading.majority_heard(at), at);
        }
        None
    }

    fn answers(&mut self, at: Moment<'_>, court: &mut Court<'_>) {
        let (epoch, voted) = at.raft.durable_vote();
        for (turn, answer) in at.requests.answers(at.step) {
            let Some((_, wanted)) = self.expected_responses.iter().find(|(of, _)| *of == turn)
            else {
                continue;
            };
            let (request, told) = (&*answer.request, answer.response);
            rule!(
                court,
                JustVoter,
                told == wanted,
                "responded with {told:?} to {request:?}; expected {wanted:?}"
            );
            if let (Request::Vote(vote), Response::Vote(told)) = (request, told) {
                let binds = told.granted && !vote.pre_vote;
                let is_saved = epoch > told.epoch
                    || (epoch == told.epoch && (!binds || voted == Some(vote.candidate)));
                rule!(
                    court,
                    JustVoter,
                    is_saved,
                    "responded to a candidate before its vote was saved"
                );
            }
        }
        self.expected_responses.retain(|(turn, _)| at.requests.is_waiting(*turn));
        let is_unsaved = !self.standing.is_saved(at);
        let may = self.expected_responses.iter().all(|(_, it)| is_unsaved && it.api() == Api::Vote);
        rule!(
            court,
            AnsweredInTime,
            may,
            "delayed its response to a voter although it could respond"
        );
    }

    /// Checks what the node sends and writes, and that its remaining work is scheduled.
    fn acts(&mut self, at: Moment<'_>, court: &mut Court<'_>) {
        let effects = at.step.effects;
        let role_begins = effects.iter().rposition(is_role_change).unwrap_or(0);
        for (index, effect) in effects.iter().enumerate() {
            if let Some(asked) = self.links.effect(effect).filter(|_| index >= role_begins) {
                self.sends(&asked, at, court);
            }
        }
        if let Some(leading) = &self.leading {
            leading.leads(&self.links, &self.storage, at, court);
            serving::fetches(leading, at, court);
        }
        self.storage.step(at, self.leading.is_some(), court);
        let standing = &self.standing;
        if let Some(due) = standing.latest_timeout() {
            let role = standing.role;
            rule!(
                court,
                JustVoter,
                at.wakes_by(due),
                "has no wake-up scheduled for the timeout of its {role:?} role"
            );
        }
        if standing.may_fetch(at) && self.storage.is_at_rest(at.raft) {
            self.following.fetches(standing, &self.links, at, court);
        }
        for node in at.others().filter(|node| standing.has_to_tell(*node, at)) {
            let may = self.told.contains(&node) || self.links.will_send(node, Instant::ZERO, at);
            rule!(
                court,
                JustVoter,
                may,
                "is {:?}, but did not send Vote or EndQuorumEpoch to node {node}",
                standing.role
            );
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the other requests are fetches")]
    fn sends(&mut self, asked: &Asked, at: Moment<'_>, court: &mut Court<'_>) {
        let (standing, key) = (&self.standing, at.raft.key());
        let may = match &*asked.request {
            Request::Vote(vote) => {
                self.voters.insert(vote.voter);
                let role = if vote.pre_vote { RaftRole::Prospective } else { RaftRole::Candidate };
                self.told.insert(asked.to)
                    && (role, vote.epoch) == (standing.role, standing.epoch)
                    && (vote.candidate, vote.voter.node) == (key, asked.to)
                    && vote.last == at.raft.last()
                    && standing.is_saved(at)
            }
            Request::BeginQuorumEpoch(begin) => {
                (begin.epoch, begin.leader, begin.voter.node)
                    == (standing.epoch, key.node, asked.to)
                    && self
                        .leading
                        .as_mut()
                        .is_some_and(|leading| leading.sends_begin_epoch(asked.to, at))
            }
            Request::EndQuorumEpoch(end) => {
                (RaftRole::Resigned, end.epoch) == (standing.role, standing.epoch)
                    && (end.leader, &end.preferred) == (key.node, &self.heirs)
                    && self.told.insert(asked.to)
            }
            _ => self.following.sends(asked, standing, at),
        };
        let Asked { request, to, .. } = asked;
        rule!(court, JustVoter, may, "sent {request:?} to node {to}, which is not allowed now");
    }
}
