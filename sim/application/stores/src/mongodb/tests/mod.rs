mod commands;
mod formats;
mod proxy;
mod server;

use super::bson::{Document, Value};

/// Parses Extended JSON with single quotation marks.
fn value(text: &str) -> Value {
    serde_json::from_str(&text.replace('\'', "\"")).unwrap()
}

fn object(text: &str) -> Document {
    value(text).document().unwrap().clone()
}

fn joined(values: &[Vec<u8>]) -> String {
    String::from_utf8(values.join(&b' ')).unwrap()
}
