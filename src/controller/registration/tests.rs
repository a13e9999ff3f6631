use super::*;
use crate::config::ControllerConfig;
use crate::controller::election::elect_leaderless;
use crate::controller::fixture::{self, nodes};
use crate::defect::Defects;
use crate::ids::{Endpoint, NodeId, Offset, Uuid};
use crate::metadata::Image;
use crate::time::Duration;

const NOW: Instant = Instant::from_nanos(1_000_000_000_000);

/// Returns the registration request of broker 1's current incarnation in the fixture.
fn request() -> BrokerRegistrationRequest {
    BrokerRegistrationRequest {
        node: NodeId(1),
        cluster_id: "test".into(),
        incarnation: Uuid([1, 0, 0, 1]),
        directory: Uuid([1, 0, 0, 2]),
        endpoint: Endpoint { host: "b".into(), port: 9092 },
        listeners: Default::default(),
        rack: None,
        previous_epoch: BrokerEpoch::NONE,
    }
}

fn restarted() -> BrokerRegistrationRequest {
    BrokerRegistrationRequest { incarnation: Uuid([1, 0, 0, 77]), ..request() }
}

fn call(
    image: &mut Image,
    sessions: &mut Sessions,
    defects: Defects,
    now: Instant,
    request: &BrokerRegistrationRequest,
) -> (ErrorCode, i64) {
    let config = ControllerConfig::default();
    let mut draft = Draft::over(image, Offset(100));
    let rules = Rules { config: &config, defects };
    let response = register(&mut draft, rules, sessions, now, request);
    (response.error, response.epoch.0)
}

fn live(image: &Image) -> Sessions {
    Sessions::begin(
        image,
        BrokerEpoch::NONE,
        NOW + ControllerConfig::default().broker_session_timeout,
    )
}

#[test]
fn a_new_broker_is_registered_fenced_under_the_offset_of_its_record() {
    let mut image = Image::default();
    let mut sessions = Sessions::default();
    let result = call(&mut image, &mut sessions, Defects::NONE, NOW, &request());
    assert_eq!(result, (ErrorCode::None, 100));
    assert!(image.brokers[&NodeId(1)].fenced);
    assert!(sessions.is_valid(NodeId(1), BrokerEpoch(100), NOW));
}

#[test]
fn a_repeated_registration_keeps_its_epoch() {
    let mut image = fixture::image(&[1]);
    let mut sessions = live(&image);
    let result = call(&mut image, &mut sessions, Defects::NONE, NOW, &request());
    assert_eq!(result, (ErrorCode::None, 1));
    assert!(!image.brokers[&NodeId(1)].fenced);
}

#[test]
fn a_second_incarnation_always_waits_for_the_old_session_to_expire() {
    let mut image = fixture::image(&[1]);
    let mut sessions = live(&image);
    let duplicate = (ErrorCode::DuplicateBrokerRegistration, -1);
    assert_eq!(call(&mut image, &mut sessions, Defects::NONE, NOW, &restarted()), duplicate);
    let later = NOW + Duration::from_secs(9);
    let result = call(&mut image.clone(), &mut sessions, Defects::NONE, later, &restarted());
    assert_eq!(result, (ErrorCode::None, 100));
    let mut sessions = live(&image);
    fixture::set_broker(&mut image, 1, false, true);
    assert_eq!(call(&mut image, &mut sessions, Defects::NONE, NOW, &restarted()), duplicate);
    fixture::set_broker(&mut image, 1, true, true);
    assert_eq!(call(&mut image, &mut sessions, Defects::NONE, NOW, &restarted()), duplicate);
}

#[test]
#[cfg(feature = "defects")]
fn broker_double_registration_lets_a_second_incarnation_in_beside_the_first() {
    let mut image = fixture::image(&[1]);
    let mut sessions = live(&image);
    let defects = Defects::NONE.with(Defect::BrokerDoubleRegistration);
    assert_eq!(call(&mut image, &mut sessions, defects, NOW, &restarted()), (ErrorCode::None, 100));
    let mut draft = Draft::over(&mut image, Offset(200));
    let config = ControllerConfig::default();
    let rules = Rules { config: &config, defects };
    assert_eq!(
        register(&mut draft, rules, &mut sessions, NOW, &restarted()).epoch,
        BrokerEpoch(200)
    );
}

/// Registers broker 1 again while it is in the ELR and broker 2 is alone in the ISR. Returns
/// whether broker 1 is then in the ISR, and in the ELR.
fn after_restart(request: &BrokerRegistrationRequest, defects: Defects) -> (bool, bool) {
    let mut image = fixture::image(&[1, 2, 3]);
    let id = fixture::topic(&mut image, "t", &[&[1, 2, 3]]);
    fixture::set(&mut image, "t", "min.insync.replicas", "2");
    fixture::fence(&mut image, 1);
    fixture::edit(&mut image, id, |p| {
        p.isr = nodes(&[2]).into();
        p.elr = nodes(&[1]).into();
        p.leader = NodeId(2);
    });
    let mut sessions = Sessions::default();
    let result = call(&mut image, &mut sessions, defects, NOW, request);
    assert_eq!(result, (ErrorCode::None, 100));
    let partition = image.partition(id).expect("known");
    (partition.isr.contains(&NodeId(1)), partition.elr.contains(&NodeId(1)))
}

#[test]
fn only_a_clean_restart_on_the_same_disk_stays_in_the_elr() {
    let clean = BrokerRegistrationRequest { previous_epoch: BrokerEpoch(1), ..restarted() };
    let older = BrokerRegistrationRequest { previous_epoch: BrokerEpoch(0), ..restarted() };
    let moved = BrokerRegistrationRequest { directory: Uuid([5; 4]), ..clean.clone() };
    let table = [(clean, true), (older, false), (moved, false), (restarted(), false)];
    for (request, kept) in table {
        assert_eq!(after_restart(&request, Defects::NONE), (false, kept), "{request:?}");
    }
}

#[test]
#[cfg(feature = "defects")]
fn unclean_restart_keeps_elr_trusts_a_log_that_lost_its_tail() {
    let defects = Defects::NONE.with(Defect::UncleanRestartKeepsElr);
    assert_eq!(after_restart(&restarted(), defects), (false, true));
}

#[test]
fn a_broker_on_another_disk_is_not_taken_for_the_last_leader() {
    for (directory, leads) in [(request().directory, true), (Uuid([5; 4]), false)] {
        let mut image = fixture::image(&[1, 2]);
        let id = fixture::topic(&mut image, "t", &[&[1, 2]]);
        let mut sessions = Sessions::default();
        fixture::fence(&mut image, 1);
        fixture::edit(&mut image, id, |p| {
            p.isr = nodes(&[]).into();
            p.leader = NodeId::NONE;
            p.last_known_elr = nodes(&[1]).into();
        });
        let request = BrokerRegistrationRequest { directory, ..restarted() };
        call(&mut image, &mut sessions, Defects::NONE, NOW, &request);
        fixture::set_broker(&mut image, 1, false, false);
        let config = ControllerConfig::default();
        let mut draft = Draft::over(&mut image, Offset(200));
        elect_leaderless(&mut draft, fixture::rules(&config), NodeId(1));
        let partition = image.partition(id).expect("known");
        assert_eq!(partition.leader == NodeId(1), leads, "{directory}");
    }
}

#[test]
fn an_unregistered_broker_loses_its_leaderships() {
    let config = ControllerConfig::default();
    let mut image = fixture::image(&[1, 2]);
    let id = fixture::topic(&mut image, "t", &[&[1, 2]]);
    let mut sessions = live(&image);
    let mut draft = Draft::over(&mut image, Offset(100));
    let mut unregister = |node| {
        let request = UnregisterBrokerRequest { node: NodeId(node) };
        unregister(&mut draft, fixture::rules(&config), &mut sessions, &request).error
    };
    assert_eq!(unregister(9), ErrorCode::BrokerIdNotRegistered);
    assert_eq!(unregister(1), ErrorCode::None);
    let partition = image.partition(id).expect("known");
    assert_eq!((partition.leader, &*partition.isr), (NodeId(2), &nodes(&[2])[..]));
}

/// When the whole cluster restarts together, the controller does not wait for the old sessions to
/// expire.
#[test]
fn a_broker_from_before_a_cluster_restart_has_no_session() {
    let image = fixture::image(&[1, 2]);
    let epoch = image.brokers[&NodeId(1)].epoch;
    let is_alive = |oldest| {
        let sessions = Sessions::begin(&image, oldest, NOW + Duration::from_secs(1));
        sessions.is_valid(NodeId(1), epoch, NOW)
    };
    assert!(is_alive(epoch));
    assert!(!is_alive(BrokerEpoch(epoch.0 + 1)));
}
