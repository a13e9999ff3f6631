//! All workloads and all checkers at once.

use std::sync::Arc;

use super::measure::Measure;
use crate::run::Run;
use crate::scenario::Scenario;

/// The benchmark scenario, embedded at build time.
const SCENARIO: &str = include_str!("everything.toml");
const SEED: u64 = 1;

pub(super) const NAME: &str = "everything/all-checkers";

/// Measures one complete run.
pub(super) fn run() -> Measure {
    let scenario = Scenario::parse("scenarios/everything.toml", SCENARIO, &[])
        .expect("the embedded scenario is valid");
    Measure::of_run(NAME, &mut Run::new(&Arc::new(scenario), SEED, true))
}
