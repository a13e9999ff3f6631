//! Explains the failures whose timeline has more than one input or more than one outcome.

use std::collections::BTreeSet;

use seedlog::time::Instant;

use super::entity::Entity;
use super::{Cause, Delivered, Diagnosis, Evidence, Explanation, Fact, timeline, timeline_of};
use crate::claim::Kind;
use crate::fault::{Action, Class};
use crate::history::Fetch;
use crate::overwrites::StaleWrite;
use crate::tokens::token;
use crate::verdict::{Problem, Violation, both_alternatives, dirty_read, one_of_for};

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
            explanation = entity.race(|_| true).or_else(|| self.decided_again(input));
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
            explanation = Some(Explanation::new(Cause::AbortedInputProcessed, by));
            let text = format!(
                "{by} fetches with isolation.level=read_uncommitted, and wrote for the aborted record"
            );
            facts.push(Fact::about(end, destination, text, true));
            format!("reached {destination} through an aborted record of {}", read.fetch.topic)
        };
        let count = judgment.forbidden.len();
        let summary = format!("{count} of {} inputs {effect}", history.inputs.len());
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

    /// Returns the fetch in which an input came again from the same topic.
    fn repeated_fetch(&self, input: usize) -> Option<&'a Fetch> {
        let fetches = &self.history.inputs[input].fetches;
        fetches.iter().rfind(|later| {
            fetches.iter().any(|first| first.topic == later.topic && first.at < later.at)
        })
    }

    /// Explains two alternatives of which one was written before a redelivery, and one after it.
    fn decided_again(&self, input: usize) -> Option<Explanation> {
        let fetch = self.repeated_fetch(input)?;
        let [one, other] =
            both_alternatives(self.baseline, self.history, input)?.map(|destination| {
                let arrivals = self.history.inputs[input].arrivals(&destination);
                let calls = self.history.calls_of(input).filter(|call| {
                    call.has_effect() && destination.table() == Some(&call.operation.object)
                });
                calls.map(|call| call.at).chain(arrivals).min().map(|at| at < fetch.at)
            });
        (one? != other?).then(|| Explanation::new(Cause::Reprocessing, &fetch.by))
    }

    /// Returns whether a lost input has another output, and none of its writes has failed.
    pub(super) fn may_be_other_outcome(&self, input: usize) -> bool {
        one_of_for(self.baseline, self.history, input).is_some()
            && self.history.calls_of(input).all(|call| call.failure.is_none())
            && self.history.batches_of(input).all(|batch| batch.acknowledged().is_some())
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

    /// Explains a wrong number of outputs by the order of inputs that nothing else has disturbed.
    pub(super) fn explain_by_order(&self, problem: &Problem) -> Option<Explanation> {
        if !self.actions().any(|action| action.class() == Class::Races) {
            return None;
        }
        let entity = self.related_to(problem);
        let is_undisturbed = !entity.inputs.iter().any(|input| self.history.is_disturbed(*input));
        entity.overtaking().or_else(|| entity.race(|_| true).filter(|_| is_undisturbed))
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
        let next = normal.inputs[normal.copies_of(base).end..normal.entity_of(base).end].first();
        let is_written_later = next.is_some_and(|next| {
            normal.inputs[base].arrivals(&problem.destination).iter().any(|at| *at > next.written)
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
