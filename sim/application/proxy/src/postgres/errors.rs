//! The errors that a test injects, as PostgreSQL words them.

use seedlog_postgres::Refusal;

use super::message::Message;
use crate::intercept::Verb;

pub const SERIALIZATION_FAILURE: &str = "40001";
const INSUFFICIENT_PRIVILEGE: &str = "42501";

/// Returns the error with a SQLSTATE for a statement.
pub fn injected(code: &str, verb: Option<Verb>) -> Message {
    let command = match verb {
        Some(Verb::Select) => "SELECT FOR UPDATE",
        Some(Verb::Update) => "UPDATE",
        Some(Verb::Delete) => "DELETE",
        Some(Verb::Insert | Verb::Call) | None => "INSERT",
    };
    let text = match code {
        SERIALIZATION_FAILURE => "could not serialize access due to concurrent update",
        "25006" => &format!("cannot execute {command} in a read-only transaction"),
        "40P01" => "deadlock detected",
        "53100" => "could not extend file: No space left on device",
        "53200" => "out of memory",
        "55P03" => "canceling statement due to lock timeout",
        "57014" => "canceling statement due to statement timeout",
        _ => &format!("the test injected SQLSTATE {code}"),
    };
    Message::error("ERROR", code, text)
}

pub fn refused(refusal: &Refusal) -> Message {
    Message::error("ERROR", INSUFFICIENT_PRIVILEGE, &format!("refused by sim test: {refusal}"))
}
