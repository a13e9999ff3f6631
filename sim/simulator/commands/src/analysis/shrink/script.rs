//! Converts a recorded run to an initial script that performs the same actions at the same times.

use std::collections::BTreeMap;

use seedlog::client::producer::partitioner::partition_of_key;
use seedlog::time::Duration;

use super::draft::{Draft, Step, quoted};
use super::recorded::replay;
use crate::analysis::execute;
use crate::run::{Phase, Recording, Run};
use crate::scenario::Error;
use crate::scenario::script::{Action, NodeExpr};
use crate::world::{Chance, DecisionId, Subject};

/// Extra time at the end of the script, because other seeds can fail slightly later.
const EXTRA_TIME: Duration = Duration::from_secs(10);

/// Returns the scenario of a recorded run, with the values that its seed drew written out.
///
/// # Errors
/// Fails if the recorded scenario cannot be parsed.
pub fn drawn(small: &Recording) -> Result<Draft, Error> {
    let apps = small.scenario()?.apps.len();
    let drawn = small.drawn.iter().flat_map(|(key, value)| match key.strip_prefix("app.") {
        Some(key) => (0..apps).map(|app| format!("app.{app}.{key}={value}")).collect(),
        None => vec![format!("{key}={value}")],
    });
    let overrides: Vec<String> = small.overrides.iter().cloned().chain(drawn).collect();
    let mut draft = Draft::parse(&small.file, &small.text, &overrides)?;
    draft.tables.retain(|table| table.name != "draw");
    Ok(draft)
}

/// Returns the scenario of a recorded run, with its random actions replaced by a script.
///
/// # Errors
/// Fails if the recorded scenario cannot be parsed.
pub fn scripted(small: &Recording) -> Result<Draft, Error> {
    let mut run = replay(small.clone());
    let _ = execute::advance(&mut run, |run| matches!(run.phase(), Phase::Boot { .. }));
    let mut draft = drawn(small)?;
    remove_randomness(&mut draft, small, &run);
    let mut since = run.world.now();
    let mut sends = BTreeMap::new();
    let _ = execute::advance(&mut run, |run| matches!(run.phase(), Phase::Safety { .. }));
    let end = run.world.now();
    for (at, action) in small.decisions.iter().filter(|(at, _)| *at <= end) {
        let acts = vec![routed(action, small, &run, &mut sends).to_string()];
        draft.steps.push(Step { acts, ..Step::waiting(at.since(since)) });
        since = *at;
    }
    // The end of a script heals all faults. If the violation occurs only after healing, end on
    // time.
    let more =
        if matches!(run.phase(), Phase::Liveness { .. }) { Duration::ZERO } else { EXTRA_TIME };
    Ok(draft.with(|draft| draft.steps.push(Step::waiting(end.since(since) + more))))
}

/// Removes the random faults and workload, and the requirements that depend on them.
fn remove_randomness(draft: &mut Draft, small: &Recording, run: &Run) {
    draft.tables.retain(|table| !["fault", "fault-budget"].contains(&&*table.name));
    draft.tables[0].remove(&["aim", "aim-early-commits", "swarm", "require"]);
    let limits = run.scenario.limits.iter().map(|it| format!("{} <= {}", it.name, it.at_most));
    let limits: Vec<String> = limits.map(|limit| quoted(&limit)).collect();
    if !limits.is_empty() {
        draft.tables[0].set("require", &format!("[{}]", limits.join(", ")));
    }
    if !small.has_fault_budget {
        draft.set("fault-budget", "on", "false");
    }
    for network in draft.tables.iter_mut().filter(|table| table.name == "network") {
        network.keys.retain(|(key, _)| key == "delay");
    }
    // Message faults that no script action can express stay random.
    for (_, chance) in small.chances.iter().filter(|(it, _)| it.subject.is_of_messages()) {
        let (key, ratio) = match chance {
            Chance::Numbers(_) => ("ghost", "1/1"),
            Chance::MessageFaults(it) if it.copy_after.is_some() => ("duplicate", "1/10"),
            Chance::MessageFaults(it) if it.is_lost => ("loss", "1/100"),
            Chance::MessageFaults(it) if it.late > 0 => ("reorder", "1/100"),
            Chance::MessageFaults(_) => ("reset", "1/100"),
        };
        draft.set("network", key, &quoted(ratio));
    }
    match run.scenario.transactions {
        // Only automatic producers initialize their IDs and restart their clients by themselves.
        Some(_) => draft.steps.push(Step { acts: vec!["workload off".into()], ..Step::default() }),
        None => draft.set("workload", "automatic", "false"),
    }
}

/// Adds to a send the partition that its key mapped to.
fn routed(action: &Action, small: &Recording, run: &Run, sends: &mut BTreeMap<u32, u64>) -> Action {
    let Action::Send(NodeExpr::Who(process), topic, None, records) = action else {
        return action.clone();
    };
    let number = sends.entry(process.number).or_default();
    *number += 1;
    let subject = Subject::Send(run.cluster.process(*process));
    let drawn = match small.chances.get(&DecisionId { subject, number: *number }) {
        Some(Chance::Numbers(numbers)) => numbers.first(),
        Some(Chance::MessageFaults(_)) | None => None,
    };
    let partitions = run.scenario.topics.iter().find(|known| known.name == *topic);
    let partition = drawn.zip(partitions).filter(|_| run.scenario.workload.keys > 0);
    let partition = partition.map(|(key, topic)| {
        let count = i32::try_from(topic.partitions).expect("the partition count fits i32");
        partition_of_key(format!("p{}-{key}", process.number).as_bytes(), count)
    });
    Action::Send(NodeExpr::Who(*process), topic.clone(), partition, *records)
}
