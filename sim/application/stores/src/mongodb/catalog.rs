//! The collections of a server, with their options and indexes.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use super::bson::{Document, Value, document};
use super::client::{ADMIN, Client, ClientError};

/// The database of the shell and of most drivers if none is named.
pub const DEFAULT_DATABASE: &str = "test";

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Namespace {
    pub database: String,
    pub collection: String,
}

impl Namespace {
    pub fn new(database: &str, collection: &str) -> Namespace {
        Namespace { database: database.into(), collection: collection.into() }
    }

    /// Parses `database.collection`, or the name of a collection in the default database.
    pub fn parse(name: &str) -> Namespace {
        match name.split_once('.') {
            Some((database, collection)) => Namespace::new(database, collection),
            None => Namespace::new(DEFAULT_DATABASE, name),
        }
    }

    /// Returns whether it holds the server's own data.
    pub fn is_internal(&self) -> bool {
        matches!(&*self.database, "local" | "config") || self.collection.starts_with("system.")
    }
}

/// Documents are deleted some time after the date in one of their fields.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TtlIndex {
    path: String,
    delay: Duration,
}

impl TtlIndex {
    fn new(path: &str, seconds: &Value) -> Option<TtlIndex> {
        let delay = Duration::from_secs(seconds.integer()?.try_into().ok()?);
        Some(TtlIndex { path: path.into(), delay })
    }

    fn date<'a>(&self, document: &'a Value) -> &'a Value {
        let field = self.path.split('.').fold(document, Value::get);
        field.items().iter().min().unwrap_or(field)
    }

    fn lifetime(&self, document: &Value, now: SystemTime) -> Option<Duration> {
        Some(self.delay + time_until(self.date(document), now)?)
    }

    pub fn has_expired(&self, document: &Value, now: SystemTime) -> bool {
        let limit = now.checked_sub(self.delay);
        limit.and_then(|limit| time_until(self.date(document), limit)) == Some(Duration::ZERO)
    }
}

/// Returns how far a date is in the future, rounded up to seconds.
pub fn time_until(date: &Value, now: SystemTime) -> Option<Duration> {
    let Value::Date(date) = *date else { return None };
    let now = now.duration_since(SystemTime::UNIX_EPOCH).ok()?;
    let ahead = Duration::from_millis(date.try_into().unwrap_or(0)).saturating_sub(now);
    Some(Duration::from_secs(ahead.as_secs() + u64::from(ahead.subsec_millis() > 0)))
}

/// Returns the time to live of a document that has just been written.
pub fn lifetime(indexes: &[TtlIndex], document: &Value, now: SystemTime) -> Option<Duration> {
    indexes.iter().filter_map(|index| index.lifetime(document, now)).min()
}

/// A collection or a view, without its documents.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Definition {
    /// It changes when the collection is replaced.
    pub uuid: Option<Value>,
    /// The arguments of the command `create`.
    pub options: Document,
    pub indexes: Vec<Value>,
}

impl Definition {
    pub fn is_view(&self) -> bool {
        self.options.has("viewOn")
    }

    pub fn is_time_series(&self) -> bool {
        self.options.has("timeseries")
    }

    /// Returns whether a second insert of the same data would be rejected.
    pub fn rejects_copy_of(&self, document: &Value) -> bool {
        !matches!(document.get("_id"), Value::ObjectId(_) | Value::Null)
            || self.indexes.iter().any(|index| index.get("unique").is_true())
    }

    pub fn ttl_indexes(&self) -> Vec<TtlIndex> {
        let time_field = self.options.get("timeseries").get("timeField").text().unwrap_or("_id");
        let indexes = self.indexes.iter().filter_map(|index| {
            TtlIndex::new(
                index.get("key").document()?.first_name(),
                index.get("expireAfterSeconds"),
            )
        });
        indexes.chain(TtlIndex::new(time_field, self.options.get("expireAfterSeconds"))).collect()
    }

    pub fn create(
        &self,
        client: &mut Client,
        namespace: &Namespace,
        documents: &[Value],
    ) -> Result<(), ClientError> {
        let Namespace { database, collection } = namespace;
        let mut command = document!("create" => collection.as_str());
        command.fields.extend_from_slice(&self.options.fields);
        client.run(database, command)?;
        if !self.indexes.is_empty() {
            let command = document!("createIndexes" => collection.as_str());
            client.run(database, command.with("indexes", self.indexes.clone()))?;
        }
        client.insert(database, collection, documents)
    }
}

pub fn list(client: &mut Client) -> Result<BTreeMap<Namespace, Definition>, ClientError> {
    let mut definitions = BTreeMap::new();
    let response = client.run(ADMIN, document!("listDatabases" => 1, "nameOnly" => true))?;
    for database in response.get("databases").items() {
        let database = database.get("name").text().unwrap_or_default();
        for entry in client.query(database, document!("listCollections" => 1))? {
            let collection = entry.get("name").text().unwrap_or_default();
            let namespace = Namespace::new(database, collection);
            if namespace.is_internal() {
                continue;
            }
            let mut definition = Definition {
                uuid: Some(entry.get("info").get("uuid").clone()),
                options: entry.get("options").document().cloned().unwrap_or_default(),
                indexes: Vec::new(),
            };
            if !definition.is_view() {
                definition.indexes =
                    client.query(database, document!("listIndexes" => collection))?;
            }
            definitions.insert(namespace, definition);
        }
    }
    Ok(definitions)
}

/// Reads the documents that match a filter, by their `_id`. Those of a time series are numbered
/// instead, because their `_id` need not be unique.
pub fn find(
    client: &mut Client,
    namespace: &Namespace,
    definition: &Definition,
    filter: Document,
) -> Result<BTreeMap<Value, Value>, ClientError> {
    let mut documents = BTreeMap::new();
    if !definition.is_view() {
        let command = document!("find" => namespace.collection.as_str(), "filter" => filter);
        for (number, document) in (0_i64..).zip(client.query(&namespace.database, command)?) {
            let is_numbered = definition.is_time_series();
            let key = if is_numbered { number.into() } else { document.get("_id").clone() };
            documents.insert(key, document);
        }
    }
    Ok(documents)
}
