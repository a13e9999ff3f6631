//! Writes the inputs at a steady pace, and injects the faults between them.

use std::collections::VecDeque;
use std::time::Duration;

use seedlog::time::Instant;

use super::{Note, Trial};
use crate::fault::{Fault, Step, When};
use crate::history::{Name, process_of};

/// Three quarters of the inputs are written in this many bursts, and the rest after the faults.
const BURSTS: usize = 10;
const BURST_INTERVAL: Duration = Duration::from_millis(60);
/// How long the inputs wait for instances that get no partition.
const READY_TIMEOUT: Duration = Duration::from_secs(5);
/// How long an output must be missing after its commit. A shorter wait may be for replication.
const EARLY_BY: Duration = Duration::from_millis(20);

/// The progress of one fault.
pub struct Injection {
    pub fault: Fault,
    is_armed: bool,
    /// The instance at which it fired.
    pub victim: Option<Name>,
    steps: VecDeque<Step>,
    /// When the current step began.
    since: Instant,
    /// The instance that it has started.
    joiner: Option<Name>,
}

impl Injection {
    pub fn new(fault: Fault) -> Injection {
        Injection {
            fault,
            is_armed: false,
            victim: None,
            steps: VecDeque::new(),
            since: Instant::ZERO,
            joiner: None,
        }
    }

    pub fn is_active(&self) -> bool {
        !self.steps.is_empty()
    }
}

pub fn rule_name(index: usize) -> String {
    format!("fault-{}", index + 1)
}

impl Trial<'_> {
    /// Returns whether the application is reading its input, so that a consumer that starts at the
    /// latest offset misses nothing.
    fn is_ready(&self) -> bool {
        let (test, fetches) = (self.context.test, &self.history.fetches);
        let own = fetches.iter().filter(|((_, (topic, _)), _)| *topic == test.input);
        let Some(first) = own.clone().map(|(_, ((at, _), _))| *at).min() else { return false };
        let is_read = |index: u32| own.clone().any(|((_, (_, it)), _)| it.cast_unsigned() == index);
        let is_fetching = |name: &Name| fetches.keys().any(|(by, _)| by == name);
        ((0..test.partitions).all(is_read) && self.running().all(is_fetching))
            || self.now >= first + READY_TIMEOUT
    }

    /// Returns when the inputs begin. If a fault waits for a commit that comes from a timer, they
    /// arrive around that commit.
    fn first_burst(&self) -> Option<Instant> {
        let history = &self.baseline?.history;
        self.injections
            .iter()
            .find(|it| it.fault.request.ends_with("Commit") || it.fault.request == "EndTxn")?;
        let delay = history.commits.first()?.at.since(history.connected?);
        Some(self.history.connected? + delay.saturating_sub(BURST_INTERVAL * 8))
    }

    pub(super) fn feed(&mut self) {
        if self.ready.is_none() && (self.is_ready() || !self.finished.is_empty()) {
            self.ready = Some(self.now);
            self.next_burst = self.first_burst().unwrap_or(self.now);
        }
        let (inputs, written) = (self.context.inputs, self.feeder.written);
        let early = self
            .injections
            .iter()
            .map(|it| it.fault.after_inputs)
            .fold(inputs.len() * 3 / 4, usize::max);
        let early = early.min(inputs.len());
        let is_joining = self.injections.iter().any(|it| it.is_active() && it.joiner.is_some());
        // A rebalance waits for the next heartbeat, and should meet records in flight.
        let burst =
            if is_joining { inputs.len().div_ceil(200) } else { early.div_ceil(BURSTS).max(1) };
        let end = (written + burst).min(if self.are_faults_over { inputs.len() } else { early });
        let is_due = self.ready.is_some() && self.now >= self.next_burst && end > written;
        self.arm(if is_due { end } else { written });
        if is_due {
            self.feeder.write(&self.driver, &self.context.test.input, &inputs[written..end]);
            (self.next_burst, self.history.active) = (self.now + BURST_INTERVAL, self.now);
            self.halfway = if written * 2 <= inputs.len() { self.now } else { self.halfway };
        } else if written >= early && !self.injections.iter().any(Injection::is_active) {
            // The last inputs arrive after the recovery, so that a commit passes what was skipped.
            let has_recovered = self.injections.is_empty() || self.is_caught_up(false);
            let have_fired = self.injections.iter().all(|it| it.victim.is_some());
            self.are_faults_over |= (have_fired && has_recovered) || self.has_missed();
        }
    }

    /// Returns whether the application has finished the inputs so far without meeting a fault.
    fn has_missed(&self) -> bool {
        let (idle, limits) = (self.now.since(self.history.active), self.limits());
        let is_heartbeat = self.injections.iter().any(|it| it.fault.request == "Heartbeat");
        let is_done = self.is_caught_up(true) && !is_heartbeat && idle >= limits.quiet;
        let wait = limits.hold + Duration::from_secs(if is_heartbeat { 2 } else { 0 });
        is_done || (idle >= wait && self.have_all_started())
    }

    /// Arms the first fault that has not fired, if `written` inputs are enough for it.
    pub(super) fn arm(&mut self, written: usize) {
        let next = self.injections.iter_mut().enumerate().find(|(_, it)| it.victim.is_none());
        if let Some((index, next)) =
            next.filter(|(_, it)| !it.is_armed && written >= it.fault.after_inputs)
        {
            next.is_armed = true;
            next.fault.rule(&rule_name(index)).into_iter().for_each(|rule| {
                self.driver.command(rule);
            });
        }
    }

    /// Starts the steps of a fault.
    pub(super) fn fire(&mut self, index: usize, (instance, broker): (&Name, &str), at: Instant) {
        let injection = &mut self.injections[index];
        if injection.victim.is_none() {
            injection.steps = injection.fault.steps(&rule_name(index), instance, broker).into();
            (injection.victim, injection.since) = (Some(instance.clone()), self.now);
            self.notes.push(Note::new(at, injection.fault.describe(instance)));
        }
    }

    /// Returns an instance of a process that has committed past an input whose output is missing.
    fn early_committer(&self, process: &str) -> Option<Name> {
        let (baseline, history) = (self.baseline?, &self.history);
        history.traces.iter().enumerate().take(self.feeder.written).find_map(|(input, trace)| {
            let mut own = baseline.history.traces[input]
                .sends
                .iter()
                .filter(|it| process_of(&it.by) == process);
            own.find(|send| baseline.compare_one(&history.found, &(input, send.to.0.clone())).0)?;
            let commit = history.commits.iter().find(|it| {
                process_of(&it.by) == process
                    && trace.places.iter().any(|(of, offset)| *of == it.of && *offset < it.offset)
            })?;
            let is_early = !commit.is_transactional && self.now.since(commit.at) >= EARLY_BY;
            (is_early && self.is_alive(&commit.by)).then(|| commit.by.clone())
        })
    }

    /// Continues the faults as far as they can go.
    pub(super) fn inject(&mut self) -> Result<(), String> {
        for index in (0..self.injections.len()).rev() {
            let Injection { fault, is_armed, victim, .. } = &self.injections[index];
            if let (When::EarlyCommit, true, None) = (fault.when, is_armed, victim)
                && let Some(instance) = self.early_committer(&fault.process)
            {
                self.fire(index, (&instance, ""), self.now);
            }
            while let Some(step) = self.injections[index].steps.front().cloned()
                && self.step(index, step)?
            {
                self.injections[index].steps.pop_front();
                (self.injections[index].since, self.history.active) = (self.now, self.now);
            }
        }
        Ok(())
    }

    /// Returns whether the step is done.
    fn step(&mut self, index: usize, step: Step) -> Result<bool, String> {
        let Injection { victim: Some(victim), since, joiner, .. } = &self.injections[index] else {
            return Ok(true);
        };
        let (victim, waited, limits) = (victim.clone(), self.now.since(*since), self.limits());
        match step {
            Step::Run(command) => {
                self.driver.command(command);
            }
            Step::Signal(signal) => self.signal(&victim, signal),
            Step::Note(text) => self.notes.push(Note::new(self.now, text)),
            Step::Sleep(time) => return Ok(waited >= time),
            Step::Exit => return Ok(!self.is_alive(&victim)),
            Step::Takeover => {
                let idle = self.now.since(self.history.active);
                // The paused instance may hold a lock that the others need.
                let is_blocked = self.have_all_started() && idle >= limits.hold;
                return Ok((self.is_caught_up(false) && idle >= limits.quiet)
                    || is_blocked
                    || waited >= limits.stall);
            }
            Step::Join if joiner.is_some() => {
                let fetches =
                    self.history.fetches.keys().any(|(by, _)| Some(by) == joiner.as_ref());
                return Ok(fetches || waited >= limits.stall / 2);
            }
            Step::Join => {
                let process = self
                    .context
                    .test
                    .processes
                    .iter()
                    .position(|it| it.name == process_of(&victim));
                self.injections[index].joiner = Some(self.start(process.unwrap_or(0))?);
                return Ok(false);
            }
            Step::Hold if self.is_alive(&victim) && waited < limits.hold => return Ok(false),
            Step::Hold => {
                let verb = if self.is_alive(&victim) { "release" } else { "drop" };
                self.driver.command(format!("{verb} {}", rule_name(index)));
            }
        }
        Ok(true)
    }
}
