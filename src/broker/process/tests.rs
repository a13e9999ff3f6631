//! Tests that drive a complete broker step by step.

mod access;
mod coordinators;
mod forwarded;
mod ordering;
mod responses;
pub(in crate::broker) mod rig;
mod sessions;
mod verification;

use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;

use bytes::Bytes;

use super::*;
#[cfg(feature = "defects")]
use crate::defect::Defect;
use crate::defect::Defects;
use crate::ids::{
    CorrelationId, LeaderEpoch, LogPoint, NodeId, Offset, PartitionEpoch, ProducerEpoch,
    ProducerId, TopicId, TopicRef, Uuid,
};
use crate::machine::{FileKey, LogName, Survived, SurvivedLog};
use crate::message::cluster::{
    AllocateProducerIdsResponse, BrokerHeartbeatResponse, UnregisterBrokerRequest,
    UnregisterBrokerResponse,
};
use crate::message::fetch::{FetchResponse, FetchedPartition, Isolation};
use crate::message::metadata::MetadataRequest;
use crate::message::partition::{AlterPartitionResponse, AlteredPartition, LeaderRecovery};
use crate::message::produce::{Acks, InitProducerIdRequest, InitProducerIdResponse};
use crate::message::{Records, Request, Response};
use crate::metadata::TopicImage;
use crate::record::Builder;
use crate::time::{Duration, Timestamp};

use self::rig::*;

#[test]
fn empty_disk_gets_an_identity_and_keeps_it() {
    let mut out = Effects::new();
    let broker = Broker::start(&setup(1), [1; 32], now(), Survived::default(), &mut out);
    let saved = |effect: &Effect| {
        let Effect::Save { file: FileKey::MetaProperties, value } = effect else { return None };
        Some(value.clone())
    };
    let file = out.as_slice().iter().find_map(saved).expect("the identity is written");
    let disk = Survived { files: vec![(FileKey::MetaProperties, file)], logs: vec![] };
    let mut out = Effects::new();
    let again = Broker::start(&setup(1), [2; 32], now(), disk, &mut out);
    assert_eq!(out.as_slice().iter().find_map(saved), None);
    assert_eq!(broker.replicas().count() + again.replicas().count(), 0);
}

#[test]
fn acks_1_responds_after_the_append() {
    let mut broker = broker(image_with(1, 0, BOTH));
    let effects = step(&mut broker, now(), request(5, produce(Acks::Leader, "t")));
    let [Effect::Append { base: Offset(0), .. }, response] = &effects[..] else {
        panic!("{effects:?}")
    };
    assert_eq!(produced(response), (CorrelationId(5), ErrorCode::None, Offset(0)));
}

#[test]
fn acks_all_waits_for_the_follower() {
    let mut broker = broker(image_with(1, 0, BOTH));
    let effects = step(&mut broker, now(), request(1, produce(Acks::All, "t")));
    assert!(matches!(&effects[..], [Effect::Append { .. }]), "{effects:?}");
    // The follower's first fetch returns the record. Its next fetch shows that it has stored it.
    let effects = step(&mut broker, now(), request(2, fetch(FOLLOWER, 0, 0)));
    assert_eq!(effects.len(), 1);
    assert!(matches!(fetched(&effects[0]).1.records, Records::Stored(_)));
    let effects = step(&mut broker, now(), request(3, fetch(FOLLOWER, 1, 0)));
    assert_eq!(effects.len(), 1, "the follower's fetch waits for more records: {effects:?}");
    assert_eq!(produced(&effects[0]), (CorrelationId(1), ErrorCode::None, Offset(0)));
}

#[test]
fn acks_all_times_out_if_no_follower_fetches() {
    let mut broker = broker(image_with(1, 0, BOTH));
    step(&mut broker, now(), request(1, produce(Acks::All, "t")));
    let late = later(Duration::from_secs(3));
    let effects = step(&mut broker, late, Input::Wake);
    let responses: Vec<_> = effects.iter().filter(|it| is_response(it)).collect();
    let [response] = responses[..] else { panic!("{effects:?}") };
    assert_eq!(produced(response), (CorrelationId(1), ErrorCode::RequestTimedOut, Offset(0)));
}

#[test]
fn a_fetch_completes_at_max_bytes_even_if_min_bytes_is_higher() {
    let mut broker = broker(image_with(1, 0, BOTH));
    let responses = |broker: &mut Broker, connection: u32, request: Request| {
        let effects = step(broker, now(), on(ConnId(connection.into()), 1, request));
        effects.iter().filter(|it| is_response(it)).count()
    };
    // The limit ends inside the second batch.
    let Request::Fetch(mut large) = fetch(FOLLOWER, 0, 0) else { panic!("expected a fetch") };
    large.min_bytes = 10_000;
    large.max_bytes = 100;
    large.partitions[0].max_bytes = 100;
    assert_eq!(responses(&mut broker, 1, Request::Fetch(large.clone())), 0);
    assert_eq!(responses(&mut broker, 2, produce(Acks::All, "t")), 0);
    assert_eq!(responses(&mut broker, 3, produce(Acks::All, "t")), 1);
    assert_eq!(responses(&mut broker, 4, Request::Fetch(large)), 1);
}

#[test]
fn port_opens_when_the_broker_is_first_unfenced() {
    let mut broker = broker(image());
    assert!(!broker.listens());
    let _ = broker.node.lifecycle.report(Instant::ZERO, &broker.node.setup, Offset(10), true);
    let response = BrokerHeartbeatResponse {
        error: ErrorCode::None,
        caught_up: true,
        fenced: false,
        should_shutdown: false,
    };
    let interval = Duration::from_secs(2);
    broker.node.lifecycle.on_heartbeat_response(
        Instant::ZERO,
        &response,
        interval,
        &mut broker.node.rng,
    );
    assert!(broker.listens());
}

#[test]
fn acks_0_has_no_response_and_an_error_closes_the_connection() {
    let mut broker = broker(image_with(1, 0, BOTH));
    let effects = step(&mut broker, now(), request(1, produce(Acks::None, "t")));
    assert!(matches!(&effects[..], [Effect::Append { .. }, Effect::Served { .. }]), "{effects:?}");
    let effects = step(&mut broker, now(), request(2, produce(Acks::None, "other")));
    assert_eq!(effects, [Effect::Close { conn: ConnId::inbound(2) }]);
}

#[test]
fn non_leader_returns_the_current_leader() {
    let mut broker = broker(image_with(2, 4, BOTH));
    let effects = step(&mut broker, now(), request(1, produce(Acks::All, "t")));
    let Response::Produce(response) = response(&effects[0]).1 else { panic!("produce") };
    assert_eq!(response.partitions[0].error, ErrorCode::NotLeaderOrFollower);
    assert_eq!(response.partitions[0].current_leader, Some((NodeId(2), LeaderEpoch(4))));
    let effects = step(&mut broker, now(), request(2, produce(Acks::All, "other")));
    assert_eq!(produced(&effects[0]).1, ErrorCode::UnknownTopicOrPartition);
}

#[test]
fn follower_fetch_completes_on_append_and_consumer_fetch_on_commit() {
    let mut broker = broker(image_with(1, 0, BOTH));
    assert_eq!(step(&mut broker, now(), request(1, fetch(FOLLOWER, 0, 0))), []);
    assert_eq!(step(&mut broker, now(), request(2, fetch(None, 0, 0))), []);
    let effects = step(&mut broker, now(), request(3, produce(Acks::All, "t")));
    let [Effect::Append { .. }, response] = &effects[..] else { panic!("{effects:?}") };
    assert_eq!(
        fetched(response).0,
        CorrelationId(1),
        "only the follower can read an uncommitted record"
    );
    let effects = step(&mut broker, now(), request(4, fetch(FOLLOWER, 1, 0)));
    let [acked, response] = &effects[..] else { panic!("{effects:?}") };
    assert_eq!(produced(acked).0, CorrelationId(3));
    assert_eq!(fetched(response).0, CorrelationId(2));
    assert_eq!(fetched(response).1.high_watermark, Offset(1));
}

#[test]
fn delayed_fetch_returns_no_records_after_max_wait() {
    let mut broker = broker(image_with(1, 0, BOTH));
    assert_eq!(step(&mut broker, now(), request(1, fetch(None, 0, 0))), []);
    let deadline = broker.deadline().expect("a fetch is delayed");
    assert!(deadline <= Instant::ZERO + Duration::from_millis(500));
    let effects = step(&mut broker, later(Duration::from_millis(500)), Input::Wake);
    let (correlation, partition) = fetched(&effects[0]);
    assert_eq!((correlation, partition.error), (CorrelationId(1), ErrorCode::None));
    assert_eq!(partition.records, Records::EMPTY);
}

#[test]
fn delayed_requests_fail_immediately_when_leadership_is_lost() {
    let mut broker = broker(image_with(1, 0, BOTH));
    step(&mut broker, now(), request(1, fetch(None, 0, 0)));
    step(&mut broker, now(), request(2, produce(Acks::All, "t")));
    let mut out = Effects::new();
    publish(&mut broker, image_with(2, 1, BOTH), &mut out);
    let responses: Vec<Effect> = out.drain().filter(is_response).collect();
    let [acked, read] = &responses[..] else { panic!("{responses:?}") };
    assert_eq!(produced(acked), (CorrelationId(2), ErrorCode::NotLeaderOrFollower, Offset::NONE));
    assert_eq!(fetched(read).1.error, ErrorCode::FencedLeaderEpoch);
}

#[test]
fn disconnected_client_gets_no_response() {
    let mut broker = broker(image_with(1, 0, BOTH));
    step(&mut broker, now(), request(1, fetch(None, 0, 0)));
    assert_eq!(step(&mut broker, now(), Input::Closed { conn: CLIENT }), []);
    step(&mut broker, now(), request(3, produce(Acks::Leader, "t")));
    let effects = step(&mut broker, now(), request(4, fetch(FOLLOWER, 1, 0)));
    assert_eq!(effects, [], "no response goes to the closed connection");
}

/// Builds a leader's response to a follower's fetch.
fn leader_response(number: u32, conn: ConnId, records: Records, high_watermark: i64) -> Input {
    let partition = FetchedPartition {
        topic: TopicRef::Id(TOPIC),
        partition: 0,
        error: ErrorCode::None,
        high_watermark: Offset(high_watermark),
        last_stable_offset: Offset(high_watermark),
        log_start_offset: Offset(0),
        diverging: None,
        current_leader: None,
        aborted: vec![],
        records,
        preferred_read_replica: None,
    };
    let response = FetchResponse::of(vec![partition]);
    let correlation = CorrelationId(number);
    Input::Response { conn, correlation, response: Arc::new(Response::Fetch(response)) }
}

#[test]
fn follower_fetches_appends_and_fetches_again() {
    let mut out = Effects::new();
    let mut broker = broker(image());
    publish(&mut broker, image_with(2, 3, BOTH), &mut out);
    let conn = ConnId::outbound(fetcher::SPACE, 0);
    assert!(out.as_slice().contains(&Effect::Connect { conn, to: endpoint("b2") }));
    let effects = step(&mut broker, now(), Input::Opened { conn });
    let sent = |effects: &[Effect]| {
        let Some(Effect::Send { request, .. }) = effects.last() else { panic!("{effects:?}") };
        let Request::Fetch(fetch) = &**request else { panic!("{request:?}") };
        assert_eq!(fetch.replica, Some((NodeId(1), BrokerEpoch(1))));
        (fetch.partitions[0].current_leader_epoch, fetch.partitions[0].fetch_offset)
    };
    assert_eq!(sent(&effects), (LeaderEpoch(3), Offset(0)));
    let stored = crate::record::stamp(&batch(b"x"), Offset(0), LeaderEpoch(3));
    let response = leader_response(0, conn, Records::Inline(vec![stored.clone()]), 0);
    let effects = step(&mut broker, now(), response);
    let appended =
        |effect: &Effect| matches!(effect, Effect::Append { batch, .. } if *batch == stored);
    assert!(effects.iter().any(appended), "{effects:?}");
    assert_eq!(sent(&effects), (LeaderEpoch(3), Offset(1)));
    let effects = step(&mut broker, now(), leader_response(1, conn, Records::EMPTY, 1));
    assert_eq!(sent(&effects), (LeaderEpoch(3), Offset(1)));
    assert_eq!(broker.replica(P0).expect("hosted").high_watermark(), Offset(1));
}

#[test]
fn failed_fetch_makes_its_partitions_back_off() {
    let mut broker = broker(image_with(2, 3, BOTH));
    let conn = ConnId::outbound(fetcher::SPACE, 0);
    step(&mut broker, now(), Input::Opened { conn });
    assert_eq!(step(&mut broker, now(), Input::Closed { conn }), []);
    let rest = broker.setup().broker.replica_fetch_backoff;
    assert_eq!(broker.partitions.deadline(), Some(Instant::ZERO + rest));
}

#[test]
fn lost_connection_is_reopened_after_a_backoff() {
    let mut broker = broker(image_with(2, 3, BOTH));
    let conn = ConnId::outbound(fetcher::SPACE, 0);
    assert_eq!(step(&mut broker, now(), Input::Closed { conn }), []);
    let at = broker.fetchers.deadline().expect("a reconnect is scheduled");
    assert!(at > Instant::ZERO);
    let effects = step(&mut broker, Now { mono: at, wall: Timestamp(0) }, Input::Wake);
    let conn = ConnId::outbound(fetcher::SPACE, 1);
    assert!(effects.contains(&Effect::Connect { conn, to: endpoint("b2") }), "{effects:?}");
}

fn disk_state(topic: TopicId) -> Survived {
    let id = PartitionId { topic, partition: 0 };
    let name = Arc::new(LogName::Partition { topic: "t".into(), id });
    let stored = crate::record::stamp(&batch(b"old"), Offset(0), LeaderEpoch(0));
    let log = SurvivedLog { log: LogId(4), name, headers: Bytes::new(), chunks: vec![stored] };
    Survived { files: vec![], logs: vec![log] }
}

fn restarted(topic: TopicId, defects: Defects) -> (Broker, Vec<Effect>) {
    let mut setup = (*setup(1)).clone();
    Arc::make_mut(&mut setup.server).defects = defects;
    let mut out = Effects::new();
    let mut broker = Broker::start(&Arc::new(setup), [1; 32], now(), disk_state(topic), &mut out);
    register(&mut broker);
    publish(&mut broker, image_with(1, 1, &[NodeId(1)]), &mut out);
    (broker, out.drain().collect())
}

#[test]
fn log_on_disk_is_reused_after_a_restart() {
    let (broker, effects) = restarted(TOPIC, Defects::NONE);
    let log = broker.replica(P0).expect("hosted").log();
    assert_eq!((log.id(), log.end_offset()), (LogId(4), Offset(1)));
    assert!(!effects.iter().any(|effect| matches!(effect, Effect::Remove { .. })));
}

#[test]
fn a_checkpoint_that_covers_revived_batches_is_replaced_at_once() {
    let checkpoint = |offset| crate::broker::checkpoint::encode(&[(P0, Offset(offset))].into());
    // The only batch on disk has leader epoch 0.
    for (saved_epoch, high_watermark) in [(0, 1), (1, 0)] {
        let mut epochs = crate::log::Epochs::default();
        epochs.assign(LeaderEpoch(saved_epoch), Offset(0));
        let files = vec![
            (FileKey::HighWatermarks, checkpoint(1)),
            (FileKey::LeaderEpochs(LogId(4)), epochs.encode()),
        ];
        let found = Survived { files, ..disk_state(TOPIC) };
        let mut out = Effects::new();
        let mut broker = Broker::start(&setup(1), [1; 32], now(), found, &mut out);
        register(&mut broker);
        publish(&mut broker, image_with(2, 1, BOTH), &mut out);
        assert_eq!(broker.replica(P0).expect("hosted").high_watermark(), Offset(high_watermark));
        let save =
            Effect::Save { file: FileKey::HighWatermarks, value: checkpoint(high_watermark) };
        assert_eq!(out.as_slice().contains(&save), high_watermark == 0);
    }
}

#[test]
fn the_log_of_a_topic_that_was_deleted_meanwhile_is_removed() {
    let (broker, effects) = restarted(Uuid([6; 4]), Defects::NONE);
    let log = broker.replica(P0).expect("hosted").log();
    assert_eq!((log.id(), log.end_offset()), (LogId(5), Offset(0)));
    assert!(effects.contains(&Effect::Remove { log: LogId(4) }));
}

#[cfg(feature = "defects")]
#[test]
fn recreated_topic_reuses_the_old_log_without_the_topic_id_check() {
    let (broker, _) = restarted(Uuid([6; 4]), Defects::NONE.with(Defect::NoTopicIdCheck));
    assert_eq!(broker.replica(P0).expect("hosted").log().end_offset(), Offset(1));
}

#[test]
fn log_is_removed_when_its_partition_is_unassigned() {
    let mut broker = broker(image_with(1, 0, BOTH));
    step(&mut broker, now(), request(1, fetch(None, 0, 0)));
    let mut out = Effects::new();
    publish(&mut broker, image(), &mut out);
    let effects: Vec<Effect> = out.drain().collect();
    assert!(effects.contains(&Effect::Remove { log: LogId(1) }), "{effects:?}");
    let reply = effects.iter().find(|it| is_response(it));
    assert!(!fetched(reply.expect("the delayed fetch receives a response")).1.error.is_ok());
    assert!(broker.replica(P0).is_none());
}

#[test]
fn nothing_is_hosted_until_the_image_has_this_registration() {
    let mut out = Effects::new();
    let mut broker = Broker::start(&setup(1), [1; 32], now(), disk_state(TOPIC), &mut out);
    publish(&mut broker, image_with(1, 1, BOTH), &mut out);
    assert!(broker.replica(P0).is_none(), "not registered yet");
    register(&mut broker);
    let mut old = image_with(1, 1, BOTH);
    old.brokers.get_mut(&NodeId(1)).expect("there").epoch = BrokerEpoch(0);
    publish(&mut broker, old, &mut out);
    assert!(broker.replica(P0).is_none(), "the image has the previous incarnation's registration");
    publish(&mut broker, image_with(1, 1, BOTH), &mut out);
    assert!(broker.replica(P0).is_some());
}

#[test]
fn a_failed_disk_stops_the_broker() {
    let mut broker = broker(image_with(1, 0, BOTH));
    assert_eq!(step(&mut broker, now(), Input::Lost { log: LogId(1) }), [Effect::Halt]);
}

#[test]
fn broker_halts_when_another_incarnation_registers_with_its_id() {
    for (epoch, stops) in [(0, false), (1, false), (2, true)] {
        let mut broker = broker(image());
        let mut next = image();
        next.brokers.get_mut(&NodeId(1)).unwrap().epoch = BrokerEpoch(epoch);
        let mut out = Effects::new();
        publish(&mut broker, next, &mut out);
        assert_eq!(out.as_slice().contains(&Effect::Halt), stops, "{epoch}");
    }
}

#[test]
fn shutdown_flushes_writes_the_clean_shutdown_file_and_halts() {
    let mut setup = (*setup(1)).clone();
    setup.broker.controlled_shutdown = false;
    let mut broker = broker(image_with(1, 0, &[NodeId(1)]));
    broker.node.setup = Arc::new(setup);
    step(&mut broker, now(), request(1, produce(Acks::All, "t")));
    let call = CallId(8);
    let effects = step(&mut broker, now(), Input::Call { call, op: Arc::new(Op::Close) });
    let end = LogPoint { epoch: LeaderEpoch(0), offset: Offset(1) };
    assert!(effects.contains(&Effect::Flush { log: LogId(1), upto: end }), "{effects:?}");
    let effects = step(&mut broker, now(), Input::Flushed { log: LogId(1), upto: end });
    let marker = Effect::Save { file: FileKey::CleanShutdown, value: Bytes::from_static(b"1") };
    assert_eq!(effects, [marker]);
    let effects = step(&mut broker, now(), Input::Saved { file: FileKey::CleanShutdown });
    assert_eq!(effects, [Effect::Return { call, outcome: Outcome::Done }, Effect::Halt]);
}

/// Starts a shutdown that does not wait for the controller.
fn leave(broker: &mut Broker) {
    Arc::make_mut(&mut broker.node.setup).broker.controlled_shutdown = false;
    step(broker, now(), Input::Call { call: CallId(8), op: Arc::new(Op::Close) });
}

#[test]
fn coordinators_stop_before_the_last_flush() {
    let mut image = image_with(1, 0, &[NodeId(1)]);
    let name = "__consumer_offsets";
    image.topics.get_mut(&TOPIC).expect("the topic exists").name = name.into();
    image.names.clear();
    image.names.insert(name.into(), TOPIC);
    let mut broker = broker(image);
    assert!(broker.group_coordinator(P0).is_some());
    leave(&mut broker);
    assert!(broker.group_coordinator(P0).is_none());
}

#[test]
fn verified_batch_is_not_appended_after_the_final_flush() {
    let mut broker = broker(image_with(1, 0, &[NodeId(1)]));
    leave(&mut broker);
    let verified = transaction::VerificationResult {
        client: (CLIENT, CorrelationId(1)),
        request: Arc::new(produce(Acks::Leader, "t")),
        results: [(P0, ErrorCode::None)].into(),
    };
    let mut out = Effects::new();
    broker.on_verified(now(), [verified], &mut out);
    assert!(out.is_empty(), "{out:?}");
}

#[test]
fn invalid_batches_are_rejected() {
    let mut broker = broker(image_with(1, 0, BOTH));
    for records in [
        Records::EMPTY,
        Records::Inline(vec![Bytes::from_static(b"garbage")]),
        Records::Inline(vec![batch(b"a"), batch(b"b")]),
        Records::Inline(vec![[&batch(b"a")[..], &batch(b"b")[..]].concat().into()]),
    ] {
        let Request::Produce(mut produce) = produce(Acks::All, "t") else { panic!("produce") };
        produce.partitions[0].records = records.clone();
        let effects = step(&mut broker, now(), request(1, Request::Produce(produce)));
        assert_eq!(effects.len(), 1, "nothing is appended: {effects:?}");
        assert!(!produced(&effects[0]).1.is_ok(), "{records:?}");
    }
}

#[test]
fn metadata_reports_a_live_broker_as_controller_and_unknown_topics() {
    let mut broker = broker(image_with(1, 0, BOTH));
    let topics = Some(["t", "other", "an other"].map(|name| TopicRef::Name(name.into())).to_vec());
    let body = MetadataRequest { topics, allow_auto_topic_creation: false };
    let effects = step(&mut broker, now(), request(1, Request::Metadata(body)));
    let Response::Metadata(response) = response(&effects[0]).1 else { panic!("metadata") };
    assert_eq!(response.controller, NodeId(1), "this broker forwards controller requests");
    let errors: Vec<_> = response.topics.iter().map(|topic| topic.error).collect();
    use ErrorCode::{InvalidTopicException, UnknownTopicOrPartition};
    assert_eq!(errors, [ErrorCode::None, UnknownTopicOrPartition, InvalidTopicException]);
    assert_eq!(response.topics[0].partitions[0].leader, NodeId(1));
}

#[test]
fn unrecovered_logs_prevent_the_clean_shutdown_file() {
    for (marker, is_left) in [(None, false), (Some(Bytes::from_static(b"1")), true)] {
        let name = LogName::Partition { topic: "t".into(), id: P0 };
        let log = SurvivedLog {
            log: LogId(1),
            name: Arc::new(name),
            headers: Bytes::new(),
            chunks: Vec::new(),
        };
        let files = marker.map(|marker| (FileKey::CleanShutdown, marker));
        let disk = Survived { files: files.into_iter().collect(), logs: vec![log] };
        let mut broker = Broker::start(&setup(1), [1; 32], now(), disk, &mut Effects::new());
        let op = Arc::new(Op::Close);
        let effects = step(&mut broker, now(), Input::Call { call: CallId(5), op });
        let is_marker =
            |effect: &Effect| matches!(effect, Effect::Save { file: FileKey::CleanShutdown, .. });
        assert_eq!(effects.iter().any(is_marker), is_left, "{effects:?}");
        assert_eq!(effects.contains(&Effect::Halt), !is_left, "{effects:?}");
    }
}
