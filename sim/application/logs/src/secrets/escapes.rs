//! Decodes the escapes of JSON, of string literals and of URLs, and maps the result to its source.

use std::ops::Range;

/// Stands for a quotation mark that was not escaped, and so starts or ends the decoded string.
pub const BOUNDARY: char = '\0';
const ENTITIES: [(&str, char); 7] = [
    ("&amp;", '&'),
    ("&lt;", '<'),
    ("&gt;", '>'),
    ("&quot;", '"'),
    ("&#34;", '"'),
    ("&#39;", '\''),
    ("&apos;", '\''),
];

enum Escape {
    Byte(u8),
    Character(char),
}

fn hex(text: &str, digits: Range<usize>) -> Option<u16> {
    u16::from_str_radix(text.get(digits).filter(|digits| !digits.starts_with('+'))?, 16).ok()
}

/// Returns the escape at the start of some text, and its length.
fn escape_at(text: &str) -> Option<(Escape, usize)> {
    let byte = |digits: Range<usize>| {
        Some((Escape::Byte(hex(text, digits.clone())?.try_into().ok()?), digits.end))
    };
    match text.as_bytes() {
        [b'%', ..] => byte(1..3),
        [b'\\', b'x', ..] => byte(2..4),
        [b'\\', b'u', ..] => {
            let second = hex(text, 8..12).filter(|_| text.get(6..8) == Some("\\u"));
            let units = [hex(text, 2..6)?].into_iter().chain(second);
            let character = char::decode_utf16(units).next()?.ok()?;
            Some((Escape::Character(character), 6 * character.len_utf16()))
        }
        [b'\\', b'n', ..] => Some((Escape::Byte(b'\n'), 2)),
        [b'\\', b'r', ..] => Some((Escape::Byte(b'\r'), 2)),
        [b'\\', b't', ..] => Some((Escape::Byte(b'\t'), 2)),
        [b'\\', next, ..] if next.is_ascii_punctuation() => Some((Escape::Byte(*next), 2)),
        _ => {
            let (entity, character) = ENTITIES.iter().find(|(name, _)| text.starts_with(name))?;
            Some((Escape::Character(*character), entity.len()))
        }
    }
}

/// Text without one level of escapes.
pub struct Decoded {
    pub text: String,
    /// For each escape, where it ends in that text and in the source.
    ends: Vec<(usize, usize)>,
}

impl Decoded {
    /// Returns `None` if the text has no escape.
    pub fn of(source: &str) -> Option<Decoded> {
        if !(source.contains('\\') || source.contains('%') || source.contains('&')) {
            return None;
        }
        let mut bytes = Vec::new();
        let mut ends = Vec::new();
        let mut copied = 0;
        for (at, first) in source.bytes().enumerate() {
            if matches!(first, b'\\' | b'%' | b'&')
                && at >= copied
                && let Some((escape, length)) = escape_at(&source[at..])
            {
                copy_unescaped(&source[copied..at], &mut bytes);
                match escape {
                    Escape::Byte(byte) => bytes.push(byte),
                    Escape::Character(character) => {
                        bytes.extend(character.encode_utf8(&mut [0; 4]).bytes());
                    }
                }
                copied = at + length;
                ends.push((bytes.len(), copied));
            }
        }
        ends.first()?;
        copy_unescaped(&source[copied..], &mut bytes);
        let mut text = String::with_capacity(bytes.len());
        for chunk in bytes.utf8_chunks() {
            text.push_str(chunk.valid());
            text.extend(chunk.invalid().iter().map(|_| '?'));
        }
        Some(Decoded { text, ends })
    }

    /// Returns the source of some characters, with their whole escapes.
    pub fn source_of(&self, place: Range<usize>) -> Range<usize> {
        let in_source = |at: usize| {
            let before = &self.ends[..self.ends.partition_point(|(end, _)| *end <= at)];
            before.last().map_or(at, |(end, source_end)| source_end + at - end)
        };
        in_source(place.start)..in_source(place.end)
    }
}

fn copy_unescaped(text: &str, bytes: &mut Vec<u8>) {
    bytes.extend(text.bytes().map(|byte| if byte == b'"' { 0 } else { byte }));
}
