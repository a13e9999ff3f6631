//! Maps certificate subjects to principal names with `ssl.principal.mapping.rules`.
//!
//! A rule is `DEFAULT`, which keeps the subject, or `RULE:PATTERN/REPLACEMENT/`, optionally
//! followed by `L` or `U` for lower or upper case. The first matching rule applies.

use regex_lite::{Captures, Regex};

use crate::error::SettingError;

/// Matches one rule and its separator. A slash in a pattern is escaped with a backslash.
const RULE: &str = r"^\s*(?:(DEFAULT)|RULE:((?:\\.|[^\\/])*)/((?:\\.|[^\\/])*)/([LU]?))\s*(?:,|$)";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Case {
    Unchanged,
    Lower,
    Upper,
}

#[derive(Debug)]
enum Rule {
    Default,
    Replace { pattern: Regex, by: String, case: Case },
}

#[derive(Debug)]
pub struct Mapping(Vec<Rule>);

impl Default for Mapping {
    fn default() -> Self {
        Mapping(vec![Rule::Default])
    }
}

impl Mapping {
    pub fn read(text: &str) -> Result<Mapping, SettingError> {
        let one = Regex::new(RULE).expect("the regex should be valid");
        let mut rules = Vec::new();
        let mut rest = text.trim();
        while !rest.is_empty() {
            let found = one
                .captures(rest)
                .ok_or_else(|| SettingError::InvalidMappingRule { rest: rest.to_string() })?;
            rules.push(rule(&found)?);
            rest = &rest[found[0].len()..];
        }
        Ok(Mapping(rules))
    }

    /// Returns the principal name, or `None` if no rule matches.
    pub fn name(&self, subject: &str) -> Option<String> {
        self.0.iter().find_map(|rule| match rule {
            Rule::Default => Some(subject.to_owned()),
            Rule::Replace { pattern, by, case } => {
                let name = expanded(by, &pattern.captures(subject)?);
                Some(match case {
                    Case::Unchanged => name,
                    Case::Lower => name.to_lowercase(),
                    Case::Upper => name.to_uppercase(),
                })
            }
        })
    }
}

fn rule(found: &Captures<'_>) -> Result<Rule, SettingError> {
    let part = |index| found.get(index).map(|part| part.as_str()).unwrap_or_default();
    if found.get(1).is_some() {
        return Ok(Rule::Default);
    }
    let pattern = Regex::new(&format!("^(?:{})$", part(2)));
    let pattern = pattern.map_err(|error| SettingError::InvalidMappingPattern {
        pattern: part(2).to_string(),
        source: error,
    })?;
    let case = match part(4) {
        "L" => Case::Lower,
        "U" => Case::Upper,
        _ => Case::Unchanged,
    };
    // Only slashes are escaped in the replacement.
    Ok(Rule::Replace { pattern, by: part(3).replace("\\/", "/"), case })
}

/// Replaces `$1` to `$9` with the captured groups. A reference to a missing group is kept as is.
fn expanded(by: &str, groups: &Captures<'_>) -> String {
    let mut out = String::new();
    let mut rest = by;
    while let Some((before, behind)) = rest.split_once('$') {
        out += before;
        let digit = behind.chars().next().and_then(|digit| digit.to_digit(10));
        let group =
            digit.and_then(|digit| usize::try_from(digit).ok()).filter(|at| *at < groups.len());
        rest = if group.is_some() { &behind[1..] } else { behind };
        match group {
            Some(at) => out += groups.get(at).map(|group| group.as_str()).unwrap_or_default(),
            None => out.push('$'),
        }
    }
    out + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_rule_that_fits_names_the_user() {
        const ANN: &str = "CN=Ann,OU=shop,C=DE";
        for (rules, name) in [
            ("DEFAULT", Some(ANN)),
            (r"RULE:^CN=(.*?),.*$/$1/", Some("Ann")),
            (r"RULE:^CN=(.*?),OU=(\w+),.*$/$1@$2$3/L, DEFAULT", Some("ann@shop$3")),
            (r"RULE:^CN=(.*?),.*$/$1/U", Some("ANN")),
            (r"RULE:^CN=bob.*$/bob/,DEFAULT", Some(ANN)),
            (r"RULE:CN=/x/", None),
            (r"RULE:^CN=(\w{1,9}),.*$/a\/$1/", Some("a/Ann")),
        ] {
            let mapping = Mapping::read(rules).unwrap_or_else(|reason| panic!("{reason}"));
            assert_eq!(mapping.name(ANN).as_deref(), name, "{rules}");
        }
    }

    #[test]
    fn errors_quote_the_invalid_rule() {
        for (rules, expected) in
            [("DEFAULT,RULE:a", "\"RULE:a\": expected DEFAULT or RULE:"), ("RULE:(/a/", "\"(\": ")]
        {
            let error = Mapping::read(rules).expect_err("the rule is invalid");
            assert!(error.to_string().starts_with(expected), "{error}");
        }
    }
}
