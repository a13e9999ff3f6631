//! A short run that shows which topics an application uses.
//!
//! It first sends nothing, which shows late listeners and periodic writes. Each possible input
//! topic then gets a turn, unless an earlier turn has made the application write to it.

use std::time::Duration;

use seedlog::ids::TopicName;
use seedlog::time::Instant;
use tracing::debug;

use super::app::App;
use super::clock::WaitStart;
use super::io::Action;
use super::normal::is_blocked;
use crate::discovery::FirstRun;
use crate::history::{History, Observation, Trace, Turn};
use crate::inputs::Input;
use crate::spec::Transport;
use crate::trial::error::{Stall, Stop};

/// A wait that ends after some time of the application, or after less if that is not skipped.
#[derive(Clone, Copy)]
struct Wait {
    total: Duration,
    real: Duration,
}

/// Kafka Streams flushes every 30 s, and Kafka Connect every 60 s.
const QUIET: Wait = Wait { total: Duration::from_secs(65), real: Duration::from_secs(3) };
const START: Wait = Wait { real: Duration::from_secs(8), ..QUIET };
/// The wait for an application that has shown no reason not to start.
const SLOW_START: Wait = Wait { real: Duration::from_secs(30), ..QUIET };
/// A scheduler may write the outputs.
const FIRST_OUTPUT: Wait = Wait { total: Duration::from_secs(330), ..START };
/// The limit of a phase in which the application never becomes idle.
const PHASE: Wait = Wait { total: Duration::from_mins(10), real: Duration::from_secs(20) };
const LONGEST_START: Wait = Wait { real: Duration::from_mins(1), ..PHASE };

impl Wait {
    fn is_over(self, app: &App<'_>, start: WaitStart) -> bool {
        let least = if app.test.spec.idle.is_some() { app.test.idle } else { Duration::ZERO };
        let waited = app.clock.waited(start);
        let skipped = app.clock.skipped(start);
        // An application that wakes up often seems busy, and is slow to simulate.
        let is_costly = app.clock.passed(start).saturating_sub(skipped) >= self.real;
        let total = if is_costly { self.total / 2 } else { self.total };
        waited >= total.max(least) || waited.saturating_sub(skipped) >= self.real.max(least)
    }
}

/// Changes whenever the application does something new.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Activity {
    kinds: usize,
    last_record: Instant,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Starting,
    Preparing,
    Turn,
}

#[derive(Default)]
pub struct Discovering {
    phase: Phase,
    phase_start: WaitStart,
    activity: Activity,
    quiet_since: WaitStart,
    /// When the current turn ended, apart from a read of the sink and the tables.
    turn_end: Option<Instant>,
    /// The inputs of the topics that have had no turn.
    unsent: Vec<Input>,
}

impl Discovering {
    /// Returns whether the run has settled.
    pub fn poll(&mut self, app: &mut App<'_>) -> Result<bool, Stop> {
        if app.supervisor.is_held && app.supervisor.running().next().is_none() {
            return Err(Stall::KeepsExiting.into());
        }
        if app.history.traffic.topics.is_empty() && !app.have_all_started() && is_blocked(app) {
            return end(app);
        }
        self.watch(app);
        let phase = self.phase;
        match phase {
            Phase::Starting if self.has_started(app) => {
                if app.supervisor.is_held || next_topic(app).is_none() {
                    return end(app);
                }
                self.enter(app, Phase::Preparing);
            }
            Phase::Preparing if app.are_inputs_allowed => {
                let passes = if app.inputs.is_fixed { 2 } else { 1 };
                self.unsent = app.add_inputs(passes * app.inputs.count(), 0)?;
                return self.begin_turn(app);
            }
            Phase::Preparing => {
                app.actions.push(Action::PrepareInputs);
                app.needs_real_time = true;
            }
            Phase::Turn if self.is_turn_over(app) => return self.begin_turn(app),
            Phase::Starting | Phase::Turn => {}
        }
        Ok(false)
    }

    fn enter(&mut self, app: &mut App<'_>, phase: Phase) {
        debug!(?phase, "the run for discovery enters a phase");
        self.phase = phase;
        self.turn_end = None;
        self.phase_start = app.clock.start_wait();
        self.quiet_since = self.phase_start;
        app.clock.refine();
    }

    fn watch(&mut self, app: &App<'_>) {
        let history = &app.history;
        let activity = Activity {
            kinds: history.requests.len() + history.traffic.topics.len(),
            last_record: if self.phase == Phase::Turn { history.active } else { Instant::ZERO },
        };
        if activity != self.activity {
            self.activity = activity;
            self.quiet_since = app.clock.start_wait();
        }
    }

    fn has_started(&self, app: &App<'_>) -> bool {
        let history = &app.history;
        let may_lack_topic = history.traffic.lists_all_topics
            || history.absent_topics.iter().any(|topic| history.partition_count(topic) == 0);
        if !(app.have_all_started() || may_lack_topic || app.supervisor.is_held) {
            return SLOW_START.is_over(app, self.quiet_since);
        }
        let wait = if app.have_all_started() { QUIET } else { START };
        wait.is_over(app, self.quiet_since) || LONGEST_START.is_over(app, self.phase_start)
    }

    fn is_turn_over(&mut self, app: &mut App<'_>) -> bool {
        let wait = if has_any_effect(&app.history) { QUIET } else { FIRST_OUTPUT };
        if wait.is_over(app, self.quiet_since) || PHASE.is_over(app, self.phase_start) {
            self.turn_end.get_or_insert(app.now());
        }
        let Some(end) = self.turn_end else { return false };
        // Tables that stay locked cannot be read.
        app.poll_read_since(end) || (app.check.is_none() && app.now() >= end + PHASE.real)
    }

    /// Returns whether the run has settled instead.
    fn begin_turn(&mut self, app: &mut App<'_>) -> Result<bool, Stop> {
        let Some(topic) = next_topic(app).filter(|_| !app.supervisor.is_held) else {
            return end(app);
        };
        let at = app.now();
        let records = self.unsent.extract_if(.., |record| record.partition.topic == topic);
        app.send(records.collect());
        for input in 0..app.history.inputs().len() {
            let Trace { key, partition, .. } = app.history.inputs()[input].clone();
            if partition.topic == topic {
                app.history.observe(Observation::StepSent { input, at, key, partition });
            }
        }
        app.history.observed.traffic.turns.push(Turn { topic, at });
        self.enter(app, Phase::Turn);
        Ok(false)
    }
}

/// Returns whether the inputs were refused, or have led to a write.
fn has_any_effect(history: &History) -> bool {
    let Some(first) = history.traffic.turns.first() else { return false };
    history.batches.first().is_some_and(|batch| batch.at >= first.at)
        || history.inputs().iter().any(|trace| {
            !trace.batches.is_empty() || !trace.calls.is_empty() || trace.failure().is_some()
        })
}

fn next_topic(app: &App<'_>) -> Option<TopicName> {
    let App { test, history, .. } = app;
    let turns = &history.traffic.turns;
    let mut waiting = test.origins();
    waiting.retain(|topic| turns.iter().all(|turn| turn.topic != *topic));
    if test.transport != Transport::Kafka {
        return waiting
            .pop()
            .filter(|_| history.server.is_some() || !test.transport.needs_server());
    }
    let run = FirstRun::of_history(history, &test.outputs);
    waiting
        .into_iter()
        .find(|topic| test.is_input(topic) && run.reads(topic) && !run.is_downstream(topic))
}

fn end(app: &App<'_>) -> Result<bool, Stop> {
    if app.supervisor.is_held {
        Err(Stall::KeepsExiting.into())
    } else if FirstRun::of_history(&app.history, &app.test.outputs).has_outputs() {
        Ok(true)
    } else {
        Err(Stall::NoProgress.into())
    }
}
