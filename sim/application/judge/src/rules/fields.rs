//! What the name of a field or a column suggests.

use super::{has_word, words};

pub(super) const STATUS_WORDS: &[&str] = &["phase", "stage", "state", "status", "step"];

const INSTANCE_WORDS: &[&str] = &[
    "boot",
    "consumer",
    "container",
    "host",
    "hostname",
    "instance",
    "node",
    "pid",
    "pod",
    "process",
    "replica",
    "server",
    "started",
    "thread",
    "worker",
];

/// Returns whether a field has a name such as `pid` or `hostName`, and not `host_currency`.
pub fn is_instance_name(path: &str) -> bool {
    let last = words(path).into_iter().rfind(|word| !["at", "id", "name"].contains(&&**word));
    last.is_some_and(|word| INSTANCE_WORDS.contains(&&*word))
}

/// The words for columns that say how a row was processed. A retry or load may change them.
pub(super) const RETRY_WORDS: &[&str] = &[
    "attempt",
    "attempts",
    "by",
    "deliveries",
    "duplicate",
    "duplicates",
    "duration",
    "elapsed",
    "error",
    "headers",
    "host",
    "instance",
    "latency",
    "lease",
    "lock",
    "locked",
    "offset",
    "owner",
    "partition",
    "redelivered",
    "retries",
    "retry",
    "revision",
    "seen",
    "took",
    "tries",
    "version",
    "worker",
];

/// The words that name a field as the bound of a window.
pub(super) const WINDOW_WORDS: [&str; 8] =
    ["window", "start", "end", "bucket", "period", "minute", "hour", "day"];

pub(super) const ERROR_FIELDS: &[&str] =
    &["dead", "dlq", "dlt", "err", "error", "errors", "exception", "stacktrace", "traceback"];

pub const ERROR_VALUES: &[&str] = &["error", "failed", "failure", "invalid", "malformed"];

/// Returns whether the text of a field says that something has failed.
pub fn is_error_value(text: &str) -> bool {
    has_word(text.trim_matches('"'), ERROR_VALUES)
}

pub const EMPTY_VALUES: &[&str] = &["", "0", "0.0", "[]", "false", "none", "null", "{}"];

const ID_WORDS: &[&str] = &[
    "code",
    "guid",
    "id",
    "identifier",
    "ids",
    "key",
    "location",
    "no",
    "nr",
    "number",
    "pk",
    "ref",
    "reference",
    "sid",
    "token",
    "uid",
    "ulid",
    "uuid",
];

/// The other columns of a table in which a consumer keeps its offsets.
const OFFSET_TABLE_WORDS: &[&str] = &[
    "at",
    "consumer",
    "epoch",
    "group",
    "id",
    "name",
    "offset",
    "part",
    "partition",
    "position",
    "timestamp",
    "topic",
    "version",
];

/// Returns whether the name of a field says that it is an ID.
pub(super) fn is_id_name(path: &str) -> bool {
    let last = words(path).pop().unwrap_or_default();
    has_word(&last, ID_WORDS) || (last.ends_with("id") && !last.ends_with("paid"))
}

pub fn is_period(path: &str) -> bool {
    has_word(path, &WINDOW_WORDS) || has_word(path, &["date"])
}

pub fn is_offset(path: &str) -> bool {
    has_word(path, &["offset", "position"])
}

pub fn is_partition(path: &str) -> bool {
    has_word(path, &["part", "partition"])
}

pub fn is_offset_table(name: &str) -> bool {
    has_word(name, &["offset", "offsets"])
}

pub fn may_be_in_offset_table(path: &str) -> bool {
    has_word(path, OFFSET_TABLE_WORDS)
}

/// Returns whether a number refers to a row, and so is no total.
pub fn is_reference(path: &str) -> bool {
    has_word(path, &["id"])
}

pub fn is_version(path: &str) -> bool {
    has_word(path, &["v", "version"])
}

/// Returns whether a record has the fields of an envelope around a failed input.
pub fn wrap_failed_input<'a>(mut paths: impl Iterator<Item = &'a String> + Clone) -> bool {
    paths.clone().any(|path| has_word(path, &["original", "raw"]))
        && paths.any(|path| has_word(path, &["cause", "reason"]))
}
