//! Tests of calls to the external store and of the order of processing and committing.

use alloc::sync::Arc;

use crate::client::app::engine::{Command, Purpose};
use crate::client::app::processor::{Context, Processor};
use crate::client::app::testing::{Rig, copy, record, setup, stored};
use crate::client::testing::position;
use crate::config::Delivery;
use crate::defect::{Defect, Defects};
use crate::error::ErrorCode;
use crate::message::store::{Apply, StoreRequest, StoreResponse};
use crate::op::{ConsumedRecord, Outcome};
use crate::time::Duration;

/// Calls the store once for each record.
#[derive(Clone)]
pub struct Caller;

impl Processor for Caller {
    fn process(&mut self, _: &ConsumedRecord, context: &mut Context<'_>) {
        context.call(StoreRequest::Apply(Apply {
            request: "r".into(),
            by: Arc::clone(context.client()),
            once: Some("r".into()),
            changes: [].into(),
            fence: context.fence(),
        }));
    }
}

fn calling(defects: Defects) -> Rig<Caller> {
    let mut setup = setup(Delivery::AtLeastOnce);
    setup.defects = defects;
    setup.config.workers = 2;
    setup.config.ordered = false;
    let mut rig = Rig::started(setup, Caller);
    rig.polled((0..4).map(|offset| record(0, offset, "a", "1")).collect());
    rig
}

fn store_calls(rig: &Rig<Caller>) -> usize {
    rig.commands.iter().filter(|command| matches!(command, Command::Store(..))).count()
}

#[test]
fn records_in_progress_are_limited_by_the_workers() {
    let mut rig = calling(Defects::NONE);
    assert_eq!(store_calls(&rig), 2);
    let applied = stored(StoreResponse::Applied([].into()));
    rig.complete(|purpose| matches!(purpose, Purpose::Store(..)), applied);
    assert_eq!(
        (store_calls(&rig), rig.calls().len()),
        (2, 3),
        "the third record starts and the first is committed"
    );
}

#[test]
fn timed_out_request_is_retried_with_the_same_id() {
    for switch in [false, true] {
        let defects = if switch { Defects::NONE.with(Defect::RetryFreshId) } else { Defects::NONE };
        let mut rig = calling(defects);
        let unknown = Outcome::Unknown(ErrorCode::RequestTimedOut);
        rig.complete(|purpose| matches!(purpose, Purpose::Store(..)), unknown);
        assert_eq!(store_calls(&rig), 1);
        rig.pass(Duration::from_millis(100));
        let Some(Command::Store(_, StoreRequest::Apply(again))) = rig.commands.last() else {
            panic!("expected a retry")
        };
        let same = again.once.as_deref() == Some("r");
        assert_eq!(same, !(switch && cfg!(feature = "defects")));
    }
}

#[test]
fn at_most_once_and_the_defect_commit_before_processing() {
    let first = |delivery, defects| {
        let mut setup = setup(delivery);
        setup.defects = defects;
        let mut rig = Rig::started(setup, copy());
        rig.polled([record(0, 5, "a", "1")].into());
        rig.calls().remove(0)
    };
    assert_eq!(first(Delivery::AtMostOnce, Defects::NONE), "commit 0@6");
    assert_eq!(first(Delivery::AtLeastOnce, Defects::NONE), "send out a=1");
    let expected = if cfg!(feature = "defects") { "commit 0@6" } else { "send out a=1" };
    let switched = Defects::NONE.with(Defect::CommitThenProcess);
    assert_eq!(first(Delivery::AtLeastOnce, switched), expected);
}

#[test]
fn at_most_once_does_not_process_uncommitted_records() {
    let mut rig = Rig::started(setup(Delivery::AtMostOnce), copy());
    rig.polled([record(0, 5, "a", "1")].into());
    let refused = Outcome::Failed(ErrorCode::IllegalGeneration);
    rig.complete(|purpose| matches!(purpose, Purpose::Commit(_)), refused);
    assert_eq!(rig.calls(), ["committed? 1"]);
}

#[test]
fn at_most_once_keeps_started_records_if_an_unknown_commit_succeeded() {
    let mut rig = Rig::new(setup(Delivery::AtMostOnce), copy());
    let is_commit = |purpose: &Purpose| matches!(purpose, Purpose::Commit(_));
    rig.assigned(&[0]);
    rig.polled([record(0, 5, "a", "1")].into());
    rig.complete(is_commit, Outcome::Done);
    rig.polled([record(0, 6, "a", "2")].into());
    rig.complete(is_commit, Outcome::Unknown(ErrorCode::RequestTimedOut));
    let found = Outcome::Committed([position("in", 0, 7)].into());
    rig.complete(|purpose| *purpose == Purpose::Committed, found);
    rig.complete(|purpose| *purpose == Purpose::Seek, Outcome::Done);
    assert_eq!(rig.calls(), ["send out a=1"]);
    rig.sent();
    assert!(rig.calls().is_empty(), "nothing is left to commit: {:?}", rig.calls());
}
