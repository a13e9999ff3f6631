//! Runs a private server.

use std::fs::Permissions;
use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::process::Child;
use std::thread;
use std::time::{Duration, Instant};

use postgres_protocol::password::scram_sha_256;

use crate::client::{Address, Error, Login};
use crate::directory::Directory;
use crate::password::Password;
use crate::programs::Programs;
use crate::url::{DEFAULT_PORT, socket};

const START_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(5);
const LOG: &str = "server.log";
const HBA: &str = "pg_hba.conf";
const SETTINGS: &[&str] = &[
    "--listen_addresses=",
    "--max_connections=1500",
    // These segments are then files in the data directory.
    "--dynamic_shared_memory_type=mmap",
    "--password_encryption=scram-sha-256",
    "--fsync=off",
    "--synchronous_commit=off",
    "--full_page_writes=off",
    "--wal_level=minimal",
    "--max_wal_senders=0",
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
    pub directory: Directory,
    pub login: Login,
    process: Child,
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
        let mut command = programs.server("postgres", &directory.data);
        command.args(SETTINGS).arg("-k").arg(&directory.data).arg(format!("--port={DEFAULT_PORT}"));
        command.arg(format!("--hba_file={}", directory.path.join(HBA).display()));
        let process = directory.spawn(command.stderr(directory.create_file(LOG)?))?;
        let address = Address::Unix(socket(&directory.data, DEFAULT_PORT));
        let login = Login { address, user: "postgres".to_owned(), password: Password::default() };
        let mut server = Private { directory, login, process };
        let deadline = Instant::now() + START_TIMEOUT;
        while let Err(error) = server.login.connect("postgres", is_interrupted) {
            if server.process.try_wait()?.is_some() {
                return Err(logged_error(&server.directory));
            }
            if is_interrupted() || Instant::now() > deadline {
                return Err(io::Error::other(error.to_string()));
            }
            thread::sleep(POLL_INTERVAL);
        }
        Ok(server)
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
}

impl Drop for Private {
    fn drop(&mut self) {
        self.directory.remove();
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Runs `initdb` with the first locale that exists. In "C", `lower()` changes only ASCII letters.
fn initialize(programs: &Programs, directory: &Directory) -> io::Result<()> {
    for locale in ["C.UTF-8", "en_US.UTF-8", "C"] {
        let mut command = programs.server("initdb", &directory.data);
        command.args(["--username=postgres", "--auth=trust", "--encoding=UTF8", "--no-sync"]);
        command.args(["--locale", locale]).stderr(directory.create_file(LOG)?);
        // `initdb` has to finish, because it leaves shared memory behind after a signal.
        if command.stdin(directory.delay_watchdog()?).status()?.success() {
            return Ok(());
        }
    }
    Err(logged_error(directory))
}

fn write_hba(directory: &Directory, method: &str) -> io::Result<()> {
    let mut file = directory.create_file(HBA)?;
    file.set_permissions(Permissions::from_mode(0o644))?;
    writeln!(file, "local all all {method}")
}

fn logged_error(directory: &Directory) -> io::Error {
    let log = directory.read_file(LOG);
    let fatal = log.lines().rev().find_map(|line| Some(line.split_once("FATAL:")?.1));
    io::Error::other(fatal.or(log.lines().next()).unwrap_or("it exited without a message").trim())
}
