//! The replica progress that a leader derives from fetches, and the actions that follow from it.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use seedlog::collections::{CollectTree as _, CompactSort as _};
use seedlog::event::Event;
use seedlog::ids::{NodeId, Offset, QuorumEpoch};
use seedlog::machine::{FileKey, Input};
use seedlog::message::Request;
use seedlog::message::overview::QuorumReplica;
use seedlog::message::raft::ReplicaKey;
use seedlog::time::{Instant, Timestamp};

use super::StepView;
use super::links::{Links, SentRequest};
use super::storage::Storage;
use crate::context::CheckContext;

#[derive(Clone)]
pub struct Leading {
    since: Instant,
    epoch_start: Offset,
    /// The other voters.
    voters: Vec<ReplicaKey>,
    replicas: BTreeMap<ReplicaKey, Progress>,
    /// When each voter is due a BeginQuorumEpoch. A voter has no entry while one is in flight.
    begin_epoch_at: BTreeMap<NodeId, Instant>,
    /// Whether a fetch arrived in a step in which the log grew, so that its caught-up time is not
    /// observable.
    is_ambiguous: bool,
}

#[derive(Clone, Copy, Default)]
struct Progress {
    end: Offset,
    fetched: Instant,
    /// The time of the last fetch that matched the log, and the log end offset at that time.
    matched: Option<(Instant, Offset)>,
    caught_up: Option<Instant>,
}

impl Leading {
    pub fn new(epoch_start: Offset, at: StepView<'_>) -> Self {
        // The voters' directory ids are configuration that only `describe` exposes.
        let voters = at.raft.describe(at.step.now).voters.into_iter().map(|it| it.key);
        Leading {
            since: at.now(),
            epoch_start,
            voters: voters.filter(|key| key.node != at.raft.key().node).collect(),
            replicas: BTreeMap::new(),
            begin_epoch_at: at.others().map(|node| (node, at.now())).collect_tree(),
            is_ambiguous: false,
        }
    }

    pub fn is_voter(&self, replica: ReplicaKey) -> bool {
        self.voters.contains(&replica)
    }

    fn end_of(&self, replica: &ReplicaKey) -> Offset {
        self.replicas.get(replica).map_or(Offset::ZERO, |progress| progress.end)
    }

    pub fn successors(&self) -> Vec<ReplicaKey> {
        let mut successors = self.voters.clone();
        successors.compact_sort_by_key(|voter| Reverse(self.end_of(voter)));
        successors
    }

    fn next_begin_epoch(at: StepView<'_>) -> Instant {
        at.now() + at.step.scenario.quorum.fetch_timeout / 2
    }

    /// Records a BeginQuorumEpoch, and returns whether it is allowed. A fetch may arrive later in
    /// the same step.
    pub fn sends_begin_epoch(&mut self, voter: NodeId, at: StepView<'_>) -> bool {
        let Some(deadline) = self.begin_epoch_at.get(&voter).copied() else { return false };
        if deadline <= at.now() {
            self.begin_epoch_at.remove(&voter);
        }
        deadline <= at.now() || (deadline == Self::next_begin_epoch(at) && at.has_queued_requests())
    }

    /// Records that a request got a response or was lost.
    pub fn on_request_end(&mut self, sent: &SentRequest, epoch: QuorumEpoch, at: StepView<'_>) {
        if matches!(&*sent.request, Request::BeginQuorumEpoch(begin) if begin.epoch == epoch) {
            self.begin_epoch_at.insert(sent.to, Self::next_begin_epoch(at));
        }
    }

    /// Records a fetch. `reaches` is the offset up to which the replica's log matches, if the fetch
    /// shows that.
    pub fn is_fetched(
        &mut self,
        replica: ReplicaKey,
        reaches: Option<Offset>,
        before: &Storage,
        at: StepView<'_>,
    ) {
        self.is_ambiguous |= before.end != at.raft.end_offset();
        let mut progress = self.replicas.remove(&replica).unwrap_or_default();
        progress.fetched = at.now();
        if self.is_voter(replica) {
            self.begin_epoch_at.insert(replica.node, Self::next_begin_epoch(at));
        } else {
            // An observer may have lost its log, or may have left permanently.
            progress.end = Offset::ZERO;
            let timeout = at.step.scenario.quorum.fetch_timeout;
            self.replicas.retain(|key, it| {
                self.voters.contains(key) || at.now().since(it.fetched) < timeout
            });
        }
        if let Some(end) = reaches {
            // KIP-836.
            let now = (at.now(), at.raft.end_offset());
            let caught_up =
                [Some(now), progress.matched].into_iter().flatten().find(|it| end >= it.1);
            progress.caught_up = progress.caught_up.max(caught_up.map(|(when, _)| when));
            progress.matched = Some(now);
            progress.end = progress.end.max(end);
        }
        self.replicas.insert(replica, progress);
    }

    /// Returns the latest time since which a majority has fetched, or `None` for a single voter.
    pub fn majority_fetched(&self, at: StepView<'_>) -> Option<Instant> {
        let fetched = |voter| self.replicas.get(voter).map_or(self.since, |it| it.fetched);
        let times = self.voters.iter().map(fetched);
        let since = |time: &Instant| times.clone().filter(|other| other >= time).count();
        times.clone().filter(|time| 2 * (since(time) + 1) > at.voters()).max()
    }

    /// Checks the leader after each step. `before` is its storage before the step.
    pub fn leads(
        &self,
        links: &Links,
        before: &Storage,
        at: StepView<'_>,
        cx: &mut CheckContext<'_>,
    ) {
        let ends = self.voters.iter().map(|it| self.end_of(it)).chain([at.raft.flushed_end()]);
        let has_majority =
            |end: &Offset| 2 * ends.clone().filter(|it| it >= end).count() > at.voters();
        // KAFKA-12619.
        let replicated = ends.clone().filter(|end| *end > self.epoch_start && has_majority(end));
        let actual = at.raft.high_watermark();
        let expected = replicated.fold(before.high_watermark, Offset::max);
        rule!(
            cx,
            JustVoter,
            actual == expected,
            "has high watermark {actual} as the quorum leader; expected {expected}"
        );
        for (voter, deadline) in &self.begin_epoch_at {
            let is_allowed = links.will_send(*voter, *deadline, at);
            rule!(cx, JustVoter, is_allowed, "did not send BeginQuorumEpoch to node {voter}");
        }
        if !at.has_queued_requests() {
            self.trims(before, at, cx);
        }
    }

    /// Checks that the leader keeps the log for replicas that still read it, but not across two
    /// snapshots.
    fn trims(&self, before: &Storage, at: StepView<'_>, cx: &mut CheckContext<'_>) {
        let Some(snapshot) = at.raft.snapshot_point().filter(|it| *it != before.start) else {
            return;
        };
        let is_saved = *at.step.input == (Input::Saved { file: FileKey::Snapshot });
        let is_second = is_saved && before.snapshot.is_some_and(|it| it != before.start);
        let is_read = self.replicas.values().any(|it| it.end < snapshot.offset);
        let trims = at.step.notes().any(|note| matches!(note, Event::Snapshot { .. }));
        let has_matched = |it: &Progress| it.matched.is_some_and(|(when, _)| when == at.now());
        let rechecks = is_saved
            || matches!(at.step.begun.first().map(|it| &**it), Some(Request::QuorumFetch(fetch))
                if self.replicas.get(&fetch.replica).is_some_and(has_matched));
        let is_allowed = if is_read && !is_second { !trims } else { trims || !rechecks };
        rule!(
            cx,
            LogKeeping,
            is_allowed,
            "deleted metadata that a replica still needs, or kept metadata that none needs"
        );
    }

    /// Checks the DescribeQuorum data (KIP-836).
    pub fn describes(&self, at: StepView<'_>, cx: &mut CheckContext<'_>) {
        let now = at.step.now;
        let reply = at.raft.describe(at.step.now);
        let time = |then: Option<Instant>| {
            then.map_or(Timestamp::NONE, |then| now.wall.saturating_sub(now.mono.since(then)))
        };
        let is_valid = |reply: &QuorumReplica| {
            let known = self.replicas.get(&reply.key);
            let end = known.filter(|it| it.matched.is_some()).map_or(Offset::NONE, |it| it.end);
            let fetched = time(known.map(|it| it.fetched));
            let caught_up = time(known.and_then(|it| it.caught_up));
            if reply.key == at.raft.key() {
                return (reply.end, reply.fetched) == (at.raft.end_offset(), now.wall);
            }
            (reply.end, reply.fetched) == (end, fetched)
                && (reply.caught_up == caught_up || self.is_ambiguous)
        };
        let observers = self.replicas.keys().filter(|key| !self.is_voter(**key)).count();
        let is_right = reply.observers.len() == observers
            && reply.voters.iter().chain(&reply.observers).all(is_valid);
        rule!(cx, JustVoter, is_right, "described the quorum incorrectly: {reply:?}");
    }
}
