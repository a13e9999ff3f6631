//! Avro, Protobuf and JSON Schema records as JSON values, and an in-memory schema registry with
//! Confluent's REST API. See `docs/reference/schema-registry.md`.

mod avro;
mod error;
mod identity;
mod json;
mod limits;
mod protobuf;
mod registry;
mod schema;
mod source;
mod template;
mod value;
mod wire;

pub use identity::IdKind;
pub use registry::{Registry, Response};
pub use schema::{Format, Schema};
pub use wire::decode_protobuf;
