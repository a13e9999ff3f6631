//! SCRAM credentials (RFC 5802), as stored in the metadata log. Clients authenticate against them.
//! The driver of the connection performs the SCRAM exchange.

use alloc::sync::Arc;
use core::fmt;

use bytes::Bytes;

/// A SCRAM mechanism, which determines the hash function.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ScramMechanism {
    Sha256,
    Sha512,
}

impl ScramMechanism {
    pub const ALL: [ScramMechanism; 2] = [ScramMechanism::Sha256, ScramMechanism::Sha512];

    /// Returns the mechanism's name in SASL and in Kafka's settings.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            ScramMechanism::Sha256 => "SCRAM-SHA-256",
            ScramMechanism::Sha512 => "SCRAM-SHA-512",
        }
    }
}

/// The stored form of a user's password. It is sufficient to verify a login but not to log in.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct ScramCredential {
    pub salt: Bytes,
    pub stored_key: Bytes,
    pub server_key: Bytes,
    pub iterations: i32,
}

/// Omits the salt and the keys, so that printed records do not help to guess the password.
impl fmt::Debug for ScramCredential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ScramCredential")
            .field("iterations", &self.iterations)
            .finish_non_exhaustive()
    }
}

/// The credentials of all users. Each user has at most one per mechanism.
pub type ScramCredentials =
    alloc::collections::BTreeMap<(Arc<str>, ScramMechanism), ScramCredential>;
