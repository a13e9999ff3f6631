//! The parts of the client/server protocol that the proxy and the test's own client share.

pub mod handshake;
pub mod packet;
pub mod response;
pub mod values;
