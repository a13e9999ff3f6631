//! Relays the requests of one client.
//!
//! The server gets one statement at a time, also of a query that has several, so the state of the
//! transaction is known before each decision.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use seedlog_proxy::{
    Decision, ErrorKind, Link, Request, Response, Session, StatementResult, Transaction, lock,
};

use super::bound::{Bound, Context};
use super::prepared::Prepared;
use super::relay::{Capture, Relay};
use super::transaction::Tracker;
use crate::mysql::changes::{OpenWrites, Written};
use crate::mysql::client::quoted;
use crate::mysql::databases::Databases;
use crate::mysql::errors::{
    LOST_CONNECTION, MISSING_PRIVILEGE, UNKNOWN_DATABASE, UNKNOWN_TABLE, injected,
};
use crate::mysql::programs::APPLICATION_USER;
use crate::mysql::statement::{Control, Parsed, Piece, split};
use crate::mysql::wire::handshake::{Greeting, Login, capability, finish_login};
use crate::mysql::wire::packet::{Channel, Cursor, command, malformed, request};
use crate::mysql::wire::response::{
    OK, Outcome, Part, Status, parse_outcome, read_list, read_results,
};
use crate::mysql::wire::values::Value;

/// In MariaDB, this ID means the statement that was prepared last.
const LAST_STATEMENT: u64 = 0xffff_ffff;
const MULTI_STATEMENTS_ON: u64 = 0;
const NOT_PERMITTED: &str = "a statement needs an administrative privilege, which the application \
    does not have; move SET GLOBAL and DEFINER clauses to the file of --mysql; the binary log is \
    not available";

pub struct Connection<'a> {
    client: Channel,
    server: Channel,
    session: &'a mut dyn Session,
    databases: &'a Databases,
    login: Login,
    allows_multi_statements: bool,
    context: Context,
    tracker: Tracker,
    writes: Option<OpenWrites>,
    prepared: BTreeMap<u64, Prepared>,
    last_prepared: Option<u64>,
}

impl<'a> Connection<'a> {
    pub fn new(
        client: Channel,
        server: Channel,
        session: &'a mut dyn Session,
        databases: &'a Databases,
        login: Login,
    ) -> Self {
        let counts_found_rows = login.has(capability::FOUND_ROWS);
        Self {
            client,
            server,
            session,
            databases,
            allows_multi_statements: login.has(capability::MULTI_STATEMENTS),
            login,
            context: Context { counts_found_rows, ..Context::default() },
            tracker: Tracker::default(),
            writes: None,
            prepared: BTreeMap::new(),
            last_prepared: None,
        }
    }

    pub fn run(mut self, link: &Link, greeting: &Greeting) -> io::Result<()> {
        self.accept_login(greeting)?;
        self.server.send(&self.login.packet(APPLICATION_USER, greeting))?;
        let outcome = finish_login(&mut self.server)?;
        self.queue_outcome(&outcome);
        self.client.peer.flush()?;
        self.tracker.status = outcome.map_err(io::Error::other)?.status;
        while !link.is_disconnected() {
            link.note_traffic();
            if self.server.has_input() {
                // The server has ended the session, and may say why.
                return link.client.write(self.server.peer.buffered());
            } else if self.client.has_input() {
                let packet = self.client.read()?;
                if packet == [command::QUIT] {
                    return self.server.send_request(&packet);
                }
                self.handle(packet, greeting)?;
                self.client.peer.flush()?;
            } else {
                self.client.peer.fill_either(&mut self.server.peer)?;
            }
        }
        Ok(())
    }

    fn accept_login(&mut self, greeting: &Greeting) -> io::Result<()> {
        self.login.database = self.resolve(&self.login.database)?;
        self.context.database.clone_from(&self.login.database);
        self.login.accept(&mut self.client, greeting)
    }

    fn resolve(&self, database: &str) -> io::Result<String> {
        self.databases.resolve(database).map_err(|error| {
            io::Error::other(format!(
                "cannot provide the database {database}: {error}; name it with USE in the file of \
                --mysql"
            ))
        })
    }

    fn handle(&mut self, packet: Vec<u8>, greeting: &Greeting) -> io::Result<()> {
        let mut arguments = Cursor(&packet);
        match arguments.byte().ok_or_else(malformed)? {
            command::QUERY => self.query(arguments.0),
            command::INIT_DB => {
                let name = String::from_utf8_lossy(arguments.0);
                self.query(format!("USE {}", quoted(&name)).as_bytes())
            }
            command::PREPARE => self.prepare(&packet),
            command::EXECUTE
            | command::FETCH
            | command::SEND_LONG_DATA
            | command::RESET_STATEMENT
            | command::CLOSE_STATEMENT => {
                let id = arguments.integer(4).ok_or_else(malformed)?;
                let id = self.last_prepared.filter(|_| id == LAST_STATEMENT).unwrap_or(id);
                self.use_prepared(id, packet)
            }
            command::RESET_CONNECTION => self.reset(packet),
            command::CHANGE_USER => {
                self.login.change_user(arguments).ok_or_else(malformed)?;
                self.accept_login(greeting)?;
                self.reset(self.login.change_user_packet(APPLICATION_USER, greeting))
            }
            command::SET_OPTION => {
                self.allows_multi_statements = arguments.integer(2) == Some(MULTI_STATEMENTS_ON);
                self.relay(&Parsed::default(), packet)
            }
            command::STATISTICS => {
                self.server.send_request(&packet)?;
                self.client.send(&self.server.read()?)
            }
            command::PING | command::FIELD_LIST => self.relay(&Parsed::default(), packet),
            _ => self.relay(&Parsed::unknown("command"), packet),
        }
    }

    fn split<'sql>(&self, sql: &'sql [u8]) -> Vec<Piece<'sql>> {
        split(sql, !self.tracker.status.has(Status::NO_BACKSLASH_ESCAPES))
    }

    fn query(&mut self, sql: &[u8]) -> io::Result<()> {
        let mut pieces = self.split(sql);
        if pieces.len() < 2 || !self.allows_multi_statements {
            let parsed = pieces.into_iter().next().map(|piece| piece.parsed).unwrap_or_default();
            pieces = vec![Piece { text: sql, parsed }];
        }
        let mut pieces = pieces.into_iter().peekable();
        while let Some(Piece { text, mut parsed }) = pieces.next() {
            let mut packet = request(command::QUERY, text);
            if let Control::Use(name) = &mut parsed.control {
                *name = self.resolve(name)?;
                packet = request(command::INIT_DB, name.as_bytes());
            } else if let Some(name) = &parsed.required_database {
                self.resolve(name)?;
            }
            match self.exchange(&parsed, &[], &[packet], &mut Capture::default())? {
                Ok(mut end) if pieces.peek().is_some() => {
                    end.announce_more_results();
                    self.client.queue(&end.packet);
                }
                outcome => {
                    self.queue_outcome(&outcome);
                    break;
                }
            }
        }
        Ok(())
    }

    fn prepare(&mut self, packet: &[u8]) -> io::Result<()> {
        if !self.session.heartbeat() {
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        let _wait = self.databases.clock.await_server();
        self.last_prepared = None;
        self.server.send_request(packet)?;
        let first = self.server.read()?;
        self.client.queue(&first);
        let piece = self.split(&packet[1..]).into_iter().next();
        let parsed = piece.map(|piece| piece.parsed).unwrap_or_default();
        let Some(mut fields) = first.strip_prefix(&[OK]).map(Cursor) else {
            self.explain(parse_outcome(&first)?.err().ok_or_else(malformed)?.code, &parsed);
            return Ok(());
        };
        let id = fields.integer(4).ok_or_else(malformed)?;
        let columns = fields.size(2).ok_or_else(malformed)?;
        let parameters = fields.size(2).ok_or_else(malformed)?;
        // An EOF packet follows each list of definitions that is not empty.
        for _ in 0..parameters + parameters.min(1) + columns + columns.min(1) {
            self.client.queue(&self.server.read()?);
        }
        self.prepared.insert(id, Prepared::new(parsed, parameters));
        self.last_prepared = Some(id);
        Ok(())
    }

    fn use_prepared(&mut self, id: u64, packet: Vec<u8>) -> io::Result<()> {
        // The server rejects an unknown ID.
        let mut prepared = self.prepared.remove(&id).unwrap_or_default();
        match packet[0] {
            command::CLOSE_STATEMENT => return self.server.send_request(&packet),
            command::SEND_LONG_DATA => prepared.long_data.push(packet),
            command::RESET_STATEMENT => {
                prepared.long_data.clear();
                self.relay(&Parsed::default(), packet)?;
            }
            command::FETCH => self.execute(&mut prepared, &[packet])?,
            _ => {
                let packet = prepared.bind(&packet).unwrap_or(packet);
                let mut packets = std::mem::take(&mut prepared.long_data);
                packets.push(packet);
                prepared.columns.clear();
                self.execute(&mut prepared, &packets)?;
            }
        }
        self.prepared.insert(id, prepared);
        Ok(())
    }

    fn execute(&mut self, prepared: &mut Prepared, packets: &[Vec<u8>]) -> io::Result<()> {
        let mut capture = Capture::binary(std::mem::take(&mut prepared.columns));
        let outcome =
            self.exchange(&prepared.parsed, &prepared.parameters, packets, &mut capture)?;
        prepared.columns = capture.columns;
        self.queue_outcome(&outcome);
        Ok(())
    }

    fn reset(&mut self, packet: Vec<u8>) -> io::Result<()> {
        self.prepared.clear();
        self.context.variables.clear();
        self.relay(&Parsed { control: Control::Rollback, ..Parsed::default() }, packet)
    }

    fn relay(&mut self, parsed: &Parsed, packet: Vec<u8>) -> io::Result<()> {
        let outcome = self.exchange(parsed, &[], &[packet], &mut Capture::default())?;
        self.queue_outcome(&outcome);
        Ok(())
    }

    fn queue_outcome(&mut self, outcome: &Outcome) {
        match outcome {
            Ok(end) => self.client.queue(&end.packet),
            Err(error) => self.client.queue(&error.packet()),
        }
    }

    /// Asks the session about a statement, and reports what became of it. Queues its response
    /// except for the last packet.
    fn exchange(
        &mut self,
        parsed: &Parsed,
        parameters: &[Value],
        packets: &[Vec<u8>],
        capture: &mut Capture,
    ) -> io::Result<Outcome> {
        // A migration would otherwise read the catalog again after each of its definitions.
        let catalog = if parsed.accesses.is_empty() && parsed.words.called.is_empty() {
            Arc::default()
        } else {
            self.databases.catalog().map_err(io::Error::other)?
        };
        let mut bound = Bound::new(parsed, parameters, &catalog, &mut self.context);
        let commits = self.tracker.commits(&bound);
        self.session.describe(std::mem::take(&mut bound.details));
        let statements = bound.statements.clone();
        let decision = self.session.request(&Request::Sql { statements, commits });
        let outcome = match decision {
            Decision::Forward => self.forward(&bound, packets, capture),
            Decision::Fail(_) => self.inject(commits && parsed.control != Control::None),
            Decision::Close => return Err(io::ErrorKind::ConnectionAborted.into()),
        };
        let response = self.response(&bound, &outcome, decision, capture);
        if !self.tracker.is_open() {
            self.writes = None;
        } else if let Some(ended) = self.writes.take_if(|_| commits) {
            // A procedure may have written again after its commit.
            let written = lock(&ended).clone();
            self.register(&written);
        }
        if !self.session.response(&response) {
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        outcome
    }

    fn register(&mut self, written: &Written) {
        if *written != Written::default() {
            lock(self.writes.get_or_insert_with(|| self.databases.changes.begin())).add(written);
        }
    }

    /// Sends a request, and reads the whole response even if the client has disconnected.
    fn forward(
        &mut self,
        bound: &Bound,
        packets: &[Vec<u8>],
        capture: &mut Capture,
    ) -> io::Result<Outcome> {
        let _wait = self.databases.clock.await_server();
        self.register(&bound.written);
        let server = &mut self.server;
        packets.iter().try_for_each(|packet| server.send_request(packet))?;
        let mut relay = Relay { client: &mut self.client, capture };
        let outcome = match packets[0][0] {
            command::FETCH => read_list(server, Part::Row, &mut relay),
            command::FIELD_LIST => read_list(server, Part::Column, &mut relay),
            command::CHANGE_USER => finish_login(server),
            _ => read_results(server, &mut relay),
        }?;
        if bound.written.is_everything {
            self.databases.invalidate_catalog();
        }
        match &outcome {
            Ok(end) => self.tracker.status = end.status,
            Err(error) => {
                self.explain(error.code, bound.parsed);
                // An error has no status. The ping fails if the error has ended the session.
                self.tracker.status = self.run_hidden(&[command::PING]).unwrap_or_default();
            }
        }
        Ok(outcome)
    }

    /// Reports an error that may be due to the setup of the private server.
    fn explain(&mut self, code: u16, parsed: &Parsed) {
        if code == MISSING_PRIVILEGE {
            self.session.problem(NOT_PERMITTED);
        } else if matches!(code, UNKNOWN_DATABASE | UNKNOWN_TABLE)
            && let Some(name) =
                parsed.accesses.iter().find_map(|access| access.name.schema.as_ref())
            && !name.eq_ignore_ascii_case(&self.context.database)
        {
            self.session.problem(&format!(
                "a statement did not find its table in the database {name}; if the file of --mysql \
                creates that table, begin the file with `USE {name};`"
            ));
        }
    }

    /// Leaves the session as a real error does: only a deadlock or a failed commit rolls back more
    /// than the statement.
    fn inject(&mut self, is_commit: bool) -> io::Result<Outcome> {
        let kind = self.session.error_kind();
        if kind == ErrorKind::Conflict || is_commit {
            let rollback = request(command::QUERY, b"ROLLBACK AND NO CHAIN NO RELEASE");
            self.tracker.status = self.run_hidden(&rollback)?;
        }
        Ok(Err(injected(kind, self.session.error_code())))
    }

    /// Runs a request of the proxy's own.
    fn run_hidden(&mut self, packet: &[u8]) -> io::Result<Status> {
        let _wait = self.databases.clock.await_server();
        self.server.send_request(packet)?;
        Ok(parse_outcome(&self.server.read()?)?.map_err(io::Error::other)?.status)
    }

    fn response(
        &mut self,
        bound: &Bound,
        outcome: &io::Result<Outcome>,
        decision: Decision,
        capture: &mut Capture,
    ) -> Response {
        let control = &bound.parsed.control;
        let count = bound.statements.len();
        let code = match outcome {
            Ok(Ok(end)) => {
                if let Control::Use(name) = control {
                    self.context.database.clone_from(name);
                }
                let results = bound.results(end, capture, &self.context);
                let transaction = self.tracker.succeed(bound);
                return Response::Sql { results, error: None, transaction };
            }
            Ok(Err(error)) => error.code,
            Err(_) => {
                self.tracker.status = Status::default();
                LOST_CONNECTION
            }
        };
        let results = vec![StatementResult { rows: Some(0), values: Vec::new() }; count];
        let transaction = self.tracker.fail(count);
        // An implicit commit precedes the error of its statement.
        let has_run = decision == Decision::Forward && outcome.is_ok();
        if has_run && *control == Control::ImplicitCommit && !self.tracker.is_open() {
            (0..count).for_each(|index| self.session.statement_failed(index, &code.to_string()));
            return Response::Sql { results, error: None, transaction: Transaction::Committed };
        }
        Response::Sql { results, error: Some(code.to_string()), transaction }
    }
}
