//! Lists the symptoms that have harmed no input, directly below the verdict.

use seedlog::collections::CompactSort as _;
use seedlog_run::delivery::counted;

use super::{Row, number};
use crate::health::SymptomKind;
use crate::results::Results;

/// The others are only in the JSON.
const MAX_CRASH_ROWS: usize = 3;

pub fn rows(results: &Results) -> Vec<Row> {
    let (mut crashes, others): (Vec<_>, Vec<_>) =
        results.health.0.iter().partition(|(kind, _)| matches!(kind, SymptomKind::Crashed(_)));
    // A rare crash is more likely a mistake than the usual exit after an error.
    crashes.compact_sort_by_key(|(_, seen)| seen.count);
    let more = crashes.split_off(crashes.len().min(MAX_CRASH_ROWS)).len();
    let mut rows = Vec::from_iter(crashes.into_iter().chain(others).map(|(kind, seen)| {
        let times = counted(seen.count, "time");
        (kind.into(), format!("{} ({times}, first after {})", seen.text, seen.faults))
    }));
    let places = counted(number(more), "more place");
    rows.extend((more > 0).then(|| ("", format!("--json lists {places} where it crashed"))));
    rows
}
