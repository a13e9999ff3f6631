//! A snapshot test of the state transitions of a pending ISR change.

use std::fmt::Write as _;
use std::format;
use std::string::String;

use super::tests::{TIMEOUT, proposal};
use super::*;

type Trigger = (&'static str, fn(&mut Isr));

const NOW: Instant = Instant::from_nanos(1_000_000_000);

fn joins(isr: &mut Isr) {
    if isr.pending().is_none() {
        isr.propose(proposal(&[1, 2, 3]), Some(NodeId(3)));
    }
}

fn leaves(isr: &mut Isr) {
    if isr.pending().is_none() {
        isr.propose(proposal(&[1]), None);
    }
}

const TRIGGERS: &[Trigger] = &[
    ("broker 3 caught up", joins),
    ("broker 2 fell behind", leaves),
    ("time to send", |isr| drop(isr.take_ready(NOW, TIMEOUT))),
    ("time to send, after backoff", |isr| drop(isr.take_ready(NOW + RETRY_BACKOFF, TIMEOUT))),
    ("time to send, much later", |isr| drop(isr.take_ready(NOW + TIMEOUT * 2, TIMEOUT))),
    ("response: ISR 1 2 3", |isr| isr.settle([1, 2, 3].map(NodeId).into())),
    ("response: rejected", |isr| {
        isr.roll_back();
    }),
    ("response: stale proposal", Isr::await_metadata),
    ("response: retriable error", |isr| isr.retry(NOW)),
    ("no response", |isr| isr.on_no_response(NOW)),
    ("metadata: only broker 1", |isr| isr.settle([NodeId(1)].into())),
];

/// Returns the start states, each reached through real transitions from an ISR of brokers 1 and 2.
fn starts() -> [(&'static str, Isr); 7] {
    let build = |steps: &[fn(&mut Isr)]| {
        let mut isr = Isr::new([1, 2].map(NodeId).into());
        steps.iter().for_each(|step| step(&mut isr));
        isr
    };
    let sent: fn(&mut Isr) = |isr| drop(isr.take_ready(NOW, TIMEOUT));
    [
        ("Settled", build(&[])),
        ("Join to be sent", build(&[joins])),
        ("Join sent", build(&[joins, sent])),
        ("Join in backoff", build(&[joins, sent, |isr| isr.retry(NOW)])),
        ("Join without a response", build(&[joins, sent, |isr| isr.on_no_response(NOW)])),
        ("Join awaits metadata", build(&[joins, sent, Isr::await_metadata])),
        ("Leave sent", build(&[leaves, sent])),
    ]
}

fn describe(isr: &Isr) -> String {
    let list = |nodes: &[NodeId]| {
        let nodes: alloc::vec::Vec<String> = nodes.iter().map(|node| format!("{node}")).collect();
        nodes.join(" ")
    };
    let mut line = format!("ISR {}, at most {}", list(isr.committed()), list(&isr.maximal()));
    if let Some(pending) = isr.pending() {
        line.push_str(match pending.stage {
            Stage::Ready => ", to be sent",
            Stage::RestsUntil(_) => ", in backoff",
            Stage::InFlight => ", sent",
            Stage::AwaitsMetadata => ", awaits metadata",
        });
        line.push_str(if pending.lost_at.is_some() {
            ", an earlier request may arrive"
        } else {
            ""
        });
    }
    line
}

#[test]
fn the_transition_table_is_known() {
    let mut table = String::new();
    for (name, start) in starts() {
        writeln!(table, "{name}: {}", describe(&start)).unwrap();
        for (event, trigger) in TRIGGERS {
            let mut isr = start.clone();
            trigger(&mut isr);
            if describe(&isr) != describe(&start) {
                writeln!(table, "  {event:<28} -> {}", describe(&isr)).unwrap();
            }
        }
    }
    insta::assert_snapshot!(table);
}
