//! Every supported version must round-trip, and malformed bytes must be harmless.

mod access;
mod groups;
mod nodes;
mod requests;
mod responses;
mod tools;
mod transactions;

use std::sync::atomic::{AtomicU64, Ordering};

use proptest::prelude::*;
use seedlog::ids::{LeaderEpoch, NodeId, TopicRef, Uuid};
use seedlog::message::metadata::{MetadataRequest, MetadataResponse};
use seedlog::message::offsets::{
    ListOffsetsPartition, ListOffsetsResponse, ListedOffset, OffsetSpec,
};

use super::table::{BROKER, CONTROLLER, Row};
use super::*;

const HOST: &str = "/192.0.2.1";

/// Returns the versions of a server that supports one API up to `version`.
fn supports(api: i16, version: i16) -> Versions {
    Versions { newest: vec![(api, version)], directory: None }
}

fn decode_request(frame: Bytes) -> Result<Incoming> {
    decode_as(Role::Broker, frame)
}

/// Decodes a request as a server with `role` does. Each generated member id is different.
fn decode_as(role: Role, frame: Bytes) -> Result<Incoming> {
    static NEXT_ID: AtomicU64 = AtomicU64::new(1);
    let member_id = || u128::from(NEXT_ID.fetch_add(1, Ordering::Relaxed)).to_be_bytes();
    super::decode_request(frame, &ServerContext::new(role), &HOST.into(), member_id)
}

/// Returns every API with the role that supports it.
fn apis() -> impl Iterator<Item = (Role, &'static Row)> {
    let brokers = BROKER.iter().map(|row| (Role::Broker, row));
    brokers.chain(CONTROLLER.iter().map(|row| (Role::Controller, row)))
}

/// A function that builds a message for a version, and the first version that encodes it
/// losslessly.
type Sample<T> = (fn(i16) -> T, i16);

fn topic(version: i16, ids_from: i16) -> TopicRef {
    if version < ids_from { TopicRef::Name("orders".into()) } else { TopicRef::Id(Uuid([7; 4])) }
}

/// A sample request in one version, whether that version is lossless, and the encoded frame.
struct Encoded {
    listener: Role,
    row: &'static Row,
    version: i16,
    request: Request,
    whole: bool,
    frame: Bytes,
}

impl Encoded {
    fn read(&self, frame: Bytes) -> Result<Incoming> {
        decode_as(self.listener, frame)
    }
}

/// Returns a sample for every version of every API.
fn requests() -> Vec<Encoded> {
    let mut all = Vec::new();
    for (listener, row) in apis() {
        let samples = [
            requests::REQUESTS,
            groups::REQUESTS,
            transactions::REQUESTS,
            tools::REQUESTS,
            access::REQUESTS,
            nodes::REQUESTS,
        ]
        .concat();
        let sample = samples.iter().find(|(request, _)| request(row.to).api() == row.api);
        let (request, whole_from) = sample.unwrap_or_else(|| panic!("{:?}", row.api));
        for version in row.from..=row.to {
            let request = request(version);
            let versions = supports(row.key, version);
            let frame = encode_request(&versions, 9, "client", &request);
            let (frame, _) = frame.unwrap_or_else(|e| panic!("{:?} {version}: {e}", row.api));
            let whole = version >= *whole_from;
            let frame = frame.slice(4..);
            all.push(Encoded { listener, row, version, request, whole, frame });
        }
    }
    all
}

#[test]
fn every_supported_request_version_validates_and_round_trips() {
    for encoded in requests() {
        let Encoded { row, version, whole, ref request, ref frame, .. } = encoded;
        let api = row.api;
        let mut walk = Walk::new(&frame[8..], version, (row.request_header)(version) >= 2);
        walk.header().and_then(|()| walk.body(row.shape)).expect("the walk should succeed");
        assert!(walk.rest().is_empty(), "{api:?} {version}: {:?} is left", walk.rest());
        let incoming = encoded.read(frame.clone());
        let incoming = incoming.unwrap_or_else(|e| panic!("{api:?} {version}: {e}"));
        let Body::Request(parsed) = incoming.body else { panic!("{api:?} should reach the core") };
        assert!(!whole || *parsed == *request, "{api:?} {version}: {parsed:?}");
    }
}

/// Encodes a response in a version, and decodes it again.
fn over_the_wire(version: i16, response: &Response) -> Response {
    let row = table::by_api(response.api()).expect("the API should be supported");
    let written =
        encode_response(Head { version, correlation: 9, extras: Extras::default() }, response);
    let mut frame = written.expect("the write should succeed").split_off(4);
    (row.read_response)(&mut frame, version).expect("the read should succeed")
}

#[test]
fn every_supported_response_version_round_trips() {
    for (_, row) in apis() {
        let samples = [
            responses::RESPONSES,
            groups::RESPONSES,
            transactions::RESPONSES,
            tools::RESPONSES,
            access::RESPONSES,
            nodes::RESPONSES,
        ]
        .concat();
        let sample = samples.iter().find(|(response, _)| response(row.to).api() == row.api);
        let (response, whole_from) = sample.unwrap_or_else(|| panic!("{:?}", row.api));
        for version in row.from..=row.to {
            let context = format!("{:?} {version}", row.api);
            let response = response(version);
            let head = Head { version, correlation: 9, extras: Extras::default() };
            let bytes = encode_response(head, &response);
            let mut frame = bytes.unwrap_or_else(|e| panic!("{context}: {e}")).split_off(4);
            assert_eq!(correlation_id(&frame).expect("a header"), 9);
            let parsed = (row.read_response)(&mut frame, version);
            let parsed = parsed.unwrap_or_else(|e| panic!("{context}: {e}"));
            assert!(frame.is_empty(), "{context}");
            assert!(version < *whole_from || parsed == response, "{context}: {parsed:?}");
        }
    }
}

#[test]
fn an_old_client_gets_another_error_for_an_offset_that_is_not_available() {
    let listed = |error| {
        let request = ListOffsetsPartition {
            topic: TopicRef::Name("orders".into()),
            partition: 0,
            current_leader_epoch: LeaderEpoch::NONE,
            spec: OffsetSpec::Latest,
        };
        let partitions = vec![ListedOffset::refused(&request, error)];
        Response::ListOffsets(ListOffsetsResponse { partitions })
    };
    let sent = listed(ErrorCode::OffsetNotAvailable);
    assert_eq!(over_the_wire(4, &sent), listed(ErrorCode::LeaderNotAvailable));
    assert_eq!(over_the_wire(5, &sent), sent);
}

/// Consumers that subscribe to all topics exclude these.
#[test]
fn topics_that_coordinators_keep_their_state_in_are_marked_as_internal() {
    let (sample, _) = responses::RESPONSES
        .iter()
        .find(|(reply, _)| matches!(reply(1), Response::Metadata(_)))
        .expect("a sample should exist");
    for version in 1..=12 {
        for (name, is_internal) in [("__consumer_offsets", true), ("orders", false)] {
            let Response::Metadata(mut metadata) = sample(version) else {
                panic!("expected Metadata")
            };
            metadata.topics[0].name = Some(name.into());
            let head = Head { version, correlation: 9, extras: Extras::default() };
            let written = encode_response(head, &Response::Metadata(metadata));
            let mut frame = written.expect("the write should succeed").split_off(4);
            let header = wire::MetadataResponse::header_version(version);
            decode::<wire::ResponseHeader>(&mut frame, header).expect("a header");
            let read: wire::MetadataResponse =
                decode(&mut frame, version).expect("the response should decode");
            assert_eq!(read.topics[0].is_internal, is_internal, "{name} {version}");
        }
    }
}

/// Encodes an AlterConfigs request that sets these values on one topic.
fn alter_configs(version: i16, values: &[(&str, &str)]) -> Bytes {
    use wire::alter_configs_request::{AlterConfigsResource, AlterableConfig};
    let header = wire::RequestHeader::default().with_request_api_key(33);
    let header = header.with_request_api_version(version);
    let set = |(name, value): &(&str, &str)| {
        let value = Some(convert::string(value));
        AlterableConfig::default().with_name(convert::string(name)).with_value(value)
    };
    let topic = AlterConfigsResource::default().with_resource_type(2);
    let topic = topic.with_resource_name(convert::string("orders"));
    let topic = topic.with_configs(values.iter().map(set).collect());
    let request = wire::AlterConfigsRequest::default().with_resources(vec![topic]);
    request_frame(&header, &request).expect("the write should succeed").slice(4..)
}

#[test]
fn alter_configs_sets_the_given_values_and_resets_the_rest() {
    use seedlog::message::admin::ConfigChange;
    for version in 0..=2 {
        let frame = alter_configs(version, &[("retention.ms", "5"), ("no.such", "1")]);
        for cut in 0..frame.len() {
            assert!(decode_request(frame.slice(..cut)).is_err(), "{version} cut to {cut} bytes");
        }
        let Incoming { head, body } = decode_request(frame).expect("the API should be supported");
        let Body::Request(request) = body else { panic!("expected a request for the core") };
        let Request::IncrementalAlterConfigs(request) = &*request else { panic!("{request:?}") };
        let changes = &request.resources[0].1;
        let found = |name: &str| {
            let changes = changes.iter().filter(|change| *change.name == *name);
            changes.map(|change| change.change.clone()).collect::<Vec<_>>()
        };
        assert_eq!(found("retention.ms"), [ConfigChange::Set("5".into())]);
        assert_eq!(found("no.such"), [ConfigChange::Set("1".into())]);
        assert_eq!(found(""), [ConfigChange::DeleteOthers]);
        // The response must decode as an AlterConfigs response.
        let (reply, _) = responses::RESPONSES
            .iter()
            .find(|(reply, _)| matches!(reply(0), Response::IncrementalAlterConfigs(_)))
            .expect("a sample should exist");
        let mut bytes =
            encode_response(head, &reply(0)).expect("the write should succeed").split_off(4);
        type Reply = wire::AlterConfigsResponse;
        let header = Reply::header_version(version);
        let read = decode::<wire::ResponseHeader>(&mut bytes, header).expect("a header");
        assert_eq!(read.correlation_id, head.correlation);
        let Response::IncrementalAlterConfigs(sample) = reply(0) else { panic!("wrong API") };
        let reply: Reply = decode(&mut bytes, version).expect("the response should decode");
        assert!(bytes.is_empty());
        let codes: Vec<i16> = reply.responses.iter().map(|one| one.error_code).collect();
        let sent: Vec<i16> = sample.resources.iter().map(|one| one.1.code()).collect();
        assert_eq!(codes, sent);
    }
}

#[test]
fn truncated_requests_are_rejected() {
    for encoded in requests() {
        for cut in 0..encoded.frame.len() {
            let read = encoded.read(encoded.frame.slice(..cut));
            let api = encoded.row.api;
            let version = encoded.version;
            assert!(read.is_err(), "{api:?} {version} cut to {cut} bytes");
        }
    }
}

#[test]
fn forged_lengths_do_not_allocate() {
    let lengths: [&[u8]; 5] = [
        &[0x7f, 0xff, 0xff, 0xff],
        &[0xff, 0xff, 0xff, 0xfe],
        &[0x7f, 0xff],
        &[0x80, 0x00],
        &[0xff, 0xff, 0xff, 0xff, 0x0f],
    ];
    for encoded in requests() {
        let frame = &encoded.frame;
        for at in 8..frame.len() {
            for length in lengths {
                // Overwrite the same number of bytes, or one byte as a varint would.
                for end in [at + length.len().min(frame.len() - at), at + 1] {
                    let corrupted = [&frame[..at], length, &frame[end..]].concat();
                    let _ = encoded.read(corrupted.into());
                }
            }
        }
    }
}

#[test]
fn a_request_with_too_many_items_is_rejected() {
    let request_with = |count: usize| {
        let topics = Some(vec![TopicRef::Name("".into()); count]);
        let request = MetadataRequest { topics, allow_auto_topic_creation: false };
        let versions = supports(3, 9);
        let (frame, _) = encode_request(&versions, 1, "client", &Request::Metadata(request))?;
        decode_request(frame.slice(4..)).map(|_| ())
    };
    // Each topic counts as one item.
    assert!(request_with((1 << 18) - 1).is_ok());
    let error = request_with((1 << 18) + 1).expect_err("too many");
    assert_eq!(error.to_string(), "the request has too many items");
}

fn codec_response(request: &'static [u8]) -> Bytes {
    let Body::Response(reply) = decode_request(request.into()).expect("answered").body else {
        panic!("expected a response from the codec")
    };
    reply
}

#[test]
fn an_unknown_api_versions_version_gets_a_version_0_response() {
    let reply = codec_response(&[0, 18, 0, 99, 0, 0, 0, 5, 0xff, 0xff]);
    assert_eq!(reply[4..10], [0, 0, 0, 5, 0, 35], "correlation id, then UNSUPPORTED_VERSION");
    assert_eq!(reply[10..], [0, 0, 0, 1, 0, 18, 0, 0, 0, 4], "only ApiVersions, as in Kafka 4.3");
}

#[test]
fn features_are_sent_only_from_version_4() {
    let name: &[u8] = b"transaction.version";
    let occurrences = |version: u8| {
        let request = [0, 18, 0, version, 0, 0, 0, 5, 0xff, 0xff, 0, 2, b'k', 2, b'1', 0];
        let Ok(Incoming { body: Body::Response(reply), .. }) =
            decode_request(Bytes::copy_from_slice(&request))
        else {
            panic!("expected a response from the codec")
        };
        reply.windows(name.len()).filter(|part| *part == name).count()
    };
    assert_eq!([occurrences(3), occurrences(4)], [0, 2], "as supported and as finalized");
}

#[test]
fn an_invalid_client_software_name_is_rejected() {
    let good = codec_response(&[0, 18, 0, 3, 0, 0, 0, 5, 0xff, 0xff, 0, 2, b'k', 2, b'1', 0]);
    assert_eq!(good[4..10], [0, 0, 0, 5, 0, 0]);
    let bad = codec_response(&[0, 18, 0, 3, 0, 0, 0, 5, 0xff, 0xff, 0, 2, b'-', 2, b'1', 0]);
    assert_eq!(bad[4..], [0, 0, 0, 5, 0, 42, 1, 0, 0, 0, 0, 0], "INVALID_REQUEST and no API");
}

#[test]
fn authorized_operations_are_included_only_on_request() {
    // Metadata version 8 without topics. The last bytes request the authorized operations.
    let extras = |cluster, each| {
        let frame = [0, 3, 0, 8, 0, 0, 0, 5, 0xff, 0xff, 0, 0, 0, 0, 0, cluster, each];
        decode_request(Bytes::copy_from_slice(&frame)).expect("good").head
    };
    assert_eq!(extras(0, 1).extras, Extras { cluster: false, each: true, ..Extras::default() });
    let ends_in = |head| {
        let metadata = MetadataResponse {
            cluster_id: "c".into(),
            controller: NodeId(1),
            brokers: Vec::new(),
            topics: Vec::new(),
        };
        let reply = encode_response(head, &Response::Metadata(metadata)).expect("good");
        i32::from_be_bytes(*reply.last_chunk().expect("long enough"))
    };
    assert_eq!((ends_in(extras(0, 0)), ends_in(extras(1, 0))), (i32::MIN, 8096));
}

#[test]
fn advertised_but_unsupported_versions_are_rejected() {
    let produce_2 = Bytes::from_static(&[0, 0, 0, 2, 0, 0, 0, 5, 0xff, 0xff]);
    assert!(decode_request(produce_2).is_err());
    assert!(decode_request(Bytes::from_static(&[0, 0])).is_err());
}

proptest! {
    #[test]
    fn garbage_after_any_header_does_not_panic(
        api in 0..BROKER.len() + CONTROLLER.len(), version in 0..20_i16,
        bytes in proptest::collection::vec(any::<u8>(), 0..200),
    ) {
        let (listener, row) = apis().nth(api).expect("the index should be in range");
        let key = row.key.to_be_bytes();
        let version = version.to_be_bytes();
        let header = [&key[..], &version, &[0, 0, 0, 1, 0xff, 0xff]].concat();
        let frame = [&header[..], &bytes].concat();
        let _ = decode_as(listener, frame.into());
        let _ = decode_request(bytes.into());
    }
}
