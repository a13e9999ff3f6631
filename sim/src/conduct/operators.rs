//! D8: the controller does what an operator may ask for, and nothing of what they may not.

use seedlog::config::TopicConfig;
use seedlog::ids::{NodeId, PartitionId, TopicName, topic_name_fault};
use seedlog::message::Request;
use seedlog::message::admin::{
    AlterConfig, ConfigChange, ConfigResource, CreatableTopic, Election,
};
use seedlog::metadata::{Image, PartitionImage};

use super::court::{Court, Step};

/// Whether a request is valid, and whether the metadata is as it asks.
type Verdict = (bool, bool);

/// Judges what a request about one thing has changed, and tells whether it has to be accepted.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others are no orders of operators")]
pub fn judge(
    request: &Request,
    old: &Image,
    new: &Image,
    step: &Step<'_>,
    court: &mut Court<'_>,
) -> Option<bool> {
    let ((is_valid, is_done), is_trial) = match request {
        Request::CreateTopics(it) if let [topic] = &it.topics[..] => {
            (create(topic, old, new, step)?, it.validate_only)
        }
        Request::DeleteTopics(it) if let [topic] = &it.topics[..] => {
            let has = |image: &Image| {
                image.resolve(topic).is_some_and(|id| image.topics.contains_key(&id))
            };
            ((has(old) && step.scenario.controller.delete_topics, !has(new)), false)
        }
        Request::CreatePartitions(it) if let [topic] = &it.topics[..] => {
            let (had, wanted) =
                (partitions(old, &topic.name).count(), usize::try_from(topic.count).unwrap_or(0));
            let is_more = had > 0 && wanted > had;
            let is_placed = match &topic.assignments {
                Some(all) => all.len() + had == wanted && all.iter().all(|it| can_begin(it, old)),
                None => all_serve(old).then_some(true)?,
            };
            (
                (is_more && is_placed, partitions(new, &topic.name).count() == wanted),
                it.validate_only,
            )
        }
        Request::AlterPartitionReassignments(it)
            if let [(topic, index, to)] = &it.partitions[..] =>
        {
            let both = partition(old, topic, *index).zip(partition(new, topic, *index));
            (
                both.map_or((false, false), |both| {
                    reassign(both, to.as_deref(), it.allow_factor_change, old)
                }),
                false,
            )
        }
        Request::ElectLeaders(it)
            if let (Election::Preferred, Some([(topic, index)])) =
                (it.election, it.partitions.as_deref()) =>
        {
            let (was, is) = (partition(old, topic, *index)?, partition(new, topic, *index)?);
            // Any change of a partition also ends a reassignment that is ready.
            let first = Some(was.replicas[0]).filter(|_| !was.is_reassigning())?;
            (
                (
                    was.leader != first && was.isr.contains(&first) && old.is_active(first),
                    is.leader == first,
                ),
                false,
            )
        }
        Request::IncrementalAlterConfigs(it) if let [(resource, changes)] = &it.resources[..] => {
            (configure(resource, changes, old, new)?, it.validate_only)
        }
        _ => return None,
    };
    let is_right = if is_valid && !is_trial {
        is_done
    } else {
        (&old.topics, &old.configs) == (&new.topics, &new.configs)
    };
    let what =
        if is_valid && !is_trial { "does not carry out" } else { "changes the metadata for" };
    rule!(court, JustController, is_right, "{what} {request:?}");
    Some(is_valid)
}

/// What a partition's topic says of min.insync.replicas.
pub fn min_isr_of(id: PartitionId, image: &Image) -> Option<&str> {
    let resource = ConfigResource::Topic(image.topics.get(&id.topic)?.name.clone());
    image.configs.get(&resource)?.get("min.insync.replicas").map(|value| &**value)
}

fn partitions<'a>(image: &'a Image, topic: &TopicName) -> impl Iterator<Item = &'a PartitionImage> {
    let topic = image.names.get(topic).and_then(|id| image.topics.get(id));
    topic.into_iter().flat_map(|topic| &topic.partitions).map(|it| &**it)
}

fn partition<'a>(
    image: &'a Image,
    topic: &TopicName,
    partition: i32,
) -> Option<&'a PartitionImage> {
    image.partition(PartitionId { topic: *image.names.get(topic)?, partition }).map(|it| &**it)
}

/// Otherwise it is the controller's choice whether replicas can be placed.
fn all_serve(image: &Image) -> bool {
    image.brokers.values().all(|broker| broker.is_active())
}

fn are_replicas(nodes: &[NodeId], image: &Image) -> bool {
    !nodes.is_empty()
        && image.brokers.keys().filter(|node| nodes.contains(node)).count() == nodes.len()
}

fn can_begin(nodes: &[NodeId], image: &Image) -> bool {
    are_replicas(nodes, image) && nodes.iter().any(|node| image.is_active(*node))
}

fn is_setting(name: &str, value: &str) -> bool {
    TopicConfig::default().set(name, value).is_ok()
}

fn create(topic: &CreatableTopic, old: &Image, new: &Image, step: &Step<'_>) -> Option<Verdict> {
    let plain = |name: &str| name.replace('.', "_");
    let is_new = topic_name_fault(&topic.name).is_none()
        && old.names.keys().all(|it| plain(it) != plain(&topic.name));
    let is_set = topic
        .configs
        .iter()
        .all(|(name, value)| value.as_ref().is_some_and(|it| is_setting(name, it)));
    let made: Vec<&[NodeId]> = partitions(new, &topic.name).map(|it| &*it.replicas).collect();
    let numbers = [topic.num_partitions, topic.replication_factor.into()];
    if let Some((_, first)) = topic.assignments.first() {
        let of = |index| topic.assignments.iter().find(|it| it.0 == index).map(|it| &it.1[..]);
        let wanted: Vec<&[NodeId]> = (0..).map_while(of).collect();
        let fits = |nodes: &&[NodeId]| nodes.len() == first.len() && can_begin(nodes, old);
        let is_whole = wanted.len() == topic.assignments.len() && wanted.iter().all(fits);
        return Some((is_new && is_set && is_whole && numbers == [-1, -1], made == wanted));
    }
    let config = &step.scenario.controller;
    let or =
        |asked, default| usize::try_from(if asked == -1 { default } else { asked }).unwrap_or(0);
    let (count, factor) = (
        or(numbers[0], config.num_partitions),
        or(numbers[1], config.default_replication_factor.into()),
    );
    let is_valid = is_new && is_set && count > 0 && (1..=old.brokers.len()).contains(&factor);
    let is_done =
        made.len() == count && made.iter().all(|it| it.len() == factor && are_replicas(it, old));
    all_serve(old).then_some((is_valid, is_done))
}

/// KIP-455.
fn reassign(
    (was, is): (&PartitionImage, &PartitionImage),
    to: Option<&[NodeId]>,
    may_resize: bool,
    image: &Image,
) -> Verdict {
    let is_old = |node: &&NodeId| was.replicas.contains(node) && !was.adding.contains(node);
    let Some(to) = to else {
        let has_data = was.isr.is_empty() || was.isr.iter().any(|node| is_old(&node));
        let is_undone =
            !is.is_reassigning() && was.replicas.iter().filter(is_old).eq(&*is.replicas);
        return (was.is_reassigning() && has_data, is_undone);
    };
    let is_valid = are_replicas(to, image)
        && (may_resize || to.len() == was.replicas.len() - was.removing.len());
    let mut adding = to.iter().filter(|node| !is_old(node));
    let is_begun = match is.is_reassigning() {
        true => adding.eq(&*is.adding),
        false => adding.all(|node| was.isr.contains(node)),
    };
    (is_valid, is_begun && is.replicas.iter().filter(|node| !is.removing.contains(node)).eq(to))
}

/// KIP-339.
fn configure(
    resource: &ConfigResource,
    changes: &[AlterConfig],
    old: &Image,
    new: &Image,
) -> Option<Verdict> {
    let (ConfigResource::Topic(topic), [AlterConfig { name, change }]) = (resource, changes) else {
        return None;
    };
    let mut wanted = old.configs.get(resource).cloned().unwrap_or_default();
    let is_valid = match change {
        ConfigChange::Set(value) => {
            wanted.insert(name.clone(), value.clone());
            is_setting(name, value)
        }
        ConfigChange::Delete => wanted.remove(name).map(|_| true)?,
        ConfigChange::Invalid => false,
        ConfigChange::Append(_) | ConfigChange::Subtract(_) | ConfigChange::DeleteOthers => {
            return None;
        }
    };
    let is_done = new.configs.get(resource).cloned().unwrap_or_default() == wanted;
    Some((is_valid && old.names.contains_key(topic), is_done))
}
