//! Finds the writes in a history, and accounts for its topics, calls and processes.

mod extra;
mod outcomes;
mod tables;
mod totals;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use seedlog::collections::CollectTree as _;
use seedlog::ids::TopicName;
use seedlog::time::Instant;

pub use self::totals::repeated_additions;
use crate::baseline::{Baseline, Unrepeatable};
use crate::call::{Call, Operation, Protocol, WITHOUT_TOKEN};
use crate::claim::Kind;
use crate::history::{Destination, DirectServer, History, Logged, lineage};
use crate::instance::Instance;
use crate::inventory::{Exemption, Gap, Inventory, Method, Status};
use crate::model::{self, Diversion, TopicRole};
use crate::scope::{Scope, Subject, matches_pattern};
use crate::serial::SerialOutcomes;
use crate::verdict::{diversions, is_dead_letter, is_sampled, missing};

/// When an instance made a write.
#[derive(Clone, Copy)]
struct Write<'a> {
    pub at: Instant,
    pub by: &'a str,
}

impl<'a> Write<'a> {
    pub fn of(call: &'a Call) -> Write<'a> {
        Write { at: call.at, by: &call.by }
    }
}

struct Survey<'a> {
    pub baseline: &'a Baseline,
    pub scope: &'a Scope,
    pub history: &'a History,
    /// Whether the history has faults.
    pub is_trial: bool,
    /// The number of inputs that the application has finished.
    pub settled: usize,
    /// When each instance first wrote something for an input.
    first_outputs: BTreeMap<&'a str, Instant>,
    pub bad_record_periods: Vec<Range<Instant>>,
    inventory: Inventory,
}

impl Baseline {
    /// Compares two runs of a test without further options.
    #[cfg(any(test, feature = "fixtures"))]
    pub fn new(
        runs: [&History; 2],
        count: usize,
        named: BTreeSet<Destination>,
    ) -> Result<Baseline, Unrepeatable> {
        Baseline::with_scope(runs, count, Scope { named, ..Scope::default() })
    }

    /// Compares two runs without faults, and lists their writes. A first pass has `count` inputs.
    pub fn with_scope(
        runs: [&History; 2],
        count: usize,
        scope: Scope,
    ) -> Result<Baseline, Unrepeatable> {
        let mut runs = runs.map(History::clone);
        lineage::learn(&mut runs, count);
        let mut baseline = Baseline::compare(runs.each_ref(), count, scope)?;
        baseline.content.ignored.clone_from(&baseline.scope.ignored.fields);
        baseline.content.add_fields_to(&mut baseline.model);
        let Baseline { scope, model, content, .. } = &baseline;
        baseline.serial = SerialOutcomes::new(runs.each_ref(), count, scope, model, content);
        baseline.inventory = Inventory::of_baseline(&baseline);
        Ok(baseline)
    }
}

impl Inventory {
    /// Lists the writes without faults.
    pub fn of_baseline(baseline: &Baseline) -> Inventory {
        let history = &baseline.history;
        let mut survey = Survey::run(baseline, history, history.inputs().len(), false);
        for destination in &baseline.judged {
            let subject = Subject::Output(destination.clone());
            let status = survey.counted(destination);
            survey.inventory.entries.entry(subject).or_insert(status);
        }
        for process in &baseline.scope.processes {
            if let Some(status) = survey.process(process) {
                survey.add(Subject::Process(process.clone()), status);
            }
        }
        survey.inventory
    }

    /// Lists the writes that only a trial has shown, or has shown to be unknown. The application
    /// has finished the first `settled` inputs.
    pub fn of_trial(baseline: &Baseline, history: &History, settled: usize) -> Inventory {
        let mut inventory = Survey::run(baseline, history, settled, true).inventory;
        inventory.entries.retain(|subject, status| match baseline.inventory.entries.get(subject) {
            None => true,
            Some(Status::Unknown(_) | Status::Waived) => false,
            Some(Status::Judged(_) | Status::Exempt(_)) => {
                matches!(
                    status,
                    Status::Judged(Method::DespiteExtraWrites(_))
                        | Status::Waived
                        | Status::Unknown(_)
                )
            }
        });
        inventory
    }
}

impl<'a> Survey<'a> {
    fn run(
        baseline: &'a Baseline,
        history: &'a History,
        settled: usize,
        is_trial: bool,
    ) -> Survey<'a> {
        let batches = history.batches.iter().filter(|batch| batch.has_tokens);
        let calls = history.calls().iter().filter(|call| !call.inputs.is_empty()).map(Write::of);
        let mut first_outputs = BTreeMap::new();
        for write in calls.chain(batches.map(|batch| Write { at: batch.at, by: &batch.by })) {
            let first = first_outputs.entry(write.by).or_insert(write.at);
            *first = write.at.min(*first);
        }
        let mut survey = Survey {
            baseline,
            scope: &baseline.scope,
            history,
            is_trial,
            settled,
            first_outputs,
            bad_record_periods: history.bad_record_periods(),
            inventory: Inventory {
                connections: history.connections.clone(),
                refused_writes: history.refused_writes.clone(),
                ..Inventory::default()
            },
        };
        survey.add_topics();
        survey.add_tables();
        survey.add_calls();
        survey.add_files();
        survey.add_direct_servers();
        survey
    }

    pub fn add(&mut self, subject: Subject, mut status: Status) {
        if let Subject::Output(destination) = &subject {
            status = self.with_user_rules(destination, status);
        }
        let is_named =
            matches!(&subject, Subject::Output(output) if self.scope.named.contains(output));
        let stays_judged = is_named && matches!(status, Status::Judged(_));
        let is_waived = self.scope.waives(&subject) && !stays_judged;
        self.inventory.add(subject, if is_waived { Status::Waived } else { status });
    }

    /// Returns how a destination is accounted for without faults, if this is a trial.
    pub fn normal_status(&self, destination: &Destination) -> Option<&'a Status> {
        self.baseline.inventory.entries.get(&Subject::Output(destination.clone()))
    }

    /// Returns whether a write was made while its instance started.
    pub fn is_at_start(&self, write: Write<'_>) -> bool {
        let is_before_inputs =
            self.history.inputs().first().is_none_or(|trace| write.at < trace.written);
        let is_before_outputs = self.first_outputs.get(write.by).is_none_or(|at| write.at < *at);
        is_before_inputs || (self.is_trial && is_before_outputs)
    }

    pub fn may_be_for_bad_record(&self, write: Write<'_>) -> bool {
        self.bad_record_periods.iter().any(|period| period.contains(&write.at))
    }

    /// Returns whether a write must belong to an input by now. In a round that has not ended, its
    /// ID may be in a row that was never read.
    pub fn needs_input(&self, write: Write<'_>) -> bool {
        self.history.inputs().get(self.settled).is_none_or(|trace| write.at < trace.written)
            && !self.may_be_for_bad_record(write)
    }

    /// Returns the status of a destination in which outputs are counted.
    pub fn counted(&self, destination: &Destination) -> Status {
        Status::Judged(match self.history.lineage().links().describe(destination) {
            _ if self.baseline.steps.contains(destination) => Method::Step,
            Some(id) => Method::Ids(id),
            None if *destination == Destination::Sink && self.baseline.total(destination) == 0 => {
                Method::Check
            }
            None => Method::Tokens,
        })
    }

    /// Returns the status of a destination that gets inputs only in a trial.
    pub fn diversion(&self, destination: &Destination) -> Status {
        let Survey { baseline, history, .. } = *self;
        // No fault explains the output of an input that was delivered once, and had all others.
        let is_normal = |input: &usize| {
            let trace = &history.inputs()[*input];
            !trace.arrivals(destination).is_empty()
                && !history.is_disturbed(*input)
                && missing(baseline, history, *input)
                    .iter()
                    .all(|table| trace.has_deleted_row(table))
        };
        if self.is_for_other_outcome(destination) {
            Status::Judged(Method::Alternative)
        } else if self.is_for_refusals(destination) {
            Status::Judged(Method::Refusals)
        } else if 2 * (0..history.inputs().len()).filter(is_normal).count() > history.inputs().len()
        {
            Status::Unknown(Gap::Late)
        } else if let Destination::Route(_) = destination {
            Status::Unknown(Gap::OnlyAfterFault)
        } else if let Some(gap) = destination.topic().and_then(|topic| self.dead_end(topic)) {
            Status::Unknown(gap)
        } else {
            Status::Judged(Method::Diversion)
        }
    }

    /// Returns why a topic that gets inputs only after a fault may not be a dead-letter topic.
    fn dead_end(&self, topic: &TopicName) -> Option<Gap> {
        let Survey { baseline, history, scope, .. } = *self;
        let is_named = scope.named.contains(&Destination::Topic(topic.clone()));
        if is_named || history.is_read(topic) {
            return None;
        }
        let purpose = model::diversion(topic).map(|choice| choice.role);
        // A client can take minutes to notice a topic that did not exist when it subscribed.
        let was_awaited = baseline.history.absent_topics.contains(topic)
            && purpose != Some(Diversion::DeadLetters);
        if was_awaited || purpose == Some(Diversion::Retries) {
            return Some(Gap::UnreadRetries);
        }
        (0..self.settled)
            .any(|input| self.is_only_mentioned(input, topic))
            .then_some(Gap::OnlyMentioned)
    }

    /// Returns whether an input lacks an output, and has a record in a topic, but no dead letter.
    fn is_only_mentioned(&self, input: usize, topic: &str) -> bool {
        let Survey { baseline, history, .. } = *self;
        let trace = &history.inputs()[input];
        trace.outputs_in(topic).next().is_some()
            && trace.failure().is_none()
            && !diversions(baseline, history, input)
                .any(|record| is_dead_letter(history, input, record))
            && !missing(baseline, history, input).is_empty()
    }

    /// Returns the status of a topic or a route, given its writes that belong to no input. Returns
    /// `None` if nothing is known to have been written.
    fn status_of(&self, destination: &Destination, others: &[Write<'_>]) -> Option<Status> {
        let is_new = self.is_trial && self.normal_status(destination).is_none();
        let mut extra = others.to_vec();
        extra.retain(|write| self.needs_input(*write) && (is_new || !self.is_at_start(*write)));
        let has_others = !extra.is_empty();
        let mut inputs = self.history.inputs().iter();
        let has_inputs = inputs.any(|trace| !trace.arrivals(destination).is_empty());
        let is_counted =
            self.baseline.judged.contains(destination) || self.baseline.steps.contains(destination);
        Some(if is_counted && self.baseline.total(destination) > 0 {
            if has_others {
                self.with_extra_writes(destination, &extra)
            } else {
                self.counted(destination)
            }
        } else if has_others {
            Status::Unknown(if is_new { Gap::OnlyAfterFault } else { Gap::NoInput })
        } else if has_inputs && (self.is_trial || self.is_for_other_outcome(destination)) {
            self.diversion(destination)
        } else if has_inputs {
            Status::Unknown(Gap::Unrepeatable)
        } else if !others.is_empty() && !self.is_trial {
            Status::Exempt(Exemption::AtStart)
        } else {
            return None;
        })
    }

    fn add_topics(&mut self) {
        let history = self.history;
        let mut topics: BTreeMap<&TopicName, Vec<Write<'_>>> = BTreeMap::new();
        let without_input = history.lineage().batches_without_input();
        let instances: BTreeSet<&Instance> =
            history.events.iter().map(|event| &event.instance).collect_tree();
        for (index, batch) in history.batches.iter().enumerate() {
            if !instances.contains(&batch.by) {
                // It comes from a command such as --reset.
                continue;
            }
            let others = topics.entry(&batch.to.topic).or_default();
            let has_other_record = without_input.contains(&index) || !batch.has_tokens;
            if has_other_record && history.logged(batch) == Logged::Readable {
                others.push(Write { at: batch.at, by: &batch.by });
            }
        }
        for (topic, others) in topics {
            if let Some(status) = self.topic(topic, &others) {
                self.add(Subject::Output(Destination::Topic(topic.clone())), status);
            }
        }
    }

    fn topic(&self, topic: &TopicName, others: &[Write<'_>]) -> Option<Status> {
        let destination = Destination::Topic(topic.clone());
        let is_named = self.scope.named.contains(&destination);
        let role = self.baseline.model.topic(&self.baseline.history, topic);
        if role == TopicRole::Bookkeeping {
            return Some(Status::Exempt(Exemption::Bookkeeping));
        } else if role == TopicRole::State {
            return Some(Status::Judged(Method::LaterOutputs));
        } else if self.is_trial && is_sampled(self.baseline, self.history, &destination) {
            return Some(Status::Unknown(Gap::Sampled));
        }
        let status = self.status_of(&destination, others);
        if status.is_none() && !self.is_trial {
            return Some(Status::Unknown(Gap::NoSuccess));
        }
        let has_totals = is_named && self.baseline.history.updates_in(topic).next().is_some();
        match status {
            Some(Status::Unknown(_)) if has_totals && self.scope.claims(Kind::Changed) => {
                Some(Status::Judged(Method::LastValues))
            }
            Some(Status::Unknown(_) | Status::Judged(Method::DespiteExtraWrites(_)))
                if has_totals && self.scope.has_check() =>
            {
                Some(Status::Judged(Method::Check))
            }
            status => status,
        }
    }

    fn add_files(&mut self) {
        for (path, file) in &self.history.files {
            if !file.has_tokens || file.is_log(path) {
                continue;
            }
            let status = if self.scope.has_check() {
                Status::Judged(Method::Check)
            } else if self.scope.is_output_file(path) {
                Status::Judged(Method::Sink)
            } else if self.is_state_store(path) {
                Status::Judged(Method::LaterOutputs)
            } else {
                Status::Unknown(Gap::UnreadFile)
            };
            self.add(Subject::File(path.clone()), status);
        }
    }

    /// Returns whether a file is the local copy of a changelog. Stream processors keep those in a
    /// directory with the name of their group.
    fn is_state_store(&self, path: &str) -> bool {
        let directories = path.rsplit('/').skip(1);
        let mut groups = self.history.offsets.keys().map(|reader| &*reader.group);
        self.baseline.model.topics_with(TopicRole::State).next().is_some()
            && groups.any(|group| {
                directories.clone().any(|name| matches_pattern(name, group) && name != "*")
            })
    }

    fn add_direct_servers(&mut self) {
        for (address, reason) in &self.history.direct_servers {
            let status = match reason {
                DirectServer::Waived => Status::Waived,
                DirectServer::Checked => Status::Judged(Method::Check),
                DirectServer::Containers => continue,
            };
            self.add(Subject::Store(address.as_str().into()), status);
        }
    }

    fn add_calls(&mut self) {
        let mut operations: BTreeMap<&Operation, Vec<&Call>> = BTreeMap::new();
        for call in self.history.calls() {
            operations.entry(&call.operation).or_default().push(call);
        }
        for (operation, calls) in operations {
            let status = match operation.protocol {
                Protocol::Http => self.route(operation, &calls),
                Protocol::Tcp => self.store(&calls),
                Protocol::Store => self.statement(operation, &calls),
            };
            if let Some(status) = status {
                self.add(subject_of(operation), status);
            }
        }
    }

    fn route(&self, route: &Operation, calls: &[&Call]) -> Option<Status> {
        let destination = Destination::Route(route.clone());
        if calls.iter().all(|call| call.is_read()) {
            return Some(Status::Exempt(Exemption::Lookup));
        } else if calls[0].is_bookkeeping() && !self.baseline.judged.contains(&destination) {
            return Some(Status::Exempt(Exemption::Bookkeeping));
        }
        // A call that has no effect without faults would look like a filter.
        let mut ignored =
            calls.iter().filter(|call| call.rows == Some(0)).flat_map(|call| &call.inputs);
        if !self.is_trial
            && ignored.any(|input| !self.baseline.expected(*input).contains_key(&destination))
        {
            return Some(Status::Unknown(Gap::SharedIdempotencyKey));
        }
        let others = calls.iter().filter(|call| call.inputs.is_empty() && call.has_effect());
        let others: Vec<Write<'_>> = others.map(|call| Write::of(call)).collect();
        let is_checked = self.scope.has_check()
            && self.scope.mocks.iter().any(|mock| **mock == *route.dependency);
        match self.status_of(&destination, &others) {
            Some(Status::Unknown(_)) if is_checked => Some(Status::Judged(Method::Check)),
            None if !self.is_trial => {
                let mut failed = calls.iter().filter(|call| call.failure.is_some());
                let has_failed = failed.any(|call| !self.is_at_start(Write::of(call)));
                has_failed.then_some(Status::Unknown(Gap::NoSuccess))
            }
            status => status,
        }
    }

    fn store(&self, calls: &[&Call]) -> Option<Status> {
        let mut writes = calls.iter().filter(|call| !call.is_read());
        let write = writes.find(|call| !self.is_at_start(Write::of(call)))?;
        // After a fault, drivers roll back, ping and say goodbye.
        Some(if *write.operation.verb == *WITHOUT_TOKEN && !self.is_trial {
            Status::Unknown(Gap::UnknownProtocol)
        } else if self.scope.has_check() {
            Status::Judged(Method::Check)
        } else {
            Status::Unknown(Gap::NoCheck)
        })
    }

    /// Returns a status for a process that writes nothing that is judged.
    fn process(&self, process: &str) -> Option<Status> {
        let history = self.history;
        let is_own = |instance: &Instance| instance.process() == process;
        let batches = history.batches.iter().filter(|batch| is_own(&batch.by));
        let mut written: BTreeSet<Subject> = batches
            .map(|batch| Subject::Output(Destination::Topic(batch.to.topic.clone())))
            .collect_tree();
        let calls = history.calls_since_first_input().filter(|call| is_own(&call.by));
        let calls: Vec<&Call> = calls.collect();
        for call in calls.iter().filter(|call| !call.is_read()) {
            written.insert(subject_of(&call.operation));
            let tables = self.inventory.entries.keys().filter(
                |subject| matches!(subject, Subject::Output(output) if output.is_written_by(call)),
            );
            written.extend(tables.cloned());
        }
        // An unknown write is reported on its own, and its option also covers the process.
        let mut statuses = written.iter().filter_map(|subject| self.inventory.entries.get(subject));
        let has_output = statuses.any(|status| !matches!(status, Status::Exempt(_)));
        let takes_inputs = history.server.as_ref().is_some_and(|server| server.process == process);
        let mut fetches = history.inputs().iter().flat_map(|trace| &trace.fetches);
        let sees_inputs =
            fetches.any(|fetch| is_own(&fetch.by)) || calls.iter().any(|call| call.has_tokens());
        if has_output || takes_inputs || self.scope.processes.len() == 1 {
            None
        } else if sees_inputs && self.scope.has_check() {
            Some(Status::Judged(Method::Check))
        } else if history.is_consumer(process) || !calls.is_empty() {
            Some(Status::Unknown(Gap::NoJudgedOutput))
        } else {
            Some(Status::Exempt(Exemption::Inactive))
        }
    }
}

fn subject_of(operation: &Operation) -> Subject {
    match operation.protocol {
        Protocol::Tcp => Subject::Store(operation.dependency.clone()),
        Protocol::Http | Protocol::Store => Subject::Output(Destination::Route(operation.clone())),
    }
}
