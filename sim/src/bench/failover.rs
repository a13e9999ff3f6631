//! Benchmarks of a full cluster: `broker_failover` at its default load, and forks of it.

use std::sync::Arc;

use seedlog::time::{Duration, Instant};

use super::footprint::Footprint;
use super::measure::{self, Measure};
use crate::run::Run;
use crate::scenario::Scenario;

/// The benchmark scenario, embedded at build time.
const SCENARIO: &str = include_str!("broker_failover.toml");
const SEED: u64 = 42;

/// When the world is forked: in the middle of the safety phase.
const FORK_AT: Duration = Duration::from_secs(30);
const FORKS: u32 = 1_000;

pub(super) const WITH_CHECKERS: &str = "broker_failover/all-checkers";
pub(super) const NO_CHECKERS: &str = "broker_failover/no-checkers";
pub(super) const FORK: &str = "broker_failover/1000-forks";

/// Runs of increasing length with all checkers, whose topics retain less than 30 seconds of
/// records. Memory use and the cost per event must not depend on the length.
pub(super) const LONG: [&str; 3] =
    ["broker_failover/for-60s", "broker_failover/for-600s", "broker_failover/for-2400s"];

fn begin(with_checkers: bool, overrides: &[String]) -> Run {
    let scenario = Scenario::parse("scenarios/broker_failover.toml", SCENARIO, overrides)
        .expect("the embedded scenario is valid");
    Run::new(&Arc::new(scenario), SEED, with_checkers)
}

/// Measures one complete run.
pub(super) fn run(with_checkers: bool) -> Measure {
    let name = if with_checkers { WITH_CHECKERS } else { NO_CHECKERS };
    Measure::of_run(name, &mut begin(with_checkers, &[]))
}

/// Measures one of the long runs.
pub(super) fn long(name: &str) -> Measure {
    let (_, length) = name.split_once("/for-").expect("the name contains the duration");
    let overrides = [
        format!("phases.safety={length}"),
        "topic.retention.bytes=8192".into(),
        "topic.segment.bytes=4096".into(),
    ];
    let mut run = begin(true, &overrides);
    let before = measure::rss_mib();
    let measure = Measure::of_run(name, &mut run);
    let grown = measure::difference(measure.peak_rss_mib, before);
    let counts = Footprint::of(&run).counts();
    let measure = measure.with("peak_rss_grown_mib", grown);
    counts.into_iter().fold(measure, |measure, (name, count)| measure.with(name, count))
}

/// Measures the time per fork and the total memory of many forks of a running world.
pub(super) fn fork() -> Measure {
    let mut run = begin(false, &[]);
    while run.world.now() < Instant::ZERO + FORK_AT && run.step() {}
    let batches = Footprint::of(&run).stored_batches;
    let before = measure::rss_mib();
    let mut forks = Vec::new();
    let measure = Measure::of(FORK, || {
        forks.extend((0..FORKS).map(|_| run.world.clone()));
        u64::from(FORKS)
    });
    let held = measure::rss_mib();
    let size = size_of_val(&run.world);
    let each = measure::per_event_us(&measure);
    measure
        .with("fork_us", each)
        .with("forks_mib", measure::difference(held, before))
        .with("stored_batches", batches)
        .with("world_bytes", size)
}
