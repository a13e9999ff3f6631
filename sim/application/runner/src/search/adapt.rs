//! Finds the form of the inputs that the application needs: their framing, IDs and event times.

use super::normal::lacks_server;
use super::{Search, SearchError};
use crate::baseline::{Baseline, late_inputs, outputs_of};
use crate::blind_spots::undeclared_filter;
use crate::call::CallError;
use crate::conclusion::Undecided;
use crate::history::Destination;
use crate::inputs::Inputs;
use crate::obstacle::{rejections, unused_dependency};
use crate::process::lock;
use crate::results::Results;
use crate::spec::{Framing, Test};
use crate::trial::{Context, Finished};
use crate::undecided::ReasonId;

/// The runs without faults for one form of the inputs.
pub struct Attempt {
    pub inputs: Inputs,
    pub baseline: Option<Baseline>,
    pub results: Results,
    pub jobs: super::Jobs,
}

impl Attempt {
    fn run(&self) -> Option<&Finished> {
        let failed =
            self.results.undecided.first().and_then(|undecided| undecided.example.as_ref());
        failed.or(self.results.sample.as_ref()).map(|example| &example.trial)
    }

    pub(super) fn lacks_server(&self) -> bool {
        self.run().is_some_and(lacks_server)
    }

    /// Returns whether the first output has records. A later one may be a dead-letter topic.
    fn has_output(&self, test: &Test) -> bool {
        self.run().is_some_and(|Finished { history, .. }| {
            history.inputs().iter().any(|trace| trace.has_rows())
                || history
                    .logs
                    .iter()
                    .any(|(it, log)| log.end > 0 && Some(&it.topic) == test.outputs.first())
        })
    }

    /// Returns the number of inputs in the first pass that have an output.
    fn inputs_with_output(&self) -> usize {
        let traces = self.run().into_iter().flat_map(|run| run.history.inputs());
        traces.take(self.inputs.count()).filter(|trace| !outputs_of(trace).is_empty()).count()
    }

    /// Returns whether the application may have taken most inputs for copies of the others.
    fn has_few_outputs(&self) -> bool {
        (1..self.inputs.count() / self.inputs.topics() / 2).contains(&self.inputs_with_output())
    }

    fn failed_statements(&self) -> usize {
        let calls = self.run().into_iter().flat_map(|run| run.history.calls_since_first_input());
        let failures = calls.filter_map(|call| call.failure.as_ref());
        failures.filter(|failure| matches!(failure.error, CallError::Store { .. })).count()
    }

    /// Orders attempts by how well the application has accepted the inputs.
    fn score(&self, test: &Test) -> impl Ord + use<> {
        let is_accepted =
            self.run().is_some_and(|it| rejections(it) == 0 && it.observations.exits == 0);
        (self.has_output(test), self.baseline.is_some(), is_accepted)
    }
}

/// Returns whether a run shows windows or totals, which only a fixed sequence of inputs can judge.
pub fn shows_state(test: &Test, run: &Finished) -> bool {
    let history = &run.history;
    let is_opaque =
        |topic: &str| history.updates_in(topic).next().is_some() && !history.has_tokens(topic);
    !late_inputs(history, &test.destinations()).is_empty()
        || (!test.has_sink() && test.outputs.iter().any(|topic| is_opaque(topic)))
}

/// Returns whether the application took all inputs without a complaint, and wrote no output.
fn is_silent(test: &Test, run: &Finished) -> bool {
    let destinations: Vec<Destination> = test.destinations().into_iter().collect();
    let mut inputs = run.history.inputs().iter();
    !run.history.inputs().is_empty()
        && inputs.all(|trace| {
            (!trace.fetches.is_empty() || trace.is_accepted())
                && destinations.iter().all(|it| trace.arrivals(it).is_empty())
        })
        && run.observations.exits == 0
        && run.history.calls().is_empty()
        && unused_dependency(test, run).is_none()
        && rejections(run) == 0
}

impl Search<'_> {
    pub(super) fn try_inputs(&self, inputs: Inputs) -> Result<Attempt, SearchError> {
        let context = Context { inputs: &inputs, ..*self.context };
        let mut search = Search { context: &context, ..*self };
        let mut results = Results::default();
        let baseline = search.find_baseline(&mut results)?;
        Ok(Attempt { jobs: search.jobs, inputs, baseline, results })
    }

    /// Tries other inputs. After a run that has stalled, they first get a single run.
    fn try_variant(&self, first: &Attempt, inputs: Inputs) -> Result<Attempt, SearchError> {
        let context = Context { inputs: &inputs, ..*self.context };
        let search = Search { context: &context, ..*self };
        let mut results = Results::default();
        let is_doubtful = first.baseline.is_none() && !first.has_output(context.test);
        if is_doubtful && context.clock.is_simulated() && !search.probe(&mut results)? {
            return Ok(Attempt { jobs: self.jobs, inputs, baseline: None, results });
        }
        self.try_inputs(inputs)
    }

    /// Tries the other framing if the application has written nothing.
    fn choose_framing(&self, first: Attempt) -> Result<Vec<Attempt>, SearchError> {
        let test = self.context.test;
        let has_inputs = first
            .run()
            .is_some_and(|it| !it.history.inputs().is_empty() || !test.preloads.is_empty());
        let (framing, text) = match first.inputs.guessed_framing() {
            _ if first.has_output(test) || !has_inputs || !self.may_adapt() => {
                return Ok(vec![first]);
            }
            None => return Ok(vec![first]),
            Some(Framing::Plain) => (Framing::Registry, "with a schema ID, as --framing registry"),
            Some(Framing::Registry) => (Framing::Plain, "without a schema ID, as --framing plain"),
        };
        (self.console.line)(&format!("no output; trying inputs {text} does"));
        let second = self.try_variant(&first, first.inputs.with_framing(framing))?;
        Ok(match second.score(test).cmp(&first.score(test)) {
            std::cmp::Ordering::Greater => vec![second],
            std::cmp::Ordering::Less => vec![first],
            std::cmp::Ordering::Equal => vec![first, second],
        })
    }

    /// Tries unique values in more ID fields if most inputs have no output.
    fn choose_ids(&self, first: Attempt) -> Result<Attempt, SearchError> {
        if !first.has_few_outputs() || !self.may_adapt() {
            return Ok(first);
        }
        let Some(inputs) = first.inputs.with_unique_ids(self.context.test) else {
            return Ok(first);
        };
        (self.console.line)("most inputs have no output; trying the token in more ID fields");
        let second = self.try_inputs(inputs)?;
        let is_better = second.inputs_with_output() > first.inputs_with_output();
        Ok(if is_better && second.baseline.is_some() { second } else { first })
    }

    /// Tries shorter IDs if those of the advanced sequences may be what the application fails on.
    fn choose_sequences(&self, first: Attempt) -> Result<Attempt, SearchError> {
        let has_used_ids = first.run().is_some_and(|Finished { history, .. }| {
            history.database.advanced_sequences > 0
                && history.calls_since_first_input().any(|call| !call.is_read())
        });
        let is_working = first.baseline.is_some() && first.failed_statements() == 0;
        if is_working || !has_used_ids || !self.may_adapt() {
            return Ok(first);
        }
        (self.console.line)(
            "the application failed after the test had advanced its sequences by 40,000 or more; \
             trying shorter IDs",
        );
        let mut inputs = first.inputs.clone();
        inputs.keeps_ids_short = true;
        let second = self.try_variant(&first, inputs)?;
        let is_better = second.baseline.is_some()
            && (first.baseline.is_none() || second.failed_statements() < first.failed_statements());
        Ok(if is_better { second } else { first })
    }

    /// Tries a fixed sequence if the application seems to need one.
    fn choose_times(&self, first: Attempt) -> Result<Attempt, SearchError> {
        let test = self.context.test;
        let Some(run) = first.run().filter(|_| !first.inputs.is_fixed && self.may_adapt()) else {
            return Ok(first);
        };
        let seen = match shows_state(test, run) {
            true => "the outputs may be windows or totals",
            false if first.baseline.is_none() && is_silent(test, run) => "no output",
            false => return Ok(first),
        };
        (self.console.line)(&format!(
            "{seen}; trying fixed event times, as --time-step 100ms does"
        ));
        let second = self.try_variant(&first, first.inputs.fixed())?;
        let late = |baseline: &Baseline| {
            let mut late = late_inputs(&baseline.history, &baseline.judged);
            late.retain(|input| *input < baseline.count());
            late
        };
        let is_better = match (&first.baseline, &second.baseline) {
            // A buffer that ignores the time allows many faults in one trial.
            (Some(old), Some(new)) => {
                first.inputs.has_times || new.content.has_aggregates() || late(old) != late(new)
            }
            (None, _) => second.baseline.is_some() || second.has_output(test),
            (Some(_), None) => false,
        };
        Ok(if is_better { second } else { first })
    }

    pub(super) fn adapt_inputs(&self) -> Result<Attempt, SearchError> {
        let first = self.try_inputs(self.context.inputs.clone())?;
        if first.lacks_server() {
            return Ok(first);
        }
        let runs = lock(&self.monitor.normal_runs).clone();
        let best = self.choose_form(first)?;
        // Both runs may have lost the same input by chance.
        if best.baseline.as_ref().is_none_or(|baseline| undeclared_filter(baseline).is_some()) {
            self.find_random_loss(runs)?;
            return Ok(best);
        }
        self.add_event_types(best)
    }

    fn choose_form(&self, first: Attempt) -> Result<Attempt, SearchError> {
        let mut candidates = self.choose_framing(first)?;
        let timed = self.choose_times(self.choose_sequences(candidates.remove(0))?)?;
        let mut best = self.choose_ids(timed)?;
        if best.baseline.is_some() && best.has_few_outputs() {
            (self.console.line)(
                "warning: most inputs have no output; if the application takes them for \
                 duplicates, put {token} in the field that it compares",
            );
        }
        let Some(other) = candidates.pop().filter(|_| !best.has_output(self.context.test)) else {
            return Ok(best);
        };
        if best.baseline.take().is_some() {
            let reason = "the outputs do not show whether the application expects a schema ID in \
                          its inputs; pass --framing registry or --framing plain";
            best.results.undecided.push(Undecided::new(ReasonId::UnknownFraming.with(reason)));
            return Ok(best);
        }
        let other = self.choose_times(other)?;
        Ok(if other.baseline.is_some() { other } else { best })
    }
}
