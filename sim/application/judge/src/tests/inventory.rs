//! Every write is judged, waived, exempt or unknown.

use std::sync::Arc;

use super::service::{Service, exactly_once, test, test_with};
use crate::call::WITHOUT_TOKEN;
use crate::history::{Destination, Update};
use crate::inventory::Status::{Exempt, Judged, Unknown, Waived};
use crate::inventory::{Exemption, Gap, Method};

fn order(service: &mut Service) -> &mut Service {
    service.insert("orders", "id=ID ref=TOKEN")
}

fn write_without_tokens(service: &mut Service) {
    service.send("totals", "n=1").update("counters", "n=CHILD");
    service.call("POST /counts", "n=1", "").call("INCR", "", "");
}

#[test]
fn an_unknown_write_names_the_option_that_waives_it() {
    let options = [
        "--ignore-topic totals",
        "--ignore-table counters",
        "--ignore-call 'api POST /counts'",
        "--ignore-call store",
    ];
    let mut scope = exactly_once();
    scope.ignored.topics.push("totals".into());
    scope.ignored.tables.push("counters".into());
    scope.ignored.calls = vec!["api POST /counts".into(), "store".into()];
    for is_only_after_fault in [false, true] {
        let handle = |service: &mut Service| {
            if order(service).is_hit() || !is_only_after_fault {
                write_without_tokens(service);
            }
        };
        let reasons = test(handle).unknown();
        assert_eq!(reasons.len(), options.len(), "{reasons:?}");
        for (reason, option) in reasons.iter().zip(options) {
            assert!(reason.ends_with(option), "{reason}");
        }
        let waived = test_with(scope.clone(), handle);
        assert_eq!(waived.unknown(), [""; 0]);
        assert_eq!(waived.status("topic totals"), Some(Waived));
    }
}

#[test]
fn a_topic_with_tokens_is_judged_without_an_option() {
    let handle = |service: &mut Service| {
        if !order(service).is_hit() {
            service.send("audit", "ref=TOKEN");
        }
    };
    assert_eq!(test(handle).results, ".L..");
    let mut scope = exactly_once();
    scope.ignored.topics.push("audit".into());
    assert_eq!(test_with(scope, handle).results, "....");
}

#[test]
fn a_topic_between_two_steps_may_have_duplicates_but_no_loss() {
    for (copies, expected) in [(2, "...."), (0, ".L..")] {
        let tested = test(|service| {
            service.builder.history.observed.subscriptions.insert("charges".into());
            for _ in 0..if order(service).is_hit() { copies } else { 1 } {
                service.send("charges", "order=ID");
            }
        });
        assert_eq!(tested.results, expected);
    }
}

#[test]
fn tokens_in_some_writes_do_not_cover_the_others() {
    let tested = test(|service| {
        order(service).insert("orders", "id=CHILD");
        service.send("events", "ref=TOKEN").send("events", "n=1");
    });
    assert_eq!(tested.status("table orders"), Some(Unknown(Gap::SomeWithoutInput)));
    assert_eq!(tested.status("topic events"), Some(Unknown(Gap::SomeWithoutInput)));
}

#[test]
fn an_extra_record_after_a_fault_may_be_a_duplicate_but_is_no_loss() {
    let handle = |service: &mut Service| {
        if order(service).send("events", "order=ID").is_hit() {
            service.send("events", "order=7");
        }
    };
    assert_eq!(test(handle).status("topic events"), Some(Unknown(Gap::ExtraWrite)));
    let mut scope = exactly_once();
    scope.claims.truncate(1);
    let status = test_with(scope, handle).status("topic events");
    assert!(matches!(status, Some(Judged(Method::DespiteExtraWrites(_)))));
}

#[test]
fn a_log_of_skipped_redeliveries_is_no_dead_letter_topic() {
    let tested = test(|service| {
        service.send(if service.is_hit() { "skipped" } else { "invoices" }, "ref=TOKEN");
    });
    assert_eq!(tested.results, ".L..");
}

#[test]
fn a_retry_topic_that_nothing_reads_is_unknown() {
    let tested = test(|service| {
        service.send(if service.is_hit() { "orders-retry" } else { "invoices" }, "ref=TOKEN");
    });
    assert_eq!(tested.status("topic orders-retry"), Some(Unknown(Gap::UnreadRetries)));
}

#[test]
fn a_topic_with_every_second_input_is_unknown_once_the_count_shifts() {
    let tested = test(|service| {
        if order(service).input % 2 == usize::from(service.has_faults) {
            service.send("progress", "last=TOKEN");
        }
    });
    assert_eq!(tested.results, "....");
    assert_eq!(tested.status("topic progress"), Some(Unknown(Gap::Sampled)));
}

#[test]
fn a_mention_without_a_failure_is_no_dead_letter() {
    for topic in ["error-log", "failed"] {
        let tested = test(|service| {
            service.builder.content = 1;
            service.send(if service.is_hit() { topic } else { "invoices" }, "ref=TOKEN");
        });
        assert_eq!(tested.status(&format!("topic {topic}")), Some(Unknown(Gap::OnlyMentioned)));
    }
}

#[test]
fn bookkeeping_needs_no_option() {
    let tested = test(|service| {
        order(service).update("shedlock", "until=NOW").send("mm2-offsets.a.internal", "n=1");
        service.update("progress", "topic=a partition=0 next_offset=CHILD");
        service.call("POST /oauth/token", "", "");
    });
    let statuses = tested.inventory.entries.values();
    assert_eq!(statuses.filter(|status| **status == Exempt(Exemption::Bookkeeping)).count(), 4);
}

#[test]
fn the_name_of_a_topic_does_not_exempt_the_outputs_in_it() {
    for topic in ["heartbeats", "billing-order-changelog"] {
        let tested = test(|service| {
            if !order(service).is_hit() {
                service.send(topic, "ref=TOKEN");
            }
        });
        assert_eq!(tested.results, ".L..", "{topic}");
    }
}

#[test]
fn an_output_without_tokens_needs_a_check() {
    let handle = |service: &mut Service| {
        let history = &mut service.send("ledger", "n=1").builder.history;
        let fields = Arc::default();
        let at = history.active;
        history.updates_mut().push(Update { at, topic: "ledger".into(), fields });
    };
    let mut scope = exactly_once();
    scope.named.insert(Destination::Topic("ledger".into()));
    let status = test_with(scope.clone(), handle).status("topic ledger");
    assert_eq!(status, Some(Unknown(Gap::NoInput)));
    scope.named.insert(Destination::Sink);
    assert_eq!(test_with(scope, handle).status("topic ledger"), Some(Judged(Method::Check)));
}

#[test]
fn a_lookup_table_is_judged_only_with_a_foreign_key() {
    for (child, expected) in [("orders", Judged(Method::ForeignKey)), ("x", Unknown(Gap::NoInput))]
    {
        let tested = test(|service| {
            let referring = &mut service.builder.history.observed.database.referring_tables;
            referring.insert("shops".into(), vec![child.into()]);
            if order(service).input == 0 {
                service.insert("shops", "name=main");
            }
        });
        assert_eq!(tested.status("table shops"), Some(expected));
    }
}

#[test]
fn a_total_next_to_a_token_is_judged_by_its_statements() {
    let status = |is_atomic: bool, times: usize| {
        let tested = test(|service| {
            service.is_atomic = is_atomic;
            for _ in 0..if order(service).is_hit() { times } else { 1 } {
                service.update("stock", "added=CHILD");
            }
        });
        tested.status("table stock").unwrap()
    };
    let unknown = Unknown(Gap::Statements);
    let expected = [unknown.clone(), Judged(Method::Statements), unknown];
    for is_atomic in [true, false] {
        assert_eq!([0, 1, 2].map(|times| status(is_atomic, times)), expected);
    }
}

#[test]
fn a_total_that_the_application_computes_needs_its_values_compared() {
    let tested = test(|service| {
        service.is_atomic = true;
        order(service).update("carbon_offsets", "tons=CHILD");
    });
    assert_eq!(tested.status("table carbon_offsets"), Some(Unknown(Gap::NoInput)));
}

#[test]
fn a_row_that_is_normally_deleted_must_not_stay() {
    let tested = test(|service| {
        if !order(service).insert("holds", "ref=TOKEN").is_hit() {
            service.delete("holds");
        }
    });
    assert_eq!(tested.status("table holds"), Some(Unknown(Gap::Leftover)));
}

#[test]
fn a_different_row_does_not_stand_in_for_a_missing_one() {
    let tested = test(|service| {
        let event = if service.is_hit() { "skipped" } else { "invoiced" };
        order(service).insert("history", &format!("parent=ID event={event}"));
    });
    assert!(matches!(tested.status("table history"), Some(Unknown(Gap::Column { .. }))));
}

#[test]
fn a_column_that_a_redelivery_changes_is_unknown() {
    let tested = test(|service| {
        if order(service).update("orders", "id=ID sum=5").is_hit() {
            service.update("orders", "id=ID sum=10");
        }
    });
    let gap = Gap::Column { name: "sum".into(), found: "10".into(), expected: "5".into() };
    assert_eq!(tested.status("table orders"), Some(Unknown(gap)));
}

#[test]
fn an_output_that_only_trials_show_is_unknown() {
    let tested = test(|service| {
        if order(service).has_faults {
            service.insert("late", "ref=TOKEN").send("late", "ref=TOKEN");
        }
    });
    assert_eq!(tested.status("table late"), Some(Unknown(Gap::Late)));
    assert_eq!(tested.status("topic late"), Some(Unknown(Gap::Late)));
}

#[test]
fn a_check_does_not_cover_commits_in_an_unknown_protocol() {
    let mut scope = exactly_once();
    scope.named.insert(Destination::Sink);
    let status = |second: &str| {
        let handle =
            |service: &mut Service| _ = service.call("SET", "a=TOKEN", "").call(second, "", "");
        test_with(scope.clone(), handle).status("server store")
    };
    assert_eq!(status("INCR"), Some(Judged(Method::Check)));
    assert_eq!(status(WITHOUT_TOKEN), Some(Unknown(Gap::UnknownProtocol)));
}

#[test]
fn a_consumer_that_affects_no_output_is_unknown() {
    let mut scope = exactly_once();
    scope.processes = vec!["app".into(), "mailer".into(), "dashboard".into()];
    let tested = test_with(scope, |service| {
        order(service).builder.by("mailer#1").fetch(0..0).by("app#1");
    });
    assert_eq!(tested.status("process app"), None);
    assert_eq!(tested.status("process mailer"), Some(Unknown(Gap::NoJudgedOutput)));
    assert_eq!(tested.status("process dashboard"), Some(Exempt(Exemption::Inactive)));
}
