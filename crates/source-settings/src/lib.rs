//! Finds Kafka clients and their delivery settings in source code and build files.
//!
//! It starts at each call that creates a client, and follows its arguments back through variables
//! and functions by their names. What it cannot follow is reported with a [`Doubt`]. Only known
//! keys and validated values are returned, never source text. This crate has no I/O.

mod advice;
mod bindings;
mod build_text;
mod configuration;
mod data;
mod dependencies;
mod evaluate;
mod files;
mod key;
pub mod lexer;
mod libraries;
mod library;
mod model;
mod program;
mod scan;
mod sites;
mod subclasses;
mod syntax;
#[cfg(test)]
mod tests;
mod text;
mod versions;

pub use files::{Ecosystem, is_input, is_source_file, source_ecosystem};
pub use key::{Key, Role};
pub use library::{Library, Preset};
pub use model::{
    Client, DeclaredVersion, Doubt, Findings, Input, Place, Relation, Setting, TopicRisk, Value,
    Version,
};
pub use scan::scan;
pub use versions::java_client_version;
