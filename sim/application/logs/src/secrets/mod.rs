//! Keeps passwords and tokens out of logs, reports and replay files.
//!
//! `command` and `text` find those of a test by their `names`. `hide` removes them from any text,
//! together with those that only their `forms` show. A [`Secret`] cannot be printed or serialized,
//! and only that module makes the [`Redacted`] text that is shown or saved.

mod command;
mod detector;
mod escapes;
mod forms;
mod hide;
mod named;
mod names;
#[cfg(test)]
mod output_tests;
mod passwords;
mod source;
#[cfg(test)]
mod tests;
mod text;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Debug, Formatter};
use std::ops::Deref;
use std::path::Path;
use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use percent_encoding::percent_decode_str;
use serde_json::Value;

pub use self::command::{Found, Scanner, Syntax, variables};
pub use self::detector::{SecretDetector, Variables, in_variables, parse_variables};
use crate::text::is_listed;

pub use self::hide::{LineRedactor, SourceCode};
pub use self::named::is_secret_field;
use self::names::{Sensitivity, is_public_value};
pub use self::names::{names_certain_secret, names_secret};
pub use self::passwords::UnreadableFile;
pub use self::source::is_secret_constant;
use self::text::Source;

/// What is shown instead of a secret.
pub const HIDDEN: &str = "***";
/// The start of the names of the variables that stand for secrets in a replay file.
pub const VARIABLE_PREFIX: &str = "SEEDLOG_SECRET_";
/// Shorter values are too common to hide in the output of a program.
const MIN_LENGTH: usize = 4;
/// Shorter values are hidden only where they are a whole word.
const MIN_LENGTH_IN_WORD: usize = 8;
/// A long field is cut after at most this many bytes, and then has [`CUT`].
const MAX_CUT_LENGTH: usize = 51;
const CUT: &str = "...";
/// Default logins that are also words of reports, where hiding them would reveal them.
const REPORT_WORDS: [&str; 11] = [
    "test", "postgres", "mysql", "mongodb", "redis", "kafka", "broker", "client", "consumer",
    "producer", "minio",
];
/// Values that only fill a required setting. A replay file keeps them, so that it runs as it is.
const DUMMIES: &str = "test testing dummy fake example changeme unused x xxx minioadmin";

/// A password or a token. Only this module can read it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Secret(String);

impl<T: Into<String>> From<T> for Secret {
    fn from(value: T) -> Secret {
        Secret(value.into())
    }
}

impl Debug for Secret {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(HIDDEN)
    }
}

impl Secret {
    /// Returns the value if it is evidently no real secret, such as `test` or `dummy-key`.
    pub fn as_dummy(&self) -> Option<&str> {
        is_dummy(&self.0).then_some(&self.0)
    }

    /// Returns whether text that equals it is unlikely to be anything else.
    fn is_distinctive(&self) -> bool {
        self.0.len() >= MIN_LENGTH_IN_WORD && self.0.contains(char::is_numeric)
    }

    /// Returns what a program may print of it, such as the password of a JAAS entry, or a line of a
    /// key.
    fn parts(&self) -> BTreeSet<&str> {
        let value = self.0.as_str();
        let mut parts = BTreeSet::from([value]);
        parts.extend(value.lines().map(|line| line.trim_end_matches('\\').trim()));
        parts.extend(value.strip_prefix("Bearer ").or(value.strip_prefix("Basic ")));
        parts.extend(
            text::spans(value, Source::Argument).into_iter().map(|span| &value[span.bytes]),
        );
        parts.extend(names::remote_path(value).filter(|path| path.len() >= MIN_LENGTH_IN_WORD));
        parts.retain(|part| part.len() >= MIN_LENGTH);
        parts
    }
}

fn is_dummy(value: &str) -> bool {
    let lower = value.to_ascii_lowercase();
    let (first, kind) = lower.split_once(['-', '_']).unwrap_or((&lower, "key"));
    is_listed(DUMMIES, first) && is_listed("key secret token password", kind)
        || lower.trim_start_matches("test").is_empty()
}

/// Returns a value as a list of bytes, in hexadecimal digits, and in Base64. That may encode it
/// together with other bytes, so there is one text for each alignment, without the characters at
/// its ends.
fn encodings(value: &str) -> Vec<String> {
    let mut all = vec![BASE64_STANDARD.encode(value)];
    for offset in 0..3_usize {
        let text = BASE64_STANDARD.encode([&"  "[..offset], value].concat());
        all.push(text[(offset * 8).div_ceil(6)..(offset + value.len()) * 8 / 6].into());
    }
    all.extend(all.clone().iter().map(|text| text.replace('+', "-").replace('/', "_")));
    all.push(data_encoding::HEXLOWER.encode(value.as_bytes()));
    // Go, the JVM and JSON print bytes as decimal numbers, and Node.js in hexadecimal digits.
    let numbers = Vec::from_iter(value.bytes().map(|byte| byte.to_string()));
    all.extend([" ", ", ", ","].map(|separator| numbers.join(separator)));
    all.push(Vec::from_iter(value.bytes().map(|byte| format!("{byte:02x}"))).join(" "));
    all
}

/// Returns a value with and without the escapes of configuration files.
fn spellings(value: &str) -> [String; 6] {
    let json = Value::from(value).to_string();
    let xml = value.replace("&lt;", "<").replace("&gt;", ">").replace("&quot;", "\"");
    [
        value.into(),
        json[1..json.len() - 1].into(),
        serde_json::from_str(&format!("\"{value}\"")).unwrap_or_else(|_| value.replace('\\', "")),
        percent_decode_str(value).decode_utf8_lossy().into(),
        xml.replace("&apos;", "'").replace("&amp;", "&"),
        value.replace("''", "'"),
    ]
}

/// Returns the secrets in a configuration file or a record.
pub fn in_document(document: &str) -> Vec<Secret> {
    let mut secrets = Vec::new();
    for span in text::spans(document, Source::Document) {
        let value = &document[span.bytes];
        let Some(reference) = value.strip_prefix("${") else {
            secrets.push(value.into());
            continue;
        };
        // The application resolves `${NAME:default}` or `${NAME:-default}`.
        let mut parts = reference.trim_end_matches('}').splitn(2, ':');
        secrets.extend(parts.next().and_then(|name| std::env::var(name).ok()).map(Secret));
        secrets.extend(parts.next().map(|default| default.trim_start_matches('-').into()));
    }
    secrets
}

/// Returns the secrets in the environment of this process.
fn in_environment(min_sensitivity: Sensitivity) -> Vec<Found> {
    let mut found = Vec::new();
    for (name, value) in std::env::vars_os() {
        let name = name.to_string_lossy();
        let value = value.to_string_lossy();
        let is_file = value.starts_with('/') && Path::new(&*value).exists();
        if Sensitivity::of_setting(&name, &value) >= min_sensitivity && !is_file {
            found.push(Found { label: name.into(), secret: value.into() });
            continue;
        }
        for span in text::spans(&value, Source::Argument) {
            let label = format!("{} in {name}", span.label);
            found.push(Found { label, secret: value[span.bytes].into() });
        }
    }
    found
}

/// A value that may contain secrets.
pub trait Redact {
    fn hide(&mut self, secrets: &Secrets);
}

/// A value without the known secrets.
#[derive(Clone, Debug)]
pub struct Redacted<T = String>(T);

impl<T> Redacted<T> {
    pub fn into_inner(self) -> T {
        self.0
    }
}

impl<T> Deref for Redacted<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl Redacted {
    /// Cuts the text. Doing that before the redaction could leave the start of a secret.
    pub fn shortened(mut self, max_bytes: usize) -> Redacted {
        if self.0.len() > max_bytes {
            self.0.truncate(self.0.floor_char_boundary(max_bytes));
            self.0.push_str("...");
        }
        self
    }
}

/// A filter for the first three bytes of many texts, in any case. A log can have gigabytes.
#[derive(Clone)]
struct Prefixes([u32; 1 << 10]);

impl Default for Prefixes {
    fn default() -> Prefixes {
        Prefixes([0; _])
    }
}

impl Prefixes {
    fn index(first: u8, second: u8) -> usize {
        usize::from(first & 31) << 5 | usize::from(second & 31)
    }

    fn insert(&mut self, text: &str) {
        if let [first, second, third, ..] = *text.as_bytes() {
            self.0[Prefixes::index(first, second)] |= 1 << (third & 31);
        }
    }

    /// Returns the bytes at which one of the texts may start.
    fn starts_in(&self, text: &str) -> Vec<usize> {
        let mut starts = Vec::new();
        let mut rest = text.as_bytes();
        // Iterators are several times slower where the code is optimized for size.
        while let [first, next @ ..] = rest
            && let [second, third, ..] = next
        {
            if self.0[Prefixes::index(*first, *second)] & 1 << (third & 31) != 0 {
                starts.push(text.len() - rest.len());
            }
            rest = next;
        }
        starts
    }
}

/// The values to hide. Sample records can add thousands, so a search does not try each.
#[derive(Clone, Default)]
pub struct Secrets {
    values: Arc<BTreeSet<String>>,
    /// The values that are so short that they may be a part of an ordinary word.
    whole_words: Arc<BTreeSet<String>>,
    lengths_by_prefix: Arc<BTreeMap<[u8; MIN_LENGTH], BTreeSet<usize>>>,
    prefixes: Arc<Prefixes>,
    /// Those with which the application may log in, including the ones too short to hide.
    passwords: Vec<Secret>,
}

impl Debug for Secrets {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_struct("Secrets").finish_non_exhaustive()
    }
}

impl Secrets {
    /// Combines these values with the secrets in the environment.
    pub fn new(values: Vec<Secret>) -> Secrets {
        let mut secrets = Secrets { passwords: values.clone(), ..Secrets::default() };
        secrets.extend(values);
        secrets.extend(in_environment(Sensitivity::Possible).into_iter().map(|found| found.secret));
        secrets
    }

    pub fn extend(&mut self, more: impl IntoIterator<Item = Secret>) {
        for secret in more.into_iter().filter(|secret| secret.as_dummy().is_none()) {
            for value in secret.parts().into_iter().flat_map(spellings) {
                // A log has the lines of a value apart, and escapes can stand for line breaks.
                value.lines().for_each(|line| self.insert(line.trim()));
            }
        }
    }

    fn insert(&mut self, value: &str) {
        if value.len() < MIN_LENGTH
            || self.values.contains(value)
            || is_public_value(value)
            || REPORT_WORDS.contains(&value)
        {
            return;
        }
        let readable = [value.into(), value.replace(' ', "+")];
        if value.len() < MIN_LENGTH_IN_WORD {
            Arc::make_mut(&mut self.whole_words).extend(readable.clone());
        }
        for text in encodings(value).into_iter().chain(readable) {
            let Some(prefix) = text.as_bytes().first_chunk() else { continue };
            let lengths = Arc::make_mut(&mut self.lengths_by_prefix).entry(*prefix).or_default();
            lengths.insert(text.len());
            Arc::make_mut(&mut self.prefixes).insert(&text);
            Arc::make_mut(&mut self.values).insert(text);
        }
    }

    pub fn redact<T: Redact>(&self, mut value: T) -> Redacted<T> {
        value.hide(self);
        Redacted(value)
    }

    /// Returns the end of the longest secret that starts at a byte, or of its start before a cut.
    fn end_of_match(&self, text: &str, start: usize) -> Option<usize> {
        let prefix = text.as_bytes()[start..].first_chunk::<MIN_LENGTH>()?;
        let mut ends = self.lengths_by_prefix.get(prefix)?.iter().map(|length| start + length);
        let whole = ends.rfind(|&end| {
            text.get(start..end).is_some_and(|value| {
                let is_in_word = text[..start].ends_with(char::is_alphanumeric)
                    || text[end..].starts_with(char::is_alphanumeric);
                self.values.contains(value) && !(is_in_word && self.whole_words.contains(value))
            })
        });
        whole.or_else(|| {
            let limit = text.floor_char_boundary(start + MAX_CUT_LENGTH + CUT.len());
            let (part, _) = text.get(start..limit)?.split_once(CUT)?;
            let next = self.values.range(part.to_owned()..).next()?;
            (part.len() >= MIN_LENGTH_IN_WORD && next.starts_with(part))
                .then_some(start + part.len())
        })
    }
}
