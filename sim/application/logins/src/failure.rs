//! Why a client could not connect.

use std::sync::{Arc, Mutex};

use seedlog_clock::lock;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LoginFailure {
    /// The client has sent an alert about the certificate.
    #[error("the client rejected the test's TLS certificate")]
    RejectedCertificate,
    /// The client has got the certificate, and left without a request or a readable alert.
    #[error("the client closed the connection after it got the test's TLS certificate")]
    ClosedAfterCertificate,
    /// The TLS library's reason, such as the lack of a common version.
    #[error("the TLS handshake failed: {0}")]
    Handshake(String),
    #[error("the client asked for the unsupported SASL mechanism {0}")]
    UnsupportedMechanism(String),
    /// No known password fits the client's proof in this SCRAM mechanism.
    #[error("the test does not know the password of the client's {0} login")]
    UnknownPassword(&'static str),
    /// A SASL message is malformed or out of order.
    #[error("the client sent an invalid SASL message")]
    InvalidLogin,
}

#[derive(Default)]
struct State {
    has_succeeded: bool,
    failure: Option<LoginFailure>,
}

/// The results of the handshakes or of the logins at one server. Clones share them.
#[derive(Clone, Default)]
pub struct Attempts(Arc<Mutex<State>>);

impl Attempts {
    pub fn succeed(&self) {
        lock(&self.0).has_succeeded = true;
    }

    pub fn fail(&self, failure: LoginFailure) {
        let mut state = lock(&self.0);
        if matches!(state.failure, None | Some(LoginFailure::ClosedAfterCertificate)) {
            state.failure = Some(failure);
        }
    }

    /// Returns the first certain failure. A client may also leave because it is killed or needs no
    /// more connections, so that counts only while no attempt has succeeded.
    pub fn failure(&self) -> Option<LoginFailure> {
        let state = lock(&self.0);
        let is_uncertain = state.failure == Some(LoginFailure::ClosedAfterCertificate);
        state.failure.clone().filter(|_| !(is_uncertain && state.has_succeeded))
    }
}
