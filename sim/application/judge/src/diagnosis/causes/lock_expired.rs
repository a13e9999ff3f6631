//! The cause `lock-expired`.

use std::collections::BTreeSet;
use std::ops::Range;

use seedlog::time::Instant;
use seedlog_catalog::stores::StoreKind;

use super::{Definition, Hooks};
use crate::call::{Access, Call};
use crate::diagnosis::dependency::RepeatedCall;
use crate::diagnosis::entity::Entity;
use crate::diagnosis::expiry::{deadline, expired};
use crate::diagnosis::invariant::Failure;
use crate::diagnosis::race::Race;
use crate::diagnosis::{Cause, Evidence, Explanation};
use crate::expiry::Locks;
use crate::history::{History, Logged};
use crate::instance::Instance;

pub const DEFINITION: Definition = Definition {
    text: "a lock expires while its holder is still working, and another instance takes it",
    fix: "make the write itself conditional or idempotent, such as with a fencing token; a pause \
        can outlast any expiry",
    seen: "An instance wrote after its lock had expired and another instance had taken it.",
    hooks: Hooks { fix_in_store: Some(fix_in_store), ..Hooks::NONE },
    #[cfg(test)]
    examples: tests::EXAMPLES,
};

pub fn of_repetition(evidence: &Evidence<'_>, repeated: &RepeatedCall<'_>) -> Option<Explanation> {
    unprotected_write(evidence.history, evidence.locks, repeated.last)
}

pub fn of_race(evidence: &Evidence<'_>, race: &Race<'_>) -> Option<Explanation> {
    unprotected_write(evidence.history, evidence.locks, race.write)
}

pub fn of_invariant(failure: &Failure<'_>) -> Option<Explanation> {
    unprotected_output(&failure.entity, failure.rows.at)
}

pub fn of_entity(entity: &Entity<'_>) -> Option<Explanation> {
    unprotected_output(entity, Instant::FAR)
}

/// Finds an output for an entity, until some time, whose writer no longer had its lock.
fn unprotected_output(entity: &Entity<'_>, until: Instant) -> Option<Explanation> {
    let history = entity.history;
    let locks = &Locks::of(history);
    let writes = entity.calls.iter().filter(|call| call.has_effect() && !locks.is_used_by(call));
    writes
        .filter(|write| write.at <= until)
        .find_map(|write| unprotected_write(history, locks, write))
        .or_else(|| {
            entity.inputs.iter().find_map(|input| unprotected_send(history, locks, *input, until))
        })
}

/// Explains a write of an instance whose lock another instance had taken in the meantime.
fn unprotected_write(history: &History, locks: &Locks<'_>, write: &Call) -> Option<Explanation> {
    let time = write.at..write.committed?;
    let work =
        Work { by: &write.by, time, inputs: &write.inputs, transaction: Some(write.transaction) };
    let found = expired(Cause::LockExpired, "lock", takeover(history, locks, &work)?.claim)?;
    Some(Explanation { store: write.operation.product(), ..found })
}

/// Does the same for the records of an input.
fn unprotected_send(
    history: &History,
    locks: &Locks<'_>,
    input: usize,
    until: Instant,
) -> Option<Explanation> {
    let mut written = history
        .batches_of(input)
        .filter(|batch| batch.at <= until && history.logged(batch) == Logged::Readable);
    written.find_map(|batch| {
        let work =
            Work { by: &batch.by, time: batch.at..batch.at, inputs: &[input], transaction: None };
        let Takeover { claim, next } = takeover(history, locks, &work)?;
        // The new owner of a partition repeats the record, however long the lock lasts.
        let mut fetches = history.inputs()[input].fetches.iter();
        let is_redelivery = fetches.any(|fetch| fetch.by == next.by && fetch.at <= next.at);
        expired(Cause::LockExpired, "lock", claim).filter(|_| !is_redelivery)
    })
}

/// A write that a lock should have protected.
struct Work<'a> {
    by: &'a Instance,
    /// From the request until its effect.
    time: Range<Instant>,
    inputs: &'a [usize],
    transaction: Option<u64>,
}

/// The last claim or renewal of a lock, and the claim of another instance after its expiry.
struct Takeover<'a> {
    claim: &'a Call,
    next: &'a Call,
}

fn takeover<'a>(history: &'a History, locks: &Locks<'_>, work: &Work<'_>) -> Option<Takeover<'a>> {
    let mut uses = (history.calls().iter())
        .filter(|call| call.has_effect() && Some(call.transaction) != work.transaction)
        // The claim of an input may become its marker, and is then never deleted.
        .filter(|call| locks.is_used_by(call) || (call.is_conditional && call.has_tokens()));
    let entities = |inputs: &[usize]| {
        BTreeSet::from_iter(inputs.iter().map(|input| history.entity_of(*input).start))
    };
    let mut own = uses.clone().filter(|call| call.by == *work.by && call.at <= work.time.start);
    let claim = own.rfind(|call| {
        let sets_end = call.expiry.is_some() || call.operation.access == Access::Delete;
        let lacks_token = call.inputs.is_empty() || work.inputs.is_empty();
        sets_end && (lacks_token || entities(&call.inputs) == entities(work.inputs))
    })?;
    let unprotected = deadline(claim)?..work.time.end;
    let next = uses.find(|other| {
        let is_rival = other.by != *work.by && has_same_key(claim, other);
        is_rival && unprotected.contains(&other.committed.unwrap_or(other.at))
    })?;
    Some(Takeover { claim, next })
}

fn has_same_key(one: &Call, other: &Call) -> bool {
    one.operation.has_same_object(&other.operation) && one.keys.first() == other.keys.first()
}

fn fix_in_store(store: &StoreKind) -> String {
    let insert_once = store.idioms.insert_once;
    let atomic_update = store.idioms.atomic_update;
    format!(
        "a pause can outlast any expiry, so make the write safe without the lock: write once \
         with {insert_once}, and change a value with {atomic_update}"
    )
}

#[cfg(test)]
mod tests {
    use crate::diagnosis::Cause::{CheckThenAct, LockExpired};
    use crate::diagnosis::Diagnosis;
    use crate::diagnosis::causes::tests::{Example, duplicated};
    use crate::fault::Action::Pause;
    use crate::tests::calls::ignored;
    use crate::tests::races::{diagnose_accounts, same_row, two_copies, wrong_accounts};
    use crate::tests::stores::{LOCK, MARK, PAY, claim, locker, payer};

    pub const EXAMPLES: &[Example] = &[
        duplicated(LockExpired, locker, |app| {
            app.fetch(0..4).call(LOCK, 0..1, claim).fault(Pause).wait(45_000);
            app.start("app#2").fetch(0..4).pay_with_lock(0..4).by("app#1").ok(PAY, 0..1)
        }),
        duplicated(LockExpired, payer, |app| {
            app.fetch(0..4).call(MARK, 0..1, claim).fault(Pause).wait(45_000).start("app#2");
            app.fetch(0..4).call(MARK, 0..4, claim).ok(PAY, 0..4).by("app#1").ok(PAY, 0..1)
        }),
        Example::Other(LockExpired, || sell_seat(31_000)),
        // The lock was not released by its expiry.
        Example::Other(CheckThenAct, || sell_seat(0)),
    ];

    /// Lets another instance wait for the lock of a paused one, and then sell the same seat.
    fn sell_seat(millis: u64) -> Diagnosis {
        let mut app = two_copies();
        app.call(LOCK, 0..1, claim)
            .call("SELECT accounts", 0..1, same_row)
            .fault(Pause)
            .start("app#2");
        for _ in 0..14 {
            app.call(LOCK, 0..1, ignored);
        }
        app.wait(millis).call(LOCK, 0..1, claim).call("SELECT accounts", 1..2, same_row);
        app.call("UPDATE accounts", 1..2, same_row).ok("DELETE redis:lock:*", 0..1);
        app.by("app#1").call("UPDATE accounts", 0..1, same_row);
        diagnose_accounts(&app, &wrong_accounts(&app))
    }

    #[test]
    fn the_attempts_to_take_a_lock_have_one_line() {
        let timeline = sell_seat(31_000).timeline;
        let attempts = timeline.iter().filter(|fact| fact.text.contains("changed nothing"));
        assert_eq!(Vec::from_iter(attempts.map(|fact| fact.times)), [14]);
    }
}
