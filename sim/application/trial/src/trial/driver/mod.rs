//! Connects a trial to its cluster, its proxies and its `instances`. With the simulated clock,
//! `skipping` serves them. They run in private `networks`, each of which has a `router`.
//! `commands` prepares the scripts of a trial,
//! `setup` runs those that precede the application, and `containers` has the files of those that
//! run in images. An `inspection` looks into the application. `integration` runs the user's own
//! tests with the servers of a trial.

mod commands;
mod containers;
mod inspection;
mod instances;
mod integration;
mod liveness;
mod networks;
mod router;
mod setup;
mod skipping;
mod start_cache;
mod user_rules;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant as RealInstant};

use seedlog::collections::{CollectTree as _, CompactSort as _};
use seedlog::time::Instant;
use seedlog_clock::Clock;
use seedlog_scheduler::{Controller, controller};
use seedlog_serve::Control;
use seedlog_serve::server::RegistryServer;
use seedlog_supervisor::copy_tree;
use tracing::info;

use self::commands::Commands;
use self::inspection::Attachment;
use self::instances::Instances;
pub use self::integration::run_integration_tests;
use self::liveness::Prober;
use self::networks::Networks;
use self::router::{TrialRouter, brokers};
use self::setup::Preparation;
pub use self::setup::run_setup;
use self::skipping::Skipping;
use super::context::{Activity, Caller, Context};
use super::error::{Fatal, Stall, Stop};
use super::machine::{Action, Event, Evidence, Purpose, Setup, Status, Trial};
use super::record::{Finished, Note};
use crate::clock::ClockUsage;
use crate::cluster::{Cluster, ClusterError, Firing};
use crate::dependency::{Proxies, ProxyAction, TrialStores};
use crate::files::OutputFiles;
use crate::history::History;
use crate::obstacle::failed_login;
use crate::process::{Client, Parameters, ProcessError, SocketThread, lock, working_copy};
use crate::queries::{Checker, Occasion};
use crate::sink::{Sink, write_inputs};
use crate::source::{Source, StepRunner};
use crate::spec::Test;

/// The longest time between two looks at the processes and the logs.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The same while a commit may wait for the queries of invariants.
const QUERY_INTERVAL: Duration = Duration::from_millis(1);
/// The least time between two real runs, so that a field with whole seconds differs between them.
const STAGGER: Duration = Duration::from_millis(1_200);

/// Counts a trial as starting until it is dropped.
struct Starting<'a>(&'a AtomicUsize);

impl Drop for Starting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The fields are dropped in order, so commands end before the servers that they use.
struct Driver<'a> {
    context: &'a Context<'a>,
    caller: &'a Caller<'a>,
    trial: Trial<'a>,
    deadline: Option<Instant>,
    starting: Option<Starting<'a>>,
    parameters: Parameters,
    /// The names of the cluster's rules.
    rules: BTreeSet<String>,
    prober: Prober,
    preparation: Option<Preparation<'a>>,
    instances: Instances<'a>,
    commands: Commands<'a>,
    source: Box<dyn Source + 'a>,
    steps: Option<StepRunner<'a>>,
    checker: Option<Checker<'a>>,
    sink: Option<Sink<'a>>,
    files: Option<OutputFiles<'a>>,
    cluster: Box<dyn Cluster + 'a>,
    registry: RegistryServer,
    proxies: Proxies,
    stores: TrialStores,
    clock: Clock,
    skipping: Skipping,
    attachment: Option<Attachment>,
    /// Whether the application has started in the trial that fills the start cache.
    is_ready_to_fill: bool,
    started: RealInstant,
}

/// Commands trust the test's certificates only once a client has used TLS, so a run that shows
/// this starts again.
pub fn with_tls_restart<T>(test: &Test, run: impl Fn() -> Result<T, Fatal>) -> Result<T, Fatal> {
    let used_tls = test.tls.is_used();
    let result = run();
    let is_harmful = result.as_ref().is_err_and(Fatal::is_harmful);
    if !used_tls && test.tls.is_used() && !is_harmful { run() } else { result }
}

/// Runs a trial in this process, with its files in `root`. Returns `None` if it has to start again
/// in a copy of its working directory.
pub fn drive(
    context: &Context<'_>,
    purpose: Purpose<'_>,
    caller: &Caller<'_>,
    root: &Path,
    recording: Option<PathBuf>,
) -> Result<Option<Finished>, Fatal> {
    let mut inputs = context.inputs.clone().with_partitions(purpose.partitions());
    if context.kafka.is_none() {
        inputs.settings.extend(purpose.settings().filter(|it| !context.test.fixes_setting_of(*it)));
    }
    let context = &Context { inputs: &inputs, ..*context };
    let sockets = SocketThread::start().map_err(|source| ClusterError::Runtime { source })?;
    let _runtime = sockets.enter();
    let acts_at_rest =
        context.clock.is_simulated() && purpose.is_rerun() && !context.seed.has_long_delays();
    let setup = Setup {
        test: context.test,
        inputs: context.inputs,
        number: context.seed.variant(),
        clock: context.clock,
        acts_at_rest,
    };
    let mut driver = Driver::new(context, caller, Trial::new(setup, purpose), root, recording)?;
    let stop = driver.run().err();
    let lacks_copy = driver.lacks_copy();
    let result = driver.finish(stop);
    if lacks_copy && !result.as_ref().is_err_and(Fatal::is_harmful) {
        context.shared.needs_copy.store(true, Ordering::Relaxed);
        return Ok(None);
    }
    let finished = result?;
    info!(end = %context.test.redact(&format!("{:?}", finished.end)), "the trial ends");
    Ok(Some(finished))
}

/// Copies the working directories if commands write there, and the trial has no overlay.
fn copy_working_directories(context: &Context<'_>, root: &Path) -> Result<Option<PathBuf>, Fatal> {
    let Context { test, shared, .. } = *context;
    let needs_copy = shared.needs_copy.load(Ordering::Relaxed);
    let Some(isolation) = test.isolation.as_ref().filter(|_| needs_copy) else { return Ok(None) };
    let original = test.fixtures.working_copy.as_deref().unwrap_or(Path::new("/"));
    let copy = root.join("work");
    working_copy::create(&isolation.working_directories, &isolation.writable, original, &copy)
        .map_err(ProcessError::WorkingCopy)?;
    Ok(Some(copy))
}

fn create_files(context: &Context<'_>, parameters: &Parameters) -> Result<(), Fatal> {
    for path in [&parameters.directory, &parameters.temporary] {
        std::fs::create_dir_all(path)
            .map_err(|source| Fatal::Directory { path: path.clone(), source })?;
    }
    if let Some(original) = &context.test.fixtures.directory {
        let path = &parameters.directory;
        // A volume is copied with its links, when a container first uses it.
        let volumes = context.test.spec.has_images().then(|| original.join(containers::VOLUMES));
        let is_included = |entry: &Path| Some(entry) != volumes.as_deref();
        let copied =
            std::fs::remove_dir(path).and_then(|()| copy_tree(original, path, None, &is_included));
        copied.map_err(|source| Fatal::Directory { path: path.clone(), source })?;
    }
    write_inputs(context.inputs, 0..context.inputs.count(), parameters).map_err(Fatal::Command)?;
    parameters.render_templates(context.test).map_err(Fatal::Command)
}

fn sequence_note(history: &History) -> Option<Note> {
    let first = history.inputs().first().filter(|_| history.database.advanced_sequences > 0)?;
    let message = "the test advanced the sequences of its database, so that IDs differ by table";
    Some(Note { at: first.written, process: "".into(), message: message.into() })
}

impl<'a> Driver<'a> {
    fn new(
        context: &'a Context<'a>,
        caller: &'a Caller<'a>,
        trial: Trial<'a>,
        root: &Path,
        recording: Option<PathBuf>,
    ) -> Result<Driver<'a>, Fatal> {
        let Context { test, inputs, .. } = *context;
        let clock = Clock::current();
        context.starting.fetch_add(1, Ordering::Relaxed);
        let starting = Some(Starting(context.starting));
        let stores = TrialStores::start(context.stores, test, inputs, &clock)?;
        let registry =
            RegistryServer::start(inputs.registry.clone(), 0).map_err(ClusterError::Start)?;
        let cluster = context
            .start_cluster(registry.clone(), recording, trial.history(), &clock)
            .map_err(Fatal::Cluster)?;
        let proxies = Proxies::new(test, inputs, &stores, &clock, |time| cluster.time_of(time));
        let path = root.join("tls");
        let parameters = Parameters {
            trust: test
                .tls
                .write_files(&path)
                .map_err(|source| Fatal::Directory { path, source })?,
            dependencies: proxies.listen(None).map_err(Fatal::Dependency)?,
            bootstrap: cluster.bootstrap(),
            directory: root.join("dir"),
            inputs: root.join("inputs"),
            temporary: root.join("tmp"),
            registry: registry.url(),
            working_copy: copy_working_directories(context, root)?,
            variables: test.spec.env.clone(),
            file_variables: test.file_variables.clone(),
            clock: clock.clone(),
            ..Parameters::default()
        };
        create_files(context, &parameters)?;
        let networks = Networks::new(context, root, cluster.ports())?;
        let router = networks.map(|networks| TrialRouter {
            networks: Arc::new(networks),
            client: Client::Step,
            instance: None,
            rotation: parameters.rotation.clone(),
            brokers: brokers(&parameters.bootstrap),
            registry: registry.clone(),
            proxies: proxies.entrances(None),
            observer: None,
        });
        let instances = Instances::new(context, parameters.clone(), router.clone());
        let commands = Commands { context, parameters: parameters.clone(), router };
        Ok(Driver {
            context,
            steps: commands.steps(trial.job().is_some())?,
            checker: None,
            caller,
            deadline: Some(Instant::ZERO),
            starting,
            rules: BTreeSet::new(),
            preparation: None,
            files: OutputFiles::of(test, &parameters, &inputs.finder),
            prober: Prober::new(lock(&context.shared.live_processes).clone()),
            source: commands.source()?,
            sink: commands.sink()?,
            instances,
            commands,
            trial,
            parameters,
            cluster,
            registry,
            proxies,
            stores,
            skipping: Skipping::default(),
            attachment: None,
            is_ready_to_fill: false,
            started: RealInstant::now(),
            clock,
        })
    }

    fn run(&mut self) -> Result<(), Stop> {
        while let Some(deadline) = self.deadline {
            let activity =
                Activity { job: self.trial.job(), suspects_failure: self.trial.suspects_failure() };
            let is_unsupported = controller().is_some_and(Controller::has_unsupported_use);
            if (self.caller.is_aborted)(activity) || is_unsupported || self.lacks_copy() {
                return Err(Stop::Aborted);
            }
            let firings = if let Some(scheduler) = controller() {
                self.serve_skipping(scheduler, deadline)?
            } else {
                self.serve(deadline.min(self.cluster.now() + POLL_INTERVAL))?
            };
            self.proxies.check().map_err(Fatal::from)?;
            self.record()?;
            self.poll_commands()?;
            self.handle(Event::Polled(Box::new(self.status(firings))))?;
            if self.is_ready_to_fill {
                return self.finish_filling();
            }
            self.poll_steps();
            if self.trial.job().is_none() {
                self.instances.observe();
                self.trial.history_mut().observed.logged_errors = self.instances.logged_errors();
            }
        }
        if let Some(scheduler) = controller().filter(|_| self.trial.job().is_none()) {
            self.measure_idle_speed(scheduler)?;
        }
        Ok(())
    }

    /// Returns whether a change to a working directory was refused, which a copy would allow.
    fn lacks_copy(&self) -> bool {
        let mut routers = self.instances.router.iter();
        self.parameters.working_copy.is_none()
            && routers.any(|router| lock(&router.networks.state).needs_copy)
    }

    fn clock_usage(&self) -> ClockUsage {
        let own = ClockUsage {
            real: self.started.elapsed(),
            idle_speed: self.skipping.idle_speed,
            is_traced: self.instances.router.is_some(),
            ..ClockUsage::default()
        };
        let Some(usage) = controller().map(Controller::usage) else { return own };
        // The scheduler sees only the relays to these servers.
        let direct = self.trial.history().direct_servers.keys();
        let mut outside_servers = usage.outside_servers;
        outside_servers.extend(direct.map(|name| (name.clone(), usage.real_time)));
        ClockUsage {
            real: usage.real_time,
            skipped: own.real.saturating_sub(usage.real_time),
            unsupported: usage.unsupported,
            has_slowed_thread: usage.has_slowed_thread,
            outside_servers,
            disturbances: usage.disturbances.iter().map(ToString::to_string).collect(),
            ..own
        }
    }

    /// Lets the application run until some time, or until a rule fires.
    fn serve(&mut self, until: Instant) -> Result<Vec<Firing>, Stop> {
        loop {
            self.release_commits()?;
            let pause = if self.checker.is_some() { QUERY_INTERVAL } else { POLL_INTERVAL };
            let history = self.trial.history_mut();
            let longest = until.since(self.cluster.now()).min(pause);
            let mut firings = self.cluster.poll(history, longest);
            firings.extend(self.proxies.poll(history, self.cluster.now()));
            self.cluster.check().map_err(Fatal::Cluster)?;
            if !firings.is_empty() || self.cluster.now() >= until {
                return Ok(firings);
            }
        }
    }

    /// Adds the new records, rows and responses to the history.
    fn record(&mut self) -> Result<(), Stop> {
        let history = self.trial.history_mut();
        self.cluster.read(history).map_err(Stall::from)?;
        self.cluster.check().map_err(Fatal::Cluster)?;
        self.instances.record_attempts(history)?;
        let refused_at = history.refused_at.unwrap_or(self.cluster.now());
        history.observed.refused_at = history.has_refusal().then_some(refused_at);
        history.observed.has_outside_server |= controller().is_some_and(|scheduler| {
            scheduler.has_outside_server() || !history.direct_servers.is_empty()
        });
        self.poll_queries()?;
        self.poll_source_and_tables()
    }

    fn poll_source_and_tables(&mut self) -> Result<(), Stop> {
        self.poll_steps();
        let servers = self.trial.servers();
        let history = self.trial.history_mut();
        self.source.poll(&*self.cluster, history, &servers).map_err(Fatal::Command)?;
        self.stores.poll(history, self.cluster.now()).map_err(Stall::from)?;
        Ok(())
    }

    fn poll_commands(&mut self) -> Result<(), Stop> {
        let mut events = self.instances.poll();
        if let Some(probe) = &self.context.test.liveness {
            let running = self.trial.serving_instances();
            events.extend(self.prober.poll(probe, running, &self.instances, self.cluster.now()));
        }
        events.extend(self.poll_preparation()?.then_some(Event::ResetDone));
        events.extend(
            self.steps.iter_mut().flat_map(|steps| steps.finished.drain(..)).map(Event::StepDone),
        );
        if let Some(sink) = &mut self.sink {
            events.extend(sink.poll().map_err(Fatal::Store)?.map(Event::SinkRead));
        }
        events.into_iter().try_for_each(|event| self.handle(event))
    }

    fn status(&self, firings: Vec<Firing>) -> Status {
        let rules = self.rules.iter();
        let files = self.parameters.directory.read_dir();
        Status {
            skipped: controller().map(Controller::skipped).unwrap_or_default(),
            firings,
            times_fired: rules
                .map(|rule| (rule.clone(), self.cluster.times_fired(rule)))
                .collect_tree(),
            cluster: self.cluster.status(),
            is_sending: !self.source.is_done(&*self.cluster, self.trial.history())
                || !self.steps.iter().all(StepRunner::is_done),
            has_calls_in_flight: self.proxies.is_busy(),
            tables_read_at: self.stores.read_at,
            registry_failures: self.registry.traffic().failed,
            has_files: files.is_ok_and(|mut files| files.next().is_some()),
        }
    }

    fn handle(&mut self, event: Event) -> Result<(), Stop> {
        let had_hung = self.trial.history().hang.is_some();
        let output = self.trial.handle(self.cluster.now(), event)?;
        if !had_hung && self.trial.history().hang.is_some() {
            self.on_hang()?;
        }
        self.deadline = output.deadline;
        let mut results = Vec::new();
        for action in output.actions {
            self.perform(action, &mut results)?;
        }
        results.into_iter().try_for_each(|event| self.handle(event))
    }

    fn perform(&mut self, action: Action, results: &mut Vec<Event>) -> Result<(), Stop> {
        let history = self.trial.history_mut();
        match action {
            Action::Reset => {
                let command = self.context.test.spec.reset.as_deref().unwrap_or_default();
                self.start_preparation(Client::Reset, command)?;
            }
            Action::Start { instance, number, is_upgraded } => {
                self.instances.start(
                    instance,
                    number,
                    is_upgraded,
                    &mut *self.cluster,
                    &self.proxies,
                )?;
            }
            Action::Signal { instance, signal } => {
                if !self.instances.signal(&instance, signal) {
                    results.push(Event::SignalMissed(instance));
                }
            }
            Action::Remove(instance) => self.instances.remove(&instance),
            Action::Probe(probes) => results.extend(self.instances.probe(probes)),
            Action::CountResources => results.push(self.instances.count_resources()),
            Action::ExpireSessions(instance) => self.cluster.expire_sessions(history, &instance),
            Action::ExpireTransaction(open) => self.cluster.expire_transaction(history, open),
            Action::PrepareInputs if self.context.fills_cache() => self.is_ready_to_fill = true,
            Action::PrepareInputs => results.extend(self.prepare_inputs()?),
            Action::Send(inputs) => self.source.send(&mut *self.cluster, inputs),
            Action::RunStep(task) => {
                if let Some(steps) = &mut self.steps {
                    steps.add(task);
                }
            }
            Action::CheckInvariants => self.run_queries(Occasion::Rest)?,
            Action::ReadSink(inputs) => {
                if let Some(sink) = &mut self.sink {
                    sink.begin_read(inputs).map_err(Fatal::Command)?;
                } else if let Some(files) = &mut self.files {
                    results.push(Event::SinkRead(files.read().map_err(Stall::from)?));
                }
            }
            Action::ReadTables { pause } => {
                self.stores.begin_read(self.cluster.now(), pause);
            }
            Action::Control(control) => self.control(&control),
            Action::DeleteRecords(partitions) => self.cluster.delete_records(partitions),
            Action::AddCallRule { rule, fault } => self.proxies.add_rule(&rule, &fault),
            Action::Disconnect { process, dependency } => {
                self.proxies.disconnect(Some(&process), &dependency);
            }
            Action::CrashStore { dependency } => self.crash_store(&dependency)?,
            Action::DelayFlush { dependency, is_delayed } => {
                self.stores
                    .control(&dependency, |store| store.delay_flush(is_delayed))
                    .map_err(Stall::from)?;
            }
            Action::FailRegistry { after_requests } => self.registry.fail_after(after_requests),
            Action::SilenceRegistry { after_requests } => {
                self.registry.silence_after(after_requests)
            }
            Action::CloseIdle(time) => self.proxies.close_idle(time),
            Action::RecoverRegistry => self.registry.recover(),
            Action::RequestJob(state) => {
                results.push(Event::NextJob((self.caller.next_job)(state)));
            }
            Action::Hint(hint) => (self.caller.hint)(hint),
        }
        Ok(())
    }

    /// Kills a server, and returns when it has recovered.
    fn crash_store(&mut self, name: &str) -> Result<(), Stall> {
        self.stores.control(name, |store| {
            store.crash()?;
            self.proxies.disconnect(None, name);
            store.recover()
        })?;
        // Only a later read shows what has survived.
        self.cluster.catch_up();
        self.invalidate_queries();
        self.trial.history_mut().observed.active = self.cluster.now();
        Ok(())
    }

    /// Does what must precede the first input.
    fn prepare_inputs(&mut self) -> Result<Option<Event>, Stop> {
        let mut last = lock(self.context.first_write);
        let is_staggered = self.context.inputs.is_fixed && self.trial.job().is_none();
        if is_staggered
            && !self.clock.is_simulated()
            && last.is_some_and(|at| at.elapsed() < STAGGER)
        {
            return Ok(None);
        }
        *last = Some(RealInstant::now());
        drop(last);
        self.stores.prepare(self.trial.history_mut()).map_err(Stall::from)?;
        self.start_queries()?;
        self.instances.note_runtimes();
        self.starting = None;
        Ok(Some(Event::InputsAllowed))
    }

    /// Applies a step of a fault to the proxies if they have its rule, and else to the cluster.
    fn control(&mut self, control: &Control) {
        let mut is_done = false;
        if let Control::Release(rule) = control {
            is_done = self.proxies.end_rule(rule, ProxyAction::Deliver);
        } else if let Control::Drop(rule) = control {
            is_done = self.proxies.end_rule(rule, ProxyAction::Discard);
        } else if let Control::AddRule(rule) = control {
            self.rules.insert(rule.name.clone());
        }
        if !is_done {
            self.cluster.apply(control);
        }
    }

    /// Ends the processes, and returns what was recorded.
    fn finish(mut self, stop: Option<Stop>) -> Result<Finished, Fatal> {
        let clock_usage = self.clock_usage();
        if let Some(failure) = self
            .prober
            .only_failure()
            .filter(|_| self.trial.history().hang.is_some() || self.trial.job().is_none())
        {
            self.context.shared.warn(format!(
                "the liveness probe has never succeeded ({failure}), so it restarts no instance"
            ));
        }
        let queries = self.finish_queries(stop.as_ref());
        if self.trial.job().is_none() {
            lock(&self.context.shared.live_processes).append(&mut self.prober.passed);
            self.trial.history_mut().observed.input_errors = self.instances.input_errors();
        }
        let history = self.trial.history_mut();
        self.cluster.finish(history);
        self.instances.record_attempts(history)?;
        let mut log = self.instances.finish(&*self.cluster, history);
        log.extend(sequence_note(history));
        let has_faults = history.events.iter().any(|event| event.fault().is_some());
        if !has_faults && !self.context.test.has_sink() {
            let Context { test, inputs, .. } = *self.context;
            self.instances.observations.output_files =
                OutputFiles::find(test, &self.parameters, &inputs.finder, history);
        }
        log.compact_sort_by_key(|note| note.at);
        // Harm to the user's systems comes before any failure that may follow from it.
        self.proxies.check()?;
        queries?;
        let traffic = self.registry.traffic();
        history.observed.registry_requests = traffic.requests;
        let mut observations = self.instances.observations;
        observations.containers = std::mem::take(&mut self.instances.containers.stopped);
        let images = Vec::from_iter(self.context.test.deployments.values().map(|one| &one.image));
        let copy = self.parameters.working_copy.as_deref();
        observations.sources = self.context.test.sources.mentioned_in(&log, &images, copy);
        observations.missing_schema = traffic.not_found;
        observations.problems = self.proxies.problems();
        if let Some(router) = &self.instances.router {
            observations.problems.extend(router.networks.tls_problems());
        }
        observations.login_failure = self.cluster.status().login_failure.as_ref().map(failed_login);
        observations.usage = self.proxies.usage();
        observations.connections = self.proxies.max_connections();
        observations.clock = clock_usage;
        info!(clock = ?observations.clock);
        let protocol_error = self.cluster.protocol_error().map(Into::into);
        observations.protocol_error.clone_from(&protocol_error);
        self.trial.finish(stop, Evidence { log, observations, protocol_error })
    }
}
