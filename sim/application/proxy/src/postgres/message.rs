//! The framing and the fields of messages.

use std::io;

use crate::socket::{MAX_MESSAGE, Peer, invalid};

/// The types of the messages that a client sends.
pub mod frontend {
    pub const BIND: u8 = b'B';
    pub const CLOSE: u8 = b'C';
    pub const COPY_DATA: u8 = b'd';
    pub const COPY_DONE: u8 = b'c';
    pub const COPY_FAIL: u8 = b'f';
    pub const DESCRIBE: u8 = b'D';
    pub const EXECUTE: u8 = b'E';
    pub const FLUSH: u8 = b'H';
    pub const FUNCTION_CALL: u8 = b'F';
    pub const PARSE: u8 = b'P';
    pub const QUERY: u8 = b'Q';
    pub const SYNC: u8 = b'S';
    pub const TERMINATE: u8 = b'X';
}

/// The types of the messages that a server sends.
pub mod backend {
    pub const AUTHENTICATION: u8 = b'R';
    pub const COMMAND_COMPLETE: u8 = b'C';
    pub const COPY_DATA: u8 = b'd';
    pub const COPY_BOTH: u8 = b'W';
    pub const COPY_IN: u8 = b'G';
    pub const DATA_ROW: u8 = b'D';
    pub const EMPTY_QUERY: u8 = b'I';
    pub const ERROR: u8 = b'E';
    pub const KEY_DATA: u8 = b'K';
    pub const NOTIFICATION: u8 = b'A';
    pub const PARAMETER_STATUS: u8 = b'S';
    pub const PORTAL_SUSPENDED: u8 = b's';
    pub const READY: u8 = b'Z';
    /// ParseComplete, BindComplete, CloseComplete, and the RowDescription or NoData of a Describe.
    pub const ACKNOWLEDGMENTS: &[u8] = b"123Tn";
}

pub struct Message {
    pub kind: u8,
    pub body: Vec<u8>,
}

impl Message {
    pub fn read(peer: &mut Peer) -> io::Result<Self> {
        Ok(Self { kind: peer.take(1)?[0], body: read_body(peer)? })
    }

    pub fn error(severity: &str, code: &str, text: &str) -> Self {
        let body = format!("S{severity}\0V{severity}\0C{code}\0M{text}\0\0").into_bytes();
        Self { kind: backend::ERROR, body }
    }

    pub fn queue(&self, peer: &mut Peer) {
        queue(peer, self.kind, &self.body);
    }

    /// Returns a field of an ErrorResponse.
    pub fn error_field(&self, code: u8) -> String {
        let field = self.body.split(|&byte| byte == 0).find_map(|f| f.strip_prefix(&[code]));
        String::from_utf8_lossy(field.unwrap_or_default()).into()
    }
}

pub fn malformed() -> io::Error {
    invalid("a message does not follow PostgreSQL's protocol")
}

/// Returns whether [`Message::read`] would return without waiting.
pub fn has_message(peer: &Peer) -> bool {
    let buffered = peer.buffered();
    let length = Reader(buffered.get(1..).unwrap_or_default()).u32();
    peer.ended || length.is_some_and(|length| length < buffered.len() || length > MAX_MESSAGE + 4)
}

pub fn read_body(peer: &mut Peer) -> io::Result<Vec<u8>> {
    let length = Reader(peer.take(4)?).u32().and_then(|length| length.checked_sub(4));
    Ok(peer.take(length.ok_or_else(malformed)?)?.to_vec())
}

pub fn queue(peer: &mut Peer, kind: u8, body: &[u8]) {
    peer.output.push(kind);
    queue_body(peer, body);
}

pub fn queue_body(peer: &mut Peer, body: &[u8]) {
    peer.output.extend(u32::try_from(body.len() + 4).unwrap_or(u32::MAX).to_be_bytes());
    peer.output.extend_from_slice(body);
}

/// The unread part of a message.
pub struct Reader<'a>(pub &'a [u8]);

impl<'a> Reader<'a> {
    pub fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        self.0.split_off(..count)
    }

    pub fn u16(&mut self) -> Option<usize> {
        Some(u16::from_be_bytes(self.take(2)?.try_into().ok()?).into())
    }

    pub fn u32(&mut self) -> Option<usize> {
        u32::from_be_bytes(self.take(4)?.try_into().ok()?).try_into().ok()
    }

    pub fn u64(&mut self) -> Option<u64> {
        Some(u64::from_be_bytes(self.take(8)?.try_into().ok()?))
    }

    pub fn string(&mut self) -> Option<&'a [u8]> {
        self.take(self.0.iter().position(|&byte| byte == 0)? + 1)?.strip_suffix(&[0])
    }

    pub fn name(&mut self) -> Option<String> {
        Some(String::from_utf8_lossy(self.string()?).into())
    }

    /// Reads a value with its length. The inner `None` is NULL.
    pub fn field(&mut self) -> Option<Option<&'a [u8]>> {
        match self.u32()? {
            0xffff_ffff => Some(None),
            length => self.take(length).map(Some),
        }
    }

    /// Reads a count, and that many fields.
    pub fn row(&mut self) -> Option<Vec<Option<&'a [u8]>>> {
        (0..self.u16()?).map(|_| self.field()).collect()
    }
}
