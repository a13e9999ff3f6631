//! Each cause with a history that shows it, and similar histories that do not.

use std::ops::Range;

use seedlog::error::ErrorCode::{InvalidProducerEpoch, NotEnoughReplicas, UnknownServerError};
use seedlog::message::{Api, produce};

use super::{calls, production, stores};
use crate::baseline::Baseline;
use crate::call::{Call, CallError, Failure};
use crate::claim::Kind;
use crate::diagnosis::Cause::{self, *};
use crate::diagnosis::{Culprit, Diagnosis, Software, diagnose, recognize};
use crate::fault::Action::{BrokerCrash, Hold, Kill, Outage, Pause, RegistryOutage};
use crate::fixtures::Sent::*;
use crate::fixtures::*;
use crate::history::{Destination, EventKind, Signature, Start};
use crate::verdict::Violation;

const LOST: Violation = Violation::Claim(Kind::Lost);
const FAILED: Sent = Rejected(UnknownServerError);

/// A history with four inputs, and the cause that it must get.
pub struct Row {
    cause: Cause,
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

fn early_committer() -> Baseline {
    baseline_of(|it, inputs| _ = it.fetch(inputs.clone()).commit(inputs.end).send(inputs, Written))
}

fn background_worker() -> Baseline {
    baseline_of(|app, inputs| {
        app.fetch(inputs.clone()).commit(inputs.end);
        for input in inputs {
            app.send(input..input + 1, Written);
        }
    })
}

fn auditor() -> Baseline {
    baseline_of(|it, inputs| {
        it.fetch(inputs.clone()).send_to("audit", inputs.clone(), Written);
        it.commit(inputs.end).send(inputs, Written);
    })
}

fn separate_committer() -> Baseline {
    baseline_of(|it, inputs| {
        transactional(it).fetch(inputs.clone()).send(inputs.clone(), Written);
        it.end(true).commit(inputs.end);
    })
}

fn transactional(builder: &mut Builder) -> &mut Builder {
    builder.is_transactional = true;
    builder
}

fn from_sequence(builder: &mut Builder, first: i32) -> &mut Builder {
    builder.sequence = Some(first);
    builder
}

#[rustfmt::skip]
const LOSSES: &[Row] = &[
    row(IgnoredSendTimeout, copier, |app| {
        app.fetch(0..4).fault(Outage).send(0..4, Dropped).wait(120_000).commit(4)
    }),
    // The records may have expired in the producer's queue.
    row(Unknown, copier, |app| app.fetch(0..4).fault(Outage).wait(120_000).commit(4).fault(Kill)),
    row(CommitBeforeAck, early_committer, |it| {
        it.fetch(0..4).fault(Hold).commit(4).send(0..4, Dropped).fault(Kill)
    }),
    // On a busy machine, an output can stay in the producer for any time.
    row(CommitBeforeAck, early_committer, |app| app.fetch(0..4).commit(4).wait(999).fault(Kill)),
    row(CommitBeforeProcessing, background_worker, |app| {
        app.fetch(0..4).send(0..1, Dropped).commit(4).fault(Kill)
    }),
    row(CommitBeforeAck, background_worker, |app| {
        app.fetch(0..4).send(0..4, Dropped).commit(4).fault(Kill)
    }),
    row(CommitBeforeProcessing, inserter, |it| it.fetch(0..4).commit(4).fault(Kill)),
    // The restart has emptied the sink.
    row(Unknown, inserter, |it| {
        for rows in [0..4, 0..0] {
            it.history.set_rows(&Destination::Sink, rows, it.history.active);
        }
        it.fetch(0..4).commit(4).fault(Kill)
    }),
    // Another topic is acknowledged before the commit.
    row(CommitBeforeAck, auditor, |it| {
        it.fetch(0..4).send_to("audit", 0..4, Written).commit(4).send(0..4, Dropped).fault(Kill)
    }),
    // Another process commits first.
    row(IgnoredSendError, copier, |it| {
        it.start("metrics#1").group = "metrics";
        it.fetch(0..4).commit(4).by("app#1").group = "billing";
        it.fetch(0..4).send(0..4, FAILED).commit(4)
    }),
    row(HighestOffset, copier, |it| {
        it.fetch(0..4).send(0..1, Dropped).send(1..4, Written).commit(4).fault(Kill)
    }),
    row(IgnoredSendError, copier, |it| it.fetch(0..4).send(0..4, FAILED).commit(4)),
    row(RetriesExhausted, copier, |it| {
        it.fetch(0..4).send(0..4, FAILED).send(0..4, FAILED).commit(4)
    }),
    // The kill may have come before the next retry.
    row(CommitBeforeAck, copier, |it| {
        let retriable = Rejected(NotEnoughReplicas);
        it.fetch(0..4).send(0..4, retriable).send(0..4, retriable).commit(4).fault(Kill)
    }),
    row(DroppedInFailover, copier, |it| {
        it.fetch(0..4).fault(BrokerCrash).send(0..4, Dropped).commit(4)
    }),
    row(IgnoredRedelivery, copier, |it| {
        it.fetch(0..2).send(0..2, Dropped).fault(Kill).start("app#2").fetch(0..2).handle(2..4)
    }),
    // The new instance also drops new inputs, as one does that has lost its table.
    row(Unknown, copier, |it| it.fetch(0..2).fault(Kill).start("app#2").fetch(0..4).commit(4)),
    row(Unknown, copier, |it| it.fetch(0..4).commit(4)),
    row(Skipped, copier, |it| it.handle(2..4)),
    row(Acks, copier, |it| {
        it.acks = produce::Acks::Leader;
        it.fetch(0..4).send(0..4, Discarded).commit(4)
    }),
    // With acks=all, nothing explains a missing record.
    row(Unknown, copier, |it| it.fetch(0..4).send(0..4, Discarded).commit(4)),
    row(SequenceReused, copier, |it| {
        from_sequence(it, 0).fetch(0..4).send(0..2, Unacknowledged);
        from_sequence(it, 0).send(2..4, Discarded).commit(4)
    }),
    row(BatchNotRetried, copier, |it| {
        from_sequence(it, 0).fetch(0..4).send(0..2, Rejected(NotEnoughReplicas));
        it.send(2..4, Written);
        it.history.batches[1].at = it.history.batches[0].at;
        it.commit(4)
    }),
    // The later batch came only after the error, so the application may have known it.
    row(IgnoredSendError, copier, |it| {
        from_sequence(it, 0).fetch(0..4).send(0..2, Rejected(NotEnoughReplicas));
        it.send(2..4, Written).commit(4)
    }),
    row(CommitAfterFailedSend, transactional_copier, |it| {
        transactional(it).fetch(0..4).send(0..4, FAILED).send_offset(4).end(true)
    }),
    row(AbortWithoutRewind, transactional_copier, |it| {
        transactional(it).fetch(0..2).send(0..2, Written).end(false).handle(2..4)
    }),
    row(AbortWithoutRewind, transactional_copier, |it| {
        let fenced = EventKind::Error(Api::TxnOffsetCommit, InvalidProducerEpoch);
        transactional(it).fetch(0..2).event(fenced).handle(2..4)
    }),
    row(Unknown, transactional_copier, |it| transactional(it).fetch(0..2).handle(2..4)),
    row(CommitOutsideTransaction, transactional_copier, |it| {
        transactional(it).fetch(0..4).send(0..4, Written).commit(4).end(false)
    }),
];

#[rustfmt::skip]
const DUPLICATES: &[Row] = &[
    row(ResendAfterRestart, producer, |it| {
        it.accept(None).send(0..4, Written).fault(Kill).by("app#2").send(0..4, Written)
    }),
    row(Reprocessing, copier, |it| {
        it.fetch(0..4).send(0..4, Written).fault(Kill).start("app#2").handle(0..4)
    }),
    row(RetryWithoutIdempotence, copier, |it| {
        it.fetch(0..4).send(0..4, Unacknowledged).send(0..4, Written)
    }),
    row(Resend, copier, |it| {
        from_sequence(it, 0).fetch(0..4).send(0..4, Unacknowledged).send(0..4, Written)
    }),
    row(Resend, copier, |it| {
        let now = it.fetch(0..4).send(0..4, Written).wait(2_000).history.active;
        it.history.batches[0].response.iter_mut().for_each(|reply| reply.at = now);
        it.send(0..4, Written)
    }),
    row(Unknown, copier, |it| it.fetch(0..4).send(0..4, Written).send(0..4, Written)),
    row(Zombie, copier, |it| {
        it.fetch(0..4).fault(Pause).start("app#2").handle(0..4);
        it.by("app#1").event(EventKind::Resumed).send(0..4, Written)
    }),
    // The paused instance wrote before its pause.
    row(Reprocessing, copier, |it| {
        it.fetch(0..4).send(0..4, Written).fault(Pause).start("app#2").handle(0..4);
        it.by("app#1").event(EventKind::Resumed)
    }),
    row(NonIdempotentWrite, inserter, |it| {
        it.fetch(0..4).insert(0..4).fault(Kill).start("app#2").fetch(0..4).insert(0..4)
    }),
    row(OutputOutsideTransaction, transactional_copier, |it| {
        it.fetch(0..4).send(0..4, Written).fault(Kill).start("app#2");
        it.fetch(0..4).send(0..4, Written).send_offset(4).end(true)
    }),
    row(CommitOutsideTransaction, separate_committer, |it| {
        transactional(it).fetch(0..4).send(0..4, Written).end(true).fault(Kill).start("app#2");
        it.fetch(0..4).send(0..4, Written).end(true).commit(4)
    }),
    row(TransactionRepeated, transactional_copier, |it| {
        transactional(it).fetch(0..4).send(0..4, Written).send_offset(2).end(true).fault(Kill);
        it.start("app#2").handle(2..4)
    }),
    row(UnfencedCommit, transactional_copier, |it| {
        it.has_generation = false;
        transactional(it).fetch(0..4).fault(Pause).start("app#2").handle(0..4);
        it.by("app#1").event(EventKind::Resumed).send(0..4, Written).send_offset(4).end(true)
    }),
];

#[rustfmt::skip]
const REORDERINGS: &[Row] = &[
    row(FailedSendOvertaken, copier, |it| {
        it.fetch(0..4).send(0..2, FAILED).send(2..4, Written).start("app#2").handle(0..2)
    }),
    row(RetryWithoutIdempotence, copier, |it| {
        it.fetch(0..4).send(0..2, Rejected(NotEnoughReplicas)).wait(5);
        it.send(2..4, Written).send(0..2, Written)
    }),
    row(OutOfOrderProcessing, copier, |it| it.fetch(0..4).send(2..4, Written).send(0..2, Written)),
    row(RetryWithoutIdempotence, copier, |it| {
        it.fetch(0..4).send(0..2, Dropped).send(2..4, Written).send(0..2, Written)
    }),
];

#[rustfmt::skip]
const CHECKS: &[Row] = &[
    row(NonIdempotentWrite, adder, |it| {
        it.fetch(0..4).fault(Kill).check(true).start("app#2").fetch(0..4)
    }),
    // The check does not say whether too much or too little was added.
    row(Unknown, adder, |it| it.fetch(0..4).fault(Kill).start("app#2").fetch(0..4)),
    row(CommitBeforeProcessing, adder, |it| {
        it.fetch(0..4).commit(4).fault(Kill).check(false).start("app#2")
    }),
    row(Unknown, adder, |it| it.fetch(0..4).commit(4).fault(Kill).check(true).start("app#2")),
    row(Zombie, adder, |it| {
        it.fetch(0..4).fault(Pause).start("app#2").fetch(0..4).check(true);
        it.by("app#1").event(EventKind::Resumed)
    }),
];

fn joiner() -> Baseline {
    baseline_of(|it, inputs| _ = load_table(it).handle(inputs))
}

fn load_table(builder: &mut Builder) -> &mut Builder {
    builder.client().loaded.entry("customers".into()).or_default();
    builder
}

fn counter() -> Baseline {
    baseline_of(|it, inputs| _ = it.handle(inputs.clone()).count(inputs.clone(), inputs.start))
}

/// Losses without commits, and for lack of a schema or a table.
const OTHER_LOSSES: &[Row] = &[
    row(ResponseBeforeAck, producer, |it| it.accept(Some("app#1")).send(0..4, FAILED).restart()),
    row(FailedSendDropped, producer, |it| it.send(0..4, FAILED).accept(Some("app#1")).restart()),
    row(Unknown, producer, |it| it.accept(Some("app#1")).restart()),
    row(DoneBeforeAck, producer, |it| it.accept(None).send(0..4, Dropped).fault(Kill).restart()),
    row(PositionBeforeAck, producer, |it| {
        it.fetch(0..2).fault(Kill).start("app#2").fetch(2..4).send(2..4, Written).restart()
    }),
    row(Unknown, producer, |app| {
        let partition = app.history.inputs[0].partition.clone();
        let at = app.fetch(0..4).fault(Kill).start("app#2").history.active;
        app.request(Api::JoinGroup, None).request(Api::OffsetFetch, None);
        app.client().starts.insert(partition, Start { at, offset: 4, is_at_end: false });
        app.wait(10).inputs(1).fetch(4..5).send(4..5, Written).restart()
    }),
    row(StartAtEnd, producer, |it| {
        let partition = it.history.inputs[0].partition.clone();
        let at = it.history.active;
        it.client().starts.insert(partition, Start { at, offset: 2, is_at_end: true });
        it.fetch(2..4).send(2..4, Written).restart()
    }),
    row(RegistryErrorSkipped, copier, |it| it.fetch(0..4).fault(RegistryOutage).commit(4)),
    row(Unknown, copier, |it| it.fault(RegistryOutage).wait(20_000).fetch(0..4).commit(4)),
    row(TableNotLoaded, joiner, |it| {
        it.client();
        it.fetch(0..4).commit(4)
    }),
    row(Unknown, joiner, |it| load_table(it).fetch(0..4).commit(4)),
];

const CHANGES: &[Row] = &[
    row(StateLost, counter, |it| it.handle(0..2).start("app#2").handle(2..4).count(2..4, 0)),
    row(StateUpdatedTwice, counter, |it| it.fetch(0..2).handle(0..4).count(0..4, 2)),
    row(Unknown, counter, |it| it.handle(0..4).count(0..4, 2)),
    row(Unknown, counter, |it| it.handle(0..4).count(2..4, 0)),
];

fn rejected(call: &mut Call) {
    call.committed = None;
    call.failure = Some(Failure { at: call.at, error: CallError::Status(409) });
}

fn with_key(call: &mut Call) {
    call.idempotency_key = Some(call.inputs[0].try_into().unwrap());
}

fn charger() -> Baseline {
    calls::caller(&["POST /charges"])
}

fn worker_pool() -> Baseline {
    baseline_of(|app, inputs| {
        app.fetch(inputs.clone());
        for input in inputs.clone().rev() {
            app.ok("POST /charges", input..input + 1);
        }
        app.commit(inputs.end);
    })
}

fn store(app: &mut Builder, inputs: Range<usize>) -> &mut Builder {
    app.fetch(inputs.clone()).ok("INSERT events", inputs.clone()).commit(inputs.end)
}

fn hidden_relay() -> Baseline {
    baseline_of(|app, inputs| {
        store(app, inputs.clone()).call("SELECT events", 0..1, |call| call.inputs.clear());
        app.send(inputs, Written);
    })
}

fn fail_first_call(app: &mut Builder) -> &mut Builder {
    app.fetch(0..4).call("POST /charges", 0..1, rejected).ok("POST /charges", 1..3).commit(3);
    app.ok("POST /charges", 3..4).commit(4)
}

#[rustfmt::skip]
const FAILED_CALLS: &[Row] = &[
    row(HighestOffset, worker_pool, |app| {
        app.fetch(0..4).ok("POST /charges", 1..4).commit(4).fault(Kill)
    }),
    row(HighestOffset, worker_pool, |app| fail_first_call(app).fault(Kill)),
    row(Unknown, hidden_relay, |app| store(app, 0..4).fault(Kill)),
    row(SwallowedError, worker_pool, fail_first_call),
    row(SwallowedError, charger, |app| fail_first_call(app).fault(Kill)),
    row(RetriesExhausted, charger, |app| {
        app.fetch(0..4).call("POST /charges", 0..4, rejected);
        app.call("POST /charges", 0..4, rejected).commit(4)
    }),
    // The second child row is not a retry of the first.
    row(SwallowedError, || calls::caller(&["INSERT items", "INSERT items"]), |app| {
        app.fetch(0..4).call("INSERT items", 0..4, rejected).ok("INSERT items", 0..4).commit(4)
    }),
    row(MarkerInSeparateTransaction, || calls::caller(&["INSERT orders", "INSERT items"]), |app| {
        app.fetch(0..4).ok("INSERT orders", 0..4).fault(Kill).start("app#2").fetch(0..4);
        app.call("INSERT orders", 0..4, |call| call.rows = Some(0));
        app.ok("SELECT orders", 0..4).commit(4)
    }),
    row(IdempotencyBodyChanged, || calls::caller(&["POST /charges", "INSERT paid"]), |app| {
        app.fetch(0..4).call("POST /charges", 0..4, with_key);
        app.call("INSERT paid", 0..4, |call| call.committed = None).fault(Kill).start("app#2");
        app.fetch(0..4).call("POST /charges", 0..4, |call| {
            with_key(call);
            rejected(call);
            call.has_key_conflict = true;
        });
        app.commit(4)
    }),
];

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
    };
    assert!(has_occurred, "{:?}: {judgment:?}", row.cause);
    diagnose(&baseline, &builder.history, &judgment, violation)
}

#[test]
fn each_cause_needs_its_evidence() {
    let tables = [
        (Violation::Claim(Kind::Lost), LOSSES),
        (Violation::Claim(Kind::Duplicated), DUPLICATES),
        (Violation::Claim(Kind::Reordered), REORDERINGS),
        (Violation::Claim(Kind::Lost), OTHER_LOSSES),
        (Violation::Claim(Kind::Changed), CHANGES),
        (Violation::Check, CHECKS),
        (LOST, FAILED_CALLS),
        (LOST, production::LOSSES),
        (Violation::Claim(Kind::Duplicated), production::DUPLICATES),
        (Violation::Claim(Kind::Reordered), production::REORDERINGS),
        (Violation::Claim(Kind::Stuck), production::HANGS),
        (Violation::Claim(Kind::Lost), calls::LOSSES),
        (Violation::Claim(Kind::Duplicated), calls::DUPLICATES),
        (Violation::Check, calls::CHECKS),
        (LOST, stores::LOSSES),
        (Violation::Claim(Kind::Duplicated), stores::DUPLICATES),
    ];
    for (violation, rows) in tables {
        for (number, row) in rows.iter().enumerate() {
            assert_eq!(diagnosis(row, violation).cause, row.cause, "{violation:?}, row {number}");
        }
    }
    let in_corpus = [IdleMember, PendingEntryNotClaimed];
    for cause in Cause::OF_APPLICATIONS.iter().chain(Cause::OF_CALLS).chain(Cause::OF_PRODUCTION) {
        assert!(
            in_corpus.contains(cause)
                || tables.iter().any(|(_, rows)| rows.iter().any(|it| it.cause == *cause)),
            "{cause:?}"
        );
    }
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
    app.history.signatures.entry("app".into()).or_default().names.insert(id.into());
    app
}

fn restart_at_offset_2(app: &mut Builder, is_at_end: bool) -> &mut Builder {
    let partition = app.history.inputs[0].partition.clone();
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
