//! JSON Schema. Only the common keywords are checked, to keep a full validator out of the build.

mod generate;
mod load;
mod validate;

pub use load::JsonSchema;
