//! Parses text into a [`Scenario`]: reads every section, applies defaults and validates the result.

use std::path::Path;
use std::sync::Arc;

use seedlog::config::{AdminConfig, ConsumerConfig, OffsetReset, ProducerConfig};
use seedlog::defect::{Defect, Defects};
use seedlog::ids::TopicName;
use seedlog::time::Duration;

use super::apps::{self, unwritten};
use super::changes::{added_brokers, check_changes};
use super::claims::claims;
use super::client::{Client, Clients};
use super::conflict::check_conflicts;
use super::draw::DrawnSetting;
use super::drawn::try_all;
use super::environment::{clock, disk, network};
use super::fault_budget::fault_budget;
use super::faults::faults;
use super::group::GroupWork;
use super::include;
use super::model::Scenario;
use super::phases::phases;
use super::quota::quotas;
use super::read::{Table, suggestion, u32_of};
use super::require::{expected_violations, requirements};
use super::script;
use super::servers::{self, Servers, cluster};
use super::settings::{set_all, setting_location, settings};
use super::starter::read_source;
use super::text::{Error, Location, Text};
use super::topics::topics;
use super::transactions::TransactionSettings;
use super::unsimulated::reject_unsimulated;
use super::workload::{WorkloadSettings, workload};
use crate::app::{AppTable, FeedTable, Registry};

/// Returns whether the topics have so many partitions that idle ones would dominate a run's cost.
fn is_wide(topics: &[super::Topic]) -> bool {
    topics.iter().map(|topic| u64::from(topic.partitions)).sum::<u64>() > 64
}

impl Scenario {
    /// Returns whether the scenario has more than 64 partitions. Its brokers then use fetch
    /// sessions by default, and its processes check their own state less often.
    #[must_use]
    pub fn is_wide(&self) -> bool {
        is_wide(&self.topics)
    }

    /// Parses a scenario from text. `file` is the name to show in errors. The scenario can use the
    /// application and feed kinds of [`Registry::current`].
    ///
    /// # Errors
    /// Returns the first error, with its location and a suggested fix.
    pub fn parse(file: &str, text: &str, overrides: &[String]) -> Result<Scenario, Error> {
        let registry = &Registry::current();
        let mut text = Text::parse_scenario(file, text, overrides)?;
        let notes = include::resolve(&mut text)?;
        let text = &text;
        reject_unsimulated(text)?;
        let mut root = Table::root(text);
        root.take("include");
        let mut cluster = cluster(&mut root)?;
        let topics = topics(&mut root, text, &cluster)?;
        let Clients { producer: sender, consumer: client } = Clients::read(&mut root)?;
        let clients = root.place_of("workload");
        let mut workload = workload(&mut root, client)?;
        workload.poll_records = poll_records(text)?.unwrap_or(workload.poll_records);
        let budget = fault_budget(&mut root, &cluster, &topics, &workload)?;
        let group = GroupWork::read(&mut root, &workload, client)?;
        let transactions = TransactionSettings::read(&mut root, &workload)?;
        let consumer = consumer(&mut root, text, group.as_ref(), client)?;
        let (producer, transactional) = producers(&mut root, text, transactions.is_some(), sender)?;
        let defaults =
            apps::AppDefaults::new(registry, &topics, &consumer, &producer, &transactional);
        let apps = apps::apps(&mut root, &defaults)?;
        let feeds = apps::feeds(&mut root, &defaults)?;
        let store = apps::store(&apps, &defaults);
        assign_topics(&root, clients, &mut workload, unwritten(&topics, &apps, &feeds))?;
        let mut names = names(&cluster, &workload, &apps, &feeds, store.is_some());
        cluster.added = added_brokers(text, names);
        names.brokers += cluster.added;
        let (broker, controller, quorum) =
            servers::configs(&mut root, text, &cluster, is_wide(&topics))?;
        let (phases, has_liveness) = phases(&mut root)?;
        let (require, limits) = requirements(&mut root, &workload)?;
        let aim = root.boolean("aim")?;
        let aim_early_commits = root.boolean("aim-early-commits")?;
        let scenario = Scenario {
            name: stem(&text.file),
            file: Arc::clone(&text.file),
            claim: text.claim.clone(),
            overrides: overrides.to_vec(),
            aim,
            aim_early_commits,
            seed: root.number("seed", 0, u64::MAX)?.unwrap_or(1),
            broker,
            controller,
            quorum,
            producer,
            consumer,
            admin: settings(&mut root, "admin", AdminConfig::NAMES, AdminConfig::set)?,
            quotas: quotas(&mut root)?,
            defects: defects(&mut root)?,
            phases,
            network: network(&mut root)?,
            disk: disk(&mut root)?,
            clock: clock(&mut root)?,
            faults: faults(&mut root, &topics)?,
            swarm: root.boolean("swarm")?.unwrap_or(false),
            has_ephemeral_storage: false,
            conformance: root
                .boolean("conformance")?
                .unwrap_or(phases.stabilization > Duration::ZERO),
            fault_budget: budget,
            steps: script::steps(&mut root, &names)?,
            reconfigured: Arc::default(),
            require,
            limits,
            claims: claims(&mut root, &topics, group.as_ref(), &apps)?,
            violates: expected_violations(&mut root)?,
            draws: DrawnSetting::read(&mut root, overrides)?,
            drawn: Vec::new(),
            notes,
            group,
            assignor: registry.assignor,
            invariants: registry.invariants.clone(),
            transactions,
            apps,
            store,
            feeds,
            cluster,
            topics,
            workload,
        };
        let mut scenario = validate(scenario, root, text)?;
        scenario.phases.liveness =
            if has_liveness { phases.liveness } else { scenario.recovery_time() };
        Ok(scenario)
    }

    /// Loads a scenario file, or a starter by its name.
    ///
    /// # Errors
    /// If the scenario cannot be read or is invalid.
    pub fn load(path: &Path, overrides: &[String]) -> Result<Scenario, Error> {
        Scenario::parse(&path.display().to_string(), &read_text(path)?, overrides)
    }
}

/// Returns the text of a scenario file or a starter, which must not be empty.
fn read_text(path: &Path) -> Result<String, Error> {
    let text = read_source(path)?;
    if text.trim().is_empty() {
        let fix = "start it with a comment that states its claim";
        return Err(Error::new(path.display(), "", "the scenario is empty", fix));
    }
    Ok(text)
}

fn stem(file: &str) -> String {
    let path = Path::new(file);
    path.file_stem().map_or_else(|| file.to_string(), |stem| stem.to_string_lossy().into_owned())
}

fn consumer_set(config: &mut ConsumerConfig, name: &str, value: &str) -> Result<(), String> {
    // This is a workload setting, which `poll_records` reads.
    if name == MAX_POLL_RECORDS {
        return Ok(());
    }
    config.set(name, value)
}

/// Reads `transaction.protocol`, which applies to all transactional clients.
fn transaction_protocol(root: &mut Table<'_>, producer: &mut ProducerConfig) -> Result<(), Error> {
    let Some(mut table) = root.table("transaction")? else { return Ok(()) };
    if let Some(version) = table.number("protocol", 1, 2)? {
        producer
            .set("transaction.protocol", &version.to_string())
            .map_err(|message| table.invalid("protocol", message, ""))?;
    }
    table.end()
}

/// Reads `[consumer] max.poll.records`, Kafka's name for `[workload] poll-records`.
fn poll_records(text: &Text) -> Result<Option<u64>, Error> {
    let mut root = Table::root(text);
    let settings = root.table_or_empty("consumer")?.settings();
    let setting = settings.into_iter().find(|(_, name, _)| name == MAX_POLL_RECORDS);
    let Some((location, _, value)) = setting else { return Ok(None) };
    let number = value.parse().ok().filter(|number| *number > 0);
    number.map(Some).ok_or_else(|| {
        let message = format!("{value:?} is not a valid number of records");
        let fix = "use a whole number of at least 1";
        root.error(&format!("consumer.{MAX_POLL_RECORDS}"), location, message, fix)
    })
}

const MAX_POLL_RECORDS: &str = "max.poll.records";

/// Reads the consumer settings. Defaults come from `client`. Without `client`, consumers start at
/// the earliest offset, so that they read every record.
fn consumer(
    root: &mut Table<'_>,
    text: &Text,
    group: Option<&GroupWork>,
    client: Option<Client>,
) -> Result<ConsumerConfig, Error> {
    let mut consumer = client.map_or_else(ConsumerConfig::default, Client::consumer);
    set_all(&mut consumer, root, "consumer", ConsumerConfig::NAMES, consumer_set)?;
    let is_open = setting_location(text, "consumer", "auto.offset.reset").is_none();
    if client.is_none() && is_open {
        consumer.auto_offset_reset = OffsetReset::Earliest;
    }
    if let Some(group) = group {
        consumer.enable_auto_commit = group.is_client_to_commit();
    }
    Ok(consumer)
}

/// Reads the settings of the workload's producers, and those of transactional producers.
fn producers(
    root: &mut Table<'_>,
    text: &Text,
    transacts: bool,
    client: Option<Client>,
) -> Result<(ProducerConfig, ProducerConfig), Error> {
    let read = |root: &mut Table<'_>, is_idempotent: bool| {
        let preset = client.map(|client| client.producer(is_idempotent));
        let mut producer = preset.unwrap_or_default();
        set_all(&mut producer, root, "producer", ProducerConfig::NAMES, ProducerConfig::set)?;
        fit_timeouts(&mut producer, text, client);
        Ok(producer)
    };
    let mut transactional = read(&mut Table::root(text), true)?;
    transaction_protocol(root, &mut transactional)?;
    let plain = read(root, false)?;
    let producer = if transacts || plain.enable_idempotence {
        transactional.clone()
    } else {
        ProducerConfig { transaction_protocol: transactional.transaction_protocol, ..plain }
    };
    Ok((producer, transactional))
}

/// Reconciles a producer's timeouts as its client does.
fn fit_timeouts(producer: &mut ProducerConfig, text: &Text, client: Option<Client>) {
    if client == Some(Client::Librdkafka) {
        // librdkafka limits the timeout of a request to the time that its records have left.
        let left = producer.delivery_timeout.saturating_sub(producer.linger);
        producer.request_timeout = producer.request_timeout.min(left.max(Duration::from_millis(1)));
    }
    if setting_location(text, "producer", "delivery.timeout.ms").is_none() {
        let min = producer.linger.saturating_add(producer.request_timeout);
        producer.delivery_timeout = producer.delivery_timeout.max(min);
    }
}

/// Assigns to the producers the topics that no feed or application writes to.
fn assign_topics(
    root: &Table<'_>,
    location: Location,
    workload: &mut WorkloadSettings,
    topics: Vec<TopicName>,
) -> Result<(), Error> {
    if workload.automatic && workload.producers > 0 && topics.is_empty() {
        let message =
            "producers have no topic, because feeds and applications write to all of them";
        let fix = "set it to 0, or add a topic";
        return Err(root.error("workload.producers", location, message, fix));
    }
    workload.topics = topics;
    Ok(())
}

/// Rejects invalid draws, unknown keys and conflicting settings.
fn validate(mut scenario: Scenario, root: Table<'_>, text: &Text) -> Result<Scenario, Error> {
    scenario.draws.iter().try_for_each(|draw| try_all(draw, &root, &scenario))?;
    root.end()?;
    check_conflicts(text, &scenario)?;
    scenario.reconfigured = check_changes(text, &mut scenario)?.into();
    Ok(scenario)
}

/// Returns the number of processes of each role that a script can name.
fn names(
    cluster: &Servers,
    workload: &WorkloadSettings,
    apps: &[Arc<AppTable>],
    feeds: &[Arc<FeedTable>],
    has_store: bool,
) -> script::Names {
    script::Names {
        brokers: cluster.brokers,
        controllers: cluster.controllers,
        producers: workload.producers,
        consumers: workload.consumers,
        stores: u32::from(has_store),
        feeds: u32_of(u64::try_from(feeds.len()).expect("a length fits u64")),
        apps: apps.iter().map(|app| app.instances).sum(),
    }
}

/// Reads `defects = ["truncate-to-hw"]` or `defects = "none"`.
fn defects(root: &mut Table<'_>) -> Result<Defects, Error> {
    let mut defects = Defects::NONE;
    for (location, name) in root.strings("defects")? {
        if name == "none" {
            continue;
        }
        let Some(defect) = Defect::ALL.iter().find(|defect| defect.id() == name) else {
            let known: Vec<&str> = Defect::ALL.iter().map(|defect| defect.id()).collect();
            let fix = suggestion(&name, &known);
            return Err(root.error("defects", location, format!("unknown defect {name:?}"), &fix));
        };
        defects = defects.with(*defect);
    }
    Ok(defects)
}
