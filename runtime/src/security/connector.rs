//! TLS and SASL for outbound connections, of both nodes and clients.

use std::time::Duration;

use bytes::Bytes;
use seedlog::ids::Endpoint;
use seedlog_scram::{ClientExchange, constant_time_eq};
use seedlog_wire::sasl::{
    decode_authenticate_response, decode_handshake_response, encode_authenticate_request,
    encode_handshake_request,
};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::Instant;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;

use super::frames::{Frames, MAX_FRAME};
use super::listeners::{Listener, Protocol, controller_protocol, of_controllers};
use super::sasl::scram_algorithm;
use super::stream::{self, Writer};
use super::tls;
use crate::credentials::Mechanism;
use crate::error::{SaslError, SettingError};
use crate::settings::{Scope, Settings};

/// The `client.id` of outbound requests, unless another one is configured.
pub const CLIENT_ID: &str = "seedlog";

/// The error that ends an outbound connection.
pub type Failure = Box<dyn std::error::Error + Send + Sync>;

/// The Kafka client settings that configure TLS and SASL.
pub const CLIENT_SECURITY_SETTINGS: [&str; 16] = [
    "security.protocol",
    "sasl.mechanism",
    "sasl.jaas.config",
    "ssl.truststore.location",
    "ssl.truststore.type",
    "ssl.truststore.certificates",
    "ssl.truststore.password",
    "ssl.keystore.location",
    "ssl.keystore.type",
    "ssl.keystore.key",
    "ssl.keystore.certificate.chain",
    "ssl.keystore.password",
    "ssl.key.password",
    "ssl.endpoint.identification.algorithm",
    "ssl.enabled.protocols",
    "ssl.cipher.suites",
];

/// Opens outbound connections. The default uses neither TLS nor SASL.
#[derive(Clone, Default)]
pub struct Connector {
    tls: Option<TlsConnector>,
    login: Option<Identity>,
}

/// The SASL credentials of this process.
#[derive(Clone)]
struct Identity {
    mechanism: Mechanism,
    user: String,
    password: String,
}

impl Connector {
    /// Builds a connector from client settings.
    pub fn of_client(settings: &Settings) -> Result<Connector, SettingError> {
        let given = settings.get("security.protocol");
        let protocol =
            given.map_or(Ok(Protocol::Plaintext), |given| given.parse(Protocol::read))?;
        Connector::read(settings.of(""), protocol, "sasl.mechanism")
    }

    /// Builds a connector for a protocol. `mechanism` names the setting for the SASL mechanism.
    fn read(
        settings: Scope<'_>,
        protocol: Protocol,
        mechanism: &str,
    ) -> Result<Connector, SettingError> {
        let tls = protocol.is_encrypted().then(|| tls::connector(&settings)).transpose()?;
        if !protocol.has_passwords() {
            return Ok(Connector { tls, login: None });
        }
        let protocol = protocol.name();
        let missing = || SaslError::NoMechanism { protocol, setting: mechanism.to_string() };
        let mechanism = settings.get(mechanism).ok_or_else(missing)?.parse(Mechanism::read)?;
        let jaas = settings.jaas(mechanism)?.unwrap_or_default();
        let name = settings.jaas_name(mechanism);
        let module = mechanism.module();
        let missing = || SaslError::NoCredentials { protocol, name, module };
        let (user, password) = jaas.login().ok_or_else(missing)?;
        let user = user.to_owned();
        let password = password.to_owned();
        Ok(Connector { tls, login: Some(Identity { mechanism, user, password }) })
    }

    /// Connects and authenticates. Also returns when to re-authenticate, if that is required.
    pub async fn open(&self, to: &Endpoint) -> Result<(Frames, Writer, Option<Instant>), Failure> {
        let stream = TcpStream::connect((&*to.host, to.port)).await?;
        stream.set_nodelay(true)?;
        let (read, mut write) = match &self.tls {
            None => stream::plain(stream),
            Some(tls) => {
                let name = ServerName::try_from(to.host.trim_matches(['[', ']']).to_owned())?;
                let stream = tls.connect(name, stream).await;
                stream::tls(stream.map_err(|error| tls::explain(&error))?)
            }
        };
        let mut frames = Frames::new(read, MAX_FRAME);
        let reauth_at = self.log_in(&mut frames, &mut write).await?;
        Ok((frames, write, reauth_at))
    }

    /// Authenticates with SASL, if configured. No request may be in flight. Returns when to
    /// re-authenticate, at 85% of the session lifetime (KIP-368).
    pub async fn log_in(
        &self,
        frames: &mut Frames,
        write: &mut Writer,
    ) -> Result<Option<Instant>, Failure> {
        let Some(identity) = &self.login else { return Ok(None) };
        let lifetime = identity.log_in(frames, write).await?;
        let reauth_at = || Instant::now() + Duration::from_millis(lifetime / 20 * 17);
        Ok((lifetime > 0).then(reauth_at))
    }
}

/// Sends a request and returns the response.
async fn exchange(
    frames: &mut Frames,
    write: &mut Writer,
    request: &[u8],
) -> Result<Bytes, Failure> {
    write.write_all(request).await?;
    write.flush().await?;
    let closed = "the server closed the connection during SASL authentication; check that \
         security.protocol matches its listener";
    frames.next().await.ok_or_else(|| closed.into())
}

impl Identity {
    /// Authenticates, and returns the session lifetime in milliseconds, or 0 if it is unlimited.
    async fn log_in(&self, frames: &mut Frames, write: &mut Writer) -> Result<u64, Failure> {
        let name = self.mechanism.name();
        let response = exchange(frames, write, &encode_handshake_request(CLIENT_ID, name)?).await?;
        if let Some(others) = decode_handshake_response(response)? {
            let others = others.join(", ");
            return Err(format!(
                "the server does not support {name}; set sasl.mechanism to one of {others}"
            )
            .into());
        }
        let Identity { user, password, .. } = self;
        let Mechanism::Scram(mechanism) = self.mechanism else {
            let token = format!("\0{user}\0{password}");
            let reply = decode_authenticate_response(
                exchange(frames, write, &encode_authenticate_request(CLIENT_ID, token.as_bytes())?)
                    .await?,
            )??;
            return Ok(reply.1);
        };
        let (attempt, first) = ClientExchange::new(scram_algorithm(mechanism), user, password);
        let (reply, _) = decode_authenticate_response(
            exchange(frames, write, &encode_authenticate_request(CLIENT_ID, first.as_bytes())?)
                .await?,
        )??;
        let (last, expected) =
            attempt.prove(&reply).ok_or("the server sent an invalid SCRAM challenge")?;
        let reply = decode_authenticate_response(
            exchange(frames, write, &encode_authenticate_request(CLIENT_ID, last.as_bytes())?)
                .await?,
        )??;
        let (reply, lifetime) = reply;
        // SCRAM also authenticates the server.
        let is_right = constant_time_eq(&reply, expected.as_bytes());
        if is_right { Ok(lifetime) } else { Err("the server's SCRAM signature is invalid".into()) }
    }
}

/// The connectors of one process. A node can use different ones for brokers and controllers.
#[derive(Default)]
pub struct Connectors {
    to_brokers: Connector,
    to_controllers: Option<(Vec<Endpoint>, Connector)>,
}

impl Connectors {
    pub fn of_client(connector: Connector) -> Self {
        Connectors { to_brokers: connector, to_controllers: None }
    }

    /// Builds the connectors of a node. On a broker, `brokers` is the inter-broker listener.
    pub fn of_node(
        settings: &Settings,
        brokers: Option<&Listener>,
        controllers: Vec<Endpoint>,
    ) -> Result<Self, SettingError> {
        let to_brokers = brokers.map(|listener| {
            let scope = settings.of(&listener.name);
            Connector::read(scope, listener.protocol, "sasl.mechanism.inter.broker.protocol")
        });
        let name = of_controllers(settings);
        let scope = settings.of(&name);
        let protocol = controller_protocol(settings)?;
        let connector = Connector::read(scope, protocol, "sasl.mechanism.controller.protocol")?;
        let to_brokers = to_brokers.transpose()?.unwrap_or_default();
        Ok(Connectors { to_brokers, to_controllers: Some((controllers, connector)) })
    }

    pub fn to(&self, at: &Endpoint) -> &Connector {
        match &self.to_controllers {
            Some((controllers, connector)) if controllers.contains(at) => connector,
            Some(_) | None => &self.to_brokers,
        }
    }
}
