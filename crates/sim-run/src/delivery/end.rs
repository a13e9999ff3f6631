//! The end-of-run state that the delivery report needs.

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::config::ConsumerConfig;
use seedlog::ids::{Offset, PartitionId};
use seedlog::time::{Duration, Instant};
use seedlog_sim_check::{Checkers, ReadableRecords};
use seedlog_sim_cluster::scenario::Scenario;
use seedlog_sim_cluster::scenario::claims::ClaimKind;
use seedlog_sim_world::ProcessId;

use super::{DeliveryReport, Statement, TopicPartition};

/// An ID such as `group.instance.id` that several clients share, so that they fence each other.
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
    /// Returns a group's committed offset for a partition.
    pub committed: &'a dyn Fn(&Arc<str>, &TopicPartition) -> Option<Offset>,
    /// Returns the brokers that host a partition.
    pub replicas: &'a dyn Fn(PartitionId) -> Vec<ProcessId>,
    /// Returns whether a process is a broker or a controller.
    pub is_server: &'a dyn Fn(ProcessId) -> bool,
    /// The producers with a pending send, and when they started waiting.
    pub waiting: BTreeMap<Arc<str>, Instant>,
    pub fenced: Vec<Shared>,
    /// Whether the network lost, delayed or blocked any message.
    pub network: bool,
    /// Whether a DeleteRecords request deleted any records.
    pub trimmed: bool,
    /// Whether an unclean leader election occurred.
    pub unclean: bool,
    /// The lowest limit of the scenario's `blocked` claims.
    pub least: Duration,
}

impl EndOfRun<'_> {
    /// Returns the consumer settings of a group's members.
    pub(super) fn consumer_of(&self, group: &str) -> &ConsumerConfig {
        let mut apps = self.scenario.apps.iter();
        let app = apps.find(|app| &*app.group == group);
        app.map_or(&self.scenario.consumer, |app| &app.consumer)
    }
}

impl DeliveryReport {
    /// Returns what happened to the records, most severe first. Empty if there were no problems.
    #[must_use]
    pub fn statements(&self, end: &EndOfRun<'_>) -> Vec<Statement> {
        let places = self.written.parts.keys();
        let found = places.filter_map(|place| {
            let found = end.checkers.found(self.id(place)?)?;
            Some((place.clone(), found))
        });
        let found: BTreeMap<TopicPartition, ReadableRecords> = found.collect();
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
        harm: ClaimKind::Fenced,
        topic: None,
        group: None,
        count: *times,
        at: None,
        what: format!("{clients} fenced each other {times} times"),
        why: format!(
            "they share the {setting} {name:?}, so each one that starts fences the others"
        ),
        cure: format!("give each client a unique {setting}"),
        cause: "",
        fixes: Vec::new(),
    }
}
