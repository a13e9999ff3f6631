//! Lenient conversions of JSON values, and errors that name a field.

use std::fmt::{self, Display};
use std::str::FromStr;

use prost_reflect::prost_types::Timestamp;
use serde_json::Value;

use crate::limits::OverBudget;

#[derive(Debug)]
pub struct FieldError {
    path: Vec<String>,
    message: String,
}

impl FieldError {
    pub fn new(message: impl Display) -> Self {
        Self { path: Vec::new(), message: message.to_string() }
    }

    pub fn expected(expected: impl Display, found: &Value) -> Self {
        Self::new(format!("expected {}, found {}", shorten(expected), shorten(found)))
    }

    pub fn unknown(name: &str, known: impl Iterator<Item = impl Display>) -> Self {
        Self::new(format!("not in the schema; remove it or use one of: {}", list(known)))
            .within(name)
    }

    pub fn missing(name: &str) -> Self {
        Self::new("missing, and the schema requires it; add it").within(name)
    }

    pub fn within(mut self, parent: impl Display) -> Self {
        self.path.insert(0, shorten(parent));
        self
    }

    pub fn depth(&self) -> usize {
        self.path.len()
    }
}

impl std::error::Error for FieldError {}

impl From<OverBudget> for FieldError {
    fn from(error: OverBudget) -> Self {
        Self::new(error)
    }
}

impl Display for FieldError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.path.is_empty() {
            write!(f, "field `{}`: ", shorten(self.path.join(".")))?;
        }
        f.write_str(&self.message)
    }
}

pub fn shorten(text: impl Display) -> String {
    let text = text.to_string();
    text.char_indices().nth(200).map(|(end, _)| format!("{}...", &text[..end])).unwrap_or(text)
}

pub fn list(items: impl Iterator<Item = impl Display>) -> String {
    shorten(items.take(100).map(|item| item.to_string()).collect::<Vec<_>>().join(", "))
}

/// The items of an array. Any other value has none.
pub fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// A string, or a number as text.
pub fn text(value: &Value) -> Option<String> {
    value.as_str().map(str::to_owned).or_else(|| value.as_number().map(ToString::to_string))
}

/// A number, or a string that holds one.
pub fn number<T: FromStr>(value: &Value) -> Option<T> {
    let text = text(value)?;
    text.strip_suffix(".0").unwrap_or(&text).parse().ok()
}

/// The shortest decimal form of a float. JSON has no numbers for NaN and the infinities.
pub fn float(number: impl fmt::Debug) -> Value {
    let text = format!("{number:?}");
    let finite = text.parse().ok().and_then(serde_json::Number::from_f64);
    finite.map_or_else(|| text.replace("inf", "Infinity").into(), Value::Number)
}

/// Nanoseconds since the epoch of an RFC 3339 time or date.
pub fn epoch_nanos(text: &str) -> Option<i128> {
    let time: Timestamp = text.is_ascii().then(|| text.parse().ok())??;
    Some(i128::from(time.seconds) * 1_000_000_000 + i128::from(time.nanos))
}
