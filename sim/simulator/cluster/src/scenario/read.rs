//! Reads typed values from scenario text. Each key is read once, and unknown keys are errors.

use std::collections::BTreeMap;

use seedlog_world::value::{Range, Ratio, Span, UNITS, parse_duration, print_duration};

use super::text::{Error, Kind, Location, Text, Value};
use seedlog::collections::CollectTree as _;
pub use seedlog::config::suggestion;
use seedlog::ids::TopicName;
use seedlog::time::Duration;

/// A table that is being read. Reading a key removes it, and [`Table::end`] rejects the rest.
#[derive(Clone)]
pub struct Table<'t> {
    text: &'t Text,
    path: String,
    location: Location,
    entries: BTreeMap<&'t str, &'t Value>,
    /// The keys that were read, each with its location.
    known: Vec<(&'static str, Location)>,
}

/// Converts a value, or returns a description of what was expected.
type ReadValue<'r, T> = &'r dyn Fn(&Kind) -> Result<T, String>;

impl<'t> Table<'t> {
    /// Returns the top-level table.
    #[must_use]
    pub fn root(text: &'t Text) -> Self {
        Table::of(text, String::new(), &text.root).expect("the root of TOML is a table")
    }

    pub(super) fn of(text: &'t Text, path: String, value: &'t Value) -> Result<Self, Error> {
        let Kind::Table(table) = &value.kind else {
            let message = format!("expected a table, found {}", value.kind.name());
            return Err(text.error(value.place, &path, message, "write it as a [table]"));
        };
        let entries = table.iter().map(|(key, value)| (key.as_str(), value)).collect_tree();
        Ok(Table { text, path, location: value.place, entries, known: Vec::new() })
    }

    #[must_use]
    pub fn place(&self) -> Location {
        self.location
    }

    /// Returns the location of `key`, or that of the table if the key is missing.
    #[must_use]
    pub fn place_of(&self, key: &str) -> Location {
        self.entries.get(key).map_or(self.location, |value| value.place)
    }

    /// Returns an empty table without a path, for errors that supply the full key.
    #[must_use]
    pub fn nameless(&self) -> Table<'t> {
        Table { path: String::new(), entries: BTreeMap::new(), known: Vec::new(), ..*self }
    }

    /// Returns the full dotted name of `key`.
    #[must_use]
    pub fn name(&self, key: &str) -> String {
        match (self.path.is_empty(), key.is_empty()) {
            (true, _) => key.to_string(),
            (false, true) => self.path.clone(),
            (false, false) => format!("{}.{key}", self.path),
        }
    }

    /// Creates an error about `key` of this table at the location `at`.
    #[must_use]
    pub fn error(&self, key: &str, at: Location, message: impl Into<String>, fix: &str) -> Error {
        self.text.error(at, &self.name(key), message.into(), fix)
    }

    /// Creates an error about a key that has been read.
    pub(super) fn invalid(&self, key: &str, message: impl Into<String>, fix: &str) -> Error {
        self.error(key, self.location_of(key), message, fix)
    }

    /// Like [`Table::place_of`], but also finds a key that has been read.
    pub(super) fn location_of(&self, key: &str) -> Location {
        let read = self.known.iter().find(|(known, _)| *known == key);
        read.map_or(self.place_of(key), |(_, location)| *location)
    }

    /// Returns a value without taking it.
    pub(super) fn peek(&self, key: &str) -> Option<&'t Kind> {
        self.entries.get(key).map(|value| &value.kind)
    }

    /// Takes a raw value.
    pub fn take(&mut self, key: &'static str) -> Option<&'t Value> {
        self.known.push((key, self.place_of(key)));
        self.entries.remove(key)
    }

    fn read<T>(&mut self, key: &'static str, read: ReadValue<'_, T>) -> Result<Option<T>, Error> {
        let Some(value) = self.take(key) else { return Ok(None) };
        match read(&value.kind) {
            Ok(read) => Ok(Some(read)),
            Err(expected) => {
                let message = format!("expected {expected}, found {}", shown(&value.kind));
                Err(self.error(key, value.place, message, ""))
            }
        }
    }

    /// Reads an integer.
    ///
    /// # Errors
    /// If the value is not a whole number in `low..=high`.
    pub fn number(&mut self, key: &'static str, low: u64, high: u64) -> Result<Option<u64>, Error> {
        self.read(key, &|kind| {
            let expected = || format!("a whole number from {low} to {high}");
            let Kind::Integer(digits) = kind else { return Err(expected()) };
            digits.parse::<u64>().ok().filter(|it| (low..=high).contains(it)).ok_or_else(expected)
        })
    }

    /// Reads a boolean.
    ///
    /// # Errors
    /// If the value is not a boolean.
    pub fn boolean(&mut self, key: &'static str) -> Result<Option<bool>, Error> {
        self.read(key, &|kind| {
            if let Kind::Boolean(value) = kind { Ok(*value) } else { Err("true or false".into()) }
        })
    }

    /// Reads a string whose key can also be the prefix of settings, as in `group` and
    /// `group.protocol`.
    ///
    /// # Errors
    /// If the value is neither a string nor a table.
    pub fn word(&mut self, key: &'static str) -> Result<Option<String>, Error> {
        match self.peek(key) {
            Some(Kind::Table(_)) => Ok(None),
            Some(_) | None => self.string(key),
        }
    }

    /// Reads a string.
    ///
    /// # Errors
    /// If the value is not a string.
    pub fn string(&mut self, key: &'static str) -> Result<Option<String>, Error> {
        self.read(key, &|kind| string(kind).map(str::to_string).ok_or("a string".into()))
    }

    /// Reads a duration such as `"10s"`.
    ///
    /// # Errors
    /// If the value is not a duration.
    pub fn duration(&mut self, key: &'static str) -> Result<Option<Duration>, Error> {
        self.read(key, &|kind| {
            string(kind)
                .and_then(parse_duration)
                .ok_or(format!("a duration such as \"10s\" (in {UNITS}, at most ten years)"))
        })
    }

    /// Reads a duration, or a range such as `"1ms..50ms"`.
    ///
    /// # Errors
    /// If the value is neither.
    pub fn span(&mut self, key: &'static str) -> Result<Option<Span>, Error> {
        self.read(key, &|kind| {
            let expected = || {
                format!(
                    "a duration or an ascending range such as \"1ms..50ms\" (in {UNITS}, at most \
                     ten years)"
                )
            };
            string(kind).and_then(Span::parse).ok_or_else(expected)
        })
    }

    /// Takes `key` and returns true if its value is `word`. Otherwise leaves the key in place.
    pub fn says(&mut self, key: &'static str, word: &str) -> bool {
        let says = self.entries.get(key).is_some_and(|value| string(&value.kind) == Some(word));
        if says {
            self.take(key);
        }
        says
    }

    /// Reads a probability such as `"2/1000"`.
    ///
    /// # Errors
    /// If the value is not a probability.
    pub fn ratio(&mut self, key: &'static str) -> Result<Option<Ratio>, Error> {
        self.read(key, &|kind| {
            string(kind).and_then(Ratio::parse).ok_or("a probability such as \"2/1000\"".into())
        })
    }

    /// Reads a number, or a range such as `"10..200"`.
    ///
    /// # Errors
    /// If the value is neither.
    pub fn range(&mut self, key: &'static str) -> Result<Option<Range>, Error> {
        self.read(key, &|kind| {
            let parsed = match kind {
                Kind::Integer(text) | Kind::Text(text) => Range::parse(text),
                Kind::Boolean(_) | Kind::Array(_) | Kind::Table(_) | Kind::Other(_) => None,
            };
            parsed.ok_or("a number or an ascending range such as \"10..200\"".into())
        })
    }

    /// Reads a string or an array of strings, each with its location.
    ///
    /// # Errors
    /// If the value is neither.
    pub fn strings(&mut self, key: &'static str) -> Result<Vec<(Location, String)>, Error> {
        let Some(value) = self.take(key) else { return Ok(Vec::new()) };
        let read = |item: &Value| {
            if let Kind::Text(text) = &item.kind {
                return Ok((item.place, text.clone()));
            }
            let found = shown(&item.kind);
            let message = format!("expected a string or an array of strings, found {found}");
            Err(self.error(key, item.place, message, ""))
        };
        let Kind::Array(items) = &value.kind else { return Ok(vec![read(value)?]) };
        items.iter().map(read).collect()
    }

    /// Reads a nested table.
    ///
    /// # Errors
    /// If the value is not a table.
    pub fn table(&mut self, key: &'static str) -> Result<Option<Table<'t>>, Error> {
        let Some(value) = self.take(key) else { return Ok(None) };
        Table::of(self.text, self.name(key), value).map(Some)
    }

    /// Reads a nested table whose keys all have defaults.
    pub(super) fn table_or_empty(&mut self, key: &'static str) -> Result<Table<'t>, Error> {
        Ok(self.table(key)?.unwrap_or_else(|| self.nameless()))
    }

    /// Reads an array of tables (`[[key]]`).
    ///
    /// # Errors
    /// If the value is not an array of tables.
    pub fn tables(&mut self, key: &'static str) -> Result<Vec<Table<'t>>, Error> {
        let Some(value) = self.take(key) else { return Ok(Vec::new()) };
        let Kind::Array(items) = &value.kind else {
            let message = format!("expected an array of tables, found {}", value.kind.name());
            let fix = "start each table with [[double brackets]]";
            return Err(self.error(key, value.place, message, fix));
        };
        let path = self.name(key);
        let table = |(index, item)| Table::of(self.text, format!("{path}[{index}]"), item);
        items.iter().enumerate().map(table).collect()
    }

    /// Returns the remaining entries as Kafka settings: nested keys joined by dots, and values as
    /// text. A `--set` takes precedence over the file.
    #[must_use]
    pub fn settings(self) -> Vec<(Location, String, String)> {
        let mut found: BTreeMap<String, (Location, String)> = BTreeMap::new();
        for (key, value) in &self.entries {
            flatten(key, value, &mut found);
        }
        found.into_iter().map(|(key, (location, value))| (location, key, value)).collect()
    }

    /// Rejects the keys that were not read.
    ///
    /// # Errors
    /// Returns the first unknown key in line order, and suggests the closest known key.
    pub fn end(self) -> Result<(), Error> {
        let unknown = self.entries.iter().min_by_key(|(key, value)| (value.place, **key));
        let Some((key, value)) = unknown else { return Ok(()) };
        let known: Vec<&str> = self.known.iter().map(|(key, _)| *key).collect();
        Err(self.error(key, value.place, "unknown key", &suggestion(key, &known)))
    }
}

/// Converts the topic names of `key`, and rejects those that are not `known`.
pub(super) fn known_topics(
    table: &Table<'_>,
    key: &str,
    names: Vec<(Location, String)>,
    known: &[&str],
) -> Result<Vec<TopicName>, Error> {
    if let Some((at, name)) = names.iter().find(|(_, name)| !known.contains(&name.as_str())) {
        let message = format!("unknown topic {name:?}");
        return Err(table.error(key, *at, message, &suggestion(name, known)));
    }
    Ok(names.into_iter().map(|(_, name)| name.into()).collect())
}

/// Reads a string that must be one of `known`.
pub(super) fn one_of<T>(
    table: &mut Table<'_>,
    key: &'static str,
    known: &[&str],
    parse: fn(&str) -> Option<T>,
) -> Result<Option<T>, Error> {
    let Some(word) = table.string(key)? else { return Ok(None) };
    let unknown =
        || table.invalid(key, format!("unknown {key} {word:?}"), &suggestion(&word, known));
    parse(&word).map(Some).ok_or_else(unknown)
}

/// Reads `every`, the interval between sends or faults. Its upper bound must be at least `min`,
/// or simulated time would not advance.
pub(super) fn pace(table: &mut Table<'_>, min: Duration) -> Result<Option<Span>, Error> {
    let Some(every) = table.span("every")? else { return Ok(None) };
    if every.high() < min {
        let message = format!("the interval {every} is too short for simulated time to advance");
        let fix = format!("use at least {}", print_duration(min));
        return Err(table.invalid("every", message, &fix));
    }
    Ok(Some(every))
}

pub(super) fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

pub(super) fn u32_of(number: u64) -> u32 {
    u32::try_from(number).expect("the range was checked")
}

fn string(kind: &Kind) -> Option<&str> {
    if let Kind::Text(text) = kind { Some(text) } else { None }
}

/// Formats a value for an error: a scalar as written, anything else by its type.
fn shown(kind: &Kind) -> String {
    match kind {
        Kind::Text(text) => format!("{text:?}"),
        Kind::Integer(digits) => digits.clone(),
        Kind::Boolean(value) => value.to_string(),
        Kind::Array(_) | Kind::Table(_) | Kind::Other(_) => kind.name().into(),
    }
}

fn flatten(key: &str, value: &Value, found: &mut BTreeMap<String, (Location, String)>) {
    let text = match &value.kind {
        Kind::Table(table) => {
            for (inner, value) in table {
                flatten(&format!("{key}.{inner}"), value, found);
            }
            return;
        }
        Kind::Text(text) => text.clone(),
        Kind::Integer(digits) => digits.clone(),
        Kind::Boolean(value) => value.to_string(),
        Kind::Array(items) => {
            let item = |item: &Value| string(&item.kind).unwrap_or(item.kind.name()).to_owned();
            items.iter().map(item).collect::<Vec<_>>().join(",")
        }
        Kind::Other(name) => (*name).into(),
    };
    let entry = found.entry(key.to_string()).or_insert((value.place, text.clone()));
    if value.place > entry.0 {
        *entry = (value.place, text);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_key_names_its_line_and_the_nearest_known_one() {
        let text = Text::parse("s.toml", "[cluster]\nbrokers = 3\nbroker = 1\n", &[]).unwrap();
        let mut root = Table::root(&text);
        let mut cluster = root.table("cluster").unwrap().unwrap();
        assert_eq!(cluster.number("brokers", 1, 9).unwrap(), Some(3));
        assert_eq!(
            cluster.end().unwrap_err().to_string(),
            "s.toml:3: cluster.broker: unknown key; did you mean \"brokers\"?"
        );
        root.end().unwrap();
    }

    #[test]
    fn dotted_and_quoted_settings_read_the_same_and_a_set_wins() {
        let toml = "[topic]\nmin.insync.replicas = 2\n\"retention.ms\" = -1\n";
        let text = Text::parse("s", toml, &["topic.retention.ms=5".into()]).unwrap();
        let settings = Table::root(&text).table("topic").unwrap().unwrap().settings();
        assert_eq!(
            settings,
            vec![
                (Location::Line(2), "min.insync.replicas".into(), "2".into()),
                (Location::Set(0), "retention.ms".into(), "5".into()),
            ]
        );
    }

    #[test]
    fn a_wrong_unit_is_rejected() {
        let text = Text::parse("s.toml", "length = \"10 parsecs\"\n", &[]).unwrap();
        assert_eq!(
            Table::root(&text).duration("length").unwrap_err().to_string(),
            "s.toml:1: length: expected a duration such as \"10s\" (in us, ms, s, m or h, at \
             most ten years), found \"10 parsecs\""
        );
    }
}
