//! Finds the entries that concern a violation: those in its causal past that involve its partition,
//! group or transaction.

use std::collections::{BTreeMap, BTreeSet};

use seedlog_sim_world::ProcessId;

use super::choose::Query;
use super::description::{About, Shape, Weight};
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
    pub(super) fn concerning(
        &self,
        query: &Query<'_>,
        named: &dyn Fn(String) -> String,
    ) -> Vec<(Entry, Relevance)> {
        let past = self.past(query);
        let is_past = |entry: &Entry| {
            let is_end = entry.about == About::Everything || query.code.is_empty();
            is_end || entry.process.is_none_or(|it| past.get(&it) >= Some(&entry.line.at))
        };
        let abouts: BTreeSet<&About> = self.entries.iter().map(|entry| &entry.about).collect();
        let abouts: BTreeMap<&About, About> =
            abouts.into_iter().map(|about| (about, about.named(named))).collect();
        let subject = Scope::new(query, abouts.values(), &self.shards);
        let entries = self.since_boot(query).filter(|entry| is_past(entry));
        let entries = entries.filter_map(|entry| {
            let about = abouts[&entry.about].clone();
            let concern = subject.concern(&about, entry)?;
            let mut entry = Entry { about, ..entry.clone() };
            entry.line.what = subject.without_numbers(named(entry.line.what));
            // Transactions and groups also commit, so use an unambiguous term for logs.
            if let Shape::FollowUp(verb @ "committed by", _) = &mut entry.shape
                && subject.is("TJGALU")
            {
                *verb = "high watermark raised by";
            }
            Some((entry, concern))
        });
        entries.collect()
    }

    /// Returns the state at the end of startup, followed by all later entries.
    fn since_boot(&self, query: &Query<'_>) -> impl Iterator<Item = &Entry> {
        let (boot, served) = self.entries.split_at(self.booted);
        // Metadata that was written during startup may be what is lost later.
        let shows_quorum = query.code.starts_with('K');
        let mut known = BTreeSet::new();
        let stands = boot.iter().rev().filter(|entry| match entry.about == About::Quorum {
            true => shows_quorum || entry.weight == Weight::Anomaly,
            false => entry.shape == Shape::State && known.insert(&entry.about),
        });
        let stands: Vec<&Entry> = stands.collect();
        stands.into_iter().rev().chain(served.iter().filter(|entry| entry.shape != Shape::State))
    }

    /// Returns the last moment of each process that is in the causal past of a finding.
    ///
    /// A check compares what several processes observed. So the search starts from the process of
    /// the last step, the subject's processes, all clients, and every process with a fault, because
    /// other processes react to its missing messages.
    fn past(&self, query: &Query<'_>) -> BTreeMap<ProcessId, Moment> {
        let Some((last, _)) = self.steps.last() else { return BTreeMap::new() };
        let end = Moment { event: u64::MAX, ..Moment::START };
        let witnesses = self.cluster.everybody().filter(|process| {
            let name = self.cluster.who(*process).to_string();
            let is_faulted = self.faults.iter().any(|fault| mentions(&fault.sentence(), &name));
            let is_client = self.cluster.node(*process).is_none();
            process == last || is_client || is_faulted || query.concerns(|it| it.has_process(&name))
        });
        let mut past: BTreeMap<ProcessId, Moment> = witnesses.map(|it| (it, end)).collect();
        let arrows = self.flights.arrows().into_iter();
        let mut arrows: Vec<_> = arrows.filter_map(|(from, to, _)| Some((to?, from))).collect();
        arrows.sort_unstable();
        for (to, from) in arrows.into_iter().rev() {
            let ((receiver, received), (sender, sent)) = (self.steps[to], self.steps[from]);
            if past.get(&receiver) >= Some(&received) {
                let known = past.entry(sender).or_insert(sent);
                *known = sent.max(*known);
            }
        }
        past
    }
}

impl About {
    fn named(&self, named: &dyn Fn(String) -> String) -> About {
        if let About::Records(part) = self {
            About::Records(named(part.clone()))
        } else if let About::Served(part) = self {
            About::Served(named(part.clone()))
        } else if let About::Replicas(part) = self {
            About::Replicas(named(part.clone()))
        } else {
            self.clone()
        }
    }
}

/// The part of a run that a finding concerns.
struct Scope<'a> {
    /// The first letter of the finding's code. `None` if there is no finding.
    family: Option<char>,
    /// The subject's partitions and groups. An empty set matches all.
    partitions: BTreeSet<&'a str>,
    groups: BTreeSet<&'a str>,
    shards: &'a BTreeMap<About, String>,
    query: Query<'a>,
}

impl<'a> Scope<'a> {
    fn new(
        query: &Query<'a>,
        all: impl Iterator<Item = &'a About>,
        shards: &'a BTreeMap<About, String>,
    ) -> Self {
        let (mut partitions, mut groups) = (BTreeSet::new(), BTreeSet::new());

        for about in all {
            if let About::Records(part) | About::Replicas(part) = about {
                // Without a finding, one partition serves as an example of the faults' effects.
                let is_sample =
                    query.code.is_empty() && partitions.is_empty() && !part.starts_with("__");
                let is_named = query.concerns(|it| it.has_partition(part));
                partitions.extend((is_sample || is_named).then_some(&**part));
            } else if let About::Group(group) = about {
                groups.extend(query.concerns(|it| it.has_group(group)).then_some(&**group));
            }
        }
        Scope { family: query.code.chars().next(), partitions, groups, shards, query: *query }
    }

    fn is(&self, families: &str) -> bool {
        self.family.is_some_and(|family| families.contains(family))
    }

    fn concern(&self, about: &About, entry: &Entry) -> Option<Relevance> {
        let (About::Records(part) | About::Replicas(part)) = about else {
            return self.beside_partitions(about);
        };
        let is_of_records = matches!(about, About::Records(_));
        let is_named = self.partitions.contains(&**part);
        if part.starts_with("__") && !(is_named && self.is("R")) {
            // Coordinator writes have their own entries, and the first leader is not informative.
            let mut kept = self.shards.iter().filter(|(_, shard)| *shard == part);
            let matters =
                is_named || kept.any(|(about, _)| self.beside_partitions(about).is_some());
            let least = if is_of_records { Weight::Anomaly } else { Weight::Change };
            let is_news = entry.weight >= least && !mentions(&entry.line.what, "in epoch 0");
            return (matters && is_news).then_some(Relevance::Background);
        }
        let names_other =
            self.partitions.iter().any(|part| !part.starts_with("__")) || self.is("R");
        if self.is("K") || (!is_named && names_other) || (self.family.is_none() && is_of_records) {
            return None;
        }
        let families = if is_of_records { "RPJSTA" } else { "RPJSL" };
        let is_subject = is_named && (self.is(families) || self.family.is_none());
        Some(if is_subject { Relevance::Subject } else { Relevance::Background })
    }

    fn beside_partitions(&self, about: &About) -> Option<Relevance> {
        let (is_subject, is_background) = match about {
            About::Everything => (true, true),
            About::Brokers => (self.is("R") && self.groups.is_empty(), self.is("KPJSp")),
            About::Quorum => (self.is("K") || self.query.concerns(|it| it.is_quorum), false),
            About::Group(group) if !self.groups.is_empty() => {
                (self.groups.contains(&**group), false)
            }
            About::Group(_) => (self.is("GA"), !self.is("RKPT")),
            About::Transaction(_) => (self.is("TAL"), self.is("PJGUSp")),
            About::Served(part) => (
                self.is("TJ")
                    && self.partitions.contains(&**part)
                    && self.query.concerns(|it| it.is_read),
                false,
            ),
            About::Store => (self.is("L"), self.is("AU")),
            About::Records(_) | About::Replicas(_) => (false, false),
        };
        is_subject.then_some(Relevance::Subject).or(is_background.then_some(Relevance::Background))
    }

    /// Removes producer IDs, epochs and sequence numbers unless the violated invariant concerns
    /// them.
    fn without_numbers(&self, mut what: String) -> String {
        if !self.is("PTJ")
            && let Some(from) = what.find(" (producer id ")
            && let Some(length) = what[from..].find(')')
        {
            what.replace_range(from..=from + length, "");
        }
        what
    }
}
