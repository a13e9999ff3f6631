//! What a trial knows of the application, with or without faults.

use std::time::Duration;

use seedlog::collections::CollectTree as _;
use seedlog::time::Instant;
use seedlog_serve::Control;
use tracing::debug;

use super::clock::{Clock, Speed, WaitStart};
use super::entities::Entities;
use super::expiry::Timeouts;
use super::io::{Action, Status};
use super::load::WorkTime;
use super::progress::{Progress, has_output};
use super::records::RecordFaults;
use super::supervisor::Supervisor;
use crate::baseline::Baseline;
use crate::clock::ClockKind;
use crate::history::{Check, EventKind, History, Observation, Observed, Submission};
use crate::inputs::{Input, Inputs};
use crate::instance::Instance;
use crate::pace::{Limits, Pace};
use crate::sink::Snapshot;
use crate::spec::{Test, Transport};
use crate::trial::error::{Fatal, Stall};
use crate::trial::record::{End, Finished};

const CHECK_INTERVAL: Duration = Duration::from_millis(150);
const REPAIR_TIME: Duration = Duration::from_secs(1);
/// The time in which the markers of a committed transaction reach its partitions.
const MARKER_TIME: Duration = Duration::from_millis(200);
const MAX_CHECK_INTERVAL: Duration = Duration::from_mins(2);
/// Half of the shortest time after which an application counts as stalled.
const MAX_SCAN_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Clone, Copy)]
pub struct Setup<'a> {
    pub test: &'a Test,
    pub inputs: &'a Inputs,
    /// It chooses between equally good forms of a step.
    pub number: usize,
    pub clock: ClockKind,
    /// Whether signals come while the application is at rest, so that timing matters less.
    pub acts_at_rest: bool,
}

/// A process that listens on a port, and did not take the inputs.
#[derive(Clone, Debug)]
pub struct WrongServer {
    pub process: String,
    /// How its requests failed, if they did.
    pub failure: Option<String>,
}

impl WrongServer {
    /// Returns the process that got the inputs of a run, if the run stalled without any output.
    pub fn of(test: &Test, run: &Finished) -> Option<WrongServer> {
        let inputs = run.history.inputs();
        let is_used = inputs.iter().any(|trace| {
            has_output(test, trace) || !trace.batches.is_empty() || !trace.calls.is_empty()
        });
        if is_used || !matches!(run.end, End::Stalled(_)) {
            return None;
        }
        Some(WrongServer {
            process: run.history.server.as_ref()?.process.clone(),
            failure: inputs.first()?.failure().map(Into::into),
        })
    }
}

pub struct App<'a> {
    pub test: &'a Test,
    pub inputs: &'a Inputs,
    pub trial_number: usize,
    pub acts_at_rest: bool,
    pub is_rerun: bool,
    /// `None` in a run without faults.
    pub baseline: Option<&'a Baseline>,
    pub wrong_servers: &'a [WrongServer],
    pub limits: Limits,
    pub history: History,
    pub status: Status,
    pub clock: Clock,
    pub supervisor: Supervisor,
    pub timeouts: Timeouts,
    pub progress: Progress,
    pub records: RecordFaults,
    pub entities: Entities,
    /// When the queries of the invariants were last asked for.
    pub queried_at: Instant,
    pub work_time: Option<WorkTime>,
    /// Whether the trial waits for something that skipping does not bring nearer.
    pub needs_real_time: bool,
    /// When the application could first have received an input.
    pub first_ready: Option<Instant>,
    pub are_inputs_allowed: bool,
    pub inputs_allowed_at: WaitStart,
    /// The read of the sink that is in progress.
    pub check: Option<Check>,
    /// The number of inputs after which the application was idle for long enough.
    pub settled: usize,
    /// What the driver has to do after the current event.
    pub actions: Vec<Action>,
}

fn new_history(setup: Setup<'_>, baseline: Option<&Baseline>) -> History {
    let observed = Observed {
        control: setup.inputs.control,
        clock: setup.clock,
        has_outside_server: !setup.test.outside_servers().is_empty(),
        is_fixed: setup.inputs.is_fixed,
        steps: setup.test.step_layout(),
        preloaded: setup.test.filled_topics().cloned().collect_tree(),
        ..Observed::default()
    };
    let lineage =
        baseline.map(|baseline| baseline.history.lineage().for_trial()).unwrap_or_default();
    // A trial on the simulated clock returns its history from another process.
    let keeps_log = setup.test.recorder.is_some() || setup.clock.is_simulated();
    let mut history = History::new(observed, lineage, keeps_log);
    if let Some(baseline) = baseline {
        history.observed.stable_groups = Some(baseline.stable_groups.clone());
        history.observed.server.clone_from(&baseline.history.server);
        for reader in baseline.history.offsets.keys() {
            history.observed.offsets.entry(reader.clone()).or_default();
        }
    }
    history
}

impl<'a> App<'a> {
    pub fn new(setup: Setup<'a>, baseline: Option<&'a Baseline>, is_rerun: bool) -> App<'a> {
        let timing = baseline.map(|baseline| baseline.timing).unwrap_or_default();
        App {
            test: setup.test,
            inputs: setup.inputs,
            trial_number: setup.number,
            acts_at_rest: setup.acts_at_rest,
            is_rerun,
            baseline,
            wrong_servers: &[],
            limits: Limits::new(timing, setup.test.idle_option(), is_rerun),
            history: new_history(setup, baseline),
            status: Status::default(),
            clock: Clock::default(),
            timeouts: Timeouts::default(),
            progress: Progress::default(),
            records: RecordFaults::default(),
            entities: Entities::default(),
            queried_at: Instant::ZERO,
            work_time: None,
            needs_real_time: false,
            supervisor: Supervisor::default(),
            first_ready: None,
            are_inputs_allowed: false,
            inputs_allowed_at: WaitStart::default(),
            check: None,
            settled: 0,
            actions: Vec::new(),
        }
    }

    pub const fn now(&self) -> Instant {
        self.clock.now()
    }

    /// Returns the run without faults, which may be this one.
    pub fn normal(&self) -> &History {
        self.baseline.map_or(&self.history, |baseline| &baseline.history)
    }

    pub const fn is_simulated(&self) -> bool {
        self.history.observed.clock.is_simulated()
    }

    pub const fn has_sink(&self) -> bool {
        self.test.has_sink()
    }

    /// Returns the least time between two passes over all inputs.
    pub fn scan_interval(&self) -> Duration {
        let thousands = u64::try_from(self.history.inputs().len() / 1_000).unwrap_or(u64::MAX);
        Duration::from_secs(thousands).min(MAX_SCAN_INTERVAL)
    }

    pub fn poll(&mut self) -> Result<(), Stall> {
        self.needs_real_time = false;
        let speed = if self.awaits_session() {
            Speed::Stopped
        } else if !self.supervisor.is_busy {
            Speed::Full
        } else if self.have_all_started() {
            Speed::Busy
        } else {
            Speed::BusyAtStart
        };
        // An application that keeps exiting without work makes no progress by starting again.
        let Observed { active, joined, .. } = self.history.observed;
        let active = if self.supervisor.failed_starts > 0 { active } else { active.max(joined) };
        self.clock.advance(active, speed, self.status.skipped);
        self.watch_progress();
        self.forget_occasional_readers();
        // A fault may wait for a record that belongs to its input only through a row.
        if !self.history.inputs().is_empty() && self.history.lineage().awaits_rows() {
            let pause = CHECK_INTERVAL.max(self.clock.idle()).max(self.scan_interval());
            self.actions.push(Action::ReadTables { pause });
        }
        self.supervise();
        if self.is_simulated() {
            self.await_timeouts();
            return Ok(());
        }
        self.expire_transactions()
    }

    pub fn on_inputs_allowed(&mut self) {
        self.are_inputs_allowed = true;
        self.inputs_allowed_at = self.clock.start_wait();
        self.needs_real_time = false;
        self.clock.record_progress();
    }

    /// Returns whether an invariant is violated, and the handler has had time for its next write.
    pub fn is_invariant_violated(&mut self) -> bool {
        let Some(rows) = &self.history.observed.evaluations.violation else { return false };
        self.clock
            .has_reached(rows.repaired_at.map_or(rows.at + REPAIR_TIME, |at| at + MARKER_TIME))
    }

    pub fn add_event(&mut self, instance: &Instance, kind: EventKind) {
        debug!(%instance, event = ?kind);
        self.history.add_event(self.now(), instance, kind);
    }

    pub fn control(&mut self, control: Control) {
        self.actions.push(Action::Control(control));
    }

    /// Gives the application time to react to something that the trial has just done.
    pub fn restart_idle_time(&mut self) {
        self.history.observed.active = self.now();
        self.clock.restart_idle_time();
        self.clock.record_progress();
    }

    /// Writes at least this many inputs, so that each topic gets the same number.
    pub fn write(&mut self, count: usize) -> Result<(), Fatal> {
        self.write_padded(count, 0)
    }

    /// Does the same with records of at least some size.
    pub fn write_padded(&mut self, count: usize, bytes: usize) -> Result<(), Fatal> {
        let first = self.history.inputs().len();
        let records = self.add_inputs(count, bytes)?;
        if self.test.has_steps() {
            return self.begin_entities(first..self.history.inputs().len(), bytes);
        }
        self.send_with_faults(records)
    }

    pub fn send_with_faults(&mut self, records: Vec<Input>) -> Result<(), Fatal> {
        if records.is_empty() {
            return Ok(());
        }
        let records = self.apply_record_faults(records)?;
        if !records.is_empty() {
            self.send(records);
        }
        Ok(())
    }

    pub fn send(&mut self, records: Vec<Input>) {
        self.actions.push(Action::Send(records));
        self.status.is_sending = true;
        self.restart_idle_time();
    }

    /// Adds inputs to the history, and returns their records.
    pub fn add_inputs(&mut self, count: usize, bytes: usize) -> Result<Vec<Input>, Fatal> {
        let first = self.history.inputs().len();
        let end = (first + count).next_multiple_of(self.inputs.topics());
        let mut records = Vec::new();
        for number in first..end.min(self.inputs.capacity()) {
            let mut record = self.inputs.get(number).map_err(Fatal::Input)?;
            record.pad(bytes.min(self.inputs.limits.max_batch_bytes / 2));
            let key = record.key.as_ref().map(|key| key.escape_ascii().to_string().into());
            let partition = record.partition.clone();
            self.history.observe(Observation::Input { at: self.now(), key, partition });
            let is_record = if self.test.has_steps() {
                self.test.is_input(&record.partition.topic)
            } else {
                self.test.transport == Transport::Kafka
            };
            if !is_record {
                self.history.observe(Observation::Submission {
                    input: number,
                    submission: Submission::Pending,
                });
            }
            records.push(record);
        }
        Ok(records)
    }

    /// Begins to read the sink and the tables, unless that was done a moment ago.
    pub fn read_sink(&mut self) {
        let pause = if self.is_simulated() {
            (self.clock.stalled().max(self.clock.idle()) / 2).min(MAX_CHECK_INTERVAL)
        } else {
            self.clock.idle() / 8
        };
        self.read_sink_after(pause.max(CHECK_INTERVAL));
    }

    /// Returns whether a time has come, and the sink and the tables were read since then. It begins
    /// that read when it is due.
    pub fn poll_read_since(&mut self, time: Instant) -> bool {
        if !self.clock.has_reached(time) {
            return false;
        }
        let is_read = self.read_at().is_some_and(|at| at >= time);
        if !is_read {
            self.read_sink_after(CHECK_INTERVAL);
        }
        is_read
    }

    /// Returns whether the application has been stalled for some time, which a read has confirmed.
    pub fn poll_stalled_for(&mut self, time: Duration) -> bool {
        if !self.poll_read_since(self.clock.last_progress() + time) {
            return false;
        }
        self.measure_progress();
        self.clock.stalled() >= time
    }

    fn read_sink_after(&mut self, pause: Duration) {
        let now = self.now();
        if self.test.has_stores() {
            self.actions.push(Action::ReadTables { pause });
        }
        if !self.test.queries.is_empty() && now >= self.queried_at + pause {
            self.queried_at = now;
            self.actions.push(Action::CheckInvariants);
        }
        let is_due = self.history.checks.last().is_none_or(|last| now >= last.ended + pause);
        if self.has_sink() && self.check.is_none() && is_due {
            self.actions.push(Action::ReadSink(self.history.arrived_inputs()));
            let inputs = self.history.inputs().len();
            self.check = Some(Check { started: now, ended: now, inputs, ..Check::default() });
        }
    }

    /// Records a finished read of the sink. A change of its content is progress.
    pub fn on_sink_read(&mut self, snapshot: Snapshot) {
        let Some(check) = self.check.take() else { return };
        let now = self.now();
        let history = &mut self.history;
        let has_new_rows =
            history.observe(Observation::SinkRead { at: now, inputs: snapshot.rows });
        if has_new_rows || history.check_failure().is_some() != snapshot.failure.is_some() {
            // This check has already seen the change.
            history.observed.active = history.active.max(check.started);
        }
        history.observed.checks.push(Check {
            ended: now,
            failure: snapshot.failure,
            exit_code: snapshot.exit_code,
            errors: snapshot.errors,
            ..check
        });
    }

    /// Returns when the older of the last reads of the sink and the tables began.
    pub fn read_at(&self) -> Option<Instant> {
        let mut read_at = Instant::FAR;
        if self.has_sink() {
            read_at = self.history.checks.last()?.started;
        }
        if self.test.has_stores() {
            read_at = read_at.min(self.status.tables_read_at?);
        }
        if !self.test.queries.is_empty() && self.are_inputs_allowed {
            read_at = read_at.min(self.history.evaluations.at_rest.as_ref()?.at);
        }
        Some(read_at)
    }

    /// Returns for how long nothing is known to have changed. Returns `None` if the sink or the
    /// tables have not been read since the last change.
    pub fn known_idle(&self) -> Option<Duration> {
        let read_at = self.read_at()?;
        let unknown = self.now().since(read_at.min(self.now()));
        (read_at >= self.history.active).then(|| self.clock.idle().saturating_sub(unknown))
    }
}

/// Writes some inputs at a fixed pace.
#[derive(Clone, Copy, Debug)]
pub struct Bursts {
    /// The number of inputs in the trial after the last burst.
    end: usize,
    pace: Pace,
    last: Option<WaitStart>,
}

impl Bursts {
    pub fn new(app: &App<'_>, count: usize, pace: Pace) -> Bursts {
        let end = (app.history.inputs().len() + count).min(app.inputs.capacity());
        Bursts { end, pace, last: None }
    }

    /// Writes a burst if one is due. Returns whether the interval after the last is over.
    pub fn poll(&mut self, app: &mut App<'_>) -> Result<bool, Fatal> {
        let left = self.end.saturating_sub(app.history.inputs().len());
        if left > 0 && app.history.evaluations.violation.is_none() && self.is_due(app) {
            app.write(left.min(self.pace.burst))?;
            self.last = Some(app.clock.start_wait());
        }
        Ok(self.is_due(app) && left == 0)
    }

    fn is_due(&self, app: &mut App<'_>) -> bool {
        self.last.is_none_or(|last| app.clock.is_burst_due(last, self.pace.interval))
    }
}
