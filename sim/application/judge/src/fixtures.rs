//! Writes histories by hand. The input topic is `orders`, and every topic has one partition.
#![expect(clippy::unwrap_used, reason = "only tests use this module")]

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use seedlog::collections::CollectTree as _;
use seedlog::error::ErrorCode;
use seedlog::message::Api;
use seedlog::message::produce::Acks;
use seedlog::time::{Instant, Timestamp};

use crate::baseline::Baseline;
use crate::call::{Access, Call, Operation, Protocol, TableName};
use crate::fault::{Action, Class, Fault, When};
use crate::fields::add_column_at;
use crate::history::*;
use crate::instance::Instance;
use crate::plan::{Scope, Shard};
use crate::trial::{End, Finished, Job, Observations, Round};
use crate::verdict::{Judgment, judge};

pub const ORDERS: &str = "orders";
pub const INVOICES: &str = "invoices";
/// The number of the user's inputs.
pub const COUNT: usize = 4;

/// What becomes of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sent {
    Written,
    Rejected(ErrorCode),
    /// It is written, and the response is lost.
    Unacknowledged,
    /// It never reaches a broker.
    Dropped,
    /// It is acknowledged, and not in the log.
    Discarded,
}

pub struct Builder {
    pub history: History,
    /// The instance that acts.
    pub by: Instance,
    pub group: &'static str,
    pub acks: Acks,
    /// The sequence number of the next batch, if the producer is idempotent.
    pub sequence: Option<i32>,
    pub is_transactional: bool,
    pub has_generation: bool,
    pub has_keys: bool,
    /// The partition and the content of the next outputs.
    pub partition: i32,
    pub content: u64,
    open_batches: Vec<usize>,
    open_commits: Vec<Commit>,
}

fn partition(topic: &str, index: i32) -> Partition {
    Partition { topic: topic.into(), index }
}

impl Builder {
    /// Returns a history in which `app#1` has joined its group.
    #[expect(clippy::new_without_default, reason = "the history is not empty")]
    pub fn new() -> Builder {
        let mut builder = Builder {
            history: History::default(),
            by: "".into(),
            group: "billing",
            acks: Acks::All,
            sequence: None,
            is_transactional: false,
            has_generation: true,
            has_keys: true,
            partition: 0,
            content: 0,
            open_batches: Vec::new(),
            open_commits: Vec::new(),
        };
        builder.start("app#1");
        builder
    }

    /// Returns a settled trial with this history, and one round in which all faults have fired.
    pub fn finish(&self, job: Job) -> Finished {
        let settled = self.history.inputs().len();
        let round = Round {
            first_late_input: None,
            resources: Vec::new(),
            fired: job.case.faults.clone(),
            job,
            started_at: Instant::ZERO,
            inputs: 0..settled,
            miss: None,
            is_complete: true,
            was_restarted: false,
            recovery: None,
        };
        Finished {
            id: 0,
            history: self.history.clone(),
            rounds: vec![round],
            settled,
            end: End::Settled,
            log: Vec::new(),
            observations: Observations::default(),
            idle: Duration::ZERO,
            ended: self.history.observed.active,
            recording: None,
        }
    }

    /// Adds a call such as `INSERT seen` for each input, which `change` can keep from succeeding.
    pub fn call(
        &mut self,
        text: &str,
        inputs: Range<usize>,
        change: fn(&mut Call),
    ) -> &mut Builder {
        let (verb, object) = text.split_once(' ').unwrap();
        let (protocol, access) = match verb {
            "SELECT" => (Protocol::Store, Access::Read),
            "INSERT" => (Protocol::Store, Access::Insert),
            "UPDATE" => (Protocol::Store, Access::Update),
            "DELETE" => (Protocol::Store, Access::Delete),
            _ => (Protocol::Http, Access::Write),
        };
        let store = TableName::parse(object).product.name;
        let dependency = if protocol == Protocol::Store { store } else { "api" }.into();
        let operation =
            Operation { protocol, dependency, access, verb: verb.into(), object: object.into() };
        for input in inputs {
            let at = self.wait(1).history.active;
            let index = self.history.calls().len();
            let mut call = Call::new(at, self.by.clone(), operation.clone());
            call.inputs = vec![input];
            call.executed = Some(at);
            call.committed = Some(at);
            call.transaction = index.try_into().unwrap();
            change(&mut call);
            let trace = &mut self.history.inputs_mut()[input];
            trace.calls.extend(call.has_tokens().then_some(index));
            let table = Destination::Table(operation.object.clone());
            let route = Destination::Route(operation.clone());
            match access {
                _ if !call.has_effect() => {}
                Access::Write if !call.has_tokens() => {}
                Access::Insert => trace.rows.entry(table).or_default().seen.push(at),
                Access::Write => trace.rows.entry(route).or_default().seen.push(at),
                Access::Delete => {
                    trace.rows.remove(&table);
                }
                Access::Read | Access::Update => {}
            }
            self.history.calls_mut().push(call);
        }
        self
    }

    /// Lets some time pass.
    pub fn wait(&mut self, millis: u64) -> &mut Builder {
        self.history.observed.active += Duration::from_millis(millis);
        self
    }

    pub fn request(&mut self, api: Api, topic: Option<&str>) -> &mut Builder {
        let process = self.by.process().into();
        let topic = topic.map(Into::into);
        self.wait(1);
        self.history
            .observed
            .requests
            .insert(RequestKind { process, api, topic }, self.history.observed.active);
        self
    }

    pub fn by(&mut self, instance: &str) -> &mut Builder {
        self.by = instance.into();
        self
    }

    pub fn event(&mut self, kind: EventKind) -> &mut Builder {
        self.wait(1);
        self.history.add_event(self.history.observed.active, &self.by, kind);
        self
    }

    pub fn start(&mut self, instance: &str) -> &mut Builder {
        self.by(instance)
            .event(EventKind::Started)
            .event(EventKind::Joined)
            .request(Api::JoinGroup, None)
    }

    pub fn fault(&mut self, action: Action) -> &mut Builder {
        let mut fault = Fault::new(action, "app", When::Before, Api::Produce);
        if action == Action::RegistryOutage {
            fault.request = crate::fault::Target::Registry;
        } else if action == Action::Outage {
            fault.seconds = Some(660);
        }
        self.event(EventKind::Fault(fault))
    }

    fn append(&mut self, input: usize, to: Partition, content: u64) {
        let log = self.history.observed.logs.entry(to.clone()).or_default();
        let offset = log.end;
        let at = self.history.observed.active;
        *log = Log { end: offset + 1, has_tokens: true, leader: to.index };
        self.history.inputs_mut()[input].records.push(Record {
            at,
            partition: to,
            offset,
            content,
            key: self.has_keys.then_some(0),
            fields: None,
        });
    }

    pub fn inputs(&mut self, count: usize) -> &mut Builder {
        self.wait(1);
        for _ in 0..count {
            let at = self.history.active;
            self.history.inputs_mut().push(Trace::new(
                at,
                Some("key".into()),
                partition(ORDERS, 0),
            ));
            self.append(self.history.inputs().len() - 1, partition(ORDERS, 0), 0);
        }
        self
    }

    pub fn fetch_from(&mut self, topic: &str, inputs: Range<usize>) -> &mut Builder {
        self.request(Api::Fetch, Some(topic));
        let fetch =
            Fetch { at: self.history.observed.active, by: self.by.clone(), topic: topic.into() };
        self.history.inputs_mut()[inputs]
            .iter_mut()
            .for_each(|trace| trace.fetches.push(fetch.clone()));
        self
    }

    pub fn fetch(&mut self, inputs: Range<usize>) -> &mut Builder {
        self.fetch_from(ORDERS, inputs)
    }

    /// Sends one batch with an output for each input.
    pub fn send_to(&mut self, topic: &str, inputs: Range<usize>, sent: Sent) -> &mut Builder {
        self.request(Api::Produce, Some(topic));
        let at = self.history.observed.active;
        let index = self.history.batches.len();
        let (result, error) = match sent {
            Sent::Written | Sent::Discarded => (Some(ErrorCode::None), Some(ErrorCode::None)),
            Sent::Rejected(error) => (None, Some(error)),
            Sent::Unacknowledged => (Some(ErrorCode::None), None),
            Sent::Dropped => (None, None),
        };
        self.wait(1);
        self.history.observed.batches.push(Batch {
            at,
            by: self.by.clone(),
            to: partition(topic, self.partition),
            acks: self.acks,
            sequence: self.sequence.map(|first| Sequence { producer: 1, epoch: 0, first }),
            transactional_id: self.is_transactional.then(|| self.by.name().clone()),
            id: u64::try_from(index).unwrap(),
            content: u64::try_from(inputs.start * 1_000 + inputs.end).unwrap(),
            has_tokens: true,
            result,
            offset: None,
            response: error.map(|error| Reply { at: self.history.observed.active, error }),
        });
        self.sequence = self.sequence.map(|first| first + i32::try_from(inputs.len()).unwrap());
        self.history.inputs_mut()[inputs].iter_mut().for_each(|trace| trace.batches.push(index));
        if matches!(sent, Sent::Written | Sent::Unacknowledged) {
            self.open_batches.push(index);
        }
        if !self.is_transactional {
            self.close_batches(Logged::Readable);
        }
        self
    }

    pub fn send(&mut self, inputs: Range<usize>, sent: Sent) -> &mut Builder {
        self.send_to(INVOICES, inputs, sent)
    }

    fn close_batches(&mut self, state: Logged) {
        for index in std::mem::take(&mut self.open_batches) {
            let Batch { id, to, .. } = self.history.batches[index].clone();
            self.history.observed.logged.insert(id, [(0, state)].into());
            for input in 0..self.history.inputs().len() {
                if state == Logged::Readable
                    && self.history.inputs()[input].batches.contains(&index)
                {
                    self.append(input, to.clone(), self.content);
                }
            }
        }
    }

    /// Inserts a row for each input into the sink.
    pub fn insert(&mut self, inputs: Range<usize>) -> &mut Builder {
        let now = self.wait(1).history.active;
        for trace in &mut self.history.inputs_mut()[inputs] {
            trace.rows.entry(Destination::Sink).or_default().seen.push(now);
        }
        self
    }

    pub fn check(&mut self, passes: bool) -> &mut Builder {
        let started = self.wait(1).history.active;
        let ended = self.wait(1).history.active;
        let inputs = self.history.inputs().len();
        let failure = (!passes).then(|| "failed".into());
        self.history.observed.checks.push(Check {
            started,
            ended,
            inputs,
            failure,
            ..Check::default()
        });
        self
    }

    fn new_commit(&self, topic: &str, offset: usize, transactional_id: Option<Name>) -> Commit {
        let at = self.history.observed.active;
        let by = self.by.clone();
        let of = partition(topic, 0);
        let offset = offset.try_into().unwrap();
        let has_generation = self.has_generation;
        Commit { at, by, group: self.group.into(), of, offset, transactional_id, has_generation }
    }

    fn apply(&mut self, commit: Commit) {
        let process = commit.by.process().into();
        let topic = commit.of.topic.clone();
        let reader = Reader { process, topic, group: commit.group.clone() };
        self.history.observed.offsets.entry(reader).or_default().insert(0, commit.offset);
        self.history.observed.commits.push(commit);
    }

    pub fn commit_in(&mut self, topic: &str, offset: usize) -> &mut Builder {
        let commit = self.request(Api::OffsetCommit, None).new_commit(topic, offset, None);
        self.apply(commit);
        self
    }

    pub fn commit(&mut self, offset: usize) -> &mut Builder {
        self.commit_in(ORDERS, offset)
    }

    pub fn send_offset(&mut self, offset: usize) -> &mut Builder {
        self.request(Api::TxnOffsetCommit, None);
        self.open_commits.push(self.new_commit(ORDERS, offset, Some(self.by.name().clone())));
        self
    }

    pub fn end(&mut self, is_commit: bool) -> &mut Builder {
        self.request(Api::EndTxn, None);
        let at = self.history.observed.active;
        let by = self.by.clone();
        let transactional_id = by.name().clone();
        let end = TransactionEnd { at, by, transactional_id, is_commit, is_acknowledged: true };
        self.history.observed.transaction_ends.push(end);
        self.close_batches(if is_commit { Logged::Readable } else { Logged::Aborted });
        for commit in std::mem::take(&mut self.open_commits).into_iter().filter(|_| is_commit) {
            self.apply(commit);
        }
        self
    }

    /// Turns the inputs into accepted ones from outside Kafka, before any of them has an output.
    pub fn accept(&mut self, by: Option<&str>) -> &mut Builder {
        let accepted =
            Submission::Accepted { at: self.history.observed.active, by: by.map(Into::into) };
        for trace in self.history.inputs_mut() {
            trace.submission = Some(accepted.clone());
            trace.records = Vec::new();
        }
        self.history.observed.requests.retain(|kind, _| kind.api == Api::Produce);
        self
    }

    pub fn restart(&mut self) -> &mut Builder {
        self.history.observed.restarted_after = self.history.inputs().len();
        self
    }

    pub fn client(&mut self) -> &mut Client {
        self.history.observed.clients.entry(self.by.clone()).or_default()
    }

    /// Gives the latest outputs of some inputs a count, from `first` on.
    pub fn count(&mut self, inputs: Range<usize>, first: usize) -> &mut Builder {
        for (count, trace) in (first..).zip(&mut self.history.inputs_mut()[inputs]) {
            trace.records.last_mut().unwrap().fields = Some(fields(&format!("value={count}")));
        }
        self
    }

    /// Handles some inputs correctly.
    pub fn handle(&mut self, inputs: Range<usize>) -> &mut Builder {
        self.fetch(inputs.clone()).send(inputs.clone(), Sent::Written);
        if self.is_transactional {
            self.send_offset(inputs.end).end(true)
        } else {
            self.commit(inputs.end)
        }
    }

    /// Judges all inputs, after the application has become idle.
    pub fn judge(&self, baseline: &Baseline) -> Judgment {
        judge(baseline, &self.history, 0, self.history.inputs().len())
    }
}

/// Returns a run without faults, in which `pass` handles the inputs of each pass.
pub fn normal_run(pass: impl Fn(&mut Builder, Range<usize>)) -> History {
    let mut builder = Builder::new();
    for first in [0, COUNT] {
        pass(builder.inputs(COUNT), first..first + COUNT);
    }
    builder.history.observed.passes = vec![COUNT];
    builder.history
}

pub fn destinations() -> BTreeSet<Destination> {
    [Destination::Topic(INVOICES.into()), Destination::Sink].into()
}

pub fn baseline_of(pass: impl Fn(&mut Builder, Range<usize>)) -> Baseline {
    let run = normal_run(pass);
    Baseline::new([&run, &run], COUNT, destinations()).expect("the runs are equal")
}

pub fn producer() -> Baseline {
    baseline_of(|app, inputs| _ = app.send(inputs, Sent::Written))
}

pub fn copier() -> Baseline {
    baseline_of(|app, inputs| _ = app.handle(inputs))
}

pub fn transactional_copier() -> Baseline {
    baseline_of(|app, inputs| {
        app.is_transactional = true;
        app.handle(inputs);
    })
}

pub fn inserter() -> Baseline {
    baseline_of(|app, inputs| {
        _ = app.fetch(inputs.clone()).insert(inputs.clone()).commit(inputs.end).check(true)
    })
}

/// Returns the baseline of an application whose check has only an exit code.
pub fn adder() -> Baseline {
    baseline_of(|app, inputs| _ = app.fetch(inputs.clone()).commit(inputs.end).check(true))
}

/// Returns the scope of a plan with the default options.
pub fn plan_scope() -> Scope {
    Scope {
        classes: vec![
            Class::Load,
            Class::Deploys,
            Class::Races,
            Class::Crashes,
            Class::Errors,
            Class::Outages,
        ],
        is_replicated: true,
        has_fixed_port: false,
        upgraded: Vec::new(),
        skipped: Vec::new(),
        skips_long_faults: false,
        skips_chains: false,
        earlier_searches: 0,
        event_types: Vec::new(),
        impossible: Vec::new(),
        shard: Shard::new(0, 1),
        seed: 1,
    }
}

/// Parses text such as `key=a value.total=1`.
pub fn fields(text: &str) -> Arc<Fields> {
    let field = |text: &str| Field::Value { text: text.into(), is_round_time: false };
    let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
    Arc::new(pairs.map(|(path, text)| (path.into(), field(text))).collect_tree())
}

/// Adds the fields of a value in which no time is close to the present.
pub fn add_column(fields: &mut Fields, column: &str, value: Option<&[u8]>) {
    add_column_at(fields, column, value, Timestamp(0));
}
