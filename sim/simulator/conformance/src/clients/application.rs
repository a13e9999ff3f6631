//! An application processes only its assigned partitions and commits the state that the next owner
//! needs. It writes to its store only with a fencing token that it claimed as the owner.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use seedlog::event::ApplicationNote;
use seedlog::ids::{LeaderEpoch, TopicRef};
use seedlog::message::commit::CommittedPartition;
use seedlog::message::offsets::{ListOffsetsRequest, ListedOffset, OffsetSpec};
use seedlog::message::store::{Fence, StoreRequest, StoreResponse};
use seedlog::message::{Request, Response};
use seedlog::op::Rebalance;
use seedlog_cluster::app::AppTable;

use super::context::{ClientContext, ClientEvent, Partition};
use super::leaders::Leaders;
use super::store::fence_of;
use crate::context::CheckContext;
use crate::stabilization::error_of;

#[derive(Clone, Default)]
pub struct Application {
    /// The partitions that were assigned to the application and not lost.
    assigned: BTreeSet<Partition>,
    /// The last commit and whether it was accepted. `None` if there is a reason to repeat it.
    commit: Option<(Vec<CommittedPartition>, bool)>,
    /// For each changelog partition, the lowest leader epoch that contains the transaction's
    /// writes.
    written: BTreeMap<i32, LeaderEpoch>,
    /// The changelog partitions whose leader has not reported its epoch since the write. The epoch
    /// may be newer than the known one.
    unconfirmed: BTreeSet<i32>,
    /// The tokens that follow the newest ones that the store reported.
    next_tokens: Vec<Fence>,
    /// Whether a commit was accepted after that report, which proves that no other instance owned
    /// the partitions.
    is_confirmed: bool,
    granted: BTreeSet<(Arc<str>, i64)>,
}

impl Application {
    pub fn noted(&mut self, note: &ApplicationNote, cx: &mut CheckContext<'_>) {
        if let ApplicationNote::Processed { topic, partition, .. } = note {
            let is_assigned = self.assigned.contains(&(topic.clone(), *partition));
            rule!(
                cx,
                JustClient,
                is_assigned,
                "processed a record of {topic}-{partition}, which is not assigned to it"
            );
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
        event: ClientEvent<'_>,
        app: &AppTable,
        leaders: &Leaders,
        ctx: &mut ClientContext<'_, '_>,
    ) {
        if let ClientEvent::Sent(flight) = event {
            self.sent(&flight.request, app, leaders, ctx);
        } else if let ClientEvent::Response(flight, response) = event {
            self.on_response(&flight.request, response, app);
        }
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "its clients send the other requests on their own"
    )]
    fn sent(
        &mut self,
        request: &Request,
        app: &AppTable,
        leaders: &Leaders,
        ctx: &mut ClientContext<'_, '_>,
    ) {
        match request {
            Request::OffsetCommit(commit) => {
                let last = self.commit.replace((commit.partitions.clone(), false));
                let is_old =
                    last.is_some_and(|(it, is_accepted)| is_accepted && it == commit.partitions);
                must!(
                    ctx,
                    !is_old || !self.next_tokens.is_empty(),
                    "repeated a commit that was already accepted"
                );
                commit.partitions.iter().for_each(|it| self.commits(it, ctx));
            }
            Request::TxnOffsetCommit(commit) => {
                commit.partitions.iter().for_each(|it| self.commits(it, ctx));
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
                let are_next = fences.iter().all(|fence| self.next_tokens.contains(fence));
                must!(ctx, are_next, "claimed a fencing token other than the next one");
                must!(ctx, self.is_confirmed, "claimed a fencing token without an accepted commit");
                self.next_tokens.clear();
            }
            Request::Store(write @ (StoreRequest::Put { .. } | StoreRequest::Apply(_))) => {
                let token = fence_of(write).map(|it| (Arc::clone(&it.scope), it.token));
                let is_allowed = token.is_some_and(|token| self.granted.contains(&token));
                must!(ctx, is_allowed, "wrote to its store without a fencing token of its own");
            }
            _ => {}
        }
    }

    /// Checks that a commit has the leader epochs of the input (KIP-320) and the changelog, so that
    /// the next owner can ignore older leaders.
    fn commits(&self, position: &CommittedPartition, ctx: &mut ClientContext<'_, '_>) {
        let CommittedPartition { topic: TopicRef::Name(topic), partition, .. } = position else {
            return;
        };
        let noted = position.metadata.as_deref().and_then(|note| note.rsplit('/').next());
        let noted = noted.and_then(|epoch| epoch.parse().ok()).map(LeaderEpoch);
        let has_epochs = position.leader_epoch != LeaderEpoch::NONE
            && noted >= self.written.get(partition).copied();
        must!(ctx, has_epochs, "committed {topic}-{partition} without its known leader epochs");
        let is_confirmed = !self.unconfirmed.contains(partition);
        must!(
            ctx,
            is_confirmed,
            "committed {topic}-{partition} before confirming the leader epoch of its changelog"
        );
    }

    fn on_end_offsets(
        &mut self,
        request: &ListOffsetsRequest,
        ends: &[ListedOffset],
        app: &AppTable,
    ) {
        let changelog = app.changelog.clone().map(TopicRef::Name);
        for (part, end) in request.partitions.iter().zip(ends) {
            if (Some(&part.topic), part.spec) == (changelog.as_ref(), OffsetSpec::Latest)
                && end.error.is_ok()
                && self.unconfirmed.remove(&end.partition)
            {
                let epoch = self.written.entry(end.partition).or_insert(end.leader_epoch);
                *epoch = end.leader_epoch.max(*epoch);
            }
        }
    }

    fn on_response(&mut self, request: &Request, response: &Response, app: &AppTable) {
        let is_ok = error_of(response).is_none();
        match (request, response) {
            (Request::OffsetCommit(_), _) if is_ok => {
                self.is_confirmed = true;
                if let Some((_, is_accepted)) = &mut self.commit {
                    *is_accepted = true;
                }
            }
            (Request::EndTxn(end), _) if is_ok => self.is_confirmed |= end.commit,
            (Request::OffsetFetch(_), _) => self.commit = None,
            (Request::ListOffsets(request), Response::ListOffsets(response)) => {
                self.on_end_offsets(request, &response.partitions, app);
            }
            (
                Request::Store(StoreRequest::Tokens { scopes }),
                Response::Store(StoreResponse::Tokens(newest)),
            ) => {
                let next = |(scope, newest): (&Arc<str>, &i64)| Fence {
                    scope: Arc::clone(scope),
                    token: newest + 1,
                };
                self.next_tokens = scopes.iter().zip(newest).map(next).collect();
                self.is_confirmed = false;
            }
            (
                Request::Store(StoreRequest::Claim { fences }),
                Response::Store(StoreResponse::Claimed(given)),
            ) => {
                // The commit that preceded the claim may be behind the processed position.
                self.commit = None;
                let given = fences.iter().zip(given).filter(|(_, is_granted)| **is_granted);
                self.granted.extend(given.map(|(it, _)| (Arc::clone(&it.scope), it.token)));
            }
            (_other, _) => {}
        }
    }
}
