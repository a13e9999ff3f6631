//! Removes the secrets from the text of an entry.

use std::collections::BTreeMap;

use seedlog_sim_judge::tokens::may_have_token;

use crate::history::{Observation, ObservationLog};
use crate::secrets::{Secrets, names_certain_secret};

/// A shorter value, with its quotation marks, is a flag or a status.
const MIN_VALUE_BYTES: usize = 8;

/// The values of fields such as `access_token`, which no option has named. Each has its own
/// replacement, because the judge may follow it as an ID.
#[derive(Default)]
pub struct Replacements(BTreeMap<String, String>);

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
    pub fn add_fields_of(&mut self, log: &ObservationLog) {
        let tables = log.observed.database.tables_at_start.iter().flat_map(BTreeMap::values);
        let rows = tables.flat_map(|table| &table.rows).map(|row| &*row.fields);
        let all = log
            .observations
            .iter()
            .flat_map(Observation::fields)
            .chain(rows)
            .chain(log.observed.traffic.input_fields.values());
        let mut is_secret = BTreeMap::new();
        for (path, field) in all.flatten() {
            let Some(text) =
                field.text().filter(|text| text.starts_with('"') && text.len() >= MIN_VALUE_BYTES)
            else {
                continue;
            };
            if *is_secret.entry(path).or_insert_with(|| names_certain_secret(path))
                && !may_have_token(text)
            {
                let replacement = format!("\"hiddenvalue{}x\"", self.0.len());
                self.0.entry(text.into()).or_insert(replacement);
            }
        }
    }

    /// Redacts each string literal in RON. The names of fields and variants are not literals.
    pub fn redact(&self, mut text: &str, secrets: &Secrets) -> String {
        let mut secrets = secrets.with_cut_values();
        secrets.extend(self.0.keys().map(|value| value.trim_matches('"').into()));
        let mut known = BTreeMap::new();
        let mut redacted = String::with_capacity(text.len());
        while let Some(start) = text.find('"') {
            let end = start + literal_length(&text[start..]);
            redacted.push_str(&text[..start]);
            redacted.push_str(known.entry(&text[start..end]).or_insert_with_key(|literal| {
                let value: String = ron::from_str(literal).expect("RON reads its own strings");
                let value = self
                    .0
                    .get(&value)
                    .cloned()
                    .unwrap_or_else(|| secrets.redact(value).into_inner());
                ron::to_string(&value).expect("a string is serializable")
            }));
            text = &text[end..];
        }
        redacted + text
    }
}
