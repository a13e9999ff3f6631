//! Lets the application run on the simulated clock, and skips the time in which it waits.

use std::time::{Duration, Instant as RealInstant};

use seedlog::message::Api;
use seedlog::time::Instant;
use seedlog_clock::Idle;

use super::{Driver, POLL_INTERVAL};
use crate::clock::Schedule;
use crate::cluster::Firing;
use crate::event::EventKind;
use crate::history::History;
use crate::trial::error::Stop;
use crate::trial::machine::Wait;

/// The real time between two looks at a busy application. Most of its wake-ups take the shorter.
const MIN_PAUSE: Duration = Duration::from_micros(150);
const MAX_PAUSE: Duration = Duration::from_millis(2);
/// An ordered schedule lets events overlap once the application has been busy for this long.
const MAX_BUSY_TIME: Duration = Duration::from_millis(500);
/// The longest real time between two polls of the trial, which also notice an abort.
const MAX_REAL_TIME: Duration = Duration::from_millis(100);
/// If the trial's deadline is further away, nothing has happened for some seconds.
const LONG_WAIT: Duration = Duration::from_secs(1);
/// In a long wait, timers and Kafka's responses come together. They are late by at most this
/// fraction of the time until the deadline, and by at most this much.
const SLACK_DIVISOR: u32 = 20;
const MAX_SLACK: Duration = Duration::from_millis(100);
/// The most slack while the application is at rest.
const RESTING_SLACK: Duration = Duration::from_millis(500);
/// While the trial waits for a timeout, the slack grows with the time in which the application has
/// only polled. Clients send a heartbeat every 3 s by default, and a session lasts at least 6 s.
const TIMEOUT_SLACK: Duration = Duration::from_secs(1);
const POLLING_DIVISOR: u32 = 4;
/// An application polls if it sets this many short timers in a row without any progress, as
/// KafkaJS always does. Those timers get some slack in any wait.
const POLLING_TIMERS: u32 = 8;
const SHORT_TIMER: Duration = Duration::from_micros(1_200);
const POLLING_SLACK: Duration = Duration::from_millis(10);
/// The speed is measured until this much is skipped, or up to a limit of CPU time or real time.
const MEASURED_TIME: Duration = Duration::from_secs(20);
const MAX_MEASURED_CPU_TIME: Duration = Duration::from_secs(3);
const MAX_MEASURED_REAL_TIME: Duration = Duration::from_secs(30);
/// An outside server holds the clock without any CPU time, so this part of the real time counts.
const HELD_TIME_DIVISOR: u32 = 2;

/// Returns how late timers may be until a deadline that is `length` away.
fn slack(wait: Wait, length: Duration, polling_time: Duration) -> Duration {
    let most = if wait == Wait::LateOutput { RESTING_SLACK } else { MAX_SLACK };
    let usual = if length > LONG_WAIT { most.min(length / SLACK_DIVISOR) } else { Duration::ZERO };
    if wait != Wait::Timeout || polling_time < LONG_WAIT {
        return usual;
    }
    usual.max(TIMEOUT_SLACK.min(polling_time / POLLING_DIVISOR).min(length))
}

/// Returns for how long the application has done nothing but empty fetches and heartbeats.
fn polling_time(history: &History, now: Instant) -> Duration {
    let requests = history.requests.iter().filter(|(kind, _)| {
        !matches!(kind.api, Api::Fetch | Api::Heartbeat | Api::ConsumerGroupHeartbeat)
    });
    let times = (requests.map(|(_, at)| *at))
        .chain(history.calls().last().map(|call| call.at))
        .chain(history.events.last().map(|event| event.at));
    now.since(times.fold(history.active, Instant::max).min(now))
}

/// Returns whether an attempt to reach a dependency has just failed.
fn is_retrying(history: &History, now: Instant) -> bool {
    let call = history.calls().last().and_then(|call| call.failure.as_ref());
    let connection =
        history.events.last().filter(|event| matches!(event.kind, EventKind::Unreachable(_)));
    let failed_at = call.map(|failure| failure.at).max(connection.map(|event| event.at));
    failed_at.is_some_and(|at| now < at + MAX_SLACK * 2)
}

pub struct Skipping {
    pub idle_speed: Option<u32>,
    short_timers: u32,
    last_idle: RealInstant,
    last_look: RealInstant,
}

impl Skipping {
    pub fn new() -> Skipping {
        let now = RealInstant::now();
        Skipping { idle_speed: None, short_timers: 0, last_idle: now, last_look: now }
    }

    /// Returns how much to skip if the application's next timer is due after some time.
    fn step(&mut self, timer: Duration, slack: Duration) -> Duration {
        self.short_timers =
            if timer <= SHORT_TIMER { self.short_timers.saturating_add(1) } else { 0 };
        if !slack.is_zero() {
            timer.max(slack)
        } else if self.short_timers > POLLING_TIMERS {
            POLLING_SLACK
        } else {
            timer
        }
    }
}

/// What the trial must learn of before its deadline.
#[derive(PartialEq, Eq)]
struct Progress {
    active: Instant,
    joined: Instant,
    exits: usize,
    tables_read_at: Option<Instant>,
}

impl Driver<'_> {
    fn progress(&mut self) -> Progress {
        let history = self.trial.history();
        Progress {
            active: history.active,
            joined: history.joined,
            exits: self.instances.exits(),
            tables_read_at: self.stores.read_at,
        }
    }

    /// `--check` and `--reset` run in real time.
    fn runs_script(&self) -> bool {
        self.preparation.is_some() || self.sink.as_ref().is_some_and(|sink| sink.running.is_some())
    }

    fn is_ordered(&self) -> bool {
        self.context.schedule != Schedule::Overlapping
            && !self.runs_script()
            && self.skipping.last_idle.elapsed() < MAX_BUSY_TIME
    }

    /// Lets the application run until the deadline, until it makes progress, or until a rule fires.
    pub(super) fn serve_skipping(&mut self, deadline: Instant) -> Result<Vec<Firing>, Stop> {
        let started = self.cluster.now();
        let real_start = RealInstant::now();
        let before = self.progress();
        let wait = self.trial.wait();
        let mut until = deadline.min(self.source.deadline().unwrap_or(deadline));
        until = until.min(self.prober.deadline.take().unwrap_or(until));
        if let Some(steps) = &self.steps {
            let soon = (!steps.finished.is_empty()).then_some(started + POLL_INTERVAL);
            until = steps.deadline().into_iter().chain(soon).fold(until, Instant::min);
        }
        let mut firings = Vec::new();
        loop {
            let mut idle = self.clock.idle();
            if self.release_commits()? {
                idle = None;
            }
            firings.extend(self.proxies.poll(self.trial.history_mut(), self.cluster.now()));
            if self.progress() != before || self.runs_script() {
                self.skipping.short_timers = 0;
                until = until.min(started + POLL_INTERVAL);
            }
            let is_due = self.cluster.now() >= until || real_start.elapsed() >= MAX_REAL_TIME;
            let is_ordered = self.is_ordered();
            if !firings.is_empty() && (idle.is_some() || !is_ordered) {
                // The time of the cluster must not be before that of a call.
                self.cluster.catch_up();
                firings.extend(self.cluster.record(self.trial.history_mut()));
                return Ok(firings);
            }
            let Some(idle) = idle else {
                firings.extend(self.serve_busy(is_ordered)?);
                if is_due && !is_ordered {
                    return Ok(firings);
                }
                continue;
            };
            self.skipping.last_idle = RealInstant::now();

            if self.cluster.deliver() || self.proxies.release_next() {
                firings = self.cluster.record(self.trial.history_mut());
            } else if is_due && !self.cluster.keeps_responses() {
                return Ok(firings);
            } else {
                let limit = if is_due { self.cluster.now() + POLL_INTERVAL } else { until };
                let polling_time = polling_time(self.trial.history(), self.cluster.now());
                firings =
                    self.skip(idle, limit, slack(wait, until.since(started), polling_time))?;
            }
            // An exchange of messages need never end.
            if is_due && (!is_ordered || real_start.elapsed() >= MAX_BUSY_TIME) {
                return Ok(firings);
            }
        }
    }

    /// Waits a moment for a busy application.
    fn serve_busy(&mut self, is_ordered: bool) -> Result<Vec<Firing>, Stop> {
        let mut pause = (self.skipping.last_idle.elapsed() / 2).clamp(MIN_PAUSE, MAX_PAUSE);
        if self.skipping.last_look.elapsed() >= MAX_PAUSE {
            self.skipping.last_look = RealInstant::now();
            // Their results hold the clock.
            self.poll_source_and_tables()?;
        }
        pause = pause.min(self.poll_guard()?);
        if is_ordered {
            std::thread::sleep(pause);
            return Ok(Vec::new());
        }
        while self.proxies.release_next() {}
        Ok(self.cluster.poll(self.trial.history_mut(), pause))
    }

    fn time_of_deadline(&self, deadline: Option<RealInstant>) -> Instant {
        // The cluster's time has whole microseconds, and must not stay short of the deadline.
        deadline.map_or(Instant::FAR, |time| self.cluster.time_of(time + Duration::from_micros(1)))
    }

    fn skip(&mut self, idle: Idle, limit: Instant, slack: Duration) -> Result<Vec<Firing>, Stop> {
        if self.runs_script() || !self.trial.may_skip() {
            let pause = MAX_PAUSE.min(self.poll_guard()?);
            return Ok(self.cluster.poll(self.trial.history_mut(), pause));
        }
        let now = self.cluster.now();
        let wakeup = self.time_of_deadline(idle.deadline).min(limit);
        // A loop that counts its sleeps or its attempts would take many times as long with slack.
        let limit = self.time_of_deadline(idle.sleep_deadline).min(limit);
        let slack = if is_retrying(self.trial.history(), now) { Duration::ZERO } else { slack };
        let step = self.skipping.step(wakeup.since(now), slack);
        self.cluster.skip(now + slack, limit.min(now + step));
        Ok(self.cluster.record(self.trial.history_mut()))
    }

    /// Lets a finished run go on for a moment, to learn what a long wait will cost.
    pub(super) fn measure_idle_speed(&mut self) -> Result<(), Stop> {
        let history = self.trial.history().clone();
        let started = RealInstant::now();
        let skipped_before = self.clock.skipped();
        let cpu_time_before = self.clock.cpu_time();
        loop {
            if (self.context.workspace.is_interrupted)() {
                return Err(Stop::Aborted);
            }
            self.serve_skipping(self.cluster.now() + LONG_WAIT * 2)?;
            let skipped = self.clock.skipped() - skipped_before;
            let mut cost = self.clock.cpu_time().saturating_sub(cpu_time_before);
            if history.has_outside_server {
                cost = cost.max(started.elapsed() / HELD_TIME_DIVISOR);
            }
            if skipped >= MEASURED_TIME
                || cost >= MAX_MEASURED_CPU_TIME
                || started.elapsed() >= MAX_MEASURED_REAL_TIME
            {
                let speed = skipped.as_micros() / cost.as_micros().max(1);
                self.skipping.idle_speed = Some(u32::try_from(speed).unwrap_or(u32::MAX));
                if self.trial.history().evaluations.violation.is_none() {
                    *self.trial.history_mut() = history;
                }
                return Ok(());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timers_are_late_only_in_a_long_wait_or_while_the_application_polls() {
        let mut skipping = Skipping::new();
        let mut step = |timer, wait| {
            let slack = slack(Wait::Application, Duration::from_secs(wait), Duration::MAX);
            skipping.step(Duration::from_millis(timer), slack).as_millis()
        };
        assert!((0..100).all(|_| step(5, 1) == 5));
        assert!((0..POLLING_TIMERS).all(|_| step(1, 1) == 1));
        assert_eq!([step(1, 1), step(5, 1), step(1, 1)], [10, 5, 1]);
        assert_eq!([step(5, 9), step(170, 9)], [100, 170]);
    }

    #[test]
    fn the_slack_grows_only_at_rest_or_while_a_polling_application_waits_for_a_timeout() {
        let millis = |wait, length, polling_time| {
            slack(wait, Duration::from_secs(length), Duration::from_secs(polling_time)).as_millis()
        };
        assert_eq!(millis(Wait::Application, 10, 600), 100);
        assert_eq!([10, 1].map(|length| millis(Wait::LateOutput, length, 0)), [500, 0]);
        assert_eq!([0, 2, 600].map(|time| millis(Wait::Timeout, 10, time)), [100, 500, 1_000]);
    }
}
