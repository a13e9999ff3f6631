//! The description of a test: the options of `sim test`, which are also the keys of `[test]`.

mod commands;
mod file;
mod name;
#[cfg(test)]
pub(crate) mod tests;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use seedlog::ids::TopicName;
use seedlog_sim_cluster::scenario::claims::{Claim, ClaimKind, Scope};
use seedlog_sim_cluster::scenario::read::Table;
use seedlog_sim_cluster::scenario::starter::read_scenario;
use seedlog_sim_cluster::scenario::text::Text;
use seedlog_sim_live::Setup;
use seedlog_sim_world::value::parse_duration;
use serde::{Deserialize, Deserializer, Serialize};

use self::name::{is_name, name_of};
use crate::fault::Fault;
use crate::history::Destination;
use crate::plan::Shard;
use crate::secrets::Secrets;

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

#[derive(Args, Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct Spec {
    /// The command that starts the application. A single argument with spaces is run by `sh`.
    #[arg(last = true)]
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub command: Vec<String>,
    /// The topic that the application reads, such as `orders`, or `orders:6` for six partitions
    /// instead of two.
    #[arg(long, value_name = "TOPIC")]
    pub input: Option<String>,
    /// A topic that the application writes. Can be repeated.
    #[arg(long, value_name = "TOPIC", value_delimiter = ',')]
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub output: Vec<String>,
    /// What must hold: `lost=0`, `duplicated=0` or `reordered=0` [default: lost=0].
    #[arg(long, value_name = "CLAIM=BOUND", value_delimiter = ',')]
    #[serde(deserialize_with = "one_or_many", skip_serializing_if = "Vec::is_empty")]
    pub claim: Vec<String>,
    /// The number of instances of the application [default: 1].
    #[arg(long, value_name = "N")]
    pub instances: Option<u32>,
    /// How long to search. Confirming a failure can take longer [default: 2m, and up to 20m if the
    /// essential faults need it].
    #[arg(long, value_name = "TIME")]
    pub budget: Option<String>,
    /// The number of different inputs. A trial repeats them with new tokens [default: 200, or all
    /// lines of the file or command].
    #[arg(long, value_name = "N", help_heading = "Inputs")]
    pub count: Option<usize>,
    /// The value of each input. `{token}` is its unique number, `{index}` counts from 1, and
    /// `{key}` cycles from 0 to 7 [default: {"id":"{token}","amount":{index}}].
    #[arg(long, value_name = "TEMPLATE", help_heading = "Inputs")]
    pub value: Option<String>,
    /// The key of each input, or "" for none [default: key-{key}].
    #[arg(long, value_name = "TEMPLATE", help_heading = "Inputs")]
    pub key: Option<String>,
    /// A JSON Lines file with one value per line.
    #[arg(long, value_name = "FILE", help_heading = "Inputs")]
    pub input_file: Option<PathBuf>,
    /// A shell command that prints one value per line.
    #[arg(long, value_name = "COMMAND", help_heading = "Inputs")]
    pub input_command: Option<String>,
    /// The field that gets the token in a line without `{token}`, such as `order.id` [default: id].
    #[arg(long, value_name = "FIELD", help_heading = "Inputs")]
    pub token_field: Option<String>,
    /// A shell command that prints the tokens in a database or another sink. If it prints none,
    /// its exit code decides.
    #[arg(long, value_name = "COMMAND", help_heading = "Other sinks")]
    pub check: Option<String>,
    /// A shell command that clears the sink before each trial.
    #[arg(long, value_name = "COMMAND", help_heading = "Other sinks")]
    pub reset: Option<String>,
    /// How long an idle application may still deliver a committed input [default: 4s; less if only
    /// a dead instance had it, and more for a slow application].
    #[arg(long, value_name = "TIME", help_heading = "Search")]
    pub idle: Option<String>,
    /// The number of trials at a time [default: as many as the CPU allows].
    #[arg(long, value_name = "N", help_heading = "Search")]
    pub jobs: Option<usize>,
    /// A fixed port for the first broker, if the application has its address built in. Trials then
    /// run one at a time, with one instance.
    #[arg(long, help_heading = "Search")]
    pub port: Option<u16>,
    /// The seed that chooses the pairs of faults [default: 1].
    #[arg(long, help_heading = "Search")]
    pub seed: Option<u32>,
    /// Override a key of the cluster's scenario, such as `cluster.brokers=5`.
    #[arg(long, value_name = "KEY=VALUE", help_heading = "Search")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub set: Vec<String>,
    /// The working directory of all commands, relative to the file.
    #[arg(skip)]
    pub directory: Option<PathBuf>,
    /// The processes of a pipeline.
    #[arg(skip)]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub process: Vec<Process>,
    /// The faults that `--replay` injects.
    #[arg(skip)]
    pub fault: Option<Vec<Fault>>,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Process {
    pub name: String,
    #[serde(deserialize_with = "one_or_many")]
    pub command: Vec<String>,
    pub instances: Option<u32>,
}

/// The options that change what a search reports. They are also keys of `[test]`.
#[derive(Args, Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, rename_all = "kebab-case", expecting = "a table")]
#[non_exhaustive]
pub struct SearchOptions {
    /// Report every distinct cause instead of stopping at the first.
    #[arg(long, help_heading = "Search")]
    pub keep_going: bool,
    /// Leave out a kind of fault, such as `pause`, or a known cause, such as `acks`.
    #[arg(long, value_name = "NAME", value_delimiter = ',', help_heading = "Search")]
    #[serde(deserialize_with = "one_or_many")]
    pub skip: Vec<String>,
}

fn one_or_many<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<String>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged, expecting = "expected a string or a list of strings")]
    enum Either {
        One(String),
        Many(Vec<String>),
    }
    Ok(match Either::deserialize(from)? {
        Either::One(one) => vec![one],
        Either::Many(many) => many,
    })
}

/// A validated test.
#[derive(Clone, Debug)]
pub struct Test {
    pub spec: Spec,
    pub options: SearchOptions,
    /// The part of the plan to run.
    pub shard: Shard,
    /// The scenario without `[test]`, as it is written.
    scenario: String,
    pub setup: Setup,
    pub processes: Vec<Process>,
    /// The directory of the input file, and the working directory of the scripts.
    pub directory: PathBuf,
    /// The working directory of the application.
    pub(crate) application_directory: PathBuf,
    pub(crate) secrets: Secrets,
    pub input: TopicName,
    pub partitions: u32,
    pub outputs: Vec<TopicName>,
    pub claims: Vec<Claim>,
    pub budget: Duration,
    pub idle: Duration,
    /// Whether the cluster keeps acknowledged records when a broker crashes.
    pub is_replicated: bool,
}

fn duration(key: &str, text: Option<&String>, default: u64) -> Result<Duration, String> {
    let Some(text) = text else { return Ok(Duration::from_secs(default)) };
    let parsed = parse_duration(text).filter(|it| !it.is_zero() && it.as_secs() <= 7 * 86_400);
    parsed.ok_or_else(|| {
        format!("{key}: expected a duration of up to 7 days such as 30s, found {text:?}")
    })
}

impl Spec {
    /// Overrides the `[test]` table of a scenario with these options.
    fn over(mut self, path: &Path, file: Spec) -> Result<Spec, String> {
        if self.value.is_some() || self.input_file.is_some() || self.input_command.is_some() {
            let spec = Spec { value: None, input_file: None, input_command: None, ..file };
            self.input_file = self.input_file.and_then(|it| std::path::absolute(it).ok());
            return self.merge(path, spec);
        }
        self.merge(path, file)
    }

    fn merge(mut self, path: &Path, file: Spec) -> Result<Spec, String> {
        let directory = path.with_file_name(file.directory.clone().unwrap_or_default());
        self.directory = Some(directory).filter(|it| !it.as_os_str().is_empty());
        self.set.splice(..0, file.set.clone());
        let table = |spec| toml::Table::try_from(spec).map_err(|error| error.to_string());
        let mut merged = table(file)?;
        merged.extend(table(self)?);
        merged.try_into().map_err(|error| error.to_string())
    }

    fn processes(&self) -> Result<Vec<Process>, String> {
        let Spec { command, instances, .. } = self.clone();
        let mut all = self.process.clone();
        match (command.is_empty(), all.is_empty()) {
            (true, true) => {
                return Err("name the application after `--`, as in `-- python billing.py`".into());
            }
            (false, false) => {
                return Err("give either a command or [[test.process]] tables, not both".into());
            }
            (false, true) => all.push(Process { name: name_of(&command), command, instances }),
            (true, false) => {}
        }
        for process in &mut all {
            let (name, count) =
                (&process.name, *process.instances.get_or_insert(instances.unwrap_or(1)));
            if !is_name(name) || self.process.iter().filter(|it| it.name == *name).count() > 1 {
                return Err(format!(
                    "process {name:?}: use a unique name of letters, digits, '-' and '_'"
                ));
            } else if process.command.first().is_none_or(|it| it.trim().is_empty()) {
                return Err(format!("process {name}: the command is empty"));
            } else if !(1..=MAX_INSTANCES).contains(&count) {
                return Err(format!("instances: expected 1 to {MAX_INSTANCES}, found {count}"));
            } else if self.port.is_some() && (count > 1 || self.process.len() > 1) {
                return Err("port: a fixed port allows only one process with one instance".into());
            }
        }
        Ok(all)
    }
}

/// Adds a topic such as `orders:6` to a cluster that lacks it. Returns its name and partitions.
fn add_topic(setup: &mut Setup, given: &str) -> Result<(TopicName, u32), String> {
    let (name, count) = given.split_once(':').map_or((given, None), |(name, it)| (name, Some(it)));
    let count = count.map(str::parse).transpose();
    let count = count.map_err(|_| format!("topic {given:?}: write it like orders:6"))?;
    let topics = setup.scenario()?.topics;
    // A scenario without topics has a default one, which the first added topic replaces.
    let has_topics = parse(setup, &[])?.root.at(&["topics"]).is_some();
    if has_topics && let Some(topic) = topics.iter().find(|topic| &*topic.name == name) {
        return Ok((name.into(), topic.partitions));
    }
    let count = count.unwrap_or(DEFAULT_PARTITIONS);
    setup.add_topic(name, count)?;
    if parse(setup, &[]).is_err() {
        // TOML does not allow `[[topics]]` after `topics = [...]`.
        return Err(format!("{}: topics: {name} is missing; add it to the list", setup.file));
    }
    Ok((name.into(), count))
}

fn parse(setup: &Setup, overrides: &[String]) -> Result<Text, String> {
    Text::parse_scenario(&setup.file, &setup.text, overrides).map_err(|error| error.to_string())
}

/// Adds the default settings of a test that neither the scenario nor `--set` has.
fn add_defaults(setup: &mut Setup, is_replicated: bool) -> Result<(), String> {
    let text = parse(setup, &setup.overrides)?;
    let mut given = Vec::new();
    for table in ["broker", "controller"] {
        if let Ok(Some(table)) = Table::root(&text).table(table) {
            given.extend(table.settings().into_iter().map(|(_, name, _)| name));
        }
    }
    let defaults = QUICK_FAILOVER.into_iter().chain(is_replicated.then_some(MIN_ISR));
    for DefaultSetting { table, name, value, depends_on } in defaults {
        if !given.iter().any(|it| it == name || Some(it.as_str()) == depends_on) {
            setup.overrides.push(format!("{table}.{name}={value}"));
        }
    }
    Ok(())
}

impl Test {
    /// Combines the options with a scenario file.
    ///
    /// # Errors
    /// Returns a one-line message that names the place and the fix.
    pub fn new(path: Option<&Path>, spec: Spec) -> Result<Test, String> {
        Test::with_options(path, spec, SearchOptions::default())
    }

    /// Combines the options with a scenario file. The names in `skip` add to those of the file.
    ///
    /// # Errors
    /// Returns a one-line message that names the place and the fix.
    pub fn with_options(
        path: Option<&Path>,
        mut spec: Spec,
        mut options: SearchOptions,
    ) -> Result<Test, String> {
        let mut setup =
            Setup { text: "# The application keeps its claims.\n".into(), ..Setup::default() };
        let mut runs_here = false;
        if let Some(path) = path {
            let text = read_scenario(path).map_err(|error| error.to_string())?;
            let file = file::parse(path, &text)?;
            if let Some(table) = file.spec {
                runs_here = table.fault.is_some() && !spec.command.is_empty();
                spec = spec.over(path, table)?;
            }
            options.keep_going |= file.options.keep_going;
            options.skip.splice(..0, file.options.skip);
            (setup.file, setup.text) = (path.display().to_string(), file.scenario);
        }
        let (processes, scenario) = (spec.processes()?, setup.text.clone());
        if let Some(claim) = spec.claim.iter().find(|claim| !claim.contains('=')) {
            return Err(format!("claim {claim:?}: write it like lost=0"));
        }
        // The faults of a replay file also apply to another command.
        if let [only] = &processes[..] {
            spec.fault.iter_mut().flatten().for_each(|fault| fault.process.clone_from(&only.name));
        }
        setup.overrides = spec.claim.iter().map(|claim| format!("claims.{claim}")).collect();
        setup.overrides.extend(spec.set.iter().cloned());
        let input =
            spec.input.as_ref().ok_or("name the topic that the application reads with --input")?;
        let (input, partitions) = add_topic(&mut setup, input)?;
        let outputs = spec.output.iter().map(|it| add_topic(&mut setup, it).map(|(name, _)| name));
        let outputs = outputs.collect::<Result<Vec<TopicName>, String>>()?;
        if outputs.is_empty() && spec.check.is_none() {
            return Err(
                "name the topic that the application writes with --output, or pass --check".into(),
            );
        } else if outputs.contains(&input) {
            return Err(format!("{input} cannot be both the input and an output"));
        } else if spec.jobs.is_some_and(|jobs| !(1..=64).contains(&jobs)) {
            return Err("jobs: expected 1 to 64".into());
        }
        let cluster = setup.scenario()?;
        let is_replicated = cluster.cluster.brokers >= 3;
        add_defaults(&mut setup, is_replicated)?;
        let directory = spec.directory.clone().unwrap_or_else(|| ".".into());
        let application_directory = if runs_here { ".".into() } else { directory.clone() };
        Ok(Test {
            secrets: commands::find_secrets(&spec, &application_directory)?,
            directory,
            application_directory,
            options,
            shard: Shard::new(0, 1),
            claims: claims(cluster.claims)?,
            budget: duration("budget", spec.budget.as_ref(), 120)?,
            idle: duration("idle", spec.idle.as_ref(), 4)?,
            spec,
            scenario,
            setup,
            processes,
            input,
            partitions,
            outputs,
            is_replicated,
        })
    }

    /// Returns the name of the application, or of the first process of a pipeline.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.processes[0].name
    }

    /// Returns the destinations that the claims are about.
    pub(crate) fn destinations(&self) -> BTreeSet<Destination> {
        let topics = self.outputs.iter().cloned().map(Destination::Topic);
        topics.chain(self.spec.check.as_ref().map(|_| Destination::Sink)).collect()
    }

    /// Returns whether trials would disturb each other through the sink or a port.
    pub(crate) fn is_shared(&self) -> bool {
        let is_own = |command: &&String| {
            ["{dir}", "SEEDLOG_DIR", "{bootstrap}", "KAFKA_BOOTSTRAP_SERVERS"]
                .iter()
                .any(|it| command.contains(it))
        };
        self.spec.port.is_some()
            || !self.spec.check.iter().chain(&self.spec.reset).all(|it| is_own(&it))
    }
}

fn claims(mut claims: Vec<Claim>) -> Result<Vec<Claim>, String> {
    for claim in &mut claims {
        if claim.harm == ClaimKind::Misordered {
            claim.harm = ClaimKind::Reordered;
        }
        let kinds = [ClaimKind::Lost, ClaimKind::Doubled, ClaimKind::Reordered];
        if !kinds.contains(&claim.harm) || claim.whose != Scope::Everybodys {
            return Err(format!(
                "sim test cannot judge the claim {claim}; use lost, duplicated or reordered"
            ));
        }
    }
    let lost = Claim { harm: ClaimKind::Lost, whose: Scope::Everybodys, most: 0 };
    Ok(if claims.is_empty() { vec![lost] } else { claims })
}
