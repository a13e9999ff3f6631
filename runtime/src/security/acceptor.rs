//! Accepts connections on a listener and authenticates them if the listener requires it.

use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;
use seedlog::access::{Peer, Principal};
use seedlog_wire::{Incoming, Role, ServerContext};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;

use super::frames::Frames;
use super::limits::{ConnectionPermit, Limits};
use super::listeners::{Listener, client_auth};
use super::mapping::Mapping;
use super::sasl::{Login, Rejection, Rules};
use super::stream::{self, Reader, Writer};
use super::subject::subject;
use super::tls::{self, explain, is_disconnect};
use crate::error::SettingError;
use crate::log::warn;
use crate::mailbox::Handle;
use crate::settings::Settings;

/// How long a client may take to authenticate.
const AUTHENTICATION_TIMEOUT: Duration = Duration::from_secs(30);
/// The maximum number of warnings per minute, so that a persistent client cannot fill the disk.
const MAX_WARNINGS: u32 = 20;
const MINUTE: Duration = Duration::from_secs(60);

/// The TLS and SASL configuration and the limits of one listener.
pub struct Acceptor {
    pub server: ServerContext,
    name: Arc<str>,
    tls: Option<TlsAcceptor>,
    /// Maps certificate subjects to principal names.
    names: Mapping,
    sasl: Option<Arc<Rules>>,
    pub limits: Arc<Limits>,
    /// Whether this listener is only for other nodes, and so exempt from `max.connections`.
    pub inter_node: bool,
    warnings: Mutex<(Instant, u32)>,
}

/// A connection that has passed authentication.
pub struct AuthenticatedConnection {
    pub frames: Frames,
    pub write: Writer,
    pub peer: Arc<Peer>,
    /// The SASL state, which is kept for re-authentication.
    pub login: Option<Login>,
}

impl Acceptor {
    pub fn new(
        settings: &Settings,
        listener: &Listener,
        role: Role,
        limits: &Arc<Limits>,
        inter_node: bool,
    ) -> Result<Acceptor, SettingError> {
        let scope = settings.of(&listener.name);
        let clients = client_auth(settings, listener);
        let encrypted = listener.protocol.is_encrypted();
        let passwords = listener.protocol.has_passwords();
        Ok(Acceptor {
            server: ServerContext::new(role),
            name: Arc::clone(&listener.name),
            names: match scope.get("ssl.principal.mapping.rules") {
                Some(given) => given.parse(Mapping::read)?,
                None => Mapping::default(),
            },
            tls: encrypted.then(|| tls::acceptor(&scope, clients)).transpose()?,
            sasl: passwords.then(|| Rules::read(&scope, role).map(Arc::new)).transpose()?,
            limits: Arc::clone(limits),
            inter_node,
            warnings: Mutex::new((Instant::now(), 0)),
        })
    }

    /// Authenticates a new connection. On failure, logs the reason and returns `None`.
    pub async fn accept(
        &self,
        stream: TcpStream,
        permit: &ConnectionPermit,
        node: &Handle,
    ) -> Option<AuthenticatedConnection> {
        let from = permit.from;
        if self.tls.is_none() && self.sasl.is_none() {
            let (read, write) = stream::plain(stream);
            let frames = Frames::new(read, self.limits.request);
            return Some(self.authenticated(frames, write, Principal::anonymous(), from, None));
        }
        let timeout = AUTHENTICATION_TIMEOUT.min(self.limits.idle);
        let reason =
            match tokio::time::timeout(timeout, self.authenticate(stream, from, node)).await {
                Ok(Ok(authenticated)) => return Some(authenticated),
                Ok(Err(reason)) => reason?,
                Err(_) => format!("authentication timed out after {} ms", timeout.as_millis()),
            };
        self.warn(from, &reason);
        None
    }

    /// Logs why a connection was rejected or closed, subject to a rate limit.
    pub fn warn(&self, from: IpAddr, reason: &str) {
        self.log(format_args!("connection from {from} to listener {}: {reason}", self.name));
    }

    /// Logs why no connection can be accepted, subject to the same rate limit.
    pub fn warn_of_listener(&self, reason: &str) {
        self.log(format_args!("listener {}: {reason}", self.name));
    }

    fn log(&self, message: std::fmt::Arguments<'_>) {
        let mut warnings = self.warnings.lock().expect("the lock should not be poisoned");
        if warnings.0.elapsed() > MINUTE {
            *warnings = (Instant::now(), 0);
        }
        warnings.1 = warnings.1.saturating_add(1);
        let name = &self.name;
        match warnings.1 {
            ..=MAX_WARNINGS => warn(message),
            count if count == MAX_WARNINGS + 1 => {
                warn(format_args!(
                    "listener {name}: suppressing further warnings for up to a minute"
                ));
            }
            _ => {}
        }
    }

    /// Performs the TLS handshake and then SASL. `Err(None)` means that the client disconnected
    /// without sending anything, as a port check does.
    async fn authenticate(
        &self,
        stream: TcpStream,
        from: IpAddr,
        node: &Handle,
    ) -> Result<AuthenticatedConnection, Option<String>> {
        let mut principal = Principal::anonymous();
        let (read, write) = match &self.tls {
            None => stream::plain(stream),
            Some(tls) => {
                let stream = tls.accept(stream).await;
                let stream =
                    stream.map_err(|error| (!is_disconnect(&error)).then(|| explain(&error)))?;
                let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
                if let Some(subject) = certificate.and_then(|certificate| subject(certificate)) {
                    let none = || {
                        Some(format!("no rule in ssl.principal.mapping.rules matches {subject}"))
                    };
                    principal = Principal::user(self.names.name(&subject).ok_or_else(none)?);
                }
                stream::tls(stream)
            }
        };
        let Some(rules) = &self.sasl else {
            let frames = Frames::new(read, self.limits.request);
            return Ok(self.authenticated(frames, write, principal, from, None));
        };
        let login = Login::new(Arc::clone(rules), self.server.clone());
        self.log_in(read, write, from, login, node).await
    }

    async fn log_in(
        &self,
        read: Reader,
        mut write: Writer,
        from: IpAddr,
        mut login: Login,
        node: &Handle,
    ) -> Result<AuthenticatedConnection, Option<String>> {
        let mut frames = Frames::new(read, self.limits.login);
        let io_error = |error: std::io::Error| Some(error.to_string());
        loop {
            let Some(frame) = frames.next().await else { return Err(frames.error()) };
            match login.take(frame, node).await {
                Ok(response) => {
                    write.write_all(&response).await.map_err(io_error)?;
                    write.flush().await.map_err(io_error)?;
                }
                Err(rejection) => return Err(Some(self.reject(rejection, &mut write).await)),
            }
            if let Some(principal) = login.principal() {
                return Ok(self.authenticated(frames, write, principal, from, Some(login)));
            }
        }
    }

    /// Sends the error response and returns the reason. The delay slows down password guessing
    /// (KIP-306).
    async fn reject(
        &self,
        Rejection { response, reason }: Rejection,
        write: &mut Writer,
    ) -> String {
        tokio::time::sleep(self.limits.delay).await;
        // The client may have disconnected.
        let _ = write.write_all(&response.unwrap_or_default()).await;
        let _ = write.shutdown().await;
        reason
    }

    /// Handles one step of re-authentication (KIP-368).
    pub async fn reauthenticate(
        &self,
        login: &mut Login,
        frame: Bytes,
        node: &Handle,
        write: &mut Writer,
    ) -> Result<Incoming, String> {
        match login.take(frame, node).await {
            Ok(response) => Ok(Incoming::with_response(response)),
            Err(rejection) => Err(self.reject(rejection, write).await),
        }
    }

    fn authenticated(
        &self,
        mut frames: Frames,
        write: Writer,
        principal: Principal,
        from: IpAddr,
        login: Option<Login>,
    ) -> AuthenticatedConnection {
        frames.limit = self.limits.request;
        frames.limits = self.limits.memory.is_some().then(|| Arc::clone(&self.limits));
        let listener = Arc::clone(&self.name);
        let host = from.to_string().into();
        let peer = Arc::new(Peer { principal, listener, host });
        AuthenticatedConnection { frames, write, peer, login }
    }
}
