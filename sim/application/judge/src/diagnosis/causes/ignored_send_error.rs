//! The cause `ignored-send-error`.

use super::{Definition, Hooks};
use crate::diagnosis::fix::{FixContext, NEXT_COMMIT};
use crate::diagnosis::loss::{Loss, PassedError};
use crate::diagnosis::{Cause, Explanation};

pub const DEFINITION: Definition = Definition {
    text: "a send failed, and the offset of its input was committed anyway",
    fix: "check the result of every send; after a failure, retry or stop without committing",
    seen: "A send failed once, and the offset was committed anyway.",
    hooks: Hooks { refine_fix: Some(refine_fix), ..Hooks::NONE },
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(loss: &Loss<'_>, error: &PassedError<'_>) -> Option<Explanation> {
    (!loss.has_failed_repeatedly()).then(|| error.explain(Cause::IgnoredSendError))
}

fn refine_fix(context: &FixContext<'_>, fix: &mut String) {
    if context.may_advise_on_commits {
        *fix += &format!("; {NEXT_COMMIT}");
    }
}

#[cfg(test)]
mod tests {
    use seedlog::error::ErrorCode::NotEnoughReplicas;

    use crate::diagnosis::Cause::IgnoredSendError;
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::fixtures::Sent::{Rejected, Written};
    use crate::fixtures::copier;
    use crate::tests::diagnosis::{FAILED, from_sequence};

    pub const EXAMPLES: &[Example] = &[
        // Another process commits first.
        lost(IgnoredSendError, copier, |app| {
            app.start("metrics#1").group = "metrics";
            app.fetch(0..4).commit(4).by("app#1").group = "billing";
            app.fetch(0..4).send(0..4, FAILED).commit(4)
        }),
        lost(IgnoredSendError, copier, |app| app.fetch(0..4).send(0..4, FAILED).commit(4)),
        // The later batch came only after the error, so the application may have known it.
        lost(IgnoredSendError, copier, |app| {
            from_sequence(app, 0).fetch(0..4).send(0..2, Rejected(NotEnoughReplicas));
            app.send(2..4, Written).commit(4)
        }),
    ];
}
