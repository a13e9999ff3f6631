//! The errors of schemas. The exported API converts them to text.

use std::io;
use std::path::PathBuf;

use crate::limits::{IMPORTS, SCHEMA_DEPTH};
use crate::value::{FieldError, shorten};

pub const NO_EDITIONS: &str = "editions are not supported, so use proto2 or proto3";

/// Why a schema cannot be loaded or used.
#[derive(Debug, thiserror::Error)]
pub enum SchemaError {
    #[error(transparent)]
    Field(#[from] FieldError),
    #[error("the schema is nested more than {SCHEMA_DEPTH} levels deep; flatten it")]
    TooDeep,
    #[error("more than {IMPORTS} imports or {SCHEMA_DEPTH} levels of imports; merge some files")]
    TooManyImports,
    #[error("{file}: {source}")]
    InFile { file: String, source: Box<SchemaError> },
    /// The other Avro files in the directory did not help. `note` names those that were skipped.
    #[error("{source}{note}")]
    WithSiblings { source: Box<SchemaError>, note: String },
    #[error("invalid Avro: {}; correct the schema", shorten(.0))]
    InvalidAvro(#[source] Box<apache_avro::Error>),
    #[error("{NO_EDITIONS}")]
    Editions,
    #[error("no record `{name}`; after `#`, use one of: {names}")]
    UnknownRecord { name: String, names: String },
    #[error("this JSON has no `type` or `$schema`; give a schema, not a sample")]
    NotASchema,
    #[error("a JSON Schema has only one root; remove `#NAME`")]
    NamedJsonRoot,
    #[error("`$ref` {reference} points to nothing; use #/$defs/NAME")]
    DanglingReference { reference: String },
    #[error("{target} is not a local file; save it as {}", .path.display())]
    RemoteReference { target: String, path: PathBuf },
    #[error("no message `{name}`; after `#`, use one of: {names}")]
    UnknownMessage { name: String, names: String },
    #[error("no message is defined; give a file with one")]
    NoMessage,
    #[error("the descriptor is inconsistent; generate it again")]
    InconsistentDescriptor,
    #[error("`{name}` is not a valid map entry; use map<K, V>")]
    InvalidMapEntry { name: String },
    #[error("{message}; {hint}")]
    InvalidProtobuf { message: String, hint: &'static str },
    #[error("unknown schemaType; use AVRO, PROTOBUF or JSON")]
    UnknownSchemaType,
    #[error("reference `{name}`: {reason}")]
    UnknownReference { name: String, reason: String },
    #[error("Avro protocols are not supported; convert to .avsc")]
    AvroProtocol,
    #[error("YAML is not supported; convert the schema to JSON")]
    Yaml,
    #[error("cannot read the schema: {source}; check the path")]
    Unreadable { source: io::Error },
    #[error("the schema is larger than 1 MiB; remove the types that are not used")]
    TooLarge,
    #[error("line {line} is not UTF-8, or UTF-16 with a byte order mark; save the file as UTF-8")]
    InvalidEncoding { line: usize },
    #[error("the file is empty; give an Avro, Protobuf or JSON Schema file")]
    Empty,
    #[error("invalid JSON: {source}; correct the schema there")]
    InvalidJson { source: serde_json::Error },
    #[error("no field `{requested}` can hold the token; use one of: {fields}")]
    UnknownTokenField { requested: String, fields: String },
}

impl SchemaError {
    /// Adds the name of the file that has the error.
    pub fn in_file(self, file: impl ToString) -> SchemaError {
        SchemaError::InFile { file: file.to_string(), source: Box::new(self) }
    }
}
