//! Leaves the events out of a timeline that have played no part in its violation.

use super::{Cause, Diagnosis, Fact, FactKind, RequestType};
use crate::claim::Kind;
use crate::verdict::Violation;

/// Returns whether nothing but the order of reads and writes explains a cause.
const fn is_about_order(cause: Cause) -> bool {
    use Cause::*;
    matches!(
        cause,
        LostUpdate
            | CheckThenAct
            | WriteSkew
            | PartialState
            | AssumedOrder
            | RetryReorders
            | EventBeforeCommit
    )
}

impl Diagnosis {
    fn has_played_part(&self, index: usize) -> bool {
        let (earlier, [fact, later @ ..]) = self.timeline.split_at(index) else { return false };
        let is_about_time =
            matches!(self.violation, Violation::Recovery | Violation::Claim(Kind::Stuck));
        match fact.kind {
            // It matters if the instance goes on without its partitions.
            FactKind::SessionEnd => {
                is_about_time || later.iter().any(|other| other.instance == fact.instance)
            }
            FactKind::Commit if fact.request == Some(RequestType::Commit) => {
                !is_about_order(self.cause)
            }
            // A client may fetch a record twice, and deliver it once.
            FactKind::Fetch if fact.request.is_none() && is_about_order(self.cause) => {
                earlier.iter().all(|other| other.text != fact.text)
            }
            FactKind::Fetch
            | FactKind::Send
            | FactKind::Commit
            | FactKind::Write
            | FactKind::Fault
            | FactKind::Lifecycle => true,
        }
    }

    /// Returns the timeline for a report. Without a known cause, any event may matter.
    pub fn relevant_facts(&self) -> Vec<Fact> {
        let indexes = 0..self.timeline.len();
        let relevant =
            indexes.filter(|index| self.cause == Cause::Unknown || self.has_played_part(*index));
        relevant.map(|index| self.timeline[index].clone()).collect()
    }
}
