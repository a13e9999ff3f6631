//! The cause `registry-error-skipped`.

use super::{Definition, Hooks};
use crate::diagnosis::loss::Loss;
use crate::diagnosis::producer::Uncommitted;
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::fault::Target;

pub const DEFINITION: Definition = Definition {
    text: "records are skipped when the schema registry is unavailable",
    fix: "tell an unavailable registry from an invalid record; for the first, retry or stop \
        without committing",
    seen: "An input that arrived during an outage of the schema registry got no output.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn of_commit(evidence: &Evidence<'_>, loss: &Loss<'_>) -> Option<Explanation> {
    let by = &loss.commit.by;
    let is_skipped = loss.attempts.is_empty() && evidence.stopped(by).is_none();
    (is_skipped && during_registry_outage(evidence, loss.input))
        .then(|| Explanation::new(Cause::RegistryErrorSkipped, by))
}

pub fn without_commit(
    evidence: &Evidence<'_>,
    uncommitted: &Uncommitted<'_>,
) -> Option<Explanation> {
    let by = uncommitted.by.filter(|_| uncommitted.attempt.is_none())?;
    during_registry_outage(evidence, uncommitted.input)
        .then(|| Explanation::new(Cause::RegistryErrorSkipped, by))
}

/// Returns whether the application had an input during an outage of the schema registry.
fn during_registry_outage(evidence: &Evidence<'_>, input: usize) -> bool {
    let trace = &evidence.history.inputs()[input];
    let received = trace.fetches.last().map_or(trace.written, |fetch| fetch.at);
    let mut faults = evidence.faults(None).peekable();
    faults.peek().is_some()
        && faults.all(|(at, fault)| {
            fault.request == Target::Registry && received <= at + fault.duration()
        })
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::{RegistryErrorSkipped, Unknown};
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::fault::Action::RegistryOutage;
    use crate::fixtures::copier;

    pub const EXAMPLES: &[Example] = &[
        lost(RegistryErrorSkipped, copier, |app| app.fetch(0..4).fault(RegistryOutage).commit(4)),
        lost(Unknown, copier, |app| app.fault(RegistryOutage).wait(20_000).fetch(0..4).commit(4)),
    ];
}
