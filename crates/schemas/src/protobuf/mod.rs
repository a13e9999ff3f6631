//! Protobuf, compiled by `protox` and encoded by `prost-reflect`.

mod built_in;
mod compile;
mod generate;
mod indexes;
mod mapping;
mod options;
mod print;
mod unknown;

pub use compile::{Protobuf, Sources, compile, serialized};
pub use generate::shape;
pub use indexes::{find_message, read_indexes, write_indexes};
pub use mapping::{decode, encode};
pub use print::print;
