//! Reads the thread dumps of Python, the JVM and Go.

use std::time::Duration;

use seedlog::message::Api;
use seedlog_judge::trial::{Finished, Note};
use serde::{Deserialize, Serialize};

use super::{Place, frames, places_in};
use crate::history::{Hang, Name};

pub const CURRENT_THREAD: &str = "Current thread 0x";
pub const GOROUTINE: &str = "goroutine ";
pub const TASK: &str = "Task 0x";
/// The hooks for asyncio and Node.js print the last two.
const THREAD_STARTS: [&str; 6] = ["Thread 0x", CURRENT_THREAD, "\"", GOROUTINE, TASK, "Socket "];
/// What follows this in Go is not a part of the stack.
const CREATOR: &str = "created by ";
/// A function that only starts the application has fewer callers.
const MIN_CALLERS: usize = 3;
/// A consumer whose own thread works sends a request more often.
const SILENCE: Duration = Duration::from_mins(1);
const MAX_PLACES: usize = 4;

/// Where the threads of a stuck application are.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Threads {
    /// The innermost frame of the project in each thread that has one.
    pub places: Vec<Place>,
    /// The only one of them at which work is blocked, if the traffic confirms that.
    pub blocked: Option<Place>,
}

/// Returns whether an instance no longer acts as a consumer, so that it is not merely polling.
fn is_silent(hang: &Hang, instance: &Name) -> bool {
    let requests =
        hang.clients.get(&**instance).into_iter().flat_map(|client| &client.last_requests);
    requests.filter(|(api, _)| **api != Api::Metadata).all(|(_, at)| *at + SILENCE < hang.at)
}

pub fn starts_stack(line: &str) -> bool {
    THREAD_STARTS.iter().any(|start| line.starts_with(start))
}

/// One thread of a dump.
pub struct Stack<'a> {
    pub header: &'a Note,
    /// The innermost frame is first.
    pub lines: Vec<&'a str>,
}

impl Stack<'_> {
    pub fn all_in(dump: &[Note]) -> Vec<Stack<'_>> {
        let is_start = |note: &Note| starts_stack(&note.message);
        let threads = dump.chunk_by(|_, next| !is_start(next)).filter(|notes| is_start(&notes[0]));
        let stacks = threads.map(|notes| {
            let is_go = notes[0].message.starts_with(GOROUTINE);
            let lines = notes[1..].iter().map(|note| note.message.as_str());
            let lines = lines.take_while(|line| !line.starts_with(CREATOR) && !line.is_empty());
            // The application may log something in between.
            let frames = lines.filter(|line| is_go || line.starts_with(char::is_whitespace));
            Stack { header: &notes[0], lines: frames.collect() }
        });
        stacks.collect()
    }
}

impl Threads {
    /// Returns the lines that the instances have printed since their hang was recorded.
    pub fn dump_of(trial: &Finished) -> Vec<Note> {
        let Some(hang) = &trial.history.hang else { return Vec::new() };
        let notes = trial.log.iter().filter(|note| note.at >= hang.at && !note.process.is_empty());
        let mut notes = Vec::from_iter(notes.cloned());
        notes.sort_by(|one, other| one.process.cmp(&other.process));
        notes
    }

    pub fn read(trial: &Finished) -> Threads {
        let Some(hang) = &trial.history.hang else { return Threads::default() };
        let mut places = Vec::new();
        let mut blocked = Vec::new();
        let dump = Threads::dump_of(trial);
        for Stack { header, lines } in Stack::all_in(&dump) {
            let own = Vec::from_iter(
                lines.into_iter().skip_while(|line| places_in(trial, line).is_empty()),
            );
            let own = own.join("\n");
            let own_places = places_in(trial, &own);
            let Some(place) = own_places.first() else { continue };
            let is_working = own_places.len() > 1 || frames::in_text(&own).len() > MIN_CALLERS;
            if is_working && is_silent(hang, &header.process) && !blocked.contains(place) {
                blocked.push(place.clone());
            }
            if !places.contains(place) {
                places.push(place.clone());
            }
        }
        places.truncate(MAX_PLACES);
        Threads { places, blocked: blocked.pop().filter(|_| blocked.is_empty()) }
    }
}
