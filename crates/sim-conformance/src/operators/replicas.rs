//! Partition reassignments (KIP-455) and leader elections (KIP-460).

use seedlog::error::ErrorCode;
use seedlog::ids::{NodeId, TopicName};
use seedlog::message::Response;
use seedlog::message::admin::{
    AlterReassignmentsRequest, ElectLeadersRequest, Election, ListReassignmentsRequest,
    ListReassignmentsResponse, OngoingReassignment,
};
use seedlog::metadata::{Image, PartitionImage};

use super::{AdminChange, Part, are_replicas, only_one, partition, partitions, require};

pub fn reassignments(request: &ListReassignmentsRequest, image: &Image) -> Response {
    let moving = image.partitions().filter(|(_, state)| state.is_reassigning());
    let all = moving.map(|(id, state)| OngoingReassignment {
        topic: image.topics[&id.topic].name.clone(),
        partition: id.partition,
        replicas: state.replicas.to_vec(),
        adding: state.adding.to_vec(),
        removing: state.removing.to_vec(),
    });
    let is_asked = |it: &OngoingReassignment| {
        let asked = request.partitions.as_ref();
        asked.is_none_or(|asked| asked.contains(&(it.topic.clone(), it.partition)))
    };
    let partitions = all.filter(is_asked).collect();
    Response::ListPartitionReassignments(ListReassignmentsResponse {
        error: ErrorCode::None,
        partitions,
    })
}

impl<'a> AdminChange<'a> {
    /// Returns a partition's state before and after the request.
    fn both(
        self,
        topic: &TopicName,
        index: i32,
    ) -> Result<(&'a PartitionImage, &'a PartitionImage), ErrorCode> {
        let both = partition(self.old, topic, index).zip(partition(self.new, topic, index));
        both.ok_or(ErrorCode::UnknownTopicOrPartition)
    }

    pub(super) fn reassign(self, request: &AlterReassignmentsRequest) -> Option<Vec<Part>> {
        let all = &request.partitions;
        let part = |(topic, index, to): &(TopicName, i32, Option<Vec<NodeId>>)| {
            only_one(all, |other| (&other.0, other.1) == (topic, *index)).ok()?;
            let outcome = self.both(topic, *index).and_then(|(was, is)| match to {
                Some(to) => self.start((was, is), to, request.allow_factor_change),
                None => cancel(was, is),
            });
            Some(Part::of(topic, outcome))
        };
        all.iter().map(part).collect()
    }

    fn start(
        self,
        (was, is): (&PartitionImage, &PartitionImage),
        to: &[NodeId],
        may_resize: bool,
    ) -> Result<bool, ErrorCode> {
        let keeps_size = to.len() == was.replicas.len() - was.removing.len();
        require(may_resize || keeps_size, ErrorCode::InvalidReplicationFactor)?;
        require(are_replicas(to, self.old), ErrorCode::InvalidReplicaAssignment)?;
        let adding = to.iter().filter(|node| !is_old(was, node));
        let removing = was.replicas.iter().filter(|node| !to.contains(node));
        let shrinks = adding.clone().count() < removing.clone().count();
        let is_ready = adding.clone().all(|node| was.isr.contains(node))
            && (!shrinks || to.iter().all(|node| was.isr.contains(node)))
            && to.iter().any(|node| was.isr.contains(node));
        Ok(if is_ready {
            !is.is_reassigning() && *is.replicas == *to
        } else {
            adding.eq(&*is.adding)
                && removing.clone().eq(&*is.removing)
                && to.iter().chain(removing).eq(&*is.replicas)
        })
    }

    pub(super) fn elect(self, request: &ElectLeadersRequest) -> Option<Vec<Part>> {
        let indexes = |topic| (0..).zip(partitions(self.old, topic)).map(move |it| (topic, it.0));
        let asked: Vec<(&TopicName, i32)> = match &request.partitions {
            Some(asked) => asked.iter().map(|(topic, index)| (topic, *index)).collect(),
            None => self.old.names.keys().flat_map(indexes).collect(),
        };
        let mut parts = Vec::new();
        for (topic, index) in &asked {
            only_one(&asked, |other| *other == (*topic, *index)).ok()?;
            let both = self.both(topic, *index);
            let outcome = both.and_then(|(was, is)| self.elect_one(request.election, was, is));
            // A failed election may still complete a reassignment, or elect a leader that was due
            // anyway.
            if outcome.is_err() && both.is_ok_and(|(was, is)| was != is && was.is_reassigning()) {
                return None;
            }
            // An election for all partitions omits those that need none.
            if request.partitions.is_some() || outcome != Err(ErrorCode::ElectionNotNeeded) {
                parts.push(Part::of(topic, outcome));
            }
        }
        Some(parts)
    }

    fn elect_one(
        self,
        election: Election,
        was: &PartitionImage,
        is: &PartitionImage,
    ) -> Result<bool, ErrorCode> {
        let serves = |node: &NodeId| self.old.is_active(*node);
        if election == Election::Unclean {
            require(was.leader == NodeId::NONE, ErrorCode::ElectionNotNeeded)?;
            require(was.replicas.iter().any(serves), ErrorCode::EligibleLeadersNotAvailable)?;
            return Ok(is.leader != NodeId::NONE);
        }
        let first = &was.replicas[0];
        require(was.leader != *first, ErrorCode::ElectionNotNeeded)?;
        require(was.isr.contains(first) && serves(first), ErrorCode::PreferredLeaderNotAvailable)?;
        Ok(is.leader == *first)
    }
}

fn is_old(state: &PartitionImage, node: &NodeId) -> bool {
    state.replicas.contains(node) && !state.adding.contains(node)
}

fn cancel(was: &PartitionImage, is: &PartitionImage) -> Result<bool, ErrorCode> {
    require(was.is_reassigning(), ErrorCode::NoReassignmentInProgress)?;
    let holders = if was.isr.is_empty() { &was.replicas } else { &was.isr };
    require(holders.iter().any(|node| is_old(was, node)), ErrorCode::InvalidReplicaAssignment)?;
    let old = was.replicas.iter().filter(|node| is_old(was, node));
    Ok(!is.is_reassigning() && old.eq(&*is.replicas))
}
