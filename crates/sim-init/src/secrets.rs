//! Keeps the secrets of a repository out of the test file.

use seedlog_config_files::is_secret_name;

use crate::repository::Repository;
use crate::text::{capture_all, ends_with_word, group, has_word, is_listed, regex};

/// The user and the password for the servers of a trial.
pub const LOGIN: &str = "test";

/// Returns whether a name stands for a credential, and not for a setting about one.
pub fn is_credential(name: &str) -> bool {
    let settings = "topic ttl expiry expiration in seconds minutes ms url uri endpoint enabled \
                    mechanism algorithm path file string";
    (is_secret_name(name) || ends_with_word(name, "user salt pw pin"))
        && !ends_with_word(name, settings)
        && !has_word(name, "topic")
}

/// Replaces the logins in URLs, assigned passwords, and long random words.
pub fn replace_inside(text: &str, replacement: &str) -> String {
    let login = regex!(r"(://)[^\s/]*@|(://)[^\s/:]*:\S*@|(^|\s)[\w.-]+:[^\s/]\S*@");
    let text = login.replace_all(text, format!("${{1}}${{2}}${{3}}{replacement}:{replacement}@"));
    let assigned = regex!(
        r#"(?i)((?:password|passwd|pwd|secret|token|[?&]key|api.?key|sig)["']?\s*[=:]\s*["']?"#,
        r#"|bearer |basic )[^\s"'&;,]+"#
    );
    let text = assigned.replace_all(&text, format!("${{1}}{replacement}"));
    let random = regex!("[A-Za-z0-9+]{20,}");
    let text = random.replace_all(&text, |word: &regex_lite::Captures<'_>| {
        let is_random = word[0].contains(char::is_numeric) && !word[0].contains("Exception");
        if is_random { replacement.to_owned() } else { word[0].to_owned() }
    });
    text.into()
}

/// Returns a value that can stand for that of a variable in a trial.
pub fn public_value(name: &str, value: &str) -> String {
    if !is_credential(name) || value.contains("LoginModule") || is_listed(value, "true false") {
        replace_inside(value, LOGIN)
    } else if has_word(name, "jwt signing") {
        // Libraries reject short keys for signatures.
        LOGIN.repeat(16)
    } else {
        LOGIN.into()
    }
}

/// The credentials in the files of a repository, which the application may print.
pub struct Secrets(Vec<String>);

impl Secrets {
    pub fn of(repository: &Repository) -> Secrets {
        let assignment =
            regex!(r#"([\w.-]+)["']?[ \t]*[=:][ \t]*["']?(?:\$\{\w+:-?)?([^\s"'}]{4,})"#);
        let mut values = Vec::new();
        for file in &repository.files {
            if file.has_extension("yml yaml properties ini")
                || has_word(file.name(), "env appsettings")
                || (file.has_extension("json") && file.location().contains("config"))
            {
                let pairs = assignment.captures_iter(&file.text);
                let pairs = pairs.filter(|pair| !ends_with_word(&pair[1], "user username"));
                values.extend(
                    pairs.filter(|pair| is_credential(&pair[1])).map(|pair| group(&pair, 2)),
                );
                values.extend(capture_all(regex!(r"://[^\s:/]*:([^\s@]{4,})@"), &file.text));
            }
        }
        values.retain(|value| !is_listed(value, "test true false postgres mysql redis password"));
        values.sort_by_key(|value| std::cmp::Reverse(value.len()));
        Secrets(values.into_iter().map(str::to_owned).collect())
    }

    pub fn hide(&self, text: &str) -> String {
        let text = self.0.iter().fold(text.to_owned(), |text, value| text.replace(value, "***"));
        replace_inside(&text, "***")
    }
}
