//! Decides an application's next action. The engine sends [`Command`]s to the embedded clients and
//! handles their outcomes.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem::take;

use crate::client::app::AppSetup;
use crate::client::app::claim::Claims;
use crate::client::app::commit::Commit;
use crate::client::app::membership::Membership;
use crate::client::app::partition_state::{Entry, Order, PartitionState, Work};
use crate::client::app::processor::Processor;
use crate::client::app::restore::Restore;
use crate::client::app::task::{Resend, TaskRef};
use crate::client::app::transaction::Transaction;
use crate::client::metadata::ObservedEpoch;
use crate::config::{AppConfig, Delivery};
use crate::defect::Defect;
use crate::event::{ApplicationNote, Counters};
use crate::ids::{Offset, TopicName};
use crate::message::store::StoreRequest;
use crate::op::{Op, Outcome, SendRecord};
use crate::rng::Rng;
use crate::time::{Instant, Now, earliest};

/// A topic name and a partition index.
pub(super) type Partition = (TopicName, i32);

/// The reason for a client call. It is returned with the outcome.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Purpose {
    Subscribe,
    Poll,
    /// Commits these offsets, each with its partition and ownership number.
    Commit(Vec<(Partition, u64, Offset)>),
    /// Fetches the committed offsets for a rewind.
    Committed,
    Seek,
    Send(TaskRef, SendRecord),
    Init,
    Begin,
    Offsets,
    EndCommit,
    EndAbort,
    /// A processor's request to the external store.
    Store(TaskRef, StoreRequest),
    /// Reads the latest fencing tokens from the store.
    Tokens,
    /// Commits offsets to prove ownership of the partitions before their tokens are claimed.
    CommitClaimed,
    Claim,
    /// Fetches the changelog leader epochs that were committed with the offsets.
    Epochs,
    /// Lists the end offsets of the changelog.
    Ends,
    /// This and the next two variants are calls to the changelog consumer.
    RestoreAssign,
    RestoreSeek,
    RestorePoll,
    /// The seek that [`Command::ReadAgain`] causes.
    Reread,
    CloseConsumer,
    CloseProducer,
}

/// A command from the engine to the embedded clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    Consumer(Purpose, Op),
    Producer(Purpose, Op),
    /// A call to the changelog consumer.
    Restorer(Purpose, Op),
    Admin(Purpose, Op),
    Store(Purpose, StoreRequest),
    /// Replaces the producer. Pending calls to the old producer never return.
    RenewProducer,
    /// Refetches a batch that could not be read.
    ReadAgain,
    /// Makes the clients ignore leaders of this partition with an older epoch (see
    /// `client::metadata`).
    NoteEpoch(TopicName, i32, ObservedEpoch),
}

/// The commands and notes that the engine produces in one turn.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct TurnOutput {
    pub commands: Vec<Command>,
    pub notes: Vec<ApplicationNote>,
    /// Whether the process must exit because another one may have taken its `group.instance.id`.
    pub ends: bool,
}

/// The stages of a graceful shutdown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Closing {
    No,
    /// Finishing the records that are in progress.
    Draining,
    /// Waiting for the clients to close.
    Clients {
        open: usize,
    },
    Done,
}

#[derive(Clone, Debug)]
pub(super) struct Engine<P> {
    pub setup: Arc<AppSetup>,
    pub processor: P,
    pub rng: Rng,
    pub partitions: BTreeMap<Partition, PartitionState>,
    pub ownerships: u64,
    pub membership: Membership,
    pub commit: Commit,
    pub claims: Claims,
    pub transaction: Transaction,
    pub restore: Restore,
    /// Failed sends and store requests that are waiting for a retry.
    pub resend: Vec<Resend>,
    pub closing: Closing,
    /// The counts since the last `Counters` note.
    pub counters: Counters,
    pub wake: Option<Instant>,
}

impl<P: Processor> Engine<P> {
    pub fn new(setup: &Arc<AppSetup>, processor: P, rng: Rng) -> Self {
        Engine {
            setup: Arc::clone(setup),
            processor,
            rng,
            partitions: BTreeMap::new(),
            ownerships: 0,
            membership: Membership::default(),
            commit: Commit::default(),
            claims: Claims::default(),
            transaction: Transaction::default(),
            restore: Restore::default(),
            resend: Vec::new(),
            closing: Closing::No,
            counters: Counters::default(),
            wake: None,
        }
    }

    pub fn is_transactional(&self) -> bool {
        self.setup.config.delivery == Delivery::ExactlyOnce
    }

    /// Returns whether the state is backed by a changelog.
    pub fn has_changelog(&self) -> bool {
        self.is_transactional() && self.setup.changelog.is_some()
    }

    /// Returns whether offsets are committed before their records are processed.
    pub fn commits_first(&self) -> bool {
        match self.setup.config.delivery {
            Delivery::AtMostOnce => true,
            // At-least-once delivery must process a record before it commits the offset (see the
            // Kafka documentation).
            Delivery::AtLeastOnce => self.setup.defects.has(Defect::CommitThenProcess),
            Delivery::ExactlyOnce => false,
        }
    }

    pub fn order(&self) -> Order {
        match (self.is_transactional(), self.setup.config.ordered) {
            (true, _) => Order::Transaction,
            (false, true) => Order::Key,
            (false, false) => Order::Free,
        }
    }

    /// Starts a graceful shutdown.
    pub fn close(&mut self) {
        if self.closing == Closing::No {
            self.closing = Closing::Draining;
        }
    }

    /// Handles the outcome of a call.
    pub fn returned(
        &mut self,
        now: Now,
        purpose: Purpose,
        outcome: &Outcome,
        turn: &mut TurnOutput,
    ) {
        match purpose {
            Purpose::Subscribe => self.subscribed(now.mono, outcome),
            Purpose::Poll => self.polled(now.mono, outcome, turn),
            Purpose::Commit(positions) => self.commit_ended(now.mono, &positions, outcome),
            Purpose::Committed => self.committed(now.mono, outcome, turn),
            Purpose::Seek => self.rewind_epochs(now.mono, outcome),
            Purpose::Send(task, record) => self.sent(now.mono, task, record, outcome, turn),
            Purpose::Init => self.on_init(now.mono, outcome, turn),
            Purpose::Begin => self.begun(now.mono, outcome, turn),
            Purpose::Offsets => self.offsets_sent(now.mono, outcome, turn),
            Purpose::EndCommit => self.transaction_committed(now.mono, outcome, turn),
            Purpose::EndAbort => self.transaction_aborted(now.mono, outcome, turn),
            Purpose::Store(task, request) => {
                self.on_store_response(now, task, request, outcome, turn);
            }
            Purpose::Tokens => self.tokens_received(now.mono, outcome),
            Purpose::CommitClaimed => self.claimed_committed(now.mono, outcome, turn),
            Purpose::Claim => self.claimed(now.mono, outcome),
            Purpose::Epochs => self.epochs_received(now.mono, outcome, turn),
            Purpose::Ends => self.ends_received(now.mono, outcome, turn),
            Purpose::RestoreAssign | Purpose::Reread => {}
            Purpose::RestoreSeek => self.on_restore_seek(),
            Purpose::RestorePoll => self.restore_polled(now.mono, outcome, turn),
            Purpose::CloseConsumer | Purpose::CloseProducer => {
                if let Closing::Clients { open } = self.closing {
                    let left = open - 1;
                    self.closing =
                        if left == 0 { Closing::Done } else { Closing::Clients { open: left } };
                }
            }
        }
    }

    /// Performs all work that is possible now and schedules the next wake-up.
    pub fn work(&mut self, now: Now, turn: &mut TurnOutput) {
        self.wake = None;
        if !matches!(self.closing, Closing::No | Closing::Draining) {
            return;
        }
        self.subscribe(now.mono, turn);
        self.send_again(now.mono, turn);
        self.rewind(now.mono, turn);
        self.claim_partitions(now.mono, turn);
        if self.is_transactional() {
            self.restore_partitions(now.mono, turn);
            self.transact(now, turn);
        } else {
            self.start_tasks(now, turn);
            self.commit_positions(now.mono, turn);
        }
        self.give_up(now.mono, turn);
        self.poll(now.mono, turn);
        self.shut_down(turn);
    }

    /// Returns and resets the counters, or returns `None` if all are zero. Crashes happen only
    /// between steps, so one note per step loses no counts.
    pub fn counted(&mut self) -> Option<ApplicationNote> {
        let counters = take(&mut self.counters);
        let group = Arc::clone(&self.setup.group);
        (counters != Counters::default()).then_some(ApplicationNote::Counters { group, counters })
    }

    pub fn wake_at(&mut self, at: Instant) {
        self.wake = earliest([self.wake, Some(at)]);
    }

    /// Closes the clients once everything is finished and committed.
    fn shut_down(&mut self, turn: &mut TurnOutput) {
        if self.closing != Closing::Draining || !self.is_settled() {
            return;
        }
        turn.commands.push(Command::Consumer(Purpose::CloseConsumer, Op::Close));
        turn.commands.push(Command::Producer(Purpose::CloseProducer, Op::Close));
        self.processor.closing();
        self.closing = Closing::Clients { open: 2 };
    }

    /// Returns whether every started record is finished and committed.
    fn is_settled(&self) -> bool {
        if self.is_transactional() {
            return self.transaction.is_between();
        }
        self.resend.is_empty()
            && self.commit.in_flight.is_none()
            && self
                .partitions
                .values()
                .all(|state| state.begun().is_none() && !self.has_unfinished(state))
            && self.uncommitted(true).is_empty()
    }

    /// Returns whether the partition is about to move to another member.
    pub(super) fn leaves(&self, partition: &Partition) -> bool {
        self.closing == Closing::Draining || self.membership.is_revoked(partition)
    }

    /// Returns whether the partition holds records whose offsets are already committed. No other
    /// member will receive them.
    pub(super) fn has_unfinished(&self, state: &PartitionState) -> bool {
        self.commits_first()
            && state.entries.iter().any(|entry| Some(entry.record.offset) < state.committed)
    }

    /// Checks internal invariants.
    pub fn check(&self) {
        let order = self.order();
        let mut held = 0;
        let mut busy = 0;
        for state in self.partitions.values() {
            state.check();
            assert!(
                state.ownership <= self.ownerships,
                "an ownership number must not exceed the counter"
            );
            held += state.entries.len();
            // Count independently of `PartitionState::busy`, which enforces the worker limit.
            let at_work = |entry: &Entry| !matches!(entry.work, Work::Waiting { .. } | Work::Done);
            for (index, entry) in state.entries.iter().enumerate().filter(|(_, e)| at_work(e)) {
                busy += 1;
                let key = &entry.record.key;
                let follows = |first: &Entry| {
                    first.work != Work::Done && key.is_some() && first.record.key == *key
                };
                let overtakes = order == Order::Key && state.entries.range(..index).any(follows);
                assert!(!overtakes, "a record must wait for earlier records with the same key");
            }
        }
        let AppConfig { workers, buffered_records, .. } = self.setup.config;
        assert!(held <= buffered_records, "the buffer must not exceed its capacity");
        assert!(
            order == Order::Transaction || busy <= workers,
            "records in progress must not outnumber the workers"
        );
        self.processor.check();
    }
}
