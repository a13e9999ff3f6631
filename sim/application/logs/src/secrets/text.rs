//! Finds secrets in settings, records and URLs. A template is not valid in its format until it is
//! filled in, so one scanner reads the assignments of YAML, properties, JSON, INI, TOML and XML.

use std::cmp::Reverse;
use std::ops::Range;

use seedlog::collections::CompactSort as _;

use super::names::{Sensitivity, names_webhook, remote_path};

/// A user name of this length in a URL without a password is an access token.
const MIN_ACCESS_TOKEN: usize = 20;
/// With these schemes, it is one at any length.
const TOKEN_SCHEMES: [&str; 7] = ["http", "https", "ws", "wss", "nats", "redis", "rediss"];
/// In a document, a shorter value is a secret only if its name leaves no doubt.
const MIN_POSSIBLE_SECRET: usize = 8;
const QUOTES: [char; 2] = ['"', '\''];
const BLANKS: [char; 2] = [' ', '\t'];

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Source {
    Argument,
    Document,
}

/// The place of a secret.
pub struct Span {
    pub label: String,
    pub bytes: Range<usize>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Layout {
    /// The name starts a line, after this many bytes.
    Line {
        indent: usize,
    },
    /// The assignment is one of several in a line, and its value ends at one of these characters.
    Inline {
        ends: &'static str,
    },
    Element,
}

struct Assignment<'a> {
    name: &'a str,
    /// The text from the value on.
    rest: &'a str,
    layout: Layout,
}

pub fn is_in_name(character: char) -> bool {
    character.is_ascii_alphanumeric() || matches!(character, '.' | '_' | '-')
}

/// Returns the bytes of `part`, which is a slice of `text`.
pub fn range_in(text: &str, part: &str) -> Range<usize> {
    let start = part.as_ptr().addr() - text.as_ptr().addr();
    start..start + part.len()
}

fn span(text: &str, label: &str, value: &str) -> Span {
    Span { label: label.into(), bytes: range_in(text, value) }
}

pub fn until<'a>(text: &'a str, ends: &str) -> &'a str {
    text.split(|character| ends.contains(character)).next().unwrap_or(text)
}

/// Returns the content of the string literal at the start of some text.
fn quoted(text: &str) -> Option<&str> {
    let quote =
        ["\"\"\"", "'''", "\"", "'", "\\\""].into_iter().find(|mark| text.starts_with(mark))?;
    let content = &text[quote.len()..];
    let mut characters = content.char_indices();
    while let Some((at, character)) = characters.next() {
        let is_doubled = quote == "'" && content[at..].starts_with("''");
        if content[at..].starts_with(quote) && !is_doubled {
            return Some(&content[..at]);
        } else if is_doubled || (character == '\\' && quote != "'") {
            characters.next();
        }
    }
    Some(until(content, "\r\n"))
}

/// Returns the parts of a value without quotation marks that fills a line or continues after it.
pub fn line_values(rest: &str, indent: usize) -> Vec<&str> {
    let first = until(rest, "\r\n").trim_end();
    let is_block = first.starts_with(['|', '>']) && until(first, " ").len() <= "|2-".len();
    let mut values = Vec::new();
    if !is_block && !first.starts_with("# ") {
        values.push(first);
        // Only some formats have comments after a value, or YAML's anchors and tags before it.
        values.extend(first.split_once(" #").or(first.split_once(" ;")).map(|(value, _)| value));
        if let Some((_, value)) = first.split_once(' ').filter(|_| first.starts_with(['&', '!'])) {
            values.push(quoted(value).unwrap_or(value));
        }
    }
    let mut is_continued = first.ends_with('\\');
    for line in rest.lines().skip(1) {
        let item = line.trim_start_matches([' ', '\t', '-']);
        let is_deeper = line.len() - item.len() > indent || item.is_empty();
        let is_mapping = item.contains(": ") || item.ends_with(':') || item.starts_with('#');
        if !(is_continued || (is_deeper && (is_block || !is_mapping))) {
            break;
        }
        values.push(quoted(item).filter(|_| !is_block).unwrap_or(item));
        is_continued = line.ends_with('\\');
    }
    values
}

impl<'a> Assignment<'a> {
    /// Reads the text around a `=`, a `:`, or the `>` of a start tag.
    fn at(text: &'a str, at: usize) -> Option<Assignment<'a>> {
        let after = &text[at + 1..];
        if text[at..].starts_with('>') {
            let tag = text[text[..at].rfind(['<', '>'])?..at].strip_prefix('<')?;
            let name = until(tag, " \t\r\n");
            let element = Assignment { name, rest: after.trim_start(), layout: Layout::Element };
            return (tag.starts_with(char::is_alphabetic) && !tag.ends_with('/'))
                .then_some(element);
        }
        let key = text[..at].trim_end_matches([' ', '\t', '"', '\'', '\\', ']']);
        let before = key.trim_end_matches(is_in_name);
        let name = &key[before.len()..];
        let previous = before.trim_end_matches([' ', '\t', '-']);
        let starts_line = previous.is_empty() || previous.ends_with('\n');
        let is_colon = text[at..].starts_with(':');
        // A colon also separates a host from its port, and the parts of a URL or a Redis key.
        if is_colon && key.len() == at && !after.starts_with([' ', '\t', '\r', '\n', '"', '\'']) {
            let is_port = until(after, "/,\r\n").parse::<u16>().is_ok();
            let is_property = starts_line && text.contains('\n');
            if is_port || !is_property {
                return None;
            }
        }
        let layout = if starts_line {
            Layout::Line { indent: before.len() - previous.len() }
        } else {
            Layout::Inline { ends: if is_colon { ",}\r\n\"'" } else { " &;\r\n\"'" } }
        };
        Some(Assignment { name, rest: after.trim_start_matches(BLANKS), layout })
    }

    /// Returns the value, or the items of a list. The members of an object have their own names.
    fn values(&self) -> Vec<&'a str> {
        let rest = self.rest;
        let is_object = rest.strip_prefix('{').is_some_and(|members| {
            members.trim_start().starts_with('}') || until(members, "}").contains([':', '='])
        });
        match self.layout {
            Layout::Element => match rest.strip_prefix("<![CDATA[") {
                Some(data) => data.split("]]>").take(1).collect(),
                None => vec![until(rest, "<").trim_end()],
            },
            _ if is_object => Vec::new(),
            _ if let Some(value) = quoted(rest) => vec![value],
            _ if let Some(list) = rest.strip_prefix('[').filter(|list| list.contains(']')) => {
                let items = until(list, "]{").split(',');
                items.map(|item| item.trim().trim_matches(QUOTES)).collect()
            }
            Layout::Line { indent } => line_values(rest, indent),
            Layout::Inline { ends } => until(rest, ends).trim_end().split("</").take(1).collect(),
        }
    }

    /// Returns the name that it gives to the next value, as in `<entry key="password">`.
    fn name_for(&self, next: &Assignment<'a>) -> Option<&'a str> {
        let is_attribute = self.layout != Layout::Element
            && next.layout == Layout::Element
            && !self.rest[..self.rest.len().saturating_sub(next.rest.len())].contains('<');
        let is_pair = ["name", "key"].iter().any(|name| self.name.eq_ignore_ascii_case(name))
            && (is_attribute || next.name.eq_ignore_ascii_case("value"));
        is_pair.then(|| self.values().first().copied())?
    }
}

fn assigned_values(text: &str, source: Source) -> Vec<Span> {
    let separators = text.match_indices(['=', ':', '>']);
    let mut all = separators.filter_map(|(at, _)| Assignment::at(text, at)).peekable();
    let mut spans = Vec::new();
    while let Some(assignment) = all.next() {
        if let Some(next) = all.peek_mut()
            && let Some(name) = assignment.name_for(next)
        {
            next.name = name;
            continue;
        }
        let sensitivity = match source {
            Source::Argument => {
                Sensitivity::of_setting(assignment.name, until(assignment.rest, " ,&;\n"))
            }
            Source::Document => Sensitivity::of(assignment.name),
        };
        let min_length = match sensitivity {
            Sensitivity::Public => continue,
            Sensitivity::Possible if source == Source::Document => MIN_POSSIBLE_SECRET,
            Sensitivity::Possible | Sensitivity::Certain => 1,
        };
        let values = assignment.values().into_iter().filter(|value| value.len() >= min_length);
        spans.extend(values.map(|value| span(text, assignment.name, value)));
    }
    spans
}

/// Returns the value in a line such as `requirepass x`.
fn directive(text: &str, line: &str) -> Option<Span> {
    let (name, value) = line.trim().split_once(BLANKS)?;
    let value = value.trim_start();
    let is_word = !value.contains(BLANKS) && !value.starts_with(['=', ':', '{']);
    let value = quoted(value).or(is_word.then_some(value))?;
    let is_secret = name.chars().all(is_in_name) && Sensitivity::of(name) == Sensitivity::Certain;
    is_secret.then(|| span(text, name, value))
}

/// Returns the password in `user:password@host`, where the `@` is at a byte.
pub fn url_password(text: &str, at: usize, source: Source) -> Option<Span> {
    // A password may contain `@`, so only the last one before the host counts.
    let host = until(&text[at + 1..], " \t\r\n\"/?,");
    let word = text[..at].rsplit([' ', '\t', '\n', '"']).next()?;
    let user = match word.rsplit_once("://") {
        Some((_, user)) => user,
        // Without a scheme, a document more likely has an email address.
        None if source == Source::Document && !host.starts_with("tcp(") => return None,
        None => word.split_once('=').map_or(word, |(_, user)| user),
    };
    let is_token = word.rsplit_once("://").is_some_and(|(scheme, _)| {
        user.len() >= MIN_ACCESS_TOKEN || TOKEN_SCHEMES.iter().any(|name| scheme.ends_with(name))
    });
    let password = match user.split_once(':') {
        Some((name, password)) if !name.contains('/') && !user.contains('?') => password,
        // Oracle writes a login as `user/password@host:port`.
        None if !word.contains("://") && host.contains(':') && !host.starts_with("sha") => {
            user.split_once('/')?.1
        }
        None if is_token && !user.contains('/') => user,
        _ => return None,
    };
    (!host.contains('@')).then(|| span(text, "the password in a URL", password))
}

/// Returns the path of the URL that starts at a byte, if it or its name is that of a webhook.
fn webhook_path(text: &str, at: usize) -> Option<Span> {
    let url = until(&text[at..], " \t\r\n\"'<,");
    let path = remote_path(url).filter(|path| path.len() >= MIN_POSSIBLE_SECRET)?;
    let name = text[..at].rsplit(|character| !is_in_name(character)).find(|word| !word.is_empty());
    (names_webhook(url) || name.is_some_and(names_webhook))
        .then(|| span(text, "the path of a webhook", path))
}

/// Returns the secrets in some text, in order. They may overlap.
pub fn spans(text: &str, source: Source) -> Vec<Span> {
    let mut spans = assigned_values(text, source);
    spans.extend(text.match_indices('@').filter_map(|(at, _)| url_password(text, at, source)));
    spans.extend(text.match_indices("http").filter_map(|(at, _)| webhook_path(text, at)));
    for (start, _) in text.match_indices("-----BEGIN") {
        let block = &text[start..];
        // The first and the last line each have the dashes twice.
        let last = block.match_indices("-----").nth(3);
        let end = last.map_or(block.len(), |(at, dashes)| at + dashes.len());
        spans.push(span(text, "a PEM block", &block[..end]));
    }
    let lower = text.to_ascii_lowercase();
    for (at, words) in
        lower.match_indices("password '").chain(lower.match_indices("identified by '"))
    {
        let literal = quoted(&text[at + words.len() - 1..]);
        spans.extend(literal.map(|value| span(text, "the password in an SQL statement", value)));
    }
    if source == Source::Document {
        spans.extend(text.lines().filter_map(|line| directive(text, line)));
    }
    spans.compact_sort_by_key(|span| (span.bytes.start, Reverse(span.bytes.end)));
    spans
}
