//! What the name of a topic, a table or a file suggests.

use super::{has_word, words};

const RETRY_WORDS: &[&str] = &["backoff", "retries", "retry"];
const DEAD_LETTER_WORDS: &[&str] = &["deadletter", "deadletterqueue", "deadletters", "dlq", "dlt"];
pub(super) const FAILURE_WORDS: &[&str] =
    &["error", "errors", "failed", "failures", "parked", "parking", "quarantine", "rejected"];
/// These do not say that the input is kept.
pub(super) const REJECTION_WORDS: &[&str] = &[
    "bad",
    "dead",
    "discarded",
    "dropped",
    "err",
    "exception",
    "exceptions",
    "fail",
    "failure",
    "invalid",
    "malformed",
    "poison",
    "reject",
    "rejects",
    "skipped",
    "undeliverable",
    "unprocessable",
    "unprocessed",
];
/// The words for a topic that only reports failures.
pub(super) const LOG_WORDS: &[&str] = &["alerts", "log", "logs", "metrics"];
pub(super) const MONITORING_WORDS: &[&str] = &[
    "alive",
    "health",
    "healthcheck",
    "heartbeat",
    "heartbeats",
    "keepalive",
    "liveness",
    "log",
    "logging",
    "logs",
    "metrics",
    "monitoring",
    "ping",
    "telemetry",
    "traces",
    "zipkin",
];
const PROBE_WORDS: &[&str] = &[
    "alive",
    "health",
    "healthy",
    "healthz",
    "heartbeat",
    "liveness",
    "pid",
    "readiness",
    "ready",
];
pub(super) const RESULT_WORDS: &[&str] = &[
    "accepted",
    "copy",
    "destination",
    "filtered",
    "forwarded",
    "mirror",
    "out",
    "output",
    "processed",
    "result",
    "results",
    "sink",
    "target",
    "valid",
    "validated",
];
/// Units of delays, and other words that do not tell topics apart.
const FILLER_WORDS: &[&str] =
    &["", "h", "letter", "letters", "m", "min", "ms", "queue", "s", "sec", "topic"];

fn significant_words(name: &str) -> Vec<String> {
    let mut all = words(&name.replace(|letter: char| letter.is_ascii_digit(), "-"));
    all.retain(|word| !FILLER_WORDS.contains(&word.as_str()));
    all
}

/// The word `dead` counts only before `letter`, or at the end.
pub(crate) fn is_dead_letter(name: &str) -> bool {
    let significant = significant_words(name);
    let Some(last) = significant.last().map(String::as_str) else { return false };
    let has_marker = last == "dead"
        || words(name).concat().contains("deadletter")
        || significant
            .iter()
            .any(|word| DEAD_LETTER_WORDS.contains(&word.as_str()) || word.contains("dlq"));
    has_marker && !LOG_WORDS.contains(&last)
}

pub(super) fn is_retry(name: &str) -> bool {
    significant_words(name).iter().any(|word| RETRY_WORDS.contains(&word.as_str()))
}

pub fn is_for_retries(topic: &str) -> bool {
    is_retry(topic) || is_dead_letter(topic)
}

/// The write-ahead logs of embedded databases have the same extension, but numbers as names.
pub(super) fn is_log_file(path: &str) -> bool {
    let mut parts = path.rsplit('/');
    let name = parts.next().unwrap_or(path);
    let is_in_logs = matches!(parts.next(), Some("log" | "logs"));
    is_in_logs
        || (name.starts_with(char::is_alphabetic) && name.split('.').any(|part| part == "log"))
}

/// Returns whether a file is neither a log nor for a health check.
pub fn may_have_state(path: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or(path);
    !is_log_file(path) && !has_word(name, PROBE_WORDS)
}

/// Returns whether both names are those of events, as `payment-failed` and `order-rejected` are.
pub fn is_compensation(input: &str, output: &str) -> bool {
    let is_event = |name| has_word(name, &["failed", "rejected"]) && !is_for_retries(name);
    is_event(input) && is_event(output) && !output.contains(input)
}

/// Returns whether a name such as `orders-retry-5s` is derived from those of topics or groups.
pub fn is_retry_of<'a>(topic: &str, sources: impl Iterator<Item = &'a str>) -> bool {
    let known: Vec<String> = sources.flat_map(significant_words).collect();
    let is_derived = |word: &String| known.contains(word) || is_for_retries(word);
    is_for_retries(topic) && significant_words(topic).iter().all(is_derived)
}
