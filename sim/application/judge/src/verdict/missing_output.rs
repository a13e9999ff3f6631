//! Decides whether an input that lacks an output is lost.

use seedlog::message::Api;
use seedlog::time::Instant;

use super::{Delivery, Judge, Reason, diversions, extra_tables, wrongly_rejected_by};
use crate::baseline::Baseline;
use crate::call::Call;
use crate::fault::Class;
use crate::history::{Destination, EventKind, History, Name, Record};
use crate::instance::Instance;
use crate::intent::FailureValue;
use crate::model::{Diversion, Role, diversion, is_for_dead_letters};
use crate::outcome::destinations_of;

impl Judge<'_> {
    /// Classifies an input that lacks an output. It is lost only if nothing else explains that.
    pub(super) fn classify_missing(&self, input: usize) -> Delivery {
        // Where the input is comes first, because that does not depend on commits or on waiting.
        let entity = self.history.entity_of(input);
        if entity.clone().any(|step| self.is_in_dead_letter_topic(step)) {
            Delivery::Diverted
        } else if self.history.steps.open.contains(&entity.start) {
            Delivery::NotJudged(Reason::Uncommitted)
        } else if self.may_need_failed_step(input) {
            Delivery::NotJudged(Reason::NotAccepted)
        } else if let Some(delivery) = entity.clone().find_map(|step| self.classify_by_tables(step))
        {
            delivery
        } else if self.is_rightly_rejected(input) {
            Delivery::NotJudged(Reason::NotAccepted)
        } else if let Some(reason) =
            self.why_output_may_follow(input).or_else(|| self.why_step_may_follow(input))
        {
            Delivery::NotJudged(reason)
        } else if self.final_diversions(input).next().is_some() {
            // This comes last, because the reader of that topic could still have written the
            // output. The traffic does not show whether it has handled or dropped the record.
            Delivery::NotJudged(Reason::Consumed)
        } else {
            Delivery::Lost
        }
    }

    /// Returns whether another step of its entity, which has failed, may write what an input lacks.
    fn may_need_failed_step(&self, input: usize) -> bool {
        let Judge { baseline, history, .. } = *self;
        let entity = history.entity_of(input);
        let normal = &baseline.history.inputs()[input % baseline.count()];
        let mut later = history.copies_of(input).end..entity.end;
        let failed = later.find(|step| history.inputs()[*step].failure().is_some());
        let Some(failed) = failed.filter(|_| history.steps.abandoned.contains(&entity.start))
        else {
            return false;
        };
        let sent = baseline.history.inputs()[failed % baseline.count()].written;
        let reached = destinations_of(&history.inputs()[input]);
        // A destination that the input reaches before that step is due in any case.
        !super::missing(baseline, history, input).iter().any(|destination| {
            let mut calls = baseline.history.calls_of(input % baseline.count());
            !reached.contains(destination)
                && (normal.arrivals(destination).iter().any(|at| *at < sent)
                    || calls.any(|call| destination.is_written_by(call) && call.at < sent))
        })
    }

    fn why_step_may_follow(&self, input: usize) -> Option<Reason> {
        let history = self.history;
        let others =
            history.entity_of(input).filter(|step| *step != input && history.has_reader(*step));
        others.filter_map(|step| self.why_output_may_follow(step)).min()
    }

    /// Returns the records that the application wrote for an input instead of its output.
    fn diverted_records(&self, input: usize) -> impl Iterator<Item = &Record> {
        diversions(self.baseline, self.history, input)
            .filter(move |record| !self.logs_skip(input, record))
    }

    /// Returns the diverted records outside retry topics, from which an input must continue.
    fn final_diversions(&self, input: usize) -> impl Iterator<Item = &Record> {
        self.diverted_records(input).filter(|record| !self.relays.contains(&record.partition.topic))
    }

    /// Returns whether an input is in a topic that is meant to keep it. If the application reads
    /// the topic, only its name or an option can show that.
    fn is_in_dead_letter_topic(&self, input: usize) -> bool {
        self.final_diversions(input).any(|record| {
            let topic = &record.partition.topic;
            !self.history.is_read(topic)
                || (is_for_dead_letters(topic) && is_dead_letter(self.history, input, record))
                || self.baseline.scope.named.contains(&Destination::Topic(topic.clone()))
        })
    }

    /// Classifies an input by the tables that have it now, but do not keep it without faults.
    fn classify_by_tables(&self, input: usize) -> Option<Delivery> {
        let Judge { baseline, history, .. } = *self;
        let tables = Vec::from_iter(extra_tables(baseline, history, input));
        let trace = &history.inputs()[input];
        if tables.is_empty() {
            None
        } else if baseline.judged.iter().any(|output| trace.has_deleted_row(output)) {
            // The row was written and then moved, for example to an archive. It is no dead letter.
            Some(Delivery::NotJudged(Reason::Consumed))
        } else if tables
            .iter()
            .any(|table| !self.is_queue(table) && is_dead_lettered(history, input, table))
        {
            Some(Delivery::Diverted)
        } else if tables.iter().any(|table| self.is_queue(table)) {
            Some(Delivery::NotJudged(Reason::Queued))
        } else if tables.iter().any(|table| is_for_dead_letters(table)) {
            Some(Delivery::NotJudged(Reason::Consumed))
        } else {
            None
        }
    }

    /// Returns whether the sender of an input got an error after which no output is due.
    fn is_rightly_rejected(&self, input: usize) -> bool {
        self.history.inputs()[input].failure().is_some()
            && !self.has_partial_output(input)
            && wrongly_rejected_by(self.baseline, self.history, input).is_none()
    }

    /// Returns why the output of an input may still appear.
    fn why_output_may_follow(&self, input: usize) -> Option<Reason> {
        let Judge { baseline, history, settled, .. } = *self;
        if baseline.has_windows() && settled < 2 * baseline.count() {
            // Only the second pass of the inputs closes the windows of the first.
            Some(Reason::StillRunning)
        } else if baseline.buffers && self.may_be_buffered(input) {
            // A buffered input is usually uncommitted too, but waiting would not flush it.
            Some(Reason::Buffered)
        } else if history.unreadable.contains(&input) {
            Some(Reason::Unreadable)
        } else if self.may_be_redelivered(input) {
            Some(Reason::Uncommitted)
        } else {
            (input >= settled).then_some(Reason::StillRunning)
        }
    }

    /// Returns whether the application may fetch an input again, also from a retry topic.
    fn may_be_redelivered(&self, input: usize) -> bool {
        !self.is_passed(input)
            || self.diverted_records(input).any(|record| !self.history.is_record_passed(record))
    }

    /// Returns whether the application takes work from a table.
    fn is_queue(&self, table: &Name) -> bool {
        let mut polls = self.polls.get_or_init(|| self.history.polls()).iter();
        self.baseline.role(table) == Some(Role::Emptied)
            || (!is_for_dead_letters(table) && polls.any(|poll| poll.is_on_table(table)))
    }

    /// Returns whether too few inputs have followed one to flush it. An application may have a
    /// buffer for each partition, and a trial may have more partitions than the baseline.
    fn may_be_buffered(&self, input: usize) -> bool {
        let Judge { baseline, history, .. } = *self;
        let following = history.inputs().len() - input;
        if following <= baseline.count() {
            return true;
        }
        let topic = &history.inputs()[input].partition.topic;
        let growth =
            history.partition_count(topic).div_ceil(baseline.history.partition_count(topic).max(1));
        following <= baseline.count() * growth && !self.is_passed(input)
    }

    /// Returns whether an input that goes to a table has some of its outputs. Even a failed request
    /// must then have all, unless the application has recorded the failure.
    fn has_partial_output(&self, input: usize) -> bool {
        let Judge { baseline, history, .. } = self;
        let mut expected = baseline
            .expected(input)
            .keys()
            .filter(|destination| baseline.judged.contains(destination));
        let calls = history.calls_of(input).filter_map(|call| Some(call.failure.as_ref()?.at));
        let failed = calls
            .chain(history.batches_of(input).filter_map(|batch| Some(batch.failure()?.at)))
            .max();
        let is_recorded =
            |at| history.calls_of(input).any(|call| call.has_effect() && call.at > at);
        // A row with its token may have been there from the start.
        let has_written = history.calls_of(input).any(Call::has_effect)
            || history.inputs()[input].outputs().next().is_some();
        has_written
            && !failed.is_some_and(is_recorded)
            && expected.clone().any(|destination| destination.table().is_some())
            && expected.any(|destination| !history.inputs()[input].arrivals(destination).is_empty())
    }

    /// Returns whether a record only says that a redelivered input was skipped. Unlike a dead
    /// letter, it comes from an instance that met no failure.
    fn logs_skip(&self, input: usize, record: &Record) -> bool {
        let Judge { baseline, history, .. } = self;
        let topic = &record.partition.topic;
        let mut batches = history.batches_of(input).filter(|batch| batch.to.topic == *topic);
        history.is_redelivered(input)
            && !history.is_read(topic)
            && !is_for_dead_letters(topic)
            && !baseline.scope.named.contains(&Destination::Topic(topic.clone()))
            && !batches.any(|batch| has_met_failure(history, input, &batch.by, batch.at))
    }
}

/// Returns whether an input is in a table because its processing failed. A log of skipped
/// duplicates has it too, but from an instance that met no failure.
fn is_dead_lettered(history: &History, input: usize, table: &Name) -> bool {
    let destination = Destination::Table(table.clone());
    let write = history.calls_of(input).find(|call| destination.is_written_by(call));
    let Some(write) = write.or(history.calls_of(input).next_back()) else { return false };
    has_met_failure(history, input, &write.by, write.at)
        || (is_for_dead_letters(table) && follows_failure(history, input, write.at))
}

/// Returns whether a record keeps a failed input: it is a copy, or it follows a failure and is in
/// a topic for those.
pub fn is_dead_letter(history: &History, input: usize, record: &Record) -> bool {
    let trace = &history.inputs()[input];
    let original = trace.records.first().filter(|_| trace.submission.is_none());
    let is_copy = original.is_some_and(|original| original.content == record.content);
    match diversion(&record.partition.topic).map(|choice| choice.role) {
        Some(Diversion::Retries) => false,
        Some(Diversion::DeadLetters | Diversion::Failures) => {
            is_copy || follows_failure(history, input, record.at)
        }
        None => is_copy,
    }
}

/// Returns whether a write for an input has failed, or a fault in its rounds could make one fail.
/// A restart alone is no reason to give up on an input.
fn follows_failure(history: &History, input: usize, at: Instant) -> bool {
    let rounds = history.round_start(history.inputs()[input].written)..=at;
    let mut events = history.events.iter().filter(|event| rounds.contains(&event.at));
    history.batches_of(input).any(|batch| batch.failure().is_some())
        || history
            .calls_of(input)
            .flat_map(|call| &call.failure)
            .any(|failure| !failure.error.is_unique_violation())
        || events.any(|event| !event.is_stop() && event.disruption().is_some())
}

/// Returns whether an instance had a reason to give up on an input by some time.
fn has_met_failure(history: &History, input: usize, instance: &Instance, at: Instant) -> bool {
    let mut events = history.events_of(instance, Instant::ZERO).filter(|event| event.at <= at);
    let mut batches = history.batches_of(input).filter(|batch| batch.by == *instance);
    let calls = history.calls_of(input).filter(|call| call.by == *instance);
    events.any(|event| {
        event.disruption().is_some_and(|fault| fault.action.class() != Class::Operations)
            || matches!(event.kind, EventKind::Error(Api::Produce, _))
    }) || batches.any(|batch| batch.failure().is_some())
        || calls.flat_map(|call| &call.failure).any(|failure| !failure.error.is_unique_violation())
}

/// Returns the value with which the application has reported the failure of an input. A value that
/// the input also has without faults reports nothing.
pub fn reported_failure<'a>(
    baseline: &'a Baseline,
    history: &History,
    input: usize,
) -> Option<&'a FailureValue> {
    let normal = &baseline.history.inputs()[input % baseline.count()];
    let mut values = baseline.scope.intent.diverted.iter();
    values.find(|value| value.is_in(&history.inputs()[input]) && !value.is_in(normal))
}
