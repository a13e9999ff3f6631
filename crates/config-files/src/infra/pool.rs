//! Combines groups of equal nodes into one cluster.

use std::collections::BTreeSet;

use seedlog_text::is_listed;

use crate::delivery::may_affect_delivery;
use crate::found::Found;
use crate::location::Location;
use crate::model::{Brokers, Edit, Origin, Scope, Value};
use crate::text::starts_with_any;

/// The topic defaults that a KRaft controller takes from its own configuration.
const CONTROLLER_SETTINGS: &str =
    "default.replication.factor min.insync.replicas unclean.leader.election.enable";

/// Nodes with the same configuration.
pub struct Pool {
    pub found: Found,
    pub count: Option<u32>,
    pub origin: Origin,
    pub is_broker: bool,
    pub ephemeral: Option<Edit>,
}

fn default_of(name: &str) -> Option<Value> {
    let text = if name.ends_with(".enable") { "false" } else { "1" };
    is_listed(CONTROLLER_SETTINGS, name).then(|| Value::Text(text.into()))
}

/// Adds the nodes and their settings to a cluster.
pub fn combine(pools: &[Pool], has_racks: bool, cluster: &mut Found) {
    let running = || pools.iter().filter(|it| it.count != Some(0));
    let brokers: Vec<&Pool> = running().filter(|it| it.is_broker).collect();
    let Some(first) = brokers.first().copied().or(pools.first()) else { return };
    if brokers.is_empty() {
        cluster.unread(&first.origin, "replicas", "includes no broker; add the brokers' file");
    }
    let is_ephemeral = brokers.iter().all(|it| it.ephemeral.is_some());
    for pool in running() {
        cluster.names.push(pool.found.file.to_string());
        cluster.names.extend_from_slice(&pool.found.names);
        cluster.notes.extend_from_slice(&pool.found.notes);
        if pool.ephemeral.is_some() && !is_ephemeral {
            let reason = "is ephemeral on only some nodes, which is not simulated";
            cluster.unread(&pool.origin, "storage", reason);
        }
        for (key @ (_, name), (value, location)) in &pool.found.settings {
            let is_relevant = if pool.is_broker {
                may_affect_delivery(name) || starts_with_any(name, "log.ret log.clean log.flush")
            } else {
                is_listed(CONTROLLER_SETTINGS, name)
            };
            let others = || brokers.iter().map(|it| it.found.settings.get(key));
            let default = default_of(name);
            let mut values =
                others().map(|other| other.map(|(value, _)| value).or(default.as_ref()));
            if is_relevant && values.any(|other| other != Some(value)) {
                cluster.unread(&location.origin, name, "differs between the nodes of the cluster");
            }
            if pool.is_broker && !cluster.settings.contains_key(key) {
                // Replacing a line is enough only if every broker uses that line.
                let is_shared =
                    others().all(|it| it.is_some_and(|(_, it)| it.origin == location.origin));
                let location = if is_shared {
                    location.clone()
                } else {
                    Location::of(location.origin.clone())
                };
                cluster.settings.insert(key.clone(), (value.clone(), location));
            }
        }
    }
    combine_additions(&brokers, cluster);
    let total = brokers.iter().try_fold(0_u32, |sum, it| Some(sum.saturating_add(it.count?)));
    let count = total.filter(|sum| *sum > 0);
    let racks: BTreeSet<_> =
        brokers.iter().filter_map(|it| it.found.text(&Scope::Broker, "broker.rack")).collect();
    let mut ephemeral = first.ephemeral.clone().filter(|_| is_ephemeral);
    if let Some(edit) = ephemeral.as_mut().filter(|_| brokers.len() > 1) {
        edit.text.push_str("  # for every broker");
    }
    cluster.brokers = Some(Brokers { count, has_racks: has_racks || racks.len() > 1, ephemeral });
}

/// Adds an addition that names the mapping of every broker.
fn combine_additions(brokers: &[&Pool], cluster: &mut Found) {
    let additions = || brokers.iter().filter_map(|it| it.found.additions.first());
    let Some(mut combined) = additions().next().cloned() else { return };
    let paths = additions().map(|it| match it.file == combined.file {
        true => it.under.clone(),
        false => format!("{} in {}", it.under, it.file),
    });
    let mut paths: Vec<String> = paths.collect();
    paths.dedup();
    combined.under = paths.join(" and ");
    cluster.additions.push(combined);
}
