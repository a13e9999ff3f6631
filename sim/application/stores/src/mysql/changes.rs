//! Tells the reader which tables the connections may have written.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use seedlog_proxy::lock;

use super::catalog::Catalog;

/// What some statements may have written.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Written {
    /// All their words, in lower case.
    pub words: BTreeSet<String>,
    pub is_everything: bool,
}

impl Written {
    pub fn add(&mut self, other: &Written) {
        self.words.extend(other.words.iter().cloned());
        self.is_everything |= other.is_everything;
    }

    /// Returns the indexes of the relations that may have changed, also through stored programs
    /// and cascading foreign keys.
    pub fn relations(&self, catalog: &Catalog) -> BTreeSet<usize> {
        let code = &catalog.code.words.all;
        let is_everything = self.is_everything || catalog.code.may_change_schema;
        let mut found = BTreeSet::new();
        for (index, relation) in catalog.relations.iter().enumerate() {
            let table = relation.table.to_lowercase();
            if is_everything || self.words.contains(&table) || code.contains(&table) {
                found.insert(index);
            }
        }
        while let Some(reference) = (catalog.references.iter()).find(|reference| {
            found.contains(&reference.parent) && !found.contains(&reference.child)
        }) {
            found.insert(reference.child);
        }
        found
    }
}

/// The writes of one transaction. It has ended when its connection has dropped this.
pub type OpenWrites = Arc<Mutex<Written>>;

#[derive(Default)]
pub struct Changes(Mutex<Vec<OpenWrites>>);

impl Changes {
    /// Registers a transaction before the server gets its first write.
    pub fn begin(&self) -> OpenWrites {
        let writes = OpenWrites::default();
        lock(&self.0).push(writes.clone());
        writes
    }

    /// Moves the writes of the ended transactions to `written`.
    pub fn take_ended(&self, written: &mut Written) {
        for writes in lock(&self.0).extract_if(.., |writes| Arc::strong_count(writes) == 1) {
            written.add(&lock(&writes));
        }
    }

    /// Adds the remaining writes, which the server may have committed in the meantime.
    pub fn copy_remaining(&self, written: &mut Written) {
        lock(&self.0).iter().for_each(|writes| written.add(&lock(writes)));
    }
}
