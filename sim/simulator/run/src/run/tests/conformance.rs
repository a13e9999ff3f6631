//! Tests that each conformance check can fail, either with a zoo bug or when the reference model
//! gets different settings than the processes. `reports/mutation.md` lists how many mutants each
//! check kills.

use std::sync::Arc;

use seedlog::time::Duration;
use seedlog_cluster::scenario::Scenario;

use crate::run::Run;

fn load(name: &str, set: &[&str]) -> Arc<Scenario> {
    let file = format!("{}/../../../scenarios/{name}.toml", env!("CARGO_MANIFEST_DIR"));
    let set: Vec<String> =
        set.iter().chain(&["conformance=true"]).map(ToString::to_string).collect();
    Arc::new(Scenario::load(file.as_ref(), &set).unwrap_or_else(|error| panic!("{error}")))
}

fn broken(mut run: Run) -> Option<&'static str> {
    run.finish_all();
    run.report().findings.first().map(|finding| finding.property.code())
}

#[test]
fn a_bug_fails_a_conformance_check_before_it_does_harm() {
    for (bug, rule) in [
        ("lso-off-by-one", "D3"),
        ("isr-join-no-leso", "D4"),
        ("producer-state-not-replicated", "D5"),
        ("kraft-vote-not-durable", "D7"),
        ("alter-partition-no-cas", "D8"),
    ] {
        let run = |set| Run::new(&load(&format!("zoo/{bug}"), set), 1, true);
        assert_eq!(broken(run(&[])), Some(rule), "{bug}");
        assert_eq!(broken(run(&["defects=none"])), None, "{bug}");
    }
}

#[test]
fn a_process_that_ignores_a_setting_fails_a_conformance_check() {
    type Change = fn(&mut Scenario);
    let table: [(&str, &[&str], Change); 5] = [
        ("D1", &["broker.offsets.commit.timeout.ms=9000"], |it| {
            it.broker.offsets_commit_timeout = Duration::ZERO
        }),
        ("D6", &["broker.replica.high.watermark.checkpoint.interval.ms=9000"], |it| {
            it.broker.high_watermark_checkpoint_interval = Duration::ZERO
        }),
        ("D9", &["producer.linger.ms=1000"], |it| it.producer.batch_size = 1),
        ("D10", &[], |it| it.phases.stabilization = Duration::ZERO),
        ("D11", &["consumer.group.protocol=consumer"], |it| {
            it.broker.group_consumer_session_timeout = Duration::ZERO
        }),
    ];
    for (rule, set, change) in table {
        let scenario = load("swarm_groups", set);
        let first = (0..20).find_map(|seed| {
            let mut run = Run::new(&scenario, seed, true);
            change(run.watch.conformance.as_mut()?.scenario_mut());
            broken(run)
        });
        assert_eq!(first, Some(rule));
    }
}

#[test]
fn a_member_that_never_pauses_between_heartbeats_is_a_flood() {
    let set = [
        "consumer.heartbeat.interval.ms=1",
        "consumer.group.protocol=classic",
        "network.delay=100us",
    ];
    assert_eq!(broken(Run::new(&load("swarm_groups", &set), 1, true)), Some("D2"));
}
