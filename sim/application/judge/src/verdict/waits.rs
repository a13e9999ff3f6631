//! Tells an input that waits for the application from one that it has left behind.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use seedlog::time::Instant;

use super::slot::waits_in_slot;
use super::{extra_tables, missing};
use crate::baseline::Baseline;
use crate::history::{CommitIndex, History, Partition};

/// It reads the history at most once for any number of inputs.
pub struct Waits<'a> {
    baseline: &'a Baseline,
    history: &'a History,
    last_with_output: OnceCell<BTreeMap<&'a Partition, usize>>,
    commits: OnceCell<CommitIndex<'a>>,
}

impl<'a> Waits<'a> {
    pub const fn new(baseline: &'a Baseline, history: &'a History) -> Waits<'a> {
        Waits { baseline, history, last_with_output: OnceCell::new(), commits: OnceCell::new() }
    }

    /// Returns whether an input that was unfinished at a restart was waiting for the application.
    /// It was not if it had been dropped, or lacked only the commit at the shutdown.
    pub fn has_waited(&self, input: usize, restart: Instant) -> bool {
        let Waits { baseline, history, .. } = *self;
        let trace = &history.inputs()[input];
        if history.is_aborted(input) {
            return false;
        } else if baseline.has_output(input) {
            let is_passed = history.is_passed(input)
                && !waits_in_slot(baseline, history, input)
                && (history.has_reader(input)
                    || trace.submission.is_some()
                    || self.has_later_output(input));
            return !is_passed
                || missing(baseline, history, input).is_empty()
                || extra_tables(baseline, history, input).next().is_some();
        }
        let commits = self.commits.get_or_init(|| CommitIndex::new(&history.commits));
        let commit = trace.records.first().and_then(|record| commits.first_past(record));
        let committer = commit.and_then(|commit| history.clients.get(&commit.by));
        committer.is_none_or(|client| client.connected > restart)
    }

    /// Returns whether a later input of the same partition has an output.
    pub fn has_later_output(&self, input: usize) -> bool {
        let lasts = self.last_with_output.get_or_init(|| self.find_last_with_output());
        lasts.get(&self.history.inputs()[input].partition).is_some_and(|last| *last > input)
    }

    fn find_last_with_output(&self) -> BTreeMap<&'a Partition, usize> {
        let mut lasts = BTreeMap::new();
        for (input, trace) in self.history.inputs().iter().enumerate().rev() {
            let mut judged = self.baseline.judged.iter();
            if !lasts.contains_key(&trace.partition)
                && judged.any(|destination| !trace.arrivals(destination).is_empty())
            {
                lasts.insert(&trace.partition, input);
            }
        }
        lasts
    }
}
