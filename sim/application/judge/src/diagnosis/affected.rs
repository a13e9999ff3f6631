//! Gives each affected input its own cause, because one trial can show several bugs.

use std::collections::BTreeSet;

use seedlog::time::Instant;

use super::{Cause, Evidence};
use crate::baseline::Baseline;
use crate::claim::Kind;
use crate::expiry::Locks;
use crate::history::History;
use crate::verdict::{Judgment, Problem, missing};

#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct AffectedInput {
    pub input: usize,
    pub at: Instant,
    pub cause: Cause,
    pub outputs: Vec<String>,
}

impl Evidence<'_> {
    /// Names the outputs that have a problem. An input is stuck before it gets to any.
    pub(super) fn harmed_outputs(&self, problem: &Problem) -> Vec<String> {
        let mut outputs = BTreeSet::new();
        if problem.kind == Kind::Lost {
            outputs.extend(missing(self.baseline, self.history, problem.input));
        }
        outputs.extend((problem.kind != Kind::Stuck).then(|| problem.destination.clone()));
        outputs.iter().map(ToString::to_string).collect()
    }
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
        outputs: evidence.harmed_outputs(problem),
        cause: evidence.explain_problem(problem).map_or(Cause::Unknown, |found| found.cause),
    });
    affected.collect()
}
