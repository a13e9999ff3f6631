//! One parsed schema in the registry.

use std::collections::BTreeSet;

use base64::prelude::{BASE64_STANDARD, Engine};
use md5::{Digest, Md5};
use prost_reflect::FileDescriptor;
use prost_reflect::prost::Message;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::avro::Avro;
use crate::error::SchemaError;
use crate::json::JsonSchema;
use crate::protobuf::{self, Sources};
use crate::source::parse_json;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Reference {
    pub name: String,
    pub subject: String,
    pub version: i32,
}

#[derive(Debug)]
pub struct Entry {
    /// The schema as it was submitted.
    pub text: String,
    /// Whether `text` is a Protobuf descriptor in base64.
    is_descriptor: bool,
    /// The same for schemas that differ only in formatting.
    normalized: String,
    /// A hash of the content, which identifies the schema in a header.
    pub guid: Uuid,
    pub references: Vec<Reference>,
    pub parsed: Parsed,
    /// The size with all imports, because each entry has its own parsed copy of them.
    pub bytes: usize,
}

#[derive(Debug)]
pub enum Parsed {
    Avro(Avro),
    Protobuf(FileDescriptor),
    Json,
}

impl Entry {
    pub fn parse(
        kind: &str,
        text: &str,
        references: Vec<Reference>,
        mut imports: Sources,
    ) -> Result<Self, SchemaError> {
        let bytes = text.len() + imports.values().map(String::len).sum::<usize>();
        let normalized;
        let parsed = match kind {
            "AVRO" => {
                let imports: Result<Vec<_>, _> = imports.values().map(|t| parse_json(t)).collect();
                let avro = Avro::parse(&parse_json(text)?, &imports?)?;
                normalized = avro.text.clone();
                Parsed::Avro(avro)
            }
            "PROTOBUF" => {
                imports.insert("default".into(), text.into());
                let file = protobuf::compile("default", &imports)?;
                normalized = protobuf::print(&file);
                Parsed::Protobuf(file)
            }
            "JSON" => {
                let json = parse_json(text)?;
                JsonSchema::check_syntax(&json)?;
                normalized = json.to_string();
                Parsed::Json
            }
            _ => return Err(SchemaError::UnknownSchemaType),
        };
        let is_descriptor = kind == "PROTOBUF" && protobuf::serialized(text).is_some();
        let content = json!([kind, normalized, references]).to_string();
        let guid = Uuid::from_bytes(Md5::digest(content).into());
        Ok(Self { text: text.into(), is_descriptor, normalized, guid, references, parsed, bytes })
    }

    pub fn kind(&self) -> &'static str {
        match self.parsed {
            Parsed::Avro(_) => "AVRO",
            Parsed::Protobuf(_) => "PROTOBUF",
            Parsed::Json => "JSON",
        }
    }

    pub fn is_same(&self, other: &Self) -> bool {
        // Normalized Avro includes its imports. Only some clients refer to the well-known types.
        let imports = |entry: &Self| -> BTreeSet<Reference> {
            let all = entry.references.iter().filter(|_| entry.kind() != "AVRO");
            all.filter(|r| !r.name.starts_with("google/protobuf/")).cloned().collect()
        };
        self.normalized == other.normalized
            && self.kind() == other.kind()
            && imports(self) == imports(other)
    }

    pub fn decode(&self, mut bytes: &[u8]) -> Option<Value> {
        match &self.parsed {
            Parsed::Avro(avro) => avro.decode(bytes),
            Parsed::Protobuf(file) => {
                let indexes = protobuf::read_indexes(&mut bytes)?;
                let types = [self.is_descriptor, !self.is_descriptor]
                    .into_iter()
                    .filter_map(|count_maps| protobuf::find_message(file, &indexes, count_maps))
                    .filter(|message| !message.is_map_entry());
                protobuf::decode(&Vec::from_iter(types), bytes)
            }
            Parsed::Json => serde_json::from_slice(bytes).ok(),
        }
    }

    /// The schema's part of a response. `format` is the query parameter.
    pub fn describe(&self, format: &str) -> Value {
        let text = match (&self.parsed, format) {
            (Parsed::Protobuf(file), "serialized") => {
                let mut descriptor = file.file_descriptor_proto().clone();
                descriptor.source_code_info = None;
                &BASE64_STANDARD.encode(descriptor.encode_to_vec())
            }
            (Parsed::Protobuf(_), _) if self.is_descriptor => &self.normalized,
            (Parsed::Avro(_), "resolved") => &self.normalized,
            _ => &self.text,
        };
        let mut body = json!({ "schema": text, "guid": self.guid.to_string() });
        if self.kind() != "AVRO" {
            body["schemaType"] = self.kind().into();
        }
        if !self.references.is_empty() {
            body["references"] = json!(self.references);
        }
        body
    }
}
