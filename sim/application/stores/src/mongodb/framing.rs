//! Relays the commands of drivers. A transaction or a cursor can use any connection of its client.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind::ConnectionAborted};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};

use seedlog_clock::ServerWait;
use seedlog_proxy::{
    Address, Decision, ErrorKind, Framing, Link, Peer, Request, Response, Session,
    StatementDetails, StatementResult, TLS_HANDSHAKE, Transaction, lock,
};

use super::bson::{Document, Value, document};
use super::catalog::lifetime;
use super::client::{ADMIN, Client, open_cursor, receive, send};
use super::databases::Databases;
use super::errors::{self, NO_SUCH_TRANSACTION, WRITE_CONFLICT};
use super::login::Login;
use super::operation::{Operation, operations};
use super::outcome::{ITEM_COUNTS, Outcome};
use super::wire::{Message, message_size};
use super::{bulk, handshake};

/// The number of write conflicts in a row after which responses are delayed.
const PROMPT_CONFLICTS: i64 = 20;
/// The delay grows by this many milliseconds, up to the limit.
const CONFLICT_DELAY_STEP: i64 = 20;
const MAX_CONFLICT_DELAY: i64 = 500;
/// All commands of a transaction must agree in these fields.
const TRANSACTION_FIELDS: [&str; 6] =
    ["lsid", "txnNumber", "autocommit", "apiVersion", "apiStrict", "apiDeprecationErrors"];

type SharedSession = Arc<Mutex<Box<dyn Session>>>;

struct OpenTransaction {
    number: Value,
    session: SharedSession,
}

pub struct MongoFraming {
    address: Address,
    databases: Arc<Databases>,
    /// By the ID of the driver's logical session.
    transactions: Mutex<BTreeMap<Value, OpenTransaction>>,
    /// The read that has opened each cursor.
    cursors: Mutex<BTreeMap<i64, Operation>>,
}

impl MongoFraming {
    pub fn new(address: Address, databases: Arc<Databases>) -> MongoFraming {
        MongoFraming {
            address,
            databases,
            transactions: Mutex::default(),
            cursors: Mutex::default(),
        }
    }

    /// Returns the session of the transaction to which a command belongs.
    fn transaction(&self, command: &Document, connection: &dyn Session) -> Option<SharedSession> {
        let mut transactions = lock(&self.transactions);
        let id = command.get("lsid");
        let number = command.get("txnNumber");
        if let Some(open) = transactions.get(id).filter(|open| open.number == *number) {
            return Some(open.session.clone());
        }
        // A higher number aborts the previous transaction.
        if transactions.get(id).is_some_and(|open| open.number < *number) {
            transactions.remove(id);
        }
        if !command.has("autocommit") {
            return None;
        }
        let session = Arc::new(Mutex::new(connection.new_session()?));
        let open = OpenTransaction { number: number.clone(), session: session.clone() };
        transactions.entry(id.clone()).or_insert(open);
        Some(session)
    }

    fn end_transaction(&self, command: &Document) {
        let mut transactions = lock(&self.transactions);
        let id = command.get("lsid");
        if transactions.get(id).is_some_and(|open| open.number == *command.get("txnNumber")) {
            transactions.remove(id);
        }
    }

    /// Returns the operations of a command. It forgets the cursors that the command may close.
    fn take_operations(&self, command: &Document) -> Vec<Operation> {
        for id in command.get("cursors").items().iter().filter_map(Value::integer) {
            lock(&self.cursors).remove(&id);
        }
        let read = command.get("getMore").integer().and_then(|id| lock(&self.cursors).remove(&id));
        read.map_or_else(|| operations(command), |read| vec![read])
    }
}

impl Framing for MongoFraming {
    fn serve(&self, link: &Link, session: &mut dyn Session) -> io::Result<()> {
        let mut client = Peer::new(link.client.clone());
        // The first message of a driver is far smaller than these bytes would say.
        if matches!(client.peek(3)?, [TLS_HANDSHAKE, 3, 1..=4, ..]) {
            session.started_tls();
            session.problem("the client uses TLS, which the test does not offer; set tls=false");
            return Ok(());
        }
        let server = Client { peer: link.connect_peer(&self.address)? };
        let login = Login::new(&self.databases.passwords);
        let mut connection =
            Connection { framing: self, link, server, login, conflicts: 0, tailing: None };
        while message_size(client.peek(4)?).is_some() {
            let bytes = receive(&mut client)?;
            if link.is_disconnected() {
                return Ok(());
            }
            link.note_traffic();
            if let Some(request) = Message::decode(bytes) {
                let expects_response = !request.more_to_come;
                let response = connection.handle(session, request)?;
                if expects_response {
                    send(&mut client, &response)?;
                }
            } else {
                client.output = connection.relay_unknown(session, bytes)?;
                client.flush()?;
            }
        }
        session.problem("a message is not in MongoDB's protocol, or has more than 48 MB");
        Ok(())
    }
}

/// A command that a session decides about.
struct Command {
    message: Message,
    operations: Vec<Operation>,
    is_unacknowledged: bool,
}

impl Command {
    fn is_in_transaction(&self) -> bool {
        self.message.body.has("autocommit")
    }

    fn commits(&self) -> bool {
        !self.is_in_transaction() || self.message.body.first_name() == "commitTransaction"
    }

    fn is_tailing(&self) -> bool {
        self.operations.iter().any(|operation| operation.is_tailing)
    }

    fn state_after(&self, error: Option<&str>, decision: Decision) -> Transaction {
        let name = self.message.body.first_name();
        let can_be_retried = name == "commitTransaction" && decision == Decision::Forward;
        match error {
            Some(code) if can_be_retried && code != NO_SUCH_TRANSACTION => Transaction::Open,
            None if self.commits() => Transaction::Committed,
            None if name != "abortTransaction" => Transaction::Open,
            Some(_) | None => Transaction::RolledBack,
        }
    }
}

struct Connection<'a> {
    framing: &'a MongoFraming,
    link: &'a Link,
    server: Client,
    login: Login<'a>,
    /// The number of the server's own write conflicts since the last committed transaction.
    conflicts: i64,
    /// A series of polls of a change stream counts as one wait, which wakes the server less often.
    tailing: Option<ServerWait>,
}

impl Connection<'_> {
    fn handle(&mut self, session: &mut dyn Session, mut message: Message) -> io::Result<Message> {
        // The test needs the result of a write even if the client does not.
        let is_unacknowledged = std::mem::take(&mut message.more_to_come);
        if is_unacknowledged {
            message.body.remove("writeConcern");
        }
        if message.body.first_name() == "replSetReconfig" {
            session.refused_remote("replSetReconfig would connect the server to other hosts");
            return Err(ConnectionAborted.into());
        }
        // The server accepts only the handshake in the legacy format.
        if message.is_legacy() {
            return self.relay(session, message);
        }
        let operations = self.framing.take_operations(&message.body);
        let command = Command { message, operations, is_unacknowledged };
        self.open_databases(session, &command)?;
        match self.framing.transaction(&command.message.body, session) {
            Some(transaction) => self.request(&mut **lock(&transaction), &command),
            None if command.operations.is_empty() && !command.is_in_transaction() => {
                self.relay(session, command.message)
            }
            None => self.request(session, &command),
        }
    }

    fn open_databases(&mut self, session: &mut dyn Session, command: &Command) -> io::Result<()> {
        let written = command.operations.iter().map(|operation| &*operation.namespace.database);
        let mut names = Vec::from_iter(written.chain(command.message.body.get("$db").text()));
        names.dedup();
        let _wait = self.link.clock.await_server();
        for name in names.into_iter().filter(|name| !name.is_empty()) {
            if let Err(error) = self.framing.databases.open(&mut self.server, name) {
                session.problem(&format!("cannot copy the initial data to {name}: {error}"));
                return Err(ConnectionAborted.into());
            }
        }
        Ok(())
    }

    /// Relays a command that touches no documents.
    fn relay(&mut self, session: &mut dyn Session, mut message: Message) -> io::Result<Message> {
        if !session.heartbeat() {
            return Err(ConnectionAborted.into());
        }
        if message.is_legacy()
            && let Some(Value::Document(command)) = message.body.remove("$query")
        {
            message.body = command;
        }
        if handshake::is_hello(&message.body) {
            return handshake::hello(self.link, &mut self.server, message);
        }
        let _wait = self.link.clock.await_server();
        if matches!(message.body.first_name(), "saslStart" | "saslContinue") {
            return self.login.step(&mut self.server, session, &message);
        }
        let response = self.server.exchange(&message);
        self.note_write();
        response
    }

    /// Relays a message that cannot be decoded as a possible write.
    fn relay_unknown(&mut self, session: &mut dyn Session, bytes: &[u8]) -> io::Result<Vec<u8>> {
        let content = Value::Binary { subtype: 0, bytes: bytes.into() };
        let command = Command {
            message: Message::command(ADMIN, Document::default()),
            operations: vec![Operation::unknown("message", &content)],
            is_unacknowledged: false,
        };
        if self.ask(session, &command) != Decision::Forward {
            return Err(ConnectionAborted.into());
        }
        self.server.peer.output = bytes.into();
        self.server.peer.flush()?;
        let response = receive(&mut self.server.peer).map(<[u8]>::to_vec);
        self.note_write();
        let results = vec![StatementResult::default()];
        let outcome = Response::Sql { results, error: None, transaction: Transaction::Committed };
        if session.response(&outcome) { response } else { Err(ConnectionAborted.into()) }
    }

    fn note_write(&self) {
        self.framing.databases.is_written.store(true, Ordering::SeqCst);
    }

    fn ask(&self, session: &mut dyn Session, command: &Command) -> Decision {
        let operations = command.operations.iter();
        let statements = operations.clone().map(|operation| operation.statement.clone()).collect();
        session.describe(operations.map(|operation| self.details(command, operation)).collect());
        session.request(&Request::Sql { statements, commits: command.commits() })
    }

    fn details(&self, command: &Command, operation: &Operation) -> StatementDetails {
        let databases = &self.framing.databases;
        let mut details = StatementDetails::default();
        details.name = databases.template.name_of(&operation.namespace);
        details.command = Some(operation.command.clone());
        details.is_unacknowledged = command.is_unacknowledged;
        details.is_bulk_item = command.operations.len() > 1 && !command.is_in_transaction();
        details.is_conditional = operation.is_conditional && operation.statement.overwrites;
        details.is_blocking = operation.is_tailing;
        if let Some(definition) = lock(&databases.definitions).get(&operation.namespace) {
            let now = self.link.clock.system_time();
            let indexes = definition.ttl_indexes();
            let assigned = &operation.assigned;
            details.expiry = assigned.iter().find_map(|fields| lifetime(&indexes, fields, now));
            details.is_conditional |= details.expiry.is_some()
                && operation.command == "insert"
                && assigned.iter().all(|document| definition.rejects_copy_of(document));
        }
        if let Some(lease) = operation.lease(self.link.clock.system_time()) {
            details.is_conditional = true;
            details.expiry = Some(lease);
        }
        details
    }

    /// Asks the session about a command, and reports the outcome.
    fn request(&mut self, session: &mut dyn Session, command: &Command) -> io::Result<Message> {
        let body = &command.message.body;
        let decision = self.ask(session, command);
        let mut response = self.execute(session, command, decision)?;
        if command.commits() && !command.operations.iter().any(Operation::is_read) {
            self.note_write();
        }
        if let Some(id) = open_cursor(&response.body)
            && let Some(read) = command.operations.first().filter(|first| first.is_read())
        {
            lock(&self.framing.cursors).insert(id, read.clone());
        }
        let Outcome { results, error, failures } =
            Outcome::of(body, &command.operations, &response.body);
        response.body.remove(ITEM_COUNTS);
        for (index, code) in &failures {
            session.statement_failed(*index, code);
        }
        let transaction = command.state_after(error.as_deref(), decision);
        if transaction != Transaction::Open {
            self.framing.end_transaction(body);
        }
        let is_conflict = decision == Decision::Forward && error.as_deref() == Some(WRITE_CONFLICT);
        // A server that is not the primary has no other way to tell such a client.
        let closes = command.is_unacknowledged && decision != Decision::Forward && error.is_some();
        if !session.response(&Response::Sql { results, error, transaction }) || closes {
            return Err(ConnectionAborted.into());
        }
        if session.replacement_error().is_some() {
            errors::add_write_concern_error(body, &mut response.body);
        }
        if is_conflict {
            self.delay_conflict()?;
        } else if command.is_in_transaction() && transaction == Transaction::Committed {
            self.conflicts = 0;
        }
        Ok(response)
    }

    fn execute(
        &mut self,
        session: &dyn Session,
        command: &Command,
        decision: Decision,
    ) -> io::Result<Message> {
        let message = &command.message;
        let earlier_wait = self.tailing.take().filter(|_| command.is_tailing());
        let wait = earlier_wait.unwrap_or_else(|| self.link.clock.await_server());
        match decision {
            Decision::Forward => {
                let response = bulk::run(&mut self.server, message);
                self.tailing = command.is_tailing().then_some(wait);
                response
            }
            Decision::Fail(_) if session.error_kind() == ErrorKind::PartialBulk => {
                bulk::fail_item(&mut self.server, message, session.failing_statement())
            }
            Decision::Fail(_) => {
                self.abort(command)?;
                let kind = session.error_kind();
                Ok(message.response(errors::command_error(
                    kind,
                    session.error_code(),
                    &message.body,
                    command.is_tailing(),
                )))
            }
            Decision::Close => {
                // The driver sends a commit again on another connection.
                if !command.commits() {
                    self.abort(command)?;
                }
                Err(ConnectionAborted.into())
            }
        }
    }

    /// Aborts the transaction of a command, if it has one.
    fn abort(&mut self, command: &Command) -> io::Result<()> {
        if command.is_in_transaction() {
            let body = &command.message.body;
            self.framing.end_transaction(body);
            let mut abort = document!("abortTransaction" => 1);
            for name in TRANSACTION_FIELDS.into_iter().filter(|name| body.has(name)) {
                abort.set(name, body.get(name).clone());
            }
            self.server.exchange(&Message::command(ADMIN, abort))?;
        }
        Ok(())
    }

    /// The transaction of a killed client keeps its locks for a minute, and many drivers retry
    /// after a conflict without any pause. A slower response lets the clock skip that time.
    fn delay_conflict(&mut self) -> io::Result<()> {
        self.conflicts += 1;
        let delay = (self.conflicts - PROMPT_CONFLICTS) * CONFLICT_DELAY_STEP;
        if delay > 0 {
            // The server does the waiting, because a sleep of this thread would take real time.
            let _wait = self.link.clock.await_server();
            let mut hello = Message::command(ADMIN, document!("hello" => 1));
            let version = self.server.exchange(&hello)?.body.get("topologyVersion").clone();
            hello.body.set("topologyVersion", version);
            hello.body.set("maxAwaitTimeMS", delay.min(MAX_CONFLICT_DELAY).into());
            self.server.exchange(&hello)?;
        }
        Ok(())
    }
}
