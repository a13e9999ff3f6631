//! The cause `crash-loop`.

use super::{Definition, Hooks};
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::history::{Event, Hang};

pub const DEFINITION: Definition = Definition {
    text: "every new instance exits before it finishes the waiting inputs",
    fix: "find the error in the application's log; a new instance must accept inputs that are \
        delivered again, and whatever a stopped instance has left behind",
    seen: "Instances keep exiting.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

/// Fewer exits can be an ordinary reaction to the fault.
const MIN_EXITS: usize = 3;

pub fn find(evidence: &Evidence<'_>, hang: &Hang) -> Option<Explanation> {
    let exits = evidence.lasting_events(hang, Event::is_stop);
    let last = exits.last()?;
    (exits.len() >= MIN_EXITS).then(|| Explanation::new(Cause::CrashLoop, &last.instance))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::{CrashLoop, Unknown};
    use crate::diagnosis::causes::tests::{Example, stuck};
    use crate::event::EventKind;
    use crate::fixtures::copier;

    pub const EXAMPLES: &[Example] = &[
        stuck(CrashLoop, copier, |app| app.hang_with(EventKind::Exited("exited".into()), 3)),
        // Fewer exits can be an ordinary reaction to the fault.
        stuck(Unknown, copier, |app| app.hang_with(EventKind::Exited("exited".into()), 2)),
    ];
}
