//! Writes a changed setting in the syntax of its file.

use crate::{ConfigFile, Edit, Format, Scope, spring};

const SERVER: &str = "--bootstrap-server \"$BOOTSTRAP_SERVER\"";

/// Where and how a setting is written. It has no part of the value.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Place {
    pub line: u32,
    /// The key and the separator as written. Empty if the setting shares its line.
    pub prefix: String,
    /// The `${NAME:` of each placeholder around the value.
    pub placeholder: Vec<String>,
    /// The broker that `kafka-configs` listed the setting for.
    pub broker: Option<u32>,
    /// Whether the key belongs to Spring Cloud Stream's binder.
    pub is_binders: bool,
    /// Whether unquoted YAML text continues on the next line, which is usually a mistake.
    pub is_folded: bool,
    /// The path of the mapping that has the key, and the key, if the setting shares its line.
    pub path: Option<(String, String)>,
}

impl Place {
    pub fn new(line: u32, prefix: &str) -> Self {
        Self { line, prefix: prefix.to_owned(), ..Self::default() }
    }
}

impl ConfigFile {
    /// Returns the change that gives a setting this value. `name` and `value` are in Kafka's form.
    pub fn edit(&self, scope: &Scope, name: &str, value: &str) -> Edit {
        let is_flat = self.format == Format::Properties && !matches!(scope, Scope::Topic(_));
        let own_scope = if is_flat { Scope::Flat } else { scope.clone() };
        let place = self.places.get(&(own_scope, name.to_owned()));
        if let Some(edit) = place.and_then(|place| self.replace(place, value)) {
            return edit;
        }
        let path = match (self.format, scope) {
            (Format::SpringProperties | Format::SpringYaml, _) => {
                let common = self.places.get(&(Scope::Clients, name.to_owned()));
                spring::key_for(scope, name, common.is_some_and(|place| place.is_binders))
            }
            (Format::Strimzi, Scope::Broker) => Some(("spec.kafka.config".into(), name.into())),
            (Format::Strimzi, Scope::Topic(_)) => Some(("spec.config".into(), name.into())),
            (Format::Properties | Format::Strimzi | Format::Describe, _) => None,
        };
        let text = match (place.and_then(|place| place.path.clone()).or(path), scope) {
            (Some((parent, key)), _) if self.is_yaml() => {
                let text = format!("{key}: {}", yaml(value));
                return Edit { line: None, text, under: Some(parent) };
            }
            (Some((parent, key)), _) => format!("{parent}.{key}={}", properties(value)),
            (None, Scope::Topic(topic)) => {
                alter(&format!("topics --entity-name {}", shell(topic)), name, value)
            }
            (None, Scope::Broker) if !is_flat => match place.and_then(|place| place.broker) {
                Some(id) => alter(&format!("brokers --entity-name {id}"), name, value),
                None => alter("brokers --entity-default", name, value),
            },
            (None, _) => {
                let is_option = |place: &Place| place.prefix.starts_with("-X");
                let option = if self.places.values().any(is_option) { "-X " } else { "" };
                let has_colon = |place: &Place| place.prefix.ends_with(": ");
                let is_colon = is_flat && self.places.values().all(has_colon);
                format!("{option}{name}{}{}", if is_colon { ": " } else { "=" }, properties(value))
            }
        };
        Edit { line: None, text, under: None }
    }

    /// Returns the change that gives a topic this many replicas.
    pub fn edit_replicas(&self, topic: &str, replicas: u32) -> Edit {
        let value = replicas.to_string();
        match self.format {
            Format::Properties => self.edit(&Scope::Flat, "default.replication.factor", &value),
            Format::Strimzi if self.topics.iter().any(|it| it.name == topic) => {
                let replaced =
                    self.replica_places.get(topic).and_then(|it| self.replace(it, &value));
                let text = format!("replicas: {value}");
                replaced.unwrap_or(Edit { line: None, text, under: Some("spec".to_owned()) })
            }
            Format::Strimzi => self.edit(&Scope::Broker, "default.replication.factor", &value),
            Format::SpringProperties | Format::SpringYaml | Format::Describe => {
                let text = format!(
                    "kafka-reassign-partitions {SERVER} --execute --reassignment-json-file \
                    plan.json  # list {value} replicas for each partition of {}",
                    topic.escape_default()
                );
                Edit { line: None, text, under: None }
            }
        }
    }

    fn is_yaml(&self) -> bool {
        matches!(self.format, Format::SpringYaml | Format::Strimzi)
    }

    fn replace(&self, place: &Place, value: &str) -> Option<Edit> {
        if place.prefix.is_empty() {
            return None;
        }
        let mut openers = place.placeholder.concat();
        // Outside Spring, `${NAME:-1}` would mean 1.
        let is_spring = matches!(self.format, Format::SpringProperties | Format::SpringYaml);
        if openers.ends_with(':') && value.starts_with('-') && !is_spring {
            openers.push('-');
        }
        let value = format!("{openers}{value}{}", "}".repeat(place.placeholder.len()));
        let value = if self.is_yaml() { yaml(&value) } else { properties(&value) };
        Some(Edit { line: Some(place.line), text: format!("{}{value}", place.prefix), under: None })
    }
}

fn alter(entity: &str, name: &str, value: &str) -> String {
    let value = if value.contains(',') { format!("[{value}]") } else { value.to_owned() };
    let setting = shell(&format!("{name}={value}"));
    format!("kafka-configs {SERVER} --alter --entity-type {entity} --add-config {setting}")
}

fn shell(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "._-=:/".contains(c);
    if !word.is_empty() && word.chars().all(is_plain) {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', "'\\''").replace('\n', " "))
}

fn properties(value: &str) -> String {
    value.replace('\\', "\\\\").replace('\n', "\\n").replace('\r', "\\r")
}

fn yaml(value: &str) -> String {
    let is_safe = |c: char| c.is_ascii_alphanumeric() || "._-,/:${}".contains(c);
    // YAML 1.1, which Spring and Kubernetes use, reads these as booleans or null.
    let is_keyword = ["yes", "no", "on", "off", "null", "-"].contains(&&*value.to_lowercase());
    let starts_well = value.starts_with(|c: char| c.is_ascii_alphanumeric() || "$-/".contains(c));
    if starts_well && value.chars().all(is_safe) && !value.ends_with(':') && !is_keyword {
        return value.to_owned();
    }
    format!("\"{}\"", properties(value).replace('"', "\\\""))
}
