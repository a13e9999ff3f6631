//! The Kafka settings that a user deploys, read from their configuration files.
//!
//! - `plain` finds out what a file with plain `name=value` lines configures.
//! - `tables` turns the settings into the tables of a scenario.
//! - `edit` turns a change to that scenario back into a line of the user's files.

mod edit;
mod plain;
mod tables;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use seedlog::config::{AppConfig, BrokerConfig, ConsumerConfig, ProducerConfig, TopicConfig};
use seedlog_config_files::{ConfigFile, Entry, Format, MAX_BYTES, Scope, Value};

pub use self::edit::Change;
use super::catalog::{Class, Section};
use super::client::{Client, Clients};
use super::notes::Notes;
use super::text::{Error, read_bytes};

/// How to read configuration files.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The active Spring profiles.
    pub profiles: Vec<String>,
    /// The values of `${NAME}` placeholders.
    pub variables: BTreeMap<String, String>,
    /// The client library. If `None`, it is detected for each file.
    pub client: Option<Client>,
}

/// The simulated settings of a set of configuration files.
#[derive(Clone, Debug, Default)]
pub struct Deployment {
    files: Vec<File>,
    /// The settings by scope and simulated name. No scope is `Flat` or `Clients`.
    settings: BTreeMap<(Scope, String), Given>,
    clients: Clients,
    notes: Notes,
    /// The simulated settings whose value is a placeholder without a value.
    unresolved: BTreeSet<String>,
}

#[derive(Clone, Debug)]
struct File {
    content: ConfigFile,
    /// What the file configures. No scope is `Flat` or `Clients`.
    scopes: BTreeSet<Scope>,
    client: Client,
}

/// The value of a setting, and the entry that gives it.
#[derive(Clone, Debug)]
struct Given {
    value: String,
    file: usize,
    entry: Entry,
}

/// The scope of the settings in a file that names no topic.
const ANY_TOPIC: Scope = Scope::Topic(String::new());

impl Deployment {
    /// Reads configuration files. If two files have the same setting, the later one applies.
    ///
    /// # Errors
    /// If a file cannot be read, has no Kafka settings, or has an invalid value.
    pub fn read(paths: &[impl AsRef<Path>], options: &Options) -> Result<Deployment, Error> {
        let mut deployment = Deployment::default();
        for path in paths {
            let bytes = read_bytes(path.as_ref(), MAX_BYTES, "name a Kafka configuration file")?;
            deployment.add(&path.as_ref().display().to_string(), &bytes, options)?;
        }
        Ok(deployment)
    }

    /// Adds the settings of one more file.
    ///
    /// # Errors
    /// If the file has no Kafka settings, or has an invalid value.
    pub fn add(&mut self, name: &str, bytes: &[u8], options: &Options) -> Result<(), Error> {
        let Options { profiles, variables, client } = options.clone();
        let syntax = seedlog_config_files::Options { profiles, variables };
        let content = seedlog_config_files::read(name, bytes, &syntax).map_err(|error| Error {
            place: error.line.map_or_else(|| name.into(), |line| format!("{name}:{line}")),
            key: String::new(),
            what: error.what,
            cure: error.fix,
        })?;
        if let Some((entry, meant)) = plain::misspelled(&content) {
            return Err(Error {
                place: format!("{name}:{}", entry.line),
                key: entry.name.clone(),
                what: "Kafka ignores a name that is spelled this way".into(),
                cure: format!("write {meant}"),
            });
        }
        let client = client.unwrap_or_else(|| plain::client(&content));
        let scopes = plain::scopes(&content, client);
        if scopes.is_empty() {
            let what = "has no settings of a Kafka client, broker or topic".into();
            let cure = "`sim check --help` lists the supported formats".into();
            return Err(Error { place: name.into(), key: String::new(), what, cure });
        }
        self.add_file(File { content, scopes, client })
    }

    /// Returns the deployment, or two if it has both Kafka Streams and plain clients, whose
    /// settings do not apply to each other. The plain clients come first.
    #[must_use]
    pub fn applications(&self) -> Vec<Deployment> {
        let plain = [Scope::Producer, Scope::Consumer, Scope::Listener];
        if !self.configures(&Scope::Streams) || !plain.iter().any(|it| self.configures(it)) {
            return vec![self.clone()];
        }
        let without = |omitted: &[Scope]| {
            let mut part = Deployment::default();
            for mut file in self.files.iter().cloned() {
                file.scopes.retain(|scope| !omitted.contains(scope));
                file.content.entries.retain(|entry| !omitted.contains(&entry.scope));
                if !file.scopes.is_empty() {
                    part.add_file(file).expect("the settings were valid before");
                }
            }
            part
        };
        vec![without(&[Scope::Streams]), without(&plain)]
    }

    fn add_file(&mut self, file: File) -> Result<(), Error> {
        let File { content, scopes, client } = file;
        let name = &content.name;
        let is_streams = scopes.contains(&Scope::Streams);
        if is_streams || scopes.contains(&Scope::Producer) {
            self.clients.producer = Some(client);
        }
        if is_streams || scopes.contains(&Scope::Consumer) {
            self.clients.consumer = Some(client);
        }
        for (line, note) in &content.notes {
            let (place, what) = (format!("{name}:{line}"), note.clone());
            self.notes.warn(&Error { place, key: String::new(), what, cure: String::new() });
        }
        let mut entries = content.entries.clone();
        // A setting for one client takes precedence over a setting for all of them.
        entries.sort_by_key(|it| {
            (it.scope != Scope::Clients, plain::prefix(&it.name).0.is_some(), it.line)
        });
        self.files.push(File { content, scopes, client });
        entries.iter().try_for_each(|entry| self.add_entry(entry))
    }

    /// Adds an entry of the last file to each scope that has such a setting.
    fn add_entry(&mut self, entry: &Entry) -> Result<(), Error> {
        let file = self.files.len() - 1;
        let client = Some(self.files[file].client);
        let (scopes, name) = plain::targets(&self.files[file], entry);
        let class = |scope: &Scope| match section(scope) {
            Some(section) => section.class(client, name),
            None => Some(tables::listener_class(name)),
        };
        let known: Vec<_> = scopes.iter().filter_map(|it| Some((it, class(it)?))).collect();
        if known.is_empty() {
            let hint = scopes.iter().find_map(section).map(|it| it.hint(client, name));
            let hint = hint.filter(|hint| hint.starts_with("did you") || hint.starts_with("this"));
            let warning = self.at(file, entry, "unknown setting, which has no effect");
            self.notes.warn(&Error { cure: hint.unwrap_or_default(), ..warning });
            return Ok(());
        }
        let matters = |class| class != Class::Irrelevant;
        // `broker.rack` is simulated as three zones.
        if !known.iter().any(|(_, class)| matters(*class)) && name != "broker.rack" {
            self.notes.irrelevant.insert(name.into());
        }
        for (scope, class) in known {
            if matters(class) && name != "broker.rack" {
                self.add_setting(file, entry, scope, name)?;
            }
        }
        Ok(())
    }

    fn add_setting(
        &mut self,
        file: usize,
        entry: &Entry,
        scope: &Scope,
        name: &str,
    ) -> Result<(), Error> {
        let value = match &entry.value {
            Value::Text(value) => value.as_str(),
            // The value of an id does not affect a run.
            Value::Secret | Value::Unresolved(_) if name.ends_with(".id") => "unknown",
            Value::Secret | Value::Unresolved(_) => {
                let mut warning =
                    self.at(file, entry, "has no known value, so its default applies");
                if let Value::Unresolved(variable) = &entry.value {
                    warning.cure = format!("pass --var {variable}=VALUE");
                }
                self.notes.warn(&warning);
                self.unresolved.insert(name.into());
                return Ok(());
            }
        };
        let client = Some(self.files[file].client);
        let resolved = match section(scope) {
            Some(section) => section.resolve(client, name, value).unwrap_or_default(),
            None => tables::listener_setting(name, value),
        };
        if let Some(warning) = &resolved.warning {
            self.notes.warn(&self.at(file, entry, warning));
        }
        let Some((name, value)) = resolved.setting else { return Ok(()) };
        if let Err(what) = validate(scope, name, &value) {
            // The value is left out, because a misplaced line may hold a password.
            let expected = what.rsplit_once(": expected ").map_or(&*what, |(_, it)| it);
            return Err(self.at(file, entry, &format!("invalid value; expected {expected}")));
        }
        let given = Given { value: value.clone(), file, entry: entry.clone() };
        if let Some(old) = self.settings.insert((scope.clone(), name.into()), given)
            && old.file != file
            && old.value != value
        {
            let what = format!("overrides {}", self.at(old.file, &old.entry, "").place);
            self.notes.warn(&self.at(file, entry, &what));
        }
        Ok(())
    }

    /// Creates a message about an entry.
    fn at(&self, file: usize, entry: &Entry, what: &str) -> Error {
        let place = format!("{}:{}", self.files[file].content.name, entry.line);
        Error { place, key: entry.name.clone(), what: what.into(), cure: String::new() }
    }

    fn given(&self, scope: &Scope, name: &str) -> Option<&Given> {
        self.settings.get(&(scope.clone(), name.into()))
    }

    fn value(&self, scope: &Scope, name: &str) -> Option<&str> {
        self.given(scope, name).map(|given| &*given.value)
    }

    fn configures(&self, scope: &Scope) -> bool {
        self.files.iter().any(|file| file.scopes.contains(scope))
    }

    /// Returns whether a file configures a consumer or a Kafka Streams application.
    #[must_use]
    pub fn has_consumer(&self) -> bool {
        self.clients.consumer.is_some()
    }

    /// Returns the simulated settings whose value is a placeholder without a value.
    #[must_use]
    pub fn unresolved(&self) -> Vec<&str> {
        self.unresolved.iter().map(String::as_str).collect()
    }

    /// Returns the name of each file, with what it configures, such as `librdkafka producer`.
    #[must_use]
    pub fn files(&self) -> Vec<(&str, String)> {
        let describe = |file: &File| {
            let sections: BTreeSet<Section> = file.scopes.iter().filter_map(section).collect();
            let names: Vec<&str> = sections.iter().map(|section| section.name()).collect();
            let library = match file.content.format {
                Format::SpringProperties | Format::SpringYaml => "Spring Boot ".into(),
                _ if sections.iter().all(|section| *section >= Section::Topic) => String::new(),
                Format::Properties | Format::Strimzi | Format::Describe => match file.client {
                    Client::Java => "Java ".into(),
                    other @ (Client::Librdkafka | Client::Sarama | Client::KafkaJs) => {
                        format!("{} ", other.name())
                    }
                },
            };
            library + &names.join(" and ")
        };
        self.files.iter().map(|file| (&*file.content.name, describe(file))).collect()
    }
}

fn section(scope: &Scope) -> Option<Section> {
    match scope {
        Scope::Producer => Some(Section::Producer),
        Scope::Consumer => Some(Section::Consumer),
        Scope::Streams => Some(Section::Streams),
        Scope::Broker => Some(Section::Broker),
        Scope::Topic(_) => Some(Section::Topic),
        Scope::Flat | Scope::Clients | Scope::Listener => None,
    }
}

/// Checks the value of a simulated setting.
fn validate(scope: &Scope, name: &str, value: &str) -> Result<(), String> {
    match (section(scope), name) {
        (_, "max.poll.records" | "concurrency") => {
            AppConfig::default().set("max.poll.records", value)
        }
        (Some(Section::Streams), "processing.guarantee") => {
            let is_known = matches!(value, "at_least_once" | "exactly_once_v2");
            is_known.then_some(()).ok_or("at_least_once or exactly_once_v2".into())
        }
        (Some(Section::Streams), "commit.interval.ms") => AppConfig::default().set(name, value),
        (Some(Section::Producer), _) if ProducerConfig::NAMES.contains(&name) => {
            ProducerConfig::default().set(name, value)
        }
        (Some(Section::Consumer), _) if ConsumerConfig::NAMES.contains(&name) => {
            ConsumerConfig::default().set(name, value)
        }
        (Some(Section::Broker), _) => BrokerConfig::default().set(name, value),
        (Some(Section::Topic), _) => TopicConfig::default().set(name, value),
        _ => Ok(()),
    }
}
