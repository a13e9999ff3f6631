//! Takes each entity through its steps. A step follows the delivery of the one before it.
//!
//! The copies of a step are sent together, except in the runs that show what is normal.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use seedlog::time::Instant;

use super::Action;
use super::app::App;
use crate::history::{
    Observation, Record, StepEvent, StepResult, Submission, Trace, describe_duration,
};
use crate::inputs::{Captures, Input, StepId, entity_number};
use crate::plan::may_be_reply;
use crate::source::{StepDone, Task};
use crate::spec::{EntityStep, StepAction};
use crate::trial::Fatal;

/// The time for a handler that commits first, if none of its writes has been seen.
const HANDLER_TIME: Duration = Duration::from_millis(200);
/// The idle time after which a fetched record counts as delivered without a commit. The longer one
/// applies if the application usually commits, and outlasts the usual intervals.
const DELIVERY_TIME: Duration = Duration::from_secs(6);
const COMMIT_TIME: Duration = Duration::from_secs(70);
/// How long a producer waits before it appends the next record of an entity to the same partition.
const SAME_PARTITION_TIME: Duration = Duration::from_secs(1);
/// The idle time before the next copy in a run without faults, because a handler may go on after
/// its commit or its response. The longer one applies until a copy has written something.
const COPY_PAUSE: Duration = Duration::from_millis(400);
const FIRST_WRITE_TIME: Duration = Duration::from_secs(2);
/// Many entities are looked at less often.
const SCAN_TIME_PER_ENTITY: Duration = Duration::from_micros(100);

enum State {
    Ready,
    /// The driver still runs so many copies.
    Running {
        copies: usize,
    },
    Delivering {
        committed_at: Option<Instant>,
    },
    Waiting {
        until: Instant,
    },
}

/// The copies of the current step.
#[derive(Default)]
struct Copies {
    /// The numbers of those that were sent.
    sent: Range<usize>,
    has_succeeded: bool,
    failure: Option<StepEvent>,
}

struct Entity {
    /// The number of its first input.
    first: usize,
    sequence: usize,
    step: usize,
    state: State,
    copies: Copies,
    captures: Captures,
    record_bytes: usize,
}

#[derive(Default)]
pub struct Entities {
    open: BTreeMap<usize, Entity>,
    next_scan: Instant,
    /// Whether any entity is in a `wait` step.
    pub are_waiting: bool,
    /// Whether a race delays a handler, for which a record in another partition need not wait.
    pub may_overlap: bool,
}

impl Entities {
    pub fn on_step_done(&mut self, done: StepDone) {
        let Some(Entity { state: State::Running { copies: running }, copies, captures, .. }) =
            self.open.get_mut(&done.entity)
        else {
            return;
        };
        *running -= 1;
        match done.result {
            Ok(values) if !std::mem::replace(&mut copies.has_succeeded, true) => {
                captures.extend(values)
            }
            Ok(_) => {}
            Err(event) => copies.failure = Some(event),
        }
    }
}

impl<'a> App<'a> {
    /// Begins the entities of some new inputs.
    pub(super) fn begin_entities(
        &mut self,
        inputs: Range<usize>,
        record_bytes: usize,
    ) -> Result<(), Fatal> {
        let mut records = Vec::new();
        for cycle in inputs.step_by(self.inputs.topics()) {
            for (sequence, steps) in self.test.sequences.iter().enumerate() {
                let first = cycle + steps.slots.start;
                self.history.observed.steps.open.insert(first);
                self.advance(
                    Entity {
                        first,
                        sequence,
                        step: 0,
                        state: State::Ready,
                        copies: Copies::default(),
                        captures: Captures::new(),
                        record_bytes,
                    },
                    &mut records,
                )?;
            }
        }
        self.send_with_faults(records)
    }

    pub(super) fn poll_entities(&mut self) -> Result<(), Fatal> {
        self.entities.are_waiting &= !self.entities.open.is_empty();
        if self.entities.open.is_empty() || !self.clock.has_reached(self.entities.next_scan) {
            return Ok(());
        }
        self.entities.next_scan = self.now()
            + SCAN_TIME_PER_ENTITY * u32::try_from(self.entities.open.len()).unwrap_or(0);
        self.entities.are_waiting = false;
        let mut records = Vec::new();
        for entity in std::mem::take(&mut self.entities.open).into_values() {
            self.advance(entity, &mut records)?;
        }
        self.send_with_faults(records)
    }

    /// Returns the current step and the later ones.
    fn steps_of(&self, entity: &Entity) -> &'a [EntityStep] {
        &self.test.sequences[entity.sequence].steps[entity.step..]
    }

    /// Returns the inputs of the current step.
    fn inputs_of(&self, entity: &Entity) -> Range<usize> {
        let cycle = entity.first - entity.first % self.inputs.topics();
        let slots = &self.steps_of(entity)[0].slots;
        cycle + slots.start..cycle + slots.end
    }

    /// Takes an entity as far as it can go now, and keeps it if it has steps left.
    fn advance(&mut self, mut entity: Entity, records: &mut Vec<Input>) -> Result<(), Fatal> {
        while !self.steps_of(&entity).is_empty() {
            let has_next_copy = entity.copies.sent.len() < self.steps_of(&entity)[0].copies;
            let is_done = match &mut entity.state {
                State::Ready => {
                    entity.state = self.begin_step(&mut entity, records)?;
                    continue;
                }
                State::Running { copies: 0 } => {
                    let have_all_failed = !entity.copies.has_succeeded && !has_next_copy;
                    let failure = entity.copies.failure.take();
                    if let Some(event) = failure
                        .filter(|event| have_all_failed || event.result == StepResult::Impossible)
                    {
                        return self.abandon(&entity, event);
                    }
                    entity.state = State::Delivering { committed_at: None };
                    continue;
                }
                State::Running { .. } => false,
                State::Delivering { .. } if has_next_copy => self.is_copy_finished(&entity),
                State::Delivering { .. } => self.is_delivered(&mut entity),
                State::Waiting { until } => {
                    self.entities.are_waiting = true;
                    self.clock.has_reached(*until)
                }
            };
            if !is_done {
                self.entities.open.insert(entity.first, entity);
                return Ok(());
            }
            if !has_next_copy {
                entity.step += 1;
                entity.copies = Copies::default();
            }
            entity.state = State::Ready;
        }
        self.history.observed.steps.open.remove(&entity.first);
        self.history.observed.active = self.now();
        Ok(())
    }

    /// Returns the numbers of the copies to send now, and counts them as sent.
    fn take_copies(&self, entity: &mut Entity) -> Range<usize> {
        let step = &self.steps_of(entity)[0];
        let sent = &mut entity.copies.sent;
        // Copies can differ, so the two runs without faults try both orders for each entity.
        // The first input of a trial is always sent first, because it ends the application's start.
        let cycle = entity.first / self.inputs.topics();
        let is_ascending = cycle == 0 || (cycle + self.trial_number).is_multiple_of(2);
        if self.baseline.is_some() || matches!(step.action, StepAction::Wait(_)) {
            *sent = 0..step.copies;
            sent.clone()
        } else if is_ascending {
            sent.end += 1;
            sent.end - 1..sent.end
        } else {
            *sent = step.copies - sent.len() - 1..step.copies;
            sent.start..sent.start + 1
        }
    }

    /// Begins the current step, or its next copy.
    fn begin_step(
        &mut self,
        entity: &mut Entity,
        records: &mut Vec<Input>,
    ) -> Result<State, Fatal> {
        let step = &self.steps_of(entity)[0];
        let at = self.now();
        let inputs = self.inputs_of(entity);
        // The idle time restarts at the next poll, so that all entities of this one see the same.
        self.history.observed.active = at;
        self.clock.record_progress();
        let copies = self.take_copies(entity);
        for input in inputs.clone().take(copies.end).skip(copies.start) {
            let mut record = self.inputs.get_with(input, &entity.captures)?;
            let key = record.key.as_ref().map(|key| key.escape_ascii().to_string().into());
            self.history.observe(Observation::StepSent {
                input,
                at,
                key,
                partition: record.partition.clone(),
            });
            if let StepAction::Record = step.action {
                record.pad(entity.record_bytes.min(self.inputs.limits.max_batch_bytes / 2));
                records.push(record);
            }
        }
        Ok(match step.action {
            StepAction::Record => State::Delivering { committed_at: None },
            StepAction::Wait(time) => {
                let text = format!(
                    "entity {} began to wait for {}",
                    entity_number(entity.first),
                    describe_duration(time)
                );
                self.history.observed.steps.events.push(StepEvent {
                    at,
                    entity: entity.first,
                    result: StepResult::Done,
                    text,
                });
                State::Waiting { until: at + time }
            }
            StepAction::Request { .. } | StepAction::Sql { .. } | StepAction::Command(_) => {
                for copy in copies.clone() {
                    let id = StepId {
                        sequence: entity.sequence,
                        step: entity.step,
                        copy,
                        entity: entity.first,
                        input: inputs.clone().nth(copy),
                    };
                    self.actions
                        .push(Action::RunStep(Task { id, captures: entity.captures.clone() }));
                }
                self.status.is_sending = true;
                State::Running { copies: copies.len() }
            }
        })
    }

    fn abandon(&mut self, entity: &Entity, event: StepEvent) -> Result<(), Fatal> {
        if event.result == StepResult::Impossible && self.baseline.is_none() {
            return Err(Fatal::Step(event.text));
        }
        for input in self.inputs_of(entity).end..self.history.entity_of(entity.first).end {
            let submission = Submission::Failed(format!("was not sent, because {}", event.text));
            self.history.observe(Observation::Submission { input, submission });
        }
        let steps = &mut self.history.observed.steps;
        steps.open.remove(&entity.first);
        steps.abandoned.insert(entity.first);
        steps.events.push(event);
        Ok(())
    }

    /// Returns the records of an entity that the application must handle before the next step.
    fn unhandled(&self, entity: &Entity, next: &EntityStep) -> Vec<&Record> {
        let history = &self.history;
        // A producer does not wait for the retries of a consumer before it writes the same topic.
        let is_same_topic = next.origin == self.steps_of(entity)[0].origin;
        let records = history.inputs()[entity.first..self.inputs_of(entity).end]
            .iter()
            .flat_map(|trace| &trace.records);
        records
            .filter(|record| {
                let topic = &record.partition.topic;
                let is_read =
                    self.test.is_input(topic) || self.normal().subscriptions.contains(topic);
                is_read
                    && !history.is_record_passed(record)
                    && (!is_same_topic || self.normal().has_tokens(topic))
            })
            .collect()
    }

    /// Returns whether Kafka keeps the next step behind the current one, so that both can be in one
    /// batch without a change of the outcome.
    fn is_ordered_by_kafka(&self, entity: &Entity, next: &EntityStep) -> bool {
        let inputs = self.inputs_of(entity);
        let traces = self.history.inputs();
        let is_one_stage = self.baseline.is_some_and(|baseline| {
            let normal = &baseline.history;
            let mut topics = normal.subscriptions.iter().filter(|topic| !self.test.is_input(topic));
            !baseline.buffers && !topics.any(|topic| normal.has_tokens(topic))
        });
        let are_single_records =
            matches!(next.action, StepAction::Record) && inputs.len() == 1 && next.copies == 1;
        if !(is_one_stage && are_single_records) {
            return false;
        }
        // A consumer may handle the records of a partition in parallel, but not those of one key.
        let current = &traces[inputs.start];
        let following = &traces[inputs.end];
        current.key.is_some()
            && current.key == following.key
            && current.partition == following.partition
    }

    /// Returns whether the next record can be handled at the same time as that of the current step.
    fn can_overlap(&self, entity: &Entity) -> bool {
        let next = self.inputs_of(entity).end;
        let Some(baseline) = self.baseline.filter(|_| !self.inputs_of(entity).is_empty()) else {
            return false;
        };
        let normal = |input: usize| &baseline.history.inputs()[input % baseline.count()];
        let current = &self.history.inputs()[next - 1];
        current.submission.is_none()
            && !current.fetches.is_empty()
            && current.partition != self.history.inputs()[next].partition
            && !may_be_reply(normal(next - 1), normal(next))
    }

    /// Returns whether the application has written anything for some inputs since a time.
    fn has_effect(&self, mut inputs: Range<usize>, since: Instant) -> bool {
        let history = &self.history;
        inputs.any(|input| {
            history.calls_of(input).any(|call| call.committed >= Some(since) && !call.is_read())
                || history.inputs()[input].outputs().any(|record| record.at >= since)
        })
    }

    fn are_fetched(&self, records: &[&Record]) -> bool {
        records.iter().all(|record| {
            let running = self.supervisor.running();
            let mut clients = running.filter_map(|instance| self.history.clients.get(&instance.id));
            clients.any(|client| client.positions.get(&record.partition) > Some(&record.offset))
        })
    }

    /// Returns whether the next copy would not compete with those that were sent.
    fn is_copy_finished(&self, entity: &Entity) -> bool {
        let inputs = self.inputs_of(entity);
        let sent = self.history.inputs()[inputs.clone()]
            .get(entity.copies.sent.clone())
            .unwrap_or_default();
        let is_unwritten =
            sent.iter().any(|trace| trace.submission.is_none() && !trace.is_in_log());
        let unhandled = self.unhandled(entity, &self.steps_of(entity)[0]);
        if is_unwritten || self.status.has_calls_in_flight || !self.are_fetched(&unhandled) {
            return false;
        }
        let since = sent.iter().map(|trace| trace.written).min();
        let has_effect = since.is_none_or(|since| self.has_effect(entity.first..inputs.end, since));
        let pause = if self.test.idle_option().is_given {
            self.test.idle
        } else if has_effect {
            COPY_PAUSE
        } else if unhandled.is_empty() {
            FIRST_WRITE_TIME
        } else {
            DELIVERY_TIME
        };
        self.clock.idle() >= pause
    }

    fn is_delivered(&mut self, entity: &mut Entity) -> bool {
        let [_, next, ..] = self.steps_of(entity) else { return true };
        let history = &self.history;
        let sent = entity.first..self.inputs_of(entity).end;
        let traces = &history.inputs()[self.inputs_of(entity)];
        let is_record = matches!(next.action, StepAction::Record);
        let is_overtaken = |trace: &Trace| {
            is_record
                && self.records.lag.as_ref().is_some_and(|lag| trace.partition.lags_in(&lag.fault))
        };
        if !traces.is_empty() && traces.iter().all(is_overtaken) {
            return true;
        }
        let is_unwritten = |trace: &Trace| trace.submission.is_none() && !trace.is_in_log();
        if history.inputs()[sent.clone()]
            .iter()
            .any(|trace| is_unwritten(trace) && !is_overtaken(trace))
            || history.unreadable.range(sent.clone()).next().is_some()
        {
            return false;
        }
        if self.entities.may_overlap && is_record && self.can_overlap(entity) {
            return true;
        }
        let Some(since) = traces.first().map(|trace| trace.written) else { return true };
        if self.is_ordered_by_kafka(entity, next)
            && self.clock.has_reached(since + SAME_PARTITION_TIME)
        {
            return true;
        }
        let has_effect = self.has_effect(sent, since);
        let unhandled = self.unhandled(entity, next);
        if unhandled.is_empty() {
            let State::Delivering { committed_at } = &mut entity.state else { return true };
            let due = *committed_at.get_or_insert(self.now()) + HANDLER_TIME;
            return has_effect || self.clock.has_reached(due);
        }
        let expects_commit = self.baseline.is_some()
            && unhandled.iter().all(|record| !history.committed(&record.partition).is_empty());
        let is_fetched = self.are_fetched(&unhandled);
        let may_be_done =
            is_fetched && !self.supervisor.is_fault_active && !self.status.has_calls_in_flight;

        may_be_done && self.clock.idle() >= if expects_commit { COMMIT_TIME } else { DELIVERY_TIME }
    }
}
