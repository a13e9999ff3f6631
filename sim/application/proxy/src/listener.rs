//! Accepts connections, and serves each in a thread.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use seedlog_clock::Clock;

use crate::framing::Framing;
use crate::http::{self, StubResponse};
use crate::intercept::{Interceptor, Request, Session};
use crate::socket::{Address, Link, Socket, lock};
use crate::{postgres, tcp};

/// The delay after a failed `accept`, such as for lack of file descriptors.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(20);

/// The protocol of a proxy, and where it sends requests.
#[derive(Clone)]
pub enum Upstream {
    Postgres {
        address: Address,
        /// Replaces the database that a client asks for.
        database: String,
    },
    Http {
        address: Address,
        /// The value of the Host header.
        host: String,
        /// The prefix of every target: empty, or like `/x`.
        base_path: String,
    },
    /// A function that responds to HTTP requests.
    Stub(Arc<dyn Fn(&Request) -> StubResponse + Send + Sync>),
    Tcp(Address),
}

impl Upstream {
    pub fn into_framing(self) -> Arc<dyn Framing> {
        Arc::new(UpstreamFraming {
            upstream: self,
            plaintext_seen: AtomicBool::new(false),
            client_starts: AtomicBool::new(false),
        })
    }
}

struct UpstreamFraming {
    upstream: Upstream,
    /// Whether a PostgreSQL client has connected without TLS.
    plaintext_seen: AtomicBool,
    /// Whether a TCP client has sent a request without a greeting from the server.
    client_starts: AtomicBool,
}

impl Framing for UpstreamFraming {
    fn serve(&self, link: &Link, session: &mut dyn Session) -> io::Result<()> {
        match &self.upstream {
            Upstream::Postgres { address, database } => {
                postgres::serve(link, session, address, database, &self.plaintext_seen)
            }
            Upstream::Http { address, host, base_path } => {
                http::serve(link, session, &http::Backend::Server { address, host, base_path })
            }
            Upstream::Stub(stub) => http::serve(link, session, &http::Backend::Stub(&**stub)),
            Upstream::Tcp(address) => tcp::serve(link, session, address, &self.client_starts),
        }
    }

    fn refuse(&self, link: &Link) -> io::Result<()> {
        match self.upstream {
            Upstream::Postgres { .. } => postgres::refuse(link),
            Upstream::Http { .. } | Upstream::Stub(_) | Upstream::Tcp(_) => Ok(()),
        }
    }
}

/// The clock of the server behind a proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ServerClock {
    /// The clock of the proxy has started the server.
    Shared,
    /// The proxy holds its clock while the server owes a response.
    Own,
}

/// A proxy on a loopback port. Dropping it closes the port and all connections.
pub struct Proxy {
    address: SocketAddr,
    shared: Arc<Shared>,
    listener: Option<JoinHandle<()>>,
}

struct Shared {
    framing: Arc<dyn Framing>,
    interceptor: Arc<dyn Interceptor>,
    clock: Clock,
    has_outside_server: bool,
    links: Mutex<Vec<Weak<Link>>>,
    stopped: AtomicBool,
}

impl Proxy {
    /// Starts a proxy whose work keeps a clock from being idle.
    pub fn start(
        framing: Arc<dyn Framing>,
        interceptor: Arc<dyn Interceptor>,
        clock: &Clock,
        server_clock: ServerClock,
    ) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let address = listener.local_addr()?;
        let shared = Arc::new(Shared {
            framing,
            interceptor,
            clock: clock.clone(),
            has_outside_server: clock.is_simulated() && server_clock == ServerClock::Own,
            links: Mutex::default(),
            stopped: AtomicBool::new(false),
        });
        let accepting = shared.clone();
        let thread = thread::Builder::new().spawn(move || accepting.accept(&listener))?;
        Ok(Self { address, shared, listener: Some(thread) })
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns a function that serves a connection which was accepted elsewhere.
    pub fn acceptor(&self) -> impl Fn(TcpStream) + Send + Sync + use<> {
        let shared = Arc::downgrade(&self.shared);
        move |stream| _ = shared.upgrade().map(|shared| shared.admit(stream))
    }

    /// Closes all current connections. Their sessions still get the responses that are due.
    pub fn disconnect_all(&self) {
        lock(&self.shared.links)
            .iter()
            .filter_map(Weak::upgrade)
            .for_each(|link| link.disconnect());
    }

    /// Closes the connections that have had no traffic for some time.
    /// Returns whether there were any.
    pub fn disconnect_idle(&self, idle: Duration) -> bool {
        let mut links = Vec::from_iter(lock(&self.shared.links).iter().filter_map(Weak::upgrade));
        links.retain(|link| link.is_idle_for(idle));
        links.iter().for_each(|link| link.disconnect());
        !links.is_empty()
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.shared.stopped.store(true, Ordering::SeqCst);
        lock(&self.shared.links).iter().filter_map(Weak::upgrade).for_each(|link| link.close());
        // A connection ends the blocking `accept`.
        if let Ok(_connection) = TcpStream::connect(self.address)
            && let Some(listener) = self.listener.take()
        {
            let _ = listener.join();
        }
    }
}

impl Shared {
    fn accept(self: Arc<Self>, listener: &TcpListener) {
        for stream in listener.incoming() {
            if self.stopped.load(Ordering::SeqCst) {
                return;
            } else if stream.and_then(|stream| self.admit(stream)).is_err() {
                let _hold = self.clock.hold();
                thread::sleep(ACCEPT_BACKOFF);
            }
        }
    }

    /// Starts a thread for a connection, unless the proxy was dropped.
    fn admit(self: &Arc<Self>, stream: TcpStream) -> io::Result<()> {
        let mut links = lock(&self.links);
        if self.stopped.load(Ordering::SeqCst) {
            return Ok(());
        }
        let client = Socket::tcp(stream)?;
        let link = Arc::new(Link::new(client, self.clock.clone(), self.has_outside_server));
        links.retain(|link| link.strong_count() > 0);
        links.push(Arc::downgrade(&link));
        let shared = self.clone();
        thread::Builder::new().spawn(move || shared.serve(&link)).map(drop)
    }

    fn serve(&self, link: &Link) {
        let mut session = self.interceptor.connect();
        link.note_traffic();
        // An I/O error only ends the connection.
        let _ = match session.as_deref_mut() {
            Some(session) => self.framing.serve(link, session),
            None => self.framing.refuse(link),
        };
        link.close();
    }
}
