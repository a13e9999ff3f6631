//! Tests that a run's memory use stops growing once retention starts to delete records.

use std::path::Path;

use seedlog::time::{Duration, Instant};
use seedlog_sim::bench::Footprint;
use seedlog_sim::run::Run;
use seedlog_sim::scenario::Scenario;

/// The start of the steady state. By then, retention deletes records as fast as they arrive, and
/// the first crashes have shown how much is kept for offline replicas.
const STEADY_STATE: Duration = Duration::from_secs(180);

/// Returns the peak footprint before and after [`STEADY_STATE`].
fn peaks(overrides: &[&str]) -> (Footprint, Footprint) {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/broker_failover.toml");
    let overrides: Vec<String> = overrides.iter().copied().map(String::from).collect();
    let scenario = Scenario::load(Path::new(file), &overrides).expect("the scenario is valid");
    let mut run = Run::new(&scenario.into(), 42, true);
    let mut early = Footprint::default();
    let mut late = Footprint::default();
    let mut next = Instant::ZERO;
    while run.step() {
        let now = run.world.now();
        if now >= next {
            next = now + Duration::from_secs(1);
            let peak = if now < Instant::ZERO + STEADY_STATE { &mut early } else { &mut late };
            *peak = peak.max(Footprint::of(&run));
        }
    }
    assert!(run.world.now() > Instant::ZERO + Duration::from_secs(600), "the run ended early");
    (early, late)
}

fn grown(early: Footprint, late: Footprint) -> Vec<String> {
    let pairs = early.counts().into_iter().zip(late.counts());
    let grown = pairs.filter(|((_, early), (_, late))| *late > early + early / 2);
    grown.map(|((name, early), (_, late))| format!("{name}: {early}, later {late}")).collect()
}

#[test]
fn footprint_is_stable_from_three_to_ten_minutes() {
    let short = ["topic.retention.bytes=4096", "topic.segment.bytes=4096"];
    let (early, late) = peaks(&[&["phases.safety=600s"], &short[..]].concat());
    assert_eq!(grown(early, late), Vec::<String>::new(), "{early:?} {late:?}");
}

/// Shows that the test above can fail: without retention and snapshots, everything except
/// connections grows.
#[test]
fn footprint_grows_without_retention() {
    let (early, late) = peaks(&[
        "phases.safety=600s",
        "topic.retention.bytes=-1",
        "quorum.metadata.log.max.record.bytes.between.snapshots=1000000000",
    ]);
    let names = ["metadata_batches", "stored_batches", "ghost_batches", "known_records"];
    let grown = grown(early, late);
    for name in names {
        assert!(grown.iter().any(|line| line.starts_with(name)), "{name} in {grown:?}");
    }
}
