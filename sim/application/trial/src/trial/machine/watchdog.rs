//! Tells an application that has stopped working from one that waits, in one round.
//!
//! A stalled application with unfinished work gets the long wait, and once some new inputs. After
//! that it has hung. It is then restarted, which shows whether its inputs were waiting or lost. An
//! idle application without such work is restarted much sooner, and that is no failure.

use std::ops::Range;
use std::time::Duration;

use seedlog::error::ErrorCode;
use seedlog::time::Instant;
use tracing::debug;

use super::app::App;
use super::unfinished::Unfinished;
use crate::baseline::Baseline;
use crate::claim::Kind;
use crate::history::{Doubt, EventKind, Hang, History, Signature};
use crate::pace::Limits;
use crate::trial::error::Stall;
use crate::verdict::{Waits, extra_tables, missing};

/// The time after the long wait in which the sink is read, and a loss is judged.
const JUDGING_TIME: Duration = Duration::from_secs(30);
/// The time in which new inputs are written.
const ARRIVAL_TIME: Duration = Duration::from_secs(15);
/// Even with the real clock, an application may back off for long after a fault of this length.
const LONG_FAULT: Duration = Duration::from_mins(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Advice {
    Continue,
    /// New inputs would show whether the application still works.
    WriteInputs,
}

/// The restart after a long wait.
struct Restart {
    at: Instant,
    missing: Vec<usize>,
}

/// The state near the end of the long wait. It counts even if the application then continues.
struct Overdue {
    hang: Hang,
    last_progress: Instant,
}

pub struct Watchdog<'a> {
    pub baseline: &'a Baseline,
    pub unfinished: Unfinished,
    /// Whether a long wait is in progress.
    pub is_waiting: bool,
    pub has_restarted: bool,
    has_requested_inputs: bool,
    /// The stall before those inputs. Their arrival alone counts as progress.
    first_stall: Option<Range<Instant>>,
    had_long_fault: bool,
    hang: Option<Restart>,
    overdue: Option<Overdue>,
    next_poll: Instant,
}

fn claims_progress(app: &App<'_>) -> bool {
    Kind::Stuck.bound(&app.test.claims).is_some()
}

/// After a send that cannot be retried, Kafka Connect reports its task as failed, and waits for a
/// restart. That is its form of exiting with an error.
fn has_failed_task(app: &App<'_>, baseline: &Baseline) -> bool {
    const FATAL: [ErrorCode; 2] =
        [ErrorCode::TopicAuthorizationFailed, ErrorCode::UnknownServerError];
    let signatures = &baseline.history.signatures;
    app.history.batches.iter().any(|batch| {
        batch.failure().is_some_and(|reply| FATAL.contains(&reply.error))
            && signatures.get(batch.by.process()).is_some_and(Signature::is_source_connector)
            && app.supervisor.is_alive(&batch.by)
    })
}

/// Returns the most real time that a long wait takes.
fn real_wait(app: &App<'_>) -> Duration {
    Limits::REAL_WAIT.max(app.limits.start)
}

fn long_wait(app: &App<'_>) -> Duration {
    if app.is_simulated() { Limits::LONG_WAIT.max(app.limits.start) } else { real_wait(app) }
}

impl<'a> Watchdog<'a> {
    /// `first` is the first input to judge.
    pub fn new(baseline: &'a Baseline, first: usize) -> Watchdog<'a> {
        Watchdog {
            baseline,
            unfinished: Unfinished::new(baseline, first),
            is_waiting: false,
            has_restarted: false,
            has_requested_inputs: false,
            first_stall: None,
            had_long_fault: false,
            hang: None,
            overdue: None,
            next_poll: Instant::ZERO,
        }
    }

    /// Takes the place of `poll` while a fault is active. `longest` is the longest that has fired.
    pub fn on_fault(&mut self, history: &History, longest: Duration) {
        self.is_waiting = false;
        self.overdue = None;
        self.had_long_fault |= longest >= LONG_FAULT;
        self.unfinished.on_fault(history);
    }

    /// Returns whether a violation needs the long wait, because a late output would remove it.
    fn awaits_output(&self, app: &App<'_>) -> bool {
        (app.is_simulated() || self.had_long_fault)
            && self.unfinished.judgment.lacks_output(&app.test.claims)
    }

    /// Returns whether the leases of an outside server have yet to get their real time. That comes
    /// first, so that the application has the skipped time to notice.
    pub fn awaits_outside_server(&self, app: &App<'_>) -> bool {
        app.history.has_outside_server
            && self.awaits_output(app)
            && app.clock.stalled_unskipped() < app.limits.long
    }

    /// Returns whether the application has had the time for the outputs that are missing.
    pub fn may_accuse(&self, app: &mut App<'_>) -> bool {
        !self.awaits_output(app)
            || (!self.awaits_outside_server(app) && app.poll_stalled_for(long_wait(app)))
    }

    /// Returns whether a restart would neither hide a hang nor interrupt a late retry.
    pub fn may_restart(&self, app: &mut App<'_>) -> bool {
        let needs_long_wait = (app.is_simulated() || self.had_long_fault)
            && self.unfinished.has_work(&app.history)
            && Kind::Lost.bound(&app.test.claims) == Some(0);
        if self.hang.is_some() {
            return true;
        }
        // A restart could free a stuck partition, and the claim on progress would then hold.
        let would_hide_stall = !self.unfinished.stuck.is_empty() && claims_progress(app);
        if app.may_be_working() || would_hide_stall {
            return false;
        }
        !needs_long_wait || app.poll_stalled_for(long_wait(app))
    }

    /// Removes the doubt about a hang if the final judgment explains it.
    pub fn review_hang(&self, app: &mut App<'_>) {
        let Some(Restart { at, missing }) = &self.hang else { return };
        let is_explained = if missing.is_empty() {
            self.unfinished.judgment.lacks_output(&app.test.claims)
        } else {
            let waits = Waits::new(self.baseline, &app.history);
            !missing.iter().any(|input| waits.has_waited(*input, *at))
        };
        if is_explained {
            app.history.observed.doubt = None;
        }
    }

    /// Gives the round time to end after every input is decided. The application may have been idle
    /// for long by then, and that is no stall.
    pub fn postpone(&mut self, app: &App<'_>) {
        self.next_poll = app.now() + app.limits.stall;
    }

    /// Records the hang of an application that has exited or continued at the end of the long wait.
    /// Both happen when the brokers close its idle connections.
    pub fn notice_late_recovery(&mut self, app: &mut App<'_>) {
        let Some(Overdue { hang, last_progress }) = &self.overdue else { return };
        let mut events = app.history.events.iter().rev().take_while(|event| event.at > hang.at);
        let has_exited = events.any(|event| matches!(event.kind, EventKind::Exited(_)));
        let has_continued = app.clock.last_progress() > *last_progress;
        if has_exited || (has_continued && app.now() >= hang.since + long_wait(app)) {
            app.history.observed.hang = self.overdue.take().map(|overdue| overdue.hang);
        } else if has_continued {
            self.overdue = None;
        }
    }

    /// Restarts an application that makes no progress, and ends the trial if that does not help.
    pub fn poll(&mut self, app: &mut App<'_>) -> Result<Advice, Stall> {
        let limit = if app.have_all_started() { app.limits.stall } else { app.limits.start };
        let is_stalled = app.clock.waited(app.clock.stalled_since()) >= limit
            || app.clock.stalled().max(app.clock.stalled_unskipped()) >= real_wait(app);
        if !is_stalled {
            self.is_waiting &= self.has_requested_inputs;
            return Ok(Advice::Continue);
        }
        app.needs_real_time |= self.is_waiting
            && app.history.has_outside_server
            && app.clock.stalled() >= long_wait(app) + JUDGING_TIME;
        if app.now() < self.next_poll {
            return Ok(Advice::Continue);
        }
        let interval = app.clock.resolution().max(Duration::from_secs(1)) / 2;
        self.next_poll = app.now() + interval.max(app.scan_interval());
        if !app.history.inputs().is_empty() {
            app.read_sink();
        }
        if app.may_be_working() {
            return Ok(Advice::Continue);
        }
        self.unfinished.update(app, self.baseline);
        let watches_hangs = self.hang.is_none() && (app.is_simulated() || claims_progress(app));
        let is_unfinished = self.unfinished.has_work(&app.history) || !app.are_inputs_allowed;
        self.is_waiting = (watches_hangs && is_unfinished) || self.awaits_output(app);
        if is_unfinished && !self.has_restarted && has_failed_task(app, self.baseline) {
            self.is_waiting = false;
            self.restart(app, limit)?;
        } else if watches_hangs && !self.has_requested_inputs && self.needs_inputs(app) {
            self.has_requested_inputs = true;
            self.first_stall = Some(app.clock.last_progress()..app.now());
            return Ok(Advice::WriteInputs);
        } else if self.is_waiting {
            self.wait(app)?;
        } else if app.clock.stalled() >= real_wait(app) && self.hang.is_some() {
            return Err(self.give_up(app));
        } else if is_idle_for(app, limit) {
            self.restart(app, limit)?;
        }
        Ok(Advice::Continue)
    }

    /// A hang shows only if inputs wait. And an application that has dropped its last inputs looks
    /// as if it hung, until it commits a later one.
    fn needs_inputs(&self, app: &App<'_>) -> bool {
        if self.unfinished.stuck.is_empty() {
            return !app.are_inputs_allowed || !app.has_recovered();
        }
        app.clock.stalled() >= long_wait(app) / 5
            || app.clock.stalled_unskipped() >= app.limits.stall
    }

    /// Continues the long wait, and records its result.
    fn wait(&mut self, app: &mut App<'_>) -> Result<(), Stall> {
        // A broker closes idle connections after as long as the wait, which ends some hangs.
        app.poll_stalled_for(long_wait(app));
        let is_over = app.clock.stalled() >= long_wait(app) + JUDGING_TIME
            && !app.may_have_worked_within(JUDGING_TIME);
        if self.hang.is_none() && app.history.hang.is_none() && claims_progress(app) {
            self.overdue = self.prove_overdue(app);
        }
        let unskipped = app.clock.stalled_unskipped();
        let is_outside = app.history.has_outside_server && claims_progress(app);
        // On a busy machine, skipping works and takes longer.
        let cannot_skip = unskipped >= real_wait(app) + JUDGING_TIME
            && app.clock.skipped(app.clock.stalled_since()) < app.clock.stalled() / 2;
        if !is_over && app.is_simulated() && cannot_skip {
            app.history.observed.doubt = Some(Doubt::NoSkipping(unskipped));
            return Err(Stall::NoProgress);
        } else if !is_over || (is_outside && unskipped < real_wait(app)) {
            return Ok(());
        } else if self.hang.is_some() {
            return Err(self.give_up(app));
        }
        self.overdue = None;
        let waited = app.clock.stalled();
        debug!(?waited, stuck = self.unfinished.stuck.len(), "the application has hung");
        if claims_progress(app) {
            match self.prove_hang(app) {
                Ok(hang) => app.history.observed.hang = Some(hang),
                Err(doubt) => app.history.observed.doubt = Some(doubt),
            }
        }
        self.hang = Some(Restart { at: app.now(), missing: self.unfinished.missing_inputs() });
        self.restart(app, waited)
    }

    /// Returns the hang of the inputs that have waited for almost the whole long wait.
    fn prove_overdue(&self, app: &App<'_>) -> Option<Overdue> {
        let last_progress = app.clock.last_progress();
        let first_stall = self.first_stall.clone();
        let since = first_stall
            .filter(|stall| last_progress < stall.end + ARRIVAL_TIME)
            .map_or(last_progress, |stall| stall.start);
        if app.now().since(since) < long_wait(app) - JUDGING_TIME {
            return None;
        }
        let mut hang = Hang { since, ..self.prove_hang(app).ok()? };
        hang.inputs.retain(|input| app.history.inputs()[*input].written <= since);
        (!hang.inputs.is_empty()).then_some(Overdue { hang, last_progress })
    }

    fn prove_hang(&self, app: &App<'_>) -> Result<Hang, Doubt> {
        let history = &app.history;
        let waited = app.clock.stalled();
        if !app.is_simulated() && waited < Limits::LONG_WAIT {
            return Err(Doubt::RealClock(waited));
        } else if app.is_simulated() && history.has_outside_server {
            return Err(Doubt::OutsideServer(waited));
        }
        let first = self.unfinished.stuck.first().filter(|_| app.status.cluster.is_healthy);
        let trace = &history.inputs()[*first.ok_or(Doubt::Unfinished(waited))?];
        let unread = trace.records.iter().find(|record| {
            history.is_read(&record.partition.topic) && !history.is_record_passed(record)
        });
        Ok(Hang {
            since: app.clock.last_progress(),
            at: app.now(),
            inputs: self.unfinished.stuck.clone(),
            partition: unread.map_or(&trace.partition, |record| &record.partition).clone(),
            is_blocked: self.unfinished.is_blocked,
            clients: history.clients.clone(),
        })
    }

    fn restart(&mut self, app: &mut App<'_>, waited: Duration) -> Result<(), Stall> {
        debug!(unread = ?app.unread(false), "the application makes no progress");
        // Another restart cannot help if the last one already followed all inputs.
        let is_hopeless =
            self.has_restarted || app.history.restarted_after == app.history.inputs().len().max(1);
        self.has_restarted = true;
        if is_hopeless {
            return Err(self.give_up(app));
        }
        // A health check would do the same. It also makes a client commit without its timer.
        app.terminate_all(&EventKind::Unresponsive(waited));
        Ok(())
    }

    fn give_up(&self, app: &mut App<'_>) -> Stall {
        if app.known_idle().is_some() {
            app.settled = app.history.inputs().len();
        }
        let queue = (0..app.history.inputs().len())
            .filter(|input| !missing(self.baseline, &app.history, *input).is_empty())
            .find_map(|input| extra_tables(self.baseline, &app.history, input).next());
        queue.cloned().map_or(Stall::NoProgress, Stall::Queued)
    }
}

/// With the simulated clock, reads are rare, and the next one may still end the round.
fn is_idle_for(app: &mut App<'_>, limit: Duration) -> bool {
    let idle = app.clock.idle();
    if !app.is_simulated() || idle < limit {
        return idle >= limit;
    }
    app.poll_read_since(app.history.active.max(app.clock.last_progress()) + limit);
    idle >= limit + JUDGING_TIME
}
