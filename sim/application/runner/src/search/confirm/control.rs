//! Checks that a failure is not due to the number of inputs alone.
//!
//! A trial can have more inputs than the runs without faults. If a stock or a quota runs out
//! meanwhile, the later inputs lack outputs although nothing is lost. That also happens in a
//! control, which has no fault and waits for the application after every few inputs. A rate
//! limit does not show there, but the requests to the store that keeps it do.

use std::collections::{BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use seedlog::collections::CollectTree as _;

use super::rerun::{rounds_of, run_trial};
use crate::baseline::Baseline;
use crate::claim::Kind;
use crate::conclusion::Undecided;
use crate::coverage::Example;
use crate::diagnosis::{Cause, Diagnosis};
use crate::fault::{Action, Class, Fault};
use crate::history::History;
use crate::instance::Instance;
use crate::pace::Pace;
use crate::search::scheduler::run_one_until;
use crate::search::shrink::has_workload;
use crate::search::{Search, SearchError};
use crate::trial::{Context, End, Finished, Job, Seed};
use crate::undecided::ReasonId;
use crate::verdict::{Violation, judge};

/// A control that takes more real time leaves the test undecided.
const MAX_TIME: Duration = Duration::from_mins(5);
/// The most inputs in a control for a failure that is known to end by itself.
const MAX_INPUTS_IF_TEMPORARY: usize = 12_000;
/// A control that would need more ordinary rounds has a fixed number of small backlogs.
const MAX_ROUNDS: usize = 100;
const BACKLOGS: usize = 40;

/// What became of the inputs that repeat an affected one with a new token.
#[derive(Clone, Copy, Debug, Default)]
struct Copies {
    affected: usize,
    unaffected: usize,
}

impl Copies {
    /// The inputs repeat after `period`.
    fn of(affected: &BTreeSet<usize>, inputs: usize, period: usize) -> Copies {
        let mut copies = Copies::default();
        let mut failed = BTreeSet::new();
        for input in 0..inputs {
            if affected.contains(&input) {
                copies.affected += usize::from(!failed.insert(input % period));
            } else {
                copies.unaffected += usize::from(failed.contains(&(input % period)));
            }
        }
        copies
    }

    /// Returns whether the failure goes on, if any copy shows that. A balance or a quota may be
    /// refilled in part, so a quarter of the copies is enough.
    fn keep_failing(self) -> Option<bool> {
        (self.affected + self.unaffected > 0).then_some(self.affected * 3 >= self.unaffected)
    }
}

fn affected(baseline: &Baseline, trial: &Finished, violation: Violation) -> BTreeSet<usize> {
    let judgment = judge(baseline, &trial.history, 0, trial.settled);
    match violation {
        Violation::Claim(Kind::Duplicated) if !judgment.forbidden.is_empty() => BTreeSet::new(),
        Violation::Claim(kind) => judgment.of(kind).map(|problem| problem.input).collect_tree(),
        Violation::Invariant(_) | Violation::Copies | Violation::Recovery => BTreeSet::new(),
        Violation::Check => {
            let last = trial.history.inputs().len().checked_sub(1);
            last.filter(|_| judgment.has_check_failed).into_iter().collect_tree()
        }
    }
}

/// Returns whether an input that fails without a fault has passed while nothing competed.
fn is_due_to_competition(baseline: &Baseline, input: usize) -> bool {
    baseline.lacks_competition() && input < baseline.history.inputs().len()
}

/// A downtime also leaves a backlog.
fn has_many_inputs(faults: &[Fault]) -> bool {
    has_workload(faults) || faults.iter().any(|fault| fault.action == Action::Downtime)
}

/// Returns whether an undisturbed instance has asked a store about each lost input, and has then
/// tried no write. A counter for a customer has no token, so its calls are only counted.
fn were_refused(history: &History, lost: &BTreeSet<usize>) -> bool {
    let without_token = history.calls_since_first_input().filter(|call| !call.has_tokens());
    let asks_for_each = without_token.count() >= history.inputs().len();
    let disturbed: BTreeSet<&Instance> = (history.events.iter())
        .filter(|event| event.disruption().is_some() || event.is_stop())
        .map(|event| &event.instance)
        .collect_tree();
    history.calls().iter().all(|call| call.failure.is_none())
        && lost.iter().all(|input| {
            let trace = &history.inputs()[*input];
            matches!(&trace.fetches[..], [fetch] if !disturbed.contains(&fetch.by))
                && trace.batches.is_empty()
                && !trace.has_rows()
                && (asks_for_each || !trace.calls.is_empty())
        })
}

/// A failure that the number of its inputs could explain.
pub struct Doubtful {
    violation: Violation,
    faults: Vec<Fault>,
    /// The number of inputs after which a control would fail too.
    inputs: usize,
    /// Whether a copy of an affected input was handled correctly.
    is_temporary: bool,
    /// Whether a store may have refused the inputs for their rate, which no control can show.
    pub may_be_rate_limited: bool,
}

impl Doubtful {
    pub fn of(
        baseline: &Baseline,
        diagnosis: &Diagnosis,
        trial: &Finished,
        faults: &[Fault],
    ) -> Option<Doubtful> {
        let history = &trial.history;
        let violation = diagnosis.violation;
        let affected = affected(baseline, trial, violation);
        let last = *affected.last()?;
        if last < baseline.history.inputs().len() || baseline.loses_without_faults {
            return None;
        }
        let mut outputs = baseline.judged.iter();
        if outputs.any(|output| baseline.has_identical_outputs(last, output))
            && violation == Violation::Claim(Kind::Duplicated)
        {
            return None;
        }
        if faults.is_empty() && is_due_to_competition(baseline, *affected.first()?) {
            return None;
        }
        let mut traces = affected.iter().map(|input| &history.inputs()[*input]);
        if violation == Violation::Claim(Kind::Lost)
            && traces.any(|trace| trace.submission.is_none() && trace.fetches.is_empty())
        {
            // The application cannot have rejected an input that it never got.
            return None;
        }
        let total = history.inputs().len();
        let copies = Copies::of(&affected, total, baseline.count());
        let is_unexplained = diagnosis.cause == Cause::Unknown
            || Class::of(faults) == Class::Load
            || trial.rounds.last().is_some_and(|round| last >= round.inputs.end);
        let is_doubtful = match violation {
            Violation::Claim(Kind::Lost | Kind::Duplicated) if !has_workload(faults) => {
                is_unexplained
            }
            Violation::Claim(Kind::Lost) => copies.keep_failing().unwrap_or(is_unexplained),
            Violation::Claim(Kind::Duplicated) => {
                is_unexplained && copies.keep_failing().unwrap_or(true)
            }
            // A constraint may reject an input for which nothing is left.
            Violation::Claim(Kind::Stuck) => {
                let mut calls = history.calls().iter().filter(|call| call.failure.is_some());
                has_many_inputs(faults)
                    && calls.any(|call| call.at >= history.inputs()[last].written)
            }
            Violation::Check => has_many_inputs(faults) && is_unexplained,
            Violation::Invariant(_)
            | Violation::Copies
            | Violation::Recovery
            | Violation::Claim(Kind::Reordered | Kind::Changed) => false,
        };
        let may_be_rate_limited = violation == Violation::Claim(Kind::Lost)
            && matches!(diagnosis.cause, Cause::Unknown | Cause::FetchedAndDropped)
            && has_many_inputs(faults)
            && were_refused(history, &affected);
        (is_doubtful || may_be_rate_limited).then(|| Doubtful {
            may_be_rate_limited,
            violation,
            faults: faults.to_vec(),
            inputs: total.min(total - affected.len() + 2 * baseline.count()),
            is_temporary: copies.unaffected > 0,
        })
    }

    /// Returns the rounds of a control with at least some inputs.
    fn control_rounds(&self, baseline: &Baseline, inputs: usize) -> VecDeque<Job> {
        let tail = if baseline.buffers { baseline.count() } else { 0 };
        let mut count = inputs / (Pace::of(baseline).middle() + tail) + 1;
        let mut faults = Vec::new();
        if count > MAX_ROUNDS && has_workload(&self.faults) {
            count = BACKLOGS;
            let backlog = Fault::without_request(Action::Backlog, &self.faults[0].process);
            faults.push(Fault { inputs: Some(inputs.div_ceil(count)), ..backlog });
        }
        rounds_of(&faults, 0).into_iter().cycle().take(count).collect()
    }

    fn undecided(&self, id: ReasonId, observation: &str, example: Option<Example>) -> Undecided {
        let alternative = match self.violation {
            Violation::Claim(kind) => format!("those inputs are {}", kind.key()),
            Violation::Invariant(_)
            | Violation::Copies
            | Violation::Recovery
            | Violation::Check => "the check has found a failure".into(),
        };
        let reason = format!(
            "{observation}; if a stock, a balance or a quota runs out, start with a larger one; \
             otherwise {alternative}"
        );
        let hint = "to test with fewer inputs, pass --skip steady-input,backlog";
        let hints = Vec::from_iter(has_many_inputs(&self.faults).then(|| hint.into()));
        Undecided { reason: id.with(reason), example, faults: self.faults.clone(), hints }
    }
}

/// The number of inputs from which a violation is no finding.
pub struct InputLimit {
    violation: Violation,
    /// `None` for a limit on their rate.
    inputs: Option<usize>,
    pub undecided: Undecided,
}

impl InputLimit {
    pub fn explains(&self, failure: &Doubtful) -> bool {
        self.violation == failure.violation
            && self.inputs.map_or(failure.may_be_rate_limited, |inputs| inputs <= failure.inputs)
    }
}

impl Search<'_> {
    /// Runs rounds without faults until there are enough inputs, or a claim is violated.
    pub(in crate::search) fn run_control(
        &self,
        baseline: &Baseline,
        rounds: &VecDeque<Job>,
        activity: &str,
        deadline: Instant,
    ) -> Result<Option<Finished>, SearchError> {
        // Instances and copies compete more with long delays.
        self.run_rounds(baseline, rounds, Seed(self.conditions(1).seed), activity, deadline)
    }

    /// Runs one trial that is not in the plan.
    pub(in crate::search) fn run_rounds(
        &self,
        baseline: &Baseline,
        rounds: &VecDeque<Job>,
        seed: Seed,
        activity: &str,
        deadline: Instant,
    ) -> Result<Option<Finished>, SearchError> {
        let context = &Context { seed, ..*self.context };
        let monitor = self.monitor;
        let run = |_, is_aborted: &dyn Fn() -> bool| {
            monitor.accept(run_trial(context, baseline, rounds.clone(), true, is_aborted)?)
        };
        let should_stop = || (context.workspace.is_interrupted)() || Instant::now() >= deadline;
        run_one_until(self.console, activity, &should_stop, &run)
    }

    /// Returns a limit unless the failure needs its faults or its load.
    pub(in crate::search) fn find_input_limit(
        &self,
        baseline: &Baseline,
        failure: &Doubtful,
    ) -> Result<Option<InputLimit>, SearchError> {
        let violation = failure.violation;
        if failure.may_be_rate_limited {
            let observation =
                "under load, inputs have no output after a successful call, as with a rate limit";
            let undecided = failure.undecided(ReasonId::RateLimit, observation, None);
            return Ok(Some(InputLimit { violation, inputs: None, undecided }));
        }
        let most = if failure.is_temporary { MAX_INPUTS_IF_TEMPORARY } else { usize::MAX };
        let needed = failure.inputs.min(most);
        let rounds = failure.control_rounds(baseline, needed);
        let activity = "sending as many inputs in small groups";
        let control = self.run_control(baseline, &rounds, activity, Instant::now() + MAX_TIME)?;
        if (self.console.is_interrupted)() {
            let observation = "the trial without faults was interrupted";
            let undecided = failure.undecided(ReasonId::Interrupted, observation, None);
            return Ok(Some(InputLimit { violation, inputs: None, undecided }));
        }
        let Some(trial) = control else { return Ok(None) };
        if let Some(inputs) = affected(baseline, &trial, violation).pop_first()
            && inputs < failure.inputs
        {
            if is_due_to_competition(baseline, inputs) {
                return Ok(None);
            }
            let observation =
                format!("even without faults, the outputs change after about {inputs} inputs");
            let example = Example { round: trial.rounds.len() - 1, trial };
            let undecided = failure.undecided(ReasonId::InputLimit, &observation, Some(example));
            return Ok(Some(InputLimit { violation, inputs: Some(inputs), undecided }));
        }
        let unfinished = trial.rounds.iter().find(|round| !round.is_complete);
        let inputs = unfinished.map_or(trial.history.inputs().len(), |round| round.inputs.start);
        let is_out_of_time = matches!(trial.end, End::Aborted(_));
        if inputs >= needed || (failure.is_temporary && !is_out_of_time) || !baseline.can_repeat {
            return Ok(None);
        }
        let observation = format!(
            "the outputs change within {} inputs, and a trial without faults ended after {inputs}",
            failure.inputs
        );
        Ok(Some(InputLimit {
            violation,
            inputs: Some(inputs),
            undecided: failure.undecided(ReasonId::InputLimit, &observation, None),
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{Builder, copier};

    fn keep_failing(is_affected: fn(&usize) -> bool) -> Option<bool> {
        Copies::of(&(0..5_000).filter(is_affected).collect(), 5_000, 200).keep_failing()
    }

    #[test]
    fn a_stock_or_a_quota_keeps_failing() {
        assert_eq!(keep_failing(|input| *input >= 3_000), Some(true));
        assert_eq!(keep_failing(|input| *input >= 3_000 && input % 50 == 7), Some(true));
        assert_eq!(keep_failing(|input| input % 1_000 >= 600), Some(true));
    }

    #[test]
    fn an_occasional_loss_does_not() {
        assert_eq!(keep_failing(|input| input % 750 >= 710), Some(false));
        assert_eq!(keep_failing(|input| input % 1_000 == 999), Some(false));
    }

    #[test]
    fn the_last_inputs_show_neither() {
        assert_eq!(keep_failing(|input| *input >= 4_900), None);
    }

    #[test]
    fn a_store_can_have_refused_only_an_input_that_it_was_asked_about() {
        let lost = BTreeSet::from([3]);
        let mut app = Builder::new();
        app.inputs(4).fetch(0..4).call("UPDATE quotas", 0..3, |call| call.inputs.clear());
        assert!(!were_refused(&app.history, &lost));
        app.call("UPDATE quotas", 3..4, |call| call.inputs.clear());
        assert!(were_refused(&app.history, &lost));
        assert!(!were_refused(&app.fault(Action::Kill).history, &lost));
    }

    #[test]
    fn a_control_has_few_rounds_for_any_number_of_inputs() {
        let failure = Doubtful {
            violation: Violation::Claim(Kind::Lost),
            faults: vec![Fault::without_request(Action::Backlog, "app")],
            inputs: 12_000,
            is_temporary: true,
            may_be_rate_limited: false,
        };
        assert_eq!(failure.control_rounds(&copier(), 1_000)[0].case.faults, []);
        let rounds = failure.control_rounds(&copier(), failure.inputs);
        assert_eq!(rounds.len(), 40);
        assert_eq!(rounds[0].case.faults[0].inputs, Some(300));
    }
}
