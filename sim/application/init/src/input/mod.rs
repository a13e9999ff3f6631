//! Proposes inputs that the application may accept.

mod accesses;
mod candidate;
mod catalog;
mod handlers;
pub mod record;
mod samples;
mod schemas;
mod shape;
mod types;

pub use self::candidate::{Candidate, Encoding};
pub use self::catalog::Catalog;
pub use self::schemas::binary_schemas;
pub use self::shape::is_selector;
