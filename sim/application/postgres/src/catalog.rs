//! Lists the user's tables and their columns.

use postgres_protocol::escape::{escape_identifier, escape_literal};

use crate::client::{Client, Error, Row};

/// Returns a row that changes with the schema. The OIDs of user objects start at 16384.
pub const VERSION: &str = "
    SELECT count(*), sum(hashtext(xmin::text)) FROM (
        SELECT xmin FROM pg_class WHERE oid >= 16384 AND relpersistence <> 't'
        UNION ALL SELECT xmin FROM pg_namespace WHERE nspname !~ '^pg_'
        UNION ALL SELECT xmin FROM (
            SELECT xmin, attrelid FROM pg_attribute WHERE attrelid >= 16384 AND attnum > 0
            UNION ALL SELECT xmin, conrelid FROM pg_constraint WHERE conrelid >= 16384
        ) parts WHERE attrelid NOT IN (SELECT oid FROM pg_class WHERE relpersistence = 't')
    ) objects";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    pub name: String,
    /// Whether it is part of the primary key.
    pub is_key: bool,
    /// Whether its values come from a sequence, and so may differ after a rollback or a restart.
    /// This includes a foreign key to such a column of a table that is empty in the template.
    pub is_generated: bool,
}

/// A column, and how to select it from the table with the alias `t`.
pub struct Field {
    pub column: Column,
    pub expression: String,
    pub is_bytea: bool,
}

impl Field {
    fn parse(row: &Row) -> Field {
        let name = row.text(2).to_owned();
        let value = format!("t.{}", escape_identifier(&name));
        let output = row.text(3);
        let expression = match output {
            "oidout" => format!(
                "coalesce((SELECT lo_get(oid) FROM pg_largeobject_metadata WHERE oid = {value}),
                convert_to({value}::text, 'UTF8'))"
            ),
            // The last digits of a sum depend on the order of its terms.
            "float8out" => format!(
                "CASE WHEN abs({value}) < 1e300
                THEN to_char({value}, '9.999999999999EEEE')::float8 ELSE {value} END"
            ),
            _ => value,
        };
        Field {
            column: Column { name, is_key: row.is_true(4), is_generated: row.is_true(5) },
            expression,
            is_bytea: matches!(output, "byteaout" | "oidout"),
        }
    }
}

pub struct Relation {
    pub name: String,
    /// The table as `FROM` and `LOCK` take it.
    pub source: String,
    pub fields: Vec<Field>,
}

/// Lists the tables. `filled` names those that have rows in the template.
pub fn list<'a>(
    client: &mut Client,
    filled: impl IntoIterator<Item = &'a String>,
) -> Result<Vec<Relation>, Error> {
    let filled: Vec<_> = filled.into_iter().map(|name| escape_literal(name)).collect();
    let filled = format!("(ARRAY[{}]::text[])", filled.join(","));
    let rows = client.query(&include_str!("catalog.sql").replace("($1)", &filled))?;
    let relations = rows.chunk_by(|a, b| a.text(1) == b.text(1)).map(|rows| Relation {
        name: rows[0].text(0).to_owned(),
        source: rows[0].text(1).to_owned(),
        fields: rows.iter().map(Field::parse).collect(),
    });
    Ok(relations.collect())
}
