//! Combines the `options` with a scenario `file` into a validated test.

mod accept;
mod budget;
mod claims;
mod classes;
mod commands;
mod container;
mod dependency;
mod direct;
mod dotenv;
mod environment;
mod error;
mod file;
mod fixtures;
mod format;
mod hosts;
mod images;
mod inspection;
mod intent;
mod invariants;
mod isolation;
mod judging;
mod keys;
mod liveness;
mod merge;
mod name;
mod options;
mod quick;
mod replay;
mod schema;
mod skip;
mod start_time;
mod steps;
mod stores;
#[cfg(test)]
mod tests;
mod topics;
mod trial;
mod upgrade;
mod waivers;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Debug, Formatter};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use seedlog::collections::CollectTree as _;
use seedlog::config::suggestion;
use seedlog::ids::TopicName;
use seedlog_cluster::scenario::starter::read_scenario;
use seedlog_cluster::scenario::text::Text;
use seedlog_serve::{Setup, server_settings};
use seedlog_world::value::parse_duration;

pub use self::accept::Accepted;
pub use self::claims::Totals;
use self::container::name_of_image;
pub use self::container::{ContainerOptions, InvalidContainer, SetupJob, Volume, VolumeSource};
pub use self::dependency::{BULK_FAILURE, Backend, Effect, Route, Service, is_url, resolve};
pub use self::direct::DirectServers;
use self::environment::ConfigTemplate;
pub use self::error::{AddressError, SpecError};
pub use self::fixtures::{Fixtures, Header, StoredRecord, StoredTopic};
use self::format::TopicFile;
pub use self::format::{Format, Framing, Transport};
pub use self::hosts::{Host, HostTarget};
pub use self::images::{Deployment, ImageError};
pub use self::inspection::Inspection;
pub use self::invariants::Query;
pub use self::isolation::Isolation;
pub use self::liveness::Liveness;
use self::name::{is_name, name_of};
use self::options::one_or_many;
pub use self::options::{Process, Spec};
pub use self::schema::test_file_schema;
pub use self::skip::{CHAINS, EVENT_TYPES, LONG_FAULTS, cause_hint, known_causes, skippable_names};
pub use self::steps::{EntityStep, Sequence, StepAction};
pub use self::stores::{StoreChoice, StoreOption};
pub use self::trial::RecordedTrial;
use crate::claim::{Claim, Kind};
use crate::code::Sources;
use crate::coverage::Extent;
use crate::debugger::Debugger;
use crate::diagnosis::Cause;
use crate::fault::{Action, Class};
use crate::history::Destination;
use crate::intent::Intent;
use crate::plan::Shard;
use crate::recorder::Recorder;
use crate::resume::Resume;
use crate::secrets::{Secrets, Variables};

const DEFAULT_PARTITIONS: u32 = 2;
const MAX_INSTANCES: u32 = 8;
/// Settings of the cluster that make failovers quick.
const QUICK_FAILOVER: [DefaultSetting; 4] = [
    DefaultSetting {
        table: "controller",
        name: "broker.session.timeout.ms",
        value: 1_000,
        depends_on: Some("broker.heartbeat.interval.ms"),
    },
    DefaultSetting::of_broker("broker.heartbeat.interval.ms", 250),
    DefaultSetting::of_broker("group.consumer.heartbeat.interval.ms", 500),
    DefaultSetting::of_broker("replica.fetch.backoff.ms", 100),
];
/// Keeps inputs whose timestamps are in the past.
const NO_RETENTION: DefaultSetting =
    DefaultSetting::of_broker("log.retention.check.interval.ms", 86_400_000);
/// Lets records written with `acks=all` survive a failover.
const MIN_ISR: DefaultSetting = DefaultSetting::of_broker("min.insync.replicas", 2);

/// A setting of the cluster that applies unless the user has set it.
struct DefaultSetting {
    table: &'static str,
    name: &'static str,
    value: u32,
    /// Another setting. If the user has set it, this value may not suit it.
    depends_on: Option<&'static str>,
}

impl DefaultSetting {
    const fn of_broker(name: &'static str, value: u32) -> DefaultSetting {
        DefaultSetting { table: "broker", name, value, depends_on: None }
    }
}

#[derive(Clone, Debug)]
pub struct Topic {
    pub name: TopicName,
    pub partitions: u32,
}

/// A topic that has the records of a file when the application starts.
#[derive(Clone, Debug)]
pub struct Preload {
    pub topic: Topic,
    pub file: PathBuf,
}

/// The address of a real cluster. Only the command line sets it, because replay files are shared.
#[derive(Clone, Debug)]
pub struct KafkaOptions {
    pub bootstrap: String,
    pub allows_remote: bool,
}

/// A validated test.
#[derive(Clone)]
pub struct Test {
    pub spec: Spec,
    /// The part of the plan to run.
    pub shard: Shard,
    /// What earlier searches have finished.
    pub resume: Option<Resume>,
    pub quick: Option<quick::Quick>,
    pub has_file: bool,
    test_file: Option<replay::TestFile>,
    /// Whether the command line has replaced the command of a replay file.
    has_other_command: bool,
    /// The scenario without `[test]`, as it is written.
    scenario: String,
    pub setup: Setup,
    /// The text of `setup` without the topics of the options.
    own_cluster: String,
    /// What the command of `--setup` has left, apart from the data of the stores.
    pub fixtures: Arc<Fixtures>,
    pub setup_timeout: Duration,
    /// Whether it is for `--try`.
    pub sends_one_of_each: bool,
    pub processes: Vec<Process>,
    /// The directory of the input file, and the working directory of the scripts.
    pub directory: PathBuf,
    /// The working directory of the application.
    pub application_directory: PathBuf,
    pub kafka: Option<KafkaOptions>,
    /// It is known once the test has started, and is `None` with `--no-isolation`.
    pub isolation: Option<Isolation>,
    pub secrets: Secrets,
    /// The variables of `--env-file` that the environment does not have.
    pub file_variables: Variables,
    /// All of them, which containers get.
    all_file_variables: Variables,
    warnings: Vec<String>,
    /// The processes and the setup jobs that have images, once those are loaded.
    pub deployments: BTreeMap<String, Arc<Deployment>>,
    /// The cause of a container that cannot occur in these trials.
    pub ruled_out: Option<Cause>,
    pub recorder: Option<Arc<Recorder>>,
    pub tls: seedlog_logins::Tls,
    pub templates: Vec<ConfigTemplate>,
    pub services: Vec<Service>,
    /// The first one that matches an address applies.
    pub hosts: Vec<Host>,
    /// The routes that have a failure response.
    pub failing_routes: Vec<Route>,
    pub transport: Transport,
    pub liveness: Option<Liveness>,
    pub sequences: Vec<Sequence>,
    pub queries: Vec<Query>,
    pub inputs: Vec<Topic>,
    pub preloads: Vec<Preload>,
    pub outputs: Vec<TopicName>,
    pub claims: Vec<Claim>,
    pub max_recovery: Option<Duration>,
    pub intent: Intent,
    pub totals: Totals,
    pub classes: Vec<Class>,
    pub budget: Duration,
    pub extent: Extent,
    /// Whether `--budget` is a time.
    pub has_time_limit: bool,
    pub idle: Duration,
    /// Whether the trials repeat a loss that has already outlasted the long wait.
    pub repeats_loss: bool,
    /// It is chosen at its first use.
    start_time: Arc<OnceLock<Duration>>,
    pub inspection: Option<Inspection>,
    pub debugger: Option<Arc<Debugger>>,
    pub sources: Arc<Sources>,
    /// Whether the cluster keeps acknowledged records when a broker crashes.
    pub is_replicated: bool,
}

/// Leaves out the options, which may have secrets.
impl Debug for Test {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_struct("Test").field("commands", &self.commands()).finish_non_exhaustive()
    }
}

fn duration(key: &str, text: Option<&String>, default: u64) -> Result<Duration, SpecError> {
    let Some(text) = text else { return Ok(Duration::from_secs(default)) };
    let parsed = parse_duration(text).filter(|it| !it.is_zero() && it.as_secs() <= 7 * 86_400);
    parsed.ok_or_else(|| SpecError::Duration { key: key.into(), text: text.into() })
}

impl Spec {
    fn processes(&self) -> Result<Vec<Process>, SpecError> {
        let Spec { command, instances, .. } = self.clone();
        let mut all = self.process.clone();
        match (command.is_empty(), all.is_empty()) {
            (_, true) if let Some(image) = &self.container.image => all.push(Process {
                name: name_of_image(image),
                command,
                instances,
                env: Vec::new(),
            }),
            (true, true) => {
                return Err(SpecError::NoCommand);
            }
            (false, false) => {
                return Err(SpecError::CommandAndProcesses);
            }
            (false, true) => {
                all.push(Process { name: name_of(&command), command, instances, env: Vec::new() })
            }
            (true, false) => {}
        }
        for process in &mut all {
            let name = &process.name;
            let count = *process.instances.get_or_insert(instances.unwrap_or(1));
            if !is_name(name) || self.process.iter().filter(|it| it.name == *name).count() > 1 {
                return Err(SpecError::ProcessName { name: name.into() });
            } else if process.command.first().is_none_or(|it| it.trim().is_empty())
                && self.container_of(name).image.is_none()
            {
                return Err(SpecError::EmptyCommand { name: name.into() });
            } else if !(1..=MAX_INSTANCES).contains(&count) {
                return Err(SpecError::Instances { count });
            } else if self.port.is_some() && (count > 1 || self.process.len() > 1) {
                return Err(SpecError::SharedPort);
            }
        }
        Ok(all)
    }

    /// Returns whether no option says where the inputs go.
    pub const fn lacks_inputs(&self) -> bool {
        self.step.is_empty()
            && self.input.is_empty()
            && self.input_http.is_none()
            && self.send_command.is_none()
    }

    /// Returns whether no option names a topic, a store, an API or a check for the outputs.
    pub fn lacks_outputs(&self) -> bool {
        self.step.is_empty()
            && self.output.is_empty()
            && self.check.is_none()
            && self.output_file.is_empty()
            && self.http.is_empty()
            && stores::chosen(self).is_empty()
    }
}

/// Adds a topic such as `orders:6` to a cluster that lacks it.
fn add_topic(setup: &mut Setup, given: &str) -> Result<Topic, SpecError> {
    let (name, count) = given.split_once(':').map_or((given, None), |(name, it)| (name, Some(it)));
    let count = count.map(str::parse).transpose();
    let count = count.map_err(|_| SpecError::TopicSyntax { given: given.into() })?;
    let topics = setup.scenario().map_err(SpecError::Cluster)?.topics;
    // A scenario without topics has a default one, which the first added topic replaces.
    let has_topics = parse(setup, &[])?.root.at(&["topics"]).is_some();
    if has_topics && let Some(topic) = topics.iter().find(|topic| &*topic.name == name) {
        return Ok(Topic { name: name.into(), partitions: topic.partitions });
    }
    let count = count.unwrap_or(DEFAULT_PARTITIONS);
    setup.add_topic(name, count).map_err(SpecError::Cluster)?;
    if parse(setup, &[]).is_err() {
        // TOML does not allow `[[topics]]` after `topics = [...]`.
        return Err(SpecError::UnlistedTopic { file: setup.file.clone(), name: name.into() });
    }
    Ok(Topic { name: name.into(), partitions: count })
}

/// The topics that the options name.
#[derive(Default)]
struct Topics {
    inputs: Vec<Topic>,
    outputs: Vec<TopicName>,
    preloads: Vec<Preload>,
}

fn add_topics(setup: &mut Setup, spec: &Spec) -> Result<Topics, SpecError> {
    let mut topics = Topics::default();
    for given in &steps::input_topics(spec) {
        let topic = add_topic(setup, given)?;
        if topics.inputs.iter().any(|it| it.name == topic.name) {
            return Err(SpecError::RepeatedInput { name: topic.name });
        }
        topics.inputs.push(topic);
    }
    for given in &spec.output {
        let name = add_topic(setup, given)?.name;
        if topics.inputs.iter().any(|it| it.name == name) {
            return Err(SpecError::InputIsOutput { name });
        }
        topics.outputs.push(name);
    }
    for given in &spec.preload {
        let TopicFile { topic: Some(topic), file } = TopicFile::parse(given) else {
            return Err(SpecError::PreloadSyntax { given: given.into() });
        };
        topics.preloads.push(Preload { topic: add_topic(setup, topic)?, file: file.into() });
    }
    let declared = setup.scenario().map_err(SpecError::Cluster)?.topics;
    let known: Vec<&str> = declared.iter().map(|topic| &*topic.name).collect();
    let are_all_known = !spec.lacks_inputs() && !spec.lacks_outputs();
    if are_all_known && let Some(name) = spec.formatted_topics().find(|name| !known.contains(name))
    {
        let hint = suggestion(name, &known);
        return Err(SpecError::UnknownTopic { name: name.into(), hint });
    } else if spec.schema.iter().filter(|it| TopicFile::parse(it).topic.is_none()).count() > 1 {
        return Err(SpecError::SchemaWithoutTopic);
    }
    Ok(topics)
}

fn parse(setup: &Setup, overrides: &[String]) -> Result<Text, SpecError> {
    Ok(Text::parse_scenario(&setup.file, &setup.text, overrides)?)
}

/// The user's shell takes precedence over a file.
fn without_inherited(mut variables: Variables) -> Variables {
    variables.retain(|name, _| std::env::var_os(name).is_none());
    variables
}

/// Lets the faults of a replay file apply to another command, if that is the only process.
fn aim_faults_at(spec: &mut Spec, processes: &[Process]) {
    let [Process { name: process, .. }] = processes else { return };
    for fault in spec.fault.iter_mut().flatten() {
        fault.process = process.into();
        fault.other.iter_mut().for_each(|other| other.process = process.into());
    }
}

fn check_jobs(spec: &Spec) -> Result<(), SpecError> {
    if spec.jobs.is_some_and(|jobs| !(1..=64).contains(&jobs)) {
        return Err(SpecError::Jobs);
    }
    Ok(())
}

/// Adds the default settings of a test that neither the scenario nor `--set` has.
fn add_defaults(setup: &mut Setup, is_replicated: bool) -> Result<(), SpecError> {
    let given = server_settings(&parse(setup, &setup.overrides)?);
    let defaults =
        QUICK_FAILOVER.into_iter().chain([NO_RETENTION]).chain(is_replicated.then_some(MIN_ISR));
    for DefaultSetting { table, name, value, depends_on } in defaults {
        if !given.iter().any(|it| it == name || Some(it.as_str()) == depends_on) {
            setup.overrides.push(format!("{table}.{name}={value}"));
        }
    }
    Ok(())
}

impl Test {
    /// Returns whether the user has chosen a setting of the brokers that a fault would change.
    pub fn fixes_setting_of(&self, action: Action) -> bool {
        action.broker_settings().iter().any(|(name, _)| {
            let text = parse(&self.setup, &self.setup.overrides);
            text.is_ok_and(|text| server_settings(&text).iter().any(|given| given == name))
        })
    }

    /// Combines the options of the command line with a scenario file.
    ///
    /// # Errors
    /// Returns a one-line message that names the place and the fix.
    pub fn new(path: Option<&Path>, spec: Spec) -> Result<Test, String> {
        Test::validate(path, spec, Path::new(".")).map_err(|error| error.to_string())
    }

    /// If the options replace the command of a replay file, that command runs in `here`.
    fn validate(path: Option<&Path>, mut spec: Spec, here: &Path) -> Result<Test, SpecError> {
        let mut setup = Setup { text: "# A test of an application.\n".into(), ..Setup::default() };
        let mut runs_here = false;
        let mut changed = None;
        let mut scenario = setup.text.clone();
        let mut test_file = None;
        if let Some(path) = path {
            let file;
            (file, test_file) =
                replay::with_test_file(path, file::parse(path, &read_scenario(path)?)?)?;
            let path = test_file.as_ref().map_or(path, |file| &file.path);
            if let Some(table) = file.spec {
                runs_here = table.fault.is_some() && !spec.command.is_empty();
                spec.merge(path, table);
                // A replay file cannot have a path that is not UTF-8.
                toml::to_string(&spec)?;
            } else if spec.command.is_empty() && spec.container.image.is_none() {
                return Err(SpecError::NoTestTable { path: path.into() });
            }
            setup.file = path.display().to_string();
            setup.text = file.cluster;
            changed = file.changed;
            scenario = file.scenario;
        }
        // In a private network, every port leads to the cluster.
        spec.port.take_if(|_| !spec.no_isolation);
        let processes = spec.processes()?;
        spec.upgrade.iter().try_for_each(|upgrade| upgrade.check(&processes))?;
        let claimed = claims::options(&spec)?;
        stores::check(&spec)?;
        let directory = spec.directory.clone().unwrap_or_else(|| ".".into());
        let files = dotenv::EnvFiles::read(&spec.env_file, &directory, spec.has_images())?;
        let file_variables = without_inherited(files.variables.clone());
        environment::check_variables(&spec, &file_variables)?;
        aim_faults_at(&mut spec, &processes);
        setup.overrides = [claimed.overrides, spec.set.clone()].concat();
        let own_cluster = setup.text.clone();
        let transport = steps::transport(&spec)?;
        let Topics { inputs, outputs, preloads } = add_topics(&mut setup, &spec)?;
        check_jobs(&spec)?;
        let cluster = setup.scenario().map_err(SpecError::Cluster)?;
        let is_replicated = cluster.cluster.brokers >= 3;
        add_defaults(&mut setup, is_replicated)?;

        let application_directory = if runs_here { here.into() } else { directory.clone() };
        let budget = budget::Budget::parse(spec.budget.as_ref())?;
        let mut test = Test {
            secrets: commands::find_secrets(&spec, &application_directory, &file_variables)?,
            file_variables,
            all_file_variables: files.variables,
            warnings: files.warnings,
            deployments: BTreeMap::new(),
            ruled_out: None,
            recorder: None,
            services: spec.services()?,
            hosts: Vec::new(),
            failing_routes: Vec::new(),
            sequences: Vec::new(),
            queries: Vec::new(),
            templates: environment::read_templates(&spec, &directory)?,
            directory,
            sources: Arc::new(Sources::new(&application_directory)),
            application_directory,
            inspection: None,
            debugger: None,
            has_file: path.is_some(),
            test_file,
            has_other_command: runs_here,
            kafka: None,
            isolation: None,
            tls: seedlog_logins::Tls::default(),
            repeats_loss: false,
            resume: None,
            quick: None,
            start_time: Arc::default(),
            shard: Shard::new(0, 1),
            max_recovery: claimed.recovery,
            claims: claims::combine(&cluster.claims, claimed.changed.or(changed), &spec.skip)?,
            classes: classes::parse(&spec.faults, &spec.skip)?,
            intent: intent::parse(&spec, !cluster.claims.is_empty())?,
            totals: Totals::Unexamined,
            liveness: Liveness::parse(&spec)?,
            setup_timeout: duration("setup-timeout", spec.setup_timeout.as_ref(), 600)?,
            own_cluster,
            fixtures: Arc::default(),
            sends_one_of_each: false,
            budget: budget.time,
            extent: budget.extent,
            has_time_limit: budget.is_time_given,
            idle: duration("idle", spec.idle.as_ref(), 4)?,
            spec,
            scenario,
            setup,
            processes,
            transport,
            inputs,
            preloads,
            outputs,
            is_replicated,
        };
        test.complete()?;
        Ok(test)
    }

    /// Checks and adds the parts that depend on the others.
    fn complete(&mut self) -> Result<(), SpecError> {
        let skips_stuck = self.spec.skip.iter().any(|name| name == Kind::Stuck.key());
        if self.max_recovery.is_some() && skips_stuck {
            return Err(SpecError::RecoveryWithoutStuck);
        } else if self.spec.no_isolation && self.spec.has_images() {
            return Err(SpecError::ImageWithoutIsolation);
        }
        for (number, entry) in (1..).zip(&self.spec.accept) {
            entry.check().map_err(|error| SpecError::from(error).at(format!("accept {number}")))?;
        }
        self.check_containers()?;
        self.add_failing_routes()?;
        self.add_sequences()?;
        self.add_queries()?;
        self.hosts = self.parse_hosts()?;
        self.check_waivers()?;
        self.add_file_secrets();
        self.add_passwords()
    }

    /// Returns a hash of everything that decides the plan and the verdict.
    pub fn digest(&self) -> u64 {
        let spec =
            Spec { budget: None, jobs: None, port: None, directory: None, ..self.spec.clone() };
        let all = serde_json::json!([env!("CARGO_PKG_VERSION"), self.scenario, spec]);
        std::hash::BuildHasher::hash_one(&rustc_hash::FxBuildHasher, self.redact(&all.to_string()))
    }

    /// Returns the test with these values of `--input` and `--output`, also in its replay files.
    pub fn with_topics(&self, input: Vec<String>, output: Vec<String>) -> Result<Test, SpecError> {
        let mut test = self.clone();
        test.spec.input = input;
        test.spec.output = output;
        let Topics { inputs, outputs, preloads } = add_topics(&mut test.setup, &test.spec)?;
        Ok(Test { inputs, outputs, preloads, ..test })
    }

    /// Runs the test against a real cluster.
    pub fn use_kafka(&mut self, bootstrap: String, allows_remote: bool) {
        self.kafka = Some(KafkaOptions { bootstrap, allows_remote });
    }

    /// Returns the tables of the scenario that only a simulated cluster can apply.
    pub fn simulator_tables(&self) -> Vec<&'static str> {
        let Ok(text) = parse(&self.setup, &self.spec.set) else { return Vec::new() };
        let tables = [
            "cluster",
            "broker",
            "controller",
            "quorum",
            "network",
            "disk",
            "clock",
            "fault",
            "step",
            "quota",
            "feed",
            "draw",
            "zoo",
            "workload",
            "app",
            "defects",
            "swarm",
        ];
        tables.into_iter().filter(|table| text.root.at(&[table]).is_some()).collect()
    }

    /// Returns the name of the application, or of the first process of a pipeline.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.processes[0].name
    }

    /// Returns whether the user has chosen the classes of faults.
    pub const fn names_classes(&self) -> bool {
        !self.spec.faults.is_empty()
    }

    /// Returns whether the user has left the number of partitions of every topic to the test.
    pub fn has_default_partitions(&self) -> bool {
        let Spec { input, output, set, .. } = &self.spec;
        let file = self.scenario.parse::<toml::Table>();
        file.is_ok_and(|file| !file.contains_key("topics") && !file.contains_key("include"))
            && self.fixtures.topics.is_empty()
            && !input.iter().chain(output).any(|topic| topic.contains(':'))
            && !set.iter().any(|setting| setting.starts_with("topics"))
    }

    pub fn is_input(&self, topic: &str) -> bool {
        self.inputs.iter().any(|input| *input.name == *topic)
    }

    /// Returns where the inputs come from, such as `orders` or `POST /orders`.
    pub fn origins(&self) -> Vec<TopicName> {
        if self.has_steps() {
            let steps = self
                .sequences
                .iter()
                .flat_map(|sequence| &sequence.steps)
                .filter(|step| !step.slots.is_empty());
            return Vec::from_iter(BTreeSet::from_iter(steps.map(|step| step.origin.clone())));
        }
        match &self.transport {
            // Until the topics are discovered, the inputs are only checked.
            Transport::Kafka if self.inputs.is_empty() => vec!["input".into()],
            Transport::Kafka => self.inputs.iter().map(|topic| topic.name.clone()).collect(),
            Transport::Http { method, path } => {
                vec![format!("{method} {}", path.split('?').next().unwrap_or(path)).into()]
            }
            Transport::Command(_) => vec!["--send-command".into()],
        }
    }

    pub fn compares_content(&self) -> bool {
        Kind::Changed.bound(&self.claims).is_some()
    }

    /// Returns the destinations that the options name.
    pub fn destinations(&self) -> BTreeSet<Destination> {
        let topics = self.outputs.iter().cloned().map(Destination::Topic);
        topics.chain(self.has_sink().then_some(Destination::Sink)).collect_tree()
    }

    /// Returns whether outputs are read with `--check` or from files.
    pub const fn has_sink(&self) -> bool {
        self.spec.check.is_some() || !self.spec.output_file.is_empty()
    }

    /// Returns a line for each value of `--env-file` that may not be the intended one.
    pub fn warnings(&self) -> impl Iterator<Item = String> {
        self.warnings.iter().map(|text| format!("warning: {}", self.redact(text)))
    }

    /// Returns the names of the variables that `--env-file` sets.
    pub fn file_variable_names(&self) -> impl Iterator<Item = &String> {
        self.file_variables.keys()
    }

    /// Returns the dependencies whose servers the user runs. Those keep the real time.
    pub fn outside_servers(&self) -> Vec<String> {
        let stores = self.stores().into_iter().filter(|store| store.source.is_some_and(is_url));
        let mut names: Vec<String> = stores.map(|store| store.product.name.into()).collect();
        let services =
            self.services.iter().filter(|service| !matches!(service.backend, Backend::Stub));
        names.extend(services.map(|service| service.name.to_string()));
        names
    }

    pub const fn is_isolated(&self) -> bool {
        !self.spec.no_isolation
    }

    /// Returns whether the options let a trial leave data for others.
    pub fn has_common_places(&self) -> bool {
        let mut services = self.services.iter();
        self.spec.no_isolation
            || !self.spec.writable.is_empty()
            || self.direct_addresses().next().is_some()
            || services.any(|service| !matches!(service.backend, Backend::Stub))
    }

    /// Returns whether trials would disturb each other through the sink or a port. Without
    /// namespaces, they share what they create in `/tmp`.
    pub fn is_shared(&self) -> bool {
        let has_overlay = self.isolation.as_ref().is_some_and(Isolation::has_namespaces);
        self.may_use_earlier_data() && (self.has_common_places() || !has_overlay)
    }

    /// Returns whether a script may use a place that existed before its trial.
    pub fn may_use_earlier_data(&self) -> bool {
        let Spec { check, reset, send_command, tcp, port, .. } = &self.spec;
        let stores = Vec::from_iter(self.products().map(|product| format!("{{{}", product.option)));
        let mut placeholders = vec!["{dir}", "SEEDLOG_DIR"];
        // Only a name that is unique to the trial keeps the data on a shared server apart.
        if tcp.is_empty() {
            placeholders.extend(["{bootstrap}", "KAFKA_BOOTSTRAP_SERVERS", "{http-port}"]);
            placeholders.extend(stores.iter().map(String::as_str));
        }
        let is_private = |command: &String| placeholders.iter().any(|mark| command.contains(mark));
        // A command finds its database in the environment.
        let has_database = self.has_stores() && tcp.is_empty() && reset.is_none();
        port.is_some()
            || (!tcp.is_empty() && check.is_none())
            || !(has_database || check.iter().chain(reset).chain(send_command).all(is_private))
    }
}
