//! Decides where the connections of isolated commands lead. It has no I/O.
//!
//! `packet` recognizes the first bytes of a client, `conventions` has the usual ports, names and
//! paths, and `routes` combines both with the options of the test.

mod attempt;
mod conventions;
mod packet;
mod routes;
#[cfg(test)]
mod tests;

pub use self::attempt::{ConnectionAttempt, ServerKind};
pub use self::conventions::{exemption, is_log_socket, is_optional_socket, is_update_check};
pub use self::packet::FirstPacket;
pub use self::routes::{Listeners, Opening, Routes};
