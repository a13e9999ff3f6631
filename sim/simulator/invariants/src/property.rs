//! Everything that a run can violate: the checks, and what the run loop checks itself.

use super::checks::{Check, Family};

/// What a finding violates. The manual calls all but the panics invariants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Property {
    Check(Check),
    /// Clients finish their work after the faults end.
    Progress,
    /// The assertions of the script hold.
    Script,
    /// The claims and limits of the scenario hold.
    Claims,
    /// The core and the simulator do not panic.
    Panic,
    /// A user's applications, feeds and invariants do not panic.
    UserPanic,
}

impl Property {
    /// Returns the properties that scenarios can name, which are all but the panics.
    pub fn invariants() -> impl Iterator<Item = Property> {
        let checks = Check::ALL.iter().copied().map(Property::Check);
        checks.chain([Property::Progress, Property::Script, Property::Claims])
    }

    /// Returns the invariant that has this identifier or this code.
    #[must_use]
    pub fn find(name: &str) -> Option<Property> {
        Property::invariants().find(|invariant| invariant.id() == name || invariant.code() == name)
    }

    /// Reads a code of a JSON report or a recording. Both kinds of panic have the same code.
    #[must_use]
    pub fn from_code(code: &str) -> Option<Property> {
        Property::invariants().chain([Property::Panic]).find(|property| property.code() == code)
    }

    /// Returns the code that JSON reports and recordings use, such as `R4`.
    #[must_use]
    pub const fn code(self) -> &'static str {
        match self {
            Property::Check(check) => check.code(),
            Property::Progress => "L0",
            Property::Script => "S1",
            Property::Claims => "S2",
            Property::Panic | Property::UserPanic => "panic",
        }
    }

    /// Returns the identifier that messages and scenarios use, such as `isr-complete`.
    #[must_use]
    pub const fn id(self) -> &'static str {
        match self {
            Property::Check(check) => check.id(),
            Property::Progress => "progress",
            Property::Script => "script-assertion",
            Property::Claims => "claims",
            Property::Panic | Property::UserPanic => "panic",
        }
    }

    /// Returns the `name` of a violation in JSON reports.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Property::Check(check) => check.name(),
            Property::Progress => "Progress",
            Property::Script => "Script",
            Property::Claims => "Claims",
            Property::Panic => "Panic",
            Property::UserPanic => "UsersPanic",
        }
    }

    /// Returns a one-sentence description of the property.
    #[must_use]
    pub const fn claim(self) -> &'static str {
        match self {
            Property::Check(check) => check.claim(),
            Property::Progress => {
                "once enough servers are healthy, partitions have leaders and full ISRs, sends are \
                 acknowledged, and consumers and applications read all records"
            }
            Property::Script => "the script's assertions hold",
            Property::Claims => "the claims of the scenario hold",
            Property::Panic => "neither the core nor the simulator panics",
            Property::UserPanic => "no application, feed or invariant panics",
        }
    }

    /// Returns the heading under which the manual lists the property.
    #[must_use]
    pub const fn group(self) -> &'static str {
        if let Property::Check(check) = self { check.group() } else { "the run as a whole" }
    }

    #[must_use]
    pub const fn family(self) -> Family {
        match self {
            Property::Check(check) => check.family(),
            Property::Progress => Family::Progress,
            Property::Script | Property::Claims => Family::Scenario,
            Property::Panic | Property::UserPanic => Family::Panic,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_name_and_each_code_belongs_to_one_invariant() {
        for invariant in Property::invariants() {
            assert_eq!(Property::find(invariant.id()), Some(invariant));
            assert_eq!(Property::find(invariant.code()), Some(invariant));
            assert_eq!(Property::from_code(invariant.code()), Some(invariant));
        }
    }

    #[test]
    fn a_scenario_cannot_name_a_panic() {
        assert_eq!(Property::find("panic"), None);
        assert_eq!(Property::from_code(Property::UserPanic.code()), Some(Property::Panic));
    }
}
