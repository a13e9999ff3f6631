//! Adds the claim `changed=0` to the default claims if outputs are totals, which nothing else
//! judges.
//!
//! That claim needs a fixed sequence of inputs, so it is added only where a test would otherwise be
//! undecided.

use super::SearchError;
use super::adapt::Attempt;
use crate::history::Destination;
use crate::inventory::{Gap, Status};
use crate::model::Role;
use crate::spec::{Test, Totals};
use crate::undecided::ReasonId;

impl Attempt {
    fn may_have_totals(&self) -> bool {
        let Some(baseline) = &self.baseline else {
            return self.results.undecided.iter().any(|it| it.reason.id == ReasonId::NoToken);
        };
        baseline.inventory.entries.iter().any(|(subject, status)| {
            let may_be_total = subject.destination().is_some_and(|output| match output {
                Destination::Table(name) => baseline.role(name) == Some(Role::State),
                Destination::Topic(_) => baseline.scope.named.contains(output),
                Destination::Route(_) | Destination::Sink => false,
            });
            may_be_total && *status == Status::Unknown(Gap::NoInput)
        })
    }

    /// Fails if the test should begin again with or without the claim.
    pub(super) fn check_totals(&self, test: &Test) -> Result<(), SearchError> {
        let has_default_claims = test.intent.forbids_harm && !test.compares_content();
        let is_comparable =
            || self.baseline.as_ref().is_some_and(|it| it.content.blind_spots().is_empty());
        match test.totals {
            Totals::Unexamined if has_default_claims && self.may_have_totals() => {
                Err(SearchError::Totals(Totals::Compared))
            }
            Totals::Compared if !is_comparable() => Err(SearchError::Totals(Totals::Incomparable)),
            Totals::Unexamined | Totals::Compared | Totals::Incomparable => Ok(()),
        }
    }
}
