//! The known documents of one collection, as a table with a column for each top-level field.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::SystemTime;

use super::bson::Value;
use super::catalog::{Definition, TtlIndex, lifetime};
use super::databases::InitialCollection;
use super::text;
use crate::snapshot::{Column, Row, Table};

/// A collection that starts with more documents has rows only for the new and the updated ones.
const MAX_INITIAL_ROWS: usize = 10_000;

pub struct Collection {
    pub definition: Definition,
    name: String,
    initial: Arc<InitialCollection>,
    columns: Vec<Column>,
    /// A row lacks the columns that were added after it.
    rows: BTreeMap<Value, Row>,
    /// The keys of the documents that differ from the initial ones.
    changed: BTreeSet<Value>,
    /// Those of them that exist.
    documents: BTreeMap<Value, Value>,
    table: Option<Arc<Table>>,
}

impl Collection {
    pub fn new(name: String, initial: Arc<InitialCollection>) -> Collection {
        Collection {
            definition: initial.definition.clone(),
            name,
            initial,
            columns: Vec::new(),
            rows: BTreeMap::new(),
            changed: BTreeSet::new(),
            documents: BTreeMap::new(),
            table: None,
        }
    }

    /// Replaces all documents.
    pub fn replace(&mut self, found: &BTreeMap<Value, Value>, now: SystemTime) {
        let keys =
            Vec::from_iter(self.changed.iter().chain(self.initial.documents.keys()).cloned());
        self.update(&keys, found, now);
    }

    /// Replaces the documents with some keys by those that a search for these keys has found.
    pub fn update(&mut self, keys: &[Value], found: &BTreeMap<Value, Value>, now: SystemTime) {
        self.table = None;
        let indexes = self.definition.ttl_indexes();
        for key in keys.iter().filter(|key| !found.contains_key(key)).chain(found.keys()) {
            self.rows.remove(key);
            self.documents.remove(key);
            let document = found.get(key);
            if document == self.initial.documents.get(key) {
                self.changed.remove(key);
                continue;
            }
            self.changed.insert(key.clone());
            if let Some(document) = document {
                self.documents.insert(key.clone(), document.clone());
                self.add_row(key, document, &indexes, now);
            }
        }
    }

    fn add_row(&mut self, key: &Value, document: &Value, indexes: &[TtlIndex], now: SystemTime) {
        let mut values = Vec::new();
        for field in document.document().into_iter().flat_map(|document| &document.fields) {
            let index = self.column_index(&field.name);
            self.columns[index].is_generated |= field.name == "_id"
                && matches!(field.value, Value::ObjectId(_))
                && !self.initial.documents.contains_key(key);
            values.resize(self.columns.len(), None);
            values[index] = text::column(&field.value);
        }
        let mut row = Row::new(values);
        row.expiry = lifetime(indexes, document, now);
        self.rows.insert(key.clone(), row);
    }

    fn column_index(&mut self, name: &str) -> usize {
        self.columns.iter().position(|column| column.name == name).unwrap_or_else(|| {
            let is_key = name == "_id" && !self.definition.is_time_series();
            self.columns.push(Column { name: name.into(), is_key, is_generated: false });
            self.columns.len() - 1
        })
    }

    /// Returns the table, unless it has just the initial documents.
    pub fn table(&mut self, now: SystemTime) -> Option<Arc<Table>> {
        if self.table.is_none() && !self.changed.is_empty() {
            if self.initial.documents.len() <= MAX_INITIAL_ROWS {
                self.add_unchanged_rows(now);
            }
            self.table = Some(self.table_of_rows());
        }
        self.table.clone()
    }

    /// Returns a table whose only column has the JSON of every document.
    pub fn json_table(&self) -> Arc<Table> {
        let unchanged =
            self.initial.documents.iter().filter(|(key, _)| !self.changed.contains(key));
        let rows = unchanged.chain(&self.documents).map(|(_, document)| {
            Row::new(vec![Some(text::json_with_numbers(document).to_string().into())])
        });
        let column = Column { name: "value".into(), is_key: false, is_generated: false };
        Arc::new(Table { name: self.name.clone(), columns: vec![column], rows: rows.collect() })
    }

    fn table_of_rows(&self) -> Arc<Table> {
        let mut rows = Vec::from_iter(self.rows.values().cloned());
        for row in &mut rows {
            row.values.resize(self.columns.len(), None);
        }
        Arc::new(Table { name: self.name.clone(), columns: self.columns.clone(), rows })
    }

    fn add_unchanged_rows(&mut self, now: SystemTime) {
        let indexes = self.definition.ttl_indexes();
        for (key, document) in &self.initial.clone().documents {
            if !self.rows.contains_key(key) && !self.changed.contains(key) {
                self.add_row(key, document, &indexes, now);
            }
        }
    }
}
