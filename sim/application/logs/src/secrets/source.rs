//! Finds what may be a secret in source code.
//!
//! Nothing shows that the last argument of `connect(url, "shop", "letmein")` is a password. So each
//! string literal counts as one, unless its place or its content shows that it is something else.

use seedlog_text::{letters, words};

use super::detector::places_in;
use super::names::{Sensitivity, is_public_value, names_certain_secret, names_secret};
use super::text::is_in_name;
use super::{MIN_LENGTH, named};
use crate::text::is_listed;

/// Those that may enclose several lines come first.
const QUOTES: [&str; 5] = ["\"\"\"", "'''", "`", "\"", "'"];
const MULTILINE_QUOTES: usize = 3;
/// The first argument of these functions is a message, or the name of a topic or a field.
const PUBLIC_FIRST_ARGUMENTS: &str = "produce send publish subscribe producerrecord get getenv \
    getstring getproperty put setproperty print println printf log debug info warn warning \
    errorf fatal fatalf panic require import";
/// The last words of the fields whose value is one of a few alternatives.
const CHOICE_FIELDS: &str = "type kind event action op operation command cmd method status state \
    step stage phase mode channel source category class reason result outcome priority severity \
    level tier plan currency country region locale language format schema version entity \
    resource table topic subject";
/// These may follow such a word, as in `eventName` or `__TypeId__`.
const SUFFIXES: &str = "id name code";
const SQL_STARTS: &str = "select insert update delete with merge call create alter from where \
    values set on and returning";

/// Returns the length of the content of a string, which starts the text.
fn length_of_string(text: &str, quote: &str) -> Option<usize> {
    let is_multiline = QUOTES[..MULTILINE_QUOTES].contains(&quote);
    let mut is_escaped = false;
    let end = text.char_indices().find(|(at, character)| {
        let is_end = text[*at..].starts_with(quote) || *character == '\n' && !is_multiline;
        let is_end = is_end && !is_escaped;
        is_escaped = *character == '\\' && !is_escaped;
        is_end
    });
    end.map(|(at, _)| at)
}

/// Returns whether a letter can precede a literal, as in Python's `b"..."`.
fn is_prefix(letter: char) -> bool {
    "bfru".contains(letter)
}

fn last_name(code: &str) -> &str {
    &code[code.trim_end_matches(|last: char| last.is_alphanumeric() || last == '_').len()..]
}

/// Returns whether a literal between two pieces of code is evidently no secret.
fn is_public(before: &str, literal: &str, after: &str) -> bool {
    let before = before.trim_end_matches(is_prefix).trim_end();
    let is_name = literal.chars().all(is_in_name) && !literal.contains(char::is_numeric);
    let is_index = before
        .strip_suffix('[')
        .is_some_and(|value| value.ends_with([')', ']']) || !last_name(value).is_empty())
        && after.starts_with(']');
    let is_key = after.starts_with(':') && (before.is_empty() || before.ends_with(['{', ',']));
    let call = before.trim_end_matches('[').trim_end_matches("<>(").trim_end_matches('(');
    let function =
        if call.len() < before.trim_end_matches('[').len() { last_name(call) } else { "" };
    let function = function.to_ascii_lowercase();
    let has_public_argument = is_listed(PUBLIC_FIRST_ARGUMENTS, &function)
        || function.ends_with("error")
        || function.ends_with("exception");
    let first_word = literal.trim_start().split_once([' ', '\n']).unwrap_or_default().0;
    let is_common = literal.len() < MIN_LENGTH || is_public_value(literal);
    let names_field = is_name && (is_index || is_key);
    let is_message_or_topic = has_public_argument && !named::is_random(literal);
    let is_sql = is_listed(SQL_STARTS, &first_word.to_ascii_lowercase());
    let assigned = before.strip_suffix([':', '=']).map(|code| last_name(code.trim_end()));
    let is_topic = assigned.is_some_and(|name| name.eq_ignore_ascii_case("topic"))
        && !named::is_random(literal);
    is_common || names_field || is_message_or_topic || is_topic || is_sql || literal == "__main__"
}

/// Returns whether a value is a name, or ends with it after a separator, as in `order.created`.
fn repeats(name: &str, value: &str) -> bool {
    let starts = value.match_indices(['.', '/', ':', '_', '-']).map(|(at, _)| at);
    starts.chain([0]).any(|start| letters(&value[start..]) == letters(name))
}

/// Returns whether a string that the code compares a field with may be a secret. `name` is that of
/// its constant.
///
/// A password can be any word, so a value counts as one unless something shows that it is one of a
/// few known alternatives: the name of the field, or a constant that only repeats it, as
/// `RESET_PASSWORD = "user.reset-password"` does.
pub fn is_secret_constant(field: &str, name: Option<&str>, value: &str) -> bool {
    let repeats_name = name.is_some_and(|name| repeats(name, value));
    let has_secret_name = name.is_some_and(names_secret) && !repeats_name;
    let mut last_words =
        words(field).into_iter().rev().skip_while(|word| is_listed(SUFFIXES, word));
    let is_choice = last_words.next().is_some_and(|word| is_listed(CHOICE_FIELDS, &word));
    let is_alternative = is_choice || repeats_name || value.len() < MIN_LENGTH;
    // The name of a type may have a version, such as `V2`.
    let mut parts = value.split(|character: char| !character.is_alphanumeric());
    let has_random_part =
        parts.any(|part| named::is_random(part) && part.matches(char::is_numeric).count() > 1);
    !is_alternative || has_secret_name || has_random_part || !places_in(value).is_empty()
}

/// Returns the numbers that some code assigns to the name of a secret.
fn numbers_in(code: &str) -> impl Iterator<Item = &str> {
    code.match_indices(['=', ':']).filter_map(|(at, _)| {
        let name = last_name(code[..at].trim_end_matches([' ', '=', '!', ':']));
        let is_secret =
            names_certain_secret(name) || words(name).last().is_some_and(|word| word == "pin");
        let value = code[at + 1..].trim_start();
        value.split(|next: char| !next.is_ascii_digit()).next().filter(|_| is_secret)
    })
}

/// Returns what follows the name of a secret in a comment.
fn in_comment(text: &str) -> Option<&str> {
    let mut end = 0;
    text.split_inclusive([' ', ':', '=']).find(|word| {
        end += word.len();
        Sensitivity::of(word) == Sensitivity::Certain
    })?;
    Some(text[end..].trim())
}

/// Returns the generated keys and the secret numbers in some code.
/// An argument such as `key=order.id` is none.
fn keys_in(code: &str) -> impl Iterator<Item = &str> {
    let words = code.split(|character: char| character.is_whitespace() || character == '=');
    words
        .flat_map(|word| places_in(word).into_iter().map(|place| &word[place]))
        .chain(numbers_in(code))
}

/// `is_code` is false within a comment or a string, which may quote code but has no comments.
fn add_secrets<'a>(text: &'a str, is_code: bool, secrets: &mut Vec<&'a str>) {
    let mut start = 0;
    let mut at = 0;
    while let Some(offset) = text[at..].find(['"', '\'', '`', '#', '/']) {
        at += offset;
        let (before, rest) = text.split_at(at);
        // The slashes of a URL start no comment, and an apostrophe starts no string.
        let is_comment =
            (rest.starts_with('#') || rest.starts_with("//") && !before.ends_with(':')) && is_code;
        let is_apostrophe = rest.starts_with('\'') && !last_name(before).chars().all(is_prefix);
        let quote = QUOTES.into_iter().find(|quote| rest.starts_with(quote) && !is_apostrophe);
        let end = if is_comment {
            let comment = rest.lines().next().unwrap_or(rest);
            secrets.extend(in_comment(comment));
            add_secrets(comment, false, secrets);
            at + comment.len()
        } else if let Some(quote) = quote {
            let content = &rest[quote.len()..];
            let literal = &content[..length_of_string(content, quote).unwrap_or(content.len())];
            let after = content[literal.len()..].strip_prefix(quote);
            if after.is_none() && quote == "'" {
                at += 1;
                continue;
            } else if is_public(before, literal, after.unwrap_or_default()) {
                add_secrets(literal, false, secrets);
            } else {
                secrets.extend(literal.lines().map(str::trim));
            }
            text.len() - after.map_or(content.len() - literal.len(), str::len)
        } else {
            at += 1;
            continue;
        };
        secrets.extend(keys_in(&text[start..at]));
        start = end;
        at = end;
    }
    secrets.extend(keys_in(&text[start..]));
}

/// Returns the possible secrets in some code, as slices of it. None has a line break.
pub fn secrets(code: &str) -> Vec<&str> {
    let mut secrets = Vec::new();
    add_secrets(code, true, &mut secrets);
    secrets.retain(|secret| !named::is_public(secret));
    secrets
}

#[cfg(test)]
mod tests {
    use super::{is_secret_constant, secrets};

    #[test]
    fn a_constant_is_a_secret_unless_it_is_one_of_a_few_alternatives() {
        for field in ["code", "user.name", "coupon", "id"] {
            assert!(is_secret_constant(field, None, "wintermute"), "{field}");
            assert!(is_secret_constant(field, Some("PARTNER"), "WINTERMUTE"), "{field}");
            assert!(is_secret_constant(field, Some("E"), "wintermute"), "{field}");
            assert!(!is_secret_constant(field, Some("RESET_PASSWORD"), "user.reset-password"));
        }
        for field in ["type", "order.eventName", "headers.__TypeId__"] {
            assert!(!is_secret_constant(field, None, "OrderCreatedV2"), "{field}");
            assert!(is_secret_constant(field, Some("ADMIN_PASSWORD"), "wintermute"));
            assert!(is_secret_constant(field, Some("PARTNER"), "Zq8vN3xLp0RtY7wKe2Hs"));
            assert!(is_secret_constant(field, None, "wintermute42"));
        }
    }

    #[test]
    fn a_topic_stays_and_a_secret_number_does_not() {
        let code = "send({ topic: 'invoices', user: 'margaret' }); pin = 83920175; limit = 50000";
        assert_eq!(secrets(code), ["margaret", "83920175"]);
    }
}
