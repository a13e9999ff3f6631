//! Judges the order of the outputs in the topics of `--output`.

use std::collections::BTreeMap;

use seedlog::ids::TopicName;
use seedlog::time::Instant;

use super::Problem;
use crate::baseline::Baseline;
use crate::claim::Kind;
use crate::history::{Destination, History, Name, Partition};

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
    for (input, trace) in history.inputs.iter().enumerate().skip(first) {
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
        for (input, trace) in history.inputs.iter().enumerate().skip(first).rev() {
            let (Some(key), Some(record)) = (&trace.key, trace.outputs_in(topic).next()) else {
                continue;
            };
            // A request that timed out may take effect at any time.
            if trace.failure().is_some() {
                continue;
            }
            let lowest = lowest_later
                .entry((&trace.partition, key, &record.partition))
                .or_insert(record.offset);
            if record.offset > *lowest {
                let destination = destination.clone();
                found.push(Problem { kind: Kind::Reordered, input, destination, at: record.at });
            }
            *lowest = record.offset.min(*lowest);
        }
    }
    found.reverse();
    found
}

/// Returns whether outputs without a key go to several partitions of a topic for one input key.
pub fn is_unordered(baseline: &Baseline, topic: &str) -> bool {
    let mut partitions = BTreeMap::new();
    baseline.history.inputs.iter().any(|trace| {
        trace.outputs_in(topic).filter(|record| record.key.is_none()).any(|record| {
            *partitions.entry(&trace.key).or_insert(&record.partition) != &record.partition
        })
    })
}
