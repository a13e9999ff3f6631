//! Finds the lines that a failure is about. If several lines may be meant, it names none.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use seedlog::time::Instant;
use seedlog_judge::lines::{FirstRun, Lines};
use seedlog_source_settings::{Input, Key, Relation, Value, scan};
use seedlog_text::{letters, words};

use crate::Place;
use crate::outline::{Block, Call, Handling};
use crate::program::{Located, Program};

/// The methods of client libraries for one purpose. All are [`letters`].
struct Methods {
    /// No other library has a method with one of these names.
    distinct: &'static [&'static str],
    /// These first words count only for an object that is named after one of `receivers`.
    common: &'static [&'static str],
    receivers: &'static [&'static str],
}

const SENDS: Methods = Methods {
    distinct: &[
        "produce",
        "producesync",
        "tryproduce",
        "sendandwait",
        "senddefault",
        "writemessages",
    ],
    common: &["send", "input", "emit", "publish"],
    receivers: &["producer", "template", "emitter", "kafka", "bridge", "publisher", "transaction"],
};

const COMMITS: Methods = Methods {
    distinct: &[
        "commitsync",
        "commitasync",
        "commitmessage",
        "commitmessages",
        "commitoffsets",
        "commitrecords",
        "commituncommittedoffsets",
        "markcommitrecords",
        "markmessage",
        "markoffset",
        "storeoffsets",
        "storemessage",
        "resolveoffset",
        "acknowledge",
    ],
    common: &["commit", "ack"],
    receivers: &["consumer", "message", "msg", "reader", "record", "batch"],
};

const STATEMENTS: Methods = Methods {
    distinct: &["execute", "executemany", "executeupdate", "exec", "execcontext"],
    common: &[],
    receivers: &[],
};
const WRITING_STATEMENTS: [&str; 5] = ["insert", "update", "delete", "replace", "merge"];

impl Methods {
    fn has(&self, call: &Call) -> bool {
        let name = letters(&call.name);
        let has_receiver = self.receivers.iter().any(|word| call.receiver.contains(word));
        // A suffix is another word, so `sendJson` counts and `committed` does not.
        let is_common = words(&call.name).first().is_some_and(|it| self.common.contains(&&**it));
        self.distinct.contains(&&*name) || (is_common && has_receiver)
    }
}

fn only<T: PartialEq>(mut items: impl Iterator<Item = T>) -> Option<T> {
    let first = items.next()?;
    items.all(|other| other == first).then_some(first)
}

/// Returns the line that sets a key for the only client that has it, or else creates that client.
#[must_use]
pub fn place_of_setting(files: &[Input], key: Key) -> Option<Place> {
    let clients = scan(files, &BTreeMap::new()).clients;
    let mut owners = clients.iter().filter(|client| client.role.keys().contains(&key));
    // The files of a framework may have the setting.
    let client = owners
        .next()
        .filter(|it| it.relation == Relation::Independent && owners.next().is_none())?;
    let place = match client.settings.get(&key) {
        Some(setting) if matches!(setting.value, Value::Unknown(_)) => return None,
        Some(setting) => &setting.place,
        None => &client.place,
    };
    Some(Place { file: place.file.clone(), line: place.line })
}

impl Program {
    /// Returns the calls of some methods that have run. A function of the program only wraps one.
    fn calls_of(&self, methods: &Methods, lines: &Lines) -> Vec<(Place, &Call)> {
        let mut found = Vec::new();
        for (path, outline) in &self.files {
            let Some(file) = lines.files.get(path) else { continue };
            for call in outline.calls.iter().filter(|call| methods.has(call)) {
                // Node.js has a probe only in the first line of a statement.
                let probe = file.lines.0.range(..=call.line).next_back();
                if probe.is_some_and(|(_, run)| run.is_some()) {
                    found.push((Place { file: path.clone(), line: call.line }, call));
                }
            }
        }
        if found.iter().any(|(_, call)| !self.defines(&call.name)) {
            found.retain(|(_, call)| !self.defines(&call.name));
        }
        found
    }

    /// Returns the line that has sent to a topic. `written` are all topics that the process wrote.
    #[must_use]
    pub fn send_to(&self, topic: &str, written: &[&str], lines: &Lines) -> Option<Place> {
        let names = |(place, call): &(Place, &Call), topic: &str| {
            call.arguments.iter().any(|value| self.texts_of(value).contains(&topic))
                || self.is_in_function_for(place, topic)
        };
        let mut sends = self.calls_of(&SENDS, lines);
        let unnamed = written.iter().filter(|it| !sends.iter().any(|send| names(send, it)));
        let unnamed = Vec::from_iter(unnamed);
        // One line may have written them all, but so may a method that is not known here.
        if unnamed.len() > 1 && unnamed.contains(&&topic) {
            return None;
        }
        // A send whose topic is in a variable may go to any topic. But if no send names some other
        // topic, that is the one to which it goes.
        let may_be_any = unnamed.is_empty() || unnamed == [&topic];
        sends.retain(|send| {
            names(send, topic) || (may_be_any && !written.iter().any(|other| names(send, other)))
        });
        only(sends.into_iter().map(|(place, _)| place))
    }

    /// Returns whether a line is in a function such as `sendInvoices`, for the topic `invoices`.
    fn is_in_function_for(&self, place: &Place, topic: &str) -> bool {
        let blocks = self.files[&place.file].blocks.iter();
        let mut names = blocks.filter(|it| it.body.contains(&place.line)).filter_map(Block::name);
        names.any(|name| {
            SENDS.common.iter().any(|verb| letters(name) == format!("{verb}{}", letters(topic)))
        })
    }

    /// Returns the line that has committed offsets, or has marked them for a commit.
    #[must_use]
    pub fn commit(&self, lines: &Lines) -> Option<Place> {
        only(self.calls_of(&COMMITS, lines).into_iter().map(|(place, _)| place))
    }

    /// Returns the line that has run an SQL statement that writes, or the first of adjacent ones.
    #[must_use]
    pub fn sql_write(&self, lines: &Lines) -> Option<Place> {
        let is_write = |text: &str| {
            let keyword = text.split_whitespace().next().unwrap_or_default();
            WRITING_STATEMENTS.iter().any(|known| keyword.eq_ignore_ascii_case(known))
        };
        let mut calls = self.calls_of(&STATEMENTS, lines);
        calls.retain(|(_, call)| {
            call.arguments.iter().flat_map(|it| self.texts_of(it)).any(is_write)
        });
        let are_adjacent = calls
            .array_windows()
            .all(|[(one, _), (next, _)]| one.file == next.file && next.line <= one.line + 1);
        calls.into_iter().next().filter(|_| are_adjacent).map(|(place, _)| place)
    }

    /// Returns the error branches that have run in some lines, and not in the `known` ones.
    fn new_error_branches(&self, lines: &Lines, known: &Lines) -> Vec<(FirstRun, Located<'_>)> {
        let mut found = Vec::new();
        for (path, outline) in &self.files {
            let first_run = |lines: &Lines, block: &Block| block.first_run(lines.files.get(path)?);
            for block in outline.blocks.iter().filter(|block| block.handling.is_some()) {
                let run = first_run(lines, block).filter(|_| first_run(known, block).is_none());
                found.extend(run.map(|run| (run, Located { file: path, block })));
            }
        }
        found
    }

    /// Returns when a trial has run each error branch that no `known` trial has.
    #[must_use]
    pub fn times_of_new_error_branches(&self, trial: &Lines, known: &Lines) -> Vec<Instant> {
        self.new_error_branches(trial, known).iter().map(|(run, _)| run.at).collect()
    }

    /// Returns the error branches that have first run in some time of a failing trial, and not in
    /// the runs without faults, the last one first. One that raises its error again has not dropped
    /// anything.
    #[must_use]
    pub fn new_handlers(
        &self,
        failing: &Lines,
        normal: &Lines,
        time: &RangeInclusive<Instant>,
    ) -> Vec<Place> {
        let mut handlers = self.new_error_branches(failing, normal);
        handlers.retain(|(run, Located { block, .. })| {
            time.contains(&run.at) && block.handling == Some(Handling::Continues)
        });
        handlers.sort_by_key(|(run, _)| *run);
        let place = |(_, Located { file, block })| Place { file: file.into(), line: block.line };
        handlers.into_iter().rev().map(place).collect()
    }
}
