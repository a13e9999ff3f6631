//! The content of keys, and its form as tables.

use std::collections::BTreeMap;
use std::time::Duration;

use seedlog_proxy::resp::number;

use crate::pattern::{is_name, plain};
use crate::snapshot::{Column, Row, Table, round};

const KEY: &str = "key";
const FIELD: &str = "field";
const MEMBER: &str = "member";
const ENTRY_ID: &str = "entry-id";
const KEY_COLUMNS: [&str; 4] = [KEY, FIELD, MEMBER, ENTRY_ID];
const VALUE: &str = "value";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Kind {
    /// Also a type of a module. Its only member is empty.
    #[default]
    String,
    Hash,
    /// Also a channel.
    List,
    Set,
    SortedSet,
    Stream,
}

#[derive(Clone, Debug, Default)]
pub struct Member {
    /// A value, a score, or the names and values of a stream's entry.
    pub values: Vec<Vec<u8>>,
    /// Only a list can have a member several times.
    pub count: usize,
}

/// The content of one key.
#[derive(Clone, Debug, Default)]
pub struct Content {
    pub kind: Kind,
    pub members: BTreeMap<Vec<u8>, Member>,
    pub expiry: Option<Duration>,
    /// Whether it may have members that the server has removed.
    pub is_trimmed: bool,
}

impl Content {
    /// Adds or replaces members. The items have the order of HSET, RPUSH, ZADD or XADD.
    pub fn add(&mut self, kind: Kind, items: &[Vec<u8>]) {
        if std::mem::replace(&mut self.kind, kind) != kind {
            self.members.clear();
        }
        let size = match kind {
            Kind::List | Kind::Set => 1,
            Kind::Hash | Kind::SortedSet => 2,
            Kind::String | Kind::Stream => items.len().max(1),
        };
        for item in items.chunks_exact(size) {
            let mut values = item.to_vec();
            let name = match kind {
                Kind::String => Vec::new(),
                Kind::SortedSet => values.remove(1),
                Kind::Hash | Kind::List | Kind::Set | Kind::Stream => values.remove(0),
            };
            let member = self.members.entry(name).or_default();
            member.values = values;
            member.count = if kind == Kind::List { member.count + 1 } else { 1 };
        }
    }

    /// Removes at most some copies of a member.
    pub fn remove(&mut self, name: &[u8], limit: usize) {
        match self.members.get_mut(name) {
            Some(member) if member.count > limit => member.count -= limit,
            Some(_) | None => _ = self.members.remove(name),
        }
    }
}

/// Returns the column for a field of a hash or an entry, unless its name is data.
fn column_name(field: &[u8]) -> Option<&str> {
    str::from_utf8(plain(field)).ok().filter(|name| is_name(name) && !KEY_COLUMNS.contains(name))
}

/// Rounds a long fraction to 13 digits. The others depend on the order of the terms of a sum.
fn rounded(value: &[u8]) -> Option<Vec<u8>> {
    let exact = number::<f64>(value).filter(|_| value.len() > 15 && value.contains(&b'.'))?;
    Some(round(exact).to_string().into())
}

fn set(table: &mut Table, row: &mut Row, name: &str, value: &[u8]) {
    let columns = &mut table.columns;
    let index = columns.iter().position(|column| column.name == name).unwrap_or(columns.len());
    if index == columns.len() {
        let is_key = KEY_COLUMNS.contains(&name);
        columns.push(Column { name: name.into(), is_key, is_generated: name == ENTRY_ID });
    }
    row.values.resize(columns.len(), None);
    row.values[index] = Some(
        rounded(value).filter(|_| !columns[index].is_key).unwrap_or_else(|| plain(value).to_vec()),
    );
}

fn set_entry(table: &mut Table, row: &mut Row, fields: &[Vec<u8>]) {
    for (index, [field, value]) in fields.as_chunks().0.iter().enumerate() {
        if let Some(name) = column_name(field) {
            set(table, row, name, value);
        } else {
            set(table, row, &format!("{FIELD}{index}"), field);
            set(table, row, &format!("{VALUE}{index}"), value);
        }
    }
}

/// Adds a row for each member. The named fields of a hash share one row.
fn add_rows(table: &mut Table, key: &[u8], content: &Content) {
    let mut template = Row { values: Vec::new(), expiry: content.expiry };
    set(table, &mut template, KEY, key);
    let mut shared = None;
    for (name, member) in &content.members {
        let value = member.values.first().map_or(&[][..], Vec::as_slice);
        let mut row = template.clone();
        match content.kind {
            Kind::String => set(table, &mut row, VALUE, value),
            Kind::Hash if let Some(column) = column_name(name) => {
                set(table, shared.get_or_insert(row), column, value);
                continue;
            }
            Kind::Hash => {
                set(table, &mut row, FIELD, name);
                set(table, &mut row, VALUE, value);
            }
            Kind::List => set(table, &mut row, VALUE, name),
            Kind::Set => set(table, &mut row, MEMBER, name),
            Kind::SortedSet => {
                set(table, &mut row, MEMBER, name);
                set(table, &mut row, "score", value);
            }
            Kind::Stream => {
                set(table, &mut row, ENTRY_ID, name);
                set_entry(table, &mut row, &member.values);
            }
        }
        table.rows.extend(std::iter::repeat_n(row, member.count));
    }
    table.rows.extend(shared);
}

pub fn table_of(pattern: &str, keys: &BTreeMap<Vec<u8>, Content>) -> Table {
    let mut table = Table { name: pattern.into(), ..Table::default() };
    for (key, content) in keys.iter().filter(|(_, content)| !content.members.is_empty()) {
        add_rows(&mut table, key, content);
    }
    for row in &mut table.rows {
        row.values.resize(table.columns.len(), None);
    }
    table
}
