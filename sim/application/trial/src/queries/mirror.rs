//! Copies the tables that the queries name from the stores to the embedded SQLite.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use seedlog::collections::CollectTree as _;
use seedlog_stores::{
    MONGODB, Product, QueryError, ResultColumn, ResultSet, SqlSession, Table, ValueKind,
};
use serde_json::{Map, Value};

use super::sqlite::{Sqlite, query_error};
use crate::dependency::TrialStores;
use crate::invariant::Mentions;
use crate::process::lock;
use crate::spec::Test;

const MAX_ROWS: u32 = 1_000_000;

/// The columns that each collection and each pattern of keys has had in any trial, by store. With
/// these, one that does not exist yet is an empty table.
pub type KnownColumns = Mutex<Columns>;
pub type Columns = BTreeMap<usize, BTreeMap<String, Vec<String>>>;

pub struct Mirror<'a> {
    test: &'a Test,
    known: &'a KnownColumns,
    /// The tables that the queries name.
    wanted: BTreeSet<String>,
    pub sqlite: Sqlite,
    /// The SQL that refers to each table of a SQL database, by store.
    relations: BTreeMap<usize, BTreeMap<String, String>>,
    /// The store from which each name is copied.
    owners: BTreeMap<String, &'static str>,
}

fn empty_table<'n>(names: impl IntoIterator<Item = &'n str>) -> ResultSet {
    let mut table = ResultSet::default();
    table
        .columns
        .extend(names.into_iter().map(|name| ResultColumn::new(name.into(), ValueKind::Number)));
    table
}

/// Returns the table with all data of a store that has no schema.
fn general_table(product: &Product) -> &'static str {
    if *product == MONGODB {
        "documents"
    } else if *product == seedlog_stores::S3 {
        "objects"
    } else {
        "keys"
    }
}

/// Adds a row with the JSON of each document.
fn add_documents(table: &Table, all: &mut ResultSet) {
    let name = || Some(table.name.clone().into());
    all.rows.extend(table.rows.iter().map(|row| vec![name(), row.values[0].clone()]));
}

/// The values of a row, by the names of their columns.
type NamedValues = Vec<(String, Option<Vec<u8>>)>;

/// Returns the top-level fields of a document. SQLite has 1 and 0 for `true` and `false`.
fn fields_of(json: &[u8]) -> NamedValues {
    let fields: Map<String, Value> = serde_json::from_slice(json).unwrap_or_default();
    let text = |value: Value| match value {
        Value::Null => None,
        Value::Bool(flag) => Some(u8::from(flag).to_string()),
        Value::String(text) => Some(text),
        Value::Number(_) | Value::Array(_) | Value::Object(_) => Some(value.to_string()),
    };
    fields.into_iter().map(|(name, value)| (name, text(value).map(Into::into))).collect()
}

fn named_rows(product: &Product, table: &Table) -> Vec<NamedValues> {
    let rows = table.rows.iter().map(|row| {
        if *product == MONGODB {
            return fields_of(row.values[0].as_deref().unwrap_or_default());
        }
        table.columns.iter().map(|column| column.name.clone()).zip(row.values.clone()).collect()
    });
    rows.collect()
}

/// Adds a row for each string, field and member of some keys.
fn add_keys(table: &Table, all: &mut ResultSet) {
    for row in &table.rows {
        let cells =
            table.columns.iter().zip(&row.values).skip(1).filter(|(_, value)| value.is_some());
        let member =
            cells.clone().find(|(column, _)| column.is_key).and_then(|(_, value)| value.clone());
        let before = all.rows.len();
        for (column, value) in cells.filter(|(column, _)| !column.is_key) {
            all.rows.push(vec![
                row.values[0].clone(),
                member.clone().or(Some(column.name.clone().into())),
                value.clone(),
            ]);
        }
        if all.rows.len() == before {
            all.rows.push(vec![row.values[0].clone(), member, None]);
        }
    }
}

impl<'a> Mirror<'a> {
    pub fn new(test: &'a Test, known: &'a KnownColumns) -> Option<Mirror<'a>> {
        let embedded = test.queries.iter().filter(|query| query.store.is_none());
        embedded.clone().next()?;
        let mut all = Mentions::default();
        for Mentions { words, tables, literals, .. } in
            embedded.map(|query| query.invariant.mentions.clone())
        {
            all.words.extend(words);
            all.tables.extend(tables);
            all.literals.extend(literals);
        }
        let owners = ["records", "calls"].map(|name| (name.into(), "the test")).into();
        let wanted = all.tables.clone();
        Some(Mirror {
            test,
            known,
            wanted,
            sqlite: Sqlite::new(all).expect("a new database in memory accepts its schema"),
            relations: BTreeMap::new(),
            owners,
        })
    }

    /// Returns the names of all tables that a query could read.
    pub fn table_names(&self) -> BTreeSet<String> {
        let mut names = BTreeSet::from_iter(self.owners.keys().cloned());
        names.extend(self.relations.values().flat_map(BTreeMap::keys).cloned());
        for product in self.test.products().filter(|product| !product.is_relational()) {
            names.insert(general_table(product).into());
        }
        names.extend(lock(self.known).values().flat_map(BTreeMap::keys).cloned());
        names
    }

    /// Makes the next copy look for new tables.
    pub fn forget_relations(&mut self) {
        self.relations.clear();
    }

    /// Returns the names by which the queries read a table of a store.
    fn names_of(
        &mut self,
        product: &'static Product,
        table: &str,
    ) -> Result<Vec<String>, QueryError> {
        let qualified = format!("{}:{table}", product.option).to_lowercase();
        let mut names = vec![table.to_lowercase(), qualified.clone()];
        names.retain(|name| self.wanted.contains(name) && !["records", "calls"].contains(&&**name));
        for name in &names {
            let owner = *self.owners.entry(name.clone()).or_insert(product.name);
            if owner != product.name {
                return Err(QueryError::Rejected(format!(
                    "both {owner} and {} have {name}; name the store, as in {qualified:?}",
                    product.name
                )));
            }
        }
        Ok(names)
    }

    fn copy_sql(
        &mut self,
        store: usize,
        product: &'static Product,
        session: &mut dyn SqlSession,
    ) -> Result<(), QueryError> {
        if let Entry::Vacant(entry) = self.relations.entry(store) {
            let text = |value: &Option<Vec<u8>>| {
                String::from_utf8_lossy(value.as_deref().unwrap_or_default()).into()
            };
            entry.insert(
                session
                    .relations()?
                    .rows
                    .iter()
                    .map(|row| (text(&row[0]), text(&row[1])))
                    .collect_tree(),
            );
        }
        for (table, source) in self.relations[&store].clone() {
            for name in self.names_of(product, &table)? {
                let content = session.query(&format!("SELECT * FROM {source}"), MAX_ROWS)?;
                if content.rows.len().try_into() == Ok(MAX_ROWS) {
                    return Err(QueryError::Rejected(format!(
                        "{table} has a million rows or more; read a view of it"
                    )));
                }
                self.sqlite.set_table(&name, content).map_err(query_error)?;
            }
        }
        Ok(())
    }

    fn copy_without_schema(
        &mut self,
        store: usize,
        product: &'static Product,
        stores: &TrialStores,
    ) -> Result<(), QueryError> {
        let snapshot =
            stores.read_all(store).map_err(|error| QueryError::Rejected(error.to_string()))?;
        let tables = snapshot.ok_or(QueryError::Unavailable)?.tables;
        let mut known = lock(self.known);
        let schema = known.entry(store).or_default();
        let rows = BTreeMap::from_iter(
            tables.iter().map(|table| (&table.name, named_rows(product, table))),
        );
        for (&table, rows) in &rows {
            for (column, _) in rows.iter().flatten() {
                let columns = schema.entry(table.clone()).or_default();
                if !columns.iter().any(|name| name.eq_ignore_ascii_case(column)) {
                    columns.push(column.clone());
                }
            }
        }
        let schema = schema.clone();
        drop(known);
        for (table, columns) in &schema {
            for name in self.names_of(product, table)? {
                let mut content = empty_table(columns.iter().map(String::as_str));
                for row in rows.get(table).into_iter().flatten() {
                    let value = |column| row.iter().find(|(name, _)| name == column)?.1.clone();
                    content.rows.push(columns.iter().map(value).collect());
                }
                self.sqlite.set_table(&name, content).map_err(query_error)?;
            }
        }
        let is_mongodb = *product == MONGODB;
        let general = general_table(product);
        for name in
            self.names_of(product, general)?.into_iter().filter(|_| !schema.contains_key(general))
        {
            let mut all = if is_mongodb {
                empty_table(["collection", "value"])
            } else {
                empty_table(["key", "field", "value"])
            };
            let add = if is_mongodb { add_documents } else { add_keys };
            tables.iter().for_each(|table| add(table, &mut all));
            self.sqlite.set_table(&name, all).map_err(query_error)?;
        }
        Ok(())
    }

    /// Reads the stores one after another, so nothing may be committed meanwhile.
    pub fn copy(&mut self, stores: &mut TrialStores) -> Result<(), QueryError> {
        for (store, product) in self.test.products().enumerate() {
            match stores.sessions.get_mut(&store) {
                Some(session) => self.copy_sql(store, product, &mut **session)?,
                None => self.copy_without_schema(store, product, stores)?,
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_flag_of_a_document_becomes_a_number() {
        let fields = fields_of(br#"{"flag":true,"text":"true"}"#);
        let mut table = empty_table(["flag", "text"]);
        table.rows.push(fields.into_iter().map(|(_, value)| value).collect());
        let mut sqlite = Sqlite::new(Mentions::default()).unwrap();
        sqlite.set_table("orders", table).unwrap();
        let found = sqlite.query("select 1 from orders where flag and text = 'true'", 1).unwrap();
        assert_eq!(found.rows.len(), 1);
    }
}
