//! Relays the queries of a client that has logged in.
//!
//! The server gets one Execute at a time, followed by a Flush, so the state of the transaction is
//! known before each decision. The client gets the responses at its own Flush or Sync.

use std::collections::{BTreeMap, VecDeque};
use std::io::{self, ErrorKind};
use std::sync::Arc;

use super::changes::Changes;
use super::context::Context;
use super::errors::{SERIALIZATION_FAILURE, injected, refused};
use super::message::{Message, Reader, backend, frontend, has_message, malformed, queue};
use super::portal::{Portal, Prepared};
use super::replication::{self, OBJECT_IN_USE, Stream};
use super::transaction::{Status, Tracker};
use super::values::{Capture, decode};
use crate::intercept::{Decision, Replication, Request, Response, Session, Transaction};
use crate::socket::{Link, Peer};
use crate::sql::{self, CURSOR_PREFIX, Command, Kind};

/// The number of bytes that are held back in each direction.
const MAX_HELD: usize = 4 << 20;
/// The name of the proxy's own statement and portal. It appears in the server's log.
const INJECTED: &str = "seedlog injected failure";

/// How to undo a message that the server rejects or skips.
enum Undo {
    Nothing,
    Restore { name: String, command: Option<Arc<Command>> },
}

pub struct Connection<'a> {
    client: &'a mut Peer,
    server: Peer,
    session: &'a mut dyn Session,
    context: Context,
    prepared: Prepared,
    portals: BTreeMap<String, Portal>,
    /// One entry for each Parse, Bind, Describe and Close that has no response yet.
    pending: VecDeque<Undo>,
    tracker: Tracker,
    /// Whether the last response has left an implicit transaction open.
    implicit: bool,
    /// Whether the server discards messages until Sync because of an error.
    skipping: bool,
    /// It exists from the response to START_REPLICATION until that stream is relayed.
    stream: Option<Changes>,
}

impl<'a> Connection<'a> {
    pub fn new(
        client: &'a mut Peer,
        server: Peer,
        session: &'a mut dyn Session,
        context: Context,
    ) -> Self {
        Self {
            client,
            server,
            session,
            context,
            prepared: Prepared::new(),
            portals: BTreeMap::new(),
            pending: VecDeque::new(),
            tracker: Tracker::default(),
            implicit: false,
            skipping: false,
            stream: None,
        }
    }

    pub fn run(mut self, link: &Link) -> io::Result<()> {
        while !link.is_disconnected() {
            link.note_traffic();
            if let Some(changes) = self.stream.take() {
                Stream {
                    client: self.client,
                    server: &mut self.server,
                    session: self.session,
                    changes,
                }
                .run(link)?;
            } else if has_message(&self.server) {
                let has_output = !self.client.output.is_empty();
                self.receive()?;
                if !has_output {
                    self.client.flush()?;
                }
            } else if has_message(self.client) {
                let message = Message::read(self.client)?;
                if message.kind == frontend::TERMINATE {
                    self.server.output.clear();
                    message.queue(&mut self.server);
                    return self.server.flush();
                }
                self.handle(&message)?;
            } else {
                self.client.fill_either(&mut self.server)?;
            }
        }
        Ok(())
    }

    fn handle(&mut self, message: &Message) -> io::Result<()> {
        let simple = matches!(message.kind, frontend::QUERY | frontend::FUNCTION_CALL);
        if simple || self.server.output.len() > MAX_HELD {
            self.await_pending()?;
        }
        let mut reader = Reader(&message.body);
        match message.kind {
            kind if self.skipping && kind != frontend::SYNC => {}
            frontend::SYNC | frontend::FUNCTION_CALL if self.implicit => {
                self.request(message, &[])?
            }
            frontend::SYNC | frontend::FUNCTION_CALL => {
                self.forward(message, &[])?;
                // An error without a request is not reported.
                self.tracker.response(0);
            }
            frontend::QUERY => {
                let query = reader.string().ok_or_else(malformed)?;
                let is_sql = !(self.context.is_replication && replication::is_command(query));
                let commands = if is_sql { sql::parse(query) } else { Vec::new() };
                let portals = Portal::bind_all(&commands, &self.prepared, &mut self.context);
                self.request(message, &portals)?;
            }
            frontend::EXECUTE => {
                let portal = self.portals.get_mut(&reader.name().ok_or_else(malformed)?);
                let portal = portal.map(Portal::execute).unwrap_or_default();
                self.request(message, &[portal])?;
            }
            // A client that has already sent Sync does not wait for its Flush.
            frontend::FLUSH if self.client.buffered().first() == Some(&frontend::SYNC) => {}
            frontend::FLUSH => {
                self.await_pending()?;
                self.client.flush()?;
            }
            // These are left over from a COPY that has failed.
            frontend::COPY_DATA | frontend::COPY_DONE | frontend::COPY_FAIL => {}
            kind => {
                let undo = self.define(kind, reader).ok_or_else(malformed)?;
                self.pending.push_back(undo);
                message.queue(&mut self.server);
            }
        }
        // PostgreSQL sends an error without waiting for Flush.
        if simple || message.kind == frontend::SYNC || self.skipping {
            self.client.flush()?;
        }
        Ok(())
    }

    /// Applies a Parse, Bind, Describe or Close. Returns `None` for any other or invalid message.
    fn define(&mut self, kind: u8, mut reader: Reader) -> Option<Undo> {
        match kind {
            frontend::PARSE => {
                let name = reader.name()?;
                let parsed = sql::parse(reader.string()?).swap_remove(0);
                let command = self.prepared.insert(name.clone(), parsed);
                return Some(Undo::Restore { name, command });
            }
            frontend::BIND => {
                let name = reader.name()?;
                let command = self.prepared.get(&reader.name()?).cloned().unwrap_or_default();
                let formats = reader.u16()?;
                reader.take(2 * formats)?;
                let fields = reader.row()?.into_iter();
                let values: Vec<_> = fields.map(|f| f.map(decode).unwrap_or_default()).collect();
                let portal = Portal::bind(&command, &values, &self.prepared, &mut self.context);
                self.portals.insert(name, portal);
            }
            frontend::CLOSE => {
                let is_statement = reader.take(1)? == b"S";
                let name = reader.name()?;
                if is_statement {
                    return Some(Undo::Restore { command: self.prepared.remove(&name), name });
                }
                self.portals.remove(&name);
            }
            frontend::DESCRIBE => {}
            _ => return None,
        }
        Some(Undo::Nothing)
    }

    /// Asks the session about an Execute, Query or Sync, and reports the outcome.
    fn request(&mut self, message: &Message, portals: &[Portal]) -> io::Result<()> {
        let syncs = message.kind != frontend::EXECUTE;
        let commits = self.tracker.status.commits(portals, syncs);
        let statements: Vec<_> = portals.iter().flat_map(|p| p.statements.clone()).collect();
        let count = statements.len();
        let verb = statements.iter().map(|statement| statement.verb).max();
        let refusal = portals.iter().find_map(|portal| portal.refusal.as_ref());
        if let Some(refusal) = refusal {
            tracing::debug!(%refusal, "refused a statement");
            self.session.refused(refusal);
        }
        self.session.describe(portals.iter().flat_map(|portal| portal.details.clone()).collect());
        let decision = self.session.request(&Request::Sql { statements, commits });
        let result = match decision {
            Decision::Forward => match refusal {
                Some(refusal) => self.fail(&refused(refusal), portals, commits, syncs),
                None if commits => {
                    self.context.delay_crash().and_then(|_permit| self.forward(message, portals))
                }
                None => self.forward(message, portals),
            },
            Decision::Fail(_) => {
                let code = self.session.error_code().unwrap_or(SERIALIZATION_FAILURE);
                self.fail(&injected(code, verb), portals, commits, syncs)
            }
            Decision::Close => return Err(ErrorKind::ConnectionAborted.into()),
        };
        if result.is_err() {
            // The codes are transaction_resolution_unknown and connection_failure.
            let unknown = commits && decision == Decision::Forward;
            self.tracker.fail(if unknown { "08007" } else { "08006" }.into(), true);
        }
        self.implicit = self.tracker.status == Status::Implicit;
        let response = self.tracker.response(count);
        if let Response::Sql {
            transaction: end @ (Transaction::Committed | Transaction::RolledBack),
            ..
        } = response
        {
            let is_asynchronous = self.context.end_transaction(self.tracker.status == Status::Idle);
            if is_asynchronous && end == Transaction::Committed {
                self.session.committed_asynchronously();
            }
        }
        if !self.session.response(&response) {
            return Err(ErrorKind::ConnectionAborted.into());
        }
        if self.context.is_replication
            && matches!(&response, Response::Sql { error: Some(code), .. } if code == OBJECT_IN_USE)
        {
            replication::report(self.session, Replication::InUse)?;
        }
        if result.is_err() {
            self.client.flush()?;
        }
        result
    }

    /// Sends a message, and reads the whole response even if the client has disconnected.
    fn forward(&mut self, message: &Message, portals: &[Portal]) -> io::Result<()> {
        let syncs = message.kind != frontend::EXECUTE;
        message.queue(&mut self.server);
        if !syncs {
            queue(&mut self.server, frontend::FLUSH, &[]);
        }
        self.server.flush()?;
        let is_commit = portals.iter().any(|p| matches!(p.command.kind, Kind::Commit { .. }));
        let mut portals = portals.iter();
        let mut capture = Capture::default();
        let mut copying = false;
        loop {
            if copying {
                copying = self.copy_in(&mut capture)?;
            }
            let executing = self.pending.is_empty();
            let response = self.receive()?;
            match response.kind {
                backend::DATA_ROW => capture.data_row(&response.body),
                backend::COPY_DATA => capture.copy_data(&response.body),
                backend::COPY_BOTH => {
                    self.stream = Some(Changes::new(&message.body));
                    return Ok(());
                }
                backend::COPY_IN => {
                    copying = true;
                    let _ = self.client.flush();
                }
                backend::COMMAND_COMPLETE | backend::EMPTY_QUERY | backend::PORTAL_SUSPENDED => {
                    if let Some(portal) = portals.next() {
                        self.complete(portal, &response, &mut capture);
                    }
                    if !syncs {
                        return Ok(());
                    }
                }
                backend::ERROR if syncs || response.error_field(b'V') == "FATAL" => copying = false,
                backend::ERROR => {
                    if is_commit && executing {
                        self.tracker.fail(response.error_field(b'C'), true);
                    }
                    return Ok(());
                }
                backend::READY => return Ok(()),
                _ => {}
            }
        }
    }

    fn complete(&mut self, portal: &Portal, response: &Message, capture: &mut Capture) {
        let rows = match Reader(&response.body).name() {
            Some(tag) => tag.rsplit(' ').next().and_then(|count| count.parse().ok()),
            None => Some(capture.row_count),
        };
        self.context.settings.apply(&portal.setting);
        let kind = &portal.command.kind;
        self.tracker.complete(kind, portal.results(rows, capture.finish()));
        if let Kind::Prepare { name, command } = kind {
            self.prepared.insert(name.clone(), command.clone());
        } else if let Kind::Deallocate(name) = kind {
            self.prepared.remove(name);
        } else if let Kind::DeallocateAll = kind {
            self.prepared.retain(|name, _| name.is_empty());
        }
    }

    /// Relays the data of COPY FROM until the server sends a message. Returns whether more is due.
    fn copy_in(&mut self, capture: &mut Capture) -> io::Result<bool> {
        loop {
            while has_message(self.client) {
                let message = match Message::read(self.client) {
                    Err(error) if error.kind() == ErrorKind::UnexpectedEof => {
                        let body = b"the client has disconnected\0".into();
                        Message { kind: frontend::COPY_FAIL, body }
                    }
                    read => read?,
                };
                if matches!(message.kind, frontend::FLUSH | frontend::SYNC) {
                    continue;
                }
                message.queue(&mut self.server);
                if message.kind != frontend::COPY_DATA {
                    queue(&mut self.server, frontend::FLUSH, &[]);
                    return self.server.flush().map(|()| false);
                }
                capture.copy_data(&message.body);
            }
            self.server.flush()?;
            if has_message(&self.server) {
                return Ok(true);
            }
            self.client.fill_either(&mut self.server)?;
        }
    }

    /// Causes a real error in the server, and presents it as `error`.
    fn fail(
        &mut self,
        error: &Message,
        portals: &[Portal],
        commits: bool,
        syncs: bool,
    ) -> io::Result<()> {
        if self.context.is_replication {
            // Its server does not accept the extended query protocol.
            error.queue(self.client);
            return Err(ErrorKind::ConnectionAborted.into());
        }
        self.await_pending()?;
        if !self.skipping {
            if !commits {
                self.open_blocks(&portals[..portals.len().saturating_sub(1)]);
            } else if self.tracker.status.in_block() {
                self.inject("ROLLBACK");
            }
            // This portal does not exist.
            queue(&mut self.server, frontend::EXECUTE, format!("{INJECTED}\0\0\0\0\0").as_bytes());
            self.server.flush()?;
            loop {
                let message = Message::read(&mut self.server)?;
                match message.kind {
                    backend::ERROR => break,
                    backend::NOTIFICATION | backend::PARAMETER_STATUS => message.queue(self.client),
                    _ => {}
                }
            }
            error.queue(self.client);
            self.tracker.fail(error.error_field(b'C'), commits);
            self.skipping = true;
        }
        if syncs {
            self.forward(&Message { kind: frontend::SYNC, body: Vec::new() }, &[])?;
        }
        Ok(())
    }

    /// Runs the leading BEGIN and SAVEPOINT of a failing query, which the client will roll back.
    fn open_blocks(&mut self, portals: &[Portal]) {
        for portal in portals {
            match (&portal.command.kind, self.tracker.status) {
                (Kind::Begin, Status::Idle | Status::Implicit) => self.inject("BEGIN"),
                (Kind::Savepoint(name), Status::Explicit) => {
                    self.inject(&format!("SAVEPOINT \"{}\"", name.replace('"', "\"\"")));
                }
                _ => return,
            }
            self.tracker.complete(&portal.command.kind, Vec::new());
        }
    }

    /// Queues a statement. A simple query would destroy the client's unnamed statement.
    fn inject(&mut self, sql: &str) {
        let mut send = |kind, body: String| queue(&mut self.server, kind, body.as_bytes());
        send(frontend::PARSE, format!("{INJECTED}\0{sql}\0\0\0"));
        send(frontend::BIND, format!("{INJECTED}\0{INJECTED}\0\0\0\0\0\0\0"));
        send(frontend::EXECUTE, format!("{INJECTED}\0\0\0\0\0"));
        send(frontend::CLOSE, format!("P{INJECTED}\0"));
        send(frontend::CLOSE, format!("S{INJECTED}\0"));
    }

    fn await_pending(&mut self) -> io::Result<()> {
        if !self.pending.is_empty() {
            queue(&mut self.server, frontend::FLUSH, &[]);
            self.server.flush()?;
        }
        while !self.pending.is_empty() {
            self.receive()?;
        }
        Ok(())
    }

    /// Reads a message of the server, and queues it for the client.
    fn receive(&mut self) -> io::Result<Message> {
        let message = Message::read(&mut self.server)?;
        match message.kind {
            kind if backend::ACKNOWLEDGMENTS.contains(&kind) => {
                self.pending.pop_front();
            }
            backend::ERROR => {
                self.skipping = true;
                self.tracker.fail(message.error_field(b'C'), false);
                for undo in self.pending.drain(..).rev() {
                    if let Undo::Restore { name, command } = undo {
                        self.prepared.remove(&name);
                        self.prepared.extend(command.map(|command| (name, command)));
                    }
                }
            }
            backend::READY => {
                self.skipping = false;
                self.tracker.ready(&message.body);
                if self.tracker.status == Status::Idle {
                    self.portals.clear();
                    self.prepared.split_off(CURSOR_PREFIX);
                }
            }
            _ => {}
        }
        if self.client.output.len() > MAX_HELD && message.kind != backend::READY {
            let _ = self.client.flush();
        }
        message.queue(self.client);
        Ok(message)
    }
}
