use super::*;
use crate::config::ControllerConfig;
use crate::controller::fixture::{self, nodes};
use crate::time::Duration;

const NOW: Instant = Instant::from_nanos(1_000_000_000_000);

#[test]
fn the_next_state_follows_from_the_heartbeat() {
    use BrokerState::{ControlledShutdown, Fenced, ShutdownNow, Unfenced};
    let normal = TransitionInput {
        fence: false,
        shutdown: false,
        caught_up: true,
        leads: false,
        known: true,
    };
    let leave = TransitionInput { shutdown: true, ..normal };
    let table = [
        (Fenced, normal, Unfenced),
        (Fenced, TransitionInput { caught_up: false, ..normal }, Fenced),
        (Fenced, TransitionInput { fence: true, ..normal }, Fenced),
        (Fenced, leave, ShutdownNow),
        (Unfenced, normal, Unfenced),
        (Unfenced, TransitionInput { caught_up: false, ..normal }, Unfenced),
        (Unfenced, TransitionInput { fence: true, ..normal }, Fenced),
        (Unfenced, TransitionInput { fence: true, ..leave }, ShutdownNow),
        (Unfenced, TransitionInput { leads: true, ..leave }, ControlledShutdown),
        (Unfenced, leave, ShutdownNow),
        (ControlledShutdown, leave, ShutdownNow),
        (ControlledShutdown, TransitionInput { leads: true, ..leave }, ControlledShutdown),
        (ControlledShutdown, TransitionInput { known: false, ..leave }, ControlledShutdown),
        (ControlledShutdown, normal, ShutdownNow),
    ];
    for (state, input, expected) in table {
        assert_eq!(next_state(state, input), expected, "{state:?} {input:?}");
    }
}

/// Returns brokers 1 to 3 with one partition, led by broker 1.
fn cluster() -> (Image, Sessions, crate::ids::PartitionId) {
    let mut image = fixture::image(&[1, 2, 3]);
    let id = fixture::topic(&mut image, "t", &[&[1, 2, 3]]);
    let sessions = Sessions::begin(
        &image,
        BrokerEpoch::NONE,
        NOW + ControllerConfig::default().broker_session_timeout,
    );
    (image, sessions, id)
}

fn send_heartbeat(
    image: &mut Image,
    sessions: &mut Sessions,
    node: i32,
    metadata_offset: i64,
    want_shutdown: bool,
) -> (BrokerHeartbeatResponse, usize) {
    let config = ControllerConfig::default();
    let mut draft = Draft::over(image, Offset(100));
    let request = BrokerHeartbeatRequest {
        node: NodeId(node),
        epoch: BrokerEpoch(node.into()),
        metadata_offset: Offset(metadata_offset),
        want_fence: false,
        want_shutdown,
        logs: Default::default(),
    };
    let response = heartbeat(&mut draft, fixture::rules(&config), sessions, NOW, &request);
    (response, draft.finish().len())
}

#[test]
fn a_fenced_broker_serves_once_it_has_applied_its_registration() {
    let (mut image, mut sessions, _) = cluster();
    fixture::fence(&mut image, 3);
    let (early, records) = send_heartbeat(&mut image, &mut sessions, 3, 2, false);
    assert_eq!((early.fenced, early.caught_up, records), (true, false, 0));
    let (now, records) = send_heartbeat(&mut image, &mut sessions, 3, 3, false);
    assert_eq!((now.fenced, now.caught_up, records), (false, true, 1));
    assert!(image.is_active(NodeId(3)));
}

#[test]
fn an_old_incarnation_gets_stale_broker_epoch() {
    let (mut image, mut sessions, _) = cluster();
    fixture::fence(&mut image, 3);
    let mut draft = Draft::over(&mut image, Offset(100));
    let config = ControllerConfig::default();
    let mut send = |node, epoch| {
        let request = BrokerHeartbeatRequest {
            node: NodeId(node),
            epoch: BrokerEpoch(epoch),
            metadata_offset: Offset(99),
            want_fence: false,
            want_shutdown: false,
            logs: Default::default(),
        };
        heartbeat(&mut draft, fixture::rules(&config), &mut sessions, NOW, &request).error
    };
    assert_eq!(send(3, 2), ErrorCode::StaleBrokerEpoch);
    assert_eq!(send(9, 2), ErrorCode::StaleBrokerEpoch);
}

#[test]
fn a_controlled_shutdown_waits_until_all_brokers_have_the_new_leaders() {
    let (mut image, mut sessions, id) = cluster();
    let (response, records) = send_heartbeat(&mut image, &mut sessions, 1, 99, true);
    assert_eq!((response.should_shutdown, response.fenced, records), (false, false, 2));
    let partition = image.partition(id).expect("known");
    assert_eq!((partition.leader, &*partition.isr), (NodeId(2), &nodes(&[2, 3])[..]));
    // The change was record 101: brokers 2 and 3 have to apply it.
    send_heartbeat(&mut image, &mut sessions, 2, 101, false);
    send_heartbeat(&mut image, &mut sessions, 3, 100, false);
    assert!(!send_heartbeat(&mut image, &mut sessions, 1, 101, true).0.should_shutdown);
    send_heartbeat(&mut image, &mut sessions, 3, 101, false);
    let (response, records) = send_heartbeat(&mut image, &mut sessions, 1, 101, true);
    assert_eq!((response.should_shutdown, response.fenced, records), (true, true, 1));
    assert!(image.brokers[&NodeId(1)].fenced);
}

#[test]
fn a_stopped_broker_stays_fenced_and_in_controlled_shutdown() {
    for node in [1, 3] {
        let (mut image, mut sessions, _) = cluster();
        for _ in 0..2 {
            for node in 1..=3 {
                send_heartbeat(&mut image, &mut sessions, node, 200, false);
            }
            send_heartbeat(&mut image, &mut sessions, node, 200, true);
        }
        let broker = &image.brokers[&NodeId(node)];
        assert_eq!((broker.fenced, broker.in_controlled_shutdown), (true, true), "{node}");
    }
}

#[test]
fn an_expired_session_fences_the_broker() {
    let (mut image, mut sessions, id) = cluster();
    let config = ControllerConfig::default();
    let timeout = config.broker_session_timeout;
    assert_eq!(sessions.deadline(), Some(NOW + timeout));
    let later = NOW + timeout;
    for node in [2, 3] {
        let epoch = BrokerEpoch(node.into());
        sessions.touch(NodeId(node), epoch, Offset(99), later + Duration::from_secs(1));
    }
    let silent = sessions.expire(later);
    assert_eq!(silent, nodes(&[1]));
    let mut draft = Draft::over(&mut image, Offset(100));
    fence(&mut draft, fixture::rules(&config), &silent);
    assert_eq!(draft.finish().len(), 2);
    let partition = image.partition(id).expect("known");
    assert_eq!((partition.leader, &*partition.isr), (NodeId(2), &nodes(&[2, 3])[..]));
}
