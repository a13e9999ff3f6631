//! What a plan and a report need to know about each kind of database.

mod products;

use serde::{Deserialize, Serialize};

pub use self::products::{
    MONGODB, MYSQL, NOT_ATTEMPTED, POSTGRES, PRECONDITION_FAILED, REDIS, S3, WATCH_FAILED,
    WRITE_CONFLICT,
};

pub static STORES: &[&StoreKind] = &[&POSTGRES, &MYSQL, &MONGODB, &REDIS, &S3];

/// Returns the store with a name such as `MySQL`.
pub fn store_named(name: &str) -> Option<&'static StoreKind> {
    STORES.iter().copied().find(|store| store.name == name)
}

#[derive(Debug)]
#[non_exhaustive]
pub struct StoreKind {
    /// Such as `MySQL`. Reports and replay files have it.
    pub name: &'static str,
    /// The option without its dashes, such as `mysql`.
    pub option: &'static str,
    /// How to write the option, such as `--mysql FILE.sql`.
    pub usage: &'static str,
    /// 0 if no port is reserved for it.
    pub default_port: u16,
    pub words: Words,
    pub idioms: Idioms,
    /// The first entry of a kind is the one that a test injects, unless a fault names another.
    pub errors: &'static [ErrorCode],
    /// Noun phrases, such as `a crash of MySQL`.
    pub not_tested: &'static [&'static str],
}

impl StoreKind {
    /// Returns whether its clients send SQL statements instead of commands.
    pub fn is_relational(&self) -> bool {
        self.words.table == "table"
    }

    pub fn error_of_kind(&self, kind: ErrorKind) -> Option<&'static ErrorCode> {
        self.errors.iter().find(|error| error.kind == kind)
    }

    pub fn error_with_code(&self, code: &str) -> Option<&'static ErrorCode> {
        self.errors.iter().find(|error| error.code == code)
    }
}

impl PartialEq for StoreKind {
    fn eq(&self, other: &StoreKind) -> bool {
        self.name == other.name
    }
}

impl Eq for StoreKind {}

/// A product's own nouns, in the singular.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Words {
    pub table: &'static str,
    pub row: &'static str,
    pub transaction: &'static str,
    /// What precedes the code of an error, such as `SQLSTATE`.
    pub error_code: &'static str,
}

/// How a product does what the advice recommends. Each can follow the word "with".
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Idioms {
    /// Such as `a unique key and ON CONFLICT DO NOTHING`.
    pub insert_once: &'static str,
    /// Such as `SET n = n + 1 or SELECT FOR UPDATE`.
    pub atomic_update: &'static str,
    /// Such as `one transaction`.
    pub atomic_writes: &'static str,
    /// The setting that makes a client wait for its writes, such as `synchronous_commit = on`.
    pub confirmed_writes: &'static str,
    /// How a write fails or waits if its condition no longer holds.
    pub checked_write: &'static str,
    /// How handlers that write different rows exclude each other.
    pub serial_handlers: &'static str,
}

/// An error of a product that has a meaning for a test.
#[derive(Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ErrorCode {
    pub kind: ErrorKind,
    /// What the framing reports as the error of a response.
    pub code: &'static str,
    /// A noun phrase, such as `a deadlock`.
    pub description: &'static str,
    /// Where a real server returns it and the framing can inject it. It may be empty.
    pub sites: &'static [Site],
}

/// A kind of request at which an error can occur.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Site {
    Read,
    LockingRead,
    /// A write whose request also commits it.
    Write,
    /// A write that a later request commits.
    TransactionWrite,
    /// A request that commits earlier writes.
    Commit,
    /// A request that commits a guarded statement.
    GuardedCommit,
    BulkItem,
}

/// The meaning of an error of a store. Each product has its own codes for these.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[non_exhaustive]
pub enum ErrorKind {
    /// A deadlock, a serialization failure or a write conflict. The transaction is aborted.
    Conflict,
    /// A wait for a lock has timed out. In some products, the transaction remains open.
    LockTimeout,
    /// The server refuses writes, and serves reads.
    ReadOnly,
    /// The server is no longer the primary, or the new one is not ready.
    PrimaryReplaced,
    /// The client cannot tell whether its write was committed.
    UnknownCommit,
    /// One item of a bulk write fails, and others take effect.
    PartialBulk,
    DuplicateKey,
}

/// A message of a replication stream. It is reported as a read that commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[non_exhaustive]
pub enum Replication {
    /// The server sends a changed row, whose values are in the result.
    Change,
    /// The client confirms a position. The result has the newly confirmed rows, or no number of
    /// rows if they are not known.
    Confirmation,
    /// The server has begun to send changes.
    Start,
    /// The server has refused to start, because another connection reads those changes.
    InUse,
}
