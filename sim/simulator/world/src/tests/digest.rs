//! Digests of equal runs are equal, and any difference changes them.

use seedlog::ids::CallId;

use super::peer::*;
use crate::value::Ratio;
use crate::{Digest, NetworkFaults, PowerLoss, ProcessId, Stepped, World};

/// Returns a client and a server with faults and messages in flight.
fn busy(seed: u64) -> (World<Peer>, ProcessId, ProcessId) {
    let (mut world, server, client) = pair(seed);
    let half = Ratio::new(1, 2);
    world.set_network(NetworkFaults {
        loss: Ratio::new(1, 10),
        duplicate: half,
        reorder: half,
        delay: half,
        ..NetworkFaults::default()
    });
    send(&mut world, client, 1..=50);
    world.run_for(millis(20), &mut ());
    assert!(world.pending() > 10, "messages are still in flight");
    (world, server, client)
}

fn final_digest(mut world: World<Peer>) -> Digest {
    world.run_for(millis(2_000), &mut ());
    assert_eq!(world.pending(), 0);
    world.digest()
}

#[test]
fn the_same_seed_twice_gives_the_same_digest_and_another_seed_another_one() {
    assert_eq!(final_digest(busy(1).0), final_digest(busy(1).0));
    assert_ne!(final_digest(busy(1).0), final_digest(busy(2).0));
}

#[test]
fn a_fork_matches_its_origin_until_their_inputs_differ() {
    let (world, server, client) = busy(1);
    let fork = world.clone();
    assert_eq!(final_digest(world.clone()), final_digest(fork.clone()));
    let mut called = fork.clone();
    call(&mut called, client, CallId(51));
    let mut crashed = fork.clone();
    crashed.crash(server, &mut ());
    let mut blocked = fork.clone();
    blocked.block(server, client);
    let mut skewed = fork.clone();
    skewed.jump_clock(client, 1);
    let changed = [called, crashed, blocked, skewed].map(final_digest);
    let mut all: Vec<Digest> = changed.into_iter().chain([final_digest(world)]).collect();
    all.sort_unstable();
    all.dedup();
    assert_eq!(all.len(), 5, "each change alters the digest");
}

#[test]
fn the_digest_locates_the_first_divergent_event() {
    let (mut one, _, client) = busy(1);
    let mut other = one.clone();
    other.jump_clock(client, 1);
    let mut same = one.clone();
    let mut diverged = Vec::new();
    while one.pending() > 0 {
        let stepped = one.step(&mut ());
        assert_eq!(other.step(&mut ()), stepped);
        same.step(&mut ());
        assert_eq!(one.digest(), same.digest());
        if one.digest() != other.digest() {
            diverged.push(stepped);
        }
    }
    assert_eq!(
        diverged[0],
        Stepped::Delivered(client),
        "the client is the first to read the changed clock"
    );
}

#[test]
fn a_fork_writes_to_a_separate_disk() {
    let (mut world, process) = single(1, writer);
    send(&mut world, process, 1..=100);
    world.run_for(millis(1), &mut ());
    let mut fork = world.clone();
    send(&mut fork, process, 101..=110);
    fork.run_for(millis(1), &mut ());
    fork.power_loss(process, PowerLoss::KeepNothing, &mut ());
    assert_eq!(world.disk(process).batches(LOG).count(), 100);
    assert_eq!(fork.disk(process).batches(LOG).count(), 0);
}
