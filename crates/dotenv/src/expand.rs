//! Replaces the escapes and the references of a value.

use crate::Problem;
use crate::parse::{Entry, Text, is_name};

const MAX_DEPTH: usize = 16;
/// Each line can double the length of a value, so the work for one file needs a limit.
const MAX_BYTES: usize = 16 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Dialect {
    Compose,
    /// That of `--env-file`, in which a password needs no escapes. `$NAME` and `$$` are plain text,
    /// and `\n` and `\"` are the only escapes in double quotes.
    BracesOnly,
}

/// What the caller knows of a variable.
#[non_exhaustive]
pub enum Lookup {
    Set(String),
    Unset,
    /// A default applies. Without one, the reference becomes `${NAME}`.
    Unknown,
    /// Every reference becomes `${NAME}`, because its default may be a secret too.
    Hidden,
}

impl From<Option<String>> for Lookup {
    fn from(value: Option<String>) -> Lookup {
        value.map_or(Lookup::Unset, Lookup::Set)
    }
}

#[derive(Default)]
#[non_exhaustive]
pub struct Expansion {
    pub text: String,
    /// With a problem, the text is only approximate.
    pub problem: Option<Problem>,
    /// The variables that gave no text, because they have neither a value nor a default.
    pub unset: Vec<String>,
}

/// Expands the values of one file.
pub struct Expander {
    dialect: Dialect,
    used_bytes: usize,
}

impl Expander {
    #[must_use]
    pub const fn new(dialect: Dialect) -> Expander {
        Expander { dialect, used_bytes: 0 }
    }

    /// Returns the value of an entry, unless it sets no variable.
    pub fn value(&mut self, entry: &Entry, lookup: &dyn Fn(&str) -> Lookup) -> Option<Expansion> {
        let literal = |text| Expansion { text, ..Expansion::default() };
        match &entry.text {
            Text::Inherited => match lookup(&entry.name) {
                Lookup::Set(text) => Some(literal(text)),
                Lookup::Unset | Lookup::Unknown | Lookup::Hidden => None,
            },
            Text::SingleQuoted(text) => Some(literal(text.clone())),
            Text::DoubleQuoted(text) => Some(self.expand(&unescaped(text, self.dialect), lookup)),
            Text::Unquoted(text) => Some(self.expand(text, lookup)),
        }
    }

    /// Replaces the references in some text, such as a value of a Compose file.
    pub fn expand(&mut self, text: &str, lookup: &dyn Fn(&str) -> Lookup) -> Expansion {
        let mut writer = Writer { expander: self, lookup, result: Expansion::default() };
        writer.push_text(text, 0);
        writer.result
    }
}

fn unescaped(text: &str, dialect: Dialect) -> String {
    let mut result = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('\\') {
        let escape = &rest[before.len()..=before.len() + after.ceil_char_boundary(1)];
        let replacement = match &escape[1..] {
            "n" => "\n",
            "\"" => "\"",
            _ if dialect == Dialect::BracesOnly => escape,
            "\\" => "\\",
            "$" => "$$",
            "a" => "\x07",
            "b" => "\x08",
            "f" => "\x0c",
            "r" => "\r",
            "t" => "\t",
            "v" => "\x0b",
            _ => escape,
        };
        result.extend([before, replacement]);
        rest = &rest[before.len() + escape.len()..];
    }
    result + rest
}

/// Returns the name of a shell variable at the start of some text, which may be empty.
fn leading_name(text: &str) -> &str {
    let end = text.find(|next: char| !next.is_ascii_alphanumeric() && next != '_');
    let name = &text[..end.unwrap_or(text.len())];
    if name.starts_with(char::is_numeric) { "" } else { name }
}

/// Returns the position of the brace that closes the one at the start.
fn matching_brace(text: &str) -> Option<usize> {
    let mut depth = 0_usize;
    text.find(|next| {
        depth = depth + usize::from(next == '{') - usize::from(next == '}');
        depth == 0
    })
}

struct Writer<'a> {
    expander: &'a mut Expander,
    lookup: &'a dyn Fn(&str) -> Lookup,
    result: Expansion,
}

impl Writer<'_> {
    fn push_text(&mut self, mut text: &str, depth: usize) {
        let is_compose = self.expander.dialect == Dialect::Compose;
        while let Some((before, rest)) = text.split_once('$') {
            if depth > MAX_DEPTH || self.expander.used_bytes > MAX_BYTES {
                self.result.problem = Some(Problem::TooLarge);
                return;
            }
            self.result.text.push_str(before);
            let name = leading_name(rest);
            text = if let Some(end) = self.end_of_reference(rest) {
                let looks_escaped = !is_compose && self.result.text.ends_with(['$', '\\']);
                let unset_count = self.result.unset.len();
                self.push_reference(&rest[1..end], depth);
                // Compose keeps `$${NAME}` as text, so the name must not vanish here.
                if looks_escaped && self.result.unset.len() > unset_count {
                    self.result.problem = Some(Problem::InvalidReference);
                }
                &rest[end + 1..]
            } else if is_compose && !name.is_empty() {
                self.push_reference(name, depth);
                &rest[name.len()..]
            } else {
                self.result.text.push('$');
                rest.strip_prefix('$').filter(|_| is_compose).unwrap_or(rest)
            };
        }
        self.result.text.push_str(text);
    }

    fn end_of_reference(&mut self, rest: &str) -> Option<usize> {
        if !rest.starts_with('{') {
            return None;
        }
        let end = matching_brace(rest);
        self.expander.used_bytes += end.unwrap_or(rest.len());
        end.or_else(|| rest.find('}'))
    }

    /// Returns the name in a reference. Only in `--env-file` can it be one such as `app.log-level`.
    fn name_in<'a>(&self, reference: &'a str) -> &'a str {
        let long_name = match reference.split_once(":-") {
            _ if self.expander.dialect == Dialect::Compose => None,
            Some((name, _)) => Some(name),
            None => matches!((self.lookup)(reference), Lookup::Set(_)).then_some(reference),
        };
        long_name.filter(|name| is_name(name)).unwrap_or(leading_name(reference))
    }

    /// Appends the value of the text between two braces, such as `NAME:-default`.
    fn push_reference(&mut self, reference: &str, depth: usize) {
        let name = self.name_in(reference);
        let modifier = &reference[name.len()..];
        let operation = modifier.strip_prefix(':').unwrap_or(modifier);
        let is_supported = modifier.is_empty() || operation.starts_with(['-', '+', '?']);
        if name.is_empty() || !is_supported {
            self.result.problem = Some(Problem::InvalidReference);
        }
        let mut found = (self.lookup)(name);
        if let Lookup::Set(value) = &found {
            self.expander.used_bytes += value.len();
            if value.is_empty() && modifier.starts_with(':') {
                found = Lookup::Unset;
            }
        }
        match (operation.split_at_checked(1), found) {
            (Some(("-", text)), Lookup::Unset | Lookup::Unknown)
            | (Some(("+", text)), Lookup::Set(_)) => self.push_text(text, depth + 1),
            (Some(("+", _)), Lookup::Unset | Lookup::Unknown) => {}
            (Some(("?", _)), Lookup::Unset) => {
                self.result.problem = Some(Problem::Required(name.into()));
                self.result.text.extend(["${", name, "}"]);
            }
            (_, Lookup::Set(value)) => self.result.text.push_str(&value),
            (_, Lookup::Unset) => self.result.unset.push(name.into()),
            (_, Lookup::Unknown | Lookup::Hidden) => self.result.text.extend(["${", name, "}"]),
        }
    }
}
