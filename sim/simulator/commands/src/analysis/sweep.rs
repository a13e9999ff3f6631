//! Runs one seed of a sweep, for `sim sweep` and for the library.

use std::sync::Arc;

use crate::delivery::Note;
use crate::run::{Report, Verdict};
use crate::scenario::Scenario;

/// The run that counts for a seed.
pub struct SeedResult {
    /// The scenario that reproduces it.
    pub scenario: Arc<Scenario>,
    pub report: Report,
    /// Whether it replaces an aimed run that was undecided.
    pub is_fallback: bool,
}

/// Runs a seed with `run`, which returns `None` if it was canceled.
///
/// Aimed faults can miss the requirements of a scenario that was written for random ones. If an
/// aimed run is undecided and the scenario did not ask for it, the unaimed run counts instead. With
/// unsafe settings, a claim that could not be judged may hide a loss, so only a missed `require` is
/// replaced then.
pub fn run_seed(
    original: &Arc<Scenario>,
    seed: u64,
    run: impl Fn(&Arc<Scenario>) -> Option<Report>,
) -> Option<SeedResult> {
    let scenario = original.in_sweep(seed);
    let report = run(&scenario)?;
    if report.verdict == Verdict::Undecided && original.sweep_aims(seed) {
        let unaimed = run(original)?;
        let has_missed = original.require.iter().any(|it| report.count(&it.name) < it.at_least);
        if has_missed || unaimed.notes.iter().all(|note| note.kind != Note::UNSAFE) {
            return Some(SeedResult {
                scenario: original.clone(),
                report: unaimed,
                is_fallback: true,
            });
        }
    }
    Some(SeedResult { scenario, report, is_fallback: false })
}
