//! Decides which duplicates and changes the default claims forbid.

use std::collections::BTreeMap;

use super::{
    Delivery, Expectation, Judge, Judgment, Problem, Reason, deviations, reported_failure,
};
use crate::claim::Kind;
use crate::content::{Change, Deviation, InputIn, Stability, is_unset};
use crate::history::{Destination, Field, History};
use crate::instance::Instance;
use crate::rules::Rule;
use crate::rules::fields::is_instance_name;
use crate::scope::Scope;

impl Judge<'_> {
    /// Returns an output of an input that the application filters out without faults.
    pub(super) fn unfiltered_output(&self, input: usize) -> Option<Change> {
        let Judge { baseline, history, .. } = *self;
        let intent = &baseline.scope.intent;
        if !intent.doubts_normal_runs || self.why_never_judged(input) != Some(Reason::Filtered) {
            return None;
        }
        let mut outputs =
            baseline.judged.iter().filter(|output| !output.is_among(&intent.allowed_filtered));
        outputs.find_map(|destination| {
            let at = history.inputs()[input].arrivals(destination).into_iter().min()?;
            // Without a fault, the filter depends on earlier inputs.
            history.events_of_round_at(at).find(|event| event.disruption().is_some())?;
            Some(Change {
                destination: destination.clone(),
                input: Some(input),
                key: String::new(),
                path: String::new(),
                expected: None,
                found: None,
                stability: Stability::Constant,
                at,
            })
        })
    }

    /// Returns whether the runs without faults show what the outputs of an input must contain.
    fn has_expected_content(&self, input: usize) -> bool {
        let Judge { baseline, history, .. } = *self;
        // Which of the competing copies wins is up to chance.
        let has_competitor = history.copies_of(input).len() > 1;
        // A step that was not accepted may or may not have had its effects.
        let entity = history.entity_of(input);
        let has_failed_step = history.steps.abandoned.contains(&entity.start)
            || history.inputs()[entity].iter().any(|trace| trace.failure().is_some());
        !has_competitor && !has_failed_step && reported_failure(baseline, history, input).is_none()
    }

    /// Returns the constant fields that have another value in the outputs of an input.
    /// `change` is its first difference of any kind. Without one, its records are equal.
    pub(super) fn changed_constants(&self, input: usize, change: Option<&Change>) -> Vec<Change> {
        let Judge { baseline, history, .. } = *self;
        let scope = &baseline.scope;
        if !scope.intent.forbids_harm || !self.has_expected_content(input) {
            return Vec::new();
        }
        let expectation = Expectation::of(baseline, history, input);
        let mut changes = Vec::from_iter(change.filter(|change| change.is_unfiltered()).cloned());
        for destination in &baseline.judged {
            let Some(normal) = expectation.normal_in(destination) else { continue };
            if destination.table().is_some() {
                let all = deviations(baseline, history, input, destination).into_iter();
                let may_grow = !scope.is_repetition_harmful(destination);
                let is_allowed = |deviation: &Deviation| deviation.has_grown && may_grow;
                let harmful = all.filter(|deviation| !deviation.is_loss && !is_allowed(deviation));
                changes.extend(harmful.map(|deviation| deviation.change));
            } else if change.is_some() || destination.topic().is_none() {
                let actual = InputIn { history, input };
                changes.extend(baseline.content.changed_constants(destination, normal, actual));
            }
        }
        changes
    }

    /// Returns the instances that have written to a destination for an input, in order.
    fn writers(&self, input: usize, destination: &Destination) -> Vec<&Instance> {
        let history = self.history;
        match destination.topic() {
            Some(topic) => {
                let batches = history.batches_of(input).filter(|batch| batch.to.topic == *topic);
                batches.map(|batch| &batch.by).collect()
            }
            None => {
                let calls = history.calls_of(input).filter(|call| destination.is_written_by(call));
                calls.map(|call| &call.by).collect()
            }
        }
    }

    fn writer(&self, input: usize, destination: &Destination) -> Option<&Instance> {
        self.writers(input, destination).pop()
    }

    /// Returns whether the version of `--upgrade` writes a field differently on purpose. No run
    /// without faults has that version. But a fault changes some inputs, and a new format changes
    /// all that only the new version has handled.
    fn is_new_format(&self, changes: &[Change], final_inputs: &[usize]) -> bool {
        let destination = &changes[0].destination;
        let is_new = |instance: &Instance| self.history.is_upgraded(instance);
        let changed = Vec::from_iter(changes.iter().filter_map(|change| change.input));
        let is_handled_by_new_version = |input: &&usize| {
            let writers = self.writers(**input, destination);
            let has_output = !self.history.inputs()[**input].arrivals(destination).is_empty();
            has_output
                && !writers.is_empty()
                && writers.into_iter().all(is_new)
                && self.has_expected_content(**input)
        };
        let has_new_writer =
            |input: &usize| self.writers(*input, destination).into_iter().any(is_new);
        let mut handled = final_inputs.iter().filter(is_handled_by_new_version);
        changed.iter().all(has_new_writer)
            && handled.all(|input| changed.binary_search(input).is_ok())
    }

    /// Returns whether a field names the instance, as a process ID does: the runs without faults
    /// have one value for all inputs, and a later instance writes another in all its outputs. A
    /// setting that a restart loses looks the same. So the field must also have such a name, and
    /// its values may differ only in their numbers.
    fn names_instance(&self, first: usize, changes: &[Change], inputs: &[usize]) -> bool {
        let Change { destination, path, .. } = &changes[0];
        let has_such_name = is_instance_name(path) && !Rule::StatusField.matches(path);
        if !has_such_name || !changes.iter().all(is_renumbered) {
            return false;
        }
        let normal = self.baseline.history.inputs().iter();
        let outputs = normal.flat_map(|trace| trace.fields_in(destination));
        let mut values = outputs.flat_map(|fields| fields.get(path));
        let usual: Option<&Field> = values.next();
        let has_one_usual_value = values.all(|value| Some(value) == usual);
        let writer = self.writer(inputs[0], destination);
        let is_later_instance =
            writer.is_some_and(|instance| !self.baseline.history.clients.contains_key(instance));
        let is_in_all_its_outputs = (first..self.history.inputs().len())
            .filter(|input| self.writer(*input, destination) == writer)
            .all(|input| inputs.binary_search(&input).is_ok());
        has_one_usual_value && is_later_instance && is_in_all_its_outputs
    }

    /// Returns whether a fault has caused the changes of one field. A value may also change for
    /// good after some number of inputs, as when a stock runs out.
    fn is_due_to_fault(&self, first: usize, changes: &[Change]) -> bool {
        let history = self.history;
        let inputs = Vec::from_iter(changes.iter().filter_map(|change| change.input));
        let (earliest, destination) = (inputs[0], &changes[0].destination);
        let trace = &history.inputs()[earliest];
        let follows_fault =
            history.events_of_round_at(trace.written).any(|event| event.disruption().is_some());
        let is_normal_again = (earliest..history.inputs().len()).any(|later| {
            let other = &history.inputs()[later];
            other.key == trace.key
                && !other.arrivals(destination).is_empty()
                && inputs.binary_search(&later).is_err()
        });
        let writer = self.writer(earliest, destination);
        let begins_at_start =
            (0..earliest).all(|earlier| self.writer(earlier, destination) != writer);
        (history.is_disturbed(earliest) || (follows_fault && (is_normal_again || begins_at_start)))
            && !self.names_instance(first, changes, &inputs)
    }

    /// Marks the kinds of problem that have done harm, and leaves only those problems of them.
    pub(super) fn add_harm(&self, first: usize, candidates: Vec<Change>, judgment: &mut Judgment) {
        let Judge { baseline, history, settled, .. } = *self;
        judgment.keep_harmful_duplicates(&baseline.scope, history);
        if baseline.scope.claims(Kind::Changed) {
            return;
        }
        if candidates.is_empty() {
            return;
        }
        // A row may still get its final value.
        let is_final = |input: usize, destination: &Destination| {
            let delivery = judgment.results[input - first];
            let is_delivered = input < settled && delivery != Delivery::Lost && !delivery.is_open();
            let is_finished = history.is_passed(input) || history.inputs()[input].is_accepted();
            destination.table().is_none() || (is_delivered && is_finished)
        };
        let mut by_field: BTreeMap<_, Vec<Change>> = BTreeMap::new();
        for change in candidates {
            if change.input.is_some_and(|input| is_final(input, &change.destination)) {
                let field = (change.destination.clone(), change.path.clone());
                by_field.entry(field).or_default().push(change);
            }
        }
        by_field.retain(|(destination, _), changes| {
            let inputs = first..first + judgment.results.len();
            let final_inputs = Vec::from_iter(inputs.filter(|input| is_final(*input, destination)));
            changes[0].is_unfiltered()
                || (self.is_due_to_fault(first, changes)
                    && !self.is_new_format(changes, &final_inputs))
        });
        if !by_field.is_empty() {
            judgment.changes.clear();
            judgment.problems.retain(|problem| problem.kind != Kind::Changed);
            by_field.into_values().flatten().for_each(|change| judgment.add_change(change));
            judgment.harm.insert(Kind::Changed);
        }
    }
}

/// Returns whether two values differ only in their numbers, as `app-1` and `app-2` do. A value that
/// is zero or missing was lost instead.
fn is_renumbered(change: &Change) -> bool {
    let (Some(expected), Some(found)) = (&change.expected, &change.found) else { return false };
    let without_numbers = |text: &str| text.replace(|letter: char| letter.is_ascii_digit(), "");
    !is_unset(found) && found != "0" && without_numbers(expected) == without_numbers(found)
}

impl Judgment {
    /// A report about a repeated payment should not count the duplicates in a topic.
    pub(crate) fn keep_harmful_duplicates(&mut self, scope: &Scope, history: &History) {
        let is_harmful = |problem: &Problem| scope.is_repetition_harmful(&problem.destination);
        if self.of(Kind::Duplicated).any(is_harmful) {
            self.harm.insert(Kind::Duplicated);
            self.problems.retain(|problem| {
                problem.kind != Kind::Duplicated
                    || is_harmful(problem)
                    || self.forbidden.contains(&problem.input)
                    || history.is_aborted(problem.input)
            });
        }
    }
}
