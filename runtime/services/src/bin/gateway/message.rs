//! The JSON formats of produced and delivered messages.

use std::borrow::Cow;
use std::collections::BTreeMap;

use axum::extract::ws::Utf8Bytes;
use seedlog::op::{ConsumedRecord, SendRecord};
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Message {
    /// In a batch, overrides the batch's topic.
    pub topic: Option<String>,
    key: Option<String>,
    /// Stored verbatim.
    pub value: Box<RawValue>,
    #[serde(default)]
    headers: BTreeMap<String, String>,
}

impl Message {
    pub fn record(self, topic: &str) -> SendRecord {
        let header = |(name, value): (String, String)| (name.into(), Some(value.into()));
        SendRecord {
            topic: topic.into(),
            partition: None,
            key: self.key.map(Into::into),
            value: Some(String::from(Box::<str>::from(self.value)).into()),
            headers: self.headers.into_iter().map(header).collect(),
            timestamp: None,
        }
    }
}

#[derive(Serialize)]
struct Delivered<'a> {
    topic: &'a str,
    partition: i32,
    offset: i64,
    timestamp: i64,
    key: Option<Cow<'a, str>>,
    value: Option<Box<RawValue>>,
    headers: BTreeMap<&'a str, Option<Cow<'a, str>>>,
}

pub fn text(record: &ConsumedRecord) -> Utf8Bytes {
    let headers = record.headers.iter();
    let delivered = Delivered {
        topic: &record.topic,
        partition: record.partition,
        offset: record.offset.0,
        timestamp: record.timestamp.0,
        key: record.key.as_deref().map(String::from_utf8_lossy),
        value: record.value.as_deref().map(|value| {
            // A value that is not JSON is delivered as a string.
            let text =
                || to_raw_value(&String::from_utf8_lossy(value)).expect("a string serializes");
            serde_json::from_slice(value).unwrap_or_else(|_| text())
        }),
        headers: headers
            .map(|(name, value)| (&**name, value.as_deref().map(String::from_utf8_lossy)))
            .collect(),
    };
    serde_json::to_string(&delivered).expect("all map keys are strings").into()
}
