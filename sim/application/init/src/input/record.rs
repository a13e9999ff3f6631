//! Makes templates of a real record.

use std::ops::Range;

use seedlog_schemas::IdKind;

use super::shape::{is_selector, is_time};
use crate::secrets::{LOGIN, public_value};
use crate::text::{distinct, ends_with_word, regex};

const MAX_QUOTATIONS: usize = 6;

/// A string or a number in JSON text.
pub struct Scalar<'a> {
    /// The name of the nearest field before it.
    pub name: &'a str,
    /// The text without quotation marks.
    pub text: &'a str,
    pub bytes: Range<usize>,
    pub is_string: bool,
}

pub fn scalars(json: &str) -> Vec<Scalar<'_>> {
    let pattern = regex!(r#""((?:[^"\\]|\\.)*)"(\s*:)?|\{[a-z][\w:]*\}|(-?\d[\d.eE+-]*)"#);
    let mut name = "";
    let mut scalars = Vec::new();
    for found in pattern.captures_iter(json) {
        let Some(content) = found.get(1).or(found.get(3)) else { continue };
        if found.get(2).is_some() {
            name = content.as_str();
        } else {
            let is_string = found.get(1).is_some();
            scalars.push(Scalar {
                name,
                text: content.as_str(),
                bytes: content.range(),
                is_string,
            });
        }
    }
    scalars
}

pub fn replace(json: &str, new_text: impl Fn(&Scalar<'_>) -> Option<String>) -> String {
    let mut replaced = json.to_owned();
    for scalar in scalars(json).into_iter().rev() {
        if let Some(text) = new_text(&scalar) {
            replaced.replace_range(scalar.bytes, &text);
        }
    }
    replaced
}

pub fn is_uuid(text: &str) -> bool {
    regex!(r"^\w{8}(-\w{4}){3}-\w{12}$").is_match(text)
}

impl<'a> Scalar<'a> {
    pub const fn of_text(name: &'a str, text: &'a str) -> Scalar<'a> {
        Scalar { name, text, bytes: 0..text.len(), is_string: true }
    }

    pub fn is_own_id(&self) -> bool {
        IdKind::of(self.name).is_some_and(|kind| kind != IdKind::Shared)
    }

    /// Returns a text of the same form with a token, unless the value looks like a constant.
    pub fn with_token(&self) -> Option<String> {
        let is_constant =
            regex!(r"^[A-Z_]+$|^\d{4}-\d\d-\d\d|^\d+(\.\d+)+$|/|\{now").is_match(self.text);
        if is_constant || is_selector(self.name) || is_time(self.name) {
            None
        } else if !self.is_string {
            regex!(r"^\d+$").is_match(self.text).then(|| "{token}".into())
        } else if is_uuid(self.text) {
            Some("{uuid}".into())
        } else if regex!("^[0-9a-f]{24}$").is_match(self.text) {
            Some("aaaaaaaaaaaaaaa{token}".into())
        } else {
            let (start, end) = self.text.split_at(self.text.find('@').unwrap_or(self.text.len()));
            let start = if start.contains('\\') { "" } else { start };
            Some(format!("{}{{token}}{end}", start.trim_end_matches(char::is_numeric)))
        }
    }
}

pub fn has_token(text: &str) -> bool {
    text.contains("{token") || text.contains("{uuid}")
}

fn parse(text: &str) -> serde_json::Result<serde_json::Value> {
    serde_json::from_str(&regex!(r"\{[a-z][\w:]*\}").replace_all(text, "1"))
}

/// Returns whether a text is the start of a JSON object or array, whose other lines will follow.
pub fn is_unfinished(text: &str) -> bool {
    text.starts_with(['{', '[']) && parse(text).is_err_and(|error| error.is_eof())
}

/// Replaces the passwords and keys in a record.
pub fn without_secrets(record: &str) -> String {
    if parse(record).is_err() {
        return public_value("", record);
    }
    replace(record, |scalar| {
        let public = public_value(scalar.name, scalar.text);
        let is_changed = public != scalar.text && !has_token(scalar.text);
        is_changed.then(|| if scalar.is_string { public } else { "1".into() })
    })
}

/// Returns whether a text has a value that `hide` knows. Each format that has quoted the value,
/// such as JSON in a row of a dump, has added its escapes.
pub fn has_secret(text: &str, hide: &dyn Fn(&str) -> String) -> bool {
    let unescape = |text: &String| {
        let as_json = serde_json::from_str(&format!("\"{text}\"")).ok();
        let plain = || regex!(r"\\(.)").replace_all(text, "$1").into_owned();
        text.contains('\\').then(|| as_json.unwrap_or_else(plain))
    };
    let forms = std::iter::successors(Some(text.to_owned()), unescape);
    forms.take(MAX_QUOTATIONS).any(|form| hide(&form) != form)
}

/// Returns the text for a field or a header that the user's tests have sent. The name of a user
/// stays, because it may refer to a row.
pub fn recorded_value(name: &str, value: &str, hide: &dyn Fn(&str) -> String) -> String {
    if has_secret(value, hide) {
        return LOGIN.into();
    }
    public_value(if ends_with_word(name, "user username login") { "" } else { name }, value)
}

/// Replaces the secrets in what the user's tests have sent, also in the names of its fields.
pub fn hidden(record: &str, hide: &dyn Fn(&str) -> String) -> String {
    if parse(record).is_err() {
        return recorded_value("", record, hide);
    }
    let record = replace(record, |scalar| {
        let public = recorded_value(scalar.name, scalar.text, hide);
        (public != scalar.text).then(|| if scalar.is_string { public } else { "1".into() })
    });
    let strings = regex!(r#""((?:[^"\\]|\\.)*)""#);
    let public = |found: &regex_lite::Captures<'_>| {
        format!("\"{}\"", if has_secret(&found[1], hide) { LOGIN } else { &found[1] })
    };
    strings.replace_all(&record, public).into()
}

/// Returns the record with a token in its IDs, in a further field, or in one field alone. A record
/// with a token stays as it is, and one that is not JSON needs one.
pub fn templates(record: &str) -> Vec<String> {
    let record = &without_secrets(record);
    if has_token(record) {
        return vec![record.clone()];
    } else if parse(record).is_err() {
        return Vec::new();
    }
    let with_tokens = |is_chosen: &dyn Fn(&Scalar<'_>) -> bool| {
        replace(record, |scalar| scalar.with_token().filter(|_| is_chosen(scalar)))
    };
    let mut fields = scalars(record);
    fields.sort_by_key(|field| !field.is_string);
    let mut templates = vec![with_tokens(&|scalar| scalar.is_own_id())];
    for field in &fields {
        templates.push(with_tokens(&|scalar| scalar.is_own_id() || scalar.bytes == field.bytes));
    }
    templates.extend(fields.iter().map(|field| with_tokens(&|scalar| scalar.bytes == field.bytes)));
    templates.retain(|template| has_token(template));
    distinct(templates)
}

/// Returns a key with a token, and then as it is. Equal keys would all go to one partition.
pub fn key_templates(key: &str) -> Vec<String> {
    let key = without_secrets(key);
    let unique = Scalar::of_text("", &key).with_token().filter(|_| !key.contains('{'));
    unique.into_iter().chain([key]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_keeps_its_values_apart_from_the_token() {
        let record = r#"{"id": 7, "customerId": "c-12", "step": "END", "price": 1.5, "v": "1.0"}"#;
        let with = |id: &str, customer: &str| record.replace('7', id).replace("12", customer);
        assert_eq!(
            templates(record),
            [with("{token}", "12"), with("{token}", "{token}"), with("7", "{token}")]
        );
        assert_eq!(templates("7;{token}"), ["7;{token}"]);
        assert!(templates("7;a").is_empty() && templates(r#"{"id": 7"#).is_empty());
    }

    #[test]
    fn each_input_gets_its_own_key() {
        assert_eq!(key_templates("order-12"), ["order-{token}", "order-12"]);
        assert_eq!(key_templates("{uuid}"), ["{uuid}"]);
    }

    #[test]
    fn a_record_loses_its_secrets() {
        let record = r#"{"id":{token},"password":"a\"b","pin":1234,"to":["ftp://me:made-up@h"]}"#;
        let public = r#"{"id":{token},"password":"test","pin":1,"to":["ftp://me:test@h"]}"#;
        assert_eq!(templates(record), [public]);
    }

    #[test]
    fn only_open_json_continues_on_the_next_line() {
        assert!(is_unfinished("{") && is_unfinished(r#"{"id": {token},"#));
        assert!(!is_unfinished("{token}") && !is_unfinished("{a b") && !is_unfinished("\"a"));
    }
}
