//! Splits the values of records, rows and requests into fields that can be compared.

use std::collections::BTreeMap;
use std::hash::BuildHasher as _;
use std::time::UNIX_EPOCH;

use rustc_hash::FxBuildHasher;
use seedlog::time::{Timestamp, millis};
use seedlog_schemas::decode_protobuf;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::rules::Rule;
use crate::tokens::is_text_field;

/// A longer value is stored as its start and its hash.
const MAX_VALUE: usize = 200;
/// A time this close to the present comes from a clock, in some time zone. The present is the start
/// of the test, so that a constant is classified in the same way however far a trial's clock is
/// ahead.
const CLOCK_RANGE: u64 = 15 * 3_600_000;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub enum Field {
    /// The time at which its record was written.
    Clock,
    Value {
        text: String,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_round_time: bool,
    },
}

impl Field {
    pub fn text(&self) -> Option<&str> {
        if let Field::Value { text, .. } = self { Some(text) } else { None }
    }

    pub fn is_null(&self) -> bool {
        self.text() == Some("null")
    }
}

/// The fields of an output by their paths, such as `key`, `value.items[0].price` or `headers.id`.
pub type Fields = BTreeMap<String, Field>;

pub fn without_indexes(path: &str) -> String {
    if !path.contains('[') && !path.starts_with(|first: char| first.is_ascii_digit()) {
        return path.into();
    }
    let rest = |part| str::trim_start_matches(part, |character: char| character.is_ascii_digit());
    path.split('[').map(rest).collect::<Vec<&str>>().join("[")
}

/// Returns a path as the user writes it.
pub fn field_name(path: &str) -> &str {
    path.strip_prefix("value.").unwrap_or(path)
}

pub fn is_status(path: &str, field: &Field) -> bool {
    *field != Field::Clock && Rule::StatusField.matches(path)
}

/// Returns the path of the field for a column of a table.
pub fn column_path(column: &str) -> String {
    format!("value.{}", column.escape_debug())
}

/// Adds the fields of a value that was read at the real time `now`.
pub fn add_column_at(fields: &mut Fields, column: &str, value: Option<&[u8]>, now: Timestamp) {
    let path = column_path(column);
    flatten(path.clone(), &value.map_or(Value::Null, guess), now, fields);
    if let Some(exact) = value.and_then(decimal)
        && let Some(Field::Value { text, .. }) = fields.get_mut(&path)
    {
        *text = exact.into();
    }
}

/// Returns a decimal number with all its digits, except for the zeros that end its fraction.
fn decimal(value: &[u8]) -> Option<&str> {
    let text = str::from_utf8(value).ok().filter(|text| text.len() <= MAX_VALUE)?;
    serde_json::from_str::<f64>(text).ok().filter(|_| !text.contains(['e', 'E']))?;
    Some(if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.') } else { text })
}

/// Decodes bytes without a schema.
pub fn guess(bytes: &[u8]) -> Value {
    if let Ok(json) = serde_json::from_slice(bytes) {
        json
    } else if is_text_field(bytes) {
        String::from_utf8_lossy(bytes).into()
    } else if let Ok(long @ [0 | 0xff, ..]) = <[u8; 8]>::try_from(bytes) {
        i64::from_be_bytes(long).into()
    } else if let Ok(integer @ [0 | 0xff, ..]) = <[u8; 4]>::try_from(bytes) {
        i32::from_be_bytes(integer).into()
    } else {
        decode_protobuf(bytes).unwrap_or_else(|| bytes.escape_ascii().to_string().into())
    }
}

/// Adds a field for each scalar in a value.
pub fn flatten(path: String, value: &Value, now: Timestamp, fields: &mut Fields) {
    if let Some(members) = value.as_object().filter(|members| !members.is_empty()) {
        for (name, member) in members {
            flatten(format!("{path}.{}", name.escape_debug()), member, now, fields);
        }
    } else if let Some(items) = value.as_array().filter(|items| !items.is_empty()) {
        for (index, item) in items.iter().enumerate() {
            flatten(format!("{path}[{index}]"), item, now, fields);
        }
    } else {
        let mut text = value.to_string();
        if let Some(number) = value.as_f64().filter(|_| value.is_f64()) {
            // The last digits of a sum depend on the order of its terms.
            text = format!("{number:.12e}").parse().unwrap_or(number).to_string();
        } else if text.len() > MAX_VALUE {
            let start = &text[..text.floor_char_boundary(MAX_VALUE / 4)];
            text = format!("{start}... (hash {:x})", FxBuildHasher.hash_one(&text));
        }
        let field = match time_of(text.trim_matches('"')) {
            Some(time) if time.abs_diff(now.0) < CLOCK_RANGE => Field::Clock,
            time => Field::Value { is_round_time: time.is_some_and(|time| time % 100 == 0), text },
        };
        fields.insert(path, field);
    }
}

/// Reads a date with a time, or a Unix time in any usual unit, as milliseconds.
fn time_of(text: &str) -> Option<i64> {
    let digits = text.split('.').next()?;
    if let Ok(number) = digits.parse::<i64>() {
        return match digits.len() {
            10 => Some(of_seconds(number, &text[10..])),
            13 => Some(number),
            16 => Some(number / 1_000),
            19 => Some(number / 1_000_000),
            _ => None,
        };
    }
    let time = humantime::parse_rfc3339_weak(text.get(..19)?).ok()?;
    let seconds = millis(time.duration_since(UNIX_EPOCH).ok()?) / 1_000;
    Some(of_seconds(seconds, &text[19..]))
}

/// Converts seconds to milliseconds. `rest` may start with a fraction. A truncated event time has
/// whole seconds too, so only a multiple of 5 s stays round.
fn of_seconds(seconds: i64, rest: &str) -> i64 {
    let mut fraction = rest.strip_prefix('.').unwrap_or("").bytes().take_while(u8::is_ascii_digit);
    seconds * 1_000 + i64::from(seconds % 5 != 0 || fraction.any(|digit| digit != b'0'))
}
