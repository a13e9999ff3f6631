//! Runs the stores of one trial, and reads their tables.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, mpsc};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use seedlog::collections::{CollectTree as _, CompactSort as _};
use seedlog::time::Instant;
use seedlog_clock::{Clock, Hold};
use seedlog_proxy::ServerClock;
use seedlog_stores::{self as stores, Column, Product, SqlSession, StoreError, TrialStore};

use super::stores::PreparedStore;
use crate::call::TableName;
use crate::history::{DatabaseFacts, Fields, History, Name, Row, Table, Tables};
use crate::inputs::{Finder, Inputs, add_column, column_path};
use crate::process::lock;
use crate::spec::{Spec, Test};

/// Finds the tokens and the fields of a row.
fn convert_row(columns: &[Column], row: &stores::Row, finder: &Finder) -> Row {
    let mut fields = Fields::new();
    let mut repeats = Vec::new();
    for (column, value) in columns.iter().zip(&row.values) {
        add_column(&mut fields, &column.name, value.as_deref());
        let mut seen = BTreeSet::new();
        let tokens = value.iter().flat_map(|value| finder.in_field(value));
        repeats.extend(tokens.filter(|input| !seen.insert(*input)));
    }
    let inputs = finder.in_values(row.values.iter().flatten());
    Row { inputs, repeats, fields: fields.into(), expiry: row.expiry }
}

fn paths(columns: &[Column], filter: fn(&&Column) -> bool) -> BTreeSet<String> {
    columns.iter().filter(filter).map(|column| column_path(&column.name)).collect_tree()
}

/// A table of the last read, most of whose rows the next read has too.
#[derive(Default)]
struct Converted {
    source: Arc<stores::Table>,
    /// In the order of the source.
    rows: Vec<Row>,
    table: Arc<Table>,
}

impl Converted {
    fn update(&mut self, source: Arc<stores::Table>, finder: &Finder) {
        if source == self.source {
            return;
        }
        let mut known = BTreeMap::new();
        if source.columns == self.source.columns {
            known.extend(self.source.rows.iter().zip(std::mem::take(&mut self.rows)));
        }
        let rows = source.rows.iter().map(|row| {
            known.remove(row).unwrap_or_else(|| convert_row(&source.columns, row, finder))
        });
        self.rows = rows.collect();
        let mut rows = self.rows.clone();
        rows.compact_sort();
        self.table = Arc::new(Table {
            key: paths(&source.columns, |column| column.is_key),
            generated: paths(&source.columns, |column| column.is_generated),
            rows,
        });
        self.source = source;
    }
}

pub struct Server {
    pub product: &'static Product,
    pub store: Box<dyn TrialStore>,
}

impl Server {
    fn qualified(&self, table: &str) -> String {
        TableName { product: self.product.kind, local: table }.qualified()
    }

    fn prepare(
        &mut self,
        keeps_ids_short: bool,
        all: &mut DatabaseFacts,
    ) -> Result<(), StoreError> {
        let facts = self.store.prepare(keeps_ids_short)?;
        all.advanced_sequences += facts.advanced_sequences;
        all.unlogged_tables.extend(facts.unlogged_tables.iter().map(|name| self.qualified(name)));
        for (parent, children) in &facts.referring_tables {
            let children = children.iter().map(|name| self.qualified(name));
            all.referring_tables.insert(self.qualified(parent), children.collect());
        }
        if self.store.can_crash() {
            all.crashable.insert(self.product.name.into());
        }
        Ok(())
    }
}

/// What the trial shares with the thread that reads.
struct Shared {
    servers: Vec<Server>,
    clock: Clock,
    spec: Spec,
    finder: Finder,
    converted: BTreeMap<Name, Converted>,
}

impl Shared {
    /// Returns the tables of all stores, or `None` if one of them cannot be read now.
    fn read(&mut self) -> Result<Option<Tables>, StoreError> {
        let mut all = Tables::new();
        for server in &mut self.servers {
            let has_own_clock = server.store.server_clock() == ServerClock::Own;
            let _hold = has_own_clock.then(|| self.clock.hold());
            let Some(snapshot) = server.store.read()? else { return Ok(None) };
            for table in snapshot.tables {
                let name = server.qualified(&table.name);
                if !self.spec.ignores_table(&name) {
                    let name = Name::from(name.escape_debug().to_string());
                    let converted = self.converted.entry(name.clone()).or_default();
                    converted.update(table, &self.finder);
                    all.insert(name, converted.table.clone());
                }
            }
        }
        Ok(Some(all))
    }
}

struct FinishedRead {
    tables: Result<Option<Tables>, StoreError>,
    /// No time is skipped until the trial has the result.
    _hold: Hold,
}

/// The servers of a trial, which another thread reads. Dropping it stops them.
pub struct TrialStores {
    shared: Arc<Mutex<Shared>>,
    /// The test's own connection to each SQL database, by the index of its store.
    pub sessions: BTreeMap<usize, Box<dyn SqlSession>>,
    keeps_ids_short: bool,
    /// When the last successful read began.
    pub read_at: Option<Instant>,
    /// When the read in progress began, and when the last one ended.
    started: Option<Instant>,
    ended: Instant,
    requests: Option<mpsc::Sender<()>>,
    results: mpsc::Receiver<FinishedRead>,
    thread: Option<JoinHandle<()>>,
}

impl TrialStores {
    pub fn start(
        stores: &[PreparedStore],
        test: &Test,
        inputs: &Inputs,
        clock: &Clock,
    ) -> Result<TrialStores, StoreError> {
        let mut servers = Vec::new();
        for PreparedStore { product, store } in stores {
            servers.push(Server { product, store: store.start_trial(clock)? });
        }
        let sessions = servers
            .iter()
            .enumerate()
            .filter_map(|(index, server)| Some((index, server.store.sql_session()?)))
            .collect_tree();
        let shared = Arc::new(Mutex::new(Shared {
            servers,
            clock: clock.clone(),
            spec: test.spec.clone(),
            finder: inputs.finder.clone(),
            converted: BTreeMap::new(),
        }));
        let (requests, requested) = mpsc::channel();
        let (sender, results) = mpsc::channel();
        let reader = shared.clone();
        let serve = move || {
            for () in requested {
                let mut reader = lock(&reader);
                _ = sender.send(FinishedRead { tables: reader.read(), _hold: reader.clock.hold() });
            }
        };
        let thread = (!stores.is_empty()).then(|| thread::spawn(serve));
        Ok(TrialStores {
            shared,
            sessions,
            keeps_ids_short: inputs.keeps_ids_short,
            read_at: None,
            started: None,
            ended: Instant::ZERO,
            requests: thread.is_some().then_some(requests),
            results,
            thread,
        })
    }

    pub(super) fn map<T>(&self, function: impl FnMut(&Server) -> T) -> Vec<T> {
        lock(&self.shared).servers.iter().map(function).collect()
    }

    /// Returns the data of each store that can write it as a file, with the option of that store.
    pub fn dumps(&self) -> Vec<(&'static str, Result<String, StoreError>)> {
        let dumps = self.map(|server| Some((server.product.option, server.store.dump()?)));
        dumps.into_iter().flatten().collect()
    }

    /// Gives up the servers, which keep running.
    pub fn take_servers(&mut self) -> Vec<Box<dyn TrialStore>> {
        self.sessions.clear();
        lock(&self.shared).servers.drain(..).map(|server| server.store).collect()
    }

    /// Returns all data of a store without SQL, after any read in progress.
    pub fn read_all(&self, index: usize) -> Result<Option<stores::Snapshot>, StoreError> {
        lock(&self.shared).servers[index].store.read_all()
    }

    /// Applies a step of a fault to the store with some name, after any read in progress.
    pub fn control(
        &self,
        name: &str,
        step: impl FnOnce(&mut dyn TrialStore) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let mut shared = lock(&self.shared);
        let server = shared.servers.iter_mut().find(|server| server.product.name == name);
        let missing = format!("a fault names {name}, which is not a store of this test");
        let server = server.ok_or(StoreError::new(stores::StoreErrorKind::Unsupported, missing))?;
        step(&mut *server.store)
    }

    /// Gives each sequence its own range of IDs, and records what the application's start has
    /// written. Call it after the migrations, which may rely on IDs, and before the first input.
    pub fn prepare(&self, history: &mut History) -> Result<(), StoreError> {
        let mut shared = lock(&self.shared);
        if shared.servers.is_empty() {
            return Ok(());
        }
        let mut facts = DatabaseFacts::default();
        for server in &mut shared.servers {
            server.prepare(self.keeps_ids_short, &mut facts)?;
        }
        facts.tables_at_start = shared.read()?;
        history.observed.database = facts;
        Ok(())
    }

    /// Begins to read, unless the last read ended less than `pause` ago.
    pub fn begin_read(&mut self, now: Instant, pause: Duration) {
        if let Some(requests) = &self.requests
            && self.started.is_none()
            && now >= self.ended + pause
        {
            self.started = requests.send(()).ok().map(|()| now);
        }
    }

    /// Records a finished read. A change of the rows is progress.
    pub fn poll(&mut self, history: &mut History, now: Instant) -> Result<(), StoreError> {
        let Some(started) = self.started else { return Ok(()) };
        let Ok(result) = self.results.try_recv() else { return Ok(()) };
        self.started = None;
        self.ended = now;
        let Some(tables) = result.tables? else { return Ok(()) };
        if history.observe_tables(tables, now) {
            history.observed.active = history.active.max(started);
        }
        self.read_at = Some(started);
        Ok(())
    }
}

impl Drop for TrialStores {
    fn drop(&mut self) {
        self.sessions.clear();
        self.requests = None;
        let _ = self.thread.take().map(JoinHandle::join);
    }
}
