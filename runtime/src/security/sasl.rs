//! The server side of SASL PLAIN and SCRAM, including re-authentication (KIP-368).

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use seedlog::access::{Principal, ScramMechanism};
use seedlog_scram::{Algorithm, Challenge, ClientFirst, Keys, constant_time_eq};
use seedlog_wire::sasl::{
    Step, decode_step, encode_authenticate_error, encode_authenticate_response,
    encode_handshake_response, encode_raw_token, is_step,
};
use seedlog_wire::{Head, Role, ServerContext};

use crate::credentials::{Jaas, Mechanism};
use crate::error::{SaslError, SettingError};
use crate::mailbox::Handle;
use crate::settings::Scope;

/// Why a client is not authenticated. The client receives the message.
#[derive(Debug, thiserror::Error)]
enum LoginError {
    #[error("Authentication failed: Invalid username or password")]
    InvalidPassword,
    #[error("Invalid SASL/PLAIN response: expected 3 tokens")]
    MalformedPlainToken,
    #[error(
        "Authentication failed: Client requested an authorization id that is different from \
         username"
    )]
    OtherAuthorizationId,
    #[error("Cannot change principals during re-authentication from {before}: {principal}")]
    PrincipalChanged { before: String, principal: String },
    #[error("received a SASL token before the handshake")]
    TokenBeforeHandshake,
    #[error(
        "Authentication failed during authentication due to invalid credentials with SASL \
         mechanism {mechanism}"
    )]
    InvalidScramCredentials { mechanism: &'static str },
}

/// The SASL configuration of a listener.
pub struct Rules {
    mechanisms: Vec<Mechanism>,
    /// The PLAIN users. SCRAM users are stored in the cluster metadata.
    users: Jaas,
    /// The session lifetime (`connections.max.reauth.ms`).
    lifetime: Option<Duration>,
}

impl Rules {
    pub fn read(settings: &Scope<'_>, role: Role) -> Result<Rules, SettingError> {
        const ENABLED: &str = "sasl.enabled.mechanisms";
        const REAUTH: &str = "connections.max.reauth.ms";
        let listener = settings.listener;
        let Some(enabled) = settings.get(ENABLED) else {
            return Err(SaslError::NoEnabledMechanism { listener: listener.to_string() }.into());
        };
        let read = |list: &str| list.split(',').map(Mechanism::read).collect::<Result<_, _>>();
        let mechanisms: Vec<Mechanism> = enabled.parse(read)?;
        let is_scram = |mechanism: &Mechanism| *mechanism != Mechanism::Plain;
        if role == Role::Controller && mechanisms.iter().any(is_scram) {
            let reason = SaslError::ScramOnController;
            return Err(enabled.error(reason));
        }
        let mut users = Jaas::default();
        if mechanisms.contains(&Mechanism::Plain) {
            users = settings.jaas(Mechanism::Plain)?.unwrap_or_default();
            if !users.has_users() {
                let name = settings.jaas_name(Mechanism::Plain);
                let module = Mechanism::Plain.module();
                return Err(SaslError::NoUsers { name, module }.into());
            }
        }
        // A mechanism can have its own lifetime. The shortest applies to all.
        let mut lifetimes = Vec::new();
        for mechanism in &mechanisms {
            let setting = format!("{}.{REAUTH}", mechanism.name().to_lowercase());
            lifetimes.push(settings.millis(
                if settings.prefixed(&setting).is_some() { &setting } else { REAUTH },
                0,
            )?);
        }
        let lifetime = lifetimes.into_iter().filter(|time| !time.is_zero()).min();
        Ok(Rules { mechanisms, users, lifetime })
    }
}

/// A failed authentication: the response to send, if any, and the reason to log.
pub struct Rejection {
    pub response: Option<Bytes>,
    pub reason: String,
}

impl<T: std::fmt::Display> From<T> for Rejection {
    fn from(reason: T) -> Self {
        Rejection { response: None, reason: reason.to_string() }
    }
}

/// The state of a SASL exchange.
enum SaslStage {
    /// Waiting for the client to choose a mechanism.
    Open,
    /// Waiting for the first token. If `wrapped`, tokens arrive in SaslAuthenticate requests.
    AwaitingToken { mechanism: Mechanism, wrapped: bool },
    /// The SCRAM challenge has been sent.
    Challenge {
        user: String,
        mechanism: ScramMechanism,
        keys: Keys,
        challenge: Box<Challenge>,
        wrapped: bool,
    },
}

/// The SASL state of one connection.
pub struct Login {
    rules: Arc<Rules>,
    server: ServerContext,
    stage: SaslStage,
    /// The authenticated principal and its mechanism.
    authenticated: Option<(Principal, Mechanism)>,
    /// When the session expires.
    until: Option<Instant>,
}

impl Login {
    pub fn new(rules: Arc<Rules>, server: ServerContext) -> Self {
        Login { rules, server, stage: SaslStage::Open, authenticated: None, until: None }
    }

    /// Returns the principal once authentication is complete.
    pub fn principal(&self) -> Option<Principal> {
        let is_done = matches!(self.stage, SaslStage::Open);
        self.authenticated.as_ref().filter(|_| is_done).map(|(principal, _)| principal.clone())
    }

    /// Returns whether a frame must be passed to `take`. After the session expires, all frames
    /// must, so that only re-authentication is possible.
    pub fn handles(&self, frame: &[u8]) -> bool {
        let has_expired = || self.until.is_some_and(|until| Instant::now() > until);
        !matches!(self.stage, SaslStage::Open) || is_step(frame) || has_expired()
    }

    /// Handles a frame and returns the response.
    pub async fn take(&mut self, frame: Bytes, node: &Handle) -> Result<Bytes, Rejection> {
        let (head, token) = match &self.stage {
            SaslStage::AwaitingToken { wrapped: false, .. }
            | SaslStage::Challenge { wrapped: false, .. } => (None, frame),
            SaslStage::Open | SaslStage::AwaitingToken { .. } | SaslStage::Challenge { .. } => {
                match decode_step(frame, &self.server)? {
                    Step::Versions(response) => return Ok(response),
                    Step::Mechanism { head, name, wrapped } => {
                        return self.choose(head, &name, wrapped);
                    }
                    Step::Token { head, token } => (Some(head), token),
                }
            }
        };
        let done = match std::mem::replace(&mut self.stage, SaslStage::Open) {
            SaslStage::Open => Err(LoginError::TokenBeforeHandshake),
            SaslStage::AwaitingToken { mechanism: Mechanism::Plain, .. } => {
                self.plain(&token).map(|user| (Vec::new(), Some((user, Mechanism::Plain))))
            }
            SaslStage::AwaitingToken { mechanism: Mechanism::Scram(mechanism), wrapped } => self
                .send_challenge(mechanism, &token, wrapped, node)
                .await
                .map(|reply| (reply, None)),
            SaslStage::Challenge { user, mechanism, keys, challenge, .. } => {
                challenge.check(&keys, &token).map_or_else(
                    || Err(invalid(mechanism)),
                    |reply| Ok((reply.into(), Some((user, Mechanism::Scram(mechanism))))),
                )
            }
        };
        let done = done.and_then(|(token, user)| Ok((token, self.prove(user)?)));
        match (done, head) {
            (Ok((token, lifetime)), Some(head)) => {
                Ok(encode_authenticate_response(head, token.into(), lifetime)?)
            }
            (Ok((token, _)), None) => Ok(encode_raw_token(&token)),
            (Err(error), Some(head)) => {
                let reason = error.to_string();
                Err(Rejection { response: Some(encode_authenticate_error(head, &reason)?), reason })
            }
            (Err(reason), None) => Err(Rejection::from(reason)),
        }
    }

    fn choose(&mut self, head: Head, name: &str, wrapped: bool) -> Result<Bytes, Rejection> {
        let all = &self.rules.mechanisms;
        let names: Vec<&str> = all.iter().map(|mechanism| mechanism.name()).collect();
        let chosen = all.iter().copied().find(|mechanism| mechanism.name() == name);
        let before = self.authenticated.as_ref().map(|(_, mechanism)| *mechanism);
        let response = encode_handshake_response(head, chosen.is_some(), &names)?;
        let Some(mechanism) = chosen.filter(|chosen| before.is_none_or(|other| other == *chosen))
        else {
            let reason = format!(
                "the client requested SASL mechanism {name:?}; enabled: {}",
                names.join(", ")
            );
            return Err(Rejection { response: Some(response), reason });
        };
        self.stage = SaslStage::AwaitingToken { mechanism, wrapped };
        Ok(response)
    }

    /// Checks a PLAIN token and returns the user name (RFC 4616).
    fn plain(&self, token: &[u8]) -> Result<String, LoginError> {
        let text = std::str::from_utf8(token).map_err(|_| LoginError::InvalidPassword)?;
        let parts: Vec<&str> = text.split('\0').collect();
        let &[owner, user, password] = &parts[..] else {
            return Err(LoginError::MalformedPlainToken);
        };
        let known = self.rules.users.password(user);
        // Compare even for an unknown user, so that the timing is the same.
        let right = constant_time_eq(password.as_bytes(), known.unwrap_or_default().as_bytes());
        if !right || known.is_none() || user.is_empty() {
            return Err(LoginError::InvalidPassword);
        }
        if !owner.is_empty() && owner != user {
            return Err(LoginError::OtherAuthorizationId);
        }
        Ok(user.to_owned())
    }

    /// Handles the first SCRAM message and returns the challenge.
    async fn send_challenge(
        &mut self,
        mechanism: ScramMechanism,
        token: &[u8],
        wrapped: bool,
        node: &Handle,
    ) -> Result<Vec<u8>, LoginError> {
        let first = ClientFirst::read(token).ok_or_else(|| invalid(mechanism))?;
        let credential = node.credential(&first.user, mechanism).await;
        let credential = credential.ok_or_else(|| invalid(mechanism))?;
        let algorithm = scram_algorithm(mechanism);
        let iterations = credential.iterations.into();
        let challenge = Box::new(Challenge::new(algorithm, &credential.salt, iterations, &first));
        let keys =
            Keys { stored: credential.stored_key.to_vec(), server: credential.server_key.to_vec() };
        let reply = challenge.message.clone();
        self.stage = SaslStage::Challenge { user: first.user, mechanism, keys, challenge, wrapped };
        Ok(reply.into())
    }

    /// Starts the session if the exchange is complete, and returns its lifetime in milliseconds.
    fn prove(&mut self, user: Option<(String, Mechanism)>) -> Result<i64, LoginError> {
        let Some((user, mechanism)) = user else { return Ok(0) };
        let principal = Principal::user(user);
        if let Some((before, _)) =
            self.authenticated.as_ref().filter(|(before, _)| *before != principal)
        {
            return Err(LoginError::PrincipalChanged {
                before: before.to_string(),
                principal: principal.to_string(),
            });
        }
        self.authenticated = Some((principal, mechanism));
        self.until = self.rules.lifetime.map(|lifetime| Instant::now() + lifetime);
        let lifetime = self.rules.lifetime.unwrap_or_default().as_millis();
        Ok(i64::try_from(lifetime).unwrap_or(i64::MAX))
    }
}

pub fn scram_algorithm(mechanism: ScramMechanism) -> Algorithm {
    match mechanism {
        ScramMechanism::Sha256 => Algorithm::Sha256,
        ScramMechanism::Sha512 => Algorithm::Sha512,
    }
}

/// Returns Kafka's error message, which does not reveal whether the user exists.
fn invalid(mechanism: ScramMechanism) -> LoginError {
    LoginError::InvalidScramCredentials { mechanism: mechanism.name() }
}

#[cfg(test)]
mod tests {
    use seedlog::access::ScramCredential;
    use seedlog_scram::ClientExchange;
    use tokio::sync::mpsc;

    use super::*;
    use crate::mailbox::NodeMessage;
    use seedlog_wire::sasl::{
        decode_authenticate_response, decode_handshake_response, encode_authenticate_request,
        encode_handshake_request,
    };

    fn credential(mechanism: ScramMechanism, password: &str) -> ScramCredential {
        let salt = Bytes::from_static(b"salt");
        let Keys { stored, server } = Keys::derive(scram_algorithm(mechanism), password, &salt);
        ScramCredential {
            salt,
            stored_key: stored.into(),
            server_key: server.into(),
            iterations: 4_096,
        }
    }

    /// Returns a node on which the user `ann` has the password `right`.
    fn node() -> Handle {
        let (mailbox, mut inbox) = mpsc::unbounded_channel();
        tokio::spawn(async move {
            while let Some(message) = inbox.recv().await {
                let NodeMessage::Credential(user, mechanism, response) = message else { continue };
                let _ = response.send((user == "ann").then(|| credential(mechanism, "right")));
            }
        });
        Handle::new(mailbox)
    }

    fn login() -> Login {
        let text = format!("{} required user_ann=\"right\";", Mechanism::Plain.module());
        let users = Jaas::read(&text, Mechanism::Plain).unwrap_or_else(|reason| panic!("{reason}"));
        let mechanisms = Mechanism::ALL.into();
        let lifetime = Some(Duration::from_secs(60));
        Login::new(
            Arc::new(Rules { mechanisms, users, lifetime }),
            ServerContext::new(Role::Broker),
        )
    }

    /// Sends a framed request, and returns the response without its length prefix.
    async fn exchange(login: &mut Login, node: &Handle, request: Bytes) -> Bytes {
        let response = login.take(request.slice(4..), node).await;
        response
            .unwrap_or_else(|rejection| {
                rejection.response.expect("a rejection should have a response")
            })
            .slice(4..)
    }

    async fn token(login: &mut Login, node: &Handle, token: &str) -> Result<Bytes, String> {
        let request = encode_authenticate_request("client", token.as_bytes())
            .expect("the request should fit");
        let reply = decode_authenticate_response(exchange(login, node, request).await)
            .expect("the response should decode");
        reply.map(|(token, _)| token)
    }

    async fn prove(login: &mut Login, mechanism: Mechanism, user: &str, password: &str) -> bool {
        let node = node();
        let challenge =
            encode_handshake_request("client", mechanism.name()).expect("the request should fit");
        let others = decode_handshake_response(exchange(login, &node, challenge).await)
            .expect("the response should decode");
        assert_eq!(others, None);
        let Mechanism::Scram(scram) = mechanism else {
            return token(login, &node, &format!("\0{user}\0{password}")).await.is_ok();
        };
        let (attempt, first) = ClientExchange::new(scram_algorithm(scram), user, password);
        let Ok(reply) = token(login, &node, &first).await else { return false };
        let (last, expected) = attempt.prove(&reply).expect("the challenge should be valid");
        token(login, &node, &last).await.is_ok_and(|reply| reply == expected)
    }

    #[tokio::test]
    async fn only_the_right_password_authenticates() {
        for mechanism in Mechanism::ALL {
            for (user, password, is_right) in [
                ("ann", "right", true),
                ("ann", "wrong", false),
                ("ann", "", false),
                ("bob", "right", false),
                ("", "", false),
            ] {
                let mut login = login();
                assert_eq!(prove(&mut login, mechanism, user, password).await, is_right, "{user}");
                assert_eq!(login.principal(), is_right.then(|| Principal::user("ann")));
            }
        }
    }

    #[tokio::test]
    async fn reauthentication_keeps_the_mechanism() {
        let mut login = login();
        assert!(prove(&mut login, Mechanism::Plain, "ann", "right").await);
        assert!(prove(&mut login, Mechanism::Plain, "ann", "right").await);
        let other = encode_handshake_request("client", "SCRAM-SHA-256")
            .expect("the request should fit")
            .slice(4..);
        assert!(login.take(other, &node()).await.is_err(), "the mechanism must not change");
        assert!(!login.handles(&[0, 3]) && login.handles(&[0, 17]));
        login.until = Some(Instant::now());
        std::thread::sleep(Duration::from_millis(1));
        assert!(login.handles(&[0, 3]), "an expired session must intercept all requests");
    }

    #[tokio::test]
    async fn an_unknown_mechanism_gets_the_list_of_enabled_ones() {
        let mut login = login();
        let node = node();
        let challenge =
            encode_handshake_request("client", "GSSAPI").expect("the request should fit");
        let others = decode_handshake_response(exchange(&mut login, &node, challenge).await)
            .expect("the response should decode");
        let all = Mechanism::ALL.map(|mechanism| mechanism.name().to_owned());
        assert_eq!(others, Some(all.into()));
    }
}
