//! Parses Java properties, with the additions of librdkafka's and kcat's files.
//!
//! As in Java, only the spaces of ASCII separate a key from its value.

use std::sync::Arc;

use seedlog_text::words;

use crate::delivery::may_affect_delivery;
use crate::location::{Location, Pair, Syntax};
use crate::model::{Error, Note, Origin};
use crate::secret::{is_key, is_secret_name, quotable};
use crate::text::lines;

/// The pairs under one `[section]` header, or between two of Spring's `#---` separators.
#[derive(Default)]
pub struct Section {
    /// The header in lower case, and its line.
    pub header: Option<(u32, String)>,
    pub pairs: Vec<Pair>,
}

/// The sections of a file, and what was skipped or interpreted.
#[derive(Default)]
pub struct Parsed {
    pub sections: Vec<Section>,
    pub notes: Vec<Note>,
}

const MAX_LINES: usize = 50_000;

pub const TEMPLATE: &str =
    "skipped: a template directive; all of its branches are read, so render the template first";
const NOT_A_SETTING: &str = "skipped: expected `name=value`";
const BROKEN: &str = "skipped: this looks like a part of the previous value; \
    end the previous line with `\\`, and put no space after it";
const COMMENT: &str = "the comment after the value was ignored, but Kafka reads it as a part of \
    the value; move it to its own line";
const QUOTES: &str = "the quotes around the value were ignored, but Kafka reads them as a part \
    of the value; remove them";

/// Refuses a file with too many lines.
pub fn check_length(bytes: &[u8]) -> Result<(), Error> {
    if bytes.split(|byte| *byte == b'\n').nth(MAX_LINES + 1).is_none() {
        return Ok(());
    }
    let message = format!("the file has more than {MAX_LINES} lines");
    Err(Error::new(None, message, "keep only the Kafka settings"))
}

pub fn parse(file: &Arc<str>, text: &str) -> Result<Parsed, Error> {
    check_length(text.as_bytes())?;
    let mut parsed = Parsed::default();
    let at = |line| Origin::Line { file: file.clone(), line };
    let mut notes = Vec::new();
    let mut section = Section::default();
    let mut lines = lines(text);
    while let Some((number, line)) = lines.next() {
        let trimmed = line.trim_ascii();
        if trimmed.starts_with("<<<<<<<") {
            let message = "the file has an unresolved merge conflict";
            return Err(Error::new(Some(number), message, "keep one of the two versions"));
        }
        if trimmed.starts_with("{%") || trimmed.starts_with("{{") {
            parsed.notes.push(directive(at(number), trimmed));
            continue;
        }
        if trimmed.strip_suffix('{').is_some_and(|name| is_key(name.trim_ascii_end())) {
            let message =
                "the file has `name { .. }` blocks, as in HOCON or JAAS, which are not read";
            let fix = "copy the Kafka settings to a file with one `name=value` on each line";
            return Err(Error::new(Some(number), message, fix));
        }
        let header = header(trimmed).map(|name| (number, name.to_ascii_lowercase()));
        if header.is_some() || ["#---", "!---"].contains(&line.trim_ascii_end()) {
            let next = Section { header, pairs: Vec::new() };
            parsed.sections.push(std::mem::replace(&mut section, next));
        } else if !is_comment(trimmed) {
            let mut logical = String::new();
            let mut part = line.trim_ascii_start();
            while (part.len() - part.trim_end_matches('\\').len()) % 2 == 1 {
                logical.push_str(&part[..part.len() - 1]);
                part = lines.next().map_or("", |(_, next)| next.trim_ascii_start());
            }
            logical.push_str(part);
            match pair(file, &logical, number, &mut notes) {
                Some(pair) if !continues(section.pairs.last(), &pair) => section.pairs.push(pair),
                Some(_) => parsed.notes.push(skipped(at(number), &logical, BROKEN)),
                None => parsed.notes.push(skipped(at(number), &logical, NOT_A_SETTING)),
            }
        }
    }
    parsed.sections.push(section);
    let note =
        |(line, text): (u32, &str)| Note { origin: at(line), unread: None, text: text.into() };
    parsed.notes.extend(notes.into_iter().map(note));
    Ok(parsed)
}

/// Returns the note about a line that controls a template, and may add or remove any setting.
pub fn directive(origin: Origin, line: &str) -> Note {
    let body = line.trim_start_matches(['{', '%', '-', ' ']);
    let is_harmless = (body.starts_with("/*")
        || body.starts_with("end")
        || words(body).iter().any(|it| it == "labels" || it == "annotations"))
        && !may_affect_delivery(body);
    Note { origin, unread: (!is_harmless).then(String::new), text: TEMPLATE.to_owned() }
}

fn skipped(origin: Origin, line: &str, text: &str) -> Note {
    let key = line.split('=').next().unwrap_or(line);
    let is_unread =
        may_affect_delivery(key) || key.starts_with("include ") || key.starts_with(['$', '<']);
    let name = if key.contains('.') || is_single_word(key) { quotable(key) } else { "" };
    Note { origin, unread: is_unread.then(|| name.to_owned()), text: text.to_owned() }
}

/// Returns whether a trimmed line is blank or a comment.
pub fn is_comment(line: &str) -> bool {
    line.is_empty() || line.starts_with(['#', '!', ';']) || line.starts_with("//")
}

fn header(line: &str) -> Option<&str> {
    let (name, rest) = line.strip_prefix('[')?.split_once(']')?;
    is_comment(rest.trim_ascii()).then_some(name.trim_ascii())
}

/// Returns whether a pair is really the rest of a credential whose continuation is broken.
fn continues(previous: Option<&Pair>, pair: &Pair) -> bool {
    let is_unfinished = |it: &Pair| {
        let is_jaas = it.value.contains("LoginModule") && !it.value.ends_with(';');
        is_jaas || is_secret_name(&it.key) && it.value.is_empty()
    };
    previous.is_some_and(is_unfinished) && !pair.key.contains('.') && !is_single_word(&pair.key)
}

/// Returns whether a key is one of Kafka's few setting names without a dot.
pub fn is_single_word(key: &str) -> bool {
    ["acks", "retries", "listeners", "partitioner", "topic", "topics", "debug"].contains(&key)
}

fn pair(
    file: &Arc<str>,
    line: &str,
    number: u32,
    notes: &mut Vec<(u32, &'static str)>,
) -> Option<Pair> {
    let option = ["-X ", "-X", "export "].iter().find_map(|start| line.strip_prefix(start));
    let body = option.unwrap_or(line).trim_ascii_start();
    let mut is_escaped = false;
    let end = body.find(|c: char| {
        let is_end = !is_escaped && (c == '=' || c == ':' || c.is_ascii_whitespace());
        is_escaped = !is_escaped && c == '\\';
        is_end
    })?;
    let key = unescape(&body[..end]);
    let key = unquote(&key).unwrap_or(&key).to_owned();
    let rest = body[end..].trim_ascii_start();
    let after_separator = rest.strip_prefix(['=', ':']);
    let raw = after_separator.unwrap_or(rest).trim_ascii_start();
    // Without these checks, a pasted passphrase or Base64 text would become a key.
    let is_name = key.contains('.') || is_single_word(&key);
    let is_plausible = match after_separator {
        Some(_) => is_name || !(raw.is_empty() || raw.starts_with('=')),
        None => is_name && !raw.is_empty(),
    };
    // Quarkus has keys such as `%dev,test.a."b.c".d`.
    let is_legal =
        is_key(&key) || is_name && is_key(&key.trim_start_matches('%').replace([',', '"'], ""));
    if !is_legal || !is_plausible {
        return None;
    }
    let location = Location::new(file, number, Syntax::Properties, &line[..line.len() - raw.len()]);
    let mut value = raw.trim_ascii_end();
    if !is_secret_name(&key) {
        let comment = [" #", "\t#", " //", " ; "].iter().filter_map(|it| value.find(it)).min();
        if let Some(at) = comment {
            value = value[..at].trim_ascii_end();
            notes.push((number, COMMENT));
        }
        if let Some(inner) = unquote(value) {
            value = inner;
            if option.is_none() {
                notes.push((number, QUOTES));
            }
        }
    }
    Some(Pair { key, value: unescape(value), location })
}

fn unquote(text: &str) -> Option<&str> {
    ['"', '\''].into_iter().find_map(|quote| {
        text.strip_prefix(quote)?.strip_suffix(quote).filter(|inner| !inner.contains(quote))
    })
}

fn unescape(text: &str) -> String {
    let mut plain = String::new();
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        if c != '\\' {
            plain.push(c);
            continue;
        }
        let escaped = chars.next();
        let code = chars.as_str().get(..4).and_then(|hex| u32::from_str_radix(hex, 16).ok());
        match (escaped, code) {
            (Some('t'), _) => plain.push('\t'),
            (Some('n'), _) => plain.push('\n'),
            (Some('r'), _) => plain.push('\r'),
            (Some('f'), _) => plain.push('\x0c'),
            (Some('u'), Some(code)) => {
                plain.push(char::from_u32(code).unwrap_or(char::REPLACEMENT_CHARACTER));
                chars.nth(3);
            }
            (other, _) => plain.extend(other),
        }
    }
    plain
}
