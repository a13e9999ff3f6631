//! The expected calls and actions for one journal entry, and their comparison with the actual ones.

use seedlog::client::app::journal::{Cause, Command, Entry, TaskRef};
use seedlog::config::Delivery;
use seedlog::event::{ApplicationNote, WorkedNote};
use seedlog::ids::{LeaderEpoch, Offset, TopicName};
use seedlog::message::Response;
use seedlog::message::store::StoreResponse;
use seedlog::op::{Outcome, Position};
use seedlog::time::{Instant, earliest};
use seedlog_cluster::app::AppTable;

use crate::clients::context::{ClientContext, Partition};

pub struct Expectation<'a> {
    pub app: &'a AppTable,
    pub now: Instant,
    entry: &'a Entry,
    commands: Vec<Command>,
    actions: Vec<AppAction>,
    /// The earliest time that the application waits for.
    pub wake: Option<Instant>,
    /// Whether the process must exit.
    pub is_fenced: bool,
    /// The number of the entry's notes already searched for processor output.
    read: usize,
}

/// An action of an application on a partition offset, other than a client call.
#[derive(Debug, PartialEq, Eq)]
pub enum AppAction {
    /// The processor receives the record, with this attempt number.
    Works(Partition, Offset, u32),
    Finishes(Partition, Offset),
    FailsToSend(Partition, Offset),
    /// The changelog has been restored up to this offset.
    Restores(i32, Offset),
}

impl AppAction {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the other notes belong to the processor")]
    fn of(note: &ApplicationNote) -> Option<Self> {
        Some(match note {
            ApplicationNote::Worked(it) => {
                AppAction::Works((it.topic.clone(), it.partition), it.offset, it.attempt)
            }
            ApplicationNote::Processed { topic, partition, offset, .. } => {
                AppAction::Finishes((topic.clone(), *partition), *offset)
            }
            ApplicationNote::Unsent(it) => {
                AppAction::FailsToSend((it.topic.clone(), it.partition), it.offset)
            }
            ApplicationNote::Restored(it) => AppAction::Restores(it.partition, it.upto),
            _ => return None,
        })
    }
}

impl<'a> Expectation<'a> {
    pub fn new(app: &'a AppTable, now: Instant, entry: &'a Entry) -> Self {
        Expectation {
            app,
            now,
            entry,
            commands: Vec::new(),
            actions: Vec::new(),
            wake: None,
            is_fenced: false,
            read: 0,
        }
    }

    pub fn calls(&mut self, command: Command) {
        self.commands.push(command);
    }

    pub fn push_action(&mut self, action: AppAction) {
        self.actions.push(action);
    }

    /// Expects the processor to receive a record, and returns the processor's output.
    pub fn runs(&mut self, task: &TaskRef, attempt: u32) -> Option<&'a WorkedNote> {
        self.push_action(AppAction::Works(task.partition.clone(), task.offset, attempt));
        while let Some(note) = self.entry.notes.get(self.read) {
            self.read += 1;
            if let ApplicationNote::Worked(output) = note {
                return Some(output);
            }
        }
        None
    }

    /// Returns the actual call that follows the calls expected so far.
    pub fn next_call(&self) -> Option<&'a Command> {
        self.entry.asks.get(self.commands.len())
    }

    /// Returns whether `at` has been reached. If not, expects a wake-up at that time.
    pub fn is_due(&mut self, at: Instant) -> bool {
        if at > self.now {
            self.wakes(at);
        }
        at <= self.now
    }

    pub fn wakes(&mut self, at: Instant) {
        self.wake = earliest([self.wake, Some(at)]);
    }

    /// Returns the retry time for an operation that fails now.
    pub fn later(&self) -> Instant {
        self.now + self.app.config.retry_backoff
    }

    pub fn commits_first(&self) -> bool {
        self.app.config.delivery == Delivery::AtMostOnce
    }

    pub fn changelog(&self) -> Option<&'a TopicName> {
        self.app.changelog.as_ref().filter(|_| self.app.is_exactly_once())
    }

    pub fn judge(self, ctx: &mut ClientContext<'_, '_>) {
        let actions: Vec<AppAction> = self.entry.notes.iter().filter_map(AppAction::of).collect();
        let (done, expected) = first_difference(&actions, &self.actions);
        must!(ctx, done == expected, "performed the action {done:?}; expected {expected:?}");
        let (made, expected) = first_difference(&self.entry.asks, &self.commands);
        must!(ctx, made == expected, "made the call {made:?}; expected {expected:?}");
        must!(
            ctx,
            !self.is_fenced,
            "kept running although another process has its group instance id"
        );
        if let Cause::Work { wake, .. } = self.entry.cause {
            must!(
                ctx,
                wake == self.wake,
                "scheduled its next work at {wake:?}; expected {:?}",
                self.wake
            );
        }
    }
}

fn first_difference<'t, T: PartialEq>(a: &'t [T], b: &'t [T]) -> (Option<&'t T>, Option<&'t T>) {
    let same = a.iter().zip(b).take_while(|(a, b)| a == b).count();
    (a.get(same), b.get(same))
}

/// Builds a position as the application passes it to its clients, which add the leader epoch.
pub fn position(key: &Partition, offset: Offset) -> Position {
    let (topic, partition) = key;
    let topic = topic.clone();
    Position {
        topic,
        partition: *partition,
        offset,
        leader_epoch: LeaderEpoch::NONE,
        metadata: None,
    }
}

pub fn store_response(outcome: &Outcome) -> Option<&StoreResponse> {
    let Outcome::Answered(response) = outcome else { return None };
    if let Response::Store(response) = &**response { Some(response) } else { None }
}
