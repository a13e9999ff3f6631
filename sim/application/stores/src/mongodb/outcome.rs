//! Finds what each operation of a command has done, according to the response.

use std::collections::BTreeMap;

use seedlog_proxy::{StatementResult, Verb};

use super::bson::{Document, Value};
use super::client::{batch, open_cursor};
use super::errors::NOT_ATTEMPTED;
use super::operation::{Operation, is_ordered, items_field};
use super::text::add_scalars;

/// A field that the proxy adds to a response for its own use. It has the counts of each item.
pub const ITEM_COUNTS: &str = "$items";

#[derive(Debug, Default)]
pub struct Outcome {
    pub results: Vec<StatementResult>,
    /// The code of an error that has prevented all effects.
    pub error: Option<String>,
    /// The codes of the items that have failed, by their index.
    pub failures: BTreeMap<usize, String>,
}

impl Outcome {
    pub fn of(command: &Document, operations: &[Operation], response: &Document) -> Outcome {
        if !response.get("ok").is_true() {
            return Outcome::failed(operations, code(response.get("code")));
        }
        if items_field(command).is_none() {
            let results = operations.iter().map(|operation| result(operation, response)).collect();
            return Outcome { results, ..Outcome::default() };
        }
        let failures = failures(command, operations.len(), response);
        // In a transaction, any error undoes everything.
        if let Some(first) = failures.values().next()
            && (operations.len() == 1 || command.has("autocommit"))
        {
            return Outcome::failed(operations, first.clone());
        }
        let rows = item_rows(operations, &failures, response).into_iter();
        let results = rows.map(|rows| StatementResult { rows, values: Vec::new() }).collect();
        Outcome { results, error: None, failures }
    }

    fn failed(operations: &[Operation], code: String) -> Outcome {
        let results = vec![StatementResult { rows: Some(0), values: Vec::new() }; operations.len()];
        Outcome { results, error: Some(code), failures: BTreeMap::new() }
    }
}

fn code(value: &Value) -> String {
    value.integer().unwrap_or(0).to_string()
}

fn number(value: &Value) -> Option<u64> {
    value.integer()?.try_into().ok()
}

/// Returns the result of a command without items.
fn result(operation: &Operation, response: &Document) -> StatementResult {
    let mut result = StatementResult::default();
    if let Some(summary) = response.get("lastErrorObject").document() {
        let is_ignored = operation.is_conditional
            && operation.statement.overwrites
            && summary.get("updatedExisting").is_true();
        let has_no_effect = is_ignored || response.has("retriedStmtId");
        result.rows = if has_no_effect { Some(0) } else { number(summary.get("n")) };
        add_scalars(response.get("value"), &mut result.values);
    } else if operation.is_read() {
        let found = match &*operation.command {
            "count" => std::slice::from_ref(response.get("n")),
            "distinct" => response.get("values").items(),
            _ => batch(response),
        };
        result.rows = found.len().try_into().ok();
        for document in found {
            add_scalars(document, &mut result.values);
        }
    }
    result
}

pub fn failures(command: &Document, count: usize, response: &Document) -> BTreeMap<usize, String> {
    let mut failures = BTreeMap::new();
    for entry in response.get("writeErrors").items().iter().chain(batch(response)) {
        let index = entry.get("index").count().or(entry.get("idx").count());
        if let Some(index) = index.filter(|index| *index < count && !entry.get("ok").is_true()) {
            failures.insert(index, code(entry.get("code")));
        }
    }
    if let Some(&first) = failures.keys().next().filter(|_| is_ordered(command)) {
        failures.extend((first + 1..count).map(|index| (index, NOT_ATTEMPTED.into())));
    }
    failures
}

/// Returns the number of documents that each item has written. As in SQL, an update counts even if
/// it assigns the same values. The server reports mostly totals, so the number may be unknown.
fn item_rows(
    operations: &[Operation],
    failures: &BTreeMap<usize, String>,
    response: &Document,
) -> Vec<Option<u64>> {
    let mut known = BTreeMap::from_iter(failures.keys().map(|index| (*index, 0)));
    let upserts = response.get("upserted").items();
    known.extend(upserts.iter().filter_map(|upsert| Some((upsert.get("index").count()?, 1))));
    let others = (0..operations.len()).filter(|index| !known.contains_key(index));
    let others = Vec::from_iter(others.map(|index| &operations[index]));
    let matched = response.get("n").count().and_then(|total| total.checked_sub(upserts.len()));
    let matched = share(matched, &others);
    let modified = share(response.get("nModified").count().filter(|_| response.has("n")), &others);
    for counts in response.get(ITEM_COUNTS).items() {
        if let Some(index) = counts.get("index").count()
            && let Some(operation) = operations.get(index)
        {
            let rows = counts.get(if operation.is_conditional { "nModified" } else { "n" });
            known.entry(index).or_insert(number(rows).unwrap_or(0));
        }
    }
    // The server has skipped these, because the driver has retried them.
    let retried = response.get("retriedStmtIds").items().iter().filter_map(Value::count);
    known.extend(retried.map(|index| (index, 0)));
    let has_all_errors = open_cursor(response).is_none();
    let rows = operations.iter().enumerate().map(|(index, operation)| match known.get(&index) {
        Some(rows) => Some(*rows),
        None if operation.is_conditional => modified,
        None if operation.statement.verb == Verb::Insert && has_all_errors => matched.or(Some(1)),
        None => matched,
    });
    rows.collect()
}

/// Divides a total among operations if there is only one way to do so.
fn share(total: Option<usize>, operations: &[&Operation]) -> Option<u64> {
    let total = total?;
    if total == 0 || operations.len() == 1 {
        return total.try_into().ok();
    }
    let is_one_each = operations.iter().all(|operation| !operation.is_multiple);
    (is_one_each && total == operations.len()).then_some(1)
}
