//! The start of a connection: encryption requests, cancellation and the login.

use std::io::{self, ErrorKind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use seedlog_postgres::{AUTH_OK, AUTH_SASL_FINAL, Refusal};

use super::connection::Connection;
use super::context::Context;
use super::errors::refused;
use super::message::{Message, Reader, backend, frontend, malformed, queue, queue_body, read_body};
use super::outside::OutsideSession;
use super::settings::Settings;
use crate::intercept::Session;
use crate::socket::{Address, Link, Peer, TLS_HANDSHAKE, invalid};

const CANCEL_REQUEST: usize = 80_877_102;
const SSL_REQUEST: usize = 80_877_103;
const GSSENC_REQUEST: usize = 80_877_104;
const MAX_STARTUP: usize = 10_000;
const NEEDS_TLS: &str = "the client requires TLS, which is not supported; set sslmode=disable";
const PHYSICAL_REPLICATION: &str =
    "physical replication is not supported; for change data capture, set replication=database";
/// With `sslmode=prefer`, pgx closes the connection and opens one without TLS within this time.
const FALLBACK_TIMEOUT: Duration = Duration::from_millis(200);

pub fn refuse(link: &Link) -> io::Result<()> {
    let mut client = Peer::new(link.client.clone());
    read_startup(&mut client)?;
    starting_up(&mut client)
}

fn starting_up(client: &mut Peer) -> io::Result<()> {
    fatal(client, "57P03", "the database system is starting up")
}

pub fn serve(
    link: &Link,
    session: &mut dyn Session,
    address: &Address,
    database: &str,
    plaintext_seen: &AtomicBool,
) -> io::Result<()> {
    let mut client = Peer::new(link.client.clone());
    let result = read_startup(&mut client).and_then(|startup| {
        let Some(startup) = startup else {
            let may_need_tls = || !plaintext_seen.load(Ordering::SeqCst);
            if may_need_tls() && !link.is_disconnected() {
                let _hold = link.clock.hold();
                std::thread::sleep(FALLBACK_TIMEOUT);
                if may_need_tls() {
                    session.problem(NEEDS_TLS);
                }
            }
            return Ok(());
        };
        plaintext_seen.store(true, Ordering::SeqCst);
        connect(link, &mut client, session, address, &Startup::rewrite(&startup, database)?)
    });
    if let Err(error) = &result
        && matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::FileTooLarge)
    {
        session.problem(&error.to_string());
        fatal(&mut client, "08P01", &error.to_string())?;
    }
    result
}

fn fatal(client: &mut Peer, code: &str, text: &str) -> io::Result<()> {
    client.output.clear();
    Message::error("FATAL", code, text).queue(client);
    client.flush()
}

/// Declines encryption, and returns the next message, or `None` if the client then disconnects.
fn read_startup(client: &mut Peer) -> io::Result<Option<Vec<u8>>> {
    loop {
        if client.peek(1)?[0] == TLS_HANDSHAKE {
            return Err(invalid(NEEDS_TLS));
        }
        if Reader(client.peek(4)?).u32() > Some(MAX_STARTUP) {
            return Err(malformed());
        }
        let body = read_body(client)?;
        if !matches!(Reader(&body).u32(), Some(SSL_REQUEST | GSSENC_REQUEST)) {
            return Ok(Some(body));
        }
        client.output.push(b'N');
        client.flush()?;
        // Some clients send Terminate before they disconnect.
        if matches!(client.peek(1), Err(_) | Ok([b'X', ..])) {
            return Ok(None);
        }
    }
}

/// A StartupMessage or a CancelRequest.
#[derive(Default)]
struct Startup {
    body: Vec<u8>,
    /// The process whose query it cancels.
    cancels: Option<u32>,
    is_replication: bool,
    user: Option<String>,
}

impl Startup {
    /// Replaces the database.
    fn rewrite(body: &[u8], database: &str) -> io::Result<Startup> {
        if Reader(body).u32() == Some(CANCEL_REQUEST) {
            let cancels = body[4..].first_chunk().copied().map(u32::from_be_bytes);
            return Ok(Startup { body: body.to_vec(), cancels, ..Startup::default() });
        }
        let mut reader = Reader(body);
        let Some(version @ [0, 3, ..]) = reader.take(4) else {
            return Err(invalid("only version 3 of PostgreSQL's protocol is supported"));
        };
        let mut startup = Startup { body: version.to_vec(), ..Startup::default() };
        while let name @ [_, ..] = reader.string().ok_or_else(malformed)? {
            let value = reader.string().ok_or_else(malformed)?;
            if name == b"replication" {
                match &value.to_ascii_lowercase()[..] {
                    b"false" | b"off" | b"no" | b"0" => {}
                    b"database" => startup.is_replication = true,
                    _ => return Err(invalid(PHYSICAL_REPLICATION)),
                }
            }
            if name == b"user" {
                startup.user = Some(String::from_utf8_lossy(value).into());
            }
            if name != b"database" {
                startup.body.extend([name, b"\0", value, b"\0"].concat());
            }
        }
        startup.body.extend(format!("database\0{database}\0\0").bytes());
        Ok(startup)
    }
}

/// Logs in to the server, and relays the client's queries.
fn connect(
    link: &Link,
    client: &mut Peer,
    session: &mut dyn Session,
    address: &Address,
    startup: &Startup,
) -> io::Result<()> {
    let has_own_server = session.scope().is_some_and(|scope| scope.has_own_server());
    if startup.is_replication && !has_own_server {
        let refusal = Refusal::Replication("a connection for change data capture".into());
        session.refused(&refusal);
        refused(&refusal).queue(client);
        return client.flush();
    }
    let mut context = Context::new(session.scope(), Settings::of_startup(&startup.body));
    context.is_replication = startup.is_replication;
    let Ok(permit) = context.delay_crash() else { return starting_up(client) };
    if let Some(user) = &startup.user
        && let Some(scope) = session.scope()
    {
        scope.admit(user);
    }
    let mut server = match link.connect_peer(address) {
        Ok(server) => server,
        Err(error) => {
            let text = format!("cannot connect to PostgreSQL: {error}");
            session.problem(&text);
            return fatal(client, "08006", &text);
        }
    };
    queue_body(&mut server, &startup.body);
    // The server closes the connection after a CancelRequest, which ends the login.
    let login = log_in(link, client, &mut server, session);
    if let Some(process_id) = startup.cancels
        && let Some(scope) = session.scope()
    {
        scope.note_activity(process_id);
    }
    login?;
    if has_own_server {
        context.settings.login = Some(commits_asynchronously(&mut server)?);
    }
    drop(permit);
    Connection::new(client, server, session, context).run(link)
}

/// Asks for the default of a new session, which may come from its role, database or server.
fn commits_asynchronously(server: &mut Peer) -> io::Result<bool> {
    queue(server, frontend::QUERY, b"SHOW synchronous_commit\0");
    server.flush()?;
    let mut is_off = false;
    loop {
        let message = Message::read(server)?;
        is_off |= message.kind == backend::DATA_ROW && message.body.ends_with(b"off");
        if message.kind == backend::READY {
            return Ok(is_off);
        }
    }
}

/// Relays messages until the server is ready for the first query.
fn log_in(
    link: &Link,
    client: &mut Peer,
    server: &mut Peer,
    session: &mut dyn Session,
) -> io::Result<()> {
    loop {
        server.flush()?;
        let message = Message::read(server)?;
        message.queue(client);
        match (message.kind, message.body.first_chunk().copied().map(i32::from_be_bytes)) {
            (backend::READY, _) => return client.flush(),
            (backend::KEY_DATA, Some(process_id)) => {
                if let Some(scope) = session.scope() {
                    let process_id = process_id.cast_unsigned();
                    scope.add_session(process_id);
                    if link.has_outside_server {
                        server.waiter = Some(Box::new(OutsideSession { scope, process_id }));
                    }
                }
            }
            (backend::ERROR, _) => {
                let mut problem = format!("the login failed: {}", message.error_field(b'M'));
                // SQLSTATE class 28 is "invalid authorization specification".
                if message.error_field(b'C').starts_with("28") {
                    problem += "; pass {postgres-user} and {postgres-password} to the \
                                application with --env";
                }
                session.problem(&problem);
                client.flush()?;
                return Err(ErrorKind::PermissionDenied.into());
            }
            (backend::AUTHENTICATION, Some(AUTH_OK | AUTH_SASL_FINAL)) => {}
            (backend::AUTHENTICATION, _) => {
                client.flush()?;
                Message::read(client)?.queue(server);
            }
            _ => {}
        }
    }
}
