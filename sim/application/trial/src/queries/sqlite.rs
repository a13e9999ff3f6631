//! The embedded SQLite, which has the records, the calls and copies of the tables of all stores.

use std::collections::BTreeMap;
use std::time::Duration;

use rusqlite::config::DbConfig;
use rusqlite::limits::Limit;
use rusqlite::types::{Value, ValueRef};
use rusqlite::{Connection, ErrorCode, params, params_from_iter};
use seedlog_scheduler::real_system_time;
use seedlog_stores::{QueryError, ResultColumn, ResultSet, ValueKind};

use crate::cluster::CommittedRecord;
use crate::dependency::ApiCall;
use crate::inputs::token;
use crate::invariant::Mentions;

const TIME_LIMIT: Duration = Duration::from_secs(10);
const INSTRUCTIONS_BETWEEN_CHECKS: i32 = 10_000;
const MAX_VALUE_BYTES: i32 = 64 << 20;
const SCHEMA: &str = r#"
    CREATE TABLE records (topic TEXT, "partition" INTEGER, "offset" INTEGER, key TEXT, value TEXT);
    CREATE INDEX "records by key" ON records (key);
    CREATE TABLE calls (service TEXT, method TEXT, path TEXT, query TEXT, body TEXT,
        status INTEGER, token TEXT);
    CREATE INDEX "calls by token" ON calls (token)"#;

type Row = Vec<Option<Vec<u8>>>;

/// What the copy of a table has now.
#[derive(Default)]
struct CopiedTable {
    columns: Vec<ResultColumn>,
    row_ids: BTreeMap<Row, Vec<i64>>,
}

pub struct Sqlite {
    connection: Connection,
    /// What the queries name, which decides the indexes.
    mentions: Mentions,
    tables: BTreeMap<String, CopiedTable>,
    /// The indexes on fields of JSON, which a row without JSON cannot have.
    json_indexes: Vec<String>,
}

fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\"").replace('\0', ""))
}

fn value_of(bytes: Option<&[u8]>, kind: ValueKind) -> Value {
    match (bytes, kind) {
        (None, _) => Value::Null,
        (Some(flag), ValueKind::Boolean) => (flag == b"t").into(),
        // MySQL has flags as bits.
        (Some([1]), ValueKind::Number) => true.into(),
        (Some([0]), ValueKind::Number) => false.into(),
        (Some(bytes), _) => {
            String::from_utf8(bytes.into()).map_or_else(|_| Value::Blob(bytes.into()), Value::Text)
        }
    }
}

fn text_of(value: ValueRef<'_>) -> Option<Vec<u8>> {
    match value {
        ValueRef::Null => None,
        ValueRef::Integer(number) => Some(number.to_string().into()),
        ValueRef::Real(number) => Some(number.to_string().into()),
        ValueRef::Text(bytes) | ValueRef::Blob(bytes) => Some(bytes.into()),
    }
}

pub fn query_error(error: rusqlite::Error) -> QueryError {
    if error.sqlite_error_code() == Some(ErrorCode::OperationInterrupted) {
        return QueryError::Timeout;
    }
    let message = if let rusqlite::Error::SqlInputError { msg, .. } = error {
        msg
    } else {
        error.to_string()
    };
    // SQLite has one code for all mistakes in a statement.
    if message.starts_with("no such table") || message.starts_with("no such column") {
        QueryError::Undefined(message)
    } else if message == "malformed JSON" {
        QueryError::Rejected(format!(
            "{message}; select the topic first, add json_valid(value), or pass its schema"
        ))
    } else {
        QueryError::Rejected(message)
    }
}

impl Sqlite {
    pub fn new(mentions: Mentions) -> rusqlite::Result<Sqlite> {
        let connection = Connection::open_in_memory()?;
        // Otherwise a misspelled "name" would be a string.
        connection.set_db_config(DbConfig::SQLITE_DBCONFIG_DQS_DML, false)?;
        connection.set_limit(Limit::SQLITE_LIMIT_LENGTH, MAX_VALUE_BYTES)?;
        connection.execute_batch(SCHEMA)?;
        let mut sqlite =
            Sqlite { connection, mentions, tables: BTreeMap::new(), json_indexes: Vec::new() };
        sqlite.index_json("records", "value")?;
        sqlite.index_json("calls", "body")?;
        Ok(sqlite)
    }

    /// Without an index, a join on a field of JSON takes quadratic time.
    fn index_json(&mut self, table: &str, column: &str) -> rusqlite::Result<()> {
        for path in &self.mentions.literals {
            let name = path.trim_start_matches("$.");
            if !name.starts_with(char::is_alphabetic)
                || !name.chars().all(|part| part.is_alphanumeric() || "._".contains(part))
            {
                continue;
            }
            let mut expressions = vec![format!("{column} ->> '{path}'")];
            expressions.extend((name != path).then(|| format!("json_extract({column}, '{path}')")));
            for expression in expressions {
                let index = format!("\"json {}\"", self.json_indexes.len());
                self.connection
                    .execute_batch(&format!("CREATE INDEX {index} ON {table} ({expression})"))?;
                self.json_indexes.push(index);
            }
        }
        Ok(())
    }

    fn insert(&mut self, sql: &str, values: &[&dyn rusqlite::ToSql]) -> rusqlite::Result<()> {
        if self.connection.prepare_cached(sql)?.execute(values).is_ok() {
            return Ok(());
        }
        for index in self.json_indexes.drain(..) {
            self.connection.execute_batch(&format!("DROP INDEX {index}"))?;
        }
        self.connection.execute(sql, values).map(drop)
    }

    pub fn add_records(&mut self, records: &[CommittedRecord]) -> rusqlite::Result<()> {
        records.iter().try_for_each(|CommittedRecord { partition, offset, key, value }| {
            let [key, value] =
                [key, value].map(|bytes| value_of(bytes.as_deref(), ValueKind::Text));
            self.insert(
                "INSERT INTO records VALUES (?, ?, ?, ?, ?)",
                params![&*partition.topic, partition.index, offset, key, value],
            )
        })
    }

    pub fn add_call(&mut self, call: &ApiCall) -> rusqlite::Result<()> {
        let (path, query) = call.target.split_once('?').unwrap_or((&call.target, ""));
        let body = value_of(Some(&*call.body).filter(|body| !body.is_empty()), ValueKind::Text);
        self.insert(
            "INSERT INTO calls VALUES (?, ?, ?, ?, ?, ?, ?)",
            params![
                &*call.service,
                call.method,
                path,
                query,
                body,
                call.status,
                call.input.map(token)
            ],
        )
    }

    fn create_table(&mut self, name: &str, columns: &[ResultColumn]) -> rusqlite::Result<()> {
        let table = quoted(name);
        let definitions = columns.iter().map(|column| {
            format!(
                "{} {}",
                quoted(&column.name),
                if column.kind == ValueKind::Text { "TEXT" } else { "NUMERIC" }
            )
        });
        let mut sql = format!(
            "DROP TABLE IF EXISTS {table}; CREATE TABLE {table} ({});",
            Vec::from_iter(definitions).join(", ")
        );
        for column in columns
            .iter()
            .filter(|column| self.mentions.words.contains(&column.name.to_lowercase()))
        {
            sql += &format!(
                "CREATE INDEX {} ON {table} ({});",
                quoted(&format!("{name} by {}", column.name)),
                quoted(&column.name)
            );
        }
        self.tables
            .insert(name.into(), CopiedTable { columns: columns.into(), row_ids: BTreeMap::new() });
        self.connection.execute_batch(&sql)
    }

    /// Makes the copy of a table have some rows. Only the difference is written.
    pub fn set_table(&mut self, name: &str, content: ResultSet) -> rusqlite::Result<()> {
        if self.tables.get(name).is_none_or(|table| table.columns != content.columns) {
            self.create_table(name, &content.columns)?;
        }
        let table = self.tables.entry(name.into()).or_default();
        let has_doubled = content.rows.len().checked_ilog2() > table.row_ids.len().checked_ilog2();
        let mut old = std::mem::take(&mut table.row_ids);
        let mut insert = self.connection.prepare_cached(&format!(
            "INSERT INTO {} VALUES ({})",
            quoted(name),
            vec!["?"; table.columns.len()].join(", ")
        ))?;
        for row in content.rows {
            let id = match old.get_mut(&row).and_then(Vec::pop) {
                Some(id) => id,
                None => insert.insert(params_from_iter(
                    row.iter()
                        .zip(&table.columns)
                        .map(|(value, column)| value_of(value.as_deref(), column.kind)),
                ))?,
            };
            table.row_ids.entry(row).or_default().push(id);
        }
        let mut delete = self
            .connection
            .prepare_cached(&format!("DELETE FROM {} WHERE _rowid_ = ?", quoted(name)))?;
        old.values().flatten().try_for_each(|id| delete.execute([id]).map(drop))?;
        // Without statistics, a join may use the index of a status instead of that of an ID.
        if has_doubled {
            self.connection.execute_batch("ANALYZE")?;
        }
        Ok(())
    }

    fn select(&self, sql: &str, limit: usize) -> rusqlite::Result<ResultSet> {
        let mut statement = self.connection.prepare_cached(sql)?;
        if !statement.readonly() {
            return Err(rusqlite::Error::InvalidQuery);
        }
        let mut result = ResultSet::default();
        let rows = statement.query_map([], |row| {
            (0..row.as_ref().column_count()).map(|index| row.get_ref(index).map(text_of)).collect()
        })?;
        result.rows = rows.take(limit).collect::<Result<_, _>>()?;
        result.columns = statement
            .column_names()
            .map(|name| ResultColumn::new(name.into(), ValueKind::Number))
            .collect();
        Ok(result)
    }

    pub fn query(&mut self, sql: &str, limit: usize) -> rusqlite::Result<ResultSet> {
        let deadline = real_system_time() + TIME_LIMIT;
        self.connection.progress_handler(
            INSTRUCTIONS_BETWEEN_CHECKS,
            Some(move || real_system_time() >= deadline),
        )?;
        let result = self.select(sql, limit);
        self.connection.progress_handler(0, None::<fn() -> bool>)?;
        result
    }
}
