//! A client's socket that the driver reads and writes itself.
//!
//! Under a scheduler, a request that passes through the thread of the sockets stops seedlog's own
//! threads about nine times. Here only the response stops one, because a read that cannot block is
//! not traced.

use std::collections::VecDeque;
use std::io::{ErrorKind, Write as _};
use std::net::TcpStream;
use std::os::fd::AsRawFd as _;

use bytes::{Buf as _, Bytes};
use nix::errno::Errno;
use nix::sys::socket::{MsgFlags, recv};

use super::requests::Requests;
use super::socket::{READ_SIZE, SocketEvent};
use crate::server::error::FrameError;

pub struct DirectSocket {
    conn: u32,
    broker: u32,
    /// It does not block.
    stream: TcpStream,
    requests: Requests,
    unsent: VecDeque<Bytes>,
    has_ended: bool,
}

impl DirectSocket {
    pub const fn new(conn: u32, broker: u32, stream: TcpStream, requests: Requests) -> Self {
        DirectSocket { conn, broker, stream, requests, unsent: VecDeque::new(), has_ended: false }
    }

    pub const fn conn(&self) -> u32 {
        self.conn
    }

    /// Sends the response to the oldest frame. [`Self::poll`] sends what does not fit yet.
    pub fn send(&mut self, reply: Bytes) {
        self.requests.note_reply();
        self.unsent.push_back(reply);
        self.flush();
    }

    /// Returns whether it has written anything.
    fn flush(&mut self) -> bool {
        let mut has_written = false;
        while let Some(bytes) = self.unsent.front_mut() {
            if bytes.is_empty() {
                self.unsent.pop_front();
                continue;
            }
            match self.stream.write(bytes) {
                Ok(count) => bytes.advance(count),
                Err(error) => {
                    self.has_ended |= error.kind() != ErrorKind::WouldBlock;
                    break;
                }
            }
            has_written = true;
        }
        has_written
    }

    /// Adds what the client has sent to `events`. Returns whether that may have woken the client.
    pub fn poll(&mut self, scratch: &mut [u8; READ_SIZE], events: &mut Vec<SocketEvent>) -> bool {
        let result = self.transfer(scratch, events);
        if self.has_ended || result.is_err() {
            events.push(SocketEvent::close(self.conn, self.broker, result.err()));
            return true;
        }
        result.unwrap_or(true)
    }

    fn transfer(
        &mut self,
        scratch: &mut [u8],
        events: &mut Vec<SocketEvent>,
    ) -> Result<bool, FrameError> {
        let mut has_written = self.flush();
        let mut received = 0;
        while !self.has_ended && self.unsent.is_empty() {
            while let Some(frame) = self.requests.take_frame()? {
                events.push(SocketEvent::Frame { conn: self.conn, frame });
            }
            if let Some(response) = self.requests.take_login_response() {
                self.unsent.push_back(response.bytes);
                has_written |= self.flush();
                self.has_ended |= response.is_refusal;
                continue;
            } else if !self.requests.accepts_more() {
                break;
            }
            match recv(self.stream.as_raw_fd(), scratch, MsgFlags::MSG_DONTWAIT) {
                Err(Errno::EAGAIN) => break,
                Ok(0) | Err(_) => self.has_ended = true,
                Ok(count) => {
                    self.requests.buffer.extend_from_slice(&scratch[..count]);
                    received += count;
                }
            }
        }
        // A write of the client waits only while the socket has more unread bytes than this.
        Ok(has_written || received >= READ_SIZE)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;
    use std::net::TcpListener;

    use super::*;

    fn connect() -> (TcpStream, DirectSocket) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let stream = listener.accept().unwrap().0;
        stream.set_nonblocking(true).unwrap();
        (client, DirectSocket::new(7, 1, stream, Requests::default()))
    }

    fn await_events(socket: &mut DirectSocket, count: usize) -> Vec<SocketEvent> {
        let mut events = Vec::new();
        while events.len() < count {
            socket.poll(&mut [0; READ_SIZE], &mut events);
        }
        events
    }

    #[test]
    fn the_frames_before_a_close_still_arrive() {
        let (mut client, mut socket) = connect();
        client.write_all(b"\0\0\0\x02ab\0\0\0\x01c\0\0").unwrap();
        drop(client);
        let events = await_events(&mut socket, 3);
        assert!(matches!(&events[0], SocketEvent::Frame { conn: 7, frame } if frame == "ab"));
        assert!(matches!(&events[1], SocketEvent::Frame { frame, .. } if frame == "c"));
        assert!(matches!(&events[2], SocketEvent::Close { conn: 7, reason: None }));
    }

    #[test]
    fn a_response_that_exceeds_the_buffers_arrives_whole_and_in_order() {
        let (mut client, mut socket) = connect();
        let large = Bytes::from(vec![1; 32 << 20]);
        for reply in [large.clone(), Bytes::new(), Bytes::from("end")] {
            socket.send(reply);
        }
        assert!(!socket.unsent.is_empty());
        let reader = std::thread::spawn(move || {
            let mut bytes = vec![0; large.len() + 3];
            client.read_exact(&mut bytes).unwrap();
            bytes.starts_with(&large) && bytes.ends_with(b"end")
        });
        await_events(&mut socket, 1);
        assert!(reader.join().unwrap());
    }

    #[test]
    fn another_protocol_closes_the_connection_with_a_reason() {
        let (mut client, mut socket) = connect();
        client.write_all(b"GET / HTTP/1.1\r\n").unwrap();
        let events = await_events(&mut socket, 1);
        assert!(matches!(&events[0], SocketEvent::Close { reason: Some(_), .. }));
    }
}
