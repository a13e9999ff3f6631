//! Checks coordinator responses against the state when their requests arrived: G2, G4, G6.

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::error::ErrorCode;
use seedlog::ids::{ConnId, CorrelationId, NodeId, Offset, PartitionId, TopicName, TopicRef};
use seedlog::message::commit::{
    CommittedPartition, Committer, FetchedGroup, FetchedOffset, OffsetCommitRequest,
    OffsetFetchResponse,
};
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::message::group::SyncGroupRequest;
use seedlog::message::{Request, Response};
use seedlog::metadata::Image;

use super::super::Checkers;
use super::super::checks::Check;
use super::super::naming;
use super::late::Claim;
use super::rewinds::RequestedCommit;
use crate::subject::{Subject, detail};

/// The number of pending requests that are remembered. The oldest are evicted first.
const MAX_REQUESTS: usize = 1 << 10;

/// Identifies a request by broker, connection and correlation ID.
type RequestName = (NodeId, ConnId, CorrelationId);

/// The requests that await a response.
#[derive(Clone, Debug, Default)]
pub struct Requests {
    pending: BTreeMap<RequestName, PendingRequest>,
    /// The same requests in arrival order.
    order: BTreeMap<u64, RequestName>,
    /// The number of rejected offset commits from removed or fenced members.
    pub refused: u64,
}

#[derive(Clone, Debug)]
struct PendingRequest {
    /// The event in which the request arrived.
    event: u64,
    /// The metadata offset that the broker had applied.
    applied: Offset,
    kind: RequestKind,
}

#[derive(Clone, Debug)]
enum RequestKind {
    Fetch,
    /// A SyncGroup request from a member of a classic group.
    Sync(SyncGroupRequest),
    /// A commit by a member that had been removed or fenced before the request arrived.
    Stale(Committer),
    Claim(Claim),
}

impl Requests {
    fn add(&mut self, name: RequestName, pending: PendingRequest) {
        self.order.insert(pending.event, name);
        self.pending.insert(name, pending);
        if self.pending.len() > MAX_REQUESTS
            && let Some((_, oldest)) = self.order.pop_first()
        {
            self.pending.remove(&oldest);
        }
    }

    fn take(&mut self, name: RequestName) -> Option<PendingRequest> {
        let pending = self.pending.remove(&name)?;
        self.order.remove(&pending.event);
        Some(pending)
    }
}

/// Returns whether the error means that the member was removed or is in an old generation.
const fn is_fencing(error: ErrorCode) -> bool {
    matches!(
        error,
        ErrorCode::UnknownMemberId
            | ErrorCode::IllegalGeneration
            | ErrorCode::GroupIdNotFound
            | ErrorCode::FencedInstanceId
            | ErrorCode::StaleMemberEpoch
    )
}

pub(super) fn topic_name(image: &Image, topic: &TopicRef) -> Option<TopicName> {
    match topic {
        TopicRef::Name(name) => Some(name.clone()),
        TopicRef::Id(id) => Some(image.topics.get(id)?.name.clone()),
    }
}

impl Checkers {
    /// Observes a group request that arrived at a broker.
    pub(in super::super) fn group_requested(
        &mut self,
        node: NodeId,
        from: ConnId,
        correlation: CorrelationId,
        request: &Request,
    ) {
        if let Request::OffsetForLeaderEpoch(request) = request {
            return self.epochs_requested(node, request);
        }
        let mut kind = RequestKind::Fetch;
        let request = if let Request::OffsetFetch(_) = request {
            None
        } else if let Request::SyncGroup(sync) = request {
            kind = RequestKind::Sync(sync.clone());
            None
        } else if let Some(claim) = Claim::of(request, correlation) {
            self.groups.membership.claimed(&claim, &self.image);
            kind = RequestKind::Claim(claim);
            None
        } else if let Request::OffsetCommit(commit) = request {
            self.commit_requested(commit, correlation);
            Some((&commit.committer, &commit.partitions))
        } else if let Request::TxnOffsetCommit(commit) = request {
            Some((&commit.committer, &commit.partitions))
        } else {
            return;
        };
        let kind = match request {
            None => kind,
            Some((by, partitions)) if self.is_stale(by, partitions) => {
                RequestKind::Stale(by.clone())
            }
            Some(_) => return,
        };
        let event = self.checks.event();
        let applied = self.nodes.get(&node).map_or(Offset::NONE, |node| node.applied);
        let pending = PendingRequest { event, applied, kind };
        self.groups.requests.add((node, from, correlation), pending);
    }

    fn commit_requested(&mut self, commit: &OffsetCommitRequest, number: CorrelationId) {
        let Committer { group, member, .. } = &commit.committer;
        if !self.groups.rewinds.watches(group) {
            return;
        }
        for part in &commit.partitions {
            let Some(topic) = topic_name(&self.image, &part.topic) else { continue };
            let commit =
                RequestedCommit { member: Arc::clone(member), number, offset: part.offset };
            self.groups.rewinds.requested((Arc::clone(group), (topic, part.partition)), commit);
        }
    }

    fn is_stale(&self, by: &Committer, partitions: &[CommittedPartition]) -> bool {
        let named = |part: &CommittedPartition| {
            Some((topic_name(&self.image, &part.topic)?, part.partition))
        };
        let named: Vec<_> = partitions.iter().filter_map(named).collect();
        let is_lenient = self.groups.generations.has_used_kip_848(&by.group);
        self.groups.membership.is_stale(by, &named, is_lenient)
    }

    /// Checks a broker's response to a group request.
    pub(in super::super) fn on_group_response(
        &mut self,
        node: NodeId,
        to: ConnId,
        correlation: CorrelationId,
        response: &Response,
    ) {
        let Some(pending) = self.groups.requests.take((node, to, correlation)) else { return };
        if let RequestKind::Claim(claim) = &pending.kind {
            self.groups.membership.claimed(claim, &self.image);
        } else if let (Response::OffsetFetch(response), RequestKind::Fetch) =
            (response, &pending.kind)
        {
            self.check_fetched(node, response, &pending);
        } else if let (Response::OffsetCommit(response), RequestKind::Stale(by)) =
            (response, &pending.kind)
        {
            self.check_commit_fencing(by, pending.event, &response.partitions);
        } else if let (Response::TxnOffsetCommit(response), RequestKind::Stale(by)) =
            (response, &pending.kind)
        {
            self.check_commit_fencing(by, pending.event, &response.partitions);
        } else if let (Response::SyncGroup(response), RequestKind::Sync(request)) =
            (response, &pending.kind)
            && response.error.is_ok()
            && self.coordinates(node, &request.group)
            && !self.is_shard_exempt(&request.group)
        {
            let Checkers { groups, checks, .. } = self;
            groups.generations.check_synced(request, pending.event, &response.assignment, checks);
        }
    }

    /// G4: a coordinator rejects a commit from a member that was already fenced.
    fn check_commit_fencing(
        &mut self,
        by: &Committer,
        arrived: u64,
        outcomes: &[(TopicRef, i32, ErrorCode)],
    ) {
        if self.is_shard_exempt(&by.group)
            || self.groups.membership.has_restarted(&by.group, arrived)
            || self.groups.membership.has_joined(by, arrived)
        {
            return;
        }
        let accepted = outcomes.iter().find(|(_, _, error)| error.is_ok());
        let fenced = outcomes.iter().any(|(_, _, error)| is_fencing(*error));
        self.groups.requests.refused += u64::from(fenced);
        self.checks.expect(Check::CommitFencing, accepted.is_none(), || {
            let partition = accepted.and_then(|(topic, partition, _)| {
                let topic = topic_name(&self.image, topic)?;
                Some(format!("{topic}-{partition}"))
            });
            let of = partition.as_ref().map(|it| format!(" for {it}")).unwrap_or_default();
            detail!(
                [group(&by.group), process(&by.member), maybe(partition, Subject::partition)],
                "group {:?} accepts an offset commit{of} from {} of generation {}, which was \
                 already removed or fenced",
                by.group,
                naming::member(&by.member),
                by.generation
            )
        });
    }

    /// G6: the offsets in an OffsetFetch response match the committed log.
    fn check_fetched(
        &mut self,
        node: NodeId,
        response: &OffsetFetchResponse,
        request: &PendingRequest,
    ) {
        for group in response.groups.iter().filter(|group| group.error.is_ok()) {
            // A coordinator that has not yet detected its replacement may return older offsets.
            if self.coordinates(node, &group.group) && !self.is_shard_exempt(&group.group) {
                for fetched in group.partitions.iter().filter(|each| each.error.is_ok()) {
                    self.check_offset(node, group, fetched, request);
                }
            }
        }
    }

    fn check_offset(
        &mut self,
        node: NodeId,
        group: &FetchedGroup,
        fetched: &FetchedOffset,
        request: &PendingRequest,
    ) {
        let Some(topic) = topic_name(&self.image, &fetched.topic) else { return };
        // A topic's offsets are deleted once the broker applies the topic's deletion.
        let Some(id) = self.image.names.get(&topic) else { return };
        let created = self.recreated.get(id);
        if created.is_some_and(|created| created.at > request.applied) {
            return;
        }
        let created = created.map_or(0, |created| created.event);
        let key = (Arc::clone(&group.group), (topic, fetched.partition));
        let known = self.groups.offsets.contained(&key, fetched.offset, request.event, created);
        self.checks.expect(Check::AckedCommitDurable, known, || {
            let since = if created > 0 { " since the topic was recreated" } else { "" };
            detail!(
                [
                    server(node),
                    group(&key.0),
                    at_topic(&key.1.0, key.1.1, fetched.offset),
                    maybe(self.groups.offsets.since(&key, created), Subject::offset)
                ],
                "{} reports that group {:?} has committed {} for {}-{}, but __consumer_offsets \
                 has {}{since}",
                naming::server(node),
                key.0,
                naming::offset(Some(fetched.offset)),
                key.1.0,
                key.1.1,
                naming::offset(self.groups.offsets.since(&key, created))
            )
        });
    }

    /// Returns whether a broker leads the coordinator partition of a group.
    fn coordinates(&self, node: NodeId, group: &str) -> bool {
        let shard = seedlog::coordinator::shard_of(&self.image, CoordinatorKind::Group, group);
        let leads = |shard: PartitionId| {
            self.image.partition(shard).is_some_and(|partition| partition.leader == node)
        };
        shard.is_some_and(leads)
    }
}
