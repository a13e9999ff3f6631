//! Turns the result of a query into the rows of a report.

use seedlog::time::Instant;
use seedlog_stores::{ResultSet, ValueKind};

use crate::history::BadRows;
use crate::inputs::Finder;
use crate::secrets::names_certain_secret;
use crate::spec::Test;

/// The most rows that a report shows.
pub const MAX_ROWS: u8 = 5;
const MAX_COLUMNS: usize = 12;
const MAX_VALUE_BYTES: usize = 120;

/// Returns `None` if there is no row.
pub fn bad_rows(
    test: &Test,
    finder: &Finder,
    invariant: usize,
    result: &ResultSet,
    at: Instant,
) -> Option<BadRows> {
    let first = result.rows.first()?;
    let shown = |column: &str, value: &[u8]| {
        if names_certain_secret(column) && finder.in_field(value).next().is_none() {
            return "(hidden)".to_owned();
        }
        // A part of a secret would not be recognized.
        let text = test.redact(&String::from_utf8_lossy(value));
        let end = text.floor_char_boundary(MAX_VALUE_BYTES);
        format!("{}{}", &text[..end], if end < text.len() { "..." } else { "" })
    };
    let rows = result.rows.iter().take(MAX_ROWS.into()).map(|row| {
        let cells = result.columns.iter().zip(row).take(MAX_COLUMNS).map(|(column, value)| {
            let value = match value.as_ref().map(|value| shown(&column.name, value)) {
                None => "NULL".into(),
                Some(flag) if column.kind == ValueKind::Boolean => (flag == "t").to_string(),
                Some(number)
                    if column.kind == ValueKind::Number && number.parse::<f64>().is_ok() =>
                {
                    number
                }
                Some(text) => format!("'{}'", text.escape_debug()).replace("\\\"", "\""),
            };
            format!("{} = {value}", column.name.replace(char::is_control, " "))
        });
        Vec::from_iter(cells).join(", ")
    });
    let values = result
        .columns
        .iter()
        .zip(first)
        .take(MAX_COLUMNS)
        .map(|(column, value)| shown(&column.name, value.as_deref().unwrap_or_default()));
    Some(BadRows {
        invariant,
        at,
        rows: rows.collect(),
        has_more: result.rows.len() > MAX_ROWS.into(),
        inputs: finder.in_values(first.iter().flatten()),
        values: values.collect(),
        repaired_at: None,
    })
}
