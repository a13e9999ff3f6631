//! Plain data that the simulator, the stores and the judge of `sim test` share.
//!
//! This crate is internal and has no stable API. Use the `sim` command.

pub mod stores;
pub mod text;
