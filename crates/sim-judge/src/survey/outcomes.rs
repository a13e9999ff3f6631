//! Accounts for the writes that `one-of`, competing copies and invariants apply to.

use super::Survey;
use crate::history::Destination;
use crate::inventory::{Gap, Method, Status};
use crate::outcome::copies_with;
use crate::tokens::token;
use crate::verdict::Expectation;

impl Survey<'_> {
    pub(super) fn has_other_outcome(&self, input: usize) -> bool {
        Expectation::of(self.baseline, self.history, input).normal.is_none()
    }

    /// Returns whether only inputs with another alternative of `one-of` reach a destination.
    pub(super) fn is_for_other_outcome(&self, destination: &Destination) -> bool {
        let inputs = &self.history.inputs;
        let mut reached =
            (0..self.settled).filter(|input| !inputs[*input].arrivals(destination).is_empty());
        self.scope.group_of(destination).is_some()
            || (!self.scope.one_of.is_empty() && reached.all(|input| self.has_other_outcome(input)))
    }

    /// Returns whether copies of a step have different outputs without faults.
    fn do_copies_differ(&self, destination: &Destination) -> bool {
        let normal = &self.baseline.history;
        let values = |input: usize| {
            let fields = normal.inputs[input].fields_in(destination).into_iter().flatten();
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
