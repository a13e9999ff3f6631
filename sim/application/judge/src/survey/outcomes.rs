//! Accounts for the writes that `one-of`, competing copies and invariants apply to.

use std::collections::BTreeSet;

use seedlog::collections::{CollectTree as _, CompactSort as _};

use super::Survey;
use crate::fields::is_status;
use crate::history::{Destination, History};
use crate::inventory::{Gap, Method, Status};
use crate::outcome::copies_with;
use crate::tokens::token;
use crate::verdict::Expectation;

/// The statuses and flags of the copies of a step in one destination, in any order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Decisions<'a>(Vec<BTreeSet<(&'a str, &'a str)>>);

impl<'a> Decisions<'a> {
    /// Returns `None` unless the input is the first of several copies, which were all accepted.
    fn of(
        history: &'a History,
        input: usize,
        destination: &'a Destination,
    ) -> Option<Decisions<'a>> {
        let copies = history.copies_of(input);
        if copies.start != input || copies.len() < 2 {
            return None;
        }
        let mut all = Vec::new();
        for trace in &history.inputs()[copies] {
            if trace.failure().is_some() {
                return None;
            }
            let fields = trace.fields_in(destination).into_iter().flatten();
            let decisions = fields.filter_map(|(path, field)| {
                let text = field.text()?;
                let is_flag = ["true", "false", "\"t\"", "\"f\""].contains(&text);
                (is_flag || is_status(path, field)).then_some((path.as_str(), text))
            });
            all.push(decisions.collect_tree());
        }
        all.retain(|decisions: &BTreeSet<_>| !decisions.is_empty());
        all.compact_sort();
        Some(Decisions(all))
    }
}

impl Survey<'_> {
    pub(super) fn has_other_outcome(&self, input: usize) -> bool {
        Expectation::of(self.baseline, self.history, input).normal.is_none()
    }

    /// Returns whether only inputs with another alternative of `one-of` reach a destination.
    pub(super) fn is_for_other_outcome(&self, destination: &Destination) -> bool {
        let inputs = self.history.inputs();
        let mut reached =
            (0..self.settled).filter(|input| !inputs[*input].arrivals(destination).is_empty());
        self.scope.group_of(destination).is_some()
            || (!self.scope.one_of.is_empty() && reached.all(|input| self.has_other_outcome(input)))
    }

    pub(super) fn is_for_refusals(&self, destination: &Destination) -> bool {
        let Survey { baseline, history, .. } = *self;
        let mut reached = (0..self.settled)
            .filter(|input| !history.inputs()[*input].arrivals(destination).is_empty());
        history.steps.have_copies()
            && reached.all(|input| baseline.refused_copies(history, input).contains(&input))
    }

    /// Returns whether copies of a step have different outputs without faults.
    fn do_copies_differ(&self, destination: &Destination) -> bool {
        let normal = &self.baseline.history;
        let values = |input: usize| {
            let fields = normal.inputs()[input].fields_in(destination).into_iter().flatten();
            Vec::from_iter(
                fields.filter_map(|(_, field)| Some(field.text()?.replace(&token(input), ""))),
            )
        };
        normal.steps.have_copies()
            && (0..self.baseline.count())
                .any(|input| values(input) != values(normal.copies_of(input).start))
    }

    fn has_extra_copies(&self, destination: &Destination) -> bool {
        let Survey { baseline, history, .. } = *self;
        self.scope.group_of(destination).is_none()
            && (0..self.settled).any(|input| {
                baseline.model.competition.shares(input).any(|(shared, share)| {
                    shared == destination
                        && copies_with(history, input, destination).max(*share.end())
                            > *share.start()
                        && !self.has_other_outcome(input)
                })
            })
    }

    /// Returns whether the copies of a step have the usual statuses in other proportions, as when
    /// both withdrawals are declined. `extra_success` also judges too many successes.
    fn has_other_decisions(&self, destination: &Destination) -> bool {
        let Survey { baseline, history, .. } = *self;
        let normal = &baseline.history;
        if !normal.steps.have_copies() {
            return false;
        }
        let usual: BTreeSet<Decisions<'_>> = (0..normal.inputs().len())
            .filter_map(|input| Decisions::of(normal, input, destination))
            .collect_tree();
        let known: BTreeSet<_> = usual.iter().flat_map(|decisions| &decisions.0).collect_tree();
        let mut settled =
            (0..self.settled).filter(|input| history.copies_of(*input).end <= self.settled);
        settled.any(|input| {
            Decisions::of(history, input, destination).is_some_and(|found| {
                !usual.contains(&found)
                    && usual.iter().any(|other| other.0.len() == found.0.len())
                    && found.0.iter().all(|decision| known.contains(decision))
                    && !self.has_other_outcome(input)
            })
        })
    }

    /// Applies the rules of the test file to the status that the runs alone give a destination.
    pub(super) fn with_user_rules(&self, destination: &Destination, status: Status) -> Status {
        let guard = self.scope.guard_of(destination).map(|invariant| invariant.name.clone());
        match (&status, guard) {
            (Status::Unknown(gap), Some(name)) if gap.lacks_expectation() => {
                Status::Judged(Method::Invariant(name))
            }
            (Status::Judged(_), None) if self.has_extra_copies(destination) => {
                Status::Unknown(Gap::Copies)
            }
            (Status::Judged(_), None) if self.has_other_decisions(destination) => {
                Status::Unknown(Gap::Decisions)
            }
            (Status::Judged(Method::Tokens), guard)
            | (Status::Unknown(Gap::Column { .. }), guard @ Some(_))
                if self.do_copies_differ(destination) =>
            {
                Status::Judged(Method::Copies(guard))
            }
            _ => status,
        }
    }
}
