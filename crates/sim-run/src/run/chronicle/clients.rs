//! What producers and consumers learn from their clients, in words.

use seedlog::op::{ConsumedRecord, Outcome, Rebalance};
use seedlog_sim_check::Decision;
use seedlog_sim_cluster::scenario::script::{Role, Who};

use super::told::{About, Shape, Told, Weight, decision, offsets, partitions};
use crate::workload::{ClientEvent, Sent};

/// What is told of an event, and of whom. Nobody: of a group as a whole.
pub fn did(event: &ClientEvent) -> (Option<Who>, Vec<Told>) {
    let producer = |source: u32| Some(Who { role: Role::Producer, number: source / 1_000 + 1 });
    let reader = |index: u32| Some(Who { role: Role::Consumer, number: index + 1 });
    let transacts = |source: u32, weight, what| {
        let id = producer(source).map(|who| who.to_string()).unwrap_or_default();
        (producer(source), vec![About::Transaction(id).says(weight, what)])
    };
    match event {
        ClientEvent::Sent(sent) => {
            (producer(sent.record.source), ended(sent).into_iter().collect())
        }
        ClientEvent::Polled { consumer, records } => {
            let told = stretches(records).map(|(part, offsets)| {
                let what = format!("reads {part} {offsets}");
                let told = About::Records(part).says(Weight::Usual, what);
                told.shaped(Shape::Sequel("read by", format!(" at {offsets}")))
            });
            (reader(*consumer), told.collect())
        }
        ClientEvent::Worked { group, records } => {
            let told = stretches(records).map(|(part, offsets)| {
                let what = format!("group {group} has processed {part} {offsets}");
                About::Group(group.to_string()).says(Weight::Aside, what)
            });
            (None, told.collect())
        }
        ClientEvent::Joined(transaction, record) => {
            let what = format!("sends {record} in its transaction {}", transaction.number);
            transacts(transaction.source, Weight::Aside, what)
        }
        ClientEvent::Ended(transaction, decided, outcome) => {
            let (kind, number) = (decision(*decided == Decision::Commit), transaction.number);
            let how = failure(outcome).unwrap_or_else(|| "is done".into());
            let what = format!("is told that the {kind} of its transaction {number} {how}");
            transacts(transaction.source, Weight::Usual, what)
        }
        ClientEvent::Rebalanced { consumer, group, change } => {
            let told = About::Group(group.to_string()).says(Weight::Usual, moved(change));
            (reader(*consumer), vec![told])
        }
        ClientEvent::Fed(_)
        | ClientEvent::Offsets(..)
        | ClientEvent::Ending(..)
        | ClientEvent::Left { .. }
        | ClientEvent::Committed { .. } => (None, Vec::new()),
    }
}

fn ended(Sent { record, topic, outcome, .. }: &Sent) -> Option<Told> {
    let Outcome::Sent { partition, offset, .. } = outcome else {
        let what = format!("is told that the send of {record} {}", failure(outcome)?);
        return Some(About::Everything.says(Weight::Aside, what));
    };
    let part = format!("{topic}-{partition}");
    let what = format!("has {record} acknowledged at {part} offset {offset}");
    let told = About::Records(part).says(Weight::Usual, what);
    Some(told.shaped(Shape::Sequel("acknowledged to", format!(" up to {offset}"))))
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

/// Partitions, each with the offsets from its first record to its last.
fn stretches(records: &[ConsumedRecord]) -> impl Iterator<Item = (String, String)> {
    let parts = records.chunk_by(|a, b| (&a.topic, a.partition) == (&b.topic, b.partition));
    parts.map(|all| {
        let (first, last) = (&all[0], &all[all.len() - 1]);
        (format!("{}-{}", first.topic, first.partition), offsets(first.offset, last.offset))
    })
}

pub fn moved(change: &Rebalance) -> String {
    match change {
        Rebalance::Revoked(all) => format!("is to give up {}", partitions(all)),
        Rebalance::Lost(all) => format!("has lost {}", partitions(all)),
        Rebalance::Assigned(all, metadata) => {
            format!("gets {} (generation {})", partitions(all), metadata.generation)
        }
    }
}
