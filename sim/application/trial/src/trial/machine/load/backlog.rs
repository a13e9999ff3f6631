//! Writes many inputs while the application's Fetch requests wait, so that it finds all at once.
//!
//! A fast application finishes a backlog before another instance has started. So more inputs arrive
//! when one joins the group, just before a heartbeat tells the old member of the rebalance.

use std::ops::Range;
use std::time::Duration;

use seedlog::message::Api;
use seedlog::time::Instant;
use seedlog_serve::{ClientEffect, ClientRule, Control};
use tracing::debug;

use super::{FaultStage, is_received};
use crate::baseline::Baseline;
use crate::event::EventKind;
use crate::fault::Trigger;
use crate::instance::Instance;
use crate::pace::Pace;
use crate::spec::Transport;
use crate::trial::error::Fatal;
use crate::trial::machine::app::App;
use crate::trial::machine::progress::has_output;

/// The most inputs in one step, during which the cluster does not respond.
const MAX_CHUNK: usize = 12_000;
/// No usual client times out a request that waits for this long.
const MAX_HOLD: Duration = Duration::from_secs(4);
/// How long the application gets to fetch the first of the inputs.
const FETCH_TIMEOUT: Duration = Duration::from_millis(600);
/// Members send a heartbeat every 3 or 5 s by default.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(6);
const MAX_REFILLS: usize = 2;
const MAX_REFILL: usize = 1_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    New,
    Writing { unwritten: usize },
    AwaitingFetch,
    Delivered,
    AwaitingHeartbeat,
}

pub struct Backlog {
    inputs: usize,
    record_bytes: usize,
    /// The size of a first burst, which completes the Fetch requests that the brokers already have.
    first_burst: usize,
    name: String,
    /// The rule that holds requests now.
    rule: Option<String>,
    phase: Phase,
    since: Instant,
    /// The inputs of the backlog, or of its last refill.
    written: Range<usize>,
    refills: usize,
    /// The number of events in the history that need no refill.
    seen_events: usize,
}

impl Backlog {
    pub fn new(baseline: &Baseline, inputs: usize, record_bytes: usize, name: &str) -> Backlog {
        Backlog {
            inputs,
            record_bytes,
            first_burst: Pace::of(baseline).burst,
            name: name.into(),
            rule: None,
            phase: Phase::New,
            since: Instant::ZERO,
            written: 0..0,
            refills: 0,
            seen_events: 0,
        }
    }

    /// A rule must be there before the application has the records, and a signal must follow them.
    pub fn is_ready_for(&self, trigger: &Trigger) -> bool {
        match self.phase {
            Phase::New | Phase::Writing { .. } => false,
            Phase::AwaitingFetch => *trigger != Trigger::Inputs,
            Phase::Delivered | Phase::AwaitingHeartbeat => true,
        }
    }

    /// Returns whether it has inputs to deliver.
    pub fn feed(
        &mut self,
        app: &mut App<'_>,
        stage: FaultStage,
        left: usize,
    ) -> Result<bool, Fatal> {
        if let Some(phase) = self.next_phase(app, stage, left)? {
            debug!(?phase, "the backlog enters a phase");
            self.phase = phase;
            self.since = app.now();
        }
        Ok(self.phase != Phase::Delivered)
    }

    fn next_phase(
        &mut self,
        app: &mut App<'_>,
        stage: FaultStage,
        left: usize,
    ) -> Result<Option<Phase>, Fatal> {
        Ok(match self.phase {
            Phase::New => Some(self.begin(app, left)?),
            Phase::Writing { unwritten } => self.write_chunk(app, unwritten.min(left))?,
            Phase::AwaitingFetch => self.await_fetch(app),
            Phase::Delivered if stage == FaultStage::Active => self.hold_heartbeat(app),
            Phase::Delivered => None,
            Phase::AwaitingHeartbeat => self.refill(app, left)?,
        })
    }

    fn begin(&mut self, app: &mut App<'_>, left: usize) -> Result<Phase, Fatal> {
        if app.test.transport != Transport::Kafka {
            self.write_at_once(app, self.inputs.min(left))?;
            return Ok(Phase::AwaitingFetch);
        }
        self.hold(app, "*", Api::Fetch);
        app.write(self.first_burst.min(left))?;
        self.written.start = app.history.inputs().len();
        Ok(Phase::Writing { unwritten: self.inputs })
    }

    fn write_at_once(&mut self, app: &mut App<'_>, count: usize) -> Result<(), Fatal> {
        self.written.start = app.history.inputs().len();
        app.write(count)?;
        self.written.end = app.history.inputs().len();
        app.allow_work(count);
        Ok(())
    }

    fn write_chunk(&mut self, app: &mut App<'_>, unwritten: usize) -> Result<Option<Phase>, Fatal> {
        app.allow_work(self.inputs);
        if app.clock.has_reached(self.since + MAX_HOLD) {
            self.release(app);
        }
        if app.status.is_sending {
            return Ok(None);
        } else if unwritten == 0 {
            self.written.end = app.history.inputs().len();
            self.release(app);
            return Ok(Some(Phase::AwaitingFetch));
        }
        let count = unwritten.min(MAX_CHUNK);
        app.write_padded(count, self.record_bytes)?;
        self.phase = Phase::Writing { unwritten: unwritten - count };
        Ok(None)
    }

    fn await_fetch(&mut self, app: &mut App<'_>) -> Option<Phase> {
        let mut first = app.history.inputs()[self.written.clone()].iter().take(self.first_burst);
        if !first.any(is_received) && !app.clock.has_reached(self.since + FETCH_TIMEOUT) {
            return None;
        }
        self.release(app);
        self.seen_events = app.history.events.len();
        Some(Phase::Delivered)
    }

    /// Holds the next heartbeat of a member if another has joined or left after the backlog.
    fn hold_heartbeat(&mut self, app: &mut App<'_>) -> Option<Phase> {
        let member = self.member_before_rebalance(app)?;
        let last = self.written.clone().next_back()?;
        let is_finished =
            app.history.is_passed(last) || has_output(app.test, &app.history.inputs()[last]);
        if !is_finished || self.refills == MAX_REFILLS {
            return None;
        }
        self.refills += 1;
        let is_classic = app.history.has_sent(member.process(), Api::JoinGroup);
        let api = if is_classic { Api::Heartbeat } else { Api::ConsumerGroupHeartbeat };
        self.hold(app, &member, api);
        Some(Phase::AwaitingHeartbeat)
    }

    fn member_before_rebalance(&mut self, app: &App<'_>) -> Option<Instance> {
        let events = &app.history.events;
        let first = std::mem::replace(&mut self.seen_events, events.len());
        let change = events[first..].iter().find(|event| {
            let client = app.history.clients.get(&event.instance);
            let is_new = client.is_none_or(|client| client.positions.is_empty());
            event.kind == EventKind::Left || (event.kind == EventKind::Joined && is_new)
        })?;
        let mut running = app.supervisor.running_of(change.instance.process());
        running.find(|other| other.id != change.instance).map(|other| other.id.clone())
    }

    fn refill(&mut self, app: &mut App<'_>, left: usize) -> Result<Option<Phase>, Fatal> {
        let times_fired = self.rule.as_ref().and_then(|rule| app.status.times_fired.get(rule));
        let is_held = times_fired.is_some_and(|times| *times > 0);
        if !is_held && !app.clock.has_reached(self.since + HEARTBEAT_TIMEOUT) {
            return Ok(None);
        }
        self.write_at_once(app, self.inputs.min(MAX_REFILL).min(left))?;
        Ok(Some(Phase::AwaitingFetch))
    }

    fn hold(&mut self, app: &mut App<'_>, clients: &str, api: Api) {
        let name = format!("{}-load-{}", self.name, self.refills);
        let mut rule = ClientRule::new(name.clone(), clients.into(), api, ClientEffect::Hold);
        rule.times = None;
        app.control(Control::AddRule(rule));
        self.rule = Some(name);
    }

    fn release(&mut self, app: &mut App<'_>) {
        if let Some(rule) = self.rule.take() {
            app.control(Control::Release(rule));
        }
    }
}
