//! Holes that Apache Kafka has itself: promises that break though everybody keeps to the protocol.
//!
//! A hole is recognised by its exact steps, at the first promise that it breaks. In a run of random
//! faults it is counted, and what it has damaged is not judged any more. In a scenario that is
//! meant to break a promise it counts as a violation.

use std::collections::BTreeMap;

use strum::{IntoStaticStr, VariantArray};

/// A hole; [`Hole::steps`] says what happens in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, IntoStaticStr, VariantArray)]
#[strum(const_into_str)]
pub enum Hole {
    #[strum(to_string = "raised-min-isr")]
    RaisedMinimum,
    #[strum(to_string = "forgotten-producer")]
    ForgottenProducer,
    #[strum(to_string = "late-end-of-transaction")]
    LateEnd,
    #[strum(to_string = "late-marker")]
    LateMarker,
    #[strum(to_string = "late-member")]
    LateMember,
    #[strum(to_string = "late-commit")]
    LateCommit,
    #[strum(to_string = "replaced-coordinator")]
    ReplacedCoordinator,
}

impl Hole {
    pub const ALL: &'static [Hole] = Hole::VARIANTS;

    #[must_use]
    pub const fn name(self) -> &'static str {
        self.into_str()
    }

    /// What happened, step by step.
    #[must_use]
    pub const fn steps(self) -> &'static str {
        match self {
            Hole::RaisedMinimum => {
                "min.insync.replicas was raised; a leader that had not heard of it committed records without a replica that the controller may elect"
            }
            Hole::ForgottenProducer => {
                "a leader had let a producer expire, or as a follower had begun its log anew behind its last batch, and took one that was sent again, or out of turn"
            }
            Hole::LateMarker => {
                "a marker for a producer from before KIP-890 came late and ended its next transaction in one partition (KAFKA-19446)"
            }
            Hole::LateCommit => {
                "a commit came after a later one of its member, and took a group back that is to process each record at most once, or became a part of the next transaction of a producer from before KIP-890"
            }
            Hole::LateMember => {
                "a heartbeat or a JoinGroup came after a later one of its member, and gave up a partition that the member held by then"
            }
            Hole::ReplacedCoordinator => {
                "a coordinator had not heard that it was replaced, and took a request of a producer from before KIP-890 for one of an earlier transaction, or gave a group's member an old assignment"
            }
            Hole::LateEnd => {
                "a request for the end of a transaction came late and ended the producer's next one (KAFKA-17754)"
            }
        }
    }
}

/// The holes that a run has met.
#[derive(Clone, Debug, Default)]
pub struct Holes {
    counts: BTreeMap<Hole, u64>,
    /// The scenario is meant to break a promise: no hole is excused.
    shown: bool,
}

impl Holes {
    /// The scenario is meant to break a promise, and shows how.
    pub fn show(&mut self) {
        self.shown = true;
    }

    /// A hole was met. Returns whether what it breaks is excused.
    pub fn excuse(&mut self, hole: Hole) -> bool {
        *self.counts.entry(hole).or_default() += 1;
        !self.shown
    }

    /// Whether the outputs of applications are not judged any more. `is_lost`: a partition has lost
    /// more than must survive. A raised minimum does no harm before that.
    #[must_use]
    pub fn has_excused(&self, is_lost: bool) -> bool {
        let has_harmed = self.counts.keys().any(|hole| *hole != Hole::RaisedMinimum);
        (is_lost || has_harmed) && !self.shown
    }

    #[must_use]
    pub fn any(&self) -> bool {
        !self.counts.is_empty()
    }

    /// The holes that were met, and how often.
    pub fn met(&self) -> impl Iterator<Item = (Hole, u64)> {
        self.counts.iter().map(|(hole, count)| (*hole, *count))
    }
}
