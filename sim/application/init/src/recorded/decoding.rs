//! Turns the bytes of a record into JSON and a schema, where one is known.

use std::collections::BTreeMap;

use seedlog_runner::SeenRecord;
use seedlog_schemas::{Registry, Schema};
use serde_json::{Value, json};

use crate::input::{binary_schemas, is_selector, record};
use crate::repository::{CODE, Repository};
use crate::secrets::public_value;
use crate::text::{has_word, regex, shared_words};

/// Confluent's framing has a zero and the ID of the schema.
const FRAME_LENGTH: usize = 5;
const MAX_SCHEMAS: usize = 200;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Content {
    Json(String),
    Text(String),
    Binary(Vec<u8>),
}

/// A record without secrets.
pub struct Sample {
    pub topic: String,
    pub key: Option<Vec<u8>>,
    pub content: Content,
    pub headers: Vec<(String, Vec<u8>)>,
    pub schema: Option<String>,
    pub framing: Option<&'static str>,
    pub had_secret: bool,
    /// Its key and its value, in which the IDs of other records are searched.
    pub text: String,
}

struct Decoded {
    value: Value,
    schema: String,
    framing: &'static str,
}

pub struct Decoder<'a> {
    /// It also has the schemas that are strings in the code.
    registry: Registry,
    embedded_ids: Vec<u32>,
    /// The schema files of the repository, each with the value of `schema` that names it.
    files: Vec<(String, Schema)>,
    new_files: BTreeMap<String, String>,
    hide: &'a dyn Fn(&str) -> String,
}

pub fn as_text(bytes: &[u8]) -> Option<&str> {
    let is_printable = |character: char| !character.is_control() || character.is_whitespace();
    str::from_utf8(bytes).ok().filter(|text| text.chars().all(is_printable))
}

impl Content {
    pub fn of_bytes(bytes: &[u8]) -> Content {
        match as_text(bytes) {
            Some(text) if serde_json::from_str::<Value>(text).is_ok() => {
                // A line of an input file cannot have a line break.
                Content::Json(text.lines().map(str::trim).collect())
            }
            Some(text) => Content::Text(text.into()),
            None => Content::Binary(bytes.into()),
        }
    }
}

fn add_type_fields(path: &str, value: &Value, fields: &mut Vec<(String, String)>) {
    for (name, member) in value.as_object().into_iter().flatten() {
        let path = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
        match member.as_str() {
            Some(text) if is_selector(name) => fields.push((path, text.into())),
            Some(_) | None => add_type_fields(&path, member, fields),
        }
    }
}

impl Sample {
    /// Returns the headers and the fields that may name its type, with paths as in `--event-type`.
    pub fn type_fields(&self) -> Vec<(String, String)> {
        let headers = self.headers.iter().filter(|(name, _)| has_word(name, "type"));
        let headers =
            headers.filter_map(|it| Some((format!("headers.{}", it.0), as_text(&it.1)?.into())));
        let mut fields = Vec::from_iter(headers);
        if let Content::Json(json) = &self.content {
            add_type_fields("", &serde_json::from_str(json).unwrap_or_default(), &mut fields);
        }
        fields.sort_by_key(|(path, _)| (!has_word(path, "type"), path.matches('.').count()));
        fields
    }
}

/// Returns the Avro schemas that are string literals in the code.
fn embedded_schemas(repository: &Repository) -> impl Iterator<Item = Value> {
    let files = repository.with_extension(CODE).filter(|file| file.text.contains("\"record\""));
    files.flat_map(|file| {
        regex!(r#"[`"']\s*\{"#).find_iter(&file.text).filter_map(|start| {
            let json = serde_json::Deserializer::from_str(&file.text[start.end() - 1..]);
            json.into_iter::<Value>().next()?.ok().filter(|schema| schema["type"] == "record")
        })
    })
}

impl<'a> Decoder<'a> {
    pub fn new(
        registry: &Registry,
        repository: &Repository,
        hide: &'a dyn Fn(&str) -> String,
    ) -> Decoder<'a> {
        let mut registry = registry.clone();
        let schemas = embedded_schemas(repository).take(MAX_SCHEMAS).enumerate();
        let embedded_ids = schemas.filter_map(|(number, schema)| {
            let body = json!({ "schema": format!("{schema:#}\n") }).to_string();
            let path = format!("/subjects/seedlog-{number}/versions");
            let response = registry.handle("POST", &path, body.as_bytes());
            serde_json::from_str::<Value>(&response.body).ok()?["id"].as_u64()?.try_into().ok()
        });
        let embedded_ids = embedded_ids.collect();
        let files = binary_schemas(repository).into_iter().take(MAX_SCHEMAS).collect();
        Decoder { registry, embedded_ids, files, new_files: BTreeMap::new(), hide }
    }

    pub fn into_new_files(self) -> BTreeMap<String, String> {
        self.new_files
    }

    /// Decodes a value with a schema of the registry, which then gets a file.
    fn with_registered(&mut self, id: u32, bytes: &[u8], framing: &'static str) -> Option<Decoded> {
        let value = self.registry.decode(&[&[0], &id.to_be_bytes()[..], bytes].concat())?;
        let response = self.registry.handle("GET", &format!("/schemas/ids/{id}"), b"");
        let entry: Value = serde_json::from_str(&response.body).ok()?;
        let extension = match entry["schemaType"].as_str() {
            // One file cannot have the schemas that it refers to.
            _ if entry.get("references").is_some() => return None,
            Some("PROTOBUF") => "proto",
            Some("JSON") => "json",
            Some(_) | None => "avsc",
        };
        let schema = format!("schema-{id}.{extension}");
        self.new_files.insert(schema.clone(), entry["schema"].as_str()?.into());
        Some(Decoded { value, schema, framing })
    }

    /// Of the schemas that describe all bytes, it takes the one whose name `context` suggests.
    fn with_file(&self, bytes: &[u8], context: &str) -> Option<Decoded> {
        let registered = self.registry.decode(bytes);
        let fitting = self.files.iter().rev().filter_map(|(name, schema)| {
            let (value, framing) = match schema.decode_framed(bytes) {
                Some(value) => (value, "registry"),
                None => (schema.decode(bytes)?, "plain"),
            };
            let has_same_names = registered.as_ref().is_none_or(|known| *known == value);
            // Protobuf names an unknown field by its number and its type.
            let has_unknown_field = regex!(r#""\d+:\w+":"#).is_match(&value.to_string());
            let is_whole =
                !has_unknown_field && schema.encode(&value).is_ok_and(|it| !it.is_empty());
            let decoded = Decoded { value, schema: name.clone(), framing };
            (is_whole && has_same_names).then(|| (shared_words(&schema.name(), context), decoded))
        });
        fitting.max_by_key(|(score, _)| *score).map(|(_, decoded)| decoded)
    }

    /// A file of the repository comes first, because it stays up to date.
    fn decode(&mut self, record: &SeenRecord) -> Option<Decoded> {
        let bytes = &record.value;
        let headers = record.headers.iter().filter_map(|(_, value)| as_text(value));
        let context = Vec::from_iter(headers.chain([record.topic.as_str()])).join(" ");
        if let Some(decoded) = self.with_file(bytes, &context) {
            return Some(decoded);
        } else if let Some(([0, id @ ..], rest)) = bytes.split_first_chunk::<FRAME_LENGTH>()
            && let Some(decoded) = self.with_registered(u32::from_be_bytes(*id), rest, "registry")
        {
            return Some(decoded);
        }
        let mut ids = self.embedded_ids.clone().into_iter();
        ids.find_map(|id| self.with_registered(id, bytes, "plain"))
    }

    /// Returns `None` if its value has a secret that cannot be replaced.
    pub fn sample(&mut self, record: &SeenRecord) -> Option<Sample> {
        let mut content = Content::of_bytes(&record.value);
        // The lengths in Avro and Protobuf may happen to be printable.
        let is_json = matches!(content, Content::Json(_));
        let decoded = if is_json { None } else { self.decode(record) };
        if let Some(Decoded { value, .. }) = &decoded {
            content = Content::Json(value.to_string());
        }
        let public = |name: &str, bytes: &[u8]| {
            let lossy = String::from_utf8_lossy(bytes);
            let public = record::recorded_value(name, &lossy, self.hide);
            if public == lossy {
                Some(bytes.to_vec())
            } else {
                as_text(bytes).map(|_| public.into())
            }
        };
        let original = content.clone();
        let value = match &mut content {
            Content::Json(text) => {
                *text = record::hidden(text, self.hide);
                text.clone()
            }
            Content::Text(text) => {
                *text = public_value("", &(self.hide)(text));
                Some(text.clone()).filter(|text| !record::has_secret(text, self.hide))?
            }
            Content::Binary(_) => {
                let same = public("", &record.value).filter(|public| *public == record.value)?;
                String::from_utf8_lossy(&same).into()
            }
        };
        let key = record.key.as_ref().and_then(|key| public("", key));
        let headers = record.headers.iter().filter(|it| !record::has_secret(&it.0, self.hide));
        Some(Sample {
            had_secret: content != original,
            topic: record.topic.clone(),
            text: format!("{} {value}", String::from_utf8_lossy(key.as_deref().unwrap_or(b""))),
            key,
            content,
            headers: headers.filter_map(|it| Some((it.0.clone(), public(&it.0, &it.1)?))).collect(),
            framing: decoded.as_ref().map(|decoded| decoded.framing),
            schema: decoded.map(|decoded| decoded.schema),
        })
    }
}
