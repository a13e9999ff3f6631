//! Finds the rows that anyone has written to the user's own database during a test.

use postgres_protocol::escape::escape_literal;

use crate::client::{Client, Error, Row};
use crate::run::Run;

const TABLES: &str = "SET default_transaction_read_only = on; SET lock_timeout = '50ms';
    SET statement_timeout = '5s'; SET bytea_output = escape;
    SELECT oid::regclass FROM pg_class WHERE oid >= 16384 AND relkind = 'r'
        AND relpersistence <> 't' AND has_table_privilege(oid, 'SELECT')";

/// The latest new or updated rows of a table, as text.
#[non_exhaustive]
pub struct NewRows {
    pub table: String,
    pub rows: Vec<Vec<u8>>,
}

pub struct Original {
    /// This session also shows other runs that this one is alive.
    control: Client,
    first_transaction: usize,
    /// The server's count of written rows at the start.
    writes: usize,
}

impl Original {
    pub fn new(run: &Run, mut control: Client) -> Result<Original, Error> {
        let first_transaction = control.query_one("SELECT pg_current_xact_id()::xid")?.number(0);
        let writes = statistics(run, &mut control)?.number(0);
        Ok(Original { control, first_transaction, writes })
    }

    pub fn new_rows(&mut self, run: &Run) -> Result<Vec<NewRows>, Error> {
        // An open session may not have reported its writes yet.
        let statistics = statistics(run, &mut self.control)?;
        if statistics.number(0) == self.writes && statistics.number(1) == 0 {
            return Ok(Vec::new());
        }
        let mut client = run.connect(&run.source)?;
        let mut found = Vec::new();
        for table in client.query(TABLES)? {
            let table = table.text(0);
            let rows = client.query(&format!(
                "SELECT left(ROW(t.*)::text, 10000) FROM ONLY {table} t
                WHERE age(xmin) BETWEEN 0 AND age('{}'::xid) ORDER BY age(xmin) LIMIT 2000",
                self.first_transaction
            ));
            match rows {
                Ok(rows) => found.push(NewRows {
                    table: table.into(),
                    rows: rows.iter().map(|row| row.text(0).into()).collect(),
                }),
                // Another user may have locked or dropped it.
                Err(error) if error.code().is_some() => {}
                Err(error) => return Err(error),
            }
        }
        client.close();
        Ok(found)
    }
}

fn statistics(run: &Run, control: &mut Client) -> Result<Row, Error> {
    control.query_one(&format!(
        "SELECT tup_inserted + tup_updated, numbackends FROM pg_stat_database WHERE datname = {}",
        escape_literal(&run.source)
    ))
}
