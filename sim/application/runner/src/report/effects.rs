//! Shows what the inputs of a run without faults have caused.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::ops::Range;

use seedlog::collections::CompactSort as _;
use seedlog::time::Instant;
use seedlog_judge::untested::{
    Lack, absent_topics, copies_in_one_partition, misleading_comparison, missing_data, mistakes,
};
use seedlog_run::delivery::counted;
use serde_json::{Value, json};

use super::conclusion::help;
use super::{Row, rows_text};
use crate::call::{Access, Call, CallError, Protocol};
use crate::code::TrialLog;
use crate::history::{Destination, EventKind, History, Trace};
use crate::inputs::{Inputs, token};
use crate::logged_error::without_numbers;
use crate::obstacle::Obstacle;
use crate::spec::Test;
use crate::trial::{End, Finished, Note};
use crate::undecided::ReasonId;

const MAX_VALUE_LENGTH: usize = 120;
const MAX_EFFECTS: usize = 15;

#[derive(Clone, Debug)]
struct Effect {
    at: Instant,
    label: &'static str,
    text: String,
}

#[derive(Clone, Debug)]
struct InputEffects {
    token: String,
    /// Its topic, route or step.
    origin: String,
    value: String,
    rows: Vec<Row>,
}

/// The reads, writes, calls and errors of some inputs. It has no secrets.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Effects {
    inputs: Vec<InputEffects>,
    rows: Vec<Row>,
    /// Whether the inputs have outputs that a test can judge.
    pub has_outputs: bool,
    /// Whether an invariant is violated, or a step or an invariant has tested nothing.
    pub has_rule_problem: bool,
    /// The name of the application, and its output.
    pub name: String,
    pub log: Vec<Note>,
}

fn of_call(call: &Call) -> Effect {
    let operation = &call.operation;
    let words = operation.product().map(|product| product.words);
    let result = match (call.failure.as_ref().map(|failure| &failure.error), words) {
        (Some(CallError::Status(status)), _) => format!(": status {status}"),
        (Some(CallError::Store { code, .. }), Some(words)) => {
            format!(": failed with {} {}", words.error_code, code.escape_debug())
        }
        (Some(_), _) => ": failed".into(),
        (None, _) if call.is_in_transaction && call.committed.is_none() && !call.is_read() => {
            ": not committed".into()
        }
        (None, Some(words)) if let Some(rows) = call.rows => {
            format!(": {}", counted(rows, words.row))
        }
        (None, _) => String::new(),
    };
    let label = match operation.protocol {
        Protocol::Store if call.is_read() => "read",
        Protocol::Store => "write",
        Protocol::Http | Protocol::Tcp => "call",
    };
    Effect { at: call.at, label, text: format!("{} {operation}{result}", operation.dependency) }
}

fn of_error(note: Note) -> Effect {
    Effect { at: note.at, label: "error", text: note.message }
}

fn with_token(history: &History, input: usize) -> Vec<Effect> {
    let trace = &history.inputs()[input];
    let mut effects = Vec::from_iter(history.calls_of(input).map(of_call));
    let mut add = |at, label, text| effects.push(Effect { at, label, text });
    for fetch in &trace.fetches {
        add(fetch.at, "read", format!("topic {}, by {}", fetch.topic, fetch.by));
    }
    for record in trace.outputs() {
        let sent = history.batches_of(input).find(|batch| batch.to == record.partition);
        let at = sent.map_or(record.at, |batch| batch.at);
        add(at, "write", format!("topic {}", record.partition.topic));
    }
    for at in trace.arrivals(&Destination::Sink) {
        add(at, "write", Destination::Sink.to_string());
    }
    if let Some(reason) = trace.failure() {
        add(Instant::FAR, "refused", reason.into());
    } else if trace.is_accepted() {
        add(Instant::FAR, "result", "accepted".into());
    } else if trace.records.is_empty() {
        add(Instant::FAR, "result", "not sent, because nothing reads its topic".into());
    } else if trace.fetches.is_empty() {
        add(Instant::FAR, "result", "never read".into());
    }
    effects
}

fn without_token(history: &History, log: &TrialLog<'_>, time: &Range<Instant>) -> Vec<Effect> {
    let calls = history.calls().iter().filter(|call| !call.has_tokens() && time.contains(&call.at));
    let mut effects = Vec::from_iter(calls.map(of_call));
    let batches = history.batches.iter().filter(|batch| !batch.has_tokens);
    effects.extend(batches.filter(|batch| time.contains(&batch.at)).map(|batch| Effect {
        at: batch.at,
        label: "write",
        text: format!("topic {}", batch.to.topic),
    }));
    effects.iter_mut().for_each(|effect| effect.text.push_str(", without a token"));
    effects.extend(log.errors_in(time, None).into_iter().map(of_error));
    for event in history.events.iter().filter(|event| time.contains(&event.at)) {
        if let EventKind::Exited(how) = &event.kind {
            let text = format!("{} {how}", event.instance.process());
            effects.push(Effect { at: event.at, label: "exit", text });
        }
    }
    effects
}

/// Lists each distinct effect once, in the order of their first times.
fn rows_of(test: &Test, mut effects: Vec<Effect>) -> Vec<Row> {
    effects.compact_sort_by_key(|effect| effect.at);
    let mut rows = Vec::new();
    while let Some(first) = effects.first().cloned() {
        if rows.len() == MAX_EFFECTS {
            rows.push(("", format!("and {} more", effects.len())));
            break;
        }
        let mut text = test.redact(&first.text);
        if let count @ 2.. = effects.extract_if(.., |other| other.text == first.text).count() {
            let _ = write!(text, " ({count} times)");
        }
        rows.push((first.label, text));
    }
    rows
}

pub fn printable(test: &Test, value: &[u8], max_length: usize) -> String {
    match str::from_utf8(value).ok().filter(|text| !text.contains(char::is_control)) {
        Some(text) => {
            let text = test.redact(text);
            let end = text.floor_char_boundary(max_length);
            format!("{}{}", &text[..end], if end < text.len() { "..." } else { "" })
        }
        None => counted(super::number(value.len()), "byte"),
    }
}

fn summary(
    test: &Test,
    trial: &Finished,
    log: &TrialLog<'_>,
    obstacle: Option<&Obstacle>,
) -> Vec<Row> {
    let history = &trial.history;
    let start = history.inputs().iter().map(|trace| trace.written).min().unwrap_or(Instant::FAR);
    let mut rows = Vec::new();
    let polls = history.database.empty_polls.iter();
    for operation in polls.filter(|operation| operation.access == Access::Read) {
        rows.push(("empty", format!("{} {operation} found nothing", operation.dependency)));
    }
    for (path, _) in history.files.iter().filter(|(path, file)| file.may_be_output(path)) {
        rows.push(("file", format!("{path} has tokens")));
    }
    if let Some(Obstacle { seen, error, step, id, .. }) = obstacle {
        rows.push(("problem", seen.clone()));
        // An application that got no input shows its error with the place.
        let early =
            log.errors_in(&(Instant::ZERO..start), None).pop().filter(|_| start == Instant::FAR);
        let is_same =
            |note: &Note| error.as_ref().is_some_and(|error| note.message.contains(error));
        let error = early.filter(is_same).map(|note| note.message).or(error.clone());
        rows.extend(error.map(|error| ("error", error)));
        rows.push(("fix", step.to_string()));
        rows.push(help(id.name()));
    } else {
        rows.extend(history.refusals().map(|reason| ("problem", reason.to_string())));
    }
    rows.into_iter().map(|(label, text)| (label, test.redact(&text))).collect()
}

/// What a run has shown about the steps and the invariants.
#[derive(Default)]
struct RuleRows {
    problems: Vec<Row>,
    notes: Vec<Row>,
    /// Whether the problems say why the run has not settled.
    explain_end: bool,
}

impl RuleRows {
    fn new(test: &Test, trial: &Finished) -> RuleRows {
        let history = &trial.history;
        let evaluations = &history.evaluations;
        let scope = test.judged_scope();
        let mut rows = RuleRows::default();
        if let Some(bad) = evaluations.violation.as_ref().or(history.final_rest_failure()) {
            let invariant = &scope.invariants[bad.invariant];
            let when = if evaluations.violation.is_none() { " at rest" } else { "" };
            let fix = misleading_comparison(invariant, evaluations)
                .unwrap_or("for the verdict, the timeline and the cause, leave out --try".into());
            rows.problems.push((
                "problem",
                format!("the invariant {:?} does not hold{when}", invariant.name),
            ));
            let (label, lines) = super::invariants::bad_rows(bad);
            rows.problems.extend(lines.lines().map(|line| (label, line.into())));
            rows.problems.push(("fix", fix));
            rows.explain_end = matches!(
                &trial.end,
                End::Stalled(reason) if reason.id == ReasonId::InvariantNotConfirmed
            );
        }
        // A run that has ended early lacks data for that reason.
        if trial.end != End::Settled {
            return rows;
        }
        let mut reasons = mistakes(&scope, history);
        for data in missing_data(&scope.invariants, evaluations) {
            match data.lack {
                Lack::Field => reasons.extend(data.reason),
                Lack::Rows => rows.notes.extend(data.warning().map(|text| ("warning", text))),
            }
        }
        for reason in reasons {
            rows.problems.extend([("problem", reason.text), help(reason.id.name())]);
        }
        let topics = absent_topics(&scope, history, std::iter::empty());
        rows.notes.extend(topics.into_iter().map(|reason| ("warning", reason.text)));
        rows.notes.extend(copies_in_one_partition(history).into_iter().map(|text| ("note", text)));
        rows
    }
}

impl Effects {
    pub(crate) fn new(
        test: &Test,
        inputs: &Inputs,
        trial: &Finished,
        obstacle: Option<&Obstacle>,
    ) -> Effects {
        let history = &trial.history;
        let log = TrialLog::new(trial);
        let count = if test.sends_one_of_each { inputs.count() } else { inputs.topics() };
        let traces = &history.inputs()[..count.min(history.inputs().len())];
        let mut shown = Vec::new();
        for (input, trace) in traces.iter().enumerate() {
            let starts = history.inputs().iter().map(|other| other.written);
            let end = starts.filter(|start| *start > trace.written).min().unwrap_or(Instant::FAR);
            let time = trace.written..end;
            let mut effects = with_token(history, input);
            effects.extend(log.errors_in(&time, Some(input)).into_iter().map(of_error));
            let is_sent = |trace: &Trace| !trace.records.is_empty() || trace.submission.is_some();
            let mut later = traces[input + 1..].iter().filter(|other| is_sent(other));
            if is_sent(trace) && later.all(|other| other.written != trace.written) {
                effects.extend(without_token(history, &log, &time));
            }
            shown.push(InputEffects {
                token: token(input),
                origin: test.redact(&trace.partition.topic),
                value: printable(test, &inputs.text(input), MAX_VALUE_LENGTH),
                rows: rows_of(test, effects),
            });
        }
        let hide = |note: &Note| Note { message: test.redact(&note.message), ..note.clone() };
        let rules = RuleRows::new(test, trial);
        let mut rows = summary(test, trial, &log, obstacle.filter(|_| !rules.explain_end));
        let further = rules.problems.iter().chain(&rules.notes);
        rows.extend(further.map(|(label, text)| (*label, test.redact(text))));
        Effects {
            inputs: shown,
            rows,
            has_rule_problem: !rules.problems.is_empty(),
            has_outputs: obstacle.is_none(),
            name: test.name().into(),
            log: trial.log.iter().map(hide).collect(),
        }
    }

    /// Hides further secrets with a function.
    #[must_use]
    pub fn hidden(mut self, hide: &dyn Fn(&str) -> String) -> Effects {
        let rows = self.inputs.iter_mut().flat_map(|input| &mut input.rows).chain(&mut self.rows);
        let messages = self.log.iter_mut().map(|note| &mut note.message);
        rows.map(|(_, text)| text).chain(messages).for_each(|text| *text = hide(text));
        self
    }

    /// Adds a line to the end of the text.
    pub fn add_row(&mut self, label: &'static str, text: String) {
        self.rows.push((label, text));
    }

    #[must_use]
    pub fn text(&self) -> String {
        let mut text = String::new();
        let mut errors = BTreeSet::new();
        for InputEffects { token, origin, value, rows } in &self.inputs {
            let mut rows = rows.clone();
            for (_, error) in rows.iter_mut().filter(|(label, _)| *label == "error") {
                if !errors.insert(without_numbers(error)) && error.len() > MAX_VALUE_LENGTH {
                    error.truncate(error.floor_char_boundary(MAX_VALUE_LENGTH / 2));
                    error.push_str("... (as above)");
                }
            }
            let _ = writeln!(
                text,
                "{}",
                format!("input {token} in {origin}: {value}").trim_end_matches([':', ' '])
            );
            text.extend(rows_text(&rows).lines().map(|line| format!("  {line}\n")));
            text.push('\n');
        }
        text + &rows_text(&self.rows)
    }

    #[must_use]
    pub fn json(&self) -> Value {
        let list = |rows: &[Row]| {
            Vec::from_iter(rows.iter().map(|(kind, text)| json!({"kind": kind, "text": text})))
        };
        let inputs = self.inputs.iter().map(|InputEffects { token, origin, value, rows }| {
            json!({"token": token, "origin": origin, "value": value, "effects": list(rows)})
        });
        let inputs = Vec::from_iter(inputs);
        json!({
            "has_outputs": self.has_outputs,
            "has_rule_problem": self.has_rule_problem,
            "inputs": inputs,
            "notes": list(&self.rows),
        })
    }
}
