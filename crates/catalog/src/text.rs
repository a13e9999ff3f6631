//! Formats numbers and arguments in messages.

/// Formats a count with its noun: `1 record`, `3,562 records`, `2 crashes`.
#[must_use]
pub fn counted(count: u64, noun: &str) -> String {
    let ending = match count {
        1 => "",
        _ if ["s", "sh", "ch"].iter().any(|end| noun.ends_with(end)) => "es",
        _ => "s",
    };
    format!("{} {noun}{ending}", thousands(count))
}

/// Formats a number with thousands separators: `3,562`.
#[must_use]
pub fn thousands(number: u64) -> String {
    match number / 1_000 {
        0 => number.to_string(),
        high => format!("{},{:03}", thousands(high), number % 1_000),
    }
}

/// Returns a command-line argument, quoted if a shell would interpret it.
#[must_use]
pub fn shell_word(text: &str) -> String {
    if text.chars().all(|c| c.is_alphanumeric() || "=._-/".contains(c)) {
        return text.to_owned();
    }
    format!("'{}'", text.replace('\'', "'\\''"))
}
