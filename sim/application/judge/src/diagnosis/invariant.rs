//! Explains the rows that violate an invariant.

use seedlog::collections::CompactSort as _;

use super::entity::Entity;
use super::symptoms::Symptoms;
use super::{Cause, Diagnosis, Evidence, Explanation, Fact};
use crate::call::{Call, Protocol};
use crate::claim::Kind;
use crate::history::{BadRows, Batch, Destination, Field, History, Logged};
use crate::invariant::{Condition, Invariant};
use crate::scope::Scope;
use crate::untested::misleading_comparison;
use crate::verdict::Violation;

/// If no token names the inputs of a row, the timeline has this many of its last writes.
const LAST_WRITES: usize = 2;

const NO_FAULT: &str = "no fault is needed, so look for a missing condition; if the application \
    may pass through this state, use never-at-rest instead of never";
const COUNT: &str = "a query with count() or sum() and without GROUP BY always returns a row; \
    select the wrong rows themselves, or add HAVING";
const FAILED_STEP: &str = "a step has failed, and was not repeated; if your clients repeat it, \
    set retry = true in that step";

pub(super) fn destination_of(call: &Call) -> Destination {
    match call.operation.protocol {
        Protocol::Store => Destination::Table(call.operation.object.clone()),
        Protocol::Http | Protocol::Tcp => Destination::Route(call.operation.clone()),
    }
}

pub(super) struct Failure<'a> {
    pub invariant: &'a Invariant,
    pub rows: &'a BadRows,
    pub entity: Entity<'a>,
}

impl<'a> Failure<'a> {
    fn new(scope: &'a Scope, history: &'a History, rows: &'a BadRows) -> Option<Failure<'a>> {
        let invariant = scope.invariants.get(rows.invariant)?;
        if !rows.inputs.is_empty() {
            return Some(Failure {
                invariant,
                rows,
                entity: Entity::new(history, rows.inputs.clone(), &[]),
            });
        }
        let mut writes = Vec::from_iter(history.calls_since_first_input().filter(|call| {
            call.has_effect()
                && call.committed <= Some(rows.at)
                && invariant.guards(&destination_of(call))
        }));
        writes.compact_sort_by_key(|call| std::cmp::Reverse(call.committed));
        // The first column usually identifies the row.
        let names_row = |call: &&Call| {
            call.sent
                .values()
                .filter_map(Field::text)
                .any(|text| rows.values.len() > 1 && text.trim_matches('"') == rows.values[0])
        };
        let mut last = Vec::from_iter(writes.iter().copied().filter(names_row).take(LAST_WRITES));
        if last.is_empty() && invariant.condition == Condition::Never {
            last.extend(writes.first());
        }
        let related = history
            .calls()
            .iter()
            .filter(|call| last.iter().any(|write| write.transaction == call.transaction));
        let entity = Entity::new(history, related.flat_map(|call| call.inputs.clone()), &last);
        Some(Failure { invariant, rows, entity })
    }

    pub(super) fn writes(&self) -> impl Iterator<Item = &'a Call> {
        self.entity
            .calls
            .iter()
            .copied()
            .filter(|call| call.has_effect() && self.invariant.guards(&destination_of(call)))
    }

    pub(super) fn may_be_repaired_by(&self, call: &Call) -> bool {
        call.committed > Some(self.rows.at) && call.committed <= self.rows.repaired_at
    }

    /// Returns the batches that the query could read when it no longer returned the rows.
    pub(super) fn sends_until_repair(&self) -> Vec<&'a Batch> {
        let earlier = self.entity.batches().filter(|batch| Some(batch.at) <= self.rows.repaired_at);
        let readable =
            earlier.filter(|batch| self.entity.history.logged(batch) == Logged::Readable);
        readable
            .filter(|batch| self.invariant.guards(&Destination::Topic(batch.to.topic.clone())))
            .collect()
    }

    /// Returns a cause that needs no comparison with a run without faults.
    fn explain(&self) -> Option<Explanation> {
        let Failure { invariant, rows, entity } = self;
        if rows.repaired_at.is_some() {
            return Symptoms { repaired: Some(self), ..Symptoms::of(entity.history) }.explain();
        }
        let last =
            self.writes().filter_map(|call| call.committed).filter(|at| *at <= rows.at).max();
        let is_at_rest = invariant.condition == Condition::NeverAtRest;
        let race = entity.race_symptoms(|write| {
            write.committed == last || (is_at_rest && invariant.guards(&destination_of(write)))
        });
        Symptoms { bad_rows: Some(self), at_rest: is_at_rest.then_some(entity), ..race }.explain()
    }

    /// Returns the last writes without a token, such as those of a timer, to the queried tables in
    /// which the entity has a row that none of its own calls has written.
    fn anonymous_writes(&self) -> Vec<&'a Call> {
        let Entity { history, inputs, .. } = &self.entity;
        let mut writes = Vec::from_iter(
            history
                .calls()
                .iter()
                .rev()
                .filter(|call| {
                    let table = &call.operation.object;
                    let mut traces = inputs.iter().map(|input| &history.inputs()[*input]);
                    let is_earlier_anonymous_write = call.has_effect()
                        && !call.has_tokens()
                        && call.committed <= Some(self.rows.at);
                    is_earlier_anonymous_write
                        && self.invariant.guards(&destination_of(call))
                        && traces.any(|trace| {
                            trace.written <= call.at
                                && trace.rows.contains_key(&destination_of(call))
                        })
                        && self.writes().all(|own| own.operation.object != *table)
                })
                .take(LAST_WRITES),
        );
        writes.reverse();
        writes
    }

    fn diagnosis(&self, explanation: Option<Explanation>) -> Diagnosis {
        let Failure { invariant, rows, entity } = self;
        let history = entity.history;
        // The rows of a wrong query need no cause in the application.
        let mistake = misleading_comparison(invariant, &history.evaluations);
        let explanation = explanation.filter(|_| mistake.is_none());
        let name = &invariant.name;
        let input = entity.inputs.first().copied();
        let destination = match self.writes().last() {
            Some(write) => destination_of(write),
            None => Destination::Topic("invariants".into()),
        };
        let mut timeline = entity.timeline(rows.repaired_at.unwrap_or(rows.at));
        timeline.extend(super::calls::of_entity(&self.anonymous_writes()));
        timeline.extend(explanation.as_ref().and_then(|found| found.fact.clone()));
        let when = if invariant.condition == Condition::NeverAtRest { " at rest" } else { "" };
        let row = rows.rows.first().map_or("", String::as_str);
        timeline.push(Fact::about(
            rows.at,
            &destination,
            format!("the query returned a row{when}: {row}"),
            true,
        ));
        timeline.extend(rows.repaired_at.map(|at| {
            Fact::about(at, &destination, "the query no longer returned that row".into(), false)
        }));
        timeline.compact_sort_by_key(|fact| fact.at);

        let mut summary = format!("the invariant {name:?} does not hold{when}");
        if let Some(input) = input.filter(|_| history.steps.exist()) {
            summary += &format!(
                " for {}, one of {} in its trial",
                history.steps.describe_entity(input),
                history.entity_count()
            );
        }
        let mut diagnosis = Diagnosis::of_explanation(
            Violation::Invariant(rows.invariant),
            summary,
            timeline,
            explanation.as_ref(),
        );
        diagnosis.input = input;
        diagnosis.bad_rows = Some((*rows).clone());
        let has_word = |word: &str| invariant.mentions.words.contains(word);
        let is_total = (has_word("count") || has_word("sum")) && !has_word("having");
        if let Some(mistake) = mistake {
            diagnosis.fix = mistake;
        } else if explanation.is_none() && is_total && history.inputs().is_empty() {
            diagnosis.fix = COUNT.into();
        } else if explanation.is_none()
            && input.is_some_and(|input| history.steps.abandoned.contains(&input))
        {
            diagnosis.fix = FAILED_STEP.into();
        } else if explanation.is_none()
            && when.is_empty()
            && history.events.iter().all(|event| event.fault().is_none())
        {
            diagnosis.fix = NO_FAULT.into();
        }
        diagnosis
    }
}

/// Explains a violation without a baseline.
pub fn diagnose_invariant(scope: &Scope, history: &History, rows: &BadRows) -> Diagnosis {
    match Failure::new(scope, history, rows) {
        Some(failure) => failure.diagnosis(failure.explain()),
        None => Diagnosis::of_explanation(
            Violation::Invariant(rows.invariant),
            "an invariant does not hold".into(),
            Vec::new(),
            None,
        ),
    }
}

impl Evidence<'_> {
    pub(super) fn diagnose_invariant(&self, rows: &BadRows) -> Diagnosis {
        let Evidence { baseline, history, judgment, .. } = *self;
        let Some(failure) = Failure::new(&baseline.scope, history, rows) else {
            return diagnose_invariant(&baseline.scope, history, rows);
        };
        let Failure { invariant, entity, .. } = &failure;
        let explanation = failure.explain().or_else(|| {
            let mut tables = baseline
                .tables_with_order()
                .filter(|table| invariant.guards(&Destination::Table((*table).clone())));
            let stale = tables.find_map(|table| self.stale_write(&entity.inputs, table));
            Symptoms { stale, ..self.symptoms() }.explain()
        });
        if explanation.is_some() {
            return failure.diagnosis(explanation);
        }
        // The rows may follow from a loss or a duplicate in what the query reads.
        let problems =
            [Kind::Lost, Kind::Duplicated].into_iter().flat_map(|kind| judgment.of(kind));
        let mut related = problems.filter(|problem| {
            entity.inputs.contains(&problem.input) && invariant.guards(&problem.destination)
        });
        let explanation = related.next().and_then(|problem| self.explain_problem(problem));
        let advice = explanation
            .as_ref()
            .map(|found| self.fix(found, self.software_of(found), entity.inputs.first().copied()));
        let mut diagnosis = failure.diagnosis(explanation);
        if let Some(fix) = advice.filter(|_| diagnosis.cause != Cause::Unknown) {
            diagnosis.fix = fix.text;
            diagnosis.culprit = fix.culprit;
        }
        diagnosis
    }
}
