//! Adds records, rows and calls to the inputs that they belong to.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use seedlog::collections::{CollectTree as _, CompactSort as _};
use seedlog::time::Instant;

use super::{Destination, Field, History, Name, Record, Row, Rows, Table, Tables};
use crate::call::{Access, Call, Protocol};
use crate::fields::is_status;
use crate::history::lineage::{Item, Side, Unattributed};

/// Returns the statuses and the NULL values of some rows. A change of those is progress, whereas a
/// timer may change other columns forever.
fn progress(rows: &Rows) -> impl Iterator<Item = (&String, &Field)> {
    let fields = rows.fields.iter().flat_map(|fields| fields.iter());
    fields.filter(|(path, field)| field.is_null() || is_status(path, field))
}

fn key_of<'a>(table: &Table, row: &'a Row) -> Vec<Option<&'a Field>> {
    table.key.iter().map(|path| row.fields.get(path)).collect()
}

impl History {
    pub(crate) fn add_record(&mut self, record: &Record, inputs: &[usize]) {
        for input in inputs {
            self.inputs[*input].add_record(record.clone());
        }
        self.observed.logs.entry(record.partition.clone()).or_default().has_tokens = true;
        if let Some(fields) = &record.fields {
            let topic = Destination::Topic(record.partition.topic.clone());
            self.lineage.bind(&topic, Side::Written, fields, inputs, record.at);
        }
    }

    /// Records the input of each row that a destination has now. Returns whether that is a change.
    pub fn set_rows(
        &mut self,
        destination: &Destination,
        inputs: impl Iterator<Item = usize>,
        now: Instant,
    ) -> bool {
        let mut counts = vec![0; self.inputs.len()];
        inputs.filter(|input| *input < self.inputs.len()).for_each(|input| counts[input] += 1);
        let mut has_changed = false;
        for (input, count) in counts.into_iter().enumerate() {
            let trace = &self.inputs[input];
            if count == trace.rows.get(destination).map_or(0, |rows| rows.seen.len()) {
                continue;
            }
            let writes = self.calls_of(input).filter(|call| destination.is_written_by(call));
            let at = writes.filter(|call| call.is_change()).filter_map(|call| call.committed).max();
            let at = at.unwrap_or(now).max(trace.written);
            let rows = self.inputs[input].rows.entry(destination.clone()).or_default();
            rows.seen.resize(count, at);
            rows.max = rows.max.max(count);
            rows.revision += 1;
            has_changed = true;
        }
        has_changed
    }

    /// Records the current rows of all tables. Returns whether any input has made progress.
    pub(crate) fn set_tables(&mut self, mut tables: Tables, now: Instant) -> bool {
        self.lineage.attribute_rows(&mut tables, now);
        self.follow_ids(now);
        self.keep_expired_rows(&mut tables, now);
        let mut has_changed = self.is_fixed && tables != self.tables;
        let names: BTreeSet<Name> = tables.keys().chain(self.tables.keys()).cloned().collect_tree();
        for name in names {
            let table = tables.get(&name).cloned().unwrap_or_default();
            has_changed |= self.set_table(&Destination::Table(name), &table, now);
        }
        self.tables = tables;
        has_changed
    }

    /// Adds the rows that a store has removed by itself, because that is no loss.
    fn keep_expired_rows(&self, tables: &mut Tables, now: Instant) {
        for (name, old) in &self.tables {
            let mut expired = Vec::from_iter(old.rows.iter().filter(|row| self.is_due(row, now)));
            let mut deletes =
                self.calls.iter().filter(|call| call.operation.access == Access::Delete);
            if expired.is_empty()
                || deletes.any(|call| call.has_effect() && call.operation.is_on_table(name))
            {
                continue;
            }
            let table = tables.entry(name.clone()).or_insert_with(|| old.clone());
            let keys: BTreeSet<_> = table.rows.iter().map(|row| key_of(old, row)).collect_tree();
            expired.retain(|row| !keys.contains(&key_of(old, row)));
            if !expired.is_empty() {
                let table = Arc::make_mut(table);
                table.key.clone_from(&old.key);
                table.rows.extend(expired.into_iter().cloned());
                table.rows.compact_sort();
            }
        }
    }

    /// Returns whether a row can be older than its time to live.
    fn is_due(&self, row: &Row, now: Instant) -> bool {
        let first = self.inputs.get(row.inputs.first().copied().unwrap_or(0));
        row.expiry.zip(first).is_some_and(|(expiry, trace)| now.since(trace.written) >= expiry)
    }

    fn set_table(&mut self, destination: &Destination, table: &Table, now: Instant) -> bool {
        let inputs = table.rows.iter().flat_map(|row| row.inputs.iter().copied());
        let mut has_changed = self.set_rows(destination, inputs, now);
        let mut contents = vec![Rows::default(); self.inputs.len()];
        for row in &table.rows {
            for input in row.inputs.iter().chain(&row.repeats) {
                if let Some(content) = contents.get_mut(*input) {
                    content.occurrences += 1;
                }
            }
            if let [input] = row.inputs[..]
                && let Some(content) = contents.get_mut(input)
            {
                content.fields.push(row.fields.clone());
            }
        }
        for (trace, content) in self.inputs.iter_mut().zip(contents) {
            if let Some(rows) = trace.rows.get_mut(destination) {
                if rows.fields == content.fields && rows.occurrences == content.occurrences {
                    continue;
                }
                has_changed |= progress(rows).ne(progress(&content));
                rows.revision += 1;
                rows.fields = content.fields;
                rows.occurrences = content.occurrences;
            }
        }
        has_changed
    }

    /// Records a new call, or the new state of a known one.
    pub(crate) fn record_call(&mut self, index: usize, mut call: Call, now: Instant) {
        let route = Destination::Route(call.operation.clone());
        let known = self.calls.get(index);
        let is_counted = known.is_some_and(|known| known.has_effect() && !known.inputs.is_empty());
        if !call.has_tokens() {
            call.inputs = match known {
                Some(known) => known.inputs.clone(),
                None => self.inputs_by_id(index, &call, &route),
            };
            call.returned = self.lineage.inputs_returned_by(&call);
        }
        call.inputs.retain(|input| *input < self.inputs.len());
        call.returned.retain(|input| *input < self.inputs.len());
        for input in call.inputs.iter().chain(&call.returned) {
            let trace = &mut self.inputs[*input];
            // An application may poll the same rows forever.
            if trace.calls.is_empty() || !call.inputs.is_empty() || call.is_change() {
                self.observed.active = self.observed.active.max(now);
            }
            trace.calls.insert(index);
        }
        if call.operation.protocol == Protocol::Http && call.has_effect() && !is_counted {
            let mut occurrences: BTreeMap<usize, usize> = BTreeMap::new();
            for input in &call.tokens {
                *occurrences.entry(*input).or_default() += 1;
            }
            for input in &call.inputs {
                let rows = self.inputs[*input].rows.entry(route.clone()).or_default();
                rows.seen.push(call.at);
                rows.fields.extend((call.inputs.len() == 1).then(|| call.sent.clone()));
                rows.occurrences += occurrences.get(input).copied().unwrap_or(0);
            }
        }
        self.lineage.bind(&route, Side::Written, &call.sent, &call.inputs, call.at);
        self.lineage.bind(&route, Side::Response, &call.received, &call.inputs, call.at);
        match self.calls.get_mut(index) {
            Some(known) => *known = call,
            None => self.calls.push(call),
        }
    }

    /// Returns the inputs of a new call without a token, or keeps it until more IDs are known.
    fn inputs_by_id(&mut self, index: usize, call: &Call, route: &Destination) -> Vec<usize> {
        // A poll may name the last ID that it has seen, and may go on forever.
        if call.is_read() && (call.operation.protocol == Protocol::Store && call.keys.is_empty()) {
            return Vec::new();
        }
        let inputs = self.lineage.inputs_of(route, &call.sent, call.at);
        if inputs.is_empty() && self.lineage.may_follow(route) {
            self.lineage.unattributed.push(Unattributed {
                at: call.at,
                destination: route.clone(),
                fields: call.sent.clone(),
                item: Item::Call(index),
            });
        }
        inputs
    }
}
