//! The record of what the application sends to its dependencies: PostgreSQL, APIs and other stores.

use std::fmt::{self, Display, Formatter};
use std::sync::Arc;

use seedlog::time::Instant;

use crate::event::Instance;
use crate::history::Fields;

/// The name of the dependency that `--postgres` adds.
pub const POSTGRES: &str = "PostgreSQL";
/// The verb of a request in an unknown protocol that follows one with a token, as a commit does.
pub const WITHOUT_TOKEN: &str = "request without a token";
/// Precedes the name of a table if several schemas have one, and the search path is not known.
pub const ANY_SCHEMA: &str = "*.";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Protocol {
    Postgres,
    Http,
    Tcp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Access {
    Read,
    Insert,
    Update,
    Delete,
    /// Anything else that may have an effect.
    Write,
}

/// A kind of call, such as `INSERT payments`, `POST /charges` or `SET`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Operation {
    pub protocol: Protocol,
    pub dependency: Arc<str>,
    pub access: Access,
    pub verb: Arc<str>,
    /// The path, or the table with its schema unless that is `public`. It is empty for TCP.
    pub object: Arc<str>,
}

impl Operation {
    /// Returns whether it names a table, whose name may have a schema.
    pub fn is_on_table(&self, table: &str) -> bool {
        self.protocol == Protocol::Postgres
            && (*self.object == *table
                || self.object.strip_prefix(ANY_SCHEMA) == table.rsplit('.').next())
    }

    pub fn has_same_object(&self, other: &Operation) -> bool {
        self.dependency == other.dependency
            && (self.object == other.object
                || self.is_on_table(&other.object)
                || other.is_on_table(&self.object))
    }
}

impl Display for Operation {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let space = if self.object.is_empty() { "" } else { " " };
        write!(f, "{}{space}{}", self.verb, self.object)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CallError {
    Status(u16),
    SqlState(String),
    Disconnected,
}

impl CallError {
    pub fn is_unique_violation(&self) -> bool {
        matches!(self, CallError::SqlState(code) if code == "23505")
    }
}

/// A failure of a call or of its transaction that reached the application.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    pub at: Instant,
    pub error: CallError,
}

/// One SQL statement, HTTP request, or TCP request.
#[derive(Clone)]
pub struct Call {
    pub at: Instant,
    pub by: Instance,
    pub operation: Operation,
    /// Another name of the operation that a replay file may have, such as one without the schema.
    pub alias: Option<Arc<str>>,
    /// How often its instance has sent this operation for the same input, from 1.
    pub occurrence: usize,
    /// The statements of one transaction have the same number.
    pub transaction: u64,
    /// The inputs whose tokens are in the request, and those in the rows that it returned.
    pub inputs: Vec<usize>,
    pub returned: Vec<usize>,
    /// The input of each occurrence of a token in the body of an HTTP request.
    pub tokens: Vec<usize>,
    /// The first values of the request and of the response. They may be secret: never print them.
    pub sent: Arc<Fields>,
    pub received: Arc<Fields>,
    /// The number of affected rows, if known. A repeated idempotency key gives 0.
    pub rows: Option<u64>,
    /// The hashes of the values that choose its rows, or of all values of an INSERT.
    pub keys: Vec<u64>,
    /// Whether it replaces columns without regard to their old values.
    pub overwrites: bool,
    /// The hash of its idempotency key.
    pub idempotency_key: Option<u64>,
    /// Whether the stub rejected it because a different request has had its idempotency key.
    pub has_key_conflict: bool,
    /// Whether it has a clause such as FOR UPDATE.
    pub locks_rows: bool,
    /// Whether it reaches outside its database, as a foreign table or dblink does.
    pub is_foreign: bool,
    /// Whether it was committed with `synchronous_commit` off.
    pub has_asynchronous_commit: bool,
    /// When the server responded to it, and when its transaction was committed.
    pub executed: Option<Instant>,
    pub committed: Option<Instant>,
    pub failure: Option<Failure>,
}

impl fmt::Debug for Call {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_struct("Call")
            .field("at", &self.at)
            .field("by", &self.by)
            .field("operation", &self.operation)
            .field("inputs", &self.inputs)
            .field("rows", &self.rows)
            .field("committed", &self.committed)
            .field("failure", &self.failure)
            .finish_non_exhaustive()
    }
}

impl Call {
    pub fn new(at: Instant, by: Instance, operation: Operation) -> Call {
        Call {
            at,
            by,
            operation,
            alias: None,
            occurrence: 1,
            transaction: 0,
            inputs: Vec::new(),
            returned: Vec::new(),
            tokens: Vec::new(),
            sent: Arc::default(),
            received: Arc::default(),
            rows: None,
            keys: Vec::new(),
            overwrites: false,
            idempotency_key: None,
            has_key_conflict: false,
            locks_rows: false,
            is_foreign: false,
            has_asynchronous_commit: false,
            executed: None,
            committed: None,
            failure: None,
        }
    }

    /// Returns whether a replay file means this kind of call by a name such as `INSERT payments`.
    pub fn is_named(&self, operation: &str) -> bool {
        self.alias.as_deref() == Some(operation) || self.operation.to_string() == operation
    }

    pub fn is_read(&self) -> bool {
        self.operation.access == Access::Read
    }

    pub const fn has_tokens(&self) -> bool {
        !self.inputs.is_empty() || !self.returned.is_empty()
    }

    /// Returns whether it changes something if it is committed.
    pub fn is_change(&self) -> bool {
        !self.is_read() && self.rows != Some(0)
    }

    pub fn has_effect(&self) -> bool {
        self.is_change() && self.committed.is_some()
    }

    /// Returns whether it found an input without knowing it, as the relay of an outbox does.
    pub fn has_polled(&self, input: usize) -> bool {
        self.inputs.is_empty()
            && self.operation.access != Access::Insert
            && self.returned.contains(&input)
    }
}
