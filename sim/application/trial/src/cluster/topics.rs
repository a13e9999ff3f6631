//! Records which topics, patterns and groups a request names.

use seedlog::ids::{TopicName, TopicRef};
use seedlog::message::{Api, Request};
use seedlog::record::schema;
use seedlog_serve::Subject;

use crate::history::{History, Partition, TopicTraffic};

/// Reads the topics in the subscription of a classic member. They follow its version.
fn subscribed_topics(subscription: &[u8]) -> Result<Vec<TopicName>, schema::Corrupt> {
    let mut reader = schema::Reader::new(subscription);
    reader.i16()?;
    (0..reader.length()?).map(|_| reader.string()).collect()
}

pub fn record_topics(history: &mut History, request: &Request, partitions: &[Partition]) {
    let traffic = &mut history.observed.traffic;
    let groups = Subject::groups(request);
    for partition in partitions {
        let topic = traffic.topics.entry(partition.topic.clone()).or_default();
        topic.has_group |= !groups.is_empty();
        topic.has_offset_lookup |= request.api() == Api::ListOffsets;
    }
    record_metadata(traffic, request);
    let mut subscribed = Vec::new();
    let mut is_consumer = true;
    if let Request::JoinGroup(join) = request {
        is_consumer = &*join.protocol_type == "consumer";
        for (_, subscription) in &join.protocols {
            subscribed.extend(subscribed_topics(subscription).unwrap_or_default());
        }
    } else if let Request::ConsumerGroupHeartbeat(heartbeat) = request {
        subscribed.extend(heartbeat.subscribed_topics.iter().flatten().cloned());
        traffic.patterns.extend(heartbeat.subscribed_regex.clone().filter(|text| !text.is_empty()));
    }
    for group in groups {
        *traffic.groups.entry(group).or_default() |=
            !(is_consumer && subscribed.is_empty() && partitions.is_empty());
    }
    for topic in subscribed.iter().filter(|_| is_consumer) {
        traffic.topics.entry(topic.clone()).or_default();
    }
    history.observed.subscriptions.extend(subscribed);
}

fn record_metadata(traffic: &mut TopicTraffic, request: &Request) {
    if let Request::Metadata(metadata) = request {
        traffic.lists_all_topics |= metadata.topics.is_none();
        for topic in metadata.topics.iter().flatten() {
            if let TopicRef::Name(name) = topic {
                traffic.topics.entry(name.clone()).or_default();
            }
        }
    } else if let Request::CreateTopics(create) = request {
        for created in create.topics.iter().filter(|_| !create.validate_only) {
            let topic = traffic.topics.entry(created.name.clone()).or_default();
            topic.is_created = true;
            topic.is_compacted = created.configs.iter().any(|(name, value)| {
                &**name == "cleanup.policy" && value.as_deref() == Some("compact")
            });
        }
    }
}
