//! Writes a changed setting in the syntax of its file.

use seedlog_text::is_listed;

use crate::location::{Addition, Location, Spelling, Syntax};
use crate::model::{ConfigFile, Edit, Format, Scope};

const SERVER: &str = "--bootstrap-server \"$BOOTSTRAP_SERVER\"";
/// The file of an edit to a variable that no file has.
pub const ENVIRONMENT: &str = "the environment";

/// The settings that Confluent.Kafka has a property for, and their synonyms.
const DOT_NET: [[&str; 2]; 6] = [
    ["acks", "request.required.acks"],
    ["message.send.max.retries", "retries"],
    ["message.timeout.ms", "delivery.timeout.ms"],
    ["max.in.flight", "max.in.flight.requests.per.connection"],
    ["linger.ms", "queue.buffering.max.ms"],
    ["fetch.wait.max.ms", "fetch.max.wait.ms"],
];

impl ConfigFile {
    /// Returns the change that gives a setting this value. `name` and `value` are in Kafka's form.
    pub fn edit(&self, scope: &Scope, name: &str, value: &str) -> Edit {
        let is_flat = self.format == Format::Properties && !matches!(scope, Scope::Topic(_));
        let file_scope = if is_flat { Scope::Flat } else { scope.clone() };
        let synonyms =
            DOT_NET.iter().find(|it| self.format == Format::DotNet && it.contains(&name));
        let is_set = |name: &&&str| {
            self.locations.settings.contains_key(&(scope.clone(), (**name).to_owned()))
        };
        let name = synonyms.map_or(name, |it| it.iter().find(is_set).unwrap_or(&it[0]));
        let location = self.locations.settings.get(&(file_scope.clone(), name.to_owned()));
        if let Some(edit) = location.and_then(|location| self.replace(location, value)) {
            return edit;
        }
        let matches = |it: &&Addition| {
            it.scope.as_ref().is_none_or(|it| *it == file_scope)
                && it.name.as_ref().is_none_or(|it| it == name)
        };
        if let Some(addition) = self.locations.additions.iter().find(matches) {
            let edit = addition.edit(name, value);
            let is_variable =
                addition.spelling == Spelling::Upper || !addition.key.contains(char::is_lowercase);
            return if is_variable { edit } else { self.in_embedded(edit) };
        }
        let edit = self.instruction(if let Scope::Topic(topic) = scope {
            alter(&format!("topics --entity-name {}", shell(topic)), name, value)
        } else if *scope == Scope::Broker && !is_flat {
            match location.and_then(|location| location.broker) {
                Some(id) => alter(&format!("brokers --entity-name {id}"), name, value),
                None => alter("brokers --entity-default", name, value),
            }
        } else {
            let prefixes = || self.locations.settings.values().map(|location| &location.prefix);
            let option = if prefixes().any(|it| it.starts_with("-X")) { "-X " } else { "" };
            let is_colon = is_flat && prefixes().all(|it| it.ends_with(": "));
            format!("{option}{name}{}{}", if is_colon { ": " } else { "=" }, properties(value))
        });
        if is_flat { self.in_embedded(edit) } else { edit }
    }

    /// Names the file of a ConfigMap that gets an addition.
    fn in_embedded(&self, edit: Edit) -> Edit {
        let Some(key) = self.locations.embedded.get(&edit.file) else { return edit };
        let under = edit.under.map_or(key.clone(), |under| format!("{under} of {key}"));
        Edit { under: Some(under), ..edit }
    }

    /// Returns the change that gives a topic this many replicas.
    pub fn edit_replicas(&self, topic: &str, replicas: u32) -> Edit {
        let value = replicas.to_string();
        if let Some(edit) =
            self.locations.replicas.get(topic).and_then(|it| self.replace(it, &value))
        {
            return edit;
        }
        if self.format == Format::Connect
            && self.topics.iter().any(|it| it.name == topic && it.replicas.is_some())
        {
            return self.edit(&Scope::Topic(topic.to_owned()), "replication.factor", &value);
        }
        let has_brokers = self.locations.additions.iter().any(|it| it.scope == Some(Scope::Broker));
        if self.format == Format::Properties || has_brokers {
            return self.edit(&Scope::Broker, "default.replication.factor", &value);
        }
        self.instruction(format!(
            "kafka-reassign-partitions {SERVER} --execute --reassignment-json-file \
            plan.json  # list {value} replicas for each partition of {}",
            topic.escape_default()
        ))
    }

    fn instruction(&self, text: String) -> Edit {
        Edit {
            file: self.names.first().cloned().unwrap_or_default(),
            line: None,
            text,
            under: None,
        }
    }

    fn replace(&self, location: &Location, value: &str) -> Option<Edit> {
        // In a shell, `${NAME:-1}` would mean 1.
        let is_shell = !matches!(
            self.format,
            Format::Spring | Format::Quarkus | Format::Micronaut | Format::DotNet
        );
        let follows_colon = location.placeholder.last().is_some_and(|it| it.ends_with(':'));
        if is_shell && follows_colon && value.starts_with('-') && !location.prefix.is_empty() {
            return location.edit(&format!("-{value}"));
        }
        location.edit(value)
    }
}

impl Location {
    /// Returns the change that puts a value here, if the location can be edited.
    pub fn edit(&self, value: &str) -> Option<Edit> {
        let file = self.file().unwrap_or(ENVIRONMENT).to_owned();
        let Self { syntax, is_string, .. } = *self;
        let value = &format_value(value, self.spelling);
        if self.prefix.is_empty() {
            let path = self.path.as_ref()?;
            let addition = Addition::new(&file, syntax, &path.under, &path.key);
            return Some(Addition { is_string, ..addition }.edit("", value));
        }
        let value =
            format!("{}{value}{}", self.placeholder.concat(), "}".repeat(self.placeholder.len()));
        let text = format!("{}{}{}", self.prefix, quote(&value, syntax, is_string), self.suffix);
        Some(Edit { file, line: self.file().map(|_| self.line()), text, under: None })
    }
}

impl Addition {
    pub fn edit(&self, name: &str, value: &str) -> Edit {
        let name = match self.spelling {
            Spelling::Dotted => name.to_owned(),
            Spelling::Upper => name.to_ascii_uppercase().replace(['.', '-'], "_"),
            Spelling::Pascal => pascal(name),
        };
        let key = self.key.replace("{name}", &name);
        let value = quote(&format_value(value, self.spelling), self.syntax, self.is_string);
        let mut under = Some(self.under.clone()).filter(|it| !it.is_empty());
        let text = match self.syntax {
            _ if key.contains("{value}") => key.replace("{value}", &value),
            Syntax::Properties => {
                format!("{}{key}={value}", under.take().map(|it| it + ".").unwrap_or_default())
            }
            Syntax::Variable => format!("{key}={value}"),
            Syntax::Yaml => format!("{key}: {value}"),
            Syntax::Json => format!("\"{key}\": {value},"),
            Syntax::Hcl if key.contains('.') => format!("\"{key}\" = {value}"),
            Syntax::Hcl => format!("{key} = {value}"),
        };
        Edit { file: self.file.clone(), line: None, text, under }
    }
}

fn format_value(value: &str, spelling: Spelling) -> String {
    let members = "all earliest latest error read_committed read_uncommitted cooperative-sticky \
        consistent_random murmur2_random";
    if spelling == Spelling::Pascal && is_listed(members, value) {
        pascal(value)
    } else {
        value.to_owned()
    }
}

fn pascal(name: &str) -> String {
    let words = name.split(['.', '_', '-']).filter_map(|word| word.split_at_checked(1));
    words.map(|(first, rest)| first.to_ascii_uppercase() + rest).collect()
}

fn quote(value: &str, syntax: Syntax, is_string: bool) -> String {
    let is_literal = value.parse::<i64>().is_ok() || value.parse::<bool>().is_ok();
    match syntax {
        Syntax::Properties | Syntax::Variable => properties(value),
        Syntax::Yaml if !is_string => yaml(value),
        Syntax::Json | Syntax::Hcl if is_literal && !is_string => value.to_owned(),
        Syntax::Yaml | Syntax::Json | Syntax::Hcl => {
            format!("\"{}\"", properties(value).replace('"', "\\\""))
        }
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
