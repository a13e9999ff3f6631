//! Recognizes IDs in the values and the names of fields.

use crate::content::{has_word, words};
use crate::history::Field;

const UUID_LENGTH: usize = 36;
/// A shorter text of letters and digits is more likely a code than a random ID.
const MIN_RANDOM_LENGTH: usize = 12;
const ID_WORDS: &[&str] = &[
    "code",
    "guid",
    "id",
    "identifier",
    "ids",
    "key",
    "location",
    "no",
    "nr",
    "number",
    "pk",
    "ref",
    "reference",
    "sid",
    "token",
    "uid",
    "ulid",
    "uuid",
];

fn is_uuid(bytes: &[u8]) -> bool {
    bytes.iter().enumerate().all(|(index, byte)| match index {
        8 | 13 | 18 | 23 => *byte == b'-',
        _ => byte.is_ascii_hexdigit(),
    })
}

/// Returns a value in the form in which IDs are compared, so that `7`, `"7"` and `"order-007"`
/// are equal.
pub fn normalized(field: &Field) -> Option<String> {
    let text = field.text()?.trim_matches('"');
    if ["", "null", "true", "false", "[]", "{}"].contains(&text) {
        return None;
    }
    if let Some(uuid) = text.as_bytes().windows(UUID_LENGTH).rfind(|bytes| is_uuid(bytes)) {
        return Some(String::from_utf8_lossy(uuid).to_ascii_lowercase());
    }
    let mut numbers = text
        .split(['-', '_', ':', '/', '#', '=', ' '])
        .filter(|part| part.contains(|letter: char| letter.is_ascii_digit()));
    Some(match numbers.next() {
        Some(number) if numbers.next().is_none() => number.trim_start_matches('0').into(),
        Some(_) | None => text.into(),
    })
}

/// Returns whether the name of a field says that it is an ID.
pub fn is_id_name(path: &str) -> bool {
    let last = words(path).pop().unwrap_or_default();
    has_word(&last, ID_WORDS) || (last.ends_with("id") && !last.ends_with("paid"))
}

/// Returns whether an ID looks like a UUID, a ULID or a hash.
pub fn is_random(id: &str) -> bool {
    id.len() >= MIN_RANDOM_LENGTH
        && id.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_".contains(letter))
        && id.contains(|letter: char| letter.is_ascii_alphabetic())
}
