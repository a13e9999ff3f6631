//! Runs a private server.

use std::fs::Permissions;
use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use nix::sys::signal::Signal;
use postgres_protocol::password::scram_sha_256;
use seedlog_clock::Clock;
use seedlog_supervisor::Directory;

use crate::client::{Address, Error, Login};
use crate::password::Password;
use crate::postmaster::{Postmaster, logged_error};
use crate::programs::Programs;
use crate::url::{DEFAULT_PORT, socket};

const LOG: &str = "initdb.log";
const HBA: &str = "pg_hba.conf";
const SETTINGS: &[&str] = &[
    "--listen_addresses=",
    "--max_connections=1500",
    // These segments are then files in the data directory.
    "--dynamic_shared_memory_type=mmap",
    "--password_encryption=scram-sha-256",
    // A crash ends only processes, so whatever they have written is durable.
    "--fsync=off",
    "--synchronous_standby_names=",
    "--archive_mode=off",
    "--full_page_writes=off",
    "--wal_level=logical",
    "--wal_init_zero=off",
    // The default depends on the size of a segment, which is small for the sake of snapshots.
    "--max_wal_size=1GB",
    "--max_logical_replication_workers=0",
    "--autovacuum=off",
    "--jit=off",
    "--max_parallel_workers_per_gather=0",
    "--bgwriter_lru_maxpages=0",
    "--logging_collector=off",
    "--log_min_messages=fatal",
    "--log_min_error_statement=panic",
];

pub struct Private {
    pub directory: Arc<Directory>,
    pub login: Login,
    pub programs: Programs,
    pub is_interrupted: fn() -> bool,
    postmaster: Postmaster,
}

impl Private {
    /// Starts a server that requires no password yet, so that a file can connect as any role.
    pub fn start(
        programs: &Programs,
        directory: Directory,
        is_interrupted: fn() -> bool,
    ) -> io::Result<Private> {
        initialize(programs, &directory)?;
        write_hba(&directory, "trust")?;
        let data = &directory.data;
        let command = command(programs, &directory, data, DEFAULT_PORT);
        let postmaster = Postmaster::start(command, data, &Clock::real(), is_interrupted)?;
        let address = Address::Unix(socket(data, DEFAULT_PORT));
        let login = Login { address, user: "postgres".to_owned(), password: Password::default() };
        let directory = Arc::new(directory);
        Ok(Private { directory, programs: programs.clone(), login, is_interrupted, postmaster })
    }

    /// Passes the data directory to a function while the server is shut down.
    pub fn restart(&mut self, meanwhile: impl FnOnce(&Path) -> io::Result<()>) -> io::Result<()> {
        let data = &self.directory.data;
        self.postmaster.stop(Signal::SIGINT)?;
        meanwhile(data)?;
        let command = command(&self.programs, &self.directory, data, DEFAULT_PORT);
        self.postmaster = Postmaster::start(command, data, &Clock::real(), self.is_interrupted)?;
        Ok(())
    }

    /// Sets the password of the superuser, and switches to SCRAM.
    pub fn require_password(&mut self, database: &str, password: Password) -> Result<(), Error> {
        let mut client = self.login.connect(database, || false)?;
        write_hba(&self.directory, "scram-sha-256")?;
        let secret = scram_sha_256(password.expose().as_bytes());
        client.query(&format!(
            "SET ROLE NONE; ALTER ROLE postgres PASSWORD '{secret}'; SELECT pg_reload_conf()"
        ))?;
        self.login.password = password;
        Ok(())
    }

    /// Lets the servers that start from now on ask for no password. Only the owner of a data
    /// directory can reach the socket in it.
    pub fn trust_all(&self) -> io::Result<()> {
        write_hba(&self.directory, "trust")
    }
}

/// Prepares a server for a data directory.
pub fn command(programs: &Programs, directory: &Directory, data: &Path, port: u16) -> Command {
    let mut command = programs.server("postgres", data);
    command.args(SETTINGS).arg("-k").arg(data).arg(format!("--port={port}"));
    command.arg(format!("--hba_file={}", directory.path.join(HBA).display()));
    directory.supervise(&mut command);
    command
}

/// Runs `initdb` with the first locale that exists. In "C", `lower()` changes only ASCII letters.
fn initialize(programs: &Programs, directory: &Directory) -> io::Result<()> {
    for locale in ["C.UTF-8", "en_US.UTF-8", "C"] {
        let mut command = programs.server("initdb", &directory.data);
        command.args(["--username=postgres", "--auth=trust", "--encoding=UTF8", "--no-sync"]);
        command.args(["--wal-segsize=1", "--locale", locale]).stderr(directory.create_file(LOG)?);
        // `initdb` has to finish, because it leaves shared memory behind after a signal.
        if command.stdin(directory.delay_watchdog()?).status()?.success() {
            return Ok(());
        }
    }
    Err(logged_error(&directory.read_file(LOG)))
}

fn write_hba(directory: &Directory, method: &str) -> io::Result<()> {
    let mut file = directory.create_file(HBA)?;
    file.set_permissions(Permissions::from_mode(0o644))?;
    writeln!(file, "local all all {method}")
}
