//! Gives the generated IDs of each table a range of their own.

use super::catalog::{Catalog, NEXT_VALUE, Relation, RelationKind};
use super::client::{Client, ClientError, quoted};

/// A column must have room for this many gaps.
const RESERVE: usize = 100;

/// Advances each counter by a different amount, which also differs between trials. Returns the
/// number of counters.
pub fn advance_all(
    client: &mut Client,
    catalog: &Catalog,
    trial: usize,
    keeps_ids_short: bool,
) -> Result<usize, ClientError> {
    let start = if keeps_ids_short { trial % 10 } else { 30_000 + trial % 20 * 50 };
    let distance = if keeps_ids_short { 10 } else { 10_000 };
    let mut count = 0;
    for relation in &catalog.relations {
        match advance(client, relation, start + (count + 1) * distance) {
            Ok(has_advanced) => count += usize::from(has_advanced),
            Err(ClientError::Server(error)) => {
                tracing::debug!(relation.name, error.code, "cannot advance the generated IDs");
            }
            Err(error) => return Err(error),
        }
    }
    Ok(count)
}

fn advance(client: &mut Client, relation: &Relation, gap: usize) -> Result<bool, ClientError> {
    let source = relation.source();
    let sql = match relation.kind {
        RelationKind::Table => return advance_auto_increment(client, relation, gap),
        RelationKind::SequenceTable => {
            format!("UPDATE {source} SET {NEXT_VALUE} = {NEXT_VALUE} + {gap}")
        }
        RelationKind::Sequence => {
            let mut rows = client.texts(&format!(
                "SELECT next_not_cached_value + {gap} FROM {source} WHERE NOT cycle_option
                AND maximum_value - next_not_cached_value > {RESERVE} * {gap}"
            ))?;
            let Some([next]) = rows.pop() else { return Ok(false) };
            format!("DO SETVAL({source}, {next})")
        }
    };
    client.execute(&sql).map(|_| true)
}

fn advance_auto_increment(
    client: &mut Client,
    relation: &Relation,
    gap: usize,
) -> Result<bool, ClientError> {
    let Some(field) = relation.fields.iter().find(|field| field.is_auto_increment) else {
        return Ok(false);
    };
    let bits = match field.sql_type.split(['(', ' ']).next() {
        Some("bigint") => 63,
        Some("int") => 31,
        Some("mediumint") => 23,
        Some("smallint") => 15,
        _ => return Ok(false),
    };
    let source = relation.source();
    let column = quoted(&field.column.name);
    let mut rows = client.texts(&format!(
        "SELECT COALESCE(MAX({column}), 0) + {gap} AS next_id FROM {source}
        HAVING next_id + {RESERVE} * {gap} < 1 << {bits}"
    ))?;
    let Some([next]) = rows.pop() else { return Ok(false) };
    // ALTER TABLE waits for every transaction that has read the table. An insert does not, and its
    // ID stays used after a rollback. A constraint or a trigger may reject the row, though.
    if relation.is_transactional {
        let insert = client
            .execute(&format!("BEGIN; INSERT IGNORE INTO {source} ({column}) VALUES ({next})"));
        client.execute("ROLLBACK")?;
        if insert.is_ok_and(|completion| completion.affected_rows > 0) {
            return Ok(true);
        }
    }
    client.execute(&format!("ALTER TABLE {source} AUTO_INCREMENT = {next}")).map(|_| true)
}
