//! Decides what an application does next. It asks the clients inside the application by [`Ask`],
//! and gets their outcomes back.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem::take;

use crate::client::app::AppSetup;
use crate::client::app::claim::Claims;
use crate::client::app::commit::Commit;
use crate::client::app::lane::{Entry, Lane, Order, Work};
use crate::client::app::membership::Membership;
use crate::client::app::processor::Processor;
use crate::client::app::restore::Restore;
use crate::client::app::task::{Resend, TaskRef};
use crate::client::app::transaction::Transaction;
use crate::client::metadata::Heard;
use crate::config::{AppConfig, Delivery};
use crate::defect::Defect;
use crate::event::{ApplicationNote, Counters};
use crate::ids::{Offset, TopicName};
use crate::message::store::StoreRequest;
use crate::op::{Op, Outcome, SendRecord};
use crate::rng::Rng;
use crate::time::{Instant, Now, earliest};

/// A partition by its topic's name.
pub(super) type Partition = (TopicName, i32);

/// Why a client was called: it comes back with the outcome.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Purpose {
    Subscribe,
    Poll,
    /// The committed positions, each with its partition and ownership.
    Commit(Vec<(Partition, u64, Offset)>),
    /// Asks for the committed positions, to go back to them.
    Committed,
    Seek,
    Send(TaskRef, SendRecord),
    Init,
    Begin,
    Offsets,
    EndCommit,
    EndAbort,
    /// A question to the external store.
    Store(TaskRef, StoreRequest),
    /// Asks the store for its newest tokens.
    Tokens,
    /// Commits the positions, which the group allows only to the owner.
    CommitClaimed,
    Claim,
    /// Asks which leader epochs of the changelog were committed with the positions.
    Epochs,
    /// Asks where the changelogs end.
    Ends,
    /// Calls to the consumer of changelogs.
    RestoreAssign,
    RestoreSeek,
    RestorePoll,
    /// [`Ask::ReadAgain`].
    Reread,
    CloseConsumer,
    CloseProducer,
}

/// What the engine asks of the clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ask {
    Consumer(Purpose, Op),
    Producer(Purpose, Op),
    /// The consumer of changelogs.
    Restorer(Purpose, Op),
    Admin(Purpose, Op),
    Store(Purpose, StoreRequest),
    /// Replaces the producer by a new one. Open calls to the old one get no outcome.
    RenewProducer,
    /// Fetches a batch again that could not be read.
    ReadAgain,
    /// Makes the clients ignore leaders of older epochs for that partition (`client::metadata`).
    NoteEpoch(TopicName, i32, Heard),
}

/// What the engine wants done after a turn.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Todo {
    pub asks: Vec<Ask>,
    pub notes: Vec<ApplicationNote>,
    /// The process must end: another one may have its `group.instance.id`.
    pub ends: bool,
}

/// The steps of a graceful stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Closing {
    No,
    /// Finishes the records that are being processed.
    Draining,
    /// Waits for the clients to close.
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
    pub lanes: BTreeMap<Partition, Lane>,
    pub ownerships: u64,
    pub membership: Membership,
    pub commit: Commit,
    pub claims: Claims,
    pub transaction: Transaction,
    pub restore: Restore,
    /// Failed sends and store requests, to be tried again.
    pub resend: Vec<Resend>,
    pub closing: Closing,
    /// What was counted since the last note.
    pub counters: Counters,
    pub wake: Option<Instant>,
}

impl<P: Processor> Engine<P> {
    pub fn new(setup: &Arc<AppSetup>, processor: P, rng: Rng) -> Self {
        Engine {
            setup: Arc::clone(setup),
            processor,
            rng,
            lanes: BTreeMap::new(),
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

    /// Whether the state is kept in a changelog.
    pub fn has_changelog(&self) -> bool {
        self.is_transactional() && self.setup.changelog.is_some()
    }

    /// Whether positions are committed before their records are processed.
    pub fn commits_first(&self) -> bool {
        match self.setup.config.delivery {
            Delivery::AtMostOnce => true,
            // At least once means: first process the record, then commit its position (Kafka's
            // documentation).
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

    /// Begins a graceful stop.
    pub fn close(&mut self) {
        if self.closing == Closing::No {
            self.closing = Closing::Draining;
        }
    }

    /// Takes the outcome of a call.
    pub fn returned(&mut self, now: Now, purpose: Purpose, outcome: &Outcome, todo: &mut Todo) {
        match purpose {
            Purpose::Subscribe => self.subscribed(now.mono, outcome),
            Purpose::Poll => self.polled(now.mono, outcome, todo),
            Purpose::Commit(positions) => self.commit_ended(now.mono, &positions, outcome),
            Purpose::Committed => self.committed(now.mono, outcome, todo),
            Purpose::Seek => self.sought(now.mono, outcome),
            Purpose::Send(task, record) => self.sent(now.mono, task, record, outcome, todo),
            Purpose::Init => self.initialised(now.mono, outcome, todo),
            Purpose::Begin => self.begun(now.mono, outcome, todo),
            Purpose::Offsets => self.offsets_sent(now.mono, outcome, todo),
            Purpose::EndCommit => self.transaction_committed(now.mono, outcome, todo),
            Purpose::EndAbort => self.transaction_aborted(now.mono, outcome, todo),
            Purpose::Store(task, request) => {
                self.store_answered(now, task, request, outcome, todo);
            }
            Purpose::Tokens => self.tokens_received(now.mono, outcome),
            Purpose::CommitClaimed => self.claimed_committed(now.mono, outcome, todo),
            Purpose::Claim => self.claimed(now.mono, outcome),
            Purpose::Epochs => self.epochs_received(now.mono, outcome, todo),
            Purpose::Ends => self.ends_received(now.mono, outcome, todo),
            Purpose::RestoreAssign | Purpose::Reread => {}
            Purpose::RestoreSeek => self.restore_sought(),
            Purpose::RestorePoll => self.restore_polled(now.mono, outcome, todo),
            Purpose::CloseConsumer | Purpose::CloseProducer => {
                if let Closing::Clients { open } = self.closing {
                    let left = open - 1;
                    self.closing =
                        if left == 0 { Closing::Done } else { Closing::Clients { open: left } };
                }
            }
        }
    }

    /// Does everything that is possible now, and sets the next wake-up.
    pub fn work(&mut self, now: Now, todo: &mut Todo) {
        self.wake = None;
        if !matches!(self.closing, Closing::No | Closing::Draining) {
            return;
        }
        self.subscribe(now.mono, todo);
        self.send_again(now.mono, todo);
        self.rewind(now.mono, todo);
        self.claim_lanes(now.mono, todo);
        if self.is_transactional() {
            self.restore_lanes(now.mono, todo);
            self.transact(now, todo);
        } else {
            self.start_tasks(now, todo);
            self.commit_positions(now.mono, todo);
        }
        self.give_up(now.mono, todo);
        self.poll(now.mono, todo);
        self.shut_down(todo);
    }

    /// What was counted since the last call, if anything. Crashes come between steps only, so a
    /// note after each step misses nothing.
    pub fn counted(&mut self) -> Option<ApplicationNote> {
        let counters = take(&mut self.counters);
        let group = Arc::clone(&self.setup.group);
        (counters != Counters::default()).then_some(ApplicationNote::Counters { group, counters })
    }

    pub fn wake_at(&mut self, at: Instant) {
        self.wake = earliest([self.wake, Some(at)]);
    }

    /// Closes the clients once everything is finished and committed.
    fn shut_down(&mut self, todo: &mut Todo) {
        if self.closing != Closing::Draining || !self.is_settled() {
            return;
        }
        todo.asks.push(Ask::Consumer(Purpose::CloseConsumer, Op::Close));
        todo.asks.push(Ask::Producer(Purpose::CloseProducer, Op::Close));
        self.processor.closing();
        self.closing = Closing::Clients { open: 2 };
    }

    /// Whether every record that was begun is finished and committed.
    fn is_settled(&self) -> bool {
        if self.is_transactional() {
            return self.transaction.is_between();
        }
        self.resend.is_empty()
            && self.commit.in_flight.is_none()
            && self.lanes.values().all(|lane| lane.begun().is_none() && !self.has_unfinished(lane))
            && self.uncommitted(true).is_empty()
    }

    /// Whether the partition is about to go to another member.
    pub(super) fn leaves(&self, partition: &Partition) -> bool {
        self.closing == Closing::Draining || self.membership.is_revoked(partition)
    }

    /// Whether the lane holds records whose position is committed already: no other member will get
    /// them.
    pub(super) fn has_unfinished(&self, lane: &Lane) -> bool {
        self.commits_first()
            && lane.entries.iter().any(|entry| Some(entry.record.offset) < lane.committed)
    }

    /// Internal invariants.
    pub fn check(&self) {
        let order = self.order();
        let (mut held, mut busy) = (0, 0);
        for lane in self.lanes.values() {
            lane.check();
            assert!(lane.ownership <= self.ownerships, "ownerships are counted");
            held += lane.entries.len();
            // Counted anew, since `Lane::busy` is what bounds the number of workers.
            let at_work = |entry: &Entry| !matches!(entry.work, Work::Waiting { .. } | Work::Done);
            for (index, entry) in lane.entries.iter().enumerate().filter(|(_, e)| at_work(e)) {
                busy += 1;
                let key = &entry.record.key;
                let follows = |first: &Entry| {
                    first.work != Work::Done && key.is_some() && first.record.key == *key
                };
                let overtakes = order == Order::Key && lane.entries.range(..index).any(follows);
                assert!(!overtakes, "a record waits for those before it with its key");
            }
        }
        let AppConfig { workers, buffered_records, .. } = self.setup.config;
        assert!(held <= buffered_records, "no more is held than there is room for");
        assert!(order == Order::Transaction || busy <= workers, "a worker has one record");
        self.processor.check();
    }
}
