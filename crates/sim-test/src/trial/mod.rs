//! Runs the application against a fresh cluster, and records its history.
//!
//! - `supervisor` keeps the instances running, and `clock` measures how long they have been idle.
//! - `normal` is a run without faults. `rounds` injects one case after another, with `injection`.
//! - `stall` says why a trial could not finish.

mod clock;
mod injection;
mod normal;
mod rounds;
mod stall;
mod supervisor;

use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use seedlog::time::Instant;
use seedlog_sim_live::Control;
use seedlog_sim_live::server::RegistryServer;

use crate::baseline::Baseline;
use crate::cluster::{Cluster, Firing, Kafka, KafkaCluster, SimulatedCluster};
use crate::dependency::{Proxies, ProxyAction, TableReader};
use crate::history::{Check, Destination, History, Name, Partition, Submission, Trace, process_of};
use crate::inputs::Inputs;
use crate::pace::IdleOption;
use crate::process::{COMMAND_TIMEOUT, Parameters, Script, Workspace, describe};
use crate::sink::{Sink, write_inputs};
use crate::source::{CommandSource, HttpSource, Source, TopicSource};
use crate::spec::{Test, Transport};
use clock::Clock;
pub use injection::Miss;
pub use normal::{Hint, run_without_faults, silent_member};
pub use rounds::{Job, Round, Schedule, State, run_with_faults};
pub use supervisor::Observations;
use supervisor::Supervisor;

/// The time between two looks at the processes and the logs.
const TICK: Duration = Duration::from_millis(10);
const CHECK_INTERVAL: Duration = Duration::from_millis(150);
/// How long the inputs wait for instances that get no partition.
const READY_TIMEOUT: Duration = Duration::from_secs(5);

/// What all trials of a test share.
pub struct Context<'a> {
    pub test: &'a Test,
    pub inputs: &'a Inputs,
    pub workspace: &'a Workspace,
    pub runtime: &'a tokio::runtime::Handle,
    pub postgres: Option<&'a seedlog_postgres::Server>,
    pub kafka: Option<&'a Kafka>,
    /// Whether trials record their clusters.
    pub records: bool,
    pub trials: &'a AtomicUsize,
    /// The number of trials whose application has not fetched yet.
    pub starting: &'a AtomicUsize,
    /// When a run without faults last wrote its first input.
    pub first_write: &'a Mutex<Option<std::time::Instant>>,
}

/// Counts a trial as starting until it is dropped.
struct Starting<'a>(&'a AtomicUsize);

impl Drop for Starting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl<'a> Context<'a> {
    fn start_cluster(
        &self,
        registry: RegistryServer,
        recording: Option<PathBuf>,
        history: &History,
    ) -> Result<Box<dyn Cluster + 'a>, String> {
        let Context { test, inputs, .. } = *self;
        Ok(match self.kafka {
            Some(kafka) => Box::new(KafkaCluster::start(kafka, test, registry, inputs, history)?),
            None => Box::new(SimulatedCluster::start(test, registry, recording, inputs, history)?),
        })
    }

    pub const fn idle(&self) -> IdleOption {
        IdleOption { time: self.test.idle, is_given: self.test.spec.idle.is_some() }
    }
}

/// A line of a timeline.
#[derive(Clone, Debug)]
pub struct Note {
    pub at: Instant,
    /// The instance that printed the line, or nothing for a line of the timeline itself.
    pub process: Name,
    pub message: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum End {
    /// The application had caught up, and was idle.
    Settled,
    /// It made no progress, for this reason.
    Stalled(String),
    /// The search stopped the trial. The text says how far it had come.
    Aborted(String),
}

/// A finished trial.
#[derive(Clone, Debug)]
pub struct Finished {
    pub history: History,
    pub rounds: Vec<Round>,
    /// The number of inputs after which the application was idle for long enough.
    pub settled: usize,
    pub end: End,
    pub log: Vec<Note>,
    pub observations: Observations,
    /// How long the application was idle at the end.
    pub idle: Duration,
    pub ended: Instant,
    pub recording: Option<PathBuf>,
}

/// Why a trial ends early.
enum Stop {
    Stalled(String),
    Aborted,
    /// The test cannot go on.
    Error(String),
}

impl From<String> for Stop {
    fn from(message: String) -> Stop {
        Stop::Error(message)
    }
}

struct Trial<'a> {
    context: &'a Context<'a>,
    number: usize,
    starting: Option<Starting<'a>>,
    cluster: Box<dyn Cluster + 'a>,
    registry: RegistryServer,
    source: Box<dyn Source + 'a>,
    /// When the application could first have received an input.
    first_ready: Option<Instant>,
    sink: Option<Sink<'a>>,
    /// The read of the sink that is in progress.
    check: Option<Check>,
    supervisor: Supervisor<'a>,
    proxies: Rc<Proxies<'a>>,
    tables: Option<TableReader>,
    history: History,
    clock: Clock,
    /// The directory with everything that belongs to the trial.
    root: PathBuf,
    parameters: Parameters,
    recording: Option<PathBuf>,
}

fn create_directory(path: &Path) -> Result<(), String> {
    std::fs::create_dir_all(path).map_err(|it| format!("cannot create {}: {it}", path.display()))
}

fn new_history(Context { test, inputs, .. }: &Context<'_>, baseline: Option<&Baseline>) -> History {
    let stable_groups = baseline.map(|it| it.stable_groups.clone());
    let mut history = History {
        stable_groups,
        is_fixed: inputs.is_fixed,
        preloaded: test.preloads.iter().map(|it| it.topic.name.clone()).collect(),
        server: baseline.and_then(|it| it.history.server.clone()),
        ..History::default()
    };
    for reader in baseline.iter().flat_map(|it| it.history.offsets.keys()) {
        history.offsets.entry(reader.clone()).or_default();
    }
    history
}

impl<'a> Trial<'a> {
    /// Boots the cluster. With a baseline, the application resumes as one that has run before.
    fn new(context: &'a Context<'a>, baseline: Option<&'a Baseline>) -> Result<Trial<'a>, String> {
        let Context { test, inputs, workspace, .. } = *context;
        let number = context.trials.fetch_add(1, Ordering::Relaxed);
        context.starting.fetch_add(1, Ordering::Relaxed);
        let starting = Some(Starting(context.starting));
        let root = workspace.directory.join(format!("trial-{number}"));
        let recording = context.records.then(|| root.with_extension("rec"));
        let history = new_history(context, baseline);
        let tables = context.postgres.map(|it| TableReader::new(it, test, inputs)).transpose()?;
        let registry = RegistryServer::start(inputs.registry.clone(), 0)?;
        let cluster = context.start_cluster(registry.clone(), recording.clone(), &history)?;
        let proxies =
            Rc::new(Proxies::new(test, inputs, context.postgres, tables.as_ref(), |real| {
                cluster.time_of(real)
            }));
        let parameters = Parameters {
            dependencies: proxies.listen(None)?,
            bootstrap: cluster.bootstrap(),
            directory: root.join("dir"),
            inputs: root.join("inputs"),
            temporary: root.join("tmp"),
            registry: registry.url(),
            variables: test.spec.env.clone(),
            ..Parameters::default()
        };
        create_directory(&parameters.directory)?;
        create_directory(&parameters.temporary)?;
        write_inputs(inputs, 0..inputs.count(), &parameters)?;
        parameters.render_templates(test)?;
        let script =
            |command: &'a str| Script { test, workspace, command, parameters: parameters.clone() };
        let source: Box<dyn Source> = match &test.transport {
            Transport::Kafka => Box::new(TopicSource),
            Transport::Http { method, .. } => Box::new(HttpSource::new(inputs, method)),
            Transport::Command(command) => Box::new(CommandSource::new(script(command), inputs)),
        };
        let check = test.spec.check.as_deref().map(script);
        let sink = check.map(|script| Sink { script, inputs, running: None });
        Ok(Trial {
            context,
            number,
            starting,
            clock: Clock::new(cluster.now()),
            cluster,
            registry,
            source,
            first_ready: None,
            sink,
            check: None,
            supervisor: Supervisor::new(
                context,
                parameters.clone(),
                proxies.clone(),
                baseline.map(|it| &it.history),
            ),
            proxies,
            tables,
            history,
            root,
            parameters,
            recording,
        })
    }

    fn now(&self) -> Instant {
        self.cluster.now()
    }

    /// Waits until the cluster is ready, and runs the reset command.
    fn prepare(&mut self, is_aborted: &dyn Fn() -> bool) -> Result<(), Stop> {
        let Context { test, workspace, .. } = self.context;
        let started_at = self.now();
        while self.cluster.is_writing() || self.cluster.is_expiring() {
            if is_aborted() {
                return Err(Stop::Aborted);
            } else if self.now().since(started_at) > COMMAND_TIMEOUT {
                return Err(Stop::Stalled("the cluster did not get its coordinators".into()));
            }
            self.cluster.poll(&mut self.history, TICK);
        }
        let Some(reset) = &test.spec.reset else { return Ok(()) };
        let script =
            Script { test, workspace, command: reset, parameters: self.parameters.clone() };
        let (mut group, started_at) = (script.start()?, self.now());
        let reason = loop {
            self.cluster.check()?;
            match group.output() {
                Some((status, _)) if status.success() => return Ok(()),
                Some((status, _)) => break describe(status),
                None if is_aborted() => return Err(Stop::Aborted),
                None if self.now().since(started_at) > COMMAND_TIMEOUT => {
                    break "did not end within 30 s".into();
                }
                None => drop(self.cluster.poll(&mut self.history, TICK)),
            }
        };
        Err(Stop::Error(format!("reset: the command {reason}{}", group.log.error_suffix())))
    }

    /// Lets the application run for a moment, or until a rule fires.
    fn tick(&mut self) -> Result<Vec<Firing>, Stop> {
        let (until, mut firings) = (self.now() + TICK, Vec::new());
        while firings.is_empty() && self.now() < until {
            firings = self.cluster.poll(&mut self.history, TICK);
            firings.extend(self.proxies.poll(&mut self.history, self.cluster.now()));
        }
        self.cluster.read(&mut self.history).map_err(Stop::Stalled)?;
        self.cluster.check()?;
        self.check_peers()?;
        let has_work =
            self.unread(true).is_some()
                || self.history.inputs.last().is_some_and(|it| {
                    it.is_accepted() && !normal::has_output(self.context.test, it)
                });
        self.supervisor.tick(&mut *self.cluster, &mut self.history, has_work)?;
        let servers = self.supervisor.servers(&self.history);
        self.source.poll(&*self.cluster, &mut self.history, &servers)?;
        self.poll_sink()?;
        if let Some(tables) = &mut self.tables {
            tables.poll(&mut self.history, self.cluster.now()).map_err(Stop::Stalled)?;
        }
        let (is_busy, has_started) = (self.supervisor.is_busy(), self.have_all_started());
        // An application that keeps exiting without work makes no progress by starting again.
        let History { active, joined, .. } = self.history;
        let active = if self.supervisor.failed_starts > 0 { active } else { active.max(joined) };
        if self.cluster.awaits_timeout() {
            self.clock.skip_to(self.now());
        }
        self.clock.advance(self.now(), active, is_busy, has_started);
        Ok(firings)
    }

    /// Fails if the application has a connection to a real broker that bypasses the proxy.
    fn check_peers(&self) -> Result<(), String> {
        let Some(kafka) = self.context.kafka else { return Ok(()) };
        let mut peers = self.supervisor.observations.peers.iter();
        let Some(broker) = peers.find(|peer| kafka.is_broker(**peer)) else { return Ok(()) };
        Err(format!(
            "--kafka: the application connected to {broker} without the proxy, and may have \
             changed topics or groups there; it must use the address in KAFKA_BOOTSTRAP_SERVERS \
             or {{bootstrap}}"
        ))
    }

    /// Applies a step of a fault to the proxies if they have its rule, and else to the cluster.
    fn apply(&mut self, control: &Control) {
        let end = |rule, on_release| self.proxies.end_rule(rule, on_release);
        let is_done = matches!(control, Control::Release(rule) if end(rule, ProxyAction::Deliver))
            || matches!(control, Control::Drop(rule) if end(rule, ProxyAction::Discard));
        if !is_done {
            self.cluster.apply(control);
        }
    }

    /// Gives the application time to react to something that the trial has just done.
    fn restart_idle_time(&mut self) {
        self.history.active = self.now();
        self.clock.restart_idle_time();
    }

    /// Writes at least this many inputs, so that each topic gets the same number.
    fn write(&mut self, count: usize) -> Result<(), String> {
        self.starting = None;
        let Context { test, inputs, .. } = self.context;
        let first = self.history.inputs.len();
        let end = (first + count).next_multiple_of(inputs.topics()).min(inputs.capacity());
        let records =
            (first..end).map(|number| inputs.get(number)).collect::<Result<Vec<_>, _>>()?;
        for record in &records {
            let key = record.key.as_ref().map(|key| key.escape_ascii().to_string().into());
            let submission = (test.transport != Transport::Kafka).then_some(Submission::Pending);
            let trace = Trace::new(self.now(), key, record.partition.clone());
            self.history.inputs.push(Trace { submission, ..trace });
        }
        if !records.is_empty() {
            self.source.send(&mut *self.cluster, records);
            self.restart_idle_time();
        }
        Ok(())
    }

    /// Returns how many inputs can still be written until there are `end`.
    fn remaining_inputs(&self, end: usize) -> usize {
        end.min(self.context.inputs.capacity()).saturating_sub(self.history.inputs.len())
    }

    /// Begins to read the sink and the tables, unless that was done a moment ago.
    fn read_sink(&mut self) -> Result<(), String> {
        let (now, inputs) = (self.now(), self.history.inputs.len());
        let pause = CHECK_INTERVAL.max(self.clock.idle() / 8);
        if let Some(tables) = &mut self.tables {
            tables.begin_read(now, pause);
        }
        if let (Some(sink), None) = (&mut self.sink, &self.check)
            && self.history.checks.last().is_none_or(|last| now >= last.ended + pause)
        {
            sink.begin_read(self.history.arrived_inputs())?;
            self.check = Some(Check { started: now, ended: now, inputs, failure: None });
        }
        Ok(())
    }

    /// Records a finished read of the sink. A change of its content is progress.
    fn poll_sink(&mut self) -> Result<(), String> {
        let Some(snapshot) = self.sink.as_mut().map(|it| it.poll()).transpose()?.flatten() else {
            return Ok(());
        };
        let (now, history) = (self.cluster.now(), &mut self.history);
        let Some(check) = self.check.take() else { return Ok(()) };
        let has_new_rows = history.set_rows(&Destination::Sink, snapshot.rows.into_iter(), now);
        if has_new_rows || history.check_failure().is_some() != snapshot.failure.is_some() {
            // This check has already seen the change.
            history.active = history.active.max(check.started);
        }
        history.checks.push(Check { ended: now, failure: snapshot.failure, ..check });
        Ok(())
    }

    /// Returns for how long nothing is known to have changed. Returns `None` if the sink or the
    /// tables have not been read since the last change.
    fn known_idle(&self) -> Option<Duration> {
        let check = self.sink.as_ref().map(|_| self.history.checks.last().map(|it| it.started));
        let Some(oldest) = check.into_iter().chain(self.tables.as_ref().map(|it| it.read_at)).min()
        else {
            return Some(self.clock.idle());
        };
        let read_at = oldest.filter(|at| *at >= self.history.active)?;
        Some(self.clock.idle().saturating_sub(self.now().since(read_at)))
    }

    /// Returns whether the first input can be sent. Every partition must be read by then, so that
    /// a consumer that starts at the latest offset misses nothing, and every table must be loaded.
    fn is_ready(&mut self) -> bool {
        let (test, history, now) = (self.context.test, &self.history, self.now());
        let position = |partition: &Partition| {
            history.clients.values().filter_map(|client| client.positions.get(partition)).max()
        };
        let inputs = || history.logs.keys().filter(|partition| test.is_input(&partition.topic));
        let can_receive = match test.transport {
            Transport::Kafka => inputs().any(|partition| position(partition).is_some()),
            Transport::Http { .. } | Transport::Command(_) => {
                self.have_all_started()
                    && (history.server.is_some() || !test.transport.needs_server())
            }
        };
        let is_waiting = |name: &Name| match history.clients.get(name) {
            Some(client) if history.is_consumer(process_of(name)) => !client.positions.is_empty(),
            Some(_) | None => self.supervisor.has_started(name, history),
        };
        let mut tables = history.logs.iter().filter(|it| history.preloaded.contains(&it.0.topic));
        let is_complete = inputs().all(|partition| position(partition).is_some())
            && tables.all(|(partition, log)| log.end == 0 || position(partition) >= Some(&log.end))
            && self.supervisor.is_complete()
            && self.supervisor.running().all(is_waiting);
        self.supervisor.has_finished_job()
            || (can_receive
                && (is_complete || now >= *self.first_ready.get_or_insert(now) + READY_TIMEOUT))
    }

    fn have_all_started(&self) -> bool {
        self.supervisor.is_complete() && self.supervisor.have_running_started(&self.history)
    }

    /// Returns a partition with records that a process has neither committed nor, unless
    /// `needs_commit`, fetched with a running instance.
    fn unread(&self, needs_commit: bool) -> Option<&Partition> {
        let history = &self.history;
        let is_fetched = |process: Option<&str>, partition: &Partition, end: i64| {
            let mut running = self.supervisor.running();
            running.any(|name| {
                let position = history.clients.get(name).and_then(|it| it.positions.get(partition));
                process.is_none_or(|it| it == process_of(name)) && position >= Some(&end)
            })
        };
        for (partition, log) in history.logs.iter().filter(|(_, log)| log.end > 0) {
            let committed = history.committed(partition);
            let mut behind: Vec<Option<&str>> = Vec::new();
            if committed.is_empty() && self.context.test.is_input(&partition.topic) {
                behind.push(None);
            }
            behind.extend(
                committed.iter().filter(|it| it.offset < log.end).map(|it| Some(it.process)),
            );
            if behind.iter().any(|it| needs_commit || !is_fetched(*it, partition, log.end)) {
                return Some(partition);
            }
        }
        None
    }

    /// Returns whether the application has all records so far, and its writes are decided.
    fn is_caught_up(&self, needs_commit: bool) -> bool {
        self.source.is_done(&*self.cluster, &self.history)
            && self.history.unreadable.is_empty()
            && !self.proxies.is_busy()
            && !self.cluster.awaits_timeout()
            && self.have_all_started()
            && self.unread(needs_commit).is_none()
    }

    /// Ends the processes, and returns what was recorded.
    fn finish(
        mut self,
        result: Result<(), Stop>,
        rounds: Vec<Round>,
        settled: usize,
    ) -> Result<Finished, String> {
        let end = match result {
            Ok(()) => End::Settled,
            Err(Stop::Stalled(reason)) => End::Stalled(reason),
            Err(Stop::Aborted) => End::Aborted(self.stall_reason()),
            Err(Stop::Error(message)) => return Err(message),
        };
        let ended = self.now();
        self.cluster.finish(&mut self.history);
        let Trial { context, cluster, supervisor, sink, mut history, clock, root, .. } = self;
        let (log, mut observations) = supervisor.finish(&*cluster, &mut history);
        let traffic = self.registry.traffic();
        (history.registry_requests, observations.missing_schema) =
            (traffic.requests, traffic.not_found);
        observations.peers.remove(&self.registry.address());
        observations.problems = self.proxies.problems();
        observations.connections = self.proxies.max_connections();
        drop((self.source, sink, cluster, self.proxies, self.tables));
        let _ = std::fs::remove_dir_all(root);
        // The next trial needs the same ports.
        if context.test.spec.port.is_some() {
            std::thread::sleep(TICK * 5);
        }
        let (idle, recording) = (clock.idle(), self.recording);
        Ok(Finished { history, rounds, settled, end, log, observations, idle, ended, recording })
    }
}
