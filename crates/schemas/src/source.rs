//! Reads schema files.

use std::io::Read;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::error::SchemaError;
use crate::limits::MAX_SCHEMA_BYTES;

/// The text of a file, with LF line endings.
pub fn read(path: &Path) -> Result<String, SchemaError> {
    let mut bytes = Vec::new();
    let limit = u64::try_from(MAX_SCHEMA_BYTES + 1).unwrap_or(u64::MAX);
    std::fs::File::open(path)
        .and_then(|file| file.take(limit).read_to_end(&mut bytes))
        .map_err(|error| SchemaError::Unreadable { source: error })?;
    if bytes.len() > MAX_SCHEMA_BYTES {
        return Err(SchemaError::TooLarge);
    }
    let text = seedlog_text::decode(&bytes)
        .map_err(|error| SchemaError::InvalidEncoding { line: error.line })?;
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    if text.trim().is_empty() {
        return Err(SchemaError::Empty);
    }
    Ok(text)
}

/// The absolute directory of a file.
pub fn directory(path: &Path) -> PathBuf {
    let parent = path.with_file_name(".");
    parent.canonicalize().unwrap_or(parent)
}

/// Parses JSON that may have comments, which Avro's Java parser allows.
pub fn parse_json(text: &str) -> Result<Value, SchemaError> {
    serde_json::from_str(text)
        .or_else(|_| serde_json::from_slice(&blank_comments(text, false)))
        .map_err(|error| SchemaError::InvalidJson { source: error })
}

/// Replaces C-style comments, and optionally string literals, with spaces. Positions are kept.
pub fn blank_comments(text: &str, strings_too: bool) -> Vec<u8> {
    let mut bytes = text.as_bytes().to_vec();
    let mut start = 0;
    while start < bytes.len() {
        let (opening, closing): (usize, &[u8]) = match bytes[start..] {
            [b'/', b'/', ..] => (2, b"\n"),
            [b'/', b'*', ..] => (2, b"*/"),
            [b'"', ..] => (1, b"\""),
            [b'\'', ..] => (1, b"'"),
            _ => {
                start += 1;
                continue;
            }
        };
        let is_string = opening == 1;
        let mut end = start + opening;
        while end < bytes.len() && !bytes[end..].starts_with(closing) {
            if is_string && bytes[end] == b'\n' {
                break;
            }
            end += if is_string && bytes[end] == b'\\' { 2 } else { 1 };
        }
        end = bytes.len().min(end + closing.len());
        if strings_too || !is_string {
            bytes[start..end].iter_mut().filter(|b| **b != b'\n').for_each(|b| *b = b' ');
        }
        start = end;
    }
    bytes
}
