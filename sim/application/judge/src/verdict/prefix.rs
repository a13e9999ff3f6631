//! Recognizes a check that finds tokens by their usual prefix, which the last ones do not have.

use crate::baseline::Baseline;
use crate::history::{Destination, History};
use crate::tokens::COMMON_PREFIX_TOKENS;

/// Returns whether a trial has such tokens, and its check has printed none of them.
pub fn check_omits_last_tokens(baseline: &Baseline, history: &History) -> bool {
    let last = history.inputs().get(COMMON_PREFIX_TOKENS..).unwrap_or_default();
    !baseline.history.checks.is_empty()
        && !last.is_empty()
        && last.iter().all(|trace| trace.arrivals(&Destination::Sink).is_empty())
}
