//! Finds the secrets in variables and `.env` files, for `sim test` and `sim init`.

use std::collections::BTreeMap;
use std::ops::Range;

use super::names::{Sensitivity, is_public_value};
use super::text::{self, Source, is_in_name};
use super::{HIDDEN, MIN_LENGTH_IN_WORD, Secret, Secrets, in_document};

/// From these lengths on, a word with digits is a generated key: with both cases, or with one.
const MIN_MIXED_KEY: usize = 16;
const MIN_PLAIN_KEY: usize = 20;

pub type Variables = BTreeMap<String, String>;

/// Replaces `${NAME}` and `${NAME:-default}`.
fn expand(value: &str, known: &Variables) -> String {
    let mut expanded = String::new();
    let mut rest = value;
    while let Some((before, after)) = rest.split_once("${")
        && let Some((reference, after)) = after.split_once('}')
    {
        let (name, default) = reference.split_once(":-").unwrap_or((reference, ""));
        let found = std::env::var(name).ok().or_else(|| known.get(name).cloned());
        expanded.extend([before, found.as_deref().unwrap_or(default)]);
        rest = after;
    }
    expanded + rest
}

/// Returns the assignments of a `.env` file. A value in quotation marks can have several lines.
pub fn parse_variables(file: &str) -> Variables {
    let file = file.replace("\r\n", "\n").replace('\r', "\n");
    let mut variables = Variables::new();
    let mut end = 0;
    let mut end_of_value = 0;
    for line in file.split_inclusive('\n') {
        let start = end;
        end += line.len();
        let Some((name, value)) = line.split_once('=').filter(|_| start >= end_of_value) else {
            continue;
        };
        let name = name.trim().trim_start_matches("export ").trim();
        if name.is_empty() || !name.chars().all(is_in_name) {
            continue;
        }
        let rest = file[end - value.len()..].trim_start_matches([' ', '\t']);
        let quoted = text::quoted(rest);
        end_of_value = file.len() - rest.len() + quoted.map_or(0, str::len);
        let value = match quoted {
            Some(literal) if rest.starts_with('\'') => literal.into(),
            Some(escaped) => {
                expand(&escaped.replace("\\n", "\n").replace("\\\"", "\""), &variables)
            }
            None => expand(value.split(" #").next().unwrap_or(value).trim(), &variables),
        };
        variables.insert(name.into(), value);
    }
    variables
}

fn is_generated(word: &str) -> bool {
    let digits = word.matches(char::is_numeric).count();
    let is_mixed = word.contains(char::is_uppercase) && word.contains(char::is_lowercase);
    let has_long_part = word
        .split(['-', '_'])
        .any(|part| part.len() >= MIN_PLAIN_KEY && part.contains(char::is_alphabetic));
    !word.contains("Exception")
        && ((digits > 2 && is_mixed && word.len() >= MIN_MIXED_KEY)
            || (digits > 0 && has_long_part))
}

/// Returns where a value has secrets, whatever its name is. The places may overlap.
fn places_in(value: &str) -> Vec<Range<usize>> {
    let mut places =
        Vec::from_iter(text::spans(value, Source::Argument).into_iter().map(|span| span.bytes));
    let words = value
        .split(|character: char| !character.is_ascii_alphanumeric() && !"_-+".contains(character));
    places.extend(
        words.filter(|word| is_generated(word)).map(|word| text::span(value, "", word).bytes),
    );
    places.retain(|place| !is_public_value(&value[place.clone()]));
    places.sort_by_key(|place| place.start);
    places
}

pub fn in_variables(variables: &Variables) -> Vec<Secret> {
    let mut secrets = Vec::new();
    for (name, value) in variables {
        let is_secret = match Sensitivity::of_setting(name, value) {
            Sensitivity::Certain => true,
            Sensitivity::Possible => value.len() >= MIN_LENGTH_IN_WORD,
            Sensitivity::Public => false,
        };
        secrets.extend(is_secret.then(|| value.into()));
        secrets.extend(places_in(value).into_iter().map(|place| value[place].into()));
    }
    secrets
}

/// Finds secrets as `sim test` does, and hides them.
#[derive(Debug, Default)]
pub struct SecretDetector(Secrets);

impl SecretDetector {
    /// Returns whether a setting with this name has a secret as its whole value.
    #[must_use]
    pub fn is_secret_name(name: &str) -> bool {
        super::names_secret(name)
    }

    /// Replaces the passwords, tokens and generated keys inside a value.
    #[must_use]
    pub fn replace_inside(value: &str, replacement: &str) -> String {
        let mut replaced = String::new();
        let mut copied = 0;
        for place in places_in(value) {
            if let Some(before) = value.get(copied..place.start) {
                replaced.extend([before, replacement]);
            }
            copied = copied.max(place.end);
        }
        replaced + &value[copied..]
    }

    /// Adds the secrets of a configuration file or a `.env` file.
    pub fn add_file(&mut self, text: &str) {
        self.0.extend(in_document(text));
        self.0.extend(in_variables(&parse_variables(text)));
    }

    /// Hides the secrets of those files, and whatever looks like one in the text itself.
    #[must_use]
    pub fn hide(&self, text: &str) -> String {
        let words = self.0.redact(text.to_owned());
        Vec::from_iter(words.split(' ').map(|word| Self::replace_inside(word, HIDDEN))).join(" ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dotenv_file_gives_the_same_variables_with_any_line_end() {
        let file = "# A=0\nexport A = one # note\nB='${A} #'\nC=\"${A}\nD=${UNSET_IN_TEST:-x}\"\n";
        let expected = [("A", "one"), ("B", "${A} #"), ("C", "one\nD=x")];
        let expected = Variables::from(expected.map(|(name, value)| (name.into(), value.into())));
        for line_end in ["\n", "\r\n", "\r"] {
            assert_eq!(parse_variables(&file.replace('\n', line_end)), expected);
        }
    }

    #[test]
    fn secrets_are_found_by_their_name_their_place_or_their_form() {
        for (line, secret) in [
            ("DB_PASSWORD={}", "made-up"),
            ("REPORTS=postgres://reports:{}@db/shop", "made-up"),
            ("BUS=Endpoint=sb://bus.test/;SharedAccessKey={};EntityPath=a", "madeUp/value="),
            ("HOOK=https://chat.test/services/{}", "Made0Up1Value2Only3"),
        ] {
            let mut detector = SecretDetector::default();
            detector.add_file(&line.replace("{}", secret));
            assert_eq!(detector.hide(&format!("read {secret} today")), "read *** today", "{line}");
        }
        for value in ["orders-v2", "http://localhost:8080/api/v1", "OrderCreatedEventHandler"] {
            assert_eq!(SecretDetector::replace_inside(value, "***"), value);
        }
    }
}
