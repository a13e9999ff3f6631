//! Gives each affected input its own cause, because one trial can show several bugs.

use seedlog::time::Instant;

use super::{Cause, Evidence};
use crate::baseline::Baseline;
use crate::claim::Kind;
use crate::expiry::Locks;
use crate::history::History;
use crate::verdict::Judgment;

#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct AffectedInput {
    pub input: usize,
    pub at: Instant,
    pub cause: Cause,
}

/// Explains the inputs with a kind of problem. Of very many, it takes an even sample.
pub fn affected_inputs(
    baseline: &Baseline,
    history: &History,
    judgment: &Judgment,
    kind: Kind,
) -> Vec<AffectedInput> {
    let locks = &Locks::of(&baseline.history);
    let evidence = Evidence { baseline, history, judgment, locks, chosen: None };
    let problems = Vec::from_iter(judgment.of(kind));
    // All stuck inputs wait for the same reason.
    let most = if kind == Kind::Stuck { 1 } else { evidence.max_examined() };
    let sample = problems.iter().step_by(problems.len().div_ceil(most).max(1));
    let affected = sample.map(|problem| AffectedInput {
        input: problem.input,
        at: problem.at,
        cause: evidence.explain_problem(problem).map_or(Cause::Unknown, |found| found.cause),
    });
    affected.collect()
}
