//! Reads what a run has to have done.

use std::sync::Arc;

use seedlog::event::Mark;
use seedlog_sim_check::Check;
use seedlog_sim_world::Fault;

use super::read::Table;
use super::script::condition::state_of;
use super::text::Error;
use super::workload::WorkloadSettings;
use crate::app::AppTally;

/// What a run has to have done, or it is undecided: `acked >= 100`, `fault.crash >= 1`, `check.R4
/// >= 1`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Requirement {
    /// `acked`, `consumed`, `consumed.percent` (per 100 acknowledged), `leaders`, `controllers`,
    /// `fault.KIND`, `check.CODE`, `sometimes.NAME`.
    pub name: String,
    pub at_least: u64,
}

/// What a run may have done at most: `fenced <= 0`. The names are those of [`Requirement`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limit {
    pub name: String,
    pub at_most: u64,
}

/// Codes of the promises that a run itself watches: progress, what a script asserts, and what the
/// scenario claims.
pub const PROMISES: [&str; 3] = ["L0", "S1", "S2"];

/// What coordinators and applications count, beside `coordinators.STATE`.
pub const COUNTERS: [&str; 7] =
    ["reordered", "committed", "aborted", "fenced", "refused", "rebalances", "rejoins"];

/// Whether coordinators or applications count something under that name.
#[must_use]
pub fn is_counter(name: &str) -> bool {
    let state = name.strip_prefix("coordinators.");
    let moved = state.is_some_and(|state| state == "group" || state_of(state).is_some());
    moved || COUNTERS.contains(&name) || AppTally::NAMES.contains(&name)
}

/// Whether a run counts something under that name.
fn is_counted(name: &str) -> bool {
    if let Some(fault) = name.strip_prefix("fault.") {
        return Fault::ALL.iter().any(|known| known.name() == fault);
    }
    if let Some(code) = name.strip_prefix("check.") {
        return Check::ALL.iter().any(|known| known.code() == code);
    }
    if let Some(mark) = name.strip_prefix("sometimes.") {
        return Mark::ALL.iter().any(|known| known.name() == mark);
    }
    is_counter(name)
        || matches!(name, "acked" | "consumed" | "consumed.percent" | "leaders" | "controllers")
}

/// `violates = ["R3", "R4"]`.
pub(super) fn promises(root: &mut Table<'_>) -> Result<Vec<Arc<str>>, Error> {
    let mut codes = Vec::new();
    for (place, code) in root.strings("violates")? {
        let checked = Check::ALL.iter().any(|check| check.code() == code);
        if !checked && !PROMISES.contains(&&*code) {
            let cure = "write the code of a promise, such as R4; a report lists them";
            return Err(root.error("violates", place, format!("unknown code {code:?}"), cure));
        }
        codes.push(Arc::from(code));
    }
    Ok(codes)
}

/// `require = ["acked >= 100", "fault.crash >= 1", "fenced <= 0"]`.
pub(super) fn requirements(
    root: &mut Table<'_>,
    workload: &WorkloadSettings,
) -> Result<(Vec<Requirement>, Vec<Limit>), Error> {
    let (mut list, mut limits) = (Vec::new(), Vec::new());
    for (place, text) in root.strings("require")? {
        let read = |sign| {
            let (name, number) = text.split_once(sign)?;
            let name = name.trim().to_string();
            Some((name, number.trim().parse().ok()?)).filter(|(name, _)| is_counted(name))
        };
        if let Some((name, at_most)) = read("<=") {
            limits.push(Limit { name, at_most });
            continue;
        }
        let Some((name, at_least)) = read(">=") else {
            let cure = "write NAME >= NUMBER or NAME <= NUMBER with acked, consumed, \
                        consumed.percent, leaders, \
                        controllers, reordered, committed, aborted, fenced, refused, \
                        rebalances, rejoins, coordinators.STATE, \
                        published, received, processed, processed.rate, processed.worst, \
                        applied, failed, retries, deadletters, duplicates, paused, busiest, \
                        malformed, reprocessed, \
                        fault.KIND, check.CODE or sometimes.NAME";
            return Err(root.error("require", place, format!("cannot read {text:?}"), cure));
        };
        let absent = match name.as_str() {
            "acked" if workload.producers == 0 => Some("producers"),
            "consumed" if workload.consumers == 0 => Some("consumers"),
            _ => None,
        };
        if let Some(clients) = absent.filter(|_| at_least > 0) {
            let what = format!("{text:?} of no {clients}");
            let cure = format!("raise workload.{clients}, or take it out");
            return Err(root.error("require", place, what, &cure));
        }
        list.push(Requirement { name, at_least });
    }
    Ok((list, limits))
}
