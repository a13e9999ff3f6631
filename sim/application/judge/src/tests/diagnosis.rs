//! Timelines and fixes, and the histories that the examples of several causes share.

use std::ops::Range;

use seedlog::error::ErrorCode::UnknownServerError;
use seedlog::message::produce;

use crate::baseline::Baseline;
use crate::call::{Call, CallError, Failure};
use crate::claim::Kind;
use crate::diagnosis::Cause::{self, *};
use crate::diagnosis::{Culprit, Diagnosis, Software, diagnose, recognize};
use crate::fault::Action::Kill;
use crate::fixtures::Sent::*;
use crate::fixtures::*;
use crate::history::{Signature, Start};
use crate::verdict::Violation;

const LOST: Violation = Violation::Claim(Kind::Lost);
pub const FAILED: Sent = Rejected(UnknownServerError);

/// A history with four inputs, and the cause that it must get.
pub struct Row {
    pub cause: Cause,
    baseline: fn() -> Baseline,
    act: fn(&mut Builder) -> &mut Builder,
}

pub const fn row(
    cause: Cause,
    baseline: fn() -> Baseline,
    act: fn(&mut Builder) -> &mut Builder,
) -> Row {
    Row { cause, baseline, act }
}

pub fn early_committer() -> Baseline {
    baseline_of(|it, inputs| _ = it.fetch(inputs.clone()).commit(inputs.end).send(inputs, Written))
}

pub fn background_worker() -> Baseline {
    baseline_of(|app, inputs| {
        app.fetch(inputs.clone()).commit(inputs.end);
        for input in inputs {
            app.send(input..input + 1, Written);
        }
    })
}

pub fn auditor() -> Baseline {
    baseline_of(|it, inputs| {
        it.fetch(inputs.clone()).send_to("audit", inputs.clone(), Written);
        it.commit(inputs.end).send(inputs, Written);
    })
}

pub fn separate_committer() -> Baseline {
    baseline_of(|it, inputs| {
        transactional(it).fetch(inputs.clone()).send(inputs.clone(), Written);
        it.end(true).commit(inputs.end);
    })
}

pub fn transactional(builder: &mut Builder) -> &mut Builder {
    builder.is_transactional = true;
    builder
}

pub fn from_sequence(builder: &mut Builder, first: i32) -> &mut Builder {
    builder.sequence = Some(first);
    builder
}

pub fn joiner() -> Baseline {
    baseline_of(|it, inputs| _ = load_table(it).handle(inputs))
}

pub fn load_table(builder: &mut Builder) -> &mut Builder {
    builder.client().loaded.entry("customers".into()).or_default();
    builder
}

pub fn counter() -> Baseline {
    baseline_of(|it, inputs| _ = it.handle(inputs.clone()).count(inputs.clone(), inputs.start))
}

pub fn rejected(call: &mut Call) {
    call.committed = None;
    call.failure = Some(Failure { at: call.at, error: CallError::Status(409) });
}

pub fn with_key(call: &mut Call) {
    call.idempotency_key = Some(call.inputs[0].try_into().unwrap());
}

pub fn worker_pool() -> Baseline {
    baseline_of(|app, inputs| {
        app.fetch(inputs.clone());
        for input in inputs.clone().rev() {
            app.ok("POST /charges", input..input + 1);
        }
        app.commit(inputs.end);
    })
}

pub fn store(app: &mut Builder, inputs: Range<usize>) -> &mut Builder {
    app.fetch(inputs.clone()).ok("INSERT events", inputs.clone()).commit(inputs.end)
}

pub fn hidden_relay() -> Baseline {
    baseline_of(|app, inputs| {
        store(app, inputs.clone()).call("SELECT events", 0..1, |call| call.inputs.clear());
        app.send(inputs, Written);
    })
}

pub fn fail_first_call(app: &mut Builder) -> &mut Builder {
    app.fetch(0..4).call("POST /charges", 0..1, rejected).ok("POST /charges", 1..3).commit(3);
    app.ok("POST /charges", 3..4).commit(4)
}

pub fn diagnosis(row: &Row, violation: Violation) -> Diagnosis {
    let baseline = (row.baseline)();
    let mut builder = Builder::new();
    (row.act)(builder.inputs(4));
    if violation == Violation::Check {
        builder.commit(4).check(false);
    }
    let judgment = builder.judge(&baseline);
    let has_occurred = match violation {
        Violation::Check => judgment.has_check_failed,
        Violation::Invariant(_) | Violation::Copies => judgment.violated_invariant.is_some(),
        Violation::Claim(kind) => judgment.count(kind) > 0,
        Violation::Recovery => unreachable!("a slow recovery has no cause"),
    };
    assert!(has_occurred, "{:?}: {judgment:?}", row.cause);
    diagnose(&baseline, &builder.history, &judgment, violation)
}

#[test]
fn a_timeline_follows_one_record_and_counts_repeats() {
    let row = row(RetriesExhausted, copier, |it| {
        it.acks = produce::Acks::Leader;
        it.handle(0..1).fetch(1..4);
        (0..10).for_each(|_| _ = it.send(1..2, FAILED));
        it.send(2..4, Written).commit(4)
    });
    let timeline = diagnosis(&row, Violation::Claim(Kind::Lost)).timeline;
    let expected = [
        "app#1 fetched input 731900002 from orders-0 at offset 1",
        "app#1 sent its output to invoices-0 with acks=1, and got UNKNOWN_SERVER_ERROR; it is not \
         in the log (10 times)",
        "app#1 committed offset 4 of orders-0, past that input",
        "invoices has no output for input 731900002",
    ];
    assert_eq!(timeline.iter().map(|fact| fact.line()).collect::<Vec<String>>(), expected);
}

#[test]
fn a_fix_uses_the_terms_of_the_software() {
    const JAVA: &str = "apache-kafka-java";
    for (library, name, cause, expected) in [
        (JAVA, "stream", Reprocessing, "processing.guarantee=exactly_once_v2"),
        (JAVA, "connector-consumer-sink-0", CommitBeforeProcessing, "implement flush()"),
        ("", "shop@host (github.com/segmentio/kafka-go)", Acks, "RequiredAcks"),
        ("librdkafka", "stream", Reprocessing, "one transaction"),
    ] {
        let libraries = [(library.to_owned(), "1".to_owned())].into();
        let signature =
            Signature { libraries, names: [name.into()].into(), ..Signature::default() };
        assert!(cause.fix(recognize(&signature)).contains(expected), "{name}");
    }
    assert_eq!(SequenceReused.culprit(Software::Other), Some(Culprit::ClientLibrary));
    assert_eq!(Unknown.culprit(Software::Streams), None);
}

fn request_payment(app: &mut Builder, inputs: Range<usize>) -> &mut Builder {
    app.by("app#1").fetch(inputs.clone()).send_to("charge", inputs.clone(), Written);
    app.commit(inputs.end).by("payment#1").fetch_from("charge", inputs.clone());
    app.commit_in("charge", inputs.end)
}

fn confirm_payment(app: &mut Builder, inputs: Range<usize>) -> &mut Builder {
    request_payment(app, inputs.clone()).send_to("paid", inputs.clone(), Written);
    app.by("app#1").fetch_from("paid", inputs)
}

fn saga() -> Baseline {
    baseline_of(|app, inputs| {
        // A lookup by a generated ID is not where the step gets its input.
        confirm_payment(app, inputs.clone()).call("SELECT orders", inputs.clone(), |call| {
            call.returned = std::mem::take(&mut call.inputs);
            call.keys = vec![call.transaction];
        });
        app.ok("INSERT receipts", inputs.clone());
        app.commit_in("paid", inputs.end);
    })
}

#[test]
fn a_loss_in_a_pipeline_names_its_step_with_or_without_a_cause() {
    let payment = "payment reads topic charge and writes to topic paid";
    for (row, step) in [
        (row(CommitBeforeAck, saga, |app| request_payment(app, 0..4).fault(Kill)), payment),
        (row(Unknown, saga, |app| request_payment(app, 0..4)), payment),
        (
            row(Unknown, saga, |app| confirm_payment(app, 0..4).commit_in("paid", 4)),
            "app reads topic paid and sends INSERT receipts to \
                    PostgreSQL",
        ),
    ] {
        let diagnosis = diagnosis(&row, LOST);
        assert_eq!(diagnosis.cause, row.cause);
        let expected = format!("input 731900001 was lost at the step where {step}");
        assert_eq!(diagnosis.timeline.last().unwrap().text, expected);
    }
}

fn with_client_id<'a>(app: &'a mut Builder, id: &str) -> &'a mut Builder {
    app.history.observed.signatures.entry("app".into()).or_default().names.insert(id.into());
    app
}

fn restart_at_offset_2(app: &mut Builder, is_at_end: bool) -> &mut Builder {
    let partition = app.history.inputs()[0].partition.clone();
    let at = app.fault(Kill).start("app#2").history.active;
    app.client().starts.insert(partition, Start { at, offset: 2, is_at_end });
    app.handle(2..4)
}

#[test]
fn a_fix_names_a_setting_only_with_evidence() {
    let flink = row(CommitBeforeAck, early_committer, |app| {
        with_client_id(app, "copy-enumerator-admin-client").fetch(0..4).commit(4).fault(Kill)
    });
    let flink_without_kafka_sink = row(CommitBeforeProcessing, inserter, flink.act);
    let connect = row(FailedSendDropped, producer, |app| {
        with_client_id(app, "connector-producer-copy-0").accept(None).send(0..4, FAILED).restart()
    });
    let reset = row(Skipped, copier, |app| restart_at_offset_2(app.fetch(0..2), true));
    let checkpoint = row(PositionBeforeAck, copier, |app| {
        restart_at_offset_2(app.handle(0..1).fetch(1..2), false)
    });
    for (row, setting, is_named) in [
        (flink, "AT_LEAST_ONCE", true),
        (flink_without_kafka_sink, "AT_LEAST_ONCE", false),
        (connect, "errors.tolerance=none", true),
        (reset, "auto.offset.reset", true),
        (checkpoint, "auto.offset.reset", false),
        (row(Skipped, copier, |app| app.handle(2..4)), "auto.offset.reset", false),
    ] {
        let Diagnosis { cause, fix, culprit, .. } = diagnosis(&row, LOST);
        assert_eq!(cause, row.cause);
        assert_eq!(fix.contains(setting), is_named, "{fix}");
        assert_eq!(culprit == Some(Culprit::Settings), is_named, "{fix}");
    }
}
