//! The scenario language of the seedlog simulator, and the cluster that a scenario describes.
//!
//! - [`app`]: simulated applications and their input, built in or supplied by a user.
//! - [`scenario`]: parses and validates scenario files and scripts.
//! - [`cluster`]: builds the brokers, controllers and clients of a scenario in a world.
//!
//! This crate is internal. Depend on `seedlog-sim`, which re-exports these modules.

pub mod app;
pub mod cluster;
pub mod scenario;
