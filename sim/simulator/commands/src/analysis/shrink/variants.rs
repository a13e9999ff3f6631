//! Runs a draft with several seeds, and reports which of them reproduce the violation.

use std::sync::Arc;

use seedlog::time::{Duration, Instant};

use super::changes::have_same_settings;
use super::draft::{Draft, quoted, verb};
use super::effort::Effort;
use super::failure::Failure;
use crate::analysis::execute;
use crate::check::{Family, rule};
use crate::run::{Phase, Recording, Run, Verdict};
use crate::scenario::Scenario;
use crate::world::Seed;

const TYPICAL_PROCESSES: u64 = 9;

/// One way to run a draft. Each variant has less in common with the recorded run than the previous
/// one, so a search can generalize step by step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunVariant {
    /// Uses the recorded seed, delays and random outcomes.
    Recorded,
    /// Follows the recording until the cluster has started, so that servers have the same roles.
    /// Then uses delays from this seed.
    Delays(u64),
    Seed(u64),
}

/// The result of a set of trials.
#[derive(Clone, Debug, Default)]
pub struct Score {
    pub failing: Vec<RunVariant>,
    pub passing: Vec<RunVariant>,
    /// The latest simulated time at which a trial failed.
    pub latest: Duration,
    /// The cost of the trials, in events of the default cluster. Events of a larger cluster cost
    /// more.
    pub events: u64,
}

/// The inputs that stay fixed during a search.
pub struct Goal<'a> {
    pub recording: &'a Recording,
    pub failure: &'a Failure,
    pub effort: &'a Effort,
    claim: String,
    /// The command that reproduces the original run.
    origin: String,
    /// The `defects` line as TOML. Empty if no bug is injected.
    defects: String,
    /// Whether the violation must occur before the script ends. A script does not describe the
    /// healing phase that follows it.
    pub is_in_script: bool,
}

impl<'a> Goal<'a> {
    pub fn new(recording: &'a Recording, failure: &'a Failure, effort: &'a Effort) -> Self {
        let mut run = super::recorded::replay(recording.clone());
        let report = execute::advance(&mut run, |_| true);
        // The command must fit in a one-line comment, whatever the file name contains.
        let origin = report.repro.to_string().replace(char::is_control, " ");
        let scenario = &run.scenario;
        let claim = scenario.defects.iter().next().map_or(&*scenario.claim, |it| rule(it)).into();
        let defects: Vec<String> = scenario.defects.iter().map(|it| quoted(it.id())).collect();
        let defects = match defects.is_empty() {
            true => String::new(),
            false => format!("defects = [{}]\n", defects.join(", ")),
        };
        Goal {
            recording,
            failure,
            effort,
            claim,
            origin,
            defects,
            is_in_script: is_in_script(&run),
        }
    }

    /// Returns the complete scenario file, with `note` as its second line.
    pub fn text(&self, draft: &Draft, seed: u64, note: &str) -> String {
        let Goal { claim, origin, defects, failure: Failure { finding, .. }, .. } = self;
        // `violates` cannot name a panic.
        let violates = match finding.property.family() == Family::Panic {
            true => String::new(),
            false => format!("violates = [{}]\n", quoted(finding.property.id())),
        };
        let comments = format!("# {claim}\n# {note}\n# Shrunk from: {origin}");
        format!("{comments}\nseed = {seed}\n{defects}{violates}{}", draft.print())
    }

    /// Parses a draft. Returns `None` if it is not a valid scenario.
    pub fn scenario(&self, draft: &Draft, overrides: &[String]) -> Option<Arc<Scenario>> {
        let text = self.text(draft, 0, "");
        Scenario::parse(&self.recording.file, &text, overrides).map(Arc::new).ok()
    }

    pub fn begin(&self, scenario: &Arc<Scenario>, trial: RunVariant) -> Run {
        if let RunVariant::Seed(seed) = trial {
            return Run::new(scenario, seed, true);
        }
        let mut run = Run::new(scenario, self.recording.seed, true);
        if let Some(delays) = self.recording.delays {
            run.world.set_timed_delays(Seed(delays));
        }
        run.world.replay_chances(Arc::clone(&self.recording.chances));
        if let RunVariant::Delays(seed) = trial {
            let mut booted = run.clone();
            let boots = |run: &Run| matches!(run.phase(), Phase::Boot { .. });
            if execute::caught(|| while boots(&booted) && booted.step() {}).is_ok() {
                booted.world.part_ways(Seed(seed));
                return booted;
            }
        }
        run
    }

    /// Runs trials in order, each for at most `time`, while `can_succeed` returns true.
    pub fn score(
        &self,
        draft: &Draft,
        trials: &[RunVariant],
        time: Duration,
        can_succeed: impl Fn(&Score) -> bool,
    ) -> Score {
        let mut score = Score::default();
        let Some(scenario) = self.scenario(draft, &[]) else { return score };
        let age = |run: &Run| run.world.now().since(Instant::ZERO);
        let may_fail = |run: &Run| age(run) < time && (is_in_script(run) || !self.is_in_script);
        for trial in trials {
            if !can_succeed(&score) {
                break;
            }
            let mut run = self.begin(&scenario, *trial);
            if self.effort.reproduces(&mut run, self.failure, may_fail) {
                score.failing.push(*trial);
                score.latest = score.latest.max(age(&run));
            } else {
                score.passing.push(*trial);
            }
            let processes = run.cluster.everybody().map(|_| 1).sum::<u64>();
            score.events +=
                run.world.events() * (processes + TYPICAL_PROCESSES) / (2 * TYPICAL_PROCESSES);
        }
        score
    }

    /// Disables the liveness phase if the script may leave a transaction open. Its producer would
    /// make no progress even with the bug fixed.
    pub fn ended(&self, draft: &Draft) -> Draft {
        let mut ended = draft.clone();
        if self.is_in_script && draft.acts().any(|act| verb(act) == "begin") {
            ended.set("phases", "liveness", &quoted("0s"));
        }
        ended
    }

    /// Returns whether the search may go from one draft to another. The settings of a scenario stay
    /// as they are, unless its failure is an injected bug, which does not depend on most of them.
    pub fn allows(&self, from: &Draft, to: &Draft) -> bool {
        self.has_defect() || have_same_settings(from, to)
    }

    pub fn has_defect(&self) -> bool {
        !self.defects.is_empty()
    }

    /// Returns whether a trial holds without the injected bug.
    pub fn holds_without_bug(&self, draft: &Draft, trial: RunVariant) -> bool {
        let scenario = self.scenario(&self.ended(draft), &["defects=none".to_owned()]);
        scenario.is_some_and(|it| execute::finish(self.begin(&it, trial)).verdict == Verdict::Held)
    }
}

fn is_in_script(run: &Run) -> bool {
    matches!(run.phase(), Phase::Boot { .. } | Phase::Safety { .. })
}
