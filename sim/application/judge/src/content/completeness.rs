//! Finds missing and repeated work that the number of outputs does not show.
//!
//! A row can stay `PENDING`, a second debit can stand in for a credit, and one list can have an
//! input twice. These are losses and duplicates, so they need no claim `changed`.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use seedlog::collections::CollectTree as _;

use super::{
    Change, Content, Shape, Stability, count_set, is_unset, number, text, text_as, values,
};
use crate::call::{Access, Call, Protocol};
use crate::fields::{is_status, without_indexes};
use crate::history::{Destination, Field, Fields, History, Trace};
use crate::rules::Rule;

/// A column with more final values than this may have others that no run has shown.
const MAX_STATUSES: usize = 4;

/// What the outputs of an input in one destination look like when they are complete.
#[derive(Clone, Debug, Default)]
pub struct Profile {
    pub(super) shape: Shape,
    /// The values with which each status column has ended.
    pub(super) final_statuses: BTreeMap<String, BTreeSet<String>>,
    /// Whether the number of occurrences of a token differs without faults.
    occurrences_vary: bool,
    /// Whether a row can be updated by a statement that names no input or no table.
    has_hidden_updates: bool,
}

/// A column of an input's row that has not ended as without faults.
pub struct Deviation {
    pub change: Change,
    pub is_status: bool,
    /// Whether it is a greater number, as after a repeated addition.
    pub has_grown: bool,
    /// Whether it shows that a step is missing. Otherwise only the claim `changed` can judge it.
    pub is_loss: bool,
}

/// One input in a history.
#[derive(Clone, Copy)]
pub struct InputIn<'a> {
    pub history: &'a History,
    pub input: usize,
}

impl<'a> InputIn<'a> {
    fn trace(self) -> &'a Trace {
        &self.history.inputs()[self.input]
    }

    fn writes(self, destination: &Destination) -> Vec<&'a Call> {
        let calls = self.history.calls_of(self.input);
        calls.filter(|call| call.has_effect() && destination.is_written_by(call)).collect()
    }
}

impl Profile {
    pub fn new(runs: [&History; 2], count: usize, destination: &Destination) -> Profile {
        let mut profile = Profile::default();
        for (input, trace) in runs.iter().flat_map(|run| run.inputs().iter().enumerate()) {
            let base = input % count;
            let normal = &runs[1].inputs()[base];
            if trace.arrivals(destination).len() != normal.arrivals(destination).len() {
                continue;
            }
            let found = trace.fields_in(destination);
            let expected = normal.fields_in(destination);
            profile.shape.widen((base, &expected), (input, &found), Stability::Unstable);
            profile.occurrences_vary |=
                trace.occurrences(input, destination) != normal.occurrences(base, destination);
            for (path, field) in found.into_iter().flatten() {
                if is_status(path, field) {
                    profile.final_statuses.entry(path.clone()).or_default().insert(text(field));
                }
            }
        }
        for call in runs[1].calls_since_first_input().filter(|call| call.has_effect()) {
            let operation = &call.operation;
            let is_routine = call.may_change_values()
                && operation.protocol == Protocol::Store
                && operation.access == Access::Write;
            let is_update = destination.is_written_by(call)
                && (operation.access == Access::Update || !call.overwrites || call.occurrence > 1);
            profile.has_hidden_updates |= is_routine || (is_update && !call.has_tokens());
        }
        profile
    }

    fn is_constant(&self, path: &str) -> bool {
        self.shape.fields.get(&without_indexes(path)) == Some(&Stability::Constant)
    }

    /// Returns a value of a column that shows a difference from the values without faults.
    fn wrong_value(&self, path: &str, expected: &[String], found: &[String]) -> Option<String> {
        if found.is_empty() && expected.iter().all(|value| value == "null") {
            // A collection has no column for a field until some document has that field.
            return None;
        } else if self.is_constant(path) {
            let mut others = found.to_vec();
            let mut is_complete = true;
            for value in expected {
                let position = others.iter().position(|other| other == value);
                is_complete &= position.map(|position| others.remove(position)).is_some();
            }
            return (!is_complete).then(|| others.pop().unwrap_or("null".into()));
        }
        // A status may depend on earlier inputs, as on the stock, but must still be a final one.
        if let Some(statuses) =
            self.final_statuses.get(path).filter(|all| all.len() <= MAX_STATUSES)
        {
            let finished = found.iter().filter(|status| statuses.contains(*status)).count();
            let other = found.iter().find(|status| !statuses.contains(*status));
            return other.filter(|_| finished < expected.len()).cloned();
        }
        let is_null = count_set(found) < count_set(expected);
        let unset = found.iter().find(|value| is_unset(value));
        (is_null && self.shape.has_stable_nulls(path))
            .then(|| unset.cloned().unwrap_or("null".into()))
    }
}

/// Returns whether some kind of statement took effect less often than without faults.
fn lacks_write(normal: &[&Call], writes: &[&Call]) -> bool {
    normal.iter().any(|call| {
        let is_same = |other: &&&Call| other.operation == call.operation;
        writes.iter().filter(is_same).count() < normal.iter().filter(is_same).count()
    })
}

/// Returns whether a write replaces an earlier one with the same key, as a second SET does.
fn is_rewrite(call: &Call, earlier: &[&Call]) -> bool {
    let key = call.keys.first();
    call.overwrites && key.is_some() && earlier.iter().any(|other| other.keys.first() == key)
}

/// Returns whether a row has a value that it has only for a while without faults.
fn is_intermediate(normal: &[&Call], value: &str) -> bool {
    let Some((last, earlier)) = normal.split_last() else { return false };
    let mut sent = earlier.iter().flat_map(|call| call.sent.values());
    (last.operation.access == Access::Update || is_rewrite(last, earlier))
        && sent.any(|field| field.text() == Some(value))
}

/// Returns whether the statement that comes last without faults may not have been the last.
fn ends_differently(normal: &[&Call], writes: &[&Call]) -> bool {
    let Some((last, earlier)) = normal.split_last() else { return true };
    !earlier.is_empty() && writes.last().is_none_or(|call| call.operation != last.operation)
}

impl Content {
    /// Returns the columns in which the rows of an input differ from those without faults.
    pub fn deviations(
        &self,
        destination: &Destination,
        normal: InputIn<'_>,
        actual: InputIn<'_>,
    ) -> Vec<Deviation> {
        if destination.table().is_none() {
            return Vec::new();
        }
        let profile = self.profiles.get(destination);
        let normal_rows = normal.trace().fields_in(destination);
        let rows = actual.trace().fields_in(destination);
        let Some(profile) = profile.filter(|_| rows.len() >= normal_rows.len()) else {
            return Vec::new();
        };
        let found = values(&rows, 0, 0);
        let mut deviations = Vec::new();
        for (path, expected) in values(&normal_rows, normal.input, actual.input) {
            let found = found.get(path).map_or(&[][..], Vec::as_slice);
            let Some(value) = profile.wrong_value(path, &expected, found) else { continue };
            let is_status = profile.final_statuses.contains_key(path);
            let normal_writes = normal.writes(destination);
            let writes = actual.writes(destination);
            let is_time = normal_rows.iter().any(|row| row.get(path) == Some(&Field::Clock));
            let is_unset = is_unset(&value) || value == "\"f\"";
            let lacks_write = lacks_write(&normal_writes, &writes);
            let is_about_retries =
                Rule::RetryField.matches(path) && !(lacks_write && (is_unset || is_status));
            if is_about_retries || self.is_ignored(path) {
                continue;
            }
            // The row has a value that a later write replaces without faults.
            let is_halfway =
                (is_status || number(&value).is_none()) && is_intermediate(&normal_writes, &value);
            // The write that sets the value may be missing, although none is known to be.
            let may_lack_write = (is_status || is_unset)
                && (profile.has_hidden_updates || ends_differently(&normal_writes, &writes));
            let is_loss = is_time || lacks_write || is_halfway || may_lack_write;
            let expected = expected.iter().filter(|text| **text != value);
            let expected = expected.min_by_key(|text| found.contains(text)).cloned();
            let numbers = number(&value).zip(expected.as_deref().and_then(number));
            let has_grown = !is_status && numbers.is_some_and(|(found, normal)| found > normal);
            let change = Change {
                destination: destination.clone(),
                input: Some(actual.input),
                key: String::new(),
                path: path.into(),
                expected,
                found: Some(value),
                stability: Stability::Constant,
                at: actual.history.active,
            };
            deviations.push(Deviation { change, is_status, has_grown, is_loss });
        }
        deviations
    }

    /// Returns the fields that depend only on the input without faults, and now have another value.
    /// Frameworks add and change headers when they retry, so those are left out.
    pub fn changed_constants(
        &self,
        destination: &Destination,
        normal: InputIn<'_>,
        actual: InputIn<'_>,
    ) -> Vec<Change> {
        let outputs = actual.trace().fields_in(destination);
        let profile = self.profiles.get(destination).filter(|_| !outputs.is_empty());
        let Some(profile) = profile else { return Vec::new() };
        let normal_outputs = normal.trace().fields_in(destination);
        let found = values(&outputs, 0, 0);
        let mut changes = Vec::new();
        for (path, expected) in values(&normal_outputs, normal.input, actual.input) {
            let is_compared = profile.is_constant(path)
                && !Rule::RetryField.matches(path)
                && !self.is_ignored(path);
            let value = match found.get(path) {
                Some(values) => values.iter().find(|value| !expected.contains(value)).map(Some),
                // A missing field counts only if no whole output is missing.
                None => (outputs.len() >= normal_outputs.len()).then_some(None),
            };
            let Some(value) = value.filter(|_| is_compared) else { continue };
            let arrivals = actual.trace().arrivals(destination);
            changes.push(Change {
                destination: destination.clone(),
                input: Some(actual.input),
                key: String::new(),
                path: path.into(),
                expected: expected.first().cloned(),
                found: value.cloned(),
                stability: Stability::Constant,
                at: arrivals.into_iter().max().unwrap_or(actual.history.active),
            });
        }
        changes
    }

    /// Returns whether an input has a copy of one output in the place of another.
    pub fn has_substitute(
        &self,
        destination: &Destination,
        normal: InputIn<'_>,
        actual: InputIn<'_>,
    ) -> bool {
        let Some(profile) = self.profiles.get(destination) else { return false };
        let kinds = |outputs: &[&Fields], input: usize| {
            let project = |fields: &&Fields| -> Vec<String> {
                let stable = fields.iter().filter(|(path, _)| {
                    profile.is_constant(path)
                        && !self.is_ignored(path)
                        && !Rule::RetryField.matches(path)
                });
                stable.map(|(path, field)| format!("{path}={}", text_as(field, input, 0))).collect()
            };
            outputs.iter().map(project).collect_tree::<BTreeSet<Vec<String>>>().len()
        };
        let expected = normal.trace().fields_in(destination);
        let found = actual.trace().fields_in(destination);
        expected.len() > 1
            && found.len() >= expected.len()
            && kinds(&found, actual.input) < kinds(&expected, normal.input)
    }

    /// Compares how often the token of an input occurs in its outputs with the normal number.
    pub fn compare_occurrences(
        &self,
        destination: &Destination,
        normal: InputIn<'_>,
        actual: InputIn<'_>,
    ) -> Ordering {
        if self.profiles.get(destination).is_none_or(|profile| profile.occurrences_vary) {
            return Ordering::Equal;
        }
        let found = actual.trace().occurrences(actual.input, destination);
        found.cmp(&normal.trace().occurrences(normal.input, destination))
    }
}
