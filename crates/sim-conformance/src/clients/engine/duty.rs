//! What is due for one entry of the journal, beside what the application has done.

use seedlog::client::app::journal::{Ask, Cause, Entry, TaskRef};
use seedlog::config::Delivery;
use seedlog::event::{ApplicationNote, WorkedNote};
use seedlog::ids::{LeaderEpoch, Offset, TopicName};
use seedlog::message::Response;
use seedlog::message::store::StoreResponse;
use seedlog::op::{Outcome, Position};
use seedlog::time::{Instant, earliest};
use seedlog_sim_cluster::app::AppTable;

use crate::clients::turn::{Partition, Turn};

pub struct Duty<'a> {
    pub app: &'a AppTable,
    pub now: Instant,
    entry: &'a Entry,
    asks: Vec<Ask>,
    deeds: Vec<Deed>,
    /// The earliest time that it waits for.
    pub wake: Option<Instant>,
    /// Its process has to end.
    pub is_fenced: bool,
    /// How many notes of the entry have been searched for the processor's wishes.
    read: usize,
}

/// What an application does with an offset of a partition, apart from calls.
#[derive(Debug, PartialEq, Eq)]
pub enum Deed {
    /// Its processor gets the record, for that attempt.
    Works(Partition, Offset, u32),
    Finishes(Partition, Offset),
    FailsToSend(Partition, Offset),
    /// It has read its changelog so far.
    Restores(i32, Offset),
}

impl Deed {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others are the processor's own")]
    fn of(note: &ApplicationNote) -> Option<Self> {
        Some(match note {
            ApplicationNote::Worked(it) => {
                Deed::Works((it.topic.clone(), it.partition), it.offset, it.attempt)
            }
            ApplicationNote::Processed { topic, partition, offset, .. } => {
                Deed::Finishes((topic.clone(), *partition), *offset)
            }
            ApplicationNote::Unsent(it) => {
                Deed::FailsToSend((it.topic.clone(), it.partition), it.offset)
            }
            ApplicationNote::Restored(it) => Deed::Restores(it.partition, it.upto),
            _ => return None,
        })
    }
}

impl<'a> Duty<'a> {
    pub fn new(app: &'a AppTable, now: Instant, entry: &'a Entry) -> Self {
        let (asks, deeds) = (Vec::new(), Vec::new());
        Duty { app, now, entry, asks, deeds, wake: None, is_fenced: false, read: 0 }
    }

    pub fn calls(&mut self, ask: Ask) {
        self.asks.push(ask);
    }

    pub fn does(&mut self, deed: Deed) {
        self.deeds.push(deed);
    }

    /// The processor has to get a record. Gives what it has wished.
    pub fn runs(&mut self, task: &TaskRef, attempt: u32) -> Option<&'a WorkedNote> {
        self.does(Deed::Works(task.partition.clone(), task.offset, attempt));
        while let Some(note) = self.entry.notes.get(self.read) {
            self.read += 1;
            if let ApplicationNote::Worked(wishes) = note {
                return Some(wishes);
            }
        }
        None
    }

    /// The call that the application has made after all that are due so far.
    pub fn next_call(&self) -> Option<&'a Ask> {
        self.entry.asks.get(self.asks.len())
    }

    /// If that time has not come, the application has to wake for it.
    pub fn has_come(&mut self, at: Instant) -> bool {
        if at > self.now {
            self.wakes(at);
        }
        at <= self.now
    }

    pub fn wakes(&mut self, at: Instant) {
        self.wake = earliest([self.wake, Some(at)]);
    }

    /// When it tries again what has failed now.
    pub fn later(&self) -> Instant {
        self.now + self.app.config.retry_backoff
    }

    pub fn commits_first(&self) -> bool {
        self.app.config.delivery == Delivery::AtMostOnce
    }

    pub fn changelog(&self) -> Option<&'a TopicName> {
        self.app.changelog.as_ref().filter(|_| self.app.is_exactly_once())
    }

    pub fn judge(self, turn: &mut Turn<'_, '_>) {
        let deeds: Vec<Deed> = self.entry.notes.iter().filter_map(Deed::of).collect();
        let (done, due) = first_difference(&deeds, &self.deeds);
        must!(turn, done == due, "does {done:?} with its records, where {due:?} is due");
        let (made, due) = first_difference(&self.entry.asks, &self.asks);
        must!(turn, made == due, "makes the call {made:?}, where {due:?} is due");
        must!(turn, !self.is_fenced, "lives on, though another process has its instance id");
        if let Cause::Work { wake, .. } = self.entry.cause {
            must!(turn, wake == self.wake, "wants to go on at {wake:?}, not at {:?}", self.wake);
        }
    }
}

fn first_difference<'t, T: PartialEq>(a: &'t [T], b: &'t [T]) -> (Option<&'t T>, Option<&'t T>) {
    let same = a.iter().zip(b).take_while(|(a, b)| a == b).count();
    (a.get(same), b.get(same))
}

/// As an application hands it to its clients, which add the epochs.
pub fn position((topic, partition): &Partition, offset: Offset) -> Position {
    let (topic, leader_epoch) = (topic.clone(), LeaderEpoch::NONE);
    Position { topic, partition: *partition, offset, leader_epoch, metadata: None }
}

pub fn answer_of_store(outcome: &Outcome) -> Option<&StoreResponse> {
    let Outcome::Answered(response) = outcome else { return None };
    if let Response::Store(answer) = &**response { Some(answer) } else { None }
}
