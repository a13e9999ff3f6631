//! Serves all four of Kafka's security protocols on each port of a cluster.

use seedlog_clock::Clock;
use seedlog_scram::Passwords;
use seedlog_serve::server::security::{Handshake, Login, Security};
use tokio::net::TcpStream;

use crate::failure::{Attempts, LoginFailure};
use crate::sasl::Sasl;
use crate::tls::Tls;

pub struct ClusterLogins {
    tls: Tls,
    clock: Clock,
    passwords: Passwords,
    was_tls_used: bool,
    handshakes: Attempts,
    logins: Attempts,
}

impl ClusterLogins {
    pub fn new(tls: &Tls, passwords: Vec<String>, clock: &Clock) -> ClusterLogins {
        ClusterLogins {
            tls: tls.clone(),
            clock: clock.clone(),
            passwords: Passwords::new(passwords),
            was_tls_used: tls.is_used(),
            handshakes: Attempts::default(),
            logins: Attempts::default(),
        }
    }

    /// Returns whether the application uses TLS, but was started without the variables for it.
    pub fn needs_restart(&self) -> bool {
        !self.was_tls_used && self.tls.is_used()
    }

    pub fn failure(&self) -> Option<LoginFailure> {
        self.logins.failure().or_else(|| self.handshakes.failure())
    }
}

impl Security for ClusterLogins {
    fn handshake(&self, stream: TcpStream) -> Handshake<'_> {
        Box::pin(self.tls.accept(stream, &self.clock, &self.handshakes))
    }

    fn login(&self) -> Box<dyn Login> {
        Box::new(Sasl::new(self.passwords.clone(), self.logins.clone()))
    }
}
