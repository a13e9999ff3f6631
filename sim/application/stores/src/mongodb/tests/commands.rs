//! The statements of commands, and their results.

use seedlog_proxy::ErrorKind;

use super::{joined, object, value};
use crate::mongodb::bulk::add_item_error;
use crate::mongodb::errors::{NOT_ATTEMPTED, command_error};
use crate::mongodb::operation::operations;
use crate::mongodb::outcome::Outcome;

const UPDATES: &str = "{'update': 'c', 'updates': [{'u': {'a': 1}}, {'u': {'a': 2}}]}";
const INSERTS: &str = "{'insert': 'c', 'documents': [{}, {}, {}]}";

fn outcome(command: &str, response: &str) -> Outcome {
    let command = object(command);
    Outcome::of(&command, &operations(&command), &object(response).with("ok", 1))
}

fn rows(command: &str, response: &str) -> Vec<Option<u64>> {
    outcome(command, response).results.iter().map(|result| result.rows).collect()
}

#[test]
fn commands_are_classified() {
    for [command, expected] in [
        [
            "{'find': 'c', 'filter': {'a': {'$in': [1, 2]}, 'b': {'$gt': 3}}}",
            "Select c [1 2] false",
        ],
        ["{'findAndModify': 'c', 'query': {'a': 1}, 'update': {'$inc': {}}}", "Update c [1] false"],
        ["{'update': 'c', 'updates': [{'u': {'$set': {}}, 'upsert': true}]}", "Insert c [] true"],
        ["{'aggregate': 'c', 'pipeline': [{'$merge': {'into': 'd'}}]}", "Insert d [] false"],
        [
            "{'bulkWrite': 1, 'ops': [{'delete': 0}], 'nsInfo': [{'ns': 'a.b'}]}",
            "Delete b [] false",
        ],
        ["{'mapReduce': 'c'}", "Call  [] false"],
    ] {
        let found = operations(&object(command)).remove(0).statement;
        let filter = joined(&found.filter);
        let text = format!("{:?} {} [{filter}] {}", found.verb, found.object, found.overwrites);
        assert_eq!(text, expected);
    }
    assert!(operations(&object("{'createIndexes': 'c'}")).is_empty());
}

#[test]
fn a_total_is_divided_only_if_that_is_certain() {
    assert_eq!(rows(UPDATES, "{'n': 2}"), [Some(1), Some(1)]);
    assert_eq!(rows(UPDATES, "{'n': 1}"), [None, None]);
    assert_eq!(rows(UPDATES, "{'n': 1, 'upserted': [{'index': 1}]}"), [Some(0), Some(1)]);
}

#[test]
fn a_retry_and_an_existing_marker_have_no_effect() {
    assert_eq!(rows(INSERTS, "{'n': 3, 'retriedStmtIds': [0, 1]}"), [Some(0), Some(0), Some(1)]);
    let marker = "{'update': 'c', 'updates': [{'u': {'$setOnInsert': {}}, 'upsert': true}]}";
    assert_eq!(rows(marker, "{'n': 1, 'nModified': 0}"), [Some(0)]);
}

#[test]
fn an_ordered_write_stops_at_its_first_error() {
    let response = "{'n': 1, 'writeErrors': [{'index': 1, 'code': 11000}]}";
    assert!(outcome(INSERTS, response).failures.values().eq(["11000", NOT_ATTEMPTED]));
    assert_eq!(rows(INSERTS, response), [Some(1), Some(0), Some(0)]);
}

#[test]
fn an_injected_item_error_moves_later_indexes() {
    let mut response = object("{'upserted': [{'index': 0}, {'index': 1}]}");
    add_item_error(&mut response, 1);
    assert_eq!(*response.get("upserted"), value("[{'index': 0}, {'index': 2}]"));
}

#[test]
fn labels_depend_on_the_command() {
    for [command, labels] in [
        ["{'insert': 'c'}", "null"],
        ["{'insert': 'c', 'txnNumber': 1}", "['RetryableWriteError']"],
        ["{'insert': 'c', 'txnNumber': 1, 'autocommit': false}", "['TransientTransactionError']"],
        [
            "{'commitTransaction': 1, 'txnNumber': 1, 'autocommit': false}",
            "['RetryableWriteError']",
        ],
    ] {
        let response = command_error(ErrorKind::ReadOnly, None, &object(command), false);
        assert_eq!(*response.get("errorLabels"), value(labels));
    }
}

#[test]
fn moving_a_past_date_into_the_future_takes_a_lease() {
    let command = "{'findAndModify': 'locks', 'query': {'$or': [{'until': {'$lt': {'$date': 0}}}]},
        'update': {'$set': {'until': {'$date': 30000}}}}";
    let lease = operations(&object(command))[0].lease(std::time::UNIX_EPOCH);
    assert_eq!(lease.unwrap().as_secs(), 30);
}
