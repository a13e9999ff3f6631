//! Keeps the lines that say most about a broken promise.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::join::{Joined, join};
use super::logs::TRUNCATES;
use super::subject::Concern;
use super::told::{About, Shape, Weight};
use super::{Chronicle, Entry};
use crate::run::Finding;
use crate::run::line::{Line, mentions};

/// What a story is to explain.
#[derive(Clone, Copy, Default)]
pub struct Question<'a> {
    /// Of the finding; empty if there is none.
    pub code: &'a str,
    pub detail: &'a str,
    /// When the harm was done, if that was not the end of the run.
    pub at_ms: Option<i64>,
    /// What applications have to say of it.
    pub of_apps: &'a [(Line, Part)],
    /// Faults that are told in any case.
    pub needed: &'a [usize],
}

/// The part that a line about applications has in a story.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// Work on the record that the finding names, or why there is none.
    Record,
    /// Work on another of its key.
    Work,
    /// Whose partitions were whose.
    Owner,
    /// The chronicle has its own words for it, which are worth more now.
    Known,
}

impl<'a> Question<'a> {
    #[must_use]
    pub fn of(finding: Option<&'a Finding>) -> Self {
        finding.map_or(Question { at_ms: Some(0), ..Question::default() }, |finding| Question {
            code: &finding.code,
            detail: &finding.detail,
            at_ms: finding.is_of_claims().then_some(finding.at_ms),
            ..Question::default()
        })
    }
}

/// Scores. One weight is worth a step more than the one below.
const STEP: i64 = 16;
/// Of a line that no story is without.
const ALWAYS: i64 = 100 * STEP;

impl Chronicle {
    /// What led to a finding, in `most` lines at most. `named` puts names in the place of ids.
    #[must_use]
    pub fn lines_about(
        &self,
        (code, detail): (&str, &str),
        most: usize,
        named: impl Fn(String) -> String,
    ) -> Vec<String> {
        let question = Question { code, detail, ..Question::default() };
        self.story(&question, most, &named).iter().map(Line::print).collect()
    }

    /// Everything that processes did, one thing a line, with ids for names.
    pub fn lines(&self) -> impl Iterator<Item = &Line> {
        self.entries.iter().filter(|entry| entry.process.is_some()).map(|entry| &entry.line)
    }

    /// The numbers of the events that concern a finding.
    #[must_use]
    pub fn events_about(
        &self,
        finding: &Finding,
        named: &dyn Fn(String) -> String,
    ) -> BTreeSet<u64> {
        let entries = self.concerning(&Question::of(Some(finding)), named).into_iter();
        let entries = entries.filter(|(entry, _)| entry.process.is_some());
        entries.map(|(entry, _)| entry.line.at.event).collect()
    }

    pub(in crate::run) fn story(
        &self,
        question: &Question<'_>,
        most: usize,
        named: &dyn Fn(String) -> String,
    ) -> Vec<Line> {
        let mut lines = join(scored(self.concerning(question, named), question).into_iter());
        lines.dedup_by(|next, line| {
            next.is_usual() && next.line().sentence() == line.line().sentence()
        });
        let focus = match question.at_ms {
            Some(ms) => lines.partition_point(|line| line.first.line.at.ms() < ms),
            None => lines.len().saturating_sub(1),
        };
        // A claim is judged when the run ends, which may be long after records were lost.
        let cut =
            lines.iter().skip(focus).position(|line| line.first.line.what.contains(TRUNCATES));
        if let Some(cut) = cut.filter(|_| question.detail.contains("(lost may be")) {
            lines.truncate(focus + cut + 1);
        }
        weigh_places(&mut lines, focus);
        let mut places: Vec<usize> = (0..lines.len()).collect();
        places.sort_by_key(|at| (Reverse(lines[*at].score), at.abs_diff(focus)));
        places.truncate(most);
        places.sort_unstable();
        places.into_iter().map(|at| lines[at].line()).collect()
    }
}

/// The entries and the lines of applications in their order, each with what it is worth by itself.
fn scored(entries: Vec<(Entry, Concern)>, question: &Question<'_>) -> Vec<(Entry, i64)> {
    let actors = entries.iter().filter(|(entry, _)| entry.about != About::Everything);
    let actors =
        actors.map(|(entry, _)| &entry.line).chain(question.of_apps.iter().map(|it| &it.0));
    let actors: BTreeSet<String> = actors.map(|line| line.who.clone()).collect();
    let clues = clues(question.detail);
    let score = |Entry { line, about, weight, .. }: &Entry, concern| {
        let sentence = line.sentence();
        let is_of_others =
            *about == About::Everything && !actors.iter().any(|who| mentions(&sentence, who));
        let is_near_apps =
            question.of_apps.iter().any(|(it, _)| (it.at, &it.who) == (line.at, &line.who));
        let weight = match weight {
            Weight::Aside => 0,
            Weight::Usual => STEP,
            Weight::Change => 2 * STEP,
            Weight::Trouble => 3 * STEP,
        };
        let more = [
            (line.fault.is_some_and(|fault| question.needed.contains(&fault)), ALWAYS),
            (clues.iter().any(|clue| mentions(&line.what, clue)), 2 * STEP),
            (mentions(question.detail, &line.who), 3 * STEP / 4),
            (is_near_apps, STEP),
            (*about == About::Everything && weight == 2 * STEP, STEP / 2),
            (concern == Concern::Ground || is_of_others, -3 * STEP / 2),
        ];
        weight + more.iter().filter(|(is, _)| *is).map(|(_, more)| more).sum::<i64>()
    };
    let entries = entries.into_iter().map(|(entry, concern)| (score(&entry, concern), entry));
    let names_record = question.of_apps.iter().any(|(_, part)| *part == Part::Record);
    let of_apps = question.of_apps.iter().filter_map(|(line, part)| {
        let score = match part {
            Part::Record => 7 * STEP,
            Part::Work if names_record => 3 * STEP / 2,
            Part::Work => 5 * STEP,
            Part::Owner => 2 * STEP,
            Part::Known => return None,
        };
        let (about, weight, shape) = (About::Everything, Weight::Change, Shape::Line);
        Some((score, Entry { line: line.clone(), process: None, about, weight, shape }))
    });
    let mut all: Vec<_> = entries.chain(of_apps).map(|(score, entry)| (entry, score)).collect();
    all.sort_by_key(|(entry, _)| entry.line.at);
    all
}

/// The records and offsets that a finding names: `p1 #3`, `offset 5`.
fn clues(detail: &str) -> Vec<String> {
    let words = detail.split([' ', ',', ';', ':', '(', ')']).filter(|word| !word.is_empty());
    let words: Vec<&str> = words.collect();
    let pairs = words.windows(2).filter(|it| it[1].starts_with('#') || it[0].starts_with("offset"));
    pairs.map(|pair| pair.join(" ")).collect()
}

/// A line is worth less the further it is from the harm, and the more often its like stands nearer.
fn weigh_places(lines: &mut [Joined], focus: usize) {
    let mut places: Vec<usize> = (0..lines.len()).collect();
    places.sort_by_key(|at| at.abs_diff(focus));
    let mut seen: BTreeMap<String, i64> = BTreeMap::new();
    // The daily work between two changes makes no distance.
    let mut changes = 0;
    for at in places {
        // What is under way when a fault strikes is what it harms.
        let mut near = lines[at.saturating_sub(2)..].iter().take(5).map(|it| &it.first.line);
        let ms = lines[at].first.line.at.ms();
        let is_struck = lines[at].is_usual()
            && near.any(|it| it.fault.is_some() && it.at.ms().abs_diff(ms) <= 5);
        let line = &mut lines[at];
        let words = line.first.line.what.replace(|c: char| c.is_ascii_digit(), "");
        let likes = seen.entry(format!("{} {words}", line.first.line.who)).or_default();
        line.score -= changes.min(2 * STEP) + (*likes * STEP / 4).min(2 * STEP);
        *likes += 1;
        let same = seen.entry(line.first.line.sentence() + "\n").or_default();
        line.score -= (*same * STEP / 2).min(2 * STEP);
        *same += 1;
        changes += i64::from(!line.is_usual());
        line.score += match at.abs_diff(focus) {
            0 => ALWAYS,
            1 | 2 => STEP,
            _ if is_struck => STEP,
            _ => 0,
        };
    }
}
