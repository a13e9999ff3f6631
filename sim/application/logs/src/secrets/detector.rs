//! Finds the secrets in variables and `.env` files, for `sim test` and `sim init`.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use seedlog::collections::CompactSort as _;
use seedlog_dotenv::{Dialect, Entry, Expander, entries};

use super::names::{Sensitivity, is_public_value};
use super::text::{self, Source};
use super::{HIDDEN, MIN_LENGTH_IN_WORD, Secret, Secrets, in_document};

/// From these lengths on, a word with digits is a generated key: with both cases, or with one.
const MIN_MIXED_KEY: usize = 16;
const MIN_PLAIN_KEY: usize = 20;

pub type Variables = BTreeMap<String, String>;

/// Returns the variables of a `.env` file in each dialect, because the application may have its own
/// parser. An invalid line may still have a secret, so it is no error.
pub fn parse_variables(entries: &[Entry]) -> [Variables; 2] {
    [Dialect::BracesOnly, Dialect::Compose].map(|dialect| {
        let mut expander = Expander::new(dialect);
        let mut variables = Variables::new();
        for entry in entries {
            let lookup = |name: &str| {
                std::env::var(name).ok().or_else(|| variables.get(name).cloned()).into()
            };
            let value = expander.value(entry, &lookup);
            variables.extend(value.map(|value| (entry.name.clone(), value.text)));
        }
        variables
    })
}

pub fn is_generated(word: &str) -> bool {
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
pub fn places_in(value: &str) -> Vec<Range<usize>> {
    let mut places =
        Vec::from_iter(text::spans(value, Source::Argument).into_iter().map(|span| span.bytes));
    let words = value
        .split(|character: char| !character.is_ascii_alphanumeric() && !"_-+".contains(character));
    places.extend(words.filter(|word| is_generated(word)).map(|word| text::range_in(value, word)));
    places.retain(|place| !is_public_value(&value[place.clone()]));
    places.compact_sort_by_key(|place| place.start);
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
        // That has covered the lines with a colon, of which a YAML file has thousands.
        let mut assignments = entries(text);
        assignments.retain(|entry| entry.separator == Some('='));
        self.0.extend(parse_variables(&assignments).iter().flat_map(in_variables));
    }

    /// Stops hiding a word that is public, although a secret of those files equals it.
    pub fn allow(&mut self, word: &str) {
        Arc::make_mut(&mut self.0.values).remove(word);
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
    fn secrets_are_found_by_their_name_their_place_or_their_form() {
        for (line, secret) in [
            ("DB_PASSWORD={}", "made-up"),
            ("DB_PASSWORD='{}", "made-up"),
            ("DB_PASSWORD: {}", "made-up"),
            ("DB_PASSWORD=made$$up", "made$up"),
            ("DB_PASSWORD={}", "made$$up"),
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
