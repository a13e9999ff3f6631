//! Accepts the logins of drivers. The server requires none, so the proxy completes SCRAM itself,
//! unless the user exists on the server.

use std::io;

use data_encoding::HEXLOWER;
use md5::{Digest as _, Md5};
use seedlog_proxy::Session;
use seedlog_scram::{Algorithm, Challenge, ClientFirst, Passwords};

use super::bson::{Document, Value, document};
use super::client::{ADMIN, Client};
use super::wire::Message;

const AUTHENTICATION_FAILED: i32 = 18;
const UNKNOWN_PASSWORD: &str = "a login failed, because the test does not know its password; the \
    value of --scram-password or a file of --password-file must have it";
const REFUSED: &str = "the server refused a login; use SCRAM, and for a user that the initial data \
    creates, the password from there";

struct Attempt {
    user: String,
    algorithm: Algorithm,
    challenge: Challenge,
}

impl Attempt {
    fn start(command: &Document) -> Option<Attempt> {
        let algorithm = match command.get("mechanism").text()? {
            "SCRAM-SHA-1" => Algorithm::Sha1,
            "SCRAM-SHA-256" => Algorithm::Sha256,
            _ => return None,
        };
        let first = ClientFirst::read(payload(command))?;
        let challenge = Challenge::without_account(algorithm, &first);
        Some(Attempt { user: first.user, algorithm, challenge })
    }

    fn check(&self, password: &str, proof: &[u8]) -> Option<String> {
        if self.algorithm != Algorithm::Sha1 {
            return self.challenge.check_password(password, proof);
        }
        let digest = Md5::digest(format!("{}:mongo:{password}", self.user));
        self.challenge.check_password(&HEXLOWER.encode(&digest), proof)
    }
}

enum Stage {
    Challenged(Attempt),
    /// An empty exchange follows. Every driver accepts that, because older servers require it.
    Proven,
}

/// The login of one connection.
pub struct Login<'a> {
    passwords: &'a Passwords,
    stage: Option<Stage>,
}

impl<'a> Login<'a> {
    pub const fn new(passwords: &'a Passwords) -> Login<'a> {
        Login { passwords, stage: None }
    }

    /// Responds to `saslStart` or `saslContinue`.
    pub fn step(
        &mut self,
        server: &mut Client,
        session: &mut dyn Session,
        request: &Message,
    ) -> io::Result<Message> {
        let command = &request.body;
        if let Some(attempt) = Attempt::start(command)
            && !has_user(server, request, &attempt.user)?
        {
            let response = success(&attempt.challenge.message);
            self.stage = Some(Stage::Challenged(attempt));
            return Ok(request.response(response));
        }
        match self.stage.take() {
            Some(Stage::Challenged(attempt)) => {
                Ok(request.response(self.verify(session, &attempt, payload(command))))
            }
            Some(Stage::Proven) => Ok(request.response(success("").with("done", true))),
            None => {
                let response = server.exchange(request)?;
                if !response.body.get("ok").is_true() {
                    session.problem(REFUSED);
                }
                Ok(response)
            }
        }
    }

    fn verify(&mut self, session: &mut dyn Session, attempt: &Attempt, proof: &[u8]) -> Document {
        let found = self.passwords.find(&attempt.user, |password| attempt.check(password, proof));
        let Some(signature) = found else {
            session.problem(UNKNOWN_PASSWORD);
            return document!(
                "ok" => 0,
                "code" => AUTHENTICATION_FAILED,
                "codeName" => "AuthenticationFailed",
                "errmsg" => "Authentication failed."
            );
        };
        self.stage = Some(Stage::Proven);
        success(&signature)
    }
}

fn has_user(server: &mut Client, request: &Message, user: &str) -> io::Result<bool> {
    let database = request.database().unwrap_or(ADMIN);
    let response = server.exchange(&Message::command(database, document!("usersInfo" => user)))?;
    Ok(!response.body.get("users").items().is_empty())
}

fn payload(command: &Document) -> &[u8] {
    if let Value::Binary { bytes, .. } = command.get("payload") { bytes } else { &[] }
}

fn success(message: &str) -> Document {
    let payload = Value::Binary { subtype: 0, bytes: message.as_bytes().into() };
    document!("conversationId" => 1, "done" => false, "payload" => payload, "ok" => 1)
}
