//! Reads the containers of brokers as their images do, and groups them into clusters.

use std::collections::BTreeSet;

use seedlog_text::{contains_any, is_listed};

use super::container::{Container, suffix};
use super::pool::{self, Pool};
use super::reader::{Reader, TopicFields, property_addition};
use super::{command, development};
use crate::delivery::may_affect_delivery;
use crate::found::Found;
use crate::location::{Addition, Pair, Spelling};
use crate::model::{Edit, Error, Format, Options, Scope};
use crate::text::starts_with_any;

const MAX_BROKERS: usize = 256;
/// The variables that configure an image, the JVM, or the internal topics of Confluent's add-ons.
const NOT_SETTINGS: &str = "OPTS HEAP_ JMX_ JVM_ GC_ LOG4J_ TOOLS_ VERSION HOME CREATE_TOPICS \
    KRAFT_ ENABLE_KRAFT CLUSTER_ID CONFLUENT_ REST_ KAFKA_REST_";
/// The variables that Bitnami's image also accepts without `CFG_`: bitnami/containers, Kafka 3,
/// `kafka_create_alias_environment_variables` in `libkafka.sh`.
const BITNAMI_ALIASES: &str = "DEFAULT_REPLICATION_FACTOR LOG_DIRS LOG_FLUSH_INTERVAL_MESSAGES \
    LOG_FLUSH_INTERVAL_MS LOG_RETENTION_BYTES LOG_RETENTION_HOURS LOG_SEGMENT_BYTES \
    MESSAGE_MAX_BYTES NUM_PARTITIONS OFFSETS_TOPIC_REPLICATION_FACTOR ZOOKEEPER_CONNECT \
    TRANSACTION_STATE_LOG_MIN_ISR TRANSACTION_STATE_LOG_REPLICATION_FACTOR \
    AUTO_CREATE_TOPICS_ENABLE";
/// The settings that are 1 in `config/server.properties` of Apache Kafka 2.8 to 4.0.
const SAMPLE_SETTINGS: &str = "offsets.topic.replication.factor \
    transaction.state.log.replication.factor transaction.state.log.min.isr";

#[derive(Clone, Copy, PartialEq)]
enum Image {
    Apache,
    Bitnami,
    Confluent,
    Wurstmeister,
    Other,
}

impl Image {
    fn of(container: &Container) -> Self {
        match container.image() {
            it if it.contains("apache/") => Self::Apache,
            it if it.contains("bitnami") => Self::Bitnami,
            it if it.contains("confluentinc/") => Self::Confluent,
            it if it.contains("wurstmeister/") => Self::Wurstmeister,
            _ if container.variables.iter().any(|it| it.key.starts_with("KAFKA_CFG_")) => {
                Self::Bitnami
            }
            _ => Self::Other,
        }
    }

    fn data_directory(self) -> Option<&'static str> {
        match self {
            Self::Apache => Some("/tmp/kafka-logs"),
            Self::Bitnami => Some("/bitnami/kafka/data"),
            Self::Confluent => Some("/var/lib/kafka/data"),
            Self::Wurstmeister => Some("/kafka"),
            Self::Other => None,
        }
    }
}

/// Returns the clusters and the topics of containers that are deployed together.
pub fn read(containers: &[Container], options: &Options) -> Result<Vec<Found>, Error> {
    let brokers: Vec<&Container> = containers.iter().filter(|it| it.is_broker()).collect();
    if let Some(broker) = brokers.get(MAX_BROKERS) {
        let message = format!("there are more than {MAX_BROKERS} broker containers");
        return Err(Error::at(&broker.origin, message, "keep only one cluster"));
    }
    let has_default = brokers.iter().any(|it| !it.is_optional);
    let mut clusters: Vec<Vec<Pool>> = Vec::new();
    for broker in brokers.iter().filter(|it| !(it.is_optional && has_default)) {
        let pool = pool(broker, options)?;
        let pool_quorum = quorum(&pool.found);
        let shares_quorum = |cluster: &&mut Vec<Pool>| {
            let other = quorum(&cluster[0].found);
            pool_quorum.is_empty() || other.is_empty() || !pool_quorum.is_disjoint(&other)
        };
        let Some(cluster) = clusters.iter_mut().find(shares_quorum) else {
            clusters.push(vec![pool]);
            continue;
        };
        match cluster.iter_mut().find(|it| is_same_node(&it.found, &pool.found)) {
            Some(same) => same.found.unread(&broker.origin, "", "defines the same broker again"),
            None => cluster.push(pool),
        }
    }
    let mut readers = Vec::new();
    for pools in &clusters {
        let Found { file, part, .. } = &pools[0].found;
        let name = part.as_deref().unwrap_or("kafka");
        let mut reader = Reader::new(file, Format::Environment, name, options);
        pool::combine(pools, false, &mut reader.found);
        for broker in brokers.iter().filter(|it| it.is_optional && has_default) {
            reader.found.note(&broker.origin, "skipped: the profile of this broker is not active");
        }
        readers.push(reader);
    }
    let mut lists = BTreeSet::new();
    for container in
        containers.iter().filter(|container| container.script.is_some() || container.is_broker())
    {
        if clusters.len() != 1 {
            let name = format!("{}-topics", container.found.part.as_deref().unwrap_or("kafka"));
            readers.push(Reader::new(&container.found.file, Format::Environment, &name, options));
        }
        let Some(reader) = readers.last_mut() else { continue };
        if let Some(script) = &container.script {
            command::topics(script, container.has_kafka_image(), reader)?;
        }
        if let Some(list) = container.variable("KAFKA_CREATE_TOPICS")
            && container.is_broker()
            && lists.insert(&list.value)
        {
            listed_topics(container, list, reader)?;
        }
    }
    let development = development::reason(&brokers, containers);
    Ok(readers.into_iter().map(|reader| Found { development, ..reader.found }).collect())
}

fn is_same_node(a: &Found, b: &Found) -> bool {
    let id = |it: &Found| setting(it, "node.id broker.id")?.parse::<u32>().ok();
    a.part == b.part || id(a).is_some() && id(a) == id(b)
}

/// Returns the first of the space-separated settings that has a value.
fn setting<'a>(found: &'a Found, names: &str) -> Option<&'a str> {
    names.split(' ').find_map(|name| found.text(&Scope::Broker, name))
}

/// Returns the addresses of a node's controllers or ZooKeeper servers.
fn quorum(found: &Found) -> BTreeSet<String> {
    let names = "zookeeper.connect controller.quorum.voters controller.quorum.bootstrap.servers";
    let list = setting(found, names).unwrap_or_default();
    let (list, root) = list.split_once('/').unwrap_or((list, ""));
    let part = found.part.as_deref().unwrap_or_default();
    let addresses = list.split_terminator(',').take(16).filter_map(|it| it.rsplit('@').next());
    addresses
        .map(|it| it.trim().replace("localhost", part).replace("127.0.0.1", part) + root)
        .collect()
}

/// Returns whether a broker is also the only controller.
fn is_only_node(found: &Found) -> bool {
    setting(found, "process.roles").is_some_and(|roles| roles.contains(','))
        && setting(found, "controller.quorum.voters").is_some_and(|voters| !voters.contains(','))
}

fn pool(container: &Container, options: &Options) -> Result<Pool, Error> {
    let mut reader = Reader::new("", Format::Environment, "", options);
    reader.found = container.found.clone();
    let image = Image::of(container);
    let starts_directly = container.script().contains("kafka-server-start");
    if let Some(file) = &container.server_properties {
        reader.properties(file)?;
        let under = if file.first_line == Some(1) { "" } else { "data.server.properties" };
        reader.found.additions.push(property_addition(&file.location, under));
        if image == Image::Confluent && !starts_directly {
            let reason = "may not be used: the image generates its configuration from variables";
            reader.found.unread(&file.location.origin, "server.properties", reason);
        }
    } else if starts_directly && let Some(script) = &container.script {
        let key = "--override {name}={value}".to_owned();
        let addition = Addition { key, ..property_addition(&script.location, &script.key) };
        reader.found.additions.push(addition);
    }
    let has_file = container.server_properties.is_some();
    variables(container, image, has_file || starts_directly, &mut reader);
    // Apache's image uses the sample file only without variables: Apache Kafka 4,
    // `KafkaDockerWrapper.prepareServerConfigs`. Confluent's never does. The others edit it.
    let uses_sample = match image {
        Image::Apache => reader.found.settings.is_empty(),
        Image::Confluent => container.image().contains("confluent-local"),
        Image::Bitnami | Image::Wurstmeister => true,
        Image::Other => !container.is_partial(),
    };
    for name in SAMPLE_SETTINGS.split(' ').filter(|_| (uses_sample || starts_directly) && !has_file)
    {
        reader.found.set_default(Scope::Broker, name, "1", "the image's server.properties");
    }
    if let Some(script) = &container.script {
        overrides(script, &mut reader);
    }
    let (count, origin) = match &container.replicas {
        Some(pair) => (reader.count(Some(pair))?, &pair.location.origin),
        None => {
            let is_one = !container.is_partial() || is_only_node(&reader.found);
            (is_one.then_some(1), &container.origin)
        }
    };
    let roles = container.variables.iter().rfind(|it| suffix(&it.key) == Some("PROCESS_ROLES"));
    let roles = roles.and_then(|it| reader.text(it));
    let roles = setting(&reader.found, "process.roles").or(roles.as_deref()).unwrap_or("broker");
    Ok(Pool {
        count,
        origin: origin.clone(),
        is_broker: roles != "controller",
        ephemeral: ephemeral(container, image, &reader.found),
        found: reader.found,
    })
}

fn variables(container: &Container, image: Image, may_be_ignored: bool, reader: &mut Reader<'_>) {
    let prefix = if image == Image::Bitnami { "KAFKA_CFG_" } else { "KAFKA_" };
    let mut pairs: Vec<&Pair> = container.variables.iter().collect();
    // In Bitnami's image, an alias replaces the variable with `CFG_`.
    pairs.sort_by_key(|it| !it.key.starts_with("KAFKA_CFG_"));
    for pair in pairs {
        let origin = &pair.location.origin;
        let Some(suffix) = suffix(&pair.key) else { continue };
        if starts_with_any(suffix, NOT_SETTINGS) && !suffix.contains("PLACEMENT") {
            continue;
        }
        let name = suffix.to_lowercase().replace('_', ".").replace("...", "-").replace("..", "_");
        let is_alias = image == Image::Bitnami && is_listed(BITNAMI_ALIASES, suffix);
        if pair.key.strip_prefix(prefix) != Some(suffix) && !is_alias {
            if may_affect_delivery(&name) {
                let reason = format!("is not read: the settings of this image start with {prefix}");
                reader.found.unread(origin, &pair.key, &reason);
            }
        } else if !may_be_ignored || !may_affect_delivery(&name) {
            reader.set(&Scope::Broker, &name, pair);
        } else if setting(&reader.found, &name) != Some(&pair.value) {
            let reason = "may not be used: the container has its own configuration file or command";
            reader.found.unread(origin, &pair.key, reason);
        }
    }
    reader.found.additions.push(Addition {
        scope: Some(Scope::Broker),
        key: container.addition.key.replace("{name}", &format!("{prefix}{{name}}")),
        spelling: Spelling::Upper,
        ..container.addition.clone()
    });
}

/// Reads `--override`, and reports the settings that a script assigns in another way.
fn overrides(script: &Pair, reader: &mut Reader<'_>) {
    for command in command::commands(&script.value) {
        command::settings(script, &command, "--override", &Scope::Broker, reader);
        if contains_any(&command, "--override --create") {
            continue;
        }
        for (key, _) in command::words(&command).filter_map(|it| it.split_once('=')) {
            if may_affect_delivery(key) || key.ends_with("PROCESS_ROLES") {
                reader.found.unread(&script.location.origin, key, "is not read from a script");
            }
        }
    }
}

fn ephemeral(container: &Container, image: Image, found: &Found) -> Option<Edit> {
    let mounts = container.mounts.as_ref().filter(|_| !container.is_partial())?;
    let is_computed = found.settings.keys().any(|(_, name)| name.starts_with("log.dir"))
        || contains_any(container.script(), "LOG_DIR log.dir");
    let directories =
        setting(found, "log.dirs log.dir").or(image.data_directory().filter(|_| !is_computed));
    let is_persistent = |directory: &str| {
        let directory = std::path::Path::new(directory.trim());
        let enclosing = mounts.iter().filter(|it| directory.starts_with(&it.path));
        enclosing.max_by_key(|it| it.path.len()).is_some_and(|it| it.is_persistent)
    };
    let is_kept = match directories {
        Some(directories) => directories.split(',').all(is_persistent),
        None => mounts.iter().any(|it| it.is_persistent),
    };
    let path = directories.unwrap_or("log.dirs").escape_default();
    let text = format!("mount a volume from a StatefulSet's volumeClaimTemplates at {path}");
    (!is_kept).then(|| Edit { file: found.file.to_string(), line: None, text, under: None })
}

/// Reads `name:partitions:replicas:cleanup.policy`: wurstmeister/kafka-docker, `create-topics.sh`.
fn listed_topics(container: &Container, list: &Pair, reader: &mut Reader<'_>) -> Result<(), Error> {
    let origin = &list.location.origin;
    if !matches!(Image::of(container), Image::Wurstmeister | Image::Other) {
        reader.found.note(origin, "skipped: this image does not use KAFKA_CREATE_TOPICS");
        return Ok(());
    }
    let custom = container.variable("KAFKA_CREATE_TOPICS_SEPARATOR");
    let separators =
        custom.map_or(",", |it| if it.value.contains("\\n") { "\n" } else { &it.value });
    let items = list.value.split(|c| separators.contains(c)).map(str::trim);
    for item in items.filter(|it| !it.is_empty()) {
        let fields: Vec<&str> = item.split(':').collect();
        let is_count = |it: &&str| it.parse::<u32>().is_ok() || it.starts_with('$');
        if !fields.get(1..3).is_some_and(|it| it.iter().all(is_count)) {
            let reason = "is not read: expected `name:partitions:replicas`";
            reader.found.unread(origin, &list.key, reason);
            continue;
        }
        let field = |index: usize| {
            let mut template = fields.clone();
            template.truncate(4);
            let value = std::mem::replace(&mut template[index], "{value}").to_owned();
            Pair {
                key: list.key.clone(),
                value,
                location: command::argument(list, &template.join(":")),
            }
        };
        let topic =
            TopicFields { name: field(0), partitions: Some(field(1)), replicas: Some(field(2)) };
        if let Some(name) = reader.topic(&topic)?.filter(|_| fields.len() > 3) {
            reader.set(&Scope::Topic(name), "cleanup.policy", &field(3));
        }
    }
    Ok(())
}
