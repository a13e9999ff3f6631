//! Decides whether a whole test holds.
//!
//! A pass is not the absence of failures. It needs a baseline and covered faults, and no other
//! module can construct one.

mod reasons;
#[cfg(test)]
mod tests;

pub use self::reasons::{undecided_by_coverage, untested_class};
use self::reasons::{undecided_by_judgment, unjudged_replay, untested_recovery};
use crate::baseline::Baseline;
use crate::blind_spots::blind_spots;
use crate::coverage::{Coverage, Example, Share, Status};
use crate::extra_success::race_in_baseline;
use crate::fault::{Class, Fault};
use crate::outcome::unjudged_alternatives;
use crate::undecided::{ReasonId, UndecidedReason};
use crate::unsatisfied::{unknown_topics, unsatisfied_invariants};
use crate::untested;

/// Why a test can neither hold nor fail, with the trial that shows it.
pub struct Undecided {
    pub reason: UndecidedReason,
    pub example: Option<Example>,
    /// The faults for the replay file, unless they are those of that trial's round.
    pub faults: Vec<Fault>,
    /// What was seen, each with an option that may help.
    pub hints: Vec<String>,
}

impl Undecided {
    pub const fn new(reason: UndecidedReason) -> Undecided {
        Undecided { reason, example: None, faults: Vec::new(), hints: Vec::new() }
    }
}

/// The proof that a test holds.
#[derive(Clone, Copy, Debug)]
pub struct Pass {
    trials: u64,
    share: Share,
}

impl Pass {
    /// Joins the shards of a test, of which `passed` have held. The other arguments are their sums.
    pub fn of_shards(passed: u64, shards: u64, trials: u64, share: Share) -> Option<Pass> {
        (passed == shards && trials > 0 && share.covered > 0).then_some(Pass { trials, share })
    }

    /// Returns the number of trials that had a result.
    pub const fn trials(self) -> u64 {
        self.trials
    }

    pub const fn share(self) -> Share {
        self.share
    }
}

/// The faults that a pass needs.
#[derive(Clone, Copy)]
pub enum Required<'a> {
    /// The essential ones of the plan, and at least one in each of these classes. A quick search
    /// needs only those for which it has time.
    Plan(&'a [Class]),
    /// Those of a replay file.
    Replay,
}

/// Everything that the verdict of a test rests on.
pub struct TestRecord<'a> {
    pub baseline: Option<&'a Baseline>,
    pub coverage: &'a Coverage,
    pub required: Required<'a>,
    pub has_findings: bool,
    pub is_interrupted: bool,
    /// Why the test could not go on.
    pub obstacles: Vec<Undecided>,
    /// Why faults or topics were not tested.
    pub doubts: Vec<UndecidedReason>,
    /// A failure that any trial has shown, even one that was repeated or replaced.
    pub first_failure: Option<UndecidedReason>,
}

/// Why a test does not hold.
pub struct NoPass {
    /// In the order of the report. Only a test with findings can have none.
    pub reasons: Vec<Undecided>,
    /// Whether even a class whose faults are all covered cannot hold.
    pub has_doubts: bool,
}

impl TestRecord<'_> {
    /// # Errors
    /// Returns every reason why the test does not hold.
    pub fn conclude(mut self) -> Result<Pass, NoPass> {
        if self.is_interrupted {
            let reason = ReasonId::Interrupted.with("the test was interrupted");
            return Err(NoPass { reasons: vec![Undecided::new(reason)], has_doubts: true });
        }
        let mut reasons = std::mem::take(&mut self.obstacles);
        if reasons.is_empty() && !self.has_findings {
            reasons.extend(self.first_failure.take().map(Undecided::new));
        }
        let mut has_doubts = false;
        if let Some(baseline) = self.baseline {
            self.add_doubts(baseline, &mut reasons);
            has_doubts = !reasons.is_empty();
            self.add_missing_faults(&mut reasons);
        }
        if self.has_findings || !reasons.is_empty() {
            return Err(NoPass { reasons, has_doubts });
        }
        self.pass()
            .map_err(|reason| NoPass { reasons: vec![Undecided::new(reason)], has_doubts: true })
    }

    /// Returns whether it was interrupted, and no trial has shown what a later search would miss.
    pub fn may_resume(&self) -> bool {
        let coverage = self.coverage;
        let has_usual_topics = |baseline| unknown_topics(baseline, coverage).is_empty();
        self.is_interrupted
            && !self.has_findings
            && self.first_failure.is_none()
            && self.obstacles.is_empty()
            && self.doubts.is_empty()
            && undecided_by_judgment(coverage).is_none()
            && self.baseline.is_some_and(has_usual_topics)
    }

    fn add_doubts(&self, baseline: &Baseline, reasons: &mut Vec<Undecided>) {
        let mut doubts = blind_spots(baseline, &baseline.scope.claims);
        doubts.extend(race_in_baseline(baseline));
        doubts.extend(unjudged_alternatives(&baseline.scope, &baseline.history));
        doubts.extend(unknown_topics(baseline, self.coverage));
        // Some rows appear only after faults that a replay or a quick search may lack.
        let is_whole = matches!(self.required, Required::Plan(_)) && !self.coverage.is_quick;
        doubts.extend(untested::after_trials(baseline, &self.coverage.evaluations, is_whole));
        doubts.extend(untested_recovery(baseline, self.coverage));
        doubts.extend_from_slice(&self.doubts);
        if is_whole {
            doubts.extend(unsatisfied_invariants(baseline, self.coverage));
        }
        doubts.retain(|doubt| reasons.iter().all(|known| known.reason.text != doubt.text));
        reasons.extend(undecided_by_judgment(self.coverage));
        reasons.extend(doubts.into_iter().map(Undecided::new));
    }

    fn add_missing_faults(&self, reasons: &mut Vec<Undecided>) {
        let last_resort = match self.required {
            Required::Plan(classes) => {
                reasons.extend(undecided_by_coverage(self.coverage));
                untested_class(self.coverage, classes).filter(|_| !self.coverage.is_quick)
            }
            Required::Replay => unjudged_replay(self.coverage),
        };
        if reasons.is_empty() && !self.has_findings {
            reasons.extend(last_resort);
        }
    }

    /// Checks the evidence itself, so that a reason which a caller has forgotten gives no pass.
    fn pass(&self) -> Result<Pass, UndecidedReason> {
        let coverage = self.coverage;
        if coverage.entries.iter().any(|entry| entry.status == Status::Violated) {
            return Err(ReasonId::NotReproduced
                .with("a trial violated a claim, and no rerun has confirmed it"));
        } else if self.baseline.is_none() || coverage.covered_rounds == 0 {
            return Err(ReasonId::InputsNotJudged
                .with("the test ended before any fault had a result; run it again"));
        }
        let trials = coverage.trials.saturating_sub(coverage.stalled_trials);
        Ok(Pass { trials, share: coverage.share() })
    }
}
