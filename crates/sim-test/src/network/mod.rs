//! Decides where the connections of isolated commands lead. It has no I/O.
//!
//! `packet` recognizes the first bytes of a client, `conventions` has the usual ports, names and
//! paths, and `routes` combines both with the options of the test.

mod conventions;
mod packet;
mod routes;
#[cfg(test)]
mod tests;

pub use self::conventions::is_log_socket;
pub use self::packet::FirstPacket;
pub use self::routes::{Listeners, Opening, Routes};
