//! The test's own connection to a server, with all privileges.

use std::io;
use std::sync::Arc;

use seedlog_clock::Clock;
use seedlog_proxy::{Address, Peer, Socket};

use super::wire::handshake::{Greeting, Login, capability, finish_login};
use super::wire::packet::{Channel, command, malformed, request};
use super::wire::response::{Completion, Part, Receiver, ServerError, read_results};
use super::wire::values::{Value, text_row};

const UTF8MB4_GENERAL_CI: u16 = 45;
/// These make a session independent of the server's settings, and limit its waits for locks.
const SETTINGS: &str = "SET time_zone = '+00:00', sql_mode = '', autocommit = 1,
    wait_timeout = 2000000, lock_wait_timeout = 1, innodb_lock_wait_timeout = 1,
    foreign_key_checks = 0; SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ";

#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Server(#[from] ServerError),
}

impl ClientError {
    pub const fn code(&self) -> Option<u16> {
        if let ClientError::Server(error) = self { Some(error.code) } else { None }
    }
}

/// Quotes an identifier.
pub fn quoted(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// The rows of a response. `None` is a malformed one.
#[derive(Default)]
struct Rows(Vec<Option<Vec<Value>>>);

impl Receiver for Rows {
    fn receive(&mut self, part: Part, packet: &[u8]) {
        if part == Part::Row {
            self.0.push(text_row(packet));
        }
    }
}

pub struct Client {
    server: Channel,
    clock: Clock,
}

impl Client {
    pub fn connect(address: &Address, clock: &Clock) -> Result<Client, ClientError> {
        let mut client = Client::connect_with_defaults(address, clock)?;
        client.execute(SETTINGS)?;
        Ok(client)
    }

    /// Opens a session with the server's settings, in which the user's statements can run.
    pub fn connect_with_defaults(address: &Address, clock: &Clock) -> Result<Client, ClientError> {
        let mut server = Channel::new(Peer::new(Arc::new(Socket::connect(address)?)));
        let greeting = Greeting::read(&mut server)?;
        let capabilities =
            capability::TRANSACTIONS | capability::MULTI_STATEMENTS | capability::MULTI_RESULTS;
        server.send(&Login::new(capabilities, UTF8MB4_GENERAL_CI).packet("root", &greeting))?;
        finish_login(&mut server)??;
        Ok(Client { server, clock: clock.clone() })
    }

    pub fn execute(&mut self, sql: &str) -> Result<Completion, ClientError> {
        self.run(sql, &mut Rows::default())
    }

    pub fn rows(&mut self, sql: &str) -> Result<Vec<Vec<Value>>, ClientError> {
        let mut rows = Rows::default();
        self.run(sql, &mut rows)?;
        Ok(rows.0.into_iter().collect::<Option<_>>().ok_or_else(malformed)?)
    }

    /// Returns the rows of a query with `N` columns. NULL becomes an empty text.
    pub fn texts<const N: usize>(&mut self, sql: &str) -> Result<Vec<[String; N]>, ClientError> {
        let mut texts = Vec::new();
        for row in self.rows(sql)? {
            let row = <[Value; N]>::try_from(row).map_err(|_| malformed())?;
            texts.push(row.map(|value| String::from_utf8_lossy(&value.unwrap_or_default()).into()));
        }
        Ok(texts)
    }

    pub fn run(&mut self, sql: &str, rows: &mut dyn Receiver) -> Result<Completion, ClientError> {
        let _wait = self.clock.await_server();
        self.server.send_request(&request(command::QUERY, sql.as_bytes()))?;
        Ok(read_results(&mut self.server, rows)??)
    }
}
