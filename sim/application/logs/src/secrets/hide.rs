//! The one function that removes secrets from text, and the kinds of text that use it.

use std::ops::Range;

use seedlog::collections::CompactSort as _;
use seedlog_judge::tokens::{MAX_TOKENS, entity_number, may_have_token};
use serde_json::Value;

use super::escapes::Decoded;
use super::text::range_in;
use super::{HIDDEN, Redact, Redacted, Secrets, forms, named, source};

/// JSON in a string of JSON in a URL has three levels of escapes.
const MAX_ESCAPE_LEVELS: usize = 3;
/// A longer number may have a token only by chance.
const MAX_DIGITS: usize = 20;

/// Returns whether a number names an input or an entity, which the test must find in a log.
fn identifies_input(number: &str) -> bool {
    let entities = entity_number(0)..entity_number(MAX_TOKENS);
    number.len() <= MAX_DIGITS && may_have_token(number)
        || number.parse().is_ok_and(|number| entities.contains(&number))
}

/// Adds the replacement of a secret, which keeps the tokens of inputs.
fn push_hidden(shown: &mut String, secret: &str) {
    let numbers = secret.split(|character: char| !character.is_ascii_digit());
    let kept = numbers.filter(|number| identifies_input(number)).map(|it| range_in(secret, it));
    let mut copied = 0;
    for token in kept.chain(Some(secret.len()..secret.len())) {
        let part = &secret[copied..token.start];
        shown.push_str(if part.trim_matches([' ', ',']).is_empty() { part } else { HIDDEN });
        shown.push_str(&secret[token.clone()]);
        copied = token.end;
    }
}

impl Secrets {
    /// Returns where some text has a known secret or the form of one, also behind escapes.
    fn places(&self, text: &str, levels: usize) -> Vec<Range<usize>> {
        let mut places = forms::places(text);
        let starts = self.prefixes.starts_in(text).into_iter();
        places.extend(starts.filter_map(|start| Some(start..self.end_of_match(text, start)?)));
        if levels > 0
            && let Some(decoded) = Decoded::of(text)
        {
            let inner = self.places(&decoded.text, levels - 1);
            places.extend(inner.into_iter().map(|place| decoded.source_of(place)));
        }
        places
    }

    /// Hides the secrets in some text, and these further places.
    fn hide_in(&self, text: &mut String, mut places: Vec<Range<usize>>) {
        places.extend(self.places(text, MAX_ESCAPE_LEVELS));
        if places.is_empty() {
            return;
        }
        places.compact_sort_by_key(|place| place.start);
        places.dedup_by(|next, place| {
            let overlaps = next.start < place.end;
            place.end = if overlaps { place.end.max(next.end) } else { place.end };
            overlaps
        });
        let mut shown = String::new();
        let mut copied = 0;
        for place in places {
            let secret = &text[place.clone()];
            shown.push_str(&text[copied..place.start]);
            // The test reads the errors in a line of JSON, so a number becomes a string.
            let key = text[..place.start].trim_end_matches([' ', '[']).strip_suffix("\":");
            let mut numbers = secret.split(',').map(str::trim);
            let is_number = numbers.all(|it| it.parse::<f64>().is_ok() && !identifies_input(it));
            match key.filter(|_| is_number) {
                Some(key) => {
                    let escapes = &key[key.trim_end_matches('\\').len()..];
                    shown.extend([escapes, "\"", HIDDEN, escapes, "\""]);
                }
                None => push_hidden(&mut shown, secret),
            }
            copied = place.end;
        }
        text.replace_range(..copied, &shown);
    }
}

impl Redact for String {
    fn hide(&mut self, secrets: &Secrets) {
        secrets.hide_in(self, Vec::new());
    }
}

impl Redact for Value {
    fn hide(&mut self, secrets: &Secrets) {
        match self {
            Value::String(text) => text.hide(secrets),
            Value::Array(items) => items.iter_mut().for_each(|item| item.hide(secrets)),
            Value::Object(members) => {
                for (name, value) in members {
                    if let Value::String(text) = value {
                        let whole = named::is_secret_field(name, text).then_some(0..text.len());
                        secrets.hide_in(text, Vec::from_iter(whole));
                    } else {
                        value.hide(secrets);
                    }
                }
            }
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }
}

/// The start of a source file, which also loses most of its string literals.
pub struct SourceCode(pub String);

impl Redact for SourceCode {
    fn hide(&mut self, secrets: &Secrets) {
        let literals = source::secrets(&self.0).into_iter().map(|it| range_in(&self.0, it));
        let literals = Vec::from_iter(literals);
        secrets.hide_in(&mut self.0, literals);
    }
}

/// Hides the secrets in a log, where a key or a value may follow the line that names it.
#[derive(Default)]
pub struct LineRedactor {
    /// That line, with its line break.
    context: String,
}

impl LineRedactor {
    pub fn redact(&mut self, mut line: String, secrets: &Secrets) -> Redacted {
        let mut places = Vec::new();
        if !self.context.is_empty() {
            let start = self.context.len();
            let all = forms::places(&(self.context.clone() + &line)).into_iter();
            let own = all.filter(|place| place.start >= start);
            places.extend(own.map(|place| place.start - start..place.end - start));
        }
        if forms::may_continue(&line) && places.is_empty() {
            self.context = format!("{line}\n");
        } else if places.is_empty() && !forms::is_within(&self.context, &line) {
            self.context.clear();
        }
        secrets.hide_in(&mut line, places);
        Redacted(line)
    }
}
