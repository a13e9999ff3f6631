//! The cause `late-commit-passed`.

use super::{Definition, Hooks};
use crate::call::{Access, Call};
use crate::diagnosis::entity::Entity;
use crate::diagnosis::{Cause, Explanation};
use crate::history::History;
use crate::tokens::token;

pub const DEFINITION: Definition = Definition {
    text: "a poller moves past a row whose transaction is committed after that of a later row",
    fix: "mark or delete each row when it is done, instead of polling for higher IDs or later \
        times",
    seen: "A poller read a later row before this one was committed, and never read this one.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn of_entity(entity: &Entity<'_>) -> Option<Explanation> {
    entity.inputs.iter().find_map(|input| of_loss(entity.history, input))
}

/// Finds a row that no poll has returned, because a later one was committed and polled first.
pub fn of_loss(history: &History, &input: &usize) -> Option<Explanation> {
    if history.calls_of(input).any(|call| call.has_polled(input)) {
        return None;
    }
    let is_insert = |call: &&Call| call.operation.access == Access::Insert && call.has_effect();
    history.calls_of(input).filter(is_insert).find_map(|insert| {
        let mut polls = history.calls().iter().filter(|poll| {
            let is_poll = poll.is_read() && poll.replication.is_none() && poll.inputs.is_empty();
            is_poll && poll.operation.has_same_object(&insert.operation)
        });
        // A poller that has stopped altogether has another problem.
        polls.clone().find(|poll| Some(poll.at) > insert.committed && !poll.returned.is_empty())?;
        polls.find_map(|poll| {
            let later = poll.returned.iter().filter(|_| Some(poll.at) < insert.committed).find(
                |other| {
                    history.calls_of(**other).filter(is_insert).any(|call| {
                        call.operation == insert.operation && call.executed > Some(insert.at)
                    })
                },
            )?;
            let text = format!(
                "{} read the later row of input {} from {}",
                poll.by,
                token(*later),
                poll.operation.local_object()
            );
            Some(
                Explanation::at_call(Cause::LateCommitPassed, poll)
                    .with_fact(poll.executed?.min(insert.committed?), text),
            )
        })
    })
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::LateCommitPassed;
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::fixtures::Sent::Written;
    use crate::tests::calls::{committed_late, outbox, polled, without_token};

    pub const EXAMPLES: &[Example] = &[lost(LateCommitPassed, outbox, |app| {
        app.fetch(0..4).call("INSERT outbox", 0..1, committed_late).ok("INSERT outbox", 1..4);
        app.call("SELECT outbox", 1..2, polled).wait(2_000).call("SELECT outbox", 2..4, polled);
        app.send(1..4, Written).call("DELETE outbox", 0..4, without_token).commit(4)
    })];
}
