//! Relays a logical replication stream, and reports the uses of a replication slot as reads.

use std::io::{self, ErrorKind};

use seedlog_postgres::sql::{Usage, tokenize};

use super::changes::Changes;
use super::message::{Message, backend, frontend, has_message};
use super::values::Values;
use crate::intercept::{
    Decision, Replication, Request, Response, Session, Statement, StatementDetails,
    StatementResult, Transaction, Verb,
};
use crate::socket::{Link, Peer};

/// The name of a slot may differ between trials, so all slots are one object.
const OBJECT: &str = "replication slot";
pub const OBJECT_IN_USE: &str = "55006";
const COMMANDS: &str = "alter_replication_slot create_replication_slot drop_replication_slot \
    identify_system read_replication_slot start_replication timeline_history";

/// Returns whether a query is a command of the replication protocol, which changes no rows.
pub fn is_command(query: &[u8]) -> bool {
    tokenize(query).first().is_some_and(|first| first.is(COMMANDS))
}

/// Returns what the functions in a statement do with a slot.
pub fn uses_of(usage: &Usage) -> &'static [Replication] {
    for function in usage.names.iter().filter(|name| name.has_arguments) {
        if function.object.starts_with("pg_logical_slot_get_") {
            return &[Replication::Change, Replication::Confirmation];
        } else if function.object.starts_with("pg_logical_slot_peek_") {
            return &[Replication::Change];
        } else if function.object == "pg_replication_slot_advance" {
            return &[Replication::Confirmation];
        }
    }
    &[]
}

pub fn statement() -> Statement {
    Statement {
        verb: Verb::Select,
        object: OBJECT.into(),
        values: Vec::new(),
        filter: Vec::new(),
        overwrites: false,
    }
}

pub fn details(kind: Replication) -> StatementDetails {
    let command = match kind {
        Replication::Change => "READ",
        Replication::Confirmation => "CONFIRM",
        Replication::Start | Replication::InUse | _ => "START",
    };
    StatementDetails {
        name: OBJECT.into(),
        command: Some(command.into()),
        replication: Some(kind),
        ..StatementDetails::default()
    }
}

/// A connection on which the server has accepted START_REPLICATION.
pub struct Stream<'a> {
    pub client: &'a mut Peer,
    pub server: &'a mut Peer,
    pub session: &'a mut dyn Session,
    pub changes: Changes,
}

impl Stream<'_> {
    /// Returns when the server is ready for another command.
    pub fn run(mut self, link: &Link) -> io::Result<()> {
        report(self.session, Replication::Start)?;
        while !link.is_disconnected() {
            link.note_traffic();
            if has_message(self.client) {
                self.relay_to_server()?;
            } else if !has_message(self.server) {
                self.client.fill_either(self.server)?;
            } else if self.relay_to_client()? == backend::READY {
                break;
            }
        }
        Ok(())
    }

    fn relay_to_server(&mut self) -> io::Result<()> {
        let message = Message::read(self.client)?;
        let confirmed = match message.kind {
            frontend::COPY_DATA => self.changes.confirm(&message.body),
            frontend::COPY_DONE | frontend::TERMINATE => Vec::new(),
            // The server would run it after the stream, where no session would see it.
            _ => return Err(ErrorKind::ConnectionAborted.into()),
        };
        message.queue(self.server);
        if confirmed.is_empty() {
            keep_open(self.session.heartbeat())?;
            return self.server.flush();
        }
        request(self.session, Replication::Confirmation)?;
        self.server.flush()?;
        response(self.session, result_of(confirmed))
    }

    /// Returns the type of the message.
    fn relay_to_client(&mut self) -> io::Result<u8> {
        let message = Message::read(self.server)?;
        if message.kind == backend::COPY_DATA
            && let Some(change) = self.changes.receive(&message.body)
        {
            request(self.session, Replication::Change)?;
            response(self.session, result_of(vec![change]))?;
        } else {
            keep_open(self.session.heartbeat())?;
        }
        message.queue(self.client);
        self.client.flush()?;
        Ok(message.kind)
    }
}

/// Reports the outcome of START_REPLICATION.
pub fn report(session: &mut dyn Session, kind: Replication) -> io::Result<()> {
    request(session, kind)?;
    response(session, StatementResult::default())
}

fn request(session: &mut dyn Session, kind: Replication) -> io::Result<()> {
    session.describe(vec![details(kind)]);
    let request = Request::Sql { statements: vec![statement()], commits: true };
    keep_open(session.request(&request) == Decision::Forward)
}

fn response(session: &mut dyn Session, result: StatementResult) -> io::Result<()> {
    let transaction = Transaction::Committed;
    keep_open(session.response(&Response::Sql { results: vec![result], error: None, transaction }))
}

fn result_of(changes: Vec<Values>) -> StatementResult {
    let rows = changes.len().try_into().ok();
    StatementResult { rows, values: changes.into_iter().flatten().collect() }
}

fn keep_open(is_allowed: bool) -> io::Result<()> {
    if is_allowed { Ok(()) } else { Err(ErrorKind::ConnectionAborted.into()) }
}
