//! Starts the server of `--postgres`, and reads the tables of a trial's database.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Read as _;
use std::sync::{Arc, mpsc};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use seedlog::time::Instant;
use seedlog_clock::{Clock, Hold};
use seedlog_postgres::{Address, Column, Database, Scope, Server};
use seedlog_proxy::ServerClock;
use seedlog_sim_cluster::scenario::text::decoded;

use crate::history::{DatabaseFacts, Fields, History, Row, Table, Tables};
use crate::inputs::{Finder, Inputs, add_column, column_path};
use crate::process::with_variables;
use crate::spec::{Spec, Test, is_url};

const MAX_FILE: u64 = 256 << 20;

pub fn start_server(
    test: &Test,
    given: &str,
    is_interrupted: fn() -> bool,
) -> Result<Server, String> {
    let value = with_variables(given);
    if is_url(given) {
        return Server::connect(&value, test.spec.allow_remote, is_interrupted);
    }
    let (path, mut bytes) = (test.directory.join(&value), Vec::new());
    let read = File::open(&path).and_then(|it| it.take(MAX_FILE + 1).read_to_end(&mut bytes));
    let size = read.map_err(|error| {
        format!("{value}: cannot be read: {error}; give --postgres an SQL file or a URL")
    })?;
    if size.try_into().is_ok_and(|size: u64| size > MAX_FILE) {
        return Err(format!(
            "{value}: has more than 256 MiB; load it into a server, and pass its URL"
        ));
    }
    if bytes.starts_with(b"PGDMP") {
        return Err(format!(
            "{value}: is an archive; convert it with `pg_restore -O -x -f OUT.sql`"
        ));
    }
    let sql = decoded(&bytes)
        .and_then(|text| if text.contains('\0') { Err(1) } else { Ok(text) })
        .map_err(|line| {
            format!("{value}:{line}: is not UTF-8 text; save it as plain SQL in UTF-8")
        })?;
    Server::load(sql.as_bytes(), &path, test.spec.allow_remote, is_interrupted)
}

/// The values of a row as the server returns them.
type Values = Vec<Option<Vec<u8>>>;

/// Finds the tokens and the fields of a row.
fn convert_row(columns: &[Column], values: &Values, finder: &Finder) -> Row {
    let mut fields = Fields::new();
    let mut repeats = Vec::new();
    for (column, value) in columns.iter().zip(values) {
        add_column(&mut fields, &column.name, value.as_deref());
        let mut seen = BTreeSet::new();
        let tokens = value.iter().flat_map(|value| finder.in_field(value));
        repeats.extend(tokens.filter(|input| !seen.insert(*input)));
    }
    Row { inputs: finder.in_values(values.iter().flatten()), repeats, fields: fields.into() }
}

/// The half of a `TableReader` that runs on its thread.
struct Worker {
    database: Database,
    clock: Clock,
    spec: Spec,
    finder: Finder,
    keeps_ids_short: bool,
    /// The rows of the last read by table, most of which the next read has too.
    converted: BTreeMap<String, BTreeMap<Values, Row>>,
}

impl Worker {
    fn convert(&mut self, table: seedlog_postgres::Table) -> Table {
        let converted = self.converted.entry(table.name).or_default();
        let mut known = std::mem::take(converted);
        let mut rows = Vec::new();
        for values in table.rows {
            let row = known.remove(&values);
            let row = row.unwrap_or_else(|| convert_row(&table.columns, &values, &self.finder));
            rows.push(row.clone());
            converted.insert(values, row);
        }
        rows.sort();
        let paths = |filter: fn(&&Column) -> bool| {
            table.columns.iter().filter(filter).map(|column| column_path(&column.name)).collect()
        };
        let generated = paths(|column| column.is_generated);
        Table { key: paths(|column| column.is_key), generated, rows }
    }

    fn read(&mut self) -> Result<Option<Tables>, String> {
        let _hold = (!self.database.has_simulated_clock()).then(|| self.clock.hold());
        let Some(tables) = self.database.read()? else { return Ok(None) };
        let mut all = Tables::new();
        for table in tables {
            if !self.spec.ignores_table(&table.name) {
                let name = table.name.escape_debug().to_string();
                all.insert(name.into(), Arc::new(self.convert(table)));
            }
        }
        Ok(Some(all))
    }

    fn prepare(&mut self) -> Result<DatabaseFacts, String> {
        Ok(DatabaseFacts {
            advanced_sequences: self.database.advance_sequences(self.keeps_ids_short)?,
            unlogged_tables: self.database.unlogged_tables()?,
            referring_tables: self.database.referring_tables()?,
            tables_at_start: self.read()?,
            is_read_by_command: false,
        })
    }

    fn run(mut self, requests: mpsc::Receiver<Request>, results: &mpsc::Sender<FinishedRead>) {
        for request in requests {
            match request {
                Request::Read => {
                    _ = results.send(FinishedRead { tables: self.read(), _hold: self.clock.hold() })
                }
                Request::Prepare(response) => _ = response.send(self.prepare()),
            }
        }
    }
}

struct FinishedRead {
    tables: Result<Option<Tables>, String>,
    /// No time is skipped until the trial has the result.
    _hold: Hold,
}

enum Request {
    Read,
    Prepare(mpsc::Sender<Result<DatabaseFacts, String>>),
}

/// Reads the database of a trial on another thread, and drops it in the end.
pub struct TableReader {
    pub database: String,
    pub(super) address: Address,
    pub(super) scope: Arc<Scope>,
    pub(super) server_clock: ServerClock,
    /// When the last successful read began.
    pub read_at: Option<Instant>,
    /// When the read in progress began, and when the last one ended.
    started: Option<Instant>,
    ended: Instant,
    requests: Option<mpsc::Sender<Request>>,
    results: mpsc::Receiver<FinishedRead>,
    thread: Option<JoinHandle<()>>,
}

impl TableReader {
    pub fn new(
        server: &Server,
        test: &Test,
        inputs: &Inputs,
        clock: &Clock,
    ) -> Result<TableReader, String> {
        let worker = Worker {
            database: server.copy_on(clock)?,
            clock: clock.clone(),
            spec: test.spec.clone(),
            finder: inputs.finder.clone(),
            keeps_ids_short: inputs.keeps_ids_short,
            converted: BTreeMap::new(),
        };
        let database = &worker.database;
        let (requests, requested) = mpsc::channel();
        let (sender, results) = mpsc::channel();
        Ok(TableReader {
            database: database.name().to_owned(),
            address: database.address(),
            scope: Arc::new(server.scope_on(database, clock)),
            server_clock: if database.has_simulated_clock() {
                ServerClock::Shared
            } else {
                ServerClock::Own
            },
            read_at: None,
            started: None,
            ended: Instant::ZERO,
            requests: Some(requests),
            results,
            thread: Some(thread::spawn(clock.track(move || worker.run(requested, &sender)))),
        })
    }

    /// Gives each sequence its own range of IDs, and records what the application's start has
    /// written. Call it after the migrations, which may rely on IDs, and before the first input.
    pub fn prepare(&self, history: &mut History) -> Result<(), String> {
        let (sender, response) = mpsc::channel();
        if let Some(requests) = &self.requests
            && requests.send(Request::Prepare(sender)).is_ok()
            && let Ok(facts) = response.recv()
        {
            history.database = facts?;
        }
        Ok(())
    }

    /// Begins to read, unless the last read ended less than `pause` ago.
    pub fn begin_read(&mut self, now: Instant, pause: Duration) {
        if let (Some(requests), None) = (&self.requests, self.started)
            && now >= self.ended + pause
        {
            self.started = requests.send(Request::Read).ok().map(|()| now);
        }
    }

    /// Records a finished read. A change of the rows is progress.
    pub fn poll(&mut self, history: &mut History, now: Instant) -> Result<(), String> {
        let (Some(started), Ok(result)) = (self.started, self.results.try_recv()) else {
            return Ok(());
        };
        self.started = None;
        self.ended = now;
        let Some(tables) = result.tables? else { return Ok(()) };
        if history.set_tables(tables, now) {
            history.active = history.active.max(started);
        }
        self.read_at = Some(started);
        Ok(())
    }
}

impl Drop for TableReader {
    fn drop(&mut self) {
        self.requests = None;
        let _ = self.thread.take().map(JoinHandle::join);
    }
}
