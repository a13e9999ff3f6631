//! Reads the topics that exist before the workload starts.

use std::sync::Arc;

use seedlog::config::TopicConfig;

use super::read::{Table, u32_of};
use super::servers::Servers;
use super::settings::setting_hint;
use super::text::{Error, Kind, Text, Value};

/// A topic that exists before the workload starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic {
    pub name: Arc<str>,
    pub partitions: u32,
    pub replication_factor: u32,
    /// The replicas of each partition, as broker numbers. If empty, the controller assigns them.
    pub assignments: Vec<Vec<u32>>,
    /// Kafka topic settings, from `[topic]` and the topic's own `config`.
    pub config: Vec<(Arc<str>, Arc<str>)>,
}

/// A setting's name and value.
type TextPair = (Arc<str>, Arc<str>);

/// The limit on partitions across all topics. More would take too long to create.
const MAX_PARTITIONS: u32 = 10_000;

/// The partition count and the replication factor of a topic that does not specify them.
type Layout = (u32, u32);

/// Reads `num.partitions` and `default.replication.factor`. Without them, a topic has one partition
/// with up to three replicas.
fn default_layout(text: &Text, cluster: &Servers) -> Result<Layout, Error> {
    let read = |name: &str, default: u32, max: u32, fix: &str| {
        let given = |section| Some((section, text.root.at(&[section, name])?));
        let Some((section, value)) = given("controller").or_else(|| given("broker")) else {
            return Ok(default);
        };
        // The server settings report a value that is not a positive number.
        let Kind::Text(number) = &value.kind else { return Ok(default) };
        match number.parse::<u32>() {
            Ok(number) if number > max => {
                let key = format!("{section}.{name}");
                let message = format!("{number} exceeds {max}");
                Err(text.error(value.place, &key, message, fix))
            }
            Ok(0) | Err(_) => Ok(default),
            Ok(number) => Ok(number),
        }
    };
    let brokers = cluster.brokers;
    let fix = "lower it, or raise cluster.brokers";
    Ok((
        read("num.partitions", 1, MAX_PARTITIONS, "use fewer partitions")?,
        read("default.replication.factor", brokers.min(3), brokers, fix)?,
    ))
}

pub(super) fn topics(
    root: &mut Table<'_>,
    text: &Text,
    cluster: &Servers,
) -> Result<Vec<Topic>, Error> {
    let layout = default_layout(text, cluster)?;
    let defaults = topic_settings(root.table_or_empty("topic")?)?;
    let tables = root.tables("topics")?;
    let mut topics = Vec::new();
    let mut all = 0;
    for table in tables {
        let location = table.place_of("name");
        let name = table.name("name");
        let counted = (table.place_of("partitions"), table.name("partitions"));
        let topic = topic(table, cluster, layout, &defaults)?;
        if topics.iter().any(|other: &Topic| other.name == topic.name) {
            let message = format!("duplicate topic {:?}", topic.name);
            return Err(root.error(&name, location, message, "give each topic a unique name"));
        }
        all += topic.partitions;
        if all > MAX_PARTITIONS {
            let fix = format!("use at most {MAX_PARTITIONS} across all topics");
            let (location, key) = &counted;
            return Err(root.error(key, *location, format!("{all} partitions in total"), &fix));
        }
        topics.push(topic);
    }
    if topics.is_empty() {
        let (partitions, replication_factor) = layout;
        let config = defaults;
        topics.push(Topic {
            name: "orders".into(),
            partitions,
            replication_factor,
            assignments: Vec::new(),
            config,
        });
    }
    Ok(topics)
}

/// Validates Kafka topic settings, and returns them as the admin client will send them.
fn topic_settings(table: Table<'_>) -> Result<Vec<TextPair>, Error> {
    let mut config = TopicConfig::default();
    let mut list = Vec::new();
    for (location, name, value) in table.clone().settings() {
        config.set(&name, &value).map_err(|message| {
            let fix = setting_hint(&name, &TopicConfig::all_names());
            let section = table.name("");
            table.nameless().error(&format!("{section}.{name}"), location, message, &fix)
        })?;
        list.push((Arc::from(name), Arc::from(value)));
    }
    Ok(list)
}

fn topic(
    mut table: Table<'_>,
    cluster: &Servers,
    layout: Layout,
    defaults: &[TextPair],
) -> Result<Topic, Error> {
    let Some(name) = table.string("name")? else {
        return Err(table.invalid("name", "missing key", "add name = \"orders\""));
    };
    let legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    if name.is_empty() || name.len() > 249 || !name.chars().all(legal) {
        let fix = "use 1 to 249 letters, digits, '.', '_' or '-'";
        return Err(table.invalid("name", format!("{name:?} is not a valid topic name"), fix));
    }
    let assignments = assignments(&mut table, cluster)?;
    let count = u64::try_from(assignments.len()).expect("a length fits u64");
    let partitions = table.number("partitions", 1, 10_000)?;
    if let Some(partitions) = partitions
        && count > 0
        && partitions != count
    {
        let message = format!("{partitions} partitions, but assignments for {count}");
        return Err(table.invalid("partitions", message, "remove one of the two keys"));
    }
    let given = table.number("replication-factor", 1, 99)?;
    let default = assignments.first().map_or(u64::from(layout.1), |first| {
        u64::try_from(first.len()).expect("a length fits u64")
    });
    let replication_factor = u32_of(given.unwrap_or(default));
    if replication_factor > cluster.brokers {
        let message = format!("{replication_factor} replicas on {} brokers", cluster.brokers);
        let fix = "lower it, or raise cluster.brokers";
        return Err(table.invalid("replication-factor", message, fix));
    }
    let mut config = defaults.to_vec();
    for (name, value) in topic_settings(table.table_or_empty("config")?)? {
        config.retain(|(known, _)| *known != name);
        config.push((name, value));
    }
    let partitions = u32_of(if count > 0 { count } else { partitions.unwrap_or(layout.0.into()) });
    table.end()?;
    Ok(Topic { name: name.into(), partitions, replication_factor, assignments, config })
}

/// Reads `assignments = [[1, 2, 3], [2, 3, 1]]`: the replicas of each partition.
fn assignments(table: &mut Table<'_>, cluster: &Servers) -> Result<Vec<Vec<u32>>, Error> {
    let Some(value) = table.take("assignments") else { return Ok(Vec::new()) };
    let invalid = |location, message: String| {
        let fix = "write a list of broker numbers for each partition: [[1, 2, 3]]";
        Err(table.error("assignments", location, message, fix))
    };
    let Kind::Array(rows) = &value.kind else {
        return invalid(value.place, format!("expected an array, found {}", value.kind.name()));
    };
    let mut partitions: Vec<Vec<u32>> = Vec::new();
    for row in rows {
        let Kind::Array(items) = &row.kind else {
            return invalid(row.place, format!("expected an array, found {}", row.kind.name()));
        };
        let mut replicas = Vec::new();
        for item in items {
            match broker_number(item, cluster) {
                Some(broker) if !replicas.contains(&broker) => replicas.push(broker),
                Some(broker) => {
                    return invalid(item.place, format!("broker {broker} is listed twice"));
                }
                None => {
                    let message = format!("expected a broker number from 1 to {}", cluster.brokers);
                    return invalid(item.place, message);
                }
            }
        }
        let first = partitions.first().map_or(replicas.len(), Vec::len);
        if replicas.is_empty() || replicas.len() != first {
            return invalid(
                row.place,
                "all partitions must have the same, nonzero number of replicas".into(),
            );
        }
        partitions.push(replicas);
    }
    Ok(partitions)
}

fn broker_number(item: &Value, cluster: &Servers) -> Option<u32> {
    let Kind::Integer(digits) = &item.kind else { return None };
    let broker: u32 = digits.parse().ok()?;
    (1..=cluster.brokers).contains(&broker).then_some(broker)
}
