//! Reads `[fault-budget]`.

use super::read::{Table, u32_of};
use super::require::{Requirement, requirements};
use super::servers::Servers;
use super::text::Error;
use super::topics::Topic;
use super::workload::WorkloadSettings;

/// How many servers faults may make unavailable at the same time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultBudget {
    /// Whether the budget applies. If not, faults are unlimited and only safety is checked. `None`
    /// means on, or drawn from the seed in a swarm.
    pub on: Option<bool>,
    /// Brokers that may be unavailable (down, paused or isolated) at the same time.
    pub brokers: u32,
    /// Controllers that may be unavailable at the same time.
    pub controllers: u32,
    /// Additional requirements for runs in which the budget applies.
    pub require: Vec<Requirement>,
}

/// Reads `[fault-budget]`.
pub(super) fn fault_budget(
    root: &mut Table<'_>,
    cluster: &Servers,
    topics: &[Topic],
    workload: &WorkloadSettings,
) -> Result<FaultBudget, Error> {
    // The default is the most brokers that every topic can lose and still accept writes, but at
    // least one.
    let spare = |topic: &Topic| {
        let name = "min.insync.replicas";
        let given = topic.config.iter().find(|(known, _)| **known == *name);
        let min: u32 = given.and_then(|(_, value)| value.parse().ok()).unwrap_or(1);
        topic.replication_factor - min.clamp(1, topic.replication_factor)
    };
    let brokers = topics.iter().map(spare).min().unwrap_or(0).max(1);
    let minority = (cluster.controllers - 1) / 2;
    let mut table = root.table_or_empty("fault-budget")?;
    let on = table.boolean("on")?;
    let (require, limits) = requirements(&mut table, workload)?;
    if let Some(limit) = limits.first() {
        let message =
            format!("the upper bound {} <= {} is not allowed here", limit.name, limit.at_most);
        let fix = "upper bounds apply to every run: move it to the top-level `require`";
        return Err(table.invalid("require", message, fix));
    }
    let brokers = table.number("brokers", 0, 99)?.map_or(brokers, u32_of);
    let controllers = table.number("controllers", 0, 9)?.map_or(minority, u32_of);
    table.end()?;
    Ok(FaultBudget { on, brokers, controllers, require })
}
