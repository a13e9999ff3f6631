//! Encodes the keys or the values of a topic with a schema.

use seedlog_schemas::{Format as SchemaFormat, Registry, Schema};
use serde_json::Value;

use super::error::InputError;
use crate::spec::{Format, Framing, Test, Transport};

#[derive(Clone, Debug)]
pub struct Codec {
    pub schema: Schema,
    /// The argument that named the schema.
    pub file: String,
    id: u32,
    pub framing: Framing,
    /// Whether the user has not chosen the framing.
    pub is_guessed: bool,
}

#[derive(Clone, Debug, Default)]
pub struct Codecs {
    pub key: Option<Codec>,
    pub value: Option<Codec>,
}

impl Codecs {
    /// Loads and registers the schemas of a topic.
    pub fn load(
        test: &Test,
        topic: &str,
        format: &Format,
        registry: &mut Registry,
    ) -> Result<Codecs, InputError> {
        let mut load = |argument: &Option<String>, part: &str| {
            let Some(argument) = argument else { return Ok(None) };
            let named = argument.rsplit_once('#').filter(|(_, name)| !name.contains('/'));
            let (file, name) = named.map_or((&**argument, None), |(file, it)| (file, Some(it)));
            let path = test.directory.join(file);
            let schema = Schema::load(path.strip_prefix(".").unwrap_or(&path), name)
                .map_err(InputError::Schema)?;
            let is_kafka = test.transport == Transport::Kafka || test.has_steps();
            let is_plain = schema.format() == SchemaFormat::Protobuf || !is_kafka;
            let default = if is_plain { Framing::Plain } else { Framing::Registry };
            Ok::<_, InputError>(Some(Codec {
                id: registry
                    .register(&format!("{topic}-{part}"), &schema)
                    .map_err(InputError::Schema)?,
                schema,
                file: argument.clone(),
                framing: format.framing.unwrap_or(default),
                is_guessed: format.framing.is_none() && is_kafka,
            }))
        };
        Ok(Codecs { value: load(&format.schema, "value")?, key: load(&format.key_schema, "key")? })
    }
}

impl Codec {
    /// Encodes JSON. Other text is encoded as a string, which suits the schema of a key.
    pub fn encode(&self, json: &[u8]) -> Result<Vec<u8>, InputError> {
        let value = match serde_json::from_slice(json) {
            Ok(value) => value,
            Err(error) if matches!(json.trim_ascii_start(), [b'{' | b'[', ..]) => {
                return Err(InputError::NotJson { source: error });
            }
            Err(_) => Value::from(String::from_utf8_lossy(json)),
        };
        let bytes = self.schema.encode(&value);
        let bytes = bytes.map_err(|reason| InputError::SchemaMismatch { reason })?;
        Ok(match self.framing {
            Framing::Plain => bytes,
            Framing::Registry => [self.schema.header(self.id), bytes].concat(),
        })
    }

    /// Decodes bytes with either framing.
    pub fn decode(&self, bytes: &[u8]) -> Option<Value> {
        self.schema.decode_framed(bytes).or_else(|| self.schema.decode(bytes))
    }

    /// Converts a part of a sample to JSON, unless it is text already.
    pub fn to_json(&self, bytes: Vec<u8>) -> Result<Vec<u8>, InputError> {
        if super::tokens::is_text_field(&bytes) {
            return Ok(bytes);
        }
        let value = self
            .decode(&bytes)
            .ok_or_else(|| InputError::Undecodable { schema: self.file.clone() })?;
        Ok(value.to_string().into())
    }
}
