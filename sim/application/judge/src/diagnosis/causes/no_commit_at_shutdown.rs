//! The cause `no-commit-at-shutdown`.

use super::{Definition, Hooks};
use crate::diagnosis::redelivery::Handover;
use crate::diagnosis::{Cause, Evidence, Explanation};

pub const DEFINITION: Definition = Definition {
    text: "after SIGTERM, an instance exits without committing records whose outputs it has \
        written",
    fix: "on SIGTERM, stop polling, finish and flush the current records, commit them \
        synchronously, and then close the consumer",
    seen: "An instance exited after SIGTERM without committing its finished work.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(evidence: &Evidence<'_>, handover: &Handover<'_>) -> Option<Explanation> {
    handover.explain_shutdown(evidence, Cause::NoCommitAtShutdown)
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::NoCommitAtShutdown;
    use crate::diagnosis::causes::tests::{Example, duplicated};
    use crate::fault::Action;
    use crate::fault::Action::Terminate;
    use crate::fixtures::copier;

    pub const EXAMPLES: &[Example] = &[
        duplicated(NoCommitAtShutdown, copier, |app| {
            app.copy_all().fault(Terminate).exit().take_over()
        }),
        duplicated(NoCommitAtShutdown, copier, |app| {
            app.fault(Action::BrokerRestart)
                .copy_all()
                .next_round()
                .fault(Terminate)
                .exit()
                .take_over()
        }),
    ];
}
