//! The end-of-run state that the delivery report needs, and the report that results from it.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::config::{ConsumerConfig, TopicConfig};
use seedlog::ids::{NodeId, Offset, PartitionId};
use seedlog::metadata::LocalNode;
use seedlog::time::{Duration, Instant};
use seedlog_cluster::app::AppTable;
use seedlog_cluster::cluster::View;
use seedlog_cluster::scenario::claims::ClaimKind;
use seedlog_cluster::scenario::{GroupWork, Scenario};
use seedlog_invariants::{Checkers, ReadableRecords};
use seedlog_world::ProcessId;

use super::reason::Change;
use super::{DeliveryReport, Note, Reason, Statement, TopicPartition};
use crate::cause::Cause;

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
    pub view: View<'a>,
    pub now: Instant,
    /// Returns a group's committed offset for a partition.
    pub committed: &'a dyn Fn(&Arc<str>, &TopicPartition) -> Option<Offset>,
    /// Returns the brokers that host a partition.
    pub replicas: &'a dyn Fn(PartitionId) -> Vec<ProcessId>,
    /// Returns whether a process is a broker or a controller.
    pub is_server: &'a dyn Fn(ProcessId) -> bool,
    /// The brokers that never come back.
    pub gone: Vec<NodeId>,
    /// The producers with a pending send, and when they started waiting.
    pub waiting: BTreeMap<Arc<str>, Instant>,
    pub fenced: Vec<Shared>,
    /// Whether the network lost, delayed or blocked any message.
    pub network: bool,
    /// Whether a DeleteRecords request deleted any records.
    pub trimmed: bool,
    /// Whether an unclean leader election occurred.
    pub unclean: bool,
    /// Whether a feed sent any record again.
    pub resent: bool,
    /// The lowest limit of the scenario's `blocked` claims.
    pub least: Duration,
}

/// The records in each partition that was written to.
pub(super) type Logs = BTreeMap<TopicPartition, ReadableRecords>;

/// The delivery report of a run.
#[derive(Clone, Debug, Default)]
pub struct Summary {
    /// What happened to the records, most severe first. Empty if there were no problems.
    pub statements: Vec<Statement>,
    pub notes: Vec<Note>,
    /// The longest time without progress, however short.
    pub longest_stall: Duration,
    /// Why a claim of the scenario cannot be judged, if there is such a claim.
    pub unjudged: Option<String>,
    /// Why the members of the scenario's group prevent its progress, if they do.
    pub group_stall: Option<Reason>,
}

impl EndOfRun<'_> {
    /// Returns the application that is this group, and its index.
    pub(super) fn app_of(&self, group: &str) -> Option<(usize, &AppTable)> {
        let mut apps = self.scenario.apps.iter().map(|app| &**app).enumerate();
        apps.find(|(_, app)| &*app.group == group)
    }

    /// Returns the `[group]` table if it describes this group.
    pub(super) fn work_of(&self, group: &str) -> Option<&GroupWork> {
        self.scenario.group.as_ref().filter(|work| &*work.id == group)
    }

    /// Returns the `[group]` table with its longest processing time, unless that is zero.
    pub(super) fn processing_time(&self, group: &str) -> Option<(&GroupWork, Duration)> {
        let work = self.work_of(group)?;
        let time = work.longest(self.scenario.workload.poll_records);
        (!time.is_zero()).then_some((work, time))
    }

    /// Returns the consumer settings of a group's members.
    pub(super) fn consumer_of(&self, group: &str) -> &ConsumerConfig {
        self.app_of(group).map_or(&self.scenario.consumer, |(_, app)| &app.consumer)
    }

    /// Returns the effective settings of a topic on the broker that leads its first partition.
    pub(super) fn config(&self, topic: &str) -> Arc<TopicConfig> {
        let image = self.checkers.image();
        let on_broker = image.names.get(topic).and_then(|id| {
            let partition = image.partition(PartitionId { topic: *id, partition: 0 })?;
            let mut nodes = std::iter::once(&partition.leader).chain(&*partition.replicas);
            let (node, process) = nodes.find_map(|it| Some((*it, self.view.process(*it)?)))?;
            let given = self.view.world.config(process).static_settings()?.clone();
            image.clone().at(&Arc::new(LocalNode { node, given })).topic_config(*id).cloned()
        });
        on_broker.unwrap_or_default()
    }
}

impl DeliveryReport {
    /// Returns what happened to the records, most severe first. Empty if there were no problems.
    #[must_use]
    pub fn statements(&self, end: &EndOfRun<'_>) -> Vec<Statement> {
        self.summary(end).statements
    }

    /// Builds the delivery report.
    #[must_use]
    pub fn summary(&self, end: &EndOfRun<'_>) -> Summary {
        // Applications write to partitions without reporting acknowledgments.
        let read = self.groups.values().flat_map(|group| group.parts.keys());
        let read = read.chain(self.standalone.iter().flat_map(|it| it.read.keys()));
        let mut logs = Logs::new();
        for tp in self.written.parts.keys().chain(read) {
            if !logs.contains_key(tp) {
                let records = self.id(tp).and_then(|id| end.checkers.found_without(id, &end.gone));
                logs.extend(records.map(|records| (tp.clone(), records)));
            }
        }
        let mut report = Cow::Borrowed(self);
        if self.written.parts.values().any(|part| !part.unlocated.is_empty()) {
            report.to_mut().written.locate_blind(&logs);
        }
        report.summarize(end, &logs)
    }

    fn summarize(&self, end: &EndOfRun<'_>, logs: &Logs) -> Summary {
        let (waits, longest_stall) = self.blocked(end, logs);
        let mut statements = self.lost(end, logs);
        statements.extend(self.unflushed(end, logs));
        statements.extend(self.failed_sends(end, longest_stall));
        statements.extend(self.skipped(end, logs));
        statements.extend(self.reprocessed(end));
        statements.extend(self.without_offsets(end, logs));
        statements.extend(self.aborted(end, logs));
        statements.extend(self.misplaced(end, logs));
        statements.extend(self.resent(end, logs));
        statements.extend(super::outputs::duplicates(end));
        statements.extend(self.misordered(end));
        statements.extend(end.fenced.iter().map(fencing_statement));
        statements.extend(waits);
        Summary {
            notes: self.notes(end, &statements),
            statements,
            longest_stall,
            unjudged: self.undecided_reason(end, logs),
            group_stall: self.group_stall(end),
        }
    }
}

fn fencing_statement(shared: &Shared) -> Statement {
    let Shared { setting, name, clients, times } = shared;
    let text =
        format!("they share the {setting} {name:?}, so each one that starts fences the others");
    let set: &[&str] = match *setting {
        "transactional.id" => &["transactions.ids=[]"],
        _ => &["group.instances=[]", "group.static=true"],
    };
    let unique = Change::new(set.iter().map(ToString::to_string), "");
    let summary = format!("{} fenced each other {times} times", clients.join(" and "));
    Reason::new(Cause::SharedId, text)
        .fix_as(&format!("give each client a unique {setting}"), unique)
        .statement(ClaimKind::Fenced, *times, summary)
}
