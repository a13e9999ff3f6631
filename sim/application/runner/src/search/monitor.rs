//! Inspects every trial before its result is used.

use std::sync::Mutex;

use super::confirm::Reproduction;
use super::error::SearchError;
use super::fallback::check_trial;
use crate::conclusion::Undecided;
use crate::coverage::Example;
use crate::discovery::TopicsSeen;
use crate::fault::describe_all;
use crate::process::lock;
use crate::results::{Finding, Times};
use crate::trial::Finished;

#[derive(Default)]
pub struct Monitor {
    pub first_reproduction: Mutex<Reproduction>,
    /// A single rerun that need not run again. It is the latest that has failed, if any has.
    pub kept_rerun: Mutex<Option<Finished>>,
    pub times: Mutex<Times>,
    pub topics: Mutex<TopicsSeen>,
    /// Every run without faults with the current form of the inputs, also the repeated ones.
    pub normal_runs: Mutex<Vec<Finished>>,
    /// A violation in those runs, after which no other form is tried.
    pub finding: Mutex<Option<Finding>>,
    /// The first trial that could not tell a hang or a loss from a long wait.
    pub doubt: Mutex<Option<Undecided>>,
}

impl Monitor {
    /// Counts a trial, or rejects it if its clock has not worked.
    pub fn accept(&self, trial: Finished) -> Result<Finished, SearchError> {
        check_trial(&trial.observations.clock)?;
        if trial.rounds.is_empty() && !trial.observations.output_files.is_empty() {
            return Err(SearchError::OutputFiles(trial.observations.output_files));
        }
        lock(&self.topics).add(&trial.history);
        lock(&self.times).disturbances.extend(trial.observations.clock.disturbances.clone());
        if !trial.rounds.is_empty() {
            lock(&self.times).add(&trial);
        }
        if let Some(doubt) = &trial.history.doubt
            && let Some(round) = trial.rounds.len().checked_sub(1)
        {
            lock(&self.doubt).get_or_insert_with(|| {
                let example = Example { trial: trial.clone(), round };
                let reason = format!("after {}, {doubt}", describe_all(example.faults()));
                Undecided { example: Some(example), ..Undecided::new(doubt.id().with(reason)) }
            });
        }
        Ok(trial)
    }
}
