//! Lists of words, which are written as one string with spaces.

pub fn is_listed(list: &str, word: &str) -> bool {
    !word.is_empty() && list.contains(word) && list.split(' ').any(|listed| listed == word)
}

pub fn contains_any(text: &str, list: &str) -> bool {
    list.split(' ').any(|word| !word.is_empty() && text.contains(word))
}

/// Returns the letters and digits in lower case, so that all styles of a name are equal.
pub fn letters(name: &str) -> String {
    name.chars().filter(char::is_ascii_alphanumeric).collect::<String>().to_ascii_lowercase()
}

/// Returns what follows the last dot.
pub fn last_name(path: &str) -> &str {
    path.rsplit(['.', ':']).next().unwrap_or(path)
}

/// Returns whether a name is written like an environment variable.
pub fn is_upper_case(name: &str) -> bool {
    name.starts_with(char::is_uppercase) && !name.contains(char::is_lowercase)
}
