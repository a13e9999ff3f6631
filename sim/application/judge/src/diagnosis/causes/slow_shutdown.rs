//! The cause `slow-shutdown`.

use super::{Definition, Hooks};
use crate::diagnosis::redelivery::Handover;
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::history::EventKind;

pub const DEFINITION: Definition = Definition {
    text: "an instance neither committed its work nor exited in the grace period after SIGTERM, \
        and was killed",
    fix: "make sure that SIGTERM reaches the application; stop after the current record even if \
        more are waiting, and commit",
    seen: "An instance was killed at the end of its grace period, before it had committed.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(evidence: &Evidence<'_>, handover: &Handover<'_>) -> Option<Explanation> {
    let is_slow = handover.events.iter().any(|event| event.kind == EventKind::ShutdownTimedOut);
    handover.explain_shutdown(evidence, Cause::SlowShutdown).filter(|_| is_slow)
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::SlowShutdown;
    use crate::diagnosis::causes::tests::{Example, duplicated};
    use crate::event::EventKind;
    use crate::fault::Action::Terminate;
    use crate::fixtures::copier;

    pub const EXAMPLES: &[Example] = &[duplicated(SlowShutdown, copier, |app| {
        app.copy_all().fault(Terminate).event(EventKind::ShutdownTimedOut).exit().take_over()
    })];
}
