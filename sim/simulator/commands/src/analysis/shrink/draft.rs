//! An editable scripted scenario: its tables and steps, and their TOML text.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use seedlog::time::Duration;

use crate::fault::DELAY_PREFIX;
use crate::run::mentions;
use crate::scenario::text::{Error, Kind, Text, Value};
use crate::value::{parse_duration, print_duration};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Draft {
    /// The first table has no name, and holds the top-level keys.
    pub tables: Vec<Table>,
    pub steps: Vec<Step>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Table {
    pub name: String,
    pub is_array_item: bool,
    /// Dotted key names with their values as TOML text.
    pub keys: Vec<(String, String)>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Step {
    pub after: Duration,
    pub when: Vec<String>,
    pub within: Option<Duration>,
    pub or: Option<String>,
    pub bind: Vec<String>,
    pub expect: Vec<String>,
    pub assert: Vec<String>,
    pub acts: Vec<String>,
}

/// The top-level keys that are not part of a draft, because each output file sets them itself.
const HEADING: [&str; 3] = ["seed", "defects", "violates"];
const MAX_COLUMNS: usize = 100;

impl Draft {
    /// Parses a scenario and applies its overrides.
    ///
    /// # Errors
    /// Fails if the text cannot be parsed.
    pub fn parse(file: &str, text: &str, overrides: &[String]) -> Result<Draft, Error> {
        let text = Text::parse_scenario(file, text, overrides)?;
        let mut draft = Draft { tables: vec![Table::default()], steps: Vec::new() };
        for (name, value) in entries(&text.root) {
            let tables = items(value).iter().filter(|it| matches!(it.kind, Kind::Table(_)));
            let tables: Vec<&Value> = tables.collect();
            if name == "step" {
                draft.steps.extend(tables.into_iter().map(Step::read));
            } else if !tables.is_empty() {
                draft.tables.extend(tables.into_iter().map(|table| Table {
                    name: name.clone(),
                    is_array_item: matches!(value.kind, Kind::Array(_)),
                    keys: keys("", table),
                }));
            } else if !HEADING.contains(&name.as_str()) {
                draft.tables[0].keys.push((name.clone(), written(value)));
            }
        }
        Ok(draft)
    }

    /// Returns a modified copy.
    #[must_use]
    pub fn with(&self, change: impl FnOnce(&mut Draft)) -> Draft {
        let mut other = self.clone();
        change(&mut other);
        other.normalize();
        other
    }

    pub fn get(&self, table: &str, key: &str) -> Option<&str> {
        self.tables.iter().find(|it| it.name == table)?.get(key)
    }

    /// Sets a key in the named table, and creates the table if needed.
    pub fn set(&mut self, table: &str, key: &str, value: &str) {
        if !self.tables.iter().any(|it| it.name == table) {
            self.tables.push(Table { name: table.into(), ..Table::default() });
        }
        self.tables.iter_mut().filter(|it| it.name == table).for_each(|it| it.set(key, value));
    }

    /// Returns the table of a topic, if there is one.
    pub fn topic(&mut self, name: &str) -> impl Iterator<Item = &mut Table> {
        let name = quoted(name);
        self.tables
            .iter_mut()
            .filter(move |it| it.name == "topics" && it.get("name") == Some(&name))
    }

    pub fn acts(&self) -> impl Iterator<Item = &String> {
        self.steps.iter().flat_map(|step| &step.acts)
    }

    /// Replaces a word in all steps.
    pub fn rename(&mut self, old: &str, new: &str) {
        self.steps.iter_mut().flat_map(Step::lines_mut).for_each(|line| rename(line, old, new));
    }

    /// Removes unused bindings, and merges steps where that does not change behavior.
    fn normalize(&mut self) {
        let lines = self.steps.iter_mut().flat_map(Step::lines_mut);
        let text: String = lines.map(|line| format!("{line}\n")).collect();
        for mut step in std::mem::take(&mut self.steps) {
            step.bind.retain(|bind| mentions(&text, &format!("${}", verb(bind))));
            step.when.dedup();
            if step.when.is_empty() {
                step.within = None;
                step.or = None;
            }
            let only_acts = step == Step { acts: step.acts.clone(), ..Step::default() };
            match self.steps.last_mut() {
                Some(last) if last.only_waits() => {
                    *last = Step { after: last.after + step.after, ..step };
                }
                Some(last) if only_acts && last.or.as_deref() != Some("skip") => {
                    last.acts.append(&mut step.acts);
                }
                Some(_) | None => self.steps.push(step),
            }
        }
    }

    /// Returns the TOML text, without the heading keys.
    pub fn print(&self) -> String {
        let mut text = String::new();
        for Table { name, is_array_item, keys } in &self.tables {
            let _ = match is_array_item {
                true => write!(text, "\n[[{name}]]\n"),
                false if name.is_empty() => Ok(()),
                false => write!(text, "\n[{name}]\n"),
            };
            let (first, rest): (Vec<_>, Vec<_>) =
                keys.iter().partition(|(key, _)| key == "name" || key == "kind");
            text.extend(first.iter().chain(&rest).map(|(key, value)| format!("{key} = {value}\n")));
        }
        self.steps.iter().for_each(|step| step.print(&mut text));
        text
    }
}

impl Table {
    pub fn get(&self, key: &str) -> Option<&str> {
        self.keys.iter().find(|(name, _)| name == key).map(|(_, value)| &**value)
    }

    pub fn set(&mut self, key: &str, value: &str) {
        match self.keys.iter_mut().find(|(name, _)| name == key) {
            Some((_, old)) => *old = value.into(),
            None => self.keys.push((key.into(), value.into())),
        }
    }

    pub fn remove(&mut self, keys: &[&str]) {
        self.keys.retain(|(name, _)| !keys.contains(&name.as_str()));
    }
}

impl Step {
    fn read(table: &Value) -> Step {
        let texts = |key: &str| -> Vec<String> {
            let all = entries(table).filter(|(name, _)| *name == key).flat_map(|it| items(it.1));
            all.filter_map(
                |it| if let Kind::Text(text) = &it.kind { Some(text.clone()) } else { None },
            )
            .collect()
        };
        let time = |key| parse_duration(&texts(key).pop()?);
        Step {
            after: time("after").unwrap_or_default(),
            when: texts("when"),
            within: time("within"),
            or: texts("or").pop(),
            bind: texts("bind"),
            expect: texts("expect"),
            assert: texts("assert"),
            acts: texts("do"),
        }
    }

    pub fn waiting(after: Duration) -> Step {
        Step { after, ..Step::default() }
    }

    pub fn only_waits(&self) -> bool {
        *self == Step::waiting(self.after)
    }

    pub fn lines_mut(&mut self) -> impl Iterator<Item = &mut String> {
        let Step { when, bind, expect, assert, acts, .. } = self;
        [when, bind, expect, assert, acts].into_iter().flatten()
    }

    fn print(&self, text: &mut String) {
        let time = |time: Option<Duration>| Vec::from_iter(time.map(print_duration));
        let keys = [
            ("after", &time(Some(self.after).filter(|after| !after.is_zero()))),
            ("when", &self.when),
            ("within", &time(self.within)),
            ("or", &Vec::from_iter(self.or.clone())),
            ("bind", &self.bind),
            ("expect", &self.expect),
            ("assert", &self.assert),
            ("do", &self.acts),
        ];
        text.push_str("\n[[step]]\n");
        for (key, values) in keys {
            let values: Vec<String> = values.iter().map(|value| quoted(value)).collect();
            let whole = format!("{key} = [{}]", values.join(", "));
            let _ = match &values[..] {
                [] => Ok(()),
                [only] if key != "do" && key != "bind" => writeln!(text, "{key} = {only}"),
                _ if whole.len() <= MAX_COLUMNS => writeln!(text, "{whole}"),
                _ => writeln!(text, "{key} = [\n  {},\n]", values.join(",\n  ")),
            };
        }
    }
}

/// Counts the commits and aborts without a matching `begin`. These cause violations by themselves.
pub fn unmatched_ends<'a>(acts: impl IntoIterator<Item = &'a String>) -> usize {
    let mut open = BTreeSet::new();
    let mut unmatched = 0;
    for (verb, client) in acts.into_iter().filter_map(|act| act.split_once(' ')) {
        match verb {
            "begin" => _ = open.insert(client),
            "commit" | "abort" if client.starts_with('p') && !open.remove(client) => unmatched += 1,
            _ => {}
        }
    }
    unmatched
}

/// Returns the delays of an aimed run that are never released. Without its release, a short delay
/// would become an outage that the scenario does not have.
pub fn endless_delays<'a>(acts: impl IntoIterator<Item = &'a String>) -> BTreeSet<String> {
    let mut open = BTreeSet::new();
    for act in acts {
        match act.split_once(' ').map(|(first, rest)| (first, verb(rest))) {
            Some(("hold", name)) if name.starts_with(DELAY_PREFIX) => _ = open.insert(name.into()),
            Some(("release", name)) => _ = open.remove(name),
            _ => {}
        }
    }
    open
}

/// Returns the first word of a line.
pub fn verb(line: &str) -> &str {
    line.split([' ', '=']).next().unwrap_or_default()
}

/// Returns the name of the hold that an action begins.
pub fn begun_hold(act: &str) -> Option<&str> {
    if verb(act) == "hold" { act.split(' ').nth(1) } else { None }
}

/// Returns the name of the hold whose messages an action releases or drops.
pub fn ended_hold(act: &str) -> Option<&str> {
    if matches!(verb(act), "release" | "drop") { act.split(' ').nth(1) } else { None }
}

/// Makes a hold of only the first matching message apply to all of them.
pub fn widen_hold(act: &mut String) {
    let words: Vec<&str> = act.split(' ').collect();
    if let Some(at) = words.windows(4).position(|it| it == ["from", "1", "count", "1"]) {
        *act = [&words[..at], &words[at + 4..]].concat().join(" ");
    }
}

/// Replaces a whole word in one line of a script.
pub fn rename(line: &mut String, old: &str, new: &str) {
    let ends = |c: char| !c.is_ascii_alphanumeric() && !matches!(c, '_' | '-' | '.' | '$');
    let words = line.split_inclusive(ends).flat_map(|piece| {
        let (word, end) = piece.split_at(piece.find(ends).unwrap_or(piece.len()));
        [if word == old { new } else { word }, end]
    });
    *line = words.collect();
}

/// Quotes a string as TOML.
pub fn quoted(text: &str) -> String {
    toml::Value::from(text).to_string()
}

fn entries(table: &Value) -> impl Iterator<Item = (&String, &Value)> {
    let all = if let Kind::Table(all) = &table.kind { Some(all) } else { None };
    all.into_iter().flatten()
}

/// Returns the items of an array, or any other value as a single item.
fn items(value: &Value) -> &[Value] {
    if let Kind::Array(items) = &value.kind { items } else { std::slice::from_ref(value) }
}

fn keys(prefix: &str, table: &Value) -> Vec<(String, String)> {
    let all = entries(table).flat_map(|(name, value)| {
        let is_bare = name.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
        let name = format!("{prefix}{}", if is_bare { name.clone() } else { quoted(name) });
        match entries(value).next() {
            Some(_) => keys(&format!("{name}."), value),
            None => vec![(name, written(value))],
        }
    });
    all.collect()
}

fn written(value: &Value) -> String {
    match &value.kind {
        Kind::Text(text) => quoted(text),
        Kind::Integer(digits) => digits.clone(),
        Kind::Boolean(value) => value.to_string(),
        Kind::Array(items) => {
            format!("[{}]", items.iter().map(written).collect::<Vec<String>>().join(", "))
        }
        Kind::Table(_) => {
            let all = keys("", value).into_iter().map(|(key, value)| format!("{key} = {value}"));
            format!("{{ {} }}", all.collect::<Vec<String>>().join(", "))
        }
        Kind::Other(name) => quoted(name),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "client = \"java\"\n\n[topic]\nmin.insync.replicas = 2\n\n[[topics]]\n\
                        name = \"orders\"\nassignments = [[1, 2], [2, 1]]\n\n[transactions]\n\n\
                        [[step]]\nwhen = [\"up(b1)\", \"up(b2)\"]\nbind = [\"old = b1\"]\n\
                        do = [\"crash b1\"]\n\n[[step]]\nafter = \"1s\"\ndo = [\"start $old\"]\n\n\
                        [[step]]\nafter = \"2s\"\n";

    #[test]
    fn a_draft_round_trips() {
        let text = format!("# A claim.\nseed = 7\n{TEXT}");
        let draft = Draft::parse("s.toml", &text, &["topic.min.insync.replicas=1".into()]).unwrap();
        assert_eq!(draft.print().replace("= \"1\"", "= 1"), TEXT.replace("= 2\n", "= 1\n"));
    }

    #[test]
    fn an_empty_step_keeps_its_wait_and_unused_bindings_are_removed() {
        let draft = Draft::parse("s.toml", TEXT, &[]).unwrap();
        let less = draft.with(|draft| draft.steps[1].acts.clear());
        assert_eq!(less.steps[1..], [Step::waiting(Duration::from_secs(3))]);
        assert_eq!(less.steps[0].bind, [""; 0]);
    }

    #[test]
    fn a_second_commit_is_unmatched_but_a_consumer_commit_is_not() {
        let acts = ["begin p1", "commit p1", "commit p1", "commit k1"].map(String::from);
        assert_eq!(unmatched_ends(&acts), 1);
    }

    #[test]
    fn only_whole_words_are_renamed() {
        let mut line = "cut [b1, b12] <-> leader(b1-0, b1)".to_owned();
        rename(&mut line, "b1", "$old");
        assert_eq!(line, "cut [$old, b12] <-> leader(b1-0, $old)");
    }
}
