//! What a search has run, and for which purpose. Trials are named by their IDs.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::clock::ClockKind;
use crate::code::{Code, Threads};
use crate::conclusion::Undecided;
use crate::coverage::{Entry, Example};
use crate::diagnosis::Cause;
use crate::fault::Fault;
use crate::results::{
    BaselineSource, ChangedCode, Finding, Reached, Reruns, Results, Settings, Times, Topics,
};
use crate::scope::Scope;
use crate::spec::Test;
use crate::undecided::UndecidedReason;
use crate::verdict::Violation;

#[derive(Clone, Copy, Deserialize, Serialize)]
pub struct RoundId {
    pub trial: usize,
    pub round: usize,
}

impl RoundId {
    const fn of(example: &Example) -> RoundId {
        RoundId { trial: example.trial.id, round: example.round }
    }
}

/// The trials that were run to confirm a violation.
#[derive(Clone, Deserialize, Serialize)]
pub struct Confirmation {
    pub violation: Violation,
    pub shown: usize,
    pub evidence: Vec<usize>,
    pub faults: Vec<Fault>,
    pub reruns: Reruns,
    pub found_after: Duration,
    pub waited: Duration,
    #[serde(default)]
    pub threads: Threads,
    #[serde(default)]
    pub code: Code,
    /// The cause that further reruns have shown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub container_cause: Option<Cause>,
}

impl Confirmation {
    fn of(finding: &Finding) -> Confirmation {
        Confirmation {
            violation: finding.diagnosis.violation,
            shown: finding.trial.id,
            evidence: finding.evidence.clone(),
            faults: finding.faults.clone(),
            reruns: finding.reruns,
            found_after: finding.found_after,
            waited: finding.waited,
            threads: finding.threads.clone(),
            code: finding.code.clone(),
            container_cause: Some(finding.diagnosis.cause)
                .filter(|cause| Cause::OF_CONTAINERS.contains(cause)),
        }
    }
}

/// Why the search could not go on. That can depend on the project's files, so it is stored.
#[derive(Clone, Deserialize, Serialize)]
pub struct Obstacle {
    pub reason: UndecidedReason,
    pub example: Option<RoundId>,
    pub faults: Vec<Fault>,
    pub hints: Vec<String>,
}

impl Obstacle {
    fn of(undecided: &Undecided) -> Obstacle {
        Obstacle {
            reason: undecided.reason.clone(),
            example: undecided.example.as_ref().map(RoundId::of),
            faults: undecided.faults.clone(),
            hints: undecided.hints.clone(),
        }
    }
}

/// Fields with the names of those in [`Results`] have their meaning.
#[derive(Clone, Deserialize, Serialize)]
pub struct SearchRecord {
    pub settings: Settings,
    pub scope: Scope,
    pub is_replay: bool,
    pub time: Duration,
    pub source: Option<BaselineSource>,
    pub normal_runs: Vec<usize>,
    pub plan: Option<Vec<Entry>>,
    pub omitted: Vec<String>,
    #[serde(default, skip_serializing_if = "is_zero")]
    pub resumed: usize,
    pub counted: Vec<usize>,
    pub confirmations: Vec<Confirmation>,
    pub obstacles: Vec<Obstacle>,
    pub doubts: Vec<UndecidedReason>,
    pub first_failure: Option<UndecidedReason>,
    pub sample: Option<RoundId>,
    pub shared_files: Option<String>,
    pub is_interrupted: bool,
    pub clock: ClockKind,
    pub fallback: Option<String>,
    pub times: Times,
    pub topics: Option<Topics>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reached: Option<Reached>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changed: Option<ChangedCode>,
}

const fn is_zero(count: &usize) -> bool {
    *count == 0
}

impl SearchRecord {
    pub fn new(test: &Test, results: &Results, is_replay: bool, time: Duration) -> SearchRecord {
        SearchRecord {
            settings: Settings::of(test),
            scope: test.judged_scope(),
            is_replay,
            time,
            source: results.source.clone().filter(|_| results.baseline.is_some()),
            normal_runs: results.normal_runs.clone(),
            plan: results.has_plan.then(|| results.coverage.entries.clone()),
            omitted: results.coverage.omitted.clone(),
            resumed: results.resumed,
            counted: results.counted.clone(),
            confirmations: results.findings.iter().map(Confirmation::of).collect(),
            obstacles: results.undecided.iter().map(Obstacle::of).collect(),
            doubts: results.doubts.clone(),
            first_failure: results.first_failure.clone(),
            sample: results.sample.as_ref().map(RoundId::of),
            shared_files: results.shared_files.clone(),
            is_interrupted: results.is_interrupted,
            clock: results.clock,
            fallback: results.fallback.clone(),
            times: results.times.clone(),
            topics: results.topics.clone(),
            reached: results.reached.clone(),
            changed: results.changed.clone(),
        }
    }
}
