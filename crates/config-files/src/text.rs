//! Decodes a file, and undoes the substitutions of word processors and terminals.

use encoding_rs::{Encoding, UTF_16BE, UTF_16LE, WINDOWS_1252};

use crate::{Error, MAX_BYTES, SUPPORTED};

/// Returns the text of a file, with `\n` at the end of each line.
pub fn decode(bytes: &[u8]) -> Result<String, Error> {
    if bytes.len() > MAX_BYTES {
        let message = format!("the file is larger than {} MiB", MAX_BYTES >> 20);
        return Err(Error::new(None, message, "keep only the Kafka settings"));
    }
    if let Some(text) = plain_text(bytes) {
        return Ok(text.to_owned());
    }
    // The DOS end-of-file mark.
    let bytes = bytes.strip_suffix(b"\x1a").unwrap_or(bytes);
    let encoding = match (Encoding::for_bom(bytes), bytes) {
        (Some((encoding, _)), _) => Some(encoding),
        (None, [1..=255, 0, _, 0, ..]) => Some(UTF_16LE),
        (None, [0, 1..=255, 0, _, ..]) => Some(UTF_16BE),
        (None, _) => std::str::from_utf8(bytes).is_err().then_some(WINDOWS_1252),
    };
    let text = match encoding {
        Some(encoding) => encoding.decode(bytes).0,
        None => String::from_utf8_lossy(bytes),
    };
    let text = normalize(&text.replace("\r\r\n", "\n").replace("\r\n", "\n"));
    let is_binary = |c: char| c.is_ascii_control() && !"\t\n".contains(c);
    let binary = lines(&text).find(|(_, line)| line.contains(is_binary)).map(|(line, _)| line);
    match binary {
        Some(line) => {
            let message = "the file is not text: it has control characters";
            Err(Error::new(Some(line), message, format!("save it as UTF-8 text, and {SUPPORTED}")))
        }
        None => Ok(without_fences(&text)),
    }
}

/// Returns text that needs no correction, as most files do not.
fn plain_text(bytes: &[u8]) -> Option<&str> {
    let is_plain =
        bytes.iter().all(|byte| matches!(byte, b'\t' | b'\n' | b' '..=b'_' | b'a'..=b'~'));
    std::str::from_utf8(bytes).ok().filter(|text| is_plain && text.ends_with('\n'))
}

/// Blanks the fences of a Markdown code block.
fn without_fences(text: &str) -> String {
    let is_fence = |line: &str| line.trim_start().starts_with("```");
    text.lines().flat_map(|line| [if is_fence(line) { "" } else { line }, "\n"]).collect()
}

fn normalize(text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        match c {
            '\r' => plain.push('\n'),
            '\t' | '\n' => plain.push(c),
            // This joins the parts of an emoji.
            '\u{200d}' if !plain.ends_with(|last: char| last.is_ascii()) => plain.push(c),
            '\u{feff}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{ad}' => {}
            // A terminal's color code.
            '\x1b' if chars.peek() == Some(&'[') => drop(chars.find(char::is_ascii_alphabetic)),
            '“' | '”' | '„' => plain.push('"'),
            // An apostrophe inside a word would end a quoted YAML string.
            '’' if plain.ends_with(char::is_alphabetic)
                && chars.peek().is_some_and(|next| next.is_alphabetic()) =>
            {
                plain.push(c);
            }
            '‘' | '’' => plain.push('\''),
            '\u{2010}'..='\u{2014}' | '\u{2212}' => plain.push('-'),
            // The full-width forms of ASCII.
            '\u{ff01}'..='\u{ff5e}' => plain.extend(char::from_u32(u32::from(c) - 0xfee0)),
            _ if c.is_whitespace() => plain.push(' '),
            _ => plain.push(c),
        }
    }
    plain
}

/// Returns each line with its number.
pub fn lines(text: &str) -> impl Iterator<Item = (u32, &str)> {
    (1..).zip(text.lines())
}

/// Returns the lower-case letters and digits of a name, to compare its different spellings.
pub fn letters(name: &str) -> String {
    name.chars().filter(char::is_ascii_alphanumeric).map(|c| c.to_ascii_lowercase()).collect()
}

/// Returns the segments of a dotted key. A segment in brackets keeps its dots.
pub fn segments(key: &str) -> Vec<&str> {
    let mut found = Vec::new();
    let mut rest = key;
    while !rest.is_empty() {
        let (segment, after) = match rest.strip_prefix('[') {
            Some(inner) => inner.split_once(']').unwrap_or((inner, "")),
            None => rest.split_at(rest.find(['.', '[']).unwrap_or(rest.len())),
        };
        found.push(segment);
        rest = after.strip_prefix('.').unwrap_or(after);
    }
    found
}

/// Returns the form of a key that is equal for all spellings that Spring accepts.
pub fn relaxed(key: &str) -> String {
    segments(key).into_iter().map(letters).collect::<Vec<_>>().join(".")
}

/// Returns the words of a key in lower case. A separator or a capital starts a word.
pub fn words(key: &str) -> Vec<String> {
    let mut spaced = String::new();
    let mut follows_lower_case = false;
    for c in key.chars() {
        if c.is_ascii_uppercase() && follows_lower_case {
            spaced.push(' ');
        }
        follows_lower_case = c.is_ascii_lowercase();
        spaced.push(if c.is_ascii_alphanumeric() { c.to_ascii_lowercase() } else { ' ' });
    }
    spaced.split_whitespace().map(str::to_owned).collect()
}

/// Returns whether a list with spaces between its items has a word.
pub fn is_listed(list: &str, word: &str) -> bool {
    list.contains(word) && list.split(' ').any(|it| it == word)
}

/// Returns whether text contains one of the space-separated words.
pub fn contains_any(text: &str, words: &str) -> bool {
    words.split(' ').any(|word| text.contains(word))
}

pub fn starts_with_any(text: &str, words: &str) -> bool {
    words.split(' ').any(|word| text.starts_with(word))
}

/// Returns the last component of a path.
pub fn base_name(path: &str) -> &str {
    path.rsplit(['/', '\\']).next().unwrap_or(path)
}
