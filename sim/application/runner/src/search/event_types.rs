//! Adds inputs for the types of event that the application has branches for.
//!
//! The constants that guard those branches are tried in a short run. A type is kept if its branch
//! has run and its input has had an output.

use std::collections::BTreeSet;
use std::sync::Mutex;

use seedlog_judge::lines::Lines;
use seedlog_lines::{EventType, HandlingCode, Program};

use super::adapt::Attempt;
use super::discover::Discovered;
use super::{Console, Search, SearchError, lock, scheduler};
use crate::baseline::outputs_of;
use crate::blind_spots::blind_spots;
use crate::discovery::{DiscoveredRole, FirstRun};
use crate::history::Destination;
use crate::inputs::{Variant, default_value_with};
use crate::results::{Reached, Untested};
use crate::secrets::{HIDDEN, is_secret_constant};
use crate::spec::Test;
use crate::trial::{Context, Finished, run_for_discovery};

const MAX_TYPES: usize = 100;
/// An input that the application fails on may block the later ones, which then get another run.
const MAX_RUNS: usize = 4;

/// The source of an application, and the part of it that a run has shown to handle inputs.
pub struct Source {
    pub program: Program,
    pub code: HandlingCode,
}

impl Source {
    /// `lines` are those of the run, and may include those of other trials.
    pub fn new(test: &Test, normal: &Finished, lines: &Lines) -> Source {
        let program = test.sources.program(lines);
        let first_input = normal.history.inputs().iter().map(|trace| trace.written).min();
        let code = first_input.map(|at| HandlingCode::new(&program, &normal.lines(), at));
        Source { code: code.unwrap_or_default(), program }
    }

    /// Returns the types whose code has not run, each with the variant that would have it.
    fn unreached(&self, context: &Context<'_>, lines: &Lines) -> Vec<(Variant, EventType<'_>)> {
        let inputs = context.inputs;
        let mut all = Vec::new();
        for (topic, fields) in inputs.constant_fields() {
            let topic = (inputs.topics() > 1).then(|| topic.clone());
            let types = self.program.unreached_event_types(&fields, &self.code, lines).into_iter();
            all.extend(
                types.map(|it| (Variant { topic: topic.clone(), field: it.field.clone() }, it)),
            );
        }
        all
    }

    pub fn untested(&self, context: &Context<'_>, lines: &Lines) -> Vec<Untested> {
        let mut untested: Vec<Untested> = Vec::new();
        for (_, found) in self.unreached(context, lines) {
            let value =
                if may_be_secret(context.test, &found) { HIDDEN.into() } else { found.field.value };
            let new = Untested { field: found.field.path, value, place: found.place };
            if !untested.contains(&new) {
                untested.push(new);
            }
        }
        untested
    }
}

/// An input appears in reports and replay files, so it never gets such a value.
fn may_be_secret(test: &Test, EventType { field, constant, .. }: &EventType<'_>) -> bool {
    test.redact(&field.value) != field.value
        || is_secret_constant(&field.path, *constant, &field.value)
}

/// Returns whether the test may choose its inputs. Otherwise the user has listed them, or has rules
/// that were written for them.
fn has_generated_inputs(Context { test, inputs, .. }: &Context<'_>) -> bool {
    let spec = &test.spec;
    let is_listed = test.origins().iter().any(|topic| {
        let format = spec.format_of_input(topic);
        format.value.is_none() && format.value_options() > 0
    });
    let has_rules = spec.check.is_some()
        || spec.filtered.is_some()
        || !spec.one_of.is_empty()
        || !test.queries.is_empty();
    !is_listed && !has_rules && !inputs.is_fixed && !test.has_steps()
}

/// The types of events that have had outputs.
#[derive(Default)]
pub struct Found {
    pub variants: Vec<Variant>,
    /// The topics that only they have written.
    topics: BTreeSet<String>,
}

impl Found {
    /// Makes those topics outputs of a test whose outputs were discovered.
    pub fn add_outputs(&self, discovered: &mut Discovered) -> Result<(), SearchError> {
        let Discovered { test, choice, .. } = discovered;
        if self.topics.is_empty() {
            return Ok(());
        }
        choice.outputs.extend(self.topics.iter().cloned());
        choice.roles.extend(self.topics.iter().map(|it| (it.clone(), DiscoveredRole::Output)));
        *test = test.with_topics(choice.inputs.clone(), choice.outputs.clone())?;
        test.spec.event_type.extend(self.variants.iter().map(ToString::to_string));
        Ok(())
    }
}

/// Whether a type may write to a topic that is not yet an output. If the user has named the
/// outputs, another topic may hold dead letters.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NewTopics {
    Allowed,
    Refused,
}

/// Returns the variants whose inputs have had an output, each with the topics that it adds.
fn delivered<'a>(
    Context { test, inputs, .. }: &Context<'a>,
    trial: &Finished,
    new_topics: NewTopics,
) -> Vec<(&'a Variant, Vec<String>)> {
    let traces = trial.history.inputs();
    let topics_of = |input: usize| {
        outputs_of(&traces[input]).into_keys().filter_map(|it| {
            if let Destination::Topic(topic) = it { Some(topic.to_string()) } else { None }
        })
    };
    let mut known = BTreeSet::from_iter(test.outputs.iter().map(ToString::to_string));
    let usual = (0..traces.len()).filter(|input| inputs.variant_of(*input).is_none());
    known.extend(usual.flat_map(topics_of));
    let run = FirstRun::with_outputs(trial, &test.outputs);
    let mut variants = Vec::new();
    for flow in &run.flows {
        let may_be_output = |topic: &String| {
            let is_result = flow.results.contains(topic) && !run.reads(topic);
            new_topics == NewTopics::Allowed && is_result && !test.spec.ignore_topic.contains(topic)
        };
        let own = (0..traces.len()).filter(|input| *traces[*input].partition.topic == *flow.origin);
        for (position, input) in own.enumerate() {
            let new = Vec::from_iter(topics_of(input).filter(|topic| !known.contains(topic)));
            if flow.delivered.contains(&position) && new.iter().all(may_be_output) {
                variants.extend(inputs.variant_of(input).map(|variant| (variant, new)));
            }
        }
    }
    variants
}

/// Tries the types of events after the discovery of topics, so that their topics can be outputs.
pub fn find_after_discovery(
    context: &Context<'_>,
    console: &Console<'_>,
    Discovered { test, trial, inputs, .. }: &Discovered,
) -> Result<Found, SearchError> {
    let has_own_outputs = !context.test.spec.output.is_empty();
    let new_topics = if has_own_outputs { NewTopics::Refused } else { NewTopics::Allowed };
    let probes = context.probes.filter(|_| test.records_lines());
    let context = &Context { test, inputs, probes, clock: trial.history.clock, ..*context };
    find(context, console, trial, new_topics)
}

/// Returns the variants to add to the inputs, with which `normal` was a run without faults.
fn find(
    context: &Context<'_>,
    console: &Console<'_>,
    normal: &Finished,
    new_topics: NewTopics,
) -> Result<Found, SearchError> {
    let Context { test, inputs, .. } = *context;
    let mut kept = Found::default();
    if !has_generated_inputs(context) {
        return Ok(kept);
    }
    let lines = normal.lines();
    let source = Source::new(test, normal, &lines);
    let mut open = source.unreached(context, &lines);
    open.retain(|(_, found)| !may_be_secret(test, found));
    open.truncate(MAX_TYPES);
    // A schema may not allow a value.
    open.retain(|(it, _)| inputs.with_variants(std::slice::from_ref(it), 0, test).is_ok());
    for _ in 0..MAX_RUNS {
        let variants = Vec::from_iter(open.iter().map(|(variant, _)| variant.clone()));
        if variants.is_empty() || (console.is_interrupted)() {
            break;
        }
        let inputs = &inputs.with_variants(&variants, inputs.topics(), test)?;
        let context =
            Context { inputs, records: false, first_write: &Mutex::new(None), ..*context };
        let run =
            |_: usize, is_aborted: &dyn Fn() -> bool| Ok(run_for_discovery(&context, is_aborted)?);
        let trial = match scheduler::run_one(console, "trying other types of events", &run) {
            Err(SearchError::Trial(fatal)) if !fatal.is_harmful() => break,
            result => result?,
        };
        let delivered = delivered(&context, &trial, new_topics);
        let lines = trial.lines();
        let (reached, rest): (Vec<_>, _) = open.into_iter().partition(|(_, it)| it.has_run(&lines));
        let mut may_be_blocked = false;
        for (variant, _) in reached {
            let topics = delivered.iter().find(|it| *it.0 == variant).map(|(_, topics)| topics);
            may_be_blocked |= topics.is_none();
            kept.topics.extend(topics.into_iter().flatten().cloned());
            kept.variants.extend(topics.map(|_| variant));
        }
        open = if may_be_blocked { rest } else { Vec::new() };
    }
    Ok(kept)
}

/// Returns the test with a field that the application has looked for in the default value.
pub fn with_missing_field(test: &Test, failed: &Finished) -> Option<Test> {
    let format = test.spec.common_format();
    if format.value_options() > 0 || test.spec.has_schema() || !test.spec.topic.is_empty() {
        return None;
    }
    let lines = failed.lines();
    let Source { program, code } = Source::new(test, failed, &lines);
    let found = program.missing_field(&code, &lines).filter(|it| !may_be_secret(test, it))?;
    let value = default_value_with(&found.field)?;
    let mut test = test.clone();
    test.spec.value = Some(value);
    Some(test)
}

impl Search<'_> {
    /// Returns an attempt with further types of events, unless those could not be judged as well.
    pub(super) fn add_event_types(&self, first: Attempt) -> Result<Attempt, SearchError> {
        let is_wanted =
            !self.is_replay && !self.skipped.event_types && self.context.kafka.is_none();
        let (Some(baseline), Some(normal)) = (&first.baseline, &first.results.sample) else {
            return Ok(first);
        };
        if !is_wanted || !self.may_adapt() {
            return Ok(first);
        }
        let context = &Context { inputs: &first.inputs, ..*self.context };
        let test = context.test;
        let added = find(context, self.console, &normal.trial, NewTopics::Refused)?.variants;
        if added.is_empty() || !self.may_adapt() {
            return Ok(first);
        }
        let names = Vec::from_iter(added.iter().map(ToString::to_string)).join(", ");
        (self.console.line)(&format!(
            "the code has branches for other inputs; also sending {names}"
        ));
        let second =
            self.try_inputs(first.inputs.with_variants(&added, first.inputs.count(), test)?)?;
        let doubts = |baseline| blind_spots(baseline, &test.claims).len();
        let is_judged = second.baseline.as_ref().is_some_and(|new| doubts(new) <= doubts(baseline));
        if is_judged || lock(&self.monitor.finding).is_some() {
            return Ok(second);
        }
        (self.console.line)("their outputs cannot be judged; continuing without them");
        Ok(first)
    }

    /// Returns what all trials have reached. `normal` is a run without faults.
    pub(super) fn reached(&self, normal: &Finished, lines: &Lines) -> Reached {
        let Context { test, inputs, probes, .. } = *self.context;
        let source = Source::new(test, normal, lines);
        Reached {
            has_probes: probes.is_some(),
            has_lines: !lines.files.is_empty(),
            reach: seedlog_lines::Reach::new(&source.program, &source.code, lines),
            event_types: inputs.variants.iter().map(ToString::to_string).collect(),
            // A bad record may run the code of a type, but only a regular input tests it.
            untested: source.untested(self.context, &normal.lines()),
        }
    }
}
