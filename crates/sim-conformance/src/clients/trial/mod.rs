//! Occasionally probes a clone of a client that has just sent a request, with inputs that simulated
//! brokers and applications rarely or never produce. The run is not affected.

mod answers;
mod reader;
mod refusals;
mod walk;

use std::hash::BuildHasher as _;
use std::sync::Arc;

use rustc_hash::FxBuildHasher;
use seedlog::error::ErrorCode;
use seedlog::ids::CallId;
use seedlog::machine::{Effect, Effects, Input, Machine as _};
use seedlog::message::refusal::{coordinated, served};
use seedlog::message::{Api, Request, Response};
use seedlog::op::{Op, Outcome};
use seedlog::rng::Rng;
use seedlog::time::Now;

pub use self::walk::Memories;
use seedlog_sim_cluster::cluster::Process;

use super::{Clients, Scene};
use crate::calls::Calls;
use crate::court::Court;

/// One in this many requests triggers a probe. Frequent requests use the lower rate below.
const PROBE_ODDS: u64 = 8;
const FREQUENT_PROBE_ODDS: u64 = 64;

/// A clone of a process.
struct Double {
    machine: Process,
    now: Now,
    rng: Rng,
    /// The id of the last call passed to the clone.
    call: CallId,
}

impl Clients {
    pub(super) fn try_copy(
        &self,
        (scene, calls): (&Scene<'_>, &Calls),
        machine: &Process,
        court: &mut Court<'_>,
    ) {
        let now = scene.step.now;
        for effect in scene.step.effects {
            let Effect::Send { conn, correlation, request } = effect else { continue };
            let routine = [Api::Fetch, Api::Heartbeat, Api::ConsumerGroupHeartbeat, Api::Metadata];
            let odds =
                if routine.contains(&request.api()) { FREQUENT_PROBE_ODDS } else { PROBE_ODDS };
            let seed = FxBuildHasher.hash_one((now.mono, correlation));
            let client = self.spaces.get(&conn.space()).filter(|_| seed.is_multiple_of(odds));
            let Some(client) = client else { continue };
            let mut flights = client.known.links.flights().iter();
            let flight = flights.find(|it| (it.conn, it.correlation) == (*conn, *correlation));
            let Some(flight) = flight else { continue };
            let double = || {
                let (rng, call) = (Rng::from_number(seed), CallId(u64::MAX));
                Double { machine: machine.clone(), now, rng, call }
            };
            let name = format!("a clone of {}, probed after {},", court.name, request.api().name());
            let court = &mut Court { name: &name, checkers: court.checkers, debts: court.debts };
            let is_open = !client.known.links.is_closing();
            if let Process::App(app) = machine {
                if app.journal().is_some() {
                    self.walk(double(), flight, scene, court);
                }
            } else if matches!(machine, Process::Producer(_)) && is_open {
                double().meets_as_producer(flight, &client.producer, court);
            } else if matches!(machine, Process::Consumer(_)) {
                self.walk_consumer(double(), (scene, calls), court);
            } else if matches!(machine, Process::Admin(_)) {
                double().meets_as_admin(flight, &client.admin, court);
            }
        }
    }
}

impl Double {
    fn step(&mut self, input: Input) -> Vec<Effect> {
        let mut out = Effects::new();
        self.machine.step(self.now, input, &mut out);
        out.drain().collect()
    }

    fn calling(&mut self, op: Op) -> Input {
        self.call.0 -= 1;
        Input::Call { call: self.call, op: Arc::new(op) }
    }

    /// Makes a call, and returns its outcome if it completes immediately.
    fn call(&mut self, op: Op) -> Option<Outcome> {
        let input = self.calling(op);
        self.step(input).into_iter().find_map(|effect| {
            let Effect::Return { call, outcome } = effect else { return None };
            (call == self.call).then_some(outcome)
        })
    }
}

/// Builds a response that has only `error` in each of its parts.
fn bare_answer(request: &Request, error: ErrorCode) -> Option<Response> {
    served(request, error).or_else(|| coordinated(request, error))
}
