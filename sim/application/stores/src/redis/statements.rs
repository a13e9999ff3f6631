//! Describes commands as statements on tables, with one statement for each key.

use std::collections::BTreeSet;
use std::time::SystemTime;

use seedlog_proxy::resp::Value;
use seedlog_proxy::{Statement, StatementDetails, StatementResult, Verb};

use super::catalog::Catalog;
use super::command::Command;
use super::journal::Located;
use crate::pattern::{self, plain};

/// The part of a request that a statement describes.
pub struct Source {
    /// The index of its command.
    pub command: usize,
    key: Option<Vec<u8>>,
    /// Which of the command's keys that is.
    position: usize,
}

/// The three lists have one entry for each statement.
#[derive(Default)]
pub struct Description {
    pub statements: Vec<Statement>,
    pub details: Vec<StatementDetails>,
    pub sources: Vec<Source>,
}

fn moves_value(command: &Command) -> bool {
    matches!(
        command.name.as_str(),
        "LMOVE" | "BLMOVE" | "RPOPLPUSH" | "BRPOPLPUSH" | "SMOVE" | "RENAME" | "RENAMENX"
    )
}

/// Returns whether a command writes values that do not depend on the old ones.
fn overwrites(command: &Command) -> bool {
    match command.name.as_str() {
        "SET" | "SETEX" | "PSETEX" | "GETSET" | "MSET" | "HSET" | "HMSET" | "HSETEX" => true,
        "JSON.SET" | "GEOADD" | "PFADD" => true,
        "ZADD" => command.option(1, "INCR").is_none(),
        _ => command.is_conditional(),
    }
}

fn verb_of(command: &Command, position: usize, catalog: &Catalog) -> Verb {
    match command.name.as_str() {
        // These change only who has read a value, or when it expires.
        "XREADGROUP" | "XCLAIM" | "XAUTOCLAIM" | "GETEX" | "HGETEX" => Verb::Select,
        _ if !catalog.may_write(command) => Verb::Select,
        _ if command.is_script() || !catalog.knows(command) => Verb::Call,
        _ if command.is_retention() => Verb::Call,
        _ if moves_value(command) && position == 0 => Verb::Delete,
        _ if moves_value(command) || overwrites(command) || command.is_publication() => {
            Verb::Insert
        }
        "LPUSH" | "RPUSH" | "LPUSHX" | "RPUSHX" | "LINSERT" | "XADD" => Verb::Insert,
        "UNLINK" | "LTRIM" => Verb::Delete,
        name if ["DEL", "REM", "POP"].iter().any(|part| name.contains(part)) => Verb::Delete,
        _ => Verb::Update,
    }
}

/// Returns the arguments that belong to the key at an index.
fn values_of(command: &Command, index: usize, key_count: usize) -> &[Vec<u8>] {
    let rest = command.arguments_from(index);
    let count = match command.name.as_str() {
        "MSET" | "MSETNX" => 2,
        // A time to live would be taken for a total that the application has computed.
        "SET" => 2,
        _ if key_count == 1 || command.is_script() || moves_value(command) => rest.len(),
        _ => 1,
    };
    rest.get(..count).unwrap_or(rest)
}

/// Returns how many of the values choose a row: the key, and possibly a member.
fn filter_length(command: &Command) -> usize {
    match command.name.as_str() {
        "HGET" | "HEXISTS" | "HINCRBY" | "HINCRBYFLOAT" | "SISMEMBER" | "ZSCORE" => 2,
        _ => 1,
    }
}

/// Returns the indexes of the keys that get a statement. One that does not exist stands for none.
fn described_keys(command: &Command, catalog: &Catalog) -> Vec<usize> {
    let mut indexes = catalog.key_indexes(command);
    match command.name.as_str() {
        "WATCH" | "XGROUP" | "HELLO" => indexes.clear(),
        _ if command.is_publication() => indexes = vec![0],
        _ if indexes.is_empty() && catalog.may_write(command) => indexes.push(usize::MAX),
        _ if command.is_script() => indexes.truncate(1),
        _ => {}
    }
    indexes
}

impl Description {
    pub fn of(request: &[Located], catalog: &Catalog, now: SystemTime) -> Description {
        let mut description = Description::default();
        for (number, sent) in request.iter().enumerate() {
            description.add(number, sent, catalog, now);
        }
        description
    }

    fn add(&mut self, number: usize, sent: &Located, catalog: &Catalog, now: SystemTime) {
        let command = &sent.command;
        let indexes = described_keys(command, catalog);
        for (position, &index) in indexes.iter().enumerate() {
            let key = command.arguments.get(index);
            let values =
                key.map_or(&command.arguments[..], |_| values_of(command, index, indexes.len()));
            let values: Vec<Vec<u8>> = values.iter().map(|value| plain(value).to_vec()).collect();
            let mut details = StatementDetails::default();
            details.name = match key {
                Some(channel) if command.is_publication() => pattern::of_channel(channel),
                Some(key) => pattern::of_key(sent.database, key),
                None => String::new(),
            };
            // Clients choose between the two by what the server has cached.
            details.command =
                Some(command.name.replace("EVALSHA", "EVAL").escape_debug().collect());
            details.expiry = command.expiry(now);
            details.is_conditional = command.is_conditional();
            details.is_blocking = catalog.may_block(command);
            details.is_bulk_item = catalog.needs_memory(command);
            details.counts_changes = true;
            self.statements.push(Statement {
                verb: key.map_or(Verb::Call, |_| verb_of(command, position, catalog)),
                object: details.name.clone(),
                filter: values.iter().take(filter_length(command)).cloned().collect(),
                values,
                overwrites: overwrites(command),
            });
            self.details.push(details);
            self.sources.push(Source { command: number, key: key.cloned(), position });
        }
    }

    /// Marks the statements as those of MULTI, after WATCH of some keys.
    pub fn set_transaction(&mut self, watched: &BTreeSet<Vec<u8>>) {
        for (details, source) in self.details.iter_mut().zip(&self.sources) {
            details.is_bulk_item = false;
            details.is_blocking = false;
            details.is_guarded = !watched.is_empty();
            details.locks_rows = source.key.as_ref().is_some_and(|key| watched.contains(key));
        }
    }

    /// Describes the changes that the scripts of a request have made.
    pub fn of_scripts(
        request: &[Located],
        changes: &[Located],
        catalog: &Catalog,
        now: SystemTime,
    ) -> Description {
        let (scripts, others): (Vec<&Command>, Vec<&Command>) =
            request.iter().map(|sent| &sent.command).partition(|command| command.is_script());
        let mut description = Description::default();
        if scripts.is_empty() {
            return description;
        }
        for (number, change) in changes.iter().enumerate() {
            let command = &change.command;
            let mut writes = others.iter().filter(|other| catalog.may_write(other));
            if let Some(expiry) = command.expiry(now).filter(|_| command.is_retention()) {
                let name = pattern::of_key(change.database, command.argument(0));
                let earlier = description.details.iter_mut().filter(|details| details.name == name);
                earlier.for_each(|details| details.expiry = Some(expiry));
            } else if !command.is_retention()
                && !writes.any(|write| catalog.has_key(write, command.argument(0)))
            {
                description.add(number, change, catalog, now);
            }
        }
        let arguments: BTreeSet<&Vec<u8>> =
            scripts.iter().flat_map(|script| script.arguments_from(2)).collect();
        for (statement, details) in description.statements.iter().zip(&mut description.details) {
            // No other client can write between the read and the write of a computed value.
            details.locks_rows = statement.overwrites
                && statement.values.last().is_some_and(|value| !arguments.contains(value));
        }
        description
    }

    /// Returns the results, given the reply to each command and the changes that they have made.
    pub fn results(
        &self,
        request: &[Located],
        replies: &[Value],
        changes: &[Located],
        catalog: &Catalog,
    ) -> Vec<StatementResult> {
        let mut changed_keys = BTreeSet::new();
        for Located { command, .. } in
            changes.iter().filter(|change| !change.command.is_retention())
        {
            let indexes = catalog.key_indexes(command).into_iter();
            changed_keys.extend(indexes.map(|index| command.argument(index)));
        }
        let mut results = Vec::new();
        for (statement, source) in self.statements.iter().zip(&self.sources) {
            let command = &request[source.command].command;
            let key = source.key.as_deref().unwrap_or_default();
            let reply =
                replies.get(source.command).and_then(|reply| part_for(source, command, reply));
            let values = reply.map(Value::leaves).unwrap_or_default();
            let has_content = !values.is_empty() && reply != Some(&Value::Integer(0));
            let has_rows = match statement.verb {
                Verb::Call if command.is_retention() => {
                    has_content && command.name.contains("EXPIRE")
                }
                Verb::Call => changes.iter().any(|change| !change.command.is_retention()),
                _ if matches!(reply, None | Some(Value::Error(_))) => false,
                Verb::Select => has_content,
                _ if command.is_publication() => true,
                _ if catalog.may_block(command) => has_content,
                // An earlier command of its transaction may have written the same key.
                _ if request.len() > 1 && command.is_conditional() && !has_content => false,
                Verb::Delete => has_content && changed_keys.contains(key),
                Verb::Insert | Verb::Update => changed_keys.contains(key),
            };
            // The length of a list could be taken for a generated ID.
            let is_count =
                statement.verb == Verb::Insert && reply.and_then(Value::integer).is_some();
            let values = if is_count { Vec::new() } else { values };
            results.push(StatementResult { rows: Some(has_rows.into()), values });
        }
        results
    }
}

/// Returns the part of a reply that is about one key.
fn part_for<'a>(source: &Source, command: &Command, reply: &'a Value) -> Option<&'a Value> {
    match command.name.as_str() {
        "MGET" => reply.items().get(source.position),
        "BLPOP" | "BRPOP" | "BZPOPMIN" | "BZPOPMAX" | "BLMPOP" | "BZMPOP" | "LMPOP" | "ZMPOP" => {
            (reply.items().first()?.text() == source.key.as_deref()).then_some(reply)
        }
        "XREAD" | "XREADGROUP" => {
            // RESP2 has a list of pairs, and RESP3 a map.
            let mut pairs = reply.items().iter().map(Value::items).chain(reply.items().chunks(2));
            pairs.find(|pair| pair.first().and_then(Value::text) == source.key.as_deref())?.get(1)
        }
        // A cursor comes first.
        "XAUTOCLAIM" | "HSCAN" | "SSCAN" | "ZSCAN" => reply.items().get(1),
        _ => Some(reply),
    }
}
