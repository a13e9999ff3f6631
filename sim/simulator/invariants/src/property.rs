//! The names of all invariants, including those that the run loop checks itself.

use seedlog_invariants::Check;

/// An invariant as users see it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct InvariantName {
    /// What messages and scenarios call it, such as `isr-complete`.
    pub id: &'static str,
    /// What JSON reports and recordings call it, such as `R4`. Scenarios accept it too.
    pub code: &'static str,
    /// The property that it shares with related invariants.
    pub group: &'static str,
    /// What it states.
    pub claim: &'static str,
}

impl InvariantName {
    pub const PROGRESS: InvariantName = InvariantName {
        id: "progress",
        code: "L0",
        group: "the run as a whole",
        claim: "once enough servers are healthy, partitions have leaders and full ISRs, sends are \
                acknowledged, and consumers and applications read all records",
    };
    pub const SCRIPT: InvariantName = InvariantName {
        id: "script-assertion",
        code: "S1",
        claim: "the script's assertions hold",
        ..InvariantName::PROGRESS
    };
    pub const CLAIMS: InvariantName = InvariantName {
        id: "claims",
        code: "S2",
        claim: "the claims of the scenario hold",
        ..InvariantName::PROGRESS
    };

    pub fn all() -> impl Iterator<Item = InvariantName> {
        let checks = Check::ALL.iter().map(|check| InvariantName {
            id: check.id(),
            code: check.code(),
            group: check.group(),
            claim: check.claim(),
        });
        checks.chain([InvariantName::PROGRESS, InvariantName::SCRIPT, InvariantName::CLAIMS])
    }

    /// Returns the invariant that has this identifier or this code.
    #[must_use]
    pub fn find(name: &str) -> Option<InvariantName> {
        InvariantName::all().find(|invariant| invariant.id == name || invariant.code == name)
    }

    /// Returns the identifier for a code, or the code itself if no invariant has it.
    #[must_use]
    pub fn id_of(code: &str) -> &str {
        InvariantName::find(code).map_or(code, |invariant| invariant.id)
    }

    /// Returns the invariant whose checks a counter such as `check.isr-complete` counts.
    #[must_use]
    pub fn of_counter(counter: &str) -> Option<InvariantName> {
        let invariant = InvariantName::find(counter.strip_prefix("check.")?)?;
        Check::ALL.iter().any(|check| check.code() == invariant.code).then_some(invariant)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_name_and_each_code_belongs_to_one_invariant() {
        for invariant in InvariantName::all() {
            assert_eq!(InvariantName::find(invariant.id), Some(invariant));
            assert_eq!(InvariantName::find(invariant.code), Some(invariant));
        }
    }
}
