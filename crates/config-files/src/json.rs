//! Prepares JSON, which may have comments, for the YAML parser.

use crate::location::{Location, Syntax};

/// Returns whether text starts like a JSON object, or like a list of objects.
pub fn recognizes(text: &str) -> bool {
    if !text.trim_start().starts_with(['{', '[', '/']) {
        return false;
    }
    let start: String = to_yaml(text).chars().filter(|c| !c.is_whitespace()).take(3).collect();
    ["{\"", "{}", "[{\""].iter().any(|it| start.starts_with(it))
}

/// Removes comments, tabs and escaped surrogates. The line numbers stay the same.
pub fn to_yaml(text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    let mut rest = text;
    let mut is_quoted = false;
    while let Some(c) = rest.chars().next() {
        let mut length = c.len_utf8();
        let starts_with = |starts: &[&str]| starts.iter().any(|it| rest.starts_with(it));
        match c {
            '/' if !is_quoted && starts_with(&["//"]) => {
                length = rest.find('\n').unwrap_or(rest.len())
            }
            '/' if !is_quoted && starts_with(&["/*"]) => {
                length = rest[2..].find("*/").map_or(rest.len(), |end| end + 4);
                plain.extend(rest[..length].matches('\n'));
            }
            '\\' if starts_with(&["\\ud", "\\uD"]) => {}
            '\\' if starts_with(&["\\\\", "\\\""]) => {
                length = 2;
                plain.push_str(&rest[..length]);
            }
            '\t' => plain.push(' '),
            _ => plain.push(c),
        }
        is_quoted ^= c == '"';
        rest = &rest[length..];
    }
    plain
}

/// Describes the line of a key. It can be replaced if it has one member with a scalar value.
pub fn describe(location: &mut Location, line: &str) {
    location.syntax = Syntax::Json;
    location.prefix.clear();
    if line.len() > 1000 {
        return;
    }
    let line = line.trim();
    let member = line.trim_end_matches(',').trim_end();
    let Some((key, rest)) = member.strip_prefix('"').and_then(|it| it.split_once('"')) else {
        return;
    };
    let value = rest.trim_start_matches([':', ' ']);
    location.is_string =
        value.starts_with('"') && value.ends_with('"') && value.matches('"').count() == 2;
    if location.is_string || !value.is_empty() && !value.contains(['"', '{', '}', '[', ']']) {
        location.prefix = format!("\"{key}\": ");
        location.suffix = line[member.len()..].to_owned();
    }
}
