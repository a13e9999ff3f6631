//! Keeps the secrets of a repository out of the test file.

use seedlog_sim_test::SecretDetector;

use crate::repository::Repository;
use crate::text::{ends_with_word, has_word, is_listed};

/// The user and the password for the servers of a trial.
pub const LOGIN: &str = "test";

/// Returns whether a variable or a field gets [`LOGIN`] as its whole value. An address keeps its
/// form, because the application parses it.
pub fn is_credential(name: &str) -> bool {
    (SecretDetector::is_secret_name(name) || ends_with_word(name, "user pin"))
        && !ends_with_word(name, "in ms url uri string")
}

/// Returns a value that can stand for that of a variable in a trial.
pub fn public_value(name: &str, value: &str) -> String {
    if value.contains("{env:") {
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

/// Finds the secrets in the files of a repository, which the application may print.
pub fn in_repository(repository: &Repository) -> SecretDetector {
    let mut secrets = SecretDetector::default();
    for file in repository.files.iter().chain(&repository.ignored) {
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
    let lines = crate::syntax::variables(text).into_iter().map(|(name, value)| {
        if value.is_empty() { format!("{name}=\n") } else { format!("{name}={{env:{name}}}\n") }
    });
    lines.collect()
}
