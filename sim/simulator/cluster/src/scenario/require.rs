//! Reads `require` and `violates`.

use seedlog::event::CoveragePoint;
use seedlog_invariants::{Check, Property};
use seedlog_world::Fault;

use super::read::Table;
use super::script::condition::state_of;
use super::text::Error;
use super::workload::WorkloadSettings;
use crate::app::AppTally;

/// A lower bound on a counter, such as `acked >= 100`. A run that misses it is undecided.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Requirement {
    /// The counter, such as `acked`, `consumed`, `consumed.percent` (per 100 acknowledged),
    /// `leaders`, `controllers`, `fault.KIND`, `check.NAME` or `sometimes.NAME`.
    pub name: String,
    pub at_least: u64,
}

/// An upper bound on a counter, such as `fenced <= 0`. The names are those of [`Requirement`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limit {
    pub name: String,
    pub at_most: u64,
}

/// The counters of clients and coordinators, other than `coordinators.STATE`.
pub const COUNTERS: [&str; 7] =
    ["reordered", "committed", "aborted", "fenced", "refused", "rebalances", "rejoins"];

/// Returns whether `name` is a counter of coordinators or applications.
#[must_use]
pub fn is_counter(name: &str) -> bool {
    let state = name.strip_prefix("coordinators.");
    let moved = state.is_some_and(|state| state == "group" || state_of(state).is_some());
    moved || COUNTERS.contains(&name) || AppTally::NAMES.contains(&name)
}

/// Returns whether `name` is a counter that `require` can use.
fn is_counted(name: &str) -> bool {
    if let Some(fault) = name.strip_prefix("fault.") {
        return Fault::ALL.iter().any(|known| known.name() == fault);
    }
    if let Some(point) = name.strip_prefix("sometimes.") {
        return CoveragePoint::ALL.iter().any(|known| known.name() == point);
    }
    is_counter(name)
        || Check::of_counter(name).is_some()
        || matches!(name, "acked" | "consumed" | "consumed.percent" | "leaders" | "controllers")
}

/// Reads `violates = ["isr-complete", "R3"]`.
pub(super) fn expected_violations(root: &mut Table<'_>) -> Result<Vec<Property>, Error> {
    let mut invariants = Vec::new();
    for (location, name) in root.strings("violates")? {
        let Some(invariant) = Property::find(&name) else {
            let message = format!("unknown invariant {name:?}");
            let fix = "use a name such as isr-complete; `sim describe --kind invariant` lists them";
            return Err(root.error("violates", location, message, fix));
        };
        invariants.push(invariant);
    }
    Ok(invariants)
}

/// Reads `require = ["acked >= 100", "fault.crash >= 1", "fenced <= 0"]`.
pub(super) fn requirements(
    root: &mut Table<'_>,
    workload: &WorkloadSettings,
) -> Result<(Vec<Requirement>, Vec<Limit>), Error> {
    let mut list = Vec::new();
    let mut limits = Vec::new();
    for (location, text) in root.strings("require")? {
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
            let fix = "write NAME >= NUMBER or NAME <= NUMBER with acked, consumed, \
                        consumed.percent, leaders, \
                        controllers, reordered, committed, aborted, fenced, refused, \
                        rebalances, rejoins, coordinators.STATE, \
                        published, received, processed, processed.rate, processed.worst, \
                        applied, failed, retries, deadletters, duplicates, paused, busiest, \
                        malformed, reprocessed, \
                        fault.KIND, check.INVARIANT or sometimes.NAME";
            let message = format!("invalid requirement {text:?}");
            return Err(root.error("require", location, message, fix));
        };
        let absent = match name.as_str() {
            "acked" if workload.producers == 0 => Some("producers"),
            "consumed" if workload.consumers == 0 => Some("consumers"),
            _ => None,
        };
        if at_least > 0
            && let Some(clients) = absent
        {
            let message = format!("{text:?} cannot be met without {clients}");
            let fix = format!("raise workload.{clients}, or remove the requirement");
            return Err(root.error("require", location, message, &fix));
        }
        list.push(Requirement { name, at_least });
    }
    Ok((list, limits))
}
