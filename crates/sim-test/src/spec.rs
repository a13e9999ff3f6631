//! The description of a test: the options of `sim test`, which are also the keys of `[test]`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use seedlog::ids::TopicName;
use seedlog_sim_cluster::scenario::claims::{Claim, ClaimKind, Scope};
use seedlog_sim_cluster::scenario::starter::read_scenario;
use seedlog_sim_live::Setup;
use seedlog_sim_world::value::parse_duration;
use serde::{Deserialize, Deserializer, Serialize};

use crate::fault::Fault;

const DEFAULT_PARTITIONS: u32 = 2;
const MAX_INSTANCES: u32 = 8;
/// Settings of the cluster that make failovers quick, and that let `acks=all` survive them.
const CLUSTER: [&str; 4] = [
    "controller.broker.session.timeout.ms=1000",
    "broker.broker.heartbeat.interval.ms=250",
    "broker.group.consumer.heartbeat.interval.ms=500",
    "broker.replica.fetch.backoff.ms=100",
];
const MIN_ISR: &str = "broker.min.insync.replicas=2";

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
    /// How long to search. Confirming a failure can take longer [default: 2m].
    #[arg(long, value_name = "TIME")]
    pub budget: Option<String>,
    /// The number of inputs [default: 200, or all lines of the file or command].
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
    /// The field that gets the token in a line without `{token}` [default: id].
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

#[derive(Deserialize, Serialize)]
struct File {
    test: Option<Spec>,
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
    /// The scenario without `[test]`, as it is written.
    scenario: String,
    pub setup: Setup,
    pub processes: Vec<Process>,
    pub directory: PathBuf,
    pub input: TopicName,
    pub partitions: u32,
    pub outputs: Vec<TopicName>,
    pub claims: Vec<Claim>,
    pub budget: Duration,
    pub idle: Duration,
    /// Whether the cluster keeps acknowledged records when a broker crashes.
    pub is_replicated: bool,
}

/// Replaces the `[test]` tables of a scenario with empty lines, which keeps the line numbers.
fn without_test(text: &str) -> String {
    let mut is_test = false;
    let lines = text.lines().map(|line| {
        let header = line.split('#').next().unwrap_or_default().trim();
        let name = header.trim_matches(['[', ']', ' ']);
        let is_name = name.chars().all(|it| it.is_ascii_alphanumeric() || "._-".contains(it));
        if header.starts_with('[') && header.ends_with(']') && is_name {
            is_test = name.split('.').next() == Some("test");
        }
        if is_test { "\n".to_owned() } else { format!("{line}\n") }
    });
    lines.collect()
}

/// Names an application after its script, class or program.
pub(crate) fn name_of(command: &[String]) -> String {
    const RUNNERS: &str = "sh bash env exec python node java go ruby dotnet uv poetry npm npx run";
    const EXTENSIONS: &str = "py js mjs cjs ts jar java go rb sh dll";
    let is_in = |list: &str, word: &str| list.split(' ').any(|it| it == word);
    let words: Vec<&str> = command.iter().flat_map(|it| it.split_whitespace()).collect();
    let names = words.iter().enumerate().filter_map(|(index, word)| {
        let is_path = index > 0 && is_in("-cp -classpath --class-path", words[index - 1]);
        let file = word.rsplit('/').next()?;
        let is_runner =
            is_in(RUNNERS, file.trim_end_matches(|it: char| it == '.' || it.is_ascii_digit()));
        let name = file.rsplit('.').find(|part| !is_in(EXTENSIONS, part))?;
        (!is_path && !is_runner && !word.contains('=') && is_name(name)).then_some(name)
    });
    names.into_iter().next().unwrap_or("app").to_owned()
}

fn is_name(name: &str) -> bool {
    let is_valid = name.chars().all(|it| it.is_ascii_alphanumeric() || "-_".contains(it));
    is_valid && name.len() <= 60 && name.starts_with(|it: char| it.is_ascii_alphabetic())
}

fn duration(key: &str, text: Option<&String>, default: u64) -> Result<Duration, String> {
    let Some(text) = text else { return Ok(Duration::from_secs(default)) };
    let parsed = parse_duration(text).filter(|it| !it.is_zero() && it.as_secs() <= 7 * 86_400);
    parsed.ok_or_else(|| {
        format!("{key}: expected a duration of up to 7 days such as 30s, found {text:?}")
    })
}

impl Spec {
    /// Reads `[test]` from a scenario, and overrides it with these options.
    fn over(mut self, path: &Path, text: &str) -> Result<Spec, String> {
        let name = path.display();
        let file: File = toml::from_str(text).map_err(|error| {
            let before = text.get(..error.span().map_or(0, |span| span.start)).unwrap_or_default();
            format!(
                "{name}:{}: {}",
                before.matches('\n').count() + 1,
                error.message().replace('\n', "; ")
            )
        })?;
        let Some(file) = file.test else { return Ok(self) };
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
    let declared = setup.scenario()?.topics.into_iter().find(|topic| &*topic.name == name);
    if let Some(topic) = declared.filter(|_| setup.text.contains("[[topics]]")) {
        return Ok((name.into(), topic.partitions));
    }
    let count = count.unwrap_or(DEFAULT_PARTITIONS);
    setup.add_topic(name, count).map(|()| (name.into(), count))
}

impl Test {
    /// Combines the options with a scenario file.
    ///
    /// # Errors
    /// Returns a one-line message that names the place and the fix.
    pub fn new(path: Option<&Path>, mut spec: Spec) -> Result<Test, String> {
        let mut setup =
            Setup { text: "# The application keeps its claims.\n".into(), ..Setup::default() };
        if let Some(path) = path {
            let text = read_scenario(path).map_err(|error| error.to_string())?;
            spec = spec.over(path, &text)?;
            (setup.file, setup.text) = (path.display().to_string(), without_test(&text));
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
        for setting in CLUSTER.into_iter().chain(is_replicated.then_some(MIN_ISR)) {
            let key =
                setting.split_once('.').and_then(|(_, it)| it.split('=').next()).unwrap_or(setting);
            if !scenario.contains(key) && !spec.set.iter().any(|it| it.contains(key)) {
                setup.overrides.push(setting.into());
            }
        }
        Ok(Test {
            directory: spec.directory.clone().unwrap_or_else(|| ".".into()),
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

    /// Returns the bound that is claimed for a kind of problem.
    pub(crate) fn bound(&self, kind: ClaimKind) -> Option<u64> {
        self.claims.iter().find(|claim| claim.harm == kind).map(|claim| claim.most)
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

    /// Returns a scenario that repeats the test with these faults, for the current directory.
    pub(crate) fn replay_file(&self, faults: &[Fault]) -> String {
        let test = Some(Spec { fault: Some(faults.to_vec()), ..self.spec.clone() });
        let test = toml::to_string(&File { test }).expect("a test is serializable");
        let lines: Vec<&str> = self.scenario.lines().filter(|it| !it.trim().is_empty()).collect();
        format!("{}\n\n{test}", lines.join("\n"))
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
