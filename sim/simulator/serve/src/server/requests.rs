//! Turns the bytes from a client into frames for the cluster. It has no I/O.

use std::collections::VecDeque;

use bytes::{Buf as _, Bytes, BytesMut};

use super::security::{Login, LoginResponse};
use crate::server::error::FrameError;

/// The default of Kafka's `socket.request.max.bytes`.
const MAX_FRAME: usize = 100 << 20;
/// A connection is not read while its unanswered requests weigh this much. A Produce request weighs
/// its size and a little more. Others weigh more, because their responses can be large.
const MAX_WEIGHT: usize = 16 << 20;
const PRODUCE_WEIGHT: usize = 32 << 10;
const OTHER_WEIGHT: usize = 2 << 20;
/// The first byte that a TLS client sends.
pub const TLS_HANDSHAKE: u8 = 0x16;

/// The requests of one connection.
#[derive(Default)]
pub struct Requests {
    /// The bytes that have arrived, and are not part of a returned frame.
    pub buffer: BytesMut,
    login: Option<Box<dyn Login>>,
    /// It waits for the responses to earlier requests, and later requests wait for it.
    login_response: Option<LoginResponse>,
    weights: VecDeque<usize>,
    total_weight: usize,
}

impl Requests {
    pub fn new(login: Option<Box<dyn Login>>) -> Requests {
        Requests { login, ..Requests::default() }
    }

    pub const fn accepts_more(&self) -> bool {
        self.total_weight < MAX_WEIGHT && self.login_response.is_none()
    }

    /// Returns the next frame for the cluster, if it is complete and need not wait.
    pub fn take_frame(&mut self) -> Result<Option<Bytes>, FrameError> {
        if !self.accepts_more() {
            return Ok(None);
        }
        let Some(frame) = next_frame(&mut self.buffer)? else { return Ok(None) };
        self.login_response = self.login.as_mut().and_then(|login| login.respond(&frame));
        if self.login_response.is_some() {
            return Ok(None);
        }
        let is_produce = frame.starts_with(&[0, 0]);
        let weight = frame.len() + if is_produce { PRODUCE_WEIGHT } else { OTHER_WEIGHT };
        self.weights.push_back(weight);
        self.total_weight += weight;
        Ok(Some(frame))
    }

    /// Returns the response to a step of the login, once it is the next to be sent.
    pub fn take_login_response(&mut self) -> Option<LoginResponse> {
        self.login_response.take_if(|_| self.weights.is_empty())
    }

    /// Notes that the cluster has responded to the oldest frame.
    pub fn note_reply(&mut self) {
        self.total_weight -= self.weights.pop_front().unwrap_or(0);
    }
}

/// Removes a complete frame from the buffer, and returns it without its length prefix.
pub fn next_frame(buffer: &mut BytesMut) -> Result<Option<Bytes>, FrameError> {
    let Some(prefix) = buffer.first_chunk::<4>() else { return Ok(None) };
    let size = i32::from_be_bytes(*prefix);
    let Some(length) = usize::try_from(size).ok().filter(|length| *length <= MAX_FRAME) else {
        return Err(match prefix {
            [TLS_HANDSHAKE, 3, ..] => FrameError::Tls,
            b"GET " | b"POST" | b"HEAD" => FrameError::Http,
            _ => FrameError::InvalidSize { size, max: MAX_FRAME },
        });
    };
    if buffer.len() < 4 + length {
        return Ok(None);
    }
    buffer.advance(4);
    Ok(Some(buffer.split_to(length).freeze()))
}
