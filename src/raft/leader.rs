//! Leader: appends records, commits those that a majority of voters has, and resigns when a
//! majority stops fetching.

use alloc::vec::Vec;

use bytes::Bytes;

use crate::collections::CompactSort as _;
use crate::defect::Defect;
use crate::error::ErrorCode;
use crate::event::{CoveragePoint, Event};
use crate::ids::{ConnId, CorrelationId, LeaderEpoch, Offset, QuorumEpoch};
use crate::machine::Effects;
use crate::message::overview::{DescribeQuorumResponse, QuorumReplica};
use crate::message::raft::{BeginQuorumEpochRequest, BeginQuorumEpochResponse, ReplicaKey};
use crate::message::{Request, Response};
use crate::raft::election::Election;
use crate::raft::log::Entry;
use crate::raft::role::Role;
use crate::raft::{Raft, RaftEvent, Sent, Timer};
use crate::record::{BatchHeader, Builder, LeaderChange, leader_change};
use crate::time::{Instant, Now, Timestamp};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Leader {
    /// The offset of the LeaderChange that began this epoch.
    pub epoch_start: Offset,
    /// Whether the state machine was notified of this leadership.
    announced: bool,
    since: Instant,
    /// The progress of each voter, by voter index.
    voters: Vec<Progress>,
    /// The observers that are fetching. Tracked so that the log is not trimmed while one still
    /// reads below the snapshot.
    observers: Vec<(ReplicaKey, Progress)>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Progress {
    /// The replica's log end offset. On a voter, everything below it is durable.
    end: Offset,
    /// The time of the replica's last fetch in this epoch.
    fetched: Option<Instant>,
    /// When to send the next BeginQuorumEpoch, or `None` while one is in flight.
    announce: Option<Instant>,
    /// The time of its last fetch, and the leader's end offset at that time.
    previous_fetch: Option<(Instant, Offset)>,
    /// The last time that the replica was fully caught up.
    caught_up: Option<Instant>,
}

impl Progress {
    /// Records a fetch at offset `end` while the leader's log ends at `log_end`.
    fn reached(&mut self, now: Instant, end: Offset, log_end: Offset) {
        // KIP-836: the replica is caught up if it reached the current log end, or the log end as of
        // its previous fetch.
        let with_last =
            self.previous_fetch.filter(|(_, log_end)| end >= *log_end).map(|(at, _)| at);
        let since = if end >= log_end { Some(now) } else { with_last };
        self.caught_up = self.caught_up.max(since);
        self.previous_fetch = Some((now, log_end));
        // A delayed duplicate of an older fetch must not lower this.
        self.end = self.end.max(end);
    }
}

impl Leader {
    fn new(epoch_start: Offset, since: Instant, voters: usize) -> Self {
        let progress = Progress { announce: Some(since), ..Progress::default() };
        let voters = alloc::vec![progress; voters];
        Leader { epoch_start, announced: false, since, voters, observers: Vec::new() }
    }

    /// Returns the largest offset that a majority of voters has reached. This node is voter `me`,
    /// at offset `local_end`.
    fn majority_end(&self, me: usize, local_end: Offset) -> Offset {
        let majority = self.voters.len() / 2 + 1;
        let end = |at: usize| if at == me { local_end } else { self.voters[at].end };
        let backed = |offset: Offset| {
            (0..self.voters.len()).filter(|at| end(*at) >= offset).count() >= majority
        };
        let ends = (0..self.voters.len()).map(end);
        ends.filter(|offset| backed(*offset)).max().unwrap_or(Offset::ZERO)
    }

    /// Returns the latest time since which a majority, including this node, has fetched. Returns
    /// `None` if this is the only voter.
    fn majority_fetched_at(&self, me: usize) -> Option<Instant> {
        let others = self.voters.len() / 2;
        let fetched_at = |at: usize| self.voters[at].fetched.unwrap_or(self.since);
        let mut times: Vec<Instant> =
            (0..self.voters.len()).filter(|at| *at != me).map(fetched_at).collect();
        times.sort_unstable();
        times.iter().rev().nth(others.checked_sub(1)?).copied()
    }

    /// Returns whether every fetching replica has reached `offset`.
    pub(super) fn all_past(&self, offset: Offset) -> bool {
        let voters = self.voters.iter().filter(|progress| progress.fetched.is_some());
        let observers = self.observers.iter().map(|(_, progress)| progress);
        voters.chain(observers).all(|progress| progress.end >= offset)
    }
}

impl Raft {
    pub(super) fn become_leader(&mut self, now: Now, out: &mut Effects) {
        let me = self.me.expect("a leader is a voter");
        let previous = self.known();
        let granting = match &self.role {
            Role::Candidate(candidate) => {
                candidate.tally.granting().map(|at| self.server.voters[at].key).collect()
            }
            Role::Resigned(_)
            | Role::Unattached
            | Role::Prospective(_)
            | Role::Leader(_)
            | Role::Follower(_) => Vec::new(),
        };
        self.known_leader = Some(self.key.node);
        let election = Election { leads: true, ..self.ballot.current() };
        self.ballot.set(election, out);
        let voters = self.server.voters.len();
        let mut leader = Leader::new(self.log.end(), now.mono, voters);
        leader.voters[me].announce = None;
        self.begin(Role::Leader(leader), previous, out);
        let voters = self.server.voters.iter().map(|voter| voter.key).collect();
        let change = LeaderChange { leader: self.key.node, voters, granting };
        let epoch = LeaderEpoch(self.epoch().0);
        let batch = leader_change(&change, self.log.end(), epoch, now.wall);
        self.append_batch(batch, out);
        self.start_check_quorum(now);
        self.advance(now, out);
    }

    fn append_batch(&mut self, batch: Bytes, out: &mut Effects) -> Offset {
        let header = BatchHeader::parse(&batch).expect("a locally built batch is valid");
        self.log.append(Entry::new(&header, batch), out);
        self.log.flush(out);
        header.last_offset()
    }

    /// Appends one batch with these record values. Returns the last record's offset, or `None` if
    /// this node is not the leader. A [`RaftEvent::Committed`] with that offset reports the commit.
    ///
    /// # Panics
    /// If there are no records.
    pub fn append(&mut self, now: Now, records: &[Bytes], out: &mut Effects) -> Option<Offset> {
        if !matches!(self.role, Role::Leader(_)) {
            return None;
        }
        let epoch = LeaderEpoch(self.epoch().0);
        let mut builder = Builder::new().at(self.log.end(), epoch);
        for record in records {
            builder.append(now.wall, None, Some(record));
        }
        let last = self.append_batch(builder.build(), out);
        self.advance(now, out);
        Some(last)
    }

    /// Resigns if this node is the leader, for example in a controlled shutdown.
    pub fn resign(&mut self, now: Now, out: &mut Effects) {
        let Role::Leader(leader) = &self.role else { return };
        let me = self.me.expect("a leader is a voter");
        let mut heirs: Vec<usize> = (0..leader.voters.len()).filter(|at| *at != me).collect();
        heirs.compact_sort_by_key(|at| (core::cmp::Reverse(leader.voters[*at].end), *at));
        let preferred = heirs.iter().map(|at| self.server.voters[*at].key).collect();
        self.become_resigned(now, preferred, out);
        self.pump(now, out);
    }

    /// Advances the high watermark to the offset that a majority has reached.
    pub(super) fn advance(&mut self, now: Now, out: &mut Effects) {
        let local_end = self.durable_end();
        let Role::Leader(leader) = &self.role else { return };
        let end = leader.majority_end(self.me.expect("a leader is a voter"), local_end);
        // KAFKA-12619, Raft figure 8: records of older epochs are committed only together with one
        // of the leader's own epoch. The defect ignores this.
        let exposed = if self.defects().has(Defect::KraftCommitPriorEpoch) {
            end >= leader.epoch_start
        } else {
            end > leader.epoch_start
        };
        if exposed && end > self.high_watermark {
            self.high_watermark = end;
            let epoch = self.epoch();
            out.note(Event::QuorumHighWatermark { epoch, offset: end, leads: true });
            self.deliver();
        }
        self.complete_parked(now, out);
    }

    /// Notifies the state machine of this leadership once the first record of the epoch is
    /// committed.
    pub(super) fn announce(&mut self) {
        let epoch = self.epoch();
        if let Role::Leader(leader) = &mut self.role
            && !leader.announced
            && self.applied > leader.epoch_start
        {
            leader.announced = true;
            self.events.push_back(RaftEvent::Leading { epoch });
        }
    }

    /// Records that a replica has fetched in this epoch.
    pub(super) fn note_contact(&mut self, now: Now, replica: ReplicaKey) {
        let at = self.voter_at(replica);
        let announce = now.mono + self.server.quorum.fetch_timeout / 2;
        let timeout = self.server.quorum.fetch_timeout;
        let Role::Leader(leader) = &mut self.role else { return };
        if let Some(at) = at {
            leader.voters[at].fetched = Some(now.mono);
            leader.voters[at].announce = Some(announce);
            return;
        }
        let known = leader.observers.iter().find(|(key, _)| *key == replica);
        let known = known.map(|(_, progress)| *progress).unwrap_or_default();
        leader.observers.retain(|(key, progress)| {
            *key != replica && progress.fetched.is_some_and(|at| at + timeout > now.mono)
        });
        // `Self::has_up_to` sets the position after the fetch is validated.
        let progress = Progress { fetched: Some(now.mono), end: Offset::ZERO, ..known };
        leader.observers.push((replica, progress));
    }

    /// Records that a replica has all records below `end`. For a voter, this may advance the high
    /// watermark.
    pub(super) fn has_up_to(
        &mut self,
        now: Now,
        replica: ReplicaKey,
        end: Offset,
        out: &mut Effects,
    ) {
        let at = self.voter_at(replica);
        let log_end = self.log.end();
        let Role::Leader(leader) = &mut self.role else { return };
        let progress = match at {
            Some(at) => Some(&mut leader.voters[at]),
            None => leader.observers.last_mut().map(|(_, progress)| progress),
        };
        if let Some(progress) = progress {
            progress.reached(now.mono, end, log_end);
        }
        if at.is_some() {
            self.advance(now, out);
        }
        self.trim(false, out);
    }

    /// Serves DescribeQuorum with the progress of each replica. Nodes other than the leader return
    /// an error.
    #[must_use]
    pub fn describe(&self, now: Now) -> DescribeQuorumResponse {
        let Role::Leader(leader) = &self.role else {
            return DescribeQuorumResponse::refused(ErrorCode::NotLeaderOrFollower);
        };
        let time = |at: Option<Instant>| match at {
            Some(at) => now.wall.saturating_sub(now.mono.since(at)),
            None => Timestamp::NONE,
        };
        let replica = |key: ReplicaKey, progress: &Progress| QuorumReplica {
            key,
            end: if progress.previous_fetch.is_some() { progress.end } else { Offset::NONE },
            fetched: time(progress.fetched),
            caught_up: time(progress.caught_up),
        };
        let voters = self.server.voters.iter().zip(&leader.voters).map(|(voter, progress)| {
            if voter.key.node == self.key.node {
                let end = self.log.end();
                QuorumReplica { key: voter.key, end, fetched: now.wall, caught_up: now.wall }
            } else {
                replica(voter.key, progress)
            }
        });
        let observers = leader.observers.iter().map(|(key, progress)| replica(*key, progress));
        let nodes = self.server.voters.iter();
        DescribeQuorumResponse {
            error: ErrorCode::None,
            leader: self.key.node,
            epoch: self.epoch(),
            high_watermark: self.high_watermark,
            voters: voters.collect(),
            observers: observers.collect(),
            nodes: nodes.map(|voter| (voter.key.node, voter.endpoint.clone())).collect(),
        }
    }

    fn start_check_quorum(&mut self, now: Now) {
        // KAFKA-15489: a leader must resign if a majority stops fetching, even if its own messages
        // still reach the voters. The defect ignores this.
        if self.defects().has(Defect::KraftNoCheckQuorum) {
            return;
        }
        let Role::Leader(leader) = &self.role else { return };
        let Some(fetched_at) = leader.majority_fetched_at(self.me.expect("a leader is a voter"))
        else {
            return;
        };
        let until = fetched_at + self.server.quorum.fetch_timeout * 3 / 2;
        self.timers.set(Timer::CheckQuorum, until.max(now.mono));
    }

    pub(super) fn check_quorum(&mut self, now: Now, out: &mut Effects) {
        self.start_check_quorum(now);
        if self.timers.get(&Timer::CheckQuorum).is_some_and(|until| until <= now.mono) {
            out.note(Event::Sometimes(CoveragePoint::CheckQuorumResigned));
            self.resign(now, out);
        }
    }

    /// Sends BeginQuorumEpoch to the voters that are not fetching.
    pub(super) fn begin_epoch(&mut self, now: Now, out: &mut Effects) {
        let epoch = self.epoch();
        let node = self.key.node;
        for at in 0..self.server.voters.len() {
            let Role::Leader(leader) = &self.role else { return };
            match leader.voters[at].announce {
                Some(announce) if announce <= now.mono => {}
                Some(announce) => {
                    self.retry_at(announce);
                    continue;
                }
                None => continue,
            }
            let voter = self.server.voters[at].key;
            let request = || {
                Request::BeginQuorumEpoch(BeginQuorumEpochRequest { epoch, leader: node, voter })
            };
            if self.send(now, at, Sent::Begin { epoch }, request, out) {
                self.announce_at(at, None);
            }
        }
    }

    pub(super) fn announce_at(&mut self, at: usize, announce: Option<Instant>) {
        if let Role::Leader(leader) = &mut self.role {
            leader.voters[at].announce = announce;
        }
    }

    pub(super) fn on_begin_epoch(
        &mut self,
        now: Now,
        to: ConnId,
        correlation: CorrelationId,
        request: &BeginQuorumEpochRequest,
        out: &mut Effects,
    ) {
        let mut error = self.stale_epoch(request.epoch);
        if error.is_ok() {
            let same = self.learn(now, request.epoch, Some(request.leader), out);
            if same && matches!(self.role, Role::Prospective(_)) {
                // The leader that seemed unresponsive is alive.
                self.abandon_pre_vote(now, out);
            }
            if self.me.is_none() || !self.same_replica(request.voter, self.key) {
                error = ErrorCode::InvalidVoterKey;
            }
        }
        let epoch = self.epoch();
        let leader = self.leader();
        let response = BeginQuorumEpochResponse { error, epoch, leader };
        Self::respond(to, correlation, Response::BeginQuorumEpoch(response), out);
    }

    pub(super) fn on_begin_epoch_response(
        &mut self,
        now: Now,
        at: usize,
        epoch: QuorumEpoch,
        response: &BeginQuorumEpochResponse,
        out: &mut Effects,
    ) {
        if epoch == self.epoch() && self.learn(now, response.epoch, response.leader, out) {
            self.announce_at(at, Some(now.mono + self.server.quorum.fetch_timeout / 2));
        }
    }
}
