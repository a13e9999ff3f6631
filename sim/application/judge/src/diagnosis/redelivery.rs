//! The symptoms of an input that had its output, and was delivered again.

use std::collections::BTreeSet;

use seedlog::collections::CollectTree as _;
use seedlog::message::Api;
use seedlog::time::Instant;

use super::symptoms::Symptoms;
use super::{Cause, Evidence, Explanation};
use crate::history::{Commit, Event, EventKind, Fetch, History, Record};
use crate::instance::Instance;

/// Two deliveries of one record that both led to a write.
#[derive(Clone, Copy)]
pub(super) struct Redelivery<'a> {
    pub record: &'a Record,
    pub first: &'a Fetch,
    pub second: &'a Fetch,
}

impl<'a> Redelivery<'a> {
    /// Returns the commits of its process and partition before the second delivery.
    pub fn commits(self, history: &'a History) -> impl DoubleEndedIterator<Item = &'a Commit> {
        let Redelivery { record, second, .. } = self;
        let earlier = history.commits.iter().filter(move |commit| commit.at < second.at);
        earlier.filter(move |commit| {
            commit.of == record.partition && commit.by.process() == second.by.process()
        })
    }
}

/// The delivery of a record that a commit had passed.
pub(super) struct Rewind<'a> {
    pub commit: &'a Commit,
    /// A commit in between that moved the group back.
    pub backward: Option<&'a Commit>,
    pub fetch: &'a Fetch,
}

/// A redelivery before which nothing kept the first instance from committing.
pub(super) struct Handover<'a> {
    pub redelivery: Redelivery<'a>,
    /// The events of that instance between the deliveries, and when it got SIGTERM.
    pub events: Vec<&'a Event>,
    pub terminated: Option<Instant>,
}

impl Handover<'_> {
    pub(super) fn rejoined(&self) -> Option<Instant> {
        self.events.iter().rfind(|event| event.kind == EventKind::Joined).map(|event| event.at)
    }

    /// Returns `None` unless the first instance still had the partition when it got SIGTERM.
    pub(super) fn explain_shutdown(
        &self,
        evidence: &Evidence<'_>,
        cause: Cause,
    ) -> Option<Explanation> {
        let Redelivery { record, first: Fetch { by, .. }, second } = self.redelivery;
        let terminated = self.terminated?;
        let last_fetch = evidence
            .history
            .clients
            .get(by)
            .and_then(|client| client.last_fetches.get(&record.partition));
        let may_be_revoked =
            self.rejoined().is_some_and(|at| at < terminated && last_fetch <= Some(&at));
        let at = evidence.stopped(by).map_or(terminated, |at| at.min(second.at));
        let text = format!("{by} had not committed that input");
        (!may_be_revoked).then(|| Explanation::new(cause, by).with_fact(at, text))
    }
}

impl<'a> Evidence<'a> {
    fn redelivery(&self, input: usize, process: &str) -> Option<Redelivery<'a>> {
        let history = self.history;
        let trace = &history.inputs()[input];
        let senders = history.batches_of(input).map(|batch| &batch.by);
        let callers = history.calls_of(input).filter(|call| call.has_effect()).map(|call| &call.by);
        let writers: BTreeSet<&Instance> =
            senders.chain(callers).filter(|writer| writer.process() == process).collect_tree();
        let fetches: Vec<&Fetch> = (trace.fetches.iter())
            .filter(|fetch| fetch.by.process() == process)
            .filter(|fetch| writers.is_empty() || writers.contains(&fetch.by))
            .collect();
        let mut writes = history.batches_of(input).map(|batch| batch.at).chain(trace.row_times());
        let written = writes.find(|at| fetches.first().is_some_and(|fetch| fetch.at <= *at))?;
        // Earlier deliveries were discarded unprocessed.
        let processed = fetches.iter().rposition(|fetch| fetch.at <= written)?;
        let skipped = if writers.is_empty() || fetches.len() == 2 { 0 } else { processed };
        let [first, second, ..] = fetches[skipped..] else { return None };
        // If the writes are not visible, any two of three deliveries can have led to them.
        let is_known = !writers.is_empty() || trace.row_times().count() >= fetches.len();
        let mut records =
            trace.records.iter().filter(|record| record.partition.topic == first.topic);
        let record = records.next()?;
        (is_known && first.topic == second.topic && records.next().is_none())
            .then_some(Redelivery { record, first, second })
    }

    pub(super) fn redelivery_symptoms(&self, input: usize, process: &str) -> Symptoms<'a> {
        let history = self.history;
        let Some(redelivery) = self.redelivery(input, process) else { return self.symptoms() };
        let Redelivery { record, first, second } = redelivery;
        let readers = history
            .offsets
            .keys()
            .filter(|reader| reader.process == process && reader.topic == first.topic);
        let has_one_group = readers.count() <= 1 && self.baseline.commits(process);
        if !has_one_group || self.has_failed_write(input) {
            return self.symptoms();
        }
        let Some(commit) = redelivery.commits(history).find(|commit| commit.passes(record)) else {
            return Symptoms {
                redelivery: Some(redelivery),
                handover: self.handover(redelivery),
                ..self.symptoms()
            };
        };
        let backward = history
            .commit_back_to(record, &commit.group)
            .filter(|backward| backward.at <= second.at);
        Symptoms { rewind: Some(Rewind { commit, backward, fetch: second }), ..self.symptoms() }
    }

    fn handover(&self, redelivery: Redelivery<'a>) -> Option<Handover<'a>> {
        let Redelivery { first, second, .. } = redelivery;
        let events = Vec::from_iter(
            self.history.events_of(&first.by, first.at).filter(|event| event.at <= second.at),
        );
        let terminated =
            self.terminated(&first.by).filter(|at| *at <= second.at && second.by != first.by);
        // The application may have committed at the right moment, and the coordinator refused.
        let is_refused =
            events.iter().any(|event| matches!(event.kind, EventKind::Error(Api::OffsetCommit, _)));
        let is_orderly = self.is_orderly_during(terminated.unwrap_or(first.at)..second.at);
        (is_orderly && !is_refused).then_some(Handover { redelivery, events, terminated })
    }
}
