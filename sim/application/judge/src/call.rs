//! The record of what the application sends to its dependencies: stores, APIs and other servers.

use std::collections::BTreeSet;
use std::fmt::{self, Display, Formatter};
use std::sync::Arc;
use std::time::Duration;

use seedlog::time::Instant;
pub use seedlog_catalog::stores::{ErrorKind, Replication};
use seedlog_catalog::stores::{STORES, Site, StoreKind, store_named};
use serde::{Deserialize, Serialize};

use crate::fields::Fields;
use crate::instance::Instance;
use crate::rules::frameworks;

/// The verb of a request in an unknown protocol that follows one with a token, as a commit does.
pub const WITHOUT_TOKEN: &str = "request without a token";
/// Precedes the name of a table if several schemas have one, and the search path is not known.
pub const ANY_SCHEMA: &str = "*.";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub enum Protocol {
    /// A database whose statements and tables the test can see.
    Store,
    Http,
    Tcp,
}

/// A table of one store. A history has its qualified name, such as `mysql:orders`, which is
/// unique among all stores. The first product needs no prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TableName<'a> {
    pub product: &'static StoreKind,
    pub local: &'a str,
}

impl<'a> TableName<'a> {
    pub fn parse(qualified: &'a str) -> TableName<'a> {
        let prefixed = STORES.iter().find_map(|product| {
            let local = qualified.strip_prefix(product.option)?.strip_prefix(':')?;
            Some(TableName { product, local })
        });
        prefixed.unwrap_or(TableName { product: STORES[0], local: qualified })
    }

    pub fn qualified(self) -> String {
        if TableName::parse(self.local) == self {
            return self.local.into();
        }
        format!("{}:{}", self.product.option, self.local)
    }

    /// Returns whether the user has named this table, with or without its store and its schema.
    pub fn is_among(&self, names: &[String]) -> bool {
        let TableName { product, local } = *self;
        names.iter().any(|given| {
            let name = given.strip_prefix(product.option).and_then(|rest| rest.strip_prefix(':'));
            let name = name.unwrap_or(given);
            let name = name.strip_prefix("public.").unwrap_or(name);
            given == local
                || name.eq_ignore_ascii_case(local)
                || local.rsplit('.').next() == Some(name)
        })
    }
}

/// Writes `table orders` or `MongoDB collection orders`.
impl Display for TableName<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        if self.product != STORES[0] {
            write!(f, "{} ", self.product.name)?;
        }
        write!(f, "{} {}", self.product.words.table, self.local)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub enum Access {
    Read,
    Insert,
    Update,
    Delete,
    /// Anything else that may have an effect.
    Write,
}

/// A kind of call, such as `INSERT payments`, `POST /charges` or `SET`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub struct Operation {
    pub protocol: Protocol,
    pub dependency: Arc<str>,
    pub access: Access,
    pub verb: Arc<str>,
    /// The path, or the qualified name of the table. It is empty for TCP.
    pub object: Arc<str>,
}

impl Operation {
    pub fn product(&self) -> Option<&'static StoreKind> {
        store_named(&self.dependency).filter(|_| self.protocol == Protocol::Store)
    }

    /// Returns the object as the application names it.
    pub fn local_object(&self) -> &str {
        TableName::parse(&self.object).local
    }

    /// Returns whether it is on the table with a qualified name.
    pub fn is_on_table(&self, table: &str) -> bool {
        self.protocol == Protocol::Store
            && (*self.object == *table
                || self.object.strip_prefix(ANY_SCHEMA).is_some_and(|name| {
                    table.rsplit('.').next() == Some(name)
                        && self.product() == Some(TableName::parse(table).product)
                }))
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
        let object = self.local_object();
        let space = if object.is_empty() { "" } else { " " };
        write!(f, "{}{space}{object}", self.verb)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub enum CallError {
    Status(u16),
    /// The failure response of a route, whose status says that the request has succeeded.
    FailureResponse,
    /// `kind` is `None` if the code has no meaning for a test.
    Store {
        code: String,
        kind: Option<ErrorKind>,
    },
    Disconnected,
}

impl CallError {
    pub fn of_store(product: &StoreKind, code: &str) -> CallError {
        let kind = product.error_with_code(code).map(|error| error.kind);
        CallError::Store { code: code.into(), kind }
    }

    pub const fn kind(&self) -> Option<ErrorKind> {
        if let CallError::Store { kind, .. } = self { *kind } else { None }
    }

    pub fn is_unique_violation(&self) -> bool {
        self.kind() == Some(ErrorKind::DuplicateKey)
    }
}

/// A failure of a call or of its transaction that reached the application.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Failure {
    pub at: Instant,
    pub error: CallError,
}

/// One statement, item of a bulk write, HTTP request, or TCP request.
#[derive(Clone, Deserialize, Serialize)]
pub struct Call {
    pub at: Instant,
    pub by: Instance,
    pub operation: Operation,
    /// Another name of the operation that a replay file may have, such as one without the schema.
    #[serde(default, skip_serializing_if = "is_default")]
    pub alias: Option<Arc<str>>,
    /// How often its instance has sent this operation for the same input, from 1.
    pub occurrence: usize,
    /// The statements of one transaction have the same number.
    pub transaction: u64,
    /// The inputs whose tokens are in the request, and those in the rows that it returned.
    #[serde(default, skip_serializing_if = "is_default")]
    pub inputs: Vec<usize>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub returned: Vec<usize>,
    /// The input of each occurrence of a token in the body of an HTTP request.
    #[serde(default, skip_serializing_if = "is_default")]
    pub tokens: Vec<usize>,
    /// The first values of the request and of the response. They may be secret: never print them.
    #[serde(default, skip_serializing_if = "is_default")]
    pub sent: Arc<Fields>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub received: Arc<Fields>,
    /// The number of affected rows, if known. A repeated idempotency key gives 0.
    #[serde(default, skip_serializing_if = "is_default")]
    pub rows: Option<u64>,
    /// The hashes of the values that choose its rows, or of all values of an INSERT.
    #[serde(default, skip_serializing_if = "is_default")]
    pub keys: Vec<u64>,
    /// Whether it replaces columns without regard to their old values.
    #[serde(default, skip_serializing_if = "is_default")]
    pub overwrites: bool,
    /// The hash of its idempotency key.
    #[serde(default, skip_serializing_if = "is_default")]
    pub idempotency_key: Option<u64>,
    /// Whether the stub rejected it because a different request has had its idempotency key.
    #[serde(default, skip_serializing_if = "is_default")]
    pub has_key_conflict: bool,
    /// Whether it has a clause such as FOR UPDATE.
    #[serde(default, skip_serializing_if = "is_default")]
    pub locks_rows: bool,
    /// Whether it reaches outside its database, as a foreign table or dblink does.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_foreign: bool,
    /// Whether it was committed with `synchronous_commit` off.
    #[serde(default, skip_serializing_if = "is_default")]
    pub has_asynchronous_commit: bool,
    /// Whether its own request does not commit it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_in_transaction: bool,
    /// The time to live that it gives to what it writes.
    #[serde(default, skip_serializing_if = "is_default")]
    pub expiry: Option<Duration>,
    /// Whether the client has asked for no response, and so cannot see an error.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_unacknowledged: bool,
    /// Whether it can fail while other items of its request take effect.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_bulk_item: bool,
    /// Whether its commit fails if what the client has read has changed.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_guarded: bool,
    /// Whether it writes only what does not exist yet.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_conditional: bool,
    /// Whether a script has run it in the server, where no fault can reach it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_nested: bool,
    /// Whether its route has a failure response with status 200.
    #[serde(default, skip_serializing_if = "is_default")]
    pub has_failure_response: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    pub replication: Option<Replication>,
    /// When the server responded to it, and when its transaction was committed.
    #[serde(default, skip_serializing_if = "is_default")]
    pub executed: Option<Instant>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub committed: Option<Instant>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub failure: Option<Failure>,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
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
            is_in_transaction: false,
            expiry: None,
            is_unacknowledged: false,
            is_bulk_item: false,
            is_guarded: false,
            is_conditional: false,
            is_nested: false,
            has_failure_response: false,
            replication: None,
            executed: None,
            committed: None,
            failure: None,
        }
    }

    /// Returns whether a replay file means this kind of call by a name such as `INSERT payments`.
    pub fn is_named(&self, operation: &str) -> bool {
        self.alias.as_deref() == Some(operation) || self.operation.to_string() == operation
    }

    /// Returns whether its store can respond to it with an error of some kind.
    pub fn can_fail_with(&self, kind: ErrorKind) -> bool {
        let sites = self.sites_of(kind);
        if self.is_read() {
            return sites.contains(&Site::Read)
                || (self.locks_rows && sites.contains(&Site::LockingRead));
        }
        (self.is_bulk_item && sites.contains(&Site::BulkItem))
            || if self.is_in_transaction {
                sites.contains(&Site::TransactionWrite)
            } else {
                self.commit_can_fail_with(kind)
            }
    }

    /// Is like `can_fail_with` for the request that commits it.
    pub fn commit_can_fail_with(&self, kind: ErrorKind) -> bool {
        let sites = self.sites_of(kind);
        sites.contains(if self.is_in_transaction { &Site::Commit } else { &Site::Write })
            || (self.is_guarded && sites.contains(&Site::GuardedCommit))
    }

    fn sites_of(&self, kind: ErrorKind) -> &'static [Site] {
        let product = self.operation.product().filter(|_| self.replication.is_none());
        product.and_then(|product| product.error_of_kind(kind)).map_or(&[], |error| error.sites)
    }

    pub fn is_bookkeeping(&self) -> bool {
        frameworks::is_call(&self.operation.object, self.sent.keys())
    }

    pub fn is_read(&self) -> bool {
        self.operation.access == Access::Read
    }

    pub const fn has_tokens(&self) -> bool {
        !self.inputs.is_empty() || !self.returned.is_empty()
    }

    pub fn has_same_row(&self, other: &Call) -> bool {
        other.operation.has_same_object(&self.operation)
            && (self.keys.iter().all(|key| other.keys.contains(key))
                || other.keys.iter().all(|key| self.keys.contains(key)))
            && self.keys.is_empty() == other.keys.is_empty()
    }

    /// Returns whether a write may change what this call has read.
    pub fn may_conflict_with(&self, write: &Call) -> bool {
        let is_of_whole_table = self.keys.is_empty() && self.operation.protocol == Protocol::Store;
        self.has_same_row(write)
            || (self.operation.has_same_object(&write.operation)
                && (is_of_whole_table
                    || self.inputs.iter().any(|input| write.inputs.contains(input))))
    }

    /// Returns whether it changes something if it is committed.
    pub fn is_change(&self) -> bool {
        !self.is_read() && self.rows != Some(0)
    }

    pub fn has_effect(&self) -> bool {
        self.is_change() && self.committed.is_some()
    }

    /// Returns false for a change of a time to live, and for a script whose writes have their own
    /// calls.
    pub fn may_change_values(&self) -> bool {
        self.operation.access != Access::Write || self.rows.is_none()
    }

    /// Returns whether it found an input without knowing it, as the relay of an outbox does.
    pub fn has_polled(&self, input: usize) -> bool {
        self.inputs.is_empty()
            && self.operation.access != Access::Insert
            && self.replication != Some(Replication::Confirmation)
            && self.returned.contains(&input)
    }
}

/// What the connections of the instances to one dependency have shown.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Usage {
    pub uses_tls: bool,
    pub has_tokens_in_responses: bool,
    /// The routes with a failure response that have had a call.
    pub failing_routes: BTreeSet<String>,
}
