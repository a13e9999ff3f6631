//! The names of faults and causes that `--skip` and `accept` take.

use seedlog::config::suggestion;
use strum::VariantArray as _;

use crate::diagnosis::Cause;
use crate::fault::Action;

/// The name for `--skip` of all faults that last for minutes.
pub const LONG_FAULTS: &str = "long-faults";
pub const CHAINS: &str = "chains";
/// The name for the types of events that a search adds to the inputs.
pub const EVENT_TYPES: &str = "event-types";

/// The faults and the causes that `--skip` takes.
#[derive(Debug)]
#[non_exhaustive]
pub struct SkippableNames {
    pub faults: Vec<&'static str>,
    pub causes: Vec<&'static str>,
}

#[must_use]
pub fn skippable_names() -> SkippableNames {
    SkippableNames {
        faults: Action::VARIANTS
            .iter()
            .map(|action| action.name())
            .chain([LONG_FAULTS, CHAINS])
            .collect(),
        causes: known_causes().iter().map(|cause| cause.id()).collect(),
    }
}

/// Says what to write instead of an unknown name.
pub fn cause_hint(name: &str, known: &[&str]) -> String {
    if Cause::OF_CONTAINERS.iter().any(|cause| cause.id() == name) {
        return "a single trial cannot show it, so use the cause in the report's accept entry"
            .into();
    }
    suggestion(name, known)
}

pub fn known_causes() -> Vec<Cause> {
    let others = [Cause::OF_CONTAINERS, &[Cause::Unknown]].concat();
    Cause::VARIANTS.iter().copied().filter(|cause| !others.contains(cause)).collect()
}
