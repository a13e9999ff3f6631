//! Splits the byte stream of a connection into Kafka's length-prefixed frames.

use std::sync::Arc;

use bytes::{Buf, Bytes, BytesMut};
use tokio::io::AsyncReadExt;
use tokio::sync::OwnedSemaphorePermit;

use super::limits::Limits;
use super::stream::Reader;

/// Kafka's `socket.request.max.bytes`, and for answers.
pub const MAX_FRAME: usize = 100 << 20;
const READ_AHEAD: usize = 256 << 10;

/// Reads length-prefixed frames; may be dropped between any two bytes.
pub struct Frames {
    stream: Reader,
    buffer: BytesMut,
    /// Bytes of a frame.
    pub limit: usize,
    /// If memory for requests has a limit.
    pub limits: Option<Arc<Limits>>,
    /// That of the newest frame, which it needs until it is answered.
    pub memory: Option<OwnedSemaphorePermit>,
}

impl Frames {
    pub fn new(stream: Reader, limit: usize) -> Self {
        Frames { stream, buffer: BytesMut::new(), limit, limits: None, memory: None }
    }

    /// The next frame without its length; none at the end or if it is garbage.
    pub async fn next(&mut self) -> Option<Bytes> {
        loop {
            if let Some(length) = self.buffer.first_chunk() {
                let length = usize::try_from(i32::from_be_bytes(*length)).ok()?;
                if length > self.limit {
                    return None;
                }
                if let Some(limits) = self.limits.as_ref().filter(|_| self.memory.is_none()) {
                    self.memory = limits.memory(length).await;
                }
                if self.buffer.len() >= 4 + length {
                    self.buffer.advance(4);
                    return Some(self.buffer.split_to(length).freeze());
                }
                // A promise of bytes is not yet bytes.
                self.buffer.reserve((4 + length - self.buffer.len()).min(READ_AHEAD));
            }
            if self.stream.read_buf(&mut self.buffer).await.ok()? == 0 {
                return None;
            }
        }
    }

    /// Why there is no next frame, if that is not the end.
    pub fn wrong(&self) -> Option<String> {
        let length = i32::from_be_bytes(*self.buffer.first_chunk()?);
        if self.buffer.starts_with(&TLS) {
            return Some("it speaks TLS, and this listener does not".to_owned());
        }
        let fits = usize::try_from(length).is_ok_and(|length| length <= self.limit);
        let most = self.limit;
        (!fits).then(|| format!("it sends {length} bytes as one request, and {most} are allowed"))
    }
}

/// How a TLS handshake begins.
const TLS: [u8; 2] = [0x16, 3];
