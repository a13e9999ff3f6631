//! Snapshots and injected errors with a real server.

use std::sync::Arc;

use seedlog_clock::Clock;

use super::proxy::{Fixture, commit, in_transaction, insert, retryable};
use super::{joined, object};
use crate::mongodb::store::prepare;
use crate::store::{InitialData, Settings, TrialStore};

const DATA: &str = r#"{
    "stock": [{"_id": "x", "count": 5}],
    "seen": {"indexes": [{"key": {"at": 1}, "expireAfterSeconds": 90}]},
    "series": {"options": {"timeseries": {"timeField": "at"}}}
}"#;

fn with_server(test: fn(&Fixture, &mut dyn TrialStore)) {
    let data = InitialData::File { path: "data.json".into(), text: DATA.into() };
    let store = prepare(&Settings::new(data, || false)).unwrap();
    let mut trial = store.start_trial(&Clock::real()).unwrap();
    test(&Fixture::new(trial.framing(), Arc::default()), &mut *trial);
}

fn contents(trial: &mut dyn TrialStore) -> Vec<String> {
    let tables = trial.read().unwrap().unwrap().tables;
    let lines = tables.iter().map(|table| {
        let values = table.rows.iter().flat_map(|row| row.values.iter().flatten().cloned());
        format!("{}: {}", table.name, joined(&Vec::from_iter(values)))
    });
    lines.collect()
}

#[test]
#[ignore = "needs mongod"]
fn snapshots_follow_the_changes_in_any_database() {
    with_server(|fixture, trial| {
        fixture.run(object("{'find': 'stock'}"));
        assert!(contents(trial).is_empty());
        fixture.run(object("{'findAndModify': 'stock', 'update': {'$inc': {'count': 1}}}"));
        assert_eq!(contents(trial), ["shop.stock: x 6"]);
        fixture.run(object("{'aggregate': 'stock', 'pipeline': [{'$out': 'copy'}], 'cursor': {}}"));
        fixture.run(object("{'delete': 'stock', 'deletes': [{'q': {}, 'limit': 0}]}"));
        assert_eq!(contents(trial), ["shop.copy: x 6", "shop.stock: "]);
        fixture.run(object("{'drop': 'copy'}"));
        assert_eq!(contents(trial), ["shop.stock: "]);

        let dated = object("{'insert': 'seen', 'documents': [{'at': {'$date': '2020-01-01'}}]}");
        fixture.run(dated.clone());
        fixture.run(object("{'delete': 'seen', 'deletes': [{'q': {}, 'limit': 0}]}"));
        fixture.run(dated.with("insert", "series"));
        let tables = trial.read().unwrap().unwrap().tables;
        assert!(tables[0].columns[0].is_generated);
        assert_eq!(tables[0].rows[0].expiry.unwrap().as_secs(), 90);
        assert_eq!(tables[1].name, "shop.series");
    });
}

#[test]
#[ignore = "needs mongod"]
fn injected_errors_leave_the_state_that_real_ones_do() {
    with_server(|fixture, trial| {
        let bulk =
            "{'insert': 'orders', 'documents': [{'_id': 1}, {'_id': 'partial'}, {'_id': 2}]}";
        fixture.run(retryable(object(bulk), 1));
        assert_eq!(contents(trial), ["shop.orders: 1"]);
        let response = fixture.run(retryable(object(bulk).with("ordered", false), 2));
        assert_eq!(response.get("writeErrors").items().len(), 2);
        let bulk = "{'bulkWrite': 1, '$db': 'admin', 'nsInfo': [{'ns': 'shop.orders'}], 'ops': [
            {'insert': 0, 'document': {'_id': 2}}, {'insert': 0, 'document': {'_id': 'partial'}}]}";
        let response = fixture.run(retryable(object(bulk).with("ordered", false), 3));
        let is_unsupported = response.get("codeName").text() == Some("CommandNotFound");
        assert!(is_unsupported || response.get("nErrors").integer() == Some(2), "{response:?}");

        fixture.run(in_transaction(insert("a"), 4).with("startTransaction", true));
        fixture.run(in_transaction(insert("conflict"), 4));
        assert_eq!(fixture.run(in_transaction(commit(), 4)).get("code").integer(), Some(251));
        fixture.run(in_transaction(insert("b"), 5).with("startTransaction", true));
        assert_eq!(contents(trial), ["shop.orders: 1 2"]);
        fixture.run(in_transaction(commit(), 5));
        assert_eq!(contents(trial), ["shop.orders: 1 2 b"]);

        fixture.run(retryable(insert("c"), 6));
        assert!(fixture.run(retryable(insert("c"), 6)).has("retriedStmtIds"));
    });
}

#[test]
#[ignore = "needs mongod"]
fn a_divided_bulk_update_has_one_response_and_can_be_retried() {
    with_server(|fixture, trial| {
        let bulk = object(
            "{'update': 'stock', 'updates': [{'q': {}, 'u': {'$inc': {'count': 1}}},
            {'q': {'_id': 'y'}, 'u': {'$inc': {'count': 1}}, 'upsert': true}]}",
        );
        for _ in 0..2 {
            let response = fixture.run(retryable(bulk.clone(), 1));
            assert_eq!(response.get("n").integer(), Some(2));
            assert_eq!(response.get("upserted").items()[0].get("index").integer(), Some(1));
        }
        fixture.run(in_transaction(bulk, 2).with("startTransaction", true));
        fixture.run(in_transaction(commit(), 2));
        assert_eq!(contents(trial), ["shop.stock: x 7 y 2"]);
    });
}
