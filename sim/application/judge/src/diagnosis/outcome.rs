//! Explains the failures whose timeline has more than one input or more than one outcome.

use std::collections::BTreeSet;

use seedlog::time::Instant;

use super::entity::Entity;
use super::symptoms::Symptoms;
use super::{Delivered, Diagnosis, Evidence, Fact, timeline, timeline_of};
use crate::claim::Kind;
use crate::fault::{Action, Class};
use crate::overwrites::StaleWrite;
use crate::tokens::token;
use crate::verdict::{Problem, Violation, both_alternatives, dirty_read};

impl<'a> Evidence<'a> {
    /// Explains an output that no claim allows.
    pub(super) fn diagnose_forbidden_output(&self) -> Option<Diagnosis> {
        let Evidence { baseline, history, judgment, .. } = *self;
        let input = *judgment.forbidden.first()?;
        let entity = Entity::new(history, [input], &[]);
        let mut facts = if entity.inputs.len() > 1 {
            entity.timeline(Instant::FAR)
        } else {
            timeline_of(history, input)
        };
        let end = facts.last().map_or(history.active, |last| last.at);
        let explanation;
        let effect = if let Some([one, other]) = both_alternatives(baseline, history, input) {
            explanation = Symptoms {
                evidence: Some(*self),
                alternatives: Some(input),
                competing: Some(&entity),
                ..entity.race_symptoms(|_| true)
            }
            .explain();
            facts.push(Fact::about(
                end,
                &one,
                format!("both {one} and {other} have an output for input {}", token(input)),
                true,
            ));
            format!("reached both {one} and {other}, of which one-of allows one")
        } else {
            let read = dirty_read(history, input)?;
            let by = &read.fetch.by;
            let destination = &read.destinations[0];
            explanation = Symptoms { dirty_read: Some(read.fetch), ..self.symptoms() }.explain();
            let text = format!(
                "{by} fetches with isolation.level=read_uncommitted, and wrote for the aborted record"
            );
            facts.push(Fact::about(end, destination, text, true));
            format!("reached {destination} through an aborted record of {}", read.fetch.topic)
        };
        let count = judgment.forbidden.len();
        let summary = format!("{count} of {} inputs {effect}", history.inputs().len());
        Some(Diagnosis {
            count: count.try_into().unwrap_or(u64::MAX),
            input: Some(input),
            ..Diagnosis::of_explanation(
                Violation::Claim(Kind::Duplicated),
                summary,
                facts,
                explanation.as_ref(),
            )
        })
    }

    /// Returns the write that has put an older value into the row of a problem.
    pub(super) fn stale_write_for(&self, problem: &Problem) -> Option<StaleWrite<'a>> {
        let table = self
            .baseline
            .tables_with_order()
            .find(|table| problem.destination.table() == Some(table))?;
        self.stale_write(&BTreeSet::from_iter(self.history.entity_of(problem.input)), table)
            .filter(|_| matches!(problem.kind, Kind::Lost | Kind::Reordered))
    }

    /// Returns the inputs that have a part in a problem.
    pub(super) fn related_to(&self, problem: &Problem) -> Entity<'a> {
        let Evidence { baseline, history, .. } = *self;
        let stale = self.stale_write_for(problem).into_iter();
        let mut inputs =
            Vec::from_iter(stale.flat_map(|stale| [stale.older.input, stale.newer.input]));
        inputs.push(problem.input);
        if self.actions().any(|action| action == Action::Lag) {
            let base = problem.input % baseline.count();
            let partner = Delivered { history: &baseline.history, input: base }.partner();
            inputs.extend(partner.map(|partner| problem.input - base + partner));
        }
        Entity::new(history, inputs, &[])
    }

    /// Adds the order of the related inputs, if a fault has changed it.
    pub(super) fn add_order(&self, symptoms: &mut Symptoms<'a>, problem: &Problem) {
        if !self.actions().any(|action| action.class() == Class::Races) {
            return;
        }
        let entity = self.related_to(problem);
        if !entity.inputs.iter().any(|input| self.history.is_disturbed(*input)) {
            let Symptoms { race, stale_check, .. } = entity.race_symptoms(|_| true);
            symptoms.race = race;
            symptoms.stale_check = stale_check;
        }
        symptoms.related = Some(entity);
    }

    /// Returns the timeline of a problem if other inputs are a part of it.
    pub(super) fn shared_timeline(&self, problem: &Problem) -> Option<Vec<Fact>> {
        let entity = self.related_to(problem);
        if entity.inputs.len() == 1 {
            return None;
        }
        let mut facts = entity.timeline(Instant::FAR);
        facts.push(timeline::result(self.history, problem, facts.last()?.at));
        Some(facts)
    }

    /// Returns whether the history of its input alone cannot explain a problem.
    pub(super) fn may_be_due_to_other_step(&self, problem: &Problem) -> bool {
        let Evidence { baseline, history, .. } = *self;
        let normal = &baseline.history;
        let base = problem.input % baseline.count();
        let entity = history.entity_of(problem.input);
        let next = normal.inputs()[normal.copies_of(base).end..normal.entity_of(base).end].first();
        let is_written_later = next.is_some_and(|next| {
            normal.inputs()[base].arrivals(&problem.destination).iter().any(|at| *at > next.written)
        });
        let follows_loss = self.judgment.of(Kind::Lost).any(|loss| {
            (entity.start..history.copies_of(problem.input).start).contains(&loss.input)
                && !history.calls_of(loss.input).any(|call| call.has_effect())
        });
        let is_of_copy = normal.copies_of(base).len() > 1
            && normal.is_shared_by_steps(base, &problem.destination);
        is_of_copy
            || follows_loss
            || (is_written_later && normal.is_shared_by_steps(base, &problem.destination))
    }
}
