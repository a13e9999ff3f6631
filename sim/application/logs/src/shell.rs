//! The quoting of shell commands, and the placeholders in them.

use std::ops::Range;
use std::path::Path;

/// The placeholders of commands, variables and configuration files, besides `{env:NAME}`.
pub const PLACEHOLDERS: [&str; 20] = [
    "bootstrap",
    "broker",
    "broker-host",
    "broker-port",
    "registry",
    "http-port",
    "dir",
    "inputs",
    "instance",
    "postgres",
    "postgres-jdbc",
    "postgres-host",
    "postgres-port",
    "postgres-user",
    "postgres-password",
    "postgres-database",
    "tls-ca",
    "tls-truststore",
    "tls-certificate",
    "tls-key",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quote {
    None,
    Single,
    Double,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// A character of a word.
    Literal,
    /// A space or an operator between words.
    Separator,
    /// The `$` that starts an expansion.
    Expansion,
}

/// A character of a command other than a quotation mark that the shell removes.
#[derive(Clone, Debug)]
pub struct Character {
    pub value: char,
    /// Its bytes in the command, including a backslash that escapes it.
    pub source: Range<usize>,
    pub quote: Quote,
    pub role: Role,
}

/// A subshell or a command substitution, in which quoting starts again.
struct Nested {
    end: char,
    outer: Quote,
}

/// Returns whether the command of an application is one line that `sh` runs.
pub fn is_script(words: &[String], directory: &Path) -> bool {
    matches!(words, [one] if one.contains(char::is_whitespace) && !directory.join(one).is_file())
}

/// Returns the characters of a shell command, or of an argument that no shell reads.
pub fn characters(text: &str, is_script: bool) -> Vec<Character> {
    let mut all: Vec<Character> = Vec::new();
    let mut nested: Vec<Nested> = Vec::new();
    let mut quote = Quote::None;
    let mut is_comment = false;
    let mut chars = text.char_indices().peekable();
    while let Some((start, mut value)) = chars.next() {
        let mut role = Role::Literal;
        let follows = |role| all.last().is_none_or(|it| it.role == role && it.source.end == start);
        is_comment &= value != '\n';
        match (quote, value) {
            _ if !is_script => {}
            _ if is_comment && value.is_whitespace() => role = Role::Separator,
            _ if is_comment => {}
            (Quote::Single, '\'') | (Quote::Double, '"') => {
                quote = Quote::None;
                continue;
            }
            (Quote::Single, _) => {}
            (Quote::None, '\'' | '"') => {
                quote = if value == '"' { Quote::Double } else { Quote::Single };
                continue;
            }
            (_, '\\') => {
                match chars.next_if(|(_, it)| quote == Quote::None || "$`\"\\\n".contains(*it)) {
                    Some((_, '\n')) => continue,
                    Some((_, escaped)) => value = escaped,
                    None => {}
                }
            }
            (_, '$') => role = Role::Expansion,
            (Quote::None, '#') if follows(Role::Separator) => is_comment = true,
            (Quote::None, _) if nested.last().is_some_and(|it| it.end == value) => {
                quote = nested.pop().map_or(Quote::None, |it| it.outer);
                role = Role::Separator;
            }
            (Quote::Double, '(') if !follows(Role::Expansion) || all.is_empty() => {}
            (_, '(' | '`') => {
                nested.push(Nested { end: if value == '(' { ')' } else { '`' }, outer: quote });
                quote = Quote::None;
                role = Role::Separator;
            }
            (Quote::None, ' ' | '\t' | '\n' | ';' | '&' | '|' | '<' | '>' | ')') => {
                role = Role::Separator;
            }
            _ => {}
        }
        let end = chars.peek().map_or(text.len(), |(end, _)| *end);
        all.push(Character { value, source: start..end, quote, role });
    }
    all
}

/// Returns the name of the placeholder that starts at a byte. `${name}` is not a placeholder.
pub fn placeholder(text: &str, at: usize) -> Option<&str> {
    let rest = text[at..].strip_prefix('{')?;
    let length = rest.find(|it: char| !it.is_ascii_alphanumeric() && !"_:-".contains(it))?;
    (rest[length..].starts_with('}') && !text[..at].ends_with('$')).then_some(&rest[..length])
}

/// Replaces the placeholders that have a value. In a script, each value is quoted for its place.
pub fn fill(text: &str, is_script: bool, value_of: &dyn Fn(&str) -> Option<String>) -> String {
    let mut filled = String::new();
    let mut copied = 0;
    for character in characters(text, is_script) {
        let at = character.source.start;
        let Some(name) = placeholder(text, at) else { continue };
        let Some(value) = value_of(name) else { continue };
        filled.push_str(&text[copied..at]);
        filled.push_str(&if is_script { quoted(&value, character.quote) } else { value });
        copied = at + name.len() + "{}".len();
    }
    filled + &text[copied..]
}

/// Returns text that the shell reads as `value` inside these quotation marks.
pub fn quoted(value: &str, quote: Quote) -> String {
    let is_plain = |it: char| it.is_alphanumeric() || "=._-/:,@+%".contains(it);
    match quote {
        Quote::None if !value.is_empty() && value.chars().all(is_plain) => value.to_owned(),
        Quote::None => format!("'{}'", quoted(value, Quote::Single)),
        Quote::Single => value.replace('\'', r"'\''"),
        Quote::Double => {
            value.replace('\\', r"\\").replace('"', "\\\"").replace('$', r"\$").replace('`', r"\`")
        }
    }
}

/// Returns the value of a placeholder of the form `env:NAME`.
pub fn variable(name: &str) -> Option<String> {
    std::env::var(name.strip_prefix("env:")?).ok()
}

/// Replaces each `{env:NAME}` in the value of an option.
pub fn with_variables(text: &str) -> String {
    fill(text, false, &variable)
}
