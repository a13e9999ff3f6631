//! Tests of requests that a broker handles locally.

use alloc::string::ToString;

use super::rig::*;
use super::*;
use crate::message::consumer_group::ConsumerGroupDescribeRequest;
use crate::message::coordinator::{CoordinatorKind, FindCoordinatorRequest};
use crate::message::fetch::FetchPartition;
use crate::message::group::DescribeGroupsRequest;
use crate::message::offsets::{
    DeleteRecordsPartition, DeleteRecordsRequest, ListOffsetsPartition, ListOffsetsRequest,
    OffsetSpec,
};
use crate::message::overview::DescribeLogDirsRequest;
use crate::message::transaction::{DescribeProducersRequest, DescribeTransactionsRequest};
use crate::record::{Compression, HEADER_BYTES, repack, verify};

#[test]
fn follower_describes_its_producers() {
    for (leader, partition, error) in [
        (1, 0, ErrorCode::None),
        (2, 0, ErrorCode::None),
        (2, 1, ErrorCode::UnknownTopicOrPartition),
    ] {
        let mut broker = broker(image_with(leader, 0, BOTH));
        let partitions = vec![("t".into(), partition)];
        let body = Request::DescribeProducers(DescribeProducersRequest { partitions });
        let effects = step(&mut broker, now(), request(1, body));
        let Response::DescribeProducers(response) = response(&effects[0]).1 else { panic!() };
        assert_eq!(response.partitions, [("t".into(), partition, error, vec![])]);
    }
}

#[test]
fn empty_id_is_rejected_where_an_id_is_required() {
    let mut image = image();
    let topic = TopicImage { name: "t".into(), partitions: vec![], config: Arc::default() };
    for (number, kind) in [(8, CoordinatorKind::Group), (9, CoordinatorKind::Transaction)] {
        image
            .topics
            .insert(Uuid([number; 4]), TopicImage { name: kind.topic().into(), ..topic.clone() });
        image.names.insert(kind.topic().into(), Uuid([number; 4]));
    }
    let mut broker = broker(image);
    let groups = vec!["".into()];
    let transactional_ids = vec!["".into()];
    let mut error = |body: Request| {
        let effects = step(&mut broker, now(), request(1, body));
        let (_, response) = response(&effects[0]);
        if let Response::DescribeGroups(response) = response {
            return response.groups[0].error;
        }
        if let Response::ConsumerGroupDescribe(response) = response {
            return response.groups[0].error;
        }
        let Response::DescribeTransactions(response) = response else { panic!("{response:?}") };
        response.transactions[0].error
    };
    let described = DescribeGroupsRequest { groups: groups.clone() };
    let unnamed = error(Request::DescribeGroups(described));
    assert_eq!(unnamed, ErrorCode::NotCoordinator, "the request is routed to the coordinator");
    let described = ConsumerGroupDescribeRequest { groups };
    assert_eq!(error(Request::ConsumerGroupDescribe(described)), ErrorCode::InvalidGroupId);
    let described = DescribeTransactionsRequest { transactional_ids };
    assert_eq!(error(Request::DescribeTransactions(described)), ErrorCode::InvalidRequest);
}

#[test]
fn unknown_coordinator_type_is_invalid_and_creates_no_topic() {
    let mut broker = broker(image());
    let body = FindCoordinatorRequest { kind: None, keys: vec!["a".into(), "b".into()] };
    let effects = step(&mut broker, now(), request(1, Request::FindCoordinator(body)));
    let [reply] = &effects[..] else { panic!("{effects:?}") };
    let Response::FindCoordinator(response) = response(reply).1 else { panic!() };
    let found: Vec<_> =
        response.coordinators.iter().map(|found| (&*found.key, found.error)).collect();
    assert_eq!(found, [("a", ErrorCode::InvalidRequest), ("b", ErrorCode::InvalidRequest)]);
}

fn at(time: i64) -> Request {
    let partition = ListOffsetsPartition {
        topic: TopicRef::Name("t".into()),
        partition: 0,
        current_leader_epoch: LeaderEpoch::NONE,
        spec: OffsetSpec::At(Timestamp(time)),
    };
    let isolation = Isolation::ReadUncommitted;
    Request::ListOffsets(ListOffsetsRequest { isolation, partitions: vec![partition] })
}

#[test]
fn timestamp_lookup_searches_inside_a_batch() {
    let mut builder = Builder::new();
    for timestamp in [100, 200, 300] {
        builder.append(Timestamp(timestamp), None, Some(b"x"));
    }
    let plain = builder.build();
    let header = verify(&plain).expect("the batch is valid");
    let packed = repack(&header, Compression::Zstd, &plain[HEADER_BYTES..]);
    for (batch, time, found) in
        [(plain.clone(), 150, (200, 1)), (plain, 301, (-1, -1)), (packed, 150, (200, 1))]
    {
        let mut broker = broker(image_with(1, 0, &[NodeId(1)]));
        let Request::Produce(mut produce) = produce(Acks::Leader, "t") else { panic!("produce") };
        produce.partitions[0].records = Records::Inline(vec![batch]);
        let effects = step(&mut broker, now(), request(1, Request::Produce(produce)));
        let [Effect::Append { batch, .. }, ..] = &effects[..] else { panic!("{effects:?}") };
        let batches = Arc::new([batch.clone()]);
        let mut effects = step(&mut broker, now(), request(2, at(time)));
        if let [Effect::Load { log, from: Offset(0), .. }] = effects[..] {
            effects = step(&mut broker, now(), Input::Loaded { log, from: Offset(0), batches });
        }
        let [reply] = &effects[..] else { panic!("{effects:?}") };
        let Response::ListOffsets(response) = response(reply).1 else { panic!("offsets") };
        let listed = &response.partitions[0];
        assert_eq!((listed.timestamp.0, listed.offset.0), found);
    }
}

#[test]
fn duplicate_partition_in_list_offsets_fails_both_entries() {
    let mut broker = broker(image_with(1, 0, &[NodeId(1)]));
    let Request::ListOffsets(mut body) = at(0) else { panic!("offsets") };
    body.partitions.push(body.partitions[0].clone());
    let effects = step(&mut broker, now(), request(1, Request::ListOffsets(body)));
    let Response::ListOffsets(response) = response(&effects[0]).1 else { panic!("offsets") };
    let errors: Vec<_> = response.partitions.iter().map(|listed| listed.error).collect();
    assert_eq!(errors, [ErrorCode::InvalidRequest; 2]);
}

#[test]
fn lookup_times_out_if_the_batch_is_never_read() {
    let mut broker = broker(image_with(1, 0, &[NodeId(1)]));
    let mut builder = Builder::new();
    builder.append(Timestamp(100), None, Some(b"x"));
    builder.append(Timestamp(100), None, Some(b"y"));
    let Request::Produce(mut produce) = produce(Acks::Leader, "t") else { panic!("produce") };
    produce.partitions[0].records = Records::Inline(vec![builder.build()]);
    step(&mut broker, now(), request(1, Request::Produce(produce)));
    let effects = step(&mut broker, now(), request(2, at(100)));
    assert!(matches!(&effects[..], [Effect::Load { .. }]), "{effects:?}");
    let late = later(broker.setup().broker.request_timeout);
    let effects = step(&mut broker, late, Input::Wake);
    let responses = effects.iter().filter(|it| is_response(it));
    let [reply] = responses.collect::<Vec<_>>()[..] else { panic!("{effects:?}") };
    let Response::ListOffsets(response) = response(reply).1 else { panic!("offsets") };
    assert_eq!(response.partitions[0].error, ErrorCode::RequestTimedOut);
}

#[test]
fn clients_cannot_delete_records_from_internal_topics() {
    let mut image = image_with(1, 0, &[NodeId(1)]);
    let topic = image.topics.get_mut(&TOPIC).expect("the topic exists");
    topic.name = CoordinatorKind::Group.topic().into();
    image.names = [(topic.name.clone(), TOPIC)].into();
    let mut broker = broker(image);
    let partition =
        DeleteRecordsPartition { topic: TopicRef::Id(TOPIC), partition: 0, before: Offset::NONE };
    let body = DeleteRecordsRequest { timeout: Duration::ZERO, partitions: vec![partition] };
    let effects = step(&mut broker, now(), request(1, Request::DeleteRecords(body)));
    let Response::DeleteRecords(response) = response(&effects[0]).1 else { panic!("deletion") };
    assert_eq!(response.partitions[0].error, ErrorCode::InvalidTopicException);
}

#[test]
fn special_timestamp_is_resolved_or_rejected() {
    let mut broker = broker(image_with(1, 0, &[NodeId(1)]));
    for (spec, error, offset) in [
        (OffsetSpec::Tiered, ErrorCode::None, -1),
        (OffsetSpec::Unknown, ErrorCode::UnsupportedVersion, -1),
        (OffsetSpec::Earliest, ErrorCode::None, 0),
    ] {
        let Request::ListOffsets(mut body) = at(0) else { panic!("offsets") };
        body.partitions[0].spec = spec;
        let effects = step(&mut broker, now(), request(1, Request::ListOffsets(body)));
        let Response::ListOffsets(response) = response(&effects[0]).1 else { panic!("offsets") };
        let listed = &response.partitions[0];
        assert_eq!((listed.error, listed.offset.0), (error, offset), "{spec:?}");
    }
}

#[test]
fn describe_log_dirs_reports_log_sizes() {
    let mut broker = broker(image_with(1, 0, &[NodeId(1)]));
    step(&mut broker, now(), request(1, produce(Acks::Leader, "t")));
    for (partitions, found) in [
        (None, 1),
        (Some(vec![("t".into(), 0)]), 1),
        (Some(vec![("t".into(), 1), ("u".into(), 0)]), 0),
    ] {
        let body = Request::DescribeLogDirs(DescribeLogDirsRequest { partitions });
        let effects = step(&mut broker, now(), request(2, body));
        let Response::DescribeLogDirs(response) = response(&effects[0]).1 else { panic!("logs") };
        assert_eq!(response.logs.len(), found);
        assert!(response.logs.iter().all(|(topic, _, size)| **topic == *"t" && *size > 0));
    }
}

#[test]
fn describe_configs_reports_sources_and_synonyms() {
    use crate::message::admin::{
        ConfigResource, ConfigSource, DescribeConfigsRequest, DescribedConfigs,
    };
    let mut image = image_with(1, 0, &[NodeId(1)]);
    let set = |resource: &ConfigResource, name: &str, value: &str| {
        let resource = resource.clone();
        let name = name.into();
        crate::metadata::MetadataRecord::Config { resource, name, value: Some(value.into()) }
    };
    let topic = ConfigResource::Topic("t".into());
    let all = ConfigResource::Broker(None);
    image.apply(&set(&topic, "retention.ms", "5"), Offset(5));
    image.apply(&set(&all, "log.retention.ms", "7"), Offset(6));
    image.apply(&set(&all, "log.segment.bytes", "1000"), Offset(7));
    let mut broker = broker(image);
    let mut describe = |resource: ConfigResource| -> DescribedConfigs {
        let body = DescribeConfigsRequest { resources: vec![(resource, None)] };
        let effects = step(&mut broker, now(), request(1, Request::DescribeConfigs(body)));
        let Response::DescribeConfigs(response) = response(&effects[0]).1 else { panic!("told") };
        response.resources[0].clone()
    };
    let found = |all: &DescribedConfigs, name: &str| {
        let entry =
            all.configs.iter().find(|entry| *entry.name == *name).expect("the setting is listed");
        let synonyms = entry.detail.synonyms.iter();
        let synonyms = synonyms.map(|each| (each.name.to_string(), each.value.to_string()));
        (entry.value.to_string(), entry.source, synonyms.collect::<Vec<_>>())
    };
    let described = describe(topic);
    let both = |name: &str, value: &str| (name.to_string(), value.to_string());
    let (value, source, synonyms) = found(&described, "retention.ms");
    assert_eq!((&*value, source), ("5", ConfigSource::Topic));
    assert_eq!(synonyms[..2], [both("retention.ms", "5"), both("log.retention.ms", "7")]);
    assert_eq!(found(&described, "segment.bytes").0, "1000");
    assert_eq!(found(&described, "segment.bytes").1, ConfigSource::Brokers);
    assert_eq!(found(&described, "preallocate").1, ConfigSource::Default);
    let described = describe(ConfigResource::Broker(Some(NodeId(1))));
    assert_eq!(found(&described, "log.retention.ms").0, "7");
    assert_eq!(found(&described, "num.partitions").0, "1");
    for invalid in [ConfigResource::Broker(Some(NodeId(2))), ConfigResource::Other(3, "x".into())] {
        let described = describe(invalid.clone());
        assert_eq!((described.resource, described.error), (invalid, ErrorCode::InvalidRequest));
    }
    assert_eq!(describe(ConfigResource::Group("g".into())).error, ErrorCode::None);
}

#[test]
fn produce_with_invalid_acks_or_missing_transactional_id_is_rejected() {
    let mut builder = Builder::new().producer(ProducerId(5), ProducerEpoch(0), 0).transactional();
    builder.append(Timestamp(900), None, Some(b"x"));
    let transactional = Records::Inline(vec![builder.build()]);
    let plain = Records::Inline(vec![batch(b"x")]);
    for (acks, records, error) in [
        (Acks::Invalid, plain, ErrorCode::InvalidRequiredAcks),
        (Acks::All, transactional, ErrorCode::TransactionalIdAuthorizationFailed),
    ] {
        let mut broker = broker(image_with(1, 0, &[NodeId(1)]));
        let Request::Produce(mut produce) = produce(acks, "t") else { panic!("produce") };
        produce.partitions[0].records = records;
        let effects = step(&mut broker, now(), request(1, Request::Produce(produce)));
        let [response] = &effects[..] else { panic!("{effects:?}") };
        assert_eq!(produced(response), (CorrelationId(1), error, Offset::NONE));
    }
}

#[test]
fn a_consumer_waits_for_records_though_another_partition_is_unknown() {
    let mut broker = broker(image_with(1, 0, BOTH));
    let Request::Fetch(mut fetch) = fetch(None, 0, 0) else { panic!("fetch") };
    let unknown = FetchPartition { partition: 9, ..fetch.partitions[0].clone() };
    fetch.partitions.push(unknown.clone());
    assert_eq!(step(&mut broker, now(), request(1, Request::Fetch(fetch.clone()))), []);
    fetch.partitions = vec![unknown];
    let effects = step(&mut broker, now(), request(2, Request::Fetch(fetch)));
    assert_eq!(fetched(&effects[0]).1.error, ErrorCode::UnknownTopicOrPartition);
}
