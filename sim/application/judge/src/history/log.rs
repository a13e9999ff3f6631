//! The log of observations from which the views of a history are derived.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use seedlog::collections::CollectTree as _;
use seedlog::time::Instant;
use serde::{Deserialize, Serialize};

use super::lineage::{Item, Lineage, Side, Unattributed};
use super::{
    Destination, Fetch, Fields, History, Name, Observed, Partition, Record, Row, Submission, Table,
    Tables, Trace, Update,
};
use crate::call::Call;

/// Recordings store this, so variants can only be added. `inputs` are those whose tokens were seen.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub enum Observation {
    /// The test has written the next input.
    Input {
        at: Instant,
        key: Option<Name>,
        partition: Partition,
    },
    Submission {
        input: usize,
        submission: Submission,
    },
    /// The response to an input from outside Kafka, which may have a generated ID.
    Response {
        at: Instant,
        route: Destination,
        inputs: Vec<usize>,
        fields: Arc<Fields>,
    },
    Fetched {
        fetch: Fetch,
        inputs: Vec<usize>,
    },
    /// The application has sent the batch with this index.
    Sent {
        batch: usize,
        inputs: Vec<usize>,
    },
    /// A record has become readable.
    Record {
        record: Record,
        inputs: Vec<usize>,
    },
    RecordWithoutToken {
        record: Record,
        is_output: bool,
    },
    /// A record without a token was sent or fetched.
    Unattributed(Unattributed),
    LogsRead {
        at: Instant,
    },
    /// A new call, or the new state of a known one.
    Call {
        at: Instant,
        index: usize,
        call: Box<Call>,
    },
    TablesRead {
        at: Instant,
        tables: BTreeMap<Name, TableChange>,
    },
    SinkRead {
        at: Instant,
        inputs: Vec<usize>,
    },
    FirstPassEnded,
    /// The test has sent an input at another time or to another partition than it had planned.
    StepSent {
        input: usize,
        at: Instant,
        key: Option<Name>,
        partition: Partition,
    },
}

impl Observation {
    /// Returns the values from the application that it has.
    pub fn fields(&self) -> Vec<&Fields> {
        match self {
            Observation::Response { fields, .. } => vec![fields],
            Observation::Record { record, .. } | Observation::RecordWithoutToken { record, .. } => {
                Vec::from_iter(record.fields.as_deref())
            }
            Observation::Unattributed(write) => vec![&write.fields],
            Observation::Call { call, .. } => vec![&call.sent, &call.received],
            Observation::TablesRead { tables, .. } => {
                tables.values().flat_map(TableChange::new_rows).map(|row| &*row.fields).collect()
            }
            Observation::Input { .. }
            | Observation::Submission { .. }
            | Observation::Fetched { .. }
            | Observation::Sent { .. }
            | Observation::LogsRead { .. }
            | Observation::SinkRead { .. }
            | Observation::StepSent { .. }
            | Observation::FirstPassEnded => Vec::new(),
        }
    }
}

#[derive(Clone, Debug, Deserialize, Serialize)]
enum RowChange {
    /// The rows at these positions of the previous read.
    Kept(Range<usize>),
    New(Row),
}

/// A table, relative to its previous read.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct TableChange {
    key: BTreeSet<String>,
    generated: BTreeSet<String>,
    rows: Vec<RowChange>,
}

impl TableChange {
    /// It is short if the rows are sorted, as those of a store are.
    fn between(previous: &[Row], table: &Table) -> TableChange {
        let mut rows = Vec::new();
        for row in &table.rows {
            if let Some(RowChange::Kept(kept)) = rows.last_mut()
                && previous.get(kept.end) == Some(row)
            {
                kept.end += 1;
            } else if let Ok(position) = previous.binary_search(row) {
                rows.push(RowChange::Kept(position..position + 1));
            } else {
                rows.push(RowChange::New(row.clone()));
            }
        }
        TableChange { key: table.key.clone(), generated: table.generated.clone(), rows }
    }

    fn apply(self, previous: &[Row]) -> Option<Table> {
        let mut rows = Vec::new();
        for change in self.rows {
            match change {
                RowChange::Kept(kept) => rows.extend_from_slice(previous.get(kept)?),
                RowChange::New(row) => rows.push(row),
            }
        }
        Some(Table { key: self.key, generated: self.generated, rows })
    }

    fn new_rows(&self) -> impl Iterator<Item = &Row> {
        self.rows.iter().filter_map(|change| match change {
            RowChange::New(row) => Some(row),
            RowChange::Kept(_) => None,
        })
    }
}

/// The observations of a running trial.
#[derive(Clone, Debug, Default)]
pub struct Journal {
    observations: Vec<Observation>,
    last_read: Tables,
}

impl Journal {
    fn last_rows(&self, table: &str) -> &[Row] {
        self.last_read.get(table).map_or(&[], |table| &table.rows)
    }
}

/// A history without its views.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct ObservationLog {
    pub observed: Observed,
    pub observations: Vec<Observation>,
}

#[derive(Debug, thiserror::Error)]
#[error("observation {0} refers to something that was not observed")]
pub struct InvalidLog(usize);

impl ObservationLog {
    /// Derives the views again. A trial with faults needs the lineage of its baseline.
    pub fn history(&self, lineage: Lineage) -> Result<History, InvalidLog> {
        let mut history =
            History { observed: self.observed.clone(), lineage, ..History::default() };
        history.observed.batches.iter_mut().for_each(|batch| batch.has_tokens = false);
        history.observed.logs.values_mut().for_each(|log| log.has_tokens = false);
        for (number, observation) in self.observations.iter().enumerate() {
            history.apply(observation.clone()).ok_or(InvalidLog(number))?;
        }
        history.observed.active = self.observed.active;
        history.journal = None;
        Ok(history)
    }
}

impl History {
    /// Adds an observation to the views. Returns whether it has changed the rows of an input.
    pub fn observe(&mut self, observation: Observation) -> bool {
        if matches!(observation, Observation::LogsRead { .. }) && !self.lineage.has_new_writes() {
            return false;
        }
        if let Some(journal) = &mut self.journal {
            journal.observations.push(observation.clone());
        }
        self.apply(observation).expect("a trial observes only its own inputs")
    }

    /// Is like `observe`, but compares the tables with their last read only for a recording.
    pub fn observe_tables(&mut self, tables: Tables, at: Instant) -> bool {
        if let Some(journal) = &mut self.journal {
            let changes = tables.iter().map(|(name, table)| {
                (name.clone(), TableChange::between(journal.last_rows(name), table))
            });
            let observation = Observation::TablesRead { at, tables: changes.collect_tree() };
            journal.observations.push(observation);
            journal.last_read = tables.clone();
        }
        self.set_tables(tables, at)
    }

    /// Ends the journal, and returns the log if there was one.
    pub fn take_log(&mut self) -> Option<ObservationLog> {
        let observations = self.journal.take()?.observations;
        Some(ObservationLog { observed: self.observed.clone(), observations })
    }

    fn apply(&mut self, observation: Observation) -> Option<bool> {
        match observation {
            Observation::Input { at, key, partition } => {
                self.inputs.push(Trace::new(at, key, partition))
            }
            Observation::StepSent { input, at, key, partition } => {
                let trace = self.inputs.get_mut(input)?;
                trace.written = at;
                trace.key = key;
                trace.partition = partition;
            }
            Observation::Submission { input, submission } => {
                self.inputs.get_mut(input)?.submission = Some(submission)
            }
            Observation::Response { at, route, inputs, fields } => {
                self.lineage.bind(&route, Side::Response, &fields, &inputs, at);
                if let [input] = inputs[..]
                    && self.copies_of(input).len() > 1
                {
                    self.inputs.get_mut(input)?.response = Some(fields);
                }
            }
            Observation::Fetched { fetch, inputs } => {
                for input in inputs {
                    self.inputs.get_mut(input)?.fetches.push(fetch.clone());
                }
            }
            Observation::Sent { batch, inputs } => {
                self.observed.batches.get_mut(batch)?.has_tokens = !inputs.is_empty();
                for input in inputs {
                    self.inputs.get_mut(input)?.batches.push(batch);
                }
            }
            Observation::Record { record, inputs } => {
                if inputs.iter().any(|input| *input >= self.inputs.len()) {
                    return None;
                }
                self.add_record(&record, &inputs);
            }
            Observation::RecordWithoutToken { record, is_output } => {
                self.add_without_token(record, is_output)
            }
            Observation::Unattributed(write) => self.lineage.unattributed.push(write),
            Observation::LogsRead { at } => self.follow_ids(at),
            Observation::Call { index, .. } if index > self.calls.len() => return None,
            Observation::Call { at, index, call } => self.record_call(index, *call, at),
            Observation::TablesRead { at, tables } => return self.apply_changes(tables, at),
            Observation::SinkRead { at, inputs } => {
                return Some(self.set_rows(&Destination::Sink, inputs.into_iter(), at));
            }
            Observation::FirstPassEnded => self.tables_after_first_pass = self.tables.clone(),
        }
        Some(false)
    }

    fn apply_changes(&mut self, changes: BTreeMap<Name, TableChange>, at: Instant) -> Option<bool> {
        let journal = self.journal.get_or_insert_default();
        let mut tables = Tables::new();
        for (name, change) in changes {
            let table = change.apply(journal.last_rows(&name))?;
            tables.insert(name, Arc::new(table));
        }
        journal.last_read = tables.clone();
        Some(self.set_tables(tables, at))
    }

    fn add_without_token(&mut self, record: Record, is_output: bool) {
        let Some(fields) = record.fields.clone() else { return };
        let topic = record.partition.topic.clone();
        let at = record.at;
        if is_output {
            self.updates.push(Update { at, topic: topic.clone(), fields: fields.clone() });
        }
        let destination = Destination::Topic(topic);
        if self.lineage.may_follow(&destination) {
            let item = Item::Record(record);
            self.lineage.unattributed.push(Unattributed { at, destination, fields, item });
        }
    }
}
