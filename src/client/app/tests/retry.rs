//! Tests of the records and notes that the retry pipeline emits for one message.

use alloc::string::{String, ToString};
use alloc::vec::Vec;

use bytes::Bytes;

use crate::client::app::format::Format;
use crate::client::app::retry::{ATTEMPT, Message, NOT_BEFORE, Retry, Schedule};
use crate::client::app::test_driver::{ProcessResult, TestDriver};
use crate::client::app::testing::record;
use crate::event::ApplicationNote;
use crate::message::store::StoreResponse;
use crate::op::ConsumedRecord;
use crate::time::{Duration, Timestamp};

fn driver() -> TestDriver<Retry> {
    let name = "mail".into();
    let output = "handled".into();
    let schedule = Schedule::default();
    let mut driver = TestDriver::new(Retry { name, output, format: Format::json(), schedule });
    driver.now.wall = Timestamp(1_000);
    driver
}

/// Returns a record with these headers whose first `fails` attempts fail.
fn message(fails: u32, headers: &[(&str, i64)]) -> ConsumedRecord {
    let message = Message { id: "m".into(), body: "b".into(), fails };
    let header = |(key, value): &(&str, i64)| ((*key).into(), Some(value.to_string().into()));
    ConsumedRecord {
        value: Some(Format::json().encode(&message)),
        headers: headers.iter().map(header).collect(),
        ..record(0, 5, "k", "")
    }
}

/// Returns the topics of the emitted records and a description of each note.
fn summary(done: &ProcessResult) -> (Vec<&str>, Vec<String>) {
    let note = |note: &ApplicationNote| match note {
        ApplicationNote::Retried { id, attempt, .. } => alloc::format!("retried {id} {attempt}"),
        ApplicationNote::DeadLettered { id, .. } => alloc::format!("dead {id}"),
        ApplicationNote::Duplicate { id, .. } => alloc::format!("duplicate {id}"),
        ApplicationNote::Malformed(_) => "malformed".into(),
        ApplicationNote::Processed { .. }
        | ApplicationNote::Applied(_)
        | ApplicationNote::Astray(_)
        | ApplicationNote::Restored(_)
        | ApplicationNote::Rebalanced { .. }
        | ApplicationNote::Unsent(_)
        | ApplicationNote::Worked(_)
        | ApplicationNote::Counters { .. } => panic!("a processor never emits this note: {note:?}"),
    };
    let topics = done.emitted.iter().map(|record| &*record.topic);
    (topics.collect(), done.notes.iter().map(note).collect())
}

#[test]
fn each_failure_goes_to_the_next_retry_topic_with_its_backoff() {
    let table = [
        (&[][..], "mail-retry-1", "retried m 1", [1, 1_100]),
        (&[(ATTEMPT, 1)], "mail-retry-2", "retried m 2", [2, 1_200]),
        (&[(ATTEMPT, 2)], "mail-retry-3", "retried m 3", [3, 1_400]),
    ];
    for (headers, topic, note, [attempt, not_before]) in table {
        let done = driver().take(message(9, headers));
        assert_eq!(summary(&done), ([topic].into(), [note.into()].into()));
        let header = |key: &str, value: i64| (key.into(), Some(Bytes::from(value.to_string())));
        let expected = [header(ATTEMPT, attempt), header(NOT_BEFORE, not_before)];
        assert_eq!(done.emitted[0].headers, expected);
        assert!(done.is_acked());
    }
}

#[test]
fn early_message_is_postponed_without_a_note() {
    let done = driver().take(message(2, &[(ATTEMPT, 1), (NOT_BEFORE, 1_070)]));
    assert_eq!(summary(&done), ([].into(), [].into()));
    assert_eq!(done.again_after, Some(Duration::from_millis(70)));
}

#[test]
fn a_dead_letter_is_sent_and_noted_once() {
    let malformed = ConsumedRecord { value: Some("?".into()), ..message(0, &[]) };
    let table =
        [(message(9, &[(ATTEMPT, 3)]), &["dead m"][..]), (malformed, &["malformed", "dead "])];
    for (record, notes) in table {
        let done = driver().take(record);
        let notes = notes.iter().map(|note| (*note).into()).collect();
        assert_eq!(summary(&done), (["mail-dlt"].into(), notes));
        assert!(done.is_acked());
    }
}

#[test]
fn duplicate_is_forwarded_and_noted_once() {
    let mut driver = driver();
    assert_eq!(summary(&driver.take(message(0, &[]))), ([].into(), [].into()));
    let done = driver.answer(&StoreResponse::Duplicate);
    assert_eq!(summary(&done), (["handled"].into(), ["duplicate m".into()].into()));
}
