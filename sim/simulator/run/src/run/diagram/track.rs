//! Tracks the changes of replicas, transactions, groups and accounts from event to event.

use std::collections::BTreeMap;

use seedlog::event::{ApplicationNote, Event, RaftRole};
use seedlog::ids::{LogId, NodeId, PartitionId};
use seedlog::machine::{Effect, LogName};
use seedlog::record::{BatchHeader, Control};
use seedlog_cluster::cluster::{Cluster, Process};
use seedlog_cluster::scenario::script::Role;
use seedlog_invariants::RecordId;
use seedlog_world::{Lifecycle, ProcessId, World};
use serde::Serialize;

/// The history of one replica.
#[derive(Clone, Debug, Serialize)]
pub struct Replica {
    pub partition: String,
    pub p: u32,
    pub steps: Vec<Step>,
    #[serde(skip)]
    log: Option<LogId>,
    #[serde(skip)]
    end: i64,
}

/// The changes that one event made to a replica.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Step {
    pub at: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub role: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub epoch: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hw: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub isr: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub end: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cut: Option<i64>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub add: Vec<Batch>,
}

/// Log entries that were appended together.
#[derive(Clone, Debug, Serialize)]
pub struct Batch {
    pub from: i64,
    pub to: i64,
    pub epoch: i32,
    pub what: String,
}

/// The state history of a transaction, group, account or the quorum.
#[derive(Clone, Debug, Serialize)]
pub struct Fact {
    pub kind: &'static str,
    pub name: String,
    pub steps: Vec<State>,
}

#[derive(Clone, Debug, Serialize)]
pub struct State {
    pub at: usize,
    pub is: String,
}

/// All tracked histories.
#[derive(Clone, Debug, Default)]
pub struct Tracks {
    /// A key without a partition is the metadata log of a controller.
    replicas: BTreeMap<(Option<PartitionId>, ProcessId), Replica>,
    facts: BTreeMap<(&'static str, String), Vec<State>>,
}

impl Tracks {
    /// Returns all replicas. `named` replaces topic IDs with names.
    pub fn replicas(&self, named: impl Fn(String) -> String) -> Vec<Replica> {
        let all = self.replicas.iter().map(|((id, _), replica)| Replica {
            partition: id.map_or_else(|| Replica::METADATA.into(), |id| named(id.to_string())),
            ..replica.clone()
        });
        all.collect()
    }

    pub fn facts(&self, named: impl Fn(String) -> String) -> Vec<Fact> {
        let all = self.facts.iter().map(|((kind, name), steps)| Fact {
            kind,
            name: name.clone(),
            steps: steps.iter().map(|it| State { at: it.at, is: named(it.is.clone()) }).collect(),
        });
        all.collect()
    }

    fn replica(&mut self, id: impl Into<Option<PartitionId>>, process: ProcessId) -> &mut Replica {
        self.replicas.entry((id.into(), process)).or_insert_with(|| Replica {
            partition: String::new(),
            p: process.0,
            steps: Vec::new(),
            log: None,
            end: 0,
        })
    }

    fn state(&mut self, at: usize, kind: &'static str, name: String, is: String) {
        let steps = self.facts.entry((kind, name)).or_default();
        if steps.last().is_none_or(|last| last.is != is) {
            steps.retain(|step| step.at != at);
            steps.push(State { at, is });
        }
    }

    pub fn effects(
        &mut self,
        at: usize,
        world: &World<Process>,
        process: ProcessId,
        effects: &[Effect],
        cluster: &Cluster,
    ) {
        let is_voter = cluster.who(process).role == Role::Controller;
        let partition = |log: LogId| {
            let mut logs = world.disk(process).logs();
            logs.find(|(id, _)| *id == log).and_then(|(_, name)| match &**name {
                LogName::Partition { id, .. } => Some(Some(*id)),
                LogName::Metadata => is_voter.then_some(None),
            })
        };
        for effect in effects {
            if let Effect::Append { log, batch, .. } = effect
                && let Some(id) = partition(*log)
            {
                let replica = self.replica(id, process);
                replica.log = Some(*log);
                replica.append(at, batch);
            } else if let Effect::Truncate { log, to } = effect
                && let Some(id) = partition(*log)
            {
                self.replica(id, process).cut(at, to.0);
            } else if let Effect::Note(event) = effect {
                self.on_event(at, process, event, cluster);
                if is_voter {
                    self.replica(None, process).voted(at, event);
                }
            }
        }
    }

    fn on_event(&mut self, at: usize, process: ProcessId, event: &Event, cluster: &Cluster) {
        let name = |node: &NodeId| match cluster.of_node(*node) {
            Some(process) => cluster.who(process).to_string(),
            None => node.to_string(),
        };
        if let Event::LeaderStarted { partition, leader_epoch, .. } = event {
            let step = self.replica(*partition, process).step(at);
            step.role = Some("leader");
            step.epoch = Some(leader_epoch.0);
        } else if let Event::FollowerStarted { partition, leader_epoch, .. } = event {
            let step = self.replica(*partition, process).step(at);
            step.role = Some("follower");
            step.epoch = Some(leader_epoch.0);
            step.isr = Some(String::new());
        } else if let Event::HighWatermark { partition, offset, .. } = event {
            self.replica(*partition, process).step(at).hw = Some(offset.0);
        } else if let Event::Isr { partition, view } = event {
            let isr: Vec<String> = view.committed.iter().map(name).collect();
            self.replica(*partition, process).step(at).isr = Some(isr.join(", "));
        } else if let Event::Transaction(note) = event
            && note.committed
        {
            let is = format!("{} (producer epoch {})", note.to.name(), note.producer_epoch);
            self.state(at, "transaction", note.transactional_id.to_string(), is);
        } else if let Event::Group(note) = event {
            let is = crate::run::timeline::members(note);
            self.state(at, "group", note.group.to_string(), is);
        } else if let Event::OffsetCommitted(note) = event {
            let part = format!("{} at {}-{}", note.group, note.topic, note.partition);
            self.state(at, "group", part, format!("offset {}", note.offset));
        } else if let Event::RoleChanged { role: RaftRole::Leader, epoch, .. } = event {
            let is = format!("{} (epoch {epoch})", cluster.who(process));
            self.state(at, "quorum", "active controller".into(), is);
        } else if let Event::Application(note) = event
            && let ApplicationNote::Applied(note) = &**note
        {
            for change in note.changes.iter() {
                self.state(at, "account", change.key.to_string(), change.balance.to_string());
            }
        }
    }

    pub fn lifecycle(
        &mut self,
        at: usize,
        world: &World<Process>,
        process: ProcessId,
        change: Lifecycle,
    ) {
        let replicas = self.replicas.iter_mut().filter(|((_, owner), _)| *owner == process);
        for (_, replica) in replicas {
            match change {
                Lifecycle::Crashed | Lifecycle::PowerLost | Lifecycle::Halted => {
                    replica.step(at).role = Some("down");
                }
                Lifecycle::Wiped => replica.cut(at, 0),
                // Unflushed batches may have been lost.
                Lifecycle::Started => {
                    replica.step(at).role = Some("starting");
                    let Some(log) = replica.log else { continue };
                    let disk = world.disk(process);
                    let last = disk.batches(log).last().map(|(_, batch)| BatchHeader::parse(batch));
                    let end = last.and_then(Result::ok).map_or(0, |last| last.last_offset().0 + 1);
                    if end < replica.end {
                        replica.cut(at, end);
                    }
                }
                Lifecycle::Paused | Lifecycle::Resumed => {}
            }
        }
    }
}

impl Replica {
    pub const METADATA: &'static str = "__cluster_metadata-0";

    /// Records a controller's change of quorum role or high watermark.
    fn voted(&mut self, at: usize, event: &Event) {
        if let Event::RoleChanged { role, epoch, .. } = event {
            let role = match role {
                RaftRole::Leader => "leader",
                RaftRole::Follower => "follower",
                RaftRole::Prospective | RaftRole::Candidate => "candidate",
                RaftRole::Resigned | RaftRole::Unattached => "no leader",
            };
            let step = self.step(at);
            step.role = Some(role);
            step.epoch = Some(epoch.0);
        } else if let Event::QuorumHighWatermark { offset, .. } = event {
            self.step(at).hw = Some(offset.0);
        }
    }

    fn step(&mut self, at: usize) -> &mut Step {
        if self.steps.last().is_none_or(|step| step.at != at) {
            self.steps.push(Step { at, ..Step::default() });
        }
        self.steps.last_mut().expect("a step was just pushed")
    }

    fn append(&mut self, at: usize, batch: &bytes::Bytes) {
        let Ok(header) = BatchHeader::parse(batch) else { return };
        let from = header.base_offset.0;
        let to = header.last_offset().0;
        let records: Vec<String> =
            RecordId::in_batch(batch).map(|(id, _)| id.to_string()).collect();
        let text = match (Control::read(batch), records.is_empty()) {
            (Some(Control::Commit { .. }), _) => "commit marker".into(),
            (Some(Control::Abort { .. }), _) => "abort marker".into(),
            (Some(Control::LeaderChange { .. } | Control::Other(_)), _) => "new leader".into(),
            (None, true) if from == to => "a record".into(),
            (None, true) => format!("{} records", to - from + 1),
            (None, false) => records.join(", "),
        };
        self.end = to + 1;
        let end = self.end;
        let step = self.step(at);
        step.add.push(Batch { from, to, epoch: header.leader_epoch.0, what: text });
        step.end = Some(end);
    }

    fn cut(&mut self, at: usize, to: i64) {
        if to >= self.end {
            return;
        }
        self.end = to;
        let step = self.step(at);
        step.cut = Some(to);
        step.end = Some(to);
    }
}
