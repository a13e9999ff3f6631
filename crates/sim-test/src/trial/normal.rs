//! A run without faults, which has nothing to be compared with.

use std::time::{Duration, Instant};

use seedlog::message::Api;

use super::{Context, Finished, Stop, Trial};
use crate::baseline::{Timing, longest_gap, second_pass};
use crate::call::Call;
use crate::history::{EventKind, History, Name, Trace, process_of};
use crate::pace::{Limits, Pace};
use crate::process::lock;
use crate::roles;
use crate::spec::Test;
use crate::verdict::is_dead_letter_name;

/// How long an idle application may take to connect and to fetch.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// How long it may take for its first commit. Clients commit every 5 s by default, Kafka Streams
/// every 30 s, and Kafka Connect every 60 s.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(6);
const MEMBER_COMMIT_TIMEOUT: Duration = Duration::from_secs(70);
const MAX_FAILED_STARTS: u32 = 3;
/// The least time between two runs, so that a field with whole seconds differs between them.
const STAGGER: Duration = Duration::from_millis(1_200);
/// The time after which a run says that the application is slow.
const SLOW_AFTER: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Pass {
    First,
    Later,
}

struct Run<'a, 'b> {
    trial: &'b mut Trial<'a>,
    is_aborted: &'b dyn Fn() -> bool,
    /// Prints a line for the user, unless it was printed before.
    hint: &'b dyn Fn(Hint),
}

/// Something that the user should know before a run ends.
#[derive(Clone, Debug)]
pub enum Hint {
    /// The application handles so many inputs per minute.
    Slow(u128),
    /// This process has not committed yet.
    AwaitsCommit(String),
}

/// Runs the application without faults.
///
/// # Errors
/// Returns a one-line message if the test cannot go on.
pub fn run_without_faults(
    context: &Context<'_>,
    is_aborted: &dyn Fn() -> bool,
    hint: &dyn Fn(Hint),
) -> Result<Finished, String> {
    let _runtime = context.runtime.enter();
    let mut trial = Trial::new(context, None)?;
    let result = Run { trial: &mut trial, is_aborted, hint }.run();
    trial.finish(result, Vec::new(), 0)
}

pub fn has_output(test: &Test, trace: &Trace) -> bool {
    trace.has_rows() || trace.outputs().any(|it| test.outputs.contains(&it.partition.topic))
}

/// Returns whether the application must write to a topic, and has not. Its rows may be an outbox.
pub fn awaits_topics(test: &Test, history: &History) -> bool {
    let mut logs = history.logs.iter();
    test.outputs.iter().any(|topic| !is_dead_letter_name(topic))
        && !logs.any(|(partition, log)| log.end > 0 && test.outputs.contains(&partition.topic))
}

/// Returns whether every input of the first pass has an output in every destination, or every later
/// input has as many as in the first pass.
fn is_whole(context: &Context<'_>, history: &History, pass: Pass) -> bool {
    let (first, later) = history.inputs.split_at(context.inputs.count());
    context.test.destinations().iter().chain(&roles::sinks(history)).all(|destination| {
        let outputs = |trace: &Trace| trace.arrivals(destination).len();
        match pass {
            _ if history.is_fixed => history.inputs.iter().all(|trace| outputs(trace) > 0),
            Pass::First => first.iter().all(|trace| outputs(trace) > 0),
            Pass::Later => later
                .iter()
                .zip(first.iter().cycle())
                .all(|(new, old)| outputs(new) >= outputs(old)),
        }
    })
}

/// Returns a process that is a member of a group and has read records, but has not committed.
pub fn silent_member<'t>(test: &'t Test, history: &History) -> Option<&'t str> {
    let mut names = test.processes.iter().map(|process| &*process.name);
    names.find(|name| {
        let mut commits = history.commits.iter();
        let mut clients = history.clients.iter().filter(|it| process_of(it.0) == *name);
        let has_read = clients.any(|(_, client)| client.positions.values().any(|it| *it > 0));
        // A member that never reads its committed offsets keeps them elsewhere.
        has_read
            && history.is_member(name)
            && history.has_sent(name, Api::OffsetFetch)
            && !commits.any(|it| process_of(&it.by) == *name)
    })
}

/// Returns how often an instance that had fetched has exited since the last output or commit.
fn exits_without_progress(history: &History) -> u32 {
    let outputs = history.inputs.iter().flat_map(|trace| trace.outputs().map(|it| it.at));
    let progress = outputs.chain(history.commits.last().map(|commit| commit.at)).max();
    let has_fetched =
        |name: &Name| history.inputs.iter().flat_map(|it| &it.fetches).any(|it| it.by == *name);
    let exits = history.events.iter().filter(|event| {
        matches!(event.kind, EventKind::Exited(_))
            && Some(event.at) > progress
            && has_fetched(&event.instance)
    });
    exits.count().try_into().unwrap_or(u32::MAX)
}

impl Run<'_, '_> {
    fn run(&mut self) -> Result<(), Stop> {
        let (test, count) = (self.trial.context.test, self.trial.context.inputs.count());
        self.trial.prepare(self.is_aborted)?;
        if test.is_shared() {
            self.expect_empty_sink()?;
        }
        while !self.trial.is_ready() {
            self.tick()?;
            if self.trial.clock.idle() >= START_TIMEOUT.max(test.idle * 3) {
                return Err(Stop::Stalled(self.trial.stall_reason()));
            }
        }
        let is_fixed = self.trial.history.is_fixed;
        while is_fixed && !self.may_write_first() {
            self.tick()?;
        }
        self.write(count)?;
        self.finish_pass(Pass::First)?;
        self.trial.history.tables_after_first_pass = self.trial.history.tables.clone();
        if is_fixed {
            self.write(count)?;
            return self.finish_pass(Pass::Later);
        }
        self.write(second_pass(count))?;
        self.finish_pass(Pass::Later)?;
        // More inputs show whether the missing outputs are in a buffer.
        if !is_whole(self.trial.context, &self.trial.history, Pass::Later) {
            self.write(count)?;
            self.finish_pass(Pass::Later)?;
        }
        Ok(())
    }

    fn may_write_first(&self) -> bool {
        let mut last = lock(self.trial.context.first_write);
        let is_ready = last.is_none_or(|at| at.elapsed() >= STAGGER);
        if is_ready {
            *last = Some(Instant::now());
        }
        is_ready
    }

    fn expect_empty_sink(&mut self) -> Result<(), Stop> {
        let trial = &mut *self.trial;
        let Some(sink) = &mut trial.sink else { return Ok(()) };
        sink.begin_read((0..trial.context.inputs.count()).collect())?;
        loop {
            trial.cluster.check()?;
            match sink.poll()? {
                Some(snapshot) if snapshot.rows.is_empty() => return Ok(()),
                Some(_) => {
                    let reason = "the sink has tokens before any input; clear it with --reset";
                    return Err(Stop::Stalled(reason.into()));
                }
                None if (self.is_aborted)() => return Err(Stop::Aborted),
                None => drop(trial.cluster.poll(&mut trial.history, super::TICK)),
            }
        }
    }

    fn tick(&mut self) -> Result<(), Stop> {
        self.trial.tick()?;
        if self.trial.supervisor.failed_starts >= MAX_FAILED_STARTS {
            Err(Stop::Stalled(self.trial.exit_reason()))
        } else if (self.is_aborted)() {
            Err(Stop::Aborted)
        } else {
            Ok(())
        }
    }

    fn write(&mut self, count: usize) -> Result<(), Stop> {
        let pace = Pace::initial(self.trial.context.inputs.count());
        let first = self.trial.history.inputs.len();
        if first > 0 {
            self.trial.history.passes.push(first);
        }
        while let left @ 1.. = self.trial.remaining_inputs(first + count) {
            self.trial.write(pace.burst.min(left))?;
            let next = self.trial.now() + pace.interval;
            while self.trial.now() < next {
                self.tick()?;
            }
        }
        Ok(())
    }

    /// Waits until the application has done all that it does for the inputs so far.
    fn finish_pass(&mut self, pass: Pass) -> Result<(), Stop> {
        loop {
            for _ in 0..5 {
                self.tick()?;
            }
            if self.trial.is_caught_up(false) {
                self.trial.read_sink()?;
            }
            if self.is_finished(pass)? {
                return Ok(());
            }
        }
    }

    fn is_finished(&self, pass: Pass) -> Result<bool, Stop> {
        let Trial { context, history, clock, .. } = &*self.trial;
        let test = context.test;
        let done = history.inputs.iter().filter(|it| has_output(test, it)).count();
        self.hint_if_slow(done);
        if exits_without_progress(history) > MAX_FAILED_STARTS {
            return Err(Stop::Stalled(self.trial.exit_reason()));
        }
        if history.inputs.iter().all(|trace| trace.failure().is_some()) {
            return Err(Stop::Stalled(self.trial.stall_reason()));
        }
        let timing = Timing { gap: longest_gap(history), ..Timing::default() };
        let limits = Limits::new(timing, context.idle(), false);
        let commit_timeout = match silent_member(test, history) {
            Some(process) => {
                if clock.idle() > COMMIT_TIMEOUT {
                    (self.hint)(Hint::AwaitsCommit(process.into()));
                }
                MEMBER_COMMIT_TIMEOUT
            }
            None if clock.idle() < COMMIT_TIMEOUT => COMMIT_TIMEOUT,
            None => Timing::of(history, context.inputs.count()).commit_delay * 2 + COMMIT_TIMEOUT,
        };
        let is_committed = self.trial.is_caught_up(true) || clock.idle() >= commit_timeout;
        let check_passes = !history.checks.is_empty() && history.check_failure().is_none();
        let has_totals = history.is_fixed && !history.updates.is_empty();
        let has_written =
            done > 0 || has_totals || history.calls_since_first_input().any(Call::has_effect);
        let is_working = check_passes
            || (history.checks.is_empty() && has_written && !awaits_topics(test, history));
        let is_whole = is_working && is_whole(context, history, pass);
        let last_wait = if context.idle().is_given { limits.long } else { limits.quiet };
        if let Some(idle) = self.trial.known_idle().filter(|_| self.trial.is_caught_up(false)) {
            let is_finished = match (is_whole, pass) {
                // No option names the tables and routes, so a timer may still bring another.
                (_, Pass::First) if test.spec.has_dependencies() && idle < limits.long => false,
                (true, Pass::First) => true,
                (false, Pass::First) if history.is_fixed => idle >= Limits::BEFORE_JUMP,
                (true, Pass::Later) if test.spec.postgres.is_some() && history.is_fixed => {
                    is_committed && idle >= limits.long
                }
                (true, Pass::Later) => is_committed && idle >= last_wait,
                // Inputs without an output are filtered, unless the application is slow.
                (false, _) => {
                    is_committed
                        && idle >= limits.long
                        && (is_working || (pass == Pass::Later && !history.is_fixed))
                }
            };
            if is_finished {
                return Ok(true);
            }
        }
        // Outputs without tokens will not get any by waiting.
        let is_opaque = !(is_working || history.updates.is_empty() || self.trial.sink.is_some());
        if is_committed && clock.idle() >= limits.long * if is_opaque { 1 } else { 4 } {
            return Err(Stop::Stalled(self.trial.stall_reason()));
        }
        Ok(false)
    }

    fn hint_if_slow(&self, done: usize) {
        let history = &self.trial.history;
        let elapsed = self.trial.now().since(history.inputs[0].written);
        let is_working = self.trial.clock.idle() < elapsed / 2 && history.passes.is_empty();
        if elapsed > SLOW_AFTER && is_working && (2..history.inputs.len() / 2).contains(&done) {
            let done = u128::try_from(done).unwrap_or(0);
            (self.hint)(Hint::Slow(done * 60_000 / elapsed.as_millis()));
        }
    }
}
