//! Starts a server for each trial, and runs the user's file of commands on it.

use std::any::Any;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{fs, io, thread};

use nix::sys::signal::Signal;
use seedlog_clock::Clock;
use seedlog_proxy::resp::Value;
use seedlog_proxy::{Address, Framing};
use seedlog_supervisor::{Directory, ServerProcess, Startup, find_program};

use super::catalog::Catalog;
use super::client::Client;
use super::command::Command;
use super::connection::{REMOTE_COMMANDS, RedisFraming, rewritten};
use super::journal::{Journal, Located};
use super::keyspace::Keyspace;
use super::tracker::Tracker;
use crate::Table;
use crate::error::{StoreError, StoreErrorKind};
use crate::snapshot::{Reader, Snapshot};
use crate::store::{InitialData, Placeholders, Settings, Store, TrialStore, own_server};

const SETTINGS: &[[&str; 2]] = &[
    ["--port", "0"],
    ["--databases", "256"],
    ["--save", ""],
    ["--appendonly", "yes"],
    ["--appendfsync", "no"],
    ["--auto-aof-rewrite-percentage", "0"],
    // The journal then has UNLINK for an expiry, and DEL for most deletions.
    ["--lazyfree-lazy-expire", "yes"],
    ["--jemalloc-bg-thread", "no"],
];
/// These would stop the server, replace its journal, or leave the protocol of requests and replies.
const DISABLED_COMMANDS: [&str; 7] =
    ["BGREWRITEAOF", "DEBUG", "MODULE", "MONITOR", "PSYNC", "SHUTDOWN", "SYNC"];
/// How often and how long a snapshot waits for a write, which may be an endless script.
const LOCK_ATTEMPTS: usize = 1_000;
const LOCK_INTERVAL: Duration = Duration::from_millis(1);

/// The user's file.
#[derive(Default)]
struct Script {
    path: PathBuf,
    commands: Vec<Located>,
    /// The line of each command.
    lines: Vec<usize>,
}

impl Script {
    fn parse(path: &Path, text: &str, catalog: &Catalog) -> Result<Script, StoreError> {
        let mut script = Script { path: path.into(), ..Script::default() };
        let lines = (1..).zip(text.lines());
        for (number, line) in lines.filter(|(_, line)| !line.trim_start().starts_with('#')) {
            let parsed = Command::from_line(line.as_bytes());
            let Some(command) = parsed.map_err(|error| script.error(number, &error.to_string()))?
            else {
                continue;
            };
            if !catalog.knows(&command) {
                return Err(script.error(number, "the private server has no such command"));
            } else if catalog.may_block(&command)
                || command.name.ends_with("SUBSCRIBE")
                || matches!(command.name.as_str(), "CLIENT" | "QUIT" | "DISCARD")
            {
                return Err(script.error(number, &format!("{} cannot load data", command.name)));
            } else if !matches!(command.name.as_str(), "MULTI" | "EXEC") {
                // Without its transaction, each command has its own error.
                script.commands.push(Located { database: 0, command: rewritten(command) });
                script.lines.push(number);
            }
        }
        Ok(script)
    }

    fn error(&self, line: usize, text: &str) -> StoreError {
        let message = format!("{}:{line}: {text}", self.path.display());
        StoreError::new(StoreErrorKind::InitialData, message)
            .with_hint("write one command on each line, as for redis-cli")
    }

    fn run(&self, address: &Address, tracker: &mut Tracker) -> Result<(), StoreError> {
        let mut client = Client::connect(address).map_err(start_error)?;
        for Located { command, .. } in &self.commands {
            client.send(command);
            if command.is_script() || matches!(command.name.as_str(), "SCRIPT" | "FUNCTION") {
                tracker.note_script(command);
            }
        }
        for line in &self.lines {
            if let Value::Error(text) = client.receive().map_err(start_error)? {
                return Err(self.error(*line, &String::from_utf8_lossy(&text)));
            }
        }
        tracker.apply_journal(&self.commands).map_err(start_error)?;
        tracker.keyspace.mark_initial().map_err(start_error)
    }
}

fn start_error(error: io::Error) -> StoreError {
    if error.kind() == io::ErrorKind::Interrupted {
        return StoreError::interrupted();
    }
    StoreError::new(StoreErrorKind::Start, "cannot start Redis").with_source(error)
}

struct RedisStore {
    program: PathBuf,
    directory: Directory,
    catalog: Arc<Catalog>,
    script: Script,
    started: AtomicUsize,
    is_interrupted: fn() -> bool,
}

pub fn prepare(settings: &Settings) -> Result<Box<dyn Store>, StoreError> {
    let program = find_program("SEEDLOG_REDIS_BIN", &["redis-server", "valkey-server"]);
    let program = program.ok_or_else(|| {
        StoreError::new(StoreErrorKind::NotInstalled, "cannot find redis-server or valkey-server")
            .with_hint(
                "install one with `apt install redis-server`, `brew install redis` or `conda \
                 install -c conda-forge valkey-server`, or set SEEDLOG_REDIS_BIN to its directory",
            )
    })?;
    let mut store = RedisStore {
        program,
        directory: Directory::create("redis").map_err(start_error)?,
        catalog: Arc::default(),
        script: Script::default(),
        started: AtomicUsize::new(0),
        is_interrupted: settings.is_interrupted,
    };
    store.catalog = Arc::new(store.read_catalog().map_err(start_error)?);
    match &settings.data {
        InitialData::Empty => {}
        InitialData::File { path, text } => {
            store.script = Script::parse(path, text, &store.catalog)?;
            // An error in the file ends the test before its first trial.
            store.start_trial(&Clock::real())?;
        }
        InitialData::Url(_) => {
            return Err(StoreError::new(StoreErrorKind::InitialData, "expected a file, not a URL")
                .with_hint("for an existing server, use --tcp"));
        }
    }
    Ok(Box::new(store))
}

/// Dropping it stops the process, and removes its files.
struct Server {
    process: ServerProcess,
    directory: PathBuf,
    address: Address,
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.stop(Signal::SIGKILL);
        let _ = fs::remove_dir_all(&self.directory);
    }
}

fn responds(address: &Address) -> bool {
    let reply = Client::connect(address).and_then(|mut client| client.call("PING", &[]));
    matches!(reply, Ok(Value::Text(_)))
}

impl RedisStore {
    fn read_catalog(&self) -> io::Result<Catalog> {
        let server = self.start_server(&Clock::real())?;
        Ok(Catalog::parse(&Client::connect(&server.address)?.call("COMMAND", &[])?))
    }

    fn start_server(&self, clock: &Clock) -> io::Result<Server> {
        let number = seedlog_clock::next_copy_number(&self.started);
        let directory = self.directory.data.join(number.to_string());
        fs::create_dir(&directory)?;
        let socket = directory.join("socket");
        let log_path = directory.join("log");
        let mut command = process::Command::new(&self.program);
        command.args(SETTINGS.as_flattened()).arg("--unixsocket").arg(&socket);
        for name in REMOTE_COMMANDS.into_iter().chain(DISABLED_COMMANDS) {
            command.args(["--rename-command", name, ""]);
        }
        // The server exits if the user's locale is not installed.
        command.current_dir(&directory).env("LC_ALL", "C");
        let process = self.directory.start(&mut command, &log_path, clock)?;
        let mut server = Server { process, directory, address: Address::Unix(socket) };
        match server.process.wait_until(|| responds(&server.address), self.is_interrupted)? {
            Startup::Ready => Ok(server),
            Startup::Exited(status) => {
                let log = fs::read_to_string(log_path)?;
                let reason = log.lines().last().unwrap_or("no output");
                Err(io::Error::other(format!("{}: {status}: {reason}", self.program.display())))
            }
        }
    }
}

impl Store for RedisStore {
    fn start_trial(&self, clock: &Clock) -> Result<Box<dyn TrialStore>, StoreError> {
        let _hold = clock.hold();
        let server = self.start_server(clock).map_err(start_error)?;
        let address = server.address.clone();
        let mut tracker = Tracker::new(&address, &server.directory, self.catalog.clone(), clock)
            .map_err(start_error)?;
        self.script.run(&address, &mut tracker)?;
        let catalog = self.catalog.clone();
        let framing = Arc::new(RedisFraming { address, catalog, tracker: Mutex::new(tracker) });
        Ok(Box::new(RedisTrial { framing, clock: clock.clone(), server }))
    }

    /// The journal has every change, including those of the user's file.
    fn keep(&mut self, trial: Box<dyn TrialStore>) -> Result<(), StoreError> {
        let trial = own_server::<RedisTrial>(trial);
        let changes = Journal::open(&trial.server.directory).and_then(|mut journal| journal.read());
        let mut commands = std::mem::take(&mut self.script.commands);
        commands.retain(|sent| sent.command.name == "SCRIPT");
        let mut selected = 0;
        for change in changes.map_err(start_error)?.into_iter().flatten() {
            let database = change.database;
            if std::mem::replace(&mut selected, database) != database {
                let command = Command::new("SELECT", &[database.to_string().as_bytes()]);
                commands.push(Located { database, command });
            }
            commands.push(change);
        }
        let lines = Vec::from_iter(1..=commands.len());
        self.script = Script { path: "the commands of --setup".into(), commands, lines };
        Ok(())
    }
}

struct RedisTrial {
    framing: Arc<RedisFraming>,
    clock: Clock,
    server: Server,
}

impl Reader for RedisTrial {
    fn read(&mut self) -> Result<Option<Snapshot>, StoreError> {
        self.read_with(Keyspace::tables)
    }
}

impl RedisTrial {
    fn read_with(
        &self,
        read: fn(&mut Keyspace) -> io::Result<Vec<Arc<Table>>>,
    ) -> Result<Option<Snapshot>, StoreError> {
        let _hold = self.clock.hold();
        for _ in 0..LOCK_ATTEMPTS {
            if let Ok(mut tracker) = self.framing.tracker.try_lock() {
                let tables = tracker.apply_journal(&[]).and_then(|_| read(&mut tracker.keyspace));
                return tables.map(|tables| Some(Snapshot::new(tables))).map_err(|error| {
                    StoreError::new(StoreErrorKind::Read, "cannot read Redis").with_source(error)
                });
            }
            thread::sleep(LOCK_INTERVAL);
        }
        Ok(None)
    }
}

impl TrialStore for RedisTrial {
    fn into_any(self: Box<Self>) -> Option<Box<dyn Any>> {
        Some(self)
    }

    fn framing(&self) -> Arc<dyn Framing> {
        self.framing.clone()
    }

    fn read_all(&mut self) -> Result<Option<Snapshot>, StoreError> {
        self.read_with(Keyspace::live_tables)
    }

    fn placeholders(&self) -> Placeholders {
        Box::new(|proxy| {
            BTreeMap::from([
                ("redis", format!("redis://{proxy}")),
                ("redis-host", proxy.ip().to_string()),
                ("redis-port", proxy.port().to_string()),
            ])
        })
    }
}
