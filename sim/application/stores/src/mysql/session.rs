//! Runs the queries and the statements of a test file in the main database of a trial.

use std::sync::Arc;

use seedlog_clock::lock;

use super::client::{Client, ClientError, quoted};
use super::databases::Databases;
use super::reader::{LOCK_ERRORS, SCHEMA_ERRORS};
use super::wire::packet::Cursor;
use super::wire::response::{Part, Receiver};
use super::wire::values::text_row;
use crate::{QueryError, ResultColumn, ResultSet, SqlSession, ValueKind};

/// MySQL skips the comment for MariaDB, and MariaDB skips that for MySQL 5.7 and later.
const SETTINGS: &str = "SET time_zone = '+00:00', wait_timeout = 2000000, lock_wait_timeout = 1,
    innodb_lock_wait_timeout = 1, sql_mode = REPLACE(@@sql_mode, 'NO_BACKSLASH_ESCAPES', '')
    /*!50708 , max_execution_time = 10000 */ /*M! , max_statement_time = 10 */;
    SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED";
const RELATIONS: &str = "SELECT concat_ws('.', nullif(table_schema, database()), table_name),
    concat('`', replace(table_schema, '`', '``'), '`.`', replace(table_name, '`', '``'), '`')
    FROM information_schema.tables
    WHERE table_schema NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')";
/// The codes of MySQL and of MariaDB.
const TIMEOUT_ERRORS: [u16; 2] = [3024, 1969];
/// The codes of the integer, floating-point and decimal types, and of BIT.
const NUMBER_TYPES: [u8; 10] = [0, 1, 2, 3, 4, 5, 8, 9, 16, 246];

pub struct Session {
    databases: Arc<Databases>,
    client: Option<Client>,
}

fn parse_column(definition: &[u8]) -> Option<ResultColumn> {
    let mut cursor = Cursor(definition);
    let names: Vec<&[u8]> = (0..6).map(|_| cursor.encoded_string()).collect::<Option<_>>()?;
    // A length, the character set and the width precede the type.
    cursor.take(7)?;
    let kind =
        if NUMBER_TYPES.contains(&cursor.byte()?) { ValueKind::Number } else { ValueKind::Text };
    Some(ResultColumn::new(String::from_utf8_lossy(names[4]).into(), kind))
}

impl Receiver for ResultSet {
    fn receive(&mut self, part: Part, packet: &[u8]) {
        match part {
            Part::ColumnCount => *self = ResultSet::default(),
            Part::Column => self.columns.extend(parse_column(packet)),
            Part::Row => self.rows.extend(text_row(packet)),
            Part::Separator => {}
        }
    }
}

impl Session {
    pub const fn new(databases: Arc<Databases>) -> Session {
        Session { databases, client: None }
    }

    fn send(&mut self, sql: &str) -> Result<ResultSet, ClientError> {
        let mut client = match self.client.take() {
            Some(client) => client,
            None => {
                let mut client =
                    Client::connect_with_defaults(&self.databases.address, &self.databases.clock)?;
                client.execute(SETTINGS)?;
                client
            }
        };
        let mut result = ResultSet::default();
        // After an error, dropping the client rolls its transaction back.
        client.run(
            &format!("USE {}; {sql}\n; COMMIT", quoted(&self.databases.main())),
            &mut result,
        )?;
        self.client = Some(client);
        Ok(result)
    }

    fn run(&mut self, sql: &str) -> Result<ResultSet, QueryError> {
        self.send(sql).map_err(|error| match error.code() {
            Some(code) if LOCK_ERRORS.contains(&code) => QueryError::Unavailable,
            Some(code) if SCHEMA_ERRORS.contains(&code) => QueryError::Undefined(error.to_string()),
            Some(code) if TIMEOUT_ERRORS.contains(&code) => QueryError::Timeout,
            Some(_) | None => QueryError::Rejected(error.to_string()),
        })
    }
}

impl SqlSession for Session {
    fn query(&mut self, sql: &str, limit: u32) -> Result<ResultSet, QueryError> {
        self.run(&format!("SET sql_select_limit = {limit}; START TRANSACTION READ ONLY; {sql}"))
    }

    fn execute(&mut self, sql: &str) -> Result<ResultSet, QueryError> {
        let sql = sql.trim_end().trim_end_matches(';');
        let result = self.run(&format!("SET sql_select_limit = DEFAULT; START TRANSACTION; {sql}"));
        lock(&self.databases.changes.begin()).is_everything = true;
        result
    }

    fn relations(&mut self) -> Result<ResultSet, QueryError> {
        self.query(RELATIONS, u32::MAX)
    }
}
