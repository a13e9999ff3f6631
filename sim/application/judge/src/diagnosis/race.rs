//! Finds two handlers that have interleaved, and shows them side by side.

use std::collections::BTreeMap;

use seedlog::collections::CompactSort as _;
use seedlog::time::Instant;

use super::entity::Entity;
use super::symptoms::Symptoms;
use super::{Cause, Evidence, Explanation, SentRequest};
use crate::call::{Call, Protocol};
use crate::fault::{Action, Fault};
use crate::history::{Event, History, Name, names_only_entity};
use crate::instance::Instance;
use crate::plan::race_at;
use crate::tokens::token;

/// The most calls of an instance between a read and a write that rests on it.
const MAX_CALLS_AFTER_READ: usize = 1_000;

/// The most calls after a race fault in which the handlers of one instance are compared.
const MAX_CALLS_AFTER_FAULT: usize = 500;

/// The most calls that are shown for each handler.
const MAX_SHOWN_CALLS: usize = 6;

/// A write that rests on a read of something that another handler has changed in between.
#[derive(Clone, Copy)]
pub struct Race<'a> {
    pub read: &'a Call,
    pub other: &'a Call,
    pub write: &'a Call,
}

/// The requests of two handlers in the order in which they took effect.
#[derive(Clone, Debug)]
pub struct Interleaving {
    pub handlers: [String; 2],
    pub requests: Vec<HandlerRequest>,
    /// The fault that brings this order about.
    pub fault: Fault,
    pub has_two_instances: bool,
    /// The read, the other write and the write, as lines of a timeline.
    pub(super) facts: Vec<super::Fact>,
    /// The read, the write and the other write.
    pub(super) decisive: [SentRequest; 3],
    /// An input of the handler that has made that read.
    pub(super) input: Option<usize>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HandlerRequest {
    at: Instant,
    /// An index of `handlers`.
    pub handler: usize,
    pub text: String,
    /// It is `None` for a commit.
    pub request: Option<SentRequest>,
}

/// Returns the write that rests on a read, among the later calls of its instance.
fn write_after<'a>(read: &Call, later: &[&'a Call], table: Option<&Name>) -> Option<&'a Call> {
    // What the instance did until it read that row again, or checked another input.
    let mut later = later.iter().copied().take(MAX_CALLS_AFTER_READ).take_while(|call| {
        !(call.is_read() && read.has_same_row(call))
            && (read.inputs.is_empty() || call.operation != read.operation)
    });
    later.find(|call| {
        let changes_table =
            call.has_effect() && table.is_none_or(|table| call.operation.is_on_table(table));
        let rests_on_read = !read.inputs.is_empty() || (call.overwrites && read.has_same_row(call));
        changes_table && rests_on_read
    })
}

/// Returns the first race whose read and write are among the calls of one instance, and whose other
/// write is by another instance.
fn first_race<'a>(
    history: &'a History,
    own: &[&'a Call],
    table: Option<&Name>,
) -> Option<Race<'a>> {
    let mut others: Vec<&Call> =
        history.calls().iter().filter(|call| call.by != own[0].by && call.has_effect()).collect();
    others.compact_sort_by_key(|call| call.committed);
    let longest = others.iter().filter_map(|call| Some(call.committed?.since(call.at))).max()?;
    own.iter().enumerate().find_map(|(index, &read)| {
        if !read.is_read() || read.operation.protocol != Protocol::Store {
            return None;
        }
        let write = write_after(read, &own[index + 1..], table)?;
        let until = Some(write.executed? + longest);
        let first = others.partition_point(|call| call.committed <= read.executed);
        let mut between = others[first..].iter().take_while(|call| call.committed <= until);
        let other =
            *between.find(|call| call.executed < write.executed && read.has_same_row(call))?;
        Some(Race { read, other, write })
    })
}

/// Returns whether a write may change what a read has returned. For an API, the paths may
/// differ, so the inputs are compared instead.
fn may_depend_on(read: &Call, write: &Call) -> bool {
    if read.operation.protocol == Protocol::Store {
        return read.may_conflict_with(write);
    }
    read.operation.dependency == write.operation.dependency
        && read.inputs.iter().any(|input| write.inputs.contains(input))
}

/// Returns the last read without a lock, by the handler of `write`, of what `other` writes.
fn read_before<'a>(calls: &[&'a Call], write: &Call, other: &Call) -> Option<&'a Call> {
    let reads = calls.iter().copied().filter(|read| {
        let is_own_earlier_read = read.is_read() && read.by == write.by && read.at <= write.at;
        is_own_earlier_read && read.transaction != other.transaction && may_depend_on(read, other)
    });
    reads
        .max_by_key(|read| (read.transaction == write.transaction, read.at))
        .filter(|read| !read.locks_rows && read.executed.is_some())
}

/// Finds two handlers of which each has read what the other writes, before that was committed.
fn mutual_race<'a>(calls: &[&'a Call], is_relevant: impl Fn(&Call) -> bool) -> Option<Race<'a>> {
    let writes = calls.iter().copied().filter(|call| call.has_effect());
    let races = writes.clone().filter(|write| is_relevant(write)).flat_map(|write| {
        let earlier = writes.clone().filter(move |other| {
            other.transaction != write.transaction && other.committed < write.committed
        });
        earlier.filter_map(move |other| {
            let read = read_before(calls, write, other)?;
            let mut first = read_before(calls, other, write)?;
            // Without transactions, nothing tells which thread of an instance has made which read.
            let has_two_handlers =
                write.operation == other.operation && write.inputs != other.inputs;
            if has_two_handlers && std::ptr::eq(first, read) && !read.is_in_transaction {
                let earlier =
                    Vec::from_iter(calls.iter().copied().filter(|call| call.at < read.at));
                first = read_before(&earlier, other, write)
                    .filter(|first| first.received == read.received)?;
            }
            // On a busy machine, the response to a read can be recorded after a later commit.
            let has_same_result = !read.received.is_empty() && read.received == first.received;
            let is_stale = read.executed <= other.committed
                || (Some(read.at) <= other.committed && has_same_result);
            (is_stale && first.transaction != read.transaction).then_some(Race {
                read,
                other,
                write,
            })
        })
    });
    races.min_by_key(|race| !race.write.has_same_row(race.other))
}

impl<'a> Race<'a> {
    /// Returns the calls of the handler that has made a write, from its read on.
    fn handler(history: &'a History, read: Option<&'a Call>, write: &Call) -> Vec<&'a Call> {
        let is_own = |call: &&Call| {
            call.executed.is_some()
                && (call.transaction == write.transaction
                    || read.is_some_and(|read| call.transaction == read.transaction))
        };
        let mut calls = Vec::from_iter(history.calls().iter().filter(is_own));
        if calls.len() > MAX_SHOWN_CALLS {
            calls.retain(|call| {
                std::ptr::eq(*call, write) || read.is_some_and(|read| std::ptr::eq(*call, read))
            });
        }
        calls
    }

    fn interleaving(self, history: &'a History) -> Interleaving {
        let Race { read, other, write } = self;
        let others = history.calls().iter().filter(|call| call.transaction != read.transaction);
        let other_read = read_before(&Vec::from_iter(others), other, write);
        let calls =
            [Race::handler(history, Some(read), write), Race::handler(history, other_read, other)];
        let mut requests = Vec::new();
        for (handler, calls) in calls.iter().enumerate() {
            requests.extend(calls.iter().map(|call| HandlerRequest {
                at: call.executed.unwrap_or(call.at),
                handler,
                text: call.operation.to_string(),
                request: Some(SentRequest::of_call(call)),
            }));
            let last = calls.iter().rfind(|call| call.has_effect() && call.is_in_transaction);
            let committed = last.and_then(|call| call.committed);
            requests.extend(committed.map(|at| HandlerRequest {
                at,
                handler,
                text: "COMMIT".into(),
                request: None,
            }));
        }
        requests.compact_sort_by_key(|request| request.at);
        let inputs =
            calls[0].iter().flat_map(|call| call.inputs.iter().map(move |input| (call, *input)));
        let input = inputs.min_by_key(|(call, input)| names_only_entity(&call.sent, *input));
        Interleaving {
            input: input.map(|(_, input)| input),
            decisive: [read, write, other].map(SentRequest::of_call),
            handlers: calls.map(|calls| describe_handler(&calls)),
            requests,
            fault: race_at(write),
            has_two_instances: write.by != other.by,
            facts: super::calls::of_race(&self),
        }
    }

    pub(super) fn explain(self, history: &'a History, cause: Cause) -> Explanation {
        let interleaving = Some(self.interleaving(history).into());
        Explanation { interleaving, ..Explanation::at_call(cause, self.write) }
    }
}

/// Names the instance of some calls, and their input if they have only one.
fn describe_handler(calls: &[&Call]) -> String {
    let Some(by) = calls.first().map(|call| &call.by) else { return String::new() };
    let mut inputs = calls.iter().flat_map(|call| {
        call.inputs.iter().filter(|input| !names_only_entity(&call.sent, **input))
    });
    match inputs.next() {
        Some(first) if inputs.all(|input| input == first) => {
            format!("{by}, input {}", token(*first))
        }
        Some(_) | None => by.to_string(),
    }
}

impl<'a> Entity<'a> {
    /// Looks for two handlers that have read the same data before either has committed its change.
    pub fn race_symptoms(&self, is_relevant: impl Fn(&Call) -> bool) -> Symptoms<'a> {
        let race = mutual_race(&self.calls, is_relevant);
        let stale_check = if race.is_none() { self.stale_check() } else { None };
        Symptoms { race, stale_check, ..Symptoms::of(self.history) }
    }

    /// Finds a write that changed nothing, because another handler had changed its row since it
    /// was read. That is a race only if both handlers are known to have succeeded.
    pub fn ignored_conflict(&self, is_relevant: impl Fn(&Call) -> bool) -> Option<Race<'a>> {
        let writes = self.calls.iter().copied().filter(|call| !call.is_read() && is_relevant(call));
        writes.clone().filter(|write| !write.has_effect()).find_map(|write| {
            writes.clone().filter(|other| other.has_effect()).find_map(|other| {
                let read = read_before(&self.calls, write, other)?;
                let is_between =
                    Some(read.at) <= other.committed && Some(other.at) < write.executed;
                let has_own_read =
                    read_before(&self.calls, other, write)?.transaction != read.transaction;
                (is_between && has_own_read).then_some(Race { read, other, write })
            })
        })
    }

    /// Finds a write that a race fault has delayed while another handler changed what it rests on.
    /// The write itself may have had no effect, if its handler has acted with another request.
    fn stale_check(&self) -> Option<Race<'a>> {
        let mut delayed = self.calls.iter().filter(|call| {
            let faults = self.history.events_of_round_at(call.at).filter_map(Event::fault);
            let mut points = faults
                .filter(|fault| fault.action == Action::Race)
                .filter_map(|fault| fault.call.as_ref());
            !call.is_read() && points.any(|point| point.has_operation_of(call))
        });
        delayed.find_map(|&write| {
            let delay = write.at..write.executed.unwrap_or(Instant::FAR);
            let mut others = self.calls.iter().filter(|other| {
                other.has_effect()
                    && delay.contains(&other.at)
                    && other.transaction != write.transaction
            });
            others.find_map(|&other| {
                Some(Race { read: read_before(&self.calls, write, other)?, other, write })
            })
        })
    }
}

impl<'a> Evidence<'a> {
    /// Returns a lost update in a table, or in any table.
    pub(super) fn race(&self, table: Option<&Name>) -> Option<Race<'a>> {
        let mut by_instance: BTreeMap<&Instance, Vec<&Call>> = BTreeMap::new();
        for call in self.history.calls().iter().filter(|call| !self.locks.is_used_by(call)) {
            by_instance.entry(&call.by).or_default().push(call);
        }
        let races = by_instance.values().filter_map(|own| first_race(self.history, own, table));
        let between_instances = races.min_by_key(|race| race.read.at);
        between_instances.or_else(|| {
            self.race_after_fault(table)
                .filter(|race| race.write.overwrites && race.write.has_same_row(race.other))
        })
    }

    /// Returns a race at a write that the last race fault has delayed. Its handlers may be in one
    /// instance.
    pub(super) fn race_after_fault(&self, table: Option<&Name>) -> Option<Race<'a>> {
        let (at, fault) =
            self.faults(None).filter(|(_, fault)| fault.action == Action::Race).last()?;
        let point = fault.call.as_ref()?;
        let since = self.history.round_start(at);
        let calls = (self.history.calls().iter())
            .filter(|call| call.at >= since && !self.locks.is_used_by(call));
        mutual_race(&Vec::from_iter(calls.take(MAX_CALLS_AFTER_FAULT)), |write| {
            point.has_operation_of(write)
                && table.is_none_or(|table| write.operation.is_on_table(table))
        })
    }

    /// Explains a failed check by the race that a fault has brought about.
    pub(super) fn explain_race_after_fault(&self) -> Option<Explanation> {
        Symptoms { race: self.race_after_fault(None), ..self.symptoms() }.explain()
    }
}
