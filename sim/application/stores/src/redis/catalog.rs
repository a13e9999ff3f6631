//! What the server says about its commands, including those of its modules.

use std::collections::BTreeMap;

use seedlog_proxy::resp::{Value, number};

use super::command::Command;

/// Positions count the name of the command as 0, and from the end if they are negative.
struct Entry {
    flags: Vec<Vec<u8>>,
    first_key: usize,
    last_key: isize,
    step: usize,
}

impl Entry {
    fn parse(fields: &[Value]) -> Option<Entry> {
        let [_name, _arity, flags, first_key, last_key, step, ..] = fields else { return None };
        Some(Entry {
            flags: flags.leaves(),
            first_key: first_key.integer()?.try_into().ok()?,
            last_key: last_key.integer()?.try_into().ok()?,
            step: step.integer()?.try_into().ok()?,
        })
    }

    fn key_indexes(&self, count: usize) -> Vec<usize> {
        let Some(first) = self.first_key.checked_sub(1) else { return Vec::new() };
        let from_end = (count + 1).saturating_add_signed(self.last_key);
        let end = usize::try_from(self.last_key).unwrap_or(from_end);
        (first..end.min(count)).step_by(self.step.max(1)).collect()
    }
}

#[derive(Default)]
pub struct Catalog {
    entries: BTreeMap<String, Entry>,
}

impl Catalog {
    /// Reads the reply to COMMAND.
    pub fn parse(reply: &Value) -> Catalog {
        let entries = reply.items().iter().map(Value::items).filter_map(|fields| {
            let name = String::from_utf8_lossy(fields.first()?.text()?).to_ascii_uppercase();
            Some((name, Entry::parse(fields)?))
        });
        Catalog { entries: entries.collect() }
    }

    pub fn knows(&self, command: &Command) -> bool {
        self.entries.contains_key(&command.name)
    }

    fn has_flag(&self, command: &Command, flag: &[u8]) -> bool {
        let entry = self.entries.get(&command.name);
        entry.is_some_and(|entry| entry.flags.iter().any(|other| other == flag))
    }

    pub fn may_write(&self, command: &Command) -> bool {
        self.has_flag(command, b"write")
            || command.is_script()
            || command.is_publication()
            || !self.knows(command)
    }

    /// Returns whether a server without free memory rejects a command.
    pub fn needs_memory(&self, command: &Command) -> bool {
        self.has_flag(command, b"denyoom")
    }

    pub fn may_block(&self, command: &Command) -> bool {
        match command.name.as_str() {
            "XREAD" | "XREADGROUP" => command.option(0, "BLOCK").is_some(),
            // Redis 6 has no flag for these.
            "BLPOP" | "BRPOP" | "BRPOPLPUSH" | "BLMOVE" | "BZPOPMIN" | "BZPOPMAX" | "WAIT" => true,
            _ => self.has_flag(command, b"blocking"),
        }
    }

    /// Returns the indexes of the arguments that are keys.
    pub fn key_indexes(&self, command: &Command) -> Vec<usize> {
        let count = command.arguments.len();
        match command.name.trim_end_matches("_RO") {
            "EVAL" | "EVALSHA" | "FCALL" | "BLMPOP" | "BZMPOP" => counted_keys(command, 1),
            "LMPOP" | "ZMPOP" | "ZUNION" | "ZINTER" | "ZDIFF" | "SINTERCARD" | "ZINTERCARD" => {
                counted_keys(command, 0)
            }
            "XREAD" | "XREADGROUP" => {
                let first = command.option(0, "STREAMS").map_or(count, |index| index + 1);
                (first..first.midpoint(count)).collect()
            }
            // Their other keys are only read.
            name if name.ends_with("STORE") => (0..count.min(1)).collect(),
            _ => {
                self.entries.get(&command.name).map_or(Vec::new(), |entry| entry.key_indexes(count))
            }
        }
    }

    pub fn has_key(&self, command: &Command, key: &[u8]) -> bool {
        self.key_indexes(command).into_iter().any(|index| command.argument(index) == key)
    }
}

/// Returns the keys that follow an argument with their number.
fn counted_keys(command: &Command, index: usize) -> Vec<usize> {
    let count = number(command.argument(index)).unwrap_or(0);
    (index + 1..command.arguments.len()).take(count).collect()
}
