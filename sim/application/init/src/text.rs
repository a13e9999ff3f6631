//! Searches names and source code.

use regex_lite::{Captures, Regex};
use seedlog_text::is_listed;

/// A regular expression that is compiled once. Its parts are concatenated.
macro_rules! regex {
    ($($part:literal),+ $(,)?) => {{
        static REGEX: std::sync::LazyLock<regex_lite::Regex> = std::sync::LazyLock::new(|| {
            regex_lite::Regex::new(concat!($($part),+)).expect("the pattern is valid")
        });
        &*REGEX
    }};
}
pub(crate) use regex;

/// Returns the text of a group, which is empty if the group did not match.
pub fn group<'a>(captures: &Captures<'a>, index: usize) -> &'a str {
    captures.get(index).map_or("", |found| found.as_str())
}

/// Returns the text from the end of a match.
pub fn after<'a>(captures: &Captures<'_>, text: &'a str) -> &'a str {
    &text[captures.get(0).map_or(0, |found| found.end())..]
}

/// Returns the first group that took part in each match.
pub fn capture_all<'a>(regex: &Regex, text: &'a str) -> impl Iterator<Item = &'a str> {
    let matches = regex.captures_iter(text);
    matches.filter_map(|captures| Some(captures.iter().skip(1).flatten().next()?.as_str()))
}

pub fn capture<'a>(regex: &Regex, text: &'a str) -> Option<&'a str> {
    capture_all(regex, text).next()
}

/// Returns the words of a name in lower case.
/// A capital also starts one after a digit, as in `s3Url`.
pub fn words(name: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut rest = name;
    while let Some(start) = rest.find(|next: char| next.is_ascii_alphanumeric()) {
        let word = &rest[start..];
        rest = word
            .trim_start_matches(|next: char| next.is_ascii_uppercase())
            .trim_start_matches(|next: char| next.is_ascii_lowercase() || next.is_ascii_digit());
        words.push(word[..word.len() - rest.len()].to_ascii_lowercase());
    }
    words
}

pub fn has_word(name: &str, list: &str) -> bool {
    words(name).iter().any(|word| is_listed(list, word))
}

pub fn ends_with_word(name: &str, list: &str) -> bool {
    words(name).last().is_some_and(|word| is_listed(list, word))
}

/// Counts the distinctive words of a name that occur in a text, in the singular or the plural.
pub fn shared_words(name: &str, text: &str) -> usize {
    let common = "topic topics event events kafka api service post get put token";
    let text = text.to_lowercase();
    let mut words = words(name);
    words.retain(|word| word.len() > 2 && !is_listed(common, word));
    words.iter().filter(|word| text.contains(word.strip_suffix(['s', 'd']).unwrap_or(word))).count()
}

pub fn head(text: &str, bytes: usize) -> &str {
    &text[..text.floor_char_boundary(bytes)]
}

pub fn tail(text: &str, bytes: usize) -> &str {
    &text[text.floor_char_boundary(text.len().saturating_sub(bytes))..]
}

/// Returns the text up to the bracket that closes one that was opened before it.
pub fn until_closed(text: &str) -> &str {
    let mut depth = 0;
    for (at, byte) in text.bytes().enumerate() {
        match byte {
            b'(' | b'{' => depth += 1,
            b')' | b'}' if depth == 0 => return &text[..at],
            b')' | b'}' => depth -= 1,
            _ => {}
        }
    }
    text
}

/// Splits code after each separator that is outside all brackets.
pub fn split_outside<'a>(text: &'a str, separators: &str) -> Vec<&'a str> {
    let mut depth = 0_usize;
    let mut angle_depth = 0_usize;
    let parts = text.split_inclusive(|character| {
        match character {
            '(' | '{' | '[' => depth += 1,
            ')' | '}' | ']' => depth = depth.saturating_sub(1),
            '<' if depth == 0 => angle_depth += 1,
            '>' if depth == 0 => angle_depth = angle_depth.saturating_sub(1),
            _ => {}
        }
        depth == 0 && angle_depth == 0 && separators.contains(character)
    });
    parts.map(|part| part.trim().trim_end_matches([',', ';'])).collect()
}

/// Removes the later copies of each item.
pub fn distinct<T: PartialEq>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut kept = Vec::new();
    for item in items {
        if !kept.contains(&item) {
            kept.push(item);
        }
    }
    kept
}

/// Returns one short line without anything that a terminal or a TOML parser would interpret.
pub fn inert(text: &str) -> String {
    const MAX_BYTES: usize = 400;
    let plain = regex!(r"\x1b\[[0-9;?]*[A-Za-z]").replace_all(text, "");
    let parts = plain.split(|next: char| !next.is_ascii_graphic() && !next.is_alphanumeric());
    let line = parts.filter(|part| !part.is_empty()).collect::<Vec<_>>().join(" ");
    if line.len() > MAX_BYTES { format!("{}...", head(&line, MAX_BYTES)) } else { line }
}
