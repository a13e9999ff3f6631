//! Avro. `apache-avro` validates schemas, and the tests compare the codec with its codec.
//!
//! Its decoder is not used because it has no recursion limit. Its compatibility check is not used
//! because it does not follow references to named types.

mod compatibility;
mod decode;
mod encode;
mod generate;
mod parse;
mod types;

pub use parse::is_avro;
pub use types::Avro;
