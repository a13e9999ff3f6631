//! Parses a record as `kcat -C -J` prints it.

use serde_json::Value;

use super::error::SampleError;
use crate::spec::Header;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sample {
    pub key: Option<Vec<u8>>,
    pub value: Option<Vec<u8>>,
    pub headers: Vec<Header<Vec<u8>>>,
    pub timestamp: Option<i64>,
}

pub fn parse(line: &[u8]) -> Result<Sample, SampleError> {
    // kcat escapes only control characters, so a line with binary data is not UTF-8. Each of its
    // bytes is then read as one character.
    let utf8 = str::from_utf8(line).ok();
    let text = utf8.map_or_else(|| line.iter().copied().map(char::from).collect(), str::to_owned);
    let record: Value =
        serde_json::from_str(&text).map_err(|error| SampleError::Json { source: error })?;
    let bytes = |value: &Value| -> Option<Vec<u8>> {
        // With a schema registry, kcat prints Avro as JSON.
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let narrow = || text.chars().map(|it| u8::try_from(it).ok()).collect::<Option<Vec<u8>>>();
        let narrow = if utf8.is_some() { None } else { narrow() };
        (!value.is_null()).then(|| narrow.unwrap_or(text.into()))
    };
    let Some(value) = record.get("payload").or(record.get("value")) else {
        return Err(SampleError::NoPayload);
    };
    if let Some(error) = record.get("payload_error").or(record.get("key_error")) {
        return Err(SampleError::Undecoded { reason: error.to_string() });
    }
    let header = |name: &str, value| Header { name: name.into(), value: bytes(value) };
    let headers = match &record["headers"] {
        Value::Null => Vec::new(),
        Value::Object(all) => all.iter().map(|(name, value)| header(name, value)).collect(),
        Value::Array(all) => {
            let pairs = all.chunks(2).map(|pair| Some(header(pair[0].as_str()?, pair.get(1)?)));
            pairs.collect::<Option<_>>().ok_or(SampleError::Headers)?
        }
        Value::Bool(_) | Value::Number(_) | Value::String(_) => return Err(SampleError::Headers),
    };
    let value = bytes(value);
    if value.as_ref().is_some_and(|it| it.starts_with(b"{\"") && str::from_utf8(it).is_err()) {
        return Err(SampleError::NotUtf8);
    }
    let timestamp = record["ts"].as_i64().filter(|it| *it >= 0);
    Ok(Sample { key: bytes(&record["key"]), value, headers, timestamp })
}
