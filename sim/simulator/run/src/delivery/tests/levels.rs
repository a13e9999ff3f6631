//! Tests that no valid configuration violates Kafka's guarantees, at whichever level it is set.

use std::ops::Range;
use std::sync::Arc;

use seedlog::rng::Rng;
use seedlog_cluster::scenario::Scenario;

use crate::execute::execute;
use crate::print;

/// Topic settings, with their broker synonyms and some values.
const TOPIC: [(&str, &str, &[&str]); 8] = [
    ("min.insync.replicas", "min.insync.replicas", &["1", "2", "2", "3"]),
    ("unclean.leader.election.enable", "unclean.leader.election.enable", &["true", "false"]),
    ("retention.ms", "log.retention.ms", &["8000", "-1"]),
    ("retention.bytes", "log.retention.bytes", &["4000", "-1"]),
    ("segment.ms", "log.roll.ms", &["2000"]),
    ("cleanup.policy", "log.cleanup.policy", &["compact", "delete"]),
    ("delete.retention.ms", "log.cleaner.delete.retention.ms", &["1000"]),
    ("flush.messages", "log.flush.interval.messages", &["1", "10"]),
];

/// Other keys, of which each case sets about half.
const OTHERS: [(&str, &[&str]); 13] = [
    ("client", &["java", "librdkafka", "sarama", "kafkajs"]),
    ("producer.acks", &["0", "1", "all"]),
    ("producer.enable.idempotence", &["false"]),
    ("producer.retries", &["0", "3"]),
    ("consumer.auto.offset.reset", &["earliest", "latest"]),
    ("consumer.isolation.level", &["read_committed", "read_uncommitted"]),
    ("group.commit", &["auto", "sync", "async"]),
    ("broker.offsets.topic.replication.factor", &["1", "2"]),
    ("broker.replica.lag.time.max.ms", &["3000"]),
    ("controller.eligible.leader.replicas.enable", &["true", "false"]),
    ("topics.0.replication-factor", &["1", "2", "3"]),
    ("topics.0.partitions", &["2"]),
    ("fault-budget.on", &["true", "false"]),
];

const FAULTS: [&str; 7] = ["crash", "power", "shutdown", "isolate", "pause", "wipe", "strand"];

/// Draws the `--set` arguments of one case.
fn draw(rng: &mut Rng) -> Vec<String> {
    let mut set = Vec::new();
    let mut actions = Vec::new();
    for (index, (name, synonym, values)) in TOPIC.into_iter().enumerate() {
        // The controller acts only on the first two settings.
        let controller = (index < 2).then(|| format!("controller.{synonym}"));
        let keys = [format!("topic.{name}"), format!("topics.0.config.{name}")];
        let levels = keys.into_iter().map(|key| (key, 6)).chain([(format!("broker.{synonym}"), 2)]);
        for (key, odds) in levels.chain(controller.map(|key| (key, 4))) {
            if rng.chance(1, odds) {
                set.push(format!("{key}={}", rng.pick(values)));
            }
        }
        if rng.chance(1, 8) {
            actions.push(format!("set orders {name} {}", rng.pick(values)));
        }
    }
    for (key, values) in OTHERS {
        if rng.chance(1, 2) {
            set.push(format!("{key}={}", rng.pick(values)));
        }
    }
    set.extend([0, 1].map(|index| format!("fault.{index}.kind={}", rng.pick(&FAULTS))));
    set.push(format!("step.0.do={actions:?}"));
    set
}

const SCENARIO: &str = r#"# No valid configuration violates a guarantee.
broker.log.retention.check.interval.ms = 3000
workload = { consumers = 2, every = "100ms..200ms" }
group.members = 1
step = [{ after = "10s" }, { after = "25s" }]
fault = [
  { kind = "crash", target = "leader", every = "2s..6s", for = "2s..14s" },
  { kind = "crash", target = "broker", every = "2s..6s", for = "2s..14s" },
]
"#;

fn assert_no_violation(cases: Range<u64>) {
    let violations = cases.filter_map(|case| {
        let set = draw(&mut Rng::from_number(case));
        let scenario = Scenario::parse("levels.toml", SCENARIO, &set);
        let scenario = scenario.unwrap_or_else(|error| panic!("{set:?}: {error}"));
        let report = execute(&Arc::new(scenario), case);
        // Every suggested fix must be valid as well.
        for fix in report.statements.iter().flat_map(|statement| &statement.fixes) {
            let fixed = Scenario::parse("levels.toml", SCENARIO, &[&set[..], &fix.set].concat());
            assert!(fixed.is_ok(), "{set:?} {fix:?}: {fixed:?}");
        }
        report.is_red().then(|| print::report(&report, &[]))
    });
    let violations: Vec<String> = violations.collect();
    assert!(violations.is_empty(), "{}", violations.concat());
}

#[test]
fn valid_configurations_violate_no_guarantee() {
    assert_no_violation(0..16);
}

#[test]
#[ignore = "takes a minute; run after changing checkers or how settings are read"]
fn many_valid_configurations_violate_no_guarantee() {
    assert_no_violation(16..400);
}
