//! A copy of a private server's files, from which a trial starts a server on its own clock.

use std::fs;
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use nix::sys::signal::Signal;
use postgres_protocol::escape::escape_literal;
use seedlog_clock::Clock;
use seedlog_supervisor::{Directory, copy_tree};

use crate::client::{Address, Client, Error};
use crate::postmaster::{PID_FILE, Postmaster};
use crate::private::{Private, command};
use crate::programs::Programs;
use crate::url::socket;
use crate::wal_writer::PausedWalWriter;

/// The directory that has one subdirectory for each database, named by its OID.
const BASE: &str = "base";
/// Returns the name of a new WAL segment, which will have the start of each replication slot, and
/// the checkpoint of the shutdown.
const BEGIN_SEGMENT: &str =
    "SELECT pg_switch_wal(); SELECT pg_walfile_name(pg_current_wal_insert_lsn())";
/// Returns the name of the first segment that a replication slot or the shutdown needs.
const OLDEST_SEGMENT: &str = "SELECT pg_walfile_name(least(min(restart_lsn),
    pg_current_wal_insert_lsn())) FROM pg_replication_slots";
/// It only names the socket file, which must not look like that of a server of the user.
const PORT: u16 = 1;
/// These make the start cheap, and let the background processes sleep.
const SETTINGS: &[&str] = &[
    "--max_connections=400",
    "--shared_buffers=32MB",
    "--wal_buffers=256kB",
    "--max_files_per_process=200",
    "--bgwriter_delay=10s",
    "--checkpoint_timeout=1d",
];

pub struct Snapshot {
    /// The only database that accepts connections.
    pub database: String,
    path: PathBuf,
    /// The OIDs of `template0` and `template1`. Only `CREATE DATABASE` reads their files, so all
    /// servers share them.
    templates: Vec<String>,
}

impl Snapshot {
    /// Restarts a server, and takes the files of a copy of `source` from it meanwhile.
    pub fn take(server: &mut Private, database: String, source: &str) -> Result<Snapshot, Error> {
        let mut client = server.login.connect(&database, server.is_interrupted)?;
        let segment = client.query_one(BEGIN_SEGMENT)?;
        client.query(&format!("SET ROLE NONE; SET seedlog.source = {}", escape_literal(source)))?;
        client.query(include_str!("inherit.sql"))?;
        let rows = client.query(&format!(
            "SELECT oid FROM pg_database WHERE datname IN ('template0', 'template1', {0})
            ORDER BY datname = {0}",
            escape_literal(&database)
        ))?;
        let mut templates: Vec<String> = rows.iter().map(|row| row.text(0).to_owned()).collect();
        let files = Path::new(BASE).join(templates.pop().ok_or(Error::Malformed)?);
        let path = server.directory.path.join("snapshot");
        server.restart(|data| {
            copy_tree(data, &path, None, &|entry| is_needed(data, entry, segment.text(0)))?;
            match fs::rename(data.join(&files), path.join(&files)) {
                // The database is in a tablespace, which has been copied.
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
                result => result,
            }
        })?;
        Ok(Snapshot { database, path, templates })
    }

    /// Shuts down a server that it has started, and takes that server's files instead.
    pub fn replace(&self, mut server: TrialServer, mut client: Client) -> Result<(), Error> {
        let last = client.query_one(BEGIN_SEGMENT)?;
        let first = client.query_one(OLDEST_SEGMENT)?;
        client.close();
        server.postmaster.stop(Signal::SIGINT)?;
        let data = &server.launcher.data;
        for oid in &self.templates {
            fs::remove_file(data.join(BASE).join(oid))?;
        }
        for entry in fs::read_dir(data.join("pg_wal"))? {
            let entry = entry?;
            let is_needed =
                (first.text(0)..=last.text(0)).contains(&&*entry.file_name().to_string_lossy());
            if !is_needed && entry.file_type()?.is_file() {
                fs::remove_file(entry.path())?;
            }
        }
        fs::remove_dir_all(&self.path)?;
        Ok(fs::rename(data, &self.path)?)
    }

    pub fn start(&self, server: &Private, number: usize, clock: &Clock) -> io::Result<TrialServer> {
        let data = server.directory.path.join(number.to_string());
        copy_tree(&self.path, &data, server.programs.user.as_ref(), &|_| true)?;
        for oid in &self.templates {
            symlink(server.directory.data.join(BASE).join(oid), data.join(BASE).join(oid))?;
        }
        let launcher = Launcher {
            programs: server.programs.clone(),
            directory: Arc::downgrade(&server.directory),
            data,
            clock: clock.clone(),
            is_interrupted: server.is_interrupted,
        };
        Ok(TrialServer { postmaster: launcher.start()?, launcher, paused_wal_writer: None })
    }
}

struct Launcher {
    programs: Programs,
    directory: Weak<Directory>,
    data: PathBuf,
    clock: Clock,
    is_interrupted: fn() -> bool,
}

impl Launcher {
    fn start(&self) -> io::Result<Postmaster> {
        let directory = self.directory.upgrade().ok_or(io::ErrorKind::NotFound)?;
        let mut command = command(&self.programs, &directory, &self.data, PORT);
        command.args(SETTINGS);
        if self.clock.is_simulated() {
            // A replication stream waits this long for an asynchronous commit.
            command.arg("--wal_writer_delay=10s");
        }
        Postmaster::start(command, &self.data, &self.clock, self.is_interrupted)
    }
}

/// The server of one trial. Dropping it stops it, and removes its files.
pub struct TrialServer {
    pub paused_wal_writer: Option<PausedWalWriter>,
    postmaster: Postmaster,
    launcher: Launcher,
}

impl TrialServer {
    pub fn address(&self) -> Address {
        Address::Unix(socket(&self.launcher.data, PORT))
    }

    pub const fn clock(&self) -> &Clock {
        &self.launcher.clock
    }

    /// Ends all its processes. What they had only in memory is lost.
    pub fn kill(&mut self) -> io::Result<()> {
        self.postmaster.begin_quit()?;
        if let Some(wal_writer) = self.paused_wal_writer.take() {
            wal_writer.quit();
        }
        let result = self.postmaster.stop(Signal::SIGQUIT);
        // The status is a failure if it has seen the exit of the WAL writer before its own signal.
        if self.launcher.data.join(PID_FILE).exists() { result } else { Ok(()) }
    }

    pub fn restart(&mut self) -> io::Result<()> {
        self.postmaster = self.launcher.start()?;
        Ok(())
    }
}

impl Drop for TrialServer {
    fn drop(&mut self) {
        // After SIGKILL, the watchdog needs the files to find the shared memory.
        if self.kill().is_ok() {
            let _ = fs::remove_dir_all(&self.launcher.data);
        }
    }
}

/// Leaves out the databases, and all WAL segments but one.
fn is_needed(data: &Path, entry: &Path, segment: &str) -> bool {
    let is_segment = entry.parent() == Some(&data.join("pg_wal")) && entry.is_file();
    if is_segment { entry.ends_with(segment) } else { entry.parent() != Some(&data.join(BASE)) }
}
