//! Merges related entries into one line: all actions of a process in one step, and a write with its
//! consequences.

use std::fmt::Write as _;

use super::Entry;
use super::description::{Detail, Entity, Extent, Shape, Verb, Weight};
use crate::run::line::Line;

/// The maximum length of a line that merges entries of one step.
const MAX_LENGTH: usize = 130;

/// One line of a timeline.
pub struct Joined {
    pub first: Entry,
    /// Lines with higher scores are kept first.
    pub score: i64,
    follow_ups: Vec<FollowUp>,
}

/// A consequence of a write, such as `copied by b1 up to 3`.
struct FollowUp {
    verb: Verb,
    process: String,
    extent: Option<Extent>,
}

/// Merges scored entries into lines.
pub fn join(entries: impl Iterator<Item = (Entry, i64)>) -> Vec<Joined> {
    let mut lines: Vec<Joined> = Vec::new();
    for (entry, score) in entries {
        match lines
            .iter_mut()
            .rev()
            .take_while(|line| line.can_merge_past(&entry))
            .find(|line| line.first.entity == entry.entity)
        {
            Some(line) => line.follow(entry, score),
            None => match lines.last_mut().filter(|last| last.has_step_of(&entry)) {
                Some(last) => last.extend(entry, score),
                None => {
                    lines.push(Joined { first: entry, score, follow_ups: Vec::new() });
                }
            },
        }
    }
    lines
}

impl Joined {
    /// Returns whether a consequence may be merged into this line or an earlier one. It must not
    /// appear before a fault, change or long wait that preceded it.
    fn can_merge_past(&self, entry: &Entry) -> bool {
        // The line would imply that the record was replicated before it was acknowledged.
        let is_misleading = matches!(self.first.shape, Shape::FollowUp(Verb::Acknowledged, _))
            && matches!(entry.shape, Shape::FollowUp(Verb::Copied, _));
        matches!(entry.shape, Shape::FollowUp(..))
            && matches!(self.first.shape, Shape::Write(_) | Shape::FollowUp(..))
            && !is_misleading
            && entry.line.at.ms() - self.first.line.at.ms() < super::LATE_MS
    }

    fn follow(&mut self, entry: Entry, score: i64) {
        let Shape::FollowUp(verb, extent) = entry.shape else { return };
        self.score = self.score.max(score);
        let is_same_verb = matches!(self.first.shape, Shape::FollowUp(first, _) if first == verb);
        let process = entry.line.who;
        if is_same_verb && self.first.line.who == process && matches!(extent, Some(Extent::UpTo(_)))
        {
            self.first.line.what = entry.line.what;
            self.first.shape = entry.shape;
            return;
        }
        self.follow_ups.retain(|old| old.verb != verb || old.process != process);
        self.follow_ups.push(FollowUp { verb, process, extent });
    }

    fn has_step_of(&self, entry: &Entry) -> bool {
        let line = &self.first.line;
        let other = &entry.line;
        (line.at, &line.who) == (other.at, &other.who)
            && !line.who.is_empty()
            && other.fault.is_none()
            && self.follow_ups.is_empty()
            && (line.fault.is_none() || entry.entity == Entity::Everything)
            && !(self.first.weight == Weight::Change && matches!(entry.shape, Shape::FollowUp(..)))
            && line.what.len() + other.what.len() <= MAX_LENGTH
    }

    fn extend(&mut self, entry: Entry, score: i64) {
        let _ = write!(self.first.line.what, "; {}", entry.line.what);
        self.score = self.score.max(score);
        self.first.weight = self.first.weight.max(entry.weight);
        self.first.entity = entry.entity;
        self.first.shape = entry.shape;
        if let Shape::FollowUp(_, extent) = self.first.shape {
            self.first.shape = Shape::Write(extent);
        }
        if entry.detail == Some(Detail::Truncation) {
            self.first.detail = entry.detail;
        }
    }

    pub fn is_routine(&self) -> bool {
        self.first.weight <= Weight::Routine
    }

    /// Formats the line: `writes p1 #1 at orders-0 offset 0; copied by b2, b3; committed;
    /// acknowledged to p1`.
    pub fn line(&self) -> Line {
        let mut line = self.first.line.clone();
        let (Shape::Write(shown) | Shape::FollowUp(_, shown)) = self.first.shape else {
            return line;
        };
        let mut left: Vec<_> = self.follow_ups.iter().collect();
        while let Some(&FollowUp { verb, extent, .. }) = left.first().copied() {
            let same = left.extract_if(.., |other| other.verb == verb && other.extent == extent);
            let mut processes: Vec<&str> = same.map(|it| &*it.process).collect();
            processes.sort_unstable();
            let text = verb.text();
            let processes = processes.join(", ");
            line.what += &match (verb, self.first.shape) {
                // On a line about a read or a copy, the acknowledgment needs its own subject.
                (Verb::Acknowledged, Shape::FollowUp(..)) => {
                    format!("; the write is {text} to {processes}")
                }
                (Verb::Acknowledged, _) => format!("; {text} to {processes}"),
                _ if processes == line.who => format!("; {text}"),
                _ => format!("; {text} by {processes}"),
            };
            if let Some(extent) = extent
                && !shown.is_some_and(|shown| extent.repeats(shown))
            {
                let _ = write!(line.what, " {extent}");
            }
        }
        line
    }
}
