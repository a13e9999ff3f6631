//! What the name of a topic suggests.

use crate::content::{has_word, words};

/// The words with which a retry or dead-letter topic is derived from another name.
const RETRY_WORDS: &[&str] = &[
    "backoff",
    "dead",
    "deadletter",
    "deadletterqueue",
    "deadletters",
    "dlq",
    "dlt",
    "retries",
    "retry",
];
/// These may also name an ordinary event, such as `payment-failed`.
const FAILURE_WORDS: &[&str] = &[
    "bad",
    "discarded",
    "dropped",
    "err",
    "error",
    "errors",
    "exception",
    "exceptions",
    "fail",
    "failed",
    "failure",
    "failures",
    "invalid",
    "malformed",
    "parked",
    "parking",
    "poison",
    "quarantine",
    "reject",
    "rejected",
    "rejects",
    "skipped",
    "undeliverable",
    "unprocessable",
    "unprocessed",
];
const MONITORING_WORDS: &[&str] = &[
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
const RESULT_WORDS: &[&str] = &[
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

pub fn is_for_retries(topic: &str) -> bool {
    significant_words(topic).iter().any(|word| RETRY_WORDS.contains(&word.as_str()))
}

pub fn is_for_failures(topic: &str) -> bool {
    is_for_retries(topic) || has_word(topic, FAILURE_WORDS)
}

/// Returns whether both names are those of events, as `payment-failed` and `order-rejected` are.
pub fn is_compensation(input: &str, output: &str) -> bool {
    let is_event = |name| has_word(name, &["failed", "rejected"]) && !is_for_retries(name);
    is_event(input) && is_event(output) && !output.contains(input)
}

pub fn is_for_results(topic: &str) -> bool {
    has_word(topic, RESULT_WORDS)
}

pub fn is_for_monitoring(topic: &str) -> bool {
    has_word(topic, MONITORING_WORDS)
}

/// Returns whether a name such as `orders-retry-5s` is derived from those of topics or groups.
pub fn is_retry_of<'a>(topic: &str, sources: impl Iterator<Item = &'a str>) -> bool {
    let known: Vec<String> = sources.flat_map(significant_words).collect();
    let is_derived = |word: &String| known.contains(word) || RETRY_WORDS.contains(&word.as_str());
    is_for_retries(topic) && significant_words(topic).iter().all(is_derived)
}
