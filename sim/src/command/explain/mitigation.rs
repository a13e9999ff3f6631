//! Finds settings that prevent a failure.

use std::sync::Arc;

use crate::command::execute;
use crate::run::{Recording, Run, Verdict};
use crate::scenario::Scenario;

/// Candidate settings, each with the first letters of the check codes that it addresses. For other
/// checks, a setting could only hide the failure by changing the timing.
const SETTINGS: [(&[&str], &str); 12] = [
    (&["producer.acks=all"], "S"),
    (&["topic.min.insync.replicas=2"], "SR"),
    (&["producer.acks=all", "topic.min.insync.replicas=2"], "S"),
    (&["producer.enable.idempotence=true"], "SP"),
    (&["topic.unclean.leader.election.enable=false"], "SR"),
    (&["consumer.isolation.level=read_committed"], "S"),
    (&["transaction.protocol=2"], "T"),
    (&["app.0.delivery=exactly-once"], "SA"),
    (&["app.0.design=atomic-apply"], "L"),
    (&["group.commit=sync"], "SA"),
    (&["consumer.auto.offset.reset=earliest"], "S"),
    (&["broker.offsets.topic.replication.factor=3"], "S"),
];
/// The number of other timings with which a setting must also hold, to rule out chance.
const DELAYS: u64 = 6;

/// Returns the settings, as `--set` flags, with which the shrunk run has no violation and the
/// original run holds.
pub fn mitigations(small: &Recording, whole: &Recording, code: &str) -> Vec<String> {
    let mut found: Vec<&[&str]> = Vec::new();
    for (set, _) in SETTINGS.iter().filter(|(_, letters)| code.starts_with(|c| letters.contains(c)))
    {
        let with = |run: &Recording| {
            let overrides = run.overrides.iter().cloned().chain(set.iter().map(|it| (*it).into()));
            Recording { overrides: overrides.collect(), ..run.clone() }
        };
        let holds = |run: Result<Run, _>| run.is_ok_and(|run| !execute::finish(run).is_red());
        let Recording { file, text, overrides, seed, .. } = with(whole);
        let fresh = Scenario::parse(&file, &text, &overrides);
        let mut delays = std::iter::once(None).chain((0..DELAYS).map(Some));
        let is_known = found.iter().any(|less| less.iter().all(|one| set.contains(one)));
        if !is_known
            && delays.all(|delays| holds(Run::replaying(with(small), delays)))
            && fresh.is_ok_and(|it| execute(&Arc::new(it), seed).verdict == Verdict::Held)
        {
            found.push(set);
        }
    }
    found.iter().map(|set| format!("--set {}", set.join(" --set "))).collect()
}
