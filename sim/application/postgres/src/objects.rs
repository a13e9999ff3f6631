//! What the catalog says about the relations and functions that statements name.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use crate::client::{Client, Error, Row};
use crate::sql::{Name, REMOTE_EXTENSIONS, Usage};

/// A relation or a function.
#[derive(Default)]
pub struct Object {
    pub schema: String,
    pub name: String,
    pub is_system: bool,
    is_function: bool,
    writes: bool,
    is_foreign: bool,
    body: String,
    usage: OnceLock<Usage>,
    /// The table of which it is a partition.
    parent: Option<usize>,
    uses: Vec<usize>,
    /// Its triggers, defaults, partitions and the like.
    uses_on_write: Vec<usize>,
}

impl Object {
    pub(crate) fn usage(&self) -> &Usage {
        self.usage.get_or_init(|| Usage::of_code(self.body.as_bytes()))
    }
}

#[derive(Default)]
pub struct Objects {
    /// Whether a name without a schema may mean another schema than `public` by default.
    pub has_search_path: bool,
    /// Whether `synchronous_commit` is off for the database or the role.
    pub has_asynchronous_commit: bool,
    /// Describes an object that can reach another system.
    pub(crate) remote: Option<String>,
    all: Vec<Object>,
    by_name: BTreeMap<String, Vec<usize>>,
}

impl Objects {
    pub(crate) fn read(client: &mut Client) -> Result<Objects, Error> {
        let extensions = format!("(string_to_array('{REMOTE_EXTENSIONS}', ' '))");
        let queries = include_str!("objects.sql").replace("($1)", &extensions);
        let results = client.batch(&format!("SET jit = off; {queries}"))?;
        let [_, rows, uses, summary] = &results[..] else { return Err(Error::Malformed) };
        let summary = summary.first().ok_or(Error::Malformed)?;
        let mut objects = Objects {
            has_search_path: summary.is_true(0),
            has_asynchronous_commit: summary.is_true(1),
            remote: Some(summary.text(2).escape_debug().to_string())
                .filter(|text| !text.is_empty()),
            ..Objects::default()
        };
        let indexes: BTreeMap<&str, usize> = rows.iter().map(|row| row.text(0)).zip(0..).collect();
        for row in rows {
            objects.add(row, indexes.get(row.text(8)).copied());
        }
        for row in uses {
            if let Some(&user) = indexes.get(row.text(0)) {
                let Object { uses, uses_on_write, .. } = &mut objects.all[user];
                let list = if row.is_true(2) { uses_on_write } else { uses };
                list.extend(indexes.get(row.text(1)));
            }
        }
        tracing::debug!(objects = rows.len(), "read PostgreSQL's catalog");
        Ok(objects)
    }

    fn add(&mut self, row: &Row, parent: Option<usize>) {
        self.by_name.entry(row.text(2).into()).or_default().push(self.all.len());
        self.all.push(Object {
            schema: row.text(1).into(),
            name: row.text(2).into(),
            is_function: row.is_true(3),
            is_system: row.is_true(4),
            writes: row.is_true(5),
            is_foreign: row.is_true(6),
            body: row.text(7).into(),
            parent,
            ..Object::default()
        });
    }

    fn indexes(&self, name: &Name) -> impl Iterator<Item = usize> {
        self.by_name.get(&name.object).into_iter().flatten().copied().filter(move |index| {
            let Object { schema, is_function, .. } = &self.all[*index];
            *is_function == name.has_arguments
                && match name.schema.as_deref() {
                    Some("pg_temp") => schema.starts_with("pg_temp_"),
                    Some(given) => given == schema,
                    None => schema != "information_schema",
                }
        })
    }

    /// Returns the objects that a name can mean. A partition stands for its whole table.
    pub fn find(&self, name: &Name) -> Vec<&Object> {
        let roots = self.indexes(name).filter_map(|index| {
            std::iter::successors(Some(index), |index| self.all[*index].parent).last()
        });
        roots.map(|index| &self.all[index]).collect()
    }

    /// Returns the objects that a use of some names can run or touch.
    pub(crate) fn reachable<'a>(
        &self,
        names: impl IntoIterator<Item = &'a Name>,
        is_write: bool,
    ) -> Vec<&Object> {
        let mut pending: Vec<usize> =
            names.into_iter().flat_map(|name| self.indexes(name)).collect();
        let mut found = BTreeSet::new();
        while let Some(index) = pending.pop() {
            if found.insert(index) {
                let object = &self.all[index];
                pending.extend(&object.uses);
                pending.extend(object.uses_on_write.iter().filter(|_| is_write));
                pending.extend(object.usage().names.iter().flat_map(|name| self.indexes(name)));
            }
        }
        found.into_iter().map(|index| &self.all[index]).collect()
    }

    /// Returns whether a call of a function, or a read of a view, may write.
    pub fn may_write(&self, name: &Name) -> bool {
        self.reachable([name], false)
            .iter()
            .any(|object| object.writes || (object.is_function && object.is_foreign))
    }

    /// Returns whether a write through an object may leave the database.
    pub fn is_foreign(&self, name: &Name) -> bool {
        self.remote.is_some() && self.reachable([name], true).iter().any(|object| object.is_foreign)
    }
}
