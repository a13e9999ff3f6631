//! Looks up a group's members, its committed offsets, and the offsets of partitions.

use std::collections::{BTreeMap, BTreeSet};

use seedlog::client::consumer::decode_assignment;
use seedlog::error::ErrorCode;
use seedlog::ids::{LeaderEpoch, NodeId, Offset, TopicName, TopicRef};
use seedlog::message::commit::{OffsetFetchGroup, OffsetFetchRequest};
use seedlog::message::consumer_group::ConsumerGroupDescribeRequest;
use seedlog::message::fetch::Isolation;
use seedlog::message::group::DescribeGroupsRequest;
use seedlog::message::offsets::{ListOffsetsPartition, ListOffsetsRequest, OffsetSpec};

use super::errors::AdminError;
use super::table::printable;
use super::topic::fetch_topics;
use super::{Admin, request};

/// A group that uses the classic or the consumer protocol.
pub struct Group {
    /// `classic` or `consumer`
    pub kind: &'static str,
    pub state: String,
    pub assignor: String,
    pub members: Vec<Member>,
}

pub struct Member {
    pub id: String,
    pub instance: Option<String>,
    pub client: String,
    pub host: String,
    pub partitions: Vec<(TopicName, i32)>,
}

/// Describes a group, trying both protocols. Returns `None` if it does not exist.
pub async fn find(admin: &mut Admin, name: &str) -> Result<Option<Group>, AdminError> {
    let request = DescribeGroupsRequest { groups: vec![name.into()] };
    let response = request!(admin, DescribeGroups(request)).groups.pop();
    // Older brokers report an unknown group as `Dead`.
    let response = response.filter(|group| &*group.state != "Dead" || !group.error.is_ok());
    match response {
        Some(group) if group.error.is_ok() => {
            let member = |member: &seedlog::message::group::DescribedMember| Member {
                id: member.member.to_string(),
                instance: member.instance.as_ref().map(ToString::to_string),
                client: member.client_id.to_string(),
                host: member.client_host.to_string(),
                // Other protocol types, such as Connect, use their own assignment format.
                partitions: decode_assignment(&member.assignment).unwrap_or_default(),
            };
            return Ok(Some(Group {
                kind: "classic",
                state: group.state.to_string(),
                assignor: group.protocol.to_string(),
                members: group.members.iter().map(member).collect(),
            }));
        }
        Some(group) if group.error != ErrorCode::GroupIdNotFound => {
            return Err(AdminError::Kafka {
                subject: format!("group {}", printable(name)),
                code: group.error,
            });
        }
        Some(_) | None => {}
    }
    let request = ConsumerGroupDescribeRequest { groups: vec![name.into()] };
    let response = request!(admin, ConsumerGroupDescribe(request)).groups.pop();
    let Some(group) = response.filter(|group| group.error.is_ok()) else { return Ok(None) };
    let member = |member: &seedlog::message::consumer_group::DescribedConsumerMember| {
        let of = |(_, topic, partitions): &(_, TopicName, Vec<i32>)| {
            partitions.iter().map(|partition| (topic.clone(), *partition)).collect::<Vec<_>>()
        };
        Member {
            id: member.member.to_string(),
            instance: member.instance.as_ref().map(ToString::to_string),
            client: member.client_id.to_string(),
            host: member.client_host.to_string(),
            partitions: member.assignment.iter().flat_map(of).collect(),
        }
    };
    Ok(Some(Group {
        kind: "consumer",
        state: group.state.to_string(),
        assignor: group.assignor.to_string(),
        members: group.members.iter().map(member).collect(),
    }))
}

/// Offsets by partition.
pub type Offsets = BTreeMap<(TopicName, i32), i64>;

pub async fn committed(admin: &mut Admin, group: &str) -> Result<Offsets, AdminError> {
    let query = OffsetFetchGroup { group: group.into(), member: None, partitions: None };
    let request = OffsetFetchRequest { groups: vec![query], require_stable: false };
    let Some(response) = request!(admin, OffsetFetch(request)).groups.pop() else {
        return Ok(Offsets::new());
    };
    if !response.error.is_ok() && response.error != ErrorCode::GroupIdNotFound {
        return Err(AdminError::Kafka {
            subject: format!("group {}", printable(group)),
            code: response.error,
        });
    }
    let one = |found: &seedlog::message::commit::FetchedOffset| match &found.topic {
        TopicRef::Name(topic) if found.offset != Offset::NONE => {
            Some(((topic.clone(), found.partition), found.offset.0))
        }
        TopicRef::Name(_) | TopicRef::Id(_) => None,
    };
    Ok(response.partitions.iter().filter_map(one).collect())
}

/// Fetches offsets from the partition leaders. Omits deleted and leaderless partitions.
pub async fn list_offsets(
    admin: &mut Admin,
    partitions: impl IntoIterator<Item = (TopicName, i32)>,
    spec: OffsetSpec,
) -> Result<Offsets, AdminError> {
    let requested: BTreeSet<(TopicName, i32)> = partitions.into_iter().collect();
    let names: BTreeSet<String> = requested.iter().map(|(topic, _)| topic.to_string()).collect();
    if names.is_empty() {
        return Ok(Offsets::new());
    }
    let mut partitions = Vec::new();
    for topic in fetch_topics(admin, Some(names.into_iter().collect())).await? {
        let Some(name) = topic.name else { continue };
        for partition in topic.partitions {
            let index = partition.partition;
            if partition.leader != NodeId::NONE && requested.contains(&(name.clone(), index)) {
                partitions.push(ListOffsetsPartition {
                    topic: TopicRef::Name(name.clone()),
                    partition: index,
                    current_leader_epoch: LeaderEpoch::NONE,
                    spec,
                });
            }
        }
    }
    if partitions.is_empty() {
        return Ok(Offsets::new());
    }
    let request = ListOffsetsRequest { isolation: Isolation::ReadUncommitted, partitions };
    let mut offsets = Offsets::new();
    for found in request!(admin, ListOffsets(request)).partitions {
        let TopicRef::Name(topic) = found.topic else { continue };
        if !found.error.is_ok() {
            let partition = format!("{topic}-{}", found.partition);
            return Err(AdminError::Kafka { subject: partition, code: found.error });
        }
        if found.offset != Offset::NONE {
            offsets.insert((topic, found.partition), found.offset.0);
        }
    }
    Ok(offsets)
}
