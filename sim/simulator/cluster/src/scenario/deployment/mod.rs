//! The Kafka settings that a user deploys, read from their configuration files.
//!
//! - `plain` finds out what a file with plain `name=value` lines configures.
//! - `tables` turns the settings into the tables of a scenario.
//! - `edit` turns a change to that scenario back into a line of the user's files.
//! - `applications` separates channels and clusters, and `repository` groups a `survey`.
//! - `modules` finds the applications of a repository, `code` their settings in source code, and
//!   `clusters` its servers, of which `development` sets some aside.
//! - `sources` says where each value comes from. `unread` and `guesses` say what is not known.
//! - `assumptions` has what the user states about that, and `known_issues` the bugs of clients.

mod applications;
mod assumptions;
mod clusters;
mod code;
mod development;
mod edit;
mod guesses;
mod known_issues;
mod modules;
mod plain;
mod repository;
#[cfg(test)]
mod scan_tests;
mod sources;
mod survey;
mod tables;
#[cfg(test)]
mod tests;
mod unknown_format;
mod unread;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use seedlog::collections::{CollectTree as _, CompactSort as _};
use seedlog::config::{
    AppConfig, BrokerConfig, ConsumerConfig, ProducerConfig, SettingError, TopicConfig,
    closest_name,
};
use seedlog_config_files::{
    Cache, ConfigFile, Entry, Format, Input, MAX_BYTES, Origin, Scope, Value, may_affect_delivery,
};

pub use self::assumptions::{Assumption, AssumptionError, Assumptions, Question};
pub use self::code::is_source_file;
pub use self::development::Development;
pub use self::edit::Change;
pub use self::known_issues::{Exposure, KnownIssue};
pub use self::repository::{Application, Repository, ScanOptions, ScanProgress, Subject, Variant};
pub use self::sources::Source;
pub use self::unread::{Place, Unread, UnreadKind};
use super::catalog::{Class, Section};
use super::client::{Client, Clients};
use super::notes::Notes;
use super::text::{Error, read_bytes};

/// How to read configuration files.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The active profiles of the framework.
    pub profiles: Vec<String>,
    /// The environment variables of the application.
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
    unread: Vec<Unread>,
    /// The files so far, which a further one may change the meaning of. They may hold passwords.
    inputs: Vec<Input>,
    /// Whether the files were found in a directory, and not named.
    is_in_repository: bool,
    /// The same files with each profile whose file was named, and is not active.
    other_profiles: Vec<Deployment>,
    /// The application whose source code has been applied to the files.
    framework: Option<code::Framework>,
    /// The profile of one of `other_profiles`.
    profile: Option<String>,
}

#[derive(Clone, Debug)]
struct File {
    content: ConfigFile,
    /// What the file configures. No scope is `Flat` or `Clients`.
    scopes: BTreeSet<Scope>,
    client: Client,
    code: code::Spellings,
    /// The line, if the file has only the values that are assumed for it.
    assumed_at: Option<Place>,
}

impl File {
    fn new(content: ConfigFile, scopes: BTreeSet<Scope>, client: Client) -> File {
        File { content, scopes, client, code: code::Spellings::default(), assumed_at: None }
    }

    /// Returns the name of its framework or client library, if that is known.
    fn library(&self) -> Option<&str> {
        self.code.library().or(match (self.content.format, self.client) {
            (Format::Environment, Client::Java) => None,
            (Format::Properties, Client::Java) => self.content.part.is_none().then_some("Java"),
            (Format::Properties | Format::Environment, other) => Some(other.name()),
            (framework, _) => Some(framework.name()),
        })
    }
}

/// The value of a setting, and the entry that gives it.
#[derive(Clone, Debug)]
struct Given {
    value: String,
    /// The name and the value in the terms of the client library.
    name: String,
    written: String,
    file: usize,
    entry: Entry,
}

/// The assumption about consumers that commit automatically. It does not apply to worker threads.
#[doc(hidden)]
pub const POLL_LOOP_ASSUMPTION: &str =
    "consumers process a poll before they poll again (otherwise use --workers)";

/// The scope of the settings in a file that names no topic.
const ANY_TOPIC: Scope = Scope::Topic(String::new());

fn input(path: &Path) -> Result<Input, Error> {
    let bytes = read_bytes(path, MAX_BYTES, "name a Kafka configuration file")?.into();
    Ok(Input { name: path.display().to_string(), bytes, parts: None })
}

/// Reads a file that another imports. A device or a pipe could block forever.
fn load(name: &str) -> Result<Option<Vec<u8>>, seedlog_config_files::Error> {
    let path = Path::new(name);
    let bytes = path.is_file().then(|| read_bytes(path, MAX_BYTES, "make it readable"));
    bytes.transpose().map_err(|Error { place: file, what: message, fix, .. }| {
        seedlog_config_files::Error { file, line: None, message, fix }
    })
}

fn from_syntax(error: seedlog_config_files::Error) -> Error {
    let seedlog_config_files::Error { file, line, message, fix } = error;
    let location = line.map_or(file.clone(), |line| format!("{file}:{line}"));
    Error { place: location, key: String::new(), what: message, fix }
}

/// Creates a message about an entry.
fn at(entry: &Entry, message: &str) -> Error {
    Error::new(&entry.origin, &entry.name, message, "")
}

impl Deployment {
    /// Reads configuration files. A framework's files are merged in its order. If two other files
    /// have the same setting, the later one applies.
    ///
    /// # Errors
    /// If a file cannot be read, has no Kafka settings, or has an invalid value.
    pub fn read(paths: &[impl AsRef<Path>], options: &Options) -> Result<Deployment, Error> {
        let inputs = paths.iter().map(|path| input(path.as_ref()));
        let mut deployment = Deployment::of(inputs.collect::<Result<_, _>>()?, options)?;
        if options.profiles.is_empty() {
            deployment.add_named_profiles(options)?;
        }
        Ok(deployment)
    }

    /// Reads the files again with each profile that activates a file that was skipped.
    fn add_named_profiles(&mut self, options: &Options) -> Result<(), Error> {
        let all = self.files.iter().flat_map(|file| file.content.other_profiles.clone());
        for profile in all.collect_tree::<BTreeSet<String>>() {
            let is_skipped = |name: &String| {
                name.contains(&profile)
                    && self.files.iter().all(|file| !file.content.names.contains(name))
            };
            if !self.inputs.iter().any(|input| is_skipped(&input.name)) {
                continue;
            }
            let options = Options { profiles: vec![profile.clone()], ..options.clone() };
            let other = Deployment::of(self.inputs.clone(), &options)?;
            self.other_profiles.push(Deployment { profile: Some(profile), ..other });
        }
        Ok(())
    }

    /// Combines files of a repository.
    fn in_repository(files: impl IntoIterator<Item = File>) -> Result<Deployment, Error> {
        let mut deployment = Deployment { is_in_repository: true, ..Deployment::default() };
        files.into_iter().try_for_each(|file| deployment.add_file(file))?;
        Ok(deployment)
    }

    /// Adds the settings of one more file.
    ///
    /// # Errors
    /// If the file has no Kafka settings, or has an invalid value.
    pub fn add(&mut self, name: &str, bytes: &[u8], options: &Options) -> Result<(), Error> {
        let input = Input { name: name.into(), bytes: bytes.into(), parts: None };
        let is_merged = |file: &File| {
            !matches!(file.content.format, Format::Properties | Format::Strimzi | Format::Describe)
        };
        // The other files keep the options with which they were added.
        let kept: Vec<&File> = self.files.iter().filter(|file| !is_merged(file)).collect();
        let mut inputs = self.inputs.clone();
        inputs.retain(|input| kept.iter().all(|file| !file.content.names.contains(&input.name)));
        inputs.push(input);
        let Deployment { files, inputs, .. } = Deployment::of(inputs, options)?;
        let mut all = Deployment { inputs, ..Deployment::default() };
        kept.into_iter().cloned().chain(files).try_for_each(|file| all.add_file(file))?;
        *self = all;
        Ok(())
    }

    fn of(inputs: Vec<Input>, options: &Options) -> Result<Deployment, Error> {
        let deployment = Deployment::parse(inputs, options, &mut Cache::default())?;
        deployment.expect_settings().map(|()| deployment)
    }

    fn parse(
        inputs: Vec<Input>,
        options: &Options,
        cache: &mut Cache,
    ) -> Result<Deployment, Error> {
        let Options { profiles, variables, client } = options.clone();
        let syntax = seedlog_config_files::Options { profiles, variables };
        let contents = seedlog_config_files::read_cached(&inputs, &syntax, &load, cache)
            .map_err(from_syntax)?;
        let mut deployment = Deployment { inputs, ..Deployment::default() };
        for content in contents {
            let client = client.unwrap_or_else(|| plain::client(&content));
            let scopes = plain::scopes(&content, client);
            deployment.add_file(File::new(content, scopes, client))?;
        }
        Ok(deployment)
    }

    fn configures_anything(&self) -> bool {
        self.files.iter().any(|file| !file.scopes.is_empty())
    }

    /// Fails if a file has nothing that can be simulated, or has a misspelled name.
    fn expect_settings(&self) -> Result<(), Error> {
        for File { content, scopes, .. } in &self.files {
            let is_plain = content.format == Format::Properties;
            if is_plain && let Some((entry, suggestion)) = plain::misspelled(content) {
                let error = at(entry, "Kafka ignores a name that is spelled this way");
                return Err(Error { fix: format!("write {suggestion}"), ..error });
            } else if scopes.is_empty() && (is_plain || !self.configures_anything()) {
                let file = &content.names[0];
                let message =
                    "has no settings of a Kafka client, broker or topic in a known format";
                let fix = "`sim check --help` lists the supported formats";
                let keys = self.unread.iter().filter(|key| key.warning.place.starts_with(file));
                let unread =
                    keys.min_by_key(|key| !key.is_decisive()).map(|key| key.warning.clone());
                return Err(unread.unwrap_or_else(|| Error::new(file, "", message, fix)));
            }
        }
        Ok(())
    }

    fn add_file(&mut self, file: File) -> Result<(), Error> {
        let File { ref content, ref scopes, client, .. } = file;
        let is_streams = scopes.contains(&Scope::Streams);
        if is_streams || scopes.contains(&Scope::Producer) {
            self.clients.producer = Some(client);
        }
        if is_streams || scopes.contains(&Scope::Consumer) {
            self.clients.consumer = Some(client);
        }
        let has_own_keys =
            file.has_client() || scopes.is_empty() && content.format != Format::Terraform;
        let scope = if has_own_keys { Scope::Flat } else { Scope::Broker };
        for note in &content.notes {
            let key =
                note.unread.clone().filter(|key| !note.text.contains(key)).unwrap_or_default();
            let warning = Error::new(&note.origin, &key, &note.text, "");
            match &note.unread {
                // This is the number of brokers, which says nothing about the replicas of a topic.
                Some(key)
                    if key == "replicas"
                        && content.brokers.is_some()
                        && content.topics.is_empty() =>
                {
                    let problem = "the number of brokers is not known";
                    let warning = Error::new(&note.origin, key, problem, &note.text);
                    let kind = UnreadKind::NotSimulated;
                    self.add_unread(Unread::new(
                        &note.origin,
                        &scope,
                        "broker.count",
                        warning,
                        kind,
                    ));
                }
                Some(key) => {
                    let kind = UnreadKind::NotSimulated;
                    let mut unread = Unread::new(&note.origin, &scope, key, warning, kind);
                    unread.in_code = file.code.doubt(&note.origin, key);
                    self.add_unread(unread);
                }
                None => self.notes.warn(&warning),
            }
        }
        let mut entries = content.entries.clone();
        // A setting for one client takes precedence over a setting for all of them.
        entries.compact_sort_by_key(|it| {
            (it.scope != Scope::Clients, plain::prefix(&it.name).0.is_some())
        });
        self.files.push(file);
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
        let mut known: Vec<_> = scopes.iter().filter_map(|it| Some((it, class(it)?))).collect();
        if known.is_empty() {
            self.add_unknown(entry, &scopes, name);
            return Ok(());
        }
        // `broker.rack` is simulated as three zones.
        if name == "broker.rack" {
            return Ok(());
        }
        known.retain(|(_, class)| *class != Class::Irrelevant);
        if known.is_empty() {
            self.notes.irrelevant.insert(name.into());
        }
        for (scope, _) in known {
            self.add_setting(file, entry, scope, name)?;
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
                let mut warning = at(entry, "has no known value");
                if let Value::Unresolved(variable) = &entry.value {
                    warning.fix = format!("pass --var {variable}=VALUE");
                }
                let kind = UnreadKind::UnknownValue;
                self.add_unread(Unread::new(&entry.origin, scope, name, warning, kind));
                self.unresolved.insert(name.into());
                return Ok(());
            }
        };
        let client = self.files[file].client;
        let resolved = match section(scope) {
            Some(section) => section.resolve_in_file(client, name, value).unwrap_or_default(),
            None => tables::listener_setting(name, value),
        };
        if let Some(warning) = &resolved.warning {
            let is_similar =
                resolved.setting.is_some() && matches!(scope, Scope::Consumer | Scope::Listener);
            let kind =
                if is_similar { UnreadKind::SimilarConsumer } else { UnreadKind::NotSimulated };
            match entry.origin {
                Origin::Default(_) => self.notes.warn(&at(entry, warning)),
                Origin::Line { .. } | Origin::Variable(_) => {
                    self.add_unread(Unread::new(
                        &entry.origin,
                        scope,
                        name,
                        at(entry, warning),
                        kind,
                    ));
                }
            }
        }
        let given_name = name.to_owned();
        let written = value.to_owned();
        let Some((name, value)) = resolved.setting else { return Ok(()) };
        if let Err(expected) = validate(scope, name, &value) {
            return Err(at(entry, &format!("invalid value; expected {expected}")));
        }
        let given =
            Given { value: value.clone(), name: given_name, written, file, entry: entry.clone() };
        if let Some(old) = self.settings.insert((scope.clone(), name.into()), given)
            && old.file != file
            && old.value != value
        {
            let message = format!("overrides {}", old.entry.origin);
            self.notes.warn(&at(entry, &message));
        }
        Ok(())
    }

    /// Reports a name that none of its scopes has. Only Kafka's own names are known to be ignored,
    /// because the application may read any other and pass it on.
    fn add_unknown(&mut self, entry: &Entry, scopes: &[Scope], name: &str) {
        let client = self.files.last().map(|file| file.client);
        let hint = scopes.iter().find_map(section).and_then(|section| {
            section.misplaced_hint(client, name).or_else(|| {
                let closest = closest_name(name, &section.names(client))?;
                Some(format!("did you mean {closest:?}?"))
            })
        });
        let is_kafkas = Section::ALL.iter().any(|section| section.class(client, name).is_some());
        let is_passed_on = entry.scope != Scope::Flat;
        let warning = |message| Error { fix: hint.unwrap_or_default(), ..at(entry, message) };
        if is_kafkas && is_passed_on {
            self.notes.warn(&warning("has no effect here"));
        } else if may_affect_delivery(name) || plain::ends_with_setting(name) {
            let warning = warning("is not a known setting here, and may affect delivery");
            let kind = UnreadKind::NotSimulated;
            self.add_unread(Unread::new(&entry.origin, &entry.scope, &entry.name, warning, kind));
        } else {
            self.notes.warn(&warning("is not a known setting, and is not read"));
        }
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
        self.clients.consumer.is_some() || self.other_profiles.iter().any(Deployment::has_consumer)
    }

    /// Returns whether a file configures a producer or a Kafka Streams application.
    #[must_use]
    pub fn has_producer(&self) -> bool {
        self.clients.producer.is_some() || self.other_profiles.iter().any(Deployment::has_producer)
    }

    /// Returns whether source code configures one of the clients.
    #[must_use]
    pub fn is_configured_in_code(&self) -> bool {
        self.files.iter().any(|file| file.code.library().is_some())
    }

    /// Returns the simulated settings whose value is a placeholder without a value.
    #[must_use]
    pub fn unresolved(&self) -> Vec<&str> {
        self.unresolved.iter().map(String::as_str).collect()
    }

    /// Returns the keys that keep a claim from holding.
    #[must_use]
    pub fn unread(&self) -> &[Unread] {
        &self.unread
    }

    /// Returns the change that keeps the data of a replaced broker, if it is erased.
    #[must_use]
    pub fn ephemeral_storage(&self) -> Option<Change> {
        self.files
            .iter()
            .find_map(|it| it.content.brokers.as_ref()?.ephemeral.clone())
            .map(edit::edited)
    }

    /// Returns whether the consumer is a listener container of Spring, which commits its position
    /// when it first gets a partition.
    #[must_use]
    pub fn commits_on_assignment(&self) -> bool {
        self.files
            .iter()
            .any(|it| it.content.format == Format::Spring && it.scopes.contains(&Scope::Consumer))
    }

    /// Returns the name of each file, with what it configures, such as `librdkafka producer`.
    #[must_use]
    pub fn files(&self) -> Vec<(&str, String)> {
        let mut names: Vec<&str> = Vec::new();
        let all =
            || self.files.iter().chain(self.other_profiles.iter().flat_map(|other| &other.files));
        for name in all().flat_map(|file| &file.content.names) {
            if !names.contains(&&**name) {
                names.push(&**name);
            }
        }
        let describe = |name: &str| {
            let files = || all().filter(|file| file.content.names.iter().any(|it| it == name));
            let sections: BTreeSet<Section> =
                files().flat_map(|it| &it.scopes).filter_map(section).collect_tree();
            let names: Vec<&str> = sections.iter().map(|section| section.name()).collect();
            let library = files().find(|file| file.has_client()).and_then(File::library);
            let list = match &names[..] {
                [others @ .., last] if !others.is_empty() => {
                    format!("{} and {last}", others.join(", "))
                }
                _ => names.concat(),
            };
            library.map(|name| format!("{name} ")).unwrap_or_default() + &list
        };
        names.into_iter().map(|name| (name, describe(name))).collect()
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

/// Checks the value of a simulated setting. The error says what was expected. It never has the
/// value, because a misplaced line may hold a password.
fn validate(scope: &Scope, name: &str, value: &str) -> Result<(), String> {
    let result = match (section(scope), name) {
        (_, "max.poll.records" | "concurrency") => {
            AppConfig::default().try_set("max.poll.records", value)
        }
        (Some(Section::Streams), "processing.guarantee") => {
            let is_known = matches!(value, "at_least_once" | "exactly_once_v2");
            return if is_known { Ok(()) } else { Err("at_least_once or exactly_once_v2".into()) };
        }
        (Some(Section::Streams), "commit.interval.ms") => AppConfig::default().try_set(name, value),
        (Some(Section::Producer), _) if ProducerConfig::NAMES.contains(&name) => {
            ProducerConfig::default().try_set(name, value)
        }
        (Some(Section::Consumer), _) if ConsumerConfig::NAMES.contains(&name) => {
            ConsumerConfig::default().try_set(name, value)
        }
        (Some(Section::Broker), _) => BrokerConfig::default().try_set(name, value),
        (Some(Section::Topic), _) => TopicConfig::default().try_set(name, value),
        _ => Ok(()),
    };
    result.map_err(|error| {
        if let SettingError::Expected(expected) = error { expected } else { "another".into() }
    })
}
