//! What a node of seedlog was given, in a file, and the same machine over it again.
//!
//! A broker or a controller is a [`seedlog::machine::Machine`]: with the same start and the same
//! inputs it does the same. `seedlog broker --record FILE` writes both down, and of each step what
//! came of it in a few bytes an effect. [`Replay`] gives them to the machine once more: `sim
//! replay` shows what it does, and [`replay()`] makes a test of it.
//!
//! # The format
//!
//! People keep these files, so every later release reads them. They hold the core's own messages,
//! field after field (`form` says how a field is added). Kafka's bytes would lose what the
//! core knows besides: in which version a client asked, from where, in which order and in which
//! chunks the partitions and records came. And the simulator would need the codec of the wire. No
//! field has its name there, which keeps a request at some 50 bytes beside its records.
//!
//! The codecs of compressed batches are here too ([`CODECS`]): a machine is lent them, and does the
//! same only with the same ones.

mod codecs;
mod did;
mod file;
mod form;
mod replay;
#[cfg(test)]
mod tests;

pub use codecs::CODECS;
pub use did::Did;
pub use file::{Entry, FORMAT, HEAD, Reader, Setup, Start, Step, Writer, end_of};
pub use form::Unreadable;
pub use replay::{Replay, Replayed, is_recording, replay};
