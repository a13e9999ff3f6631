//! Finds a commit that has passed an input of which any output is not written.

use std::cell::Cell;
use std::time::Duration;

use seedlog::time::Instant;

use super::app::App;
use super::injection::Injection;
use crate::baseline::Baseline;
use crate::call::Call;
use crate::history::{Commit, Destination};
use crate::instance::Instance;
use crate::trial::record::Round;
use crate::verdict::missing;

/// How long an output must be missing after its commit. A shorter wait may be for replication.
const MIN_OUTPUT_LAG: Duration = Duration::from_millis(20);
/// A client commits its partitions together or one after another.
const RECENT_COMMITS: usize = 4;

pub struct EarlyCommits<'a> {
    pub app: &'a App<'a>,
    pub baseline: &'a Baseline,
    pub round: &'a Round,
    pub process: &'a str,
    /// The fault that delays outputs now.
    pub delay: Option<&'a Injection>,
    /// The inputs of the round before this one are known to have all their records.
    pub first_incomplete: &'a Cell<usize>,
}

impl EarlyCommits<'_> {
    /// Returns a live instance of the process that has made such a commit.
    pub fn committer(&self) -> Option<Instance> {
        let mut unchecked = self.first_incomplete.get()..self.app.history.inputs().len();
        let end = unchecked.end;
        self.first_incomplete.set(unchecked.find(|input| self.lacks_record(*input)).unwrap_or(end));
        self.offset_committer().or_else(|| self.confirmer())
    }

    /// A relay commits a change by confirming it to the replication slot.
    fn confirmer(&self) -> Option<Instance> {
        let history = &self.app.history;
        let inputs = self.round.inputs.start..history.inputs().len();
        let mut unfinished = inputs.filter(|input| {
            history.last_change(*input, self.process).is_some()
                && (self.lacks_call(*input) || self.lacks_record(*input))
        });
        unfinished.find_map(|input| {
            let Call { at, by, .. } = history.confirmation(input, self.process)?;
            (self.app.now() >= *at + MIN_OUTPUT_LAG && self.app.supervisor.is_alive(by))
                .then(|| by.clone())
        })
    }

    fn offset_committer(&self) -> Option<Instance> {
        let delayed_since = self.delayed_without_tokens();
        let commit = (self.app.history.commits.iter().rev())
            .take_while(|commit| commit.at >= self.round.started_at)
            .filter(|commit| commit.by.process() == self.process)
            .filter(|commit| commit.transactional_id.is_none())
            .filter(|commit| self.app.now() >= commit.at + MIN_OUTPUT_LAG)
            .take(RECENT_COMMITS)
            .find(|commit| self.is_early(commit, delayed_since))?;
        self.app.supervisor.is_alive(&commit.by).then(|| commit.by.clone())
    }

    fn is_early(&self, commit: &Commit, delayed_since: Option<Instant>) -> bool {
        let inputs = self.app.history.inputs();
        let delays_calls = self.delay.is_some_and(|delay| delay.fault.trigger.call().is_some());
        let first = if delays_calls || delayed_since.is_some() {
            self.round.inputs.start
        } else {
            self.first_incomplete.get()
        };
        (first..inputs.len()).rev().any(|input| {
            let is_delayed = delayed_since.is_some_and(|since| inputs[input].written >= since);
            inputs[input].records.iter().any(|record| commit.passes(record))
                && (is_delayed || self.lacks_call(input) || self.lacks_record(input))
        })
    }

    /// Returns when a delay of outputs without tokens began. Only the outputs of the inputs since
    /// then are known to be missing.
    fn delayed_without_tokens(&self) -> Option<Instant> {
        let delay = self.delay?;
        let normal = &self.baseline.history;
        let has_tokens = match delay.fault.trigger.call() {
            Some(_) => normal.calls().iter().any(|call| call.has_tokens() && self.is_delayed(call)),
            None => normal.has_tokens(delay.fault.trigger.topic()?),
        };
        delay.victim.as_ref().filter(|_| !has_tokens).map(|victim| victim.at)
    }

    /// Returns whether a call is of the delayed kind, and has taken effect.
    fn is_delayed(&self, call: &Call) -> bool {
        let point = self.delay.and_then(|delay| delay.fault.trigger.call());
        point.is_some_and(|point| point.matches(call)) && call.committed.is_some()
    }

    fn lacks_call(&self, input: usize) -> bool {
        let expected = self.baseline.history.calls_of(input % self.baseline.count());
        let found = self.app.history.calls_of(input).filter(|call| self.is_delayed(call));
        found.count() < expected.filter(|call| self.is_delayed(call)).count()
    }

    fn lacks_record(&self, input: usize) -> bool {
        if input < self.first_incomplete.get() {
            return false;
        }
        let expected = self.baseline.history.batches_of(input % self.baseline.count());
        let mut own = expected.filter(|batch| batch.by.process() == self.process).peekable();
        if own.peek().is_none() {
            return false;
        }
        let missing = missing(self.baseline, &self.app.history, input);
        own.any(|batch| missing.contains(&Destination::Topic(batch.to.topic.clone())))
    }
}
