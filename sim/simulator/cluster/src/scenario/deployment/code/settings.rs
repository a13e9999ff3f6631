//! Writes the settings of a client in code into a configuration, and spells their fixes.

use std::collections::{BTreeMap, BTreeSet};

use seedlog::collections::CollectTree as _;
use seedlog_config_files::{self as config, ConfigFile, Entry, Format, Note, Origin, Scope};
use seedlog_source_settings::{Client, Doubt, Key, Place, Preset, Relation, Role, Setting, Value};

use crate::scenario::catalog::librdkafka_name;
use crate::scenario::client::Client as Simulated;
use crate::scenario::deployment::unread::CodeDoubt;
use crate::scenario::deployment::{self, Change, File};

/// The longest default timeout of a request, with a margin for `linger.ms`, in milliseconds.
const REQUEST_TIMEOUT: u32 = 61_000;

/// What source code contributes to a configuration.
#[derive(Clone, Debug, Default)]
pub struct Spellings {
    client: Option<Client>,
    /// The settings that are defaults, with the name of their library.
    defaults: BTreeMap<&'static str, String>,
}

pub fn scope(role: Role) -> Scope {
    match role {
        Role::Producer => Scope::Producer,
        Role::Consumer => Scope::Consumer,
        Role::Streams => Scope::Streams,
    }
}

fn key(client: &Client, name: &str) -> Option<Key> {
    client.role.keys().iter().copied().find(|key| key.name() == librdkafka_name(name))
}

fn origin(place: &Place) -> Origin {
    Origin::Line { file: place.file.as_str().into(), line: place.line }
}

impl Spellings {
    pub fn library(&self) -> Option<&str> {
        Some(self.client.as_ref()?.library.name)
    }

    /// Returns the library whose default a setting has.
    pub fn default_of(&self, _: &Scope, name: &str) -> Option<&str> {
        self.defaults.get(librdkafka_name(name)).map(String::as_str)
    }

    /// Returns where the client is created.
    pub fn place(&self) -> Option<deployment::Place> {
        Some(deployment::Place::in_code(&self.client.as_ref()?.place))
    }

    /// Returns the line that selects an old version of the library, which has other defaults.
    pub fn old_version(&self) -> Option<deployment::Place> {
        let client = self.client.as_ref()?;
        let is_old = client.owner_of_defaults() != client.library.name;
        client.version_place.as_ref().filter(|_| is_old).map(deployment::Place::in_code)
    }

    fn setting(&self, name: &str) -> Option<&Setting> {
        let client = self.client.as_ref()?;
        client.settings.get(&key(client, name)?)
    }

    pub fn is_unknown(&self, name: &str) -> bool {
        self.setting(name).is_some_and(|setting| setting.value.text().is_none())
    }

    /// Returns the reason for a note about a setting of the client.
    pub fn doubt(&self, at: &Origin, name: &str) -> Option<CodeDoubt> {
        let own = self.setting(name).filter(|setting| origin(&setting.place) == *at)?;
        let Value::Unknown(doubt) = own.value else { return None };
        let client = self.client.as_ref()?;
        let same = client.settings.iter().filter(|(key, other)| {
            *other == own && (key.name() == name || client.explanation(**key, doubt).is_none())
        });
        let keys = same.map(|(key, _)| key.name()).collect();
        let defaults = client.defaults.iter().map(|(key, value)| (key.name(), value.clone()));
        Some(CodeDoubt { doubt, keys, defaults: defaults.collect_tree() })
    }

    /// Returns whether a setting has to be changed in code.
    pub fn decides(&self, scope: &Scope, name: &str) -> bool {
        let Some(client) = &self.client else { return false };
        let is_written = key(client, name).is_some_and(|key| client.settings.contains_key(&key))
            && self.default_of(scope, name).is_none();
        *scope == self::scope(client.role) && (client.relation != Relation::Inherits || is_written)
    }

    /// Returns `None` if the library has no such option, or if it is not read from code.
    pub fn change(&self, _: &Scope, name: &str, value: &str) -> Option<Change> {
        let client = self.client.as_ref()?;
        let key = key(client, name)?;
        let place = client.place_of(key);
        let text = client.fix(key, value)?;
        Some(Change { file: place.file.clone(), line: Some(place.line), text, under: None })
    }
}

/// Returns a configuration without settings for a client.
pub fn empty_file(client: &Client) -> File {
    let preset = client.preset();
    let simulated = match preset {
        Preset::Java | Preset::Spring => Simulated::Java,
        Preset::Librdkafka => Simulated::Librdkafka,
        Preset::Sarama => Simulated::Sarama,
        Preset::KafkaJs => Simulated::KafkaJs,
    };
    let format = if preset == Preset::Spring { Format::Spring } else { Format::Properties };
    let content = ConfigFile::new(&client.place.file, format);
    File::new(content, BTreeSet::from([scope(client.role)]), simulated)
}

/// Makes a configuration that of one client in code.
pub fn configured(mut file: File, client: &Client) -> File {
    let mut own = client.clone();
    if file.content.names.contains(&client.place.file) {
        // No other file can take a fix.
        own.relation = Relation::Independent;
    } else {
        file.content.names.push(client.place.file.clone());
    }
    file.code.client = Some(own);
    file.content.part = Some(format!("{} at {}", client.role.name(), client.place));
    let assumption = "only the main delivery settings are read from code; `sim test` shows how the \
                      code handles errors and when it commits";
    file.content.assumptions.push(assumption.into());
    add(&mut file, client);
    file
}

/// Adds the settings of a client. An unknown one gets its safest value, and is reported.
pub fn add(file: &mut File, client: &Client) {
    let scope = scope(client.role);
    let entries = &file.content.entries;
    let is_idempotent = entries.iter().any(|entry| {
        entry.name == "transactional.id"
            || entry.name == "enable.idempotence"
                && entry.value == config::Value::Text("true".into())
    });
    for (key, Setting { value, place }) in &client.settings {
        let name = key.name();
        let is_same =
            |entry: &Entry| entry.name == name && [&scope, &Scope::Clients].contains(&&entry.scope);
        let text = match value {
            Value::Default(_) if is_idempotent || file.content.entries.iter().any(is_same) => {
                continue;
            }
            Value::Default(text) => {
                file.code.defaults.insert(name, client.owner_of_defaults());
                Some(text.as_str())
            }
            Value::Written(text) => Some(text.as_str()),
            Value::Unknown(doubt) => {
                file.content.notes.extend(note(client, *key, *doubt, place));
                client.assumed(*key)
            }
        };
        file.content.entries.retain(|entry| !is_same(entry));
        let Some(text) = text else { continue };
        let value = config::Value::Text(text.into());
        let entry = Entry { scope: scope.clone(), name: name.into(), value, origin: origin(place) };
        // A run needs a request timeout below the delivery timeout.
        if *key == Key::DeliveryTimeout
            && let Ok(limit @ 1..REQUEST_TIMEOUT) = text.parse::<u32>()
        {
            let is_librdkafka = file.client == Simulated::Librdkafka;
            let name =
                if is_librdkafka { "socket.timeout.ms" } else { "request.timeout.ms" }.into();
            let value = config::Value::Text((limit / 2).to_string());
            let origin = Origin::Default("the simulation");
            file.content.entries.insert(0, Entry { name, value, origin, ..entry.clone() });
        }
        file.content.entries.push(entry);
    }
}

fn note(client: &Client, key: Key, doubt: Doubt, place: &Place) -> Option<Note> {
    let text = client.explanation(key, doubt)?;
    Some(Note { origin: origin(place), unread: Some(key.name().into()), text })
}
