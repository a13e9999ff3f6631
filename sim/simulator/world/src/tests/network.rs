//! Network faults.

use seedlog::ids::CallId;
use seedlog::machine::Input;
use seedlog::message::{Api, Request};

use super::peer::*;
use crate::value::{Ratio, Span};
use crate::{Fault, Hold, MessageKind, NetworkFaults, ProcessId, Seed, World, WorldConfig};

const HALF: Ratio = Ratio::new(1, 2);

/// Returns a connected pair with faults only on the link from the client to the server.
fn to_server(faults: impl FnOnce(&mut NetworkFaults)) -> (World<Peer>, ProcessId, ProcessId) {
    let (mut world, server, client) = pair(7);
    let mut network = NetworkFaults::default();
    faults(&mut network);
    world.set_link(client, server, Some(network));
    (world, server, client)
}

fn delivered(world: &World<Peer>, fault: Fault) -> usize {
    usize::try_from(world.delivered_faults().get(fault)).expect("few")
}

fn in_order(numbers: &[i64]) -> bool {
    numbers.is_sorted()
}

#[test]
fn a_lost_message_never_arrives_and_later_ones_do() {
    let (mut world, server, client) = to_server(|faults| faults.loss = HALF);
    send(&mut world, client, 1..=40);
    world.run_for(millis(100), &mut ());
    let arrived = numbers(&world, server);
    assert_eq!(arrived.len() + delivered(&world, Fault::Loss), 40);
    assert!((5..35).contains(&arrived.len()) && in_order(&arrived));
}

#[test]
fn a_duplicated_message_arrives_twice() {
    let (mut world, server, client) = to_server(|faults| faults.duplicate = Ratio::ALWAYS);
    send(&mut world, client, 1..=20);
    world.run_for(millis(500), &mut ());
    let mut arrived = numbers(&world, server);
    arrived.sort_unstable();
    assert_eq!(arrived, (1..=20).flat_map(|number| [number, number]).collect::<Vec<_>>());
    assert_eq!(delivered(&world, Fault::Duplicate), 20);
    assert_eq!(count(&world, client, is_response), 40);
}

#[test]
fn reordered_messages_all_arrive_some_after_later_ones() {
    let (mut world, server, client) = to_server(|faults| faults.reorder = HALF);
    send(&mut world, client, 1..=40);
    world.run_for(millis(500), &mut ());
    let mut arrived = numbers(&world, server);
    assert!(!in_order(&arrived));
    let mut highest = 0;
    let late = arrived.iter().filter(|number| {
        highest = highest.max(**number);
        **number < highest
    });
    assert_eq!(late.count(), delivered(&world, Fault::Reorder));
    arrived.sort_unstable();
    assert_eq!(arrived, (1..=40).collect::<Vec<_>>());
}

#[test]
fn a_delayed_message_delays_later_messages() {
    let (mut world, server, client) = to_server(|faults| {
        faults.delay = HALF;
        faults.delay_by = Span::exactly(millis(50));
    });
    send(&mut world, client, 1..=20);
    world.run_for(millis(40), &mut ());
    let early = numbers(&world, server).len();
    world.run_for(millis(60), &mut ());
    assert_eq!(numbers(&world, server), (1..=20).collect::<Vec<_>>());
    assert!(early < 20 && delivered(&world, Fault::Delay) > 0);
}

#[test]
fn corruption_flips_one_bit_that_the_checksum_protects() {
    let (mut world, server, client) = to_server(|faults| faults.corrupt = Ratio::ALWAYS);
    call(&mut world, client, PRODUCE);
    send(&mut world, client, 1..=1);
    world.run_for(millis(10), &mut ());
    let seen = &world.node(server).expect("up").seen;
    let batch = seen.iter().find_map(|(_, input)| {
        let Input::Request { request, .. } = input else { return None };
        let Request::Produce(request) = request.as_ref() else { return None };
        Some(request.partitions[0].records.chunks()[0].clone())
    });
    let batch = batch.expect("the produce request arrived");
    assert_eq!(batch[..16], [0; 16]);
    assert_eq!(batch.iter().map(|byte| byte.count_ones()).sum::<u32>(), 1);
    assert_eq!(delivered(&world, Fault::Corrupt), 1, "a heartbeat has nothing to corrupt");
}

#[test]
fn a_reset_closes_both_ends_and_loses_messages_in_flight() {
    let (mut world, server, client) = to_server(|faults| faults.reset = Ratio::ALWAYS);
    send(&mut world, client, 1..=1);
    world.run_for(millis(10), &mut ());
    assert!(numbers(&world, server).is_empty());
    let closed = |process| count(&world, process, is_closed);
    assert_eq!((closed(server), closed(client), delivered(&world, Fault::Reset)), (1, 1, 1));
}

#[test]
fn a_break_loses_later_messages_one_way_until_both_ends_close() {
    let (mut world, server, client) = to_server(|faults| {
        faults.breaks = HALF;
        faults.broken_for = Span::exactly(millis(300));
    });
    send(&mut world, client, 1..=40);
    world.run_for(millis(290), &mut ());
    let arrived = numbers(&world, server);
    let all: Vec<i64> = (1..=40).collect();
    assert!(arrived.len() < 40 && arrived == all[..arrived.len()], "{arrived:?}");
    assert_eq!(count(&world, client, is_response), arrived.len(), "the reverse direction works");
    let closed = |world: &World<Peer>, process| count(world, process, is_closed);
    assert_eq!((closed(&world, server), closed(&world, client)), (0, 0), "no end is notified");
    world.run_for(millis(20), &mut ());
    assert_eq!((closed(&world, server), closed(&world, client)), (1, 1));
    assert_eq!((delivered(&world, Fault::Break), delivered(&world, Fault::Reset)), (1, 0));
}

#[test]
fn a_close_on_a_broken_connection_is_not_delivered() {
    let (mut world, server, client) = to_server(|faults| {
        faults.breaks = Ratio::ALWAYS;
        faults.broken_for = Span::exactly(millis(300));
    });
    send(&mut world, client, 1..=1);
    call(&mut world, client, RECONNECT);
    world.run_for(millis(290), &mut ());
    assert_eq!(count(&world, server, is_closed), 0);
    world.run_for(millis(20), &mut ());
    assert_eq!((count(&world, server, is_closed), count(&world, client, is_closed)), (1, 0));
}

#[test]
fn an_injected_reset_closes_both_ends() {
    let (mut world, server, client) = pair(1);
    send(&mut world, client, 1..=1);
    assert_eq!(world.reset(server, client), 1);
    assert_eq!(world.reset(server, client), 0);
    world.run_for(millis(10), &mut ());
    let closed = |process| count(&world, process, is_closed);
    assert_eq!((closed(server), closed(client), delivered(&world, Fault::Reset)), (1, 1, 1));
}

#[test]
fn a_blocked_link_loses_one_way_and_unblocking_resets_it() {
    for blocks_requests in [true, false] {
        let (mut world, server, client) = pair(1);
        let (from, to) = if blocks_requests { (client, server) } else { (server, client) };
        world.block(from, to);
        assert!(world.is_blocked(from, to) && !world.is_blocked(to, from));
        send(&mut world, client, 1..=3);
        world.run_for(millis(2_000), &mut ());
        assert_eq!(numbers(&world, server).len(), if blocks_requests { 0 } else { 3 });
        assert_eq!(count(&world, client, is_response), 0);
        assert_eq!(count(&world, client, is_closed), 0, "no end is notified");
        assert_eq!(delivered(&world, Fault::Block), 3);
        world.unblock(from, to);
        world.run_for(millis(10), &mut ());
        let closed = |process| count(&world, process, is_closed);
        assert_eq!((closed(server), closed(client)), (1, 1));
        send_on_new_connection(&mut world, client);
        assert_eq!(count(&world, client, is_response), 1);
    }
}

/// Starts a client whose link is blocked in one direction.
fn dials_while_blocked(back: bool) -> (World<Peer>, ProcessId, ProcessId) {
    let mut world = World::new(Seed(1), WorldConfig::default());
    let server = add(&mut world, "server", server);
    let client = add(&mut world, "client", client);
    if back {
        world.block(server, client)
    } else {
        world.block(client, server)
    }
    world.start(server, &mut ());
    world.start(client, &mut ());
    (world, server, client)
}

#[test]
fn connecting_over_a_blocked_link_retries_for_ten_seconds() {
    for back in [true, false] {
        let is_opened = |input: &Input| matches!(input, Input::Opened { .. });
        let (mut world, _, client) = dials_while_blocked(back);
        world.run_for(millis(500), &mut ());
        world.heal();
        world.run_for(millis(1_000), &mut ());
        assert_eq!(count(&world, client, is_opened), 1);
        let (mut world, _, client) = dials_while_blocked(back);
        world.run_for(millis(9_990), &mut ());
        assert_eq!(count(&world, client, is_closed), 0);
        world.run_for(millis(20), &mut ());
        assert_eq!(count(&world, client, is_closed), 1);
        assert_eq!(delivered(&world, Fault::Block), 4);
    }
}

#[test]
fn connecting_to_a_stopped_process_is_refused() {
    let (mut world, server, client) = pair(1);
    world.crash(server, &mut ());
    call(&mut world, client, RECONNECT);
    world.run_for(millis(10), &mut ());
    assert_eq!(count(&world, client, is_closed), 1, "the client closed the old connection itself");
}

#[test]
fn connections_are_refused_until_a_process_listens() {
    let is_opened = |input: &Input| matches!(input, Input::Opened { .. });
    let mut world = World::new(Seed(1), WorldConfig::default());
    let server = add(&mut world, "server", late);
    let client = add(&mut world, "client", client);
    world.start(server, &mut ());
    world.start(client, &mut ());
    world.run_for(millis(10), &mut ());
    assert_eq!((count(&world, client, is_opened), count(&world, client, is_closed)), (0, 1));
    call(&mut world, server, CallId(1));
    call(&mut world, client, RECONNECT);
    world.run_for(millis(10), &mut ());
    assert_eq!((count(&world, client, is_opened), count(&world, client, is_closed)), (1, 1));
}

#[test]
fn a_clogged_link_keeps_everything_and_flushes_it_in_order() {
    let (mut world, server, client) = pair(1);
    world.clog(client, server);
    send(&mut world, client, 1..=10);
    world.run_for(millis(500), &mut ());
    assert!(numbers(&world, server).is_empty());
    world.unclog(client, server);
    world.run_for(millis(10), &mut ());
    assert_eq!(numbers(&world, server), (1..=10).collect::<Vec<_>>());
    assert_eq!(delivered(&world, Fault::Clog), 10);
}

fn hold_of(client: ProcessId, server: ProcessId) -> Hold {
    Hold {
        api: Some(Api::BrokerHeartbeat),
        kind: Some(MessageKind::Request),
        from: Some(client),
        to: Some(server),
        ..Hold::default()
    }
}

#[test]
fn a_hold_keeps_the_chosen_message_until_it_is_released() {
    for (in_order, meanwhile) in [(false, vec![1, 2, 4, 5]), (true, vec![1, 2])] {
        let (mut world, server, client) = pair(1);
        let hold = world.hold(Hold { skip: 2, in_order, ..hold_of(client, server) });
        call(&mut world, client, PRODUCE);
        send(&mut world, client, 1..=5);
        world.run_for(millis(500), &mut ());
        assert_eq!(numbers(&world, server), meanwhile);
        assert_eq!((world.held(hold), delivered(&world, Fault::Hold)), (1, 1));
        world.release(hold);
        world.run_for(millis(10), &mut ());
        let mut arrived = meanwhile;
        arrived.extend(if in_order { vec![3, 4, 5] } else { vec![3] });
        assert_eq!(numbers(&world, server), arrived);
        assert_eq!(world.held(hold), 0);
    }
}

#[test]
fn a_hold_can_match_content_and_be_discarded() {
    let (mut world, server, client) = pair(1);
    let hold = world.hold(Hold {
        content: Some(|payload| {
            matches!(payload, crate::Payload::Request(Request::BrokerHeartbeat(request))
                if request.metadata_offset.0 == 2)
        }),
        ..Hold::default()
    });
    send(&mut world, client, 1..=3);
    world.run_for(millis(10), &mut ());
    world.discard(hold);
    world.run_for(millis(10), &mut ());
    assert_eq!(numbers(&world, server), [1, 3]);
}

#[test]
fn a_held_message_of_a_closed_connection_still_arrives() {
    let (mut world, server, client) = pair(1);
    let hold = world.hold(hold_of(client, server));
    send(&mut world, client, 1..=1);
    send_on_new_connection(&mut world, client);
    assert_eq!(numbers(&world, server), [1_000]);
    world.release(hold);
    world.run_for(millis(10), &mut ());
    assert_eq!(numbers(&world, server), [1_000, 1]);
    assert_eq!(delivered(&world, Fault::OldConnection), 1);
    assert_eq!(count(&world, server, is_closed), 1);
}

/// A connection close waits behind held messages, but does not count as one.
#[test]
fn held_messages_are_released_one_by_one_on_closed_connections() {
    let (mut world, server, client) = pair(1);
    let hold = world.hold(Hold { limit: 2, ..hold_of(client, server) });
    send(&mut world, client, 1..=1);
    send_on_new_connection(&mut world, client);
    for arrived in [&[1][..], &[1, 1_000]] {
        world.release_some(hold, 1);
        world.run_for(millis(10), &mut ());
        assert_eq!(numbers(&world, server), arrived);
    }
    assert_eq!((world.held(hold), count(&world, server, is_closed)), (0, 1));
}

#[test]
fn messages_on_a_closed_connection_can_arrive_late() {
    let (mut world, server, client) = to_server(|faults| {
        faults.old_connection = Ratio::ALWAYS;
        faults.delay_by = Span::exactly(millis(50));
    });
    send(&mut world, client, 1..=3);
    call(&mut world, client, RECONNECT);
    world.run_for(millis(10), &mut ());
    call(&mut world, client, SEND_ON_NEW);
    world.run_for(millis(100), &mut ());
    assert_eq!(numbers(&world, server), [1_000, 1, 2, 3]);
    assert_eq!(delivered(&world, Fault::OldConnection), 3);
    assert_eq!(count(&world, server, is_closed), 1);
}

#[test]
fn a_fault_that_is_off_draws_nothing() {
    let digest = |faults: NetworkFaults| {
        let (mut world, _, client) = pair(3);
        world.set_network(faults);
        send(&mut world, client, 1..=9);
        world.run_for(millis(100), &mut ());
        world.digest()
    };
    let quiet = digest(NetworkFaults::default());
    assert_eq!(
        digest(NetworkFaults { delay_by: Span::exactly(millis(9)), ..Default::default() }),
        quiet
    );
    let noisy = NetworkFaults { loss: Ratio::new(1, 1_000_000), ..Default::default() };
    assert_ne!(digest(noisy), quiet);
}

#[test]
fn a_delay_keeps_its_order_beside_another_hold() {
    let (mut world, server, client) = pair(1);
    let delay = world.delay(Hold::default());
    let hold = world.hold(Hold::default());
    send(&mut world, client, 1..=3);
    world.run_for(millis(10), &mut ());
    world.release(hold);
    world.release(delay);
    world.run_for(millis(10), &mut ());
    assert_eq!((numbers(&world, server), world.delayed()), (vec![1, 2, 3], 1));
}

#[test]
fn a_crash_loses_delayed_messages_and_closes_their_connection_at_once() {
    let (mut world, server, client) = pair(1);
    let delay = world.delay(Hold::default());
    send(&mut world, client, 1..=3);
    world.run_for(millis(10), &mut ());
    world.crash(client, &mut ());
    world.run_for(millis(10), &mut ());
    assert_eq!((world.held(delay), count(&world, server, is_closed)), (0, 1));
    assert!(numbers(&world, server).is_empty());
}
