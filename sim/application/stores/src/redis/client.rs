//! Reads messages from a socket, and sends the test's own commands.

use std::io;
use std::sync::Arc;

use seedlog_proxy::resp::{Parser, Value};
use seedlog_proxy::{Address, Peer, Socket};

use super::command::Command;

/// A value, and the bytes in which it is passed on.
pub struct Message {
    pub value: Value,
    pub bytes: Vec<u8>,
}

impl Message {
    pub fn read(peer: &mut Peer) -> io::Result<Message> {
        let mut parser = Parser::default();
        let mut bytes = Vec::new();
        loop {
            let mut rest = peer.peek(1)?;
            let available = rest.len();
            let value = parser.parse(&mut rest)?;
            let consumed = available - rest.len();
            bytes.extend_from_slice(peer.take(consumed)?);
            if let Some(value) = value {
                return Ok(Message { value, bytes });
            }
        }
    }

    pub fn error(text: &str) -> Message {
        Message { value: Value::Error(text.into()), bytes: format!("-{text}\r\n").into() }
    }
}

pub struct Client {
    server: Peer,
    database: u32,
}

impl Client {
    pub fn connect(address: &Address) -> io::Result<Client> {
        Ok(Client { server: Peer::new(Arc::new(Socket::connect(address)?)), database: 0 })
    }

    /// Queues a command until the next call of `receive`.
    pub fn send(&mut self, command: &Command) {
        command.encode(&mut self.server.output);
    }

    pub fn receive(&mut self) -> io::Result<Value> {
        self.server.flush()?;
        Ok(Message::read(&mut self.server)?.value)
    }

    pub fn call(&mut self, name: &str, arguments: &[&[u8]]) -> io::Result<Value> {
        self.send(&Command::new(name, arguments));
        self.receive()
    }

    pub fn select(&mut self, database: u32) -> io::Result<()> {
        if std::mem::replace(&mut self.database, database) != database {
            self.call("SELECT", &[database.to_string().as_bytes()])?;
        }
        Ok(())
    }
}
