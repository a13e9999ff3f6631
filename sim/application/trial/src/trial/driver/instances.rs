//! The processes of the application's instances.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant as RealInstant, SystemTime};

use nix::sys::signal::Signal;
use seedlog::collections::CollectTree as _;
use seedlog_clock::Clock;
use seedlog_isolation::{Network, below};
use seedlog_judge::trial::Runtime;
use seedlog_scheduler::controller;

use super::Context;
use super::containers::Containers;
use super::networks::listening_ports;
use super::router::{TrialRouter, brokers};
use crate::cluster::Cluster;
use crate::dependency::Proxies;
use crate::files::{self, Root};
use crate::history::{ErrorCounts, History, WrittenFile};
use crate::instance::Instance;
use crate::process::{
    AgentPorts, Client, Group, Hooks, InputErrors, Log, Parameters, ProcessError, lock, port,
};
use crate::spec::Inspection;
use crate::trial::error::Fatal;
use crate::trial::machine::{Event, Port, Probe};
use crate::trial::record::{Note, Observations};

const SAMPLE_INTERVAL: Duration = Duration::from_millis(400);
const OBSERVATION_INTERVAL: Duration = Duration::from_millis(100);
/// A list of sockets costs more than a skipped minute, so the simulated interval grows each time.
const OBSERVATION_GROWTH: u32 = 2;
const PROBE_INTERVAL: Duration = Duration::from_millis(50);
/// What Spring for Apache Kafka prints by default.
const SPRING_PATTERNS: [&str; 3] = ["o.s.k.", "org.springframework.kafka", "ntainer#"];

/// Limits how often some work is done. The cluster waits meanwhile, so slow work is done rarely.
struct Throttle {
    clock: Clock,
    interval: Duration,
    next: RealInstant,
}

impl Throttle {
    fn new(clock: Clock, interval: Duration) -> Throttle {
        Throttle { interval, next: clock.now(), clock }
    }

    /// Does the work if it is due.
    fn run<T>(&mut self, work: impl FnOnce() -> T) -> Option<T> {
        let started = self.clock.now();
        if started < self.next {
            return None;
        }
        let result = work();
        self.next = started + self.interval.max((self.clock.now() - started) * 15);
        Some(result)
    }
}

struct Running<'a> {
    group: Group<'a>,
    http_port: u16,
    network: Option<Arc<Network>>,
    agents: Option<AgentPorts>,
}

impl Running<'_> {
    fn all_ports(&self) -> BTreeSet<u16> {
        self.network.as_deref().map_or_else(|| self.group.listening_ports(), listening_ports)
    }

    fn listening_ports(&self) -> BTreeSet<u16> {
        let mut ports = self.all_ports();
        ports.retain(|port| !self.agents.is_some_and(|agents| agents.contains(*port)));
        ports
    }

    fn open_address(&self, port: u16) -> Option<SocketAddr> {
        if self.network.is_none() {
            return port::open_address(port);
        }
        self.listening_ports().contains(&port).then(|| (Ipv4Addr::LOCALHOST, port).into())
    }

    fn find_port(&self, probe: &Probe) -> Option<Port> {
        let assumed = probe.assumes_open.then(|| (Ipv4Addr::LOCALHOST, self.http_port).into());
        let mut address = self.open_address(self.http_port).or(assumed);
        if address.is_none()
            && probe.accepts_other
            && let [only] = Vec::from_iter(self.listening_ports())[..]
        {
            address = self.open_address(only);
        }
        address.map(|address| Port { address, is_own_choice: address.port() != self.http_port })
    }
}

pub struct Instances<'a> {
    context: &'a Context<'a>,
    parameters: Parameters,
    /// The router of the other commands, if the trial is isolated.
    pub router: Option<TrialRouter>,
    running: BTreeMap<Instance, Running<'a>>,
    pub containers: Containers<'a>,
    logs: BTreeMap<Instance, Log>,
    sampled: RealInstant,
    probing: Throttle,
    observing: Throttle,
    listing: Throttle,
    pub observations: Observations,
}

impl<'a> Instances<'a> {
    pub fn new(
        context: &'a Context<'a>,
        parameters: Parameters,
        router: Option<TrialRouter>,
    ) -> Instances<'a> {
        Instances {
            context,
            router,
            containers: Containers::new(context.test, &parameters),
            running: BTreeMap::new(),
            logs: BTreeMap::new(),
            sampled: RealInstant::now(),
            probing: Throttle::new(parameters.clock.clone(), PROBE_INTERVAL),
            observing: Throttle::new(Clock::real(), OBSERVATION_INTERVAL),
            listing: Throttle::new(parameters.clock.clone(), SAMPLE_INTERVAL),
            observations: Observations::default(),
            parameters,
        }
    }

    pub fn groups(&self) -> impl Iterator<Item = (&Instance, &Group<'a>)> {
        self.running.iter().map(|(instance, running)| (instance, &running.group))
    }

    pub fn group(&self, instance: &Instance) -> Option<&Group<'a>> {
        Some(&self.running.get(instance)?.group)
    }

    /// Starts an instance on its own ports. `number` is the value of `{instance}`.
    pub fn start(
        &mut self,
        instance: Instance,
        number: usize,
        is_upgraded: bool,
        cluster: &mut dyn Cluster,
        proxies: &Proxies,
    ) -> Result<(), Fatal> {
        let Context { test, workspace, .. } = *self.context;
        let index = test.processes.iter().position(|process| process.name == instance.process());
        let index = index.expect("an instance belongs to a process of the test");
        let slot = (number - 1) * test.processes.len() + index;
        let first_port = test.spec.port.unwrap_or(0);
        let bootstrap =
            cluster.listen(slot, instance.name(), first_port).map_err(Fatal::Cluster)?;
        let http_port = port::free().map_err(Fatal::Command)?;
        let mut parameters = Parameters {
            bootstrap,
            dependencies: proxies.listen(Some(&instance)).map_err(Fatal::Dependency)?,
            instance: Some(number),
            http_port: Some(http_port),
            hooks: self.hooks_for(&instance, index).map_err(Fatal::Command)?,
            ..self.parameters.clone()
        };
        if let Some(router) = &self.router {
            let own = TrialRouter {
                client: Client::Application,
                instance: Some(instance.clone()),
                brokers: brokers(&parameters.bootstrap),
                proxies: proxies.entrances(Some(&instance)),
                ..router.clone()
            };
            let network = own.into_network()?;
            router.networks.add_member(&instance, &network, http_port);
            parameters.network = Some(network);
        }
        parameters.variables.extend(test.processes[index].env.iter().cloned());
        parameters.render_templates(test).map_err(Fatal::Command)?;
        let upgrade = test.upgrade_of(instance.process()).filter(|_| is_upgraded);
        let cache = self.context.start_cache.filter(|_| upgrade.is_none());
        parameters.cached_start = cache.and_then(|cache| cache.for_process(index));
        parameters.image =
            self.containers.prepare(instance.process(), instance.name(), &parameters)?;
        let group = workspace
            .start_application(upgrade.unwrap_or(&test.processes[index].command), test, &parameters)
            .map_err(Fatal::Command)?;
        self.observing = Throttle::new(Clock::real(), OBSERVATION_INTERVAL);
        self.logs.insert(instance.clone(), group.log.clone());
        let Parameters { network, hooks, .. } = parameters;
        self.running.insert(instance, Running { group, http_port, network, agents: hooks.agents });
        Ok(())
    }

    /// Returns whether a process got the signal.
    pub fn signal(&mut self, instance: &Instance, signal: Signal) -> bool {
        let Some(Running { group, .. }) = self.running.get(instance) else { return false };
        match self.context.test.deployments.get(instance.process()) {
            Some(deployment) if signal == Signal::SIGTERM => {
                self.containers.stop(instance.name(), deployment, group)
            }
            _ => group.signal(signal),
        }
    }

    /// Returns the processes of the instances that write their start cache when they exit.
    fn writers_of_cache(&self) -> impl Iterator<Item = &Group<'a>> {
        let writers = self.groups().filter(|(instance, _)| {
            let mut processes = self.context.test.processes.iter();
            let index = processes.position(|process| process.name == instance.process());
            self.context.start_cache.zip(index).is_some_and(|(cache, it)| cache.awaits_exit(it))
        });
        writers.map(|(_, group)| group)
    }

    pub fn terminate_for_cache(&self) {
        self.writers_of_cache().for_each(|group| _ = group.signal(Signal::SIGTERM));
    }

    pub fn are_writing_cache(&mut self) -> bool {
        // This reaps the commands that have ended.
        self.exits();
        self.writers_of_cache().any(Group::has_processes)
    }

    /// Records what runs the processes, for a rerun that looks into them.
    pub fn note_runtimes(&mut self) {
        for (instance, running) in self.running.iter().filter(|_| controller().is_some()) {
            let known = self.observations.runtimes.entry(instance.process().into()).or_default();
            known.extend(running.group.runtimes());
        }
    }

    fn hooks_for(&self, instance: &Instance, process: usize) -> Result<Hooks, ProcessError> {
        let mut hooks = Hooks { probes: self.context.probes.cloned(), process, ..Hooks::default() };
        match &self.context.test.inspection {
            Some(Inspection::Hang) => hooks.has_fault_handler = true,
            Some(Inspection::Request { request, runtimes })
                if request.by.process() == instance.process() =>
            {
                hooks.traces_python = runtimes.contains(&Runtime::Python);
                hooks.has_fault_handler = hooks.traces_python;
                hooks.traces_node = runtimes.contains(&Runtime::Node);
            }
            Some(Inspection::Agents | Inspection::Arrival { .. }) => {
                hooks.agents = Some(AgentPorts::choose()?);
                // A debugger has to show the code as it is written.
                hooks.probes = None;
            }
            Some(Inspection::Request { .. }) | None => {}
        }
        Ok(hooks)
    }

    /// Returns the port of a debug agent, if that listens.
    pub fn agent_port(&self, instance: &Instance, runtime: Runtime) -> Option<u16> {
        let running = self.running.get(instance)?;
        running.agents?.of(runtime).filter(|port| running.all_ports().contains(port))
    }

    /// Is like `connect`, but makes no other connection first, which an agent would take for one.
    pub fn connect_to_agent(&self, instance: &Instance, port: u16) -> Option<TcpStream> {
        match &self.running.get(instance)?.network {
            Some(network) => network.connect(port).ok(),
            None => TcpStream::connect((Ipv4Addr::LOCALHOST, port)).ok(),
        }
    }

    pub fn remove(&mut self, instance: &Instance) {
        self.running.remove(instance);
        self.containers.remove(instance.name(), &self.context.inputs.finder);
    }

    /// Returns the number of instances whose command has ended.
    pub fn exits(&mut self) -> usize {
        self.running.values_mut().filter_map(|running| running.group.status()).count()
    }

    /// Returns the exits, and from time to time the use of the CPU.
    pub fn poll(&mut self) -> Vec<Event> {
        let mut events = Vec::new();
        if !self.context.clock.is_simulated() && self.sampled.elapsed() >= SAMPLE_INTERVAL {
            self.sampled = RealInstant::now();
            let times = self
                .groups()
                .map(|(instance, group)| (instance.clone(), group.busy_time().unwrap_or_default()));
            events.push(Event::CpuTimes(times.collect_tree()));
        }
        for (instance, Running { group, .. }) in &mut self.running {
            if let Some(status) = group.status() {
                group.await_log();
                let has_descendants = group.has_processes();
                events.push(Event::Exited { instance: instance.clone(), status, has_descendants });
            }
        }
        events
    }

    pub fn count_resources(&self) -> Event {
        let counts =
            self.groups().map(|(instance, group)| (instance.to_string(), group.resources()));
        Event::Resources(counts.collect_tree())
    }

    pub fn probe(&mut self, probes: Vec<Probe>) -> Vec<Event> {
        let events = probes.into_iter().filter_map(|probe| {
            let port = self.running.get(&probe.instance)?.find_port(&probe)?;
            Some(Event::Listening { instance: probe.instance, port })
        });
        self.probing.run(|| events.collect()).unwrap_or_default()
    }

    /// Returns `{http-port}` if an instance listens on it, or else its only port.
    pub fn http_port(&self, instance: &Instance) -> Option<u16> {
        let probe = Probe { instance: instance.clone(), assumes_open: false, accepts_other: true };
        Some(self.running.get(instance)?.find_port(&probe)?.address.port())
    }

    pub fn connect(&self, instance: &Instance, port: u16) -> Option<TcpStream> {
        match &self.running.get(instance)?.network {
            Some(network) => network.connect(port).ok(),
            None => TcpStream::connect_timeout(&port::open_address(port)?, PROBE_INTERVAL).ok(),
        }
    }

    /// Records the ports of the instances from time to time.
    pub fn observe(&mut self) {
        let observed = self.observing.run(|| {
            self.observations
                .ports
                .extend(self.running.values().flat_map(Running::listening_ports));
        });
        if observed.is_some() && self.context.clock.is_simulated() {
            self.observing.interval *= OBSERVATION_GROWTH;
        }
    }

    pub fn logged_errors(&self) -> ErrorCounts {
        self.logs.values().map(Log::errors).sum()
    }

    /// Records what the commands have tried to reach, and what they could not change.
    pub fn record_attempts(&mut self, history: &mut History) -> Result<(), Fatal> {
        self.containers.check()?;
        let Some(TrialRouter { networks, .. }) = &self.router else { return Ok(()) };
        // The refused address may be that of a process which has started since.
        if history.has_refusal() {
            self.listing.run(|| networks.listeners());
        }
        networks.record(history)
    }

    /// Kills the instances, and returns their output.
    pub fn finish(&mut self, cluster: &dyn Cluster, history: &mut History) -> Vec<Note> {
        for process in &self.context.test.processes {
            let signature = history.observed.signatures.entry(process.name.clone()).or_default();
            signature.runs_bytewax = process.command.iter().any(|word| word.contains("bytewax"));
        }
        let mut notes = Vec::new();
        for (instance, log) in &self.logs {
            let signature =
                history.observed.signatures.entry(instance.process().into()).or_default();
            for (at, message) in log.lines() {
                signature.logs_like_spring |=
                    SPRING_PATTERNS.iter().any(|pattern| message.contains(pattern));
                signature.logs_like_reactor |= message.contains("reactive-kafka-");
                signature.logs_like_quix |= message.contains("[quixstreams]");
                let process = instance.name().clone();
                notes.push(Note { at: cluster.time_of(at), process, message });
            }
        }
        self.running.clear();
        history.observed.files = self.written_files();
        self.read_lines(cluster);
        notes
    }

    fn read_lines(&mut self, cluster: &dyn Cluster) {
        let now = self.parameters.clock.now();
        let wall_time = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let time_of = |millis: u64| {
            // The probes round down, and a line must not seem to precede the input that it handles.
            let age = wall_time.saturating_sub(Duration::from_millis(millis.saturating_add(1)));
            cluster.time_of(now.checked_sub(age).unwrap_or(now))
        };
        for (index, process) in self.context.test.processes.iter().enumerate() {
            let lines = self.parameters.read_lines(index, &time_of);
            self.observations.lines.extend(lines.map(|lines| (process.name.clone(), lines)));
        }
    }

    /// Returns the errors that the instances have logged with the token of each input.
    pub fn input_errors(&self) -> BTreeMap<usize, Vec<String>> {
        let mut errors: BTreeMap<usize, Vec<String>> = BTreeMap::new();
        let Context { test, inputs, .. } = *self.context;
        for log in self.logs.values() {
            log.input_errors().add_to(&mut errors, &inputs.finder);
        }
        let paths = self.written_paths().into_iter().map(|path| below(self.view(), &path));
        for text in paths.filter_map(|path| files::read_log(&path, &inputs.finder)) {
            let mut found = InputErrors::default();
            text.lines().for_each(|line| found.add_line(&test.redact(line)));
            found.add_to(&mut errors, &inputs.finder);
        }
        errors
    }

    /// Returns the directory that has what the commands see in `/`.
    fn view(&self) -> &Path {
        self.router.as_ref().map_or(Path::new("/"), |router| router.networks.files.root())
    }

    fn written_paths(&self) -> BTreeSet<PathBuf> {
        let mut paths = match &self.router {
            Some(router) => lock(&router.networks.state).written.clone(),
            None => files::files_in(&self.parameters.directory).into_iter().collect_tree(),
        };
        paths.extend(self.containers.written_files(&self.parameters));
        paths
    }

    fn written_files(&mut self) -> BTreeMap<String, WrittenFile> {
        let Context { test, inputs, .. } = *self.context;
        let paths = self.written_paths();
        if let Some(TrialRouter { networks, .. }) = &self.router {
            let is_shared = |path: &&PathBuf| networks.files.outlasts_trial(path) && path.is_file();
            self.observations.files.extend(paths.iter().filter(is_shared).cloned());
        }
        let working_directory = self.parameters.working_directory(&test.application_directory);
        let mut roots = Vec::from_iter(self.containers.roots());
        roots.extend([
            Root { path: &self.parameters.directory, label: "{dir}" },
            Root { path: &self.parameters.temporary, label: "$TMPDIR" },
            Root { path: &working_directory, label: "" },
        ]);
        files::survey(&paths, self.view(), &roots, &inputs.finder)
    }
}
