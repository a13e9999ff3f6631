//! The cause `event-before-commit`.

use seedlog::time::Instant;

use super::{Definition, Hooks};
use crate::call::{Access, Call};
use crate::diagnosis::entity::Entity;
use crate::diagnosis::invariant::Failure;
use crate::diagnosis::{Cause, Explanation};
use crate::history::{History, Logged};

pub const DEFINITION: Definition = Definition {
    text: "an event is published before the transaction that it announces is committed",
    fix: "publish after the commit, or write the event to an outbox in the same transaction",
    seen: "An event was readable while the transaction of its row was open. Its handler or an \
        invariant did not find the row.",
    hooks: Hooks::NONE,
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn of_repair(failure: &Failure<'_>) -> Option<Explanation> {
    let write = announced_writes(&failure.entity).find(|call| failure.may_be_repaired_by(call))?;
    (!failure.sends_until_repair().is_empty())
        .then(|| Explanation::at_call(Cause::EventBeforeCommit, write))
}

pub fn of_loss(history: &History, &input: &usize) -> Option<Explanation> {
    of_entity(&Entity::new(history, [input], &[]))
}

/// Finds a handler of an event that has not found the row of which the event tells.
pub fn of_entity(entity: &Entity<'_>) -> Option<Explanation> {
    let fetches = entity.inputs.iter().flat_map(|input| &entity.history.inputs()[*input].fetches);
    let write = announced_writes(entity).find(|write| {
        let lookups = entity.calls.iter().filter(|call| {
            call.transaction != write.transaction
                && call.operation.access != Access::Insert
                && call.operation.has_same_object(&write.operation)
        });
        lookups.max_by_key(|call| call.at).is_some_and(|lookup| {
            let has_found_nothing = lookup.rows == Some(0) && lookup.failure.is_none();
            let is_early = write.committed.is_none_or(|at| lookup.at < at);
            has_found_nothing
                && is_early
                && fetches.clone().any(|fetch| {
                    let precedes_lookup =
                        fetch.by == lookup.by && (write.at..=lookup.at).contains(&fetch.at);
                    precedes_lookup && entity.batches().any(|batch| batch.to.topic == fetch.topic)
                })
        })
    })?;
    Some(Explanation::at_call(Cause::EventBeforeCommit, write))
}

/// Returns the writes whose transaction was open when their instance published an event.
fn announced_writes<'a>(entity: &Entity<'a>) -> impl Iterator<Item = &'a Call> {
    entity.calls.iter().copied().filter(|write| {
        write.is_change()
            && write.is_in_transaction
            && entity.batches().any(|batch| {
                let end = write.committed.or(write.failure.as_ref().map(|failure| failure.at));
                let is_open = (write.at..end.unwrap_or(Instant::FAR)).contains(&batch.at);
                let is_visible = batch.transactional_id.is_none()
                    && entity.history.logged(batch) == Logged::Readable;
                batch.by == write.by && is_open && is_visible
            })
    })
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::EventBeforeCommit;
    use crate::diagnosis::causes::tests::{Example, lost};
    use crate::fixtures::Sent::Discarded;
    use crate::fixtures::copier;
    use crate::history::Logged;
    use crate::tests::calls::{committed_late, ignored};

    pub const EXAMPLES: &[Example] = &[lost(EventBeforeCommit, copier, |app| {
        app.fetch(0..4).call("UPDATE orders", 0..4, committed_late);
        app.send_to("placed", 0..4, Discarded)
            .history
            .observed
            .logged
            .insert(0, [(0, Logged::Readable)].into());
        app.fetch_from("placed", 0..4).call("SELECT orders", 0..4, ignored).commit(4)
    })];
}
