//! Reads container images, and unpacks them into a cache.
//!
//! An image comes from an `archive` or a layout, which an `engine` may have exported. Its
//! `manifest` names the configuration and the layers, each with a `digest`. The `cache` has each
//! unpacked `layer`, and the `tree` of files that all layers of an `image` add up to.
//!
//! This crate is internal. Use the `sim` command.
#![expect(clippy::disallowed_methods, reason = "it runs real processes")]

mod archive;
mod cache;
mod digest;
mod engine;
mod error;
mod image;
mod layer;
mod manifest;
mod progress;
#[cfg(test)]
mod tests;
mod tree;

pub use archive::is_path;
pub use cache::{Cache, user_cache_directory};
pub use engine::installed_engines;
pub use error::Error;
pub use image::{Image, User};
pub use progress::Progress;
pub use tree::{copy_files, remove};
