//! The listeners of brokers, and the sockets of clients.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use bytes::Bytes;
use seedlog_clock::lock;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::watch;

use super::direct::DirectSocket;
use super::requests::{Requests, TLS_HANDSHAKE};
use super::security::{Security, Stream};
use crate::server::error::{FrameError, ServerError};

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

impl SocketEvent {
    pub fn close(conn: u32, broker: u32, error: Option<FrameError>) -> SocketEvent {
        let reason = error.map(|error| format!("b{broker} closed a connection: {error}"));
        SocketEvent::Close { conn, reason }
    }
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
    /// The message that gives the cluster a socket without TLS, if it serves those itself.
    pub direct: Option<fn(DirectSocket) -> M>,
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
            let connection = Connection {
                conn: self.count.fetch_add(1, Ordering::Relaxed),
                port: self.id,
                mailbox: self.mailbox.clone(),
                security: self.security.clone(),
                direct: self.direct,
            };
            tokio::spawn(connection.serve(stream));
        }
    }
}

/// An accepted connection. It has the fields of its [`Port`].
struct Connection<M> {
    conn: u32,
    port: PortId,
    mailbox: mpsc::Sender<M>,
    security: Option<Arc<dyn Security>>,
    direct: Option<fn(DirectSocket) -> M>,
}

impl<M: From<SocketEvent> + Send> Connection<M> {
    async fn serve(self, stream: TcpStream) {
        let Connection { conn, port: port @ (_, broker), .. } = self;
        let _ = stream.set_nodelay(true);
        let (replies, mut received) = unbounded_channel();
        self.tell(SocketEvent::Open { conn, port, replies });
        let mut first = [0];
        let is_plain = tokio::select! {
            biased;
            peeked = stream.peek(&mut first) => peeked.is_ok() && first != [TLS_HANDSHAKE],
            _closed = received.recv() => return self.tell(SocketEvent::close(conn, broker, None)),
        };
        let requests = Requests::new(self.security.as_deref().map(Security::login));
        if let Some(message) = self.direct.filter(|_| is_plain) {
            let Ok(stream) = stream.into_std() else {
                return self.tell(SocketEvent::close(conn, broker, None));
            };
            let _ = self.mailbox.send(message(DirectSocket::new(conn, broker, stream, requests)));
            return;
        }
        let stream: Option<Box<dyn Stream>> = match &self.security {
            Some(security) => tokio::select! {
                biased;
                stream = security.handshake(stream) => stream,
                _closed = received.recv() => None,
            },
            None => Some(Box::new(stream)),
        };
        let error = match stream {
            Some(stream) => self.relay(stream, requests, received).await.err(),
            None => None,
        };
        self.tell(SocketEvent::close(conn, broker, error));
    }

    fn tell(&self, event: SocketEvent) {
        // The cluster may have stopped.
        let _ = self.mailbox.send(event.into());
    }

    /// Passes frames to the cluster and its replies to the client, until one of them closes.
    async fn relay(
        &self,
        mut stream: Box<dyn Stream>,
        mut requests: Requests,
        mut replies: UnboundedReceiver<Bytes>,
    ) -> Result<(), FrameError> {
        loop {
            while let Some(frame) = requests.take_frame()? {
                self.tell(SocketEvent::Frame { conn: self.conn, frame });
            }
            if let Some(response) = requests.take_login_response() {
                if send(&mut stream, &response.bytes).await.is_err() || response.is_refusal {
                    return Ok(());
                }
                continue;
            }
            let may_read = requests.accepts_more();
            requests.buffer.reserve(READ_SIZE);
            tokio::select! {
                // A random order would keep a trial from repeating.
                biased;
                reply = replies.recv() => {
                    let Some(reply) = reply else { return Ok(()) };
                    requests.note_reply();
                    if send(&mut stream, &reply).await.is_err() {
                        return Ok(());
                    }
                }
                read = stream.read_buf(&mut requests.buffer), if may_read => {
                    if !matches!(read, Ok(1..)) {
                        return Ok(());
                    }
                }
            }
        }
    }
}

async fn send(stream: &mut impl Stream, bytes: &[u8]) -> io::Result<()> {
    stream.write_all(bytes).await?;
    stream.flush().await
}
