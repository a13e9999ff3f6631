//! D7: a node of the metadata quorum votes, leads and gives up as KIP-595 and KIP-996 say.

use std::collections::{BTreeMap, BTreeSet};

use seedlog::event::{Event, RaftRole};
use seedlog::ids::{NodeId, QuorumEpoch};
use seedlog::machine::{Effect, FileKey, Input};
use seedlog::message::raft::{ReplicaKey, VoteRequest};
use seedlog::message::{Api, Request, Response};
use seedlog::raft::Raft;
use seedlog::time::{Duration, Instant};

use super::court::{Court, Step};
use super::requests::Requests;

/// A voter, or an observer.
#[derive(Clone, Default)]
pub struct Voter {
    role: Option<(RaftRole, QuorumEpoch)>,
    /// When it took that role.
    since: Instant,
    /// Who has given it a vote (false) or a pre-vote (true), in which epoch.
    granted: BTreeSet<(QuorumEpoch, bool, NodeId)>,
    /// The candidates whose logs were at least as up to date as its own when they asked.
    worthy: BTreeSet<(QuorumEpoch, bool, NodeId)>,
    /// In this role: when its leader has last answered, or when the other voters have last fetched.
    heard: BTreeMap<NodeId, Instant>,
    /// The last epoch whose leader has told it that it resigns.
    ended: Option<QuorumEpoch>,
    /// Its saves under way: it may wait for them.
    saves: u32,
    /// Whether its last fetch was for a snapshot.
    downloads: bool,
}

impl Voter {
    pub fn step(
        &mut self,
        step: &Step<'_>,
        raft: &Raft,
        requests: &Requests,
        court: &mut Court<'_>,
    ) {
        let is_own = |file: &FileKey| matches!(file, FileKey::QuorumState | FileKey::Snapshot);
        self.saves -= u32::from(matches!(step.input, Input::Saved { file } if is_own(file)));
        if let Some((Request::Vote(asked), Response::Vote(told))) = step.heard() {
            self.granted.extend(told.granted.then_some((
                asked.epoch,
                asked.pre_vote,
                asked.voter.node,
            )));
        }
        step.begun.iter().for_each(|request| self.is_asked(request, step, raft, court));
        for effect in step.effects {
            self.saves += u32::from(matches!(effect, Effect::Save { file, .. } if is_own(file)));
            if let Effect::Note(Event::RoleChanged { epoch, role, .. }) = effect {
                self.becomes(*role, *epoch, step, court);
            }
        }
        if let Some((Request::QuorumFetch(_) | Request::FetchSnapshot(_), told)) = step.heard()
            && super::calm::error_of(told).is_none()
            && raft.role() == RaftRole::Follower
        {
            self.heard.insert(NodeId::NONE, step.now.mono);
        }
        for api in step.sent().map(Request::api) {
            self.downloads =
                api == Api::FetchSnapshot || (self.downloads && api != Api::QuorumFetch);
        }
        self.says(step, raft, court);
        if step.is_audit && self.saves == 0 {
            self.audit(step, raft, requests, court);
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the others are not of the quorum")]
    fn is_asked(&mut self, request: &Request, step: &Step<'_>, raft: &Raft, court: &mut Court<'_>) {
        let mut fetches = |replica: ReplicaKey, epoch| {
            // Brokers have the lower ids.
            let is_voter =
                u32::try_from(replica.node.0).is_ok_and(|id| id > step.scenario.cluster.brokers);
            if is_voter
                && raft.role() == RaftRole::Leader
                && self.role == Some((RaftRole::Leader, epoch))
            {
                self.heard.insert(replica.node, step.now.mono);
            }
        };
        let epoch = match request {
            Request::QuorumFetch(fetch) => return fetches(fetch.replica, fetch.epoch),
            Request::FetchSnapshot(fetch) => return fetches(fetch.replica, fetch.epoch),
            Request::Vote(VoteRequest { epoch, candidate, last, pre_vote, .. }) => {
                if (last.epoch, last.offset) >= (raft.last().epoch, raft.last().offset) {
                    self.worthy.insert((*epoch, *pre_vote, candidate.node));
                }
                *epoch
            }
            Request::BeginQuorumEpoch(begin) if begin.voter == raft.key() => begin.epoch,
            Request::EndQuorumEpoch(end) => {
                self.ended = self.ended.max(Some(end.epoch));
                end.epoch
            }
            _ => return,
        };
        rule!(
            court,
            JustVoter,
            raft.epoch() >= epoch,
            "hears of quorum epoch {epoch}, and stays in {}",
            raft.epoch()
        );
    }

    /// How many others make a majority with it.
    fn others(step: &Step<'_>) -> usize {
        usize::try_from(step.scenario.cluster.controllers / 2).expect("few controllers")
    }

    fn becomes(
        &mut self,
        role: RaftRole,
        epoch: QuorumEpoch,
        step: &Step<'_>,
        court: &mut Court<'_>,
    ) {
        let votes = |epoch, pre_vote| {
            self.granted.iter().filter(|it| (it.0, it.1) == (epoch, pre_vote)).count()
        };
        let timeout = step.scenario.quorum.fetch_timeout;
        let is_recent = |at: &Instant| step.now.mono.since(*at) < timeout;
        let heard = self.heard.values().filter(|at| is_recent(at)).count();
        let may = match (self.role, role) {
            (_, RaftRole::Leader) => votes(epoch, false) >= Self::others(step),
            (Some((_, old)), RaftRole::Candidate) => {
                epoch > old && votes(old, true) >= Self::others(step)
            }
            (Some((RaftRole::Leader, _)), RaftRole::Resigned) => {
                !is_recent(&self.since) && heard < Self::others(step)
            }
            (Some((RaftRole::Leader | RaftRole::Follower, old)), RaftRole::Unattached) => {
                epoch > old || !matches!(step.input, Input::Request { .. })
            }
            (Some((RaftRole::Follower, _)), RaftRole::Prospective) => {
                self.ended == Some(epoch) || !is_recent(&self.since)
            }
            _ => true,
        };
        rule!(court, JustVoter, may, "has no cause to become {role:?} in quorum epoch {epoch}");
        (self.role, self.since) = (Some((role, epoch)), step.now.mono);
        self.heard.clear();
        self.granted.retain(|(of, ..)| *of >= epoch);
    }

    /// Nothing that it says may be lost with its power.
    fn says(&self, step: &Step<'_>, raft: &Raft, court: &mut Court<'_>) {
        let is_durable = |vote: &VoteRequest| {
            let (epoch, voted) = raft.durable_vote();
            vote.pre_vote
                || epoch > vote.epoch
                || (epoch, voted) == (vote.epoch, Some(vote.candidate))
        };
        if raft.role() == RaftRole::Leader && self.since == step.now.mono {
            let is_saved = raft.durable_vote() == (raft.epoch(), Some(raft.key()));
            rule!(court, JustVoter, is_saved, "leads before its own vote is saved");
        }
        for request in step.sent() {
            if let Request::Vote(vote) = request {
                rule!(court, JustVoter, is_durable(vote), "asks for votes before its own is saved");
            } else if let Request::QuorumFetch(fetch) = request {
                let may = !raft.is_voter()
                    || (fetch.fetch_offset <= raft.flushed_end()
                        && fetch.epoch <= raft.durable_vote().0);
                rule!(
                    court,
                    JustVoter,
                    may,
                    "fetches metadata before its log and its epoch are on its disk"
                );
            }
        }
        for answer in &step.answers {
            match (&*answer.request, answer.response) {
                (Request::Vote(vote), Response::Vote(told)) if told.granted => {
                    let is_worthy =
                        self.worthy.contains(&(vote.epoch, vote.pre_vote, vote.candidate.node));
                    let is_free = answer.waited.is_some() || raft.role() != RaftRole::Leader;
                    let may = is_worthy && is_free && is_durable(vote) && told.epoch == vote.epoch;
                    rule!(
                        court,
                        JustVoter,
                        may,
                        "gives a vote in quorum epoch {} that it has not saved, or may not give",
                        vote.epoch
                    );
                }
                (Request::QuorumFetch(fetch), Response::QuorumFetch(told))
                    if told.error.is_ok() =>
                {
                    let may = (told.epoch, told.leader) == (fetch.epoch, Some(raft.key().node));
                    rule!(
                        court,
                        JustVoter,
                        may,
                        "serves a fetch of quorum epoch {}, which it does not lead",
                        fetch.epoch
                    );
                }
                _ => {}
            }
        }
    }

    fn audit(&self, step: &Step<'_>, raft: &Raft, requests: &Requests, court: &mut Court<'_>) {
        let (config, role) = (&step.scenario.quorum, raft.role());
        let mut heard: Vec<Instant> = self.heard.values().copied().collect();
        heard.sort_unstable();
        let waits = match role {
            RaftRole::Leader => Self::others(step)
                .checked_sub(1)
                .map(|nth| (heard.iter().nth_back(nth), config.fetch_timeout * 3 / 2)),
            RaftRole::Follower => Some((heard.last(), config.fetch_timeout * 5 / 4)),
            RaftRole::Resigned
            | RaftRole::Unattached
            | RaftRole::Prospective
            | RaftRole::Candidate => raft
                .is_voter()
                .then_some((None, 2 * config.election_timeout + config.election_backoff_max)),
        };
        if let Some((heard, limit)) = waits {
            let may =
                court.may_owe((role, self.since, heard, raft.durable_vote().1.is_some()), limit);
            rule!(
                court,
                JustVoter,
                may,
                "stays {role:?} for more than {limit:?}, without word from the others"
            );
        }
        for (conn, request) in requests.waiting() {
            let has_to = if let Request::QuorumFetch(fetch) = &**request {
                role == RaftRole::Leader && fetch.high_watermark >= raft.high_watermark()
            } else {
                !matches!(**request, Request::Vote(_))
            };
            let may = has_to || court.may_owe((conn, &**request), Duration::ZERO);
            rule!(
                court,
                AnsweredInTime,
                may,
                "lets {} wait, which it could answer",
                request.api().name()
            );
        }
        let from = raft.snapshot_point().map_or(raft.start_offset(), |point| point.offset);
        let committed = raft
            .entries(from)
            .take_while(|entry| entry.last < raft.high_watermark().min(raft.flushed_end()));
        let bytes: usize =
            committed.filter(|entry| !entry.control).map(|entry| entry.batch.len()).sum();
        let is_due = u64::try_from(bytes / 2).is_ok_and(|half| half > config.snapshot_bytes);
        // A follower that has asked for its leader's snapshot waits for that.
        let may =
            !is_due || self.downloads || court.may_owe(("snapshot", from), config.fetch_timeout);
        rule!(court, LogKeeping, may, "writes no snapshot of {bytes} bytes of metadata");
    }
}
