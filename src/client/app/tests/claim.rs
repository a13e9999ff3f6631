//! Tests of claiming and losing the fencing token for the external store.

use alloc::string::String;
use alloc::vec::Vec;

use crate::client::app::engine::{Command, Purpose};
use crate::client::app::testing::{Rig, record, setup, stored};
use crate::client::app::tests::store::Caller;
use crate::client::testing::endpoint;
use crate::config::Delivery;
use crate::error::ErrorCode;
use crate::message::store::{StoreRequest, StoreResponse};
use crate::op::Outcome;
use crate::time::Duration;

fn caller(delivery: Delivery) -> Rig<Caller> {
    let mut setup = setup(delivery);
    setup.store = Some(endpoint(9));
    Rig::new(setup, Caller)
}

fn calling() -> Rig<Caller> {
    let mut rig = caller(Delivery::AtLeastOnce);
    rig.assigned(&[0]);
    rig.polled([record(0, 5, "a", "1"), record(0, 6, "b", "2")].into());
    rig
}

/// Describes the pending calls, except polls. Writes are shown with their tokens.
fn calls(rig: &Rig<Caller>) -> Vec<String> {
    let describe = |command: &Command| match command {
        Command::Store(_, StoreRequest::Apply(apply)) => {
            let fence = apply.fence.as_ref().expect("every write has a token");
            Some(alloc::format!("apply {} {}", fence.scope, fence.token))
        }
        Command::Store(_, StoreRequest::Tokens { scopes }) => {
            Some(alloc::format!("newest {scopes:?}"))
        }
        Command::Store(_, StoreRequest::Claim { fences }) => {
            Some(alloc::format!("claim {}", fences[0].token))
        }
        Command::Store(_, StoreRequest::Get { .. } | StoreRequest::Put { .. }) => {
            panic!("{command:?}")
        }
        Command::Consumer(Purpose::Poll, _) | Command::ReadAgain | Command::NoteEpoch(..) => None,
        Command::Consumer(..)
        | Command::Producer(..)
        | Command::Restorer(..)
        | Command::Admin(..)
        | Command::RenewProducer => Some(alloc::format!("{command:?}")),
    };
    let commits = rig.calls().into_iter().filter(|call| call.starts_with("commit"));
    let others =
        rig.commands.iter().filter_map(describe).filter(|describe| !describe.contains("Commit"));
    commits.chain(others).collect()
}

fn respond(rig: &mut Rig<Caller>, purpose: &Purpose, response: StoreResponse) {
    rig.complete(|call| call == purpose, stored(response));
}

fn fences(rig: &mut Rig<Caller>) {
    let outcome = stored(StoreResponse::Fenced);
    rig.complete(|call| matches!(call, Purpose::Store(..)), outcome);
}

#[test]
fn owner_claims_the_next_token_before_it_writes() {
    let mut rig = calling();
    assert_eq!(calls(&rig), ["newest [\"g/in-0\"]"]);
    respond(&mut rig, &Purpose::Tokens, StoreResponse::Tokens([3].into()));
    assert_eq!(calls(&rig), ["commit 0@5"], "the current position is committed");
    rig.done(&Purpose::CommitClaimed);
    assert_eq!(calls(&rig), ["claim 4"]);
    respond(&mut rig, &Purpose::Claim, StoreResponse::Claimed([true].into()));
    assert_eq!(calls(&rig), ["apply g/in-0 4", "apply g/in-0 4"]);
}

#[test]
fn former_owner_claims_no_token() {
    let mut rig = calling();
    respond(&mut rig, &Purpose::Tokens, StoreResponse::Tokens([3].into()));
    rig.fail(&Purpose::CommitClaimed, ErrorCode::IllegalGeneration);
    assert_eq!(calls(&rig), [""; 0]);
    rig.pass(Duration::from_millis(100));
    assert_eq!(
        calls(&rig),
        ["newest [\"g/in-0\"]"],
        "the claim is retried in case the error was stale"
    );
}

#[test]
fn failed_claim_reads_the_latest_token_again() {
    for response in [
        stored(StoreResponse::Claimed([false].into())),
        Outcome::Unknown(ErrorCode::RequestTimedOut),
    ] {
        let mut rig = calling();
        respond(&mut rig, &Purpose::Tokens, StoreResponse::Tokens([3].into()));
        rig.done(&Purpose::CommitClaimed);
        rig.complete(|purpose| *purpose == Purpose::Claim, response);
        rig.pass(Duration::from_millis(100));
        assert_eq!(calls(&rig), ["newest [\"g/in-0\"]"]);
    }
}

#[test]
fn fenced_record_is_retried_with_the_next_token() {
    let mut rig = calling();
    rig.claims(3);
    fences(&mut rig);
    assert_eq!(calls(&rig), ["apply g/in-0 4", "newest [\"g/in-0\"]"]);
    let applied = stored(StoreResponse::Applied([].into()));
    rig.complete(|call| matches!(call, Purpose::Store(task, _) if task.offset.0 == 6), applied);
    assert_eq!(calls(&rig), ["newest [\"g/in-0\"]"], "the commit does not skip the fenced record");
    rig.claims(7);
    assert_eq!(calls(&rig), ["apply g/in-0 8"]);
}

#[test]
fn claim_waits_until_the_state_is_restored() {
    let mut setup = setup(Delivery::ExactlyOnce);
    setup.store = Some(endpoint(9));
    setup.changelog = Some("log".into());
    let mut rig = Rig::started(setup, Caller);
    rig.polled([record(0, 5, "a", "1")].into());
    let claims = |rig: &Rig<Caller>| calls(rig).iter().any(|it| it.starts_with("newest"));
    assert!(!claims(&rig));
    rig.engine.partitions.values_mut().for_each(|state| state.restored = true);
    rig.pass(Duration::ZERO);
    assert!(claims(&rig));
}

#[test]
fn offset_committed_by_a_claim_is_not_committed_again() {
    let mut rig = calling();
    rig.claims(3);
    let applied = stored(StoreResponse::Applied([].into()));
    rig.complete(|call| matches!(call, Purpose::Store(task, _) if task.offset.0 == 5), applied);
    fences(&mut rig);
    respond(&mut rig, &Purpose::Tokens, StoreResponse::Tokens([4].into()));
    let refused = Outcome::Failed(ErrorCode::NotCoordinator);
    rig.complete(|call| matches!(call, Purpose::Commit(_)), refused);
    assert_eq!(calls(&rig), ["commit 0@6"]);
    rig.done(&Purpose::CommitClaimed);
    rig.pass(Duration::from_secs(10));
    assert_eq!(calls(&rig), ["claim 5"]);
}

#[test]
fn late_rejection_of_an_old_token_causes_no_new_claim() {
    let mut rig = calling();
    rig.claims(3);
    fences(&mut rig);
    rig.claims(4);
    assert_eq!(calls(&rig), ["apply g/in-0 4", "apply g/in-0 5"]);
    fences(&mut rig);
    assert_eq!(calls(&rig), ["apply g/in-0 5", "apply g/in-0 5"]);
}

#[test]
fn closing_zombie_abandons_its_started_records() {
    let mut rig = calling();
    rig.claims(3);
    fences(&mut rig);
    let applied = stored(StoreResponse::Applied([].into()));
    rig.complete(|call| matches!(call, Purpose::Store(..)), applied);
    rig.close();
    assert_eq!(calls(&rig), ["newest [\"g/in-0\"]"], "a finished record follows an unfinished one");
    respond(&mut rig, &Purpose::Tokens, StoreResponse::Tokens([4].into()));
    rig.fail(&Purpose::CommitClaimed, ErrorCode::UnknownMemberId);
    assert_eq!(rig.calls(), ["close", "close"], "nothing is committed");
}

/// Returns an exactly-once engine that has read the latest token and begun a transaction.
fn claiming() -> Rig<Caller> {
    let mut rig = caller(Delivery::ExactlyOnce);
    rig.done(&Purpose::Init);
    rig.assigned(&[0]);
    rig.polled([record(0, 5, "a", "1"), record(0, 6, "b", "2")].into());
    assert_eq!(
        calls(&rig),
        ["newest [\"g/in-0\"]"],
        "no transaction begins for records that wait for a token"
    );
    respond(&mut rig, &Purpose::Tokens, StoreResponse::Tokens([3].into()));
    assert_eq!(rig.calls(), ["begin"]);
    rig.done(&Purpose::Begin);
    rig
}

#[test]
fn exactly_once_claim_commits_in_a_separate_transaction() {
    let mut rig = claiming();
    assert_eq!(rig.calls(), ["offsets 0@5 of \"m\" 1"]);
    rig.done(&Purpose::Offsets);
    assert_eq!(rig.calls(), ["commit transaction"]);
    rig.done(&Purpose::EndCommit);
    assert_eq!(calls(&rig), ["claim 4"]);
    assert!(rig.notes.is_empty(), "nothing is processed yet: {:?}", rig.notes);
    respond(&mut rig, &Purpose::Claim, StoreResponse::Claimed([true].into()));
    rig.done(&Purpose::Begin);
    assert_eq!(calls(&rig), ["apply g/in-0 4"]);
}

#[test]
fn exactly_once_zombie_is_rejected_and_claims_no_token() {
    let mut rig = claiming();
    rig.fail(&Purpose::Offsets, ErrorCode::IllegalGeneration);
    rig.done(&Purpose::EndAbort);
    assert_eq!(rig.calls(), ["committed? 1"], "the engine rewinds to the committed offset");
}

#[test]
fn exactly_once_ends_the_transaction_before_it_claims_again() {
    let mut rig = claiming();
    rig.done(&Purpose::Offsets);
    rig.done(&Purpose::EndCommit);
    respond(&mut rig, &Purpose::Claim, StoreResponse::Claimed([true].into()));
    rig.done(&Purpose::Begin);
    let applied = stored(StoreResponse::Applied([].into()));
    rig.complete(|call| matches!(call, Purpose::Store(..)), applied);
    fences(&mut rig);
    respond(&mut rig, &Purpose::Tokens, StoreResponse::Tokens([7].into()));
    assert_eq!(rig.calls(), [""; 0], "the transaction contains record 5");
    rig.pass(Duration::from_millis(100));
    assert_eq!(rig.calls(), ["offsets 0@6 of \"m\" 1"]);
    rig.done(&Purpose::Offsets);
    rig.done(&Purpose::EndCommit);
    rig.done(&Purpose::Begin);
    assert_eq!(rig.calls(), ["offsets 0@6 of \"m\" 1"], "the claim commits the new position");
    rig.done(&Purpose::Offsets);
    rig.done(&Purpose::EndCommit);
    assert_eq!(calls(&rig), ["claim 8"]);
}
