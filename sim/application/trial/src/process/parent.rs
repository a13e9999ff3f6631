//! What a trial that runs in a process of its own needs from the process of the test.
//!
//! A message is a byte for its kind, and a frame. The response is a frame, which is a length and a
//! value in MessagePack.

use std::io::{self, Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::sync::OnceLock;

use seedlog::time::Timestamp;
use seedlog_scheduler::controller;
use seedlog_serve::server::wall_clock;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::debugger::Packet;

/// Names a directory that gets the system calls of each trial.
pub const LOG_VARIABLE: &str = "SEEDLOG_SCHEDULER_LOG";
pub const QUERY: u8 = b'?';
/// The kind of the messages about the trial itself.
pub const REPORT: u8 = b'!';

/// The start time of the test, in such a process.
pub static START_TIME: OnceLock<Timestamp> = OnceLock::new();

#[derive(Deserialize, Serialize)]
pub enum Query {
    Generator {
        number: usize,
        request: String,
    },
    /// What an instance has sent to the user's debugger.
    Debugger(Vec<Packet>),
}

/// Returns the time near which a value counts as read from a clock. No trial moves it.
pub fn present() -> Timestamp {
    START_TIME.get().copied().unwrap_or_else(wall_clock)
}

pub fn frame(value: &impl Serialize) -> Vec<u8> {
    let bytes = rmp_serde::to_vec_named(value).expect("a message is serializable");
    [&bytes.len().to_ne_bytes(), &bytes[..]].concat()
}

pub fn read_frame<T: DeserializeOwned>(mut channel: &UnixStream) -> io::Result<T> {
    let mut length = [0; size_of::<usize>()];
    channel.read_exact(&mut length)?;
    let mut bytes = vec![0; usize::from_ne_bytes(length)];
    channel.read_exact(&mut bytes)?;
    rmp_serde::from_slice(&bytes).map_err(io::Error::other)
}

/// Returns `None` in the process of the test. No other thread runs until the response is there.
pub fn exchange<T: DeserializeOwned>(kind: u8, message: &impl Serialize) -> Option<T> {
    let mut channel = controller()?.channel();
    let sent = channel.write_all(&[vec![kind], frame(message)].concat());
    // After an error, the test is gone or has given up on this trial.
    Some(sent.and_then(|()| read_frame(channel)).unwrap_or_else(|_| std::process::abort()))
}

pub fn ask<T: DeserializeOwned>(query: &Query) -> Option<T> {
    exchange(QUERY, query)
}
