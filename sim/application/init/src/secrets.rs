//! Keeps the secrets of a repository out of the test file.

use seedlog_dotenv::{Dialect, Expander, Lookup, entries, quoted};
use seedlog_runner::SecretDetector;
use seedlog_text::is_listed;

use crate::repository::Repository;
use crate::text::{ends_with_word, has_word, regex};

/// The user and the password for the servers of a trial.
pub const LOGIN: &str = "test";
/// The comment at each value that differs from that in the repository.
pub const REPLACED: &str = "Changed: the original looks like a login, a key or a placeholder. If \
    the application needs it, write it here, or read it from a variable with {env:NAME}.";
const SECRET_LAST_WORDS: &str = "password passwd passphrase pass pwd pw pin secret token key salt";

/// Returns whether a variable or a field gets [`LOGIN`] as its whole value. An address keeps its
/// form, because the application parses it.
pub fn is_credential(name: &str) -> bool {
    (SecretDetector::is_secret_name(name) || ends_with_word(name, "user pin"))
        && !ends_with_word(name, "in ms url uri string")
}

/// Returns whether a setting only resembles a secret, by its name or by its value.
fn is_ordinary(name: &str, value: &str) -> bool {
    let is_quantity = regex!(r"^\d{1,5}(\.\d{1,3})?(ms|[smhd])?$").is_match(value)
        && (!ends_with_word(name, SECRET_LAST_WORDS) || has_word(name, "per max min"));
    let is_topic = has_word(name, "topic topics") && ends_with_word(name, "user");
    let is_address = regex!("^0x[0-9a-fA-F]{40}$").is_match(value);
    let is_identifier = ends_with_word(name, "id sha commit revision version checksum digest")
        && regex!(r"^[\w.-]+$").is_match(value);
    is_quantity || is_topic || ((is_address || is_identifier) && !is_credential(name))
}

/// Returns a value that can stand for that of a variable in a trial.
pub fn public_value(name: &str, value: &str) -> String {
    if value.is_empty() || value.contains("{env:") || is_ordinary(name, value) {
        value.into()
    } else if !is_credential(name)
        || value.contains("LoginModule")
        || is_listed("true false", value)
    {
        SecretDetector::replace_inside(value, LOGIN)
    } else if has_word(name, "jwt signing") {
        // Libraries reject short keys for signatures.
        LOGIN.repeat(16)
    } else {
        LOGIN.into()
    }
}

pub fn is_secret(name: &str, value: &str) -> bool {
    public_value(name, value) != value
}

/// Hides a value that the user has typed, and the passwords inside it.
pub fn add_typed(secrets: &mut SecretDetector, value: &str) {
    secrets.add_file(&format!("PASSWORD={}", quoted(value).unwrap_or_else(|| value.into())));
}

/// Finds the secrets in the files of a repository, which the application may print.
pub fn in_repository(repository: &Repository) -> SecretDetector {
    let mut secrets = SecretDetector::default();
    for file in repository.all_files().chain(&repository.ignored) {
        let is_configuration = file.has_extension("yml yaml properties ini")
            || has_word(file.name(), "env appsettings")
            || (file.has_extension("json") && file.location().contains("config"));
        // A workflow has permissions such as `id-token: write`, and only refers to its secrets.
        if is_configuration && !file.location().contains(".github/") {
            secrets.add_file(&file.text);
        }
    }
    secrets
}

/// Returns a `.env` file in which each value is a reference to its variable.
pub fn with_references(text: &str) -> String {
    let mut expander = Expander::new(Dialect::BracesOnly);
    let lines = entries(text).into_iter().filter_map(|entry| {
        let value = expander.value(&entry, &|_| Lookup::Hidden)?.text;
        let name = entry.name;
        Some(if value.is_empty() {
            format!("{name}=\n")
        } else {
            format!("{name}={{env:{name}}}\n")
        })
    });
    lines.collect()
}
