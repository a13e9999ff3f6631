//! Lets the application run on the simulated clock, and skips the time in which it waits.

use std::time::{Duration, Instant as SystemInstant};

use seedlog::message::Api;
use seedlog::time::Instant;
use seedlog_scheduler::{Activity, Controller, Idle};

use super::{Driver, POLL_INTERVAL};
use crate::cluster::Firing;
use crate::event::EventKind;
use crate::history::History;
use crate::spec::Test;
use crate::trial::error::Stop;
use crate::trial::machine::Wait;

/// The time between two looks while nothing may be skipped.
const PAUSE: Duration = Duration::from_millis(1);
/// The longest time between two polls of the trial in that state.
const MAX_BUSY_TIME: Duration = Duration::from_millis(100);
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

/// Returns whether the last call that has ended has failed.
fn has_failing_calls(history: &History) -> bool {
    let last = history.calls().iter().rfind(|it| it.executed.is_some() || it.failure.is_some());
    last.is_some_and(|call| call.failure.is_some())
}

/// Returns a number that grows with each committed input, and each record that the application
/// writes.
fn delivered(test: &Test, history: &History) -> i64 {
    let each = history.logs.iter().map(|(partition, log)| {
        if !test.is_input(&partition.topic) {
            return log.end;
        }
        history.committed(partition).into_iter().map(|committed| committed.offset).sum()
    });
    each.sum()
}

#[derive(Default)]
pub struct Skipping {
    /// The value of `Progress::active` at the previous call of `serve_skipping`.
    active: Instant,
    /// The result of [`delivered`] when the scheduler last learned of progress.
    delivered: i64,
    pub idle_speed: Option<u32>,
    short_timers: u32,
}

impl Skipping {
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

    fn runs_script(&self) -> bool {
        self.preparation.is_some() || self.sink.as_ref().is_some_and(|sink| sink.running.is_some())
    }

    /// Lets the application run until the deadline, until it makes progress, or until a rule fires.
    pub(super) fn serve_skipping(
        &mut self,
        scheduler: &Controller,
        deadline: Instant,
    ) -> Result<Vec<Firing>, Stop> {
        let started = self.cluster.now();
        let before = self.progress();
        let wait = self.trial.wait();
        // Records also move without progress, as while the application restores its state.
        let has_moved =
            std::mem::replace(&mut self.skipping.active, before.active) != before.active;
        let is_failing = has_failing_calls(self.trial.history());
        let delivered = delivered(self.context.test, self.trial.history());
        // A client fetches new inputs in the background, also while a loop retries one call.
        let may_count = !is_failing || delivered != self.skipping.delivered;
        if (may_count && self.trial.take_progress()) || (has_moved && !is_failing) {
            self.skipping.delivered = delivered;
            scheduler.note_progress();
        }
        // A script works while the application stalls, and must not be taken to spin.
        let is_stalled = self.trial.is_stalled() && !self.runs_script();
        let mut until = deadline.min(self.source.deadline().unwrap_or(deadline));
        until = until.min(self.prober.deadline.take().unwrap_or(until));
        if let Some(steps) = &self.steps {
            let soon = (!steps.finished.is_empty()).then_some(started + POLL_INTERVAL);
            until = steps.deadline().into_iter().chain(soon).fold(until, Instant::min);
        }
        loop {
            let idle = scheduler.idle(if is_stalled {
                Activity::Stalled
            } else if until.since(started) > LONG_WAIT {
                Activity::Resting
            } else {
                Activity::Working
            });
            if self.serve_debugger(scheduler, self.cluster.now())? && !scheduler.is_aborted() {
                self.cluster.catch_up();
                continue;
            }
            let has_delivered = self.cluster.deliver();
            let mut firings = self.cluster.record(self.trial.history_mut());
            let now = self.cluster.now();
            let idle_at = SystemInstant::now();
            // A query lets other threads run, so their deadlines may have changed.
            let has_released = self.release_commits()? || !idle_at.elapsed().is_zero();
            if has_released {
                self.cluster.catch_up();
            }
            firings.extend(self.proxies.poll(self.trial.history_mut(), self.cluster.now()));
            self.dump_at_request()?;
            if self.progress() != before || self.runs_script() {
                self.skipping.short_timers = 0;
                until = until.min(started + POLL_INTERVAL);
            }
            if !firings.is_empty() || now >= until || scheduler.is_aborted() {
                return Ok(firings);
            }
            match idle.filter(|_| self.trial.may_skip()) {
                _ if has_delivered || has_released => {}
                Some(idle) => {
                    let polling_time = polling_time(self.trial.history(), now);
                    let slack = slack(wait, until.since(started), polling_time);
                    firings = self.skip(scheduler, idle, until, slack)?;
                }
                None => {
                    until = until.min(now + MAX_BUSY_TIME);
                    // Their results hold the clock.
                    self.poll_source_and_tables()?;
                    firings = self.cluster.poll(self.trial.history_mut(), PAUSE);
                }
            }
            if !firings.is_empty() {
                return Ok(firings);
            }
        }
    }

    fn time_of_deadline(&self, deadline: Option<SystemInstant>) -> Instant {
        deadline.map_or(Instant::FAR, |time| self.cluster.time_of(time))
    }

    fn skip(
        &mut self,
        scheduler: &Controller,
        idle: Idle,
        limit: Instant,
        slack: Duration,
    ) -> Result<Vec<Firing>, Stop> {
        let now = self.cluster.now();
        let wakeup = self.time_of_deadline(idle.deadline).min(limit);
        // A loop that counts its sleeps or its attempts would take many times as long with slack.
        let limit = self.time_of_deadline(idle.exact_deadline).min(limit);
        let slack = if is_retrying(self.trial.history(), now) { Duration::ZERO } else { slack };
        let step = self.skipping.step(wakeup.since(now), slack);
        let limit = limit.min(now + step);
        if self.serve_debugger(scheduler, limit)? {
            // The application has other deadlines now.
            self.cluster.catch_up();
        } else {
            self.cluster.skip(now + slack, limit);
        }
        Ok(self.cluster.record(self.trial.history_mut()))
    }

    /// Lets a finished run go on for a moment, to learn what a long wait will cost.
    pub(super) fn measure_idle_speed(&mut self, scheduler: &Controller) -> Result<(), Stop> {
        let history = self.trial.history().clone();
        let skipped_before = scheduler.skipped();
        let before = scheduler.usage();
        loop {
            if scheduler.is_aborted() {
                return Err(Stop::Aborted);
            }
            self.serve_skipping(scheduler, self.cluster.now() + LONG_WAIT * 2)?;
            let skipped = scheduler.skipped() - skipped_before;
            let usage = scheduler.usage();
            let real_time = usage.real_time - before.real_time;
            let mut cost = usage.cpu_time.saturating_sub(before.cpu_time);
            if history.has_outside_server {
                cost = cost.max(real_time / HELD_TIME_DIVISOR);
            }
            if skipped >= MEASURED_TIME
                || cost >= MAX_MEASURED_CPU_TIME
                || real_time >= MAX_MEASURED_REAL_TIME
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
        let mut skipping = Skipping::default();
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
