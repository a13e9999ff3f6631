//! Computes the expected responses to read-only requests.

use std::sync::Arc;

use seedlog::broker::Broker;
use seedlog::coordinator::group::view::{ConsumerGroup, Group, Kind, MemberState};
use seedlog::coordinator::shard_of;
use seedlog::coordinator::transaction::Entry;
use seedlog::error::ErrorCode;
use seedlog::ids::{LeaderEpoch, Offset, PartitionId, TopicId, TopicRef};
use seedlog::message::commit::{FetchedOffset, OffsetFetchGroup, OffsetFetchRequest};
use seedlog::message::consumer_group::{DescribedConsumerGroup, DescribedConsumerMember};
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::message::group::{DescribedGroup, DescribedMember, ListGroupsRequest, ListedGroup};
use seedlog::message::transaction::{DescribedTransaction, ListTransactionsRequest};
use seedlog::message::{Request, Response};
use seedlog::time::Now;

use super::super::model::{assignor, by_topic, has_live_topic, name_of, stale, subscription};
use super::super::{led, pattern, refused};
use super::missing_error;

pub(super) struct Reader<'a> {
    pub broker: &'a Broker,
    pub now: Now,
    /// The offsets that must be committed before the response is sent.
    pub depends_on: Vec<(PartitionId, Offset)>,
}

fn state(group: &ConsumerGroup) -> &'static str {
    let mut members = group.members.values().map(|member| &member.current);
    match () {
        () if group.members.is_empty() => "Empty",
        () if group.target_epoch < group.epoch => "Assigning",
        () if members.all(|it| it.state == MemberState::Stable && it.epoch == group.epoch) => {
            "Stable"
        }
        () => "Reconciling",
    }
}

impl<'a> Reader<'a> {
    /// Returns the expected response, or `None` if the request is not a read. Starts with an empty
    /// entry for each key and fills it in.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the other requests are not reads")]
    pub fn read(&mut self, request: &Request) -> Option<Response> {
        let mut expected = match request {
            Request::OffsetFetch(_)
            | Request::DescribeGroups(_)
            | Request::ConsumerGroupDescribe(_)
            | Request::ListGroups(_)
            | Request::DescribeTransactions(_)
            | Request::ListTransactions(_) => refused(request, ErrorCode::None),
            _ => return None,
        };
        match (request, &mut expected) {
            (Request::OffsetFetch(all), Response::OffsetFetch(reply)) => {
                for (request, reply) in all.groups.iter().zip(&mut reply.groups) {
                    match self.group(&request.group) {
                        Ok(group) => {
                            (reply.error, reply.partitions) = self.fetch(group, request, all)
                        }
                        Err(error) => {
                            reply.error = error;
                            reply.partitions.iter_mut().for_each(|it| it.error = error);
                        }
                    }
                }
            }
            (_, Response::DescribeGroups(reply)) => {
                reply
                    .groups
                    .iter_mut()
                    .for_each(|it| it.error = self.classic(it).err().unwrap_or_default());
            }
            (_, Response::ConsumerGroupDescribe(reply)) => {
                reply
                    .groups
                    .iter_mut()
                    .for_each(|it| it.error = self.consumer(it).err().unwrap_or_default());
            }
            (_, Response::DescribeTransactions(reply)) => {
                for it in &mut reply.transactions {
                    it.error = self.transaction(it).err().unwrap_or_default();
                }
            }
            (Request::ListGroups(request), Response::ListGroups(reply)) => {
                for id in led(self.broker, CoordinatorKind::Group) {
                    let error = self.list_groups(id, request, &mut reply.groups).err();
                    reply.error = first_error(reply.error, error);
                }
            }
            (Request::ListTransactions(request), Response::ListTransactions(reply)) => {
                for id in led(self.broker, CoordinatorKind::Transaction) {
                    let listed = self.list_transactions(id, request);
                    reply.error = first_error(reply.error, listed.as_ref().err().copied());
                    let all = listed.into_iter().flatten();
                    let all =
                        all.map(|(id, it)| (id.clone(), it.producer_id, it.state.name().into()));
                    reply.transactions.extend(all);
                }
            }
            _ => {}
        }
        Some(expected)
    }

    fn group(&mut self, name: &str) -> Result<Option<&'a Group>, ErrorCode> {
        let broker = self.broker;
        let shard = shard_of(broker.image(), CoordinatorKind::Group, name);
        let served = shard.and_then(|id| Some((id, broker.group_coordinator(id)?.inside())));
        let (id, inside) = served.ok_or_else(|| missing_error(broker, shard))?;
        let group = inside.groups.get(name).map(|group| &**group);
        self.depends_on.push((id, group.map_or(inside.end, |group| group.end)));
        Ok(group)
    }

    fn fetch(
        &self,
        group: Option<&Group>,
        request: &OffsetFetchGroup,
        all: &OffsetFetchRequest,
    ) -> (ErrorCode, Vec<FetchedOffset>) {
        let none = Group::default();
        let image = self.broker.image();
        let Group { offsets, kind, .. } = group.unwrap_or(&none);
        if let (Kind::Consumer(group), Some((id, epoch))) = (kind, &request.member) {
            match group.members.get(id) {
                None => return (ErrorCode::UnknownMemberId, Vec::new()),
                Some(member) if member.current.epoch != *epoch => {
                    return (stale(member), Vec::new());
                }
                Some(_) => {}
            }
        }
        let live = || offsets.committed.iter().filter(|(_, it)| has_live_topic(it, image));
        let every = || live().map(|((name, at), _)| (TopicRef::Name(name.clone()), *at)).collect();
        let fetched = |(topic, partition): (TopicRef, i32)| {
            let name = match &topic {
                TopicRef::Name(name) => Some(name),
                TopicRef::Id(id) => image.topics.get(id).map(|topic| &topic.name),
            };
            let key = name.map(|name| (name.clone(), partition));
            // KIP-447.
            let is_unstable = |key| offsets.pending.values().any(|staged| staged.contains_key(key));
            let error = match &key {
                None => ErrorCode::UnknownTopicId,
                Some(key) if all.require_stable && is_unstable(key) => {
                    ErrorCode::UnstableOffsetCommit
                }
                Some(_) => ErrorCode::None,
            };
            let commit = live().find(|(other, _)| error.is_ok() && Some(*other) == key.as_ref());
            FetchedOffset {
                topic,
                partition,
                error,
                offset: commit.map_or(Offset::NONE, |(_, it)| it.offset),
                leader_epoch: commit.map_or(LeaderEpoch::NONE, |(_, it)| it.leader_epoch),
                metadata: Some(commit.map(|(_, it)| it.metadata.clone()).unwrap_or_default()),
            }
        };
        let partitions = request.partitions.clone().unwrap_or_else(every);
        (ErrorCode::None, partitions.into_iter().map(fetched).collect())
    }

    fn classic(&mut self, reply: &mut DescribedGroup) -> Result<(), ErrorCode> {
        let Some(Kind::Classic(group)) = self.group(&reply.group)?.map(|group| &group.kind) else {
            reply.state = "Dead".into();
            return Err(ErrorCode::GroupIdNotFound);
        };
        reply.state = format!("{:?}", group.state).into();
        reply.protocol_type = group.protocol_type.clone().unwrap_or_default();
        reply.protocol = group.protocol.clone().unwrap_or_default();
        reply.members.extend(group.members.iter().map(|(id, member)| DescribedMember {
            member: id.clone(),
            instance: member.instance.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            subscription: subscription(member, group.protocol.as_ref()),
            assignment: member.assignment.clone(),
        }));
        Ok(())
    }

    fn consumer(&mut self, reply: &mut DescribedConsumerGroup) -> Result<(), ErrorCode> {
        if reply.group.is_empty() {
            return Err(ErrorCode::InvalidGroupId);
        }
        let Some(Kind::Consumer(group)) = self.group(&reply.group)?.map(|group| &group.kind) else {
            return Err(ErrorCode::GroupIdNotFound);
        };
        let named = |topics: Vec<(TopicId, Vec<i32>)>| {
            let name = |id| name_of(id, group, self.broker.image());
            topics.into_iter().filter_map(|(id, all)| Some((id, name(id)?, all))).collect()
        };
        reply.group_epoch = group.epoch;
        reply.assignment_epoch = group.target_epoch;
        reply.state = state(group).into();
        reply.assignor = assignor(group);
        reply.members.extend(group.members.iter().map(|(id, member)| DescribedConsumerMember {
            member: id.clone(),
            instance: member.about.instance.clone(),
            client_id: member.about.client_id.clone(),
            client_host: member.about.client_host.clone(),
            member_epoch: member.current.epoch,
            subscribed_topics: member.about.topics.iter().cloned().collect(),
            subscribed_regex: member.about.pattern.clone(),
            is_classic: member.about.classic.is_some(),
            assignment: named(by_topic(member.current.assigned.keys())),
            target: named(by_topic(member.target.iter())),
        }));
        Ok(())
    }

    fn list_groups(
        &mut self,
        id: PartitionId,
        request: &ListGroupsRequest,
        reply: &mut Vec<ListedGroup>,
    ) -> Result<(), ErrorCode> {
        let served = self.broker.group_coordinator(id);
        let inside = served.ok_or(ErrorCode::CoordinatorLoadInProgress)?.inside();
        self.depends_on.push((id, inside.end));
        let passes = |filter: &[Arc<str>], name: &str| {
            filter.is_empty() || filter.iter().any(|it| it.to_lowercase() == name.to_lowercase())
        };
        for (name, group) in inside.groups.iter() {
            let (protocol_type, state, kind) = match &group.kind {
                Kind::Classic(it) => (
                    it.protocol_type.clone().unwrap_or_default(),
                    format!("{:?}", it.state),
                    "classic",
                ),
                Kind::Consumer(it) => ("consumer".into(), state(it).into(), "consumer"),
            };
            if passes(&request.states, &state) && passes(&request.types, kind) {
                let group = name.clone();
                let state = state.into();
                let kind = kind.into();
                reply.push(ListedGroup { group, protocol_type, state, kind });
            }
        }
        Ok(())
    }

    fn transaction(&self, reply: &mut DescribedTransaction) -> Result<(), ErrorCode> {
        let broker = self.broker;
        let id = &reply.transactional_id;
        if id.is_empty() {
            return Err(ErrorCode::InvalidRequest);
        }
        let shard = shard_of(broker.image(), CoordinatorKind::Transaction, id);
        let served = shard.and_then(|shard| broker.transaction_coordinator(shard));
        let entry = served.ok_or_else(|| missing_error(broker, shard))?.entry(id);
        let entry = entry.ok_or(ErrorCode::TransactionalIdNotFound)?;
        reply.state = entry.state.name().into();
        reply.timeout = entry.timeout;
        reply.start = entry.start;
        reply.producer_id = entry.producer_id;
        reply.producer_epoch = entry.producer_epoch;
        reply.partitions.extend(entry.partitions.iter().cloned());
        Ok(())
    }

    fn list_transactions(
        &self,
        id: PartitionId,
        request: &ListTransactionsRequest,
    ) -> Result<Vec<(&'a Arc<str>, &'a Entry)>, ErrorCode> {
        let served = self.broker.transaction_coordinator(id);
        let entries = served.ok_or(ErrorCode::CoordinatorLoadInProgress)?.entries();
        let filter = request.pattern.as_deref().filter(|it| !it.is_empty());
        if filter.is_some_and(|it| !pattern::is_valid(it)) {
            return Err(ErrorCode::InvalidRegularExpression);
        }
        let ListTransactionsRequest { states, producer_ids, longer_than, .. } = request;
        let passes = |(id, entry): &(&Arc<str>, &Entry)| {
            (states.is_empty() || states.contains(&entry.state.name().into()))
                && (producer_ids.is_empty() || producer_ids.contains(&entry.producer_id))
                && longer_than.is_none_or(|it| entry.start < self.now.wall.saturating_sub(it))
                && filter.is_none_or(|it| pattern::matches(it, id))
        };
        Ok(entries.map(|(id, entry)| (id, &**entry)).filter(passes).collect())
    }
}

fn first_error(current: ErrorCode, next: Option<ErrorCode>) -> ErrorCode {
    if current.is_ok() { next.unwrap_or_default() } else { current }
}
