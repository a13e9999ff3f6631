//! Keeps the instances of the application running.

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitStatus;
use std::time::Duration;

use nix::sys::signal::Signal;
use seedlog::collections::CollectTree as _;
use seedlog::time::Instant;
use tracing::debug;

use super::app::App;
use super::clock::{Clock, WaitStart};
use super::io::{Action, Port, Probe};
use crate::history::{EventKind, ServerRole};
use crate::instance::Instance;
use crate::process::Server;
use crate::process::describe;
use crate::spec::Transport;

/// The time between SIGTERM and SIGKILL, unless a fault has its own.
const GRACE: Duration = Duration::from_secs(10);
const KUBERNETES_GRACE: Duration = Duration::from_secs(30);
/// The delay before a restart, for each exit since the application last fetched a record.
const BACKOFF: Duration = Duration::from_millis(200);
/// The delay of an application that keeps exiting doubles between these times, as in Kubernetes.
const MIN_CRASH_BACKOFF: Duration = Duration::from_secs(10);
const MAX_CRASH_BACKOFF: Duration = Duration::from_mins(5);
/// The highest delay after the faults, which leaves the application several late attempts.
const MAX_RECOVERY_BACKOFF: Duration = Duration::from_secs(90);
/// With the real clock, that delay applies only after exits for longer than a short outage.
const REAL_BACKOFF_AFTER: Duration = Duration::from_secs(20);
/// The time in which the requests that an instance has already sent arrive.
const IN_FLIGHT: Duration = Duration::from_millis(30);
/// A process that does not fetch has started when it has been idle for this long.
const IDLE_START: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunState {
    Running,
    /// A long pause outlasts the timeout of any transaction.
    Paused {
        is_long: bool,
    },
    Ended,
}

pub struct Supervised {
    pub id: Instance,
    /// The value of `{instance}`, which no other live instance of its process has.
    number: usize,
    pub state: RunState,
    pub started_at: Instant,
    /// When it was last paused or ended.
    pub stopped_at: Instant,
    /// When SIGKILL follows its SIGTERM.
    kill_at: Option<Instant>,
    grace: Duration,
    expire_sessions_at: Option<Instant>,
    /// Whether it has run on after its command exited.
    is_detached: bool,
    busy_time: Duration,
    /// When it last needed the CPU, and whether it has ever been idle for `IDLE_START`.
    busy_at: WaitStart,
    pub was_idle: bool,
    /// Known only if inputs are sent to a port.
    pub port: Option<Port>,
}

impl Supervised {
    fn stop(&mut self, state: RunState, now: Instant) {
        self.state = state;
        self.stopped_at = now;
        self.expire_sessions_at = Some(now + IN_FLIGHT);
    }
}

/// When instances have exited by themselves since the last progress.
#[derive(Clone, Copy)]
pub struct Exits {
    pub first: Instant,
    pub last: Instant,
}

#[derive(Default)]
pub struct Supervisor {
    instances: Vec<Supervised>,
    /// The processes that have exited because they had nothing left to do.
    finished: BTreeSet<String>,
    /// No instance starts before this time, or while `is_held`.
    restart_at: Instant,
    pub is_held: bool,
    /// The end of the downtime that a fault imposes on each process.
    down_until: BTreeMap<String, Instant>,
    pub exits: Option<Exits>,
    /// The end of the delay after repeated exits.
    backoff_until: Instant,
    pub is_fault_active: bool,
    /// The number of instances in a row that exited without fetching a record.
    pub failed_starts: u32,
    /// The number of instances that exited with an error.
    pub failures: u32,
    /// The errors that looked like rejections before there was any input.
    pub early_rejections: usize,
    exited_at: Instant,
    sampled_at: Instant,
    /// Whether the instances recently used or waited for half a CPU.
    pub is_busy: bool,
}

impl Supervisor {
    /// Returns the instance that has a name in the history.
    pub fn find(&self, name: &str) -> Option<&Supervised> {
        self.instances.iter().find(|instance| *instance.id == *name)
    }

    fn get_mut(&mut self, id: &Instance) -> &mut Supervised {
        let found = self.instances.iter_mut().find(|instance| instance.id == *id);
        found.expect("the supervisor has started the instance")
    }

    pub fn of_process(&self, process: &str) -> impl Iterator<Item = &Supervised> {
        self.instances.iter().filter(move |instance| instance.id.process() == process)
    }

    fn alive(&self) -> impl Iterator<Item = &Supervised> {
        self.instances.iter().filter(|instance| instance.state != RunState::Ended)
    }

    pub fn running(&self) -> impl Iterator<Item = &Supervised> {
        self.instances.iter().filter(|instance| instance.state == RunState::Running)
    }

    pub fn running_of(&self, process: &str) -> impl Iterator<Item = &Supervised> {
        self.of_process(process).filter(|instance| instance.state == RunState::Running)
    }

    /// Returns whether an instance has got SIGTERM, and still runs.
    pub fn is_terminating(&self, name: &str) -> bool {
        self.alive().any(|instance| *instance.id == *name && instance.kill_at.is_some())
    }

    pub fn is_alive(&self, name: &str) -> bool {
        self.alive().any(|instance| *instance.id == *name)
    }

    pub fn has_finished_job(&self) -> bool {
        !self.finished.is_empty()
    }

    pub fn has_detached(&self) -> bool {
        self.instances.iter().any(|instance| instance.is_detached)
    }

    /// Returns the instances that are neither paused nor shutting down.
    pub fn serving(&self) -> impl Iterator<Item = &Supervised> {
        self.running().filter(|instance| instance.kill_at.is_none())
    }

    pub fn servers(&self, process: &str) -> Vec<Server> {
        let serving = self.serving().filter(|instance| instance.id.process() == process);
        let servers = serving.filter_map(|instance| {
            Some(Server { instance: instance.id.clone(), address: instance.port?.address })
        });
        servers.collect()
    }

    pub fn on_listening(&mut self, instance: &Instance, port: Port) {
        debug!(%instance, address = %port.address, "the instance listens");
        self.get_mut(instance).port = Some(port);
    }

    pub fn on_cpu_times(&mut self, times: &BTreeMap<Instance, Duration>, clock: &Clock) {
        let now = clock.now();
        let interval = now.since(self.sampled_at);
        let mut busy = Duration::ZERO;
        for (id, total) in times {
            let instance = self.get_mut(id);
            let used = total.saturating_sub(instance.busy_time);
            instance.busy_time = *total;
            busy += used;
            if used * 2 > interval {
                instance.busy_at = clock.start_wait();
            }
            instance.was_idle |= clock.passed(instance.busy_at) >= IDLE_START;
        }
        self.is_busy = busy * 2 > interval;
        self.sampled_at = now;
    }

    /// Samples of the CPU time are too rare to show the idleness that skipped time proves.
    fn count_skipped_time(&mut self, clock: &Clock) {
        let mut are_all_idle = true;
        for instance in &mut self.instances {
            let is_idle = clock.skipped(instance.busy_at) >= IDLE_START;
            instance.was_idle |= is_idle;
            are_all_idle &= is_idle;
        }
        self.is_busy &= !are_all_idle;
    }

    /// Starts no instance of a process before some time. A later call replaces that time.
    pub fn keep_down(&mut self, process: &str, until: Instant) {
        self.down_until.insert(process.into(), until);
    }

    /// Exits during a fault do not count against the application afterward.
    pub const fn set_fault_active(&mut self, is_active: bool) {
        if self.is_fault_active && !is_active {
            self.reset_backoff();
        }
        self.is_fault_active = is_active;
    }

    pub const fn reset_backoff(&mut self) {
        self.exits = None;
        self.backoff_until = Instant::ZERO;
    }

    /// Ends the sessions of the instances that have ended. A new coordinator may know them again.
    pub fn expire_again(&mut self, now: Instant) {
        for instance in &mut self.instances {
            if instance.state == RunState::Ended {
                instance.expire_sessions_at.get_or_insert(now);
            }
        }
    }
}

impl<'a> App<'a> {
    /// Returns a process that has too few running instances.
    pub fn missing_process(&self) -> Option<&'a str> {
        self.missing_processes().next()
    }

    fn next_to_start(&mut self) -> Option<&'a str> {
        let missing: Vec<&str> = self.missing_processes().collect();
        missing.into_iter().find(|process| {
            let until = self.supervisor.down_until.get(*process);
            until.is_none_or(|until| self.clock.has_reached(*until))
        })
    }

    fn missing_processes(&self) -> impl Iterator<Item = &'a str> {
        let missing = self.test.processes.iter().filter(|process| {
            let running = self.supervisor.running_of(&process.name).count();
            u32::try_from(running).is_ok_and(|running| running < process.instances.unwrap_or(1))
                && !self.supervisor.finished.contains(&process.name)
        });
        missing.map(|process| &*process.name)
    }

    /// Returns the number of instances that a process usually has.
    fn usual_instances(&self, process: &str) -> usize {
        let found = self.test.processes.iter().find(|other| other.name == process);
        found.and_then(|found| found.instances?.try_into().ok()).unwrap_or(1)
    }

    /// Returns whether a process has its usual instances and some more, numbered in the order of
    /// their starts.
    pub fn has_only_first_instances(&self, process: &str, extra: usize) -> bool {
        let numbers = self.supervisor.running_of(process).map(|instance| instance.number);
        numbers.eq(1..=self.usual_instances(process) + extra)
    }

    pub fn start(&mut self, process: &str) -> Instance {
        let id = Instance::new(process, self.supervisor.of_process(process).count() + 1);
        let siblings = self.supervisor.alive().filter(|other| other.id.process() == process);
        let taken: BTreeSet<usize> = siblings.map(|other| other.number).collect_tree();
        let number = (1..).find(|number| !taken.contains(number)).unwrap_or(1);
        self.supervisor.instances.push(Supervised {
            id: id.clone(),
            number,
            state: RunState::Running,
            started_at: self.clock.now(),
            stopped_at: Instant::ZERO,
            kill_at: None,
            grace: GRACE,
            expire_sessions_at: None,
            is_detached: false,
            busy_time: Duration::ZERO,
            busy_at: self.clock.start_wait(),
            was_idle: false,
            port: None,
        });
        let is_upgraded = self.history.is_upgraded(&id);
        self.actions.push(Action::Start { instance: id.clone(), number, is_upgraded });
        self.add_event(&id, EventKind::Started);
        self.history.observed.joined = self.now();
        self.clock.refine();
        if self.supervisor.failed_starts == 0 {
            self.clock.restart_idle_time();
        }
        id
    }

    /// Sends a signal to a live instance. After SIGKILL and SIGSTOP, its sessions end.
    pub fn signal(&mut self, id: &Instance, signal: Signal) {
        let now = self.now();
        self.actions.push(Action::Signal { instance: id.clone(), signal });
        let instance = self.supervisor.get_mut(id);
        if signal == Signal::SIGTERM {
            // What the user has stated comes before the period of a planned fault.
            instance.grace = self.test.grace_period(id.process()).unwrap_or(instance.grace);
            instance.kill_at.get_or_insert(now + instance.grace);
        } else if signal == Signal::SIGSTOP {
            instance.stop(RunState::Paused { is_long: false }, now);
        } else if signal == Signal::SIGCONT {
            instance.state = RunState::Running;
        } else if signal == Signal::SIGKILL {
            self.remove(id);
        }
    }

    /// Sends SIGTERM only once, because many applications exit at once on the second.
    pub fn terminate(&mut self, id: &Instance, grace: Option<Duration>) {
        let instance = self.supervisor.get_mut(id);
        if instance.kill_at.is_none() {
            instance.grace = grace.unwrap_or(GRACE);
            self.signal(id, Signal::SIGTERM);
        }
    }

    /// Returns whether an instance uses a grace period that the user has stated, however long.
    pub fn is_in_grace_period(&self) -> bool {
        let mut stopping = self.supervisor.alive().filter(|instance| instance.kill_at.is_some());
        stopping.any(|instance| self.test.grace_period(instance.id.process()).is_some())
    }

    pub fn on_failed_probe(&mut self, id: &Instance, reason: String) {
        if self.supervisor.serving().any(|instance| instance.id == *id) {
            self.add_event(id, EventKind::ProbeFailed(reason));
            self.terminate(id, Some(KUBERNETES_GRACE));
        }
    }

    /// Lets the pause of an instance outlast its transactions.
    pub fn extend_pause(&mut self, id: &Instance) {
        self.supervisor.get_mut(id).state = RunState::Paused { is_long: true };
    }

    /// Sends SIGTERM to the running instances, and returns them.
    pub fn terminate_all(&mut self, reason: &EventKind) -> Vec<Instance> {
        let running: Vec<Instance> =
            self.supervisor.running().map(|instance| instance.id.clone()).collect();
        for instance in &running {
            self.add_event(instance, reason.clone());
            self.signal(instance, Signal::SIGTERM);
        }
        self.supervisor.reset_backoff();
        self.restart_idle_time();
        running
    }

    fn remove(&mut self, id: &Instance) {
        self.supervisor.get_mut(id).stop(RunState::Ended, self.clock.now());
        self.clock.refine();
        self.actions.push(Action::Remove(id.clone()));
    }

    pub fn on_exit(&mut self, id: &Instance, status: ExitStatus, has_descendants: bool) {
        let has_started = self.has_begun_to_read(id);
        let has_work = self.has_work();
        let instance = self.supervisor.get_mut(id);
        let is_terminated = instance.kill_at.is_some();
        let is_success = status.success() && !is_terminated;
        // A shell exits at once on SIGTERM, while its children may still be shutting down.
        let may_run_on = is_terminated || instance.is_detached || (is_success && !has_started);
        if may_run_on && has_descendants {
            instance.is_detached |= is_success;
            return;
        }
        let description = if is_terminated {
            "exited".into()
        } else if instance.is_detached {
            "ended".into()
        } else {
            describe(status)
        };
        if is_success && has_started && !has_work && !instance.is_detached {
            self.supervisor.finished.insert(id.process().into());
        } else {
            self.supervisor.failures += u32::from(!is_success);
            self.schedule_restart(id);
            if !is_terminated && self.baseline.is_some() {
                self.back_off();
            }
        }
        self.remove(id);
        self.add_event(id, EventKind::Exited(description));
    }

    fn schedule_restart(&mut self, exited: &Instance) {
        let has_fetched = self.has_fetched(exited);
        let supervisor = &mut self.supervisor;
        supervisor.failed_starts = if has_fetched { 0 } else { supervisor.failed_starts + 1 };
        supervisor.exited_at = self.clock.now();
        supervisor.restart_at = supervisor.exited_at + BACKOFF * supervisor.failed_starts.min(5);
    }

    /// Delays the restart for as long as instances have been exiting without progress.
    fn back_off(&mut self) {
        self.measure_progress();
        let now = self.now();
        let tolerated = if self.is_simulated() { Duration::ZERO } else { REAL_BACKOFF_AFTER };
        let supervisor = &mut self.supervisor;
        let first = supervisor.exits.map_or(now, |exits| exits.first);
        supervisor.exits = Some(Exits { first, last: now });
        if now > first + tolerated {
            let max =
                if supervisor.is_fault_active { MAX_CRASH_BACKOFF } else { MAX_RECOVERY_BACKOFF };
            supervisor.backoff_until =
                now + now.since(first + tolerated).clamp(MIN_CRASH_BACKOFF, max);
        }
    }

    /// Starts instances. With the real clock, the cluster first forgets their predecessors.
    pub fn supervise(&mut self) {
        self.supervisor.count_skipped_time(&self.clock);
        self.kill_overdue();
        if self.history.active > self.supervisor.exited_at {
            self.supervisor.failed_starts = 0;
        }
        // A batch job is started again only when it has new records.
        if self.supervisor.has_finished_job() && self.has_work() {
            self.supervisor.finished.clear();
        }
        for instance in &mut self.supervisor.instances {
            if instance.expire_sessions_at.take_if(|at| self.clock.has_reached(*at)).is_some() {
                self.actions.push(Action::ExpireSessions(instance.id.clone()));
                self.status.cluster.is_expiring = true;
            }
        }
        while let Some(process) = self.next_to_start()
            && self.may_start()
            && self.clock.has_reached(self.supervisor.restart_at)
            && self.clock.has_reached(self.supervisor.backoff_until)
        {
            self.start(process);
        }
        if self.test.transport.needs_server() {
            self.probe();
            self.choose_server();
        }
    }

    fn kill_overdue(&mut self) {
        let overdue: Vec<Instance> = (self.supervisor.alive())
            .filter(|instance| instance.kill_at.is_some_and(|at| self.clock.has_reached(at)))
            .map(|instance| instance.id.clone())
            .collect();
        for instance in &overdue {
            self.supervisor.failures += 1;
            self.schedule_restart(instance);
            self.remove(instance);
            let grace = self.supervisor.get_mut(instance).grace;
            let description = format!("was killed {} s after SIGTERM", grace.as_secs());
            self.add_event(instance, EventKind::ShutdownTimedOut);
            self.add_event(instance, EventKind::Exited(description));
        }
    }

    fn may_start(&self) -> bool {
        let Supervisor { instances, is_held, .. } = &self.supervisor;
        let cluster = &self.status.cluster;
        // An open transaction must not time out while the test holds the replacement back.
        let is_urgent = cluster.awaits_timeout && !cluster.open_transactions.is_empty();
        // Each instance must read its addresses from the files before they are written again.
        let are_files_free = self.test.templates.is_empty() || self.have_running_started();
        instances.iter().all(|instance| instance.expire_sessions_at.is_none())
            && (!cluster.is_expiring || is_urgent)
            && !is_held
            && are_files_free
    }

    fn probe(&mut self) {
        let role = self.history.server.as_ref();
        let unknown = self.supervisor.alive().filter(|instance| instance.port.is_none());
        let probes = unknown.map(|instance| Probe {
            instance: instance.id.clone(),
            // A command may use UDP, which does not show when the port is open.
            assumes_open: instance.was_idle && matches!(self.test.transport, Transport::Command(_)),
            // A port for metrics may open first, so another port counts only after the start.
            accepts_other: role
                .filter(|role| {
                    let process = instance.id.process();
                    role.process == process || !self.test.is_named_server(process)
                })
                .map_or(instance.was_idle, |role| role.chooses_port),
        });
        let probes: Vec<Probe> = probes.collect();
        if !probes.is_empty() {
            self.actions.push(Action::Probe(probes));
        }
    }

    /// Gives the inputs to the first process that listens, and is not known to be the wrong one.
    fn choose_server(&mut self) {
        if self.history.server.is_some() || !self.have_all_started() {
            return;
        }
        let roles = self.supervisor.alive().filter_map(|instance| {
            let chooses_port = instance.port?.is_own_choice;
            Some(ServerRole { process: instance.id.process().into(), chooses_port })
        });
        self.history.observed.server = roles
            .filter(|role| self.wrong_servers.iter().all(|wrong| wrong.process != role.process))
            .min_by_key(|role| (!self.test.is_named_server(&role.process), role.chooses_port))
            .inspect(|role| debug!(role.process, "the inputs go to this process"));
    }
}
