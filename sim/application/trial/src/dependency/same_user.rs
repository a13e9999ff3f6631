//! Keeps the other users of a machine away from a private server that accepts any login.

use std::io;
use std::sync::Arc;

use nix::unistd::geteuid;
use seedlog_proxy::{Framing, Link, Session, Socket};

use crate::process::client_user;

/// Serves only the clients of this user and of root, where the system can tell.
pub struct SameUser(pub Arc<dyn Framing>);

impl Framing for SameUser {
    fn serve(&self, link: &Link, session: &mut dyn Session) -> io::Result<()> {
        let Socket::Tcp(stream) = &*link.client else { return Ok(()) };
        match client_user(stream.peer_addr()?, stream.local_addr()?) {
            Ok(None) => Ok(()),
            Ok(Some(user)) if user != geteuid() && !user.is_root() => {
                session.problem(&format!(
                    "refused a connection from the user with ID {user}; run the application as \
                     your own user, or pass --allow-remote"
                ));
                Ok(())
            }
            Ok(Some(_)) | Err(_) => self.0.serve(link, session),
        }
    }

    fn refuse(&self, link: &Link) -> io::Result<()> {
        self.0.refuse(link)
    }
}
