//! A copy of the data, which also keeps what has expired or was trimmed.
//!
//! Common changes are applied directly. After any other, the key is read from the server.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::SystemTime;

use seedlog_proxy::resp::{Value, number};

use super::catalog::Catalog;
use super::client::Client;
use super::command::Command;
use super::journal::Located;
use super::tables::{Content, Kind, table_of};
use crate::pattern;
use crate::snapshot::Table;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    database: u32,
    name: Vec<u8>,
}

/// The keys with one pattern.
#[derive(Default)]
struct Group {
    /// `None` for channels.
    database: Option<u32>,
    keys: BTreeMap<Vec<u8>, Content>,
    has_changed: bool,
    initial: Option<Arc<Table>>,
    /// `None` if it equals the initial table.
    current: Option<Arc<Table>>,
}

pub struct Keyspace {
    client: Client,
    groups: BTreeMap<String, Group>,
    /// The keys that have to be read from the server.
    stale: BTreeSet<Key>,
}

/// Returns the ID and the fields of XADD, which follow its options.
fn stream_entry(command: &Command) -> &[Vec<u8>] {
    let mut index = 1;
    while command.argument(index).first().is_some_and(|first| !first.is_ascii_digit()) {
        index += match command.argument(index).to_ascii_uppercase().as_slice() {
            b"MAXLEN" | b"MINID" if matches!(command.argument(index + 1), b"=" | b"~") => 3,
            b"IDMP" => 3,
            b"MAXLEN" | b"MINID" | b"LIMIT" | b"IDMPAUTO" => 2,
            _ => 1,
        };
    }
    command.arguments_from(index)
}

/// Applies a change whose result is in its arguments. Returns whether it is such a change.
fn apply_directly(content: &mut Content, command: &Command) -> bool {
    let items = command.arguments_from(1);
    match command.name.as_str() {
        "SET" | "SETNX" | "GETSET" => content.add(Kind::String, &[command.argument(1).into()]),
        "HSET" | "HMSET" | "HSETNX" => content.add(Kind::Hash, items),
        "HSETEX" if let Some(index) = command.option(1, "FIELDS") => {
            content.add(Kind::Hash, command.arguments_from(index + 2));
        }
        "LPUSH" | "RPUSH" | "LPUSHX" | "RPUSHX" => content.add(Kind::List, items),
        "SADD" => content.add(Kind::Set, items),
        "ZADD" if number::<f64>(command.argument(1)).is_some() => {
            content.add(Kind::SortedSet, items)
        }
        "XADD" => content.add(Kind::Stream, stream_entry(command)),
        "HDEL" | "SREM" | "ZREM" | "XDEL" => items.iter().for_each(|item| content.remove(item, 1)),
        "LREM" => {
            let limit = number::<isize>(command.argument(1)).filter(|count| *count != 0);
            content.remove(command.argument(2), limit.map_or(usize::MAX, isize::unsigned_abs));
        }
        "PERSIST" => content.expiry = None,
        _ if command.is_retention() => content.is_trimmed = true,
        _ => return false,
    }
    true
}

impl Keyspace {
    pub const fn new(client: Client) -> Keyspace {
        Keyspace { client, groups: BTreeMap::new(), stale: BTreeSet::new() }
    }

    fn group(&mut self, pattern: String, database: Option<u32>) -> &mut Group {
        let group = self.groups.entry(pattern).or_default();
        group.database = database;
        group.has_changed = true;
        group
    }

    fn group_of(&mut self, key: &Key) -> &mut Group {
        self.group(pattern::of_key(key.database, &key.name), Some(key.database))
    }

    fn content(&mut self, key: &Key) -> &mut Content {
        self.group_of(key).keys.entry(key.name.clone()).or_default()
    }

    pub fn add_publication(&mut self, command: &Command) {
        let channel = command.argument(0);
        let keys = &mut self.group(pattern::of_channel(channel), None).keys;
        keys.entry(channel.into()).or_default().add(Kind::List, command.arguments_from(1));
    }

    pub fn apply(
        &mut self,
        change: &Located,
        catalog: &Catalog,
        now: SystemTime,
    ) -> io::Result<()> {
        let command = &change.command;
        let keys = catalog.key_indexes(command).into_iter();
        let keys = keys
            .map(|index| Key { database: change.database, name: command.argument(index).into() });
        match command.name.as_str() {
            "XGROUP" | "XACK" | "XCLAIM" | "XSETID" | "FUNCTION" | "SCRIPT" => {}
            "DEL" | "UNLINK" => keys.for_each(|key| _ = self.group_of(&key).keys.remove(&key.name)),
            // These write keys that the catalog does not show.
            "MOVE" | "COPY" | "SORT" | "GEORADIUS" | "GEORADIUSBYMEMBER" => {
                self.stale.extend(keys);
                self.find_keys()?;
            }
            "FLUSHDB" | "FLUSHALL" | "SWAPDB" => {
                self.clear((command.name == "FLUSHDB").then_some(change.database));
                self.find_keys()?;
            }
            _ if keys.len() == 0 => self.find_keys()?,
            _ => {
                for key in keys {
                    self.apply_to_key(&key, command, now)?;
                }
            }
        }
        Ok(())
    }

    fn apply_to_key(&mut self, key: &Key, command: &Command, now: SystemTime) -> io::Result<()> {
        let content = self.content(key);
        if let Some(expiry) = command.expiry(now) {
            content.expiry = content.expiry.max(Some(expiry));
        } else if command.name == "SET" && command.option(2, "KEEPTTL").is_none() {
            content.expiry = None;
        }
        let expires = content.expiry.is_some();
        if !apply_directly(content, command) && !self.read_members(key, command)? {
            self.stale.insert(key.clone());
        }
        // It may be gone before the next snapshot.
        if expires && self.stale.remove(key) {
            self.read_key(key)?;
        }
        Ok(())
    }

    /// Reads the members that a change has computed. Returns whether it is such a change.
    fn read_members(&mut self, key: &Key, command: &Command) -> io::Result<bool> {
        self.client.select(key.database)?;
        match command.name.as_str() {
            "HINCRBY" => {
                let field = command.argument(1);
                if let Value::Text(value) = self.client.call("HGET", &[&key.name, field])? {
                    self.content(key).add(Kind::Hash, &[field.into(), value]);
                }
            }
            "ZADD" | "ZINCRBY" => {
                for [_, member] in command.arguments_from(1).as_rchunks().1 {
                    if let Value::Text(score) = self.client.call("ZSCORE", &[&key.name, member])? {
                        self.content(key).add(Kind::SortedSet, &[score, member.clone()]);
                    }
                }
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Empties one database, or all.
    fn clear(&mut self, database: Option<u32>) {
        for group in self.groups.values_mut() {
            if group.database.is_some() && (database.is_none() || group.database == database) {
                group.keys.clear();
                group.has_changed = true;
            }
        }
    }

    /// Marks all keys of the server as stale.
    fn find_keys(&mut self) -> io::Result<()> {
        let info = self.query("INFO", &[b"keyspace"])?.concat();
        for line in String::from_utf8_lossy(&info).lines() {
            let digits = line.strip_prefix("db").and_then(|rest| rest.split(':').next());
            let Some(database) = digits.and_then(|digits| digits.parse().ok()) else { continue };
            self.client.select(database)?;
            let names = self.query("KEYS", &[b"*"])?;
            self.stale.extend(names.into_iter().map(|name| Key { database, name }));
        }
        Ok(())
    }

    fn query(&mut self, name: &str, arguments: &[&[u8]]) -> io::Result<Vec<Vec<u8>>> {
        let reply = self.client.call(name, arguments)?;
        if let Value::Error(text) = reply {
            return Err(io::Error::other(format!("{name}: {}", text.escape_ascii())));
        }
        Ok(reply.leaves())
    }

    fn read_key(&mut self, key: &Key) -> io::Result<()> {
        *self.content(key) = self.fetch(key)?;
        Ok(())
    }

    fn fetch(&mut self, key: &Key) -> io::Result<Content> {
        self.client.select(key.database)?;
        let name = key.name.as_slice();
        let mut content = Content { expiry: self.content(key).expiry, ..Content::default() };
        match self.query("TYPE", &[name])?.concat().as_slice() {
            b"none" => content.expiry = None,
            b"string" => content.add(Kind::String, &self.query("GET", &[name])?),
            b"hash" => content.add(Kind::Hash, &self.query("HGETALL", &[name])?),
            b"list" => content.add(Kind::List, &self.query("LRANGE", &[name, b"0", b"-1"])?),
            b"set" => content.add(Kind::Set, &self.query("SMEMBERS", &[name])?),
            b"zset" => {
                let mut items = self.query("ZRANGE", &[name, b"0", b"-1", b"WITHSCORES"])?;
                // Each score then precedes its member.
                items.reverse();
                content.add(Kind::SortedSet, &items);
            }
            b"stream" => {
                for entry in self.client.call("XRANGE", &[name, b"-", b"+"])?.items() {
                    content.add(Kind::Stream, &entry.leaves());
                }
            }
            b"ReJSON-RL" => content.add(Kind::String, &self.query("JSON.GET", &[name])?),
            _ => content.add(Kind::String, &self.query("DUMP", &[name])?),
        }
        Ok(content)
    }

    /// Returns the tables that differ from the initial ones.
    pub fn tables(&mut self) -> io::Result<Vec<Arc<Table>>> {
        while let Some(key) = self.stale.pop_first() {
            self.read_key(&key)?;
        }
        for (pattern, group) in &mut self.groups {
            if std::mem::take(&mut group.has_changed) {
                let table = Arc::new(table_of(pattern, &group.keys));
                let is_initial = group
                    .initial
                    .as_ref()
                    .map_or(table.rows.is_empty(), |initial| *initial == table);
                group.current = (!is_initial).then_some(table);
            }
        }
        Ok(self.groups.values().filter_map(|group| group.current.clone()).collect())
    }

    /// Returns the tables of all keys that the server has, without what has expired or was trimmed.
    pub fn live_tables(&mut self) -> io::Result<Vec<Arc<Table>>> {
        let stale = std::mem::take(&mut self.stale);
        self.find_keys()?;
        let mut groups: BTreeMap<String, BTreeMap<Vec<u8>, Content>> = BTreeMap::new();
        for key in std::mem::replace(&mut self.stale, stale) {
            if self.stale.remove(&key) {
                self.read_key(&key)?;
            }
            let mut content = self.content(&key).clone();
            if content.kind != Kind::String && (content.is_trimmed || content.expiry.is_some()) {
                content = self.fetch(&key)?;
            }
            groups
                .entry(pattern::of_key(key.database, &key.name))
                .or_default()
                .insert(key.name, content);
        }
        Ok(groups.iter().map(|(pattern, keys)| Arc::new(table_of(pattern, keys))).collect())
    }

    /// Declares the current data to be the initial data.
    pub fn mark_initial(&mut self) -> io::Result<()> {
        self.tables()?;
        for group in self.groups.values_mut() {
            group.initial = group.current.take();
        }
        Ok(())
    }
}
