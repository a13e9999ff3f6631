//! Decides which duplicates and changes the default claims forbid.

use std::collections::BTreeMap;

use super::{Delivery, Expectation, Judge, Judgment, Problem, Reason, deviations};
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
            baseline.judged.iter().filter(|it| !it.is_among(&intent.allowed_duplicates));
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

    /// Returns the constant fields that have another value in the outputs of an input.
    /// `has_changed_record` spares the second comparison of records that are known to be equal.
    pub(super) fn changed_constants(&self, input: usize, has_changed_record: bool) -> Vec<Change> {
        let Judge { baseline, history, .. } = *self;
        let scope = &baseline.scope;
        // Which of the competing copies wins is up to chance.
        if !scope.intent.forbids_harm || history.copies_of(input).len() > 1 {
            return Vec::new();
        }
        // A step that was not accepted may or may not have had its effects.
        let entity = history.entity_of(input);
        if history.steps.abandoned.contains(&entity.start)
            || history.inputs()[entity].iter().any(|trace| trace.failure().is_some())
        {
            return Vec::new();
        }
        let expectation = Expectation::of(baseline, history, input);
        let mut changes = Vec::from_iter(self.unfiltered_output(input));
        for destination in &baseline.judged {
            let Some(normal) = expectation.normal_in(destination) else { continue };
            if destination.table().is_some() {
                let all = deviations(baseline, history, input, destination).into_iter();
                let may_grow = !scope.is_repetition_harmful(destination);
                let is_allowed = |deviation: &Deviation| deviation.has_grown && may_grow;
                let harmful = all.filter(|deviation| !deviation.is_loss && !is_allowed(deviation));
                changes.extend(harmful.map(|deviation| deviation.change));
            } else if has_changed_record || destination.topic().is_none() {
                let actual = InputIn { history, input };
                changes.extend(baseline.content.changed_constants(destination, normal, actual));
            }
        }
        changes
    }

    /// Returns the instance that has last written to a destination for an input.
    fn writer(&self, input: usize, destination: &Destination) -> Option<&Instance> {
        let history = self.history;
        match destination.topic() {
            Some(topic) => {
                history.batches_of(input).rfind(|it| it.to.topic == *topic).map(|it| &it.by)
            }
            None => {
                history.calls_of(input).rfind(|it| destination.is_written_by(it)).map(|it| &it.by)
            }
        }
    }

    /// Returns whether a field names the instance, as a process ID does: the runs without faults
    /// have one value for all inputs, and a later instance writes another in all its outputs. A
    /// setting that a restart loses looks the same, so the field must also have such a name.
    fn names_instance(&self, first: usize, changes: &[Change], inputs: &[usize]) -> bool {
        let Change { destination, path, .. } = &changes[0];
        let normal = self.baseline.history.inputs().iter();
        let mut values =
            normal.flat_map(|it| it.fields_in(destination)).flat_map(|it| it.get(path));
        let usual: Option<&Field> = values.next();
        let writer = self.writer(inputs[0], destination);
        let mut own = (first..self.history.inputs().len())
            .filter(|input| self.writer(*input, destination) == writer);
        let is_set = |text: &String| !is_unset(text) && !["0", "false", "true"].contains(&&**text);
        changes.iter().all(|change| change.found.as_ref().is_some_and(is_set))
            && is_instance_name(path)
            && !Rule::StatusField.matches(path)
            && values.all(|value| Some(value) == usual)
            && writer.is_some_and(|by| !self.baseline.history.clients.contains_key(by))
            && own.all(|input| inputs.binary_search(&input).is_ok())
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
        let mut by_field: BTreeMap<_, Vec<Change>> = BTreeMap::new();
        for change in candidates {
            // A row may still get its final value.
            let is_final = change.destination.table().is_none()
                || change.input.is_some_and(|input| {
                    input < settled
                        && judgment.results[input - first] != Delivery::Lost
                        && !judgment.results[input - first].is_open()
                        && (history.is_passed(input) || history.inputs()[input].is_accepted())
                });
            // No run without faults shows what a new version is meant to write.
            let writer = change.input.and_then(|input| self.writer(input, &change.destination));
            if is_final && writer.is_none_or(|by| !history.is_upgraded(by)) {
                let field = (change.destination.clone(), change.path.clone());
                by_field.entry(field).or_default().push(change);
            }
        }
        by_field.retain(|_, changes| {
            changes[0].is_unfiltered() || self.is_due_to_fault(first, changes)
        });
        if !by_field.is_empty() {
            judgment.changes.clear();
            judgment.problems.retain(|problem| problem.kind != Kind::Changed);
            by_field.into_values().flatten().for_each(|change| judgment.add_change(change));
            judgment.harm.insert(Kind::Changed);
        }
    }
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
