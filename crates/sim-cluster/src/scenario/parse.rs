//! From text to a [`Scenario`]: reads every section, applies defaults, refuses what is impossible.

use std::path::Path;
use std::sync::Arc;

use seedlog::config::{AdminConfig, ConsumerConfig, OffsetReset, ProducerConfig};
use seedlog::defect::{Defect, Defects};
use seedlog::ids::TopicName;
use seedlog::time::Duration;

use super::apps::{self, unwritten};
use super::atlas::atlas;
use super::claims::claims;
use super::client::Client;
use super::contradiction::contradictions;
use super::draw::DrawnSetting;
use super::drawn::try_all;
use super::faults::faults;
use super::group::GroupWork;
use super::model::Scenario;
use super::phases::phases;
use super::read::{Table, one_of, suggestion, u32_of};
use super::require::{promises, requirements};
use super::script;
use super::servers::{self, Servers, cluster};
use super::settings::{place_of_setting, set_all, settings};
use super::starter::read_scenario;
use super::surroundings::{clock, disk, network};
use super::text::{Error, Place, Text};
use super::topics::topics;
use super::transactions::TransactionSettings;
use super::workload::{WorkloadSettings, workload};
use crate::app::{AppTable, FeedTable, Registry};

impl Scenario {
    /// Reads a scenario from text; `file` is its name in errors.
    ///
    /// # Errors
    /// The first thing that is wrong, with its place and its cure.
    pub fn parse(file: &str, text: &str, overrides: &[String]) -> Result<Scenario, Error> {
        Scenario::parse_with(file, text, overrides, &Registry::built_in())
    }

    /// Reads a scenario from text that may name those kinds of applications and feeds.
    ///
    /// # Errors
    /// As [`Scenario::parse`].
    pub fn parse_with(
        file: &str,
        text: &str,
        overrides: &[String],
        registry: &Registry,
    ) -> Result<Scenario, Error> {
        let text = Text::parse(file, text, overrides)?;
        let mut root = Table::root(&text);
        let cluster = cluster(&mut root)?;
        let topics = topics(&mut root, &cluster)?;
        let client = one_of(&mut root, "client", Client::NAMES, Client::parse)?;
        let clients = root.place_of("workload");
        let mut workload = workload(&mut root, client)?;
        workload.poll_records = poll_records(&text)?.unwrap_or(workload.poll_records);
        let atlas = atlas(&mut root, &cluster, &topics, &workload)?;
        let group = GroupWork::read(&mut root, &workload, client)?;
        let transactions = TransactionSettings::read(&mut root, &workload)?;
        let consumer = consumer(&mut root, &text, group.as_ref(), client)?;
        let transacts = transactions.is_some();
        let (producer, transactional) = producers(&mut root, &text, transacts, client)?;
        let own = (&consumer, &producer, &transactional);
        let around = apps::AppDefaults::new(registry, &topics, own);
        let (apps, feeds) = (apps::apps(&mut root, &around)?, apps::feeds(&mut root, &around)?);
        let store = apps::store(&apps, &around);
        give_topics(&root, clients, &mut workload, unwritten(&topics, &apps, &feeds))?;
        let names = names(&cluster, &workload, (&apps[..], &feeds[..], store.is_some()));
        let (broker, controller, quorum) = servers::configs(&mut root, &text, &cluster)?;
        let (phases, says_liveness) = phases(&mut root)?;
        let (require, limits) = requirements(&mut root, &workload)?;
        let mut scenario = Scenario {
            name: stem(file),
            file: Arc::clone(&text.file),
            claim: text.claim.clone(),
            overrides: overrides.to_vec(),
            seed: root.number("seed", 0, u64::MAX)?.unwrap_or(1),
            broker,
            controller,
            quorum,
            producer,
            consumer,
            admin: settings(&mut root, "admin", AdminConfig::NAMES, AdminConfig::set)?,
            defects: defects(&mut root)?,
            phases,
            network: network(&mut root)?,
            disk: disk(&mut root)?,
            clock: clock(&mut root)?,
            faults: faults(&mut root, &topics)?,
            swarm: root.boolean("swarm")?.unwrap_or(false),
            conduct: root.boolean("conduct")?.unwrap_or(phases.calm > Duration::ZERO),
            atlas,
            steps: script::steps(&mut root, &names)?,
            require,
            limits,
            claims: claims(&mut root, &topics, group.as_ref(), &apps)?,
            violates: promises(&mut root)?,
            draws: DrawnSetting::read(&mut root, overrides)?,
            drawn: Vec::new(),
            group,
            assignor: None,
            transactions,
            apps,
            store,
            feeds,
            cluster,
            topics,
            workload,
        };
        if !says_liveness {
            scenario.phases.liveness = scenario.recovery_time();
        }
        whole(scenario, root, &text)
    }

    /// Reads a scenario file, or a starter by its name.
    ///
    /// # Errors
    /// If it cannot be read, or says something wrong.
    pub fn load(path: &Path, overrides: &[String]) -> Result<Scenario, Error> {
        Scenario::load_with(path, overrides, &Registry::built_in())
    }

    /// Reads a scenario file, or a starter, that may name those kinds of applications and feeds.
    ///
    /// # Errors
    /// As [`Scenario::load`].
    pub fn load_with(
        path: &Path,
        overrides: &[String],
        registry: &Registry,
    ) -> Result<Scenario, Error> {
        let file = path.display().to_string();
        let text = read_scenario(path)?;
        if text.trim().is_empty() {
            let (key, what) = (String::new(), "says nothing".into());
            let cure = "begin with a comment that states its claim".into();
            return Err(Error { place: file, key, what, cure });
        }
        Scenario::parse_with(&file, &text, overrides, registry)
    }
}

fn stem(file: &str) -> String {
    let path = Path::new(file);
    path.file_stem().map_or_else(|| file.to_string(), |stem| stem.to_string_lossy().into_owned())
}

fn consumer_set(config: &mut ConsumerConfig, name: &str, value: &str) -> Result<(), String> {
    // It says how the application polls.
    if name == MAX_POLL_RECORDS {
        return Ok(());
    }
    config.set(name, value)
}

/// `transaction.protocol = 1`, of all clients that send transactions.
fn transaction_protocol(root: &mut Table<'_>, producer: &mut ProducerConfig) -> Result<(), Error> {
    let Some(mut table) = root.table("transaction")? else { return Ok(()) };
    let at = table.place_of("protocol");
    if let Some(version) = table.number("protocol", 1, 2)? {
        producer
            .set("transaction.protocol", &version.to_string())
            .map_err(|what| table.error("protocol", at, what, ""))?;
    }
    table.end()
}

/// `[consumer] max.poll.records`, as Kafka calls it: `[workload] poll-records` is the same.
fn poll_records(text: &Text) -> Result<Option<u64>, Error> {
    let mut root = Table::root(text);
    let settings = root.table("consumer")?.map(Table::settings).unwrap_or_default();
    let setting = settings.into_iter().find(|(_, name, _)| name == MAX_POLL_RECORDS);
    let Some((place, _, value)) = setting else { return Ok(None) };
    let number = value.parse().ok().filter(|number| *number > 0);
    number.map(Some).ok_or_else(|| {
        let what = format!("{value:?} is no number of records");
        root.error(&format!("consumer.{MAX_POLL_RECORDS}"), place, what, "write a number from 1")
    })
}

const MAX_POLL_RECORDS: &str = "max.poll.records";

/// The settings of consumers: what a scenario leaves open is what its checks need, or its client's
/// own.
fn consumer(
    root: &mut Table<'_>,
    text: &Text,
    group: Option<&GroupWork>,
    client: Option<Client>,
) -> Result<ConsumerConfig, Error> {
    let mut consumer = client.map_or_else(ConsumerConfig::default, Client::consumer);
    set_all(&mut consumer, root, "consumer", ConsumerConfig::NAMES, consumer_set)?;
    let is_open = place_of_setting(text, "consumer", "auto.offset.reset").is_none();
    if client.is_none() && is_open {
        consumer.auto_offset_reset = OffsetReset::Earliest;
    }
    if let Some(group) = group {
        consumer.enable_auto_commit = group.is_client_to_commit();
    }
    Ok(consumer)
}

/// The settings of producers, and of those that send transactions.
fn producers(
    root: &mut Table<'_>,
    text: &Text,
    transacts: bool,
    client: Option<Client>,
) -> Result<(ProducerConfig, ProducerConfig), Error> {
    let read = |root: &mut Table<'_>, is_idempotent: bool| {
        let own = client.map(|client| client.producer(is_idempotent));
        let mut producer = own.unwrap_or_default();
        set_all(&mut producer, root, "producer", ProducerConfig::NAMES, ProducerConfig::set)?;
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

/// Producers send to those topics that no feed or application writes.
fn give_topics(
    root: &Table<'_>,
    place: Place,
    workload: &mut WorkloadSettings,
    topics: Vec<TopicName>,
) -> Result<(), Error> {
    if workload.automatic && workload.producers > 0 && topics.is_empty() {
        let what = "nothing is left to write for producers: feeds and applications write all";
        let cure = "set it to 0, or add a topic";
        return Err(root.error("workload.producers", place, what, cure));
    }
    workload.topics = topics;
    Ok(())
}

/// Refuses settings that contradict each other, and keys that nobody has read.
fn whole(scenario: Scenario, root: Table<'_>, text: &Text) -> Result<Scenario, Error> {
    scenario.draws.iter().try_for_each(|draw| try_all(draw, &root, &scenario))?;
    root.end()?;
    contradictions(text, &scenario)?;
    Ok(scenario)
}

/// Whom a script may name, with its applications, its feeds, and whether there is a store.
fn names(
    cluster: &Servers,
    workload: &WorkloadSettings,
    (apps, feeds, store): (&[Arc<AppTable>], &[Arc<FeedTable>], bool),
) -> script::Names {
    script::Names {
        brokers: cluster.brokers,
        controllers: cluster.controllers,
        producers: workload.producers,
        consumers: workload.consumers,
        stores: u32::from(store),
        feeds: u32_of(u64::try_from(feeds.len()).expect("a length fits u64")),
        apps: apps.iter().map(|app| app.instances).sum(),
    }
}

/// `defects = ["truncate-to-hw"]`, `defects = "none"`.
fn defects(root: &mut Table<'_>) -> Result<Defects, Error> {
    let mut defects = Defects::NONE;
    for (place, name) in root.strings("defects")? {
        if name == "none" {
            continue;
        }
        let Some(defect) = Defect::ALL.iter().find(|defect| defect.id() == name) else {
            let known: Vec<&str> = Defect::ALL.iter().map(|defect| defect.id()).collect();
            let cure = suggestion(&name, &known);
            return Err(root.error("defects", place, format!("unknown defect {name:?}"), &cure));
        };
        defects = defects.with(*defect);
    }
    Ok(defects)
}
