//! Finds the entries that concern a violation: those in its causal past that involve its partition,
//! group or transaction.

use std::collections::{BTreeMap, BTreeSet};

use seedlog::collections::CollectTree as _;
use seedlog_invariants::Family::{
    self, Application, Group, History, Ledger, Panic, Producer, Progress, Quorum, Replication,
    Scenario, Transaction, User,
};
use seedlog_world::ProcessId;

use super::choose::Query;
use super::description::{Detail, Entity, Shape, Verb, Weight};
use super::{Entry, Timeline};
use crate::run::line::{Moment, mentions};

/// How closely an entry concerns a violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Relevance {
    /// Background, such as the leader changes of a partition that a violating transaction wrote to.
    Background,
    Subject,
}

impl Timeline {
    /// Returns the entries that concern a query, with IDs replaced by names.
    pub(super) fn relevant_entries(
        &self,
        query: &Query<'_>,
        named: &dyn Fn(String) -> String,
    ) -> Vec<(Entry, Relevance)> {
        let past = self.causal_past(query);
        let is_past = |entry: &Entry| {
            let is_end = entry.entity == Entity::Everything || query.family.is_none();
            is_end || entry.process.is_none_or(|it| past.get(&it) >= Some(&entry.line.at))
        };
        let entities: BTreeSet<&Entity> =
            self.entries.iter().map(|entry| &entry.entity).collect_tree();
        let entities: BTreeMap<&Entity, Entity> =
            entities.into_iter().map(|entity| (entity, entity.named(named))).collect_tree();
        let scope = Scope::new(query, entities.values(), &self.shards);
        let entries = self.since_boot(query).filter(|entry| is_past(entry));
        let entries = entries.filter_map(|entry| {
            let entity = entities[&entry.entity].clone();
            let relevance = scope.relevance_of(&entity, entry)?;
            let mut entry = Entry { entity, ..entry.clone() };
            // Only some invariants concern producer IDs, epochs and sequence numbers.
            if let Some(Detail::Producer(numbers)) = &entry.detail
                && !scope.is(&[Producer, Transaction, History])
            {
                entry.line.what = entry.line.what.replacen(numbers, "", 1);
            }
            entry.line.what = named(entry.line.what);
            // Transactions and groups also commit, so use an unambiguous term for logs.
            if let Shape::FollowUp(verb @ Verb::Committed, _) = &mut entry.shape
                && scope.is(&[Transaction, History, Group, Application, Ledger, Progress, User])
            {
                *verb = Verb::HighWatermarkRaised;
            }
            Some((entry, relevance))
        });
        entries.collect()
    }

    /// Returns the state at the end of startup, followed by all later entries.
    fn since_boot(&self, query: &Query<'_>) -> impl Iterator<Item = &Entry> {
        let (boot, served) = self.entries.split_at(self.booted);
        // Metadata that was written during startup may be what is lost later.
        let shows_quorum = query.family == Some(Quorum);
        let mut known = BTreeSet::new();
        let current = boot.iter().rev().filter(|entry| match entry.entity == Entity::Quorum {
            true => shows_quorum || entry.weight == Weight::Anomaly,
            false => entry.shape == Shape::State && known.insert(&entry.entity),
        });
        let current: Vec<&Entry> = current.collect();
        current.into_iter().rev().chain(served.iter().filter(|entry| entry.shape != Shape::State))
    }

    /// Returns the last moment of each process that is in the causal past of a finding.
    ///
    /// A check compares what several processes observed. So the search starts from the process of
    /// the last step, the subject's processes, all clients, and every process with a fault, because
    /// other processes react to its missing messages.
    fn causal_past(&self, query: &Query<'_>) -> BTreeMap<ProcessId, Moment> {
        let Some((last, _)) = self.steps.last() else { return BTreeMap::new() };
        let end = Moment { event: u64::MAX, ..Moment::START };
        let witnesses = self.cluster.everybody().filter(|process| {
            let name = self.cluster.who(*process).to_string();
            let is_faulted = self.faults.iter().any(|fault| mentions(&fault.sentence(), &name));
            let is_client = self.cluster.node(*process).is_none();
            process == last || is_client || is_faulted || query.concerns(|it| it.has_process(&name))
        });
        let mut past: BTreeMap<ProcessId, Moment> = witnesses.map(|it| (it, end)).collect_tree();
        let arrows = self.flights.arrows().into_iter();
        let mut arrows: Vec<_> = arrows.filter_map(|(from, to, _)| Some((to?, from))).collect();
        arrows.sort_unstable();
        for (to, from) in arrows.into_iter().rev() {
            let (receiver, received) = self.steps[to];
            let (sender, sent) = self.steps[from];
            if past.get(&receiver) >= Some(&received) {
                let known = past.entry(sender).or_insert(sent);
                *known = sent.max(*known);
            }
        }
        past
    }
}

impl Entity {
    fn named(&self, named: &dyn Fn(String) -> String) -> Entity {
        if let Entity::Records(part) = self {
            Entity::Records(named(part.clone()))
        } else if let Entity::Served(part) = self {
            Entity::Served(named(part.clone()))
        } else if let Entity::Replicas(part) = self {
            Entity::Replicas(named(part.clone()))
        } else {
            self.clone()
        }
    }
}

/// The part of a run that a finding concerns.
struct Scope<'a> {
    /// The subject's partitions and groups. An empty set matches all.
    partitions: BTreeSet<&'a str>,
    groups: BTreeSet<&'a str>,
    shards: &'a BTreeMap<Entity, String>,
    query: Query<'a>,
}

impl<'a> Scope<'a> {
    fn new(
        query: &Query<'a>,
        all: impl Iterator<Item = &'a Entity>,
        shards: &'a BTreeMap<Entity, String>,
    ) -> Self {
        let mut partitions = BTreeSet::new();
        let mut groups = BTreeSet::new();

        for entity in all {
            if let Entity::Records(part) | Entity::Replicas(part) = entity {
                // Without a finding, one partition serves as an example of the faults' effects.
                let is_sample =
                    query.family.is_none() && partitions.is_empty() && !part.starts_with("__");
                let is_named = query.concerns(|it| it.has_partition(part));
                if is_sample || is_named {
                    partitions.insert(&**part);
                }
            } else if let Entity::Group(group) = entity
                && query.concerns(|it| it.has_group(group))
            {
                groups.insert(&**group);
            }
        }
        Scope { partitions, groups, shards, query: *query }
    }

    /// Returns whether there is a finding, and it is of one of these families.
    fn is(&self, families: &[Family]) -> bool {
        self.query.family.is_some_and(|family| families.contains(&family))
    }

    fn relevance_of(&self, entity: &Entity, entry: &Entry) -> Option<Relevance> {
        let (Entity::Records(part) | Entity::Replicas(part)) = entity else {
            return self.beside_partitions(entity);
        };
        let is_of_records = matches!(entity, Entity::Records(_));
        let is_named = self.partitions.contains(&**part);
        if part.starts_with("__") && !(is_named && self.is(&[Replication])) {
            // Coordinator writes have their own entries, and the first leader is not informative.
            let mut kept = self.shards.iter().filter(|(_, shard)| *shard == part);
            let is_relevant =
                is_named || kept.any(|(entity, _)| self.beside_partitions(entity).is_some());
            let least = if is_of_records { Weight::Anomaly } else { Weight::Change };
            let is_news = entry.weight >= least && entry.detail != Some(Detail::FirstLeader);
            return (is_relevant && is_news).then_some(Relevance::Background);
        }
        let names_other =
            self.partitions.iter().any(|part| !part.starts_with("__")) || self.is(&[Replication]);
        if self.is(&[Quorum])
            || (!is_named && names_other)
            || (self.query.family.is_none() && is_of_records)
        {
            return None;
        }
        let families: &[Family] = if is_of_records {
            &[Replication, Producer, History, Scenario, Transaction, Application]
        } else {
            &[Replication, Producer, History, Scenario, Ledger, Progress]
        };
        let is_subject = is_named && (self.is(families) || self.query.family.is_none());
        Some(if is_subject { Relevance::Subject } else { Relevance::Background })
    }

    fn beside_partitions(&self, entity: &Entity) -> Option<Relevance> {
        let (is_subject, is_background) = match entity {
            Entity::Everything => (true, true),
            Entity::Brokers => (
                self.is(&[Replication]) && self.groups.is_empty(),
                self.is(&[Quorum, Producer, History, Scenario, Panic]),
            ),
            Entity::Quorum => (self.is(&[Quorum]) || self.query.concerns(|it| it.is_quorum), false),
            Entity::Group(group) if !self.groups.is_empty() => {
                (self.groups.contains(&**group), false)
            }
            Entity::Group(_) => (
                self.is(&[Group, Application]),
                !self.is(&[Replication, Quorum, Producer, Transaction]),
            ),
            Entity::Transaction(_) => (
                self.is(&[Transaction, Application, Ledger, Progress]),
                self.is(&[Producer, History, Group, User, Scenario, Panic]),
            ),
            Entity::Served(part) => (
                self.is(&[Transaction, History])
                    && self.partitions.contains(&**part)
                    && self.query.concerns(|it| it.is_read),
                false,
            ),
            Entity::Store => (self.is(&[Ledger, Progress]), self.is(&[Application, User])),
            Entity::Records(_) | Entity::Replicas(_) => (false, false),
        };
        is_subject.then_some(Relevance::Subject).or(is_background.then_some(Relevance::Background))
    }
}
