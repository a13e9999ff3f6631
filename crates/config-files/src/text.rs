//! Reads the text of a file as a client would, and splits keys.

use seedlog_text::{decode_lossy, letters};

use crate::delivery::may_affect_delivery;
use crate::secret::is_key;
use crate::{Error, MAX_BYTES, SUPPORTED};

/// Returns the text of a file, with `\n` at the end of each line. An invalid byte is allowed
/// outside the delivery settings, as in a comment in Latin-1.
pub fn decode(bytes: &[u8]) -> Result<String, Error> {
    if bytes.len() > MAX_BYTES {
        let message = format!("the file is larger than {} MiB", MAX_BYTES >> 20);
        return Err(Error::new(None, message, "keep only the Kafka settings"));
    }
    let text = with_line_feeds(&decode_lossy(bytes));
    lines(&text).try_for_each(|(number, line)| check_line(number, line))?;
    Ok(text)
}

/// Returns the ASCII characters of a file that [`decode`] may refuse. They only serve to decide
/// whether that error concerns Kafka.
pub fn searchable(bytes: &[u8]) -> String {
    let mut text = decode_lossy(&bytes[..bytes.len().min(MAX_BYTES)]);
    text.retain(|c| c.is_ascii() && c != '\0');
    with_line_feeds(&text)
}

fn with_line_feeds(text: &str) -> String {
    let mut text = text.replace("\r\r\n", "\n").replace("\r\n", "\n").replace('\r', "\n");
    if !text.is_empty() && !text.ends_with('\n') {
        text.push('\n');
    }
    text
}

fn check_line(number: u32, line: &str) -> Result<(), Error> {
    let is_control = |byte: &u8| byte.is_ascii_control() && !byte.is_ascii_whitespace();
    if let Some(control) = line.bytes().find(is_control) {
        let cause = match control {
            b'\0' => "NUL bytes, as UTF-16 without a byte order mark does",
            b'\x1b' => "the color codes of a terminal",
            _ => "control characters",
        };
        let message = format!("the file is not text: it has {cause}");
        let fix = format!("save it as UTF-8 text, and {SUPPORTED}");
        return Err(Error::new(Some(number), message, fix));
    }
    let Some(character) = stray_character(line) else { return Ok(()) };
    let cause = match character {
        char::REPLACEMENT_CHARACTER => "a byte that is not UTF-8".to_owned(),
        _ => format!("the character U+{:04X}", u32::from(character)),
    };
    let message = format!("the setting has {cause}, which is read as a part of its name or value");
    Err(Error::new(Some(number), message, "type the line again with plain quotes and spaces"))
}

/// Finds a symbol outside ASCII in a setting that may affect delivery, such as a typographic quote
/// or a no-break space. With it, the client does not get the setting that the line seems to show.
fn stray_character(line: &str) -> Option<char> {
    if line.is_ascii() {
        return None;
    }
    let is_stray = |c: &char| !c.is_ascii() && !c.is_alphanumeric();
    let setting = line.split(" #").next()?;
    let name = setting.split_inclusive(['=', ':', '＝', '：']).next()?;
    let value = setting[name.len()..].trim_ascii();
    let key = String::from_iter(name.chars().filter(|c| !is_stray(c) && !"\"'=:".contains(*c)));
    let key = key.trim().trim_start_matches("export ").trim_start_matches("- ");
    if !is_key(key) || !may_affect_delivery(key) {
        return None;
    }
    // An application may have a message for its users under a key such as `retry.hint`.
    let is_prose = value.contains(|c: char| c == ' ' || !c.is_ascii() && c.is_alphabetic());
    if is_prose { name } else { setting }.chars().find(is_stray)
}

/// Returns each line with its number.
pub fn lines(text: &str) -> impl Iterator<Item = (u32, &str)> {
    (1..).zip(text.lines())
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

pub fn starts_with_any(text: &str, words: &str) -> bool {
    words.split(' ').any(|word| text.starts_with(word))
}

/// Returns the last component of a path.
pub fn base_name(path: &str) -> &str {
    path.rsplit(['/', '\\']).next().unwrap_or(path)
}
