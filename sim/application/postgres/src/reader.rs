//! Reads the tables of a copy that differ from the template.

use std::collections::BTreeMap;

use crate::catalog::{self, Column, Relation};
use crate::client::{Client, Error, Row, code};

/// The most rows that a table can have in the template and still be read in full.
const MAX_ROWS: usize = 10_000;
const BEGIN: &str = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY";
/// Without `row_security`, a policy that would hide rows is an error.
const SETTINGS: &str = "SET row_security = off; SET jit = off; SET synchronize_seqscans = off;
    SET max_parallel_workers_per_gather = 0; SET DateStyle = ISO; SET TimeZone = 'UTC';
    SET IntervalStyle = postgres; SET extra_float_digits = 1; SET bytea_output = hex";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Table {
    /// Unquoted, and with the schema unless that is `public`.
    pub name: String,
    pub columns: Vec<Column>,
    /// All rows, in no particular order. If the table has more than 10,000 rows in the template,
    /// only the new and updated ones.
    ///
    /// Values are in text format, with ISO dates in UTC. A `bytea` is its bytes, and the `oid` of a
    /// large object is the content of that object.
    pub rows: Vec<Vec<Option<Vec<u8>>>>,
}

/// The state of the template.
pub struct Baseline {
    /// The row counts of the tables that are not empty.
    counts: BTreeMap<String, usize>,
    /// The SQL condition for a row that is newer than the template.
    is_new: String,
}

impl Baseline {
    pub fn read(mut client: Client) -> Result<Baseline, Error> {
        client.query(SETTINGS)?;
        let mut counts = BTreeMap::new();
        for Relation { name, source, .. } in catalog::list(&mut client, [])? {
            let count = client.query_one(&format!("SELECT count(*) FROM {source}"))?.number(0);
            if count > 0 {
                counts.insert(name, count);
            }
        }
        let xid = client.query_one("SELECT pg_current_xact_id()::xid")?.number(0);
        client.close();
        // A frozen row from before a wraparound can have a negative age.
        let is_new = format!("age(xmin) <= (SELECT age('{xid}'::xid)) AND age(xmin) >= 0");
        Ok(Baseline { counts, is_new })
    }

    fn count(&self, relation: &Relation) -> usize {
        self.counts.get(&relation.name).copied().unwrap_or(0)
    }

    /// Returns the SQL condition that a table differs from the template.
    fn differs(&self, relation: &Relation) -> String {
        let source = &relation.source;
        match self.count(relation) {
            0 => format!("EXISTS (SELECT FROM {source})"),
            count => {
                format!("(SELECT count(*) <> {count} OR bool_or({}) FROM {source})", self.is_new)
            }
        }
    }

    fn select(&self, relation: &Relation) -> String {
        let fields = join(&relation.fields, |field| field.expression.clone());
        let condition = if self.count(relation) > MAX_ROWS { &self.is_new } else { "true" };
        format!("SELECT {fields} FROM {} t WHERE {condition};", relation.source)
    }
}

/// The tables at one version of the schema.
struct Schema {
    version: Row,
    relations: Vec<Relation>,
}

pub struct Reader {
    pub client: Client,
    /// The schema for which the statements are prepared.
    schema: Option<Schema>,
}

impl Reader {
    pub fn new(mut client: Client) -> Result<Reader, Error> {
        client.query(&format!("{SETTINGS}; SET lock_timeout = '50ms'"))?;
        Ok(Reader { client, schema: None })
    }

    /// Reads the changed tables, unless a lock or a change of the schema prevents it.
    pub fn read(&mut self, baseline: &Baseline) -> Result<Option<Vec<Table>>, Error> {
        // The first attempt may find that the schema is out of date.
        for _ in 0..2 {
            let is_locked = match self.attempt(baseline) {
                Ok(Some(tables)) => return Ok(Some(tables)),
                Ok(None) => false,
                Err(error) => match error.code() {
                    Some(code::LOCK_NOT_AVAILABLE | code::DEADLOCK) => true,
                    // A catalog function fails with an internal error if its object was dropped.
                    Some(code::INTERNAL_ERROR) if self.schema.is_none() => false,
                    Some(code::UNDEFINED_TABLE | code::UNDEFINED_SCHEMA) => false,
                    _ => return Err(error),
                },
            };
            self.client.query("ROLLBACK")?;
            if is_locked {
                break;
            }
            self.schema = None;
        }
        Ok(None)
    }

    /// Returns `None` if the schema has changed. Only a success ends the transaction.
    fn attempt(&mut self, baseline: &Baseline) -> Result<Option<Vec<Table>>, Error> {
        let client = &mut self.client;
        let Schema { version, relations } = match &self.schema {
            Some(schema) => schema,
            None => &*self.schema.insert(prepare(client, baseline)?),
        };
        // The locks precede the snapshot. A table that is rewritten after it would appear empty.
        let sources = join(relations, |relation| relation.source.clone());
        let lock = (!sources.is_empty()).then(|| format!("LOCK {sources} IN ACCESS SHARE MODE"));
        let lock = lock.unwrap_or_default();
        if client.query_one(&format!("{BEGIN}; {lock}; EXECUTE version"))? != *version {
            return Ok(None);
        }
        let changed: Vec<_> = (relations.iter().zip(client.query("EXECUTE changes")?))
            .filter_map(|(relation, differs)| differs.is_true(0).then_some(relation))
            .collect();
        let selects: String = changed.iter().map(|relation| baseline.select(relation)).collect();
        let results = changed.into_iter().zip(client.batch(&(selects + "COMMIT"))?);
        Ok(Some(results.map(|(relation, rows)| table(relation, rows)).collect()))
    }
}

/// Reads the schema, and prepares the statements `version` and `changes`.
fn prepare(client: &mut Client, baseline: &Baseline) -> Result<Schema, Error> {
    let version = client.query_one(&format!(
        "{BEGIN}; DEALLOCATE ALL; PREPARE version AS {}; EXECUTE version",
        catalog::VERSION
    ))?;
    let relations = catalog::list(client, baseline.counts.keys())?;
    let changes = join(&relations, |relation| baseline.differs(relation));
    client.query(&format!("PREPARE changes AS SELECT unnest(ARRAY[{changes}]::bool[]); COMMIT"))?;
    Ok(Schema { version, relations })
}

fn join<T>(items: &[T], text: impl Fn(&T) -> String) -> String {
    items.iter().map(text).collect::<Vec<_>>().join(",")
}

fn table(relation: &Relation, rows: Vec<Row>) -> Table {
    let rows = rows.into_iter().map(|Row(values)| {
        (values.into_iter().zip(&relation.fields))
            .map(|(value, field)| if field.is_bytea { decode_bytea(&value?) } else { value })
            .collect()
    });
    let columns = relation.fields.iter().map(|field| field.column.clone()).collect();
    Table { name: relation.name.clone(), columns, rows: rows.collect() }
}

fn decode_bytea(text: &[u8]) -> Option<Vec<u8>> {
    let pairs = text.strip_prefix(br"\x")?.chunks(2);
    pairs.map(|pair| u8::from_str_radix(str::from_utf8(pair).ok()?, 16).ok()).collect()
}
