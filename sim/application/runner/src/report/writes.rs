//! Prints the inventory of writes, and the losses that no trial can show.

use std::collections::BTreeMap;

use super::Row;
use crate::baseline::Baseline;
use crate::claim::Kind;
use crate::inventory::{Inventory, Method, Status};
use crate::results::Results;
use crate::verdict::ordered_tables;

/// Returns the writes of all trials.
pub fn inventory(results: &Results) -> Inventory {
    let mut inventory = results.coverage.inventory.clone();
    if let Some(baseline) = &results.baseline {
        inventory.merge(baseline.inventory.clone());
    }
    inventory
}

pub fn rows(results: &Results) -> Vec<Row> {
    let mut groups: BTreeMap<Row, Vec<String>> = BTreeMap::new();
    for (subject, status) in &inventory(results).entries {
        let text = match status {
            // The row `normal` has these.
            Status::Judged(Method::Tokens) => continue,
            Status::Unknown(gap) => format!("which {} would waive", gap.waiver(subject)),
            Status::Judged(_) | Status::Exempt(_) | Status::Waived => status.describe(subject),
        };
        groups.entry((status.key(), text)).or_default().push(subject.to_string());
    }
    let mut rows = Vec::new();
    for ((label, text), subjects) in groups {
        rows.push((label, format!("{}, {text}", subjects.join(" and "))));
    }
    if let Some(baseline) = &results.baseline {
        rows.extend(unordered(baseline).map(|text| ("unjudged", text)));
        rows.extend(start_at_end(baseline).map(|text| ("missed", text)));
    }
    rows
}

/// Names the outputs that the claim `reordered` does not cover.
fn unordered(baseline: &Baseline) -> Option<String> {
    let ordered = Vec::from_iter(ordered_tables(baseline));
    let others = baseline.judged.difference(&baseline.scope.named);
    let others = others.filter(|other| other.table().is_none_or(|table| !ordered.contains(&table)));
    let others: Vec<String> = others.map(ToString::to_string).collect();
    (baseline.scope.claims(Kind::Reordered) && !others.is_empty()).then(|| {
        format!(
            "the order in {}; it is judged in topics of --output, and in overwritten rows",
            others.join(" and ")
        )
    })
}

/// Says what a consumer without committed offsets, which no trial has, could lose.
fn start_at_end(baseline: &Baseline) -> Option<String> {
    let history = &baseline.history;
    let (instance, _) = history.clients.iter().find(|(instance, client)| {
        let mut commits = history.commits.iter().filter(|commit| commit.by == **instance);
        history.is_member(instance.process())
            && commits
                .any(|commit| client.starts.get(&commit.of).is_some_and(|start| start.is_at_end))
    })?;
    Some(format!(
        "a crash of {} before its first commit; without a committed offset, it starts at the end \
         of a partition, and would skip records",
        instance.process()
    ))
}
