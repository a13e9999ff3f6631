//! Decides which text of a file may be returned or quoted.

use seedlog_text::letters;

const SECRET_WORDS: [&str; 13] = [
    "password",
    "passwd",
    "passphrase",
    "secret",
    "token",
    "jaas",
    "credential",
    "userinfo",
    "username",
    "privatekey",
    "accesskey",
    "authorization",
    "connectionstring",
];

/// Returns whether a setting or variable with this name may hold a credential.
///
/// This covers every setting of Kafka's type `PASSWORD`, and also some harmless ones.
pub fn is_secret_name(name: &str) -> bool {
    let is_cookie = name.eq_ignore_ascii_case("cookie");
    let name = letters(name);
    is_cookie
        || SECRET_WORDS.iter().any(|word| name.contains(word))
        || ["key", "keys", "pem", "pass", "pwd", "auth", "certificates", "chain", "headers"]
            .iter()
            .any(|end| name.ends_with(end))
}

/// Returns whether a value contains a credential, whatever its name is.
pub fn holds_secret(value: &str) -> bool {
    let has_user = |item: &str| item.split_once('@').is_some_and(|(user, _)| user.contains(':'));
    let assigns_secret = |part: &str| {
        let name = part.strip_suffix(['=', ':']).map(|name| name.trim_end_matches([' ', '"']));
        let is_name = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
        let word = name.and_then(|name| name.rsplit(|c| !is_name(c)).next()).unwrap_or("");
        is_secret_name(word)
    };
    value.split_once("://").is_some_and(|(_, rest)| rest.contains('@'))
        || value.split(',').any(has_user)
        || value.split_inclusive(['=', ':']).any(assigns_secret)
        || value.contains("LoginModule")
        || value.contains("-----BEGIN")
}

/// Returns whether text has only the characters of a key, a variable or a profile.
pub fn is_key(text: &str) -> bool {
    let is_legal = |c: char| c.is_ascii_alphanumeric() || "._-[]".contains(c);
    (1..=200).contains(&text.len()) && text.chars().all(is_legal)
}

/// Returns whether text looks like the name of a setting, and not like a part of a password.
pub fn is_setting_name(text: &str) -> bool {
    // A word is in one case, or in camel case with at least two letters after each capital.
    let is_word = |word: &str| {
        let stem = word.trim_end_matches(|c: char| c.is_ascii_digit());
        stem.chars().all(|c| c.is_ascii_uppercase())
            || stem.chars().all(|c| c.is_ascii_alphabetic())
                && stem.split(|c: char| c.is_ascii_uppercase()).skip(1).all(|it| !it.is_empty())
    };
    let mut words = text.split(['.', '_', '-']);
    let first = words.next().unwrap_or("");
    is_key(text)
        && text.starts_with(|c: char| c.is_ascii_alphabetic())
        && match words.next() {
            Some(_) if text.contains('.') => is_word(first) || first.len() <= 5,
            Some(second) => [first, second].into_iter().chain(words).all(is_word),
            None => text.len() <= 24 && is_word(text) && !text.contains(char::is_numeric),
        }
}

/// Returns a key if it may be quoted in a message, or else the empty string.
pub fn quotable(key: &str) -> &str {
    let plain = key.trim_start_matches('%').replace([':', ','], ".").replace('"', "");
    if is_setting_name(&plain) { key } else { "" }
}
