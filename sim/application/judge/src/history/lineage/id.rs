//! Recognizes IDs in the values and the names of fields.

use crate::history::Field;

const UUID_LENGTH: usize = 36;
const DATE_LENGTH: usize = "20260131".len();
/// A shorter text of letters and digits is more likely a code than a random ID.
const MIN_RANDOM_LENGTH: usize = 12;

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
    let parts = text.split(['-', '_', ':', '/', '#', '=', ' ']);
    let parts: Vec<&str> =
        parts.filter(|part| part.contains(|letter: char| letter.is_ascii_digit())).collect();
    let id = match parts[..] {
        [only] => sequence_number(only).unwrap_or(only.trim_start_matches('0')),
        // The other numbers are a year or a date.
        [.., last] if parts.iter().all(|part| part.len() <= DATE_LENGTH) => {
            sequence_number(last).unwrap_or(text)
        }
        _ => text,
    };
    Some(id.into())
}

/// Returns the digits of a text such as `ORD040001`, if an advanced sequence can have given them.
fn sequence_number(text: &str) -> Option<&str> {
    let digits = text.trim_start_matches(char::is_uppercase).trim_start_matches('0');
    ((5..=7).contains(&digits.len()) && digits.bytes().all(|byte| byte.is_ascii_digit()))
        .then_some(digits)
}

/// Returns whether an ID looks like a UUID, a ULID or a hash.
pub fn is_random(id: &str) -> bool {
    id.len() >= MIN_RANDOM_LENGTH
        && id.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_".contains(letter))
        && id.contains(|letter: char| letter.is_ascii_alphabetic())
}
