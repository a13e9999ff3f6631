//! A schema file in any of the formats.

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde_json::Value;

use crate::avro::{self, Avro};
use crate::error::SchemaError;
use crate::identity::IdKind;
use crate::json::JsonSchema;
use crate::limits::{Budget, RECORD_BYTES, SCHEMA_DEPTH};
use crate::protobuf::{self, Protobuf};
use crate::template::{Shape, Walk, controls_behavior, extremes};
use crate::{source, wire};

/// A schema language.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Format {
    Avro,
    Protobuf,
    Json,
}

/// Converts records between JSON values and their encoding. Clones are cheap.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Schema {
    path: PathBuf,
    pub(crate) codec: Arc<Codec>,
}

#[derive(Debug)]
pub(crate) enum Codec {
    Avro(Avro),
    Protobuf(Protobuf),
    Json(JsonSchema),
}

impl Schema {
    /// Reads a schema and the files that it imports. `name` chooses a message or record.
    pub fn load(path: &Path, name: Option<&str>) -> Result<Schema, String> {
        let codec = load_codec(path, name).map_err(|error| in_file(path, error))?;
        Ok(Self { path: path.into(), codec: Arc::new(codec) })
    }

    pub fn format(&self) -> Format {
        match *self.codec {
            Codec::Avro(_) => Format::Avro,
            Codec::Protobuf(_) => Format::Protobuf,
            Codec::Json(_) => Format::Json,
        }
    }

    /// The name of the message or record, without its namespace.
    pub fn name(&self) -> String {
        match &*self.codec {
            Codec::Avro(avro) => avro.name().into(),
            Codec::Protobuf(proto) => proto.message.name().into(),
            Codec::Json(json) => json.name.clone(),
        }
    }

    /// Encodes a value without framing.
    pub fn encode(&self, value: &Value) -> Result<Vec<u8>, String> {
        let bytes = match &*self.codec {
            Codec::Avro(avro) => avro.encode(value),
            Codec::Protobuf(proto) => protobuf::encode(&proto.message, value),
            Codec::Json(json) => json.validate(value).map(|()| value.to_string().into_bytes()),
        };
        let bytes = bytes.map_err(|error| self.error(error))?;
        if bytes.len() > RECORD_BYTES {
            return Err(self.error("the value is larger than 8 MiB; shorten it"));
        }
        Ok(bytes)
    }

    /// Decodes a value without framing. Returns `None` unless the schema describes all bytes.
    /// Protobuf may also have unknown fields next to known ones.
    pub fn decode(&self, bytes: &[u8]) -> Option<Value> {
        match &*self.codec {
            _ if bytes.len() > RECORD_BYTES => None,
            Codec::Avro(avro) => avro.decode(bytes),
            Codec::Protobuf(proto) => protobuf::decode(std::slice::from_ref(&proto.message), bytes),
            Codec::Json(json) => {
                serde_json::from_slice(bytes).ok().filter(|value| json.validate(value).is_ok())
            }
        }
    }

    /// Confluent's framing: the magic byte, the ID and, for Protobuf, the message indexes.
    pub fn header(&self, id: u32) -> Vec<u8> {
        let mut header = vec![0];
        header.extend(id.to_be_bytes());
        if let Codec::Protobuf(proto) = &*self.codec {
            protobuf::write_indexes(&proto.message, &mut header);
        }
        header
    }

    /// Decodes a value after Confluent's framing, whatever its ID and message indexes are.
    pub fn decode_framed(&self, mut bytes: &[u8]) -> Option<Value> {
        wire::read_schema_id(&mut bytes)?;
        if self.format() == Format::Protobuf {
            protobuf::read_indexes(&mut bytes)?;
        }
        self.decode(bytes)
    }

    /// The dotted path of the field that identifies a record. `0` is the first item of an array.
    pub fn id_field(&self) -> Option<String> {
        self.shape()?.id_path(&self.name()).filter(|path| !path.is_empty())
    }

    /// JSON text of a plausible value with placeholders. The token is in `token_field`, or else in
    /// the ID field. A schema without a field that can hold it gives a template without a token.
    pub fn template(&self, token_field: Option<&str>) -> Result<String, String> {
        self.template_with_ids(token_field, &[])
    }

    /// The same with the token also in all ID fields of these kinds.
    pub fn template_with_ids(
        &self,
        token_field: Option<&str>,
        kinds: &[IdKind],
    ) -> Result<String, String> {
        const FIX: &str = "cannot generate a value, so give a template or sample records";
        let shape = self.shape().ok_or_else(|| {
            self.error(format!("the required fields are recursive or exceed 256 KiB; {FIX}"))
        })?;
        let path = match token_field {
            Some(field) => Some(shape.find_path(field).map_err(|error| self.error(error))?),
            None => shape.id_path(&self.name()),
        };
        let mut paths = shape.token_paths("");
        paths.retain(|path| IdKind::of(path).is_some_and(|kind| kinds.contains(&kind)));
        paths.extend(path);
        let template = shape.render("", &paths);
        for value in extremes(&template) {
            self.encode(&value).map_err(|error| format!("{error}; {FIX}"))?;
        }
        Ok(template)
    }

    /// A template without a token, if the schema has only fields such as a status or a time, in
    /// which a token would change what an application does.
    pub fn template_without_id(&self) -> Option<String> {
        let shape = self.shape()?;
        let template = shape.render("", &[]);
        let is_valid = extremes(&template).iter().all(|value| self.encode(value).is_ok());
        let lacks_id = shape.token_paths("").iter().all(|path| controls_behavior(path));
        (is_valid && lacks_id).then_some(template)
    }

    /// Leaves out deeply nested optional fields if the full value is too large.
    fn shape(&self) -> Option<Shape> {
        [SCHEMA_DEPTH, 6, 3, 1].into_iter().find_map(|max_depth| {
            let mut walk = Walk { budget: Budget::for_template(), max_depth, parents: Vec::new() };
            let shape = match &*self.codec {
                Codec::Avro(avro) => avro.shape(&mut walk),
                Codec::Protobuf(proto) => protobuf::shape(&proto.message, "", 0, &mut walk),
                Codec::Json(json) => json.shape(&mut walk),
            };
            walk.budget.check().ok().and(shape)
        })
    }

    pub(crate) fn error(&self, error: impl Display) -> String {
        in_file(&self.path, error)
    }
}

fn in_file(path: &Path, error: impl Display) -> String {
    let error = error.to_string();
    let file = format!("{}:", path.file_name().unwrap_or_default().display());
    // The Protobuf compiler's errors already begin with the file name.
    let rest = error.strip_prefix(&file).map_or_else(|| format!(" {error}"), str::to_owned);
    format!("{}:{rest}", path.display()).replace(char::is_control, " ")
}

fn load_codec(path: &Path, name: Option<&str>) -> Result<Codec, SchemaError> {
    let text = source::read(path)?;
    let extension = path.extension().unwrap_or_default().to_string_lossy().to_lowercase();
    let is_json = match extension.as_str() {
        "avsc" | "json" => true,
        "proto" => false,
        "avdl" | "avpr" => return Err(SchemaError::AvroProtocol),
        "yaml" | "yml" => return Err(SchemaError::Yaml),
        _ => {
            let code = source::blank_comments(&text, false);
            matches!(code.trim_ascii_start(), [b'{' | b'[' | b'"', ..])
        }
    };
    if !is_json {
        return Protobuf::load(path, text, name).map(Codec::Protobuf);
    }
    let json = source::parse_json(&text)?;
    if extension == "avsc" || avro::is_avro(&json) {
        Avro::load(path, &json, name).map(Codec::Avro)
    } else {
        JsonSchema::load(path, &text, json, name).map(Codec::Json)
    }
}
