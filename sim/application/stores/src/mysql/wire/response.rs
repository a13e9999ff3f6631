//! Reads the response to a request, on a connection without CLIENT_DEPRECATE_EOF.

use std::io;

use super::packet::{Channel, Cursor, malformed};

pub const OK: u8 = 0x00;
pub const LOCAL_FILE: u8 = 0xfb;
pub const EOF: u8 = 0xfe;
pub const ERROR: u8 = 0xff;
/// A longer packet that starts like EOF is a row.
const MAX_EOF_SIZE: usize = 8;

/// The flags in which a server reports the state of a session.
#[derive(Clone, Copy, Debug, Default)]
pub struct Status(u64);

impl Status {
    pub const IN_TRANSACTION: u16 = 0x1;
    pub const AUTOCOMMIT: u16 = 0x2;
    pub const MORE_RESULTS: u16 = 0x8;
    pub const CURSOR_EXISTS: u16 = 0x40;
    pub const NO_BACKSLASH_ESCAPES: u16 = 0x200;

    pub fn has(self, flag: u16) -> bool {
        self.0 & u64::from(flag) != 0
    }
}

/// An OK or EOF packet.
#[derive(Debug, Default)]
pub struct Completion {
    pub affected_rows: u64,
    pub last_insert_id: u64,
    /// The rows that an UPDATE has matched, or that an INSERT of several rows has processed.
    pub processed_rows: Option<u64>,
    pub status: Status,
    pub packet: Vec<u8>,
    status_offset: usize,
}

impl Completion {
    fn parse(packet: &[u8]) -> Option<Completion> {
        let mut completion = Completion { packet: packet.to_vec(), ..Completion::default() };
        let mut cursor = Cursor(packet);
        match cursor.byte()? {
            OK => {
                completion.affected_rows = cursor.encoded_integer()?;
                completion.last_insert_id = cursor.encoded_integer()?;
            }
            EOF => _ = cursor.take(2)?,
            _ => return None,
        }
        completion.status_offset = packet.len() - cursor.0.len();
        completion.status = Status(cursor.integer(2)?);
        let _warnings = cursor.take(2);
        // This text has a documented format, such as "Rows matched: 1  Changed: 0  Warnings: 0".
        let summary = String::from_utf8_lossy(cursor.encoded_string().unwrap_or_default());
        completion.processed_rows = summary.split(' ').find_map(|word| word.parse().ok());
        Some(completion)
    }

    /// Tells the client that another result follows.
    pub fn announce_more_results(&mut self) {
        self.packet[self.status_offset] |= Status::MORE_RESULTS.to_le_bytes()[0];
    }
}

#[derive(Debug, thiserror::Error)]
#[error("{} (error {code})", String::from_utf8_lossy(.message).replace(char::is_control, " "))]
pub struct ServerError {
    pub code: u16,
    /// `#` and the SQLSTATE. It is empty before the handshake.
    state: Vec<u8>,
    message: Vec<u8>,
}

impl ServerError {
    pub fn new(code: u16, state: &str, message: &str) -> ServerError {
        ServerError { code, state: format!("#{state}").into(), message: message.into() }
    }

    fn parse(body: &[u8]) -> Option<ServerError> {
        let mut cursor = Cursor(body);
        let code = cursor.integer(2)?.try_into().ok()?;
        let state = cursor.take(if cursor.0.starts_with(b"#") { 6 } else { 0 })?;
        Some(ServerError { code, state: state.into(), message: cursor.0.into() })
    }

    pub fn packet(&self) -> Vec<u8> {
        [&[ERROR][..], &self.code.to_le_bytes(), &self.state, &self.message].concat()
    }
}

/// The last packet of a response.
pub type Outcome = Result<Completion, ServerError>;

pub fn parse_outcome(packet: &[u8]) -> io::Result<Outcome> {
    let outcome = match packet {
        [ERROR, body @ ..] => ServerError::parse(body).map(Err),
        _ => Completion::parse(packet).map(Ok),
    };
    outcome.ok_or_else(malformed)
}

/// The kind of a packet that does not end a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    ColumnCount,
    Column,
    Row,
    Separator,
}

/// Gets all packets of a response but the last.
pub trait Receiver {
    fn receive(&mut self, part: Part, packet: &[u8]);

    /// Responds to the server's request for the file of LOAD DATA LOCAL.
    fn send_file(&mut self, _request: &[u8], server: &mut Channel) -> io::Result<()> {
        server.send(&[])
    }
}

/// Reads all results of a statement.
pub fn read_results(server: &mut Channel, receiver: &mut dyn Receiver) -> io::Result<Outcome> {
    loop {
        match read_result(server, receiver)? {
            Ok(end) if end.status.has(Status::MORE_RESULTS) => {
                receiver.receive(Part::Separator, &end.packet);
            }
            outcome => return Ok(outcome),
        }
    }
}

fn read_result(server: &mut Channel, receiver: &mut dyn Receiver) -> io::Result<Outcome> {
    let first = server.read()?;
    match first.first() {
        None | Some(&(OK | EOF | ERROR)) => parse_outcome(&first),
        Some(&LOCAL_FILE) => {
            receiver.send_file(&first, server)?;
            parse_outcome(&server.read()?)
        }
        Some(_) => {
            receiver.receive(Part::ColumnCount, &first);
            match read_list(server, Part::Column, receiver)? {
                Ok(end) if !end.status.has(Status::CURSOR_EXISTS) => {
                    receiver.receive(Part::Separator, &end.packet);
                    read_list(server, Part::Row, receiver)
                }
                outcome => Ok(outcome),
            }
        }
    }
}

/// Reads columns or rows up to their EOF packet.
pub fn read_list(
    server: &mut Channel,
    part: Part,
    receiver: &mut dyn Receiver,
) -> io::Result<Outcome> {
    loop {
        let packet = server.read()?;
        match packet.first() {
            Some(&EOF) if packet.len() <= MAX_EOF_SIZE => return parse_outcome(&packet),
            Some(&ERROR) => return parse_outcome(&packet),
            _ => receiver.receive(part, &packet),
        }
    }
}
