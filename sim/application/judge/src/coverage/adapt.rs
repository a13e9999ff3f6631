//! Changes the plan by what the trials with faults have shown.

use seedlog::message::Api;

use super::{Coverage, Entry, Status, round_at};
use crate::baseline::Baseline;
use crate::fault::Target;
use crate::plan::Case;
use crate::trial::{Finished, Miss, Round};

impl Coverage {
    /// Adds cases with one more fault to a round that has been the first to run an error branch.
    /// They run before all other optional cases, because the code after that branch is new too.
    pub fn extend_round(&mut self, round: &Round) {
        let cases = self.plan.iter().flat_map(|plan| plan.extensions(&round.job.case));
        for case in Vec::from_iter(cases) {
            if self.entries.iter().all(|entry| entry.case.faults != case.faults) {
                let entry = Entry::new(case, false);
                self.entries.push(Entry { is_at_recovery: true, is_extension: true, ..entry });
            }
        }
    }

    /// Adds cases for the lookups and the topics that only trials with faults show, and gives up
    /// those for requests that no trial sends.
    pub(super) fn adapt_plan(&mut self, baseline: &Baseline, trial: &Finished) {
        let history = &trial.history;
        let lookups = self.plan.iter_mut().flat_map(|plan| plan.add_lookups(baseline, history));
        self.entries.extend(lookups.map(|case| Entry::new(case, false)));
        for kind in history.requests.keys() {
            let is_new =
                self.requests.insert(kind.clone()) && !baseline.history.requests.contains_key(kind);
            let first = history.batches.iter().find(|batch| {
                batch.has_tokens
                    && batch.by.process() == kind.process
                    && Some(&batch.to.topic) == kind.topic.as_ref()
            });
            if let (true, Api::Produce, Some(batch), Some(plan)) =
                (is_new, kind.api, first, &self.plan)
            {
                let Round { job, fired, .. } = &trial.rounds[round_at(&trial.rounds, batch.at)];
                for case in plan.follow_ups(fired, kind) {
                    let position = job.case.position;
                    let is_essential = self.entries.get(job.id).is_some_and(Entry::is_required);
                    self.entries.push(Entry::new(Case { position, is_essential, ..case }, false));
                }
            }
        }
        for round in &trial.rounds {
            let Some(Miss::NoRequest(Target::Kafka(api))) = round.miss else { continue };
            let Some(fault) = round.job.case.faults.iter().find(|fault| fault.request == api)
            else {
                continue;
            };
            if self.requests.iter().any(|kind| kind.api == api && kind.process == fault.process) {
                continue;
            }
            for entry in self
                .entries
                .iter_mut()
                .filter(|entry| entry.needs_run() && !entry.case.is_essential)
            {
                let first = entry.case.main_fault();
                if first.request == api && first.process == fault.process {
                    entry.status = Status::Missed(Miss::NoRequest(first.request));
                    entry.attempts = u32::MAX;
                }
            }
        }
    }
}
