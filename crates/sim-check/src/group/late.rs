//! Requests in which a member says what it holds, and which a later one of its own has overtaken.
//!
//! JoinGroup has no number, and heartbeats of KIP-848 have only an epoch in which a member may get
//! more partitions, or 0. So a coordinator cannot tell a late one from the member's last word, and
//! takes what it does not name as given up: [`Hole::LateMember`](crate::Hole).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use seedlog::ids::CorrelationId;
use seedlog::message::Request;
use seedlog::message::consumer_group::TopicPartitions;
use seedlog::metadata::Image;

use super::{Named, is_stray};

/// What a member says that it holds.
#[derive(Clone, Debug)]
pub struct Claim {
    pub group: Arc<str>,
    pub member: Arc<str>,
    /// A client numbers its requests across all its connections.
    number: CorrelationId,
    /// None if it does not say.
    owned: Option<TopicPartitions>,
}

impl Claim {
    pub fn of(request: &Request, number: CorrelationId) -> Option<Claim> {
        let (group, member, owned) = if let Request::ConsumerGroupHeartbeat(beat) = request {
            (&beat.group, &beat.member, beat.owned.clone())
        } else if let Request::JoinGroup(join) = request {
            // What a cooperative member names is of an old generation, so assignors ignore it.
            (&join.group, &join.member, Some(Vec::new()))
        } else {
            return None;
        };
        let is_known = !member.is_empty() && !is_stray(group);
        is_known.then(|| Claim { group: group.clone(), member: member.clone(), number, owned })
    }

    fn disowns(&self, (topic, partition): &Named, image: &Image) -> bool {
        let Some(owned) = &self.owned else { return false };
        let id = image.names.get(topic);
        !owned.iter().any(|(of, partitions)| Some(of) == id && partitions.contains(partition))
    }
}

/// The claims of all members, by their ids.
#[derive(Clone, Debug, Default)]
pub struct Claims {
    newest: BTreeMap<Arc<str>, CorrelationId>,
    /// What a late claim has given up, until the member's application does so, too.
    disowned: BTreeMap<Arc<str>, BTreeSet<Named>>,
}

impl Claims {
    /// Takes a claim; true if a later one of the member has come before.
    pub fn is_overtaken(&mut self, claim: &Claim) -> bool {
        let newest = self.newest.entry(Arc::clone(&claim.member)).or_insert(claim.number);
        *newest = claim.number.max(*newest);
        claim.number < *newest
    }

    /// A claim that was overtaken meets a member with these partitions.
    pub fn disown<'a>(
        &mut self,
        claim: &Claim,
        held: impl Iterator<Item = &'a Named>,
        image: &Image,
    ) {
        let disowned = self.disowned.entry(Arc::clone(&claim.member)).or_default();
        disowned.extend(held.filter(|partition| claim.disowns(partition, image)).cloned());
    }

    pub fn given_up(&mut self, member: &str, partitions: &[Named]) {
        if let Some(disowned) = self.disowned.get_mut(member) {
            disowned.retain(|partition| !partitions.contains(partition));
        }
    }

    pub fn is_disowned(&self, member: &str, partition: &Named) -> bool {
        self.disowned.get(member).is_some_and(|disowned| disowned.contains(partition))
    }
}
