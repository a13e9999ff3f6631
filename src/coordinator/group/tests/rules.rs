//! Randomized test of group invariants, with members of both protocols in one group and commits
//! from non-members.

use std::collections::BTreeSet;

use super::classic::randomized::Client as Old;
use super::*;
use crate::coordinator::group::embedded;
use crate::event::Event;
use crate::rng::Rng;
use crate::time::Timestamp;

/// A member that uses the consumer protocol (KIP-848).
#[derive(Clone, Debug, Default)]
struct New {
    id: Arc<str>,
    epoch: i32,
    held: BTreeSet<i32>,
}

enum Client {
    Old(Old),
    New(New),
}

impl Client {
    fn new(number: usize, uses_kip848: bool) -> Self {
        let id = std::format!("m{number}").into();
        if uses_kip848 {
            Client::New(New { id, ..New::default() })
        } else {
            Client::Old(Old::default())
        }
    }

    /// Returns the client's own view of its identity and its partitions.
    fn client_view(&self) -> (Committer, BTreeSet<i32>) {
        match self {
            Client::Old(old) => {
                let held = embedded::assigned(old.held.as_deref().unwrap_or_default());
                let held = held
                    .expect("the assignment is valid")
                    .into_iter()
                    .map(|(_, partition)| partition);
                (member(&old.id, old.generation), held.collect())
            }
            Client::New(new) => (member(&new.id, new.epoch), new.held.clone()),
        }
    }

    /// Performs the client's next protocol step. If `is_late` is true, it delays its revocations.
    fn drive(&mut self, rig: &mut Rig, is_late: bool) {
        rig.commit();
        let new = match self {
            Client::Old(old) => return old.drive(rig),
            Client::New(new) => new,
        };
        let held: Vec<i32> = new.held.iter().copied().collect();
        let request = match new.epoch {
            0 => consumer::join(&new.id),
            epoch => consumer::owning(&new.id, epoch, &held),
        };
        let response = rig.heartbeat(request);
        if !response.error.is_ok() {
            new.held = BTreeSet::new();
            new.epoch = 0;
            return;
        }
        let (epoch, list) = consumer::summary(&response);
        new.epoch = epoch;
        if let Some(list) = list {
            let assigned: BTreeSet<i32> = list.into_iter().collect();
            let kept = if is_late { new.held.clone() } else { BTreeSet::new() };
            new.held = assigned.union(&kept).copied().collect();
        } else if !is_late {
            let group = consumer::described(rig);
            let member = group.members.iter().find(|each| each.member == new.id);
            let owned = member.into_iter().flat_map(|owned| &owned.assignment);
            let owned: BTreeSet<i32> = owned.flat_map(|(_, _, list)| list.clone()).collect();
            new.held.retain(|partition| owned.contains(partition));
        }
    }

    fn leave(&mut self, rig: &mut Rig) {
        match self {
            Client::Old(old) => {
                rig.send(classic::leave(&old.id, None));
                old.restart();
            }
            Client::New(new) => {
                rig.heartbeat(consumer::unchanged(&new.id, -1));
                new.held = BTreeSet::new();
                new.epoch = 0;
            }
        }
    }
}

/// The latest offset committed for `orders-0`.
#[derive(Clone, Copy, Debug)]
struct LastCommit {
    offset: i64,
    at: Timestamp,
}

struct Group {
    rig: Rig,
    rng: Rng,
    clients: Vec<Client>,
    kept: Option<LastCommit>,
    /// The last time at which the group had a member or a joining member.
    used: Option<Timestamp>,
}

const RETENTION: Duration = Duration::from_secs(60);

impl Group {
    fn new(seed: u64) -> Self {
        let mut rig = Rig::new();
        rig.now.wall = Timestamp(1_700_000_000_000);
        rig.config.offsets_retention_minutes = 1;
        rig.config.offsets_retention_check_interval = Duration::from_secs(1);
        let mut rng = Rng::from_number(seed);
        let clients = (0..4).map(|at| Client::new(at, rng.chance(1, 2))).collect();
        Group { rig, rng, clients, kept: None, used: None }
    }

    fn step(&mut self, number: i64) {
        let at = self.rng.index(self.clients.len());
        match self.rng.below(20) {
            0 => self.clients[at].leave(&mut self.rig),
            // Replace the client with a new process, which may use the other protocol.
            1 => {
                self.clients[at] =
                    Client::new(at + 4 * self.rng.index(1_000), self.rng.chance(1, 2))
            }
            2 => {
                self.rig.commit();
                self.rig.fail_over();
            }
            3 => self.rig.run_for(Duration::from_secs(3)),
            4 if self.rng.chance(1, 4) => self.rig.run_for(Duration::from_secs(25)),
            5..8 => self.commit(Some(at), number),
            8 => self.commit(None, number),
            _ => {
                let is_late = self.rng.chance(1, 3);
                self.clients[at].drive(&mut self.rig, is_late);
            }
        }
        self.check_owners();
        self.check_offset();
    }

    fn commit(&mut self, by: Option<usize>, offset: i64) {
        let (by, held) =
            by.map_or((non_member(), BTreeSet::from([0])), |at| self.clients[at].client_view());
        if held.contains(&0) && error(&self.rig.settle(commit(by, offset))).is_ok() {
            self.kept = Some(LastCommit { offset, at: self.rig.now.wall });
        }
    }

    fn check_owners(&mut self) {
        for event in core::mem::take(&mut self.rig.events) {
            let Event::Group(note) = event else { continue };
            let mut seen = BTreeSet::new();
            let members = note.members.iter();
            let mut all = members.flat_map(|each| each.assigned.iter().chain(&*each.revoking));
            assert!(
                all.all(|partition| seen.insert(partition)),
                "a partition has two owners: {note:?}"
            );
        }
        let mut seen = BTreeSet::new();
        for (by, held) in self.clients.iter().map(Client::client_view) {
            for partition in held {
                let taken = self.rig.accepts(&by, &("orders".into(), partition));
                assert!(
                    !taken || seen.insert(partition),
                    "{by:?} and another client can both commit partition {partition}"
                );
            }
        }
    }

    /// Checks that the offset is retained while it is recent or its group is in use.
    fn check_offset(&mut self) {
        self.rig.commit();
        let now = self.rig.now.wall;
        let state = classic::state(&mut self.rig);
        let is_empty = match &*state {
            "Dead" => matches!(&*consumer::described(&mut self.rig).state, "" | "Empty"),
            state => state == "Empty",
        };
        if !is_empty {
            self.used = Some(now);
        }
        let is_new = |at: Timestamp| now.saturating_sub(RETENTION) < at;
        let Some(kept) = self.kept else { return };
        let found = offset_of(&self.rig.call(fetch(true)));
        if found == Ok(-1) {
            let lasts = is_new(kept.at) && self.used.is_none_or(is_new);
            assert!(
                !lasts,
                "{kept:?} is gone at {now:?}, and the group was in use at {:?}",
                self.used
            );
            self.kept = None;
        } else {
            assert_eq!(found, Ok(kept.offset));
        }
    }

    /// Drives all clients without faults for long enough that the group stabilizes.
    fn settle(&mut self) {
        for _ in 0..200 {
            for client in &mut self.clients {
                client.drive(&mut self.rig, false);
            }
            self.rig.run_for(Duration::from_secs(1));
            self.check_owners();
        }
    }
}

#[test]
fn random_actions_keep_one_owner_per_partition_and_retain_offsets() {
    for seed in 0..150 {
        let mut group = Group::new(seed);
        for number in 0..150 {
            group.step(number);
        }
        group.settle();
        let held: Vec<i32> =
            group.clients.iter().flat_map(|client| client.client_view().1).collect();
        let all: BTreeSet<i32> = held.iter().copied().collect();
        assert_eq!((held.len(), all.len()), (4, 4), "seed {seed}");
    }
}
