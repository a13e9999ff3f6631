//! The cause `unacknowledged-write`.

use seedlog_catalog::stores::StoreKind;

use super::{Definition, Hooks};
use crate::diagnosis::dependency::LostCalls;
use crate::diagnosis::{Cause, Evidence, Explanation};

pub const DEFINITION: Definition = Definition {
    text: "a write asks for no acknowledgment, so the application cannot see it fail",
    fix: "request an acknowledgment for every write, and wait for it before committing",
    seen: "The missing write asked for no response, as with MongoDB's `w=0`.",
    hooks: Hooks { fix_in_store: Some(fix_in_store), ..Hooks::NONE },
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

/// Explains a missing write that asks for no response, after a fault at its store.
pub fn find(evidence: &Evidence<'_>, calls: &LostCalls<'_>) -> Option<Explanation> {
    let input = calls.input;
    let step = calls.done.and(calls.step)?;
    let usual = evidence.baseline_calls(input).find(|call| step.is_attempted_by(call))?;
    let mut points = evidence.faults(None).filter_map(|(_, fault)| fault.call.as_ref());
    let is_explained = usual.is_unacknowledged && points.any(|point| point.has_operation_of(usual));
    is_explained.then(|| Explanation::at_call(Cause::UnacknowledgedWrite, usual))
}

fn fix_in_store(store: &StoreKind) -> String {
    let confirmed_writes = store.idioms.confirmed_writes;
    format!(
        "make these writes with {confirmed_writes}, and wait for their results before committing \
         the offset or confirming the request"
    )
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::UnacknowledgedWrite;
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::event::EventKind;
    use crate::fault::{Action, CallPoint, Fault, Target, When};
    use crate::tests::stores::{PAY, caller_with};

    pub const EXAMPLES: &[Example] = &[lost(
        UnacknowledgedWrite,
        || caller_with(PAY, |call| call.is_unacknowledged = true),
        |app| {
            let call = Some(CallPoint::of(&app.fetch(0..4).ok(PAY, 0..1).history.calls()[0]));
            let fault = Fault::new(Action::Disconnect, "app", When::Before, Target::Command);
            app.event(EventKind::Fault(Fault { call, ..fault })).commit(4)
        },
    )];
}
