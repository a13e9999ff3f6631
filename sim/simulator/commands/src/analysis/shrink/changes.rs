//! Compares a shrunk scenario with the original: what must stay the same, and what has changed.

use std::collections::BTreeMap;

use super::draft::{Draft, Table, begun_hold, verb};
use super::reliable::is_fault;
use super::script;
use crate::run::Recording;
use crate::scenario::Error;
use crate::scenario::script::ActionClass;

/// The tables that describe the test instead of the system under test.
const TEST_TABLES: [&str; 6] = ["workload", "network", "disk", "clock", "phases", "fault-budget"];

/// Returns whether two drafts have the same cluster, topics, clients, settings and claims.
pub fn have_same_settings(one: &Draft, other: &Draft) -> bool {
    let settings = |draft: &Draft| {
        let mut tables = draft.tables.clone();
        tables[0].remove(&["require", "conformance"]);
        tables.retain(|table| !TEST_TABLES.contains(&&*table.name));
        // The first is Kafka's `max.poll.records`. The second decides whether the cluster heals.
        let keys = [draft.get("workload", "poll-records"), draft.get("fault-budget", "on")];
        (tables, keys.map(|value| value.map(str::to_owned)))
    };
    settings(one) == settings(other)
}

/// Returns whether `to` has more faults of some kind than `from`.
pub fn adds_fault(from: &Draft, to: &Draft) -> bool {
    let count = |draft: &Draft, of: &str| draft.acts().filter(|act| kind(act) == kind(of)).count();
    to.acts().any(|act| is_fault(act) && count(to, act) > count(from, act))
}

fn kind(act: &str) -> &str {
    // The holds that the search adds are named `late`.
    if begun_hold(act) == Some("late") { "added hold" } else { verb(act) }
}

/// The differences between a run and its shrunk form, apart from removed faults and operations.
#[derive(Default)]
pub struct Changes {
    /// The script actions that inject a fault that the original run does not have.
    pub added_faults: Vec<String>,
    keys: Vec<String>,
}

impl Changes {
    /// # Errors
    /// Fails if a recorded scenario cannot be parsed.
    pub fn between(whole: &Recording, small: &Recording) -> Result<Changes, Error> {
        if whole.text == small.text {
            return Ok(Changes::default());
        }
        let added_faults = added_faults(whole, small)?;
        let before = tables(whole)?;
        let after = tables(small)?;
        let mut keys = Vec::new();
        for (name, old) in &before {
            let Some(new) = after.get(name) else {
                if !old.keys.is_empty() || !TEST_TABLES.contains(&&**name) {
                    keys.push(format!("removed [{name}]"));
                }
                continue;
            };
            let removed = old.keys.iter().filter(|(key, _)| new.get(key).is_none());
            keys.extend(removed.map(|(key, _)| format!("removed {}", dotted(name, key))));
        }
        for (name, new) in &after {
            for (key, value) in &new.keys {
                let set = format!("set {} = {value}", dotted(name, key));
                match before.get(name).and_then(|old| old.get(key)) {
                    None => keys.push(set),
                    Some(old) if old != value => keys.push(format!("{set} (was {old})")),
                    Some(_) => {}
                }
            }
        }
        Ok(Changes { added_faults, keys })
    }

    /// Describes each change.
    pub fn list(&self) -> Vec<String> {
        let added = self.added_faults.iter().map(|act| format!("added the fault `{act}`"));
        added.chain(self.keys.iter().cloned()).collect()
    }
}

fn dotted(table: &str, key: &str) -> String {
    if table.is_empty() { key.to_owned() } else { format!("{table}.{key}") }
}

/// Returns the tables of a run by name, without the keys that a script replaces.
fn tables(recording: &Recording) -> Result<BTreeMap<String, Table>, Error> {
    let mut tables = BTreeMap::new();
    for mut table in script::drawn(recording)?.tables {
        match &*table.name {
            "fault" | "fault-budget" => continue,
            "" => table.remove(&["aim", "aim-early-commits", "swarm", "require"]),
            "network" => table.keys.retain(|(key, _)| key == "delay"),
            "phases" => table.remove(&["safety"]),
            "workload" => table.remove(&["automatic"]),
            _ => {}
        }
        let label = table.get("name").or(table.get("kind")).filter(|_| table.is_array_item);
        let name = match label {
            Some(label) => dotted(&table.name, label.trim_matches('"')),
            None => table.name.clone(),
        };
        tables.insert(name, table);
    }
    if !recording.has_fault_budget {
        let keys = vec![("on".into(), "false".into())];
        tables.insert("fault-budget".into(), Table { keys, ..Table::default() });
    }
    Ok(tables)
}

/// Returns the faults of `small` that exceed the number of faults of their kind in `whole`.
fn added_faults(whole: &Recording, small: &Recording) -> Result<Vec<String>, Error> {
    // The faults of single messages become holds and resets.
    let messages = whole.chances.keys().filter(|id| id.subject.is_of_messages()).count();
    let mut left: BTreeMap<String, usize> =
        ["hold", "reset"].map(|it| (it.into(), messages)).into();
    for act in faults(whole)? {
        *left.entry(kind(&act).into()).or_default() += 1;
    }
    let mut added = faults(small)?;
    added.retain(|act| {
        let left = left.entry(kind(act).into()).or_default();
        std::mem::replace(left, left.saturating_sub(1)) == 0
    });
    Ok(added)
}

/// Returns the faults in the script and in the decisions of a run, as script actions.
fn faults(recording: &Recording) -> Result<Vec<String>, Error> {
    let scenario = recording.scenario()?;
    let scripted = scenario.steps.iter().flat_map(|step| &step.act).map(|act| &act.what);
    let all = scripted.chain(recording.decisions.iter().map(|(_, act)| act));
    Ok(all.filter(|act| act.doing() == ActionClass::Fault).map(ToString::to_string).collect())
}
