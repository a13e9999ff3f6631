//! Tests the store with the installed MySQL or MariaDB.

use seedlog_clock::Clock;

use super::support::{Application, joined};
use crate::mysql::store::prepare;
use crate::mysql::wire::packet::MAX_PACKET;
use crate::store::{InitialData, Settings, TrialStore};

fn settings(text: &str) -> Settings {
    Settings::new(InitialData::File { path: "schema.sql".into(), text: text.into() }, || false)
}

fn snapshot(trial: &mut dyn TrialStore) -> String {
    let mut text = String::new();
    for table in trial.read().unwrap().unwrap().tables {
        let values = table.rows.iter().flat_map(|row| row.values.iter().flatten().cloned());
        text += &format!("{}({})", table.name, joined(&Vec::from_iter(values)));
    }
    text
}

#[test]
#[ignore = "needs MySQL or MariaDB"]
fn an_error_in_the_file_has_its_line() {
    let error = prepare(&settings("USE shop;\n\nDELETE\nFROM missing;")).err().unwrap();
    assert!(error.to_string().starts_with("schema.sql:3: Table 'shop.missing'"), "{error}");
}

#[test]
#[ignore = "needs MySQL or MariaDB"]
fn statements_and_tables_are_reported() {
    let store = prepare(&settings(include_str!("schema.sql"))).unwrap();
    let mut trial = store.start_trial(&Clock::real()).unwrap();
    let mut application = Application::connect(trial.framing(), "Shop");
    check_snapshots(&mut application, &mut *trial);
    check_row_counts(&mut application);
    check_transactions(&mut application);
    check_large_packets(&mut application);
    let mut other = Application::connect(trial.framing(), "other");
    other.check(
        "SELECT DATABASE(), @@innodb_lock_wait_timeout FROM available LIMIT 1",
        "Select available(1) commits 1[Shop,7] Committed",
    );
    other.check("SET GLOBAL sql_mode = ''", "commits error 1227 RolledBack");
    assert!(other.run("DELETE FROM mysql.time_zone").is_err());
    assert!(other.run("SELECT 1 INTO OUTFILE 'rows.txt'").is_err());
}

fn check_snapshots(application: &mut Application, trial: &mut dyn TrialStore) {
    application.run("BEGIN; SELECT * FROM Shop.orders").unwrap();
    let facts = trial.prepare(false).unwrap();
    assert_eq!(facts.referring_tables["orders"], ["items"]);
    application.check("INSERT orders (note) VALUES ('a')", "Insert orders(a) 1[40001] Open");
    application.check("INSERT orders_seq VALUES (1)", "Open");
    assert_eq!(snapshot(trial), "");
    application.run("INSERT items VALUES (LAST_INSERT_ID()); COMMIT").unwrap();
    assert_eq!(snapshot(trial), "items(40001)orders(40001,a,false)");
    application.run("DELETE FROM orders").unwrap();
    assert_eq!(snapshot(trial), "audit(0)");
    application.run("TRUNCATE audit; CREATE TABLE sums SELECT 0.1e0 + 0.2e0 AS n").unwrap();
    assert_eq!(snapshot(trial), "sums(0.3)");
    application.run("LOCK TABLES sums WRITE; DELETE FROM sums").unwrap();
    assert_eq!(trial.read().unwrap(), None);
    application.run("UNLOCK TABLES").unwrap();
    assert_eq!(snapshot(trial), "");
}

fn check_row_counts(application: &mut Application) {
    application.run("SET autocommit = 0, time_zone = 'UTC'").unwrap();
    let upsert = "INSERT stock VALUES (1, 2) ON DUPLICATE KEY UPDATE n = VALUES(n)";
    application.check(upsert, "Insert stock(1,2) 1[] Open");
    application.check(upsert, "Insert stock(1,2) ?[] Open");
    application.check("INSERT IGNORE stock VALUES (1, 2)", "Insert stock(1,2) 0[] Open");
    application.check("REPLACE stock VALUES (1, 3), (2, 3)", "Insert stock(1,3,2,3) 2[] Open");
    application.check("UPDATE stock SET n = 3", "Update stock(3) 2[] Open");
    application.check("LOAD DATA LOCAL INFILE 'f' INTO TABLE stock", "Insert stock(f) 1[7,8] Open");
}

fn check_transactions(application: &mut Application) {
    application.check("INSERT stock VALUES (1, 2)", "Insert stock(1,2) error 1062 Undone(1)");
    application.check(
        "SAVEPOINT a; SELECT reserve(); ROLLBACK TO a",
        "Open; Call reserve() ?[1] Open; Undone(1)",
    );
    application.check("DROP TABLE missing", "commits Committed");
    application.check("INSERT audit VALUES (1)", "Insert audit(1) commits 1[] Committed");
    application.run("SET @amount = 5").unwrap();
    application.check("CALL restock(@amount)", "Call restock(5) commits ?[5] Committed");
    application.check(
        "DELETE FROM stock WHERE id = 2; SET autocommit = 1",
        "Delete stock(2) 1[] Open; commits Committed",
    );
}

fn check_large_packets(application: &mut Application) {
    let note = "x".repeat(MAX_PACKET + 1);
    application.run(&format!("INSERT orders (note) VALUES ('{note}')")).unwrap();
    let expected = format!("Select orders() commits 1[{note:.40}] Committed");
    application.check("SELECT note FROM orders", &expected);
}
