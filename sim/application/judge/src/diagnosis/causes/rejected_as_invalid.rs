//! The cause `rejected-as-invalid`.

use super::{Definition, Hooks};
use crate::diagnosis::loss::MissingOutput;
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::verdict::wrongly_rejected_by;

pub const DEFINITION: Definition = Definition {
    text: "a temporary failure is reported as an invalid request, which no sender repeats",
    fix: "respond with 503 or 500 when a send or a call fails",
    seen: "A valid HTTP request got status 400, 404 or 422 after a send or a call had failed.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(evidence: &Evidence<'_>, missing: &MissingOutput<'_>) -> Option<Explanation> {
    let by = wrongly_rejected_by(evidence.baseline, evidence.history, missing.input)?;
    // With a part of its outputs, another status would not be enough.
    (!evidence.history.inputs()[missing.input].has_outputs())
        .then(|| Explanation::new(Cause::RejectedAsInvalid, by))
}

#[cfg(test)]
mod tests {
    use seedlog::error::ErrorCode::NotEnoughReplicas;

    use crate::diagnosis::Cause::RejectedAsInvalid;
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::fixtures::Sent::{Rejected, Written};
    use crate::tests::production::gateway;

    pub const EXAMPLES: &[Example] = &[lost(RejectedAsInvalid, gateway, |app| {
        app.accept(Some("app#1")).send(0..1, Rejected(NotEnoughReplicas)).call_invalid(0);
        app.send(1..4, Written).restart()
    })];
}
