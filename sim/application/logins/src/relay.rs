//! Adds TLS to a server of a trial whose clients speak first, such as an HTTP stub.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;
use std::{io, thread};

use seedlog_clock::Clock;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;

use crate::failure::{Attempts, LoginFailure};
use crate::tls::Tls;

/// The delay after a failed `accept`, such as for lack of file descriptors.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(20);

/// A port on the loopback interface. Dropping it closes the port and its connections.
pub struct TlsRelay {
    address: SocketAddr,
    handshakes: Attempts,
    _stop: oneshot::Sender<()>,
}

impl TlsRelay {
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    pub fn failure(&self) -> Option<LoginFailure> {
        self.handshakes.failure()
    }
}

#[derive(Clone)]
struct Forwarder {
    tls: Tls,
    clock: Clock,
    upstream: SocketAddr,
    handshakes: Attempts,
}

impl Forwarder {
    async fn accept(self, listener: TcpListener) {
        loop {
            match listener.accept().await {
                Ok((client, _)) => drop(tokio::spawn(self.clone().forward(client))),
                Err(_) => tokio::time::sleep(ACCEPT_BACKOFF).await,
            }
        }
    }

    async fn forward(self, client: TcpStream) -> io::Result<()> {
        client.set_nodelay(true)?;
        let client = self.tls.accept(client, &self.clock, &self.handshakes).await;
        let Some(mut client) = client else { return Ok(()) };
        let mut server = TcpStream::connect(self.upstream).await?;
        server.set_nodelay(true)?;
        tokio::io::copy_bidirectional(&mut client, &mut server).await.map(drop)
    }
}

impl Tls {
    /// Starts to serve TLS as `host`, and to pass the decrypted traffic to `upstream`.
    pub fn start_relay(
        &self,
        host: &str,
        upstream: SocketAddr,
        clock: &Clock,
    ) -> io::Result<TlsRelay> {
        self.add_host(host, clock);
        let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        let address = listener.local_addr()?;
        let forwarder = Forwarder {
            tls: self.clone(),
            clock: clock.clone(),
            upstream,
            handshakes: Attempts::default(),
        };
        let handshakes = forwarder.handshakes.clone();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let context = runtime.enter();
        tokio::spawn(forwarder.accept(TcpListener::from_std(listener)?));
        drop(context);
        let (stop, stopped) = oneshot::channel();
        thread::Builder::new().spawn(move || runtime.block_on(stopped))?;
        Ok(TlsRelay { address, handshakes, _stop: stop })
    }
}
