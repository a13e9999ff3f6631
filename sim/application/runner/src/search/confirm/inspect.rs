//! Runs the trial of a finding again, to learn which code has sent its decisive requests. Whatever
//! happens in such a trial leaves the finding as it is.

use std::time::Duration;

use super::rerun::{rounds_of, run_trial};
use crate::baseline::Baseline;
use crate::clock::Conditions;
use crate::code::{Origin, Part, Place, Sender, TrialLog, involved_lines};
use crate::diagnosis::SentRequest;
use crate::results::Finding;
use crate::search::scheduler::run_one_until;
use crate::search::{Search, SearchError};
use crate::spec::Inspection;
use crate::trial::{Context, Finished, Seed, run_without_faults};

const LOOKING: &str = "looking for the place in your code";
/// A dump may take this many times as long as the trial, and this much longer.
const SLOWDOWN: u32 = 3;
const EXTRA_TIME: Duration = Duration::from_mins(1);

impl Search<'_> {
    /// Runs the faults of a trial again. Returns `None` if that fails.
    pub(super) fn run_inspected(
        &self,
        baseline: Option<&Baseline>,
        trial: &Finished,
        conditions: Conditions,
        inspection: Inspection,
        activity: &str,
    ) -> Result<Option<Finished>, SearchError> {
        let mut test = self.context.test.clone();
        test.repeats_loss = conditions.repeats_loss;
        test.inspection = Some(inspection);
        test.recorder = None;
        let controlled = trial.history.control.map(|it| self.context.inputs.for_control(it));
        let inputs = controlled.as_ref().unwrap_or(self.context.inputs);
        let context =
            &Context { test: &test, inputs, seed: Seed(conditions.seed), ..*self.context };
        let run = |_: usize, is_aborted: &dyn Fn() -> bool| {
            let Some(baseline) = baseline.filter(|_| !trial.rounds.is_empty()) else {
                return Ok(run_without_faults(context, is_aborted, &|_| {})?);
            };
            let rounds = rounds_of(&trial.planned_faults(), 0);
            run_trial(context, baseline, rounds, conditions.is_rerun, is_aborted)
        };
        match run_one_until(self.console, activity, &self.stop_condition(), &run) {
            Err(SearchError::Trial(fatal)) if !fatal.is_harmful() => Ok(None),
            result => result,
        }
    }

    fn find_sender(
        &self,
        baseline: Option<&Baseline>,
        trial: &Finished,
        request: &SentRequest,
    ) -> Result<Option<Sender>, SearchError> {
        let test = self.context.test;
        let Some(conditions) = trial.observations.clock.conditions else { return Ok(None) };
        let runtimes = trial.observations.runtimes[request.by.process()].clone();
        let inspection = Inspection::Request { request: request.clone(), runtimes };
        let search = self.limited_to(Some(trial.observations.clock.real * SLOWDOWN + EXTRA_TIME));
        let rerun = search.run_inspected(baseline, trial, conditions, inspection, LOOKING)?;
        let excerpt = |place: &Place| test.sources.excerpt(place, &test.secrets);
        Ok(rerun.and_then(|rerun| Sender::find(&rerun, request, &excerpt)))
    }

    /// Adds the code of a finding, or lets the user debug it.
    pub(in crate::search) fn inspect(
        &self,
        baseline: Option<&Baseline>,
        normal: Option<&Finished>,
        finding: &mut Finding,
    ) -> Result<(), SearchError> {
        let test = self.context.test;
        let Finding { diagnosis, trial, reruns, threads, code, .. } = finding;
        let logged = diagnosis.input.and_then(|input| TrialLog::new(trial).place_for(input));
        let mut requests = diagnosis.decisive_requests(&trial.history);
        let runtimes = &trial.observations.runtimes;
        requests.retain(|it| runtimes.get(it.by.process()).is_some_and(|known| !known.is_empty()));
        let lines = involved_lines(&test.sources, diagnosis, trial, normal, &[]);
        let has_handler = lines.iter().flatten().any(|line| line.part == Part::Handler);
        let is_known = (logged.is_some() || has_handler) && diagnosis.is_about_failed_request();
        if reruns.reproduced > 0
            && !requests.is_empty()
            && !is_known
            && !(self.console.is_interrupted)()
        {
            (self.console.line)(&format!("confirmed: {}; {LOOKING}", diagnosis.summary));
            for request in &requests {
                code.senders.extend(self.find_sender(baseline, trial, request)?);
            }
        }
        let lines = involved_lines(&test.sources, diagnosis, trial, normal, &code.senders);
        code.lines = lines.unwrap_or_default();
        let places = code.senders.iter().filter_map(|sender| match &sender.origin {
            Origin::Project { place, .. } => Some(place),
            Origin::Library(_) => None,
        });
        let places = places.chain(&logged).chain(&threads.blocked);
        let places = places.chain(code.lines.iter().map(|line| &line.place));
        code.excerpts = places.filter_map(|it| test.sources.excerpt(it, &test.secrets)).collect();
        match &test.debugger {
            Some(debugger) => self.debug(debugger, baseline, finding),
            None => Ok(()),
        }
    }
}
