//! The conditions of the causes that lie in a lock, or in a marker that expires.

use std::collections::BTreeSet;
use std::ops::Range;

use seedlog::time::Instant;

use super::entity::Entity;
use super::{Cause, Evidence, Explanation};
use crate::call::{Access, Call};
use crate::expiry::Locks;
use crate::history::{Destination, History, Logged, describe_duration};
use crate::instance::Instance;

/// Returns when what a call has written expires at the earliest.
fn deadline(call: &Call) -> Option<Instant> {
    Some(call.at + call.expiry?).filter(|_| call.has_effect())
}

fn has_same_key(one: &Call, other: &Call) -> bool {
    one.operation.has_same_object(&other.operation) && one.keys.first() == other.keys.first()
}

/// Explains a violation by the expiry of what a call has written.
fn expired(cause: Cause, noun: &str, write: &Call) -> Option<Explanation> {
    let text = format!(
        "the {noun} of {} in {} expired after {}",
        write.by,
        write.operation.local_object(),
        describe_duration(write.expiry?)
    );
    Some(Explanation::new(cause, &write.by).with_fact(deadline(write)?, text))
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
    let mut uses = (history.calls.iter())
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
        let mut fetches = history.inputs[input].fetches.iter();
        let is_redelivery = fetches.any(|fetch| fetch.by == next.by && fetch.at <= next.at);
        expired(Cause::LockExpired, "lock", claim).filter(|_| !is_redelivery)
    })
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

impl Entity<'_> {
    pub fn with_expired_lock(
        &self,
        race: Option<Explanation>,
        until: Instant,
    ) -> Option<Explanation> {
        let lock = unprotected_output(self, until);
        match race {
            Some(race) => Some(race.narrowed_to(lock)),
            None => lock,
        }
    }
}

impl Evidence<'_> {
    pub(super) fn explain_expired_lock(&self, write: &Call) -> Option<Explanation> {
        unprotected_write(self.history, self.locks, write)
    }

    /// Explains repeated work by a check for an input that came after its marker had expired.
    pub(super) fn explain_expired_marker(
        &self,
        input: usize,
        output: &Destination,
    ) -> Option<Explanation> {
        let calls: Vec<&Call> = (self.history.calls_of(input))
            .filter(|call| !self.locks.is_used_by(call) && !output.is_written_by(call))
            .collect();
        calls.iter().enumerate().find_map(|(index, check)| {
            let is_absent = if check.is_read() {
                check.rows == Some(0) && check.failure.is_none()
            } else {
                // The condition in a script is not visible.
                (check.is_conditional || check.is_nested) && check.has_effect()
            };
            let marker = calls[..index].iter().rfind(|call| {
                call.has_effect()
                    && call.operation.has_same_object(&check.operation)
                    && call.transaction != check.transaction
                    && (call.operation.access != Access::Write || call.expiry.is_some())
            })?;
            let is_explained =
                is_absent && deadline(marker)? <= check.executed? && !self.is_cached(input, marker);
            expired(Cause::MarkerExpired, "marker", marker).filter(|_| is_explained)
        })
    }

    /// Returns whether a write keeps the result of a lookup. Its expiry only repeats the lookup.
    fn is_cached(&self, input: usize, write: &Call) -> bool {
        let mut earlier = self.history.calls_of(input).filter(|call| call.at < write.at);
        let previous = earlier
            .rfind(|call| call.is_read() || !call.operation.has_same_object(&write.operation));
        !write.is_conditional
            && previous.is_some_and(|call| {
                call.is_read() && !call.operation.has_same_object(&write.operation)
            })
    }

    /// Explains an input whose last call before it was given up found its lock taken.
    pub(super) fn explain_taken_lock(&self, input: usize, last: &Call) -> Option<Explanation> {
        let claim = self.baseline_calls(input).find(|call| self.locks.is_used_by(call))?;
        let is_refused = last.operation == claim.operation
            && last.rows == Some(0)
            && last.failure.as_ref().is_none_or(|failure| failure.error.is_unique_violation());
        let mut earlier = self.history.calls_of(input).filter(|call| call.at < last.at);
        let holder = earlier.rfind(|call| self.locks.is_used_by(call) && call.has_effect())?;
        let is_held = holder.operation.access != Access::Delete
            && deadline(holder).is_none_or(|at| at > last.at);
        (is_refused && is_held && !self.was_interrupted(&last.by))
            .then(|| Explanation::new(Cause::SkippedWhileLocked, &last.by))
    }
}
