//! Regular expressions for topic names and transactional ids, which clients send in RE2 syntax.

use alloc::format;
use alloc::string::String;

use regex_lite::Regex;

use crate::error::ErrorCode;

/// Compiles a pattern that must match an entire name.
///
/// # Errors
/// Returns `INVALID_REGULAR_EXPRESSION` if the pattern is invalid.
pub fn compile(pattern: &str) -> Result<Regex, ErrorCode> {
    let pattern = unquoted(pattern);
    // Validate the pattern on its own first, or an unbalanced `)` could close the wrapping group.
    let unanchored = Regex::new(&pattern);
    unanchored
        .and_then(|_| Regex::new(&format!("^(?:{pattern})$")))
        .map_err(|_| ErrorCode::InvalidRegularExpression)
}

/// Escapes the literal text between `\Q` and `\E`, which Java's `Pattern.quote` produces.
fn unquoted(pattern: &str) -> String {
    let mut parts = pattern.split("\\Q");
    let mut out = String::from(parts.next().unwrap_or_default());
    for part in parts {
        let (literal, rest) = part.split_once("\\E").unwrap_or((part, ""));
        out.push_str(&regex_lite::escape(literal));
        out.push_str(rest);
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_matches_whole_names() {
        let table = [
            ("orders", "orders", true),
            ("orders", "orders-2", false),
            ("a|b", "ab", false),
            ("^o.*s$", "orders", true),
            (r"\Qa.b\E-\d+", "a.b-17", true),
            (r"\Qa.b\E-\d+", "axb-17", false),
            ("(?i)ORDERS", "orders", true),
            ("[[:alpha:]]+", "orders", true),
        ];
        for (pattern, name, expected) in table {
            assert_eq!(
                compile(pattern).map(|regex| regex.is_match(name)),
                Ok(expected),
                "{pattern}"
            );
        }
        for pattern in ["(", "*", "[a", "a)(b"] {
            let error = compile(pattern).err();
            assert_eq!(error, Some(ErrorCode::InvalidRegularExpression), "{pattern}");
        }
    }
}
