//! The cause `skipped-while-locked`.

use super::{Definition, Hooks};
use crate::call::Access;
use crate::diagnosis::dependency::LostCalls;
use crate::diagnosis::expiry::deadline;
use crate::diagnosis::{Cause, Evidence, Explanation};

pub const DEFINITION: Definition = Definition {
    text: "an input is skipped because it is locked, and the holder of the lock never finishes \
        it",
    fix: "if the lock is taken, wait and try again without committing; a lock does not show that \
        the work is done",
    seen: "An instance found the lock of an input taken, and committed past the input.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

/// Explains an input whose last call before it was given up found its lock taken.
pub fn find(evidence: &Evidence<'_>, calls: &LostCalls<'_>) -> Option<Explanation> {
    let input = calls.input;
    let done = calls.done?;
    let mut own = evidence.history.calls_of(input).filter(|call| call.by == *done.by);
    let last = own.rfind(|call| call.at <= done.at && !call.is_nested)?;
    let claim = evidence.baseline_calls(input).find(|call| evidence.locks.is_used_by(call))?;
    let is_refused = last.operation == claim.operation
        && last.rows == Some(0)
        && last.failure.as_ref().is_none_or(|failure| failure.error.is_unique_violation());
    let mut earlier = evidence.history.calls_of(input).filter(|call| call.at < last.at);
    let holder = earlier.rfind(|call| evidence.locks.is_used_by(call) && call.has_effect())?;
    let is_held =
        holder.operation.access != Access::Delete && deadline(holder).is_none_or(|at| at > last.at);
    (is_refused && is_held && !evidence.was_interrupted(&last.by))
        .then(|| Explanation::new(Cause::SkippedWhileLocked, &last.by))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::SkippedWhileLocked;
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::tests::calls::ignored;
    use crate::tests::stores::{LOCK, claim, locker};

    pub const EXAMPLES: &[Example] = &[lost(SkippedWhileLocked, locker, |app| {
        app.fetch(0..4).call(LOCK, 0..4, claim).kill().call(LOCK, 0..4, ignored).commit(4);
        app.history.inputs_mut().iter_mut().for_each(|trace| trace.rows.clear());
        app
    })];
}
