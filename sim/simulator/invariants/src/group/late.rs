//! Detects ownership requests that were overtaken by a later request from the same member.
//!
//! JoinGroup has no sequence number. A KIP-848 heartbeat has only a member epoch, within which the
//! member may gain partitions, or 0. So a coordinator cannot distinguish a late request from the
//! latest one, and treats the partitions that it omits as released:
//! [`KnownIssue::LateMember`](crate::KnownIssue).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use seedlog::ids::CorrelationId;
use seedlog::message::Request;
use seedlog::message::consumer_group::TopicPartitions;
use seedlog::metadata::Image;

use super::{Named, is_fuzz_client};

/// The partitions that a member reports as owned.
#[derive(Clone, Debug)]
pub struct Claim {
    pub group: Arc<str>,
    pub member: Arc<str>,
    /// The correlation ID, which increases across all connections of a client.
    number: CorrelationId,
    /// `None` if the request does not list owned partitions.
    owned: Option<TopicPartitions>,
}

impl Claim {
    pub fn of(request: &Request, number: CorrelationId) -> Option<Claim> {
        let (group, member, owned) = if let Request::ConsumerGroupHeartbeat(heartbeat) = request {
            (&heartbeat.group, &heartbeat.member, heartbeat.owned.clone())
        } else if let Request::JoinGroup(join) = request {
            // A cooperative member's owned partitions are from an old generation, so assignors
            // ignore them.
            (&join.group, &join.member, Some(Vec::new()))
        } else {
            return None;
        };
        let is_known = !member.is_empty() && !is_fuzz_client(group);
        is_known.then(|| Claim { group: group.clone(), member: member.clone(), number, owned })
    }

    fn releases(&self, key: &Named, image: &Image) -> bool {
        let (topic, partition) = key;
        let Some(owned) = &self.owned else { return false };
        let id = image.names.get(topic);
        !owned.iter().any(|(of, partitions)| Some(of) == id && partitions.contains(partition))
    }
}

/// The ownership reports of all members, by member ID.
#[derive(Clone, Debug, Default)]
pub struct Claims {
    newest: BTreeMap<Arc<str>, CorrelationId>,
    /// The partitions that a late report released and that the member's application still holds.
    released: BTreeMap<Arc<str>, BTreeSet<Named>>,
}

impl Claims {
    /// Records a report. Returns whether a later report from the member has already arrived.
    pub fn is_overtaken(&mut self, claim: &Claim) -> bool {
        let newest = self.newest.entry(Arc::clone(&claim.member)).or_insert(claim.number);
        *newest = claim.number.max(*newest);
        claim.number < *newest
    }

    /// Records which of the `held` partitions an overtaken report releases.
    pub fn disown<'a>(
        &mut self,
        claim: &Claim,
        held: impl Iterator<Item = &'a Named>,
        image: &Image,
    ) {
        let released = self.released.entry(Arc::clone(&claim.member)).or_default();
        released.extend(held.filter(|partition| claim.releases(partition, image)).cloned());
    }

    pub fn given_up(&mut self, member: &str, partitions: &[Named]) {
        if let Some(released) = self.released.get_mut(member) {
            released.retain(|partition| !partitions.contains(partition));
        }
    }

    pub fn is_disowned(&self, member: &str, partition: &Named) -> bool {
        self.released.get(member).is_some_and(|released| released.contains(partition))
    }
}
