//! The cause `replication-gap`.

use super::{Definition, Hooks};
use crate::call::Replication;
use crate::claim::Kind;
use crate::diagnosis::replication::RelayLoss;
use crate::diagnosis::{Cause, Evidence, Explanation};

pub const DEFINITION: Definition = Definition {
    text: "after an interruption, the stream of changes resumes past changes that it never \
        delivered",
    fix: "resume from a position that outlasts the connection, such as that of a permanent \
        replication slot",
    seen: "A committed change is in no replication stream, although later ones are. A temporary \
        slot has this effect.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn find(evidence: &Evidence<'_>, relay: &RelayLoss<'_>) -> Option<Explanation> {
    evidence
        .judgment
        .of(Kind::Lost)
        .find_map(|problem| explain_skipped_change(evidence, problem.input, relay.process))
}

/// Explains a change that was committed before a stream started, and that no stream has had.
fn explain_skipped_change(
    evidence: &Evidence<'_>,
    input: usize,
    process: &str,
) -> Option<Explanation> {
    let history = evidence.history;
    let may_be_undone = evidence.faults(None).any(|(_, fault)| fault.store.is_some());
    let writes = history.calls_of(input).filter(|call| call.has_effect());
    let usual = evidence.baseline_calls(input).filter(|call| call.has_effect());
    let commits = Vec::from_iter(writes.filter_map(|call| call.committed));
    if may_be_undone
        || commits.len() < usual.count()
        || history.last_change(input, process).is_some()
    {
        return None;
    }
    let committed = commits.into_iter().max()?;
    let mut starts = history.replication_calls(Replication::Start);
    let start = starts.find(|call| call.by.process() == process && call.at > committed)?;
    // A stream that has no later changes either may only be stuck.
    let mut changes = history.replication_calls(Replication::Change);
    changes.rfind(|call| call.by.process() == process && call.at > start.at)?;
    let text = format!("{} started a replication stream that did not have it", start.by);
    Some(Explanation::new(Cause::ReplicationGap, &start.by).with_fact(start.at, text))
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::{ReplicationGap, Unknown};
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::tests::stores::{SLOT, relay, streamed};

    pub const EXAMPLES: &[Example] = &[
        lost(ReplicationGap, relay, |app| app.store(0..4).restart_stream().relay(2..4)),
        lost(Unknown, relay, |app| {
            app.store(0..4).call(SLOT, 0..1, streamed).restart_stream().relay(1..4)
        }),
    ];
}
