//! Derives the cases of the class `races` from the data that several handlers use.

use std::collections::BTreeSet;
use std::time::Duration;

use seedlog::message::Api;

use super::calls::{CallGroup, groups};
use super::{Case, Planner, Position, fault_at};
use crate::call::{Access, Call, Operation, Protocol};
use crate::fault::{Action, CallPoint, Fault, OtherHandler, Target, When};
use crate::history::{Destination, History, Trace, names_only_entity};

/// The number of handlers that one fault delays, one after another.
const DELAYS: u64 = 8;
const DELAYS_FOR_TIMERS: u64 = 2;
/// The most points of one process that are essential.
const MAX_ESSENTIAL: usize = 4;
/// The most orders in which a second handler stops too.
const MAX_PAIRS: usize = 16;
const MAX_OCCURRENCE: usize = 2;
/// A delay that waits for a timer outlasts a job that runs every minute. It stays below the default
/// `max.poll.interval.ms`.
const TIMER_TIME: Duration = Duration::from_secs(70);
const MAX_TIMER_TIME: Duration = Duration::from_secs(280);
const REAL_TIMER_TIME: Duration = Duration::from_secs(10);
const MIN_LAG: Duration = Duration::from_secs(6);
/// The most partitions of one topic that lag in turn.
const MAX_PARTITIONS: usize = 2;

/// Returns the fault that delays handlers before a call.
pub fn race_at(call: &Call) -> Fault {
    let target = Target::of(&call.operation);
    Fault {
        call: Some(CallPoint::of(call)),
        attempts: Some(DELAYS),
        ..Fault::new(Action::Race, call.by.process(), When::Before, target)
    }
}

/// A request before which a handler can wait.
struct Point {
    fault: Fault,
    is_essential: bool,
    /// Whether a job that polls uses the same data.
    has_timer: bool,
}

/// Returns whether two operations use the same table, or the same API.
fn is_same_data(one: &Operation, other: &Operation) -> bool {
    one.dependency == other.dependency
        && (one.protocol != Protocol::Store || one.has_same_object(other))
}

/// Returns whether the handlers of other inputs may read or change the row of a call.
fn is_shared(history: &History, call: &Call) -> bool {
    let [first, others @ ..] = &call.inputs[..] else { return true };
    let topic = |input: &usize| &history.inputs()[*input].partition.topic;
    let is_of_entity = names_only_entity(&call.sent, *first) || history.entity_of(*first).len() > 1;
    call.operation.access != Access::Insert
        && (is_of_entity || others.iter().any(|other| topic(other) != topic(first)))
}

/// Returns whether one of some calls follows another call of the same handler.
fn follows(group: &CallGroup<'_>, earlier: &CallGroup<'_>) -> bool {
    let last = group.calls[group.calls.len() - 1];
    earlier.calls.iter().any(|call| {
        call.at < last.at
            && (call.transaction == last.transaction
                || (call.by == last.by && !call.inputs.is_empty() && call.inputs == last.inputs))
    })
}

impl Planner<'_> {
    /// Returns the calls that use data which is shared, and which the application changes.
    fn contended_calls(&self) -> Vec<CallGroup<'_>> {
        let history = &self.baseline.history;
        let mut all = groups(history.calls_since_first_input());
        all.retain(|group| {
            let first = group.calls[0];
            !group.is_bookkeeping(self.baseline)
                && first.replication.is_none()
                && first.occurrence <= MAX_OCCURRENCE
        });
        let operations = |is_chosen: &dyn Fn(&Call) -> bool| {
            let calls = all.iter().flat_map(|group| &group.calls).filter(|call| is_chosen(call));
            BTreeSet::from_iter(calls.map(|call| call.operation.clone()))
        };
        let mut shared = operations(&|call| {
            is_shared(history, call)
                && (call.is_read() || call.operation.protocol == Protocol::Store)
        });
        shared.extend(history.database.empty_polls.iter().cloned());
        let changes = operations(&|call| !call.is_read());
        all.retain(|group| {
            let has_same_data = |other: &Operation| is_same_data(&group.calls[0].operation, other);
            shared.iter().any(has_same_data) && changes.iter().any(has_same_data)
        });
        all
    }

    /// Returns whether a job looks for work in the data of an operation.
    fn is_polled(&self, operation: &Operation, contended: &[CallGroup<'_>]) -> bool {
        let polls = (contended.iter().flat_map(|group| &group.calls))
            .filter(|call| call.returned.first().is_some_and(|input| call.has_polled(*input)));
        let mut polls =
            polls.map(|call| &call.operation).chain(&self.baseline.history.database.empty_polls);
        polls.any(|poll| is_same_data(operation, poll))
    }

    /// Returns whether a handler reads shared data last, and then sends what may depend on it.
    fn precedes_output(&self, group: &CallGroup<'_>, contended: &[CallGroup<'_>]) -> bool {
        let history = &self.baseline.history;
        let read = group.calls[group.calls.len() - 1];
        let mut later =
            history.calls().iter().filter(|call| call.by == read.by && call.at > read.at);
        let next = later.next();
        let is_contended =
            |call: &Call| contended.iter().any(|group| group.point.has_operation_of(call));
        let mut sends =
            history.batches.iter().filter(|batch| batch.by == read.by && batch.at > read.at);
        let is_send_next = sends.any(|batch| next.is_none_or(|next| batch.at < next.at));
        let is_request_next = next.is_some_and(|next| {
            next.operation.protocol != Protocol::Store && !next.is_read() && !is_contended(next)
        });
        read.is_read() && !read.locks_rows && (is_send_next || is_request_next)
    }

    /// Returns the requests that use shared data and follow another that does. A delay anywhere
    /// else gives an order that one of these gives too.
    fn race_points(&self) -> Vec<Point> {
        let contended = self.contended_calls();
        let has_reads = contended.iter().any(|group| group.calls[0].is_read());
        let mut statements = Vec::new();
        let mut others = Vec::new();
        let mut transactions = BTreeSet::new();
        for group in &contended {
            let first = group.calls[0];
            let mut own = (contended.iter())
                .filter(|other| other.process == group.process && other.point != group.point);
            let is_second = own.any(|other| {
                follows(group, other) || (other.calls[0].is_read() && !first.is_read())
            });
            let has_timer = self.is_polled(&first.operation, &contended);
            let is_essential = !first.is_read() && group.is_recurring(self.baseline);
            if is_second {
                statements.push(Point { fault: race_at(first), is_essential, has_timer });
            }
            if self.precedes_output(group, &contended) {
                let fault = Fault { when: When::After, ..race_at(first) };
                let is_essential = group.is_recurring(self.baseline);
                others.push(Point { fault, is_essential, has_timer: false });
            }
            let numbers = BTreeSet::from_iter(group.calls.iter().map(|call| call.transaction));
            if has_reads
                && !first.is_read()
                && first.is_in_transaction
                && transactions.insert(numbers)
            {
                let fault = Fault { request: Target::SqlCommit, ..race_at(first) };
                others.push(Point { fault, is_essential, has_timer: false });
            }
        }
        statements.extend(others);
        statements
    }

    /// Returns the fault that starts a second instance, if a process needs and allows that.
    fn second_instance(&self, process: &str) -> Option<Fault> {
        let history = &self.baseline.history;
        let is_server = history.server.as_ref().is_some_and(|server| server.process == process);
        let shares_work =
            history.is_member(process) || (is_server && !history.is_consumer(process));
        (shares_work
            && self.baseline.instance_count(process) == 1
            && self.actions.contains(&Action::Join))
        .then(|| Fault::without_request(Action::Join, process))
    }

    fn race_case(&self, race: Fault, is_essential: bool) -> Case {
        // Without new entities, only the first inputs may meet a balance that is not used up.
        let has_entities = self.baseline.history.steps.exist();
        let position = if has_entities { Position::Middle } else { Position::First };
        let faults = self.second_instance(&race.process).into_iter().chain([race]).collect();
        Case::new(faults, position, is_essential)
    }

    /// Returns the cases that delay one handler, and then those that delay two.
    pub(super) fn races(&self, omitted: &mut Vec<String>) -> Vec<Case> {
        let mut points = self.race_points();
        let overlaps_steps = self.baseline.history.steps.exist()
            && !self.depends_on_order()
            && !self.late_inputs(&mut Vec::new()).is_empty();
        points.iter_mut().for_each(|point| point.fault.overlaps_steps = overlaps_steps);
        if points.is_empty() && !self.main_calls.is_empty() {
            omitted.push(
                "races, because no handler was seen to use shared data in two requests".into(),
            );
        }
        let wait = self.baseline.history.steps.wait;
        let timer_time = if self.is_simulated() {
            (TIMER_TIME + wait).min(MAX_TIMER_TIME)
        } else {
            REAL_TIMER_TIME
        };
        let mut cases = Vec::new();
        let mut for_timers = Vec::new();
        for (index, Point { fault, is_essential, has_timer }) in points.iter().enumerate() {
            let earlier = (points[..index].iter())
                .filter(|point| point.is_essential && point.fault.process == fault.process);
            let is_essential = *is_essential && earlier.count() < MAX_ESSENTIAL;
            cases.push(self.race_case(fault.clone(), is_essential));
            if fault.request != Target::SqlCommit {
                let seconds = Some(timer_time.as_secs());
                let long = Fault { seconds, attempts: Some(DELAYS_FOR_TIMERS), ..fault.clone() };
                let has_timer = *has_timer || !wait.is_zero();
                for_timers
                    .push(self.race_case(long, is_essential && has_timer && self.is_simulated()));
            }
        }
        let pairs = points.iter().flat_map(|first| {
            points.iter().filter(|second| second.fault.when == When::Before).filter_map(|second| {
                let Fault { process, request, call, .. } = second.fault.clone();
                let other = Some(OtherHandler { process, request, call: call? }.into());
                Some(Fault { other, ..first.fault.clone() })
            })
        });
        cases.extend(pairs.take(MAX_PAIRS).map(|fault| self.race_case(fault, false)));
        cases.extend(for_timers);
        cases
    }

    fn depends_on_order(&self) -> bool {
        self.baseline.has_windows() || self.baseline.content.is_stateful()
    }

    /// Returns the cases in which the records of one topic or partition come late.
    pub(super) fn lags(&self, omitted: &mut Vec<String>) -> Vec<Case> {
        let timing = self.baseline.timing;
        let seconds = Some((MIN_LAG + timing.gap + timing.commit_delay * 2).as_secs());
        let mut faults = self.late_inputs(omitted);
        faults.extend(self.late_fetches());
        if !faults.is_empty() && self.depends_on_order() {
            omitted.push("lag, because windows and running totals depend on the order".into());
            return Vec::new();
        }
        let case = |fault| Case::new(vec![Fault { seconds, ..fault }], Position::Middle, true);
        faults.into_iter().map(case).collect()
    }

    /// Returns a lag for each input topic or partition that another input can overtake.
    fn late_inputs(&self, omitted: &mut Vec<String>) -> Vec<Fault> {
        let history = &self.baseline.history;
        let Some(lag) = self.at_receiver(Action::Lag) else { return Vec::new() };
        let mut faults = BTreeSet::new();
        let mut with_replies = BTreeSet::new();
        for input in 1..self.baseline.count() {
            let [earlier, later] = &history.inputs()[input - 1..=input] else { continue };
            let topic = &earlier.partition.topic;
            let is_same_topic = *topic == later.partition.topic;
            let is_next = if history.steps.exist() {
                history.entity_of(input).start < input && history.copies_of(input).start == input
            } else {
                !is_same_topic
            };
            if !is_next
                || earlier.partition == later.partition
                || earlier.submission.is_some()
                || later.submission.is_some()
            {
                continue;
            } else if history.steps.exist() && may_be_reply(earlier, later) {
                with_replies.insert(topic.to_string());
            }
            let partition = is_same_topic.then_some(earlier.partition.index);
            if partition.is_none_or(|index| {
                usize::try_from(index).is_ok_and(|index| index < MAX_PARTITIONS)
            }) {
                faults.insert(Fault { topic: Some(topic.to_string()), partition, ..lag.clone() });
            }
        }
        faults.retain(|fault| {
            !fault.topic.as_ref().is_some_and(|topic| with_replies.contains(topic))
        });
        omitted.extend(with_replies.iter().map(|topic| {
            format!("a lag of {topic}, because the next step may be a reply to an output for it")
        }));
        faults.into_iter().collect()
    }

    /// Returns a lag for each topic of a process that also reads another, if the application writes
    /// one of them.
    fn late_fetches(&self) -> Vec<Fault> {
        let history = &self.baseline.history;
        let mut faults = Vec::new();
        for process in self.processes() {
            let mut fetches = self.steady_requests(process, Api::Fetch);
            fetches
                .retain(|kind| kind.topic.as_ref().is_some_and(|topic| history.has_tokens(topic)));
            let mut topics = fetches.iter().filter_map(|kind| kind.topic.as_ref());
            let has_other_writer = topics.any(|topic| {
                let mut batches = history.batches.iter();
                batches.any(|batch| batch.to.topic == *topic && batch.by.process() != process)
            });
            if fetches.len() > 1 && has_other_writer {
                faults.extend(fetches.iter().map(|kind| fault_at(kind, Action::Lag, When::After)));
            }
        }
        faults
    }
}

/// Returns whether the application had told another system of one input before the next was sent.
pub fn may_be_reply(earlier: &Trace, later: &Trace) -> bool {
    let routes = earlier.rows.iter().filter(|(place, _)| matches!(place, Destination::Route(_)));
    let calls = routes.flat_map(|(_, rows)| rows.seen.iter().copied());
    earlier.outputs().map(|record| record.at).chain(calls).any(|at| at <= later.written)
}
