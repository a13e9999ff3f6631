//! Generated trials for `sim bench judge`. Each input has its own fetch, write and commit.

use std::hint::black_box;
use std::sync::Arc;
use std::time::Duration;

use seedlog::error::ErrorCode;
use seedlog::message::produce::Acks;
use seedlog::time::Instant;
use seedlog_stores::POSTGRES;

use crate::baseline::Baseline;
use crate::call::{Access, Call, Operation, Protocol};
use crate::claim::Kind;
use crate::diagnosis::diagnose;
use crate::event::EventKind;
use crate::fault::{Action, Fault};
use crate::history::{
    Batch, Commit, Destination, Fetch, Fields, History, Logged, Observation, Partition, Reader,
    Record, Reply, Row, Table,
};
use crate::inputs::{add_column, token};
use crate::instance::Instance;
use crate::inventory::Inventory;
use crate::scope::Scope;
use crate::verdict::{Violation, judge};

/// The number of the user's inputs.
const COUNT: usize = 60;
const PARTITIONS: usize = 6;
const OUTPUT: &str = "invoices";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Output {
    Topic,
    Table,
    Calls,
}

/// Records, judges and diagnoses a trial, and returns the number of problems. In one that fails,
/// a tenth of the inputs is lost and a tenth is duplicated. No cause fits the losses, which is
/// the slowest case.
#[must_use]
pub fn judge_trial(output: Output, inputs: usize, fails: bool) -> usize {
    let mut normal = Service::new(output).run(2 * COUNT, false);
    normal.observed.passes.push(COUNT);
    let mut scope = Scope::default();
    if output == Output::Topic {
        scope.named.insert(Destination::Topic(OUTPUT.into()));
    }
    let baseline =
        Baseline::with_scope([&normal, &normal], COUNT, scope).expect("the runs are equal");
    let mut service = Service::new(output);
    let lineage = baseline.history.lineage().for_trial();
    service.history = History::new(service.history.observed, lineage, false);
    service.add_event(EventKind::Fault(Fault::without_request(Action::Backlog, "app")));
    let mut history = service.run(inputs, fails);
    let kill = EventKind::Fault(Fault::without_request(Action::Kill, "app"));
    history.add_event(history.active, &Instance::new("app", 1), kill);
    let judgment = judge(&baseline, &history, 0, inputs);
    black_box(Inventory::of_trial(&baseline, &history, inputs));
    for kind in Kind::ALL.into_iter().filter(|kind| judgment.count(*kind) > 0) {
        black_box(diagnose(&baseline, &history, &judgment, Violation::Claim(kind)));
    }
    judgment.problems.len()
}

struct Service {
    output: Output,
    instance: Instance,
    history: History,
    table: Table,
}

impl Service {
    fn new(output: Output) -> Service {
        let mut service = Service {
            output,
            instance: Instance::new("app", 1),
            history: History::default(),
            table: Table::default(),
        };
        service.add_event(EventKind::Started);
        service
    }

    fn tick(&mut self) -> Instant {
        self.history.observed.active += Duration::from_millis(1);
        self.history.active
    }

    fn add_event(&mut self, kind: EventKind) {
        let at = self.tick();
        self.history.add_event(at, &self.instance, kind);
    }

    fn run(mut self, inputs: usize, fails: bool) -> History {
        for input in 0..inputs {
            let writes = match input * 10 / inputs {
                5 if fails => 0,
                7 if fails => 2,
                _ => 1,
            };
            self.handle(input, writes);
        }
        if self.output == Output::Table {
            let at = self.tick();
            self.history.observe_tables([(OUTPUT.into(), Arc::new(self.table))].into(), at);
        }
        self.history
    }

    fn next_record(&mut self, topic: &str, input: usize) -> Record {
        let index = i32::try_from(input % PARTITIONS).expect("there are few partitions");
        let partition = Partition { topic: topic.into(), index };
        let log = self.history.observed.logs.entry(partition.clone()).or_default();
        let offset = log.end;
        log.end += 1;
        let key = (input % COUNT).try_into().ok();
        Record { at: self.tick(), partition, offset, content: 0, key, fields: None }
    }

    fn handle(&mut self, input: usize, writes: usize) {
        let record = self.next_record("orders", input);
        let topic = record.partition.topic.clone();
        let key = Some(format!("key-{}", input % COUNT).into());
        let fetch = Fetch { at: self.tick(), by: self.instance.clone(), topic: topic.clone() };
        self.history.observe(Observation::Input {
            at: record.at,
            key,
            partition: record.partition.clone(),
        });
        self.history.observe(Observation::Fetched { fetch, inputs: vec![input] });
        self.history.observe(Observation::Record { record: record.clone(), inputs: vec![input] });
        let mut fields = Fields::new();
        add_column(&mut fields, "id", Some(token(input).as_bytes()));
        add_column(&mut fields, "status", Some(b"paid"));
        for _ in 0..writes {
            let fields = Arc::new(fields.clone());
            match self.output {
                Output::Topic => self.send(input, fields),
                Output::Table | Output::Calls => self.call(input, fields),
            }
        }
        let commit = Commit {
            at: self.tick(),
            by: self.instance.clone(),
            group: "billing".into(),
            of: record.partition,
            offset: record.offset + 1,
            transactional_id: None,
            has_generation: true,
        };
        let reader = Reader { process: "app".into(), topic, group: commit.group.clone() };
        self.history
            .observed
            .offsets
            .entry(reader)
            .or_default()
            .insert(commit.of.index, commit.offset);
        self.history.observed.commits.push(commit);
    }

    fn send(&mut self, input: usize, fields: Arc<Fields>) {
        let record = Record { fields: Some(fields), ..self.next_record(OUTPUT, input) };
        let history = &mut self.history;
        let id = u64::try_from(history.batches.len()).expect("it has 64 bits");
        history.observe(Observation::Record { record: record.clone(), inputs: vec![input] });
        history.observed.logged.insert(id, [(record.offset, Logged::Readable)].into());
        history.observed.batches.push(Batch {
            at: record.at,
            by: self.instance.clone(),
            to: record.partition,
            acks: Acks::All,
            sequence: None,
            transactional_id: None,
            id,
            content: id,
            has_tokens: true,
            result: Some(ErrorCode::None),
            offset: Some(record.offset),
            response: Some(Reply { at: record.at, error: ErrorCode::None }),
        });
        history
            .observe(Observation::Sent { batch: history.batches.len() - 1, inputs: vec![input] });
    }

    fn call(&mut self, input: usize, fields: Arc<Fields>) {
        let operation = if self.output == Output::Table {
            self.table.rows.push(Row {
                expiry: None,
                inputs: vec![input],
                repeats: Vec::new(),
                fields: fields.clone(),
            });
            Operation {
                protocol: Protocol::Store,
                dependency: POSTGRES.name.into(),
                access: Access::Insert,
                verb: "INSERT".into(),
                object: OUTPUT.into(),
            }
        } else {
            Operation {
                protocol: Protocol::Http,
                dependency: "api".into(),
                access: Access::Write,
                verb: "POST".into(),
                object: "/charges".into(),
            }
        };
        let at = self.tick();
        let index = self.history.calls().len();
        let call = Call {
            transaction: index.try_into().expect("it has 64 bits"),
            inputs: vec![input],
            tokens: vec![input],
            sent: fields,
            executed: Some(at),
            committed: Some(at),
            ..Call::new(at, self.instance.clone(), operation)
        };
        self.history.observe(Observation::Call { at, index, call: call.into() });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_failing_trials_have_problems() {
        for output in [Output::Topic, Output::Table, Output::Calls] {
            assert_eq!(judge_trial(output, 50, false), 0, "{output:?}");
            assert_eq!(judge_trial(output, 50, true), 10, "{output:?}");
        }
    }
}
