//! Applications that consume, process and produce records with at-most-once, at-least-once or
//! exactly-once delivery.
//!
//! A [`Processor`] handles each record, and acts through its [`Context`].
//!
//! - [`format`](mod@format): serialization. A processor has a [`Format`](format::Format) for each
//!   type that it reads ([`Context::read`]) or emits. JSON is built in. Other formats implement
//!   [`Codec`](format::Codec).
//! - [`test_driver`]: runs a processor without a cluster, for unit tests.
//! - [`copy`], [`ledger`], [`tickets`], [`retry`]: example processors.

// An `App` is a state machine that runs a user's `Processor`. It embeds a consumer and a
// producer and calls them with `Op`s, like any other application.
//
// - `store`: an external store.
// - `journal`: a log of the calls to the embedded clients, for checkers.
// - `engine` decides the next action.
// - `membership` polls and handles rebalances.
// - `partition_state` holds the records and progress of one assigned partition.
// - `task` processes individual records.
// - `commit` and `transaction` commit offsets and rewind to the committed offsets.
// - `claim` acquires the fencing token for writes to the external store.
// - `restore` restores state from the changelog.
// - `changelog_writes` finds the changelog leader epochs that contain a transaction's writes.
// - `clients` holds the embedded clients, and `store_client` the connection to the store.

mod changelog_writes;
mod claim;
mod clients;
mod commit;
pub mod copy;
mod engine;
pub mod format;
#[doc(hidden)]
pub mod journal;
pub mod ledger;
mod membership;
mod partition_state;
#[doc(hidden)]
pub mod processor;
mod restore;
pub mod retry;
mod rewind_epochs;
#[doc(hidden)]
pub mod store;
mod store_client;
mod task;
pub mod test_driver;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
pub mod tickets;
mod transaction;

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::client::app::clients::{Clients, Inbox};
use crate::client::app::engine::{Closing, Engine, TurnOutput};
use crate::client::app::journal::{Cause, Entry, Journal};
#[doc(inline)]
pub use crate::client::app::processor::{Context, Processor};

use crate::config::{AppConfig, ConsumerConfig, ProducerConfig};
use crate::defect::Defects;
use crate::error::ErrorCode;
use crate::event::Event;
use crate::ids::{CallId, Endpoint, Offset, TopicName};
use crate::machine::{Effect, Effects, Input, Machine};
use crate::op::{Op, Outcome};
use crate::rng::Rng;
use crate::time::{Instant, Now, earliest};

/// The parameters for starting an application process.
#[derive(Clone, Debug)]
#[doc(hidden)]
pub struct AppSetup {
    /// The name of the process. It stays the same across restarts.
    pub client_id: Arc<str>,
    /// The bootstrap servers. One reachable server is enough.
    pub bootstrap: Arc<[Endpoint]>,
    pub consumer: ConsumerConfig,
    pub producer: ProducerConfig,
    pub config: AppConfig,
    pub defects: Defects,
    pub group: Arc<str>,
    /// The `group.instance.id` of a static member (KIP-345).
    pub instance: Option<Arc<str>>,
    pub inputs: Vec<TopicName>,
    /// The topic that stores the state under exactly-once delivery. It has as many partitions as
    /// the single input topic, and should be compacted.
    pub changelog: Option<TopicName>,
    /// The address of the external store, for processors that use one.
    pub store: Option<Endpoint>,
}

/// The maximum number of exchanges between the engine and its clients in one step. More indicates
/// an infinite loop.
const MAX_TURNS: u32 = 100_000;

/// An application process.
#[derive(Clone, Debug)]
#[doc(hidden)]
pub struct App<P> {
    rng: Rng,
    clients: Clients,
    engine: Engine<P>,
    journal: Journal,
    /// The pending close call, until the application has stopped.
    closing: Option<CallId>,
    closed: bool,
    wake: Option<Instant>,
}

impl<P: Processor> App<P> {
    /// Creates the application. It connects and starts to join the group in its first step.
    ///
    /// # Panics
    /// Panics if the application has a changelog and does not have exactly one input topic.
    #[must_use]
    pub fn start(
        setup: &Arc<AppSetup>,
        processor: P,
        seed: [u8; 32],
        now: Now,
        out: &mut Effects,
    ) -> Self {
        let mut rng = Rng::new(seed);
        let clients = Clients::start(setup, &mut rng, now, out);
        let engine_rng = Rng::from_number(rng.next_u64());
        let copartitioned = setup.changelog.is_none() || setup.inputs.len() == 1;
        assert!(copartitioned, "a changelog requires exactly one input topic");
        let engine = Engine::new(setup, processor, engine_rng);
        let wake = Some(now.mono);
        App {
            rng,
            clients,
            engine,
            journal: Journal::default(),
            closing: None,
            closed: false,
            wake,
        }
    }

    /// Enables the [journal](Self::journal).
    pub fn keep_journal(&mut self) {
        self.journal = Journal::enabled();
    }

    /// Returns the calls that the last step made to the embedded clients, with their causes.
    /// Returns `None` if the journal is disabled.
    #[must_use]
    pub fn journal(&self) -> Option<&[Entry]> {
        self.journal.entries.as_deref()
    }

    /// Returns the user's processor.
    #[must_use]
    pub fn processor(&self) -> &P {
        &self.engine.processor
    }

    /// Returns whether the process has joined its group.
    #[must_use]
    pub fn is_member(&self) -> bool {
        self.engine.membership.metadata.is_some()
    }

    /// Returns the topic, partition and lag (the number of unprocessed offsets) of each assigned
    /// partition. Omits partitions that have not been fetched yet.
    pub fn lags(&self) -> impl Iterator<Item = (&TopicName, i32, i64)> {
        self.places().map(|(topic, partition, done, end)| (topic, partition, (end - done).max(0)))
    }

    /// Returns the topic, partition, next unprocessed offset and last fetched log end offset of
    /// each assigned partition.
    pub fn places(&self) -> impl Iterator<Item = (&TopicName, i32, Offset, Offset)> {
        self.clients.ends().filter_map(|(topic, partition, end)| {
            let state = self.engine.partitions.get(&(topic.clone(), partition))?;
            Some((topic, partition, state.done.or(state.start).unwrap_or(end), end))
        })
    }

    /// Checks internal invariants.
    ///
    /// # Panics
    /// Panics if an invariant is violated, which is a bug in this crate.
    pub fn check(&self) {
        self.clients.check();
        self.engine.check();
    }

    fn on_call(&mut self, call: CallId, op: &Op, out: &mut Effects) {
        if *op != Op::Close || self.closing.is_some() || self.closed {
            let outcome = Outcome::Failed(ErrorCode::InvalidRequest);
            return out.push(Effect::Return { call, outcome });
        }
        self.closing = Some(call);
        self.engine.close();
    }

    /// Emits the counters. Runs at the end of every step, including the last, so no count is lost.
    fn note_counters(&mut self, out: &mut Effects) {
        if let Some(note) = self.engine.counted() {
            out.note(Event::Application(Arc::new(note)));
        }
    }

    /// Exchanges calls and outcomes between the engine and its clients until none are left.
    fn settle(&mut self, now: Now, mut inbox: Inbox, out: &mut Effects) {
        for turn in 0.. {
            assert!(
                turn < MAX_TURNS,
                "infinite loop: a call that returns immediately is being repeated"
            );
            let mut turn = TurnOutput::default();
            while let Some((purpose, outcome)) = inbox.pop_front() {
                let cause = self.journal.cause(|| Cause::Outcome(purpose.clone(), outcome.clone()));
                self.engine.returned(now, purpose, &outcome, &mut turn);
                self.journal.write(cause, &turn);
            }
            let restored = self.clients.restored();
            self.engine.restored_to(&restored);
            self.engine.work(now, &mut turn);
            self.journal.write(Some(Cause::Work { restored, wake: self.engine.wake }), &turn);
            for note in turn.notes {
                out.note(Event::Application(Arc::new(note)));
            }
            if turn.ends {
                self.note_counters(out);
                self.closed = true;
                return out.push(Effect::Halt);
            }
            for command in turn.commands {
                self.clients.execute(now, command, &mut self.rng, &mut inbox, out);
            }
            if inbox.is_empty() {
                break;
            }
        }
        self.note_counters(out);
        if self.engine.closing == Closing::Done
            && let Some(call) = self.closing.take()
        {
            self.closed = true;
            self.clients.close(now, out);
            out.push(Effect::Return { call, outcome: Outcome::Done });
        }
    }
}

impl<P: Processor> Machine for App<P> {
    fn step(&mut self, now: Now, input: Input, out: &mut Effects) {
        self.journal.entries.iter_mut().for_each(Vec::clear);
        let mut inbox = Inbox::new();
        if let Input::Call { call, op } = input {
            self.on_call(call, &op, out);
        } else if !self.closed {
            self.clients.step(now, input, &mut self.rng, &mut inbox, out);
        }
        if !self.closed {
            self.settle(now, inbox, out);
        }
        let next = earliest([self.engine.wake, self.clients.deadline()]);
        self.wake = if self.closed { None } else { next };
    }

    fn deadline(&self) -> Option<Instant> {
        self.wake
    }
}
