//! Parses a record as `kcat -C -J` prints it.

use serde_json::Value;

const FORM: &str = r#"write a line of kcat -C -J, such as {"key":"a","payload":"b"}"#;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header<T> {
    pub name: String,
    pub value: Option<T>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sample {
    pub key: Option<Vec<u8>>,
    pub value: Option<Vec<u8>>,
    pub headers: Vec<Header<Vec<u8>>>,
    pub timestamp: Option<i64>,
}

pub fn parse(line: &[u8]) -> Result<Sample, String> {
    // kcat escapes only control characters, so a line with binary data is not UTF-8. Each of its
    // bytes is then read as one character.
    let utf8 = str::from_utf8(line).ok();
    let text = utf8.map_or_else(|| line.iter().copied().map(char::from).collect(), str::to_owned);
    let record: Value = serde_json::from_str(&text)
        .map_err(|error| format!("invalid JSON at column {}; {FORM}", error.column()))?;
    let bytes = |value: &Value| -> Option<Vec<u8>> {
        // With a schema registry, kcat prints Avro as JSON.
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let narrow = || text.chars().map(|it| u8::try_from(it).ok()).collect::<Option<Vec<u8>>>();
        let narrow = if utf8.is_some() { None } else { narrow() };
        (!value.is_null()).then(|| narrow.unwrap_or(text.into()))
    };
    let Some(value) = record.get("payload").or(record.get("value")) else {
        return Err(format!("\"payload\" is missing; {FORM}"));
    };
    if let Some(error) = record.get("payload_error").or(record.get("key_error")) {
        return Err(format!("kcat could not decode this record ({error}); remove the line"));
    }
    let invalid = || r#""headers" is invalid; write it like ["name","value"]"#.to_owned();
    let header = |name: &str, value| Header { name: name.into(), value: bytes(value) };
    let headers = match &record["headers"] {
        Value::Null => Vec::new(),
        Value::Object(all) => all.iter().map(|(name, value)| header(name, value)).collect(),
        Value::Array(all) => {
            let pairs = all.chunks(2).map(|pair| Some(header(pair[0].as_str()?, pair.get(1)?)));
            pairs.collect::<Option<_>>().ok_or_else(invalid)?
        }
        Value::Bool(_) | Value::Number(_) | Value::String(_) => return Err(invalid()),
    };
    let value = bytes(value);
    if value.as_ref().is_some_and(|it| it.starts_with(b"{\"") && str::from_utf8(it).is_err()) {
        return Err("the JSON in \"payload\" is not valid UTF-8; save the file as UTF-8".into());
    }
    let timestamp = record["ts"].as_i64().filter(|it| *it >= 0);
    Ok(Sample { key: bytes(&record["key"]), value, headers, timestamp })
}
