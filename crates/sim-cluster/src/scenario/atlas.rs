//! Reads how many servers faults may take away at a time, so that the others can go on.

use super::read::{Table, u32_of};
use super::require::{Requirement, requirements};
use super::servers::Servers;
use super::text::Error;
use super::topics::Topic;
use super::workload::WorkloadSettings;

/// How many servers faults may take away at a time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Atlas {
    /// Off: there is no limit, and only safety is checked. None: on, or what a swarm draws.
    pub on: Option<bool>,
    /// Brokers that may be away (down, paused, cut off) at the same time.
    pub brokers: u32,
    /// Controllers that may be away at the same time.
    pub controllers: u32,
    /// What a run has to have done, besides, if its faults keep to the limit.
    pub require: Vec<Requirement>,
}

/// Reads `[atlas]`.
pub(super) fn atlas(
    root: &mut Table<'_>,
    cluster: &Servers,
    topics: &[Topic],
    workload: &WorkloadSettings,
) -> Result<Atlas, Error> {
    // By default, so many brokers may be away that each topic still takes writes, but at least one.
    let spare = |topic: &Topic| {
        let name = "min.insync.replicas";
        let given = topic.config.iter().find(|(known, _)| **known == *name);
        let min: u32 = given.and_then(|(_, value)| value.parse().ok()).unwrap_or(1);
        topic.replication_factor - min.clamp(1, topic.replication_factor)
    };
    let mut atlas = Atlas {
        on: None,
        brokers: topics.iter().map(spare).min().unwrap_or(0).max(1),
        controllers: (cluster.controllers - 1) / 2,
        require: Vec::new(),
    };
    let Some(mut table) = root.table("atlas")? else { return Ok(atlas) };
    atlas.on = table.boolean("on")?;
    let place = table.place_of("require");
    let (require, limits) = requirements(&mut table, workload)?;
    if let Some(limit) = limits.first() {
        let what = format!("{} <= {} here", limit.name, limit.at_most);
        return Err(table.error(
            "require",
            place,
            what,
            "what may not happen holds for every run: move it to the first `require`",
        ));
    }
    atlas.require = require;
    if let Some(brokers) = table.number("brokers", 0, 99)? {
        atlas.brokers = u32_of(brokers);
    }
    if let Some(controllers) = table.number("controllers", 0, 9)? {
        atlas.controllers = u32_of(controllers);
    }
    table.end()?;
    Ok(atlas)
}
