//! Records the inputs of a seedlog node in a file, and replays them.
//!
//! A broker or controller is a [`seedlog::machine::Machine`]: the same initial state and inputs
//! produce the same effects. `seedlog broker --record FILE` stores the initial state, every input,
//! and a checksum of every effect. [`Replay`] feeds the inputs to a new machine. `sim replay` shows
//! the result, and [`replay()`] turns a recording into a test.
//!
//! # The format
//!
//! Users keep these files, so every later release must read them. They contain the core's own
//! messages, field by field; the `encoding` module explains how to add a field. Kafka's wire format
//! would lose information, such as a client's address and the order and chunking of partitions and
//! records. It would also make the simulator depend on the wire codec. Fields are stored without
//! names, so a request takes about 50 bytes in addition to its records.
//!
//! This crate also has the compression codecs ([`CODECS`]), because a replay is exact only if the
//! machine uses the same ones.

mod codecs;
mod effect;
mod encoding;
mod file;
mod origin;
mod replay;
#[cfg(test)]
mod tests;

pub use codecs::CODECS;
pub use effect::RecordedEffect;
pub use encoding::Unreadable;
pub use file::{Entry, FORMAT, HEAD, Reader, Setup, Start, Step, Writer, end_of};
pub use origin::Origin;
pub use replay::{Replay, Replayed, is_recording, replay};
