//! Tests that each simulated Kafka setting changes a run. `settings.toml` has a run for each.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::sync::Arc;

use seedlog::config::{ControllerConfig, QuorumConfig, TopicConfig};
use seedlog_sim::check::Family;
use seedlog_sim::execute::execute;
use seedlog_sim::run::Verdict;
use seedlog_sim::scenario::catalog::{Class, Section};
use seedlog_sim::scenario::{Client, Scenario};
use toml::{Table, Value};

/// The simulated settings that no scenario file can show, each with its table.
const WITHOUT_ROW: [(&str, &str); 2] = [
    // Only a processor written in Rust writes tombstones to the topics of a scenario. The broker
    // default has a row, because it also applies to `__consumer_offsets`.
    ("topic", "delete.retention.ms"),
    // Only brokers use this setting.
    ("controller", "request.timeout.ms"),
];

/// Returns one table of `settings.toml`.
fn data(table: &str) -> Table {
    let all: Table = include_str!("settings.toml").parse().expect("settings.toml is valid");
    all.get(table).and_then(Value::as_table).expect("settings.toml has the table").clone()
}

fn text(value: &Value) -> &str {
    value.as_str().expect("bases and the items of rows are strings")
}

/// Runs a scenario and describes its behavior. The description omits what the mere text of a
/// setting can change: the digest, and the counts of the checks of the metadata log.
fn behavior(scenario: &str, overrides: &[String]) -> String {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR"));
    let file = folder.join("settings.toml").display().to_string();
    let parsed = Scenario::parse(&file, scenario, overrides);
    let parsed = parsed.unwrap_or_else(|error| panic!("{overrides:?}: {error}"));
    let report = execute(&Arc::new(parsed), 1);
    assert_ne!(report.verdict, Verdict::Panicked, "{overrides:?}: {:?}", report.findings);
    let checks: Vec<_> =
        report.checks.iter().filter(|(check, _)| check.family() != Family::Quorum).collect();
    let totals = (report.events, report.simulated_ms, report.acked, report.consumed);
    let counts = (&report.counters, &report.faults, &report.sometimes, checks);
    format!("{:?}", (report.verdict, totals, counts, &report.latencies))
}

/// Runs a Kafka Streams application with these properties, and describes its behavior.
fn streams_behavior(scenario: &str, properties: &str) -> String {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR"));
    let content = format!("application.id=app\nbootstrap.servers=a:1\n{properties}");
    fs::write(folder.join("streams.properties"), content).expect("the folder is writable");
    behavior(&format!("include = [\"streams.properties\"]\n{scenario}"), &[])
}

/// Checks that `table` has a row for each of `names` that is simulated, and no other rows.
fn check_coverage(table: &str, names: &[&str], is_simulated: impl Fn(&str) -> bool) {
    let rows = data(table);
    let needs_row = |name: &str| is_simulated(name) && !WITHOUT_ROW.contains(&(table, name));
    let missing: BTreeSet<&str> =
        names.iter().copied().filter(|name| needs_row(name) && !rows.contains_key(*name)).collect();
    assert!(missing.is_empty(), "add rows to [{table}] in tests/settings.toml: {missing:?}");
    let stale: Vec<&String> = rows.keys().filter(|name| !needs_row(name.as_str())).collect();
    assert!(stale.is_empty(), "remove rows from [{table}] in tests/settings.toml: {stale:?}");
}

/// Checks that the setting of each row of `table` changes a run.
fn check_rows(table: &str) {
    let bases = data("bases");
    let rows = data(table);
    let mut baselines: BTreeMap<(&str, Vec<String>), String> = BTreeMap::new();
    let mut unchanged = Vec::new();
    for (name, row) in &rows {
        let row: Vec<&str> = row.as_array().expect("a row is an array").iter().map(text).collect();
        let base = text(&bases[row[0]]);
        let value = row[1];
        let overrides = &row[2..];
        let shared: Vec<String> =
            overrides.iter().filter(|it| !it.starts_with('+')).map(ToString::to_string).collect();
        let run_with = |value: &str| {
            if table == "streams" {
                return streams_behavior(base, &format!("{name}={value}"));
            }
            let mut all: Vec<String> =
                overrides.iter().map(|it| it.trim_start_matches('+').to_string()).collect();
            all.push(format!("{table}.{name}={value}"));
            behavior(base, &all)
        };
        let baseline = baselines.entry((base, shared.clone())).or_insert_with(|| {
            if table == "streams" { streams_behavior(base, "") } else { behavior(base, &shared) }
        });
        if run_with(value) == *baseline {
            unchanged.push(name);
        }
        // A topic setting is sent to the servers as text, which alone must make no difference.
        if table == "topic" {
            let default = TopicConfig::default().get(name).expect("the setting has a field");
            assert_eq!(run_with(&default), *baseline, "{name} at its default");
        }
    }
    assert!(unchanged.is_empty(), "these settings of [{table}] changed no run: {unchanged:?}");
}

fn is_simulated(section: Section, name: &str) -> bool {
    // With librdkafka, a section has the names of both clients.
    matches!(section.class(Some(Client::Librdkafka), name), Some(Class::Simulated(_)))
}

fn check_section(table: &str, section: Section) {
    let settings = section.settings(Some(Client::Librdkafka));
    let names: Vec<&str> = settings.into_iter().map(|(name, _)| name).collect();
    check_coverage(table, &names, |name| is_simulated(section, name));
    check_rows(table);
}

#[test]
fn each_producer_setting_changes_a_run() {
    check_section("producer", Section::Producer);
}

#[test]
fn each_consumer_setting_changes_a_run() {
    check_section("consumer", Section::Consumer);
}

#[test]
fn each_streams_setting_changes_a_run() {
    check_section("streams", Section::Streams);
}

#[test]
fn each_topic_setting_changes_a_run() {
    check_section("topic", Section::Topic);
}

#[test]
fn each_broker_setting_changes_a_run() {
    check_section("broker", Section::Broker);
}

#[test]
fn each_controller_setting_changes_a_run() {
    for (table, names) in [("controller", ControllerConfig::NAMES), ("quorum", QuorumConfig::NAMES)]
    {
        // The catalog does not classify the names that Kafka lacks.
        let is_seedlog_only = |name: &str| Section::Broker.class(None, name).is_none();
        check_coverage(table, names, |name| {
            names.contains(&name) && (is_seedlog_only(name) || is_simulated(Section::Broker, name))
        });
        check_rows(table);
    }
}
