//! A blocking client for the simple query protocol.

use std::io::{self, BufRead as _, BufReader, ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use bytes::{Buf as _, BytesMut};
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::authentication::sasl::{ChannelBinding, SCRAM_SHA_256, ScramSha256};
use postgres_protocol::message::frontend;

use crate::password::Password;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const MAX_MESSAGE: usize = 1 << 30;

// The codes of the Authentication messages.
pub const AUTH_OK: i32 = 0;
const AUTH_CLEARTEXT: i32 = 3;
const AUTH_MD5: i32 = 5;
const AUTH_SASL: i32 = 10;
const AUTH_SASL_CONTINUE: i32 = 11;
pub const AUTH_SASL_FINAL: i32 = 12;

/// Overrides the settings of the role and the database. Not every version has every timeout.
const SETTINGS: &str = "SET search_path = pg_catalog; SET default_transaction_read_only = off;
    SELECT set_config(name, '0', false) FROM unnest('{statement_timeout, lock_timeout,
        transaction_timeout, idle_session_timeout, idle_in_transaction_session_timeout}'::text[])
    name WHERE current_setting(name, true) <> '0'";

/// Where a server listens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Address {
    /// The addresses to try, in order.
    Tcp(Vec<SocketAddr>),
    /// The socket file.
    Unix(PathBuf),
}

trait Stream: Read + Write + Send + Sync {}
impl<T: Read + Write + Send + Sync> Stream for T {}

impl Address {
    fn open(&self) -> io::Result<Box<dyn Stream>> {
        match self {
            Address::Tcp(addresses) => {
                let mut stream = Err(ErrorKind::AddrNotAvailable.into());
                for address in addresses {
                    stream = stream.or_else(|first: io::Error| {
                        let is_refused = first.kind() == ErrorKind::ConnectionRefused;
                        TcpStream::connect_timeout(address, CONNECT_TIMEOUT)
                            .map_err(|error| if is_refused { first } else { error })
                    });
                }
                let stream = stream?;
                stream.set_nodelay(true)?;
                stream.set_read_timeout(Some(POLL_INTERVAL))?;
                stream.set_write_timeout(Some(RESPONSE_TIMEOUT))?;
                Ok(Box::new(stream))
            }
            Address::Unix(path) => {
                let stream = UnixStream::connect(path)?;
                stream.set_read_timeout(Some(POLL_INTERVAL))?;
                stream.set_write_timeout(Some(RESPONSE_TIMEOUT))?;
                Ok(Box::new(stream))
            }
        }
    }
}

/// The SQLSTATE codes that get special treatment.
pub mod code {
    pub const INVALID_AUTHORIZATION: &str = "28000";
    pub const INVALID_PASSWORD: &str = "28P01";
    pub const UNDEFINED_DATABASE: &str = "3D000";
    pub const UNDEFINED_SCHEMA: &str = "3F000";
    pub const DEADLOCK: &str = "40P01";
    pub const INSUFFICIENT_PRIVILEGE: &str = "42501";
    pub const UNDEFINED_TABLE: &str = "42P01";
    pub const TOO_MANY_CONNECTIONS: &str = "53300";
    pub const OBJECT_IN_USE: &str = "55006";
    pub const LOCK_NOT_AVAILABLE: &str = "55P03";
    pub const INTERNAL_ERROR: &str = "XX000";
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{message}{}", advice(code))]
    Server { code: String, message: String },
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("the response is not in PostgreSQL's protocol")]
    Malformed,
    #[error("the authentication method is not supported")]
    UnsupportedAuthentication,
    #[error("the server closed the connection")]
    Closed,
    #[error("no response in {0:?}")]
    Timeout(Duration),
    #[error("interrupted")]
    Interrupted,
}

impl Error {
    /// Returns the SQLSTATE of an error from the server.
    pub fn code(&self) -> Option<&str> {
        if let Error::Server { code, .. } = self { Some(code) } else { None }
    }

    fn parse(body: &[u8]) -> Error {
        let body = String::from_utf8_lossy(body);
        let field = |tag| body.split('\0').find_map(|field| field.strip_prefix(tag)).unwrap_or("");
        Error::Server {
            code: field('C').to_owned(),
            message: field('M').replace(char::is_control, " "),
        }
    }
}

fn advice(code: &str) -> &'static str {
    match code {
        code::TOO_MANY_CONNECTIONS => "; raise the connection limit, or run fewer trials at once",
        _ => "",
    }
}

/// The values of a row, in text format.
#[derive(PartialEq, Eq)]
pub struct Row(pub Vec<Option<Vec<u8>>>);

impl Row {
    fn parse(mut body: &[u8]) -> Option<Row> {
        let values = (0..body.try_get_u16().ok()?).map(|_| {
            let Ok(length) = usize::try_from(body.try_get_i32().ok()?) else { return Some(None) };
            Some(Some(body.split_off(..length)?.to_vec()))
        });
        values.collect::<Option<_>>().map(Row)
    }

    pub fn text(&self, index: usize) -> &str {
        self.0.get(index).and_then(|value| str::from_utf8(value.as_ref()?).ok()).unwrap_or("")
    }

    pub fn is_true(&self, index: usize) -> bool {
        self.text(index) == "t"
    }

    pub fn number(&self, index: usize) -> usize {
        self.text(index).parse().unwrap_or(0)
    }
}

/// A server, and the credentials for it.
#[derive(Clone)]
pub struct Login {
    pub address: Address,
    pub user: String,
    pub password: Password,
}

impl Login {
    /// Opens a connection, whose calls stop waiting when `is_interrupted` returns true.
    pub fn connect(&self, database: &str, is_interrupted: fn() -> bool) -> Result<Client, Error> {
        let stream = BufReader::new(self.address.open()?);
        let mut client =
            Client { stream, timeout: RESPONSE_TIMEOUT, is_interrupted, description: Vec::new() };
        let parameters = [
            ("user", self.user.as_str()),
            ("database", database),
            ("client_encoding", "UTF8"),
            ("application_name", "seedlog"),
        ];
        client.send(|out| frontend::startup_message(parameters, out))?;
        self.authenticate(&mut client)?;
        client.results()?;
        client.query(SETTINGS)?;
        Ok(client)
    }

    fn authenticate(&self, client: &mut Client) -> Result<(), Error> {
        let password = self.password.expose().as_bytes();
        let mut scram = ScramSha256::new(password, ChannelBinding::unsupported());
        let mut is_first = true;
        loop {
            let message = client.receive()?;
            let (kind, data) = match (message.tag, message.body.split_first_chunk()) {
                (b'R', Some((kind, data))) => (i32::from_be_bytes(*kind), data),
                (b'E', _) => return Err(Error::parse(&message.body)),
                _ => return Err(Error::Malformed),
            };
            match kind {
                AUTH_OK => return Ok(()),
                AUTH_CLEARTEXT => client.send(|out| frontend::password_message(password, out))?,
                AUTH_MD5 => {
                    let salt = data.try_into().map_err(|_| Error::Malformed)?;
                    let hash = md5_hash(self.user.as_bytes(), password, salt);
                    client.send(|out| frontend::password_message(hash.as_bytes(), out))?;
                }
                AUTH_SASL if is_first => client.send(|out| {
                    frontend::sasl_initial_response(SCRAM_SHA_256, scram.message(), out)
                })?,
                AUTH_SASL_CONTINUE => {
                    scram.update(data)?;
                    client.send(|out| frontend::sasl_response(scram.message(), out))?;
                }
                AUTH_SASL_FINAL => scram.finish(data)?,
                _ => return Err(Error::UnsupportedAuthentication),
            }
            is_first = false;
        }
    }
}

struct Message {
    tag: u8,
    body: Vec<u8>,
}

/// A connection. It cannot be used after an error without a code.
pub struct Client {
    stream: BufReader<Box<dyn Stream>>,
    /// How long to wait for each message.
    pub timeout: Duration,
    pub is_interrupted: fn() -> bool,
    /// The body of the last RowDescription message.
    pub description: Vec<u8>,
}

impl Client {
    /// Runs statements, and returns the rows of each.
    pub fn batch(&mut self, sql: &str) -> Result<Vec<Vec<Row>>, Error> {
        self.send(|out| frontend::query(sql, out))?;
        self.results()
    }

    /// Runs statements, and returns the rows of the last one.
    pub fn query(&mut self, sql: &str) -> Result<Vec<Row>, Error> {
        Ok(self.batch(sql)?.pop().unwrap_or_default())
    }

    /// Runs statements, and returns the only row of the last one.
    pub fn query_one(&mut self, sql: &str) -> Result<Row, Error> {
        self.query(sql)?.pop().ok_or(Error::Malformed)
    }

    /// Ends the session, and waits for its end. A copy of a database in use is delayed by 100 ms.
    pub fn close(mut self) {
        self.terminate();
        let _ = self.receive();
    }

    fn terminate(&mut self) {
        let mut out = BytesMut::new();
        frontend::terminate(&mut out);
        let _ = self.stream.get_mut().write_all(&out);
    }

    fn results(&mut self) -> Result<Vec<Vec<Row>>, Error> {
        let mut results = Vec::new();
        let mut rows = Vec::new();
        let mut failure = None;
        loop {
            // The server closes the connection after a fatal error.
            let message = self.receive().map_err(|error| failure.take().unwrap_or(error))?;
            match message.tag {
                b'D' => rows.push(Row::parse(&message.body).ok_or(Error::Malformed)?),
                b'T' => self.description = message.body,
                b'C' => results.push(std::mem::take(&mut rows)),
                b'E' => failure = Some(Error::parse(&message.body)),
                b'Z' => return failure.map_or(Ok(results), Err),
                _ => {}
            }
        }
    }

    fn send(&mut self, encode: impl FnOnce(&mut BytesMut) -> io::Result<()>) -> io::Result<()> {
        let mut out = BytesMut::new();
        encode(&mut out)?;
        self.stream.get_mut().write_all(&out)
    }

    fn receive(&mut self) -> Result<Message, Error> {
        let deadline = Instant::now() + self.timeout;
        let header = self.read(5, deadline)?;
        match usize::try_from((&header[1..]).get_u32()) {
            Ok(length @ 4..MAX_MESSAGE) => {
                Ok(Message { tag: header[0], body: self.read(length - 4, deadline)? })
            }
            _ => Err(Error::Malformed),
        }
    }

    fn read(&mut self, length: usize, deadline: Instant) -> Result<Vec<u8>, Error> {
        let mut bytes = Vec::new();
        while bytes.len() < length {
            match self.stream.fill_buf() {
                Ok([]) => return Err(Error::Closed),
                Ok(available) => {
                    let count = available.len().min(length - bytes.len());
                    bytes.extend_from_slice(&available[..count]);
                    self.stream.consume(count);
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() != ErrorKind::WouldBlock => return Err(error.into()),
                Err(_) if (self.is_interrupted)() => return Err(Error::Interrupted),
                Err(_) if Instant::now() < deadline => {}
                Err(_) => return Err(Error::Timeout(self.timeout)),
            }
        }
        Ok(bytes)
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        self.terminate();
    }
}
