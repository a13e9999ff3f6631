//! Inbound and outbound TCP connections.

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

use crate::descriptors;
use crate::disk::RELEASE_TIMEOUT;
use crate::entropy::random_bytes;
use crate::error::NodeError;
use crate::log::warn;
use crate::mailbox::{Handle, Mailbox, NodeMessage, Peer};
use crate::quorum::ControllerDirectories;
use crate::security::{
    Acceptor, AuthenticatedConnection, CLIENT_ID, ConnectionPermit, Connectors, Failure, Frames,
    Writer,
};
use crate::store::Store;

/// Kafka's `socket.connection.setup.timeout.ms`. A host that is down does not refuse connections.
const SETUP_TIMEOUT: Duration = Duration::from_secs(10);
/// The delay after a failed bind or accept.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// Accepts and serves connections on a node's listener.
pub async fn accept(from: TcpListener, node: Handle, acceptor: Acceptor) {
    let acceptor = Arc::new(acceptor);
    loop {
        let free = if acceptor.inter_node { None } else { Some(acceptor.limits.free().await) };
        match from.accept().await {
            Ok((stream, address)) if !descriptors::is_within_limit(&stream) => {
                acceptor.warn(address.ip().to_canonical(), &descriptors::limit_reached());
            }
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
                    None => acceptor.warn(
                        address,
                        "too many connections from this address (max.connections.per.ip)",
                    ),
                }
            }
            Err(error) => {
                // Any other error means that the client has already disconnected.
                if descriptors::is_exhausted(&error) {
                    acceptor.warn_of_listener(&descriptors::limit_reached());
                }
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }
}

/// Binds an address. Retries briefly if it is in use, in case its owner is about to exit.
pub async fn bind(at: &Endpoint) -> Result<TcpListener, NodeError> {
    let deadline = Instant::now() + RELEASE_TIMEOUT;
    loop {
        match TcpListener::bind((&*at.host, at.port)).await {
            Err(error) if error.kind() == ErrorKind::AddrInUse && Instant::now() < deadline => {
                tokio::time::sleep(RETRY_DELAY).await;
            }
            listener => {
                return listener.map_err(|error| NodeError::Bind { at: at.clone(), source: error });
            }
        }
    }
}

type Responses = mpsc::UnboundedReceiver<(CorrelationId, Option<Arc<Response>>)>;

/// Serves one client until either side closes the connection.
async fn serve(stream: TcpStream, node: Handle, acceptor: Arc<Acceptor>, permit: ConnectionPermit) {
    let _ = stream.set_nodelay(true);
    let Some(authenticated) = acceptor.accept(stream, &permit, &node).await else { return };
    let (sender, responses) = mpsc::unbounded_channel();
    let conn = node.accept(Peer::Accepted(sender));
    let peer = Arc::clone(&authenticated.peer);
    let _ = node.mailbox.send(NodeMessage::Input(Input::Identified { from: conn, who: peer }));
    if let Err(reason) = handle_requests(authenticated, responses, conn, &node, &acceptor).await {
        acceptor.warn(permit.from, &format!("{reason}; closing the connection"));
    }
    let _ = node.mailbox.send(NodeMessage::Input(Input::Closed { conn }));
}

/// Reads requests and writes their responses in order. Returns an error on a protocol violation.
async fn handle_requests(
    client: AuthenticatedConnection,
    mut responses: Responses,
    conn: ConnId,
    node: &Handle,
    acceptor: &Acceptor,
) -> Result<(), String> {
    let AuthenticatedConnection { mut frames, mut write, peer, mut login } = client;
    // This is how Java formats an address without a host name.
    let host: Arc<str> = format!("/{}", peer.host).into();
    let mut pending = Pending::default();
    let idle = acceptor.limits.idle;
    let mut last_activity = Instant::now();
    let idle_timer = tokio::time::sleep(idle);
    tokio::pin!(idle_timer);
    loop {
        tokio::select! {
            frame = frames.next(), if pending.has_capacity() => {
                let Some(frame) = frame else { return frames.error().map_or(Ok(()), Err) };
                let size = frame.len();
                let incoming = match login.as_mut().filter(|login| login.handles(&frame)) {
                    Some(login) => acceptor.reauthenticate(login, frame, node, &mut write).await?,
                    None => wire::decode_request(frame, &acceptor.server, &host, random_bytes)
                        .map_err(|error| error.to_string())?,
                };
                pending.push(incoming, size, frames.memory.take());
            }
            received = responses.recv() => {
                let Some((correlation, response)) = received else { return Ok(()) };
                let Some((head, slot)) = pending.response_slot(correlation) else { continue };
                let bytes = response.map(|response| wire::encode_response(head, &response));
                let bytes = bytes.unwrap_or_else(|| Ok(Bytes::new()));
                *slot = Some(bytes.map_err(|error| format!("cannot encode a response: {error}"))?);
            }
            () = &mut idle_timer => {
                if last_activity.elapsed() >= idle {
                    return Ok(());
                }
                idle_timer.as_mut().reset(last_activity + idle);
                continue;
            }
        }
        last_activity = Instant::now();
        while let Some(encoded) = pending.next_response() {
            if send(&mut write, encoded, idle).await.is_none() {
                return Ok(());
            }
        }
        while let Some((correlation, request)) = pending.next_request() {
            let input = Input::Request { from: conn, correlation, request };
            if node.mailbox.send(NodeMessage::Input(input)).is_err() {
                return Ok(());
            }
        }
    }
}

/// Writes a response. Gives up if the client reads nothing for `timeout`.
async fn send(write: &mut Writer, mut encoded: Bytes, timeout: Duration) -> Option<()> {
    while !encoded.is_empty() {
        let written = tokio::time::timeout(timeout, write.write(&encoded)).await.ok()?.ok()?;
        encoded.advance(written);
    }
    tokio::time::timeout(timeout, write.flush()).await.ok()?.ok()
}

/// The configuration and shared state of a machine's outbound connections.
#[derive(Default)]
pub struct ConnectionContext {
    pub connectors: Connectors,
    /// On a broker, the controller directory IDs that it trusts.
    pub controllers: Option<ControllerDirectories>,
    /// The compression of a client's batches. `None` on a node, which forwards batches unchanged.
    pub compression: Option<Compression>,
    /// The first fetched batch that could not be decompressed.
    pub unreadable: OnceLock<Unreadable>,
    /// The external store of an application.
    pub store: Option<Arc<dyn Store>>,
    /// The `client.id`. Defaults to [`CLIENT_ID`].
    pub client_id: Option<Arc<str>>,
    /// Whether a user is waiting, so that connection errors are reported immediately.
    pub is_awaited: bool,
    /// The last error for each address and its count, so that it is logged only once.
    pub last_errors: Mutex<BTreeMap<Endpoint, (String, u32)>>,
}

/// How many failures it takes to log a warning. Nodes that start together fail a few times.
const FAILURES_BEFORE_WARNING: u32 = 5;

/// A starting node also closes connections, so this error is never reported immediately.
const CLOSED_AT_FIRST_REQUEST: &str = "the connection was closed at the first request; check that \
    security.protocol and the client's credentials match the listener";

impl ConnectionContext {
    /// Logs a connection error once it has repeated.
    pub fn warn(&self, of: Endpoint, error: String) {
        let at_once = self.is_awaited && error != CLOSED_AT_FIRST_REQUEST;
        let threshold = if at_once { 1 } else { FAILURES_BEFORE_WARNING };
        let mut last_errors = self.last_errors.lock().expect("the lock should not be poisoned");
        let (last, times) = last_errors.entry(of.clone()).or_default();
        if *last != error {
            *last = error;
            *times = 0;
        }
        *times = times.saturating_add(1);
        if *times == threshold {
            warn(format_args!("{of}: {last}"));
        }
    }
}

/// Connects to a node and forwards requests to it until either side closes the connection.
pub async fn dial(
    to: Endpoint,
    conn: ConnId,
    context: Arc<ConnectionContext>,
    requests: mpsc::UnboundedReceiver<(CorrelationId, Arc<Request>)>,
    mailbox: Mailbox,
) {
    if let Err(error) = forward_requests(&to, conn, &context, requests, &mailbox).await {
        context.warn(to, error.to_string());
    }
    let _ = mailbox.send(NodeMessage::Input(Input::Closed { conn }));
}

/// A connection that has completed authentication and ApiVersions.
struct Established {
    frames: Frames,
    write: Writer,
    /// The API versions that the server supports.
    versions: Versions,
    /// When to re-authenticate.
    reauth_at: Option<Instant>,
}

/// Connects and negotiates versions. Returns `None` if the server closes the connection.
async fn establish(
    to: &Endpoint,
    context: &ConnectionContext,
) -> Result<Option<Established>, Failure> {
    let controllers = context.controllers.as_ref().filter(|known| known.has(to));
    let (mut frames, mut write, reauth_at) = context.connectors.to(to).open(to).await?;
    write.write_all(&wire::encode_versions_request(controllers.is_some())?).await?;
    write.flush().await?;
    let Some(frame) = frames.next().await else { return Ok(None) };
    let versions = wire::decode_versions_response(frame, controllers.is_some())?;
    if let (Some(known), Some(directory)) = (controllers, &versions.directory) {
        known.verify(to, directory)?;
    }
    Ok(Some(Established { frames, write, versions, reauth_at }))
}

/// Sends one request on a new connection, and returns its response.
pub async fn request(
    to: &Endpoint,
    context: &ConnectionContext,
    request: &Request,
) -> Result<Response, Failure> {
    let exchange = async {
        let Established { mut frames, mut write, versions, .. } =
            establish(to, context).await?.ok_or(CLOSED_AT_FIRST_REQUEST)?;
        let (bytes, version) = wire::encode_request(&versions, 0, CLIENT_ID, request)?;
        write.write_all(&bytes).await?;
        write.flush().await?;
        let frame = frames.next().await.ok_or(CLOSED_AT_FIRST_REQUEST)?;
        Ok(wire::decode_response(request, version, frame)?)
    };
    tokio::time::timeout(SETUP_TIMEOUT, exchange).await.map_err(|_| "timed out while connecting")?
}

/// Sleeps until `at`, or forever if it is `None`.
async fn until(at: Option<Instant>) {
    match at {
        Some(at) => tokio::time::sleep_until(at).await,
        None => std::future::pending().await,
    }
}

async fn forward_requests(
    to: &Endpoint,
    conn: ConnId,
    context: &ConnectionContext,
    mut requests: mpsc::UnboundedReceiver<(CorrelationId, Arc<Request>)>,
    mailbox: &Mailbox,
) -> Result<(), Failure> {
    let connector = context.connectors.to(to);
    let established = tokio::time::timeout(SETUP_TIMEOUT, establish(to, context)).await;
    let established = established.map_err(|_| "timed out while connecting")??;
    let Some(Established { mut frames, mut write, versions, mut reauth_at }) = established else {
        // Between nodes, this is normal during a restart and is not reported.
        return if context.compression.is_some() {
            Err(CLOSED_AT_FIRST_REQUEST.into())
        } else {
            Ok(())
        };
    };
    let _ = mailbox.send(NodeMessage::Input(Input::Opened { conn }));
    let mut in_flight: BTreeMap<i32, (CorrelationId, Arc<Request>, i16)> = BTreeMap::new();
    let mut next: i32 = 0;
    loop {
        // Re-authentication must wait until no request is in flight.
        let must_reauthenticate = reauth_at.is_some_and(|reauth_at| reauth_at <= Instant::now());
        if must_reauthenticate && in_flight.is_empty() {
            reauth_at = connector.log_in(&mut frames, &mut write).await?;
            continue;
        }
        tokio::select! {
            () = until(reauth_at), if !must_reauthenticate => {}
            request = requests.recv(), if !must_reauthenticate => {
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
                let sent = in_flight.remove(&wire::correlation_id(&frame)?);
                let Some((correlation, request, version)) = sent else { continue };
                let mut response = Arc::new(wire::decode_response(&request, version, frame)?);
                if context.compression.is_some()
                    && let Some(unreadable) = open_fetched(&mut response, CODECS)
                {
                    let _ = context.unreadable.set(unreadable);
                }
                let input = Input::Response { conn, correlation, response };
                let _ = mailbox.send(NodeMessage::Input(input));
            }
        }
    }
}
