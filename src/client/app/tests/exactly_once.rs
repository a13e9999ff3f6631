//! Tests of failed transactions and of state that is restored from a changelog.

use alloc::string::String;

use bytes::Bytes;

use crate::client::app::AppSetup;
use crate::client::app::engine::{Command, Purpose};
use crate::client::app::processor::{Context, Processor};
use crate::client::app::testing::{Rig, copy, record, setup};
use crate::client::metadata::ObservedEpoch;
use crate::client::testing::{listed, position};
use crate::config::Delivery;
use crate::defect::{Defect, Defects};
use crate::error::ErrorCode;
use crate::ids::{LeaderEpoch, Offset, Uuid};
use crate::op::{ConsumedRecord, Op, Outcome, Position, Rebalance, SendRecord};
use crate::time::Duration;

const COMMIT: Duration = Duration::from_millis(100);

/// Returns an engine with an open transaction that contains record 5.
fn begun<P: Processor>(setup: AppSetup, processor: P) -> Rig<P> {
    let mut rig = Rig::started(setup, processor);
    rig.polled([record(0, 5, "a", "1")].into());
    rig.done(&Purpose::Begin);
    rig
}

/// Lets the commit interval expire and accepts the transaction's offsets.
fn add_offsets<P: Processor>(rig: &mut Rig<P>) {
    rig.pass(COMMIT);
    rig.done(&Purpose::Offsets);
}

/// Returns an engine that has aborted its transaction after a failed send.
fn aborting(defects: Defects) -> Rig<crate::client::app::copy::Copy> {
    let mut setup = setup(Delivery::ExactlyOnce);
    setup.defects = defects;
    let mut rig = Rig::started(setup, copy());
    rig.polled([record(0, 5, "a", "1"), record(0, 6, "b", "2")].into());
    rig.done(&Purpose::Begin);
    rig.send_times_out();
    assert_eq!(rig.calls(), ["send out b=2", "abort transaction"]);
    rig.done(&Purpose::EndAbort);
    rig
}

fn committed(offset: i64) -> Outcome {
    Outcome::Committed([position("in", 0, offset)].into())
}

#[test]
fn abort_rewinds_to_the_committed_offset() {
    let mut rig = aborting(Defects::NONE);
    assert_eq!(rig.calls(), ["send out b=2", "committed? 1"]);
    rig.complete(|purpose| *purpose == Purpose::Committed, committed(5));
    assert_eq!(rig.calls(), ["send out b=2", "seek 0 Offset(Offset(5))"]);
    rig.sent();
    rig.done(&Purpose::Seek);
    rig.pass(COMMIT);
    rig.polled([record(0, 5, "a", "1")].into());
    assert_eq!(rig.calls(), ["begin"], "outcomes from the aborted transaction are ignored");
    assert!(rig.notes.is_empty(), "no record is reported as processed");
}

#[test]
fn without_a_commit_abort_rewinds_to_the_first_polled_record() {
    let mut rig = aborting(Defects::NONE);
    rig.complete(|purpose| *purpose == Purpose::Committed, committed(-1));
    assert_eq!(rig.calls(), ["send out b=2", "seek 0 Offset(Offset(5))"]);
}

/// Records polled during a rewind are dropped, including those of a newly assigned partition. Its
/// committed offset must therefore be fetched too.
#[test]
fn rewind_includes_a_partition_assigned_during_it() {
    let mut rig = aborting(Defects::NONE);
    assert_eq!(rig.calls(), ["send out b=2", "committed? 1"]);
    rig.assigned(&[1]);
    rig.polled([record(1, 3, "c", "3")].into());
    rig.complete(|purpose| *purpose == Purpose::Committed, committed(5));
    assert_eq!(
        rig.calls(),
        ["send out b=2", "committed? 2"],
        "the new partition's first record was dropped"
    );
}

#[test]
fn no_rewind_on_abort_defect_skips_the_rewind() {
    let rig = aborting(Defects::NONE.with(Defect::NoRewindOnAbort));
    let rewinds = rig.calls().iter().any(|call| call.starts_with("committed"));
    assert_eq!(rewinds, !cfg!(feature = "defects"));
}

#[test]
fn fenced_producer_is_replaced_before_offsets_are_fetched() {
    let mut rig = begun(setup(Delivery::ExactlyOnce), copy());
    rig.sent();
    add_offsets(&mut rig);
    rig.fail(&Purpose::EndCommit, ErrorCode::ProducerFenced);
    assert_eq!(rig.calls(), ["new producer"]);
    rig.commands.retain(|command| *command != Command::RenewProducer);
    rig.pass(COMMIT);
    assert_eq!(rig.calls(), ["init"]);
    rig.done(&Purpose::Init);
    assert_eq!(rig.calls(), ["committed? 1"]);
}

#[test]
fn unknown_commit_resumes_at_the_committed_offset() {
    let mut rig = begun(setup(Delivery::ExactlyOnce), copy());
    rig.sent();
    add_offsets(&mut rig);
    rig.done(&Purpose::EndCommit);
    rig.polled([record(0, 6, "a", "2"), record(0, 7, "b", "3")].into());
    rig.done(&Purpose::Begin);
    rig.sent();
    rig.sent();
    rig.pass(COMMIT);
    assert_eq!(rig.calls(), ["offsets 0@8 of \"m\" 1"]);
    rig.done(&Purpose::Offsets);
    let unknown = Outcome::Unknown(ErrorCode::RequestTimedOut);
    rig.complete(|purpose| *purpose == Purpose::EndCommit, unknown);
    rig.commands.retain(|command| *command != Command::RenewProducer);
    rig.pass(COMMIT);
    rig.done(&Purpose::Init);
    rig.complete(|purpose| *purpose == Purpose::Committed, committed(8));
    assert_eq!(
        rig.calls(),
        ["seek 0 Offset(Offset(8))"],
        "the fetched offset overrides the last known commit, 6"
    );
}

#[test]
fn reassigned_partition_resumes_after_its_transaction() {
    let mut rig = begun(setup(Delivery::ExactlyOnce), copy());
    rig.sent();
    add_offsets(&mut rig);
    rig.rebalanced(Rebalance::Lost([("in".into(), 0)].into()));
    rig.assigned(&[0]);
    rig.polled([record(0, 5, "a", "1")].into());
    rig.done(&Purpose::EndCommit);
    assert_eq!(rig.calls(), ["committed? 1"]);
    rig.complete(|purpose| *purpose == Purpose::Committed, committed(5));
    assert_eq!(rig.calls(), ["seek 0 Offset(Offset(6))"], "the coordinator's offset is stale");
}

#[test]
fn lost_membership_aborts_the_transaction() {
    let mut rig = begun(setup(Delivery::ExactlyOnce), copy());
    rig.rebalanced(Rebalance::Lost([("in".into(), 0)].into()));
    assert_eq!(rig.calls(), ["send out a=1", "abort transaction"]);
    rig.done(&Purpose::EndAbort);
    assert_eq!(rig.calls(), ["send out a=1"], "there is no partition to rewind");
}

// If coordinators are isolated, a member can exceed its session timeout and return in the same
// generation before any of them detects it.
#[test]
fn lost_membership_aborts_while_offsets_are_in_flight() {
    let mut rig = begun(setup(Delivery::ExactlyOnce), copy());
    rig.sent();
    rig.pass(COMMIT);
    assert_eq!(rig.calls(), ["offsets 0@6 of \"m\" 1"]);
    rig.rebalanced(Rebalance::Lost([("in".into(), 0)].into()));
    rig.assigned(&[0]);
    rig.done(&Purpose::Offsets);
    assert_eq!(rig.calls(), ["abort transaction"]);
}

/// Counts the records of each key, in its state.
#[derive(Clone)]
struct Count;

impl Processor for Count {
    fn process(&mut self, record: &ConsumedRecord, context: &mut Context<'_>) {
        let key = record.key.clone().expect("all records have a key");
        let before = context.get(&key).map_or(0, Bytes::len);
        context.set(key, Some(Bytes::from("x".repeat(before + 1))));
    }
}

fn counting() -> Rig<Count> {
    let mut setup = setup(Delivery::ExactlyOnce);
    setup.changelog = Some("log".into());
    Rig::started(setup, Count)
}

/// Returns a committed offset with this metadata.
fn noted(metadata: &str) -> Outcome {
    let position = Position { metadata: Some(metadata.into()), ..position("in", 0, 0) };
    Outcome::Committed([position].into())
}

fn ends(offset: i64) -> Outcome {
    Outcome::Answered(listed("log", offset, 0).into())
}

#[test]
fn nothing_is_processed_before_the_changelog_is_read_to_its_end() {
    let mut rig = counting();
    assert_eq!(rig.calls(), ["committed? 1"]);
    rig.complete(
        |purpose| *purpose == Purpose::Epochs,
        noted("changelog=00000008000000080000000800000008/6"),
    );
    let observed = ObservedEpoch { topic: Uuid([8; 4]), epoch: LeaderEpoch(6) };
    let note_epoch = Command::NoteEpoch("log".into(), 0, observed);
    assert!(rig.commands.contains(&note_epoch), "older changelog leaders are ignored");
    assert_eq!(rig.calls(), ["ends?"]);
    rig.complete(|purpose| *purpose == Purpose::Ends, ends(3));
    assert_eq!(rig.calls(), ["restorer: assign 1", "restorer: seek 0 Earliest"]);
    rig.done(&Purpose::RestoreAssign);
    rig.done(&Purpose::RestoreSeek);
    assert_eq!(rig.calls(), ["restorer: poll"]);
    rig.polled([record(0, 0, "a", "1")].into());
    let changes = [record(0, 0, "a", "x"), record(0, 1, "a", "xx")];
    rig.engine.restored_to(&[(0, Offset(2))]);
    let polled = Outcome::Polled(changes.into());
    rig.complete(|purpose| *purpose == Purpose::RestorePoll, polled);
    assert_eq!(rig.calls(), ["restorer: poll"], "a transaction marker has not been read yet");
    rig.engine.restored_to(&[(0, Offset(3))]);
    rig.complete(|purpose| *purpose == Purpose::RestorePoll, Outcome::Polled([].into()));
    rig.pass(Duration::ZERO);
    assert_eq!(rig.calls(), ["begin"]);
    rig.done(&Purpose::Begin);
    assert_eq!(rig.calls(), ["send log a=xxx"]);
    let fixed = |command: &Command| {
        let Command::Producer(_, Op::Send(record)) = command else { return false };
        record.partition == Some(0)
    };
    assert!(rig.commands.iter().any(fixed), "the changelog is partitioned like the input");
}

/// Returns the keys of the state.
fn state(rig: &Rig<Count>) -> alloc::vec::Vec<&str> {
    let keys = rig.engine.partitions.values().flat_map(|state| state.local.keys());
    keys.map(|key| core::str::from_utf8(key).expect("keys are valid UTF-8")).collect()
}

#[test]
fn deleted_key_is_not_restored() {
    let mut rig = counting();
    rig.complete(|purpose| *purpose == Purpose::Epochs, noted(""));
    rig.complete(|purpose| *purpose == Purpose::Ends, ends(4));
    rig.done(&Purpose::RestoreAssign);
    rig.done(&Purpose::RestoreSeek);
    let removed = ConsumedRecord { value: None, ..record(0, 2, "a", "") };
    let changes = [record(0, 0, "a", "x"), record(0, 1, "b", "x"), removed];
    rig.complete(|purpose| *purpose == Purpose::RestorePoll, Outcome::Polled(changes.into()));
    assert_eq!(state(&rig), ["b"]);
}

#[test]
fn state_is_restored_again_after_an_abort() {
    let mut rig = counting();
    rig.complete(|purpose| *purpose == Purpose::Epochs, noted(""));
    rig.complete(|purpose| *purpose == Purpose::Ends, ends(0));
    rig.done(&Purpose::RestoreAssign);
    rig.done(&Purpose::RestoreSeek);
    rig.engine.restored_to(&[(0, Offset(0))]);
    rig.polled([record(0, 0, "a", "1")].into());
    rig.complete(|purpose| *purpose == Purpose::RestorePoll, Outcome::Polled([].into()));
    rig.pass(Duration::ZERO);
    rig.done(&Purpose::Begin);
    rig.send_times_out();
    rig.done(&Purpose::EndAbort);
    let calls: alloc::vec::Vec<String> = rig.calls();
    assert_eq!(
        calls,
        ["committed? 1", "committed? 1"],
        "one fetch for the rewind and one for the restore"
    );
    assert_eq!(state(&rig), [""; 0], "the aborted change is discarded");
}

/// Forwards the first record of each key.
#[derive(Clone)]
struct First;

impl Processor for First {
    fn process(&mut self, record: &ConsumedRecord, context: &mut Context<'_>) {
        let key = record.key.clone().expect("all records have a key");
        if context.get(&key).is_none() {
            context.emit(SendRecord::new("out".into(), Some(key.clone()), record.value.clone()));
        }
        context.set(key.clone(), None);
        context.set(key, Some("seen".into()));
    }
}

/// Returns an engine without a changelog. Record 5 (`a`) is committed, and record 6 (`b`) is in an
/// open transaction.
fn seen() -> Rig<First> {
    let mut rig = begun(setup(Delivery::ExactlyOnce), First);
    rig.sent();
    add_offsets(&mut rig);
    rig.done(&Purpose::EndCommit);
    rig.polled([record(0, 6, "b", "2"), record(0, 7, "a", "3")].into());
    rig.done(&Purpose::Begin);
    assert_eq!(rig.calls(), ["send out b=2"]);
    rig
}

/// Rewinds to `at` and polls key `b` there. Returns the state size after the rewind, and the calls.
fn after(mut rig: Rig<First>, at: i64) -> (usize, alloc::vec::Vec<String>) {
    rig.complete(|purpose| *purpose == Purpose::Committed, committed(at));
    let state = rig.engine.partitions.values().map(|state| state.local.len()).sum();
    rig.done(&Purpose::Seek);
    rig.pass(COMMIT);
    rig.polled([record(0, at, "b", "2")].into());
    rig.done(&Purpose::Begin);
    (state, rig.calls())
}

#[test]
fn without_a_changelog_abort_undoes_only_the_aborted_changes() {
    let mut rig = seen();
    rig.send_times_out();
    rig.done(&Purpose::EndAbort);
    assert_eq!(after(rig, 6), (1, ["send out b=2".into()].into()));
}

#[test]
fn state_is_kept_if_an_unknown_transaction_committed() {
    let mut rig = seen();
    rig.sent();
    add_offsets(&mut rig);
    let unknown = Outcome::Unknown(ErrorCode::RequestTimedOut);
    rig.complete(|purpose| *purpose == Purpose::EndCommit, unknown);
    rig.commands.retain(|command| *command != Command::RenewProducer);
    rig.pass(COMMIT);
    rig.done(&Purpose::Init);
    assert_eq!(after(rig.clone(), 6), (1, ["send out b=2".into()].into()));
    assert_eq!(after(rig, 8), (2, [].into()));
}
