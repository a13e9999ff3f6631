//! The cause `endless-rebalance`.

use super::{Definition, Hooks};
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::history::{EventKind, Hang};

pub const DEFINITION: Definition = Definition {
    text: "the application keeps rejoining its group, and never finishes the waiting inputs",
    fix: "find in the application's log why it rejoins; if the records of one poll take longer \
        than max.poll.interval.ms, poll fewer records or raise that setting",
    seen: "An instance keeps rejoining its group.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

/// Each entry into a group takes up to two requests.
const MIN_JOINS: usize = 4;

pub fn find(evidence: &Evidence<'_>, hang: &Hang) -> Option<Explanation> {
    let joins = evidence.lasting_events(hang, |event| event.kind == EventKind::Joined);
    let instance = &joins.last()?.instance;
    let count = joins.iter().filter(|join| join.instance == *instance).count();
    (count >= MIN_JOINS).then(|| Explanation::new(Cause::EndlessRebalance, instance))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::{EndlessRebalance, Unknown};
    use crate::diagnosis::causes::tests::{Example, stuck};
    use crate::event::EventKind;
    use crate::fixtures::copier;

    pub const EXAMPLES: &[Example] = &[
        stuck(EndlessRebalance, copier, |app| app.hang_with(EventKind::Joined, 4)),
        stuck(Unknown, copier, |app| app.hang_with(EventKind::Joined, 2)),
    ];
}
