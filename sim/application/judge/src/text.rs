//! Splits names into words, and searches lists that are written as one string with spaces.

/// Splits a name into words in lower case, at each separator and at each capital that follows a
/// letter in lower case.
pub fn split_name(name: &str, is_separator: impl Fn(char) -> bool) -> Vec<String> {
    let mut spaced = String::new();
    for character in name.chars() {
        if character.is_uppercase() && spaced.ends_with(char::is_lowercase) {
            spaced.push(' ');
        }
        spaced.push(if is_separator(character) { ' ' } else { character });
    }
    spaced.split(' ').filter(|word| !word.is_empty()).map(str::to_lowercase).collect()
}

/// Returns whether a word is an item of a list.
pub fn is_listed(list: &str, word: &str) -> bool {
    list.split(' ').any(|item| item == word)
}

/// Returns whether a text contains an item of a list.
pub fn contains_any(text: &str, list: &str) -> bool {
    list.split(' ').any(|item| text.contains(item))
}
