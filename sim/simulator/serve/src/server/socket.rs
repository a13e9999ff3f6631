//! The listeners of brokers, and the sockets of clients.

use std::collections::{BTreeMap, VecDeque};
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use bytes::{Buf as _, Bytes, BytesMut};
use seedlog_clock::lock;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::watch;

use super::security::{Security, Stream};
use crate::server::error::{FrameError, ServerError};

/// The default of Kafka's `socket.request.max.bytes`.
const MAX_FRAME: usize = 100 << 20;
/// A connection is not read while its unanswered requests weigh this much. A Produce request weighs
/// its size and a little more. Others weigh more, because their responses can be large.
const MAX_WEIGHT: usize = 16 << 20;
const PRODUCE_WEIGHT: usize = 32 << 10;
const OTHER_WEIGHT: usize = 2 << 20;
pub const READ_SIZE: usize = 16 << 10;
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// The index of a listener, and the number of a broker.
pub type PortId = (usize, u32);

/// What sockets tell their cluster.
pub enum SocketEvent {
    /// A client connected. The socket closes when `replies` is dropped.
    Open {
        conn: u32,
        port: PortId,
        replies: UnboundedSender<Bytes>,
    },
    Frame {
        conn: u32,
        frame: Bytes,
    },
    /// A connection has ended. `reason` describes the client's mistake, if it made one.
    Close {
        conn: u32,
        reason: Option<String>,
    },
}

pub fn bind_error(address: SocketAddr, error: io::Error, option: &'static str) -> ServerError {
    match error.kind() == ErrorKind::AddrInUse {
        true => ServerError::PortInUse { port: address.port(), option },
        false => ServerError::Bind { address, source: error },
    }
}

/// Binds a socket without listening, which reserves the port and refuses connections.
fn reserve(address: SocketAddr) -> io::Result<TcpSocket> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_reuseaddr(cfg!(unix))?;
    socket.bind(address).map(|()| socket)
}

pub fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    reserve(address)?.listen(1_024)
}

struct Handover {
    is_up: watch::Receiver<bool>,
    streams: UnboundedSender<std::net::TcpStream>,
}

/// Gives brokers the connections that were accepted for them elsewhere, such as in another network
/// namespace. That saves a relay for each connection.
#[derive(Clone, Default)]
pub struct BrokerPorts(Arc<Mutex<BTreeMap<u16, Handover>>>);

impl BrokerPorts {
    pub(super) fn add(
        &self,
        port: u16,
        is_up: watch::Receiver<bool>,
    ) -> UnboundedReceiver<std::net::TcpStream> {
        let (streams, receiver) = unbounded_channel();
        lock(&self.0).insert(port, Handover { is_up, streams });
        receiver
    }

    /// Returns whether a broker has a port, even if it is down.
    #[must_use]
    pub fn contains(&self, port: u16) -> bool {
        lock(&self.0).contains_key(&port)
    }

    /// Returns a function that takes one connection for a port, if its broker is up.
    #[must_use]
    pub fn acceptor(&self, port: u16) -> Option<impl Fn(std::net::TcpStream) + Send + use<>> {
        let ports = lock(&self.0);
        let streams = ports.get(&port).filter(|port| *port.is_up.borrow())?.streams.clone();
        Some(move |stream| drop(streams.send(stream)))
    }
}

/// The port of one broker.
pub struct Port<M> {
    pub id: PortId,
    pub address: SocketAddr,
    /// Whether the broker accepts connections. The task ends when the sender is dropped.
    pub is_up: watch::Receiver<bool>,
    pub handed_over: UnboundedReceiver<std::net::TcpStream>,
    pub mailbox: mpsc::Sender<M>,
    /// The number of connections that the cluster has had.
    pub count: Arc<AtomicU32>,
    pub security: Option<Arc<dyn Security>>,
}

impl<M: From<SocketEvent> + Send + 'static> Port<M> {
    /// Accepts connections while the broker is up, and refuses them while it is down.
    pub async fn serve(mut self, listener: TcpListener) {
        let mut listener = Ok(listener);
        loop {
            match listener {
                Ok(listener) => self.accept(listener).await,
                Err(_) => tokio::time::sleep(RETRY_DELAY).await,
            }
            // These are closed like the connections that the listener had not accepted yet.
            while self.handed_over.try_recv().is_ok() {}
            let reserved = reserve(self.address);
            if self.is_up.has_changed().is_err()
                || self.is_up.wait_for(|is_up| *is_up).await.is_err()
            {
                return;
            }
            listener = reserved.and_then(|socket| socket.listen(1_024));
        }
    }

    async fn accept(&mut self, listener: TcpListener) {
        loop {
            let accepted = tokio::select! {
                biased;
                _ = self.is_up.wait_for(|is_up| !is_up) => return,
                accepted = listener.accept() => accepted.map(|(stream, _)| stream),
                Some(stream) = self.handed_over.recv() => {
                    stream.set_nonblocking(true).and_then(|()| TcpStream::from_std(stream))
                }
            };
            // An error means that too many files are open, or that the client has already left.
            let Ok(stream) = accepted else {
                tokio::time::sleep(RETRY_DELAY).await;
                continue;
            };
            let conn = self.count.fetch_add(1, Ordering::Relaxed);
            let port @ (_, broker) = self.id;
            let mailbox = self.mailbox.clone();
            let security = self.security.clone();
            tokio::spawn(async move {
                let reason = relay(stream, conn, port, &mailbox, security.as_deref()).await.err();
                let reason =
                    reason.map(|reason| format!("b{broker} closed a connection: {reason}"));
                mailbox.send(SocketEvent::Close { conn, reason }.into()).is_ok()
            });
        }
    }
}

/// Passes frames to the cluster and its replies to the client, until one of them closes.
async fn relay<M: From<SocketEvent>>(
    stream: TcpStream,
    conn: u32,
    port: PortId,
    mailbox: &mpsc::Sender<M>,
    security: Option<&dyn Security>,
) -> Result<(), FrameError> {
    let _ = stream.set_nodelay(true);
    let (replies, mut received) = unbounded_channel();
    let _ = mailbox.send(SocketEvent::Open { conn, port, replies }.into());
    let stream: Option<Box<dyn Stream>> = match security {
        Some(security) => tokio::select! {
            biased;
            stream = security.handshake(stream) => stream,
            _closed = received.recv() => None,
        },
        None => Some(Box::new(stream)),
    };
    let Some(mut stream) = stream else { return Ok(()) };
    let mut login = security.map(Security::login);
    // It waits for the responses to earlier requests, and later requests wait for it.
    let mut login_response = None;
    let mut buffer = BytesMut::new();
    let mut weights = VecDeque::new();
    let mut total = 0;
    loop {
        while total < MAX_WEIGHT
            && login_response.is_none()
            && let Some(frame) = next_frame(&mut buffer)?
        {
            login_response = login.as_mut().and_then(|login| login.respond(&frame));
            if login_response.is_some() {
                break;
            }
            let weight = frame.len()
                + if frame.starts_with(&[0, 0]) { PRODUCE_WEIGHT } else { OTHER_WEIGHT };
            weights.push_back(weight);
            total += weight;
            let _ = mailbox.send(SocketEvent::Frame { conn, frame }.into());
        }
        if let Some(response) = login_response.take_if(|_| weights.is_empty()) {
            if send(&mut stream, &response.bytes).await.is_err() || response.is_refusal {
                return Ok(());
            }
            continue;
        }
        let may_read = total < MAX_WEIGHT && login_response.is_none();
        buffer.reserve(READ_SIZE);
        tokio::select! {
            // A random order would keep a trial from repeating.
            biased;
            reply = received.recv() => {
                let Some(reply) = reply else { return Ok(()) };
                total -= weights.pop_front().unwrap_or(0);
                if send(&mut stream, &reply).await.is_err() {
                    return Ok(());
                }
            }
            read = stream.read_buf(&mut buffer), if may_read => {
                if !matches!(read, Ok(1..)) {
                    return Ok(());
                }
            }
        }
    }
}

async fn send(stream: &mut impl Stream, bytes: &[u8]) -> io::Result<()> {
    stream.write_all(bytes).await?;
    stream.flush().await
}

/// Removes a complete frame from the buffer, and returns it without its length prefix.
pub fn next_frame(buffer: &mut BytesMut) -> Result<Option<Bytes>, FrameError> {
    let Some(prefix) = buffer.first_chunk::<4>() else { return Ok(None) };
    let size = i32::from_be_bytes(*prefix);
    let Some(length) = usize::try_from(size).ok().filter(|length| *length <= MAX_FRAME) else {
        return Err(match prefix {
            [0x16, 3, ..] => FrameError::Tls,
            b"GET " | b"POST" | b"HEAD" => FrameError::Http,
            _ => FrameError::InvalidSize { size, max: MAX_FRAME },
        });
    };
    if buffer.len() < 4 + length {
        return Ok(None);
    }
    buffer.advance(4);
    Ok(Some(buffer.split_to(length).freeze()))
}
