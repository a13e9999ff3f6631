//! Relays the commands of a client one at a time. MULTI and its commands are one request at EXEC.

use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, Mutex};

pub use seedlog_catalog::stores::WATCH_FAILED;
use seedlog_proxy::resp::{Value, number};
use seedlog_proxy::{
    Address, Decision, ErrorKind, Framing, Link, Peer, Request, Response, Session, TLS_HANDSHAKE,
    Transaction, invalid, lock,
};

use super::catalog::Catalog;
use super::client::Message;
use super::command::Command;
use super::journal::Located;
use super::statements::Description;
use super::tracker::Tracker;

pub const REMOTE_COMMANDS: [&str; 3] = ["MIGRATE", "REPLICAOF", "SLAVEOF"];
const EXEC_ABORTED: &str = "EXECABORT Transaction discarded because of: ";
const MAX_INLINE_COMMAND: usize = 64 << 10;
/// The argument of the proxy's own PING, whose reply follows those to all earlier commands.
const BARRIER: &[u8] = b"seedlog barrier";

pub struct RedisFraming {
    pub address: Address,
    pub catalog: Arc<Catalog>,
    pub tracker: Mutex<Tracker>,
}

impl Framing for RedisFraming {
    fn serve(&self, link: &Link, session: &mut dyn Session) -> io::Result<()> {
        let mut connection = Connection {
            shared: self,
            link,
            session,
            client: Peer::new(link.client.clone()),
            server: link.connect_peer(&self.address)?,
            state: State::default(),
            is_pipelined: false,
        };
        let result = connection.run();
        if let Err(error) = &result
            && matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::FileTooLarge)
        {
            connection.session.problem(&error.to_string());
        }
        result.and(connection.client.flush())
    }
}

/// The mode of CLIENT REPLY. The server always replies to the proxy.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Replies {
    #[default]
    On,
    Off,
    SkipNext,
}

/// What RESET clears.
#[derive(Default)]
struct State {
    database: u32,
    uses_resp3: bool,
    /// Whether it has subscriptions in RESP2, where messages look like replies.
    is_subscriber: bool,
    replies: Replies,
    watched: BTreeSet<Vec<u8>>,
    /// The commands since MULTI.
    queue: Option<Vec<Located>>,
}

struct Outcome {
    reply: Message,
    changes: Vec<Located>,
}

struct Connection<'a> {
    shared: &'a RedisFraming,
    link: &'a Link,
    session: &'a mut dyn Session,
    client: Peer,
    server: Peer,
    state: State,
    /// Whether the current command has arrived together with another.
    is_pipelined: bool,
}

fn closed() -> io::Error {
    io::ErrorKind::ConnectionAborted.into()
}

/// Accepts any login, and keeps a client from changing the settings that the test relies on.
pub fn rewritten(mut command: Command) -> Command {
    match command.name.as_str() {
        "AUTH" => return Command::new("AUTH", &[b"default", b"any"]),
        "HELLO" if let Some(index) = command.option(1, "AUTH") => {
            command.arguments.drain(index..command.arguments.len().min(index + 3));
        }
        "CONFIG" if command.has_word(0, "SET") => {
            let setting = match command.option(1, "notify-keyspace-events") {
                Some(index) => [command.argument(index), command.argument(index + 1)],
                None => [b"maxmemory".as_slice(), b"0"],
            };
            return Command::new("CONFIG", &[b"SET", setting[0], setting[1]]);
        }
        _ => {}
    }
    command
}

fn error_code(reply: &Value) -> Option<String> {
    let Value::Error(text) = reply else { return None };
    let text = String::from_utf8_lossy(text);
    let cause = text.strip_prefix(EXEC_ABORTED).unwrap_or(&text);
    // A script can return any text, which may have the application's data.
    let code =
        cause.split(' ').next().filter(|code| code.bytes().all(|byte| byte.is_ascii_uppercase()));
    Some(code.unwrap_or("ERR").into())
}

fn error_text(kind: ErrorKind, code: Option<&str>) -> &'static str {
    match code {
        Some("MISCONF") => "MISCONF Errors writing to the AOF file: No space left on device",
        Some("NOREPLICAS") => "NOREPLICAS Not enough good replicas to write.",
        Some("BUSY") => {
            "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE."
        }
        Some("MASTERDOWN") => {
            "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'."
        }
        _ if kind == ErrorKind::PrimaryReplaced => "LOADING Redis is loading the dataset in memory",
        _ if kind == ErrorKind::PartialBulk => {
            "OOM command not allowed when used memory > 'maxmemory'."
        }
        _ => "READONLY You can't write against a read only replica.",
    }
}

impl Connection<'_> {
    fn run(&mut self) -> io::Result<()> {
        while !self.link.is_disconnected() {
            if !self.server.buffered().is_empty() {
                self.client.output.extend(Message::read(&mut self.server)?.bytes);
            } else if !self.client.buffered().is_empty() {
                self.link.note_traffic();
                if let Some(command) = self.read_command()? {
                    let has_more = !self.client.buffered().is_empty();
                    self.is_pipelined |= has_more;
                    self.handle(rewritten(command))?;
                    self.is_pipelined = has_more;
                }
            } else if self.client.ended || self.server.ended {
                break;
            } else {
                self.client.fill_either(&mut self.server)?;
            }
            self.link.note_traffic();
            self.client.flush()?;
        }
        Ok(())
    }

    fn read_command(&mut self) -> io::Result<Option<Command>> {
        let first = self.client.peek(1)?[0];
        if first == TLS_HANDSHAKE {
            self.session.started_tls();
            return Err(invalid("the client uses TLS; turn that off, and use redis:// in its URL"));
        } else if first == b'*' {
            let command = Command::from_value(&Message::read(&mut self.client)?.value);
            return command.map(Some).ok_or_else(|| invalid("a request is not a command"));
        }
        for length in 1..=MAX_INLINE_COMMAND {
            if self.client.peek(length)?[length - 1] == b'\n' {
                let command = Command::from_line(self.client.take(length)?);
                return command.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error));
            }
        }
        Err(invalid("an inline command exceeds the limit of 64 KiB"))
    }

    fn handle(&mut self, command: Command) -> io::Result<()> {
        self.inspect(&command);
        if command.name == "CLIENT" && command.has_word(0, "REPLY") {
            self.state.replies = match command.argument(1).to_ascii_uppercase().as_slice() {
                b"SKIP" if self.state.replies != Replies::Off => Replies::SkipNext,
                b"SKIP" | b"OFF" => Replies::Off,
                _ => {
                    self.client.output.extend(b"+OK\r\n");
                    Replies::On
                }
            };
            return Ok(());
        }
        let is_queued = self.state.queue.is_some();
        if self.state.is_subscriber || (command.name.ends_with("SUBSCRIBE") && !is_queued) {
            return self.relay_subscription(&command);
        }
        let reply = if let Some(queue) = self.state.queue.take_if(|_| command.name == "EXEC") {
            let reply = self.request(&command, &queue)?;
            self.state.watched.clear();
            reply
        } else if is_queued || self.lacks_script(&command)? {
            self.request(&command, &[])?
        } else {
            let sent = Located { database: self.state.database, command: command.clone() };
            self.request(&command, &[sent])?
        };
        if !matches!(reply.value, Value::Error(_)) {
            self.update_state(command);
        }
        match self.state.replies {
            Replies::On => self.client.output.extend(reply.bytes),
            Replies::SkipNext => self.state.replies = Replies::On,
            Replies::Off => {}
        }
        Ok(())
    }

    /// Notes the source of a script, and reports a command that cannot work.
    fn inspect(&mut self, command: &Command) {
        match command.name.as_str() {
            "EVAL" | "EVALSHA" | "FCALL" | "SCRIPT" | "FUNCTION" => {
                lock(&self.shared.tracker).note_script(command);
            }
            "CLUSTER" | "SENTINEL" => self.session.problem(
                "the client expects Cluster or Sentinel; configure it for one server, {redis}",
            ),
            name if REMOTE_COMMANDS.contains(&name) => {
                self.session.refused_remote(&format!("{name} would reach another server"));
            }
            name if !self.shared.catalog.knows(command) => self.session.problem(&format!(
                "the private server does not have the command {name:.32}; for a server with \
                 modules, use --tcp"
            )),
            _ => {}
        }
    }

    /// Returns whether a command will get NOSCRIPT, after which its client sends the source.
    fn lacks_script(&self, command: &Command) -> io::Result<bool> {
        Ok(command.name.starts_with("EVALSHA")
            && !lock(&self.shared.tracker).has_script(command.argument(0))?)
    }

    fn update_state(&mut self, command: Command) {
        let state = &mut self.state;
        match command.name.as_str() {
            "RESET" => *state = State::default(),
            "DISCARD" => {
                state.queue = None;
                state.watched.clear();
            }
            _ if let Some(queue) = &mut state.queue => {
                let database = queue.last().map_or(state.database, database_after);
                queue.push(Located { database, command });
            }
            "MULTI" => state.queue = Some(Vec::new()),
            "WATCH" => state.watched.extend(command.arguments),
            "UNWATCH" => state.watched.clear(),
            "HELLO" if !command.arguments.is_empty() => state.uses_resp3 = command.has_word(0, "3"),
            _ => {}
        }
    }

    /// Relays a command that has any number of replies.
    fn relay_subscription(&mut self, command: &Command) -> io::Result<()> {
        if !self.session.heartbeat() {
            return Err(closed());
        } else if command.name == "RESET" {
            self.state = State::default();
        }
        command.encode(&mut self.server.output);
        self.send(&Command::new("PING", &[BARRIER]))?;
        loop {
            let Message { value, bytes } = Message::read(&mut self.server)?;
            if value.items().last().unwrap_or(&value).text() == Some(BARRIER) {
                self.state.is_subscriber = matches!(value, Value::Array(_));
                return Ok(());
            }
            self.client.output.extend(bytes);
        }
    }

    /// Lets the session decide about a command, which makes the server run `request`.
    fn request(&mut self, command: &Command, request: &[Located]) -> io::Result<Message> {
        let mut description =
            Description::of(request, &self.shared.catalog, self.link.clock.system_time());
        if command.name == "EXEC" {
            description.set_transaction(&self.state.watched);
        }
        for details in &mut description.details {
            details.is_bulk_item &= self.is_pipelined;
            details.is_unacknowledged = self.state.replies != Replies::On;
        }
        let commits = !description.statements.is_empty();
        self.session.describe(description.details.clone());
        let statements = description.statements.clone();
        let outcome = match self.session.request(&Request::Sql { statements, commits }) {
            Decision::Close => return Err(closed()),
            // A replica and a loading server accept messages.
            Decision::Fail(_) if commits && !command.is_publication() => {
                Outcome { reply: self.reject(command)?, changes: Vec::new() }
            }
            Decision::Fail(_) | Decision::Forward => self.execute(command, request)?,
        };
        let response = self.record(command, request, &description, &outcome);
        if self.session.response(&response) { Ok(outcome.reply) } else { Err(closed()) }
    }

    fn record(
        &mut self,
        command: &Command,
        request: &[Located],
        description: &Description,
        Outcome { reply, changes }: &Outcome,
    ) -> Response {
        let catalog = &self.shared.catalog;
        let is_exec = command.name == "EXEC";
        let replies =
            if is_exec { reply.value.items() } else { std::slice::from_ref(&reply.value) };
        for (sent, reply) in request.iter().zip(replies) {
            if matches!(reply, Value::Error(_)) {
                continue;
            }
            self.state.database = database_after(sent);
            if sent.command.is_publication() {
                lock(&self.shared.tracker).keyspace.add_publication(&sent.command);
            }
        }
        let has_conflict = is_exec && reply.value == Value::Null;
        let error = if has_conflict { Some(WATCH_FAILED.into()) } else { error_code(&reply.value) };
        // Neither a transaction nor a script is rolled back when one of its commands fails.
        let error = error.filter(|_| changes.is_empty());
        if error.is_none() {
            for (index, source) in description.sources.iter().enumerate() {
                if let Some(code) = replies.get(source.command).and_then(error_code) {
                    self.session.statement_failed(index, &code);
                }
            }
        }
        let nested =
            Description::of_scripts(request, changes, catalog, self.link.clock.system_time());
        if !nested.statements.is_empty() {
            self.session.nested(&nested.statements, &nested.details);
        }
        Response::Sql {
            results: description.results(request, replies, changes, catalog),
            transaction: if error.is_some() {
                Transaction::RolledBack
            } else {
                Transaction::Committed
            },
            error,
        }
    }

    /// Returns the error that the session has chosen.
    fn reject(&mut self, command: &Command) -> io::Result<Message> {
        let kind = self.session.error_kind();
        let text = error_text(kind, self.session.error_code());
        if command.name != "EXEC" {
            return Ok(Message::error(text));
        }
        self.call(&Command::new("DISCARD", &[]))?;
        if kind == ErrorKind::Conflict {
            let null = if self.state.uses_resp3 { "_\r\n" } else { "*-1\r\n" };
            return Ok(Message { value: Value::Null, bytes: null.into() });
        }
        Ok(Message::error(&format!("{EXEC_ABORTED}{text}")))
    }

    fn execute(&mut self, command: &Command, request: &[Located]) -> io::Result<Outcome> {
        let RedisFraming { catalog, tracker, .. } = self.shared;
        if !request.is_empty() && catalog.may_block(command) {
            return Ok(Outcome { reply: self.call_blocking(command)?, changes: Vec::new() });
        } else if !request.iter().any(|sent| catalog.may_write(&sent.command)) {
            return Ok(Outcome { reply: self.call(command)?, changes: Vec::new() });
        }
        let mut tracker = lock(tracker);
        tracker.begin(request)?;
        let reply = self.call(command);
        let changes = tracker.finish(request)?;
        Ok(Outcome { reply: reply?, changes })
    }

    fn call_blocking(&mut self, command: &Command) -> io::Result<Message> {
        // The server reads both at once. So after its first reply, the command has run or waits.
        let tracker = lock(&self.shared.tracker);
        Command::new("PING", &[BARRIER]).encode(&mut self.server.output);
        self.call(command)?;
        drop(tracker);
        let _wait = (!command.waits_forever()).then(|| self.link.clock.await_server());
        loop {
            while self.server.buffered().is_empty() && !self.server.ended {
                // The server must not give the next value to a client that is gone.
                if self.client.ended {
                    return Err(closed());
                }
                self.client.fill_either(&mut self.server)?;
            }
            if let Some(reply) = self.receive()? {
                return Ok(reply);
            }
            self.client.flush()?;
        }
    }

    fn send(&mut self, command: &Command) -> io::Result<()> {
        command.encode(&mut self.server.output);
        self.server.flush()
    }

    /// Returns the next message if it is a reply, and passes it on otherwise.
    fn receive(&mut self) -> io::Result<Option<Message>> {
        let message = Message::read(&mut self.server)?;
        if let Value::Push(_) = message.value {
            self.client.output.extend(message.bytes);
            return Ok(None);
        }
        Ok(Some(message))
    }

    fn call(&mut self, command: &Command) -> io::Result<Message> {
        self.send(command)?;
        loop {
            if let Some(reply) = self.receive()? {
                return Ok(reply);
            }
        }
    }
}

fn database_after(Located { database, command }: &Located) -> u32 {
    number(command.argument(0)).filter(|_| command.name == "SELECT").unwrap_or(*database)
}
