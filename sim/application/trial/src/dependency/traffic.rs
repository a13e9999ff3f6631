//! What the connections of one trial share.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use seedlog::time::Instant;
use seedlog_clock::Clock;

use super::CommitGate;
use super::request::Identity;
use super::rules::Rules;
use super::safety::Unsafe;
pub use crate::call::Usage;
use crate::call::{Call, Operation};
use crate::diagnosis::SentRequest;
use crate::event::{Event, EventKind};
use crate::fault::CallPoint;
use crate::history::{Fields, Name};
use crate::instance::Instance;
use crate::process::lock;

/// A client may reconnect without any delay.
const MAX_EVENTS: usize = 10_000;

/// The requests to one route that have succeeded.
#[derive(Default)]
struct Accepted {
    /// The fingerprint of the first request with each idempotency key.
    keys: BTreeMap<u64, u64>,
    /// The fingerprints of the idempotent requests, by their inputs.
    idempotent: BTreeMap<Vec<usize>, BTreeSet<u64>>,
}

impl Accepted {
    /// Adds a request. Returns whether it is new, if the server can tell.
    fn insert(&mut self, call: &Call, identity: Identity) -> Option<bool> {
        if let Some(key) = call.idempotency_key {
            if self.keys.contains_key(&key) {
                return Some(false);
            }
            self.keys.insert(key, identity.fingerprint);
        }
        if !identity.is_idempotent {
            return call.idempotency_key.map(|_| true);
        }
        Some(self.idempotent.entry(call.inputs.clone()).or_default().insert(identity.fingerprint))
    }
}

/// An operation of an instance for one input.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Subject {
    input: usize,
    instance: Instance,
    operation: Operation,
}

#[derive(Clone)]
pub struct HeldCall {
    pub by: Instance,
    /// The thread that has sent it.
    pub thread: Option<i32>,
}

#[derive(Default)]
pub struct State {
    pub usage: BTreeMap<Name, Usage>,
    /// The stores that a command such as `--check` has read.
    pub read_by_command: BTreeSet<Name>,
    pub empty_polls: BTreeSet<Operation>,
    /// The calls that are new or have changed, by their index in the history.
    pub changed: BTreeMap<usize, Call>,
    /// The number of requests with tokens that wait for their server.
    pub in_flight: usize,
    pub problems: BTreeSet<String>,
    /// The calls that the active rules name, by rule.
    pub points: BTreeMap<String, CallPoint>,
    /// The first statement that a proxy has refused.
    pub refusal: Option<Unsafe>,
    /// The call at which the trial ends with a thread dump, and whether it has been sent.
    pub awaited: Option<SentRequest>,
    pub held: Option<HeldCall>,
    pub max_connections: usize,
    /// The events that the history does not have yet.
    pub events: Vec<Event>,
    event_count: usize,
    pub connections: usize,
    pub calls: usize,
    transactions: u64,
    occurrences: BTreeMap<Subject, usize>,
    accepted: BTreeMap<Operation, Accepted>,
    /// The distinct values of the recorded calls, which retries and polls repeat many times.
    fields: BTreeSet<Arc<Fields>>,
}

impl State {
    /// Sets the occurrence of a new call, and its transaction, which is a new one by default.
    pub fn number(&mut self, call: &mut Call, transaction: Option<u64>) {
        self.transactions += 1;
        call.transaction = transaction.unwrap_or(self.transactions);
        if let Some(&input) = call.inputs.last().filter(|_| !call.is_nested) {
            let subject =
                Subject { input, instance: call.by.clone(), operation: call.operation.clone() };
            let count = self.occurrences.entry(subject);
            call.occurrence = *count.and_modify(|count| *count += 1).or_insert(1);
        }
    }

    /// Adds an HTTP call that has succeeded. Returns whether it is new, if the server can tell.
    pub fn accept(&mut self, call: &Call, identity: Identity) -> Option<bool> {
        self.accepted.entry(call.operation.clone()).or_default().insert(call, identity)
    }

    pub fn deduplicate(&mut self, fields: &mut Arc<Fields>) {
        // A call is published several times, and is shared after the first.
        if Arc::strong_count(fields) > 1 {
            return;
        }
        match self.fields.get(fields) {
            Some(known) => *fields = known.clone(),
            None => _ = self.fields.insert(fields.clone()),
        }
    }

    pub fn has_key_conflict(&self, call: &Call, identity: Identity) -> bool {
        let accepted = self.accepted.get(&call.operation);
        let first = call.idempotency_key.and_then(|key| accepted?.keys.get(&key));
        first.is_some_and(|first| *first != identity.fingerprint)
    }
}

/// What all connections of a trial share.
pub struct Traffic {
    pub rules: Rules,
    pub gate: CommitGate,
    pub clock: Clock,
    state: Mutex<State>,
    /// The same moment on the cluster's clock and on the trial's.
    origin: Instant,
    created: std::time::Instant,
}

impl Traffic {
    pub fn new(clock: &Clock, time_of: impl Fn(std::time::Instant) -> Instant) -> Traffic {
        let created = clock.now();
        Traffic {
            rules: Rules::default(),
            gate: CommitGate::default(),
            clock: clock.clone(),
            state: Mutex::default(),
            origin: time_of(created),
            created,
        }
    }

    pub fn now(&self) -> Instant {
        self.origin + self.clock.now().duration_since(self.created)
    }

    pub fn add_event(&self, instance: &Instance, kind: EventKind) {
        let mut state = self.lock();
        if state.event_count < MAX_EVENTS {
            state.event_count += 1;
            state.events.push(Event { at: self.now(), instance: instance.clone(), kind });
        }
    }

    pub fn lock(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }
}
