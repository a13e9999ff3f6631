//! Maps the keys of a framework to Kafka's settings by a table.

/// What a key means.
#[derive(Clone, Copy)]
pub enum KeyKind {
    /// The key is this setting of Kafka.
    Setting(&'static str),
    /// The value is a list of topics.
    Topics,
    /// The key does not affect delivery, or the reader handles it.
    Harmless,
    /// The key is harmless with one of these values, and is not simulated with any other.
    Only(&'static [&'static str]),
}

/// A row of a table.
pub struct Rule {
    /// Keys separated by spaces. A `*` at the end matches any rest. Any spelling matches.
    pub keys: &'static str,
    pub meaning: KeyKind,
}

pub const fn rule(keys: &'static str, meaning: KeyKind) -> Rule {
    Rule { keys, meaning }
}

/// Returns the rest of a key after the words of a prefix, whatever their case and separators.
pub fn strip<'a>(key: &'a str, prefix: &str) -> Option<&'a str> {
    let is_separator = |c: char| !c.is_alphanumeric();
    let mut rest = key;
    for expected in prefix.chars().filter(|c| c.is_alphanumeric()) {
        let is_expected = |c: char| c.eq_ignore_ascii_case(&expected);
        rest = rest.trim_start_matches(is_separator).strip_prefix(is_expected)?;
    }
    let is_boundary = prefix.is_empty() || !rest.starts_with(char::is_alphanumeric);
    is_boundary.then(|| rest.trim_start_matches(is_separator))
}

/// Returns the meaning of the first rule that matches.
pub fn find(table: &[Rule], key: &str) -> Option<KeyKind> {
    let matches = |pattern: &str| {
        strip(key, pattern).is_some_and(|rest| rest.is_empty() || pattern.ends_with('*'))
    };
    table.iter().find(|rule| rule.keys.split_whitespace().any(matches)).map(|rule| rule.meaning)
}
