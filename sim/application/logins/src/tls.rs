//! Performs TLS handshakes with a certificate for whichever name a client expects.
//!
//! They run on threads that the trial's clock tracks, so no time is skipped while either side
//! works. They do not hold the clock, because a paused client would then stop it.

use std::collections::BTreeSet;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use seedlog_clock::{Clock, lock};
use seedlog_serve::server::security::Stream;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::net::TcpStream;
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::PrivateKeyDer;
use tokio_rustls::rustls::server::{Acceptor, NoServerSessionStorage};
use tokio_rustls::rustls::{AlertDescription, Error, ServerConfig};

use crate::authority::{Authority, Identity};
use crate::failure::{Attempts, LoginFailure};

/// The first byte that a TLS client sends. A Kafka request with it would have over 350 MiB.
const HANDSHAKE: u8 = 0x16;
/// Clients limit the size of a certificate.
const MAX_HOSTS: usize = 64;
const CERTIFICATE_ALERTS: [AlertDescription; 4] = [
    AlertDescription::BadCertificate,
    AlertDescription::CertificateUnknown,
    AlertDescription::UnknownCA,
    AlertDescription::UnsupportedCertificate,
];

#[derive(Default)]
struct Shared {
    authority: Authority,
    is_used: AtomicBool,
    /// Another trial may have the lock, so the clock must be held while waiting for it.
    hosts: Mutex<BTreeSet<String>>,
}

/// The authority of a test, and what its trials have learned. Clones share both.
#[derive(Clone, Default)]
pub struct Tls(Arc<Shared>);

impl Tls {
    /// Returns whether a client has begun a handshake in any trial.
    pub fn is_used(&self) -> bool {
        self.0.is_used.load(Ordering::SeqCst)
    }

    /// Records a handshake that another process has seen.
    pub fn set_used(&self) {
        self.0.is_used.store(true, Ordering::SeqCst);
    }

    /// Adds a name or an address to future certificates. A client does not tell the server which
    /// address it expects, and Java also leaves out a name without a dot.
    pub fn add_host(&self, host: &str, clock: &Clock) {
        let _hold = clock.hold();
        let mut hosts = lock(&self.0.hosts);
        if hosts.len() < MAX_HOSTS {
            hosts.insert(host.into());
        }
    }

    pub(crate) fn authority(&self) -> &Authority {
        &self.0.authority
    }

    /// Waits for the first request of a client, which may use TLS or not.
    pub(crate) async fn accept(
        &self,
        stream: TcpStream,
        clock: &Clock,
        attempts: &Attempts,
    ) -> Option<Box<dyn Stream>> {
        let mut first = [0];
        stream.peek(&mut first).await.ok()?;
        if first != [HANDSHAKE] {
            return Some(Box::new(stream));
        }
        let result = self.handshake(stream, clock).await;
        let stream = result.map_err(|error| attempts.fail(classify(&error))).ok()??;
        attempts.succeed();
        Some(stream)
    }

    /// Returns `None` if the client leaves before it has got a certificate.
    async fn handshake(
        &self,
        stream: TcpStream,
        clock: &Clock,
    ) -> io::Result<Option<Box<dyn Stream>>> {
        let start = match LazyConfigAcceptor::new(Acceptor::default(), stream).await {
            Err(error) if library_error(&error).is_none() => return Ok(None),
            start => start?,
        };
        self.set_used();
        let identity = self.identity(start.client_hello().server_name(), clock);
        let settings = settings(identity).map_err(io::Error::other)?;
        let mut stream = BufReader::new(start.into_stream(settings.into()).await?);
        // Node checks the certificate only after the handshake.
        if stream.fill_buf().await?.is_empty() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(Some(Box::new(stream)))
    }

    fn identity(&self, server_name: Option<&str>, clock: &Clock) -> Identity {
        let _hold = clock.hold();
        let mut hosts = lock(&self.0.hosts).clone();
        hosts.extend(server_name.map(String::from));
        self.0.authority.issue(hosts)
    }
}

#[expect(deprecated, reason = "ring builds in seconds, although it has fewer key exchanges")]
pub fn provider() -> Arc<CryptoProvider> {
    ring::default_provider().into()
}

fn settings(identity: Identity) -> Result<ServerConfig, Error> {
    let key = PrivateKeyDer::Pkcs8(identity.key.into());
    let mut settings = ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(vec![identity.certificate.into()], key)?;
    // Each connection has its own settings, so no session could be resumed.
    settings.session_storage = Arc::new(NoServerSessionStorage {});
    settings.send_tls13_tickets = 0;
    Ok(settings)
}

fn library_error(error: &io::Error) -> Option<&Error> {
    error.get_ref()?.downcast_ref()
}

fn classify(error: &io::Error) -> LoginFailure {
    match library_error(error) {
        Some(Error::AlertReceived(alert)) if CERTIFICATE_ALERTS.contains(alert) => {
            LoginFailure::RejectedCertificate
        }
        None | Some(Error::AlertReceived(_) | Error::DecryptError) => {
            LoginFailure::ClosedAfterCertificate
        }
        Some(reason) => LoginFailure::Handshake(reason.to_string()),
    }
}
