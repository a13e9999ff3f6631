//! An application works only on its own partitions, commits what the next owner needs to know, and
//! writes to its store only with a token that it has claimed as the owner.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use seedlog::event::ApplicationNote;
use seedlog::ids::{LeaderEpoch, TopicRef};
use seedlog::message::commit::CommittedPartition;
use seedlog::message::offsets::{ListOffsetsRequest, ListedOffset, OffsetSpec};
use seedlog::message::store::{Fence, StoreRequest, StoreResponse};
use seedlog::message::{Request, Response};
use seedlog::op::Rebalance;
use seedlog_sim_cluster::app::AppTable;

use super::leaders::Leaders;
use super::store::fence_of;
use super::turn::{Deed, Partition, Turn};
use crate::calm::error_of;
use crate::court::Court;

#[derive(Clone, Default)]
pub struct Application {
    /// What was assigned to it, and is not lost.
    assigned: BTreeSet<Partition>,
    /// Its last commit, and whether that was accepted; none if it has reason to repeat it.
    commit: Option<(Vec<CommittedPartition>, bool)>,
    /// The least leader epochs that have what its transaction has written to the changelog.
    written: BTreeMap<i32, LeaderEpoch>,
    /// Those of which no leader has told its epoch since: it may be newer than the known one.
    unconfirmed: BTreeSet<i32>,
    /// The tokens after those that the store has named as its newest.
    wanted: Vec<Fence>,
    /// A commit was accepted since then, so that nobody else owned these partitions.
    is_confirmed: bool,
    granted: BTreeSet<(Arc<str>, i64)>,
}

impl Application {
    pub fn noted(&mut self, note: &ApplicationNote, court: &mut Court<'_>) {
        if let ApplicationNote::Processed { topic, partition, .. } = note {
            let is_own = self.assigned.contains(&(topic.clone(), *partition));
            rule!(court, JustClient, is_own, "works on {topic}-{partition}, which it has lost");
        } else if let ApplicationNote::Rebalanced { change, .. } = note {
            self.commit = None;
            match &**change {
                Rebalance::Assigned(new, _) => self.assigned.extend(new.iter().cloned()),
                Rebalance::Lost(lost) => self.assigned.retain(|it| !lost.contains(it)),
                Rebalance::Revoked(_) => {}
            }
        }
    }

    pub fn take(
        &mut self,
        deed: Deed<'_>,
        app: &AppTable,
        leaders: &Leaders,
        turn: &mut Turn<'_, '_>,
    ) {
        if let Deed::Sent(flight) = deed {
            self.sent(&flight.request, app, leaders, turn);
        } else if let Deed::Answered(flight, response) = deed {
            self.answered(&flight.request, response, app);
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "its clients make the others by themselves")]
    fn sent(
        &mut self,
        request: &Request,
        app: &AppTable,
        leaders: &Leaders,
        turn: &mut Turn<'_, '_>,
    ) {
        match request {
            Request::OffsetCommit(commit) => {
                let last = self.commit.replace((commit.partitions.clone(), false));
                let is_old =
                    last.is_some_and(|(it, is_accepted)| is_accepted && it == commit.partitions);
                must!(turn, !is_old || !self.wanted.is_empty(), "commits what it has committed");
                commit.partitions.iter().for_each(|it| self.commits(it, turn));
            }
            Request::TxnOffsetCommit(commit) => {
                commit.partitions.iter().for_each(|it| self.commits(it, turn));
            }
            Request::Produce(produce) if produce.transactional_id.is_some() => {
                let all = produce.partitions.iter();
                let all = all.filter_map(|it| leaders.partition(&it.topic, it.partition));
                for it in all.filter(|(topic, _)| app.changelog.as_ref() == Some(topic)) {
                    self.written.entry(it.1).or_insert(leaders.epoch(&it));
                    self.unconfirmed.insert(it.1);
                }
            }
            Request::EndTxn(_) | Request::InitProducerId(_) => {
                self.written.clear();
                self.unconfirmed.clear();
            }
            Request::Store(StoreRequest::Claim { fences }) => {
                let are_next = fences.iter().all(|fence| self.wanted.contains(fence));
                must!(turn, are_next, "claims another token than the next");
                must!(turn, self.is_confirmed, "claims a token without a commit that was accepted");
                self.wanted.clear();
            }
            Request::Store(write @ (StoreRequest::Put { .. } | StoreRequest::Apply(_))) => {
                let token = fence_of(write).map(|it| (Arc::clone(&it.scope), it.token));
                let may = token.is_some_and(|token| self.granted.contains(&token));
                must!(turn, may, "writes to its store without a token of its own");
            }
            _ => {}
        }
    }

    /// The next owner has to ignore older leaders, of the input (KIP-320) and of the changelog.
    fn commits(&self, position: &CommittedPartition, turn: &mut Turn<'_, '_>) {
        let CommittedPartition { topic: TopicRef::Name(topic), partition, .. } = position else {
            return;
        };
        let noted = position.metadata.as_deref().and_then(|note| note.rsplit('/').next());
        let noted = noted.and_then(|epoch| epoch.parse().ok()).map(LeaderEpoch);
        let has_epochs = position.leader_epoch != LeaderEpoch::NONE
            && noted >= self.written.get(partition).copied();
        must!(turn, has_epochs, "commits {topic}-{partition} without the epochs that it knows");
        let has_asked = !self.unconfirmed.contains(partition);
        must!(turn, has_asked, "commits {topic}-{partition} before it has asked who has its state");
    }

    fn hears_ends(&mut self, request: &ListOffsetsRequest, ends: &[ListedOffset], app: &AppTable) {
        let changelog = app.changelog.clone().map(TopicRef::Name);
        for (asked, told) in request.partitions.iter().zip(ends) {
            if (Some(&asked.topic), asked.spec) == (changelog.as_ref(), OffsetSpec::Latest)
                && told.error.is_ok()
                && self.unconfirmed.remove(&told.partition)
            {
                let epoch = self.written.entry(told.partition).or_insert(told.leader_epoch);
                *epoch = told.leader_epoch.max(*epoch);
            }
        }
    }

    fn answered(&mut self, request: &Request, response: &Response, app: &AppTable) {
        let is_ok = error_of(response).is_none();
        match (request, response) {
            (Request::OffsetCommit(_), _) if is_ok => {
                self.is_confirmed = true;
                self.commit.iter_mut().for_each(|(_, is_accepted)| *is_accepted = true);
            }
            (Request::EndTxn(end), _) if is_ok => self.is_confirmed |= end.commit,
            (Request::OffsetFetch(_), _) => self.commit = None,
            (Request::ListOffsets(request), Response::ListOffsets(answer)) => {
                self.hears_ends(request, &answer.partitions, app);
            }
            (
                Request::Store(StoreRequest::Tokens { scopes }),
                Response::Store(StoreResponse::Tokens(newest)),
            ) => {
                let next = |(scope, newest): (&Arc<str>, &i64)| Fence {
                    scope: Arc::clone(scope),
                    token: newest + 1,
                };
                self.wanted = scopes.iter().zip(newest).map(next).collect();
                self.is_confirmed = false;
            }
            (
                Request::Store(StoreRequest::Claim { fences }),
                Response::Store(StoreResponse::Claimed(given)),
            ) => {
                // The commit for a claim may be behind what is done.
                self.commit = None;
                let given = fences.iter().zip(given).filter(|(_, is_given)| **is_given);
                self.granted.extend(given.map(|(it, _)| (Arc::clone(&it.scope), it.token)));
            }
            (_other, _) => {}
        }
    }
}
