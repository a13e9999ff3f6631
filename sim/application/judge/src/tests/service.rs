//! Writes the history of a service with rows, records and calls, through the code that records
//! real ones. A write is a list of fields such as `id=7 ref=TOKEN`.

use std::sync::Arc;

use seedlog_catalog::stores::POSTGRES;

use super::verdict::letters;
use crate::baseline::Baseline;
use crate::call::{Access, Call, Operation, Protocol};
use crate::claim::{Claim, Kind};
use crate::fixtures::{Builder, COUNT, Sent, add_column};
use crate::history::lineage::{Item, Unattributed};
use crate::history::{Destination, Field, Fields, History, Record, Row, Tables};
use crate::inventory::{Inventory, Status};
use crate::scope::Scope;
use crate::tokens::token;

pub struct Service {
    pub builder: Builder,
    /// The input that it handles.
    pub input: usize,
    pub has_faults: bool,
    /// Whether all statements for an input share a transaction.
    pub is_atomic: bool,
    first_id: usize,
    tables: Tables,
}

impl Service {
    fn new(first_id: usize) -> Service {
        Service {
            builder: Builder::new(),
            input: 0,
            has_faults: false,
            is_atomic: false,
            first_id,
            tables: Tables::new(),
        }
    }

    /// Returns whether a fault hits the current input, which is so for the second of a trial.
    pub const fn is_hit(&self) -> bool {
        self.has_faults && self.input == 1
    }

    /// `ID` and `CHILD` are generated for the input, `INDEX` is its position in its pass, and `NOW`
    /// is the time.
    fn fields(&self, text: &str) -> Arc<Fields> {
        let text = text
            .replace("TOKEN", &token(self.input))
            .replace("CHILD", &(self.first_id + 10_000 + self.input).to_string())
            .replace("ID", &(self.first_id + self.input).to_string())
            .replace("INDEX", &(self.input % COUNT + 1).to_string());
        let mut fields = Fields::new();
        for (name, value) in text.split(' ').filter_map(|field| field.split_once('=')) {
            add_column(&mut fields, name, Some(value.as_bytes()));
            if value == "NOW" {
                fields.insert(format!("value.{name}"), Field::Clock);
            }
        }
        fields.into()
    }

    fn tokens(&self, text: &str) -> Vec<usize> {
        text.matches("TOKEN").map(|_| self.input).collect()
    }

    fn inputs(&self, text: &str) -> Vec<usize> {
        self.tokens(text).into_iter().take(1).collect()
    }

    /// Makes a call such as `POST /charges`. A verb without an object goes to a TCP server.
    pub fn call(&mut self, name: &str, sent: &str, received: &str) -> &mut Service {
        let (verb, object) = name.split_once(' ').unwrap_or((name, ""));
        let (protocol, dependency, access) = match verb {
            "INSERT" => (Protocol::Store, POSTGRES.name, Access::Insert),
            "UPDATE" => (Protocol::Store, POSTGRES.name, Access::Update),
            "DELETE" => (Protocol::Store, POSTGRES.name, Access::Delete),
            "POST" => (Protocol::Http, "api", Access::Write),
            _ => (Protocol::Tcp, "store", Access::Write),
        };
        let operation = Operation {
            protocol,
            dependency: dependency.into(),
            access,
            verb: if protocol == Protocol::Tcp { name } else { verb }.into(),
            object: object.into(),
        };
        let at = self.builder.wait(1).history.active;
        let index = self.builder.history.calls().len();
        let call = Call {
            inputs: self.inputs(sent),
            tokens: self.tokens(sent),
            sent: self.fields(sent),
            received: self.fields(received),
            transaction: if self.is_atomic { self.input } else { index }.try_into().unwrap(),
            overwrites: !sent.contains("added="),
            executed: Some(at),
            committed: Some(at),
            ..Call::new(at, self.builder.by.clone(), operation)
        };
        self.builder.history.record_call(index, call, at);
        self
    }

    pub fn insert(&mut self, table: &str, text: &str) -> &mut Service {
        let repeats = self.tokens(text).into_iter().skip(1).collect();
        let row =
            Row { inputs: self.inputs(text), repeats, fields: self.fields(text), expiry: None };
        Arc::make_mut(self.tables.entry(table.into()).or_default()).rows.push(row);
        self.call(&format!("INSERT {table}"), text, "")
    }

    /// Sets fields of the last row of a table.
    pub fn update(&mut self, table: &str, text: &str) -> &mut Service {
        let fields = self.fields(text);
        let rows = &mut Arc::make_mut(self.tables.entry(table.into()).or_default()).rows;
        let mut row = rows.pop().unwrap_or_default();
        Arc::make_mut(&mut row.fields).extend(Arc::unwrap_or_clone(fields));
        rows.push(row);
        self.call(&format!("UPDATE {table}"), text, "")
    }

    /// Deletes the last row of a table.
    pub fn delete(&mut self, table: &str) -> &mut Service {
        Arc::make_mut(self.tables.entry(table.into()).or_default()).rows.pop();
        self.call(&format!("DELETE {table}"), "ref=TOKEN", "")
    }

    pub fn send(&mut self, topic: &str, text: &str) -> &mut Service {
        let fields = self.fields(text);
        self.builder.send_to(topic, self.input..self.input + 1, Sent::Written);
        let history = &mut self.builder.history;
        let trace = &mut history.inputs_mut()[self.input];
        let record = Record { fields: Some(fields.clone()), ..trace.records.pop().unwrap() };
        if text.contains("TOKEN") {
            history.add_record(&record, &[self.input]);
            return self;
        }
        let batch = trace.batches.pop().unwrap();
        history.observed.batches[batch].has_tokens = false;
        for item in [Item::Sent(batch), Item::Record(record)] {
            let at = history.active;
            history.lineage_mut().unattributed.push(Unattributed {
                at,
                destination: Destination::Topic(topic.into()),
                fields: fields.clone(),
                item,
            });
        }
        self
    }

    fn run_pass(&mut self, handle: &impl Fn(&mut Service)) {
        let first = self.builder.history.inputs().len();
        self.builder.inputs(COUNT).fetch(first..first + COUNT);
        for input in first..first + COUNT {
            self.input = input;
            if self.is_hit() {
                self.builder.fetch(input..input + 1);
            }
            handle(self);
        }
        let history = &mut self.builder.commit(first + COUNT).history;
        history.set_tables(self.tables.clone(), history.active);
    }
}

fn run_without_faults(first_id: usize, handle: &impl Fn(&mut Service)) -> History {
    let mut service = Service::new(first_id);
    service.builder.history.observed.database.tables_at_start = Some(Tables::new());
    service.run_pass(handle);
    let tables_after_first_pass = service.tables.clone();
    service.run_pass(handle);
    let mut history = service.builder.history;
    history.observed.passes = vec![COUNT];
    *history.tables_after_first_pass_mut() = tables_after_first_pass;
    history
}

/// The result of two runs without faults and one trial.
pub struct Tested {
    /// A letter for each input of the trial.
    pub results: String,
    pub inventory: Inventory,
}

impl Tested {
    pub fn status(&self, name: &str) -> Option<Status> {
        let mut entries = self.inventory.entries.iter();
        entries.find(|(subject, _)| subject.to_string() == name).map(|(_, status)| status.clone())
    }

    pub fn unknown(&self) -> Vec<String> {
        self.inventory.unknown().map(|reason| reason.text).collect()
    }
}

pub fn exactly_once() -> Scope {
    let claims = [Kind::Lost, Kind::Duplicated].map(|kind| Claim { kind, max: 0 });
    Scope { claims: claims.into(), ..Scope::default() }
}

pub fn test(handle: impl Fn(&mut Service)) -> Tested {
    test_with(exactly_once(), handle)
}

pub fn test_with(scope: Scope, handle: impl Fn(&mut Service)) -> Tested {
    let runs = [10_000, 10_050].map(|first_id| run_without_faults(first_id, &handle));
    let baseline = Baseline::with_scope(runs.each_ref(), COUNT, scope).unwrap();
    let mut trial = Service { has_faults: true, ..Service::new(10_100) };
    *trial.builder.history.lineage_mut() = baseline.history.lineage().for_trial();
    trial.run_pass(&handle);
    let mut inventory = baseline.inventory.clone();
    inventory.merge(Inventory::of_trial(&baseline, &trial.builder.history, COUNT));
    Tested { results: letters(&trial.builder.judge(&baseline).results), inventory }
}
