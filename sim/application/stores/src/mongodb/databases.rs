//! Gives the initial data to whichever databases an application uses.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};

use seedlog_proxy::lock;
use seedlog_scram::Passwords;

use super::bson::{Document, Value};
use super::catalog::{self, DEFAULT_DATABASE, Definition, Namespace};
use super::client::{ADMIN, Client, ClientError};

#[derive(Default)]
pub struct InitialCollection {
    pub definition: Definition,
    pub documents: BTreeMap<Value, Value>,
}

/// The data with which each server starts.
#[derive(Default)]
pub struct Template {
    /// The database in the URI. Any database that the template lacks starts as a copy of it.
    pub database: String,
    pub collections: BTreeMap<Namespace, Arc<InitialCollection>>,
}

impl Template {
    pub fn read(client: &mut Client) -> Result<Template, ClientError> {
        let mut collections = BTreeMap::new();
        let mut databases = BTreeSet::new();
        for (namespace, definition) in catalog::list(client)? {
            let documents = catalog::find(client, &namespace, &definition, Document::default())?;
            databases.insert(namespace.database.clone());
            collections.insert(namespace, Arc::new(InitialCollection { definition, documents }));
        }
        let only = databases.pop_first().filter(|_| databases.is_empty());
        Ok(Template { database: only.unwrap_or_else(|| DEFAULT_DATABASE.into()), collections })
    }

    fn needs_copy(&self, database: &str) -> bool {
        !matches!(database, ADMIN | "config" | "local" | "$external")
            && self.collections.keys().all(|namespace| namespace.database != database)
    }

    /// Returns what a collection has before the application changes it.
    pub fn initial(&self, namespace: &Namespace) -> Arc<InitialCollection> {
        let Namespace { database, collection } = namespace;
        let source = if self.needs_copy(database) { &self.database } else { database };
        self.collections.get(&Namespace::new(source, collection)).cloned().unwrap_or_default()
    }

    /// Returns the name of a collection in reports.
    pub fn name_of(&self, namespace: &Namespace) -> String {
        let Namespace { database, collection } = namespace;
        if *database == self.database || collection.is_empty() {
            collection.clone()
        } else {
            format!("{database}.{collection}")
        }
    }
}

/// What the framing and the reader of one trial share.
#[derive(Default)]
pub struct Databases {
    pub template: Arc<Template>,
    pub passwords: Passwords,
    /// The databases that have got their copy. It stays locked while one is made.
    pub copies: Mutex<BTreeSet<String>>,
    /// Whether a command may have changed anything since the last snapshot began.
    pub is_written: AtomicBool,
    /// The collections as of the last snapshot.
    pub definitions: Mutex<BTreeMap<Namespace, Definition>>,
}

impl Databases {
    /// Copies the initial data to a database at its first use.
    pub fn open(&self, client: &mut Client, database: &str) -> Result<(), ClientError> {
        let template = &self.template;
        if template.collections.is_empty() || !template.needs_copy(database) {
            return Ok(());
        }
        let mut copies = lock(&self.copies);
        if copies.insert(database.into()) {
            for (source, initial) in &template.collections {
                if source.database == template.database {
                    let copy = Namespace::new(database, &source.collection);
                    let documents = Vec::from_iter(initial.documents.values().cloned());
                    initial.definition.create(client, &copy, &documents)?;
                }
            }
        }
        Ok(())
    }
}
