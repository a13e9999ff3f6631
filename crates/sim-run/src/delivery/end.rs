//! What the account has to know about the run at its end.

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::config::ConsumerConfig;
use seedlog::ids::{Offset, PartitionId};
use seedlog::time::{Duration, Instant};
use seedlog_sim_check::{Checkers, Found};
use seedlog_sim_cluster::scenario::Scenario;
use seedlog_sim_cluster::scenario::claims::Harm;
use seedlog_sim_world::ProcessId;

use super::{Account, Statement, TopicPartition};

/// A name such as `group.instance.id` that several clients share, so that they fence each other.
pub struct Shared {
    pub setting: &'static str,
    pub name: Arc<str>,
    pub clients: Vec<String>,
    /// How often one of them was fenced.
    pub times: u64,
}

pub struct EndOfRun<'a> {
    pub scenario: &'a Scenario,
    pub checkers: &'a Checkers,
    pub now: Instant,
    /// How far a group has committed a partition.
    pub committed: &'a dyn Fn(&Arc<str>, &TopicPartition) -> Option<Offset>,
    /// The brokers that have a partition.
    pub replicas: &'a dyn Fn(PartitionId) -> Vec<ProcessId>,
    /// Whether a process is a broker or a controller.
    pub is_server: &'a dyn Fn(ProcessId) -> bool,
    /// Producers with a send that has no answer, and since when.
    pub waiting: BTreeMap<Arc<str>, Instant>,
    pub fenced: Vec<Shared>,
    /// Whether the network lost, delayed or cut anything.
    pub network: bool,
    /// Whether anybody deleted records.
    pub trimmed: bool,
    /// Whether a replica led that was neither in sync nor eligible.
    pub unclean: bool,
    /// The lowest limit of the scenario's `blocked` claims.
    pub least: Duration,
}

impl EndOfRun<'_> {
    /// The settings of a group's members.
    pub(super) fn consumer_of(&self, group: &str) -> &ConsumerConfig {
        let mut apps = self.scenario.apps.iter();
        let app = apps.find(|app| &*app.group == group);
        app.map_or(&self.scenario.consumer, |app| &app.consumer)
    }
}

impl Account {
    /// What happened to records, the worst first. Empty if nothing did.
    #[must_use]
    pub fn statements(&self, end: &EndOfRun<'_>) -> Vec<Statement> {
        let places = self.written.parts.keys();
        let found = places.filter_map(|place| {
            let found = end.checkers.found(self.id(place)?)?;
            Some((place.clone(), found))
        });
        let found: BTreeMap<TopicPartition, Found> = found.collect();
        let mut statements = self.lost(end, &found);
        statements.extend(self.given_up(end));
        statements.extend(self.skipped(end, &found));
        statements.extend(self.repeated(end));
        statements.extend(self.without_offsets(end, &found));
        statements.extend(self.misplaced(end));
        statements.extend(end.fenced.iter().map(fenced));
        statements.extend(self.blocked(end, &found));
        statements
    }
}

fn fenced(shared: &Shared) -> Statement {
    let Shared { setting, name, clients, times } = shared;
    let clients = clients.join(" and ");
    Statement {
        harm: Harm::Fenced,
        topic: None,
        group: None,
        count: *times,
        at: None,
        what: format!("{clients} fence each other, {times} times"),
        why: format!(
            "they share the {setting} {name:?}, and each that starts shuts the others out"
        ),
        cure: format!("a {setting} of its own for each client"),
    }
}
