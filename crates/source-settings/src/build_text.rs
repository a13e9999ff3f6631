//! Splits build and lock files into lines and words.

use seedlog_text::contains_any;

use crate::model::Input;

pub fn words(text: &str) -> impl Iterator<Item = &str> {
    let is_separator =
        |character: char| !character.is_alphanumeric() && !"._-/@$".contains(character);
    text.split(is_separator).filter(|word| !word.is_empty())
}

/// Returns the lines in lower case. Comments, exclusions and the sections for tests are empty.
pub fn lines(input: &Input) -> Vec<String> {
    const SKIPPED: [[&str; 2]; 7] = [
        ["<!--", "-->"],
        ["/*", "*/"],
        ["<exclusion", "</exclusion"],
        ["\"scripts\"", "}"],
        ["\"devdependencies\"", "}"],
        ["\"require-dev\"", "}"],
        ["\"peerdependencies\"", "}"],
    ];
    let mut end = None;
    let mut is_for_tests = false;
    let mut lines = Vec::new();
    for line in input.text.to_ascii_lowercase().lines().map(str::trim) {
        if line.starts_with(['<', '/', '"']) {
            end = end.or_else(|| {
                SKIPPED.iter().find(|[start, _]| line.starts_with(start)).map(|[_, end]| *end)
            });
        } else if line.starts_with('[') && line.ends_with(']') {
            is_for_tests = contains_any(line, "dev- .dev. test scripts features mypy urls");
        }
        let is_skipped =
            end.is_some() || is_for_tests || line.starts_with('#') || line.starts_with("//");
        lines.push(if is_skipped { String::new() } else { line.into() });
        end = end.filter(|end| !line.contains(end));
    }
    lines
}
