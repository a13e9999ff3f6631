//! Packets, and the integers and strings in them.

use std::io;

use seedlog_proxy::{MAX_MESSAGE, Peer, invalid, too_large};

/// A packet of this size is continued in the next one.
pub const MAX_PACKET: usize = 0xff_ffff;
const HEADER_SIZE: usize = 4;

/// The first byte of a request.
pub mod command {
    pub const QUIT: u8 = 0x01;
    pub const INIT_DB: u8 = 0x02;
    pub const QUERY: u8 = 0x03;
    pub const FIELD_LIST: u8 = 0x04;
    pub const STATISTICS: u8 = 0x09;
    pub const PING: u8 = 0x0e;
    pub const CHANGE_USER: u8 = 0x11;
    pub const PREPARE: u8 = 0x16;
    pub const EXECUTE: u8 = 0x17;
    pub const SEND_LONG_DATA: u8 = 0x18;
    pub const CLOSE_STATEMENT: u8 = 0x19;
    pub const RESET_STATEMENT: u8 = 0x1a;
    pub const SET_OPTION: u8 = 0x1b;
    pub const FETCH: u8 = 0x1c;
    pub const RESET_CONNECTION: u8 = 0x1f;
}

pub fn malformed() -> io::Error {
    invalid("a MySQL packet is malformed")
}

pub fn request(command: u8, argument: &[u8]) -> Vec<u8> {
    [&[command], argument].concat()
}

/// A connection that splits, joins and numbers packets.
pub struct Channel {
    pub peer: Peer,
    sequence: u8,
}

impl Channel {
    pub const fn new(peer: Peer) -> Channel {
        Channel { peer, sequence: 0 }
    }

    /// Returns whether a packet has begun to arrive, or the connection has ended.
    pub fn has_input(&self) -> bool {
        self.peer.ended || !self.peer.buffered().is_empty()
    }

    pub fn read(&mut self) -> io::Result<Vec<u8>> {
        let mut payload = Vec::new();
        loop {
            let header = self.peer.take(HEADER_SIZE)?;
            let size = Cursor(header).size(3).ok_or_else(malformed)?;
            self.sequence = header[3].wrapping_add(1);
            if payload.len() + size > MAX_MESSAGE {
                return Err(too_large());
            }
            payload.extend_from_slice(self.peer.take(size)?);
            if size < MAX_PACKET {
                return Ok(payload);
            }
        }
    }

    pub fn queue(&mut self, payload: &[u8]) {
        let terminator = payload.len().is_multiple_of(MAX_PACKET).then_some(&[][..]);
        for part in payload.chunks(MAX_PACKET).chain(terminator) {
            self.peer.output.extend_from_slice(&part.len().to_le_bytes()[..3]);
            self.peer.output.push(self.sequence);
            self.peer.output.extend_from_slice(part);
            self.sequence = self.sequence.wrapping_add(1);
        }
    }

    pub fn send(&mut self, payload: &[u8]) -> io::Result<()> {
        self.queue(payload);
        self.peer.flush()
    }

    /// Sends the first packet of an exchange.
    pub fn send_request(&mut self, payload: &[u8]) -> io::Result<()> {
        self.sequence = 0;
        self.send(payload)
    }
}

/// The unread part of a packet.
pub struct Cursor<'a>(pub &'a [u8]);

impl<'a> Cursor<'a> {
    pub fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        self.0.split_off(..count)
    }

    pub fn byte(&mut self) -> Option<u8> {
        self.0.split_off_first().copied()
    }

    /// Reads a little-endian integer of at most eight bytes.
    pub fn integer(&mut self, width: usize) -> Option<u64> {
        let mut bytes = [0; 8];
        bytes[..width].copy_from_slice(self.take(width)?);
        Some(u64::from_le_bytes(bytes))
    }

    pub fn size(&mut self, width: usize) -> Option<usize> {
        self.integer(width)?.try_into().ok()
    }

    /// Reads a length-encoded integer.
    pub fn encoded_integer(&mut self) -> Option<u64> {
        match self.byte()? {
            small @ 0..=0xfa => Some(small.into()),
            0xfc => self.integer(2),
            0xfd => self.integer(3),
            0xfe => self.integer(8),
            0xfb | 0xff => None,
        }
    }

    /// Reads a length-encoded string.
    pub fn encoded_string(&mut self) -> Option<&'a [u8]> {
        let size = self.encoded_integer()?.try_into().ok()?;
        self.take(size)
    }

    /// Reads up to a zero byte or the end.
    pub fn terminated_string(&mut self) -> &'a [u8] {
        let mut parts = self.0.splitn(2, |byte| *byte == 0);
        let text = parts.next().unwrap_or_default();
        self.0 = parts.next().unwrap_or_default();
        text
    }
}
