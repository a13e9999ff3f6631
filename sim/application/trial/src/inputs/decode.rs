//! Reads the tokens and the fields of the records that the application writes.

use std::collections::BTreeSet;

use seedlog::record::{RecordView, varint};
use seedlog::time::Timestamp;
use seedlog_judge::fields::{add_column_at, flatten, guess};
use serde_json::Value;

use super::Inputs;
use super::codec::Codec;
use super::record::HEADER_PREFIX;
use super::tokens::is_text_field;
use crate::history::Fields;
use crate::process::parent::present;

const KEY_SCHEMA_HEADER: &str = "__key_schema_id";
const VALUE_SCHEMA_HEADER: &str = "__value_schema_id";

pub struct Decoder<'a> {
    pub inputs: &'a Inputs,
    /// Decodes bytes that start with the ID of a schema.
    pub registry: &'a dyn Fn(&[u8]) -> Option<Value>,
}

/// Returns the keys and the values of encoded headers, except for those that the test adds.
fn header_fields(headers: &[u8]) -> Vec<&[u8]> {
    let mut fields = Vec::new();
    let mut at = 0;
    let _count = varint::read(headers, &mut at);
    while let Some(length) = varint::read(headers, &mut at) {
        // The length of null is -1.
        let end = at.saturating_add(usize::try_from(length).unwrap_or(0));
        let Some(field) = headers.get(at..end) else { break };
        fields.push(field);
        if let ([.., [name, _]], []) = fields.as_chunks()
            && name.starts_with(HEADER_PREFIX.as_bytes())
            && field.first().is_none_or(|first| *first == b'x')
        {
            fields.truncate(fields.len() - 2);
        }
        at = end;
    }
    fields
}

impl Decoder<'_> {
    /// Returns a key or a value after its schema ID, if this header of the record has one.
    fn framed(
        &self,
        record: &RecordView<'_>,
        header: &str,
        bytes: Option<&[u8]>,
    ) -> Option<Vec<u8>> {
        let fields = header_fields(record.headers);
        let [_, id] = fields.as_chunks().0.iter().rfind(|[name, _]| *name == header.as_bytes())?;
        Some([*id, bytes?].concat()).filter(|bytes| (self.registry)(bytes).is_some())
    }

    fn with_schema(&self, codec: Option<&Codec>, bytes: &[u8]) -> Option<Value> {
        (self.registry)(bytes).or_else(|| codec?.decode(bytes))
    }

    /// Returns the inputs whose tokens are in the key, the value or the headers of a record.
    pub fn tokens(&self, topic: &str, record: &RecordView<'_>) -> BTreeSet<usize> {
        let finder = &self.inputs.finder;
        let codecs = self.inputs.codecs(topic);
        let headers = header_fields(record.headers).into_iter().map(|it| (Some(it), None));
        let key = self.framed(record, KEY_SCHEMA_HEADER, record.key);
        let value = self.framed(record, VALUE_SCHEMA_HEADER, record.value);
        let fields = [
            (key.as_deref().or(record.key), codecs.key.as_ref()),
            (value.as_deref().or(record.value), codecs.value.as_ref()),
        ];
        let mut found = BTreeSet::new();
        let mut undecoded = Vec::new();
        let mut entities = BTreeSet::new();
        for (field, codec) in fields.into_iter().chain(headers) {
            let Some(field) = field else { continue };
            found.extend(finder.in_field(field));
            entities.extend(finder.entities(field));
            if is_text_field(field) {
                continue;
            }
            match self.with_schema(codec, field) {
                Some(value) => {
                    let text = value.to_string();
                    found.extend(finder.in_field(text.as_bytes()));
                    entities.extend(finder.entities(text.as_bytes()));
                }
                None => undecoded.push(field),
            }
        }
        if found.is_empty() {
            found.extend(undecoded.into_iter().flat_map(|field| finder.in_binary(field)));
            found.extend(finder.in_base64(record.value.unwrap_or_default()));
        }
        if found.is_empty() { entities } else { found }
    }

    /// Returns the key and the value of a record, as JSON if they have a schema.
    pub fn key_and_value(&self, topic: &str, record: &RecordView<'_>) -> [Option<Vec<u8>>; 2] {
        let codecs = self.inputs.codecs(topic);
        let decode = |header, codec: &Option<Codec>, bytes: Option<&[u8]>| {
            let framed = self.framed(record, header, bytes);
            let bytes = framed.as_deref().or(bytes)?;
            Some(
                self.with_schema(codec.as_ref(), bytes)
                    .map_or(bytes.into(), |json| super::bind::plain(&with_decimals(json)).into()),
            )
        };
        [
            decode(KEY_SCHEMA_HEADER, &codecs.key, record.key),
            decode(VALUE_SCHEMA_HEADER, &codecs.value, record.value),
        ]
    }

    /// Returns the fields of a record that was written at about this time.
    pub fn fields(&self, topic: &str, record: &RecordView<'_>, now: Timestamp) -> Fields {
        let codecs = self.inputs.codecs(topic);
        let mut fields = Fields::new();
        let mut add = |path: String, codec: Option<&Codec>, bytes: Option<&[u8]>| {
            let decode = |bytes| self.with_schema(codec, bytes).unwrap_or_else(|| guess(bytes));
            flatten(path, &bytes.map_or(Value::Null, decode), now, &mut fields);
        };
        let key = self.framed(record, KEY_SCHEMA_HEADER, record.key);
        let value = self.framed(record, VALUE_SCHEMA_HEADER, record.value);
        add("key".into(), codecs.key.as_ref(), key.as_deref().or(record.key));
        add("value".into(), codecs.value.as_ref(), value.as_deref().or(record.value));
        for [name, value] in header_fields(record.headers).as_chunks().0 {
            add(format!("headers.{}", name.escape_ascii()), None, Some(value));
        }
        fields
    }
}

/// Adds the fields of a value that has just been read.
pub fn add_column(fields: &mut Fields, column: &str, value: Option<&[u8]>) {
    add_column_at(fields, column, value, present());
}

/// Turns decoded decimals into numbers, because SQLite orders any text above all numbers.
fn with_decimals(value: Value) -> Value {
    match value {
        Value::String(text) if text.contains('.') || text.starts_with('-') => {
            text.parse().map_or(Value::String(text), Value::Number)
        }
        Value::Array(items) => items.into_iter().map(with_decimals).collect(),
        Value::Object(fields) => {
            fields.into_iter().map(|(name, value)| (name, with_decimals(value))).collect()
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => value,
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_query_gets_decimals_as_numbers_and_ids_as_text() {
        let decoded = serde_json::json!({ "id": "731900001", "lines": ["-1.50", "1.2.3"] });
        let expected = serde_json::json!({ "id": "731900001", "lines": [-1.5, "1.2.3"] });
        assert_eq!(super::with_decimals(decoded), expected);
    }
}
