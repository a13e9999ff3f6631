//! Judges the order of the outputs in the topics of `--output`, and of the writes to one row.

use std::collections::BTreeMap;

use seedlog::collections::CompactSort as _;
use seedlog::ids::TopicName;
use seedlog::time::Instant;

use super::Problem;
use crate::baseline::Baseline;
use crate::claim::Kind;
use crate::history::{Destination, History, Name, Partition};
use crate::overwrites::{RowWrite, StaleWrite, assignments, stale_writes, writes_of_entity};

/// An output that is in another partition than an earlier one with its key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SplitKey {
    pub problem: Problem,
    pub partition: Partition,
    pub earlier_input: usize,
    pub earlier_partition: Partition,
}

/// What outputs have in common if they must stay in order. An application may keep the partition
/// of each input, so the key of the output is not enough.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct OrderKey<'a> {
    output_key: u64,
    input_key: Option<&'a Name>,
    input_partition: &'a Partition,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Position {
    offset: i64,
    input: usize,
}

struct FirstOutput<'a> {
    input: usize,
    partition: &'a Partition,
}

pub fn split_keys(history: &History, topic: &TopicName, first: usize) -> Vec<SplitKey> {
    // Every partitioner moves keys when it notices new partitions.
    let additions = history.added_partitions.iter().filter(|(added, _)| added.topic == *topic);
    let grown_at = additions.map(|(_, at)| *at).min().unwrap_or(Instant::FAR);
    let mut firsts = BTreeMap::new();
    let mut found = Vec::new();
    for (input, trace) in history.inputs().iter().enumerate().skip(first) {
        for record in trace.outputs_in(topic).filter(|record| record.at < grown_at) {
            let Some(output_key) = record.key else { continue };
            let key = OrderKey {
                output_key,
                input_key: trace.key.as_ref(),
                input_partition: &trace.partition,
            };
            let earlier =
                firsts.entry(key).or_insert(FirstOutput { input, partition: &record.partition });
            // An application may send each input to all partitions.
            let mut attempts = history.batches_of(input);
            if record.partition == *earlier.partition
                || attempts.any(|batch| batch.to == *earlier.partition)
            {
                continue;
            }
            let destination = Destination::Topic(topic.clone());
            found.push(SplitKey {
                problem: Problem { kind: Kind::Reordered, input, destination, at: record.at },
                partition: record.partition.clone(),
                earlier_input: earlier.input,
                earlier_partition: earlier.partition.clone(),
            });
            break;
        }
    }
    found
}

/// Finds the inputs whose first output follows that of a later input with the same key, in the same
/// partition.
pub fn reordered(baseline: &Baseline, history: &History, first: usize) -> Vec<Problem> {
    let mut found = Vec::new();
    for destination in &baseline.scope.named {
        let Destination::Topic(topic) = destination else { continue };
        if is_unordered(baseline, topic) {
            continue;
        }
        let mut lowest_later = BTreeMap::new();
        // The steps of different entities are not sent in the order of their numbers.
        let mut inputs = Vec::from_iter(history.inputs().iter().enumerate().skip(first));
        inputs.compact_sort_by_key(|(_, trace)| trace.written);
        for (input, trace) in inputs.into_iter().rev() {
            let (Some(key), Some(record)) = (&trace.key, trace.outputs_in(topic).next()) else {
                continue;
            };
            // A request that timed out may take effect at any time.
            if trace.failure().is_some() {
                continue;
            }
            let own = Position { offset: record.offset, input };
            let lowest =
                lowest_later.entry((&trace.partition, key, &record.partition)).or_insert(own);
            // Requests that are sent at the same time have no order.
            let is_concurrent =
                trace.submission.is_some() && history.copies_of(input).contains(&lowest.input);
            if record.offset > lowest.offset && !is_concurrent {
                let destination = destination.clone();
                found.push(Problem { kind: Kind::Reordered, input, destination, at: record.at });
            }
            *lowest = own.min(*lowest);
        }
    }
    found.reverse();
    found
}

/// Returns whether outputs without a key go to several partitions of a topic for one input key.
pub fn is_unordered(baseline: &Baseline, topic: &str) -> bool {
    let mut partitions = BTreeMap::new();
    baseline.history.inputs().iter().any(|trace| {
        trace.outputs_in(topic).filter(|record| record.key.is_none()).any(|record| {
            *partitions.entry(&trace.key).or_insert(&record.partition) != &record.partition
        })
    })
}

/// Returns the writes to each row of a table that must be in the order of their inputs.
fn writes_by_row<'a>(
    baseline: &Baseline,
    history: &'a History,
    table: &'a Name,
    first: usize,
) -> Vec<Vec<RowWrite<'a>>> {
    let inputs = first..history.inputs().len();
    let Some(latest) = baseline.model.latest.get(table) else {
        let entities = inputs
            .filter(|input| history.steps.exist() && history.entity_of(*input).start == *input);
        return entities
            .map(|entity| {
                writes_of_entity(
                    &baseline.history,
                    entity % baseline.count(),
                    history,
                    entity,
                    table,
                )
            })
            .collect();
    };
    let mut rows: BTreeMap<_, Vec<RowWrite<'_>>> = BTreeMap::new();
    for input in inputs {
        let trace = &history.inputs()[input];
        if let Some(row) = latest.row_of(input)
            && trace.key.is_some()
            && trace.failure().is_none()
        {
            let writes = assignments(history, input, table).map(|call| RowWrite {
                input,
                rank: input,
                call,
            });
            rows.entry((row, &trace.key, &trace.partition)).or_default().extend(writes);
        }
    }
    rows.into_values().collect()
}

/// Returns the tables in which the runs without faults show an order of the writes to a row.
pub fn ordered_tables(baseline: &Baseline) -> impl Iterator<Item = &Name> {
    baseline.tables_with_order().filter(|table| {
        let rows = writes_by_row(baseline, &baseline.history, table, 0);
        rows.iter().any(|writes| writes.iter().any(|write| write.rank != writes[0].rank))
    })
}

pub fn stale_writes_to<'a>(
    baseline: &Baseline,
    history: &'a History,
    table: &'a Name,
    first: usize,
) -> Vec<StaleWrite<'a>> {
    writes_by_row(baseline, history, table, first).into_iter().flat_map(stale_writes).collect()
}

/// Finds the inputs that have overwritten a row after a later input.
pub fn reordered_rows(
    baseline: &Baseline,
    history: &History,
    first: usize,
    settled: usize,
) -> Vec<Problem> {
    let mut found = Vec::new();
    for table in baseline.tables_with_order() {
        for StaleWrite { older, newer } in stale_writes_to(baseline, history, table, first) {
            // Until then, a redelivery may still write the newer input again.
            let is_settled =
                history.inputs().get(settled).is_none_or(|next| older.call.at < next.written);
            if is_settled && history.entity_of(newer.input).all(|input| history.is_finished(input))
            {
                found.push(Problem {
                    kind: Kind::Reordered,
                    input: older.input,
                    destination: Destination::Table(table.clone()),
                    at: older.call.at,
                });
            }
        }
    }
    found
}
