//! Sums the faults, checks and coverage points of all runs in a sweep.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use seedlog::event::CoveragePoint;
use serde::Deserialize;

use crate::check::Check;
use crate::command::print;
use crate::run::Report;

/// The counts in the JSON object of one run.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Counts {
    faults: BTreeMap<String, u64>,
    /// Keyed by the code and the name of the check, separated by a space.
    checks: BTreeMap<String, CheckCount>,
    sometimes: BTreeMap<String, u64>,
}

#[derive(Deserialize)]
struct CheckCount {
    checked: u64,
}

#[derive(Default)]
pub struct Totals {
    faults: BTreeMap<String, u64>,
    checks: BTreeMap<Check, u64>,
    /// The number of runs that reached each coverage point.
    coverage: BTreeMap<String, u64>,
}

impl Totals {
    pub fn of(reports: &[Report]) -> Totals {
        let mut totals = Totals::default();
        for report in reports {
            add(&mut totals.faults, report.faults.iter().cloned());
            add(&mut totals.checks, print::check_counts(report));
            add(&mut totals.coverage, report.sometimes.iter().map(|(name, _)| (name.clone(), 1)));
        }
        totals
    }

    pub fn add(&mut self, run: Counts) {
        let checks = run.checks.iter().filter_map(|(key, count)| {
            let (code, _) = key.split_once(' ')?;
            Some((*Check::ALL.iter().find(|check| check.code() == code)?, count.checked))
        });
        add(&mut self.faults, run.faults);
        add(&mut self.checks, checks);
        add(&mut self.coverage, run.sometimes.into_keys().map(|name| (name, 1)));
    }

    /// Formats the faults and the checked properties. `verbose` adds the count of each check by its
    /// code, and the coverage points.
    pub fn print(&self, verbose: bool) -> String {
        let mut checks = Vec::from_iter(self.checks.clone());
        checks.sort_by_key(|(check, _)| check.code());
        let faults = if verbose { print::all_faults } else { print::faults };
        let text = faults(&Vec::from_iter(self.faults.clone())) + &print::checked(&checks);
        if verbose { text + &print::checks_by_code(&checks) + &self.coverage() } else { text }
    }

    fn coverage(&self) -> String {
        let names = CoveragePoint::ALL.iter().map(|point| point.name());
        let (reached, missed): (Vec<&str>, Vec<&str>) =
            names.partition(|name| self.coverage.contains_key(*name));
        let mut text = String::from(match reached.is_empty() {
            true => "coverage points reached: none\n",
            false => "coverage points reached (number of runs):\n",
        });
        for name in reached {
            let _ = writeln!(text, "  {name:<34} {:>6}", self.coverage[name]);
        }
        let missed = if missed.is_empty() { "none".to_owned() } else { missed.join(", ") };
        let _ = writeln!(text, "coverage points never reached: {missed}");
        text
    }
}

fn add<K: Ord>(totals: &mut BTreeMap<K, u64>, counts: impl IntoIterator<Item = (K, u64)>) {
    for (name, count) in counts {
        let total = totals.entry(name).or_default();
        *total = total.saturating_add(count);
    }
}
