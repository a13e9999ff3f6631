//! Takes snapshots. The oplog says which documents have changed, and only those are read.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use seedlog_clock::Clock;
use seedlog_proxy::lock;

use super::bson::{Document, Value, document};
use super::catalog::{self, Definition, Namespace};
use super::client::{Client, ClientError};
use super::collection::Collection;
use super::databases::Databases;
use crate::snapshot::Snapshot;

/// How often to look for what the server does by itself, such as the expiry of documents.
const POLL_INTERVAL: Duration = Duration::from_secs(15);
const KEYS_PER_QUERY: usize = 1000;
/// NamespaceNotFound, CursorNotFound, CappedPositionLost and QueryPlanKilled.
const CONCURRENT_CHANGE: [i64; 4] = [26, 43, 136, 175];

/// Each changed `_id`, with its document if that was inserted.
type ChangedKeys<'a> = BTreeMap<&'a Value, Option<&'a Value>>;

/// What some entries of the oplog have changed.
#[derive(Default)]
struct Changes<'a> {
    keys: BTreeMap<Namespace, ChangedKeys<'a>>,
    affects_catalog: bool,
}

impl<'a> Changes<'a> {
    fn add(&mut self, entry: &'a Value) {
        let nested = entry.get("o").get("applyOps").items();
        let key = match entry.get("op").text() {
            Some("i" | "d") => entry.get("o").get("_id"),
            Some("u") => entry.get("o2").get("_id"),
            Some("n") => return,
            _ => {
                self.affects_catalog |= nested.is_empty();
                return nested.iter().for_each(|entry| self.add(entry));
            }
        };
        let name = entry.get("ns").text().unwrap_or_default();
        self.affects_catalog |= name.ends_with(".system.views");
        let namespace = Namespace::parse(&name.replacen(".system.buckets.", ".", 1));
        let inserted = self.keys.entry(namespace).or_default().entry(key).or_default();
        if entry.get("op").text() == Some("i") {
            *inserted = Some(entry.get("o"));
        }
    }
}

pub struct OplogReader {
    client: Client,
    clock: Clock,
    databases: Arc<Databases>,
    collections: BTreeMap<Namespace, Collection>,
    /// The timestamp of the last entry that has been applied.
    position: Value,
    next_poll: Instant,
}

impl OplogReader {
    pub fn new(
        mut client: Client,
        clock: &Clock,
        databases: Arc<Databases>,
    ) -> Result<OplogReader, ClientError> {
        let position = client.run("local", document!("ping" => 1))?.get("operationTime").clone();
        let mut reader = OplogReader {
            client,
            clock: clock.clone(),
            databases,
            collections: BTreeMap::new(),
            position,
            next_poll: clock.now(),
        };
        reader.read_catalog()?;
        Ok(reader)
    }

    pub fn read(&mut self) -> Result<Option<Snapshot>, ClientError> {
        let databases = self.databases.clone();
        let is_written = databases.is_written.swap(false, Ordering::SeqCst);
        if is_written || self.clock.now() >= self.next_poll {
            let _wait = self.clock.await_server();
            self.next_poll = self.clock.now();
            match self.read_changes() {
                Err(ClientError::Server { code, .. }) if CONCURRENT_CHANGE.contains(&code) => {
                    return Ok(None);
                }
                result => result?,
            }
            self.next_poll += POLL_INTERVAL;
        }
        let now = self.clock.system_time();
        let tables = self.collections.values_mut().filter_map(|collection| collection.table(now));
        Ok(Some(Snapshot::new(tables.collect())))
    }

    pub fn read_all(&mut self) -> Result<Option<Snapshot>, ClientError> {
        self.next_poll = self.clock.now();
        if self.read()?.is_none() {
            return Ok(None);
        }
        Ok(Some(Snapshot::new(self.collections.values().map(Collection::json_table).collect())))
    }

    fn read_changes(&mut self) -> Result<(), ClientError> {
        let projection = document!("ts" => 1, "op" => 1, "ns" => 1, "o" => 1, "o2._id" => 1);
        let filter = document!("ts" => document!("$gt" => self.position.clone()));
        let query = document!("find" => "oplog.rs", "filter" => filter, "projection" => projection);
        let entries = self.client.query("local", query)?;
        let Some(last) = entries.last() else { return Ok(()) };
        let mut changes = Changes::default();
        entries.iter().for_each(|entry| changes.add(entry));
        if changes.affects_catalog {
            self.read_catalog()?;
        }
        for (namespace, keys) in changes.keys {
            self.read_documents(&namespace, &keys)?;
        }
        self.position = last.get("ts").clone();
        Ok(())
    }

    fn read_documents(
        &mut self,
        namespace: &Namespace,
        changed: &ChangedKeys<'_>,
    ) -> Result<(), ClientError> {
        let Some(collection) = self.collections.get_mut(namespace) else { return Ok(()) };
        let client = &mut self.client;
        let now = self.clock.system_time();
        if collection.definition.is_time_series() {
            let all =
                catalog::find(client, namespace, &collection.definition, Document::default())?;
            collection.replace(&all, now);
            return Ok(());
        }
        let indexes = collection.definition.ttl_indexes();
        let keys = Vec::from_iter(changed.keys().copied().cloned());
        for keys in keys.chunks(KEYS_PER_QUERY) {
            let filter = document!("_id" => document!("$in" => keys.to_vec()));
            let mut found = catalog::find(client, namespace, &collection.definition, filter)?;
            // A document with an old date can expire before any snapshot has it.
            for inserted in keys.iter().filter_map(|key| changed[key]) {
                if indexes.iter().any(|index| index.has_expired(inserted, now)) {
                    found.entry(inserted.get("_id").clone()).or_insert_with(|| inserted.clone());
                }
            }
            collection.update(keys, &found, now);
        }
        Ok(())
    }

    /// Reads each collection in full that was created, replaced or given other indexes.
    fn read_catalog(&mut self) -> Result<(), ClientError> {
        // An unfinished copy would look as if documents had been deleted.
        let _copies = lock(&self.databases.copies);
        let definitions = catalog::list(&mut self.client)?;
        let now = self.clock.system_time();
        for (namespace, collection) in &mut self.collections {
            if !definitions.contains_key(namespace) {
                collection.definition = Definition::default();
                collection.replace(&BTreeMap::new(), now);
            }
        }
        let template = &self.databases.template;
        lock(&self.databases.definitions).clone_from(&definitions);
        for (namespace, definition) in definitions {
            let collection = self.collections.entry(namespace.clone()).or_insert_with(|| {
                Collection::new(template.name_of(&namespace), template.initial(&namespace))
            });
            if collection.definition != definition {
                let client = &mut self.client;
                let all = catalog::find(client, &namespace, &definition, Document::default())?;
                collection.definition = definition;
                collection.replace(&all, now);
            }
        }
        Ok(())
    }
}
