//! Known Kafka issues: invariant violations that Apache Kafka also has, although every process
//! follows the protocol.
//!
//! An issue is recognized by its exact steps, at the first invariant that it violates. In a run
//! with random faults, it is counted and the affected data is no longer checked. In a scenario that
//! is meant to fail, it counts as a violation.

use std::collections::BTreeMap;

use strum::{IntoStaticStr, VariantArray};

/// A known Kafka issue. [`KnownIssue::steps`] describes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, IntoStaticStr, VariantArray)]
#[strum(const_into_str)]
pub enum KnownIssue {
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

impl KnownIssue {
    pub const ALL: &'static [KnownIssue] = KnownIssue::VARIANTS;

    #[must_use]
    pub const fn name(self) -> &'static str {
        self.into_str()
    }

    /// Returns a description of the steps that cause the issue.
    #[must_use]
    pub const fn steps(self) -> &'static str {
        match self {
            KnownIssue::RaisedMinimum => {
                "min.insync.replicas was raised, and a leader that had not applied the change \
                 committed records without a replica that the controller may elect"
            }
            KnownIssue::ForgottenProducer => {
                "a leader had expired a producer, or had restarted its log after the producer's \
                 last batch while it was a follower, and then accepted a duplicate or \
                 out-of-order batch"
            }
            KnownIssue::LateMarker => {
                "a late marker for a producer without KIP-890 ended its next transaction in one \
                 partition (KAFKA-19446)"
            }
            KnownIssue::LateCommit => {
                "an offset commit arrived after a later one from the same member, and either \
                 rewound an at-most-once group or became part of the next transaction of a \
                 producer without KIP-890"
            }
            KnownIssue::LateMember => {
                "a heartbeat or JoinGroup request arrived after a later one from the same \
                 member, and released a partition that the member had since acquired"
            }
            KnownIssue::ReplacedCoordinator => {
                "a coordinator had not detected its replacement, and either matched a request \
                 from a producer without KIP-890 to an earlier transaction or sent a group \
                 member an old assignment"
            }
            KnownIssue::LateEnd => {
                "a late EndTxn request ended the producer's next transaction (KAFKA-17754)"
            }
        }
    }
}

/// The known Kafka issues that occurred in a run.
#[derive(Clone, Debug, Default)]
pub struct KnownIssues {
    counts: BTreeMap<KnownIssue, u64>,
    /// Whether known issues count as violations, because the scenario is meant to fail.
    shown: bool,
}

impl KnownIssues {
    /// Makes known issues count as violations.
    pub fn show(&mut self) {
        self.shown = true;
    }

    /// Counts an occurrence of an issue. Returns whether the resulting violations are exempt.
    pub fn excuse(&mut self, issue: KnownIssue) -> bool {
        *self.counts.entry(issue).or_default() += 1;
        !self.shown
    }

    /// Returns whether application outputs are no longer checked. `is_lost` is whether a partition
    /// lost more data than the protocol tolerates. A raised `min.insync.replicas` does no harm
    /// before such a loss.
    #[must_use]
    pub fn has_excused(&self, is_lost: bool) -> bool {
        let has_impact = self.counts.keys().any(|issue| *issue != KnownIssue::RaisedMinimum);
        (is_lost || has_impact) && !self.shown
    }

    #[must_use]
    pub fn any(&self) -> bool {
        !self.counts.is_empty()
    }

    /// Returns the issues that occurred, with their counts.
    pub fn met(&self) -> impl Iterator<Item = (KnownIssue, u64)> {
        self.counts.iter().map(|(issue, count)| (*issue, *count))
    }
}
