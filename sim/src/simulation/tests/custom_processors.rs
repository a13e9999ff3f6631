//! Tests custom processors in each delivery mode.

use std::sync::Arc;

use seedlog::client::app::{Context, Processor};
use seedlog::ids::Offset;
use seedlog::message::store::{Apply, Change, StoreRequest, StoreResponse};
use seedlog::op::ConsumedRecord;
use seedlog::time::Duration;

use super::{MODES, copied, scenario_file};
use crate::Simulation;
use crate::run::Verdict;

/// Returns a simulation with one application `mine`, configured by these lines.
fn custom_app(name: &str, lines: &str) -> Simulation {
    scenario(name, "processed >= 20", true, 2, lines)
}

/// Like `custom_app`, but also sets the requirement, whether the feed is automatic, and the
/// partition count.
fn scenario(
    name: &str,
    require: &str,
    automatic: bool,
    partitions: u32,
    lines: &str,
) -> Simulation {
    let text = format!(
        "# Each is worked on.\nrequire = [\"{require}\"]\n\
         [workload]\nautomatic = {automatic}\nproducers = 0\nconsumers = 0\n\
         [phases]\nsafety = \"8s\"\n[broker]\ngroup.min.session.timeout.ms = 1000\n\
         group.initial.rebalance.delay.ms = 0\n\
         transaction.abort.timed.out.transaction.cleanup.interval.ms = 500\n\
         [[topics]]\nname = \"in\"\npartitions = {partitions}\n[[topics]]\nname = \"out\"\n\
         [[feed]]\nkind = \"tickets\"\ntopic = \"in\"\nevery = \"20ms\"\n\
         [[app]]\nkind = \"mine\"\ninput = \"in\"\noutput = \"out\"\n{lines}"
    );
    Simulation::of(scenario_file(name, &text))
}

/// Emits each record unless its state marks the record as already emitted.
#[derive(Clone)]
struct Deduplicating;

impl Processor for Deduplicating {
    fn process(&mut self, record: &ConsumedRecord, context: &mut Context<'_>) {
        let seen = format!("{}", record.offset);
        if context.get(seen.as_bytes()).is_none() {
            context.emit(copied(record));
            context.set(seen.into(), Some("seen".into()));
        }
    }
}

/// A pause makes the coordinator abort the transaction. If the state kept the aborted changes, the
/// processor would not emit the aborted output again.
#[test]
fn an_abort_rolls_back_state_without_a_changelog() {
    let lines = "delivery = \"exactly-once\"\ntransaction.timeout.ms = 1000\n\
                 [[fault]]\nkind = \"pause\"\ntarget = \"app\"\nevery = \"500ms..2s\"\n\
                 for = \"2s..4s\"\n";
    custom_app("remembering", lines)
        .processor("mine", |_| Deduplicating)
        .expect_output("mine", |record| vec![copied(record)])
        .check(0..30);
}

/// Counts each record in the external store, and then emits it.
#[derive(Clone)]
struct StoreCounter;

impl Processor for StoreCounter {
    fn process(&mut self, record: &ConsumedRecord, context: &mut Context<'_>) {
        let id: Arc<str> = format!("{}-{}", record.partition, record.offset).into();
        let counted = Change { key: "counted".into(), delta: 1, floor: None };
        context.call(StoreRequest::Apply(Apply {
            request: Arc::clone(&id),
            by: Arc::clone(context.client()),
            once: Some(id),
            changes: vec![counted],
            fence: context.fence(),
        }));
    }

    fn answered(
        &mut self,
        record: &ConsumedRecord,
        _: &StoreRequest,
        response: &StoreResponse,
        context: &mut Context<'_>,
    ) {
        assert!(matches!(response, StoreResponse::Applied(_) | StoreResponse::Duplicate));
        context.emit(copied(record));
    }
}

fn querying(delivery: &str, store: &str) -> Simulation {
    let lines = format!(
        "{store}delivery = \"{delivery}\"\ninstances = 2\nsession.timeout.ms = 2000\n\
         heartbeat.interval.ms = 500\ntransaction.timeout.ms = 4000\n\
         [[fault]]\nkind = \"crash\"\ntarget = \"app\"\nevery = \"2s..4s\"\n\
         for = \"100ms..1s\"\n"
    );
    custom_app(&format!("asking-{delivery}-{}", store.len()), &lines)
        .processor("mine", |_| StoreCounter)
        .expect_output("mine", |record| vec![copied(record)])
}

#[test]
fn a_store_call_gets_a_response_in_each_mode() {
    for mode in MODES {
        for seed in 0..4 {
            let report = querying(mode, "store = true\n").run(seed);
            assert_eq!(report.verdict, Verdict::Held, "{mode}: {report:?}");
            assert!(report.count("applied") >= 20, "{mode}: {report:?}");
        }
    }
}

#[test]
fn a_store_call_without_a_store_is_reported_with_a_hint() {
    let report = querying("at-least-once", "").run(0);
    assert_eq!(report.verdict, Verdict::Panicked);
    let detail = &report.findings[0].detail;
    let hint = "the processor calls an external store, but has none: set `store = true` in its \
         [[app]]";
    assert!(detail.contains(" (mine application), at in-") && detail.contains(hint), "{detail}");
}

/// Defers each record a few times with a delay of zero.
#[derive(Clone)]
struct ZeroDelay;

impl Processor for ZeroDelay {
    fn process(&mut self, record: &ConsumedRecord, context: &mut Context<'_>) {
        if context.attempt() < 3 {
            return context.nack(Duration::ZERO);
        }
        // The first record is never finished. Simulated time must still advance.
        if record.offset == Offset::ZERO {
            return context.nack(Duration::ZERO);
        }
        context.emit(copied(record));
    }
}

#[test]
fn time_advances_when_a_record_is_deferred_by_zero() {
    for mode in MODES {
        let lines = format!("delivery = \"{mode}\"\n");
        let report =
            custom_app(&format!("hasty-{mode}"), &lines).processor("mine", |_| ZeroDelay).run(0);
        assert_ne!(report.verdict, Verdict::Panicked, "{mode}: {report:?}");
    }
}

/// The offset commit that claims a partition arrives after a transaction has committed a later
/// offset. It must be fenced, or the record is processed twice (A2).
#[test]
fn a_late_claim_does_not_rewind_the_group() {
    let holds = "hold plain OffsetCommit request x1 -> group_coordinator(mine) nth 1\", \
                 \"hold added TxnOffsetCommit request x1 -> group_coordinator(mine) nth 1";
    let lines = format!(
        "store = true\ndelivery = \"exactly-once\"\ninstances = 2\nrequest.timeout.ms = 1000\n\
         session.timeout.ms = 2000\nheartbeat.interval.ms = 500\n\
         [[step]]\ndo = [\"crash x2\"]\n\
         [[step]]\nwhen = \"members(mine) == 1\"\nafter = \"3s\"\n\
         do = [\"{holds}\", \"feed f1\"]\n\
         [[step]]\nwhen = [\"held(plain) == 1 or held(added) == 1\", \"offset(mine, in-0) >= 1\"]\n\
         do = [\"crash x1\", \"release plain\", \"release added\", \"start x2\"]\n\
         [[step]]\nafter = \"8s\"\ndo = [\"end\"]\n"
    );
    scenario("late", "processed >= 1", false, 1, &lines)
        .processor("mine", |_| StoreCounter)
        .expect_output("mine", |record| vec![copied(record)])
        .check(0..8);
}
