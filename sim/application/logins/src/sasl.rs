//! Accepts a SASL login if a client begins one. Unlike a real broker, it has no users.

use bytes::Bytes;
use seedlog_scram::{Algorithm, Challenge, ClientFirst, Passwords};
use seedlog_serve::server::security::{Login, LoginResponse};
use seedlog_wire::sasl::{self, Step};
use seedlog_wire::{CodecError, Head, Role, ServerContext};

use crate::failure::{Attempts, LoginFailure};

#[derive(Clone, Copy)]
struct Mechanism {
    name: &'static str,
    /// Without it, the client sends one token, and any is accepted.
    scram: Option<Algorithm>,
}

const MECHANISMS: [Mechanism; 4] = [
    Mechanism { name: "PLAIN", scram: None },
    Mechanism { name: "SCRAM-SHA-256", scram: Some(Algorithm::Sha256) },
    Mechanism { name: "SCRAM-SHA-512", scram: Some(Algorithm::Sha512) },
    Mechanism { name: "OAUTHBEARER", scram: None },
];
/// The limit of RFC 4422.
const MAX_MECHANISM_NAME: usize = 20;
const UNLIMITED_LIFETIME: i64 = 0;

enum Stage {
    Chosen(Mechanism),
    Challenged { mechanism: &'static str, user: String, challenge: Challenge },
}

pub struct Sasl {
    passwords: Passwords,
    attempts: Attempts,
    stage: Option<Stage>,
    /// After version 0 of the handshake, tokens have no request or response around them.
    has_raw_tokens: bool,
}

impl Login for Sasl {
    fn respond(&mut self, frame: &Bytes) -> Option<LoginResponse> {
        if self.stage.is_none() && !sasl::is_step(frame) {
            return None;
        }
        let response = self.step(frame);
        Some(response.unwrap_or_else(|_| self.refuse(LoginFailure::InvalidLogin, Bytes::new())))
    }
}

impl Sasl {
    pub const fn new(passwords: Passwords, attempts: Attempts) -> Sasl {
        Sasl { passwords, attempts, stage: None, has_raw_tokens: false }
    }

    fn step(&mut self, frame: &Bytes) -> Result<LoginResponse, CodecError> {
        if self.stage.is_some() && self.has_raw_tokens {
            return Ok(match self.exchange(frame) {
                Ok(token) => accept(sasl::encode_raw_token(token.as_bytes())),
                Err(failure) => self.refuse(failure, Bytes::new()),
            });
        }
        match sasl::decode_step(frame.clone(), &ServerContext::new(Role::Broker))? {
            Step::Versions(response) => Ok(accept(response)),
            Step::Mechanism { head, name, wrapped } => {
                self.has_raw_tokens = !wrapped;
                self.choose(head, &name)
            }
            Step::Token { head, token } => match self.exchange(&token) {
                Ok(token) => {
                    sasl::encode_authenticate_response(head, token.into(), UNLIMITED_LIFETIME)
                        .map(accept)
                }
                Err(failure) => {
                    let response = sasl::encode_authenticate_error(head, "Authentication failed")?;
                    Ok(self.refuse(failure, response))
                }
            },
        }
    }

    fn choose(&mut self, head: Head, name: &str) -> Result<LoginResponse, CodecError> {
        let chosen = MECHANISMS.into_iter().find(|mechanism| mechanism.name == name);
        let names = MECHANISMS.map(|mechanism| mechanism.name);
        let response = sasl::encode_handshake_response(head, chosen.is_some(), &names)?;
        self.stage = chosen.map(Stage::Chosen);
        if chosen.is_some() {
            return Ok(accept(response));
        }
        let name = name.chars().filter(char::is_ascii_graphic).take(MAX_MECHANISM_NAME).collect();
        Ok(self.refuse(LoginFailure::UnsupportedMechanism(name), response))
    }

    /// Returns the server's token for one of the client.
    fn exchange(&mut self, token: &[u8]) -> Result<String, LoginFailure> {
        match self.stage.take().ok_or(LoginFailure::InvalidLogin)? {
            Stage::Chosen(Mechanism { scram: None, .. }) => Ok(String::new()),
            Stage::Chosen(Mechanism { name: mechanism, scram: Some(algorithm) }) => {
                let first = ClientFirst::read(token).ok_or(LoginFailure::InvalidLogin)?;
                let challenge = Challenge::without_account(algorithm, &first);
                let message = challenge.message.clone();
                self.stage = Some(Stage::Challenged { mechanism, user: first.user, challenge });
                Ok(message)
            }
            Stage::Challenged { mechanism, user, challenge } => self
                .passwords
                .find(&user, |password| challenge.check_password(password, token))
                .ok_or(LoginFailure::UnknownPassword(mechanism)),
        }
    }

    fn refuse(&self, failure: LoginFailure, bytes: Bytes) -> LoginResponse {
        self.attempts.fail(failure);
        LoginResponse { bytes, is_refusal: true }
    }
}

const fn accept(bytes: Bytes) -> LoginResponse {
    LoginResponse { bytes, is_refusal: false }
}
