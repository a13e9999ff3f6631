//! Describes the results that producers and consumers receive from their clients.

use seedlog::ids::Offset;
use seedlog::op::{ConsumedRecord, Outcome, Rebalance};
use seedlog_cluster::scenario::script::{ProcessName, Role};
use seedlog_invariants::Decision;

use super::description::{
    Description, Entity, Extent, Verb, Weight, decision, offsets, partitions,
};
use crate::workload::{ClientEvent, Sent};

/// Describes a client event. Returns no process for an event of a whole group.
pub fn describe_event(event: &ClientEvent) -> (Option<ProcessName>, Vec<Description>) {
    let producer =
        |source: u32| Some(ProcessName { role: Role::Producer, number: source / 1_000 + 1 });
    let reader = |index: u32| Some(ProcessName { role: Role::Consumer, number: index + 1 });
    let transacts = |source: u32, weight, text| {
        let id = producer(source).map(|name| name.to_string()).unwrap_or_default();
        (producer(source), vec![Entity::Transaction(id).describe(weight, text)])
    };
    match event {
        ClientEvent::Sent(sent) => {
            (producer(sent.record.source), ended(sent).into_iter().collect())
        }
        ClientEvent::Polled { consumer, records } => {
            let described = ranges(records).map(|(part, first, last)| {
                let text = format!("reads {part} {}", offsets(first, last));
                let described = Entity::Records(part).describe(Weight::Routine, text);
                described.follow_up(Verb::Read, Extent::Range(first, last))
            });
            (reader(*consumer), described.collect())
        }
        ClientEvent::Worked { group, records } => {
            let described = ranges(records).map(|(part, first, last)| {
                let text = format!("group {group} has processed {part} {}", offsets(first, last));
                Entity::Group(group.to_string()).describe(Weight::Minor, text)
            });
            (None, described.collect())
        }
        ClientEvent::Joined(transaction, record) => {
            let text = format!("sends {record} in its transaction {}", transaction.number);
            transacts(transaction.source, Weight::Minor, text)
        }
        ClientEvent::Ended(transaction, decided, outcome) => {
            let kind = decision(*decided == Decision::Commit);
            let number = transaction.number;
            let result = failure(outcome).unwrap_or_else(|| "has succeeded".into());
            let text = format!("reports that the {kind} of its transaction {number} {result}");
            transacts(transaction.source, Weight::Routine, text)
        }
        ClientEvent::Rebalanced { consumer, group, change } => {
            let described =
                Entity::Group(group.to_string()).describe(Weight::Routine, moved(change));
            (reader(*consumer), vec![described])
        }
        ClientEvent::Abandoned { record, .. } => {
            let text = format!("exits while the send of {record} is pending");
            (producer(record.source), vec![Entity::Everything.describe(Weight::Minor, text)])
        }
        ClientEvent::Poisoned { consumer, record, .. } => {
            let part = format!("{}-{}", record.topic, record.partition);
            let text = format!("fails to process {part} offset {}", record.offset);
            (reader(*consumer), vec![Entity::Records(part).describe(Weight::Anomaly, text)])
        }
        ClientEvent::Fed(_)
        | ClientEvent::Offsets(..)
        | ClientEvent::Ending(..)
        | ClientEvent::Left { .. }
        | ClientEvent::Committed { .. } => (None, Vec::new()),
    }
}

fn ended(Sent { record, topic, outcome, .. }: &Sent) -> Option<Description> {
    let Outcome::Sent { partition, offset, .. } = outcome else {
        let text = format!("reports that the send of {record} {}", failure(outcome)?);
        return Some(Entity::Everything.describe(Weight::Minor, text));
    };
    let part = format!("{topic}-{partition}");
    let text = format!("receives an acknowledgment for {record} at {part} offset {offset}");
    let described = Entity::Records(part).describe(Weight::Routine, text);
    Some(described.follow_up(Verb::Acknowledged, Extent::UpTo(*offset)))
}

fn failure(outcome: &Outcome) -> Option<String> {
    if let Outcome::Failed(error) = outcome {
        Some(format!("has failed: {error}"))
    } else if let Outcome::Unknown(error) = outcome {
        Some(format!("may have failed: {error}"))
    } else {
        None
    }
}

/// Returns each partition of the records with its first and last offset.
fn ranges(records: &[ConsumedRecord]) -> impl Iterator<Item = (String, Offset, Offset)> {
    let parts = records.chunk_by(|a, b| (&a.topic, a.partition) == (&b.topic, b.partition));
    parts.map(|all| {
        let first = &all[0];
        let last = &all[all.len() - 1];
        (format!("{}-{}", first.topic, first.partition), first.offset, last.offset)
    })
}

pub fn moved(change: &Rebalance) -> String {
    match change {
        Rebalance::Revoked(all) => format!("gives up {}", partitions(all)),
        Rebalance::Lost(all) => format!("has lost {}", partitions(all)),
        Rebalance::Assigned(all, metadata) => {
            format!("is assigned {} (generation {})", partitions(all), metadata.generation)
        }
    }
}
