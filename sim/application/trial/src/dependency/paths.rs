//! Replaces the IDs in HTTP paths with `*`, so that the calls for all inputs count as one route.

use std::collections::{BTreeMap, BTreeSet};

use crate::history::Fields;
use crate::rules::Rule;

/// A shorter segment without digits is a word.
const MIN_ID_LENGTH: usize = 8;
/// From this length on, a word is unlikely to be exactly as long as the IDs next to it.
const LONG_ID_LENGTH: usize = 12;

/// What the traffic of one service has shown about its IDs. A random ID may have no digit.
#[derive(Default)]
pub struct Paths {
    returned: BTreeSet<String>,
    /// The lengths of the long IDs that have followed each start of a pattern.
    lengths: BTreeMap<String, BTreeSet<usize>>,
}

fn looks_like_id(segment: &str) -> bool {
    let is_version = segment.starts_with('v') && segment.len() <= 3;
    let is_word = segment.chars().all(|it| it.is_ascii_alphabetic() || "-_.:".contains(it));
    let is_random = segment.len() >= 32 || segment.matches(char::is_uppercase).count() > 3;
    !is_version && (!is_word || is_random)
}

impl Paths {
    pub fn add_response(&mut self, fields: &Fields) {
        let ids = fields.iter().filter(|(path, _)| Rule::IdField.matches(path));
        let ids = ids.filter_map(|(_, field)| Some(field.text()?.trim_matches('"')));
        self.returned.extend(
            ids.filter(|id| id.len() >= MIN_ID_LENGTH && !looks_like_id(id)).map(Into::into),
        );
    }

    pub fn pattern_of(&mut self, path: &str) -> String {
        let mut segments = Vec::new();
        for segment in path.split('/') {
            let lengths = self.lengths.entry(segments.join("/")).or_default();
            let is_id = looks_like_id(segment)
                || self.returned.contains(segment)
                || lengths.contains(&segment.len());
            if is_id && segment.len() >= LONG_ID_LENGTH {
                lengths.insert(segment.len());
            }
            segments.push(if is_id { "*" } else { segment });
        }
        segments.join("/")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inputs::add_column;

    #[test]
    fn an_id_without_digits_is_known_from_a_response_or_by_its_length() {
        let mut paths = Paths::default();
        let mut fields = Fields::new();
        add_column(&mut fields, "body", Some(br#"{"id":"pay_futGyIpGow","type":"payments"}"#));
        paths.add_response(&fields);
        assert_eq!(paths.pattern_of("/v1/payments/pay_futGyIpGow/void"), "/v1/payments/*/void");
        assert_eq!(paths.pattern_of("/v1/payments/pay_abcdefghij"), "/v1/payments/*");
        assert_eq!(paths.pattern_of("/v1/payments/search"), "/v1/payments/search");
    }
}
