//! The proxy's side of the protocol. It accepts any login, and connects with its own account.

mod bound;
mod connection;
pub(super) mod prepared;
mod relay;
mod transaction;

use std::io::{self, ErrorKind};

use connection::Connection;
use seedlog_proxy::{Framing, Link, Peer, Session};

use super::databases::Databases;
use super::wire::handshake::{Greeting, Login};
use super::wire::packet::Channel;

const NO_LOGIN: &str = "a client connected and did not log in; the proxy has no TLS, so remove \
    settings that require it, such as sslMode=REQUIRED or tls=true";

impl Framing for Databases {
    fn serve(&self, link: &Link, session: &mut dyn Session) -> io::Result<()> {
        let mut client = Channel::new(Peer::new(link.client.clone()));
        let mut server = Channel::new(link.connect_peer(&self.address)?);
        let greeting = Greeting::read(&mut server)?;
        client.send(&greeting.packet)?;
        let Some(login) = client.read().ok().and_then(|packet| Login::parse(&packet)) else {
            if !link.is_disconnected() {
                session.problem(NO_LOGIN);
            }
            return Ok(());
        };
        let result = Connection::new(client, server, session, self, login).run(link, &greeting);
        if let Err(error) = &result
            && [ErrorKind::InvalidData, ErrorKind::FileTooLarge, ErrorKind::Other]
                .contains(&error.kind())
        {
            session.problem(&error.to_string());
        }
        result
    }
}
