//! A consumer's requests are refused, and its application makes any call at any time. Whatever
//! comes of that, it has to keep to its model.

use std::sync::Arc;

use seedlog::client::SPACE;
use seedlog::error::ErrorCode as E;
use seedlog::machine::{Input, Machine as _};
use seedlog::op::Op;
use seedlog::time::{Duration, Instant};

use super::{Double, bare_answer};
use crate::conduct::calls::Calls;
use crate::conduct::clients::links::Links;
use crate::conduct::clients::{Clients, Scene};
use crate::conduct::court::{Court, Step};

const STEPS: usize = 12;
const ERRORS: [E; 4] =
    [E::NotCoordinator, E::FencedInstanceId, E::UnknownServerError, E::GroupAuthorizationFailed];

impl Double {
    pub fn walks(
        mut self,
        clients: &Clients,
        at: &Scene<'_>,
        calls: &Calls,
        court: &mut Court<'_>,
    ) {
        let (mut clients, mut calls) = (clients.clone(), calls.clone());
        for _ in 0..STEPS {
            let input = self.next(&clients.spaces[&SPACE].known.links);
            let effects = self.step(input.clone());
            let step = Step::new(at.step.scenario, self.now, &input, &effects, false);
            let wake = self.machine.deadline().unwrap_or(Instant::FAR);
            calls.take(&step);
            clients.follow(&Scene { step: &step, wake, ..*at }, &calls, court);
        }
    }

    fn next(&mut self, links: &Links) -> Input {
        if let Some(flight) = links.flights().first().filter(|_| self.rng.chance(1, 2))
            && let Some(response) = bare_answer(&flight.request, self.any(&ERRORS)).map(Arc::new)
        {
            return Input::Response {
                conn: flight.conn,
                correlation: flight.correlation,
                response,
            };
        }
        let op = match self.rng.index(16) {
            0 => Op::Close,
            1 => Op::Unsubscribe,
            2 => Op::Subscribe(self.any(&[None, Some("any")]).into_iter().map(Arc::from).collect()),
            3 => Op::Assign(Vec::new()),
            4 | 5 => Op::Commit(None),
            6 => Op::Committed(vec![(self.call.0.to_string().into(), 0)]),
            _ => Op::Poll { max_records: 1, timeout: Duration::ZERO },
        };
        self.calling(op)
    }
}
