//! The user-facing API: implement [`Processor`] and act through its [`Context`].

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::hash::{Hash as _, Hasher as _};
use core::ops::Bound;

use bytes::Bytes;
use rustc_hash::FxHasher;

use crate::client::app::format::{Format, Malformed};
use crate::event::{ApplicationNote, MalformedNote};
use crate::ids::TopicName;
use crate::message::store::{Fence, StoreRequest, StoreResponse};
use crate::op::{ConsumedRecord, SendRecord};
use crate::rng::Rng;
use crate::time::{Duration, Now};

/// The minimum delay before a record is redelivered. With zero, simulated time could stop
/// advancing.
pub const LEAST_DELAY: Duration = Duration::from_millis(1);

/// The state of one input partition.
pub type State = BTreeMap<Bytes, Bytes>;

/// Returns a platform-independent hash of a state. It is the sum of the [`entry_digest`]s, so it
/// can be updated incrementally.
#[must_use]
pub fn digest(state: &State) -> u64 {
    state.iter().fold(0, |sum, (key, value)| sum.wrapping_add(entry_digest(key, value)))
}

/// Returns the hash of one state entry.
#[must_use]
pub fn entry_digest(key: &Bytes, value: &Bytes) -> u64 {
    let mut hasher = FxHasher::default();
    (key, value).hash(&mut hasher);
    hasher.finish()
}

/// The logic that an application applies to each record.
///
/// A processor never blocks. It requests actions through the context and returns. How many times a
/// record is delivered depends on the application's delivery mode. The processor's fields are lost
/// when the process crashes. The state in the context belongs to the record's partition and moves
/// with it.
pub trait Processor: Clone {
    fn process(&mut self, record: &ConsumedRecord, context: &mut Context<'_>);

    /// Called with the external store's response to the [`Context::call`] made for this record.
    fn answered(
        &mut self,
        record: &ConsumedRecord,
        request: &StoreRequest,
        response: &StoreResponse,
        context: &mut Context<'_>,
    ) {
        let _ = (record, request, response);
        context.ack();
    }

    /// Called when partitions are assigned to this process. With a changelog, their state is
    /// restored before their first record is delivered.
    fn assigned(&mut self, partitions: &[(TopicName, i32)]) {
        let _ = partitions;
    }

    /// Called when this process no longer owns these partitions. It has either finished their
    /// records and released them, or lost them to another member. Not called after a crash.
    fn revoked(&mut self, partitions: &[(TopicName, i32)]) {
        let _ = partitions;
    }

    /// Called when the process shuts down, after all started records are finished.
    fn closing(&mut self) {}

    /// Checks the processor's own invariants.
    ///
    /// # Panics
    /// Panics if an invariant is violated, which is a bug in the processor.
    fn check(&self) {}
}

/// The state and actions available to a processor while it processes one record.
#[derive(Debug)]
pub struct Context<'a> {
    pub(super) now: Now,
    pub(super) rng: &'a mut Rng,
    pub(super) state: &'a mut State,
    pub(super) attempt: u32,
    pub(super) client: &'a Arc<str>,
    pub(super) group: &'a Arc<str>,
    pub(super) fence: Option<Fence>,
    pub(super) actions: Actions,
}

/// The actions that the processor requested for one record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Actions {
    pub emitted: Vec<SendRecord>,
    /// The state changes in order, each as a key and its old value.
    pub changed: Vec<(Bytes, Option<Bytes>)>,
    /// The redelivery delay, or `None` if the record is done.
    pub again_after: Option<Duration>,
    pub call: Option<StoreRequest>,
    pub notes: Vec<ApplicationNote>,
}

impl Context<'_> {
    #[must_use]
    pub fn now(&self) -> Now {
        self.now
    }

    #[must_use]
    pub fn rng(&mut self) -> &mut Rng {
        self.rng
    }

    /// Returns how many times this process has already received this record without acknowledging
    /// it.
    #[must_use]
    pub fn attempt(&self) -> u32 {
        self.attempt
    }

    /// Returns the name of the process, which stays the same across restarts.
    #[must_use]
    pub fn client(&self) -> &Arc<str> {
        self.client
    }

    /// Returns the application's consumer group.
    #[must_use]
    pub fn group(&self) -> &Arc<str> {
        self.group
    }

    /// Sends a record. The input record is done only after this one is acknowledged. With
    /// exactly-once delivery, both belong to the same transaction.
    pub fn emit(&mut self, record: SendRecord) {
        self.actions.emitted.push(record);
    }

    /// Returns the records emitted so far for the current input record.
    #[must_use]
    pub fn emitted(&self) -> &[SendRecord] {
        &self.actions.emitted
    }

    /// Decodes the value of a record. If the value is malformed, adds a `Malformed` note and
    /// returns `None`.
    #[must_use]
    pub fn read<T>(&mut self, record: &ConsumedRecord, format: &Format<T>) -> Option<T> {
        match format.decode(record.value.as_ref()) {
            Ok(value) => Some(value),
            Err(Malformed(reason)) => {
                self.note(ApplicationNote::Malformed(MalformedNote {
                    group: Arc::clone(self.group),
                    topic: record.topic.clone(),
                    partition: record.partition,
                    offset: record.offset,
                    format: format.name().into(),
                    reason: reason.into(),
                }));
                None
            }
        }
    }

    /// Returns a value from the state of the record's partition.
    #[must_use]
    pub fn get(&self, key: &[u8]) -> Option<&Bytes> {
        self.state.get(key)
    }

    /// Sets a value in the state of the record's partition. `None` removes the key.
    ///
    /// With exactly-once delivery, the change is part of the transaction and is undone if the
    /// transaction aborts. If there is also a changelog, the next owner of the partition restores
    /// the state from it. Without a changelog, the state is lost after a crash or a rebalance, even
    /// if the same process gets the partition back.
    pub fn set(&mut self, key: Bytes, value: Option<Bytes>) {
        let before = match value {
            Some(value) => self.state.insert(key.clone(), value),
            None => self.state.remove(&key),
        };
        self.actions.changed.push((key, before));
    }

    /// Sends a request to the external store and retries until it receives a response. Processing
    /// of the record then continues in [`Processor::answered`]. All records emitted and state
    /// changes made in the current invocation are discarded.
    ///
    /// The store is not transactional. If a transaction aborts, its records are redelivered and
    /// call the store again, even with exactly-once delivery.
    ///
    /// The application must have a store
    /// ([`AppSetup::store`](crate::client::app::AppSetup::store)). In a scenario, set `store =
    /// true` in the `[[app]]` table.
    pub fn call(&mut self, request: StoreRequest) {
        self.actions.call = Some(request);
    }

    /// Returns the fencing token to send with each write to the external store. The store rejects
    /// it once the partition has a new owner.
    #[must_use]
    pub fn fence(&self) -> Option<Fence> {
        self.fence.clone()
    }

    /// Marks the record as done. This is the default if the processor calls neither this method nor
    /// [`Self::nack`].
    pub fn ack(&mut self) {
        self.actions.again_after = None;
    }

    /// Redelivers the record after `delay`, or after [`LEAST_DELAY`] if that is longer. Records
    /// that are ordered after this one keep waiting. All records emitted and state changes made for
    /// it are discarded.
    pub fn nack(&mut self, delay: Duration) {
        self.actions.again_after = Some(delay.max(LEAST_DELAY));
    }

    /// Ends the processor's invocation and returns the requested actions.
    pub(super) fn conclude(self) -> Actions {
        let Context { state, mut actions, .. } = self;
        if actions.again_after.is_some() {
            actions.call = None;
        }
        if actions.again_after.is_some() || actions.call.is_some() {
            actions.emitted.clear();
            for (key, before) in actions.changed.drain(..).rev() {
                match before {
                    Some(value) => {
                        state.insert(key, value);
                    }
                    None => {
                        state.remove(&key);
                    }
                }
            }
        }
        actions
    }

    /// Returns the processor's request to the external store, if it made one.
    #[must_use]
    pub fn called(&self) -> Option<&StoreRequest> {
        self.actions.call.as_ref()
    }

    /// Returns the redelivery delay, if the processor called [`Self::nack`].
    #[must_use]
    pub fn postponed(&self) -> Option<Duration> {
        self.actions.again_after
    }

    /// Returns the state of the record's partition, in key order.
    pub fn entries(&self) -> impl Iterator<Item = (&Bytes, &Bytes)> {
        self.state.iter()
    }

    /// Returns the state entries whose keys start with `prefix`, in key order.
    pub fn starting_with<'s>(
        &'s self,
        prefix: &'s [u8],
    ) -> impl Iterator<Item = (&'s Bytes, &'s Bytes)> {
        let from = self.state.range::<[u8], _>((Bound::Included(prefix), Bound::Unbounded));
        from.take_while(move |(key, _)| key.starts_with(prefix))
    }

    /// Adds a note for checkers and counters.
    #[doc(hidden)]
    pub fn note(&mut self, note: ApplicationNote) {
        self.actions.notes.push(note);
    }
}
