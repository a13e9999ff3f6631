//! The conditions of the causes of a loss in a process that commits no offsets: an HTTP service, a
//! relay, or a consumer that keeps its position elsewhere.

use std::time::Duration;

use seedlog::message::Api;
use seedlog::time::Instant;

use super::loss::is_retriable;
use super::step::{InputOrigin, Step};
use super::{Cause, Evidence, Explanation, explained};
use crate::claim::Kind;
use crate::history::{Batch, Submission};
use crate::instance::Instance;
use crate::verdict::Delivery;

/// Clients wait about a second at most between two attempts to send a batch.
const MAX_BACKOFF: Duration = Duration::from_secs(2);

impl Evidence<'_> {
    pub(super) fn explain_loss_without_commit(
        &self,
        input: usize,
        step: Option<Step<'_>>,
    ) -> Option<Explanation> {
        let history = self.history;
        let trace = &self.history.inputs[input];
        let is_receiver = |name: &Instance| {
            step.is_none_or(|step| step.process == name.process() && !step.is_relay())
        };
        let topic = step.and_then(|step| step.output_topic());
        let fetch = trace.fetches.iter().rfind(|fetch| is_receiver(&fetch.by));
        let responder = match &trace.submission {
            Some(Submission::Accepted { at, by: Some(by) }) if is_receiver(by) => Some((*at, by)),
            Some(_) | None => None,
        };
        let too_early = match (fetch, responder) {
            (Some(_), _) => Cause::PositionBeforeAck,
            (None, Some(_)) => Cause::ResponseBeforeAck,
            (None, None) => Cause::DoneBeforeAck,
        };
        let mut attempts = history.batches_of(input);
        let attempt = attempts.rfind(|batch| topic == Some(&batch.to.topic));
        let by = attempt
            .map(|batch| &batch.by)
            .or(fetch.map(|fetch| &fetch.by))
            .or(responder.map(|(_, instance)| instance));
        let is_interrupted = by.is_none_or(|by| self.was_interrupted(by));
        let has_failed = attempt.is_some_and(|batch| batch.failure().is_some());
        if is_interrupted
            && !has_failed
            && let Some(explanation) = self.explain_start_at_end(input)
        {
            return Some(explanation);
        }
        let Some(by) = by else { return self.explain_unsent_at_shutdown(input, step?) };
        let Some(attempt) = attempt else {
            if self.during_registry_outage(input) {
                return explained(Cause::RegistryErrorSkipped, by);
            }
            // The process may also have lost it on its way to a database.
            let is_direct = topic.is_some() || fetch.is_some();
            let is_cut_short = is_interrupted && !self.has_sent_repetition(input, by);
            return if is_cut_short && is_direct { explained(too_early, by) } else { None };
        };
        self.explain_last_attempt(attempt, responder.map(|(at, _)| at), too_early)
    }

    /// Explains why the last batch with an output did not reach the log. `responded` is when the
    /// application accepted the input. `too_early` is the cause if the send was only interrupted.
    fn explain_last_attempt(
        &self,
        attempt: &Batch,
        responded: Option<Instant>,
        too_early: Cause,
    ) -> Option<Explanation> {
        let by = &attempt.by;
        // Defects and settings of the client come first, because the application sees no error.
        let cause = if self.has_too_few_acks(attempt) {
            Cause::Acks
        } else if attempt.acknowledged().is_some() {
            self.same_sequence(attempt).next().map(|_| Cause::SequenceReused)?
        } else if self.is_overtaken(attempt) {
            Cause::BatchNotRetried
        } else if responded.is_some_and(|at| attempt.response.is_none_or(|reply| at < reply.at)) {
            Cause::ResponseBeforeAck
        } else if self.was_retrying_at_shutdown(attempt) {
            let general = Explanation::new(Cause::FailedSendDropped, by);
            return Some(general.narrowed_to(explained(Cause::NoFlushAtShutdown, by)));
        } else if attempt.failure().is_some() {
            Cause::FailedSendDropped
        } else {
            self.was_interrupted(by).then_some(too_early)?
        };
        explained(cause, by)
    }

    /// Returns whether an instance has written a later repetition of an input with a key. The input
    /// itself was then no longer in its queue.
    fn has_sent_repetition(&self, input: usize, instance: &Instance) -> bool {
        let history = self.history;
        let repetitions = (input..history.inputs.len()).step_by(self.baseline.count()).skip(1);
        let mut delivered = repetitions
            .filter(|later| self.judgment.results.get(*later) == Some(&Delivery::Delivered));
        delivered.any(|later| {
            history.inputs[later].outputs().any(|record| record.key.is_some())
                && history.batches_of(later).all(|batch| batch.by == *instance)
        })
    }

    fn was_retrying_at_shutdown(&self, last: &Batch) -> bool {
        let failure = last.failure().filter(|failure| is_retriable(failure.error));
        failure
            .zip(self.terminated(&last.by))
            .is_some_and(|(failure, signal)| signal <= failure.at + MAX_BACKOFF)
    }

    /// Explains an input of a relay that arrived after the last acknowledged send of an instance,
    /// and before its SIGTERM.
    fn explain_unsent_at_shutdown(&self, input: usize, step: Step<'_>) -> Option<Explanation> {
        let history = self.history;
        let written = history.inputs[input].written;
        let stop = history.events.iter().find(|event| {
            event.is_stop() && event.at >= written && event.instance.process() == step.process
        })?;
        let mut later = (input..history.inputs.len()).flat_map(|later| history.batches_of(later));
        let is_explained = step.output_topic().is_some()
            && step.origin == InputOrigin::Other
            && written <= self.terminated(&stop.instance)?
            && self.judgment.of(Kind::Lost).all(|loss| loss.at <= stop.at)
            && !later.any(|batch| batch.by == stop.instance && batch.acknowledged().is_some());
        explained(Cause::NoFlushAtShutdown, &stop.instance).filter(|_| is_explained)
    }

    /// Explains an input that a new instance passed by looking up the end of its partition.
    fn explain_start_at_end(&self, input: usize) -> Option<Explanation> {
        let trace = &self.history.inputs[input];
        let record = trace.records.first().filter(|_| trace.submission.is_none())?;
        let later = self.history.clients.iter().filter_map(|(name, client)| {
            let start = client.starts.get(&record.partition)?;
            (start.offset > record.offset).then_some((name, start))
        });
        let (name, start) = later.min_by_key(|(_, start)| start.at)?;
        if start.is_at_end {
            return explained(Cause::StartAtEnd, name);
        }
        // Some clients look up both ends. If such a member finds no committed offset and starts at
        // the end, a reset and a stored position look the same.
        let written = self.history.inputs.iter().filter(|trace| trace.written <= start.at);
        let is_end = written
            .flat_map(|trace| &trace.records)
            .all(|other| other.partition != record.partition || other.offset < start.offset);
        let may_be_reset = is_end
            && self.history.is_member(name.process())
            && self.history.has_sent(name.process(), Api::OffsetFetch);
        explained(Cause::Unknown, name).filter(|_| may_be_reset)
    }
}
