//! The lines of an application's own code that ran in a trial. All runtimes have this form.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use seedlog::time::Instant;
use serde::{Deserialize, Serialize};

/// When a line first ran. `order` tells the lines of one millisecond apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub struct FirstRun {
    pub at: Instant,
    pub order: usize,
}

/// The lines of one file that have a probe.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Probes(pub BTreeMap<u32, Option<FirstRun>>);

impl Probes {
    pub fn add(&mut self, line: u32, run: Option<FirstRun>) {
        let known = self.0.entry(line).or_default();
        *known = known.iter().chain(&run).min().copied();
    }

    /// Returns the probes in some lines, of which there may be none.
    pub fn within(
        &self,
        lines: &RangeInclusive<u32>,
    ) -> impl Iterator<Item = (u32, Option<FirstRun>)> + use<'_> {
        let last = *lines.end();
        let probes = self.0.range(lines.start()..).map(|(line, run)| (*line, *run));
        probes.take_while(move |(line, _)| *line <= last)
    }

    fn merge(&mut self, other: &Probes) {
        other.0.iter().for_each(|(line, run)| self.add(*line, *run));
    }
}

#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct FileLines {
    pub lines: Probes,
    /// These run when the body of the `if` or the `catch` in their line is entered. That body may
    /// have no line of its own.
    pub branches: Probes,
}

impl FileLines {
    pub fn merge(&mut self, other: &FileLines) {
        self.lines.merge(&other.lines);
        self.branches.merge(&other.branches);
    }
}

/// Why some of the code has no probes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub enum Unrecorded {
    OldJava {
        version: String,
    },
    /// The probes for Node.js could not parse it.
    Unreadable {
        file: String,
    },
    /// Its lines are not those of the code that ran.
    Outdated {
        file: String,
    },
}

#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Lines {
    /// By their paths, which start at the root of the repository once a trial has ended.
    pub files: BTreeMap<String, FileLines>,
    pub unrecorded: BTreeSet<Unrecorded>,
}

impl Lines {
    pub fn merge(&mut self, other: &Lines) {
        for (path, file) in &other.files {
            self.files.entry(path.clone()).or_default().merge(file);
        }
        self.unrecorded.extend(other.unrecorded.iter().cloned());
    }

    pub fn of_all<'a>(all: impl IntoIterator<Item = &'a Lines>) -> Lines {
        let mut merged = Lines::default();
        all.into_iter().for_each(|lines| merged.merge(lines));
        merged
    }
}
