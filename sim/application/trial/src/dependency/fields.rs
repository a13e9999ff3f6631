//! Extracts the values of requests and responses, in which generated IDs can be followed.

use std::hash::BuildHasher as _;
use std::sync::Arc;

use percent_encoding::{percent_decode, percent_decode_str};
use rustc_hash::FxBuildHasher;
use seedlog::collections::CollectTree as _;
use seedlog_proxy::Header;

use crate::history::Fields;
use crate::inputs::add_column;

const MAX_FIELDS: usize = 2048;
/// A larger value is kept only as its hash.
const MAX_BYTES: usize = 256 << 10;

pub fn header<'a>(headers: &'a [Header], name: &str) -> Option<&'a [u8]> {
    let header = headers.iter().find(|header| header.name.eq_ignore_ascii_case(name))?;
    Some(&header.value[..]).filter(|value| !value.is_empty())
}

pub fn path_of(target: &str) -> &str {
    target.split('?').next().unwrap_or(target)
}

fn add(fields: &mut Fields, column: &str, value: &[u8]) {
    if value.len() > MAX_BYTES {
        add(fields, column, format!("hash {:x}", FxBuildHasher.hash_one(value)).as_bytes());
    } else if fields.len() < MAX_FIELDS {
        add_column(fields, column, Some(value));
    }
}

fn bounded(fields: Fields) -> Arc<Fields> {
    Arc::new(fields.into_iter().take(MAX_FIELDS).collect_tree())
}

fn add_form(fields: &mut Fields, prefix: &str, form: &str) {
    let form = form.replace('+', " ");
    let pairs = form.split('&').filter(|pair| !pair.is_empty()).take(MAX_FIELDS);
    let mut names = Vec::new();
    for pair in pairs {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        let mut column = format!("{prefix}.{}", percent_decode_str(name).decode_utf8_lossy());
        if let repeats @ 1.. = names.iter().filter(|earlier| **earlier == name).count() {
            column += &format!("[{repeats}]");
        }
        names.push(name);
        add(fields, &column, &Vec::from_iter(percent_decode_str(value)));
    }
}

/// Returns whether a body is a form. Some clients give JSON that content type by default.
fn is_form(headers: &[Header], body: &[u8]) -> bool {
    let content_type = header(headers, "content-type").unwrap_or_default();
    content_type.starts_with(b"application/x-www-form-urlencoded")
        && body.contains(&b'=')
        && !matches!(body.trim_ascii_start(), [b'{' | b'[', ..])
}

/// Returns a body without the encoding of a form, which can put digits next to a token.
pub fn decoded_body(headers: &[Header], body: &[u8]) -> Vec<u8> {
    if is_form(headers, body) { percent_decode(body).collect() } else { body.to_vec() }
}

fn add_body(fields: &mut Fields, headers: &[Header], body: &[u8]) {
    if is_form(headers, body) && body.len() <= MAX_BYTES {
        add_form(fields, "body", &String::from_utf8_lossy(body));
    } else if !body.is_empty() {
        add(fields, "body", body);
    }
}

pub fn of_request(
    target: &str,
    headers: &[Header],
    body: &[u8],
    key: Option<&[u8]>,
) -> Arc<Fields> {
    let mut fields = Fields::new();
    for (index, segment) in path_of(target).split('/').skip(1).enumerate() {
        add(&mut fields, &format!("path{index}"), &Vec::from_iter(percent_decode_str(segment)));
    }
    add_form(&mut fields, "query", target.split_once('?').map_or("", |(_, query)| query));
    if let Some(key) = key {
        add(&mut fields, "idempotency-key", key);
    }
    add_body(&mut fields, headers, body);
    bounded(fields)
}

pub fn of_response(headers: &[Header], body: &[u8]) -> Arc<Fields> {
    let mut fields = Fields::new();
    let location = String::from_utf8_lossy(header(headers, "location").unwrap_or_default());
    if let Some(segment) = path_of(&location).rsplit('/').find(|segment| !segment.is_empty()) {
        add(&mut fields, "location", &Vec::from_iter(percent_decode_str(segment)));
    }
    add_body(&mut fields, headers, body);
    bounded(fields)
}

/// Hashes a request without regard to the order of its fields or to its multipart boundary.
pub fn fingerprint(target: &str, headers: &[Header], body: &[u8]) -> u64 {
    if let Ok(json) = serde_json::from_slice::<serde_json::Value>(body) {
        return FxBuildHasher.hash_one((target, json));
    }
    let mut parts = vec![body];
    if is_form(headers, body) {
        parts = body.split(|byte| *byte == b'&').collect();
        parts.sort_unstable();
    } else if header(headers, "content-type").is_some_and(|name| name.starts_with(b"multipart/")) {
        parts = body.split(|byte| *byte == b'\n').filter(|line| !line.starts_with(b"--")).collect();
    }
    FxBuildHasher.hash_one((target, parts))
}

pub fn of_sql(values: &[Vec<u8>]) -> Arc<Fields> {
    let mut fields = Fields::new();
    for (index, value) in values.iter().take(MAX_FIELDS).enumerate() {
        let text = binary_as_text(value);
        add(&mut fields, &format!("value{index}"), text.as_ref().map_or(value, String::as_bytes));
    }
    bounded(fields)
}

/// Converts an integer, a UUID or `jsonb` from PostgreSQL's binary format.
fn binary_as_text(value: &[u8]) -> Option<String> {
    if let Ok(text) = str::from_utf8(value) {
        if matches!(value, [1, b'{', .., b'}'] | [1, b'[', .., b']']) {
            return Some(text[1..].into());
        } else if !text.contains(char::is_control) {
            return None;
        }
    }
    Some(match value.len() {
        2 => i16::from_be_bytes(value.try_into().ok()?).to_string(),
        4 => i32::from_be_bytes(value.try_into().ok()?).to_string(),
        8 => i64::from_be_bytes(value.try_into().ok()?).to_string(),
        _ => {
            let hex = format!("{:032x}", u128::from_be_bytes(value.try_into().ok()?));
            [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
        }
    })
}
