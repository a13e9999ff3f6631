//! Reads the output of `kafka-topics --describe` and `kafka-configs --describe`.

use std::collections::BTreeMap;

use crate::found::Found;
use crate::location::Location;
use crate::secret::{is_secret_name, is_setting_name};
use crate::text::lines;
use crate::{Error, Scope, Value};

const RESAVE_HINT: &str = "save the output of the command again, without changes or line wrapping";

/// The entity whose settings follow a header of `kafka-configs`.
#[derive(Clone)]
struct Entity {
    scope: Scope,
    /// The id, if the settings are those of one broker.
    broker: Option<u32>,
    /// Whether the list has default values too.
    is_all: bool,
}

/// Returns whether a line shows that the file is the output of one of the two commands.
pub fn recognizes(line: &str) -> bool {
    let has = |label| field(line, label).is_some();
    has("Topic:") && (has("PartitionCount:") || has("Partition:") && has("Replicas:"))
        || header(line).is_some()
}

/// Returns the text after a label.
fn field<'a>(line: &'a str, label: &str) -> Option<&'a str> {
    let starts_word = |at: &usize| !line[..*at].ends_with(char::is_alphanumeric);
    let at = line.match_indices(label).map(|(at, _)| at).find(starts_word)?;
    Some(line[at + label.len()..].trim())
}

fn word<'a>(line: &'a str, label: &str) -> Option<&'a str> {
    field(line, label)?.split_whitespace().next()
}

fn number(line: &str, label: &str, at: u32) -> Result<u32, Error> {
    let error = || Error::new(Some(at), format!("expected a number after `{label}`"), RESAVE_HINT);
    word(line, label).and_then(|it| it.parse().ok()).ok_or_else(error)
}

/// Returns the broker ids after a label, or `None` if one is not a number.
fn ids(line: &str, label: &str) -> Option<Vec<i32>> {
    let words =
        field(line, label).unwrap_or("").split([',', ' ', '\t']).filter(|it| !it.is_empty());
    words.take_while(|it| !it.starts_with(char::is_alphabetic)).map(|it| it.parse().ok()).collect()
}

/// Splits a header of `kafka-configs` into its entity and the text after `are`.
fn header(line: &str) -> Option<(&str, &str)> {
    let (start, rest) = line.trim().split_once(" for ")?;
    let starts = "Configs,Dynamic configs,All configs,Default configs,Default config,Quota configs";
    let (entity, rest) = rest.rsplit_once(" are")?;
    starts.split(',').any(|it| it == start).then_some((entity, rest.trim_start_matches(':')))
}

pub fn read(text: &str, found: &mut Found) -> Result<(), Error> {
    let mut assignments: BTreeMap<&str, BTreeMap<u32, Vec<i32>>> = BTreeMap::new();
    let mut entity = None;
    for (at, line) in lines(text).filter(|(_, line)| !line.trim_start().starts_with('#')) {
        if let Some((name, rest)) = header(line) {
            entity = parse_entity(name, line.trim_start().starts_with("All"), at, found);
            if let Some(entity) = &entity {
                list(rest, entity, at, found);
            }
        } else if let Some(name) = word(line, "Topic:") {
            entity = None;
            let Some(topic) = found.topic(name, &found.at(at)) else { continue };
            if field(line, "PartitionCount:").is_some() {
                topic.partitions = Some(number(line, "PartitionCount:", at)?);
                topic.replicas = Some(number(line, "ReplicationFactor:", at)?);
                let configs = field(line, "Configs:").unwrap_or("");
                let configs = configs.split("MarkedForDeletion").next().unwrap_or(configs);
                let scope = Scope::Topic(name.to_owned());
                list(configs, &Entity { scope, broker: None, is_all: false }, at, found);
            } else {
                let partition = number(line, "Partition:", at)?;
                assignments.entry(name).or_default().insert(partition, replicas(line, at, found)?);
            }
        } else if let Some(entity) = entity.as_ref().filter(|_| line.contains(" sensitive=")) {
            setting(line, entity, at, found);
        } else if is_setting(line.trim()) {
            found.unread(&found.at(at), "", "belongs to no topic or broker; it may be wrapped");
        }
    }
    for (name, partitions) in assignments {
        let Some(topic) = found.topics.get_mut(name) else { continue };
        let count = topic.partitions.unwrap_or(0);
        if partitions.keys().copied().eq(0..count) {
            topic.assignments = partitions.into_values().collect();
            // During a reassignment, the header has the old replication factor.
            let size = topic.assignments.first().map_or(0, Vec::len);
            if topic.assignments.iter().all(|replicas| replicas.len() == size) {
                topic.replicas = u32::try_from(size).ok();
            }
        } else {
            let line = &topic.origin.clone();
            found.note(line, format!("skipped the assignments of {name}: some are not listed"));
        }
    }
    Ok(())
}

/// Returns the replicas of a partition after any reassignment.
fn replicas(line: &str, at: u32, found: &mut Found) -> Result<Vec<i32>, Error> {
    let error = || Error::new(Some(at), "expected broker ids after `Replicas:`", RESAVE_HINT);
    let mut replicas = ids(line, "Replicas:").ok_or_else(error)?;
    let mut removing = ids(line, "Removing Replicas:").ok_or_else(error)?;
    if !removing.is_empty() || ids(line, "Adding Replicas:").is_some_and(|it| !it.is_empty()) {
        found.note(&found.at(at), "a reassignment is in progress; its target replicas are used");
    }
    removing.sort_unstable();
    replicas.retain(|id| removing.binary_search(id).is_err());
    if replicas.is_empty() { Err(error()) } else { Ok(replicas) }
}

fn parse_entity(text: &str, is_all: bool, at: u32, found: &mut Found) -> Option<Entity> {
    let (kind, name) = text.split_once([' ', ':']).unwrap_or((text, ""));
    let name = name.trim_matches(['\'', '"', ' ']);
    let (scope, broker) = match kind {
        "topic" | "topics" => (Scope::Topic(found.topic(name, &found.at(at))?.name.clone()), None),
        "broker" | "brokers" => (Scope::Broker, name.parse().ok()),
        _ => {
            found.note(&found.at(at), "skipped: only the settings of topics and brokers are read");
            return None;
        }
    };
    Some(Entity { scope, broker, is_all })
}

fn is_setting(text: &str) -> bool {
    text.split_once('=').is_some_and(|(name, _)| {
        name == "preallocate" || name.contains('.') && is_setting_name(name)
    })
}

/// Reads `a=1,b=x,y,c=2`, in which a value may have commas.
fn list(text: &str, entity: &Entity, at: u32, found: &mut Found) {
    let mut settings: Vec<(&str, String)> = Vec::new();
    for part in text.split(',').map(str::trim).filter(|part| !part.is_empty()) {
        match (part.split_once('='), settings.last_mut()) {
            (Some((name, value)), _) if is_setting(part) => settings.push((name, value.to_owned())),
            (_, Some((_, value))) => value.extend([",", part]),
            (_, None) => {
                found.unread(&found.at(at), "Configs", "is not read: expected `name=value`");
            }
        }
    }
    for (name, value) in settings {
        store(name, Value::Text(value), entity, at, found);
    }
}

/// Reads `name=value sensitive=false synonyms={SOURCE:name=value, ..}`.
fn setting(line: &str, entity: &Entity, at: u32, found: &mut Found) {
    let Some((pair, rest)) = line.trim().split_once(" sensitive=") else { return };
    let Some((name, value)) = pair.split_once('=') else { return };
    // The first synonym is the source of the value.
    let is_default = field(rest, "synonyms={").is_some_and(|synonyms| {
        synonyms.starts_with("DEFAULT_CONFIG") || entity.is_all && synonyms.starts_with('}')
    });
    // A missing replication factor would be taken as unknown, and not as 1.
    if is_default && name != "default.replication.factor" {
        return;
    }
    if rest.starts_with("true") || is_secret_name(name) {
        store(name, Value::Secret, entity, at, found);
    } else if value != "null" {
        store(name, Value::Text(value.trim().to_owned()), entity, at, found);
    }
}

fn store(name: &str, value: Value, entity: &Entity, at: u32, found: &mut Found) {
    if let Some((old, location)) = found.settings.get(&(entity.scope.clone(), name.to_owned()))
        && location.broker.is_some()
    {
        // A broker's own value takes precedence over the default of the cluster.
        if entity.broker.is_none() {
            return;
        }
        if *old != value {
            found.skip(
                &found.at(at),
                name,
                format!("{name} differs between brokers; the last value is used"),
            );
        }
    }
    let location = Location { broker: entity.broker, ..Location::of(found.at(at)) };
    found.set(entity.scope.clone(), name, value, location);
}
