//! Splits the byte stream of a connection into Kafka's length-prefixed frames.

use std::sync::Arc;

use bytes::{Buf, Bytes, BytesMut};
use tokio::io::AsyncReadExt;
use tokio::sync::OwnedSemaphorePermit;

use super::limits::Limits;
use super::stream::Reader;

/// The default of Kafka's `socket.request.max.bytes`. It also limits responses.
pub const MAX_FRAME: usize = 100 << 20;
const READ_AHEAD: usize = 256 << 10;

/// Reads length-prefixed frames. Reading is cancel safe.
pub struct Frames {
    stream: Reader,
    buffer: BytesMut,
    /// The maximum size of a frame.
    pub limit: usize,
    /// Set if `queued.max.request.bytes` limits the memory for requests.
    pub limits: Option<Arc<Limits>>,
    /// The memory reserved for the latest frame. It is held until the response is sent.
    pub memory: Option<OwnedSemaphorePermit>,
}

impl Frames {
    pub fn new(stream: Reader, limit: usize) -> Self {
        Frames { stream, buffer: BytesMut::new(), limit, limits: None, memory: None }
    }

    /// Returns the next frame without its length prefix, or `None` on end of stream or an error.
    pub async fn next(&mut self) -> Option<Bytes> {
        loop {
            if let Some(length) = self.buffer.first_chunk() {
                let length = usize::try_from(i32::from_be_bytes(*length)).ok()?;
                if length > self.limit {
                    return None;
                }
                if let Some(limits) = &self.limits
                    && self.memory.is_none()
                {
                    self.memory = limits.memory(length).await;
                }
                if self.buffer.len() >= 4 + length {
                    self.buffer.advance(4);
                    return Some(self.buffer.split_to(length).freeze());
                }
                // Do not allocate the announced length before the bytes arrive.
                self.buffer.reserve((4 + length - self.buffer.len()).min(READ_AHEAD));
            }
            if self.stream.read_buf(&mut self.buffer).await.ok()? == 0 {
                return None;
            }
        }
    }

    /// Returns why `next` failed, or `None` if the stream simply ended.
    pub fn error(&self) -> Option<String> {
        let length = i32::from_be_bytes(*self.buffer.first_chunk()?);
        if self.buffer.starts_with(&TLS) {
            return Some("the client uses TLS, but this listener does not".to_owned());
        }
        let fits = usize::try_from(length).is_ok_and(|length| length <= self.limit);
        let max = self.limit;
        (!fits).then(|| format!("the request size of {length} bytes is outside the limit of {max}"))
    }
}

/// The first bytes of a TLS handshake.
const TLS: [u8; 2] = [0x16, 3];
