//! The description of a served cluster, and the defaults that differ from `sim run`.

use std::fmt::Write as _;

use seedlog::config::ProducerCompression;
use seedlog::time::Duration;
use seedlog_cluster::scenario::Scenario;
use seedlog_cluster::scenario::read::Table;
use seedlog_cluster::scenario::text::Text;
use serde::{Deserialize, Serialize};

/// The number of further brokers that `start` can add.
const SPARE_BROKERS: u32 = 3;
const MAX_BROKERS: u32 = 99;
/// The safety phase of a scenario that does not limit it: ten years.
const ENDLESS: Duration = Duration::from_secs(10 * 365 * 86_400);

/// A scenario with its overrides. Recordings store it, so fields can only be added.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Setup {
    /// The name of the scenario in messages.
    pub file: String,
    /// The scenario, without `include`.
    pub text: String,
    pub overrides: Vec<String>,
    pub seed: Option<u64>,
}

impl Default for Setup {
    fn default() -> Self {
        let text = "# The cluster keeps Kafka's guarantees.\n".into();
        Setup { file: "cluster".into(), text, overrides: Vec::new(), seed: None }
    }
}

impl Setup {
    /// Adds a topic to the scenario.
    ///
    /// # Errors
    /// Returns a one-line message if the name or the number of partitions is invalid.
    pub fn add_topic(&mut self, name: &str, partitions: u32) -> Result<(), String> {
        if seedlog::ids::topic_name_fault(name).is_some() {
            return Err(format!(
                "{name:?} is not a valid topic name; use 1 to 249 letters, digits, '.', '_' or '-'"
            ));
        }
        if !(1..=10_000).contains(&partitions) {
            return Err(format!(
                "topic {name}: expected 1 to 10000 partitions, found {partitions}"
            ));
        }
        let _ = write!(self.text, "\n[[topics]]\nname = \"{name}\"\npartitions = {partitions}\n");
        Ok(())
    }

    /// Parses the scenario, and applies the defaults of a served cluster.
    ///
    /// # Errors
    /// Returns a one-line message that names the place and the fix.
    pub fn scenario(&self) -> Result<Scenario, String> {
        let text = Text::parse_scenario(&self.file, &self.text, &self.overrides);
        let text = text.map_err(|error| error.to_string())?;
        if text.root.at(&["include"]).is_some() {
            return Err("include: works only in a scenario file; write the settings out".into());
        }
        let parse = |more: &[String]| {
            let overrides = [&self.overrides, more].concat();
            Scenario::parse(&self.file, &self.text, &overrides).map_err(|error| error.to_string())
        };
        let mut scenario = parse(&[])?;
        let mut more = without_compression(&scenario);
        if text.root.at(&["workload"]).is_none() {
            more.push("workload.automatic=false".into());
            // The default consumer stays only if the scenario refers to it.
            let fewer = [&more[..], &["workload.consumers=0".into()]].concat();
            more = if parse(&fewer).is_ok() { fewer } else { more };
        }
        if !more.is_empty() {
            scenario = parse(&more)?;
        }
        apply_defaults(&mut scenario, &text);
        Ok(scenario)
    }
}

/// Returns the overrides that turn off compression in simulated producers. Real clients cannot read
/// their stand-in codec.
fn without_compression(scenario: &Scenario) -> Vec<String> {
    let apps = scenario.apps.iter().map(|app| &app.producer);
    let compresses =
        apps.chain([&scenario.producer]).any(|it| it.compression_type != ProducerCompression::None);
    if !compresses && !scenario.draws.iter().any(|draw| draw.key.ends_with("compression.type")) {
        return Vec::new();
    }
    let apps = (0..scenario.apps.len()).map(|index| format!("app.{index}"));
    apps.chain(["producer".into()]).map(|table| format!("{table}.compression.type=none")).collect()
}

/// Returns the names of the settings that a scenario gives to brokers and controllers.
pub fn server_settings(text: &Text) -> Vec<String> {
    let tables = ["broker", "controller"].map(|name| Table::root(text).table(name).ok().flatten());
    tables.into_iter().flatten().flat_map(Table::settings).map(|(_, name, _)| name).collect()
}

/// Sets what suits tests with real clients, unless the scenario sets it. `commands.md` lists these.
fn apply_defaults(scenario: &mut Scenario, text: &Text) {
    let given = server_settings(text);
    let is_open = |name: &str| !given.iter().any(|given| given == name);
    let Scenario { broker, controller, cluster, phases, topics, .. } = scenario;
    broker.auto_create_topics |= is_open("auto.create.topics.enable");
    if is_open("default.replication.factor") {
        let replicas = i16::try_from(cluster.brokers.min(3)).expect("at most three");
        broker.default_replication_factor = replicas;
        controller.default_replication_factor = replicas;
    }
    if is_open("group.initial.rebalance.delay.ms") {
        broker.group_initial_rebalance_delay = Duration::ZERO;
    }
    if is_open("broker.session.timeout.ms") && is_open("broker.heartbeat.interval.ms") {
        controller.broker_session_timeout = Duration::from_secs(3);
        broker.broker_heartbeat_interval = Duration::from_secs(1);
    }
    if is_open("metadata.max.idle.interval.ms") {
        controller.no_op_interval = Duration::from_secs(10);
    }
    if text.root.at(&["phases", "safety"]).is_none() {
        phases.safety = ENDLESS;
    }
    // The controller would use only the brokers that have registered by then.
    let mut first = 0;
    let brokers = cluster.brokers;
    for topic in
        topics.iter_mut().filter(|it| it.assignments.is_empty() && cluster.racks.is_empty())
    {
        let replicas =
            |start| (start..start + topic.replication_factor).map(|it| it % brokers + 1).collect();
        topic.assignments = (first..first + topic.partitions).map(replicas).collect();
        first += topic.partitions;
    }
    cluster.added = cluster.added.max(SPARE_BROKERS).min(MAX_BROKERS - cluster.brokers);
    // The reference models know only the simulated clients.
    scenario.conformance = false;
    // Rules and the traffic report need every partition in each fetch.
    scenario.broker.fetch_session_slots = 0;
}
