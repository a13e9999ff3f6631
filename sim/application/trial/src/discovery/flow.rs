//! Follows the inputs of one topic to the writes that they cause.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use seedlog::time::Instant;
use seedlog_judge::trial::Note;

use super::first_run::{TopicKind, TopicUse};
use crate::call::Call;
use crate::history::{Field, Fields, History, Logged, Record, Turn};
use crate::logged_error::reports_error;
use crate::rules::Rule;
use crate::rules::fields::{EMPTY_VALUES, ERROR_VALUES, wrap_failed_input};

/// What became of the inputs of one topic or route.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Flow {
    pub origin: String,
    pub sent: usize,
    pub read: usize,
    /// The positions, from 0, of those whose token is in an output, and that were not diverted.
    pub delivered: BTreeSet<usize>,
    pub diverted: usize,
    /// Why inputs from outside Kafka were not accepted.
    pub refusals: BTreeSet<String>,
    /// The topics that the application wrote because of them, with or without tokens.
    pub written: BTreeSet<String>,
    /// Those of them that are not for failures, monitoring or a framework.
    pub results: BTreeSet<String>,
    /// Whether they led to rows, or to calls with an effect.
    pub has_other_effects: bool,
    /// Whether a result came before the next topic got inputs.
    pub(super) has_own_results: bool,
    /// The number of those whose value is unchanged in a result.
    pub(super) copied: usize,
    /// From its first input to that of the next topic.
    pub period: Range<Instant>,
}

/// Returns whether an output reports an error that its input does not have.
fn is_error(output: &Fields, input: Option<&Fields>) -> bool {
    let wraps_input = wrap_failed_input(output.keys());
    wraps_input
        || output.iter().any(|(path, field)| {
            let text = field.text().unwrap_or_default().trim_matches('"').to_ascii_lowercase();
            let is_set = Rule::ErrorField.matches(path) && !EMPTY_VALUES.contains(&text.as_str());
            (is_set || ERROR_VALUES.contains(&text.as_str()))
                && !input.is_some_and(|fields| fields.values().any(|given| given == field))
        })
}

fn is_error_record(history: &History, input: usize, record: &Record) -> bool {
    let given = history.traffic.input_fields.get(&input);
    record.fields.as_ref().is_some_and(|fields| is_error(fields, given))
}

/// Returns whether a topic has records with tokens, and each reports an error.
pub(super) fn has_only_errors(history: &History, topic: &str) -> bool {
    let mut errors = history.inputs().iter().enumerate().flat_map(|(input, trace)| {
        trace.outputs_in(topic).map(move |record| is_error_record(history, input, record))
    });
    errors.next() == Some(true) && errors.all(|is_error| is_error)
}

fn value_of(fields: &Fields) -> impl Iterator<Item = (&String, &Field)> {
    fields.iter().filter(|(path, _)| path.starts_with("value"))
}

fn is_copy(history: &History, input: usize, record: &Record) -> bool {
    let Some(given) = history.traffic.input_fields.get(&input) else { return false };
    record.fields.as_ref().is_some_and(|fields| value_of(fields).eq(value_of(given)))
}

fn is_effect(call: &Call) -> bool {
    let object = &call.operation.object;
    call.has_effect()
        && !Rule::RejectionName.matches(object)
        && !Rule::FrameworkTable.matches(object)
        && !call.is_bookkeeping()
}

pub(super) fn all(history: &History, topics: &BTreeMap<String, TopicUse>) -> Vec<Flow> {
    let mut turns = history.traffic.turns.clone();
    if turns.is_empty() {
        // An ordinary run writes to all topics at once.
        let origins =
            BTreeSet::from_iter(history.inputs().iter().map(|trace| &trace.partition.topic));
        let turn = |topic| Turn { topic, at: history.inputs()[0].written };
        turns.extend(origins.into_iter().cloned().map(turn));
    }
    let mut flows = Vec::new();
    for Turn { topic, at } in &turns {
        let end = turns.iter().map(|turn| turn.at).find(|next| next > at).unwrap_or(Instant::FAR);
        let mut flow = Flow { origin: topic.to_string(), period: *at..end, ..Flow::default() };
        for input in 0..history.inputs().len() {
            if history.inputs()[input].partition.topic == *topic {
                flow.add_input(history, topics, input);
            }
        }
        flow.add_writes_without_tokens(history, topics);
        flows.push(flow);
    }
    flows
}

impl Flow {
    /// Returns whether the write is a result.
    fn add_write(&mut self, topic: &str, kind: TopicKind, at: Instant) -> bool {
        self.written.insert(topic.into());
        let is_result = kind == TopicKind::Data && topic != self.origin;
        if is_result {
            self.results.insert(topic.into());
            self.has_own_results |= self.period.contains(&at);
        }
        is_result
    }

    fn add_input(&mut self, history: &History, topics: &BTreeMap<String, TopicUse>, input: usize) {
        let trace = &history.inputs()[input];
        let mut is_diverted = false;
        let mut has_result = false;
        let mut is_copied = false;
        for (destination, _) in trace.rows.iter().filter(|(_, rows)| rows.max > 0) {
            let is_failure = Rule::RejectionName.matches(&destination.to_string());
            is_diverted |= is_failure;
            has_result |= !is_failure;
        }
        self.has_other_effects |= has_result;
        for record in trace.outputs() {
            let name = &*record.partition.topic;
            let kind = topics.get(name).map(|topic| topic.kind).unwrap_or_default();
            is_diverted |= kind == TopicKind::Failures;
            if self.add_write(name, kind, record.at) {
                has_result = true;
                is_copied |= is_copy(history, input, record);
            }
        }
        if has_result && !is_diverted {
            self.delivered.insert(self.sent);
        }
        self.sent += 1;
        self.read += usize::from(!trace.fetches.is_empty() || trace.is_accepted());
        self.diverted += usize::from(is_diverted);
        self.copied += usize::from(is_copied);
        self.refusals.extend(trace.failure().map(Into::into));
    }

    fn add_writes_without_tokens(
        &mut self,
        history: &History,
        topics: &BTreeMap<String, TopicUse>,
    ) {
        if self.read == 0 {
            return;
        }
        let period = self.period.clone();
        for batch in history.batches.iter().filter(|batch| period.contains(&batch.at)) {
            if let Some(topic) = topics.get(&*batch.to.topic)
                && !topic.is_periodic
                && !batch.has_tokens
                && history.logged(batch) == Logged::Readable
            {
                self.add_write(&batch.to.topic, topic.kind, batch.at);
            }
        }
        let mut calls = history.calls().iter().filter(|call| period.contains(&call.at));
        let first_input = history.traffic.turns.first().map_or(period.start, |turn| turn.at);
        let early =
            history.calls().iter().filter(|call| call.at < first_input && call.has_effect());
        let unprompted = BTreeSet::from_iter(early.map(|call| &call.operation));
        self.has_other_effects |= calls.any(|call| {
            is_effect(call) && (call.has_tokens() || !unprompted.contains(&call.operation))
        });
    }

    /// Returns whether any of them has led to an output, which need not have its token.
    #[must_use]
    pub fn has_outputs(&self) -> bool {
        !self.delivered.is_empty()
            || (self.diverted == 0 && (self.has_other_effects || !self.results.is_empty()))
    }

    /// Returns whether the application has logged an error for nearly every input.
    pub(super) fn has_logged_errors(&self, log: &[Note]) -> bool {
        let lines = log.iter().filter(|note| self.period.contains(&note.at));
        let errors = lines.filter(|note| reports_error(&note.message));
        10 * errors.count() >= 9 * self.read.max(1)
    }
}
