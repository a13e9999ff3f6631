//! How whoever connects proves who he is, by PLAIN or SCRAM, and proves it again (KIP-368).

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use seedlog::access::{Principal, ScramMechanism};
use seedlog_wire::sasl::{
    Step, decode_step, encode_authenticate_error, encode_authenticate_response,
    encode_handshake_response, encode_raw_token, is_step,
};
use seedlog_wire::{Head, Role, ServerContext};

use super::scram::{Asked, First, same};
use crate::credentials::{Jaas, Mechanism};
use crate::mailbox::Handle;
use crate::settings::Scope;

/// What a listener asks of those who log in.
pub struct Rules {
    mechanisms: Vec<Mechanism>,
    /// The users of PLAIN. Those of SCRAM are in the cluster's metadata.
    users: Jaas,
    /// How long a proof holds.
    lifetime: Option<Duration>,
}

impl Rules {
    pub fn read(settings: &Scope<'_>, role: Role) -> Result<Rules, String> {
        const ENABLED: &str = "sasl.enabled.mechanisms";
        let listener = settings.listener;
        let Some(enabled) = settings.get(ENABLED) else {
            return Err(format!(
                "listener {listener} asks for a password: say {ENABLED}=PLAIN too"
            ));
        };
        let read = |list: &str| list.split(',').map(Mechanism::read).collect::<Result<_, _>>();
        let mechanisms: Vec<Mechanism> = enabled.parse(read)?;
        let is_scram = |mechanism: &Mechanism| *mechanism != Mechanism::Plain;
        if role == Role::Controller && mechanisms.iter().any(is_scram) {
            let why = "controllers cannot look up passwords that they keep themselves: say PLAIN";
            return Err(enabled.wrong(why));
        }
        let mut users = Jaas::default();
        if mechanisms.contains(&Mechanism::Plain) {
            users = settings.jaas(Mechanism::Plain)?.unwrap_or_default();
            if !users.has_users() {
                let name = settings.jaas_name(Mechanism::Plain);
                let module = Mechanism::Plain.module();
                let users = "user_ann=\"her password\"";
                return Err(format!("PLAIN has no users: say {name}={module} required {users};"));
            }
        }
        let lifetime = settings.millis("connections.max.reauth.ms", 0)?;
        Ok(Rules { mechanisms, users, lifetime: Some(lifetime).filter(|time| !time.is_zero()) })
    }
}

/// Why somebody is not let in, and what he is told.
pub struct Refused {
    pub answer: Option<Bytes>,
    pub why: String,
}

impl<T: std::fmt::Display> From<T> for Refused {
    fn from(why: T) -> Self {
        Refused { answer: None, why: why.to_string() }
    }
}

/// Where a login stands.
enum Stage {
    /// The mechanism is to be chosen.
    Open,
    /// Its first token is to come; in a request of its own or not.
    Chosen { mechanism: Mechanism, wrapped: bool },
    /// A client was told its salt.
    Asked { user: String, asked: Box<Asked>, wrapped: bool },
}

/// The login of one connection, which may come again.
pub struct Login {
    rules: Arc<Rules>,
    server: ServerContext,
    stage: Stage,
    /// Who it was, and by what.
    proved: Option<(Principal, Mechanism)>,
    /// The end of the proof.
    until: Option<Instant>,
}

impl Login {
    pub fn new(rules: Arc<Rules>, server: ServerContext) -> Self {
        Login { rules, server, stage: Stage::Open, proved: None, until: None }
    }

    /// Who it is, once that is proved.
    pub fn principal(&self) -> Option<Principal> {
        let is_over = matches!(self.stage, Stage::Open);
        self.proved.as_ref().filter(|_| is_over).map(|(principal, _)| principal.clone())
    }

    /// Whether a frame is meant for this. All are, once the proof has expired: nothing else is
    /// taken from whoever does not renew it.
    pub fn wants(&self, frame: &[u8]) -> bool {
        let has_expired = || self.until.is_some_and(|until| Instant::now() > until);
        !matches!(self.stage, Stage::Open) || is_step(frame) || has_expired()
    }

    /// Takes a frame, and answers it.
    pub async fn take(&mut self, frame: Bytes, node: &Handle) -> Result<Bytes, Refused> {
        let (head, token) = match &self.stage {
            Stage::Chosen { wrapped: false, .. } | Stage::Asked { wrapped: false, .. } => {
                (None, frame)
            }
            Stage::Open | Stage::Chosen { .. } | Stage::Asked { .. } => {
                match decode_step(frame, &self.server)? {
                    Step::Versions(answer) => return Ok(answer),
                    Step::Mechanism { head, name, wrapped } => {
                        return self.choose(head, &name, wrapped);
                    }
                    Step::Token { head, token } => (Some(head), token),
                }
            }
        };
        let done = match std::mem::replace(&mut self.stage, Stage::Open) {
            Stage::Open => Err("a token before a mechanism was chosen".into()),
            Stage::Chosen { mechanism: Mechanism::Plain, .. } => {
                self.plain(&token).map(|user| (Vec::new(), Some((user, Mechanism::Plain))))
            }
            Stage::Chosen { mechanism: Mechanism::Scram(mechanism), wrapped } => {
                self.ask(mechanism, &token, wrapped, node).await.map(|told| (told, None))
            }
            Stage::Asked { user, asked, .. } => asked.check(&token).map_or_else(
                || Err(invalid(asked.mechanism())),
                |own| Ok((own.into(), Some((user, Mechanism::Scram(asked.mechanism()))))),
            ),
        };
        let done = done.and_then(|(token, user)| Ok((token, self.prove(user)?)));
        match (done, head) {
            (Ok((token, lifetime)), Some(head)) => {
                Ok(encode_authenticate_response(head, token.into(), lifetime)?)
            }
            (Ok((token, _)), None) => Ok(encode_raw_token(&token)),
            (Err(why), Some(head)) => {
                Err(Refused { answer: Some(encode_authenticate_error(head, &why)?), why })
            }
            (Err(why), None) => Err(Refused::from(why)),
        }
    }

    fn choose(&mut self, head: Head, name: &str, wrapped: bool) -> Result<Bytes, Refused> {
        let all = &self.rules.mechanisms;
        let names: Vec<&str> = all.iter().map(|mechanism| mechanism.name()).collect();
        let chosen = all.iter().copied().find(|mechanism| mechanism.name() == name);
        let before = self.proved.as_ref().map(|(_, mechanism)| *mechanism);
        let answer = encode_handshake_response(head, chosen.is_some(), &names)?;
        let Some(mechanism) = chosen.filter(|chosen| before.is_none_or(|other| other == *chosen))
        else {
            let why = format!("it wants SASL mechanism {name:?}; there is {}", names.join(", "));
            return Err(Refused { answer: Some(answer), why });
        };
        self.stage = Stage::Chosen { mechanism, wrapped };
        Ok(answer)
    }

    /// The user of a password that is right (RFC 4616).
    fn plain(&self, token: &[u8]) -> Result<String, String> {
        const WRONG: &str = "Authentication failed: Invalid username or password";
        let text = std::str::from_utf8(token).map_err(|_| WRONG)?;
        let parts: Vec<&str> = text.split('\0').collect();
        let &[owner, user, password] = &parts[..] else {
            return Err("Invalid SASL/PLAIN response: expected 3 tokens".to_owned());
        };
        let known = self.rules.users.password(user);
        // Somebody whom nobody knows takes as long.
        let right = same(password.as_bytes(), known.unwrap_or_default().as_bytes());
        if !right || known.is_none() || user.is_empty() {
            return Err(WRONG.to_owned());
        }
        if !owner.is_empty() && owner != user {
            let why = "Client requested an authorization id that is different from username";
            return Err(format!("Authentication failed: {why}"));
        }
        Ok(user.to_owned())
    }

    /// Tells a client its salt.
    async fn ask(
        &mut self,
        mechanism: ScramMechanism,
        token: &[u8],
        wrapped: bool,
        node: &Handle,
    ) -> Result<Vec<u8>, String> {
        let first = First::read(token).ok_or_else(|| invalid(mechanism))?;
        let credential = node.credential(&first.user, mechanism).await;
        let credential = credential.ok_or_else(|| invalid(mechanism))?;
        let (asked, told) = Asked::new(mechanism, credential, &first);
        self.stage = Stage::Asked { user: first.user, asked: Box::new(asked), wrapped };
        Ok(told.into())
    }

    /// Notes who it is, if that is proved, and gives the time for which that holds.
    fn prove(&mut self, user: Option<(String, Mechanism)>) -> Result<i64, String> {
        let Some((user, mechanism)) = user else { return Ok(0) };
        let principal = Principal::user(user);
        if let Some((before, _)) = self.proved.as_ref().filter(|(before, _)| *before != principal) {
            let change = format!("from {before}: {principal}");
            return Err(format!("Cannot change principals during re-authentication {change}"));
        }
        self.proved = Some((principal, mechanism));
        self.until = self.rules.lifetime.map(|lifetime| Instant::now() + lifetime);
        let lifetime = self.rules.lifetime.unwrap_or_default().as_millis();
        Ok(i64::try_from(lifetime).unwrap_or(i64::MAX))
    }
}

/// As Kafka puts it, which does not tell whether there is such a user.
fn invalid(mechanism: ScramMechanism) -> String {
    let cause = "due to invalid credentials with SASL mechanism";
    format!("Authentication failed during authentication {cause} {}", mechanism.name())
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc;

    use super::super::scram::Attempt;
    use super::super::scram::tests::credential;
    use super::*;
    use crate::mailbox::Mail;
    use seedlog_wire::sasl::{
        decode_authenticate_response, decode_handshake_response, encode_authenticate_request,
        encode_handshake_request,
    };

    /// A node that knows the password of `ann`: it is `right`.
    fn node() -> Handle {
        let (mail, mut inbox) = mpsc::unbounded_channel();
        tokio::spawn(async move {
            while let Some(mail) = inbox.recv().await {
                let Mail::Credential(user, mechanism, answer) = mail else { continue };
                let _ = answer.send((user == "ann").then(|| credential(mechanism, "right")));
            }
        });
        Handle::new(mail)
    }

    fn login() -> Login {
        let text = format!("{} required user_ann=\"right\";", Mechanism::Plain.module());
        let users = Jaas::read(&text, Mechanism::Plain).unwrap_or_else(|why| panic!("{why}"));
        let (mechanisms, lifetime) = (Mechanism::ALL.into(), Some(Duration::from_secs(60)));
        Login::new(
            Arc::new(Rules { mechanisms, users, lifetime }),
            ServerContext::new(Role::Broker),
        )
    }

    /// What somebody is told who sends a request: as it is framed, both ways.
    async fn say(login: &mut Login, node: &Handle, request: Bytes) -> Bytes {
        let answer = login.take(request.slice(4..), node).await;
        answer.unwrap_or_else(|refused| refused.answer.expect("he is told")).slice(4..)
    }

    async fn token(login: &mut Login, node: &Handle, token: &str) -> Result<Bytes, String> {
        let request = encode_authenticate_request("client", token.as_bytes()).expect("it is short");
        let told =
            decode_authenticate_response(say(login, node, request).await).expect("it is an answer");
        told.map(|(token, _)| token)
    }

    async fn prove(login: &mut Login, mechanism: Mechanism, user: &str, password: &str) -> bool {
        let node = node();
        let asked = encode_handshake_request("client", mechanism.name()).expect("it is short");
        let others =
            decode_handshake_response(say(login, &node, asked).await).expect("it is an answer");
        assert_eq!(others, None);
        let Mechanism::Scram(scram) = mechanism else {
            return token(login, &node, &format!("\0{user}\0{password}")).await.is_ok();
        };
        let (attempt, first) = Attempt::new(scram, user, password);
        let Ok(told) = token(login, &node, &first).await else { return false };
        let (last, expected) = attempt.prove(&told).expect("it is a challenge");
        token(login, &node, &last).await.is_ok_and(|own| own == expected)
    }

    #[tokio::test]
    async fn only_the_right_password_proves_who_it_is() {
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
    async fn who_proves_himself_again_stays_who_he_is() {
        let mut login = login();
        assert!(prove(&mut login, Mechanism::Plain, "ann", "right").await);
        assert!(prove(&mut login, Mechanism::Plain, "ann", "right").await);
        let other =
            encode_handshake_request("client", "SCRAM-SHA-256").expect("it is short").slice(4..);
        assert!(login.take(other, &node()).await.is_err(), "by the same mechanism");
        assert!(!login.wants(&[0, 3]) && login.wants(&[0, 17]));
        login.until = Some(Instant::now());
        std::thread::sleep(Duration::from_millis(1));
        assert!(login.wants(&[0, 3]), "nothing else is taken");
    }

    #[tokio::test]
    async fn an_unknown_mechanism_is_answered_with_all_that_there_are() {
        let (mut login, node) = (login(), node());
        let asked = encode_handshake_request("client", "GSSAPI").expect("it is short");
        let others =
            decode_handshake_response(say(&mut login, &node, asked).await).expect("an answer");
        let all = Mechanism::ALL.map(|mechanism| mechanism.name().to_owned());
        assert_eq!(others, Some(all.into()));
    }
}
