//! Verdicts and causes under load, in deploys, and after unusual records or operations.

use std::time::Duration;

use seedlog::error::ErrorCode::{self};

use super::diagnosis::{diagnosis, row};
use super::service::{Service, exactly_once, test, test_with};
use crate::baseline::Baseline;
use crate::claim::Kind;
use crate::diagnosis::Cause::*;
use crate::diagnosis::Culprit;
use crate::fault::Action::{self, Backlog, Join, Outage, Terminate};
use crate::fixtures::Sent::*;
use crate::fixtures::*;
use crate::history::{Destination, EventKind, ExtraKind, ExtraRecord, Hang, Partition, Submission};
use crate::tokens::COMMON_PREFIX_TOKENS;
use crate::verdict::{IncrementalJudge, Violation, judge, may_be_exhausted};

impl Builder {
    pub fn exit(&mut self) -> &mut Builder {
        self.event(EventKind::Exited("exited".into()))
    }

    pub fn call_invalid(&mut self, input: usize) -> &mut Builder {
        let at = self.wait(1).history.active;
        let invalid =
            Submission::Invalid { at, by: self.by.clone(), reason: "got status 400".into() };
        self.history.inputs_mut()[input].submission = Some(invalid);
        self
    }

    pub fn next_round(&mut self) -> &mut Builder {
        let now = self.wait(1).history.active;
        self.history.observed.round_starts.push(now);
        self
    }

    pub fn library(&mut self, name: &str) -> &mut Builder {
        let signature = self.history.observed.signatures.entry("app".into()).or_default();
        signature.libraries.insert(name.into(), "2".into());
        self
    }

    /// Hangs at the second gap, and meanwhile fetches the earlier inputs some times.
    pub fn hang_with_rewinds(&mut self, times: usize) -> &mut Builder {
        self.history.inputs_mut().iter_mut().for_each(|trace| trace.records[0].offset += 1);
        let since = self.fault(Action::CompactedInput).gap().handle(0..2).history.active;
        for _ in 0..times {
            self.fetch(0..2);
        }
        self.hang().history.observed.hang.as_mut().unwrap().since = since;
        self
    }

    pub fn copy_all(&mut self) -> &mut Builder {
        self.fetch(0..4).send(0..4, Written)
    }

    pub fn take_over(&mut self) -> &mut Builder {
        self.start("app#2").handle(0..4)
    }

    pub fn input_partition(&self) -> Partition {
        self.history.inputs()[0].partition.clone()
    }

    /// Moves the third input and all later ones by one offset.
    pub fn gap(&mut self) -> &mut Builder {
        self.history.inputs_mut()[2..].iter_mut().for_each(|trace| trace.records[0].offset += 1);
        self
    }

    pub fn extra(&mut self, kind: ExtraKind) -> &mut Builder {
        let record = ExtraRecord {
            at: self.history.active,
            partition: self.input_partition(),
            offset: 2,
            kind,
        };
        self.history.observed.extra_records.push(record);
        self.gap()
    }

    pub fn hang(&mut self) -> &mut Builder {
        let since = self.history.active;
        let at = self.wait(600_000).history.active;
        self.history.observed.hang = Some(Hang {
            since,
            at,
            inputs: vec![2, 3],
            partition: self.input_partition(),
            is_blocked: true,
            clients: self.history.clients.clone(),
        });
        self
    }

    /// Hangs, and has an event some times near the end.
    pub fn hang_with(&mut self, kind: EventKind, times: usize) -> &mut Builder {
        let at = self.handle(0..2).hang().history.active;
        for _ in 0..times {
            self.history.add_event(at, &self.by, kind.clone());
        }
        self
    }

    pub fn leave_after(&mut self, millis: u64) -> &mut Builder {
        self.client().max_poll_interval = Some(Duration::from_secs(300));
        self.wait(millis).event(EventKind::Left).event(EventKind::Joined)
    }

    pub fn drop_second_input(&mut self) -> &mut Builder {
        self.fault(Backlog).inputs(8).handle(0..1).fetch(1..2).handle(2..12)
    }

    pub fn split_key(&mut self) -> &mut Builder {
        self.handle(0..2).partition = 1;
        self.handle(2..4)
    }
}

pub fn gateway() -> Baseline {
    let mut app = Builder::new();
    app.inputs(2 * COUNT).accept(Some("app#1")).send(0..2 * COUNT, Written);
    Baseline::new([&app.history; 2], COUNT, destinations()).unwrap()
}

pub fn last_offset_committer() -> Baseline {
    baseline_of(|app, inputs| {
        app.fetch(inputs.clone()).send(inputs.clone(), Written).commit(inputs.end - 1);
    })
}

#[test]
fn skipping_a_cause_also_skips_its_special_cases() {
    let deploy =
        row(NoCommitAtShutdown, copier, |app| app.copy_all().fault(Terminate).exit().take_over());
    let found = diagnosis(&deploy, Violation::Claim(Kind::Duplicated));
    assert!(found.is_skipped_by(&[Reprocessing]) && found.is_skipped_by(&[NoCommitAtShutdown]));
    assert!(!found.is_skipped_by(&[Zombie]));
}

#[test]
fn a_key_may_move_only_with_a_reason() {
    let reordered = |prepare: fn(&mut Builder)| {
        let mut app = Builder::new();
        prepare(app.inputs(4));
        app.split_key().judge(&copier()).count(Kind::Reordered)
    };
    assert_eq!(reordered(|_| {}), 2);
    assert_eq!(reordered(|app| app.has_keys = false), 0);
    assert_eq!(reordered(|app| app.history.inputs_mut()[3].partition.index = 1), 1);
    let add_partition = |app: &mut Builder| {
        let added = Partition { topic: INVOICES.into(), index: 1 };
        let at = app.history.active;
        app.history.observed.added_partitions.insert(added, at);
    };
    assert_eq!(reordered(add_partition), 0);
}

#[test]
fn a_stock_explains_only_lasting_losses_of_fetched_inputs() {
    let is_doubtful = |act: fn(&mut Builder) -> &mut Builder| {
        let baseline = copier();
        let mut app = Builder::new();
        let judgment = act(app.inputs(16).handle(0..8)).commit(16).judge(&baseline);
        may_be_exhausted(&baseline, &app.history, &judgment, Kind::Lost)
    };
    assert!(is_doubtful(|app| app.fetch(8..16)));
    assert!(!is_doubtful(|app| app.fetch(8..12).handle(12..16)));
    assert!(!is_doubtful(|app| app));
}

#[test]
fn an_incremental_judgment_sees_changes_to_delivered_inputs() {
    let baseline = inserter();
    let mut incremental = IncrementalJudge::default();
    let mut app = Builder::new();
    let at = app.inputs(2).fetch(0..2).commit(2).history.active;
    for rows in [&[0][..], &[0, 1], &[0, 1, 1], &[1], &[0, 1]] {
        app.history.set_rows(&Destination::Sink, rows.iter().copied(), at);
        assert_eq!(incremental.judge(&baseline, &app.history, 0, 2), app.judge(&baseline));
    }
}

#[test]
fn the_writes_for_a_bad_record_are_not_unknown() {
    for has_bad_record in [true, false] {
        let tested = test(|service: &mut Service| {
            if service.insert("orders", "ref=TOKEN").send(INVOICES, "ref=TOKEN").is_hit() {
                if has_bad_record {
                    service.builder.extra(ExtraKind::Bad);
                }
                service.insert("orders", "ref=x").insert("errors", "text=x");
                service.send(INVOICES, "ref=x").send("orders-dlt", "text=x");
            }
        });
        assert_eq!(tested.unknown().len(), if has_bad_record { 0 } else { 4 });
    }
}

#[test]
fn an_aborted_input_must_have_no_output_under_any_claims() {
    let mut app = Builder::new();
    app.inputs(4).extra(ExtraKind::Aborted(2)).handle(0..2).handle(3..4);
    assert_eq!(app.judge(&copier()).problems, []);
    let violations = app.send(2..3, Written).judge(&copier()).violations(&[]);
    assert_eq!(violations, [Violation::Claim(Kind::Duplicated)]);
}

fn lost_by_rejection(error: Option<ErrorCode>) -> u64 {
    let mut app = Builder::new();
    app.inputs(1).accept(Some("app#1"));
    if let Some(error) = error {
        app.send(0..1, Rejected(error));
    }
    app.call_invalid(0).restart().judge(&gateway()).count(Kind::Lost)
}

#[test]
fn a_rejection_is_a_loss_only_after_a_temporary_failure() {
    assert_eq!(lost_by_rejection(Some(ErrorCode::UnknownServerError)), 1);
    assert_eq!(lost_by_rejection(Some(ErrorCode::TopicAuthorizationFailed)), 0);
    assert_eq!(lost_by_rejection(None), 0);
}

#[test]
fn tokens_with_another_prefix_are_judged_once_the_check_prints_one() {
    let baseline = inserter();
    let first = COMMON_PREFIX_TOKENS;
    let end = first + 2;
    let mut app = Builder::new();
    app.inputs(end).fetch(first..end).commit(end);
    assert_eq!(judge(&baseline, &app.history, first, end).count(Kind::Lost), 0);
    app.insert(first..first + 1);
    assert_eq!(judge(&baseline, &app.history, first, end).count(Kind::Lost), 1);
}

#[test]
fn a_closing_client_may_have_committed_an_unsent_input() {
    let closing = row(CommitBeforeAck, copier, |app| {
        app.library("librdkafka").fault(Terminate).fetch(0..4).commit(4).exit()
    });
    let found = diagnosis(&closing, Violation::Claim(Kind::Lost));
    assert_eq!(found.culprit, Some(Culprit::ApplicationOrClient));
    assert!(found.fix.contains("enable.auto.offset.store=false"));
    let early =
        row(CommitBeforeAck, copier, |app| app.fetch(0..4).commit(4).fault(Terminate).exit());
    assert_eq!(diagnosis(&early, Violation::Claim(Kind::Lost)).culprit, Some(Culprit::Application));
}

#[test]
fn a_wrong_order_in_a_rebalance_names_both_instances() {
    let handover = row(Zombie, copier, |app| {
        app.fetch(0..2).fault(Join).start("app#2").handle(2..4).by("app#1").send(0..2, Written)
    });
    let found = diagnosis(&handover, Violation::Claim(Kind::Reordered));
    assert!(found.cause == Zombie && found.fix.contains("revoked"));
    assert!(found.timeline.iter().any(|fact| fact.text.starts_with("app#2 sent the output for")));
}

#[test]
fn a_setting_has_the_name_that_the_client_gives_it() {
    let aborted = row(ReadUncommitted, copier, |app| {
        app.library("kgo").extra(ExtraKind::Aborted(2)).copy_all()
    });
    assert!(diagnosis(&aborted, Violation::Claim(Kind::Duplicated)).fix.contains("kgo.Fetch"));
}

/// Returns the unknown writes if a record without an input follows each output after some faults.
fn unknown_after(actions: &[Action], interval_millis: u64) -> Vec<String> {
    let mut scope = exactly_once();
    scope.claims.truncate(1);
    let tested = test_with(scope, |service| {
        if service.send(INVOICES, "ref=TOKEN").has_faults {
            for action in actions.iter().filter(|_| service.input == 0) {
                service.builder.fault(*action);
            }
            service.builder.wait(interval_millis);
            service.send(INVOICES, "ref=x");
        }
    });
    tested.unknown()
}

#[test]
fn outputs_for_transaction_markers_are_unknown_unlike_heartbeats_and_error_records() {
    let format = Action::CommittedTransactions;
    let reason = unknown_after(&[format], 0).remove(0);
    assert!(reason.contains("4 writes") && reason.contains("committed transactions"), "{reason}");
    assert_eq!(unknown_after(&[format], 10_000), [""; 0]);
    assert_eq!(unknown_after(&[format, Outage], 0), [""; 0]);
}
