//! The client and server sides of SCRAM (RFC 5802). The password is never sent.
//!
//! This crate is internal.

mod passwords;

use std::num::NonZeroU32;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use ring::rand::{SecureRandom as _, SystemRandom};
use ring::{digest, hmac, pbkdf2};

pub use passwords::Passwords;

/// The lowest iteration count that clients accept.
const MIN_ITERATIONS: NonZeroU32 = NonZeroU32::new(4_096).expect("it is not zero");
/// The highest iteration count that a server may request. More would take seconds of CPU time.
const MAX_ITERATIONS: u32 = 1_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Algorithm {
    /// Only MongoDB uses it.
    Sha1,
    Sha256,
    Sha512,
}

struct Hash {
    digest: &'static digest::Algorithm,
    hmac: hmac::Algorithm,
    pbkdf2: pbkdf2::Algorithm,
}

fn hash(algorithm: Algorithm) -> Hash {
    match algorithm {
        Algorithm::Sha1 => Hash {
            digest: &digest::SHA1_FOR_LEGACY_USE_ONLY,
            hmac: hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY,
            pbkdf2: pbkdf2::PBKDF2_HMAC_SHA1,
        },
        Algorithm::Sha256 => Hash {
            digest: &digest::SHA256,
            hmac: hmac::HMAC_SHA256,
            pbkdf2: pbkdf2::PBKDF2_HMAC_SHA256,
        },
        Algorithm::Sha512 => Hash {
            digest: &digest::SHA512,
            hmac: hmac::HMAC_SHA512,
            pbkdf2: pbkdf2::PBKDF2_HMAC_SHA512,
        },
    }
}

fn sign(hash: &Hash, key: &[u8], text: &[u8]) -> hmac::Tag {
    hmac::sign(&hmac::Key::new(hash.hmac, key), text)
}

/// Compares two secrets without leaking their contents through timing.
pub fn constant_time_eq(one: &[u8], other: &[u8]) -> bool {
    let key = hmac::Key::new(hmac::HMAC_SHA256, &random_bytes());
    hmac::verify(&key, one, hmac::sign(&key, other).as_ref()).is_ok()
}

fn xor(one: &[u8], other: &[u8]) -> Vec<u8> {
    one.iter().zip(other).map(|(one, other)| one ^ other).collect()
}

fn random_bytes() -> [u8; 32] {
    let mut bytes = [0; 32];
    SystemRandom::new().fill(&mut bytes).expect("the system should provide random bytes");
    bytes
}

fn nonce() -> String {
    BASE64.encode(&random_bytes()[..24])
}

/// Returns the value of the next attribute if it has the given name.
fn part<'a>(parts: &mut impl Iterator<Item = &'a str>, name: &str) -> Option<&'a str> {
    parts.next()?.strip_prefix(name)?.strip_prefix('=')
}

/// The client-first message.
pub struct ClientFirst {
    pub user: String,
    /// The message without its GS2 header, which is the part that is signed.
    bare: String,
    nonce: String,
}

impl ClientFirst {
    pub fn read(message: &[u8]) -> Option<ClientFirst> {
        let text = std::str::from_utf8(message).ok()?;
        let (binding, rest) = text.split_once(',')?;
        let (owner, bare) = rest.split_once(',')?;
        let mut parts = bare.split(',');
        let name = part(&mut parts, "n")?;
        let nonce = part(&mut parts, "r")?;
        // The authorization ID must be empty or equal to the user name.
        let is_same_user = owner.is_empty() || owner.strip_prefix("a=") == Some(name);
        let is_plain = matches!(binding, "n" | "y") && is_same_user && !nonce.is_empty();
        is_plain.then(|| ClientFirst {
            user: name.replace("=2C", ",").replace("=3D", "="),
            bare: bare.to_owned(),
            nonce: nonce.to_owned(),
        })
    }
}

/// What a server needs to verify a password.
pub struct Keys {
    pub stored: Vec<u8>,
    pub server: Vec<u8>,
}

/// The keys that only the owner of a password has.
struct ClientKeys {
    client: hmac::Tag,
    shared: Keys,
}

impl ClientKeys {
    fn derive(hash: &Hash, password: &str, salt: &[u8], iterations: NonZeroU32) -> ClientKeys {
        let mut salted = vec![0; hash.digest.output_len()];
        pbkdf2::derive(hash.pbkdf2, iterations, salt, password.as_bytes(), &mut salted);
        let client = sign(hash, &salted, b"Client Key");
        let stored = digest::digest(hash.digest, client.as_ref()).as_ref().to_vec();
        let server = sign(hash, &salted, b"Server Key").as_ref().to_vec();
        ClientKeys { client, shared: Keys { stored, server } }
    }
}

impl Keys {
    /// Derives the keys with 4,096 iterations.
    pub fn derive(algorithm: Algorithm, password: &str, salt: &[u8]) -> Keys {
        ClientKeys::derive(&hash(algorithm), password, salt, MIN_ITERATIONS).shared
    }
}

/// The server's state between its challenge and the client's proof.
pub struct Challenge {
    /// The server-first message.
    pub message: String,
    algorithm: Algorithm,
    salt: Vec<u8>,
    /// The nonces that the client may send back.
    nonces: Vec<String>,
    /// The messages so far, which are signed.
    transcript: String,
}

impl Challenge {
    pub fn new(algorithm: Algorithm, salt: &[u8], iterations: i64, first: &ClientFirst) -> Self {
        let nonce = format!("{}{}", first.nonce, nonce());
        let message = format!("r={nonce},s={},i={iterations}", BASE64.encode(salt));
        let transcript = format!("{},{message}", first.bare);
        Challenge { message, algorithm, salt: salt.into(), nonces: vec![nonce], transcript }
    }

    /// Creates a challenge for [`Challenge::check_password`], as the server of a test does.
    pub fn without_account(algorithm: Algorithm, first: &ClientFirst) -> Self {
        // MongoDB's C driver requires this length.
        let salt = vec![1; hash(algorithm).digest.output_len() - 4];
        let mut challenge = Challenge::new(algorithm, &salt, MIN_ITERATIONS.get().into(), first);
        // librdkafka before 2.6.1 repeats its own part.
        challenge.nonces.push(format!("{}{}", first.nonce, challenge.nonces[0]));
        challenge
    }

    /// Is like [`Challenge::check`] for a password that the client may have used.
    pub fn check_password(&self, password: &str, last: &[u8]) -> Option<String> {
        self.check(&Keys::derive(self.algorithm, password, &self.salt), last)
    }

    /// Verifies the client's proof. Returns the server-final message if it is valid.
    pub fn check(&self, keys: &Keys, last: &[u8]) -> Option<String> {
        let (without_proof, proof) = std::str::from_utf8(last).ok()?.rsplit_once(",p=")?;
        let mut parts = without_proof.split(',');
        part(&mut parts, "c")?;
        if !self.nonces.contains(&part(&mut parts, "r")?.into()) {
            return None;
        }
        let hash = hash(self.algorithm);
        let transcript = format!("{},{without_proof}", self.transcript);
        let signature = sign(&hash, &keys.stored, transcript.as_bytes());
        let proof = BASE64.decode(proof).ok()?;
        if proof.len() != signature.as_ref().len() {
            return None;
        }
        let key = digest::digest(hash.digest, &xor(&proof, signature.as_ref()));
        constant_time_eq(key.as_ref(), &keys.stored).then(|| {
            let server_signature = sign(&hash, &keys.server, transcript.as_bytes());
            format!("v={}", BASE64.encode(server_signature))
        })
    }
}

/// The client's state during an exchange.
pub struct ClientExchange<'a> {
    algorithm: Algorithm,
    password: &'a str,
    bare: String,
    nonce: String,
}

impl<'a> ClientExchange<'a> {
    /// Creates the state, and returns it with the client-first message.
    pub fn new(algorithm: Algorithm, user: &str, password: &'a str) -> (Self, String) {
        let user = user.replace('=', "=3D").replace(',', "=2C");
        let nonce = nonce();
        let bare = format!("n={user},r={nonce}");
        let first = format!("n,,{bare}");
        (ClientExchange { algorithm, password, bare, nonce }, first)
    }

    /// Returns the client-final message and the expected server-final message.
    pub fn prove(&self, server_first: &[u8]) -> Option<(String, String)> {
        let server_first = std::str::from_utf8(server_first).ok()?;
        let mut parts = server_first.split(',');
        let nonce = part(&mut parts, "r")?;
        let salt = part(&mut parts, "s")?;
        let iterations: NonZeroU32 = part(&mut parts, "i")?.parse().ok()?;
        if !nonce.starts_with(&self.nonce) || iterations.get() > MAX_ITERATIONS {
            return None;
        }
        let hash = hash(self.algorithm);
        let keys = ClientKeys::derive(&hash, self.password, &BASE64.decode(salt).ok()?, iterations);
        // `biws` is base64 for `n,,`, which means no channel binding.
        let without_proof = format!("c=biws,r={nonce}");
        let transcript = format!("{},{server_first},{without_proof}", self.bare);
        let signature = sign(&hash, &keys.shared.stored, transcript.as_bytes());
        let proof = BASE64.encode(xor(keys.client.as_ref(), signature.as_ref()));
        let server_final = BASE64.encode(sign(&hash, &keys.shared.server, transcript.as_bytes()));
        Some((format!("{without_proof},p={proof}"), format!("v={server_final}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_and_server_authenticate_each_other() {
        for algorithm in [Algorithm::Sha1, Algorithm::Sha256, Algorithm::Sha512] {
            for (given, right) in [("p,=ä", true), ("", false), ("p,=a", false)] {
                let (attempt, first) = ClientExchange::new(algorithm, "a,=b", given);
                let first = ClientFirst::read(first.as_bytes()).expect("the value should be valid");
                assert_eq!(first.user, "a,=b");
                let challenge = Challenge::without_account(algorithm, &first);
                let (last, expected) = attempt.prove(challenge.message.as_bytes()).unwrap();
                let server_final = challenge.check_password("p,=ä", last.as_bytes());
                assert_eq!(server_final, right.then_some(expected), "{given:?}");
            }
        }
    }

    /// Uses the example exchange of RFC 7677.
    #[test]
    fn matches_the_rfc_example() {
        let attempt = ClientExchange {
            algorithm: Algorithm::Sha256,
            password: "pencil",
            bare: "n=user,r=rOprNGfwEbeRWgbNEkqO".to_owned(),
            nonce: "rOprNGfwEbeRWgbNEkqO".to_owned(),
        };
        let nonce = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
        let server_first = format!("r={nonce},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096");
        let (last, server_final) =
            attempt.prove(server_first.as_bytes()).expect("the challenge should be valid");
        let proof = "dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
        assert_eq!(last, format!("c=biws,r={nonce},p={proof}"));
        assert_eq!(server_final, "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
    }

    #[test]
    fn invalid_first_messages_are_rejected() {
        for text in ["", "n,,", "n,,n=a", "n,a=b,n=a,r=1", "p=tls,,n=a,r=1", "n,,n=a,r="] {
            assert!(ClientFirst::read(text.as_bytes()).is_none(), "{text}");
        }
        assert!(ClientFirst::read(b"\xff").is_none());
    }
}
