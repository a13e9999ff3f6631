//! Decodes text files, and splits names into words.
//!
//! A file is UTF-8, unless a byte order mark says that it is UTF-16. No encoding is guessed.
//!
//! This crate is internal. Use the `sim` command.

use std::borrow::Cow;

/// A file that is neither UTF-8, nor UTF-16 with a byte order mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line} is not valid UTF-8")]
pub struct DecodeError {
    /// The first invalid line, from 1.
    pub line: usize,
}

struct Decoded<'a> {
    text: Cow<'a, str>,
    has_invalid_bytes: bool,
}

impl<'a> Decoded<'a> {
    fn of(bytes: &'a [u8]) -> Self {
        let (text, _, has_invalid_bytes) = encoding_rs::UTF_8.decode(bytes);
        Self { text, has_invalid_bytes }
    }
}

/// Returns the text of a file, without its byte order mark.
///
/// # Errors
/// Fails for an invalid byte. It also fails for NUL, because UTF-16 without a mark is often valid
/// UTF-8.
pub fn decode(bytes: &[u8]) -> Result<String, DecodeError> {
    let Decoded { text, has_invalid_bytes } = Decoded::of(bytes);
    let invalid = has_invalid_bytes.then(|| text.find(char::REPLACEMENT_CHARACTER)).flatten();
    match invalid.into_iter().chain(text.find('\0')).min() {
        Some(at) => Err(DecodeError { line: 1 + text[..at].matches('\n').count() }),
        None => Ok(text.into_owned()),
    }
}

/// Is like [`decode`], but keeps NUL and puts U+FFFD in the place of an invalid byte. It is for
/// files whose comments may be in any encoding.
#[must_use]
pub fn decode_lossy(bytes: &[u8]) -> String {
    Decoded::of(bytes).text.into_owned()
}

/// Returns the words of a name in lower case. A separator, or a capital after a letter in lower
/// case, starts a word.
#[must_use]
pub fn words(name: &str) -> Vec<String> {
    let mut spaced = String::new();
    for character in name.chars() {
        if character.is_uppercase() && spaced.ends_with(char::is_lowercase) {
            spaced.push(' ');
        }
        spaced.push(if character.is_alphanumeric() { character } else { ' ' });
    }
    spaced.split_whitespace().map(str::to_lowercase).collect()
}

/// Returns the form of a name that is equal in camel case, snake case and kebab case.
#[must_use]
pub fn letters(name: &str) -> String {
    name.chars().filter(char::is_ascii_alphanumeric).map(|c| c.to_ascii_lowercase()).collect()
}

/// Returns whether a word is an item of a list, whose items are separated by spaces.
#[must_use]
pub fn is_listed(list: &str, word: &str) -> bool {
    !word.is_empty() && list.contains(word) && list.split(' ').any(|item| item == word)
}

/// Returns whether a text contains an item of such a list.
#[must_use]
pub fn contains_any(text: &str, list: &str) -> bool {
    list.split(' ').any(|item| !item.is_empty() && text.contains(item))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "# Größe.\r\nseed = 1\n";

    #[test]
    fn a_byte_order_mark_selects_the_encoding() {
        let marked = format!("\u{feff}{TEXT}");
        let little = Vec::from_iter(marked.encode_utf16().flat_map(u16::to_le_bytes));
        let big = Vec::from_iter(marked.encode_utf16().flat_map(u16::to_be_bytes));
        for bytes in [TEXT.as_bytes(), marked.as_bytes(), &little, &big] {
            assert_eq!(decode(bytes).as_deref(), Ok(TEXT));
            assert_eq!(decode_lossy(bytes), TEXT);
        }
    }

    #[test]
    fn no_other_encoding_is_guessed() {
        assert_eq!(decode(b"a\n\xe9"), Err(DecodeError { line: 2 }));
        assert_eq!(decode_lossy(b"# \xe9\na"), "# \u{fffd}\na");
        assert_eq!(decode(b"a\0\n\0"), Err(DecodeError { line: 1 }));
        assert_eq!(decode("\u{fffd}".as_bytes()).as_deref(), Ok("\u{fffd}"));
    }
}
