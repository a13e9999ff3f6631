//! Removes the secrets from the text of an entry.

use std::collections::{BTreeMap, BTreeSet};

use seedlog_judge::tokens::may_have_token;

use crate::history::{Observation, ObservationLog};
use crate::secrets::{HIDDEN, Secrets, is_secret_field, names_certain_secret};

/// A shorter value, with its quotation marks, is a flag or a status.
const MIN_VALUE_BYTES: usize = 8;

/// The values of the fields that have secrets. Each has its own replacement, because the judge
/// compares it with others, and may follow it as an ID.
#[derive(Default)]
pub struct Replacements {
    by_value: BTreeMap<String, String>,
    /// Those of fields such as `access_token`, which the log may have without that name.
    named: Secrets,
}

/// Returns the length of the string literal at the start of some text.
fn literal_length(text: &str) -> usize {
    let bytes = text.as_bytes();
    let mut end = 1;
    while bytes[end] != b'"' {
        end += if bytes[end] == b'\\' { 2 } else { 1 };
    }
    end + 1
}

impl Replacements {
    pub fn add_fields_of(&mut self, log: &ObservationLog, secrets: &Secrets) {
        let tables = log.observed.database.tables_at_start.iter().flat_map(BTreeMap::values);
        let rows = tables.flat_map(|table| &table.rows).map(|row| &*row.fields);
        let all = log
            .observations
            .iter()
            .flat_map(Observation::fields)
            .chain(rows)
            .chain(log.observed.traffic.input_fields.values());
        let strings = all.flatten().filter_map(|(path, field)| {
            Some((path, field.text().filter(|text| text.starts_with('"'))?))
        });
        let mut seen = BTreeSet::new();
        for (path, text) in strings.filter(|string| seen.insert(*string)) {
            let value = text.trim_matches('"');
            let replacement = format!("hiddenvalue{}x", self.by_value.len());
            let is_named = text.len() >= MIN_VALUE_BYTES
                && !may_have_token(text)
                && (names_certain_secret(path) || is_secret_field(path, value));
            let shown = if is_named {
                self.named.extend([value.into()]);
                format!("\"{replacement}\"")
            } else {
                let shown = secrets.redact(text.to_owned());
                if *shown == text {
                    continue;
                }
                shown.replace(HIDDEN, &replacement)
            };
            self.by_value.entry(text.into()).or_insert(shown);
        }
    }

    /// Redacts each string literal in RON. The names of fields and variants are not literals.
    pub fn redact(&self, mut text: &str, secrets: &Secrets) -> String {
        let mut known = BTreeMap::new();
        let mut redacted = String::with_capacity(text.len());
        while let Some(start) = text.find('"') {
            let end = start + literal_length(&text[start..]);
            redacted.push_str(&text[..start]);
            redacted.push_str(known.entry(&text[start..end]).or_insert_with_key(|literal| {
                let value: String = ron::from_str(literal).expect("RON reads its own strings");
                let value = self.by_value.get(&value).cloned().unwrap_or_else(|| {
                    self.named.redact(secrets.redact(value).into_inner()).into_inner()
                });
                ron::to_string(&value).expect("a string is serializable")
            }));
            text = &text[end..];
        }
        redacted + text
    }
}
