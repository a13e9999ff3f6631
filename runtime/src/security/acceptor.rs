//! Lets people in at a listener, once they have said who they are, if they have to.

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
use super::sasl::{Login, Refused, Rules};
use super::stream::{self, Reader, Writer};
use super::subject::subject;
use super::tls::{self, explain, is_gone};
use crate::log::warn;
use crate::mailbox::Handle;
use crate::settings::Settings;

/// How long somebody may take to say who he is.
const AUTHENTICATION_TIMEOUT: Duration = Duration::from_secs(30);
/// Refusals that are told, and within which time: who knocks all day must not fill a disk.
const TOLD: u32 = 20;
const MINUTE: Duration = Duration::from_secs(60);

/// The way in at one listener.
pub struct Acceptor {
    pub server: ServerContext,
    name: Arc<str>,
    tls: Option<TlsAcceptor>,
    /// The names of those who show a certificate.
    names: Mapping,
    sasl: Option<Arc<Rules>>,
    pub limits: Arc<Limits>,
    /// Whether the nodes of the cluster come here, and others elsewhere: they find room always.
    pub of_nodes: bool,
    told: Mutex<(Instant, u32)>,
}

/// Somebody who was let in.
pub struct AuthenticatedConnection {
    pub frames: Frames,
    pub write: Writer,
    pub who: Arc<Peer>,
    /// With a password, which he may have to say again.
    pub login: Option<Login>,
}

impl Acceptor {
    pub fn new(
        settings: &Settings,
        listener: &Listener,
        role: Role,
        limits: &Arc<Limits>,
        of_nodes: bool,
    ) -> Result<Acceptor, String> {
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
            of_nodes,
            told: Mutex::new((Instant::now(), 0)),
        })
    }

    /// Lets somebody in, or says why not.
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
        let why = match tokio::time::timeout(timeout, self.prove(stream, from, node)).await {
            Ok(Ok(authenticated)) => return Some(authenticated),
            Ok(Err(why)) => why?,
            Err(_) => format!("it has not said who it is within {} ms", timeout.as_millis()),
        };
        self.warn(from, &why);
        None
    }

    /// Says why somebody is turned away, or was sent off.
    pub fn warn(&self, from: IpAddr, why: &str) {
        let mut told = self.told.lock().expect("no panic while held");
        if told.0.elapsed() > MINUTE {
            *told = (Instant::now(), 0);
        }
        told.1 = told.1.saturating_add(1);
        let name = &self.name;
        match told.1 {
            ..=TOLD => warn(format_args!("{from} at listener {name}: {why}")),
            count if count == TOLD + 1 => {
                warn(format_args!("listener {name}: it turns away more, untold for a minute"));
            }
            _ => {}
        }
    }

    /// The TLS handshake, and then the password. An error without words is somebody who has gone
    /// before he said anything, as those do who look whether a port is open.
    async fn prove(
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
                let stream = stream.map_err(|error| (!is_gone(&error)).then(|| explain(&error)))?;
                let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
                if let Some(subject) = certificate.and_then(|certificate| subject(certificate)) {
                    let none =
                        || Some(format!("no rule of ssl.principal.mapping.rules fits {subject}"));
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
        let gone = |error: std::io::Error| Some(error.to_string());
        loop {
            let Some(frame) = frames.next().await else { return Err(frames.wrong()) };
            match login.take(frame, node).await {
                Ok(answer) => {
                    write.write_all(&answer).await.map_err(gone)?;
                    write.flush().await.map_err(gone)?;
                }
                Err(refused) => return Err(Some(self.refuse(refused, &mut write).await)),
            }
            if let Some(principal) = login.principal() {
                return Ok(self.authenticated(frames, write, principal, from, Some(login)));
            }
        }
    }

    /// Tells somebody that he is not let in, and gives the reason. KIP-306: who guesses passwords
    /// shall have to wait for that.
    async fn refuse(&self, Refused { answer, why }: Refused, write: &mut Writer) -> String {
        tokio::time::sleep(self.limits.delay).await;
        // He may have gone.
        let _ = write.write_all(&answer.unwrap_or_default()).await;
        let _ = write.shutdown().await;
        why
    }

    /// Answers somebody who says again who he is (KIP-368).
    pub async fn renew(
        &self,
        login: &mut Login,
        frame: Bytes,
        node: &Handle,
        write: &mut Writer,
    ) -> Result<Incoming, String> {
        match login.take(frame, node).await {
            Ok(answer) => Ok(Incoming::with_response(answer)),
            Err(refused) => Err(self.refuse(refused, write).await),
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
        let (listener, host) = (Arc::clone(&self.name), from.to_string().into());
        let who = Arc::new(Peer { principal, listener, host });
        AuthenticatedConnection { frames, write, who, login }
    }
}
