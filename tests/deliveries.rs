//! Tests each kind of application with each delivery guarantee.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use seedlog_sim::execute::execute;
use seedlog_sim::run::Verdict;
use seedlog_sim::scenario::{Error, Scenario};

const MODES: [&str; 3] = ["at-most-once", "at-least-once", "exactly-once"];

/// One scenario per kind of application, with the `require` conditions for a short run.
const KINDS: [(&str, &[&str]); 3] = [
    ("eos_pipeline", &["processed >= 30", "check.A2 >= 30"]),
    ("tickets", &["processed >= 300", "check.U1 >= 600"]),
    ("retry_dead_letter", &["processed >= 50", "retries >= 5", "applied >= 20", "check.U1 >= 100"]),
];

fn load(name: &str, set: &[String]) -> Result<Scenario, Error> {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("scenarios/{name}.toml"));
    Scenario::load(&file, set)
}

#[test]
fn every_application_meets_each_delivery_guarantee() {
    check_guarantees(0..2);
}

#[test]
#[ignore = "slow"]
fn every_application_meets_each_delivery_guarantee_with_more_seeds() {
    check_guarantees(2..20);
}

fn check_guarantees(seeds: Range<u64>) {
    for (name, require) in KINDS {
        for mode in MODES {
            let set = [
                format!("app.0.delivery={mode}"),
                "phases.safety=30s".into(),
                format!("require={require:?}"),
            ];
            let mut scenario = load(name, &set).unwrap_or_else(|error| panic!("{name}: {error}"));
            // The claims apply only to the scenario's original delivery guarantee.
            scenario.claims.clear();
            let scenario = Arc::new(scenario);
            for seed in seeds.clone() {
                let report = execute(&scenario, seed);
                assert_eq!(report.verdict, Verdict::Held, "{name} {mode} {seed}: {report:?}");
            }
        }
    }
}

#[test]
fn settings_incompatible_with_the_guarantee_are_rejected() {
    let table = [
        (
            ["app.0.delivery=exactly-once", "app.0.workers=4"],
            "--set: app[0].workers: exactly-once processes records one at a time; remove the key",
        ),
        (
            ["app.0.delivery=at-least-once", "app.0.changelog=handled"],
            "--set: app[0].changelog: a changelog requires exactly-once delivery; \
             set delivery = \"exactly-once\", or changelog = \"none\"",
        ),
    ];
    for (set, message) in table {
        let set = set.map(str::to_owned);
        let error = load("tickets", &set).expect_err(message);
        assert_eq!(error.to_string(), message);
    }
}
