//! Picks the lines of a log that are about one input, and about the failures of its requests.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use seedlog::collections::CompactSort as _;
use seedlog::time::Instant;
use seedlog_judge::tokens::{entity_number, may_have_token, token};
use seedlog_judge::trial::{Finished, Note};

use super::{Place, frames, places_in};
use crate::history::{Event, EventKind, Name};
use crate::logged_error::frames::TRACEBACK;
use crate::logged_error::{self, Continuation, application_error, reports_error, without_numbers};

/// The longest time between a failure and its message, and between that and an exit.
const MAX_DELAY: Duration = Duration::from_secs(2);
/// The longest time that it takes to print one error with its stack trace.
const MAX_ENTRY_TIME: Duration = Duration::from_millis(500);
/// The longest time between the printing of a line and its entry in the log.
const MAX_READ_DELAY: Duration = Duration::from_millis(50);
const MIN_STACK_LINES: usize = 3;
/// An error lasts if the second half of a hang has it this often. Periodic tasks, such as an export
/// of metrics, fail less often.
const MIN_LASTING_ERRORS: usize = 20;
const MAX_ERRORS: usize = 2;
const MAX_LINE_LENGTH: usize = 200;

/// An error with the lines that continue it.
#[derive(Default)]
struct Entry<'a> {
    continuation: Continuation,
    notes: Vec<&'a Note>,
    place: Option<Place>,
}

impl<'a> Entry<'a> {
    fn add(&mut self, note: &'a Note) {
        self.continuation.add(&note.message);
        self.notes.push(note);
    }

    /// Returns a text that only its repetitions share.
    fn signature(&self) -> String {
        let errors = logged_error::errors(&self.lines());
        let texts = errors.iter().map(|error| &error.text).chain([&self.first().message]);
        let place = self.place.as_ref().map(Place::to_string);
        texts.map(|text| without_numbers(text)).chain(place).collect()
    }

    fn first(&self) -> &Note {
        self.notes[0]
    }

    fn continues_with(&self, note: &Note) -> bool {
        self.continuation.accepts(&note.message) && note.at <= self.first().at + MAX_ENTRY_TIME
    }

    fn has(&self, is_match: impl Fn(&str) -> bool) -> bool {
        self.notes.iter().any(|note| is_match(&note.message))
    }

    /// Messages that begin like the first one are its repetitions, and no frames.
    fn has_stack(&self) -> bool {
        let first_word = self.first().message.split_whitespace().next();
        let lines = self.lines().into_iter();
        1 + lines.filter(|line| line.split_whitespace().next() != first_word).count()
            >= MIN_STACK_LINES
    }

    fn lines(&self) -> Vec<&str> {
        self.notes.iter().map(|note| note.message.as_str()).collect()
    }

    /// Returns the innermost frame of the project. Only Python prints that last.
    fn find_place(&self, trial: &Finished) -> Option<Place> {
        let text = frames::unescaped(&self.lines().join("\n"));
        let mut tracebacks = text.split(TRACEBACK).skip(1);
        let in_traceback = tracebacks.find_map(|traceback| places_in(trial, traceback).pop());
        in_traceback.or_else(|| places_in(trial, &text).into_iter().next())
    }

    /// Returns its message and its innermost cause.
    fn quotation(&self) -> Option<Note> {
        let lines = self.lines();
        let mut parts = Vec::from_iter(application_error(&lines[..1]));
        parts.extend(application_error(&lines));
        parts.dedup();
        (!parts.is_empty()).then(|| Note { message: parts.join(": "), ..self.first().clone() })
    }
}

/// What an application has logged about a failure.
#[derive(Default)]
pub struct Logged {
    pub lines: Vec<Note>,
    pub place: Option<Place>,
}

pub struct TrialLog<'a> {
    trial: &'a Finished,
    /// Those since the first fault, except at the places that had logged one before it.
    errors: Vec<Entry<'a>>,
}

impl<'a> TrialLog<'a> {
    pub fn new(trial: &'a Finished) -> TrialLog<'a> {
        let mut errors: Vec<Entry<'_>> = Vec::new();
        let mut open: BTreeMap<&Name, usize> = BTreeMap::new();
        for note in trial.log.iter().filter(|note| !note.process.is_empty()) {
            let entry = open.get(&note.process).map(|index| &mut errors[*index]);
            if let Some(entry) = entry.filter(|entry| entry.continues_with(note)) {
                entry.add(note);
            } else if note.message.starts_with(TRACEBACK) || reports_error(&note.message) {
                open.insert(&note.process, errors.len());
                let mut entry = Entry::default();
                entry.add(note);
                errors.push(entry);
            } else {
                open.remove(&note.process);
            }
        }
        errors.iter_mut().for_each(|entry| entry.place = entry.find_place(trial));
        // A fault is recorded a moment after it has fired.
        let first_fault = trial.history.events.iter().find(|event| event.fault().is_some());
        let is_early = |entry: &mut Entry<'_>| {
            first_fault.is_some_and(|fault| entry.first().at + MAX_ENTRY_TIME < fault.at)
        };
        let usual = Vec::from_iter(errors.extract_if(.., is_early).filter_map(|entry| entry.place));
        errors.retain(|entry| entry.place.as_ref().is_none_or(|place| !usual.contains(place)));
        TrialLog { trial, errors }
    }

    /// Returns when the last failed request of each instance for an input has failed, in each of
    /// its attempts. An earlier failure of another request has another place.
    fn failures(&self, input: usize) -> BTreeMap<&'a Name, Vec<Instant>> {
        let history = &self.trial.history;
        let mut failures = BTreeMap::new();
        for last in history.batches_of(input).rev().filter(|batch| batch.failure().is_some()) {
            let attempts = history
                .batches_of(input)
                .filter(|batch| batch.by == last.by && batch.to.topic == last.to.topic);
            let times = attempts.filter_map(|batch| Some(batch.failure()?.at));
            failures.entry(last.by.name()).or_insert_with(|| times.collect());
        }
        for last in history.calls_of(input).rev().filter(|call| call.failure.is_some()) {
            let attempts = history
                .calls_of(input)
                .filter(|call| call.by == last.by && call.operation == last.operation);
            let times = attempts.filter_map(|call| Some(call.failure.as_ref()?.at));
            failures.entry(last.by.name()).or_insert_with(|| times.collect());
        }
        failures
    }

    /// Returns whether an error has the token of an input, or its entity and no other token.
    fn is_about(&self, entry: &Entry<'_>, input: usize) -> bool {
        let token = token(input);
        let history = &self.trial.history;
        let entity = entity_number(history.entity_of(input).start).to_string();
        entry.has(|line| line.contains(&token))
            || (entry.has(|line| line.contains(&entity))
                && !entry.has(may_have_token)
                && entry.first().at >= history.inputs()[input].written)
    }

    /// Returns the errors that name an input, or else the first after each failure.
    fn errors_for(&self, input: usize) -> Vec<&Entry<'a>> {
        let named = self.errors.iter().filter(|entry| self.is_about(entry, input));
        let mut errors = Vec::from_iter(named);
        if errors.iter().any(|entry| entry.place.is_some()) {
            return errors;
        }
        for (instance, times) in self.failures(input) {
            // An application may print its stack trace only once, and a long log is cut.
            let mut found = times.iter().rev().filter_map(|at| {
                let end = self.end_of_handling(input, *at).unwrap_or(Instant::FAR);
                self.error_after(instance, *at..end.min(*at + MAX_DELAY))
            });
            let last = found.next();
            errors
                .extend(last.into_iter().chain(found).find(|entry| entry.place.is_some()).or(last));
        }
        errors
    }

    /// Returns when the application had gone on to later inputs, if it has committed this one after
    /// a failure. A client may raise that failure again for those, in another line.
    fn end_of_handling(&self, input: usize, failed_at: Instant) -> Option<Instant> {
        let history = &self.trial.history;
        let mut records = history.inputs()[input].records.iter().rev();
        let commit = records.find_map(|record| history.commit_past(record))?;
        (failed_at < commit.at).then(|| commit.at + MAX_READ_DELAY)
    }

    fn error_after(&self, instance: &Name, time: Range<Instant>) -> Option<&Entry<'a>> {
        let mut following = self.errors.iter().filter(|entry| {
            entry.first().process == *instance
                && time.contains(&entry.first().at)
                && !entry.has(may_have_token)
        });
        // A client library may log the failure before the application does.
        let first = following.next();
        let is_next = |entry: &&Entry<'_>| {
            first.is_some_and(|first| entry.first().at <= first.first().at + MAX_ENTRY_TIME)
        };
        let mut candidates = first.into_iter().chain(following.take_while(is_next).take(1));
        candidates.find(|entry| entry.place.is_some()).or(first)
    }

    /// Returns the error with which an instance last exited during a hang.
    fn error_in_crash_loop(&self) -> Option<&Entry<'a>> {
        let history = &self.trial.history;
        let hang = history.hang.as_ref()?;
        let exit = history.events.iter().rfind(|event| {
            matches!(event.kind, EventKind::Exited(_)) && (hang.since..hang.at).contains(&event.at)
        })?;
        self.errors.iter().rfind(|entry| {
            entry.first().process == *exit.instance.name()
                && entry.first().at + MAX_DELAY >= exit.at
        })
    }

    /// Returns the last stack trace of an instance that has kept running during a hang, if it has
    /// written nothing since. An uncaught error may have ended the thread that does its work.
    fn error_before_hang(&self) -> Option<&Entry<'a>> {
        let history = &self.trial.history;
        let hang = history.hang.as_ref()?;
        let round = history.round_start(hang.since)..hang.at;
        self.errors.iter().rfind(|entry| {
            let Note { process, at, .. } = entry.first();
            let sends = history.batches.iter().map(|batch| (&batch.by, batch.at));
            let calls = history.calls().iter().filter(|call| call.has_effect());
            let mut writes = sends.chain(calls.map(|call| (&call.by, call.at)));
            let later = *at + MAX_DELAY..hang.at;
            round.contains(at)
                && (entry.place.is_some() || entry.has_stack())
                && hang.clients.keys().any(|instance| instance.name() == process)
                && !writes.any(|(by, at)| by.name() == process && later.contains(&at))
        })
    }

    /// Returns the signatures of the stack traces that the application keeps logging until the end
    /// of a hang, and has not logged in a run without faults.
    pub fn lasting_errors(&self, normal: Option<&Finished>) -> BTreeSet<String> {
        let Some(hang) = &self.trial.history.hang else { return BTreeSet::new() };
        let second_half = hang.since + hang.at.since(hang.since) / 2..hang.at;
        let mut counts = BTreeMap::<String, usize>::new();
        for entry in &self.errors {
            if second_half.contains(&entry.first().at) && entry.has_stack() {
                *counts.entry(entry.signature()).or_default() += 1;
            }
        }
        for usual in normal.iter().flat_map(|normal| TrialLog::new(normal).errors) {
            counts.remove(&usual.signature());
        }
        counts.retain(|_, count| *count >= MIN_LASTING_ERRORS);
        counts.into_keys().collect()
    }

    /// Returns the error and the place of the stack trace that an instance printed as it exited.
    pub fn uncaught_error(&self, exit: &Event) -> Option<(String, Option<Place>)> {
        let entry = self.errors.iter().rfind(|entry| {
            let Note { process, at, .. } = entry.first();
            let has_stack = entry.place.is_some() || entry.has_stack();
            process == exit.instance.name() && *at + MAX_DELAY >= exit.at && has_stack
        })?;
        Some((application_error(&entry.lines())?, entry.place.clone()))
    }

    fn relevant_errors(&self, input: usize) -> Vec<&Entry<'a>> {
        let mut errors = Vec::from_iter(self.error_in_crash_loop());
        errors.extend(self.errors_for(input));
        if errors.is_empty() {
            errors.extend(self.error_before_hang());
        }
        errors.compact_sort_by_key(|entry| entry.place.is_none());
        errors
    }

    /// Returns each error in some time that has the token of an input, or else no token. The
    /// repetitions of an error have the text of the first, so that a report can count them.
    pub fn errors_in(&self, time: &Range<Instant>, input: Option<usize>) -> Vec<Note> {
        let entries = self.errors.iter().filter(|entry| match input.map(token) {
            Some(token) => entry.has(|line| line.contains(&token)),
            None => time.contains(&entry.first().at) && !entry.has(may_have_token),
        });
        let mut texts = BTreeMap::new();
        let notes = entries.filter_map(|entry| {
            let mut note = entry.quotation()?;
            note.message.extend(entry.place.iter().map(|place| format!(" ({place})")));
            note.message = texts.entry(entry.signature()).or_insert(note.message).clone();
            Some(note)
        });
        notes.collect()
    }

    pub fn place_for(&self, input: usize) -> Option<Place> {
        self.relevant_errors(input).first()?.place.clone()
    }

    /// Returns the project's other frames in the error that has the place for an input.
    pub fn callers_for(&self, input: usize) -> Option<BTreeSet<Place>> {
        let entry = *self.relevant_errors(input).first()?;
        let mut places = BTreeSet::from_iter(places_in(self.trial, &entry.lines().join("\n")));
        places.remove(entry.place.as_ref()?);
        Some(places)
    }

    /// Returns the first errors for an input. If none has its token, adds the last line that has.
    pub fn about(&self, input: usize) -> Logged {
        let errors = self.relevant_errors(input);
        let mut lines = Vec::from_iter(errors.iter().filter_map(|entry| entry.quotation()));
        lines.dedup_by(|later, earlier| later.message == earlier.message);
        lines.truncate(MAX_ERRORS);
        let token = token(input);
        let is_named = errors.iter().any(|entry| self.is_about(entry, input));
        let mut others = self.trial.log.iter().filter(|note| !note.process.is_empty());
        let last = others.rfind(|note| !is_named && note.message.contains(&token));
        lines.extend(last.map(|note| {
            let end = note.message.floor_char_boundary(MAX_LINE_LENGTH);
            Note { message: note.message[..end].trim().into(), ..note.clone() }
        }));
        Logged { lines, place: errors.first().and_then(|entry| entry.place.clone()) }
    }
}
