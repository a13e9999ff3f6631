//! Randomized test with joins, leaves, session timeouts and failovers. Committed assignments never
//! overlap, and the group eventually includes every client.

use std::collections::BTreeSet;

use super::*;
use crate::event::Event;
use crate::rng::Rng;

#[derive(Clone, Default)]
pub struct Client {
    pub instance: Option<Arc<str>>,
    pub id: Arc<str>,
    pub generation: i32,
    /// The number of the client's outstanding request.
    waits: Option<u32>,
    /// `None` until the client has an assignment.
    pub held: Option<Bytes>,
}

impl Client {
    /// Restarts the client with the same instance id.
    pub fn restart(&mut self) {
        *self = Client { instance: self.instance.clone(), ..Client::default() };
    }

    fn join(&mut self, rig: &mut Rig) {
        let request = JoinGroupRequest {
            instance: self.instance.clone(),
            knows_member_id_required: true,
            ..join_request(&self.id)
        };
        self.held = None;
        self.waits = Some(rig.send(Request::JoinGroup(request)));
    }

    pub fn drive(&mut self, rig: &mut Rig) {
        let Some(number) = self.waits else {
            return if self.held.is_some() { self.send_heartbeat(rig) } else { self.join(rig) };
        };
        let Some(response) = rig.response(number) else { return };
        self.waits = None;
        if matches!(error(&response), ErrorCode::UnknownMemberId | ErrorCode::FencedInstanceId) {
            self.restart();
        }
        if let Response::JoinGroup(response) = response {
            self.on_join(rig, &response);
        } else if let Response::SyncGroup(response) = response {
            self.held = response.error.is_ok().then_some(response.assignment);
        }
    }

    fn on_join(&mut self, rig: &mut Rig, response: &JoinGroupResponse) {
        if response.error == ErrorCode::MemberIdRequired {
            self.id = response.member.clone();
            return self.join(rig);
        }
        if !response.error.is_ok() {
            return;
        }
        self.id = response.member.clone();
        self.generation = response.generation;
        let count = response.members.len();
        let part = |index: usize| -> Vec<i32> {
            (0..4).filter(|at| usize::try_from(*at).is_ok_and(|at| at % count == index)).collect()
        };
        let parts: Vec<Vec<i32>> = (0..count).map(part).collect();
        let members = response.members.iter().map(|member| &member.member);
        let parts: Vec<_> = members.zip(&parts).map(|(id, part)| (id, &part[..])).collect();
        let parts = if response.skip_assignment { &[] } else { &parts[..] };
        self.waits = Some(rig.send(sync(&self.id, self.generation, parts)));
    }

    fn send_heartbeat(&mut self, rig: &mut Rig) {
        let result = error(&rig.call(heartbeat(&self.id, self.generation)));
        if result == ErrorCode::RebalanceInProgress {
            self.join(rig);
        } else if !result.is_ok() {
            self.restart();
        }
    }
}

fn step(rig: &mut Rig, rng: &mut Rng, clients: &mut [Client]) {
    let at = rng.index(clients.len());
    match rng.below(14) {
        0 => clients[at].restart(),
        1 if clients[at].held.is_some() => {
            let instance = clients[at].instance.as_deref();
            rig.send(leave(&clients[at].id, instance));
            clients[at].restart();
        }
        2 => rig.fail_over(),
        3 => rig.pass(Duration::from_secs(2)),
        4 => rig.run_for(Duration::from_secs(1)),
        5 => rig.log.refuses = rng.chance(1, 3).then_some(ErrorCode::NotEnoughReplicas),
        _ => clients[at].drive(rig),
    }
    for event in core::mem::take(&mut rig.events) {
        let Event::Group(note) = event else { continue };
        let mut seen = BTreeSet::new();
        let mut all = note.members.iter().flat_map(|member| member.assigned.iter());
        assert!(all.all(|partition| seen.insert(partition)), "{note:?}");
    }
}

#[test]
fn all_clients_eventually_join_with_a_balanced_assignment() {
    for seed in 0..60 {
        let mut rig = Rig::new();
        let mut rng = Rng::from_number(seed);
        let mut clients = alloc::vec![Client::default(); 4];
        clients[0].instance = Some("static".into());
        for _ in 0..200 {
            step(&mut rig, &mut rng, &mut clients);
        }
        rig.log.refuses = None;
        for _ in 0..200 {
            for client in &mut clients {
                client.drive(&mut rig);
            }
            rig.run_for(Duration::from_secs(1));
        }
        assert_eq!(&*state(&mut rig), "Stable", "seed {seed}");
        let mut held: Vec<_> = clients.iter().map(|client| client.held.clone()).collect();
        held.sort();
        let expected: Vec<_> = (0..4).map(|at| Some(assignment(&[at]))).collect();
        assert_eq!(held, expected, "seed {seed}");
    }
}
