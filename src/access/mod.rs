//! Authentication and authorization: principals, their credentials and ACLs.

pub mod acl;
mod acls;
mod authorizer;
pub mod scram;
#[cfg(test)]
mod tests;

use alloc::sync::Arc;
use core::fmt;

pub use acl::Acl;
pub use acls::Acls;
pub use authorizer::Authorizer;
pub use scram::{ScramCredential, ScramMechanism};

/// The identity of a client, modeled on Kafka's `KafkaPrincipal`. All principals are users.
/// Delegation tokens are not supported.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Principal {
    pub name: Arc<str>,
}

impl Principal {
    /// The type of all principals.
    pub const TYPE: &'static str = "User";

    #[must_use]
    pub fn user(name: impl Into<Arc<str>>) -> Self {
        Principal { name: name.into() }
    }

    /// Returns the principal of unauthenticated clients.
    #[must_use]
    pub fn anonymous() -> Self {
        Principal::user("ANONYMOUS")
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", Principal::TYPE, self.name)
    }
}

/// The remote end of a connection that a server accepted.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Peer {
    pub principal: Principal,
    /// The listener that accepted the connection. Responses advertise the addresses of this
    /// listener.
    pub listener: Arc<str>,
    /// The peer's address in the form that ACLs use, such as `127.0.0.1`.
    pub host: Arc<str>,
}
