//! The databases of one trial's server, which its proxies and its reader share.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use seedlog_clock::Clock;
use seedlog_proxy::{Address, lock};

use super::catalog::{Catalog, is_system_database};
use super::changes::Changes;
use super::client::{Client, ClientError, quoted};
use super::load::{Contents, DEFAULT_DATABASE};

struct Names {
    /// The database with the file's tables.
    main: String,
    /// Whether it can still get another name, because neither the file nor a client has used it.
    can_rename: bool,
    /// The other names under which clients reach it.
    aliases: BTreeSet<String>,
}

pub struct Databases {
    pub address: Address,
    pub clock: Clock,
    pub initial: Arc<Contents>,
    pub changes: Changes,
    /// It is `None` after a change of the schema.
    catalog: Mutex<Option<Arc<Catalog>>>,
    names: Mutex<Names>,
}

impl Databases {
    pub fn new(address: Address, clock: &Clock, initial: Arc<Contents>) -> Databases {
        let names = Names {
            main: initial.database.clone(),
            can_rename: initial.database == DEFAULT_DATABASE && !initial.has_fixed_name,
            aliases: BTreeSet::new(),
        };
        Databases {
            address,
            clock: clock.clone(),
            changes: Changes::default(),
            catalog: Mutex::new(Some(Arc::new(initial.catalog.clone()))),
            names: Mutex::new(names),
            initial,
        }
    }

    pub fn connect(&self) -> Result<Client, ClientError> {
        Client::connect(&self.address, &self.clock)
    }

    pub fn catalog(&self) -> Result<Arc<Catalog>, ClientError> {
        let mut cached = lock(&self.catalog);
        if let Some(catalog) = &*cached {
            return Ok(catalog.clone());
        }
        let mut catalog = Catalog::read(&mut self.connect()?)?;
        catalog.mark_generated_references(|table| !self.initial.rows.of(table).is_empty());
        Ok(cached.insert(Arc::new(catalog)).clone())
    }

    /// Returns the database with the tables of the file.
    pub fn main(&self) -> String {
        lock(&self.names).main.clone()
    }

    pub fn invalidate_catalog(&self) {
        *lock(&self.catalog) = None;
    }

    /// Returns the database for a client that asks for a name.
    ///
    /// It has that name if possible, because ORMs put the name into statements and look it up in
    /// `information_schema`.
    pub fn resolve(&self, name: &str) -> Result<String, ClientError> {
        let mut names = lock(&self.names);
        if names.main == name || names.aliases.contains(name) {
            names.can_rename = false;
            return Ok(names.main.clone());
        }
        if name.is_empty() || is_system_database(name) || self.catalog()?.databases.contains(name) {
            return Ok(name.into());
        }
        if !names.can_rename && !self.initial.catalog.relations.is_empty() {
            names.aliases.insert(name.into());
            return Ok(names.main.clone());
        }
        let mut client = Client::connect_with_defaults(&self.address, &self.clock)?;
        client.execute(&format!("CREATE DATABASE IF NOT EXISTS {0}; USE {0}", quoted(name)))?;
        if std::mem::take(&mut names.can_rename) {
            self.move_default_database(&mut client)?;
            names.main = name.into();
            names.aliases.insert(DEFAULT_DATABASE.into());
        }
        self.invalidate_catalog();
        Ok(name.into())
    }

    /// Moves everything to the current database of a client. Only tables can be renamed.
    fn move_default_database(&self, client: &mut Client) -> Result<(), ClientError> {
        let triggers = client.texts(&format!(
            "SELECT trigger_name FROM information_schema.triggers
            WHERE event_object_schema = '{DEFAULT_DATABASE}'"
        ))?;
        for [trigger] in triggers {
            client.execute(&format!("DROP TRIGGER {DEFAULT_DATABASE}.{}", quoted(&trigger)))?;
        }
        let renames: Vec<String> = (self.initial.catalog.relations.iter())
            .filter(|relation| relation.database == DEFAULT_DATABASE)
            .map(|relation| format!("{} TO {}", relation.source(), quoted(&relation.table)))
            .collect();
        if !renames.is_empty() {
            client.execute(&format!("RENAME TABLE {}", renames.join(", ")))?;
        }
        client.execute(&format!("DROP DATABASE {DEFAULT_DATABASE}"))?;
        self.initial.programs.iter().try_for_each(|sql| client.execute(sql).map(drop))
    }
}
