//! The template of a run, and its copies.

use std::collections::BTreeMap;
use std::io;
use std::process::Stdio;
use std::sync::{Arc, Mutex};

use postgres_protocol::escape::{escape_identifier, escape_literal};
use seedlog_clock::lock;

use crate::availability::Availability;
use crate::client::{Address, Client, Error, Row};
use crate::error::ServerError;
use crate::programs::Programs;
use crate::reader::{Baseline, Reader, Table};
use crate::run::{Run, drop_database};
use crate::session::{Session, SqlSession};
use crate::snapshot::TrialServer;
use crate::wal_writer::PausedWalWriter;

/// A setting from `ALTER DATABASE` or `ALTER ROLE IN DATABASE`, which a copy does not inherit.
struct Setting {
    name: String,
    value: String,
    is_for_role: bool,
}

impl Setting {
    /// Lists the settings, except those for logging, which only a superuser can make.
    fn list(client: &mut Client, database: &str) -> Result<Vec<Setting>, Error> {
        let rows = client.query(&format!(
            "SELECT option_name, option_value, setrole <> 0
            FROM pg_db_role_setting, pg_database d, pg_options_to_table(setconfig)
            WHERE d.oid = setdatabase AND datname = {} AND option_name !~ '^log_'
            AND (setrole = 0 OR pg_get_userbyid(setrole) = session_user)",
            escape_literal(database)
        ))?;
        let settings = rows.iter().map(|row| Setting {
            name: row.text(0).to_owned(),
            value: row.text(1).to_owned(),
            is_for_role: row.is_true(2),
        });
        Ok(settings.collect())
    }

    fn statement(&self, database: &str) -> String {
        let Setting { name, value, is_for_role } = self;
        let role = if *is_for_role { "ROLE SESSION_USER IN" } else { "" };
        let alter = format!("ALTER {role} DATABASE {database} SET {}", escape_identifier(name));
        let value = escape_literal(value);
        match name.as_str() {
            // SET would read a literal as one element of the list.
            "search_path"
            | "temp_tablespaces"
            | "local_preload_libraries"
            | "session_preload_libraries" => {
                format!("SELECT set_config('{name}', {value}, true); {alter} FROM CURRENT")
            }
            _ => format!("{alter} = {value}"),
        }
    }
}

/// A copy of the user's database that has no sessions, and so can be copied at any time.
pub struct Template {
    pub run: Run,
    settings: Vec<Setting>,
    pub baseline: Baseline,
}

impl Template {
    pub fn create(run: Run, control: &mut Client) -> Result<Template, ServerError> {
        let failure = |source| ServerError::Copy { database: run.source.clone(), source };
        let settings = Setting::list(control, &run.source).map_err(failure)?;
        run.create(control, &run.template(), &escape_identifier(&run.source)).map_err(failure)?;
        let baseline = run.connect(&run.template()).and_then(Baseline::read);
        let baseline = baseline.map_err(|error| read_failure(&run, error))?;
        // A tool that connects to every database would otherwise prevent copies.
        let sql = format!("ALTER DATABASE {} ALLOW_CONNECTIONS false", run.template());
        control.query(&sql).map_err(failure)?;
        Ok(Template { run, settings, baseline })
    }

    /// Creates a database with the content and the settings of the user's.
    pub fn copy(&self, name: &str) -> Result<(), ServerError> {
        let run = &self.run;
        let failure = |error| ServerError::Create { name: name.into(), source: error };
        let mut client = run.connect(&run.control()).map_err(failure)?;
        run.create(&mut client, name, &run.template()).map_err(failure)?;
        for setting in &self.settings {
            client.query(&setting.statement(name)).map_err(|error| ServerError::Setting {
                name: setting.name.clone(),
                database: run.source.clone(),
                source: error,
            })?;
        }
        Ok(())
    }
}

/// The database of one trial. Dropping it drops the database, even if it has sessions.
pub struct Database {
    name: String,
    number: usize,
    template: Arc<Template>,
    /// The run, with the address of this database's server.
    pub(crate) run: Run,
    reader: Option<Reader>,
    /// The connection of the last query, which the next query or read takes.
    spare: Mutex<Option<Client>>,
    server: Option<TrialServer>,
    is_on_shared_server: bool,
    pub(crate) availability: Arc<Availability>,
}

impl Database {
    pub(crate) fn new(
        template: &Arc<Template>,
        name: String,
        number: usize,
        server: Option<TrialServer>,
    ) -> Database {
        let mut run = template.run.clone();
        if let Some(server) = &server {
            run.login.address = server.address();
        }
        Database {
            name,
            number,
            template: Arc::clone(template),
            run,
            reader: None,
            spare: Mutex::default(),
            is_on_shared_server: server.is_none(),
            server,
            availability: Arc::default(),
        }
    }

    pub fn address(&self) -> Address {
        self.run.login.address.clone()
    }

    pub(crate) fn into_server(mut self) -> Option<TrialServer> {
        self.server.take()
    }

    /// Returns whether no other copy uses its server. Only such a server can crash.
    pub const fn has_own_server(&self) -> bool {
        self.server.is_some()
    }

    /// Stops or resumes the writing of asynchronous commits. Earlier commits become durable.
    pub fn delay_flush(&mut self, is_delayed: bool) -> io::Result<()> {
        let server = self.server.as_mut().ok_or(io::ErrorKind::Unsupported)?;
        if !is_delayed {
            server.paused_wal_writer = None;
        } else if server.paused_wal_writer.is_none() {
            let _hold = server.clock().hold();
            let mut client = self.run.connect(&self.name).map_err(io::Error::other)?;
            let paused = PausedWalWriter::new(&mut client).map_err(io::Error::other)?;
            server.paused_wal_writer = Some(paused);
        }
        Ok(())
    }

    /// Kills its server, once the commits in progress have their results.
    pub fn crash(&mut self) -> io::Result<()> {
        let server = self.server.as_mut().ok_or(io::ErrorKind::Unsupported)?;
        let _hold = server.clock().hold();
        self.availability.begin_crash();
        self.reader = None;
        self.spare = Mutex::default();
        server.kill()
    }

    /// Starts its server after a crash, and waits for the end of the recovery.
    pub fn recover(&mut self) -> io::Result<()> {
        self.server.as_mut().ok_or(io::ErrorKind::Unsupported)?.restart()?;
        self.availability.end_recovery();
        Ok(())
    }

    /// Returns a session for the statements of a test file. It connects when it is first used.
    pub fn session(&self) -> Box<dyn SqlSession> {
        Box::new(Session::new(self.run.clone(), self.name.clone(), self.availability.clone()))
    }

    /// Returns its tables and rows as SQL, if it is on a private server.
    pub fn dump(&self) -> io::Result<String> {
        let Address::Unix(socket) = self.address() else {
            return Err(io::ErrorKind::Unsupported.into());
        };
        let mut command = Programs::find().map_err(io::Error::other)?.client("pg_dump");
        command.args(["--no-owner", "--no-privileges", "--no-password", "--encoding=UTF8"]);
        // The dump must not wait for a transaction that the caller keeps from ending.
        command.args(["--lock-wait-timeout=2s", "--username", &self.run.login.user]);
        command.arg("--host").arg(socket.with_file_name(""));
        command.arg("--port").arg(socket.extension().unwrap_or_default());
        let output =
            command.arg(&self.name).stdout(Stdio::piped()).stderr(Stdio::piped()).output()?;
        if !output.status.success() {
            return Err(io::Error::other(String::from_utf8_lossy(&output.stderr).trim()));
        }
        String::from_utf8(output.stdout).map_err(io::Error::other)
    }

    /// Returns the name, which needs no quoting in SQL or in a URL.
    pub fn name(&self) -> &str {
        &self.name
    }

    fn query(&self, sql: &str) -> Result<Vec<Row>, ServerError> {
        let mut spare = lock(&self.spare);
        let failure = |error| read_failure(&self.run, error);
        let client = spare.take().map_or_else(|| self.run.connect(&self.name), Ok);
        let mut client = client.map_err(failure)?;
        let rows = client.query(sql).map_err(failure)?;
        *spare = Some(client);
        Ok(rows)
    }

    /// Makes each sequence continue in a range of its own, which also differs from one copy to the
    /// next. An ID then cannot be taken for that of another table, or for a count. Returns the
    /// number of sequences. With `keeps_ids_short`, the ranges overlap, and only their starts
    /// differ.
    pub fn advance_sequences(&self, keeps_ids_short: bool) -> Result<usize, String> {
        // Some drivers send a number below 32,768 in two bytes, which can look like text.
        let start = if keeps_ids_short { self.number % 10 } else { 30_000 + self.number % 20 * 50 };
        let distance = if keeps_ids_short { "10" } else { "10000" };
        let sql = include_str!("sequences.sql").replace("$1", &start.to_string());
        Ok(self.query(&sql.replace("$2", distance)).map_err(|error| error.to_string())?.len())
    }

    /// Returns the names of the tables that a crash of the server would empty.
    pub fn unlogged_tables(&self) -> Result<Vec<String>, String> {
        let sql = "SELECT concat(nullif(nspname, 'public') || '.', relname)
            FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace
            WHERE relkind = 'r' AND relpersistence = 'u' ORDER BY 1";
        let rows = self.query(sql).map_err(|error| error.to_string())?;
        Ok(rows.iter().map(|row| row.text(0).to_owned()).collect())
    }

    /// Returns the tables with a foreign key to each table.
    pub fn referring_tables(&self) -> Result<BTreeMap<String, Vec<String>>, String> {
        let sql = "WITH names AS (
                SELECT c.oid, concat(nullif(nspname, 'public') || '.', relname) AS name
                FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace)
            SELECT parent.name, child.name FROM pg_constraint
            JOIN names parent ON parent.oid = confrelid JOIN names child ON child.oid = conrelid";
        let rows = self.query(sql).map_err(|error| error.to_string())?;
        let mut all: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for row in rows {
            all.entry(row.text(0).to_owned()).or_default().push(row.text(1).to_owned());
        }
        Ok(all)
    }

    /// Reads the tables that differ from the template, in one snapshot and in order of name.
    ///
    /// Returns `None` if a crash, a lock or a concurrent change of the schema prevents it for now.
    pub fn read(&mut self) -> Result<Option<Vec<Table>>, String> {
        let Some(_permit) = self.availability.permit() else { return Ok(None) };
        self.read_tables().map_err(|error| read_failure(&self.run, error).to_string())
    }

    fn read_tables(&mut self) -> Result<Option<Vec<Table>>, Error> {
        let spare = lock(&self.spare).take();
        let mut reader = match self.reader.take() {
            Some(reader) => reader,
            None => Reader::new(spare.map_or_else(|| self.run.connect(&self.name), Ok)?)?,
        };
        let tables = reader.read(&self.template.baseline)?;
        self.reader = Some(reader);
        Ok(tables)
    }
}

impl Drop for Database {
    fn drop(&mut self) {
        if !self.is_on_shared_server {
            return;
        }
        if let Some(reader) = self.reader.take() {
            reader.client.close();
        }
        // After a failure, the database remains until the end of the run.
        let run = &self.run;
        if let Ok(mut client) = run.connect(&run.control()) {
            let _ = drop_database(&mut client, &self.name);
        }
    }
}

fn read_failure(run: &Run, source: Error) -> ServerError {
    ServerError::Read { database: run.source.clone(), source }
}
