//! Finds the rows that later inputs replace, as in a read model or a cache.

use std::collections::{BTreeMap, BTreeSet};

use seedlog::collections::{CollectTree as _, CompactSort as _};

use crate::call::{Access, Call};
use crate::history::{Destination, History, Name, Row, Table, names_only_entity};

/// Returns the committed statements of an input that set the values of a row.
pub fn assignments<'a>(
    history: &'a History,
    input: usize,
    table: &'a str,
) -> impl Iterator<Item = &'a Call> {
    history.calls_of(input).filter(move |call| {
        let is_assignment = call.overwrites || call.operation.access == Access::Delete;
        is_assignment
            && call.has_effect()
            && call.operation.is_on_table(table)
            && call.inputs.contains(&input)
    })
}

fn names_row(call: &Call, table: &Table, row: &Row) -> bool {
    let sent = BTreeSet::from_iter(call.sent.values());
    call.inputs.len() == 1
        && !table.key.is_empty()
        && table.key.iter().all(|path| row.fields.get(path).is_some_and(|key| sent.contains(key)))
}

/// A table in which each row has the token of the latest input for it.
#[derive(Clone, Debug)]
pub struct LatestRows {
    /// The index of the row that each input of a pass writes.
    rows: Vec<Option<usize>>,
}

impl LatestRows {
    /// Returns `None` unless a run without faults shows the row of each input.
    pub fn learn(history: &History, name: &Name) -> Option<LatestRows> {
        let table = history.table(name)?;
        let count =
            *history.passes.first().filter(|count| (1..history.inputs().len()).contains(count))?;
        let owned = Vec::from_iter(
            table
                .rows
                .iter()
                .filter(|row| matches!(row.inputs[..], [input] if input < history.inputs().len())),
        );
        let mut rows = Vec::new();
        for (input, trace) in history.inputs()[..count].iter().enumerate() {
            let by_record_key = Vec::from_iter((0..owned.len()).filter(|row| {
                trace.key.is_some() && history.inputs()[owned[*row].inputs[0]].key == trace.key
            }));
            let Some(call) = assignments(history, input, name).next() else {
                rows.push(None);
                continue;
            };
            let by_row_key =
                Vec::from_iter((0..owned.len()).filter(|row| names_row(call, table, owned[*row])));
            let (([row], _) | (_, [row])) = (&by_row_key[..], &by_record_key[..]) else {
                return None;
            };
            rows.push(Some(*row));
        }
        let latest = LatestRows { rows };
        let is_consistent = owned
            .iter()
            .enumerate()
            .all(|(index, row)| latest.row_of(row.inputs[0]) == Some(index));
        (is_consistent && !owned.is_empty()).then_some(latest)
    }

    pub fn row_of(&self, input: usize) -> Option<usize> {
        self.rows[input % self.rows.len()]
    }

    fn inputs_of_row(
        &self,
        input: usize,
        among: impl Iterator<Item = usize>,
    ) -> impl Iterator<Item = usize> {
        among.filter(move |other| self.row_of(*other) == self.row_of(input))
    }

    /// Returns whether an input was never written, or its row has ended with an earlier one.
    pub fn is_missing(&self, history: &History, input: usize, table: &Destination) -> bool {
        let trace = &history.inputs()[input];
        let has_row = |input: &usize| !history.inputs()[*input].arrivals(table).is_empty();
        if self.row_of(input).is_none() || has_row(&input) {
            return false;
        }
        let mut later = self.inputs_of_row(input, input + 1..history.inputs().len());
        let Some(next) = later.find(|other| !history.is_aborted(*other)) else {
            // Inputs with different keys or partitions have no order.
            let holder = self
                .inputs_of_row(input, (0..input).rev())
                .find(has_row)
                .map(|holder| &history.inputs()[holder]);
            return holder.is_none_or(|holder| {
                holder.key == trace.key
                    && holder.partition == trace.partition
                    && holder.failure().is_none()
            });
        };
        if history.calls_of(input).any(|call| table.is_written_by(call) && call.committed.is_some())
        {
            return false;
        }
        // The application may skip an input if it already has a newer one for the row.
        let committed =
            trace.records.iter().filter_map(|record| Some(history.commit_past(record)?.at)).max();
        let replaced = history.inputs()[next].fetches.first().map(|fetch| fetch.at);
        replaced.is_none() || committed.or(trace.fetches.last().map(|fetch| fetch.at)) < replaced
    }
}

/// A write to a row, with the place that it has in the right order.
#[derive(Clone, Copy, Debug)]
pub struct RowWrite<'a> {
    pub input: usize,
    pub rank: usize,
    pub call: &'a Call,
}

/// A write that has replaced that of a later input.
#[derive(Clone, Copy, Debug)]
pub struct StaleWrite<'a> {
    pub older: RowWrite<'a>,
    pub newer: RowWrite<'a>,
}

/// Finds the stale writes to one row. A redelivery that writes all its inputs again has none.
pub fn stale_writes(mut writes: Vec<RowWrite<'_>>) -> Vec<StaleWrite<'_>> {
    writes.compact_sort_by_key(|write| (write.call.committed, write.call.at, write.rank));
    let last: BTreeMap<usize, usize> =
        writes.iter().enumerate().map(|(index, write)| (write.rank, index)).collect_tree();
    let mut newest: Option<RowWrite<'_>> = None;
    let mut found = Vec::new();
    for (index, write) in writes.into_iter().enumerate() {
        match newest {
            Some(newer) if write.rank < newer.rank && last[&newer.rank] < index => {
                found.push(StaleWrite { older: write, newer })
            }
            Some(newer) if write.rank < newer.rank => {}
            Some(_) | None => newest = Some(write),
        }
    }
    found
}

/// Returns the position of the one write without faults that has the most values of a call.
fn most_similar(normal: &[&Call], call: &Call) -> Option<usize> {
    let score = |other: &&Call| {
        (other.operation == call.operation).then(|| {
            other.sent.iter().filter(|(path, field)| call.sent.get(*path) == Some(field)).count()
        })
    };
    let best = normal.iter().filter_map(score).max()?;
    let mut matches = (0..normal.len()).filter(|position| score(&normal[*position]) == Some(best));
    matches.next().filter(|_| matches.next().is_none())
}

/// Returns the writes of the steps of an entity to a table in which it has at most one row.
/// `base` is the same entity in the run without faults.
pub fn writes_of_entity<'a>(
    normal: &History,
    base: usize,
    history: &'a History,
    entity: usize,
    table: &'a Name,
) -> Vec<RowWrite<'a>> {
    let destination = Destination::Table(table.clone());
    let inputs = history.entity_of(entity);
    let rows: usize = normal.inputs()[normal.entity_of(base)]
        .iter()
        .map(|trace| trace.arrivals(&destination).len())
        .sum();
    if inputs.len() < 2
        || rows > 1
        || inputs.clone().any(|input| history.copies_of(input).len() > 1)
    {
        return Vec::new();
    }
    let mut usual =
        Vec::from_iter(normal.entity_of(base).flat_map(|input| assignments(normal, input, table)));
    usual.compact_sort_by_key(|call| call.committed);
    let mut writes = Vec::new();
    for input in inputs {
        for call in assignments(history, input, table) {
            let rank = if names_only_entity(&call.sent, input) {
                most_similar(&usual, call)
            } else {
                usual.iter().position(|other| other.inputs.contains(&(base + input - entity)))
            };
            writes.extend(rank.map(|rank| RowWrite { input, rank, call }));
        }
    }
    writes
}
