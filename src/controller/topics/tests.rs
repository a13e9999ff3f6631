use super::*;
use crate::config::ControllerConfig;
use crate::controller::fixture::{self, nodes};
use crate::coordinator::shard_of;
use crate::defect::Defects;
use crate::ids::Offset;
use crate::message::coordinator::CoordinatorKind;
use crate::time::Duration;

fn topic(name: &str, num_partitions: i32, replication_factor: i16) -> CreatableTopic {
    CreatableTopic {
        name: name.into(),
        num_partitions,
        replication_factor,
        assignments: Vec::new(),
        configs: Vec::new(),
    }
}

fn manual(name: &str, assignments: &[(i32, &[i32])]) -> CreatableTopic {
    let assignments = assignments.iter().map(|(index, replicas)| (*index, nodes(replicas)));
    CreatableTopic { assignments: assignments.collect(), ..topic(name, -1, -1) }
}

fn create(
    image: &mut Image,
    topics: Vec<CreatableTopic>,
    validate_only: bool,
) -> Vec<CreatedTopic> {
    let config = ControllerConfig { num_partitions: 4, ..ControllerConfig::default() };
    let mut draft = Draft::over(image, Offset(100));
    let request = CreateTopicsRequest { timeout: Duration::ZERO, validate_only, topics };
    let rng = &mut Rng::from_number(1);
    create_topics(&mut draft, fixture::rules(&config), rng, &request).topics
}

#[test]
fn a_topic_is_made_with_ids_replicas_leaders_and_configs() {
    let mut image = fixture::image(&[1, 2, 3]);
    let mut new_topic = topic("orders", 6, 2);
    new_topic.configs.push(("min.insync.replicas".into(), Some("2".into())));
    let created = create(&mut image, [new_topic].into(), false);
    assert_eq!((created[0].error, created[0].num_partitions), (ErrorCode::None, 6));
    let stored = &image.topics[&created[0].id];
    assert_eq!((stored.partitions.len(), stored.config.min_insync_replicas), (6, 2));
    for partition in &stored.partitions {
        assert_eq!(
            (&partition.isr, partition.leader),
            (&partition.replicas, partition.replicas[0])
        );
    }
    image.check();
}

#[test]
fn invalid_topics_are_rejected_and_valid_ones_created() {
    let mut image = fixture::image(&[1, 2]);
    fixture::topic(&mut image, "a.b", &[&[1]]);
    let table = [
        (topic("good", -1, -1), ErrorCode::None),
        (topic("a.b", 1, 1), ErrorCode::TopicAlreadyExists),
        (topic("a_b", 1, 1), ErrorCode::InvalidTopicException),
        (topic("a b", 1, 1), ErrorCode::InvalidTopicException),
        (topic("..", 1, 1), ErrorCode::InvalidTopicException),
        (topic("none", 0, 1), ErrorCode::InvalidPartitions),
        (topic("wide", 1, 3), ErrorCode::InvalidReplicationFactor),
        (topic("negative", 1, -5), ErrorCode::InvalidReplicationFactor),
        (manual("hand", &[(1, &[2]), (0, &[1])]), ErrorCode::None),
        (manual("gap", &[(0, &[1]), (2, &[2])]), ErrorCode::InvalidReplicaAssignment),
        (manual("uneven", &[(0, &[1]), (1, &[2, 1])]), ErrorCode::InvalidReplicaAssignment),
        (manual("twice", &[(0, &[1, 1])]), ErrorCode::InvalidReplicaAssignment),
        (manual("stranger", &[(0, &[7])]), ErrorCode::InvalidReplicaAssignment),
    ];
    for (new_topic, error) in table {
        let created = create(&mut image, [new_topic.clone()].into(), false);
        assert_eq!(created[0].error, error, "{}", new_topic.name);
        assert_eq!(
            image.names.contains_key(&new_topic.name),
            error.is_ok() || &*new_topic.name == "a.b"
        );
    }
    assert_eq!(image.topics[&image.names["good"]].partitions.len(), 4);
    let twice = create(&mut image, [topic("x", 1, 1), topic("x", 1, 1)].into(), false);
    assert_eq!(twice[1].error, ErrorCode::InvalidRequest);
}

#[test]
fn validation_alone_changes_nothing() {
    let mut image = fixture::image(&[1]);
    let created = create(&mut image, [topic("orders", 1, 1)].into(), true);
    assert_eq!(created[0].error, ErrorCode::None);
    assert!(image.topics.is_empty());
}

#[test]
fn a_fenced_replica_starts_outside_the_isr() {
    let mut image = fixture::image(&[1, 2]);
    fixture::fence(&mut image, 1);
    let created = create(&mut image, [manual("t", &[(0, &[1, 2])])].into(), false);
    let partition = &image.topics[&created[0].id].partitions[0];
    assert_eq!((partition.leader, &*partition.isr), (NodeId(2), &nodes(&[2])[..]));
}

#[test]
fn topics_are_deleted_by_name_or_id_and_reported_with_both() {
    let mut image = fixture::image(&[1]);
    let ids: Vec<TopicId> = ["a", "b", "c"]
        .iter()
        .map(|name| fixture::topic(&mut image, name, &[&[1]]).topic)
        .collect();
    let config = fixture::config();
    let none = TopicId::ZERO;
    let name = |name: &str| TopicRef::Name(name.into());
    let table = [
        (name("a"), Some("a"), ids[0], ErrorCode::None),
        (TopicRef::Id(ids[1]), Some("b"), ids[1], ErrorCode::None),
        (name("x"), Some("x"), none, ErrorCode::UnknownTopicOrPartition),
        (TopicRef::Id(Uuid([9; 4])), None, Uuid([9; 4]), ErrorCode::UnknownTopicId),
        (name(""), Some(""), none, ErrorCode::InvalidRequest),
        // One topic, named twice.
        (name("c"), Some("c"), none, ErrorCode::InvalidRequest),
        (TopicRef::Id(ids[2]), None, ids[2], ErrorCode::InvalidRequest),
    ];
    let topics = table.iter().map(|(topic, ..)| topic.clone()).collect();
    let request = DeleteTopicsRequest { timeout: Duration::ZERO, topics };
    let mut draft = Draft::over(&mut image, Offset(100));
    let deleted = delete_topics(&mut draft, fixture::rules(&config), &request).topics;
    for ((_, name, id, error), result) in table.iter().zip(&deleted) {
        assert_eq!((result.name.as_deref(), result.id, result.error), (*name, *id, *error));
    }
    assert_eq!(image.names.keys().map(|name| &**name).collect::<Vec<_>>(), ["c"]);
}

#[test]
fn topics_stay_where_deletion_is_switched_off() {
    let mut image = fixture::image(&[1]);
    fixture::topic(&mut image, "a", &[&[1]]);
    let config = ControllerConfig { delete_topics: false, ..fixture::config() };
    let topics = [TopicRef::Name("a".into())].into();
    let request = DeleteTopicsRequest { timeout: Duration::ZERO, topics };
    let mut draft = Draft::over(&mut image, Offset(100));
    let deleted = delete_topics(&mut draft, fixture::rules(&config), &request).topics;
    assert_eq!(deleted[0].error, ErrorCode::TopicDeletionDisabled);
    assert_eq!(draft.finish(), []);
}

#[test]
fn a_topic_grows_and_never_shrinks() {
    let mut image = fixture::image(&[1, 2]);
    let id = fixture::topic(&mut image, "t", &[&[1, 2], &[2, 1]]).topic;
    let mut draft = Draft::over(&mut image, Offset(100));
    let mut grow = |count, assignments: Option<&[&[i32]]>| {
        let assignments =
            assignments.map(|all| all.iter().map(|replicas| nodes(replicas)).collect());
        let topics = [CreatePartitionsTopic { name: "t".into(), count, assignments }].into();
        let request =
            CreatePartitionsRequest { timeout: Duration::ZERO, validate_only: false, topics };
        create_partitions(&mut draft, &mut Rng::from_number(1), &request).topics[0].1
    };
    assert_eq!(grow(2, None), ErrorCode::InvalidPartitions);
    assert_eq!(grow(3, Some(&[&[1], &[2]])), ErrorCode::InvalidReplicaAssignment);
    assert_eq!(grow(3, Some(&[&[2, 1]])), ErrorCode::None);
    assert_eq!(grow(5, None), ErrorCode::None);
    let partitions = &image.topics[&id].partitions;
    assert_eq!((partitions.len(), &*partitions[2].replicas), (5, &nodes(&[2, 1])[..]));
    assert_eq!(partitions[4].replicas.len(), 2);
}

#[test]
fn a_topic_that_is_to_grow_twice_at_once_does_not_grow() {
    let mut image = fixture::image(&[1]);
    let id = fixture::topic(&mut image, "t", &[&[1]]).topic;
    let mut draft = Draft::over(&mut image, Offset(100));
    let grown = |count| CreatePartitionsTopic { name: "t".into(), count, assignments: None };
    let topics = [grown(2), grown(3)].into();
    let request = CreatePartitionsRequest { timeout: Duration::ZERO, validate_only: false, topics };
    let response = create_partitions(&mut draft, &mut Rng::from_number(1), &request);
    assert!(response.topics.iter().all(|(_, error, _)| *error == ErrorCode::InvalidRequest));
    assert_eq!(image.topics[&id].partitions.len(), 1);
}

#[test]
fn a_group_stays_where_it_is_when_its_internal_topic_grows() {
    let mut image = fixture::image(&[1]);
    let name = CoordinatorKind::Group.topic();
    fixture::topic(&mut image, name, &[&[1], &[1], &[1]]);
    let shards = |image: &Image| {
        let shard = |group| shard_of(image, CoordinatorKind::Group, group);
        ["a", "b", "c", "d", "e", "f"].map(shard)
    };
    let before = shards(&image);
    for count in [5, 8] {
        let topics = [CreatePartitionsTopic { name: name.into(), count, assignments: None }].into();
        let request =
            CreatePartitionsRequest { timeout: Duration::ZERO, validate_only: false, topics };
        let mut draft = Draft::over(&mut image, Offset(100));
        let response = create_partitions(&mut draft, &mut Rng::from_number(1), &request);
        assert_eq!(response.topics[0].1, ErrorCode::None);
        assert_eq!(shards(&image), before);
        // The same holds for a controller or broker that starts from a snapshot.
        let read = Image::decode(&image.encode(Defects::NONE), Defects::NONE);
        assert_eq!(shards(&read.expect("a snapshot")), before);
    }
}
