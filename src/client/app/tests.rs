mod claim;
mod counters;
mod exactly_once;
mod retry;
mod store;
mod table;

use alloc::sync::Arc;

use crate::client::app::copy::Copy;
use crate::client::app::engine::Purpose;
use crate::client::app::testing::{Rig, copy, generation, record, setup};
use crate::client::testing::listed;
use crate::config::Delivery;
use crate::error::ErrorCode;
use crate::ids::Offset;
use crate::op::{Outcome, Rebalance};
use crate::time::{Duration, Timestamp};

const COMMIT: Duration = Duration::from_millis(100);

#[test]
fn at_least_once_commits_after_the_output_is_acknowledged() {
    let mut rig = Rig::started(setup(Delivery::AtLeastOnce), copy());
    rig.polled([record(0, 5, "a", "1"), record(0, 6, "b", "2")].into());
    assert_eq!(rig.calls(), ["send out a=1", "send out b=2"]);
    rig.complete(
        |purpose| matches!(purpose, Purpose::Send(task, _) if task.offset.0 == 6),
        Outcome::Sent { partition: 0, offset: Offset(0), timestamp: Timestamp(0) },
    );
    assert_eq!(rig.calls(), ["send out a=1"], "a commit must not skip an unfinished record");
    rig.sent();
    assert_eq!(rig.calls(), ["commit 0@7"]);
    assert_eq!(rig.notes.len(), 2);
    assert_eq!(generation(1).generation, 1);
}

#[test]
fn exactly_once_commits_outputs_and_positions_together() {
    let mut rig = Rig::new(setup(Delivery::ExactlyOnce), copy());
    assert_eq!(rig.calls(), ["init"]);
    rig.done(&Purpose::Init);
    rig.assigned(&[0]);
    rig.polled([record(0, 5, "a", "1")].into());
    assert_eq!(rig.calls(), ["begin"]);
    rig.done(&Purpose::Begin);
    assert_eq!(rig.calls(), ["send out a=1"]);
    rig.pass(COMMIT);
    assert_eq!(rig.calls(), ["send out a=1"], "the transaction waits for its sends");
    rig.sent();
    assert_eq!(rig.calls(), ["offsets 0@6 of \"m\" 1"]);
    rig.done(&Purpose::Offsets);
    assert_eq!(rig.calls(), ["commit transaction"]);
    rig.done(&Purpose::EndCommit);
    assert_eq!(rig.calls(), [""; 0]);
}

#[test]
fn revoked_partition_is_committed_and_then_released() {
    let mut rig = Rig::started(setup(Delivery::AtLeastOnce), copy());
    rig.polled([record(0, 5, "a", "1")].into());
    rig.rebalanced(Rebalance::Revoked([("in".into(), 0)].into()));
    assert!(rig.commands.iter().all(|command| !alloc::format!("{command:?}").contains("Poll")));
    rig.sent();
    assert_eq!(rig.calls(), ["commit 0@6"]);
    rig.complete(
        |purpose| matches!(purpose, Purpose::Commit(_)),
        Outcome::Failed(ErrorCode::RebalanceInProgress),
    );
    assert_eq!(rig.calls(), [""; 0]);
    assert!(rig.engine.partitions.is_empty());
}

#[test]
fn commit_on_revocation_does_not_skip_unstarted_records() {
    let mut rig = Rig::started(setup(Delivery::AtLeastOnce), copy());
    rig.polled([record(0, 5, "a", "1"), record(0, 6, "a", "2"), record(0, 7, "b", "3")].into());
    assert_eq!(
        rig.calls(),
        ["send out a=1", "send out b=3"],
        "offset 6 waits for the earlier record with its key"
    );
    rig.rebalanced(Rebalance::Revoked([("in".into(), 0)].into()));
    rig.sent();
    rig.sent();
    assert_eq!(rig.calls(), ["send out a=2", "commit 0@6"]);
    rig.complete(|purpose| matches!(purpose, Purpose::Commit(_)), Outcome::Done);
    rig.sent();
    assert_eq!(rig.calls(), ["commit 0@8"]);
}

#[test]
fn truncated_records_are_replaced_by_new_ones() {
    let mut rig = Rig::started(setup(Delivery::AtLeastOnce), copy());
    rig.polled([record(0, 5, "a", "1"), record(0, 6, "b", "2")].into());
    rig.polled([record(0, 6, "c", "3")].into());
    assert_eq!(rig.calls(), ["send out a=1", "send out b=2", "send out c=3"]);
}

#[test]
fn graceful_stop_finishes_started_records_only() {
    let mut setup = setup(Delivery::AtLeastOnce);
    setup.config.workers = 1;
    let mut rig = Rig::started(setup, copy());
    rig.polled([record(0, 5, "a", "1"), record(0, 6, "b", "2")].into());
    rig.close();
    assert_eq!(rig.calls(), ["send out a=1"]);
    rig.sent();
    assert_eq!(rig.calls(), ["commit 0@6"]);
    rig.complete(|purpose| matches!(purpose, Purpose::Commit(_)), Outcome::Done);
    assert_eq!(rig.calls(), ["close", "close"]);
}

#[test]
fn graceful_stop_finishes_records_that_block_the_commit() {
    let mut rig = Rig::started(setup(Delivery::AtLeastOnce), copy());
    // The second record waits for the first, and the fourth for the second. The third is free.
    let [first, second] = [record(0, 5, "a", "1"), record(0, 6, "a", "2")];
    rig.polled([first, second, record(0, 7, "b", "3"), record(0, 8, "a", "4")].into());
    assert_eq!(rig.calls(), ["send out a=1", "send out b=3"]);
    rig.close();
    rig.sent();
    rig.sent();
    assert_eq!(rig.calls(), ["send out a=2", "commit 0@6"]);
    rig.complete(|purpose| matches!(purpose, Purpose::Commit(_)), Outcome::Done);
    assert_eq!(rig.calls(), ["send out a=2"]);
    rig.sent();
    assert_eq!(rig.calls(), ["commit 0@8"], "records after the last started one are not processed");
    rig.complete(|purpose| matches!(purpose, Purpose::Commit(_)), Outcome::Done);
    assert_eq!(rig.calls(), ["close", "close"]);
}

#[test]
fn failed_restore_poll_is_retried_after_a_backoff() {
    let mut setup = setup(Delivery::ExactlyOnce);
    setup.changelog = Some("log".into());
    let mut rig = Rig::started(setup, copy());
    let response = listed("log", 3, -1);
    rig.complete(|call| *call == Purpose::Epochs, Outcome::Committed([].into()));
    rig.complete(|call| *call == Purpose::Ends, Outcome::Answered(Arc::new(response)));
    rig.done(&Purpose::RestoreAssign);
    rig.done(&Purpose::RestoreSeek);
    let polls = |rig: &Rig<Copy>| {
        let calls = rig.calls();
        calls.iter().filter(|call| *call == "restorer: poll").count()
    };
    assert_eq!(polls(&rig), 1);
    rig.fail(&Purpose::RestorePoll, ErrorCode::InvalidRequest);
    assert_eq!(polls(&rig), 0);
    rig.pass(Duration::from_millis(100));
    assert_eq!(polls(&rig), 1);
}
