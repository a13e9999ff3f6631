//! The assignment logic that runs on the leader of a classic group.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use super::Context;
use super::embedded::{self, Subscription};
use crate::client::consumer::assignor::{Assignor, Counts, Member};
use crate::collections::CollectTree as _;
use crate::ids::TopicName;
use crate::message::group::JoinedMember;

/// Returns the topics that any member subscribes to, sorted.
pub(super) fn topics(members: &[JoinedMember]) -> Vec<TopicName> {
    let all: BTreeSet<TopicName> =
        members.iter().flat_map(|member| subscription(member).topics).collect_tree();
    all.into_iter().collect()
}

/// Returns the partition count of each subscribed topic. Omits topics that do not exist.
pub(super) fn counts(members: &[JoinedMember], ctx: &Context<'_>) -> Counts {
    let known = topics(members).into_iter().filter_map(|topic| {
        let count = count(&topic, ctx)?;
        Some((topic, count))
    });
    known.collect_tree()
}

fn count(topic: &TopicName, ctx: &Context<'_>) -> Option<i32> {
    let known = ctx.metadata.topic(topic)?;
    Some(i32::try_from(known.partitions.len()).expect("the partition count fits in an i32"))
}

/// Returns whether one of these topics was created or changed its partition count since the
/// assignment.
pub(super) fn is_outdated(counts: &Counts, topics: &[TopicName], ctx: &Context<'_>) -> bool {
    topics.iter().any(|topic| count(topic, ctx).is_some_and(|now| counts.get(topic) != Some(&now)))
}

/// Returns each member's encoded assignment, and the partition counts that the assignor used.
pub(super) fn assign(
    members: &[JoinedMember],
    ctx: &Context<'_>,
) -> (Vec<(Arc<str>, Bytes)>, Counts) {
    let assignor = ctx.assignor();
    let counts = counts(members, ctx);
    let members: Vec<Member> = members.iter().map(|joined| member(joined, assignor)).collect();
    let assigned = assignor.assign(&members, &counts, ctx.setup.defects);
    let encoded = assigned.into_iter().map(|(id, partitions)| {
        // KIP-429: a revoked partition is assigned only after its owner has rejoined. A static
        // member may restart before that and receive this assignment again without a rebalance
        // (KIP-345). It then has no record of the revocation, so the assignment itself must make it
        // rejoin.
        let gives_up = |member: &Member| member.owned.iter().any(|it| !partitions.contains(it));
        let is_interim = assignor.is_cooperative()
            && members.iter().any(|it| it.id == id && it.instance.is_some() && gives_up(it));
        let bytes = match is_interim {
            true => embedded::encode_interim_assignment(&partitions),
            false => embedded::encode_assignment(&partitions),
        };
        (id, bytes)
    });
    (encoded.collect(), counts)
}

fn member(joined: &JoinedMember, assignor: Assignor) -> Member {
    let Subscription { topics, owned, generation, user_data } = subscription(joined);
    let memory = user_data.filter(|_| assignor.remembers());
    let memory = memory.and_then(|data| embedded::decode_memory(&data).ok());
    let (owned, generation) = memory.unwrap_or((owned, generation));
    let id = joined.member.clone();
    let instance = joined.instance.clone();
    Member { id, instance, topics, owned, generation }
}

/// Decodes a member's subscription. Returns an empty one if it is malformed.
fn subscription(member: &JoinedMember) -> Subscription {
    Subscription::decode(&member.subscription).unwrap_or_default()
}
