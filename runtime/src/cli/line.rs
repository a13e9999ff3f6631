//! The JSON Lines format of records.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use seedlog::ids::TopicName;
use seedlog::op::{ConsumedRecord, SendRecord};
use seedlog::time::Timestamp;
use serde::{Deserialize, Serialize};

/// Why JSON input is not a record.
#[derive(Debug, thiserror::Error)]
pub enum LineError {
    #[error(transparent)]
    Json(serde_json::Error),
    /// The input is a single line, so the message has only the column.
    #[error("{}", .0.to_string().replace(" at line 1 column ", " at column "))]
    JsonLine(#[source] serde_json::Error),
    #[error("{text:?} is not valid base64: {source}")]
    InvalidBase64 { text: String, source: base64::DecodeError },
    #[error("record {number}: {source}")]
    InRecord { number: usize, source: Box<LineError> },
    #[error("line {number}: {source}")]
    InLine { number: u64, source: Box<LineError> },
}

/// A record in JSON. All fields are optional on input, and `offset` is ignored.
#[derive(Serialize, Deserialize, Default)]
#[serde(default, deny_unknown_fields)]
pub struct Line {
    topic: Option<String>,
    partition: Option<i32>,
    offset: Option<i64>,
    /// Milliseconds since the Unix epoch.
    timestamp: Option<i64>,
    key: Option<Data>,
    value: Option<Data>,
    headers: Vec<Header>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Header {
    key: String,
    value: Option<Data>,
}

/// A key or value: a JSON string if it is valid UTF-8, and base64 otherwise.
#[derive(Serialize, Deserialize)]
#[serde(untagged, expecting = "expected a string, null or {\"base64\": \"..\"}")]
enum Data {
    Text(String),
    Other { base64: String },
}

impl Data {
    fn of(bytes: &Bytes) -> Data {
        match std::str::from_utf8(bytes) {
            Ok(text) => Data::Text(text.to_owned()),
            Err(_) => Data::Other { base64: BASE64.encode(bytes) },
        }
    }

    fn bytes(self) -> Result<Bytes, LineError> {
        match self {
            Data::Text(text) => Ok(text.into()),
            Data::Other { base64 } => match BASE64.decode(&base64) {
                Ok(bytes) => Ok(bytes.into()),
                Err(error) => Err(LineError::InvalidBase64 { text: base64, source: error }),
            },
        }
    }
}

impl Line {
    /// Appends the record as one line, including the newline.
    pub fn write(record: &ConsumedRecord, lines: &mut Vec<u8>) {
        let header = |(key, value): &(Arc<str>, Option<Bytes>)| {
            let value = value.as_ref().map(Data::of);
            Header { key: (**key).to_owned(), value }
        };
        let line = Line {
            topic: Some((*record.topic).to_owned()),
            partition: Some(record.partition),
            offset: Some(record.offset.0),
            timestamp: Some(record.timestamp.0),
            key: record.key.as_ref().map(Data::of),
            value: record.value.as_ref().map(Data::of),
            headers: record.headers.iter().map(header).collect(),
        };
        lines.extend(serde_json::to_vec(&line).expect("a record should serialize to JSON"));
        lines.push(b'\n');
    }

    pub fn read(line: &[u8], topic: &TopicName) -> Result<SendRecord, LineError> {
        let line: Line = serde_json::from_slice(line)
            // The parser sees one line at a time, so its line number is misleading.
            .map_err(LineError::JsonLine)?;
        line.record(topic.clone())
    }

    /// Parses a sequence of JSON objects, each of which may span lines. Records without a topic are
    /// sent to `topic`.
    pub fn read_all(text: &[u8], topic: &TopicName) -> Result<Vec<SendRecord>, LineError> {
        let objects = serde_json::Deserializer::from_slice(text).into_iter::<Line>();
        let records = objects.zip(1..).map(|(object, number)| {
            let to_error = |error| LineError::InRecord { number, source: Box::new(error) };
            let line = object.map_err(|error| to_error(LineError::Json(error)))?;
            let topic = line.topic.as_deref().map_or_else(|| topic.clone(), TopicName::from);
            line.record(topic).map_err(to_error)
        });
        records.collect()
    }

    fn record(self, topic: TopicName) -> Result<SendRecord, LineError> {
        let header =
            |header: Header| Ok((header.key.into(), header.value.map(Data::bytes).transpose()?));
        Ok(SendRecord {
            topic,
            partition: self.partition,
            key: self.key.map(Data::bytes).transpose()?,
            value: self.value.map(Data::bytes).transpose()?,
            headers: self.headers.into_iter().map(header).collect::<Result<_, LineError>>()?,
            timestamp: self.timestamp.map(Timestamp).filter(|time| *time != Timestamp::NONE),
        })
    }
}

#[cfg(test)]
mod tests {
    use seedlog::ids::Offset;

    use super::*;

    #[test]
    fn a_record_round_trips_through_json() {
        let headers = vec![
            ("a".into(), Some(Bytes::from_static(b"\xff"))),
            ("a".into(), None),
            ("\"\n".into(), Some(Bytes::new())),
        ];
        let record = ConsumedRecord {
            topic: "t".into(),
            partition: 3,
            offset: Offset(7),
            timestamp: Timestamp(1_000),
            key: Some(Bytes::from_static(b"\0\x1b\xc3\xa9\n")),
            value: Some(Bytes::from_static(b"\x80")),
            headers: headers.clone(),
        };
        let mut line = Vec::new();
        Line::write(&record, &mut line);
        let text = String::from_utf8(line).expect("JSON should be UTF-8");
        let start = r#"{"topic":"t","partition":3,"offset":7,"timestamp":1000,"key":"\u0000\u001b"#;
        assert!(text.starts_with(start), "{text}");
        assert_eq!(text.matches('\n').count(), 1);
        let read = Line::read(text.as_bytes(), &"other".into()).expect("the line should parse");
        assert_eq!(
            (&*read.topic, read.partition, read.timestamp),
            ("other", Some(3), Some(Timestamp(1_000)))
        );
        assert_eq!((read.key, read.value, read.headers), (record.key, record.value, headers));
    }

    #[test]
    fn records_may_share_or_span_lines() {
        let text = b"{\"value\": \"a\"}{\n  \"topic\": \"own\",\n  \"value\": null}\n";
        let records = Line::read_all(text, &"other".into()).expect("the records should parse");
        let sent = records.iter().map(|record| (&*record.topic, record.value.as_deref()));
        assert_eq!(sent.collect::<Vec<_>>(), [("other", Some(&b"a"[..])), ("own", None)]);
        let error = Line::read_all(b"{}\n{\"valu\": 1}", &"t".into())
            .expect_err("the second record is invalid");
        assert!(error.to_string().starts_with("record 2: unknown field `valu`"), "{error}");
        assert!(error.to_string().contains("line 2 column "), "{error}");
    }

    #[test]
    fn parse_errors_name_the_position() {
        for (line, error) in [
            ("{\"value\":1}", "expected a string, null or {\"base64\": \"..\"} at column 11"),
            ("{\"valu\":\"a\"}", "unknown field `valu`"),
            ("{\"value\":{\"base64\":\"%\"}}", "\"%\" is not valid base64"),
            ("a", "expected value at column 1"),
            ("", "EOF while parsing a value at column 0"),
        ] {
            let refused =
                Line::read(line.as_bytes(), &"t".into()).expect_err("the line is invalid");
            assert!(refused.to_string().contains(error), "{refused}");
        }
    }
}
