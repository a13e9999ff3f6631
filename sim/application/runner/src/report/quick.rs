//! Says how much a quick search has tested.

use seedlog_lines::Place;
use seedlog_run::delivery::counted;
use serde::Serialize;

use super::reached::{MAX_PLACES, listed};
use super::{Row, number};
use crate::coverage::Entry;
use crate::results::{ChangedCode, QuickSettings, Results, Settings};

const COMMIT_DIGITS: usize = 8;

/// A number of essential faults.
#[derive(Clone, Copy, Serialize)]
struct Count {
    covered: usize,
    planned: usize,
}

impl Count {
    fn of<'a>(entries: impl Iterator<Item = &'a Entry>) -> Count {
        let required = Vec::from_iter(entries.filter(|entry| entry.is_required()));
        let covered = required.iter().filter(|entry| entry.status.is_covered()).count();
        Count { covered, planned: required.len() }
    }

    fn text(self) -> String {
        format!("{} of {}", self.covered, counted(number(self.planned), "essential fault"))
    }
}

/// It is also the key `quick` of the JSON.
#[derive(Serialize)]
pub struct QuickReport<'a> {
    #[serde(flatten)]
    settings: &'a QuickSettings,
    essential: Count,
    at_changes: Count,
    changed_lines_run: usize,
    changed_lines_not_run: &'a [Place],
    /// The covered faults that are not essential, and the covered chains.
    #[serde(skip)]
    others: usize,
    #[serde(skip)]
    has_lines: bool,
}

impl<'a> QuickReport<'a> {
    /// Returns `None` unless a quick search has got as far as a plan.
    pub fn new(test: &'a Settings, results: &'a Results) -> Option<QuickReport<'a>> {
        let ChangedCode { cases, ran, not_run } = results.changed.as_ref()?;
        let entries = results.coverage.entries.iter();
        let essential = Count::of(entries.clone());
        let covered = entries.clone().filter(|entry| entry.status.is_covered()).count();
        Some(QuickReport {
            settings: test.quick.as_ref()?,
            essential,
            at_changes: Count::of(entries.take(*cases)),
            changed_lines_run: *ran,
            changed_lines_not_run: not_run,
            others: covered - essential.covered,
            has_lines: results.reached.as_ref().is_some_and(|reached| reached.has_lines),
        })
    }

    /// Returns the part of the first line of a pass that follows its claims.
    pub fn extent(&self, trials: &str) -> String {
        let others = match self.others {
            0 => String::new(),
            count => format!(", {}", counted(number(count), "other fault")),
        };
        let replays = counted(number(self.settings.replays.len()), "replay file");
        format!("a quick search of {trials} with {}{others} and {replays}", self.essential.text())
    }

    pub fn rows(&self) -> Vec<Row> {
        let mut rows = vec![self.changes()];
        let not_run = &self.settings.replays_not_run;
        if !not_run.is_empty() {
            let files = listed(not_run.iter().cloned(), MAX_PLACES);
            let text = format!("not run, because no match with this test was found: {files}");
            rows.push(("replays", text));
        }
        rows
    }

    fn changes(&self) -> Row {
        let Some(base) = &self.settings.base else {
            let text = "unknown, because the repository has no earlier commit; in CI, check out at \
                        least two commits, for example with `fetch-depth: 2`";
            return ("changed", text.into());
        };
        let base = base.get(..COMMIT_DIGITS).unwrap_or(base);
        let total = self.changed_lines_run + self.changed_lines_not_run.len();
        let mut lines = vec![match total {
            _ if !self.has_lines => "unknown, because no lines were recorded".into(),
            0 => {
                format!("no tracked file that the application has loaded has new code since {base}")
            }
            _ => format!(
                "{} of {} since {base} ran",
                self.changed_lines_run,
                counted(number(total), "new line")
            ),
        }];
        if !self.changed_lines_not_run.is_empty() {
            let places = self.changed_lines_not_run.iter().map(ToString::to_string);
            lines.push(format!("not run: {}", listed(places, MAX_PLACES)));
        }
        if self.at_changes.planned > 0 {
            lines.push(format!("tested {} at the changed code", self.at_changes.text()));
        }
        ("changed", lines.join("\n"))
    }
}
