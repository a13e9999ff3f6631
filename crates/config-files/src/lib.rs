//! Reads Kafka configuration files, and writes a changed setting in the syntax of its file.
//!
//! This crate handles syntax only. The caller decides which settings exist and what they do.
//! Only [`raw`] returns passwords: see [`Value::Secret`].

mod assemble;
mod build_file;
mod cache;
mod client_names;
mod delivery;
mod describe;
mod detect;
mod edit;
mod flat;
mod found;
mod framework;
mod infra;
mod json;
mod location;
mod manifest;
mod mapping;
mod model;
mod nested;
mod origin;
mod placeholder;
mod profile;
mod properties;
pub mod raw;
mod secret;
mod source;
mod spring;
mod survey;
#[cfg(test)]
mod tests;
mod text;
mod units;
mod yaml;

pub use assemble::{read, read_cached};
pub use cache::Cache;
pub use delivery::may_affect_delivery;
pub use model::*;
pub use secret::{holds_secret, is_secret_name};
pub use survey::{survey, survey_cached, unread_variables};
