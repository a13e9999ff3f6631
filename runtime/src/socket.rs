//! Sockets: whoever was accepted, and a node that was dialled.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use bytes::{Buf, Bytes};
use seedlog::client::compression::{Unreadable, compress_produced, open_fetched};
use seedlog::ids::{ConnId, CorrelationId, Endpoint};
use seedlog::machine::Input;
use seedlog::message::{Request, Response};
use seedlog::record::Compression;
use seedlog_recording::CODECS;
use seedlog_wire::{self as wire, Pending, Versions};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::disk::RELEASE_TIMEOUT;
use crate::entropy::random_bytes;
use crate::log::warn;
use crate::mailbox::{Handle, Mail, Mailbox, Peer};
use crate::quorum::Known;
use crate::security::{
    Acceptor, AuthenticatedConnection, CLIENT_ID, ConnectionPermit, Connectors, Failure, Frames,
    Writer,
};
use crate::store::Store;

/// Kafka's `socket.connection.setup.timeout.ms`: a machine that is gone refuses nothing.
const SETUP: Duration = Duration::from_secs(10);
/// After a port could not be had, or a connection not be accepted.
const REST: Duration = Duration::from_millis(50);

/// Serves all who come to a listener of a node.
pub async fn accept(from: TcpListener, node: Handle, acceptor: Acceptor) {
    let acceptor = Arc::new(acceptor);
    loop {
        let free = if acceptor.of_nodes { None } else { Some(acceptor.limits.free().await) };
        match from.accept().await {
            Ok((stream, address)) => {
                let address = address.ip().to_canonical();
                match acceptor.limits.admit(address, free) {
                    Some(permit) => {
                        drop(tokio::spawn(serve(
                            stream,
                            node.clone(),
                            Arc::clone(&acceptor),
                            permit,
                        )));
                    }
                    None => acceptor.warn(address, "it has too many connections already"),
                }
            }
            // Too many files are open, or the client has gone already.
            Err(_) => tokio::time::sleep(REST).await,
        }
    }
}

/// Listens there, once whoever is about to end has let go of the port.
pub async fn bind(at: &Endpoint) -> Result<TcpListener, String> {
    let deadline = Instant::now() + RELEASE_TIMEOUT;
    loop {
        match TcpListener::bind((&*at.host, at.port)).await {
            Err(error) if error.kind() == ErrorKind::AddrInUse && Instant::now() < deadline => {
                tokio::time::sleep(REST).await;
            }
            listener => return listener.map_err(|error| format!("{at}: {error}")),
        }
    }
}

type Answers = mpsc::UnboundedReceiver<(CorrelationId, Option<Arc<Response>>)>;

/// Serves one client until either end hangs up.
async fn serve(stream: TcpStream, node: Handle, acceptor: Arc<Acceptor>, permit: ConnectionPermit) {
    let _ = stream.set_nodelay(true);
    let Some(authenticated) = acceptor.accept(stream, &permit, &node).await else { return };
    let (sender, answers) = mpsc::unbounded_channel();
    let conn = node.accept(Peer::Accepted(sender));
    let who = Arc::clone(&authenticated.who);
    let _ = node.mail.send(Mail::Input(Input::Identified { from: conn, who }));
    if let Err(why) = converse(authenticated, answers, conn, &node, &acceptor).await {
        acceptor.warn(permit.from, &format!("{why}: connection closed"));
    }
    let _ = node.mail.send(Mail::Input(Input::Closed { conn }));
}

/// Takes requests, and answers them in their order. An error is what the other end has got wrong.
async fn converse(
    client: AuthenticatedConnection,
    mut answers: Answers,
    conn: ConnId,
    node: &Handle,
    acceptor: &Acceptor,
) -> Result<(), String> {
    let AuthenticatedConnection { mut frames, mut write, who, mut login } = client;
    // As Java writes an address without a name.
    let host: Arc<str> = format!("/{}", who.host).into();
    let (mut pending, idle) = (Pending::default(), acceptor.limits.idle);
    let (mut heard, silence) = (Instant::now(), tokio::time::sleep(idle));
    tokio::pin!(silence);
    loop {
        tokio::select! {
            frame = frames.next(), if pending.has_room() => {
                let Some(frame) = frame else { return frames.wrong().map_or(Ok(()), Err) };
                let size = frame.len();
                let incoming = match login.as_mut().filter(|login| login.wants(&frame)) {
                    Some(login) => acceptor.renew(login, frame, node, &mut write).await?,
                    None => wire::decode_request(frame, &acceptor.server, &host, random_bytes)
                        .map_err(|error| error.to_string())?,
                };
                pending.push(incoming, size, frames.memory.take());
            }
            answer = answers.recv() => {
                let Some((correlation, response)) = answer else { return Ok(()) };
                let Some((head, answer)) = pending.response_slot(correlation) else { continue };
                let bytes = response.map(|response| wire::encode_response(head, &response));
                let bytes = bytes.unwrap_or_else(|| Ok(Bytes::new()));
                *answer = Some(bytes.map_err(|error| format!("an answer: {error}"))?);
            }
            () = &mut silence => {
                if heard.elapsed() >= idle {
                    return Ok(());
                }
                silence.as_mut().reset(heard + idle);
                continue;
            }
        }
        heard = Instant::now();
        while let Some(answer) = pending.next_response() {
            if send(&mut write, answer, idle).await.is_none() {
                return Ok(());
            }
        }
        while let Some((correlation, request)) = pending.next_request() {
            let input = Input::Request { from: conn, correlation, request };
            if node.mail.send(Mail::Input(input)).is_err() {
                return Ok(());
            }
        }
    }
}

/// Writes an answer as long as the other end goes on reading it.
async fn send(write: &mut Writer, mut answer: Bytes, timeout: Duration) -> Option<()> {
    while !answer.is_empty() {
        let written = tokio::time::timeout(timeout, write.write(&answer)).await.ok()?.ok()?;
        answer.advance(written);
    }
    tokio::time::timeout(timeout, write.flush()).await.ok()?.ok()
}

/// A machine's side of its connections.
#[derive(Default)]
pub struct ConnectionContext {
    pub connectors: Connectors,
    /// Of a broker: the controllers that know what it keeps.
    pub controllers: Option<Known>,
    /// Of the batches that a client sends. None: a node, which passes on batches as they are.
    pub compression: Option<Compression>,
    /// The first batch that it has fetched and cannot open.
    pub unreadable: OnceLock<Unreadable>,
    /// Of an application: the store that its processor asks.
    pub store: Option<Arc<dyn Store>>,
    /// How it names itself; [`CLIENT_ID`] if nobody has said so.
    pub client_id: Option<Arc<str>>,
    /// Whether somebody waits for it, and should hear at once what is wrong.
    pub is_awaited: bool,
    /// What was last wrong with each node, and how often: that is said once.
    pub complaints: Mutex<BTreeMap<Endpoint, (String, u32)>>,
}

/// How often a node must fail before another one says so: all may start together.
const FAILURES_BEFORE_WARNING: u32 = 5;

/// A node that is starting does so too, so that it is said as late.
const HANGS_UP: &str = "it hangs up at the first request: does it want TLS, a password or a \
                        certificate (security.protocol)?";

impl ConnectionContext {
    fn warn(&self, of: Endpoint, error: String) {
        let at_once = self.is_awaited && error != HANGS_UP;
        let threshold = if at_once { 1 } else { FAILURES_BEFORE_WARNING };
        let mut complaints = self.complaints.lock().expect("no panic while held");
        let (last, times) = complaints.entry(of.clone()).or_default();
        if *last != error {
            (*last, *times) = (error, 0);
        }
        *times = times.saturating_add(1);
        if *times == threshold {
            warn(format_args!("{of}: {last}"));
        }
    }
}

/// Dials a node and carries requests to it until either end hangs up.
pub async fn dial(
    to: Endpoint,
    conn: ConnId,
    context: Arc<ConnectionContext>,
    requests: mpsc::UnboundedReceiver<(CorrelationId, Arc<Request>)>,
    mail: Mailbox,
) {
    if let Err(error) = carry(&to, conn, &context, requests, &mail).await {
        context.warn(to, error.to_string());
    }
    let _ = mail.send(Mail::Input(Input::Closed { conn }));
}

/// A new connection.
struct Greeted {
    frames: Frames,
    write: Writer,
    /// What the other end speaks.
    versions: Versions,
    /// When to log in again.
    again: Option<Instant>,
}

/// Connects; none if the other end hangs up.
async fn greet(to: &Endpoint, context: &ConnectionContext) -> Result<Option<Greeted>, Failure> {
    let controllers = context.controllers.as_ref().filter(|known| known.has(to));
    let (mut frames, mut write, again) = context.connectors.to(to).open(to).await?;
    write.write_all(&wire::encode_versions_request(controllers.is_some())?).await?;
    write.flush().await?;
    let Some(frame) = frames.next().await else { return Ok(None) };
    let versions = wire::decode_versions_response(frame, controllers.is_some())?;
    if let (Some(known), Some(directory)) = (controllers, &versions.directory) {
        known.meet(to, directory)?;
    }
    Ok(Some(Greeted { frames, write, versions, again }))
}

/// Ends at that time.
async fn until(at: Option<Instant>) {
    match at {
        Some(at) => tokio::time::sleep_until(at).await,
        None => std::future::pending().await,
    }
}

async fn carry(
    to: &Endpoint,
    conn: ConnId,
    context: &ConnectionContext,
    mut requests: mpsc::UnboundedReceiver<(CorrelationId, Arc<Request>)>,
    mail: &Mailbox,
) -> Result<(), Failure> {
    let connector = context.connectors.to(to);
    let greeted = tokio::time::timeout(SETUP, greet(to, context)).await;
    let greeted = greeted.map_err(|_| "no answer")??;
    let Some(Greeted { mut frames, mut write, versions, mut again }) = greeted else {
        // Nodes come and go, and know how they speak with each other.
        return if context.compression.is_some() { Err(HANGS_UP.into()) } else { Ok(()) };
    };
    let _ = mail.send(Mail::Input(Input::Opened { conn }));
    let mut in_flight: BTreeMap<i32, (CorrelationId, Arc<Request>, i16)> = BTreeMap::new();
    let mut next: i32 = 0;
    loop {
        // Nothing else may be on its way then.
        let is_due = again.is_some_and(|again| again <= Instant::now());
        if is_due && in_flight.is_empty() {
            again = connector.log_in(&mut frames, &mut write).await?;
            continue;
        }
        tokio::select! {
            () = until(again), if !is_due => {}
            request = requests.recv(), if !is_due => {
                let Some((correlation, request)) = request else { return Ok(()) };
                let request = match context.compression {
                    Some(compression) => compress_produced(request, compression, CODECS),
                    None => request,
                };
                let name = context.client_id.as_deref().unwrap_or(CLIENT_ID);
                let (bytes, version) = wire::encode_request(&versions, next, name, &request)?;
                if wire::expects_response(&request) {
                    in_flight.insert(next, (correlation, request, version));
                }
                next = next.wrapping_add(1) & i32::MAX;
                write.write_all(&bytes).await?;
                write.flush().await?;
            }
            frame = frames.next() => {
                let Some(frame) = frame else { return Ok(()) };
                let asked = in_flight.remove(&wire::correlation_id(&frame)?);
                let Some((correlation, request, version)) = asked else { continue };
                let mut response = Arc::new(wire::decode_response(&request, version, frame)?);
                if context.compression.is_some()
                    && let Some(unreadable) = open_fetched(&mut response, CODECS)
                {
                    let _ = context.unreadable.set(unreadable);
                }
                let _ = mail.send(Mail::Input(Input::Response { conn, correlation, response }));
            }
        }
    }
}
