//! Judges a growing history repeatedly, without comparing the same outputs again.

use super::{Judge, Judgment};
use crate::baseline::Baseline;
use crate::history::History;

/// Differs whenever the comparison of an input with the baseline can.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Revision {
    records: usize,
    effects: usize,
    rows: usize,
    row_changes: usize,
}

impl Revision {
    pub fn of(history: &History, input: usize) -> Revision {
        let trace = &history.inputs()[input];
        Revision {
            records: trace.records.len(),
            effects: history.calls_of(input).filter(|call| call.has_effect()).count(),
            rows: trace.rows.values().map(|rows| rows.seen.len()).sum(),
            row_changes: trace.rows.values().map(|rows| rows.revision).sum(),
        }
    }
}

/// It serves one history and one baseline.
#[derive(Default)]
pub struct IncrementalJudge {
    /// The revision at which each input had exactly its normal outputs.
    verified: Vec<Option<Revision>>,
}

impl IncrementalJudge {
    /// Returns the same as [`super::judge`].
    pub fn judge(
        &mut self,
        baseline: &Baseline,
        history: &History,
        first: usize,
        settled: usize,
    ) -> Judgment {
        self.verified.resize(history.inputs().len(), None);
        Judge::new(baseline, history, first, settled).run(first, &mut self.verified)
    }
}
