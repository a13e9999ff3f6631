//! Says for each store what a test has not covered.

use std::collections::BTreeMap;
use std::time::Duration;

use seedlog_catalog::stores::StoreKind;

use super::Row;
use crate::baseline::Baseline;
use crate::call::TableName;
use crate::expiry::deciding_expiries;
use crate::fault::{Action, Fault};
use crate::history::describe_duration;
use crate::results::{Results, Settings};

pub fn rows(test: &Settings, results: &Results) -> Vec<Row> {
    let mut rows = Vec::new();
    for product in test.products() {
        let gaps = not_tested(product, results);
        if !gaps.is_empty() {
            rows.push(("missed", format!("in {}: {}", product.name, gaps.join("; "))));
        }
    }
    rows
}

pub fn not_tested(product: &StoreKind, results: &Results) -> Vec<String> {
    let Some(baseline) = &results.baseline else { return Vec::new() };
    let mut gaps: Vec<String> = product.not_tested.iter().map(ToString::to_string).collect();
    // A replay, and a search that stops at a finding, leave out most faults anyway.
    if !results.has_plan || !results.findings.is_empty() {
        return gaps;
    }
    let covered = results.coverage.entries.iter().filter(|entry| entry.status.is_covered());
    let faults: Vec<&Fault> = covered.flat_map(|entry| &entry.case.faults).collect();
    if !faults.iter().any(|fault| fault.store.as_deref() == Some(product.name)) {
        gaps.insert(0, describe_crash(product, baseline));
    }
    // Of the many times to live that one table can have, this keeps the shortest untested one.
    let mut by_table = BTreeMap::new();
    for expiry in deciding_expiries(&baseline.history) {
        let table = TableName::parse(expiry.table);
        let needed: &[Action] =
            if expiry.is_claim { &[Action::Pause, Action::Downtime] } else { &[Action::Downtime] };
        let missing: Vec<&str> = (needed.iter())
            .filter(|action| longest(&faults, **action) <= expiry.time)
            .map(|action| action.name())
            .collect();
        if table.product == product && !missing.is_empty() {
            let time = describe_duration(expiry.time);
            let text = format!(
                "a {} in which {} expires, after {time}",
                missing.join(" or "),
                table.local
            );
            by_table.entry(expiry.table).or_insert(text);
        }
    }
    gaps.extend(by_table.into_values());
    gaps
}

fn longest(faults: &[&Fault], action: Action) -> Duration {
    let matching = faults.iter().filter(|fault| fault.action == action);
    Duration::from_secs(matching.filter_map(|fault| fault.seconds).max().unwrap_or(0))
}

/// Says what a crash that no trial had would lose.
fn describe_crash(product: &StoreKind, baseline: &Baseline) -> String {
    let history = &baseline.history;
    let mut risks: Vec<String> = (history.database.unlogged_tables.iter())
        .filter(|table| baseline.role(table).is_some())
        .map(|table| TableName::parse(table))
        .filter(|table| table.product == product)
        .map(|table| format!("the rows of the unlogged {table}"))
        .collect();
    let mut calls = history.calls().iter().filter(|call| call.operation.product() == Some(product));
    if calls.any(|call| call.has_asynchronous_commit && call.has_effect()) {
        risks.push("the last commits, because they are asynchronous".into());
    }
    if risks.is_empty() {
        return "a crash of the server".into();
    }
    format!("a crash of the server, which would lose {}", risks.join(", and "))
}
