//! How this process comes to others: to the nodes of its cluster, or as a client.

use std::time::Duration;

use bytes::Bytes;
use seedlog::ids::Endpoint;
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
use super::listeners::{Listener, Protocol, of_controllers, protocol};
use super::scram::{Attempt, same};
use super::stream::{self, Writer};
use super::tls;
use crate::credentials::Mechanism;
use crate::settings::{Scope, Settings};

/// The `client.id` of outbound requests, unless another one is configured.
pub const CLIENT_ID: &str = "seedlog";

/// The error that ends an outbound connection.
pub type Failure = Box<dyn std::error::Error + Send + Sync>;

/// Kafka's settings of a client that say how it comes to its brokers.
pub const CLIENT_SECURITY_SETTINGS: [&str; 15] = [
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
];

/// A way to others. The default is plain, and says no name.
#[derive(Clone, Default)]
pub struct Connector {
    tls: Option<TlsConnector>,
    login: Option<Identity>,
}

/// Who this process says that it is.
#[derive(Clone)]
struct Identity {
    mechanism: Mechanism,
    user: String,
    password: String,
}

impl Connector {
    /// That of a client, by its own settings.
    pub fn of_client(settings: &Settings) -> Result<Connector, String> {
        let given = settings.get("security.protocol");
        let protocol =
            given.map_or(Ok(Protocol::Plaintext), |given| given.parse(Protocol::read))?;
        Connector::read(settings.of(""), protocol, "sasl.mechanism")
    }

    /// By what a listener speaks; `mechanism` is the setting that says how to log in there.
    fn read(settings: Scope<'_>, protocol: Protocol, mechanism: &str) -> Result<Connector, String> {
        let tls = protocol.is_encrypted().then(|| tls::connector(&settings)).transpose()?;
        if !protocol.has_passwords() {
            return Ok(Connector { tls, login: None });
        }
        let protocol = protocol.name();
        let missing = || format!("{protocol} needs a password: say {mechanism}=PLAIN too");
        let mechanism = settings.get(mechanism).ok_or_else(missing)?.parse(Mechanism::read)?;
        let jaas = settings.jaas(mechanism)?.unwrap_or_default();
        let (name, module) = (settings.jaas_name(mechanism), mechanism.module());
        let missing = || {
            let own = format!("{module} required username=\"..\" password=\"..\";");
            format!("{protocol} needs a user and a password: say {name}={own}")
        };
        let (user, password) = jaas.own().ok_or_else(missing)?;
        let (user, password) = (user.to_owned(), password.to_owned());
        Ok(Connector { tls, login: Some(Identity { mechanism, user, password }) })
    }

    /// Connects, and logs in if that is asked for. Also gives the time to do that again.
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
        let again = self.log_in(&mut frames, &mut write).await?;
        Ok((frames, write, again))
    }

    /// Says who this is, if that is asked for, on a connection on which no answer is awaited. Gives
    /// the time to do it again (KIP-368): well before the proof has expired.
    pub async fn log_in(
        &self,
        frames: &mut Frames,
        write: &mut Writer,
    ) -> Result<Option<Instant>, Failure> {
        let Some(identity) = &self.login else { return Ok(None) };
        let lifetime = identity.log_in(frames, write).await?;
        let again = || Instant::now() + Duration::from_millis(lifetime / 20 * 17);
        Ok((lifetime > 0).then(again))
    }
}

/// Sends a request, and gives the answer.
async fn ask(frames: &mut Frames, write: &mut Writer, request: &[u8]) -> Result<Bytes, Failure> {
    write.write_all(request).await?;
    write.flush().await?;
    let hung_up = "it hangs up on a login: does it want one, and TLS with it (security.protocol)?";
    frames.next().await.ok_or_else(|| hung_up.into())
}

impl Identity {
    /// Gives the milliseconds for which the proof holds; none if it has no end.
    async fn log_in(&self, frames: &mut Frames, write: &mut Writer) -> Result<u64, Failure> {
        let name = self.mechanism.name();
        let answer = ask(frames, write, &encode_handshake_request(CLIENT_ID, name)?).await?;
        if let Some(others) = decode_handshake_response(answer)? {
            let others = others.join(", ");
            return Err(format!("it does not take {name}, but {others} (sasl.mechanism)").into());
        }
        let Identity { user, password, .. } = self;
        let Mechanism::Scram(mechanism) = self.mechanism else {
            let token = format!("\0{user}\0{password}");
            let told = decode_authenticate_response(
                ask(frames, write, &encode_authenticate_request(CLIENT_ID, token.as_bytes())?)
                    .await?,
            )??;
            return Ok(told.1);
        };
        let (attempt, first) = Attempt::new(mechanism, user, password);
        let (told, _) = decode_authenticate_response(
            ask(frames, write, &encode_authenticate_request(CLIENT_ID, first.as_bytes())?).await?,
        )??;
        let (last, expected) = attempt.prove(&told).ok_or("its challenge is none of SCRAM's")?;
        let own = decode_authenticate_response(
            ask(frames, write, &encode_authenticate_request(CLIENT_ID, last.as_bytes())?).await?,
        )??;
        let (own, lifetime) = own;
        // Who does not know the password is not the server.
        let is_right = same(&own, expected.as_bytes());
        if is_right { Ok(lifetime) } else { Err("it does not know the password itself".into()) }
    }
}

/// The ways of one process: nodes may ask their controllers by another than their brokers.
#[derive(Default)]
pub struct Connectors {
    to_brokers: Connector,
    to_controllers: Option<(Vec<Endpoint>, Connector)>,
}

impl Connectors {
    pub fn of_client(connector: Connector) -> Self {
        Connectors { to_brokers: connector, to_controllers: None }
    }

    /// Those of a node: to brokers by the listener that these have for each other, if it is one.
    pub fn of_node(
        settings: &Settings,
        brokers: Option<&Listener>,
        controllers: Vec<Endpoint>,
    ) -> Result<Self, String> {
        let to_brokers = brokers.map(|listener| {
            let scope = settings.of(&listener.name);
            Connector::read(scope, listener.protocol, "sasl.mechanism.inter.broker.protocol")
        });
        let name = of_controllers(settings);
        let (scope, protocol) = (settings.of(&name), protocol(settings, &name)?);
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
