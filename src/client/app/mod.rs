//! Applications: processes that consume, process and produce records, each record at most once, at
//! least once or exactly once.
//!
//! An [`App`] is a machine around a user's [`Processor`]. It has a consumer and a producer inside,
//! and calls them by [`Op`] as any application would. The rest is here:
//!
//! - `engine`: decides what to do next; `membership`: polls and rebalances; `lane`: one assigned
//!   partition with its records; `task`: processing of single records; `commit` and `transaction`:
//!   committing what is done, and going back to what is committed.
//! - `claim`: the token that lets a process write to the external store.
//! - `restore`: reads the state back from its changelog; `written`: finds out which leaders of the
//!   changelog have what a transaction has written.
//! - `clients`: the clients inside; `store_client`: the connection to the external store.
//! - [`store`]: an external store.
//! - [`format`](mod@format): how values are written and read. A processor has a
//!   [`Format`](format::Format) for each type that it reads ([`Context::read`]) or emits. JSON is
//!   built in; other formats implement [`Codec`](format::Codec).
//! - [`journal`]: the calls to the clients inside, for checkers.
//! - [`trial`]: runs a processor without a cluster, for its unit tests.
//! - [`copy`], [`ledger`], [`tickets`], [`retry`]: ready-made processors.

mod claim;
mod clients;
mod commit;
pub mod copy;
mod engine;
pub mod format;
pub mod journal;
mod lane;
pub mod ledger;
mod membership;
pub mod processor;
mod restore;
pub mod retry;
mod sought;
pub mod store;
mod store_client;
mod task;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
pub mod tickets;
mod transaction;
pub mod trial;
mod written;

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::client::app::clients::{Clients, Inbox};
use crate::client::app::engine::{Closing, Engine, Todo};
use crate::client::app::journal::{Cause, Entry, Journal};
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

/// What an application process is started with.
#[derive(Clone, Debug)]
pub struct AppSetup {
    /// The process's name, the same in each of its lives.
    pub client_id: Arc<str>,
    /// Where to ask for the cluster's brokers first; any one that lives is enough.
    pub bootstrap: Arc<[Endpoint]>,
    pub consumer: ConsumerConfig,
    pub producer: ProducerConfig,
    pub config: AppConfig,
    pub defects: Defects,
    pub group: Arc<str>,
    /// A static member's name (`group.instance.id`, KIP-345).
    pub instance: Option<Arc<str>>,
    pub inputs: Vec<TopicName>,
    /// With exactly-once: the topic that keeps the state. It has the same partitions as the only
    /// input, and should be compacted.
    pub changelog: Option<TopicName>,
    /// An external store, for processors that call one.
    pub store: Option<Endpoint>,
}

/// If the engine and its clients take more turns than this in one step, they are in an endless
/// loop.
const TURNS: u32 = 100_000;

/// An application process.
#[derive(Clone, Debug)]
pub struct App<P> {
    rng: Rng,
    clients: Clients,
    engine: Engine<P>,
    journal: Journal,
    /// The call to close, until the application has stopped.
    closing: Option<CallId>,
    closed: bool,
    wake: Option<Instant>,
}

impl<P: Processor> App<P> {
    /// Starts without a connection; the first step joins the group.
    ///
    /// # Panics
    /// If it has a changelog and more than one input.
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
        let own = Rng::from_number(rng.next_u64());
        let copartitioned = setup.changelog.is_none() || setup.inputs.len() == 1;
        assert!(copartitioned, "a changelog follows the partitions of one input");
        let engine = Engine::new(setup, processor, own);
        let (journal, wake) = (Journal::default(), Some(now.mono));
        App { rng, clients, engine, journal, closing: None, closed: false, wake }
    }

    /// Makes it keep a [journal](Self::journal).
    pub fn keep_journal(&mut self) {
        self.journal = Journal::kept();
    }

    /// What its last step has asked of the clients inside, and why; none unless it keeps that.
    #[must_use]
    pub fn journal(&self) -> Option<&[Entry]> {
        self.journal.entries.as_deref()
    }

    /// The user's processor.
    #[must_use]
    pub fn processor(&self) -> &P {
        &self.engine.processor
    }

    /// Whether the process has found its group, and has a place in it.
    #[must_use]
    pub fn is_member(&self) -> bool {
        self.engine.membership.metadata.is_some()
    }

    /// How many offsets of each of its partitions are not done yet, by topic and partition; of a
    /// partition that was not read yet nothing is known.
    pub fn lags(&self) -> impl Iterator<Item = (&TopicName, i32, i64)> {
        self.places().map(|(topic, partition, done, end)| (topic, partition, (end - done).max(0)))
    }

    /// How far it is in each of its partitions, and where their logs ended when it last read them.
    pub fn places(&self) -> impl Iterator<Item = (&TopicName, i32, Offset, Offset)> {
        self.clients.ends().filter_map(|(topic, partition, end)| {
            let lane = self.engine.lanes.get(&(topic.clone(), partition))?;
            Some((topic, partition, lane.done.or(lane.start).unwrap_or(end), end))
        })
    }

    /// Internal invariants.
    ///
    /// # Panics
    /// If one is broken: a bug of ours.
    pub fn check(&self) {
        self.clients.check();
        self.engine.check();
    }

    fn called(&mut self, call: CallId, op: &Op, out: &mut Effects) {
        if *op != Op::Close || self.closing.is_some() || self.closed {
            let outcome = Outcome::Failed(ErrorCode::InvalidRequest);
            return out.push(Effect::Return { call, outcome });
        }
        self.closing = Some(call);
        self.engine.close();
    }

    /// Each step ends with this, also the last one: nothing that was counted is lost.
    fn note_counters(&mut self, out: &mut Effects) {
        if let Some(note) = self.engine.counted() {
            out.note(Event::Application(Arc::new(note)));
        }
    }

    /// Passes calls and outcomes between the engine and its clients, until neither has more.
    fn settle(&mut self, now: Now, mut inbox: Inbox, out: &mut Effects) {
        for turn in 0.. {
            assert!(turn < TURNS, "an answer that comes at once does not ask the same again");
            let mut todo = Todo::default();
            while let Some((purpose, outcome)) = inbox.pop_front() {
                let cause = self.journal.cause(|| Cause::Outcome(purpose.clone(), outcome.clone()));
                self.engine.returned(now, purpose, &outcome, &mut todo);
                self.journal.write(cause, &todo);
            }
            let restored = self.clients.restored();
            self.engine.restored_to(&restored);
            self.engine.work(now, &mut todo);
            self.journal.write(Some(Cause::Work { restored, wake: self.engine.wake }), &todo);
            for note in todo.notes {
                out.note(Event::Application(Arc::new(note)));
            }
            if todo.ends {
                self.note_counters(out);
                self.closed = true;
                return out.push(Effect::Halt);
            }
            for ask in todo.asks {
                self.clients.ask(now, ask, &mut self.rng, &mut inbox, out);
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
            self.called(call, &op, out);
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
