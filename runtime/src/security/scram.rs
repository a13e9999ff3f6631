//! The client and server sides of SCRAM (RFC 5802). The password is never sent.

use std::num::NonZeroU32;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use ring::{digest, hmac, pbkdf2};
use seedlog::access::{ScramCredential, ScramMechanism};

use crate::entropy::seed;

/// The highest iteration count that a server may request. More would take seconds of CPU time.
const MAX_ITERATIONS: u32 = 1_000_000;

struct Hash {
    digest: &'static digest::Algorithm,
    hmac: hmac::Algorithm,
    pbkdf2: pbkdf2::Algorithm,
}

fn hash(mechanism: ScramMechanism) -> Hash {
    match mechanism {
        ScramMechanism::Sha256 => Hash {
            digest: &digest::SHA256,
            hmac: hmac::HMAC_SHA256,
            pbkdf2: pbkdf2::PBKDF2_HMAC_SHA256,
        },
        ScramMechanism::Sha512 => Hash {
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
    let key = hmac::Key::new(hmac::HMAC_SHA256, &seed());
    hmac::verify(&key, one, hmac::sign(&key, other).as_ref()).is_ok()
}

fn xor(one: &[u8], other: &[u8]) -> Vec<u8> {
    one.iter().zip(other).map(|(one, other)| one ^ other).collect()
}

fn nonce() -> String {
    BASE64.encode(&seed()[..24])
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
        let (name, nonce) = (part(&mut parts, "n")?, part(&mut parts, "r")?);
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

/// The server's state between its challenge and the client's proof.
pub struct Challenge {
    mechanism: ScramMechanism,
    credential: ScramCredential,
    nonce: String,
    /// The messages so far, which are signed.
    transcript: String,
}

impl Challenge {
    /// Creates the state, and returns it with the server-first message.
    pub fn new(
        mechanism: ScramMechanism,
        credential: ScramCredential,
        first: &ClientFirst,
    ) -> (Self, String) {
        let nonce = format!("{}{}", first.nonce, nonce());
        let salt = BASE64.encode(&credential.salt);
        let server_first = format!("r={nonce},s={salt},i={}", credential.iterations);
        let transcript = format!("{},{server_first}", first.bare);
        (Challenge { mechanism, credential, nonce, transcript }, server_first)
    }

    pub fn mechanism(&self) -> ScramMechanism {
        self.mechanism
    }

    /// Verifies the client's proof. Returns the server-final message if it is valid.
    pub fn check(&self, last: &[u8]) -> Option<String> {
        let (without_proof, proof) = std::str::from_utf8(last).ok()?.rsplit_once(",p=")?;
        let mut parts = without_proof.split(',');
        part(&mut parts, "c")?;
        if part(&mut parts, "r")? != self.nonce {
            return None;
        }
        let hash = hash(self.mechanism);
        let transcript = format!("{},{without_proof}", self.transcript);
        let signature = sign(&hash, &self.credential.stored_key, transcript.as_bytes());
        let proof = BASE64.decode(proof).ok()?;
        if proof.len() != signature.as_ref().len() {
            return None;
        }
        let key = digest::digest(hash.digest, &xor(&proof, signature.as_ref()));
        constant_time_eq(key.as_ref(), &self.credential.stored_key).then(|| {
            let server_signature = sign(&hash, &self.credential.server_key, transcript.as_bytes());
            format!("v={}", BASE64.encode(server_signature))
        })
    }
}

/// The client's state during an exchange.
pub struct ClientExchange<'a> {
    mechanism: ScramMechanism,
    password: &'a str,
    bare: String,
    nonce: String,
}

impl<'a> ClientExchange<'a> {
    /// Creates the state, and returns it with the client-first message.
    pub fn new(mechanism: ScramMechanism, user: &str, password: &'a str) -> (Self, String) {
        let (user, nonce) = (user.replace('=', "=3D").replace(',', "=2C"), nonce());
        let bare = format!("n={user},r={nonce}");
        let first = format!("n,,{bare}");
        (ClientExchange { mechanism, password, bare, nonce }, first)
    }

    /// Returns the client-final message and the expected server-final message.
    pub fn prove(&self, server_first: &[u8]) -> Option<(String, String)> {
        let server_first = std::str::from_utf8(server_first).ok()?;
        let mut parts = server_first.split(',');
        let (nonce, salt) = (part(&mut parts, "r")?, part(&mut parts, "s")?);
        let iterations: NonZeroU32 = part(&mut parts, "i")?.parse().ok()?;
        if !nonce.starts_with(&self.nonce) || iterations.get() > MAX_ITERATIONS {
            return None;
        }
        let hash = hash(self.mechanism);
        let mut salted = vec![0; hash.digest.output_len()];
        let salt = BASE64.decode(salt).ok()?;
        pbkdf2::derive(hash.pbkdf2, iterations, &salt, self.password.as_bytes(), &mut salted);
        let client_key = sign(&hash, &salted, b"Client Key");
        let stored_key = digest::digest(hash.digest, client_key.as_ref());
        // `biws` is base64 for `n,,`, which means no channel binding.
        let without_proof = format!("c=biws,r={nonce}");
        let transcript = format!("{},{server_first},{without_proof}", self.bare);
        let signature = sign(&hash, stored_key.as_ref(), transcript.as_bytes());
        let proof = BASE64.encode(xor(client_key.as_ref(), signature.as_ref()));
        let server_key = sign(&hash, &salted, b"Server Key");
        let server_final = BASE64.encode(sign(&hash, server_key.as_ref(), transcript.as_bytes()));
        Some((format!("{without_proof},p={proof}"), format!("v={server_final}")))
    }
}

#[cfg(test)]
pub mod tests {
    use super::*;

    /// Returns the credential that a server stores for a password.
    pub fn credential(mechanism: ScramMechanism, password: &str) -> ScramCredential {
        let (hash, salt) = (hash(mechanism), b"salt");
        let mut salted = vec![0; hash.digest.output_len()];
        let rounds = NonZeroU32::new(4_096).expect("4096 is not zero");
        pbkdf2::derive(hash.pbkdf2, rounds, salt, password.as_bytes(), &mut salted);
        let stored = digest::digest(hash.digest, sign(&hash, &salted, b"Client Key").as_ref());
        ScramCredential {
            salt: salt.to_vec().into(),
            stored_key: stored.as_ref().to_vec().into(),
            server_key: sign(&hash, &salted, b"Server Key").as_ref().to_vec().into(),
            iterations: 4_096,
        }
    }

    #[test]
    fn client_and_server_authenticate_each_other() {
        for mechanism in ScramMechanism::ALL {
            for (given, right) in [("p,=ä", true), ("", false), ("p,=a", false)] {
                let (attempt, first) = ClientExchange::new(mechanism, "a,=b", given);
                let first = ClientFirst::read(first.as_bytes()).expect("the value should be valid");
                assert_eq!(first.user, "a,=b");
                let kept = credential(mechanism, "p,=ä");
                let (challenge, server_first) = Challenge::new(mechanism, kept, &first);
                let (last, expected) =
                    attempt.prove(server_first.as_bytes()).expect("the challenge should be valid");
                let server_final = challenge.check(last.as_bytes());
                assert_eq!(server_final, right.then_some(expected), "{given:?}");
            }
        }
    }

    /// Uses the example exchange of RFC 7677.
    #[test]
    fn matches_the_rfc_example() {
        let attempt = ClientExchange {
            mechanism: ScramMechanism::Sha256,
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
