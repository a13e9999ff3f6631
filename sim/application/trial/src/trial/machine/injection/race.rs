//! Delays one handler after another between two of its requests, while the others run.
//!
//! Inputs are written one at a time, so that the delayed handler is the first for its data. Each
//! decision waits until the application is at rest, so it does not depend on the machine's speed.
//! A handler that waits for a lock is at rest too.

use std::time::Duration;

use seedlog::time::Instant;
use seedlog_serve::Control;
use tracing::debug;

use super::{Injection, Victim};
use crate::call::Call;
use crate::cluster::Firing;
use crate::dependency::rule_for_other_handler;
use crate::history::History;
use crate::trial::machine::app::App;
use crate::trial::machine::clock::WaitStart;

/// The time without any request after which a handler that has begun is done or blocked.
const HANDLER_TIME: Duration = Duration::from_millis(100);
/// The most inputs that are written to find a competitor for a handler, or the next handler.
pub const MAX_INPUTS: usize = 12;
/// The calls of a delayed handler that are compared with those of the others.
const OWN_CALLS: usize = 3;
const RECENT_CALLS: usize = 200;

#[derive(Default)]
enum Phase {
    #[default]
    New,
    /// A rule waits for the next handler.
    Armed,
    Delaying(Victim),
    /// The first handler goes on, and the second is delayed.
    Switched,
}

#[derive(Default)]
pub struct Race {
    phase: Phase,
    phase_since: WaitStart,
    /// The number of handlers that were released.
    released: u64,
    /// The number of inputs that were requested in this phase.
    inputs: usize,
    pub wants_input: bool,
    /// The handler at the first and at the second point, until the next step takes it.
    arrived: Option<Victim>,
    has_other_arrived: bool,
    /// The calls and the time of the last activity, and when they last changed.
    calls: usize,
    active: Instant,
    quiet_since: WaitStart,
}

/// Returns the last calls that an instance has sent before it was delayed, the latest first.
fn calls_before<'a>(history: &'a History, victim: &'a Victim) -> impl Iterator<Item = &'a Call> {
    let recent = history.calls().iter().rev().take(RECENT_CALLS);
    recent.filter(|call| call.by == victim.instance && call.at <= victim.at).take(OWN_CALLS)
}

/// Returns whether another handler has changed what a delayed one has read.
fn has_conflict(history: &History, victim: &Victim) -> bool {
    calls_before(history, victim).filter(|call| call.is_read()).take(1).any(|read| {
        let mut recent = history.calls().iter().rev().take(RECENT_CALLS);
        recent.any(|write| {
            write.has_effect() && write.committed > Some(victim.at) && read.may_conflict_with(write)
        })
    })
}

/// Returns whether further inputs may compete with a handler. Those of another entity do not.
fn may_meet_later_inputs(history: &History, victim: &Victim) -> bool {
    let read = calls_before(history, victim).find(|call| call.is_read());
    !history.steps.exist() || read.is_some_and(|read| read.inputs.is_empty())
}

impl Race {
    pub const fn is_delaying(&self) -> bool {
        matches!(self.phase, Phase::Delaying(_))
    }

    fn enter(&mut self, app: &App<'_>, phase: Phase) {
        self.phase = phase;
        self.phase_since = app.clock.start_wait();
        self.quiet_since = self.phase_since;
        self.inputs = 0;
    }

    fn watch(&mut self, app: &App<'_>) {
        if self.calls != app.history.calls().len() || self.active != app.history.active {
            self.calls = app.history.calls().len();
            self.active = app.history.active;
            self.quiet_since = app.clock.start_wait();
        }
    }

    /// Requests an input if one is due. Returns whether more inputs may follow.
    fn feed(&mut self, app: &App<'_>) -> bool {
        if self.inputs < MAX_INPUTS && app.is_at_rest(self.quiet_since, HANDLER_TIME) {
            self.inputs += 1;
            self.wants_input = true;
            self.quiet_since = app.clock.start_wait();
        }
        self.inputs < MAX_INPUTS
    }
}

impl Injection {
    fn race_rule(&self) -> String {
        match self.race.released {
            0 => self.rule.clone(),
            number => format!("{}-{number}", self.rule),
        }
    }

    /// Takes note of a rule that has fired after the first of its race.
    pub fn on_further_firing(&mut self, firing: &Firing) {
        let rule = self.race_rule();
        if firing.rule == rule {
            self.race.arrived = Some(Victim { instance: firing.instance.clone(), at: firing.at });
        }
        self.race.has_other_arrived |= firing.rule == rule_for_other_handler(&rule);
    }

    /// Returns whether the race is over. `first` is the first delayed handler.
    pub(super) fn advance_race(&mut self, app: &mut App<'_>, first: &Victim) -> bool {
        self.race.watch(app);
        let limits = app.limits;
        let waited = app.clock.waited(self.race.phase_since);
        match &self.race.phase {
            Phase::New => self.race.enter(app, Phase::Delaying(first.clone())),
            Phase::Armed if let Some(victim) = self.race.arrived.take() => {
                self.race.enter(app, Phase::Delaying(victim));
            }
            Phase::Armed => {
                let is_exhausted = app.has_recovered()
                    && !self.race.feed(app)
                    && app.is_at_rest(self.race.quiet_since, limits.quiet);
                if is_exhausted || waited >= limits.stall + app.history.steps.wait {
                    self.release_handlers(app, &self.race_rule());
                    return true;
                }
            }
            Phase::Delaying(_) if self.race.has_other_arrived => {
                app.control(Control::Release(self.race_rule()));
                self.race.enter(app, Phase::Switched);
            }
            Phase::Delaying(victim) => {
                let victim = victim.clone();
                if self.have_others_finished(app, &victim, waited) {
                    return self.release_and_arm(app);
                }
            }
            Phase::Switched => {
                if app.is_at_rest(self.race.quiet_since, HANDLER_TIME) || waited >= limits.hold {
                    return self.release_and_arm(app);
                }
            }
        }
        false
    }

    fn have_others_finished(
        &mut self,
        app: &mut App<'_>,
        victim: &Victim,
        waited: Duration,
    ) -> bool {
        let limits = app.limits;
        let timer_time = self.planned.seconds.map(Duration::from_secs);
        let is_late = match timer_time {
            Some(time) => app.clock.has_reached(victim.at + time),
            None => waited >= limits.hold + limits.long,
        };
        if is_late || !app.supervisor.is_alive(&victim.instance) {
            return true;
        } else if has_conflict(&app.history, victim) {
            return app.is_at_rest(self.race.quiet_since, HANDLER_TIME);
        }
        let is_feeding = may_meet_later_inputs(&app.history, victim) && self.race.feed(app);
        !is_feeding && timer_time.is_none() && app.is_at_rest(self.race.quiet_since, limits.quiet)
    }

    /// Lets the delayed handlers go on. Returns whether they were the last.
    fn release_and_arm(&mut self, app: &mut App<'_>) -> bool {
        let rule = self.race_rule();
        debug!(rule, "the other handlers have had their turn");
        self.race.released += 1;
        self.race.has_other_arrived = false;
        let is_last = self.race.released >= self.planned.attempts.unwrap_or(1);
        if !is_last {
            app.actions.extend(self.trigger_action(&self.race_rule()));
            self.race.enter(app, Phase::Armed);
        }
        self.release_handlers(app, &rule);
        is_last
    }

    fn release_handlers(&self, app: &mut App<'_>, rule: &str) {
        app.control(Control::Release(rule.into()));
        if self.planned.other.is_some() {
            app.control(Control::Release(rule_for_other_handler(rule)));
        }
    }
}

impl App<'_> {
    /// Returns whether the application has only waited for some time. Skipped time proves that,
    /// however busy the machine is.
    fn is_at_rest(&self, since: WaitStart, time: Duration) -> bool {
        let real_time = if self.is_simulated() { time + self.limits.short } else { time };
        self.clock.skipped(since) >= time || self.clock.waited(since) >= real_time
    }
}
