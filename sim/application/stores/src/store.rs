//! The life cycle of a store. All calls block.

use std::any::Any;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use seedlog_clock::Clock;
use seedlog_postgres::{Scope, Server};
use seedlog_proxy::{Framing, ServerClock};

use crate::error::{StoreError, StoreErrorKind};
use crate::snapshot::Reader;
use crate::{Snapshot, SqlSession};

/// What each trial starts with.
#[non_exhaustive]
pub enum InitialData {
    Empty,
    File {
        path: PathBuf,
        text: String,
    },
    /// A database on an existing server.
    Url(String),
}

#[non_exhaustive]
pub struct Settings {
    pub data: InitialData,
    /// Whether the data and the application may make the server reach other systems.
    pub allows_remote: bool,
    /// Whether a private PostgreSQL server accepts any user and password.
    pub accepts_any_login: bool,
    /// The passwords with which the application may log in to MongoDB.
    pub passwords: Vec<String>,
    pub is_interrupted: fn() -> bool,
}

impl Settings {
    pub const fn new(data: InitialData, is_interrupted: fn() -> bool) -> Settings {
        Settings {
            data,
            allows_remote: false,
            accepts_any_login: false,
            passwords: Vec::new(),
            is_interrupted,
        }
    }
}

/// The prepared data of a test. It outlives its trials, and dropping it removes its files.
pub trait Store: Send + Sync {
    /// Starts a server with a new copy of the data, and returns when it accepts requests.
    /// Parallel trials call this at the same time. The clock may be the real one.
    fn start_trial(&self, clock: &Clock) -> Result<Box<dyn TrialStore>, StoreError>;

    /// Stops one of its servers, and makes that server's data the start of all later trials.
    fn keep(&mut self, _trial: Box<dyn TrialStore>) -> Result<(), StoreError> {
        Err(StoreError::new(StoreErrorKind::Unsupported, "this store cannot keep a trial's data"))
    }

    /// Returns the PostgreSQL server, which may be the user's own and then needs protection.
    fn postgres(&self) -> Option<&Server> {
        None
    }
}

/// Returns the value of each placeholder of a product, given the address of a proxy.
pub type Placeholders = Box<dyn Fn(SocketAddr) -> BTreeMap<&'static str, String> + Send + Sync>;

/// The server of one trial. Dropping it stops the server, and removes its data.
///
/// Its `read` runs on a thread that the clock tracks.
pub trait TrialStore: Reader + Send {
    /// Is called once. All proxies of the trial share the result, and each instance has a proxy.
    fn framing(&self) -> Arc<dyn Framing>;

    fn placeholders(&self) -> Placeholders;

    /// Returns itself, if its store has [`Store::keep`].
    fn into_any(self: Box<Self>) -> Option<Box<dyn Any>> {
        None
    }

    /// Returns whether a client needs a password.
    fn checks_logins(&self) -> bool {
        false
    }

    fn server_clock(&self) -> ServerClock {
        ServerClock::Shared
    }

    /// Returns what the framing gets from `Session::scope`.
    fn scope(&self) -> Option<Arc<Scope>> {
        None
    }

    /// Is called after the application's migrations, and before the first input. It gives each
    /// sequence its own range of IDs. With `keeps_ids_short`, only the starts of the ranges differ.
    fn prepare(&mut self, _keeps_ids_short: bool) -> Result<Facts, StoreError> {
        Ok(Facts::default())
    }

    /// Returns a connection for the test's own statements, if it is a SQL database.
    fn sql_session(&self) -> Option<Box<dyn SqlSession>> {
        None
    }

    /// Is like `read` for a store without SQL, but returns exactly the data that a client can see.
    /// A collection has one column, with the JSON of each document.
    fn read_all(&mut self) -> Result<Option<Snapshot>, StoreError> {
        self.read()
    }

    /// Returns its data in the format of [`InitialData::File`], if it can.
    fn dump(&self) -> Option<Result<String, StoreError>> {
        None
    }

    fn can_crash(&self) -> bool {
        false
    }

    /// Stops or resumes the writing of what need not be durable yet, so that a crash reliably
    /// loses it. A crash also ends the delay.
    fn delay_flush(&mut self, _is_delayed: bool) -> Result<(), StoreError> {
        Ok(())
    }

    /// Kills the server, which loses what it has not made durable.
    fn crash(&mut self) -> Result<(), StoreError> {
        Err(StoreError::new(StoreErrorKind::Unsupported, "this server cannot be crashed"))
    }

    /// Starts the server at the same address after a crash, and returns when it accepts requests.
    fn recover(&mut self) -> Result<(), StoreError> {
        Ok(())
    }
}

/// Returns the server that a store has started itself.
pub(crate) fn own_server<T: Any>(trial: Box<dyn TrialStore>) -> Box<T> {
    trial.into_any().and_then(|any| any.downcast().ok()).expect("a store gets back its own server")
}

/// What is known about the tables of a trial, besides their rows.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Facts {
    pub advanced_sequences: usize,
    /// The tables that a crash of the server would empty.
    pub unlogged_tables: Vec<String>,
    /// The tables with a foreign key to each table.
    pub referring_tables: BTreeMap<String, Vec<String>>,
}

/// Encodes a user or a password for a URL.
pub fn url_encoded(text: &str) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');
    utf8_percent_encode(text, RESERVED).to_string()
}
