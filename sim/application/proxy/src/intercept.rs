//! What a proxy tells a test about the traffic, and what the test can decide.

use std::sync::Arc;
use std::time::Duration;

pub use seedlog_catalog::stores::{ErrorKind, Replication};
use seedlog_postgres::{Refusal, Scope};

pub trait Interceptor: Send + Sync {
    /// Returns the session for a new connection, or `None` to refuse it.
    fn connect(&self) -> Option<Box<dyn Session>>;
}

/// The requests of one connection, one at a time. Both methods may block to delay the traffic.
/// It is dropped when the connection ends.
pub trait Session: Send {
    /// Is called before the server gets a request.
    fn request(&mut self, request: &Request) -> Decision;

    /// Is called after `Forward` and `Fail`, before the client gets the response. Returns whether
    /// to deliver it. Otherwise the connection is closed.
    fn response(&mut self, response: &Response) -> bool;

    /// Reports why the client cannot use the connection, such as a failed login or TLS.
    fn problem(&mut self, text: &str);

    /// Is called before the `problem` that a TCP client has started a TLS handshake.
    fn started_tls(&mut self) {}

    /// Returns the catalog and the limits of the database. Without them, nothing is refused, and no
    /// function is known to write.
    fn scope(&self) -> Option<Arc<Scope>> {
        None
    }

    /// Is called before `request` with one entry for each of its statements.
    fn describe(&mut self, _details: Vec<StatementDetails>) {}

    /// Reports that the next request fails, whatever the decision is.
    fn refused(&mut self, refusal: &Refusal) {
        self.problem(&refusal.to_string());
    }

    /// Is called before `response` if the request has committed with `synchronous_commit` off.
    fn committed_asynchronously(&mut self) {}

    /// Is called before `response` with the headers and the decompressed body of an HTTP response.
    fn http_content(&mut self, _headers: &[Header], _body: &[u8]) {}

    /// Is called after `Forward` and `Fail`. Returns the response to an HTTP request if the session
    /// makes it itself. The server then does not get the request.
    fn http_response(&mut self) -> Option<StubResponse> {
        None
    }

    /// Returns the body for the HTTP request that has just got `Fail`, unless it is the default.
    fn error_body(&self) -> Option<&str> {
        None
    }

    /// Is called after `response`. Returns a status that the client gets instead of the HTTP
    /// response, as from a gateway that has timed out.
    fn replacement_status(&mut self) -> Option<u16> {
        None
    }

    /// Returns the store's code for the request that has just got `Fail`, unless it is the first
    /// of its kind.
    fn error_code(&self) -> Option<&str> {
        None
    }

    /// Returns the error for the request to a store that has just got `Fail`.
    fn error_kind(&self) -> ErrorKind {
        ErrorKind::Conflict
    }

    /// Returns the index of the statement that [`ErrorKind::PartialBulk`] fails.
    fn failing_statement(&self) -> usize {
        0
    }

    /// Is called before `response` for each statement that has failed or was skipped, while the
    /// others of its request may have taken effect. The response then has no error.
    fn statement_failed(&mut self, _index: usize, _code: &str) {}

    /// Is called after `response`. Returns an error that the client of a store gets instead of the
    /// response, although the request has taken effect.
    fn replacement_error(&mut self) -> Option<ErrorKind> {
        None
    }

    /// Is called before `response` with what a script of the request has written.
    fn nested(&mut self, _statements: &[Statement], _details: &[StatementDetails]) {}

    /// Is called before a message that is not a request, such as a heartbeat. It blocks while the
    /// server is silent, and returns whether the connection stays open.
    fn heartbeat(&mut self) -> bool {
        true
    }

    /// Returns another session of the same client, for a transaction that spans connections or for
    /// the second direction of a stream. Dropping it discards its open transaction.
    fn new_session(&self) -> Option<Box<dyn Session>> {
        None
    }

    /// Stops the test, because the framing has refused a request that would reach another system.
    fn refused_remote(&mut self, reason: &str) {
        self.problem(reason);
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    Forward,
    /// The request has no effect. HTTP responds with this status, PostgreSQL with
    /// [`Session::error_code`], and TCP closes the connection.
    Fail(u16),
    /// The request has no effect, and the connection is closed.
    Close,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// An Execute or Query message, or a Sync that commits an implicit transaction.
    Sql {
        /// Without those that touch no rows, such as BEGIN, SET, DDL and `SELECT 1`.
        statements: Vec<Statement>,
        /// Whether it commits a transaction if it succeeds.
        commits: bool,
    },
    Http {
        method: String,
        /// The path and the query, without the path of the upstream URL.
        target: String,
        headers: Vec<Header>,
        /// Without chunking and compression.
        body: Vec<u8>,
    },
    /// What a client has sent at once.
    Tcp(Vec<u8>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header {
    pub name: String,
    pub value: Vec<u8>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StubResponse {
    pub status: u16,
    /// The default Content-Type is `application/json`.
    pub headers: Vec<Header>,
    pub body: Vec<u8>,
}

/// An access to one table. A statement that writes in its WITH clause has several.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Statement {
    pub verb: Verb,
    /// The table or the routine, without its schema and quotation marks.
    pub object: String,
    /// Its parameters and literals.
    pub values: Vec<Vec<u8>>,
    /// The values that its WHERE clause compares with `=`.
    pub filter: Vec<Vec<u8>>,
    /// Whether it inserts or sets columns, and computes none from its old value like `a = a + 1`.
    pub overwrites: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verb {
    Select,
    /// Also COPY FROM and MERGE.
    Insert,
    Update,
    /// Also TRUNCATE.
    Delete,
    /// A procedure, a DO block, a volatile function or an unknown statement. It may write.
    Call,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    Sql {
        /// One for each statement of the request.
        results: Vec<StatementResult>,
        /// The SQLSTATE of an error.
        error: Option<String>,
        transaction: Transaction,
    },
    Http {
        status: u16,
    },
    /// The first bytes that the server has sent since the request.
    Tcp(Vec<u8>),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StatementResult {
    /// The number of rows that it changed or returned, if that is known. It is 0 after an error.
    pub rows: Option<u64>,
    /// The fields that it returned, or the data of COPY.
    pub values: Vec<Vec<u8>>,
}

/// The state of the explicit or implicit transaction of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transaction {
    Open,
    /// It is open, and ROLLBACK TO has undone this many of its latest statements.
    Undone(usize),
    Committed,
    RolledBack,
}

/// What else is known about a [`Statement`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct StatementDetails {
    /// The object, with its schema unless that is `public`. A partition has the name of its table.
    pub name: String,
    /// Whether `name` lacks the schema because the search path decides between several.
    pub is_ambiguous: bool,
    /// Whether an object in `public` has the name [`Statement::object`].
    pub is_name_in_public: bool,
    pub is_function: bool,
    /// The first word of an unknown statement.
    pub keyword: Option<String>,
    /// Whether it has a clause such as FOR UPDATE.
    pub locks_rows: bool,
    /// Whether it may write outside its database.
    pub is_foreign: bool,
    /// The product's own name for it, such as HINCRBY. Reports show it instead of the verb.
    pub command: Option<String>,
    /// The time to live that it gives to what it writes.
    pub expiry: Option<Duration>,
    /// Whether the client has asked for no response, and so cannot see an error.
    pub is_unacknowledged: bool,
    /// Whether it is one of several items of a request, each of which can fail alone.
    pub is_bulk_item: bool,
    /// Whether its commit fails if what the client has read has changed, as after WATCH.
    pub is_guarded: bool,
    /// Whether it writes only what does not exist yet, as SET NX does.
    pub is_conditional: bool,
    /// Whether the result of a [`Verb::Call`] counts the changed rows, and not the returned ones.
    pub counts_changes: bool,
    /// Whether it waits until there is data, as BLPOP does.
    pub is_blocking: bool,
    pub replication: Option<Replication>,
}
