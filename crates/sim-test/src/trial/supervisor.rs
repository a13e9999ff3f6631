//! Keeps the instances of the application running.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use nix::sys::signal::Signal;
use seedlog::message::Api;
use seedlog::time::Instant;

use super::{Context, Note};
use crate::cluster::{Cluster, Expiry};
use crate::dependency::Proxies;
use crate::history::{EventKind, History, Name, ServerRole, process_of};
use crate::process::{Group, Log, Parameters, describe, port};
use crate::source::Server;
use crate::spec::Transport;

/// The time between SIGTERM and SIGKILL.
const GRACE: Duration = Duration::from_secs(10);
/// The delay before a restart, for each exit since the application last fetched a record.
const BACKOFF: Duration = Duration::from_millis(200);
/// The time in which the requests that an instance has already sent arrive.
const IN_FLIGHT: Duration = Duration::from_millis(30);
const SAMPLE_INTERVAL: Duration = Duration::from_millis(400);
const PROBE_INTERVAL: Duration = Duration::from_millis(50);
/// A process that does not fetch has started when it has been idle for this long.
const IDLE_START: Duration = Duration::from_secs(2);
/// What Spring for Apache Kafka prints by default.
const SPRING_PATTERNS: [&str; 3] = [":: Spring Boot ::", "o.s.k.l.", "org.springframework.kafka"];

/// What the operating system shows of the application in a run without faults.
#[derive(Clone, Debug, Default)]
pub struct Observations {
    /// The addresses that it connects to, other than the cluster's.
    pub peers: BTreeSet<SocketAddr>,
    /// The files that it writes outside the directories of the trial.
    pub files: BTreeSet<PathBuf>,
    /// Whether its command exits and leaves a process in the background.
    pub is_detached: bool,
    /// The number of instances that exited by themselves with an error.
    pub exits: u32,
    /// The ports on which it listens.
    pub ports: BTreeSet<u16>,
    /// The path of a request for something that the schema registry did not have.
    pub missing_schema: Option<String>,
    /// Why connections to its dependencies could not be used.
    pub problems: BTreeSet<String>,
    /// The most connections that it had to PostgreSQL.
    pub connections: usize,
}

struct Instance<'a> {
    name: Name,
    /// The value of `{instance}`, which no other running instance of its process has.
    number: usize,
    /// `None` once it has ended.
    group: Option<Group<'a>>,
    log: Log,
    is_paused: bool,
    /// When SIGKILL follows its SIGTERM.
    deadline: Option<Instant>,
    /// Whether it runs on although its command has exited.
    is_detached: bool,
    busy_time: Duration,
    /// When it last needed the CPU, and whether it has ever been idle for `IDLE_START`.
    busy_at: Instant,
    was_idle: bool,
    http_port: u16,
    /// Where it accepts connections, if inputs are sent to a port.
    address: Option<SocketAddr>,
}

struct Expiring {
    at: Instant,
    instance: Name,
    expiry: Expiry,
}

pub struct Supervisor<'a> {
    context: &'a Context<'a>,
    parameters: Parameters,
    proxies: Rc<Proxies<'a>>,
    instances: Vec<Instance<'a>>,
    expiring: Vec<Expiring>,
    /// The processes that have exited because they had nothing left to do.
    finished: BTreeSet<String>,
    /// No instance starts before this time, or while `is_held`.
    restart_at: Instant,
    pub is_held: bool,
    /// The number of instances in a row that exited without fetching a record.
    pub failed_starts: u32,
    exited: Instant,
    sampled: Instant,
    is_busy: bool,
    next_probe: Instant,
    next_observation: Instant,
    /// The run without faults, unless this is one.
    normal: Option<&'a History>,
    /// The addresses of the cluster.
    brokers: BTreeSet<SocketAddr>,
    pub observations: Observations,
}

/// Does some work, and returns the time until it may be done again. The cluster waits meanwhile, so
/// slow work is done less often.
fn paced(interval: Duration, work: impl FnOnce()) -> Duration {
    let started_at = std::time::Instant::now();
    work();
    interval.max(started_at.elapsed() * 15)
}

impl<'a> Supervisor<'a> {
    pub fn new(
        context: &'a Context<'a>,
        parameters: Parameters,
        proxies: Rc<Proxies<'a>>,
        normal: Option<&'a History>,
    ) -> Supervisor<'a> {
        Supervisor {
            context,
            parameters,
            proxies,
            instances: Vec::new(),
            expiring: Vec::new(),
            finished: BTreeSet::new(),
            restart_at: Instant::ZERO,
            is_held: false,
            failed_starts: 0,
            exited: Instant::ZERO,
            sampled: Instant::ZERO,
            is_busy: false,
            next_probe: Instant::ZERO,
            next_observation: Instant::ZERO,
            normal,
            brokers: BTreeSet::new(),
            observations: Observations::default(),
        }
    }

    pub fn running(&self) -> impl Iterator<Item = &Name> {
        self.instances.iter().filter(|it| it.group.is_some() && !it.is_paused).map(|it| &it.name)
    }

    /// Returns whether an instance is ready for work. A process that only produces may not even
    /// connect before its first record.
    pub fn has_started(&self, name: &Name, history: &History) -> bool {
        let Some(instance) = self.instances.iter().find(|it| it.name == *name) else {
            return false;
        };
        let (test, process, client) =
            (self.context.test, process_of(name), history.clients.get(name));
        let normal = self.normal.unwrap_or(history);
        // A server may create all its clients at its first request.
        let is_lazy = instance.address.is_some()
            && normal.inputs.first().is_some_and(|first| {
                let mut clients = normal.clients.iter().filter(|it| process_of(it.0) == process);
                clients.all(|(_, client)| client.connected >= first.written)
            });
        let must_fetch = (normal.is_consumer(process) && !is_lazy)
            || (test.transport == Transport::Kafka && test.processes.len() == 1);
        if instance.address.is_none()
            && history.server.as_ref().is_some_and(|it| it.process == process)
        {
            false
        } else if must_fetch {
            client.is_some_and(|client| client.has_started)
        } else {
            let is_producer = self.normal.is_some() || history.has_sent(process, Api::Produce);
            instance.address.is_some() || instance.was_idle || (is_producer && client.is_some())
        }
    }

    pub fn have_running_started(&self, history: &History) -> bool {
        self.running().all(|name| self.has_started(name, history))
    }

    /// Returns the instances that a load balancer would use.
    pub fn servers(&self, history: &History) -> Vec<Server> {
        let Some(role) = &history.server else { return Vec::new() };
        let serving = self.instances.iter().filter(|it| {
            it.group.is_some()
                && !it.is_paused
                && it.deadline.is_none()
                && process_of(&it.name) == role.process
        });
        serving
            .filter_map(|it| Some(Server { instance: it.name.clone(), address: it.address? }))
            .collect()
    }

    /// Finds the ports of new instances. The first process that listens gets the inputs.
    fn probe(&mut self, history: &mut History) {
        for instance in self.instances.iter_mut().filter(|it| it.address.is_none()) {
            let Some(group) = &instance.group else { continue };
            instance.address = port::open_address(instance.http_port);
            // A command may use UDP, which does not show when the port is open.
            if instance.was_idle && matches!(self.context.test.transport, Transport::Command(_)) {
                instance.address.get_or_insert(([127, 0, 0, 1], instance.http_port).into());
            }
            // A port for metrics may open first, so another port counts only after the start.
            if instance.address.is_none()
                && history.server.as_ref().map_or(instance.was_idle, |role| role.chooses_port)
                && let [only] = Vec::from_iter(group.listening_ports())[..]
            {
                instance.address = port::open_address(only);
            }
        }
        if history.server.is_none() && self.is_complete() && self.have_running_started(history) {
            let roles = self.instances.iter().filter(|it| it.group.is_some()).filter_map(|it| {
                let chooses_port = it.address?.port() != it.http_port;
                Some(ServerRole { process: process_of(&it.name).into(), chooses_port })
            });
            history.server = roles.min_by_key(|role| role.chooses_port);
        }
    }

    pub fn is_alive(&self, name: &str) -> bool {
        self.instances.iter().any(|it| it.group.is_some() && *it.name == *name)
    }

    /// Returns whether the instances recently used or waited for half a CPU.
    pub const fn is_busy(&self) -> bool {
        self.is_busy
    }

    pub fn has_finished_job(&self) -> bool {
        !self.finished.is_empty()
    }

    /// Returns whether every process has its running instances.
    pub fn is_complete(&self) -> bool {
        self.missing_process().is_none()
    }

    fn missing_process(&self) -> Option<&'a str> {
        let missing = self.context.test.processes.iter().find(|process| {
            let running = self.running().filter(|name| process_of(name) == process.name).count();
            running.try_into().is_ok_and(|it: u32| it < process.instances.unwrap_or(1))
                && !self.finished.contains(&process.name)
        });
        missing.map(|process| &*process.name)
    }

    /// Returns the lines that the instances have printed so far.
    pub fn printed(&self) -> impl Iterator<Item = String> {
        self.instances.iter().flat_map(|it| it.log.lines()).map(|(_, line)| line)
    }

    /// Starts an instance of a process on its own ports, and returns its name.
    pub fn start(
        &mut self,
        process: &str,
        cluster: &mut dyn Cluster,
        history: &mut History,
    ) -> Result<Name, String> {
        let Context { test, workspace, .. } = *self.context;
        let index = test.processes.iter().position(|it| it.name == process).unwrap_or(0);
        let others = || self.instances.iter().filter(|it| process_of(&it.name) == process);
        let name: Name = format!("{process}#{}", others().count() + 1).into();
        let is_free =
            |number: &usize| !others().any(|it| it.group.is_some() && it.number == *number);
        let number = (1..).find(is_free).unwrap_or(1);
        let slot = (number - 1) * test.processes.len() + index;
        let bootstrap = cluster.listen(slot, &name, test.spec.port.unwrap_or(0))?;
        self.brokers.extend(bootstrap.split(',').filter_map(|it| it.parse::<SocketAddr>().ok()));
        let http_port = port::free()?;
        let mut parameters = Parameters {
            bootstrap,
            dependencies: self.proxies.listen(Some(&name))?,
            instance: Some(number),
            http_port: Some(http_port),
            ..self.parameters.clone()
        };
        parameters.variables.extend(test.processes[index].env.iter().cloned());
        parameters.render_templates(test)?;
        let group =
            workspace.start_application(&test.processes[index].command, test, &parameters)?;
        self.instances.push(Instance {
            name: name.clone(),
            number,
            log: group.log.clone(),
            group: Some(group),
            is_paused: false,
            deadline: None,
            is_detached: false,
            busy_time: Duration::ZERO,
            busy_at: cluster.now(),
            was_idle: false,
            http_port,
            address: None,
        });
        history.add_event(cluster.now(), &name, EventKind::Started);
        history.joined = cluster.now();
        Ok(name)
    }

    /// Sends a signal to an instance, and returns whether a process got it. After SIGKILL and
    /// SIGSTOP, its sessions end, and its transactions as `expiry` says.
    pub fn signal(&mut self, name: &Name, signal: Signal, expiry: Expiry, now: Instant) -> bool {
        let Some(instance) = self.instances.iter_mut().find(|it| it.name == *name) else {
            return false;
        };
        let is_delivered = instance.group.as_ref().is_some_and(|group| group.signal(signal));
        instance.is_paused =
            signal == Signal::SIGSTOP || (instance.is_paused && signal != Signal::SIGCONT);
        if signal == Signal::SIGTERM {
            instance.deadline.get_or_insert(now + GRACE);
        } else if signal == Signal::SIGKILL {
            instance.group = None;
        }
        if matches!(signal, Signal::SIGKILL | Signal::SIGSTOP) {
            self.expiring.push(Expiring { at: now + IN_FLIGHT, instance: name.clone(), expiry });
        }
        is_delivered
    }

    /// Ends the sessions of the instances that have ended. A new coordinator may know them again.
    pub fn expire_again(&mut self, now: Instant) {
        for instance in self.instances.iter().filter(|it| it.group.is_none()) {
            let instance = instance.name.clone();
            self.expiring.push(Expiring { at: now, instance, expiry: Expiry::Open });
        }
    }

    /// Notices exits, and starts instances once the cluster has forgotten their predecessors.
    /// `has_work` is whether any record is not committed yet.
    pub fn tick(
        &mut self,
        cluster: &mut dyn Cluster,
        history: &mut History,
        has_work: bool,
    ) -> Result<(), String> {
        let now = cluster.now();
        for index in 0..self.instances.len() {
            self.notice_exit(index, history, now, has_work);
        }
        if history.active > self.exited {
            self.failed_starts = 0;
        }
        // A batch job is started again only when it has new records.
        if has_work {
            self.finished.clear();
        }
        for Expiring { instance, expiry, .. } in self.expiring.extract_if(.., |it| it.at <= now) {
            cluster.expire(history, &instance, expiry);
        }
        let is_clear = self.expiring.is_empty() && !cluster.is_expiring() && !self.is_held;
        while is_clear
            && now >= self.restart_at
            && let Some(process) = self.missing_process()
        {
            // Each instance must read its addresses from the files before they are written again.
            if !self.context.test.templates.is_empty() && !self.have_running_started(history) {
                break;
            }
            self.start(process, cluster, history)?;
        }
        if self.context.test.transport.needs_server() && now >= self.next_probe {
            self.next_probe = now + paced(PROBE_INTERVAL, || self.probe(history));
        }
        let is_observed = self.normal.is_none() || self.context.kafka.is_some();
        if is_observed && now >= self.next_observation {
            self.next_observation = now + paced(SAMPLE_INTERVAL, || self.observe());
        }
        if now >= self.sampled + SAMPLE_INTERVAL {
            self.sample(now);
        }
        Ok(())
    }

    fn notice_exit(&mut self, index: usize, history: &mut History, now: Instant, has_work: bool) {
        let instance = &mut self.instances[index];
        let Some(group) = &mut instance.group else { return };
        let name = instance.name.clone();
        let has_started = history.clients.get(&name).is_some_and(|it| it.has_started);
        let status = group.status();
        let is_success = status.is_some_and(|it| it.success()) && instance.deadline.is_none();
        // A shell exits at once on SIGTERM, while its children may still be shutting down.
        let may_run_on =
            instance.deadline.is_some() || instance.is_detached || (is_success && !has_started);
        let description = match status {
            Some(status) if !(may_run_on && group.has_processes()) => match instance.deadline {
                Some(_) => "shut down".into(),
                None if instance.is_detached => "ended".into(),
                None => describe(status),
            },
            _ if instance.deadline.is_some_and(|at| at <= now) => {
                format!("was killed {} s after SIGTERM", GRACE.as_secs())
            }
            _ => {
                instance.is_detached |= is_success;
                self.observations.is_detached |= is_success;
                return;
            }
        };
        instance.group = None;
        self.expiring.push(Expiring {
            at: now + IN_FLIGHT,
            instance: name.clone(),
            expiry: Expiry::All,
        });
        if is_success && has_started && !has_work && !instance.is_detached {
            self.finished.insert(process_of(&name).into());
        } else {
            let mut fetches = history.inputs.iter().flat_map(|trace| &trace.fetches);
            let has_fetched = fetches.any(|fetch| fetch.by == name);
            self.failed_starts = if has_fetched { 0 } else { self.failed_starts + 1 };
            self.observations.exits += u32::from(!is_success);
            self.exited = now;
            self.restart_at = now + BACKOFF * self.failed_starts.min(5);
        }
        history.add_event(now, &name, EventKind::Exited(description));
    }

    fn observe(&mut self) {
        for group in self.instances.iter().flat_map(|instance| &instance.group) {
            let peers = group.peers().into_iter().filter(|it| !self.proxies.has_address(*it));
            self.observations.peers.extend(peers.filter(|it| !self.brokers.contains(it)));
            self.observations.ports.extend(group.listening_ports());
            self.observations.files.extend(group.written_files());
        }
    }

    fn sample(&mut self, now: Instant) {
        let mut busy = Duration::ZERO;
        for instance in &mut self.instances {
            let Some(group) = &instance.group else { continue };
            let total = group.busy_time().unwrap_or_default();
            let used = total.saturating_sub(std::mem::replace(&mut instance.busy_time, total));
            busy += used;
            if used * 2 > now.since(self.sampled) {
                instance.busy_at = now;
            }
            instance.was_idle |= now >= instance.busy_at + IDLE_START;
        }
        self.is_busy = busy * 2 > now.since(self.sampled);
        self.sampled = now;
    }

    /// Kills the instances, and returns their output.
    pub fn finish(self, cluster: &dyn Cluster, history: &mut History) -> (Vec<Note>, Observations) {
        let mut log = Vec::new();
        for process in &self.context.test.processes {
            let signature = history.signatures.entry(process.name.clone()).or_default();
            signature.runs_bytewax = process.command.iter().any(|word| word.contains("bytewax"));
        }
        for instance in self.instances {
            let signature =
                history.signatures.entry(process_of(&instance.name).into()).or_default();
            for (at, line) in instance.log.lines() {
                signature.logs_like_spring |= SPRING_PATTERNS.iter().any(|it| line.contains(it));
                signature.logs_like_reactor |= line.contains("reactive-kafka-");
                signature.logs_like_quix |= line.contains("[quixstreams]");
                log.push(Note {
                    at: cluster.time_of(at),
                    process: instance.name.clone(),
                    message: line,
                });
            }
        }
        log.sort_by_key(|line| line.at);
        (log, self.observations)
    }
}
