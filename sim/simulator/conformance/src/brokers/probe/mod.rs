//! Probes a clone of a broker with rare inputs: fuzzed requests, unusual responses, broken
//! connections, pauses, and a shutdown at any time. The models check the clone's steps like any
//! others. The run is not affected.

mod requests;
mod responses;

use std::sync::Arc;

use seedlog::broker::Broker;
use seedlog::event::Event;
use seedlog::ids::{CallId, ConnId, CorrelationId};
use seedlog::machine::{Effect, Effects, FileKey, Input, Machine as _};
use seedlog::message::Request;
use seedlog::op::Op;
use seedlog::rng::Rng;
use seedlog::time::{Duration, Instant, Now};

use super::links::{CONTROLLER, LEADERS, PEERS};
use super::{Server, StepView};
use crate::context::{CheckContext, PendingObligations, Step};
use crate::requests::Requests;

/// The minimum number of steps and the minimum time between two probes, except after a rare step.
const STEPS: u32 = 192;
const TIME: Duration = Duration::from_millis(500);

/// The number of inputs in one probe.
const INPUTS: u64 = 12;
/// A pause that exceeds most broker timeouts.
const PAUSE: Duration = Duration::from_secs(6);

#[derive(Clone, Default)]
pub struct ProbeSchedule {
    /// The time of the last probe, if any.
    last: Option<Instant>,
    steps: u32,
}

impl ProbeSchedule {
    pub fn should_run(&mut self, at: StepView<'_>) -> bool {
        self.steps += 1;
        let is_due = |last| self.steps >= STEPS && at.now().since(last) >= TIME;
        let should_run = self.last.is_none_or(is_due)
            || (at.step.effects.iter().any(is_rare) && at.now().as_nanos().is_multiple_of(5));
        if should_run {
            *self = ProbeSchedule { last: Some(at.now()), steps: 0 };
        }
        should_run
    }
}

fn is_rare(effect: &Effect) -> bool {
    let Effect::Send { request, .. } = effect else {
        return matches!(effect, Effect::Note(Event::LeaderStarted { .. }));
    };
    matches!(**request, Request::BrokerRegistration(_) | Request::AllocateProducerIds(_))
}

/// The area that a probe focuses on.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Focus {
    Transactions,
    ControllerRequests,
    Fetches,
    Shutdown,
}

struct Probe {
    broker: Broker,
    server: Server,
    requests: Requests,
    focus: Focus,
    now: Now,
    rng: Rng,
}

pub fn probe_clone(server: &Server, at: StepView<'_>, cx: &mut CheckContext<'_>) {
    let mut rng = Rng::from_number(at.now().as_nanos());
    let focuses = [Focus::ControllerRequests, Focus::Shutdown, Focus::Fetches, Focus::Transactions];
    let has_transactions = requests::has_transactions(at.broker);
    let focus = focuses[rng.index(if has_transactions { 7 } else { 4 }).min(3)];
    let broker = at.broker.clone();
    let server = server.clone();
    let requests = at.requests.clone();
    let mut probe = Probe { broker, server, requests, focus, now: at.step.now, rng };
    let name = format!("a clone of {}, probed with fuzzed inputs,", cx.name);
    let cx = &mut CheckContext {
        name: &name,
        checkers: cx.checkers,
        obligations: &mut PendingObligations::default(),
    };
    for number in 0..INPUTS {
        let input = probe.draw(number);
        let out = &mut Effects::new();
        probe.broker.step(probe.now, input.clone(), out);
        probe.broker.check();
        let mut step = Step::new(at.step.scenario, probe.now, &input, out.as_slice(), false);
        probe.requests.step(&mut step, cx);
        let at = StepView { step: &step, broker: &probe.broker, requests: &probe.requests };
        if step.effects.contains(&Effect::Halt) {
            return probe.server.halts(at, cx);
        }
        probe.server.judge(at, cx);
    }
}

impl Probe {
    fn any<T: Clone>(&mut self, of: &[T]) -> Option<T> {
        (!of.is_empty()).then(|| self.rng.pick(of))
    }

    /// Picks the next input. Its connection and call ids count down, and the run's ids count up.
    fn draw(&mut self, number: u64) -> Input {
        let number = u64::MAX - number;
        let is_leaving = self.focus == Focus::Shutdown;
        let input = match self.rng.below(16) {
            0..=2 if is_leaving => {
                let op = Arc::new(self.rng.pick(&[Op::Close, Op::Close, Op::Close, Op::Flush]));
                Some(Input::Call { call: CallId(number), op })
            }
            3..=5 if is_leaving => self.disk(),
            0..=6 => self.request().map(|request| Input::Request {
                from: ConnId::inbound(number),
                correlation: CorrelationId(0),
                request: Arc::new(request),
            }),
            7..=11 => self.peer(),
            12 => {
                let outbound = self.server.links.all.iter().map(|link| link.conn);
                let all: Vec<_> = outbound.chain(self.requests.waiting().map(|it| it.0)).collect();
                self.any(&all).map(|conn| Input::Closed { conn })
            }
            13 => {
                let time = self.rng.pick(&[PAUSE, PAUSE / 100, PAUSE / 100]);
                self.pass(time);
                Some(Input::Wake)
            }
            _ => None,
        };
        input.unwrap_or_else(|| {
            let deadline = self.broker.deadline().unwrap_or_default();
            self.pass(deadline.since(self.now.mono));
            Input::Wake
        })
    }

    fn pass(&mut self, time: Duration) {
        self.now = Now { mono: self.now.mono + time, wall: self.now.wall.saturating_add(time) };
    }

    fn disk(&mut self) -> Option<Input> {
        let shutdown = &self.server.shutdown;
        if self.rng.chance(1, 16) {
            let log = self.broker.replicas().next().map(|(_, replica)| replica.log().id());
            let file = FileKey::HighWatermarks;
            return self
                .rng
                .pick(&[log.map(|log| Input::Lost { log }), Some(Input::LostFile { file })]);
        } else if shutdown.is_marking() {
            let file = self.rng.pick(&[FileKey::CleanShutdown, FileKey::HighWatermarks]);
            return Some(Input::Saved { file });
        }
        shutdown.flushes.first().map(|(log, end)| Input::Flushed { log: *log, upto: *end })
    }

    /// Opens a pending connection, or responds to the oldest request on a connection.
    fn peer(&mut self) -> Option<Input> {
        let space = match self.focus {
            Focus::Transactions => PEERS,
            Focus::Fetches => LEADERS,
            Focus::ControllerRequests | Focus::Shutdown => CONTROLLER,
        };
        let links = self.server.links.all.iter().filter(|link| link.conn.space() == space);
        let busy = links.filter(|link| !link.is_open || !link.in_flight.is_empty());
        let busy: Vec<_> = busy.map(|link| (link.conn, link.in_flight.first().cloned())).collect();
        let (conn, sent) = self.any(&busy)?;
        let Some(sent) = sent else { return Some(Input::Opened { conn }) };
        let response = Arc::new(self.respond(&sent.request)?);
        Some(Input::Response { conn, correlation: sent.id.1, response })
    }
}
