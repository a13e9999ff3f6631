//! Tests of fetch sessions (KIP-227) on the leader.

use super::rig::*;
use super::*;
use crate::config::BrokerConfig;
use crate::message::fetch::{FetchRequest, FetchSession};

/// Returns a leader with room for this many sessions.
fn leader(fetch_session_slots: usize) -> Broker {
    let mut broker = broker(image_with(1, 0, BOTH));
    let config = BrokerConfig { fetch_session_slots, ..BrokerConfig::default() };
    broker.node.setup = Arc::new(BrokerSetup { broker: config, ..BrokerSetup::clone(&setup(1)) });
    broker
}

/// Returns a request in a session that does not wait. It names the partition if it has an offset.
fn in_session(
    replica: Option<(NodeId, BrokerEpoch)>,
    id: i32,
    epoch: i32,
    offset: Option<i64>,
) -> FetchRequest {
    let Request::Fetch(mut request) = fetch(replica, offset.unwrap_or(0), 0) else {
        panic!("fetch")
    };
    request.partitions.retain(|_| offset.is_some());
    let session = Some(FetchSession { id, epoch, forgotten: Vec::new() });
    FetchRequest { session, max_wait: Duration::ZERO, ..request }
}

/// Returns the error, the session and the high watermarks in the only fetch response.
fn summary(effects: &[Effect]) -> (ErrorCode, i32, Vec<i64>) {
    let mut all = effects.iter().filter_map(|effect| {
        let Effect::Respond { response, .. } = effect else { return None };
        let Response::Fetch(response) = &**response else { return None };
        let watermarks = response.partitions.iter().map(|it| it.high_watermark.0);
        Some((response.error, response.session_id, watermarks.collect()))
    });
    all.next().expect("a fetch response")
}

fn call(broker: &mut Broker, conn: ConnId, request: FetchRequest) -> (ErrorCode, i32, Vec<i64>) {
    summary(&step(broker, now(), on(conn, 0, Request::Fetch(request))))
}

/// Appends a record and lets the follower confirm it. Returns the effects of the confirmation.
fn commit_record(broker: &mut Broker) -> Vec<Effect> {
    step(broker, now(), request(7, produce(Acks::Leader, "t")));
    let end = broker.replica(P0).expect("hosted").log().end_offset().0;
    let confirmation = FetchRequest { session: None, ..in_session(FOLLOWER, 0, 0, Some(end)) };
    step(broker, now(), request(8, Request::Fetch(confirmation)))
}

const OK: ErrorCode = ErrorCode::None;

#[test]
fn an_incremental_response_has_only_the_partitions_with_news() {
    let broker = &mut leader(9);
    assert_eq!(call(broker, CLIENT, in_session(None, 0, 0, Some(0))), (OK, 1, vec![0]));
    assert_eq!(call(broker, CLIENT, in_session(None, 1, 1, None)), (OK, 1, vec![]));
    commit_record(broker);
    assert_eq!(call(broker, CLIENT, in_session(None, 1, 2, None)), (OK, 1, vec![1]));
    let again = call(broker, CLIENT, in_session(None, 1, 3, None));
    assert_eq!(again, (OK, 1, vec![1]), "the client has not moved past the record");
    assert_eq!(call(broker, CLIENT, in_session(None, 1, 4, Some(1))), (OK, 1, vec![]));

    let forgotten = vec![(TopicRef::Id(TOPIC), 0)];
    let session = Some(FetchSession { id: 1, epoch: 5, forgotten });
    call(broker, CLIENT, FetchRequest { session, ..in_session(None, 1, 5, None) });
    commit_record(broker);
    assert_eq!(call(broker, CLIENT, in_session(None, 1, 6, None)), (OK, 1, vec![]));
}

#[test]
fn a_record_in_an_idle_partition_completes_the_waiting_request() {
    let broker = &mut leader(9);
    call(broker, CLIENT, in_session(None, 0, 0, Some(0)));
    let waits = FetchRequest { max_wait: Duration::from_secs(9), ..in_session(None, 1, 1, None) };
    assert_eq!(step(broker, now(), on(CLIENT, 1, Request::Fetch(waits))), []);
    let mut effects = commit_record(broker);
    effects.retain(|effect| matches!(effect, Effect::Respond { to: CLIENT, .. }));
    assert_eq!(summary(&effects), (OK, 1, vec![1]));
}

#[test]
fn a_request_must_continue_a_session_of_the_same_connection() {
    let broker = &mut leader(9);
    let other = ConnId::inbound(5);
    let error =
        |broker: &mut _, conn, id, epoch| call(broker, conn, in_session(None, id, epoch, None)).0;
    call(broker, CLIENT, in_session(None, 0, 0, Some(0)));
    assert_eq!(error(broker, CLIENT, 1, 2), ErrorCode::InvalidFetchSessionEpoch);
    assert_eq!(error(broker, CLIENT, 2, 1), ErrorCode::FetchSessionIdNotFound);
    assert_eq!(error(broker, other, 1, 1), ErrorCode::FetchSessionIdNotFound);
    assert_eq!(error(broker, CLIENT, 1, 1), OK);
    let close = in_session(None, 1, FetchSession::CLOSE, Some(0));
    assert_eq!(call(broker, CLIENT, close), (OK, 0, vec![0]));
    assert_eq!(error(broker, CLIENT, 1, 2), ErrorCode::FetchSessionIdNotFound);
}

#[test]
fn a_full_cache_declines_consumers_and_evicts_them_for_followers() {
    let broker = &mut leader(1);
    let other = ConnId::inbound(5);
    let open =
        |broker: &mut _, conn, replica| call(broker, conn, in_session(replica, 0, 0, Some(0))).1;
    assert_eq!((open(broker, CLIENT, None), open(broker, other, None)), (1, 0));
    assert_eq!(open(broker, other, FOLLOWER), 2);
    assert_eq!(
        call(broker, CLIENT, in_session(None, 1, 1, None)).0,
        ErrorCode::FetchSessionIdNotFound
    );
    step(broker, now(), Input::Closed { conn: other });
    assert_eq!(open(broker, CLIENT, None), 3);
}

/// The leader checks for lagging followers between an append and the follower's next fetch.
#[test]
fn a_follower_does_not_lag_because_its_session_skipped_the_partition() {
    for (last_fetch, is_removed) in [(59, false), (20, true)] {
        let broker = &mut leader(9);
        let at = |seconds| later(Duration::from_secs(seconds));
        call(broker, CLIENT, in_session(FOLLOWER, 0, 0, Some(0)));
        step(
            broker,
            at(last_fetch),
            on(CLIENT, 1, Request::Fetch(in_session(FOLLOWER, 1, 1, None))),
        );
        step(broker, at(60), request(7, produce(Acks::Leader, "t")));
        step(broker, at(60), Input::Wake);
        assert_eq!(broker.controller.isr_changes.next_send().is_some(), is_removed, "{last_fetch}");
    }
}
