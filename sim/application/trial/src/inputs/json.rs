//! Makes room for a token in a JSON object, and leaves all other bytes as they are.

use std::ops::Range;

use seedlog_schemas::IdKind;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Deserializer, Value};

use super::error::InputError;

const WHITESPACE: [char; 4] = [' ', '\t', '\r', '\n'];

/// Where a token goes, and the text around it.
#[derive(Debug)]
pub struct FieldSpan {
    /// The old value, or nothing if the field is added.
    pub replaced: Range<usize>,
    pub before: String,
    pub after: String,
}

struct Member {
    name: String,
    value: Range<usize>,
}

/// Reads the values of valid JSON, and their positions.
struct Cursor<'a> {
    text: &'a str,
    at: usize,
}

impl Cursor<'_> {
    /// Skips whitespace, and then one of these characters if it is there.
    fn skip(&mut self, separators: &[char]) {
        let rest = self.text[self.at..].trim_start_matches(WHITESPACE);
        let rest = rest.strip_prefix(separators).unwrap_or(rest).trim_start_matches(WHITESPACE);
        self.at = self.text.len() - rest.len();
    }

    fn read<T: DeserializeOwned>(&mut self) -> Option<T> {
        let mut values = Deserializer::from_str(&self.text[self.at..]).into_iter();
        let value = values.next()?.ok()?;
        self.at += values.byte_offset();
        Some(value)
    }

    fn member(&mut self) -> Option<Member> {
        self.skip(&[',']);
        let name = self.read::<String>()?;
        self.skip(&[':']);
        let start = self.at;
        self.read::<IgnoredAny>()?;
        Some(Member { name, value: start..self.at })
    }
}

/// Returns the member `id` of an object, or else the ID that is most likely to be unique.
pub fn id_field(text: &str) -> Option<String> {
    let mut cursor = Cursor { text, at: text.find('{')? + 1 };
    let names = std::iter::from_fn(|| cursor.member()).map(|member| member.name);
    let is_id =
        |name: &String| name == "id" || ["Id", "_id", "ID"].iter().any(|it| name.ends_with(it));
    names
        .filter(is_id)
        .min_by_key(|name| (name != "id", IdKind::of(name).unwrap_or(IdKind::Shared)))
}

/// Finds the value of a field, which is added if it is missing. A number stays a
/// number. A dotted field is a path, unless the object has a member with that very name.
pub fn find_field(text: &str, field: &str) -> Result<FieldSpan, InputError> {
    let mut object = text.len() - text.trim_start_matches(WHITESPACE).len();
    if !text[object..].starts_with('{') || serde_json::from_str::<IgnoredAny>(text).is_err() {
        return Err(InputError::NotAnObject);
    }
    let mut path = field;
    loop {
        let mut cursor = Cursor { text, at: object + 1 };
        let members: Vec<Member> = std::iter::from_fn(|| cursor.member()).collect();
        // Parsers keep the last of several members with one name.
        let find = |name: &str| members.iter().rfind(|member| member.name == name);
        if let Some(Member { value, .. }) = find(path) {
            let is_number =
                text[value.start..].starts_with(|it: char| matches!(it, '-' | '0'..='9'));
            let quote = if is_number { "" } else { "\"" };
            return Ok(FieldSpan {
                replaced: value.clone(),
                before: quote.into(),
                after: quote.into(),
            });
        }
        let Some((first, rest)) = path.split_once('.') else {
            return Ok(add_field(object, &members, path));
        };
        let Some(Member { value, .. }) = find(first) else {
            return Ok(add_field(object, &members, path));
        };
        if !text[value.start..].starts_with('{') {
            return Err(InputError::TokenField { first: first.into(), field: field.into() });
        }
        object = value.start;
        path = rest;
    }
}

/// Adds a dotted field after the members of the object that starts at a byte.
fn add_field(object: usize, members: &[Member], path: &str) -> FieldSpan {
    let at = members.last().map_or(object + 1, |last| last.value.end);
    let comma = if members.is_empty() { "" } else { "," };
    let names: Vec<String> = path.split('.').map(|name| Value::from(name).to_string()).collect();
    let before = format!("{comma}{}:\"", names.join(":{"));
    let after = format!("\"{}", "}".repeat(names.len() - 1));
    FieldSpan { replaced: at..at, before, after }
}
