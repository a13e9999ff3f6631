//! Requests to coordinators, judged by what held when they arrived: G2, G4, G6.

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
use super::super::tally::Check;
use super::super::words;
use super::late::Claim;
use super::set_back::AskedCommit;

/// Requests remembered that have no answer yet, oldest forgotten first.
const REMEMBERED: usize = 1 << 10;

/// A request: its broker, connection and correlation id.
type RequestName = (NodeId, ConnId, CorrelationId);

/// Requests that have no answer yet.
#[derive(Clone, Debug, Default)]
pub struct Requests {
    asked: BTreeMap<RequestName, Question>,
    /// The same, oldest first.
    order: BTreeMap<u64, RequestName>,
    /// How many commits of members that had lost their place were refused.
    pub refused: u64,
}

#[derive(Clone, Debug)]
struct Question {
    /// When it came: the number of the event.
    event: u64,
    /// How much of the metadata log its broker had applied.
    applied: Offset,
    kind: RequestKind,
}

#[derive(Clone, Debug)]
enum RequestKind {
    Fetch,
    /// A member of a classic group asks for its assignment.
    Sync(SyncGroupRequest),
    /// A commit by a member that had been removed or fenced before the request arrived.
    Stale(Committer),
    Claim(Claim),
}

impl Requests {
    fn add(&mut self, asked: RequestName, question: Question) {
        self.order.insert(question.event, asked);
        self.asked.insert(asked, question);
        if self.asked.len() > REMEMBERED
            && let Some((_, oldest)) = self.order.pop_first()
        {
            self.asked.remove(&oldest);
        }
    }

    fn take(&mut self, asked: RequestName) -> Option<Question> {
        let question = self.asked.remove(&asked)?;
        self.order.remove(&question.event);
        Some(question)
    }
}

/// Whether the error says that the member was removed, or is in an old generation.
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
    /// A request for a group's coordinator arrived at a broker.
    pub(in super::super) fn group_requested(
        &mut self,
        node: NodeId,
        from: ConnId,
        correlation: CorrelationId,
        request: &Request,
    ) {
        if let Request::OffsetForLeaderEpoch(asked) = request {
            return self.epochs_requested(node, asked);
        }
        let mut kind = RequestKind::Fetch;
        let asked = if let Request::OffsetFetch(_) = request {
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
        let kind = match asked {
            None => kind,
            Some((by, partitions)) if self.is_stale(by, partitions) => {
                RequestKind::Stale(by.clone())
            }
            Some(_) => return,
        };
        let event = self.tally.event();
        let applied = self.nodes.get(&node).map_or(Offset::NONE, |node| node.applied);
        let question = Question { event, applied, kind };
        self.groups.requests.add((node, from, correlation), question);
    }

    fn commit_requested(&mut self, commit: &OffsetCommitRequest, number: CorrelationId) {
        let Committer { group, member, .. } = &commit.committer;
        if !self.groups.set_backs.watches(group) {
            return;
        }
        for asked in &commit.partitions {
            let Some(topic) = topic_name(&self.image, &asked.topic) else { continue };
            let commit = AskedCommit { member: Arc::clone(member), number, offset: asked.offset };
            self.groups.set_backs.asked((Arc::clone(group), (topic, asked.partition)), commit);
        }
    }

    fn is_stale(&self, by: &Committer, partitions: &[CommittedPartition]) -> bool {
        let named = |asked: &CommittedPartition| {
            Some((topic_name(&self.image, &asked.topic)?, asked.partition))
        };
        let named: Vec<_> = partitions.iter().filter_map(named).collect();
        let is_lenient = self.groups.generations.has_spoken_new(&by.group);
        self.groups.membership.is_stale(by, &named, is_lenient)
    }

    /// A broker answers such a request.
    pub(in super::super) fn group_answered(
        &mut self,
        node: NodeId,
        (to, correlation): (ConnId, CorrelationId),
        response: &Response,
    ) {
        let Some(question) = self.groups.requests.take((node, to, correlation)) else { return };
        if let RequestKind::Claim(claim) = &question.kind {
            self.groups.membership.claimed(claim, &self.image);
        } else if let (Response::OffsetFetch(answer), RequestKind::Fetch) =
            (response, &question.kind)
        {
            self.check_fetched(node, answer, &question);
        } else if let (Response::OffsetCommit(answer), RequestKind::Stale(by)) =
            (response, &question.kind)
        {
            self.check_taken(by, question.event, &answer.partitions);
        } else if let (Response::TxnOffsetCommit(answer), RequestKind::Stale(by)) =
            (response, &question.kind)
        {
            self.check_taken(by, question.event, &answer.partitions);
        } else if let (Response::SyncGroup(answer), RequestKind::Sync(asked)) =
            (response, &question.kind)
            && answer.error.is_ok()
            && self.coordinates(node, &asked.group)
            && !self.is_shard_excused(&asked.group)
        {
            let Checkers { groups, tally, .. } = self;
            groups.generations.check_synced(asked, question.event, &answer.assignment, tally);
        }
    }

    /// G4. A coordinator answers a commit of a member that was already fenced: it may not accept
    /// it.
    fn check_taken(
        &mut self,
        by: &Committer,
        arrived: u64,
        outcomes: &[(TopicRef, i32, ErrorCode)],
    ) {
        if self.is_shard_excused(&by.group)
            || self.groups.membership.has_begun_anew(&by.group, arrived)
            || self.groups.membership.has_joined(by, arrived)
        {
            return;
        }
        let accepted = outcomes.iter().find(|(_, _, error)| error.is_ok());
        let fenced = outcomes.iter().any(|(_, _, error)| is_fencing(*error));
        self.groups.requests.refused += u64::from(fenced);
        self.tally.expect(Check::CommitFencing, accepted.is_none(), || {
            let of = accepted.and_then(|(topic, partition, _)| {
                let topic = topic_name(&self.image, topic)?;
                Some(format!(" for {topic}-{partition}"))
            });
            let of = of.unwrap_or_default();
            format!(
                "group {:?} accepts an offset commit{of} from {} of generation {}, which had \
                 already lost its place in the group",
                by.group,
                words::member(&by.member),
                by.generation
            )
        });
    }

    /// G6. The offsets in an OffsetFetch response are those of the committed log.
    fn check_fetched(&mut self, node: NodeId, answer: &OffsetFetchResponse, asked: &Question) {
        for group in answer.groups.iter().filter(|group| group.error.is_ok()) {
            // A coordinator that does not know yet that it was replaced may answer with older
            // offsets.
            if self.coordinates(node, &group.group) && !self.is_shard_excused(&group.group) {
                for fetched in group.partitions.iter().filter(|each| each.error.is_ok()) {
                    self.check_offset(node, group, fetched, asked);
                }
            }
        }
    }

    fn check_offset(
        &mut self,
        node: NodeId,
        group: &FetchedGroup,
        fetched: &FetchedOffset,
        asked: &Question,
    ) {
        let Some(topic) = topic_name(&self.image, &fetched.topic) else { return };
        // A topic's offsets are deleted with it, once the broker knows of that.
        let Some(id) = self.image.names.get(&topic) else { return };
        let birth = self.reborn.get(id);
        if birth.is_some_and(|birth| birth.at > asked.applied) {
            return;
        }
        let birth = birth.map_or(0, |birth| birth.event);
        let key = (Arc::clone(&group.group), (topic, fetched.partition));
        let known = self.groups.offsets.was(&key, fetched.offset, asked.event, birth);
        self.tally.expect(Check::AckedCommitDurable, known, || {
            let since = if birth > 0 { " since the topic was created again" } else { "" };
            format!(
                "{} says that group {:?} has committed {} for {}-{}, but __consumer_offsets has \
                 {}{since}",
                words::server(node),
                key.0,
                words::offset(Some(fetched.offset)),
                key.1.0,
                key.1.1,
                words::offset(self.groups.offsets.since(&key, birth))
            )
        });
    }

    /// Whether a broker is the one that leads the log of a group.
    fn coordinates(&self, node: NodeId, group: &str) -> bool {
        let shard = seedlog::coordinator::shard_of(&self.image, CoordinatorKind::Group, group);
        let leads = |shard: PartitionId| {
            self.image.partition(shard).is_some_and(|partition| partition.leader == node)
        };
        shard.is_some_and(leads)
    }
}
