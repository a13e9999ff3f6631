//! OffsetFetch.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::groups::{Group, Groups, Kind};
use super::offsets::Partition;
use crate::coordinator::Context;
use crate::defect::Defect;
use crate::error::ErrorCode;
use crate::ids::{LeaderEpoch, Offset, TopicRef};
use crate::message::commit::{
    FetchedGroup, FetchedOffset, OffsetFetchGroup, OffsetFetchRequest, OffsetFetchResponse,
};

/// Returns the latest offsets, even if their records are not yet below the high watermark.
pub(super) fn offset_fetch(
    groups: &Groups,
    ctx: &Context<'_>,
    request: &OffsetFetchRequest,
) -> OffsetFetchResponse {
    let stable = request.require_stable;
    let fetch = |query: &OffsetFetchGroup| {
        let group = groups.get(&query.group);
        let name = query.group.clone();
        let error = may_fetch(group, query);
        if !error.is_ok() {
            return FetchedGroup { group: name, error, partitions: Vec::new() };
        }
        let partitions = match &query.partitions {
            Some(partitions) => partitions
                .iter()
                .map(|(topic, partition)| by_ref(ctx, group, topic, *partition, stable))
                .collect(),
            None => group.map_or_else(Vec::new, |group| all(ctx, group, stable)),
        };
        FetchedGroup { group: name, error, partitions }
    };
    OffsetFetchResponse { groups: request.groups.iter().map(fetch).collect() }
}

/// Validates the member id and epoch, which only KIP-848 clients send.
fn may_fetch(group: Option<&Group>, query: &OffsetFetchGroup) -> ErrorCode {
    let Some((member, epoch)) = &query.member else { return ErrorCode::None };
    match group.map(|group| &group.kind) {
        None | Some(Kind::Classic(_)) => ErrorCode::None,
        Some(Kind::Consumer(consumer)) => {
            consumer.check_epoch(member, *epoch).err().unwrap_or(ErrorCode::None)
        }
    }
}

/// Returns all of the group's committed offsets, by topic name.
fn all(ctx: &Context<'_>, group: &Group, stable: bool) -> Vec<FetchedOffset> {
    let committed = group.offsets.committed.iter();
    let partitions = committed
        .filter(|(partition, commit)| commit.is_of(&partition.0, ctx.image))
        .map(|(partition, _)| partition);
    let named = |partition: &Partition| {
        let topic = TopicRef::Name(partition.0.clone());
        fetched_offset(ctx, Some(group), topic, partition, stable)
    };
    partitions.map(named).collect()
}

fn by_ref(
    ctx: &Context<'_>,
    group: Option<&Group>,
    topic: &TopicRef,
    partition: i32,
    stable: bool,
) -> FetchedOffset {
    let name = match topic {
        TopicRef::Name(name) => name.clone(),
        TopicRef::Id(id) => match ctx.image.topics.get(id) {
            Some(found) => found.name.clone(),
            None => return none(topic.clone(), partition, ErrorCode::UnknownTopicId),
        },
    };
    fetched_offset(ctx, group, topic.clone(), &(name, partition), stable)
}

fn fetched_offset(
    ctx: &Context<'_>,
    group: Option<&Group>,
    topic: TopicRef,
    partition: &Partition,
    stable: bool,
) -> FetchedOffset {
    let Some(group) = group else { return none(topic, partition.1, ErrorCode::None) };
    // KIP-447: a new owner must wait until the previous owner's transaction has ended. The defect
    // ignores this.
    let unstable = if ctx.defects.has(Defect::OffsetFetchUnstable) {
        false
    } else {
        stable && group.offsets.is_unstable(partition)
    };
    if unstable {
        return none(topic, partition.1, ErrorCode::UnstableOffsetCommit);
    }
    let commit = group.offsets.committed.get(partition);
    // Hide the offset of a deleted topic, which remains until its tombstone is written.
    let Some(commit) = commit.filter(|commit| commit.is_of(&partition.0, ctx.image)) else {
        return none(topic, partition.1, ErrorCode::None);
    };
    FetchedOffset {
        topic,
        partition: partition.1,
        error: ErrorCode::None,
        offset: commit.offset,
        leader_epoch: commit.leader_epoch,
        metadata: Some(commit.metadata.clone()),
    }
}

fn none(topic: TopicRef, partition: i32, error: ErrorCode) -> FetchedOffset {
    FetchedOffset {
        topic,
        partition,
        error,
        offset: Offset::NONE,
        leader_epoch: LeaderEpoch::NONE,
        metadata: Some(Arc::default()),
    }
}
