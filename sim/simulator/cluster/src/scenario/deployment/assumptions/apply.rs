//! Changes a configuration as its assumptions say.
//!
//! An assumption fills in a value that is unknown, and never replaces one that a file states. If
//! it is not known which client gets a line, its values are checked separately.

use std::collections::BTreeSet;

use seedlog::collections::CollectTree as _;
use seedlog_config_files::{ConfigFile, Entry, Format, Origin, Scope, Value};
use seedlog_source_settings::{self as source, Doubt, Key};

use super::settings::{Owner, SETTINGS, Setting};
use super::{Assumption, Assumptions, Statement};
use crate::scenario::client::Client;
use crate::scenario::deployment::{Deployment, File, Place, Unread, UnreadKind};
use crate::scenario::text::Error;

/// An assumed value.
pub(in crate::scenario::deployment) struct Assumed {
    setting: &'static Setting,
    value: String,
}

fn values(assumptions: Vec<Assumption>) -> Vec<Assumed> {
    let values = assumptions.into_iter().filter_map(|assumption| match assumption.statement {
        Statement::Value { setting, value } => Some(Assumed { setting, value }),
        Statement::NoEffect | Statement::SequentialSends => None,
    });
    values.collect()
}

fn origin(place: &Place) -> Origin {
    Origin::Line { file: place.file.as_str().into(), line: place.line.unwrap_or(1) }
}

impl Assumed {
    fn entry(&self, place: &Place) -> Entry {
        Entry {
            scope: self.setting.scope(),
            name: self.setting.entry_name().into(),
            value: Value::Text(self.value.clone()),
            origin: origin(place),
        }
    }
}

impl Assumption {
    /// `shown` is the value that the line has for its setting, which no assumption replaces.
    fn is_about(&self, unread: &Unread, shown: Option<&str>) -> bool {
        let is_known_issue = unread.kind == UnreadKind::KnownIssue;
        let is_for_file = self.place.line.is_none();
        let (setting, value) = match &self.statement {
            Statement::SequentialSends => return is_known_issue,
            Statement::NoEffect => return !is_known_issue,
            Statement::Value { setting, value } => (setting, value),
        };
        let settings = unread.settings();
        if settings.is_empty() {
            return !is_for_file && !is_known_issue && unread.kind != UnreadKind::UnknownValue;
        }
        settings.contains(setting) && shown.is_none_or(|shown| shown == value)
    }

    fn sets(&self, name: &str) -> bool {
        matches!(&self.statement, Statement::Value { setting, .. } if setting.name == name)
    }

    fn is_no_effect(&self) -> bool {
        self.statement == Statement::NoEffect
    }
}

impl Assumptions {
    /// Returns the values that are assumed for an unread line, or `None` if it remains unknown.
    pub(in crate::scenario::deployment) fn settle(
        &mut self,
        unread: &Unread,
    ) -> Option<Vec<Assumed>> {
        let place = unread.place.as_ref()?;
        self.load(place);
        let shown = self.shown_value(unread);
        let all = self.take(place, |assumption| assumption.is_about(unread, shown.as_deref()));
        (!all.is_empty()).then(|| values(all))
    }

    /// Fills in the settings of a client that its code does not show. Returns whether it exists.
    pub(in crate::scenario::deployment) fn complete(
        &mut self,
        client: &mut source::Client,
    ) -> bool {
        let mut settled = BTreeSet::new();
        for (key, setting) in client.settings.clone() {
            let place = Place::in_code(&setting.place);
            let doubt = match setting.value {
                source::Value::Written(_) => continue,
                source::Value::Default(_) => None,
                source::Value::Unknown(doubt) => Some(doubt),
            };
            let mut has_no_effect = || !self.take(&place, Assumption::is_no_effect).is_empty();
            let is_dependency = matches!(doubt, Some(Doubt::NoConstructor | Doubt::UnknownLibrary));
            if is_dependency && has_no_effect() {
                return false;
            } else if Setting::named(key.name()).is_none() {
                if is_reported(client, key) && has_no_effect() {
                    client.settings.remove(&key);
                }
                continue;
            }
            let value = if doubt == Some(Doubt::Unconfirmed) && has_no_effect() {
                Some("all".into())
            } else {
                let sets_key = |assumption: &Assumption| assumption.sets(key.name());
                let mut all = self.take(&Place::in_code(&client.place), sets_key);
                all.extend(self.take(&place, sets_key));
                values(all).pop().map(|assumed| assumed.value)
            };
            if let Some(value) = value.map(source::Value::Written) {
                settled.insert(setting.clone());
                client.settings.insert(key, source::Setting { value, ..setting });
            }
        }
        // The limits and IDs of a configuration that is unknown as a whole get their defaults.
        client.settings.retain(|key, setting| {
            Setting::named(key.name()).is_some()
                || setting.value.text().is_some()
                || !settled.contains(setting)
        });
        true
    }
}

/// Returns whether an unknown setting has its own finding.
fn is_reported(client: &source::Client, key: Key) -> bool {
    let Some(source::Value::Unknown(doubt)) = client.settings.get(&key).map(|known| &known.value)
    else {
        return false;
    };
    client.explanation(key, *doubt).is_some()
}

impl Deployment {
    /// Applies assumptions to one of the [`applications`](Self::applications). Returns it, and
    /// then a deployment for each line that is checked separately.
    ///
    /// # Errors
    /// If an assumed value is invalid for its client.
    pub fn assuming(self, assumptions: &mut Assumptions) -> Result<Vec<Deployment>, Error> {
        let mut files = self.files.clone();
        let mut settled = Vec::new();
        let mut separate = Vec::new();
        for unread in self.unread.iter().filter(|unread| unread.in_code.is_none()) {
            let Some(place) = &unread.place else { continue };
            let Some(mut values) = assumptions.settle(unread) else { continue };
            settled.push(unread);
            values.retain(|value| !self.fill_in(&mut files, unread, place, value));
            files.iter_mut().for_each(|file| forget(file, unread));
            separate.extend(Deployment::of_assumed(place, &values, self.clients.consumer)?);
        }
        if settled.is_empty() {
            return Ok(vec![self]);
        }
        let mut part = self.part_with(files)?;
        part.unread.retain(|unread| !settled.contains(&unread));
        Ok([vec![part], separate].concat())
    }

    /// Gives a setting its assumed value. Returns `false` if the line may be for another client.
    fn fill_in(
        &self,
        files: &mut [File],
        unread: &Unread,
        place: &Place,
        assumed: &Assumed,
    ) -> bool {
        let mut entry = assumed.entry(place);
        if unread.kind == UnreadKind::UnknownValue {
            let entries = files.iter_mut().flat_map(|file| &mut file.content.entries);
            for unknown in entries.filter(|other| is_unknown_value_of(other, unread)) {
                unknown.value = entry.value.clone();
            }
            return true;
        }
        if let Some(topic) = unread.topic.clone().filter(|_| unread.kind == UnreadKind::Guessed) {
            entry.scope = Scope::Topic(topic);
        }
        let is_stated = self
            .given(&entry.scope, &entry.name)
            .is_some_and(|given| !matches!(given.entry.origin, Origin::Default(_)));
        let file = files.iter_mut().rfind(|file| file.scopes.contains(&entry.scope));
        let Some(file) = file.filter(|_| unread.key == entry.name && !is_stated) else {
            return false;
        };
        file.content.entries.retain(|other| other.scope != entry.scope || other.name != entry.name);
        file.content.entries.push(entry);
        true
    }

    /// Returns a deployment that has some assumed values, and is otherwise safe.
    pub(in crate::scenario::deployment) fn of_assumed(
        place: &Place,
        values: &[Assumed],
        consumer: Option<Client>,
    ) -> Result<Option<Deployment>, Error> {
        let has = |owner| values.iter().any(|assumed| assumed.setting.owner == owner);
        let stores_offsets =
            values.iter().any(|assumed| assumed.setting.name == Key::OffsetStore.name());
        let mut content = ConfigFile::new(&place.file, Format::Properties);
        content.part = Some(format!("the assumption for {place}"));
        let others = SETTINGS.iter().filter(|setting| {
            setting.owner == Owner::Consumer
                && has(Owner::Consumer)
                && setting.name != Key::OffsetStore.name()
                && !(stores_offsets && setting.name == Key::AutoCommit.name())
        });
        for setting in others {
            let safe = Assumed { setting, value: setting.safe_value().into() }.entry(place);
            content.entries.push(Entry { origin: Origin::Default("the assumed clients"), ..safe });
        }
        content.entries.extend(values.iter().map(|assumed| assumed.entry(place)));
        let scopes = content.entries.iter().map(|entry| entry.scope.clone());
        let scopes = scopes.filter(|scope| *scope != Scope::Broker).collect_tree();
        let client = match consumer.filter(|_| has(Owner::Consumer)) {
            _ if stores_offsets => Client::Librdkafka,
            known => known.unwrap_or(Client::Java),
        };
        let file = File { assumed_at: Some(place.clone()), ..File::new(content, scopes, client) };
        (!values.is_empty()).then(|| Deployment::in_repository([file])).transpose()
    }
}

fn is_unknown_value_of(entry: &Entry, unread: &Unread) -> bool {
    !matches!(entry.value, Value::Text(_))
        && Place::of(&entry.origin) == unread.place
        && entry.name.ends_with(&unread.key)
}

/// Removes what makes a line unread.
fn forget(file: &mut File, unread: &Unread) {
    file.content.entries.retain(|entry| !is_unknown_value_of(entry, unread));
    file.content.notes.retain(|note| {
        Place::of(&note.origin) != unread.place || note.unread.as_ref() != Some(&unread.key)
    });
}
