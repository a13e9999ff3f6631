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
    let is_requested = |it: &OngoingReassignment| {
        let requested = request.partitions.as_ref();
        requested.is_none_or(|requested| requested.contains(&(it.topic.clone(), it.partition)))
    };
    let partitions = all.filter(is_requested).collect();
    Response::ListPartitionReassignments(ListReassignmentsResponse {
        error: ErrorCode::None,
        partitions,
    })
}

impl<'a> AdminChange<'a> {
    /// Returns a partition's state before and after the request.
    fn states(
        self,
        topic: &TopicName,
        index: i32,
    ) -> Result<(&'a PartitionImage, &'a PartitionImage), ErrorCode> {
        let states = partition(self.old, topic, index).zip(partition(self.new, topic, index));
        states.ok_or(ErrorCode::UnknownTopicOrPartition)
    }

    pub(super) fn reassign(self, request: &AlterReassignmentsRequest) -> Option<Vec<Part>> {
        let all = &request.partitions;
        let part = |(topic, index, target): &(TopicName, i32, Option<Vec<NodeId>>)| {
            only_one(all, |other| (&other.0, other.1) == (topic, *index)).ok()?;
            let outcome = self.states(topic, *index).and_then(|(before, after)| match target {
                Some(target) => self.start(before, after, target, request.allow_factor_change),
                None => cancel(before, after),
            });
            Some(Part::of(topic, outcome))
        };
        all.iter().map(part).collect()
    }

    fn start(
        self,
        before: &PartitionImage,
        after: &PartitionImage,
        target: &[NodeId],
        may_resize: bool,
    ) -> Result<bool, ErrorCode> {
        let keeps_size = target.len() == before.replicas.len() - before.removing.len();
        require(may_resize || keeps_size, ErrorCode::InvalidReplicationFactor)?;
        require(are_replicas(target, self.old), ErrorCode::InvalidReplicaAssignment)?;
        let adding = target.iter().filter(|node| !is_original(before, node));
        let removing = before.replicas.iter().filter(|node| !target.contains(node));
        let shrinks = adding.clone().count() < removing.clone().count();
        let is_ready = adding.clone().all(|node| before.isr.contains(node))
            && (!shrinks || target.iter().all(|node| before.isr.contains(node)))
            && target.iter().any(|node| before.isr.contains(node));
        Ok(if is_ready {
            !after.is_reassigning() && *after.replicas == *target
        } else {
            adding.eq(&*after.adding)
                && removing.clone().eq(&*after.removing)
                && target.iter().chain(removing).eq(&*after.replicas)
        })
    }

    pub(super) fn elect(self, request: &ElectLeadersRequest) -> Option<Vec<Part>> {
        let indexes = |topic| (0..).zip(partitions(self.old, topic)).map(move |it| (topic, it.0));
        let requested: Vec<(&TopicName, i32)> = match &request.partitions {
            Some(requested) => requested.iter().map(|(topic, index)| (topic, *index)).collect(),
            None => self.old.names.keys().flat_map(indexes).collect(),
        };
        let mut parts = Vec::new();
        for (topic, index) in &requested {
            only_one(&requested, |other| *other == (*topic, *index)).ok()?;
            let states = self.states(topic, *index);
            let outcome =
                states.and_then(|(before, after)| self.elect_one(request.election, before, after));
            // A failed election may still complete a reassignment, or elect a leader that was due
            // anyway.
            if outcome.is_err()
                && states.is_ok_and(|(before, after)| before != after && before.is_reassigning())
            {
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
        before: &PartitionImage,
        after: &PartitionImage,
    ) -> Result<bool, ErrorCode> {
        let is_active = |node: &NodeId| self.old.is_active(*node);
        if election == Election::Unclean {
            require(before.leader == NodeId::NONE, ErrorCode::ElectionNotNeeded)?;
            require(before.replicas.iter().any(is_active), ErrorCode::EligibleLeadersNotAvailable)?;
            return Ok(after.leader != NodeId::NONE);
        }
        let preferred = &before.replicas[0];
        require(before.leader != *preferred, ErrorCode::ElectionNotNeeded)?;
        require(
            before.isr.contains(preferred) && is_active(preferred),
            ErrorCode::PreferredLeaderNotAvailable,
        )?;
        Ok(after.leader == *preferred)
    }
}

fn is_original(state: &PartitionImage, node: &NodeId) -> bool {
    state.replicas.contains(node) && !state.adding.contains(node)
}

fn cancel(before: &PartitionImage, after: &PartitionImage) -> Result<bool, ErrorCode> {
    require(before.is_reassigning(), ErrorCode::NoReassignmentInProgress)?;
    let holders = if before.isr.is_empty() { &before.replicas } else { &before.isr };
    require(
        holders.iter().any(|node| is_original(before, node)),
        ErrorCode::InvalidReplicaAssignment,
    )?;
    let old = before.replicas.iter().filter(|node| is_original(before, node));
    Ok(!after.is_reassigning() && old.eq(&*after.replicas))
}
