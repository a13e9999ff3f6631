//! What the error output of `--check` says about the check itself.

/// What shells and drivers print if a program or a server is missing, in lower case.
const UNAVAILABLE: &[&str] = &[
    "command not found",
    ": not found",
    "connection refused",
    "could not connect",
    "can't connect",
    "econnrefused",
    "too many clients",
    "too many connections",
];
/// What interpreters and databases print for a mistake in a script or a query.
const MISTAKES: &[&str] = &[
    "attributeerror",
    "cannot find module",
    "could not find or load",
    "does not exist",
    "doesn't exist",
    "expression expected",
    "illegal number",
    "importerror",
    "indentationerror",
    "indexerror",
    "keyerror",
    "modulenotfounderror",
    "nameerror",
    "no such ",
    "operationalerror",
    "permission denied",
    "referenceerror",
    "syntax error",
    "syntaxerror",
    "sql syntax",
    "typeerror",
    "unexpected operator",
    "unknown column",
    "usage:",
];

fn has_phrase(line: &str, phrases: &[&str]) -> bool {
    let lower = line.to_lowercase();
    phrases.iter().any(|phrase| lower.contains(phrase))
}

pub fn reports_unavailable(line: &str) -> bool {
    has_phrase(line, UNAVAILABLE)
}

pub fn reports_mistake(line: &str) -> bool {
    has_phrase(line, MISTAKES)
}
