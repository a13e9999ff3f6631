//! Describes the results that producers and consumers receive from their clients.

use seedlog::op::{ConsumedRecord, Outcome, Rebalance};
use seedlog_sim_check::Decision;
use seedlog_sim_cluster::scenario::script::{ProcessName, Role};

use super::description::{About, Description, Shape, Weight, decision, offsets, partitions};
use crate::workload::{ClientEvent, Sent};

/// Describes a client event. Returns no process for an event of a whole group.
pub fn describe_event(event: &ClientEvent) -> (Option<ProcessName>, Vec<Description>) {
    let producer =
        |source: u32| Some(ProcessName { role: Role::Producer, number: source / 1_000 + 1 });
    let reader = |index: u32| Some(ProcessName { role: Role::Consumer, number: index + 1 });
    let transacts = |source: u32, weight, what| {
        let id = producer(source).map(|who| who.to_string()).unwrap_or_default();
        (producer(source), vec![About::Transaction(id).describe(weight, what)])
    };
    match event {
        ClientEvent::Sent(sent) => {
            (producer(sent.record.source), ended(sent).into_iter().collect())
        }
        ClientEvent::Polled { consumer, records } => {
            let described = ranges(records).map(|(part, offsets)| {
                let what = format!("reads {part} {offsets}");
                let described = About::Records(part).describe(Weight::Routine, what);
                described.shaped(Shape::FollowUp("read by", format!(" at {offsets}")))
            });
            (reader(*consumer), described.collect())
        }
        ClientEvent::Worked { group, records } => {
            let described = ranges(records).map(|(part, offsets)| {
                let what = format!("group {group} has processed {part} {offsets}");
                About::Group(group.to_string()).describe(Weight::Minor, what)
            });
            (None, described.collect())
        }
        ClientEvent::Joined(transaction, record) => {
            let what = format!("sends {record} in its transaction {}", transaction.number);
            transacts(transaction.source, Weight::Minor, what)
        }
        ClientEvent::Ended(transaction, decided, outcome) => {
            let (kind, number) = (decision(*decided == Decision::Commit), transaction.number);
            let how = failure(outcome).unwrap_or_else(|| "has succeeded".into());
            let what = format!("reports that the {kind} of its transaction {number} {how}");
            transacts(transaction.source, Weight::Routine, what)
        }
        ClientEvent::Rebalanced { consumer, group, change } => {
            let described =
                About::Group(group.to_string()).describe(Weight::Routine, moved(change));
            (reader(*consumer), vec![described])
        }
        ClientEvent::Abandoned { record, .. } => {
            let what = format!("exits while the send of {record} is pending");
            (producer(record.source), vec![About::Everything.describe(Weight::Minor, what)])
        }
        ClientEvent::Poisoned { consumer, record, .. } => {
            let part = format!("{}-{}", record.topic, record.partition);
            let what = format!("fails to process {part} offset {}", record.offset);
            (reader(*consumer), vec![About::Records(part).describe(Weight::Anomaly, what)])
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
        let what = format!("reports that the send of {record} {}", failure(outcome)?);
        return Some(About::Everything.describe(Weight::Minor, what));
    };
    let part = format!("{topic}-{partition}");
    let what = format!("receives an acknowledgment for {record} at {part} offset {offset}");
    let described = About::Records(part).describe(Weight::Routine, what);
    Some(described.shaped(Shape::FollowUp("acknowledged to", format!(" up to {offset}"))))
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

/// Returns each partition of the records with its offset range.
fn ranges(records: &[ConsumedRecord]) -> impl Iterator<Item = (String, String)> {
    let parts = records.chunk_by(|a, b| (&a.topic, a.partition) == (&b.topic, b.partition));
    parts.map(|all| {
        let (first, last) = (&all[0], &all[all.len() - 1]);
        (format!("{}-{}", first.topic, first.partition), offsets(first.offset, last.offset))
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
