//! Outputs without tokens, and work that the number of outputs does not show.

use super::service::{Service, exactly_once, test, test_with};
use crate::fixtures::add_column;
use crate::history::Fields;
use crate::tokens::Finder;

type Step = fn(&mut Service) -> &mut Service;

fn order(service: &mut Service) -> &mut Service {
    service.insert("orders", "id=ID ref=TOKEN status=PENDING paid_at=null sent=f")
}

/// Returns the results if a fault makes the second step run this many times.
fn results(first: Step, second: Step, times: usize) -> String {
    let tested = test(|service| {
        first(service);
        for _ in 0..if service.is_hit() { times } else { 1 } {
            second(service);
        }
    });
    assert_eq!(tested.unknown(), [""; 0]);
    tested.results
}

#[track_caller]
fn assert_counted(first: Step, second: Step) {
    assert_eq!([0, 1, 2].map(|times| results(first, second, times)), [".L..", "....", ".D.."]);
}

#[test]
fn a_child_row_belongs_to_the_input_of_its_parent() {
    assert_counted(order, |service| service.insert("items", "id=CHILD parent=ID amount=INDEX"));
    assert_counted(
        |service| order(service).insert("items", "id=CHILD parent=ID"),
        |service| service.insert("discounts", "item=CHILD"),
    );
}

#[test]
fn the_id_of_a_row_identifies_its_input_in_records_and_calls() {
    assert_counted(order, |service| service.send("charges", "order=ID"));
    assert_counted(order, |service| service.send("charges", "order=ORD-00ID"));
    assert_counted(order, |service| service.send("charges", "order=INV-2026-NOID"));
    assert_counted(order, |service| service.call("POST /charges", "order=ID", ""));
}

#[test]
fn the_id_in_a_response_identifies_its_input() {
    let pay: Step = |service| service.call("POST /payments", "ref=TOKEN n=INDEX", "id=pi_ID");
    assert_counted(pay, |service| service.call("POST /captures", "payment=pi_ID", ""));
    assert_counted(pay, |service| service.insert("payments", "payment=pi_ID"));
    assert_counted(pay, |service| service.call("POST /payments/*/capture", "path=p_INDEX", ""));
}

#[test]
fn equal_values_that_are_no_ids_link_nothing() {
    for value in ["INDEX", "10051", "CHILD"] {
        let tested = test(|service| {
            service.insert("orders", "id=ID ref=TOKEN customer_id=INDEX balance=CHILD");
            service.send("totals", &format!("total={value}"));
        });
        assert_eq!(tested.unknown().len(), 1, "{value}");
    }
}

#[test]
fn an_id_that_was_never_stored_is_no_output() {
    let tested = test(|service| {
        if order(service).is_hit() {
            service.call("INSERT orders", "id=777 ref=TOKEN", "").send("charges", "order=777");
        } else {
            service.send("charges", "order=ID");
        }
    });
    assert_eq!(tested.results, ".L..");
}

#[test]
fn a_trial_reads_its_tables_once_a_record_needs_a_row() {
    test(|service| {
        if order(service).input == 0 {
            assert!(!service.builder.history.lineage().awaits_rows());
        }
        service.send("charges", "order=ID");
        assert_eq!(service.builder.history.lineage().awaits_rows(), service.has_faults);
    });
}

#[test]
fn a_dead_letter_with_only_an_id_diverts_its_input() {
    let tested = test(|service| {
        let topic = if service.is_hit() { "charges-dlq" } else { "charges" };
        order(service).send(topic, "order=ID");
    });
    assert_eq!(tested.results, ".V..");
    assert_eq!(tested.unknown(), [""; 0]);
}

#[test]
fn a_row_that_lacks_its_last_update_is_lost() {
    let updates: [Step; 4] = [
        |service| service.update("orders", "id=ID status=DONE"),
        |service| service.update("orders", "ref=TOKEN paid_at=NOW"),
        |service| service.update("orders", "sent=t"),
        |service| match service.input < 6 {
            true => service.update("orders", "id=ID status=CONFIRMED"),
            false => service.update("orders", "id=ID status=SOLD_OUT"),
        },
    ];
    for update in updates {
        assert_eq!([0, 1, 2].map(|times| results(order, update, times)), [".L..", "....", "...."]);
    }
}

#[test]
fn a_column_that_returns_to_its_first_value_is_lost() {
    let tested = test(|service| {
        service.insert("orders", "ref=TOKEN payment=open").update("orders", "ref=TOKEN payment=ok");
        if service.is_hit() {
            service.update("orders", "ref=TOKEN payment=open");
        }
    });
    assert_eq!(tested.results, ".L..");
}

#[test]
fn an_ignored_column_and_a_count_of_attempts_may_differ() {
    let mut scope = exactly_once();
    scope.ignored.fields.push("status".into());
    let tested = test_with(scope, |service| {
        let text = if service.is_hit() { "id=ID attempts=2" } else { "id=ID attempts=1 status=OK" };
        order(service).update("orders", text);
    });
    assert_eq!(tested.results, "....");
    assert_eq!(tested.unknown(), [""; 0]);
}

#[test]
fn a_second_debit_does_not_stand_in_for_a_credit() {
    let writes: [fn(&mut Service, &str); 3] = [
        |service, text| _ = service.insert("entries", text),
        |service, text| _ = service.call("POST /entries", text, ""),
        |service, text| _ = service.send("entries", text),
    ];
    for write in writes {
        let tested = test(|service| {
            write(service, "id=ID ref=TOKEN side=debit");
            let side = if service.is_hit() { "debit" } else { "credit" };
            write(service, &format!("id=CHILD ref=TOKEN side={side}"));
        });
        assert_eq!(tested.results, ".L..");
        let tested = test(|service| {
            write(service, if service.is_hit() { "ids=[TOKEN,TOKEN]" } else { "ids=[TOKEN]" });
        });
        assert_eq!(tested.results, ".D..");
    }
}

#[test]
fn a_decimal_column_keeps_all_its_digits() {
    let read = |text: &str| {
        let mut fields = Fields::new();
        add_column(&mut fields, "balance", Some(text.as_bytes()));
        fields
    };
    assert_ne!(read("123456789012345.01"), read("123456789012345.02"));
    assert_eq!(read("100.00"), read("100"));
}

#[test]
fn a_token_is_found_in_a_base64_payload() {
    let record = br#"{"error":"timeout","payload":"eyJpZCI6NzMxOTAwMDAyfQ=="}"#;
    assert_eq!(Finder::new(4).in_base64(record), [1]);
}
