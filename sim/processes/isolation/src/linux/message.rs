//! The arguments of the calls that send or receive a message with an address.

use std::io;
use std::net::SocketAddr;

use super::call::{Buffer, Call, Response};

/// The kernel's limit for the buffers of a message, and for the messages of `sendmmsg`.
const MAX_PARTS: u64 = 1_024;
const BUFFER_SIZE: u64 = 16;
/// The positions of fields in `struct msghdr`, and its size with the length that `sendmmsg` adds.
const ADDRESS_LENGTH: u64 = 8;
const CONTROL_LENGTH: u64 = 40;
const SENT_LENGTH: u64 = 56;
const HEADER_SIZE: u64 = 64;

enum Content {
    One(Buffer),
    /// The `struct msghdr` at `header` has several buffers.
    Vector {
        header: u64,
        start: u64,
        count: u64,
    },
}

pub struct Message {
    pub address: Buffer,
    pub flags: i32,
    content: Content,
}

fn too_long() -> io::Error {
    io::Error::from_raw_os_error(libc::EMSGSIZE)
}

impl Message {
    /// Returns the number of messages that a call has.
    pub fn count(call: &Call) -> u64 {
        let count = u64::from(call.int(2).cast_unsigned()).min(MAX_PARTS);
        if call.number() == libc::SYS_sendmmsg { count } else { 1 }
    }

    pub fn of(call: &Call, index: u64) -> io::Result<Message> {
        if matches!(call.number(), libc::SYS_sendto | libc::SYS_recvfrom) {
            let content = Content::One(Buffer::new(call.argument(1), call.argument(2)));
            return Ok(Message { address: call.address_argument(4), flags: call.int(3), content });
        }
        let header = call.argument(1).wrapping_add(index * HEADER_SIZE);
        let [address, length, start, count] = call.words(header)?;
        Ok(Message {
            address: Buffer::new(address, length & u64::from(u32::MAX)),
            flags: call.int(if call.number() == libc::SYS_sendmmsg { 3 } else { 2 }),
            content: Content::Vector { header, start, count },
        })
    }

    fn buffers(&self, call: &Call) -> io::Result<Vec<Buffer>> {
        match self.content {
            Content::One(buffer) => Ok(vec![buffer]),
            Content::Vector { count: MAX_PARTS.., .. } => Err(too_long()),
            Content::Vector { start, count, .. } => (0..count)
                .map(|index| call.words(start.wrapping_add(index * BUFFER_SIZE)))
                .map(|words| words.map(|[address, length]| Buffer::new(address, length)))
                .collect(),
        }
    }

    pub fn read(&self, call: &Call, limit: usize) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        for Buffer { address, length } in self.buffers(call)? {
            let start = bytes.len();
            if length > limit - start {
                return Err(too_long());
            }
            bytes.resize(start + length, 0);
            call.read(address, &mut bytes[start..])?;
        }
        Ok(bytes)
    }

    /// Returns the result of a call that has sent only this message, which is its first.
    pub fn finish_send(&self, call: &Call, length: usize) -> io::Result<Response> {
        let length = u32::try_from(length).map_err(|_| too_long())?;
        if call.number() != libc::SYS_sendmmsg {
            return Ok(Response::Return(length.into()));
        }
        call.write(call.argument(1) + SENT_LENGTH, &length.to_ne_bytes())?;
        Ok(Response::Return(1))
    }

    /// Returns the result of a call that has received some bytes.
    pub fn finish_receive(
        &self,
        call: &Call,
        bytes: &[u8],
        source: SocketAddr,
    ) -> io::Result<Response> {
        let mut rest = bytes;
        for Buffer { address, length } in self.buffers(call)? {
            let (part, later) = rest.split_at(length.min(rest.len()));
            call.write(address, part)?;
            rest = later;
        }
        let address_length = match self.content {
            Content::One(_) => call.argument(5),
            Content::Vector { header, .. } => {
                // The flags of the result follow.
                call.write(header + CONTROL_LENGTH, &[0; 12])?;
                header + ADDRESS_LENGTH
            }
        };
        call.write_address(self.address.address, address_length, source)?;
        Ok(Response::Return((bytes.len() - rest.len()).try_into().map_err(|_| too_long())?))
    }
}
