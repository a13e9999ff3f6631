//! Follows an input through generated IDs.
//!
//! A row, a record or a call that belongs to one input *binds* its values to that input. A *link*
//! says that a field elsewhere repeats such a value, as `items.order_id` repeats `orders.id`. The
//! history then has the write with that field as if it had the token. `learn` finds the links in
//! the runs without faults.

mod id;
mod learn;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use seedlog::collections::{CollectTree as _, CompactSort as _};
use seedlog::time::Instant;
use serde::{Deserialize, Serialize};

pub use self::learn::learn;
use crate::call::{Access, Call, Protocol};
use crate::fields::{field_name, without_indexes};
use crate::history::{Destination, Fetch, Fields, History, Record, Tables};
use crate::rules::Rule;

/// Which part of a call has a field. Rows and records are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Side {
    Written,
    Response,
}

/// A field that has IDs. A statement counts as a route.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct IdField {
    destination: Destination,
    side: Side,
    path: String,
}

/// The origins of the IDs in each field of a destination.
type FieldLinks = BTreeMap<String, BTreeSet<IdField>>;

#[derive(Clone, Debug, Default)]
pub struct Links {
    /// Every destination of the runs without faults has an entry, which may be empty.
    fields: BTreeMap<Destination, FieldLinks>,
    origins: BTreeSet<IdField>,
    /// Those whose IDs also identify an input in a destination that only a fault brings.
    primary: BTreeSet<IdField>,
}

#[derive(Clone, Copy, Debug)]
struct Binding {
    at: Instant,
    input: usize,
}

/// Something without a token that may belong to an input.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub enum Item {
    /// A record in a log.
    Record(Record),
    /// A record in the batch with this index.
    Sent(usize),
    Fetched(Fetch),
    /// The call with this index.
    Call(usize),
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Unattributed {
    pub at: Instant,
    pub destination: Destination,
    pub fields: Arc<Fields>,
    pub item: Item,
}

/// The IDs of one trial. The default binds every field, as a run without faults needs it.
#[derive(Clone, Debug, Default)]
pub struct Lineage {
    links: Arc<Links>,
    are_links_final: bool,
    /// The bindings of each ID are sorted by time.
    ids: BTreeMap<IdField, BTreeMap<String, Vec<Binding>>>,
    pub unattributed: Vec<Unattributed>,
    /// How many of those were looked up since the last new ID.
    looked_up: usize,
    /// The batches with a record that no ID can attribute any more.
    unlinked_batches: BTreeSet<usize>,
}

/// Returns the last binding until some time, and the first after it.
fn around(bindings: &[Binding], at: Instant) -> &[Binding] {
    let next = bindings.partition_point(|binding| binding.at <= at);
    &bindings[next.saturating_sub(1)..bindings.len().min(next + 1)]
}

fn is_statement(destination: &Destination) -> bool {
    matches!(destination, Destination::Route(route) if route.protocol == Protocol::Store)
}

/// Returns the path by which a field is linked. The position of a value in a statement depends on
/// the number of rows.
fn linked_path(destination: &Destination, path: &str) -> String {
    if is_statement(destination) { String::new() } else { without_indexes(path) }
}

impl Links {
    /// Names the IDs that the writes to a destination repeat, such as `id of table orders`.
    pub fn describe(&self, destination: &Destination) -> Option<String> {
        let origins = self.fields.get(destination)?.values().flatten();
        let origin = origins.min_by_key(|origin| !self.primary.contains(origin))?;
        let response = if origin.side == Side::Response { "the response to " } else { "" };
        Some(format!("{} of {response}{}", field_name(&origin.path), origin.destination))
    }

    /// Returns where the value of a field may come from.
    fn origins_of(&self, destination: &Destination, path: &str) -> Option<&BTreeSet<IdField>> {
        let path = linked_path(destination, path);
        if let Some(links) = self.fields.get(destination) {
            return links.get(&path);
        }
        // A dead-letter topic has the fields of the topic that it serves. An outbox, which is empty
        // at the end of a run, has them inside a column.
        let is_linked = self.fields.values().any(|links| links.contains_key(&path));
        let is_in_column = destination.table().is_some() && field_name(&path).contains('.');
        (is_linked || is_in_column || Rule::IdField.matches(&path)).then_some(&self.primary)
    }
}

impl Lineage {
    /// Returns an empty lineage with the same links, for a trial with faults.
    pub fn for_trial(&self) -> Lineage {
        Lineage { links: self.links.clone(), are_links_final: true, ..Lineage::default() }
    }

    /// Returns whether any write was not looked up since the last new ID.
    pub const fn has_new_writes(&self) -> bool {
        self.looked_up < self.unattributed.len()
    }

    pub fn links(&self) -> &Links {
        &self.links
    }

    /// Returns whether the writes to a destination are attributed through IDs.
    pub fn follows(&self, destination: &Destination) -> bool {
        match self.links.fields.get(destination) {
            Some(links) => !links.is_empty(),
            None => !self.links.primary.is_empty(),
        }
    }

    /// Returns whether they are, or may be once the links are known.
    pub fn may_follow(&self, destination: &Destination) -> bool {
        !self.are_links_final || self.follows(destination)
    }

    /// Returns whether a record or a call may have the ID of a row that has not been read.
    pub fn awaits_rows(&self) -> bool {
        self.are_links_final
            && self.links.primary.iter().any(|origin| origin.destination.table().is_some())
            && self.unattributed.iter().any(|write| self.follows(&write.destination))
    }

    /// Returns the indexes of the batches with a record that belongs to no input.
    pub fn batches_without_input(&self) -> BTreeSet<usize> {
        let mut batches = self.unlinked_batches.clone();
        for write in &self.unattributed {
            if let Item::Sent(index) = write.item {
                batches.insert(index);
            }
        }
        batches
    }

    /// Binds the values of some fields, if they belong to exactly one input.
    pub fn bind(
        &mut self,
        destination: &Destination,
        side: Side,
        fields: &Fields,
        inputs: &[usize],
        at: Instant,
    ) {
        let &[input] = inputs else { return };
        let mut origins = self.links.origins.iter();
        if self.are_links_final && !origins.any(|origin| origin.destination == *destination) {
            return;
        }
        for (path, field) in fields {
            let path = without_indexes(path);
            let origin = IdField { destination: destination.clone(), side, path };
            if self.are_links_final && !self.links.origins.contains(&origin) {
                continue;
            }
            let Some(id) = id::normalized(field) else { continue };
            let bindings = self.ids.entry(origin).or_default().entry(id).or_default();
            let position = bindings.partition_point(|binding| binding.at <= at);
            // A table is read many times, but a repeated call binds its values again.
            let known = match destination.table() {
                // Two inputs are enough to show that a column has no IDs.
                Some(_) if !self.are_links_final && bindings.len() > 1 => continue,
                Some(_) => &bindings[..],
                None => around(bindings, at),
            };
            if known.iter().all(|binding| binding.input != input) {
                bindings.insert(position, Binding { at, input });
                self.looked_up = 0;
            }
        }
    }

    /// Returns the input that an ID had at some time. A row is read only after it was written, so
    /// a later binding counts if there is no earlier one.
    fn owner<'a>(
        &self,
        origins: impl IntoIterator<Item = &'a IdField>,
        id: &str,
        at: Instant,
    ) -> Option<usize> {
        let bindings = origins.into_iter().filter_map(|origin| self.ids.get(origin)?.get(id));
        let distance = |binding: &&Binding| (binding.at.since(at), at.since(binding.at));
        bindings.flat_map(|all| around(all, at)).min_by_key(distance).map(|binding| binding.input)
    }

    /// Returns the inputs whose IDs are in the linked fields of a write.
    pub fn inputs_of(&self, destination: &Destination, fields: &Fields, at: Instant) -> Vec<usize> {
        if !self.follows(destination) {
            return Vec::new();
        }
        let owners = fields.iter().filter_map(|(path, field)| {
            self.owner(self.links.origins_of(destination, path)?, &id::normalized(field)?, at)
        });
        owners.collect_tree::<BTreeSet<usize>>().into_iter().collect()
    }

    /// Returns the inputs of the rows without tokens that a statement has found, as the relay of an
    /// outbox does. They have the IDs with which they were inserted.
    pub fn inputs_returned_by(&self, call: &Call) -> Vec<usize> {
        if call.has_tokens() || call.operation.protocol != Protocol::Store {
            return Vec::new();
        }
        // A replication stream has the rows of any table.
        let inserts = self.links.fields.keys().filter(|destination| {
            matches!(destination, Destination::Route(route)
                if route.access == Access::Insert
                    && (call.replication.is_some() || route.has_same_object(&call.operation)))
        });
        let mut found = inserts.map(|insert| self.inputs_of(insert, &call.received, call.at));
        found.find(|inputs| !inputs.is_empty()).unwrap_or_default()
    }

    /// Binds the IDs of all rows, and gives each row without a token the input of its parent.
    pub fn attribute_rows(&mut self, tables: &mut Tables, now: Instant) {
        for (name, table) in tables.iter() {
            let destination = Destination::Table(name.clone());
            for row in &table.rows {
                self.bind(&destination, Side::Written, &row.fields, &row.inputs, now);
            }
        }
        let mut has_new_rows = true;
        while std::mem::take(&mut has_new_rows) {
            for (name, table) in tables.iter_mut() {
                let destination = Destination::Table(name.clone());
                if !self.follows(&destination) {
                    continue;
                }
                for row in Arc::make_mut(table).rows.iter_mut().filter(|row| row.inputs.is_empty())
                {
                    row.inputs = self.inputs_of(&destination, &row.fields, Instant::FAR);
                    self.bind(&destination, Side::Written, &row.fields, &row.inputs, now);
                    has_new_rows |= !row.inputs.is_empty();
                }
            }
        }
    }
}

impl History {
    /// Attributes the records and calls without tokens whose IDs are known by now.
    pub(crate) fn follow_ids(&mut self, now: Instant) {
        while self.lineage.has_new_writes() {
            let lineage = &mut self.lineage;
            let mut found = Vec::new();
            for write in lineage.unattributed.split_off(lineage.looked_up) {
                let inputs = lineage.inputs_of(&write.destination, &write.fields, write.at);
                if let Item::Sent(index) = write.item
                    && !lineage.may_follow(&write.destination)
                {
                    lineage.unlinked_batches.insert(index);
                } else if inputs.is_empty() {
                    lineage.unattributed.push(write);
                } else {
                    found.push((write, inputs));
                }
            }
            lineage.looked_up = lineage.unattributed.len();
            if let Some(since) = found.iter().map(|(write, _)| write.at).min() {
                let attributed: BTreeSet<_> =
                    found.iter().map(|(write, _)| Arc::as_ptr(&write.fields)).collect_tree();
                let first = self.updates.partition_point(|update| update.at < since);
                let mut recent = self.updates.split_off(first);
                recent.retain(|update| !attributed.contains(&Arc::as_ptr(&update.fields)));
                self.updates.append(&mut recent);
            }
            for (write, inputs) in found {
                self.attribute(write, inputs, now);
            }
        }
    }

    fn attribute(&mut self, write: Unattributed, mut inputs: Vec<usize>, now: Instant) {
        inputs.retain(|input| *input < self.inputs.len());
        match write.item {
            Item::Record(record) => self.add_record(&record, &inputs),
            Item::Sent(index) => {
                self.observed.batches[index].has_tokens = true;
                for input in inputs {
                    let batches = &mut self.inputs[input].batches;
                    if let Err(position) = batches.binary_search(&index) {
                        batches.insert(position, index);
                    }
                }
            }
            Item::Fetched(fetch) => {
                for input in inputs {
                    self.inputs[input].fetches.push(fetch.clone());
                    self.inputs[input].fetches.compact_sort_by_key(|fetch| fetch.at);
                }
            }
            // Its response has shown a token meanwhile.
            Item::Call(index) if self.calls[index].has_tokens() => {}
            Item::Call(index) => {
                return self.record_call(index, Call { inputs, ..self.calls[index].clone() }, now);
            }
        }
        self.observed.active = self.active.max(write.at);
    }
}
