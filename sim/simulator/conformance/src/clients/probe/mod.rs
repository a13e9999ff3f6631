//! Occasionally probes a clone of a client that has just sent a request, with inputs that simulated
//! brokers and applications rarely or never produce. The run is not affected.

mod errors;
mod reader;
mod responses;
mod walk;

use std::hash::BuildHasher as _;
use std::sync::Arc;

use rustc_hash::FxBuildHasher;
use seedlog::error::ErrorCode;
use seedlog::ids::CallId;
use seedlog::machine::{Effect, Effects, Input, Machine as _};
use seedlog::message::error_response::{coordinated, served};
use seedlog::message::{Api, Request, Response};
use seedlog::op::{Op, Outcome};
use seedlog::rng::Rng;
use seedlog::time::Now;

pub use self::walk::ResponseCache;
use seedlog_cluster::cluster::Process;

use super::{ClientStep, Clients};
use crate::calls::Calls;
use crate::context::CheckContext;

/// One in this many requests triggers a probe. Frequent requests use the lower rate below.
const PROBE_ODDS: u64 = 8;
const FREQUENT_PROBE_ODDS: u64 = 64;

/// A clone of a process.
struct ClonedProcess {
    machine: Process,
    now: Now,
    rng: Rng,
    /// The id of the last call passed to the clone.
    call: CallId,
}

impl Clients {
    pub(super) fn probe_clone(
        &self,
        at: &ClientStep<'_>,
        calls: &Calls,
        machine: &Process,
        cx: &mut CheckContext<'_>,
    ) {
        let now = at.step.now;
        for effect in at.step.effects {
            let Effect::Send { conn, correlation, request } = effect else { continue };
            let periodic = [Api::Fetch, Api::Heartbeat, Api::ConsumerGroupHeartbeat, Api::Metadata];
            let odds =
                if periodic.contains(&request.api()) { FREQUENT_PROBE_ODDS } else { PROBE_ODDS };
            let seed = FxBuildHasher.hash_one((now.mono, correlation));
            let client = self.spaces.get(&conn.space()).filter(|_| seed.is_multiple_of(odds));
            let Some(client) = client else { continue };
            let mut flights = client.known.links.flights().iter();
            let flight = flights.find(|it| (it.conn, it.correlation) == (*conn, *correlation));
            let Some(flight) = flight else { continue };
            let clone = || {
                let rng = Rng::from_number(seed);
                let call = CallId(u64::MAX);
                ClonedProcess { machine: machine.clone(), now, rng, call }
            };
            let name = format!("a clone of {}, probed after {},", cx.name, request.api().name());
            let cx = &mut CheckContext {
                name: &name,
                checkers: cx.checkers,
                obligations: cx.obligations,
            };
            let is_open = !client.known.links.is_closing();
            if let Process::App(app) = machine {
                if app.journal().is_some() {
                    self.walk(clone(), flight, at, cx);
                }
            } else if matches!(machine, Process::Producer(_)) && is_open {
                clone().probe_producer(flight, &client.producer, cx);
            } else if matches!(machine, Process::Consumer(_)) {
                self.walk_consumer(clone(), at, calls, cx);
            } else if matches!(machine, Process::Admin(_)) {
                clone().probe_admin(flight, &client.admin, cx);
            }
        }
    }
}

impl ClonedProcess {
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
fn error_response(request: &Request, error: ErrorCode) -> Option<Response> {
    served(request, error).or_else(|| coordinated(request, error))
}
