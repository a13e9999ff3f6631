//! Blocking sockets that another thread can close, and their buffers.

use std::io::{self, ErrorKind, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::os::fd::{AsFd, AsRawFd as _, BorrowedFd};
use std::os::unix::net::UnixStream;
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::libc;
use nix::poll::{PollFd, PollFlags, PollTimeout};
use nix::sys::socket::{MsgFlags, recv};
use seedlog_clock::Clock;
pub use seedlog_clock::lock;
pub use seedlog_postgres::Address;
use socket2::SockRef;

/// The size of the largest message or body.
pub const MAX_MESSAGE: usize = 64 << 20;
/// The first byte that a TLS client sends.
pub const TLS_HANDSHAKE: u8 = 0x16;
const READ_SIZE: usize = 16 << 10;
/// A writable socket accepts this many bytes without blocking.
const WRITE_SIZE: usize = 8 << 10;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

pub fn invalid(text: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, text)
}

pub fn too_large() -> io::Error {
    let text = format!("a message exceeds the limit of {} MiB", MAX_MESSAGE >> 20);
    io::Error::new(ErrorKind::FileTooLarge, text)
}

fn poll(sockets: &mut [PollFd], timeout: PollTimeout) -> io::Result<bool> {
    loop {
        match nix::poll::poll(sockets, timeout) {
            Err(Errno::EINTR) => {}
            ready => return Ok(ready? > 0),
        }
    }
}

pub enum Socket {
    Tcp(TcpStream),
    Unix(UnixStream),
}

impl AsFd for Socket {
    fn as_fd(&self) -> BorrowedFd<'_> {
        match self {
            Self::Tcp(stream) => stream.as_fd(),
            Self::Unix(stream) => stream.as_fd(),
        }
    }
}

impl Socket {
    pub fn tcp(stream: TcpStream) -> io::Result<Self> {
        stream.set_nodelay(true)?;
        Ok(Self::Tcp(stream))
    }

    pub fn connect(address: &Address) -> io::Result<Self> {
        match address {
            Address::Unix(path) => UnixStream::connect(path).map(Self::Unix),
            Address::Tcp(addresses) => {
                let mut stream = Err(ErrorKind::AddrNotAvailable.into());
                for address in addresses {
                    stream =
                        stream.or_else(|_| TcpStream::connect_timeout(address, CONNECT_TIMEOUT));
                }
                Self::tcp(stream?)
            }
        }
    }

    /// Appends the next bytes to `buffer`, and returns their number. It is 0 after the connection
    /// has ended for any reason.
    pub fn read(&self, buffer: &mut Vec<u8>) -> usize {
        let mut bytes = [0; READ_SIZE];
        // The bytes have often arrived, and a read that cannot block does not stop a traced thread.
        let mut flags = MsgFlags::MSG_DONTWAIT;
        loop {
            match recv(self.as_fd().as_raw_fd(), &mut bytes, flags) {
                Err(Errno::EINTR) => {}
                Err(Errno::EAGAIN) if !flags.is_empty() => flags = MsgFlags::empty(),
                read => {
                    let count = read.unwrap_or(0);
                    buffer.extend_from_slice(&bytes[..count]);
                    return count;
                }
            }
        }
    }

    pub fn write(&self, bytes: &[u8]) -> io::Result<()> {
        match self {
            Self::Tcp(stream) => (&mut &*stream).write_all(bytes),
            Self::Unix(stream) => (&mut &*stream).write_all(bytes),
        }
    }

    /// Writes what the socket accepts at once, and returns the number of bytes. It writes nothing
    /// on macOS, where such a call may block.
    fn write_without_blocking(&self, bytes: &[u8]) -> usize {
        if cfg!(not(target_os = "linux")) || bytes.is_empty() {
            return 0;
        }
        let flags = libc::MSG_DONTWAIT | libc::MSG_NOSIGNAL;
        SockRef::from(self).send_with_flags(bytes, flags).unwrap_or(0)
    }

    pub fn shutdown(&self, how: Shutdown) {
        let _ = match self {
            Self::Tcp(stream) => stream.shutdown(how),
            Self::Unix(stream) => stream.shutdown(how),
        };
    }

    fn interest(&self, flags: PollFlags) -> PollFd<'_> {
        PollFd::new(self.as_fd(), flags)
    }

    pub fn readable_within(&self, milliseconds: u16) -> bool {
        poll(&mut [self.interest(PollFlags::POLLIN)], milliseconds.into()).unwrap_or(false)
    }
}

/// The sockets of one proxied connection.
pub struct Link {
    pub client: Arc<Socket>,
    pub clock: Clock,
    /// Whether the clock is simulated, and cannot see the work of the server.
    pub has_outside_server: bool,
    state: Mutex<LinkState>,
}

#[derive(Default)]
struct LinkState {
    server: Weak<Socket>,
    disconnected: bool,
    closed: bool,
    last_traffic: Option<Instant>,
}

impl Link {
    pub fn new(client: Socket, clock: Clock, has_outside_server: bool) -> Self {
        Self { client: Arc::new(client), clock, has_outside_server, state: Mutex::default() }
    }

    pub fn connect(&self, address: &Address) -> io::Result<Arc<Socket>> {
        let _hold = self.clock.hold();
        let server = Arc::new(Socket::connect(address)?);
        let mut state = lock(&self.state);
        if state.closed {
            return Err(ErrorKind::ConnectionAborted.into());
        }
        state.server = Arc::downgrade(&server);
        Ok(server)
    }

    /// Connects to a server that responds to each request.
    pub fn connect_peer(&self, address: &Address) -> io::Result<Peer> {
        let mut server = Peer::new(self.connect(address)?);
        server.held_clock = self.has_outside_server.then(|| self.clock.clone());
        Ok(server)
    }

    /// Closes only the client's socket, so that the current request still gets its response.
    pub fn disconnect(&self) {
        lock(&self.state).disconnected = true;
        self.client.shutdown(Shutdown::Both);
    }

    /// Returns the address of the proxy, as the client sees it.
    pub fn proxy_address(&self) -> io::Result<SocketAddr> {
        match &*self.client {
            Socket::Tcp(stream) => stream.local_addr(),
            Socket::Unix(_) => Err(ErrorKind::Unsupported.into()),
        }
    }

    pub fn note_traffic(&self) {
        lock(&self.state).last_traffic = Some(self.clock.now());
    }

    pub fn is_idle_for(&self, idle: Duration) -> bool {
        lock(&self.state).last_traffic.is_some_and(|last| self.clock.now() - last >= idle)
    }

    pub fn is_disconnected(&self) -> bool {
        lock(&self.state).disconnected
    }

    /// Closes both sockets.
    pub fn close(&self) {
        self.disconnect();
        let mut state = lock(&self.state);
        state.closed = true;
        if let Some(server) = state.server.upgrade() {
            server.shutdown(Shutdown::Both);
        }
    }
}

/// Decides when a wait for a server holds the clock.
pub trait Waiter: Send {
    /// Returns when the socket is readable.
    fn await_input(&self, socket: &Socket);

    /// Is called after each read.
    fn note_input(&self);
}

/// A socket with buffers.
pub struct Peer {
    socket: Arc<Socket>,
    input: Vec<u8>,
    consumed: usize,
    pub ended: bool,
    pub output: Vec<u8>,
    /// It is held while a read or a write blocks.
    held_clock: Option<Clock>,
    pub waiter: Option<Box<dyn Waiter>>,
}

impl Peer {
    pub fn new(socket: Arc<Socket>) -> Self {
        Self {
            socket,
            input: Vec::new(),
            consumed: 0,
            ended: false,
            output: Vec::new(),
            held_clock: None,
            waiter: None,
        }
    }

    /// Returns a peer that has sent these bytes and has ended. What is written to it is lost.
    pub(crate) fn recorded(input: Vec<u8>) -> io::Result<Self> {
        let unconnected = Socket::Unix(UnixStream::pair()?.0);
        Ok(Self { input, ended: true, ..Self::new(Arc::new(unconnected)) })
    }

    pub fn buffered(&self) -> &[u8] {
        &self.input[self.consumed..]
    }

    fn fill(&mut self) {
        self.input.drain(..std::mem::take(&mut self.consumed));
        let _hold = self.held_clock.as_ref().map(Clock::hold);
        self.ended = self.socket.read(&mut self.input) == 0;
        if let Some(waiter) = &self.waiter {
            waiter.note_input();
        }
    }

    /// Waits for at least `count` bytes, and returns all that have arrived.
    pub fn peek(&mut self, count: usize) -> io::Result<&[u8]> {
        if count > MAX_MESSAGE {
            return Err(too_large());
        }
        while self.buffered().len() < count {
            if self.ended {
                return Err(ErrorKind::UnexpectedEof.into());
            }
            if let Some(waiter) = &self.waiter {
                waiter.await_input(&self.socket);
            }
            self.fill();
        }
        Ok(self.buffered())
    }

    pub fn take(&mut self, count: usize) -> io::Result<&[u8]> {
        self.peek(count)?;
        self.consumed += count;
        Ok(&self.input[self.consumed - count..self.consumed])
    }

    /// Writes the output. It reads meanwhile, because the other side may be blocked in a write.
    pub fn flush(&mut self) -> io::Result<()> {
        let _hold = self.held_clock.as_ref().map(Clock::hold);
        let output = std::mem::take(&mut self.output);
        let written = self.socket.write_without_blocking(&output);
        for chunk in output[written..].chunks(WRITE_SIZE) {
            while !self.ended && self.buffered().len() < MAX_MESSAGE {
                let mut socket = [self.socket.interest(PollFlags::POLLIN | PollFlags::POLLOUT)];
                poll(&mut socket, PollTimeout::NONE)?;
                if socket[0].revents() != Some(PollFlags::POLLIN) {
                    break;
                }
                self.fill();
            }
            self.socket.write(chunk)?;
        }
        Ok(())
    }

    /// Waits until one of two peers has sent more or has ended.
    pub fn fill_either(&mut self, other: &mut Self) -> io::Result<()> {
        let mut sockets = [&self.socket, &other.socket].map(|s| s.interest(PollFlags::POLLIN));
        poll(&mut sockets, PollTimeout::NONE)?;
        let ready = sockets.map(|socket| socket.any().unwrap_or(true));
        for (peer, ready) in [self, other].into_iter().zip(ready) {
            if ready {
                peer.fill();
            }
        }
        Ok(())
    }
}
