//! Runs the queries and the statements of a test file in the database of a trial.

use std::sync::Arc;

use bytes::Buf;

use crate::availability::Availability;
use crate::client::{Client, Error, code};
use crate::run::Run;

/// A lock of a paused instance must not stop the trial.
const SETTINGS: &str =
    "RESET search_path; SET lock_timeout = '50ms'; SET statement_timeout = '10s';
    SET row_security = off; SET jit = off; SET max_parallel_workers_per_gather = 0;
    SET DateStyle = ISO; SET TimeZone = 'UTC'; SET standard_conforming_strings = on;
    SET synchronous_commit = on; SET default_transaction_isolation = 'read committed';
    SET default_transaction_read_only = on";
const RELATIONS: &str = "SELECT concat(nullif(nspname, 'public') || '.', relname), c.oid::regclass
    FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
    WHERE relkind IN ('r', 'p', 'v', 'm') AND nspname !~ '^(pg_|information_schema)'";
const UNDEFINED_COLUMN: &str = "42703";
const QUERY_CANCELED: &str = "57014";
const BOOLEAN_OID: u32 = 16;
/// `int8`, `int2`, `int4`, `float4`, `float8` and `numeric`.
const NUMBER_OIDS: [u32; 6] = [20, 21, 23, 700, 701, 1700];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ValueKind {
    Text,
    Number,
    /// Its values are `t` and `f`.
    Boolean,
}

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ResultColumn {
    pub name: String,
    pub kind: ValueKind,
}

impl ResultColumn {
    pub const fn new(name: String, kind: ValueKind) -> ResultColumn {
        ResultColumn { name, kind }
    }
}

#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct ResultSet {
    pub columns: Vec<ResultColumn>,
    /// The values are in text format.
    pub rows: Vec<Vec<Option<Vec<u8>>>>,
}

#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum QueryError {
    /// A later attempt may succeed.
    #[error("the database is locked or down")]
    Unavailable,
    /// A table or a column does not exist, or not yet.
    #[error("{0}")]
    Undefined(String),
    #[error("it did not end within 10 s")]
    Timeout,
    #[error("{0}")]
    Rejected(String),
}

/// The test's own connection to a SQL database. A statement may take 10 s.
pub trait SqlSession: Send {
    /// Runs one query in a read-only transaction, and returns at most some rows.
    fn query(&mut self, sql: &str, limit: u32) -> Result<ResultSet, QueryError>;

    /// Runs statements in one transaction, and returns the rows of the last.
    fn execute(&mut self, sql: &str) -> Result<ResultSet, QueryError>;

    /// Returns a row for each table and view, with its name and with the SQL that refers to it.
    fn relations(&mut self) -> Result<ResultSet, QueryError>;
}

pub struct Session {
    run: Run,
    database: String,
    availability: Arc<Availability>,
    client: Option<Client>,
    /// How often the server had crashed when the client connected.
    crashes: usize,
}

fn parse_columns(mut body: &[u8]) -> Option<Vec<ResultColumn>> {
    let mut columns = Vec::new();
    for _ in 0..body.try_get_u16().ok()? {
        let name = body.split_off(..body.iter().position(|byte| *byte == 0)?)?;
        // The end of the name, the table and the position in it precede the type.
        let kind = match (&body.split_off(..19)?[7..]).get_u32() {
            BOOLEAN_OID => ValueKind::Boolean,
            oid if NUMBER_OIDS.contains(&oid) => ValueKind::Number,
            _ => ValueKind::Text,
        };
        columns.push(ResultColumn::new(String::from_utf8_lossy(name).into(), kind));
    }
    Some(columns)
}

impl Session {
    pub const fn new(run: Run, database: String, availability: Arc<Availability>) -> Session {
        Session { run, database, availability, client: None, crashes: 0 }
    }

    fn send(&mut self, sql: &str) -> Result<ResultSet, Error> {
        let client = match &mut self.client {
            Some(client) => client,
            None => {
                let mut client = self.run.connect(&self.database)?;
                client.query(SETTINGS)?;
                self.client.insert(client)
            }
        };
        client.description.clear();
        let rows = client.query(sql)?.into_iter().map(|row| row.0).collect();
        Ok(ResultSet { columns: parse_columns(&client.description).unwrap_or_default(), rows })
    }

    fn run(&mut self, sql: &str) -> Result<ResultSet, QueryError> {
        let permit = self.availability.permit().ok_or(QueryError::Unavailable)?;
        if std::mem::replace(&mut self.crashes, permit.crashes()) != permit.crashes() {
            self.client = None;
        }
        self.send(sql).map_err(|error| {
            self.client
                .take_if(|client| error.code().is_none() || client.query("ROLLBACK").is_err());
            match error.code() {
                Some(code::LOCK_NOT_AVAILABLE | code::DEADLOCK) => QueryError::Unavailable,
                Some(code::UNDEFINED_TABLE | code::UNDEFINED_SCHEMA | UNDEFINED_COLUMN) => {
                    QueryError::Undefined(error.to_string())
                }
                Some(QUERY_CANCELED) => QueryError::Timeout,
                Some(_) | None => QueryError::Rejected(error.to_string()),
            }
        })
    }
}

impl SqlSession for Session {
    fn query(&mut self, sql: &str, limit: u32) -> Result<ResultSet, QueryError> {
        // Otherwise the planner would expect an early row, and choose nested loops.
        self.run(&format!("WITH found AS MATERIALIZED ({sql}\n) TABLE found LIMIT {limit}"))
    }

    fn execute(&mut self, sql: &str) -> Result<ResultSet, QueryError> {
        self.run(&format!("SET TRANSACTION READ WRITE; {sql}"))
    }

    fn relations(&mut self) -> Result<ResultSet, QueryError> {
        self.run(RELATIONS)
    }
}
