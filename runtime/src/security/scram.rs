//! Salted passwords (RFC 5802), both ends: the password itself is never sent.

use std::num::NonZeroU32;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use ring::{digest, hmac, pbkdf2};
use seedlog::access::{ScramCredential, ScramMechanism};

use crate::entropy::seed;

/// Rounds that a server may ask for: more would keep this process busy for seconds.
const MOST_ITERATIONS: u32 = 1_000_000;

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

/// Whether two secrets are the same, in a time that tells nothing of them.
pub fn same(one: &[u8], other: &[u8]) -> bool {
    let key = hmac::Key::new(hmac::HMAC_SHA256, &seed());
    hmac::verify(&key, one, hmac::sign(&key, other).as_ref()).is_ok()
}

fn xor(one: &[u8], other: &[u8]) -> Vec<u8> {
    one.iter().zip(other).map(|(one, other)| one ^ other).collect()
}

fn nonce() -> String {
    BASE64.encode(&seed()[..24])
}

/// The value behind `name=` at the start of a part.
fn part<'a>(parts: &mut impl Iterator<Item = &'a str>, name: &str) -> Option<&'a str> {
    parts.next()?.strip_prefix(name)?.strip_prefix('=')
}

/// What a client says first.
pub struct First {
    pub user: String,
    /// Without its header, as it is signed.
    bare: String,
    nonce: String,
}

impl First {
    pub fn read(message: &[u8]) -> Option<First> {
        let text = std::str::from_utf8(message).ok()?;
        let (binding, rest) = text.split_once(',')?;
        let (owner, bare) = rest.split_once(',')?;
        let mut parts = bare.split(',');
        let (name, nonce) = (part(&mut parts, "n")?, part(&mut parts, "r")?);
        // Nobody acts for somebody else.
        let is_own = owner.is_empty() || owner.strip_prefix("a=") == Some(name);
        let is_plain = matches!(binding, "n" | "y") && is_own && !nonce.is_empty();
        is_plain.then(|| First {
            user: name.replace("=2C", ",").replace("=3D", "="),
            bare: bare.to_owned(),
            nonce: nonce.to_owned(),
        })
    }
}

/// A client that was told its salt, and has yet to prove itself.
pub struct Asked {
    mechanism: ScramMechanism,
    credential: ScramCredential,
    nonce: String,
    /// What both have said.
    said: String,
}

impl Asked {
    /// Also gives what to tell the client.
    pub fn new(
        mechanism: ScramMechanism,
        credential: ScramCredential,
        first: &First,
    ) -> (Self, String) {
        let nonce = format!("{}{}", first.nonce, nonce());
        let salt = BASE64.encode(&credential.salt);
        let told = format!("r={nonce},s={salt},i={}", credential.iterations);
        let said = format!("{},{told}", first.bare);
        (Asked { mechanism, credential, nonce, said }, told)
    }

    pub fn mechanism(&self) -> ScramMechanism {
        self.mechanism
    }

    /// The server's own proof, if that of the client is right.
    pub fn check(&self, last: &[u8]) -> Option<String> {
        let (unproved, proof) = std::str::from_utf8(last).ok()?.rsplit_once(",p=")?;
        let mut parts = unproved.split(',');
        part(&mut parts, "c")?;
        if part(&mut parts, "r")? != self.nonce {
            return None;
        }
        let hash = hash(self.mechanism);
        let said = format!("{},{unproved}", self.said);
        let signature = sign(&hash, &self.credential.stored_key, said.as_bytes());
        let proof = BASE64.decode(proof).ok()?;
        if proof.len() != signature.as_ref().len() {
            return None;
        }
        let key = digest::digest(hash.digest, &xor(&proof, signature.as_ref()));
        same(key.as_ref(), &self.credential.stored_key).then(|| {
            let own = sign(&hash, &self.credential.server_key, said.as_bytes());
            format!("v={}", BASE64.encode(own))
        })
    }
}

/// A login at some server.
pub struct Attempt<'a> {
    mechanism: ScramMechanism,
    password: &'a str,
    bare: String,
    nonce: String,
}

impl<'a> Attempt<'a> {
    /// Also gives what to say first.
    pub fn new(mechanism: ScramMechanism, user: &str, password: &'a str) -> (Self, String) {
        let (user, nonce) = (user.replace('=', "=3D").replace(',', "=2C"), nonce());
        let bare = format!("n={user},r={nonce}");
        let first = format!("n,,{bare}");
        (Attempt { mechanism, password, bare, nonce }, first)
    }

    /// What to say last, and what the server has to answer, if it knows the password too.
    pub fn prove(&self, told: &[u8]) -> Option<(String, String)> {
        let told = std::str::from_utf8(told).ok()?;
        let mut parts = told.split(',');
        let (nonce, salt) = (part(&mut parts, "r")?, part(&mut parts, "s")?);
        let iterations: NonZeroU32 = part(&mut parts, "i")?.parse().ok()?;
        if !nonce.starts_with(&self.nonce) || iterations.get() > MOST_ITERATIONS {
            return None;
        }
        let hash = hash(self.mechanism);
        let mut salted = vec![0; hash.digest.output_len()];
        let salt = BASE64.decode(salt).ok()?;
        pbkdf2::derive(hash.pbkdf2, iterations, &salt, self.password.as_bytes(), &mut salted);
        let client_key = sign(&hash, &salted, b"Client Key");
        let stored_key = digest::digest(hash.digest, client_key.as_ref());
        // `biws` is `n,,`: no channel is bound.
        let unproved = format!("c=biws,r={nonce}");
        let said = format!("{},{told},{unproved}", self.bare);
        let signature = sign(&hash, stored_key.as_ref(), said.as_bytes());
        let proof = BASE64.encode(xor(client_key.as_ref(), signature.as_ref()));
        let server_key = sign(&hash, &salted, b"Server Key");
        let answer = BASE64.encode(sign(&hash, server_key.as_ref(), said.as_bytes()));
        Some((format!("{unproved},p={proof}"), format!("v={answer}")))
    }
}

#[cfg(test)]
pub mod tests {
    use super::*;

    /// What a server keeps of a password.
    pub fn credential(mechanism: ScramMechanism, password: &str) -> ScramCredential {
        let (hash, salt) = (hash(mechanism), b"salt");
        let mut salted = vec![0; hash.digest.output_len()];
        let rounds = NonZeroU32::new(4_096).expect("it is not");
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
    fn both_ends_know_each_other_by_the_password_alone() {
        for mechanism in ScramMechanism::ALL {
            for (given, right) in [("p,=ä", true), ("", false), ("p,=a", false)] {
                let (attempt, first) = Attempt::new(mechanism, "a,=b", given);
                let first = First::read(first.as_bytes()).expect("it is one");
                assert_eq!(first.user, "a,=b");
                let kept = credential(mechanism, "p,=ä");
                let (asked, told) = Asked::new(mechanism, kept, &first);
                let (last, expected) = attempt.prove(told.as_bytes()).expect("it is a challenge");
                let answer = asked.check(last.as_bytes());
                assert_eq!(answer, right.then_some(expected), "{given:?}");
            }
        }
    }

    /// The exchange of RFC 7677, with its nonces.
    #[test]
    fn the_example_of_the_standard_is_taken() {
        let attempt = Attempt {
            mechanism: ScramMechanism::Sha256,
            password: "pencil",
            bare: "n=user,r=rOprNGfwEbeRWgbNEkqO".to_owned(),
            nonce: "rOprNGfwEbeRWgbNEkqO".to_owned(),
        };
        let nonce = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
        let told = format!("r={nonce},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096");
        let (last, answer) = attempt.prove(told.as_bytes()).expect("it is a challenge");
        let proof = "dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
        assert_eq!(last, format!("c=biws,r={nonce},p={proof}"));
        assert_eq!(answer, "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
    }

    #[test]
    fn what_is_no_first_message_is_none() {
        for text in ["", "n,,", "n,,n=a", "n,a=b,n=a,r=1", "p=tls,,n=a,r=1", "n,,n=a,r="] {
            assert!(First::read(text.as_bytes()).is_none(), "{text}");
        }
        assert!(First::read(b"\xff").is_none());
    }
}
