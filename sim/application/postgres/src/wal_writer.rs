//! Pauses the process that writes asynchronous commits to disk. A session writes its synchronous
//! commits itself, so those are not affected.

use std::io;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::client::{Client, Error};

/// Commits a transaction that has written WAL, which flushes all earlier commits. A replication
/// stream would show a logical message, but shows no change of the catalog.
const FLUSH: &str = "BEGIN; SET LOCAL ROLE NONE; SET LOCAL synchronous_commit = on;
    UPDATE pg_description SET description = description
    WHERE ctid = (SELECT ctid FROM pg_description LIMIT 1); COMMIT";
/// Returns its process ID while it sleeps, and so holds no lock.
const SLEEPING: &str = "SELECT pid FROM pg_stat_activity WHERE wait_event = 'WalWriterMain'";
const MAX_ATTEMPTS: usize = 5_000;
const RETRY_INTERVAL: Duration = Duration::from_millis(2);

/// Dropping it lets the process continue.
pub struct PausedWalWriter(Pid);

impl PausedWalWriter {
    /// Flushes what has been committed, and pauses the process.
    pub fn new(client: &mut Client) -> Result<PausedWalWriter, Error> {
        client.query(FLUSH)?;
        for _ in 0..MAX_ATTEMPTS {
            if let Some(process) = find_sleeping(client)? {
                kill(process, Signal::SIGSTOP).map_err(io::Error::from)?;
                let paused = PausedWalWriter(process);
                if find_sleeping(client)?.is_some() {
                    return Ok(paused);
                }
            }
            std::thread::sleep(RETRY_INTERVAL);
        }
        Err(io::Error::from(io::ErrorKind::TimedOut).into())
    }

    /// Makes it exit before it writes anything.
    pub fn quit(self) {
        let _ = kill(self.0, Signal::SIGQUIT);
    }
}

impl Drop for PausedWalWriter {
    fn drop(&mut self) {
        let _ = kill(self.0, Signal::SIGCONT);
    }
}

fn find_sleeping(client: &mut Client) -> Result<Option<Pid>, Error> {
    let id = client.query(SLEEPING)?.first().and_then(|row| row.text(0).parse().ok());
    Ok(id.filter(|id| *id > 1).map(Pid::from_raw))
}
