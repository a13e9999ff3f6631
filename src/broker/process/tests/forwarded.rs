//! Tests of a broker's requests to the controller.

use super::rig::*;
use super::*;

/// Returns a broker that is opening its general-purpose connection to controller 100, and that
/// connection.
fn broker_with_controller(image: Image) -> (Broker, ConnId) {
    let mut out = Effects::new();
    let mut broker = broker(image);
    let Broker { controller, node, partitions, .. } = &mut broker;
    controller.follow(now(), Some(NodeId(100)), node, partitions, &mut out);
    let create = Request::UnregisterBroker(UnregisterBrokerRequest { node: NodeId(9) });
    let effects = step(&mut broker, now(), request(90, create));
    // The heartbeat connection is opened first.
    let conn = effects
        .iter()
        .filter_map(controller_connection)
        .next_back()
        .expect("the broker connects to the controller");
    (broker, conn)
}

fn controller_connection(effect: &Effect) -> Option<ConnId> {
    let Effect::Connect { conn, to } = effect else { return None };
    (*to == endpoint("c100")).then_some(*conn)
}

fn sent(effects: &[Effect]) -> Vec<(CorrelationId, &Request)> {
    let sent = effects.iter().filter_map(|effect| {
        let Effect::Send { correlation, request, .. } = effect else { return None };
        Some((*correlation, &**request))
    });
    sent.collect()
}

fn response_input(conn: ConnId, number: CorrelationId, response: Response) -> Input {
    Input::Response { conn, correlation: number, response: Arc::new(response) }
}

#[test]
fn forwarded_request_is_retried_until_the_active_controller_responds() {
    let (mut broker, conn) = broker_with_controller(image());
    let effects = step(&mut broker, now(), Input::Opened { conn });
    let [(number, Request::UnregisterBroker(_))] = sent(&effects)[..] else {
        panic!("{effects:?}")
    };
    let refused = |error| Response::UnregisterBroker(UnregisterBrokerResponse { error });
    let effects =
        step(&mut broker, now(), response_input(conn, number, refused(ErrorCode::NotController)));
    assert_eq!(effects, [], "NOT_CONTROLLER is not passed to the client");
    let again = later(Duration::from_millis(50));
    let effects = step(&mut broker, again, Input::Wake);
    let [(number, Request::UnregisterBroker(_))] = sent(&effects)[..] else {
        panic!("{effects:?}")
    };
    let given = refused(ErrorCode::BrokerIdNotRegistered);
    let effects = step(&mut broker, again, response_input(conn, number, given.clone()));
    assert_eq!(response(&effects[0]), (CorrelationId(90), &given));
}

#[test]
fn forwarded_request_times_out_without_a_controller() {
    let (mut broker, _) = broker_with_controller(image());
    let late = later(broker.setup().broker.request_timeout);
    let effects = step(&mut broker, late, Input::Wake);
    let responses: Vec<_> = effects.iter().filter(|it| is_response(it)).collect();
    let error = ErrorCode::RequestTimedOut;
    let timed_out = Response::UnregisterBroker(UnregisterBrokerResponse { error });
    assert_eq!(response(responses[0]), (CorrelationId(90), &timed_out));
}

#[test]
fn lagging_follower_is_removed_from_the_isr_through_alter_partition() {
    let (mut broker, conn) = broker_with_controller(image_with(1, 0, BOTH));
    step(&mut broker, now(), Input::Opened { conn });
    Arc::make_mut(&mut broker.node.setup).broker.replica_lag_time_max = Duration::from_secs(10);
    step(&mut broker, now(), request(1, produce(Acks::All, "t")));
    let mut time = Instant::ZERO;
    let (conn, number, proposal) = loop {
        time = broker.deadline().expect("the leader has a timer for follower lag").max(time);
        assert!(time < Instant::ZERO + Duration::from_secs(60));
        let now = Now { mono: time, wall: Timestamp(0) };
        let effects = step(&mut broker, now, Input::Wake);
        // AlterPartition has its own connection.
        let conn = effects.iter().filter_map(controller_connection).next_back();
        let Some(conn) = conn else { continue };
        let effects = step(&mut broker, now, Input::Opened { conn });
        let proposed = sent(&effects).into_iter().find_map(|(number, request)| {
            let Request::AlterPartition(alter) = request else { return None };
            Some((conn, number, alter.partitions[0].clone()))
        });
        if let Some(proposed) = proposed {
            break proposed;
        }
    };
    assert_eq!(proposal.new_isr, [(NodeId(1), BrokerEpoch(1))]);
    let altered = AlteredPartition {
        partition: P0,
        error: ErrorCode::None,
        leader: NodeId(1),
        leader_epoch: LeaderEpoch(0),
        partition_epoch: PartitionEpoch(1),
        isr: vec![NodeId(1)],
        recovery: LeaderRecovery::Recovered,
    };
    let accepted = AlterPartitionResponse { error: ErrorCode::None, partitions: vec![altered] };
    let now = Now { mono: time, wall: Timestamp(0) };
    step(&mut broker, now, response_input(conn, number, Response::AlterPartition(accepted)));
    assert_eq!(broker.replica(P0).expect("hosted").high_watermark(), Offset(1));
}

#[test]
fn a_producer_gets_its_id_from_a_block() {
    let (mut broker, conn) = broker_with_controller(image());
    step(&mut broker, now(), Input::Opened { conn });
    let init = Request::InitProducerId(InitProducerIdRequest {
        transactional_id: None,
        transaction_timeout: Duration::from_secs(60),
        producer_id: ProducerId::NONE,
        producer_epoch: ProducerEpoch::NONE,
    });
    let effects = step(&mut broker, now(), request(1, init.clone()));
    let [(number, Request::AllocateProducerIds(_))] = sent(&effects)[..] else {
        panic!("{effects:?}")
    };
    let block = AllocateProducerIdsResponse {
        error: ErrorCode::None,
        first: ProducerId(7000),
        count: 1000,
    };
    let block = response_input(conn, number, Response::AllocateProducerIds(block));
    let effects = step(&mut broker, now(), block);
    let got = |id| {
        let error = ErrorCode::None;
        let producer_epoch = ProducerEpoch(0);
        let producer_id = ProducerId(id);
        Response::InitProducerId(InitProducerIdResponse { error, producer_id, producer_epoch })
    };
    assert_eq!(response(&effects[0]), (CorrelationId(1), &got(7000)));
    let effects = step(&mut broker, now(), request(2, init));
    assert_eq!(response(&effects[0]), (CorrelationId(2), &got(7001)));
}
