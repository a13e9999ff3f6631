//! The table with one row for each class of faults.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::Duration;

use seedlog::collections::CompactSort as _;
use seedlog::time::millis;
use seedlog_run::delivery::counted;
use serde::Serialize;
use strum::VariantArray as _;

use super::Row;
use crate::claim::{Claim, Kind};
use crate::coverage::Status;
use crate::fault::Class;
use crate::results::{Measurement, Results, Settings};
use crate::trial::Miss;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
enum ClassResult {
    Held,
    Violated,
    /// An essential case is not covered, or the test is undecided.
    Incomplete,
    NotTested,
    /// The plan has no case of it.
    NotPlanned,
    LeftOut,
}

impl ClassResult {
    const fn text(self) -> &'static str {
        match self {
            ClassResult::Held => "held",
            ClassResult::Violated => "violated",
            ClassResult::Incomplete => "incomplete",
            ClassResult::NotTested => "not tested",
            ClassResult::NotPlanned => "no fault applies",
            ClassResult::LeftOut => "left out",
        }
    }
}

#[derive(Serialize)]
pub struct ClassJson {
    class: Class,
    result: ClassResult,
    planned: usize,
    covered: usize,
    longest_recovery_ms: Option<i64>,
    /// The most affected inputs by kind, or `None` if that was not judged.
    #[serde(flatten)]
    counts: BTreeMap<&'static str, Option<usize>>,
}

struct Summary {
    class: Class,
    result: ClassResult,
    planned: usize,
    covered: usize,
    /// The number of essential cases that are not covered.
    missing: u64,
    worst: Measurement,
}

impl Summary {
    fn new(test: &Settings, results: &Results, class: Class) -> Summary {
        let mut planned = 0;
        let mut covered = 0;
        let mut missing = 0;
        let mut worst = Measurement::default();
        let is_complete = !results.has_doubts;
        let mut has_unjudged = false;
        let mut has_failed = false;
        let entries = results.coverage.entries.iter().enumerate();
        for (id, entry) in entries.filter(|(_, entry)| entry.case.class() == class) {
            planned += usize::from(!entry.is_chain);
            if !entry.status.is_covered() {
                missing += u64::from(entry.is_required());
                has_unjudged |= entry.status == Status::Missed(Miss::Unjudged);
                continue;
            }
            covered += usize::from(!entry.is_chain);
            has_failed |= entry.status == Status::Violated;
            if let Some(measurement) = results.measurements.get(&id) {
                worst.include(measurement);
            }
        }
        let mut is_violated = false;
        for finding in results.findings.iter().filter(|finding| finding.reruns.reproduced > 0) {
            // A search that goes on does not confirm each repetition of a bug.
            is_violated |= test.keep_going && has_failed;
            // A reduction may have changed the class.
            if Class::of(&finding.faults) == class {
                is_violated = true;
                worst.include(&finding.measurement);
            }
        }
        // Outputs were missing, so the other cases cannot show that nothing is lost.
        if has_unjudged && worst.counts.get(&Kind::Lost) == Some(&0) {
            worst.counts.remove(&Kind::Lost);
        }
        let result = if is_violated {
            ClassResult::Violated
        } else if !test.classes.contains(&class) {
            ClassResult::LeftOut
        } else if planned == 0 {
            ClassResult::NotPlanned
        } else if covered == 0 {
            ClassResult::NotTested
        } else if is_complete && !has_failed && missing == 0 {
            ClassResult::Held
        } else {
            ClassResult::Incomplete
        };
        Summary { class, result, planned, covered, missing, worst }
    }

    const fn has_results(&self) -> bool {
        matches!(self.result, ClassResult::Held | ClassResult::Violated | ClassResult::Incomplete)
    }

    fn cells(&self, kinds: &[Kind]) -> Vec<String> {
        let mut cells = vec![self.class.name().into(), self.result.text().into()];
        if self.result != ClassResult::NotPlanned {
            cells.push(format!("{} of {}", self.covered, self.planned));
        }
        if self.has_results() {
            let counts = kinds.iter().map(|kind| self.worst.counts.get(kind));
            cells.extend(counts.map(|count| count.map_or("unjudged".into(), usize::to_string)));
            cells.push(self.worst.recovery.map_or("-".into(), describe_recovery));
        }
        cells
    }

    fn json(&self) -> ClassJson {
        let counts = Kind::ALL.map(|kind| (kind.key(), self.worst.counts.get(&kind).copied()));
        ClassJson {
            class: self.class,
            result: self.result,
            planned: self.planned,
            covered: self.covered,
            longest_recovery_ms: self.worst.recovery.map(millis),
            counts: counts.into(),
        }
    }
}

fn describe_recovery(time: Duration) -> String {
    format!("{}.{} s", time.as_secs(), time.subsec_millis() / 100)
}

/// It is empty unless the test got as far as a plan.
#[derive(Default)]
pub struct ClassTable {
    summaries: Vec<Summary>,
    claims: Vec<Claim>,
    names_classes: bool,
}

impl ClassTable {
    pub fn new(test: &Settings, results: &Results) -> ClassTable {
        let classes = Class::VARIANTS.iter().filter(|_| results.has_plan);
        let summaries = classes.map(|class| Summary::new(test, results, *class)).collect();
        ClassTable { summaries, claims: test.claims.clone(), names_classes: test.names_classes }
    }

    fn names(&self, result: ClassResult) -> Vec<&'static str> {
        let matching = self.summaries.iter().filter(|summary| summary.result == result);
        matching.map(|summary| summary.class.name()).collect()
    }

    /// Returns the names of the classes that held.
    pub fn held(&self) -> String {
        self.names(ClassResult::Held).join(", ")
    }

    /// Returns the chosen classes in which no fault is covered.
    pub fn uncovered(&self) -> Vec<&'static str> {
        let mut names = self.names(ClassResult::NotTested);
        if self.left_out().is_some() {
            names.extend(self.names(ClassResult::NotPlanned));
        }
        names
    }

    /// Says why each incomplete class is so.
    pub fn incomplete(&self, has_doubts: bool) -> Vec<Row> {
        let mut classes: BTreeMap<String, Vec<&str>> = BTreeMap::new();
        for summary in
            self.summaries.iter().filter(|summary| summary.result == ClassResult::Incomplete)
        {
            let reason = match summary.missing {
                0 if has_doubts => "the test has a reason to be undecided".into(),
                0 => "a violation there was not confirmed for that class".into(),
                count => format!("the search did not cover {}", counted(count, "essential fault")),
            };
            classes.entry(reason).or_default().push(summary.class.name());
        }
        let texts = classes
            .iter()
            .map(|(reason, names)| format!("a result for {}, because {reason}", names.join(", ")));
        texts.map(|text| ("missed", text)).collect()
    }

    pub fn left_out(&self) -> Option<Row> {
        let names = self.names(ClassResult::LeftOut).join(", ");
        (!names.is_empty())
            .then(|| ("left out", format!("{names}; every class runs without --faults and --skip")))
    }

    /// Returns the header and the rows. A row without results is shorter.
    pub fn cells(&self) -> Vec<Vec<String>> {
        if self.summaries.is_empty() {
            return Vec::new();
        }
        let mut kinds = Kind::ALL.to_vec();
        kinds.retain(|kind| *kind != Kind::Changed || kind.bound(&self.claims).is_some());
        let mut header = vec!["faults", "result", "tested"];
        header.extend(kinds.iter().map(|kind| kind.key()));
        header.push("longest recovery");
        let mut rows = vec![header.into_iter().map(String::from).collect()];
        let shown = self.summaries.iter().filter(|summary| match summary.result {
            ClassResult::LeftOut => false,
            // Most applications have no shared data.
            ClassResult::NotPlanned => summary.class != Class::Races || self.names_classes,
            ClassResult::Held
            | ClassResult::Violated
            | ClassResult::Incomplete
            | ClassResult::NotTested => true,
        });
        rows.extend(shown.map(|summary| summary.cells(&kinds)));
        rows
    }

    /// Returns the aligned rows.
    pub fn text(&self) -> String {
        let rows = self.cells();
        let mut widths: BTreeMap<usize, usize> = BTreeMap::new();
        for (column, cell) in rows.iter().flat_map(|row| row.iter().enumerate()) {
            let width = widths.entry(column).or_default();
            *width = cell.len().max(*width);
        }
        let mut text = String::new();
        for row in &rows {
            for (cell, width) in row.iter().zip(widths.values()) {
                let _ = write!(text, "{cell:width$}  ");
            }
            text.truncate(text.trim_end().len());
            text.push('\n');
        }
        text
    }

    /// Scripts may rely on the positions of the classes, so `races` comes last.
    pub fn json(&self) -> Vec<ClassJson> {
        let mut summaries = Vec::from_iter(&self.summaries);
        summaries.compact_sort_by_key(|summary| summary.class == Class::Races);
        summaries.into_iter().map(Summary::json).collect()
    }
}
