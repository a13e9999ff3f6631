//! The reasons to stop a test for the sake of the user's own data.

use seedlog_postgres::{Refusal, Server};

use crate::inputs::Finder;
use crate::instance::Instance;

#[derive(Clone, Debug, thiserror::Error)]
pub enum Unsafe {
    #[error(
        "refused a statement that {} sent to PostgreSQL: {refusal}",
        instance.as_deref().unwrap_or("--reset, --check or --send-command")
    )]
    Refused { instance: Option<Instance>, refusal: Refusal },
    #[error("refused a request to {store}: {reason}")]
    Remote { store: String, reason: String },
    #[error(
        "a connection bypassed the proxy, and wrote tokens of this test to your own database \
         {database}: {}; remove those rows, and make every connection use {{postgres}}",
        tables.join(", ")
    )]
    OriginalWritten { database: String, tables: Vec<String> },
}

/// Fails if new rows of the user's database have tokens. Other rows may come from other users.
pub fn check_original(server: &Server, finder: &Finder) -> Result<(), Unsafe> {
    let mut tables = Vec::new();
    for new in server.new_rows_in_original() {
        let count = new.rows.iter().filter(|row| finder.in_line(row).next().is_some()).count();
        if count > 0 {
            let noun = if count == 1 { "row" } else { "rows" };
            tables.push(format!("{count} {noun} in {}", new.table.replace(char::is_control, " ")));
        }
    }
    if tables.is_empty() {
        return Ok(());
    }
    Err(Unsafe::OriginalWritten { database: server.original().into(), tables })
}
