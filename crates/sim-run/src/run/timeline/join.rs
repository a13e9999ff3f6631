//! Merges related entries into one line: all actions of a process in one step, and a write with its
//! consequences.

use std::fmt::Write as _;

use super::Entry;
use super::description::{About, Shape, Weight};
use crate::run::line::Line;

/// The maximum length of a line that merges entries of one step.
const LONG: usize = 130;

/// One line of a timeline.
pub struct Joined {
    pub first: Entry,
    /// Lines with higher scores are kept first.
    pub score: i64,
    /// The consequences of a write, such as (`copied by`, `b1`, ` up to 3`).
    follow_ups: Vec<(&'static str, String, String)>,
}

/// Merges scored entries into lines.
pub fn join(entries: impl Iterator<Item = (Entry, i64)>) -> Vec<Joined> {
    let mut lines: Vec<Joined> = Vec::new();
    for (entry, score) in entries {
        match lines
            .iter_mut()
            .rev()
            .take_while(|line| line.may_be_passed(&entry))
            .find(|line| line.first.about == entry.about)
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
    fn may_be_passed(&self, entry: &Entry) -> bool {
        // The line would imply that the record was replicated before it was acknowledged.
        let misleads = matches!(self.first.shape, Shape::FollowUp("acknowledged to", _))
            && matches!(entry.shape, Shape::FollowUp("copied by", _));
        matches!(entry.shape, Shape::FollowUp(..))
            && matches!(self.first.shape, Shape::Write | Shape::FollowUp(..))
            && !misleads
            && entry.line.at.ms() - self.first.line.at.ms() < super::LATE_MS
    }

    fn follow(&mut self, entry: Entry, score: i64) {
        let Shape::FollowUp(verb, rest) = entry.shape else { return };
        self.score = self.score.max(score);
        let begins_so = matches!(self.first.shape, Shape::FollowUp(first, _) if first == verb);
        if begins_so && self.first.line.who == entry.line.who && rest.starts_with(" up to") {
            self.first.line.what = entry.line.what;
            return;
        }
        self.follow_ups.retain(|(old, who, _)| (*old, who) != (verb, &entry.line.who));
        self.follow_ups.push((verb, entry.line.who, rest));
    }

    fn has_step_of(&self, entry: &Entry) -> bool {
        let (own, other) = (&self.first.line, &entry.line);
        (own.at, &own.who) == (other.at, &other.who)
            && !own.who.is_empty()
            && other.fault.is_none()
            && self.follow_ups.is_empty()
            && (own.fault.is_none() || entry.about == About::Everything)
            && !(self.first.weight == Weight::Change && matches!(entry.shape, Shape::FollowUp(..)))
            && own.what.len() + other.what.len() <= LONG
    }

    fn extend(&mut self, entry: Entry, score: i64) {
        let _ = write!(self.first.line.what, "; {}", entry.line.what);
        self.score = self.score.max(score);
        self.first.weight = self.first.weight.max(entry.weight);
        (self.first.about, self.first.shape) = (entry.about, entry.shape);
        if let Shape::FollowUp(..) = self.first.shape {
            self.first.shape = Shape::Write;
        }
    }

    pub fn is_routine(&self) -> bool {
        self.first.weight <= Weight::Routine
    }

    /// Formats the line: `writes p1 #1 at orders-0 offset 0; copied by b2, b3; committed;
    /// acknowledged to p1`.
    pub fn line(&self) -> Line {
        let mut line = self.first.line.clone();
        let last = last_offset(&line.what).to_owned();
        let mut left: Vec<_> = self.follow_ups.iter().collect();
        while let Some((verb, _, rest)) = left.first().copied() {
            let same = left.extract_if(.., |(other, _, like)| (other, like) == (verb, rest));
            let mut who: Vec<&str> = same.map(|(_, who, _)| &**who).collect();
            who.sort_unstable();
            // Omit the process and the offset if the line already has them.
            let is_same = rest.rsplit(' ').next() == Some(&last) && !rest.contains("offsets");
            let rest = if is_same || self.first.line.what.ends_with(rest.trim_start_matches(" at"))
            {
                ""
            } else {
                rest
            };
            // On a line about a read or a copy, the acknowledgment needs its own subject.
            let subject = match (&self.first.shape, *verb) {
                (Shape::FollowUp(..), "acknowledged to") => "the write is ",
                _ => "",
            };
            let _ = match verb.strip_suffix(" by").filter(|_| who == [&*line.who]) {
                Some(verb) => write!(line.what, "; {verb}{rest}"),
                None => write!(line.what, "; {subject}{verb} {}{rest}", who.join(", ")),
            };
        }
        line
    }
}

/// Returns the `5` of `offset 5` or `offsets 3 to 5`.
fn last_offset(what: &str) -> &str {
    let rest = what.rsplit_once(" offset").map_or("", |(_, rest)| rest);
    rest.split([' ', ';']).nth(if rest.starts_with('s') { 3 } else { 1 }).unwrap_or_default()
}
