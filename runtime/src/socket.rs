//! Sockets: whoever was accepted, and a node that was dialled.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use seedlog::client::compression::{Unreadable, compress_produced, open_fetched};
use seedlog::ids::{ConnId, CorrelationId, Endpoint};
use seedlog::machine::Input;
use seedlog::message::{Request, Response};
use seedlog::record::Compression;
use seedlog_recording::CODECS;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio::time::Instant;

use crate::app::store::Store;
use crate::child::PREDECESSOR;
use crate::codec::{self, Versions};
use crate::node::{Handle, Mail, Mailbox, Peer};
use crate::pending::Pending;
use crate::quorum::Known;
use crate::security::{Door, Entered, Limits, Place, Reader, Ways, Writer};
use crate::terminal::complain;

/// Kafka's `socket.request.max.bytes`, and for answers.
pub const MAX_FRAME: usize = 100 << 20;
const READ_AHEAD: usize = 256 << 10;

/// Kafka's `socket.connection.setup.timeout.ms`: a machine that is gone refuses nothing.
const SETUP: Duration = Duration::from_secs(10);
/// After a port could not be had, or a connection not be accepted.
const REST: Duration = Duration::from_millis(50);

/// Reads length-prefixed frames; may be dropped between any two bytes.
pub struct Frames {
    stream: Reader,
    buffer: BytesMut,
    /// Bytes of a frame.
    pub limit: usize,
    /// If memory for requests has a limit.
    pub limits: Option<Arc<Limits>>,
    /// That of the newest frame, which it needs until it is answered.
    memory: Option<OwnedSemaphorePermit>,
}

impl Frames {
    pub fn new(stream: Reader, limit: usize) -> Self {
        Frames { stream, buffer: BytesMut::new(), limit, limits: None, memory: None }
    }

    /// The next frame without its length; none at the end or if it is garbage.
    pub async fn next(&mut self) -> Option<Bytes> {
        loop {
            if let Some(length) = self.buffer.first_chunk() {
                let length = usize::try_from(i32::from_be_bytes(*length)).ok()?;
                if length > self.limit {
                    return None;
                }
                if let Some(limits) = self.limits.as_ref().filter(|_| self.memory.is_none()) {
                    self.memory = limits.memory(length).await;
                }
                if self.buffer.len() >= 4 + length {
                    self.buffer.advance(4);
                    return Some(self.buffer.split_to(length).freeze());
                }
                // A promise of bytes is not yet bytes.
                self.buffer.reserve((4 + length - self.buffer.len()).min(READ_AHEAD));
            }
            if self.stream.read_buf(&mut self.buffer).await.ok()? == 0 {
                return None;
            }
        }
    }

    /// Why there is no next frame, if that is not the end.
    pub fn wrong(&self) -> Option<String> {
        let length = i32::from_be_bytes(*self.buffer.first_chunk()?);
        if self.buffer.starts_with(&TLS) {
            return Some("it speaks TLS, and this listener does not".to_owned());
        }
        let fits = usize::try_from(length).is_ok_and(|length| length <= self.limit);
        let most = self.limit;
        (!fits).then(|| format!("it sends {length} bytes as one request, and {most} are allowed"))
    }
}

/// How a TLS handshake begins.
const TLS: [u8; 2] = [0x16, 3];

/// Serves all who come to a listener of a node.
pub async fn accept(from: TcpListener, node: Handle, door: Door) {
    let door = Arc::new(door);
    loop {
        let free = if door.of_nodes { None } else { Some(door.limits.free().await) };
        match from.accept().await {
            Ok((stream, address)) => {
                let address = address.ip().to_canonical();
                match door.limits.admit(address, free) {
                    Some(place) => {
                        drop(tokio::spawn(serve(stream, node.clone(), Arc::clone(&door), place)));
                    }
                    None => door.tell(address, "it has too many connections already"),
                }
            }
            // Too many files are open, or the client has gone already.
            Err(_) => tokio::time::sleep(REST).await,
        }
    }
}

/// Listens there, once whoever is about to end has let go of the port.
pub async fn bind(at: &Endpoint) -> Result<TcpListener, String> {
    let patience = Instant::now() + PREDECESSOR;
    loop {
        match TcpListener::bind((&*at.host, at.port)).await {
            Err(error) if error.kind() == ErrorKind::AddrInUse && Instant::now() < patience => {
                tokio::time::sleep(REST).await;
            }
            listener => return listener.map_err(|error| format!("{at}: {error}")),
        }
    }
}

type Answers = mpsc::UnboundedReceiver<(CorrelationId, Option<Arc<Response>>)>;

/// Serves one client until either end hangs up.
async fn serve(stream: TcpStream, node: Handle, door: Arc<Door>, place: Place) {
    let _ = stream.set_nodelay(true);
    let Some(entered) = door.enter(stream, &place, &node).await else { return };
    let (sender, answers) = mpsc::unbounded_channel();
    let conn = node.accept(Peer::Accepted(sender));
    let who = Arc::clone(&entered.who);
    let _ = node.mail.send(Mail::Input(Input::Identified { from: conn, who }));
    if let Err(why) = converse(entered, answers, conn, &node, &door).await {
        door.tell(place.from, &format!("{why}: connection closed"));
    }
    let _ = node.mail.send(Mail::Input(Input::Closed { conn }));
}

/// Takes requests, and answers them in their order. An error is what the other end has got wrong.
async fn converse(
    client: Entered,
    mut answers: Answers,
    conn: ConnId,
    node: &Handle,
    door: &Door,
) -> Result<(), String> {
    let Entered { mut frames, mut write, who, mut login } = client;
    // As Java writes an address without a name.
    let host: Arc<str> = format!("/{}", who.host).into();
    let (mut pending, idle) = (Pending::default(), door.limits.idle);
    let (mut heard, silence) = (Instant::now(), tokio::time::sleep(idle));
    tokio::pin!(silence);
    loop {
        tokio::select! {
            frame = frames.next(), if pending.has_room() => {
                let Some(frame) = frame else { return frames.wrong().map_or(Ok(()), Err) };
                let size = frame.len();
                let incoming = match login.as_mut().filter(|login| login.wants(&frame)) {
                    Some(login) => door.renew(login, frame, node, &mut write).await?,
                    None => codec::decode_request(frame, door.role, &host)
                        .map_err(|error| error.to_string())?,
                };
                pending.push(incoming, size, frames.memory.take());
            }
            answer = answers.recv() => {
                let Some((correlation, response)) = answer else { return Ok(()) };
                let Some((head, answer)) = pending.answered(correlation) else { continue };
                let bytes = response.map(|response| codec::encode_response(head, &response));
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
        while let Some(answer) = pending.done() {
            if send(&mut write, answer, idle).await.is_none() {
                return Ok(());
            }
        }
        while let Some((correlation, request)) = pending.due() {
            let input = Input::Request { from: conn, correlation, request };
            if node.mail.send(Mail::Input(input)).is_err() {
                return Ok(());
            }
        }
    }
}

/// Writes an answer as long as the other end goes on reading it.
async fn send(write: &mut Writer, mut answer: Bytes, patience: Duration) -> Option<()> {
    while !answer.is_empty() {
        let written = tokio::time::timeout(patience, write.write(&answer)).await.ok()?.ok()?;
        answer.advance(written);
    }
    tokio::time::timeout(patience, write.flush()).await.ok()?.ok()
}

/// A machine's side of its connections.
#[derive(Default)]
pub struct Outside {
    pub ways: Ways,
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
const NODE_PATIENCE: u32 = 5;

/// A node that is starting does so too, so that it is said as late.
const HANGS_UP: &str = "it hangs up at the first request: does it want TLS, a password or a \
                        certificate (security.protocol)?";

impl Outside {
    fn complain(&self, of: Endpoint, error: String) {
        let at_once = self.is_awaited && error != HANGS_UP;
        let patience = if at_once { 1 } else { NODE_PATIENCE };
        let mut complaints = self.complaints.lock().expect("no panic while held");
        let (last, times) = complaints.entry(of.clone()).or_default();
        if *last != error {
            (*last, *times) = (error, 0);
        }
        *times = times.saturating_add(1);
        if *times == patience {
            complain(format_args!("{of}: {last}"));
        }
    }
}

/// How whoever dials names itself.
pub const CLIENT_ID: &str = "seedlog";

/// Dials a node and carries requests to it until either end hangs up.
pub async fn dial(
    to: Endpoint,
    conn: ConnId,
    outside: Arc<Outside>,
    requests: mpsc::UnboundedReceiver<(CorrelationId, Arc<Request>)>,
    mail: Mailbox,
) {
    if let Err(error) = carry(&to, conn, &outside, requests, &mail).await {
        outside.complain(to, error.to_string());
    }
    let _ = mail.send(Mail::Input(Input::Closed { conn }));
}

pub type Failure = Box<dyn std::error::Error + Send + Sync>;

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
async fn greet(to: &Endpoint, outside: &Outside) -> Result<Option<Greeted>, Failure> {
    let controllers = outside.controllers.as_ref().filter(|known| known.has(to));
    let (mut frames, mut write, again) = outside.ways.to(to).open(to).await?;
    write.write_all(&codec::ask_versions(controllers.is_some())?).await?;
    write.flush().await?;
    let Some(frame) = frames.next().await else { return Ok(None) };
    let versions = codec::learn_versions(frame, controllers.is_some())?;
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
    outside: &Outside,
    mut requests: mpsc::UnboundedReceiver<(CorrelationId, Arc<Request>)>,
    mail: &Mailbox,
) -> Result<(), Failure> {
    let way = outside.ways.to(to);
    let greeted = tokio::time::timeout(SETUP, greet(to, outside)).await;
    let greeted = greeted.map_err(|_| "no answer")??;
    let Some(Greeted { mut frames, mut write, versions, mut again }) = greeted else {
        // Nodes come and go, and know how they speak with each other.
        return if outside.compression.is_some() { Err(HANGS_UP.into()) } else { Ok(()) };
    };
    let _ = mail.send(Mail::Input(Input::Opened { conn }));
    let mut in_flight: BTreeMap<i32, (CorrelationId, Arc<Request>, i16)> = BTreeMap::new();
    let mut next: i32 = 0;
    loop {
        // Nothing else may be on its way then.
        let is_due = again.is_some_and(|again| again <= Instant::now());
        if is_due && in_flight.is_empty() {
            again = way.log_in(&mut frames, &mut write).await?;
            continue;
        }
        tokio::select! {
            () = until(again), if !is_due => {}
            request = requests.recv(), if !is_due => {
                let Some((correlation, request)) = request else { return Ok(()) };
                let request = match outside.compression {
                    Some(compression) => compress_produced(request, compression, CODECS),
                    None => request,
                };
                let name = outside.client_id.as_deref().unwrap_or(CLIENT_ID);
                let (bytes, version) = codec::encode_request(&versions, next, name, &request)?;
                if codec::is_answered(&request) {
                    in_flight.insert(next, (correlation, request, version));
                }
                next = next.wrapping_add(1) & i32::MAX;
                write.write_all(&bytes).await?;
                write.flush().await?;
            }
            frame = frames.next() => {
                let Some(frame) = frame else { return Ok(()) };
                let asked = in_flight.remove(&codec::correlation_of(&frame)?);
                let Some((correlation, request, version)) = asked else { continue };
                let mut response = Arc::new(codec::decode_response(&request, version, frame)?);
                if outside.compression.is_some()
                    && let Some(unreadable) = open_fetched(&mut response, CODECS)
                {
                    let _ = outside.unreadable.set(unreadable);
                }
                let _ = mail.send(Mail::Input(Input::Response { conn, correlation, response }));
            }
        }
    }
}
