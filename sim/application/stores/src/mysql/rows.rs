//! Reads the rows of a table, and compares them with the initial data.

use std::collections::BTreeMap;

use super::catalog::{Catalog, Field, Relation};
use super::client::{Client, ClientError, quoted};
use super::wire::values::with_uuid_as_text;
use crate::snapshot::{Row, Table, round};

/// Of a table with more initial rows, a snapshot has only the new and updated ones.
const MAX_ROWS: usize = 10_000;

/// The sorted initial rows of each table.
#[derive(Default)]
pub struct InitialRows(BTreeMap<String, Vec<Row>>);

impl InitialRows {
    pub fn read(client: &mut Client, catalog: &Catalog) -> Result<InitialRows, ClientError> {
        let mut tables = BTreeMap::new();
        for relation in &catalog.relations {
            let mut rows = read_rows(client, relation)?;
            rows.sort();
            tables.insert(relation.name.clone(), rows);
        }
        Ok(InitialRows(tables))
    }

    pub fn of(&self, table: &str) -> &[Row] {
        self.0.get(table).map_or(&[], Vec::as_slice)
    }

    /// Reads a table. Returns `None` if it has its initial rows.
    pub fn read_changed(
        &self,
        client: &mut Client,
        relation: &Relation,
    ) -> Result<Option<Table>, ClientError> {
        let initial = self.of(&relation.name);
        let mut rows = read_rows(client, relation)?;
        if rows.len() == initial.len() {
            rows.sort();
            if rows == initial {
                return Ok(None);
            }
        }
        if initial.len() > MAX_ROWS {
            rows.retain(|row| initial.binary_search(row).is_err());
        }
        let columns = relation.fields.iter().map(|field| field.column.clone()).collect();
        Ok(Some(Table { name: relation.name.clone(), columns, rows }))
    }
}

fn read_rows(client: &mut Client, relation: &Relation) -> Result<Vec<Row>, ClientError> {
    let expressions = Vec::from_iter(relation.fields.iter().map(expression)).join(", ");
    let mut rows = client.rows(&format!("SELECT {expressions} FROM {}", relation.source()))?;
    for (index, field) in relation.fields.iter().enumerate() {
        let convert = match &*field.sql_type {
            "binary(16)" | "varbinary(16)" => with_uuid_as_text,
            "double" | "double unsigned" => rounded,
            _ => continue,
        };
        for row in &mut rows {
            row[index] = row[index].take().map(convert);
        }
    }
    Ok(rows.into_iter().map(Row::new).collect())
}

fn expression(field: &Field) -> String {
    let name = quoted(&field.column.name);
    match &*field.sql_type {
        // These are the types of flags, which must not be taken for counters.
        "bit(1)" | "tinyint(1)" => {
            format!("CASE {name} + 0 WHEN 0 THEN 'false' WHEN 1 THEN 'true' ELSE {name} + 0 END")
        }
        bits if bits.starts_with("bit(") => format!("{name} + 0"),
        _ => name,
    }
}

/// Keeps 13 digits, because the last digits of a sum depend on the order of its terms.
fn rounded(value: Vec<u8>) -> Vec<u8> {
    let exact = String::from_utf8_lossy(&value).parse::<f64>();
    exact.map_or(value, |number| round(number).to_string().into())
}
