//! Scenario text as a tree of values with source locations, and the errors that refer to them.

use std::collections::BTreeMap;
use std::fmt;
use std::fmt::Write as _;
use std::io::Read as _;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use toml::de::{DeTable, DeValue};

use seedlog::collections::CollectTree as _;

use super::alias::{self, ALIASES, Alias};

/// Where a value comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Location {
    /// A one-based line of the scenario file.
    Line(u32),
    /// The `--set` argument with this index.
    Set(u32),
}

/// An error in a scenario. It displays as one line with the location, the problem and the fix.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    /// `file:line`, or `--set`.
    pub place: String,
    /// The dotted key. Empty if the error is not about one key.
    pub key: String,
    /// The problem.
    pub what: String,
    /// The suggested fix. May be empty.
    pub fix: String,
}

impl Error {
    pub(super) fn new(location: impl ToString, key: &str, message: &str, fix: &str) -> Error {
        Error {
            place: location.to_string(),
            key: key.into(),
            what: message.into(),
            fix: fix.into(),
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Error { place: location, key, what: message, fix } = self;
        let mut line = format!("{location}: ");
        if !key.is_empty() {
            line.push_str(&format!("{key}: "));
        }
        line.push_str(message);
        if !fix.is_empty() {
            line.push_str(&format!("; {fix}"));
        }
        // Keep the message on one line, even if a quoted key or a name contains control characters.
        let shown = |c: char| if c.is_control() { ' ' } else { c };
        line.chars().try_for_each(|c| f.write_char(shown(c)))
    }
}

impl std::error::Error for Error {}

/// Reads a text file, or standard input for `-`. `fix` is the fix to suggest if that fails.
///
/// # Errors
/// If the file cannot be read or decoded. A decoding error includes the line.
pub fn read_file(path: &Path, fix: &str) -> Result<String, Error> {
    let bytes = read_bytes(path, usize::MAX, fix)?;
    seedlog_text::decode(&bytes).map_err(|error| {
        let location = format!("{}:{}", path.display(), error.line);
        Error::new(location, "", "is not valid UTF-8", "save it as UTF-8")
    })
}

/// Reads a file, or standard input for `-`. Stops one byte after `limit`.
pub(super) fn read_bytes(path: &Path, limit: usize, fix: &str) -> Result<Vec<u8>, Error> {
    let read = || {
        let mut bytes = Vec::new();
        let limit = u64::try_from(limit).unwrap_or(u64::MAX);
        std::fs::File::open(path)?.take(limit.saturating_add(1)).read_to_end(&mut bytes)?;
        Ok(bytes)
    };
    let bytes = if path == Path::new("-") { standard_input() } else { read() };
    bytes.map_err(|error| Error::new(path.display(), "", &format!("cannot be read: {error}"), fix))
}

/// Returns all of standard input. The result is cached, because a recording reads the text again.
fn standard_input() -> std::io::Result<Vec<u8>> {
    static READ: OnceLock<Vec<u8>> = OnceLock::new();
    if READ.get().is_none() {
        let mut bytes = Vec::new();
        std::io::stdin().lock().read_to_end(&mut bytes)?;
        let _ = READ.set(bytes);
    }
    Ok(READ.get().cloned().unwrap_or_default())
}

/// A value and its location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Value {
    pub kind: Kind,
    pub place: Location,
}

impl Value {
    /// Returns the nested value at `path`. The key of an array element is its index.
    #[must_use]
    pub fn at(&self, path: &[&str]) -> Option<&Value> {
        path.iter().try_fold(self, |value, key| match &value.kind {
            Kind::Table(table) => table.get(*key),
            Kind::Array(items) => items.get(key.parse::<usize>().ok()?),
            Kind::Text(_) | Kind::Integer(_) | Kind::Boolean(_) | Kind::Other(_) => None,
        })
    }

    pub(super) fn at_mut(&mut self, path: &[&str]) -> Option<&mut Value> {
        path.iter().try_fold(self, |value, key| match &mut value.kind {
            Kind::Table(table) => table.get_mut(*key),
            Kind::Array(items) => items.get_mut(key.parse::<usize>().ok()?),
            Kind::Text(_) | Kind::Integer(_) | Kind::Boolean(_) | Kind::Other(_) => None,
        })
    }

    /// Returns the number of elements of an array, and 0 for any other value.
    pub(super) fn elements(&self) -> usize {
        if let Kind::Array(items) = &self.kind { items.len() } else { 0 }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Kind {
    Text(String),
    /// The digits without underscores. Kept as text, because settings have different integer
    /// widths.
    Integer(String),
    Boolean(bool),
    Array(Vec<Value>),
    Table(BTreeMap<String, Value>),
    /// A type that no key accepts, such as a date.
    Other(&'static str),
}

impl Kind {
    /// Returns the name of the type, for error messages.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Kind::Text(_) => "a string",
            Kind::Integer(_) => "an integer",
            Kind::Boolean(_) => "a boolean",
            Kind::Array(_) => "an array",
            Kind::Table(_) => "a table",
            Kind::Other(name) => name,
        }
    }
}

/// A parsed file: its values, its name for errors, and its claim.
#[derive(Clone, Debug)]
pub struct Text {
    pub file: Arc<str>,
    pub root: Value,
    pub claim: String,
}

impl Text {
    /// Parses TOML and applies the overrides (`key=value`). Keys are kept as written.
    ///
    /// # Errors
    /// If the text is not valid TOML, or an override is malformed.
    pub fn parse(file: &str, text: &str, overrides: &[String]) -> Result<Text, Error> {
        Text::parse_with(file, text, overrides, &[])
    }

    /// Parses a scenario like [`Text::parse`], and replaces the former names of keys with their
    /// current names, both in the file and in the overrides.
    ///
    /// # Errors
    /// Like [`Text::parse`], and if a table has both names of a key.
    pub fn parse_scenario(file: &str, text: &str, overrides: &[String]) -> Result<Text, Error> {
        Text::parse_with(file, text, overrides, ALIASES)
    }

    fn parse_with(
        file: &str,
        text: &str,
        overrides: &[String],
        aliases: &[Alias],
    ) -> Result<Text, Error> {
        let lines = Lines::of(text);
        let table = DeTable::parse(text).map_err(|error| Error {
            place: match error.span() {
                Some(span) => format!("{file}:{}", lines.line(span.start)),
                None => file.to_string(),
            },
            key: String::new(),
            what: error.message().replace('\n', ", "),
            fix: match Path::new(file).extension().is_none_or(|it| it == "toml") {
                true => "fix the TOML syntax".into(),
                false => "fix the TOML syntax, or pass a Kafka configuration to `sim check`".into(),
            },
        })?;
        let root = table_value(table.get_ref(), &lines, Location::Line(1));
        let mut parsed = Text { file: file.into(), root, claim: claim(text) };
        parsed.rename_keys(aliases)?;
        for (index, text) in overrides.iter().enumerate() {
            let location = Location::Set(u32::try_from(index).unwrap_or(u32::MAX));
            set(&mut parsed.root, text, location, aliases)?;
            // The value can be an inline table with former names in it.
            parsed.rename_keys(aliases)?;
        }
        Ok(parsed)
    }

    fn rename_keys(&mut self, aliases: &[Alias]) -> Result<(), Error> {
        rename_keys(aliases, "", &mut self.root).map_err(|AliasConflict { location, old, new }| {
            let message = format!("this is the former name of {new}, which is also set");
            self.error(location, &old, message, &format!("keep only {new}"))
        })
    }

    /// Creates an error at `location`.
    #[must_use]
    pub fn error(&self, location: Location, key: &str, message: String, fix: &str) -> Error {
        let location = match location {
            Location::Line(line) => format!("{}:{line}", self.file),
            Location::Set(_) => "--set".to_string(),
        };
        Error { place: location, key: key.into(), what: message, fix: fix.into() }
    }
}

/// A table has both names of a key.
struct AliasConflict {
    /// The location of the former name.
    location: Location,
    old: String,
    new: String,
}

/// Replaces the former names in `table` and its nested tables. `prefix` is the dotted key of
/// `table` followed by a dot, or empty at the top level.
fn rename_keys(aliases: &[Alias], prefix: &str, table: &mut Value) -> Result<(), AliasConflict> {
    let Kind::Table(entries) = &mut table.kind else { return Ok(()) };
    for name in entries.keys().cloned().collect::<Vec<String>>() {
        let mut value = entries.remove(&name).expect("the name is a key of the table");
        let old = format!("{prefix}{name}");
        let new = alias::current_key(aliases, &old, matches!(value.kind, Kind::Table(_)));
        let name = new.strip_prefix(prefix).expect("the prefix has only current names");
        if entries.contains_key(name) {
            return Err(AliasConflict { location: value.place, old, new });
        }
        rename_keys(aliases, &format!("{new}."), &mut value)?;
        entries.insert(name.to_owned(), value);
    }
    Ok(())
}

/// Returns the claim of a scenario: its first non-empty line, if that is a comment.
pub(super) fn claim(text: &str) -> String {
    let first = text.lines().map(str::trim).find(|line| !line.is_empty()).unwrap_or("");
    first.strip_prefix('#').map(|claim| claim.trim().to_string()).unwrap_or_default()
}

/// Byte offsets of line starts.
struct Lines(Vec<usize>);

impl Lines {
    fn of(text: &str) -> Self {
        let breaks = text.bytes().enumerate().filter(|(_, byte)| *byte == b'\n');
        Lines(std::iter::once(0).chain(breaks.map(|(index, _)| index + 1)).collect())
    }

    fn line(&self, offset: usize) -> u32 {
        let line = self.0.partition_point(|start| *start <= offset);
        u32::try_from(line.max(1)).unwrap_or(u32::MAX)
    }
}

fn table_value(table: &DeTable<'_>, lines: &Lines, location: Location) -> Value {
    let entries = table.iter().map(|(key, value)| {
        let location = Location::Line(lines.line(key.span().start));
        (key.get_ref().to_string(), value_of(value.get_ref(), lines, location))
    });
    Value { kind: Kind::Table(entries.collect_tree()), place: location }
}

fn value_of(value: &DeValue<'_>, lines: &Lines, location: Location) -> Value {
    let kind = match value {
        DeValue::String(text) => Kind::Text(text.to_string()),
        DeValue::Integer(number) if number.radix() == 10 => {
            Kind::Integer(number.as_str().replace('_', ""))
        }
        DeValue::Integer(_) => Kind::Other("a number that is not decimal"),
        DeValue::Boolean(value) => Kind::Boolean(*value),
        DeValue::Array(items) => {
            let line = |start| Location::Line(lines.line(start));
            let values =
                items.iter().map(|it| value_of(it.get_ref(), lines, line(it.span().start)));
            Kind::Array(values.collect())
        }
        DeValue::Table(table) => return table_value(table, lines, location),
        // Only Kafka settings accept a float, and they are read as text.
        DeValue::Float(number) => Kind::Text(number.as_str().replace('_', "")),
        DeValue::Datetime(_) => Kind::Other("a date"),
    };
    Value { kind, place: location }
}

/// Applies one `key=value`. The value is parsed as TOML if possible, and is a string otherwise.
fn set(root: &mut Value, text: &str, location: Location, aliases: &[Alias]) -> Result<(), Error> {
    let error = |key: &str, message: &str, fix: &str| Error::new("--set", key, message, fix);
    let Some((key, value)) = text.split_once('=') else {
        return Err(error(text, "missing value", "write --set key=value"));
    };
    // Errors print `fault[0].for`, so accept that form as well as `fault.0.for`.
    let key = &*key.trim().replace('[', ".").replace(']', "");
    let value = value.trim();
    let lines = Lines::of(value);
    let kind = match DeValue::parse(value) {
        Ok(parsed) => relocate(value_of(parsed.get_ref(), &lines, location), location).kind,
        Err(_) => Kind::Text(value.to_string()),
    };
    // A scenario without `[[topics]]` has one topic, which an override can also refer to.
    if key.starts_with("topics.0.")
        && let Kind::Table(keys) = &mut root.kind
    {
        let name = Value { kind: Kind::Text("orders".into()), place: location };
        let topic = Value { kind: Kind::Table([("name".into(), name)].into()), place: location };
        keys.entry("topics".into())
            .or_insert(Value { kind: Kind::Array(vec![topic]), place: location });
    }
    let mut at = root;
    for part in alias::current_key(aliases, key, matches!(kind, Kind::Table(_))).split('.') {
        if part.is_empty() {
            let fix = "use a dotted scenario key, such as cluster.brokers";
            return Err(error(key, "the key has an empty part", fix));
        }
        let next = match &mut at.kind {
            Kind::Table(table) => table
                .entry(part.to_string())
                .or_insert_with(|| Value { kind: Kind::Table(BTreeMap::new()), place: location }),
            Kind::Array(items) => match part.parse::<usize>().ok().and_then(|i| items.get_mut(i)) {
                Some(item) => item,
                None => return Err(error(key, "no such element", "indexes start at 0")),
            },
            Kind::Text(_) | Kind::Integer(_) | Kind::Boolean(_) | Kind::Other(_) => {
                let fix = "set that prefix instead";
                return Err(error(key, "a prefix of this key is not a table", fix));
            }
        };
        at = next;
    }
    *at = Value { kind, place: location };
    Ok(())
}

/// Returns the value with the location of it and all its children set to `location`.
pub(super) fn relocate(value: Value, location: Location) -> Value {
    let kind = match value.kind {
        Kind::Array(items) => {
            Kind::Array(items.into_iter().map(|item| relocate(item, location)).collect())
        }
        Kind::Table(table) => Kind::Table(
            table.into_iter().map(|(key, item)| (key, relocate(item, location))).collect_tree(),
        ),
        kind @ (Kind::Text(_) | Kind::Integer(_) | Kind::Boolean(_) | Kind::Other(_)) => kind,
    };
    Value { kind, place: location }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_comment_is_the_claim() {
        assert_eq!(claim("\n# No acked record is lost.\n# More.\n"), "No acked record is lost.");
        assert_eq!(claim("[cluster]\n# not this"), "");
    }

    #[test]
    fn values_keep_their_lines_and_overrides_replace_them() {
        let text = "[a]\nb = 1\n\n[a.c]\nd = \"x\"\n";
        let parsed = Text::parse("f", text, &["a.c.d=7".into(), "a.e = none".into()]).unwrap();
        let Kind::Table(root) = &parsed.root.kind else { panic!("a table") };
        let Kind::Table(a) = &root["a"].kind else { panic!("a table") };
        assert_eq!(a["b"], Value { kind: Kind::Integer("1".into()), place: Location::Line(2) });
        assert_eq!(a["e"], Value { kind: Kind::Text("none".into()), place: Location::Set(1) });
        let Kind::Table(c) = &a["c"].kind else { panic!("a table") };
        assert_eq!(c["d"], Value { kind: Kind::Integer("7".into()), place: Location::Set(0) });
    }

    #[test]
    fn overrides_accept_both_index_forms() {
        let text = "[[a]]\nb = 1\n[[a]]\nb = 2\n";
        let root = |set: &str| Text::parse("f", text, &[set.into()]).unwrap().root;
        assert_eq!(root("a[1].b=7"), root("a.1.b=7"));
    }

    #[test]
    fn syntax_errors_name_their_location() {
        let error = Text::parse("f.toml", "a = 1\nb =\n", &[]).unwrap_err();
        assert_eq!(error.place, "f.toml:2");
        let error = Text::parse("f.toml", "a = 1\n", &["a.b=1".into()]).unwrap_err();
        assert_eq!(
            error.to_string(),
            "--set: a.b: a prefix of this key is not a table; set that prefix instead"
        );
    }
}
