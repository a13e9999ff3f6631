//! Runs `mongod` as a replica set of one member, which transactions and retryable writes need.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::process::Command;

use seedlog_clock::Clock;
use seedlog_proxy::Address;
use seedlog_supervisor::{Directory, ServerProcess, Startup, find_program};

use super::bson::{Document, Value, document};
use super::client::{ADMIN, Client, ClientError};
use crate::error::{StoreError, StoreErrorKind};

pub const PROGRAM_VARIABLE: &str = "SEEDLOG_MONGODB_BIN";
/// The name of the socket in the data directory.
pub const SOCKET: &str = "mongod.sock";
const LOG: &str = "mongod.log";
const REPLICA_SET: &str = "rs0";
/// That of MongoDB 6.0. It says which writes of a retry it has skipped.
const MIN_WIRE_VERSION: i64 = 17;
const INSTALL_HINT: &str = "install MongoDB 6.0 or later, as with `conda install -c conda-forge \
    mongodb` or MongoDB's package mongodb-org-server, and add the directory of mongod to PATH or \
    set SEEDLOG_MONGODB_BIN to it";

const ARGUMENTS: &[&str] = &[
    "--dbpath=.",
    "--nounixsocket",
    "--quiet",
    "--oplogSize=8192",
    "--wiredTigerCacheSizeGB=1",
    "--journalCommitInterval=500",
    "--syncdelay=3600",
    "--networkMessageCompressors=disabled",
    // A pause outlasts a time to live by only a few seconds.
    "--setParameter=ttlMonitorSleepSecs=1",
    "--setParameter=diagnosticDataCollectionEnabled=false",
];
/// These keep the files small and the threads few.
const ENGINE: &str = "--wiredTigerEngineConfigString=log=(file_max=2MB,prealloc=false),\
    checkpoint_sync=false,eviction=(threads_min=1,threads_max=1),session_max=2000";
/// It saves eight threads, from MongoDB 8.0 on.
const NO_PREFETCH: &str = ",prefetch=(available=false)";
const PREFETCH_WIRE_VERSION: i64 = 25;
/// These save background work. A server gets those that its version has.
const PARAMETERS: &[&str] = &[
    "cachePressureQueryPeriodMilliseconds=0",
    "disableLogicalSessionCacheRefresh=true",
    "enableFlowControl=false",
    "indexBuildMinAvailableDiskSpaceMB=0",
    "ocspEnabled=false",
    "scramIterationCount=5000",
    "scramSHA256IterationCount=5000",
    "spillWiredTigerEngineConfig=prefetch=(available=false),checkpoint_sync=false",
    "storageEngineConcurrencyAdjustmentAlgorithm=fixedConcurrentTransactions",
    "tcmallocEnableBackgroundThread=false",
    "writePeriodicNoops=false",
];

pub fn start_error(error: impl Into<ClientError>) -> StoreError {
    let error = error.into();
    if matches!(&error, ClientError::Io(error) if error.kind() == ErrorKind::Interrupted) {
        return StoreError::interrupted();
    }
    StoreError::new(StoreErrorKind::Start, "cannot start MongoDB").with_source(error)
}

pub fn address(data: &Path) -> Address {
    Address::Unix(data.join(SOCKET))
}

fn hello(data: &Path) -> Result<Document, ClientError> {
    Client::connect(&address(data))?.run(ADMIN, document!("isMaster" => 1))
}

fn is_primary(data: &Path) -> bool {
    hello(data).is_ok_and(|response| response.get("ismaster").is_true())
}

/// Returns the first error in the log of a server, or else its last line.
fn logged_error(data: &Path) -> String {
    let log = fs::read_to_string(data.join(LOG)).unwrap_or_default();
    let error =
        log.lines().find_map(|line| match serde_json::from_str::<serde_json::Value>(line) {
            Ok(entry) => (entry["s"] == "E" || entry["s"] == "F")
                .then(|| format!("{} {}", entry["msg"], entry["attr"])),
            Err(_) => Some(line.to_owned()),
        });
    error.unwrap_or_else(|| log.lines().last().unwrap_or("it wrote no log").into())
}

/// Starts the servers of one test.
pub struct Launcher {
    pub directory: Directory,
    program: PathBuf,
    /// The arguments that depend on the version.
    arguments: Vec<String>,
    is_interrupted: fn() -> bool,
}

impl Launcher {
    pub fn new(is_interrupted: fn() -> bool) -> Result<Launcher, StoreError> {
        let program = find_program(PROGRAM_VARIABLE, &["mongod"]).ok_or_else(|| {
            StoreError::new(StoreErrorKind::NotInstalled, "cannot find mongod")
                .with_hint(INSTALL_HINT)
        })?;
        let directory = Directory::create("mongodb").map_err(start_error)?;
        Ok(Launcher { directory, program, arguments: vec![ENGINE.into()], is_interrupted })
    }

    /// Starts a new replica set in the empty data directory.
    pub fn initialize(&mut self) -> Result<ServerProcess, StoreError> {
        let data = self.directory.data.clone();
        let mut process = self.spawn(&data, &Clock::real()).map_err(start_error)?;
        self.wait(&mut process, &data, |data| hello(data).is_ok())?;
        let version = hello(&data).map_err(start_error)?.get("maxWireVersion").integer();
        if version < Some(MIN_WIRE_VERSION) {
            let message = format!("{} is too old", self.program.display());
            let error = StoreError::new(StoreErrorKind::NotInstalled, message);
            return Err(error.with_hint(INSTALL_HINT));
        }
        if version >= Some(PREFETCH_WIRE_VERSION) {
            self.arguments = vec![format!("{ENGINE}{NO_PREFETCH}")];
        }
        self.configure(&data).map_err(start_error)?;
        self.wait(&mut process, &data, is_primary)?;
        Ok(process)
    }

    fn configure(&mut self, data: &Path) -> Result<(), ClientError> {
        let mut client = Client::connect(&address(data))?;
        // The relative path is valid in every copy of the directory.
        let member = document!("_id" => 0, "host" => format!("./{SOCKET}"));
        let configuration = document!(
            "_id" => REPLICA_SET,
            "members" => vec![Value::from(member)],
            "writeConcernMajorityJournalDefault" => false,
        );
        client.run(ADMIN, document!("replSetInitiate" => configuration))?;
        let known = client.run(ADMIN, document!("getParameter" => "*"))?;
        for parameter in PARAMETERS {
            if parameter.split('=').next().is_some_and(|name| known.has(name)) {
                self.arguments.push(format!("--setParameter={parameter}"));
            }
        }
        Ok(())
    }

    /// Stops a server, so that its files can be copied.
    pub fn shut_down(&self, process: &mut ServerProcess, mut client: Client) -> io::Result<()> {
        // The server closes the connection instead of responding.
        let _ = client.run(ADMIN, document!("shutdown" => 1, "force" => true, "timeoutSecs" => 0));
        match process.wait_until(|| false, self.is_interrupted)? {
            Startup::Exited(status) if status.success() => Ok(()),
            Startup::Exited(_) | Startup::Ready => {
                Err(io::Error::other(logged_error(&self.directory.data)))
            }
        }
    }

    /// Starts a server on a copy of the first server's files.
    pub fn start_copy(&self, data: &Path, clock: &Clock) -> Result<ServerProcess, StoreError> {
        let is_data = |path: &Path| !path.ends_with(SOCKET) && !path.ends_with(LOG);
        seedlog_supervisor::copy_tree(&self.directory.data, data, None, &is_data)
            .map_err(start_error)?;
        let mut process = self.spawn(data, clock).map_err(start_error)?;
        self.wait(&mut process, data, is_primary)?;
        Ok(process)
    }

    fn spawn(&self, data: &Path, clock: &Clock) -> io::Result<ServerProcess> {
        let mut command = Command::new(&self.program);
        command.args(ARGUMENTS).args(&self.arguments);
        command.args(["--replSet", REPLICA_SET, "--bind_ip", &format!("./{SOCKET}")]);
        command.current_dir(data).env("LC_ALL", "C");
        self.directory.start(&mut command, &data.join(LOG), clock)
    }

    fn wait(
        &self,
        process: &mut ServerProcess,
        data: &Path,
        is_ready: fn(&Path) -> bool,
    ) -> Result<(), StoreError> {
        match process.wait_until(|| is_ready(data), self.is_interrupted).map_err(start_error)? {
            Startup::Ready => Ok(()),
            Startup::Exited(status) => {
                let message = format!("{} ended with {status}", self.program.display());
                Err(StoreError::new(StoreErrorKind::Start, message).with_source(logged_error(data)))
            }
        }
    }
}
