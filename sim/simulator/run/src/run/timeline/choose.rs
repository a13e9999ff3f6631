//! Selects the lines that best explain a violation.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use seedlog::collections::{CollectTree as _, CompactSort as _};
use seedlog_invariants::{Family, Subject};

use super::description::{Detail, Entity, Weight};
use super::join::{Joined, join};
use super::relevance::Relevance;
use super::{Entry, Timeline};
use crate::run::Finding;
use crate::run::line::{Line, mentions};

/// What a timeline has to explain.
#[derive(Clone, Copy, Default)]
pub struct Query<'a> {
    /// The family of the violated property, if there is a finding.
    pub family: Option<Family>,
    /// The subject of the finding, if there is one.
    pub subject: Option<&'a Subject>,
    /// When the damage occurred, if that was before the end of the run.
    pub at_ms: Option<i64>,
    /// The lines from the application timeline.
    pub of_apps: &'a [(Line, Part)],
    /// The indexes of the faults that are always shown.
    pub needed: &'a [usize],
}

/// The role of an application line in a timeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// The processing of the subject's record, or an error that prevented it.
    Record,
    /// The processing of another record with the same key.
    Work,
    /// A change of partition ownership.
    Owner,
    /// An event that the cluster timeline also has. It raises the score of that entry.
    Known,
}

impl<'a> Query<'a> {
    #[must_use]
    pub fn of(finding: Option<&'a Finding>) -> Self {
        finding.map_or(Query { at_ms: Some(0), ..Query::default() }, |finding| Query {
            family: Some(finding.property.family()),
            subject: Some(&finding.subject),
            at_ms: finding.is_of_claims().then_some(finding.at_ms),
            ..Query::default()
        })
    }

    /// Returns whether there is a finding and its subject passes `test`.
    pub(super) fn concerns(&self, test: impl FnOnce(&Subject) -> bool) -> bool {
        self.subject.is_some_and(test)
    }
}

/// The score difference between two adjacent weights.
const STEP: i64 = 16;
/// The score of a line that is always shown.
const REQUIRED_SCORE: i64 = 100 * STEP;

impl Timeline {
    /// Returns one line for each action of a process. IDs are not replaced by names.
    pub fn lines(&self) -> impl Iterator<Item = &Line> {
        self.entries.iter().filter(|entry| entry.process.is_some()).map(|entry| &entry.line)
    }

    /// Returns the numbers of the events that concern a finding.
    #[must_use]
    pub fn events_about(
        &self,
        finding: &Finding,
        named: &dyn Fn(String) -> String,
    ) -> BTreeSet<u64> {
        let entries = self.relevant_entries(&Query::of(Some(finding)), named).into_iter();
        let entries = entries.filter(|(entry, _)| entry.process.is_some());
        entries.map(|(entry, _)| entry.line.at.event).collect_tree()
    }

    pub(in crate::run) fn select(
        &self,
        query: &Query<'_>,
        max: usize,
        named: &dyn Fn(String) -> String,
    ) -> Vec<Line> {
        let mut lines = join(scored(self.relevant_entries(query, named), query).into_iter());
        lines.dedup_by(|next, line| {
            next.is_routine() && next.line().sentence() == line.line().sentence()
        });
        let focus = match query.at_ms {
            Some(ms) => lines.partition_point(|line| line.first.line.at.ms() < ms),
            None => lines.len().saturating_sub(1),
        };
        // Claims are evaluated at the end of the run, which may be long after the loss.
        let cut =
            lines.iter().skip(focus).position(|it| it.first.detail == Some(Detail::Truncation));
        if let Some(cut) = cut.filter(|_| query.concerns(|it| it.is_loss)) {
            lines.truncate(focus + cut + 1);
        }
        weigh_distance(&mut lines, focus);
        let mut indexes: Vec<usize> = (0..lines.len()).collect();
        indexes.compact_sort_by_key(|at| (Reverse(lines[*at].score), at.abs_diff(focus)));
        indexes.truncate(max);
        indexes.sort_unstable();
        indexes.into_iter().map(|at| lines[at].line()).collect()
    }
}

/// Returns the entries and the application lines in time order, each with its base score.
fn scored(entries: Vec<(Entry, Relevance)>, query: &Query<'_>) -> Vec<(Entry, i64)> {
    let actors = entries.iter().filter(|(entry, _)| entry.entity != Entity::Everything);
    let actors = actors.map(|(entry, _)| &entry.line).chain(query.of_apps.iter().map(|it| &it.0));
    let actors: BTreeSet<String> = actors.map(|line| line.who.clone()).collect_tree();
    let search_terms = query.subject.map(search_terms).unwrap_or_default();
    let score = |Entry { line, entity, weight, .. }: &Entry, concern| {
        let sentence = line.sentence();
        let is_of_others =
            *entity == Entity::Everything && !actors.iter().any(|name| mentions(&sentence, name));
        let is_near_apps =
            query.of_apps.iter().any(|(it, _)| (it.at, &it.who) == (line.at, &line.who));
        let weight = match weight {
            Weight::Minor => 0,
            Weight::Routine => STEP,
            Weight::Change => 2 * STEP,
            Weight::Anomaly => 3 * STEP,
        };
        let more = [
            (line.fault.is_some_and(|fault| query.needed.contains(&fault)), REQUIRED_SCORE),
            (search_terms.iter().any(|clue| mentions(&line.what, clue)), 2 * STEP),
            (query.concerns(|it| it.has_process(&line.who)), 3 * STEP / 4),
            (is_near_apps, STEP),
            (*entity == Entity::Everything && weight == 2 * STEP, STEP / 2),
            (concern == Relevance::Background || is_of_others, -3 * STEP / 2),
        ];
        weight + more.iter().filter(|(is, _)| *is).map(|(_, more)| more).sum::<i64>()
    };
    let entries = entries.into_iter().map(|(entry, concern)| (score(&entry, concern), entry));
    let names_record = query.of_apps.iter().any(|(_, part)| *part == Part::Record);
    let of_apps = query.of_apps.iter().filter_map(|(line, part)| {
        let score = match part {
            Part::Record => 7 * STEP,
            Part::Work if names_record => 3 * STEP / 2,
            Part::Work => 5 * STEP,
            Part::Owner => 2 * STEP,
            Part::Known => return None,
        };
        Some((score, Entry::global(line.clone(), Weight::Change)))
    });
    let mut all: Vec<_> = entries.chain(of_apps).map(|(score, entry)| (entry, score)).collect();
    all.compact_sort_by_key(|(entry, _)| entry.line.at);
    all
}

/// Returns the subject's records and offsets as timeline lines spell them: `p1 #3`, `offset 5`.
fn search_terms(subject: &Subject) -> Vec<String> {
    let offsets = subject.offsets.iter();
    let offsets = offsets.flat_map(|at| [format!("offset {at}"), format!("offsets {at}")]);
    offsets.chain(subject.records.iter().cloned()).collect()
}

/// Lowers the score of each line by its distance from `focus` and by the number of similar lines
/// that are closer.
fn weigh_distance(lines: &mut [Joined], focus: usize) {
    let mut indexes: Vec<usize> = (0..lines.len()).collect();
    indexes.compact_sort_by_key(|at| at.abs_diff(focus));
    let mut seen: BTreeMap<String, i64> = BTreeMap::new();
    // Only changes count as distance. Routine lines do not.
    let mut changes = 0;
    for at in indexes {
        // Routine work next to a fault is likely to be affected by it.
        let mut near = lines[at.saturating_sub(2)..].iter().take(5).map(|it| &it.first.line);
        let ms = lines[at].first.line.at.ms();
        let is_faulted = lines[at].is_routine()
            && near.any(|it| it.fault.is_some() && it.at.ms().abs_diff(ms) <= 5);
        let line = &mut lines[at];
        let words = line.first.line.what.replace(|c: char| c.is_ascii_digit(), "");
        let similar = seen.entry(format!("{} {words}", line.first.line.who)).or_default();
        line.score -= changes.min(2 * STEP) + (*similar * STEP / 4).min(2 * STEP);
        *similar += 1;
        let same = seen.entry(line.first.line.sentence() + "\n").or_default();
        line.score -= (*same * STEP / 2).min(2 * STEP);
        *same += 1;
        changes += i64::from(!line.is_routine());
        line.score += match at.abs_diff(focus) {
            0 => REQUIRED_SCORE,
            1 | 2 => STEP,
            _ if is_faulted => STEP,
            _ => 0,
        };
    }
}
