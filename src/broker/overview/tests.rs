use alloc::string::String;

use super::*;
use crate::ids::{NodeId, Offset, PartitionId, Uuid};
use crate::metadata::{MetadataRecord, PartitionImage};

/// Builds an image with the given topics and partition counts, all on broker 1.
fn image(topics: &[(&str, i32)]) -> Image {
    let mut image = Image::default();
    for ((name, partitions), number) in topics.iter().zip(1..) {
        let topic = Uuid([number, 0, 0, 0]);
        image.apply(&MetadataRecord::Topic { name: (*name).into(), id: topic }, Offset(1));
        for partition in 0..*partitions {
            let state = PartitionImage::new(&[NodeId(1)], &[NodeId(1)], NodeId(1));
            let id = PartitionId { topic, partition };
            image.apply(&MetadataRecord::Partition { id, state }, Offset(2));
        }
    }
    image
}

type Page = (Vec<(String, ErrorCode, Vec<i32>)>, Option<(String, i32)>);

fn page(image: &Image, topics: &[&str], limit: i32, cursor: Option<(&str, i32)>) -> Page {
    let request = DescribeTopicPartitionsRequest {
        topics: topics.iter().map(|name| (*name).into()).collect(),
        limit,
        cursor: cursor.map(|(name, partition)| (name.into(), partition)),
    };
    let response = topic_partitions(image, 100, &request);
    let topics = response.topics.iter().map(|topic| {
        let indexes = topic.partitions.iter().map(|partition| partition.info.partition);
        (topic.name.to_string(), topic.error, indexes.collect())
    });
    (topics.collect(), response.next.map(|(name, partition)| (name.to_string(), partition)))
}

#[test]
fn each_page_of_partitions_continues_at_the_cursor() {
    let image = image(&[("b", 3), ("a", 2)]);
    let good =
        |name: &str, partitions: &[i32]| (name.to_string(), ErrorCode::None, partitions.to_vec());
    let next = |name: &str, partition| Some((name.to_string(), partition));
    let all = Vec::from([good("a", &[0, 1]), good("b", &[0, 1, 2])]);
    assert_eq!(page(&image, &[], 100, None), (all, None));
    assert_eq!(page(&image, &[], 2, None), ([good("a", &[0, 1])].into(), next("b", 0)));
    assert_eq!(page(&image, &[], 2, Some(("b", 0))), ([good("b", &[0, 1])].into(), next("b", 2)));
    assert_eq!(page(&image, &[], 2, Some(("b", 2))), ([good("b", &[2])].into(), None));
    assert_eq!(page(&image, &["b"], 0, None), ([good("b", &[0])].into(), next("b", 1)));
}

#[test]
fn page_has_a_result_for_each_requested_topic() {
    let image = image(&[("a", 1)]);
    let (topics, next) = page(&image, &["x", "a", "b/d"], 100, None);
    let errors: Vec<ErrorCode> = topics.iter().map(|topic| topic.1).collect();
    let unknown = ErrorCode::UnknownTopicOrPartition;
    assert_eq!(errors, [ErrorCode::None, ErrorCode::InvalidTopicException, unknown]);
    assert_eq!(next, None);
    for cursor in [("a", -1), ("elsewhere", 0)] {
        let (topics, _) = page(&image, &["a"], 100, Some(cursor));
        assert_eq!(topics[0].1, ErrorCode::InvalidRequest, "{cursor:?}");
    }
}

#[test]
fn topics_are_always_listed_and_groups_only_with_settings() {
    let mut image = image(&[("a", 1)]);
    let resource = ConfigResource::Group("g".into());
    let value = Some("50000".into());
    let set = MetadataRecord::Config {
        resource: resource.clone(),
        name: "consumer.session.timeout.ms".into(),
        value,
    };
    image.apply(&set, Offset(3));
    let list = |kinds: &[i8]| {
        config_resources(&image, &ListConfigResourcesRequest { kinds: kinds.to_vec() })
    };
    assert_eq!(list(&[]).resources, [resource.clone(), ConfigResource::Topic("a".into())]);
    assert_eq!(list(&[ConfigResource::GROUP]).resources, [resource]);
    assert_eq!(list(&[3]).error, ErrorCode::UnsupportedVersion);
}
