//! Names the databases of a run, and removes those of runs that have ended.
//!
//! A run is alive while a session holds an advisory lock on its ID. That session, and those that
//! create and drop copies, use an empty control database. In any other database, they would
//! prevent other runs from copying it.

use std::time::Duration;

use postgres_protocol::escape::escape_literal;

use crate::PREFIX;
use crate::client::{Client, Error, Login, code};

const COPY_TIMEOUT: Duration = Duration::from_secs(600);
/// `DROP DATABASE` waits for a checkpoint, which writes all other copies to disk.
const DROP_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Clone)]
pub struct Run {
    pub login: Login,
    /// 16 random hexadecimal digits.
    pub id: String,
    /// The user's database.
    pub source: String,
    /// The options of `CREATE DATABASE`.
    pub options: &'static str,
    pub is_interrupted: fn() -> bool,
}

impl Run {
    pub fn control(&self) -> String {
        format!("{PREFIX}{}_control", self.id)
    }

    pub fn template(&self) -> String {
        format!("{PREFIX}{}_template", self.id)
    }

    pub fn snapshot(&self) -> String {
        format!("{PREFIX}{}_trial", self.id)
    }

    pub fn copy(&self, number: usize) -> String {
        format!("{PREFIX}{}_{number}", self.id)
    }

    pub fn connect(&self, database: &str) -> Result<Client, Error> {
        self.login.connect(database, self.is_interrupted)
    }

    fn lock(&self, client: &mut Client) -> Result<(), Error> {
        client.query(&format!("SELECT pg_advisory_lock_shared(x'{}'::bigint)", self.id)).map(drop)
    }

    /// Opens a session that keeps the run alive.
    pub fn connect_control(&self) -> Result<Client, Error> {
        let mut control = self.connect(&self.control())?;
        self.lock(&mut control)?;
        Ok(control)
    }

    /// Creates the control database, and returns the session that keeps the run alive.
    pub fn begin(&self, mut first: Client) -> Result<Client, Error> {
        self.lock(&mut first)?;
        // After an interruption, the database could appear when `end` has already returned.
        first.is_interrupted = || false;
        first.query(&format!(
            "CREATE DATABASE {} TEMPLATE template0 {}",
            self.control(),
            self.options
        ))?;
        let mut control = self.connect_control()?;
        first.close();
        self.drop_ended(&mut control, "[0-9a-f]{16}")?;
        Ok(control)
    }

    /// Copies a database. Both names are SQL identifiers.
    pub fn create(&self, client: &mut Client, name: &str, template: &str) -> Result<(), Error> {
        client.timeout = COPY_TIMEOUT;
        let sql = format!("CREATE DATABASE {name} TEMPLATE {template} {}", self.options);
        client.query(&sql).map(drop)
    }

    /// Drops all databases of the run.
    pub fn end(&self) -> Result<(), Error> {
        let connect = |database| self.login.connect(database, || false);
        let mut client = connect("postgres").or_else(|_| connect(&self.source))?;
        // This releases the lock, and cancels the copies in progress.
        drop_database(&mut client, &self.control())?;
        self.drop_ended(&mut client, &self.id)
    }

    /// Drops this role's databases of the runs that match the pattern `ids` and are not alive.
    fn drop_ended(&self, client: &mut Client, ids: &str) -> Result<(), Error> {
        let source = escape_literal(&self.source);
        let ended = client.query(&format!(
            "SELECT datname FROM pg_database,
                substring(datname::text FROM '^{PREFIX}({ids})_(?:control|template|[0-9]+)$') id
            WHERE id IS NOT NULL AND datname <> {source} AND pg_get_userbyid(datdba) = current_user
            AND id NOT IN (
                SELECT lpad(to_hex((classid::bigint << 32) | objid::bigint), 16, '0')
                FROM pg_locks WHERE locktype = 'advisory')"
        ))?;
        for row in ended {
            // If the server refuses, the next run tries again.
            match drop_database(client, row.text(0)) {
                Err(error) if error.code().is_none() => return Err(error),
                Ok(()) | Err(_) => {}
            }
        }
        Ok(())
    }
}

/// Drops a database of a run, and terminates its sessions.
pub fn drop_database(client: &mut Client, name: &str) -> Result<(), Error> {
    client.timeout = DROP_TIMEOUT;
    let sql = format!("DROP DATABASE IF EXISTS {name}");
    match client.query(&format!("{sql} WITH (FORCE)")) {
        // FORCE needs a privilege to stop an autovacuum worker, but the plain statement does not.
        Err(error) if error.code() == Some(code::INSUFFICIENT_PRIVILEGE) => client
            .query(&format!(
                "SELECT pg_terminate_backend(pid) FROM pg_stat_activity
            WHERE datname = '{name}' AND usename = session_user"
            ))
            .and_then(|_| client.query(&sql))
            .map(drop),
        result => result.map(drop),
    }
}
