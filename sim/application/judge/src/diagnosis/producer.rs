//! The symptoms of a loss in a process that commits no offsets: an HTTP service, a relay, or a
//! consumer that keeps its position elsewhere.

use seedlog::time::Instant;

use super::Evidence;
use super::loss::WrongStep;
use super::step::Step;
use super::symptoms::Symptoms;
use crate::history::{Batch, Fetch, Partition, Record, Start, Submission, Trace};
use crate::instance::Instance;

#[derive(Clone, Copy)]
pub(super) struct Uncommitted<'a> {
    pub input: usize,
    pub step: Option<Step<'a>>,
    pub fetch: Option<&'a Fetch>,
    /// When the step responded with success.
    pub responded: Option<Instant>,
    /// The last batch with the output.
    pub attempt: Option<&'a Batch>,
    /// The instance that had the input, if the traffic shows it.
    pub by: Option<&'a Instance>,
}

/// The first instance that began to read after an input.
#[derive(Clone, Copy)]
pub(super) struct NextReader<'a> {
    pub by: &'a Instance,
    pub partition: &'a Partition,
    pub start: &'a Start,
}

impl<'a> Evidence<'a> {
    pub(super) fn add_uncommitted(
        &self,
        symptoms: &mut Symptoms<'a>,
        input: usize,
        step: Option<Step<'a>>,
    ) {
        let trace = &self.history.inputs()[input];
        let is_receiver = |name: &Instance| {
            step.is_none_or(|step| step.process == name.process() && !step.is_relay())
        };
        let topic = step.and_then(|step| step.output_topic());
        let fetch = trace.fetches.iter().rfind(|fetch| is_receiver(&fetch.by));
        let attempt = self.history.batches_of(input).rfind(|batch| topic == Some(&batch.to.topic));
        let mut by = attempt.map(|batch| &batch.by).or(fetch.map(|fetch| &fetch.by));
        let mut responded = None;
        if let Some(Submission::Accepted { at, by: Some(responder) }) = &trace.submission
            && is_receiver(responder)
        {
            responded = Some(*at);
            by = by.or(Some(responder));
        }
        let is_interrupted = by.is_none_or(|by| self.was_interrupted(by));
        let has_failed = attempt.is_some_and(|batch| batch.failure().is_some());
        symptoms.next_reader = self.next_reader(trace).filter(|_| is_interrupted && !has_failed);
        symptoms.wrong_step = Some(WrongStep::Position);
        symptoms.send = attempt;
        symptoms.uncommitted = Some(Uncommitted { input, step, fetch, responded, attempt, by });
    }

    fn next_reader(&self, trace: &'a Trace) -> Option<NextReader<'a>> {
        let Record { partition, offset, .. } =
            trace.records.first().filter(|_| trace.submission.is_none())?;
        let later = self.history.clients.iter().filter_map(|(by, client)| {
            let start = client.starts.get(partition)?;
            (start.offset > *offset).then_some(NextReader { by, partition, start })
        });
        later.min_by_key(|reader| reader.start.at)
    }
}
