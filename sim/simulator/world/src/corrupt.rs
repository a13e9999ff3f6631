//! Flips bits in messages. Only record batches are corrupted: TCP checksums protect frames, and a
//! decoder would reject most other corruption.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use seedlog::message::{Records, Request, Response};

use super::connection::Message;
use super::digest::ContentHash;
use super::disk::{bit_to_flip, flip_at};
use crate::value::Draw;

/// The position of one bit in one batch of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Flip {
    pub(super) chunk: usize,
    pub(super) byte: usize,
    pub(super) bit: u64,
}

impl fmt::Display for Flip {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{}", self.chunk, self.byte, self.bit)
    }
}

impl Flip {
    /// Parses the `Display` format.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (chunk, rest) = text.split_once('/')?;
        let (byte, bit) = rest.split_once('/')?;
        Some(Flip {
            chunk: chunk.parse().ok()?,
            byte: byte.parse().ok()?,
            bit: bit.parse().ok().filter(|bit| *bit < 8)?,
        })
    }
}

/// Picks a bit to flip. Returns `None` if the message has no checksummed batch data.
pub(super) fn choose(message: &Message, rng: &mut impl Draw) -> Option<Flip> {
    let mut copy = message.clone();
    let chunks = chunks_of(&mut copy);
    if chunks.is_empty() {
        return None;
    }
    let chunk = rng.place(chunks.len());
    let (byte, bit) = bit_to_flip(chunks[chunk], rng)?;
    Some(Flip { chunk, byte, bit })
}

/// Flips the bit. Returns false if the message has no such bit, which can happen in a replay.
pub(super) fn apply(message: &mut Message, flip: Flip) -> bool {
    let mut changed = message.clone();
    let chunk = chunks_of(&mut changed).into_iter().nth(flip.chunk);
    let Some(chunk) = chunk else { return false };
    let Some(flipped) = flip_at(chunk, flip.byte, flip.bit) else { return false };
    *chunk = flipped;
    match &mut changed {
        Message::Request(_, request, content_hash) => {
            *content_hash = ContentHash::of_request(request)
        }
        Message::Response(_, response, content_hash) => {
            *content_hash = ContentHash::of_response(response)
        }
        Message::Fin => {}
    }
    *message = changed;
    true
}

fn chunks_of(message: &mut Message) -> Vec<&mut Bytes> {
    match message {
        Message::Request(_, request, _) => request_chunks(Arc::make_mut(request)),
        Message::Response(_, response, _) => response_chunks(Arc::make_mut(response)),
        Message::Fin => Vec::new(),
    }
}

fn chunks(records: &mut Records) -> impl Iterator<Item = &mut Bytes> {
    match records {
        Records::Inline(chunks) => chunks.iter_mut(),
        Records::Stored(_) => panic!("stored ranges are resolved before they are sent"),
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "no other request carries records")]
fn request_chunks(request: &mut Request) -> Vec<&mut Bytes> {
    match request {
        Request::Produce(request) => request
            .partitions
            .iter_mut()
            .flat_map(|partition| chunks(&mut partition.records))
            .collect(),
        _ => Vec::new(),
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "no other response carries records")]
fn response_chunks(response: &mut Response) -> Vec<&mut Bytes> {
    match response {
        Response::Fetch(response) => response
            .partitions
            .iter_mut()
            .flat_map(|partition| chunks(&mut partition.records))
            .collect(),
        Response::QuorumFetch(response) => response.batches.iter_mut().collect(),
        _ => Vec::new(),
    }
}
