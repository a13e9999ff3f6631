//! Tests of the consumer's requests and delivered records on a scripted cluster.

mod failures;
mod group;
mod other_clients;
mod randomized;
mod table;

use alloc::vec;
use alloc::vec::Vec;

use bytes::Bytes;

use super::*;
use crate::client::testing::{
    PendingRequest as Sent, Script, endpoint, listed, metadata, ms, secs, topic_ref, with_topic,
};
use crate::config::{IsolationLevel, OffsetReset};
use crate::defect::Defect;
use crate::ids::{LeaderEpoch, ProducerEpoch, ProducerId, TopicRef};
use crate::message::fetch::{AbortedTransaction, FetchResponse, FetchedPartition};
use crate::message::offsets::{EpochEnd, OffsetForLeaderEpochResponse};
use crate::message::{Records, Request, Response};
use crate::op::ConsumedRecord;
use crate::record::{Builder, marker, stamp};
use crate::time::{Duration, Timestamp};

fn start(
    config: ConsumerConfig,
    group: Option<GroupSetup>,
    defects: Defects,
    leaders: &[(i32, i32)],
) -> Script<Consumer> {
    let setup = Arc::new(ConsumerSetup {
        client_id: "k1".into(),
        bootstrap: [endpoint(1)].into(),
        config,
        group,
        defects,
        space: crate::client::SPACE,
    });
    Script::new(|now, out| Consumer::start(&setup, [1; 32], now, out), leaders)
}

fn consumer(config: ConsumerConfig, leaders: &[(i32, i32)]) -> Script<Consumer> {
    consumer_with(config, Defects::NONE, leaders)
}

fn consumer_with(
    config: ConsumerConfig,
    defects: Defects,
    leaders: &[(i32, i32)],
) -> Script<Consumer> {
    let mut script = start(config, None, defects, leaders);
    let partitions = (0..).take(leaders.len()).map(|partition| ("orders".into(), partition));
    script.call(0, Op::Assign(partitions.collect()));
    assert_eq!(script.take_returned(), [(0, Outcome::Done)]);
    script.pass(ms(150));
    script
}

fn earliest_first() -> ConsumerConfig {
    ConsumerConfig { auto_offset_reset: OffsetReset::Earliest, ..ConsumerConfig::default() }
}

/// Returns a consumer at this offset and epoch of partition 0, and its in-flight fetch.
fn positioned(config: ConsumerConfig, offset: i64, epoch: i32) -> (Script<Consumer>, Sent) {
    positioned_with(config, Defects::NONE, offset, epoch)
}

fn positioned_with(
    config: ConsumerConfig,
    defects: Defects,
    offset: i64,
    epoch: i32,
) -> (Script<Consumer>, Sent) {
    let mut script = consumer_with(config, defects, &[(1, epoch)]);
    script.respond_next(listed("orders", offset, epoch));
    let fetch = script.take_request();
    assert_eq!(fetched_from(&fetch), [(0, offset, epoch)]);
    (script, fetch)
}

fn poll(call: u64, script: &mut Script<Consumer>, max_records: usize) {
    script.call(call, Op::Poll { max_records, timeout: secs(2) });
}

/// Returns the partition, offset and leader epoch of each partition in a Fetch request.
fn fetched_from(sent: &Sent) -> Vec<(i32, i64, i32)> {
    let Request::Fetch(request) = &*sent.request else { panic!("{:?}", sent.request) };
    let partitions = request.partitions.iter();
    partitions.map(|p| (p.partition, p.fetch_offset.0, p.current_leader_epoch.0)).collect()
}

fn batch(base: i64, epoch: i32, values: &[&str]) -> Bytes {
    let mut builder = Builder::new();
    for (value, time) in values.iter().zip(base..) {
        builder.append(Timestamp(time), None, Some(value.as_bytes()));
    }
    stamp(&builder.build(), Offset(base), LeaderEpoch(epoch))
}

fn fetched(error: ErrorCode, batches: Vec<Bytes>) -> Response {
    Response::Fetch(FetchResponse::of(vec![FetchedPartition {
        topic: topic_ref(),
        partition: 0,
        error,
        high_watermark: Offset(0),
        last_stable_offset: Offset(0),
        log_start_offset: Offset(0),
        diverging: None,
        current_leader: None,
        aborted: Vec::new(),
        records: Records::Inline(batches),
        preferred_read_replica: None,
    }]))
}

/// Returns the offsets and values from the last poll.
fn polled(script: &mut Script<Consumer>) -> Vec<(i64, alloc::string::String)> {
    script.machine.check();
    let returned = script.take_returned();
    let [(_, Outcome::Polled(records))] = &returned[..] else { panic!("{returned:?}") };
    let text = |record: &ConsumedRecord| {
        let value = record.value.clone().unwrap_or_default();
        (record.offset.0, alloc::string::String::from_utf8_lossy(&value).into())
    };
    records.iter().map(text).collect()
}

fn is(expected: &[(i64, &str)]) -> Vec<(i64, alloc::string::String)> {
    expected.iter().map(|(offset, value)| (*offset, (*value).into())).collect()
}

#[test]
fn batch_is_delivered_across_polls_without_duplicates() {
    let (mut script, fetch) = positioned(earliest_first(), 11, 3);
    poll(1, &mut script, 2);
    script.respond(&fetch, fetched(ErrorCode::None, vec![batch(10, 3, &["a", "b", "c", "d"])]));
    assert_eq!(polled(&mut script), is(&[(11, "b"), (12, "c")]));
    assert!(script.pending.is_empty(), "no fetch is sent while records are buffered");
    poll(2, &mut script, 0);
    script.pass(secs(2));
    assert_eq!(polled(&mut script), [], "the poll requests zero records");
    poll(3, &mut script, 2);
    assert_eq!(polled(&mut script), is(&[(13, "d")]));
    assert_eq!(fetched_from(&script.take_request()), [(0, 14, 3)]);
}

#[test]
fn empty_poll_times_out_while_the_fetch_continues() {
    let (mut script, _fetch) = positioned(earliest_first(), 0, 3);
    poll(1, &mut script, 2);
    script.pass(secs(2));
    assert_eq!(polled(&mut script), []);
    assert!(script.pending.is_empty(), "one fetch at a time");
}

#[test]
fn old_response_is_ignored_after_a_seek() {
    let (mut script, fetch) = positioned(earliest_first(), 0, 3);
    script
        .call(1, Op::Seek { topic: "orders".into(), partition: 0, to: SeekTo::Offset(Offset(5)) });
    poll(2, &mut script, 9);
    script.take_returned();
    script.respond(&fetch, fetched(ErrorCode::None, vec![batch(0, 3, &["a"])]));
    assert_eq!(script.returned, []);
    let fetch = script.take_request();
    assert_eq!(fetched_from(&fetch), [(0, 5, 3)]);
}

#[test]
fn position_is_validated_with_a_new_leader() {
    let (mut script, fetch) = positioned(earliest_first(), 10, 3);
    script.metadata = metadata(&[(2, 4)]);
    script.respond(&fetch, fetched(ErrorCode::NotLeaderOrFollower, vec![]));
    script.pass(secs(1));
    let sent = script.take_request();
    let Request::OffsetForLeaderEpoch(request) = &*sent.request else { panic!("{sent:?}") };
    let [partition] = &request.partitions[..] else { panic!("expected one partition") };
    let epochs = (partition.current_leader_epoch.0, partition.leader_epoch.0);
    assert_eq!((sent.node, epochs), (2, (4, 3)));
    let mut truncated = script.clone();
    script.respond(&sent, epoch_end(3, 12));
    assert_eq!(fetched_from(&script.take_request()), [(0, 10, 4)]);
    truncated.respond(&sent, epoch_end(3, 8));
    assert_eq!(
        fetched_from(&truncated.take_request()),
        [(0, 8, 4)],
        "it fetches at the divergence"
    );
}

/// Returns a consumer at offset 10 in epoch 3. The leader of epoch 4 has reported that epoch 3 ends
/// at offset 8.
fn after_reported_truncation() -> Script<Consumer> {
    let (mut script, fetch) = positioned(earliest_first(), 10, 3);
    script.metadata = metadata(&[(2, 4)]);
    script.respond(&fetch, fetched(ErrorCode::NotLeaderOrFollower, vec![]));
    script.pass(secs(1));
    script.respond_next(epoch_end(3, 8));
    script
}

fn epoch_end(epoch: i32, end: i64) -> Response {
    let leader_epoch = LeaderEpoch(epoch);
    let end_offset = Offset(end);
    let topic = TopicRef::Name("orders".into());
    let error = ErrorCode::None;
    let partitions = vec![EpochEnd { topic, partition: 0, error, leader_epoch, end_offset }];
    Response::OffsetForLeaderEpoch(OffsetForLeaderEpochResponse { partitions })
}

fn committed_to(end: i64, batches: Vec<Bytes>) -> Response {
    let Response::Fetch(mut response) = fetched(ErrorCode::None, batches) else {
        panic!("expected a Fetch response")
    };
    response.partitions[0].high_watermark = Offset(end);
    Response::Fetch(response)
}

#[test]
fn truncation_applies_once_the_leader_commits_at_the_divergence() {
    let mut script = after_reported_truncation();
    script.respond_next(committed_to(9, vec![batch(8, 4, &["new"])]));
    poll(5, &mut script, 9);
    assert_eq!(polled(&mut script), [(8, "new".into())]);
}

#[test]
fn stale_leader_does_not_rewind_the_consumer() {
    let mut script = after_reported_truncation();
    script.respond_next(committed_to(8, vec![]));
    assert_eq!(script.machine.polled_positions()[0].offset, Offset(10));
    let fetch = script.take_request();
    script.metadata = metadata(&[(1, 5)]);
    script.respond(&fetch, fetched(ErrorCode::FencedLeaderEpoch, vec![]));
    script.pass(secs(1));
    script.respond_next(epoch_end(3, 10));
    assert_eq!(fetched_from(&script.take_request()), [(0, 10, 5)]);
}

#[test]
fn missing_epoch_means_truncation_only_if_a_record_of_it_was_read() {
    for (has_read, end) in [(false, 10), (false, 12), (true, 10), (true, 12)] {
        let config = ConsumerConfig { auto_offset_reset: OffsetReset::None, ..earliest_first() };
        let mut script = consumer_with(config, Defects::NONE, &[(1, 3)]);
        script.call(1, Op::Seek { topic: "orders".into(), partition: 0, to: SeekTo::Latest });
        script.respond_next(listed("orders", if has_read { 9 } else { 10 }, 3));
        if has_read {
            script.respond_next(committed_to(10, vec![batch(9, 3, &["lost"])]));
            poll(4, &mut script, 9);
        }
        let fetch = script.take_request();
        script.metadata = metadata(&[(2, 4)]);
        script.respond(&fetch, fetched(ErrorCode::NotLeaderOrFollower, vec![]));
        script.pass(secs(1));
        script.respond_next(epoch_end(1, end));
        script.respond_next(committed_to(13, vec![]));
        let failure = script.machine.slots[0].failure();
        assert_eq!(failure, has_read.then_some(ErrorCode::OffsetOutOfRange), "{end}");
    }
}

#[test]
fn an_offset_out_of_range_resets_by_the_policy() {
    let (mut script, fetch) = positioned(earliest_first(), 10, 3);
    script.respond(&fetch, fetched(ErrorCode::OffsetOutOfRange, vec![]));
    let sent = script.take_request();
    let Request::ListOffsets(request) = &*sent.request else { panic!("{sent:?}") };
    assert_eq!(request.partitions[0].spec, OffsetSpec::Earliest);
}

#[test]
fn without_a_policy_the_poll_fails() {
    let none = ConsumerConfig { auto_offset_reset: OffsetReset::None, ..ConsumerConfig::default() };
    let mut script = consumer(none, &[(1, 3)]);
    poll(1, &mut script, 1);
    assert_eq!(script.returned, [(1, Outcome::Failed(ErrorCode::OffsetOutOfRange))]);
}

#[test]
fn a_batch_that_cannot_be_read_fails_every_poll_until_a_seek() {
    let (mut script, fetch) = positioned(earliest_first(), 0, 3);
    poll(1, &mut script, 9);
    let mut bad = batch(1, 3, &["b"]).to_vec();
    *bad.last_mut().expect("the batch is not empty") ^= 1;
    let batches = vec![batch(0, 3, &["a"]), bad.into()];
    script.respond(&fetch, fetched(ErrorCode::None, batches));
    assert_eq!(polled(&mut script), is(&[(0, "a")]));
    for call in 2..4 {
        script.pass(secs(1));
        poll(call, &mut script, 9);
        let failed = Outcome::Failed(ErrorCode::CorruptMessage);
        assert_eq!(script.take_returned(), [(call, failed)]);
        assert!(script.pending.is_empty(), "nothing after the corrupt batch is fetched");
    }
    let (topic, partition, offset) =
        script.machine.unreadable().expect("the corrupt batch is reported");
    assert_eq!((partition, offset), (0, Offset(1)));
    script.call(4, Op::Seek { topic, partition, to: SeekTo::Offset(offset) });
    assert_eq!(fetched_from(&script.take_request()), [(0, 1, 3)]);
}

#[test]
fn a_seek_to_a_time_skips_older_records_of_the_same_batch() {
    let (mut script, _fetch) = positioned(earliest_first(), 0, 3);
    let to = SeekTo::Time(Timestamp(12));
    script.call(1, Op::Seek { topic: "orders".into(), partition: 0, to });
    script.take_returned();
    let sent = script.take_request();
    script.respond(&sent, listed("orders", 10, 3));
    script.pass(ms(1));
    // The old fetch is still in flight, so close its connection.
    script.hang_up(sent.conn);
    script.pass(secs(1));
    let fetch = script.take_request();
    poll(2, &mut script, 9);
    script.respond(&fetch, fetched(ErrorCode::None, vec![batch(10, 3, &["a", "b", "c", "d"])]));
    assert_eq!(polled(&mut script), is(&[(12, "c"), (13, "d")]));
}

/// Returns what a `read_committed` consumer receives from an aborted transaction and the same
/// producer's next one.
fn read_after_an_abort(defects: Defects) -> Vec<(i64, alloc::string::String)> {
    let committed =
        ConsumerConfig { isolation_level: IsolationLevel::ReadCommitted, ..earliest_first() };
    let (mut script, fetch) = positioned_with(committed, defects, 0, 3);
    let transactional = |base: i64, value: &str| {
        let mut builder =
            Builder::new().producer(ProducerId(7), ProducerEpoch(0), 0).transactional();
        builder.append(Timestamp(base), None, Some(value.as_bytes()));
        stamp(&builder.build(), Offset(base), LeaderEpoch(3))
    };
    let abort = marker(ProducerId(7), ProducerEpoch(0), false, 0, Timestamp(1));
    let batches = vec![
        batch(0, 3, &["plain"]),
        transactional(1, "aborted"),
        stamp(&abort, Offset(2), LeaderEpoch(3)),
        transactional(3, "committed"),
    ];
    poll(1, &mut script, 9);
    let Response::Fetch(mut response) = fetched(ErrorCode::None, batches) else {
        panic!("expected a Fetch response")
    };
    let first = AbortedTransaction { producer_id: ProducerId(7), first_offset: Offset(1) };
    response.partitions[0].aborted = vec![first];
    script.respond(&fetch, Response::Fetch(response));
    polled(&mut script)
}

#[test]
fn aborted_records_and_markers_are_skipped() {
    assert_eq!(read_after_an_abort(Defects::NONE), is(&[(0, "plain"), (3, "committed")]));
}

#[test]
fn client_abort_filter_loose_hides_committed_records() {
    let broken = Defects::NONE.with(Defect::ClientAbortFilterLoose);
    if broken.has(Defect::ClientAbortFilterLoose) {
        assert_eq!(read_after_an_abort(broken), is(&[(0, "plain")]));
    }
}

#[test]
fn former_leader_receives_no_requests() {
    let positions =
        [SeekTo::Earliest, SeekTo::Latest, SeekTo::Time(Timestamp(5)), SeekTo::Offset(Offset(3))];
    for to in positions {
        let (mut script, _) = positioned(earliest_first(), 0, 3);
        script.pending.clear();
        let topic: TopicName = "orders".into();
        script.machine.note_epoch(&topic, 0, LeaderEpoch(4).into());
        script.call(1, Op::Seek { topic, partition: 0, to });
        script.pass(secs(1));
        assert!(script.pending.is_empty(), "{to:?}: {:?}", script.pending);
        script.metadata = metadata(&[(2, 4)]);
        script.pass(secs(2));
        assert_eq!(script.take_request().node, 2, "{to:?}");
    }
}

#[test]
fn a_paused_partition_is_neither_fetched_nor_delivered() {
    let (mut script, fetch) = positioned(earliest_first(), 0, 3);
    script.call(1, Op::Pause { topic: "orders".into(), partition: 0 });
    script.take_returned();
    script.respond(&fetch, fetched(ErrorCode::None, vec![batch(0, 3, &["a"])]));
    poll(2, &mut script, 9);
    script.pass(secs(3));
    assert_eq!(polled(&mut script), []);
    script.call(3, Op::Resume { topic: "orders".into(), partition: 0 });
    script.take_returned();
    poll(4, &mut script, 9);
    assert_eq!(polled(&mut script), is(&[(0, "a")]));
}

#[test]
fn position_is_kept_if_the_recreated_topic_has_its_epoch() {
    let (mut script, fetch) = positioned(earliest_first(), 10, 3);
    script.metadata = with_topic(metadata(&[(1, 0)]), 9);
    script.respond(&fetch, fetched(ErrorCode::UnknownTopicId, vec![]));
    script.pass(secs(1));
    let sent = script.take_request();
    let mut longer = script.clone();
    script.respond(&sent, epoch_end(-1, -1));
    let reset = script.take_request();
    assert!(matches!(&*reset.request, Request::ListOffsets(_)), "{reset:?}");
    longer.respond(&sent, epoch_end(3, 20));
    assert_eq!(fetched_from(&longer.take_request()), [(0, 10, 0)], "ten records are skipped");
}

#[test]
fn each_leader_has_a_separate_fetch() {
    let mut script = consumer(earliest_first(), &[(1, 3), (2, 3)]);
    let sent = [script.take_request(), script.take_request()];
    assert_eq!(sent.map(|sent| sent.node), [1, 2]);
}
