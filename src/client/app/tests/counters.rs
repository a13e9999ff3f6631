//! Tests of the application's counters and buffer limit.

use crate::client::app::engine::{Command, Purpose};
use crate::client::app::processor::{Context, Processor};
use crate::client::app::testing::{Rig, copy, record, setup};
use crate::config::Delivery;
use crate::error::ErrorCode;
use crate::op::{ConsumedRecord, Op, Outcome, Rebalance, SendRecord};
use crate::time::Duration;

/// Emits each record twice.
#[derive(Clone)]
struct Duplicating;

impl Processor for Duplicating {
    fn process(&mut self, record: &ConsumedRecord, context: &mut Context<'_>) {
        for _ in 0..2 {
            let output = SendRecord::new("out".into(), record.key.clone(), record.value.clone());
            context.emit(SendRecord { headers: record.headers.clone(), ..output });
        }
    }
}

#[test]
fn published_counts_acknowledged_sends_even_of_lost_partitions() {
    let mut rig = Rig::new(setup(Delivery::AtLeastOnce), Duplicating);
    let published = |rig: &Rig<Duplicating>| rig.engine.counters.published;
    rig.assigned(&[0]);
    rig.polled([record(0, 5, "a", "1"), record(0, 6, "b", "2")].into());
    assert_eq!(published(&rig), 0);
    rig.sent();
    rig.sent();
    assert_eq!(published(&rig), 2);
    rig.send_times_out();
    assert_eq!(published(&rig), 2);
    rig.rebalanced(Rebalance::Lost([("in".into(), 0)].into()));
    rig.sent();
    assert_eq!(published(&rig), 3);
}

#[test]
fn received_counts_buffered_records() {
    let mut rig = Rig::new(setup(Delivery::AtMostOnce), copy());
    let received = |rig: &Rig<_>| rig.engine.counters.received;
    rig.assigned(&[0]);
    rig.polled([record(1, 5, "a", "1")].into());
    assert_eq!(received(&rig), 0, "the partition is not assigned");
    rig.polled([record(0, 5, "a", "1"), record(0, 6, "b", "2")].into());
    assert_eq!(received(&rig), 2);
    let refused = Outcome::Failed(ErrorCode::RebalanceInProgress);
    rig.complete(|purpose| matches!(purpose, Purpose::Commit(_)), refused);
    assert_eq!(rig.calls(), ["committed? 1"]);
    rig.polled([record(0, 7, "c", "3")].into());
    assert_eq!(received(&rig), 2, "records polled during a rewind are dropped");
}

#[test]
fn at_least_once_counts_a_record_when_its_output_is_acknowledged() {
    let mut rig = Rig::started(setup(Delivery::AtLeastOnce), copy());
    rig.polled([record(0, 5, "a", "1")].into());
    assert_eq!((rig.engine.counters.processed, rig.notes.len()), (0, 0));
    rig.sent();
    assert_eq!((rig.engine.counters.processed, rig.notes.len()), (1, 1));
}

#[test]
fn exactly_once_counts_a_record_when_the_commit_starts() {
    let started = || {
        let mut rig = Rig::started(setup(Delivery::ExactlyOnce), copy());
        rig.polled([record(0, 5, "a", "1"), record(0, 6, "b", "2")].into());
        rig.done(&Purpose::Begin);
        rig.sent();
        rig
    };
    let mut aborted = started();
    aborted.send_times_out();
    aborted.done(&Purpose::EndAbort);
    assert_eq!((aborted.engine.counters.processed, aborted.notes.len()), (0, 0));
    let mut committed = started();
    committed.sent();
    committed.pass(Duration::from_millis(100));
    committed.done(&Purpose::Offsets);
    assert_eq!((committed.engine.counters.processed, committed.notes.len()), (2, 2));
}

/// Returns `max_records` of the pending poll.
fn poll_limit<P>(rig: &Rig<P>) -> Option<usize> {
    rig.commands.iter().find_map(|command| {
        let Command::Consumer(_, Op::Poll { max_records, .. }) = command else { return None };
        Some(*max_records)
    })
}

#[test]
fn polls_fit_the_buffer_and_each_pause_counts_once() {
    let mut setup = setup(Delivery::AtLeastOnce);
    setup.config.buffered_records = 3;
    let mut rig = Rig::started(setup, copy());
    assert_eq!(poll_limit(&rig), Some(3));
    rig.polled([record(0, 5, "a", "1"), record(0, 6, "b", "2")].into());
    assert_eq!(poll_limit(&rig), Some(1), "records in progress use buffer space");
    rig.polled([record(0, 7, "c", "3")].into());
    rig.pass(Duration::ZERO);
    rig.pass(Duration::ZERO);
    assert_eq!((poll_limit(&rig), rig.engine.counters.paused), (None, 1));
    rig.sent();
    assert_eq!(poll_limit(&rig), Some(1));
    rig.polled([record(0, 8, "d", "4")].into());
    assert_eq!((poll_limit(&rig), rig.engine.counters.paused), (None, 2));
}

#[test]
fn full_buffer_still_polls_and_detects_lost_partitions() {
    let mut setup = setup(Delivery::AtLeastOnce);
    setup.config.buffered_records = 1;
    let mut rig = Rig::started(setup, copy());
    rig.polled([record(0, 5, "a", "1")].into());
    rig.pass(Duration::from_millis(499));
    assert_eq!(poll_limit(&rig), None);
    for _ in 0..2 {
        rig.pass(Duration::from_millis(500));
        assert_eq!((poll_limit(&rig), rig.engine.counters.paused), (Some(0), 1));
        rig.polled([].into());
        assert_eq!(poll_limit(&rig), None);
    }
    rig.pass(Duration::from_millis(500));
    rig.rebalanced(Rebalance::Lost([("in".into(), 0)].into()));
    assert_eq!(poll_limit(&rig), Some(1), "the buffer has space again");
}
