//! Which entries concern a broken promise: those in its causal past that touch its partition, group
//! or transaction.

use std::collections::{BTreeMap, BTreeSet};

use seedlog_sim_world::ProcessId;

use super::choose::Question;
use super::told::{About, Shape, Weight};
use super::{Chronicle, Entry};
use crate::run::line::{Moment, mentions};

/// How closely an entry concerns a broken promise.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Concern {
    /// What the promise rests on: the leaders of a partition, if it is about a transaction there.
    Ground,
    Subject,
}

impl Chronicle {
    /// The entries that concern a question, with names in the place of ids.
    pub(super) fn concerning(
        &self,
        question: &Question<'_>,
        named: &dyn Fn(String) -> String,
    ) -> Vec<(Entry, Concern)> {
        let past = self.past(question.detail);
        let is_past = |entry: &Entry| {
            let is_end = entry.about == About::Everything || question.code.is_empty();
            is_end || entry.process.is_none_or(|it| past.get(&it) >= Some(&entry.line.at))
        };
        let abouts: BTreeSet<&About> = self.entries.iter().map(|entry| &entry.about).collect();
        let abouts: BTreeMap<&About, About> =
            abouts.into_iter().map(|about| (about, about.named(named))).collect();
        let subject = Subject::new(question, abouts.values(), &self.shards);
        let entries = self.since_boot(question).filter(|entry| is_past(entry));
        let entries = entries.filter_map(|entry| {
            let about = abouts[&entry.about].clone();
            let concern = subject.concern(&about, entry)?;
            let mut entry = Entry { about, ..entry.clone() };
            entry.line.what = subject.without_numbers(named(entry.line.what));
            // Beside transactions and groups, which commit too, a log needs another word.
            if let Shape::Sequel(verb @ "committed by", _) = &mut entry.shape
                && subject.is("TJGALU")
            {
                *verb = "high watermark raised by";
            }
            Some((entry, concern))
        });
        entries.collect()
    }

    /// How things stood when the cluster began to serve, and all that came then.
    fn since_boot(&self, question: &Question<'_>) -> impl Iterator<Item = &Entry> {
        let (boot, served) = self.entries.split_at(self.booted);
        // What the quorum has written at the start may be what is lost later.
        let tells_quorum = question.code.starts_with('K');
        let mut known = BTreeSet::new();
        let stands = boot.iter().rev().filter(|entry| match entry.about == About::Quorum {
            true => tells_quorum || entry.weight == Weight::Trouble,
            false => entry.shape == Shape::State && known.insert(&entry.about),
        });
        let stands: Vec<&Entry> = stands.collect();
        stands.into_iter().rev().chain(served.iter().filter(|entry| entry.shape != Shape::State))
    }

    /// Up to which moment each process lies in the causal past of a finding. That compares what
    /// several have seen: the process of the last step, those whom it names, the clients, and
    /// whoever was struck by a fault, which tells others something by its silence.
    fn past(&self, detail: &str) -> BTreeMap<ProcessId, Moment> {
        let Some((last, _)) = self.steps.last() else { return BTreeMap::new() };
        let end = Moment { event: u64::MAX, ..Moment::START };
        let witnesses = self.cluster.everybody().filter(|process| {
            let name = self.cluster.who(*process).to_string();
            let is_struck = self.faults.iter().any(|fault| mentions(&fault.sentence(), &name));
            let is_client = self.cluster.node(*process).is_none();
            process == last || is_client || is_struck || mentions(detail, &name)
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

/// What a finding is about.
struct Subject<'a> {
    /// The letter of its code; none if nothing is broken.
    family: Option<char>,
    /// What it names. If it names no partition, or no group, it may be about any.
    partitions: BTreeSet<&'a str>,
    groups: BTreeSet<&'a str>,
    shards: &'a BTreeMap<About, String>,
    detail: &'a str,
}

impl<'a> Subject<'a> {
    fn new(
        question: &Question<'a>,
        all: impl Iterator<Item = &'a About>,
        shards: &'a BTreeMap<About, String>,
    ) -> Self {
        let (mut partitions, mut groups) = (BTreeSet::new(), BTreeSet::new());
        let detail = question.detail;
        for about in all {
            if let About::Records(part) | About::Replicas(part) = about {
                // Where nothing is broken, one partition shows what faults do to all.
                let is_sample =
                    detail.is_empty() && partitions.is_empty() && !part.starts_with("__");
                partitions.extend((is_sample || mentions(detail, part)).then_some(&**part));
            } else if let About::Group(group) = about {
                groups.extend(mentions(detail, group).then_some(&**group));
            }
        }
        Subject { family: question.code.chars().next(), partitions, groups, shards, detail }
    }

    fn is(&self, families: &str) -> bool {
        self.family.is_some_and(|family| families.contains(family))
    }

    fn concern(&self, about: &About, entry: &Entry) -> Option<Concern> {
        let (About::Records(part) | About::Replicas(part)) = about else {
            return self.beside_partitions(about);
        };
        let is_of_records = matches!(about, About::Records(_));
        let is_named = self.partitions.contains(&**part);
        if part.starts_with("__") && !(is_named && self.is("R")) {
            // Coordinators tell what they write themselves, and the first of each is no news.
            let mut kept = self.shards.iter().filter(|(_, shard)| *shard == part);
            let matters =
                is_named || kept.any(|(about, _)| self.beside_partitions(about).is_some());
            let least = if is_of_records { Weight::Trouble } else { Weight::Change };
            let is_news = entry.weight >= least && !mentions(&entry.line.what, "in epoch 0");
            return (matters && is_news).then_some(Concern::Ground);
        }
        let names_other =
            self.partitions.iter().any(|part| !part.starts_with("__")) || self.is("R");
        if self.is("K") || (!is_named && names_other) || (self.family.is_none() && is_of_records) {
            return None;
        }
        let families = if is_of_records { "RPJSTA" } else { "RPJSL" };
        let is_subject = is_named && (self.is(families) || self.family.is_none());
        Some(if is_subject { Concern::Subject } else { Concern::Ground })
    }

    fn beside_partitions(&self, about: &About) -> Option<Concern> {
        let (is_subject, is_ground) = match about {
            About::Everything => (true, true),
            About::Brokers => (self.is("R") && self.groups.is_empty(), self.is("KPJSp")),
            About::Quorum => (self.is("K") || self.detail.contains("quorum"), false),
            About::Group(group) if !self.groups.is_empty() => {
                (self.groups.contains(&**group), false)
            }
            About::Group(_) => (self.is("GA"), !self.is("RKPT")),
            About::Transaction(_) => (self.is("TAL"), self.is("PJGUSp")),
            About::Served(part) => (
                self.is("TJ") && self.partitions.contains(&**part) && self.detail.contains("read"),
                false,
            ),
            About::Store => (self.is("L"), self.is("AU")),
            About::Records(_) | About::Replicas(_) => (false, false),
        };
        is_subject.then_some(Concern::Subject).or(is_ground.then_some(Concern::Ground))
    }

    /// Ids, epochs and sequences of producers matter only to promises about them.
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
