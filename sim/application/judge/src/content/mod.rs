//! Compares the fields of outputs with those of the runs without faults. All of it is pure.
//!
//! An output with a token is compared with the outputs of the same input. Of the outputs without
//! one, the last for each key and window is compared.

mod completeness;
mod roles;
mod tables;

use std::collections::{BTreeMap, BTreeSet};

use seedlog::collections::{CollectTree as _, CompactSort as _};
use seedlog::ids::TopicName;
use seedlog::time::Instant;
use seedlog_catalog::text::shell_word;

use self::completeness::Profile;
pub use self::completeness::{Deviation, InputIn};
use self::tables::TableShape;
use crate::call::TableName;
use crate::fields::{field_name, without_indexes};
use crate::history::{Destination, Field, Fields, History, Name, Trace, Update};
use crate::model::Model;
use crate::rules::Rule;
use crate::rules::fields::{is_offset, is_partition};
use crate::tokens::token;
use crate::undecided::{ReasonId, UndecidedReason};

/// The start of the names of the headers that the test adds. An application may copy them.
const OWN_HEADERS: &str = ".seedlog-";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stability {
    /// It is the same whenever an input is repeated, except for the token.
    #[default]
    Constant,
    /// It is the same in both runs, but may depend on earlier inputs, as a count does.
    Stateful,
    Unstable,
}

/// A field that differs from the run without faults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    pub destination: Destination,
    /// `None` for an output without a token.
    pub input: Option<usize>,
    /// The key of the output, and its window.
    pub key: String,
    pub path: String,
    pub expected: Option<String>,
    pub found: Option<String>,
    pub stability: Stability,
    pub at: Instant,
}

impl Change {
    /// Returns whether the whole output is wrong, because its input has none without faults.
    pub const fn is_unfiltered(&self) -> bool {
        self.path.is_empty() && self.expected.is_none() && self.found.is_none()
    }
}

/// What is normal for the outputs of one topic that have a token, or for those that have none.
#[derive(Clone, Debug, Default)]
struct Shape {
    /// By path, without array indexes.
    fields: BTreeMap<String, Stability>,
    /// The stability of the set of paths.
    paths: Stability,
    /// The paths that are NULL only at times, for the same input.
    nullable: BTreeSet<String>,
    /// The paths that tell the windows of one key apart.
    window: Vec<String>,
    /// Whether the last values do not depend on the first pass, in which the faults fire.
    is_overwritten: bool,
    /// Whether the outputs have generated IDs, and so need no other field.
    has_ids: bool,
}

/// Why the records without tokens in a topic cannot be compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
enum Incomparable {
    #[error("they have no key")]
    NoKey,
    #[error("their windows follow the clock, and not the event time")]
    ClockWindows,
    #[error("their keys differ between two runs without faults")]
    UnstableKeys,
}

#[derive(Clone, Debug, Default)]
pub struct Content {
    with_tokens: BTreeMap<TopicName, Shape>,
    without_tokens: BTreeMap<TopicName, Shape>,
    tables: BTreeMap<Name, TableShape>,
    profiles: BTreeMap<Destination, Profile>,
    /// Why the outputs without tokens in a topic cannot be compared.
    incomparable: BTreeMap<TopicName, Incomparable>,
    /// The values of `--ignore-field`.
    pub ignored: Vec<String>,
}

/// Returns the text of a field, with the token of the input `base` instead of that of `input`.
fn text_as(field: &Field, input: usize, base: usize) -> String {
    match field {
        Field::Clock => "the current time".into(),
        Field::Value { text, .. } if input == base => text.clone(),
        Field::Value { text, .. } => text.replace(&token(input), &token(base)),
    }
}

fn text(field: &Field) -> String {
    text_as(field, 0, 0)
}

/// Returns the sorted values that some outputs have for each path.
fn values<'a>(outputs: &[&'a Fields], input: usize, base: usize) -> BTreeMap<&'a str, Vec<String>> {
    let mut all: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for (path, field) in outputs.iter().copied().flatten() {
        all.entry(path).or_default().push(text_as(field, input, base));
    }
    all.values_mut().for_each(|values| values.compact_sort());
    all
}

fn outputs<'a>(trace: &'a Trace, topic: &'a str) -> Vec<&'a Fields> {
    trace.outputs_in(topic).filter_map(|record| record.fields.as_deref()).collect()
}

/// Returns whether a field of an output has the partition or the offset of its input. Those differ
/// from the runs without faults if the topic has more partitions, or gaps.
fn is_input_position(path: &str, output: &Fields, trace: &Trace) -> bool {
    let Some(input) = trace.records.first().filter(|_| trace.submission.is_none()) else {
        return false;
    };
    let text = output.get(path).and_then(Field::text);
    text.and_then(|text| text.trim_matches('"').parse::<i64>().ok()).is_some_and(|value| {
        (value == input.offset && is_offset(path))
            || (value == i64::from(input.partition.index) && is_partition(path))
    })
}

/// Returns whether a value is NULL, or the empty text or zero time that Go writes instead.
pub(crate) fn is_unset(value: &str) -> bool {
    value == "null" || value == "\"\"" || value.starts_with("\"0001-01-01")
}

fn count_set(values: &[String]) -> usize {
    values.iter().filter(|value| !is_unset(value)).count()
}

/// Returns whether some text seems to contain a date or a Unix time.
fn has_time(text: &str) -> bool {
    text.split(|character: char| !character.is_ascii_digit() && !"-.".contains(character))
        .any(|word| word.split('.').next().is_some_and(|whole| whole.len() >= 10))
}

/// Returns the paths whose values are the bounds of windows.
fn window_paths(updates: &[&Update]) -> Vec<String> {
    let is_bound = |path: &&String| {
        let mut fields = updates.iter().filter_map(|update| update.fields.get(*path));
        // A name such as `window_total` is not enough: a count has few digits.
        let is_named = Rule::WindowField.matches(path);
        fields.all(|field| match field {
            Field::Clock => is_named,
            Field::Value { text, is_round_time } => *is_round_time || (is_named && text.len() > 4),
        })
    };
    let paths = updates.first().into_iter().flat_map(|update| update.fields.keys());
    paths.filter(|path| path.starts_with("value")).filter(is_bound).cloned().collect()
}

impl Shape {
    /// Gives the fields that differ between two sets of outputs at least some stability.
    fn widen(&mut self, base: (usize, &[&Fields]), other: (usize, &[&Fields]), then: Stability) {
        let expected = values(base.1, 0, 0);
        let found = values(other.1, other.0, base.0);
        for (path, field) in base.1.iter().chain(other.1).copied().flatten() {
            let stability = self.fields.entry(without_indexes(path)).or_default();
            if *field == Field::Clock {
                *stability = Stability::Unstable;
            } else if expected.get(&**path) != found.get(&**path) {
                *stability = then.max(*stability);
            }
            let [one, other] = [&expected, &found]
                .map(|all| all.get(&**path).map_or(0, |values| count_set(values)));
            if one != other {
                self.nullable.insert(without_indexes(path));
            }
        }
        if !expected.keys().eq(found.keys()) {
            self.paths = self.paths.max(then);
        }
    }

    fn stability(&self, path: &str) -> Stability {
        // Frameworks add headers when they retry.
        let unknown = if path.starts_with("headers") { Stability::Unstable } else { self.paths };
        self.fields.get(&without_indexes(path)).copied().unwrap_or(unknown)
    }

    /// Returns whether the input decides if a field is NULL, even if its value varies.
    fn has_stable_nulls(&self, path: &str) -> bool {
        let path = without_indexes(path);
        path.starts_with("value")
            && self.fields.contains_key(&path)
            && !self.nullable.contains(&path)
    }

    fn key_of(&self, fields: &Fields) -> String {
        let parts = fields.iter().filter(|(path, _)| self.is_key(path));
        let parts = parts.map(|(path, field)| format!("{} {}", field_name(path), text(field)));
        parts.collect::<Vec<String>>().join(", ")
    }

    fn last_values<'a>(
        &self,
        history: &'a History,
        topic: &'a str,
    ) -> BTreeMap<String, &'a Update> {
        history.updates_in(topic).map(|update| (self.key_of(&update.fields), update)).collect_tree()
    }

    fn of_updates(runs: [&History; 2], topic: &str) -> Result<Shape, Incomparable> {
        let updates: Vec<&Update> = runs.iter().flat_map(|run| run.updates_in(topic)).collect();
        let mut shape = Shape { window: window_paths(&updates), ..Shape::default() };
        shape.check_keys(&updates)?;
        let [one, other] = runs.map(|run| shape.last_values(run, topic));
        if !one.keys().eq(other.keys()) {
            return Err(Incomparable::UnstableKeys);
        }
        for (one, other) in one.values().zip(other.values()) {
            shape.widen((0, &[&one.fields]), (0, &[&other.fields]), Stability::Unstable);
        }
        shape
            .fields
            .values_mut()
            .for_each(|stability| *stability = Stability::Stateful.max(*stability));
        shape.is_overwritten = shape.window.is_empty() && !shape.accumulates(runs[1], topic);
        Ok(shape)
    }

    /// Returns whether a field identifies an aggregate: it is a part of its key or its window.
    fn is_key(&self, path: &String) -> bool {
        path.starts_with("key") || self.window.contains(path)
    }

    /// Checks that each update has a key by which it can be found in another run.
    fn check_keys(&self, updates: &[&Update]) -> Result<(), Incomparable> {
        let mut fields = updates.iter().flat_map(|update| update.fields.iter());
        if fields.clone().any(|(path, field)| path == "key" && text(field) == "null") {
            Err(Incomparable::NoKey)
        } else if fields.any(|(path, field)| *field == Field::Clock && self.is_key(path)) {
            Err(Incomparable::ClockWindows)
        } else {
            Ok(())
        }
    }

    /// Returns whether most keys of the first pass end the second with a value that they had not
    /// had, other than a time.
    fn accumulates(&self, run: &History, topic: &str) -> bool {
        let Some(second) = run.passes.first().map(|input| run.inputs()[*input].written) else {
            return true;
        };
        let mut earlier: BTreeMap<String, Vec<&Fields>> = BTreeMap::new();
        for update in run.updates_in(topic).filter(|update| update.at <= second) {
            earlier.entry(self.key_of(&update.fields)).or_default().push(&update.fields);
        }
        let last = self.last_values(run, topic);
        let is_kept = |(key, earlier): &(&String, &Vec<&Fields>)| {
            let is_new = |(path, field): (&String, &Field)| {
                self.stability(path) != Stability::Unstable
                    && !has_time(&text(field))
                    && earlier.iter().all(|fields| fields.get(path) != Some(field))
            };
            last[*key].at <= second || last[*key].fields.iter().any(is_new)
        };
        2 * earlier.iter().filter(is_kept).count() >= earlier.len()
    }
}

impl Content {
    /// Learns from two runs without faults, whose first pass has `count` inputs.
    pub fn new(
        runs: [&History; 2],
        count: usize,
        judged: &BTreeSet<Destination>,
        model: &Model,
    ) -> Content {
        let tables = TableShape::all(runs, &model.tables);
        let mut content = Content { tables, ..Content::default() };
        for destination in judged {
            content.profiles.insert(destination.clone(), Profile::new(runs, count, destination));
        }
        for topic in judged.iter().filter_map(Destination::topic) {
            for (input, (one, other)) in runs[0].inputs().iter().zip(runs[1].inputs()).enumerate() {
                let one = outputs(one, topic);
                let other = outputs(other, topic);
                if one.is_empty() || one.len() != other.len() {
                    continue;
                }
                let shape = content.with_tokens.entry(topic.clone()).or_default();
                shape.has_ids = runs[1].lineage().follows(&Destination::Topic(topic.clone()));
                shape.widen((input, &one), (input, &other), Stability::Unstable);
                let first = outputs(&runs[1].inputs()[input % count], topic);
                shape.widen((input % count, &first), (input, &other), Stability::Stateful);
            }
            if runs[1].is_fixed && runs[1].updates_in(topic).next().is_some() {
                match Shape::of_updates(runs, topic) {
                    Ok(shape) => {
                        content.without_tokens.insert(topic.clone(), shape);
                    }
                    Err(reason) => {
                        content.incomparable.insert(topic.clone(), reason);
                    }
                }
            }
        }
        content
    }

    /// Returns whether the last values of keys are compared.
    pub fn has_aggregates(&self) -> bool {
        !self.without_tokens.is_empty() || self.tables.values().any(|shape| shape.has_totals)
    }

    /// Returns whether outputs depend on earlier inputs.
    pub fn is_stateful(&self) -> bool {
        let mut fields = self.with_tokens.values().flat_map(|shape| &shape.fields);
        self.has_aggregates()
            || fields.any(|(path, stability)| {
                *stability == Stability::Stateful && !self.is_ignored(path)
            })
    }

    pub fn is_ignored(&self, path: &str) -> bool {
        let path = without_indexes(path);
        path.contains(OWN_HEADERS)
            || self.ignored.iter().any(|name| {
                let rest = field_name(&path).strip_prefix(field_name(name));
                rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
            })
    }

    fn shapes(&self) -> impl Iterator<Item = (&TopicName, &Shape)> {
        self.with_tokens.iter().chain(&self.without_tokens)
    }

    /// Returns the fields that are not compared, such as `sent_at in invoices`.
    pub fn uncompared(&self) -> BTreeSet<String> {
        let mut all = BTreeSet::new();
        for (topic, shape) in self.shapes() {
            for (path, stability) in &shape.fields {
                if *stability == Stability::Unstable || self.is_ignored(path) {
                    all.insert(format!("{} in {topic}", field_name(path)));
                }
            }
        }
        for (table, shape) in &self.tables {
            let ignored = shape.fault_sensitive.iter().filter(|path| self.is_ignored(path));
            let paths = shape.unstable.iter().chain(ignored);
            all.extend(
                paths.map(|path| format!("{} in {}", field_name(path), TableName::parse(table))),
            );
        }
        all
    }

    /// Describes what is compared in a topic without tokens.
    pub fn describe_aggregates(&self, base: &History, topic: &str) -> Option<String> {
        let shape = self.without_tokens.get(topic)?;
        let unit = if shape.window.is_empty() { "keys" } else { "windows" };
        Some(format!("the last values of {} {unit}", shape.last_values(base, topic).len()))
    }

    /// Returns why the claim `changed` cannot be judged in full.
    pub fn blind_spots(&self) -> Vec<UndecidedReason> {
        let mut all = Vec::new();
        for (topic, reason) in &self.incomparable {
            all.push(
                ReasonId::UnmatchedRecords
                    .with(format!("records in {topic} have no token, and {reason}; use --check")),
            );
        }
        for (topic, shape) in self.shapes() {
            let mut fields = shape.fields.iter().filter(|(path, _)| path.starts_with("value"));
            if !shape.has_ids
                && fields.all(|(path, stability)| {
                    *stability == Stability::Unstable
                        || self.is_ignored(path)
                        || shape.window.contains(path)
                })
            {
                all.push(ReasonId::NoStableField.with(format!(
                    "no field of the values in {topic} is the same in two runs without faults; \
                     if they are binary, pass --schema {topic}=FILE"
                )));
            } else if shape.is_overwritten {
                all.push(ReasonId::OverwrittenValues.with(format!(
                    "later inputs overwrite the value of each key in {topic}, which hides the \
                     effect of a fault; put {{token}} in a field that reaches it, or use --check"
                )));
            }
        }
        for total in self.racing_totals() {
            all.push(ReasonId::VaryingTotal.with(format!(
                "{total} differs between two runs without faults; if that is not a lost update, \
                 pass --ignore-field"
            )));
        }
        // The rows of a table with only generated IDs are still counted.
        let totals = self.tables.iter().filter(|(_, shape)| !shape.is_sink).map(|(name, _)| name);
        for name in totals.filter(|name| !self.compares_table(name)) {
            let table = TableName::parse(name);
            let word = shell_word(name);
            if self.tables[name].has_clock_windows {
                all.push(ReasonId::KeyFollowsClock.with(format!(
                    "the key of {table} follows the clock, so a long fault splits its totals; \
                     use --check, and pass --ignore-table {word}"
                )));
                continue;
            }
            all.push(ReasonId::NoStableColumn.with(format!(
                "no column of {table} is stable and keeps the effect of earlier inputs; put \
                 {{token}} in its key, or pass --ignore-table {word}"
            )));
        }
        if all.is_empty() && self.shapes().next().is_none() && self.tables.is_empty() {
            all.push(
                ReasonId::NothingToCompare
                    .with("no --output has records, and no table has rows that can be compared"),
            );
        }
        all
    }

    /// Returns the paths at which two outputs differ, up to some stability. `normalized` converts
    /// the fields of `found`.
    fn differences<'a>(
        &self,
        shape: &Shape,
        [expected, found]: [&'a Fields; 2],
        limit: Stability,
        normalized: impl Fn(&Field) -> String,
    ) -> Vec<&'a String> {
        let added = found.keys().filter(|path| !expected.contains_key(*path));
        let mut paths: Vec<&String> = expected.keys().chain(added).collect();
        paths.retain(|path| {
            let has_null =
                [expected, found].map(|fields| fields.get(*path).is_none_or(Field::is_null));
            expected.get(*path).map(text) != found.get(*path).map(&normalized)
                && (shape.stability(path) <= limit
                    || (has_null[0] != has_null[1] && shape.has_stable_nulls(path)))
                && !self.is_ignored(path)
        });
        // The value says more than the key or a header.
        paths.compact_sort_by_key(|path| !path.starts_with("value"));
        paths
    }

    /// Compares the outputs of an input with those of the input `base` in a run without faults.
    pub fn of_input(
        &self,
        base: usize,
        normal: &Trace,
        input: usize,
        trace: &Trace,
        limit: Stability,
    ) -> Option<Change> {
        trace.outputs().find_map(|record| {
            let topic = &record.partition.topic;
            let found = record.fields.as_deref()?;
            let shape = self.with_tokens.get(topic)?;
            let compared = outputs(normal, topic).into_iter().map(|expected| {
                let normalized = |field: &Field| text_as(field, input, base);
                let mut paths = self.differences(shape, [expected, found], limit, normalized);
                paths.retain(|path| !is_input_position(path, found, trace));
                (expected, paths)
            });
            let (expected, paths) = compared.min_by_key(|(_, paths)| paths.len())?;
            let path = *paths.first()?;
            Some(Change {
                destination: Destination::Topic(topic.clone()),
                input: Some(input),
                key: shape.key_of(found),
                path: path.clone(),
                expected: expected.get(path).map(|field| text_as(field, base, input)),
                found: found.get(path).map(text),
                stability: shape.stability(path),
                at: record.at,
            })
        })
    }

    /// Compares the last value of each key, after the same inputs.
    pub fn of_aggregates(&self, base: &History, history: &History) -> Vec<Change> {
        let mut changes = Vec::new();
        let none = Fields::new();
        for (topic, shape) in &self.without_tokens {
            let both = [base, history].map(|run| shape.last_values(run, topic));
            for key in both.iter().flat_map(BTreeMap::keys).collect_tree::<BTreeSet<&String>>() {
                let fields =
                    both.each_ref().map(|all| all.get(key).map_or(&none, |update| &*update.fields));
                let mut paths = self.differences(shape, fields, Stability::Stateful, text);
                paths.retain(|path| !shape.window.contains(path));
                changes.extend(paths.first().map(|path| Change {
                    destination: Destination::Topic(topic.clone()),
                    input: None,
                    key: key.clone(),
                    path: (*path).clone(),
                    expected: fields[0].get(*path).map(text),
                    found: fields[1].get(*path).map(text),
                    stability: Stability::Stateful,
                    at: both[1].get(key).map_or(history.active, |update| update.at),
                }));
            }
        }
        changes
    }

    /// Returns the numbers that a changed field has had for its key in a history, in order.
    pub fn series(&self, history: &History, change: &Change) -> Vec<f64> {
        let Some(topic) = change.destination.topic() else { return Vec::new() };
        let (shape, all): (_, Vec<&Fields>) = match change.input {
            Some(_) => (
                &self.with_tokens[topic],
                history.inputs().iter().flat_map(|trace| outputs(trace, topic)).collect(),
            ),
            None => (
                &self.without_tokens[topic],
                history.updates_in(topic).map(|update| &*update.fields).collect(),
            ),
        };
        let same_key = all.into_iter().filter(|fields| shape.key_of(fields) == change.key);
        same_key.filter_map(|fields| number(&text(fields.get(&change.path)?))).collect()
    }
}

/// Reads the text of a field as a number.
pub fn number(text: &str) -> Option<f64> {
    text.trim_matches('"').parse().ok()
}
