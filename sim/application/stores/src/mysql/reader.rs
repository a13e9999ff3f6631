//! Takes consistent snapshots, and reads only the tables that may have changed.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::catalog::RelationKind;
use super::changes::Written;
use super::client::{Client, ClientError};
use super::databases::Databases;
use crate::snapshot::{Snapshot, Table};

/// A lock wait timeout and a deadlock.
pub const LOCK_ERRORS: [u16; 2] = [1205, 1213];
/// An unknown database, column or table, and a table that was rebuilt after the snapshot began.
pub const SCHEMA_ERRORS: [u16; 4] = [1049, 1054, 1146, 1412];

#[derive(Default)]
pub struct TableReader {
    /// The writes that `tables` does not show yet.
    unread: Written,
    tables: BTreeMap<String, Arc<Table>>,
}

impl TableReader {
    /// Returns `None` if a lock or a change of the schema prevents a snapshot for now.
    pub fn read(
        &mut self,
        client: &mut Client,
        databases: &Databases,
    ) -> Result<Option<Snapshot>, ClientError> {
        let Err(error) = self.update(client, databases) else {
            return Ok(Some(Snapshot::new(self.tables.values().cloned().collect())));
        };
        match error.code() {
            Some(code) if SCHEMA_ERRORS.contains(&code) => databases.invalidate_catalog(),
            Some(code) if LOCK_ERRORS.contains(&code) => {}
            _ => return Err(error),
        }
        client.execute("ROLLBACK")?;
        Ok(None)
    }

    fn update(&mut self, client: &mut Client, databases: &Databases) -> Result<(), ClientError> {
        databases.changes.take_ended(&mut self.unread);
        let catalog = databases.catalog()?;
        if self.unread == Written::default() && !catalog.has_events {
            return Ok(());
        }
        client.execute("START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY")?;
        databases.changes.copy_remaining(&mut self.unread);
        if self.unread.is_everything {
            self.tables.clear();
        }
        for index in self.unread.relations(&catalog) {
            let relation = &catalog.relations[index];
            if relation.kind == RelationKind::Table {
                match databases.initial.rows.read_changed(client, relation)? {
                    Some(table) => self.tables.insert(table.name.clone(), Arc::new(table)),
                    None => self.tables.remove(&relation.name),
                };
            }
        }
        client.execute("COMMIT")?;
        self.unread = Written::default();
        Ok(())
    }
}
