//! The data of a store at one moment, as tables of rows.

use std::sync::Arc;
use std::time::Duration;

pub use seedlog_postgres::Column;

use crate::error::StoreError;

pub trait Reader {
    /// Returns the current data, or `None` if it is not available yet, as during a lock or a crash.
    fn read(&mut self) -> Result<Option<Snapshot>, StoreError>;
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Snapshot {
    /// All tables that differ from the initial data. A table that has not changed since the last
    /// snapshot should be the same allocation, which the caller then skips.
    pub tables: Vec<Arc<Table>>,
    /// Why the data is wrong, if the reader can tell.
    pub failure: Option<String>,
}

impl Snapshot {
    pub const fn new(tables: Vec<Arc<Table>>) -> Snapshot {
        Snapshot { tables, failure: None }
    }
}

/// A table, a collection, or the keys with one pattern.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Table {
    /// The name that the framing gives it in `StatementDetails`.
    pub name: String,
    pub columns: Vec<Column>,
    /// In no particular order.
    pub rows: Vec<Row>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct Row {
    /// One for each column: text, JSON for nested values, or bytes. Times are in ISO 8601 and UTC.
    pub values: Vec<Option<Vec<u8>>>,
    /// Its whole time to live, if it expires. It does not count down.
    pub expiry: Option<Duration>,
}

impl Row {
    pub const fn new(values: Vec<Option<Vec<u8>>>) -> Row {
        Row { values, expiry: None }
    }
}

/// Rounds a number to 13 digits. The last digits of a sum depend on the order of its terms.
pub fn round(number: f64) -> f64 {
    format!("{number:.12e}").parse().unwrap_or(number)
}
