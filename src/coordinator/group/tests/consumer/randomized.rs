//! Randomized test with members that join, leave, revoke late and lose responses. No partition ever
//! has two owners.

use std::collections::BTreeSet;

use super::cooperative::Cooperative;
use super::*;
use crate::event::{Event, GroupNote};
use crate::rng::Rng;

#[derive(Clone, Default)]
struct Client {
    epoch: i32,
    held: BTreeSet<i32>,
    /// The latest assignment that the client received.
    assigned: BTreeSet<i32>,
    /// Whether the client missed a response. It then sends a full request to get a full response.
    missed: bool,
}

struct RandomGroup {
    rig: Rig,
    rng: Rng,
    clients: Vec<Client>,
    /// Classic protocol members, which cause the group to migrate between protocols.
    others: Vec<Cooperative>,
}

/// Returns the partitions that, in the coordinator's view, more than one member owns or may own.
fn shared(note: &GroupNote) -> Vec<i32> {
    let mut seen = BTreeSet::new();
    let all = note.members.iter().flat_map(|member| {
        member.assigned.iter().chain(member.revoking.iter()).map(|(_, partition)| *partition)
    });
    all.filter(|partition| !seen.insert(*partition)).collect()
}

impl RandomGroup {
    fn new(seed: u64, clients: usize, others: usize) -> Self {
        let mut rig = Rig::new();
        rig.config.group_initial_rebalance_delay = Duration::ZERO;
        let mut others = alloc::vec![Cooperative::default(); others];
        if let Some(first) = others.first_mut() {
            first.instance = Some("static".into());
        }
        RandomGroup {
            rig,
            rng: Rng::from_number(seed),
            clients: alloc::vec![Client::default(); clients],
            others,
        }
    }

    fn request(&self, at: usize) -> ConsumerGroupHeartbeatRequest {
        let client = &self.clients[at];
        let id = std::format!("m{at}");
        if client.epoch == 0 {
            return join(&id);
        }
        let held: Vec<i32> = client.held.iter().copied().collect();
        let quiet = owning(&id, client.epoch, &held);
        if !client.missed {
            return quiet;
        }
        let owned = quiet.owned;
        let member_epoch = client.epoch;
        ConsumerGroupHeartbeatRequest { owned, member_epoch, ..join(&id) }
    }

    fn step(&mut self) {
        let at = self.rng.index(self.clients.len() + self.others.len());
        match self.rng.below(10) {
            roll if at >= self.clients.len() => self.drive(at - self.clients.len(), roll == 0),
            0 if self.clients[at].epoch > 0 => {
                self.clients[at] = Client::default();
                self.rig.heartbeat(unchanged(&std::format!("m{at}"), -1));
            }
            1 => self.clients[at].held = self.clients[at].assigned.clone(),
            2 if self.rng.chance(1, 4) => self.rig.fail_over(),
            _ => self.heartbeat(at),
        }
        for event in core::mem::take(&mut self.rig.events) {
            if let Event::Group(note) = event {
                assert!(shared(&note).is_empty(), "{note:?}");
            }
        }
        let mut held = BTreeSet::new();
        assert!(
            self.held().all(|partition| held.insert(partition)),
            "two clients own the same partition"
        );
    }

    /// Returns the partitions that the clients consider their own.
    fn held(&self) -> impl Iterator<Item = i32> {
        let others = self.others.iter().flat_map(|client| &client.held);
        self.clients.iter().flat_map(|client| &client.held).chain(others).copied()
    }

    fn drive(&mut self, at: usize, leaves: bool) {
        if leaves {
            self.others[at].leave(&mut self.rig);
        } else {
            self.others[at].drive(&mut self.rig);
        }
        // Complete the first rebalance, which has no initial delay here.
        self.rig.pass(Duration::from_millis(1));
    }

    fn heartbeat(&mut self, at: usize) {
        let request = self.request(at);
        let response = self.rig.heartbeat(request);
        let lost = self.rng.chance(1, 5);
        let client = &mut self.clients[at];
        if response.error != ErrorCode::None {
            *client = Client::default();
            return;
        }
        client.missed = lost;
        if lost {
            return;
        }
        let (epoch, list) = summary(&response);
        client.epoch = epoch;
        if let Some(list) = list {
            client.assigned = list.into_iter().collect();
            // The client takes new partitions immediately and revokes old ones in a later step.
            client.held = client.held.union(&client.assigned).copied().collect();
        }
    }

    fn stabilize(&mut self) {
        for _ in 0..40 {
            for at in 0..self.clients.len() {
                let request = self.request(at);
                let response = self.rig.heartbeat(request);
                let client = &mut self.clients[at];
                if response.error != ErrorCode::None {
                    *client = Client::default();
                    continue;
                }
                let (epoch, list) = summary(&response);
                client.epoch = epoch;
                client.missed = false;
                if let Some(list) = list {
                    client.assigned = list.into_iter().collect();
                }
                client.held = client.assigned.clone();
            }
            for at in 0..self.others.len() {
                self.drive(at, false);
            }
            // Let the sessions expire of clients that left without notifying the group.
            self.rig.run_for(Duration::from_secs(1));
        }
    }
}

#[test]
fn no_partition_has_two_owners_and_each_eventually_has_one() {
    for (clients, others) in [(4, 0), (2, 2), (1, 3)] {
        for seed in 0..60 {
            let mut storm = RandomGroup::new(seed, clients, others);
            for _ in 0..150 {
                storm.step();
            }
            storm.stabilize();
            let context = std::format!("seed {seed} with {others} classic members");
            assert_eq!(&*described(&mut storm.rig).state, "Stable", "{context}");
            let mut held: Vec<i32> = storm.held().collect();
            held.sort_unstable();
            assert_eq!(held, [0, 1, 2, 3], "{context}");
        }
    }
}

/// KAFKA-16147: partitions return to the target of `a` before it has revoked them, and then move
/// away again.
#[test]
fn partition_pending_revocation_is_not_freed_when_it_returns_to_the_target() {
    for (defect, expected) in [(None, &[][..]), (Some(Defect::DoubleAssign848), &[2, 3])] {
        let mut rig = defect.map_or_else(Rig::new, Rig::broken);
        rig.heartbeat(join("a"));
        rig.heartbeat(join("b"));
        rig.heartbeat(unchanged("a", 1));
        // `b` leaves, so all partitions are in the target of `a` again.
        rig.heartbeat(unchanged("b", -1));
        rig.heartbeat(owning("a", 1, &[0, 1, 2, 3]));
        rig.heartbeat(join("c"));
        assert_eq!(shared(&rig.group_note()), expected);
    }
}
