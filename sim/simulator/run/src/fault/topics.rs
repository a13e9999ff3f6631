//! Plans admin operations on topics: create, add partitions, reassign, configure, delete, and
//! delete records.

use std::sync::Arc;

use seedlog::ids::{NodeId, Offset, TopicName};
use seedlog::message::admin::ConfigResource;
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::rng::Rng;
use seedlog_cluster::cluster::View;
use seedlog_cluster::scenario::script::{Action, Number, Part, Role};
use seedlog_world::ProcessId;

use super::{PlannedFault, Source, Survivors};

pub(super) const MIN_ISR: &str = "min.insync.replicas";

/// The name and value of a randomly chosen setting.
type RandomSetting = (&'static str, String);

/// Returns the name of the source's private topic.
fn scratch_topic(number: usize) -> TopicName {
    format!("churn-{number}").into()
}

/// Returns whether coordinators store their state in this topic.
fn is_internal(topic: &str) -> bool {
    [CoordinatorKind::Group, CoordinatorKind::Transaction].iter().any(|kind| kind.topic() == topic)
}

fn small(rng: &mut Rng, bound: u64) -> u32 {
    u32::try_from(rng.below(bound)).expect("the bound fits u32")
}

impl Survivors<'_> {
    /// Plans to create or delete the source's private topic.
    pub(super) fn churn(&self, number: usize, rng: &mut Rng) -> PlannedFault {
        let topic = scratch_topic(number);
        PlannedFault::of(match self.view.image.names.contains_key(&topic) {
            true => Action::Delete(topic),
            false => Action::Create(topic, 1 + small(rng, 3), Vec::new()),
        })
    }

    /// Plans to add partitions to the source's private topic, or to delete it once it has many.
    pub(super) fn grow(&self, number: usize, rng: &mut Rng) -> PlannedFault {
        let topic = scratch_topic(number);
        let image = self.view.image;
        let known = image.names.get(&topic).and_then(|id| image.topics.get(id));
        let partitions = known.map_or(0, |topic| topic.partitions.len());
        PlannedFault::of(match u32::try_from(partitions).unwrap_or(u32::MAX) {
            0 => Action::Create(topic, 1, Vec::new()),
            few @ 1..=7 => Action::Grow(topic, few + 1 + small(rng, 3)),
            _ => Action::Delete(topic),
        })
    }

    /// Plans to add one partition to a topic that clients use.
    pub(super) fn grow_in_use(&self, source: &mut Source) -> Option<PlannedFault> {
        let topic = self.random_partition(source)?.topic;
        let count = u32::try_from(self.view.partitions_of(&topic).len()).ok()?;
        Some(PlannedFault::of(Action::Grow(topic, count + 1)))
    }

    /// Plans to reassign a partition to random brokers, with the same replication factor. A source
    /// that names its topics may also cancel an ongoing reassignment.
    pub(super) fn reassign(&self, source: &mut Source) -> Option<PlannedFault> {
        let part = self.random_partition(source)?;
        let rng = &mut source.rng;
        let state = self.view.partition(&part)?;
        let cluster = self.view.cluster;
        if state.is_reassigning() {
            let cancels = !source.settings.topics.is_empty() && rng.chance(1, 2);
            return cancels.then(|| PlannedFault::of(Action::CancelReassignment(part)));
        }
        let mut brokers: Vec<ProcessId> = cluster.all(Role::Broker).collect();
        for index in (1..brokers.len()).rev() {
            brokers.swap(index, rng.index(index + 1));
        }
        brokers.retain(|broker| !self.faults.is_out(*broker));
        if brokers.len() < state.replicas.len() {
            return None;
        }
        brokers.truncate(state.replicas.len());
        let to = brokers.into_iter().map(|broker| cluster.node_expr(broker)).collect();
        Some(PlannedFault::of(Action::Reassign(part, to)))
    }

    /// Plans to change a topic setting and later restore it.
    pub(super) fn configure(&self, source: &mut Source) -> Option<PlannedFault> {
        let topic = self.random_partition(source)?.topic;
        let rng = &mut source.rng;
        let (name, value) = match self.needs_all_records(&topic) {
            true => retaining_setting(rng),
            false if rng.chance(1, 2) => retaining_setting(rng),
            false => self.deleting_setting(rng),
        };
        let known = self.view.image.configs.get(&ConfigResource::Topic(topic.clone()));
        let before = known.and_then(|known| known.get(name)).cloned();
        let set = |value: Option<Arc<str>>| Action::SetConfig(topic.clone(), name.into(), value);
        let begin = set(Some(value.into()));
        if leaves_no_candidate(self.view, &begin) {
            return None;
        }
        Some(PlannedFault::temporary(begin, set(before)))
    }

    /// Returns whether every record of a topic is needed: it is internal, or the input or changelog
    /// of an application.
    fn needs_all_records(&self, topic: &TopicName) -> bool {
        let mut apps = self.view.scenario.apps.iter();
        is_internal(topic)
            || apps.any(|app| app.input.contains(topic) || app.changelog.as_ref() == Some(topic))
    }

    /// Draws a setting that deletes records.
    fn deleting_setting(&self, rng: &mut Rng) -> RandomSetting {
        // A compacted topic rejects records without a key.
        let policies = ["delete", "compact", "compact,delete"];
        let policies =
            if self.view.scenario.workload.keys > 0 { &policies[..] } else { &policies[..1] };
        match rng.below(4) {
            0 => ("retention.ms", (500 + rng.below(10_000)).to_string()),
            1 => ("retention.bytes", (1_000 + rng.below(50_000)).to_string()),
            _ => ("cleanup.policy", rng.pick(policies).to_owned()),
        }
    }

    /// Plans to delete records from the start of a partition, half of the time all of them. Keeps
    /// changelogs and the records that an application has not read yet.
    pub(super) fn trim(&self, source: &mut Source) -> Option<PlannedFault> {
        let part = self.random_partition(source)?;
        let rng = &mut source.rng;
        let view = self.view;
        let leader = view.process(view.partition(&part)?.leader)?;
        let replica = view.replica(leader, view.id(&part)?)?;
        let start = replica.start;
        let end = deletable_offset(view, &part, replica.high_watermark);
        let length = u64::try_from(end - start).ok().filter(|length| *length > 0)?;
        let less = if rng.chance(1, 2) { 0 } else { rng.below(length) };
        let to = end.0 - i64::try_from(less).expect("the distance fits i64");
        Some(PlannedFault::of(Action::Trim(part, Number::Literal(to))))
    }
}

/// Returns the offset, at most `end`, below which no application needs the records.
pub(crate) fn deletable_offset(view: View<'_>, part: &Part, end: Offset) -> Offset {
    if is_internal(&part.topic) {
        return Offset::ZERO;
    }
    let done = view.scenario.apps.iter().filter_map(|app| {
        if app.changelog.as_ref() == Some(&part.topic) {
            return Some(Offset::ZERO);
        }
        let committed = || {
            view.coordinators
                .offset(&app.group, &part.topic, part.partition)
                .unwrap_or(Offset::ZERO)
        };
        app.input.contains(&part.topic).then(committed)
    });
    done.min().map_or(end, |done| done.min(end))
}

/// Returns whether an action would leave a partition without a leader candidate. A change of
/// `min.insync.replicas` clears the ELR (KIP-966), and a partition without a leader has no ISR.
pub(super) fn leaves_no_candidate(view: View<'_>, action: &Action) -> bool {
    let Action::SetConfig(topic, name, _) = action else { return false };
    let mut states = view.partitions_of(topic).into_iter().filter_map(|part| view.partition(&part));
    &**name == MIN_ISR && states.any(|state| state.leader == NodeId::NONE)
}

/// Draws a setting that deletes no records.
fn retaining_setting(rng: &mut Rng) -> RandomSetting {
    match rng.below(6) {
        0 => ("segment.bytes", (2_000 + rng.below(1_000_000)).to_string()),
        1 => ("segment.ms", (500 + rng.below(10_000)).to_string()),
        2 => ("segment.records", (5 + rng.below(200)).to_string()),
        3 => ("max.message.bytes", (1_000_000 + rng.below(1_000_000)).to_string()),
        4 => ("flush.messages", (1 + rng.below(1_000)).to_string()),
        _ => (MIN_ISR, (1 + rng.below(3)).to_string()),
    }
}
