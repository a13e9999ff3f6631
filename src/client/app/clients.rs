//! The clients embedded in an application. Each has its own connections.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem::take;

use indexmap::IndexMap;
use rustc_hash::FxBuildHasher;

use crate::channel::Backoff;
use crate::client::admin::{Admin, AdminSetup};
use crate::client::app::AppSetup;
use crate::client::app::changelog_writes::ChangelogWrites;
use crate::client::app::engine::{Command, Purpose};
use crate::client::app::restore::{list_ends, note};
use crate::client::app::rewind_epochs::RewindEpochs;
use crate::client::app::store_client::StoreClient;
use crate::client::consumer::{Consumer, ConsumerSetup, GroupSetup};
use crate::client::metadata::ObservedEpoch;
use crate::client::producer::{Producer, ProducerSetup};
use crate::config::{AdminConfig, Delivery, IsolationLevel, OffsetReset};
use crate::defect::Defect;
use crate::error::ErrorCode;
use crate::ids::{CallId, ConnId, Offset, TopicName};
use crate::machine::{Effect, Effects, Input, Machine};
use crate::op::{Op, Outcome, Position, SeekTo};
use crate::rng::Rng;
use crate::time::{Instant, Now, earliest};

const ADMIN_SPACE: u8 = crate::client::SPACE;
const CONSUMER_SPACE: u8 = 2;
const RESTORER_SPACE: u8 = 3;
const STORE_SPACE: u8 = 4;
/// Each new producer uses the next connection space, so that it never receives a response meant for
/// its predecessor.
const FIRST_PRODUCER_SPACE: u8 = 16;
const PRODUCER_SPACES: u8 = 100;

/// The embedded clients and their pending calls.
#[derive(Clone, Debug)]
pub(super) struct Clients {
    setup: Arc<AppSetup>,
    consumer: Consumer,
    producer: Producer,
    /// Set only if the state has a changelog.
    changelog: Option<Changelog>,
    store: Option<StoreClient>,
    producer_setup: Arc<ProducerSetup>,
    next_call: u64,
    pending: IndexMap<CallId, PendingCall, FxBuildHasher>,
    /// The producer's open and opening connections.
    producer_conns: Vec<ConnId>,
    rewind_epochs: RewindEpochs,
    /// A reusable empty buffer for the effects of a client's step.
    spare: Effects,
}

#[derive(Clone, Debug)]
struct PendingCall {
    purpose: Purpose,
    of_producer: bool,
    /// The `SendOffsets` call to make once this call returns (see `changelog_writes`).
    then: Option<Box<Op>>,
}

/// A consumer that reads the changelog, and an admin client that lists its end offsets.
#[derive(Clone, Debug)]
struct Changelog {
    restorer: Consumer,
    admin: Admin,
    written: ChangelogWrites,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Client {
    Consumer,
    Producer,
    Restorer,
    Admin,
}

/// Outcomes for the engine, in arrival order.
pub(super) type Inbox = VecDeque<(Purpose, Outcome)>;

impl Clients {
    pub fn start(setup: &Arc<AppSetup>, rng: &mut Rng, now: Now, out: &mut Effects) -> Self {
        let consumer = Arc::new(consumer_setup(setup));
        let producer_setup = Arc::new(producer_setup(setup, rng));
        Clients {
            setup: Arc::clone(setup),
            consumer: Consumer::start(&consumer, seed(rng), now, out),
            producer: Producer::start(&producer_setup, seed(rng), now, out),
            changelog: changelog(setup, rng, now, out),
            store: setup.store.clone().map(|endpoint| {
                let backoff = Backoff {
                    base: setup.producer.reconnect_backoff,
                    max: setup.producer.reconnect_backoff_max,
                };
                let timeout = setup.config.store_timeout;
                StoreClient::new(endpoint, STORE_SPACE, timeout, backoff)
            }),
            producer_setup,
            next_call: 0,
            pending: IndexMap::default(),
            spare: Effects::new(),
            producer_conns: Vec::new(),
            rewind_epochs: RewindEpochs::default(),
        }
    }

    /// Calls a client, or replaces the producer.
    pub fn execute(
        &mut self,
        now: Now,
        command: Command,
        rng: &mut Rng,
        inbox: &mut Inbox,
        out: &mut Effects,
    ) {
        let (client, purpose, op) = match command {
            Command::Consumer(purpose, op) => (Client::Consumer, purpose, op),
            Command::Producer(purpose, op @ Op::SendOffsets { .. }) => {
                return self.send_offsets(now, purpose, op, inbox, out);
            }
            Command::Producer(purpose, op) => {
                if let (Op::BeginTransaction, Some(changelog)) = (&op, &mut self.changelog) {
                    changelog.written = ChangelogWrites::default();
                }
                (Client::Producer, purpose, op)
            }
            Command::Restorer(purpose, op) => (Client::Restorer, purpose, op),
            Command::Admin(purpose, op) => (Client::Admin, purpose, op),
            Command::Store(purpose, request) => {
                let store = self.store.as_mut().expect(
                    "the processor called the external store, but the application has no store \
                     configured",
                );
                return store.send(now.mono, purpose, request, out);
            }
            Command::RenewProducer => return self.renew_producer(now, rng, out),
            Command::ReadAgain => return self.read_again(now, rng, inbox, out),
            Command::NoteEpoch(topic, partition, observed) => {
                return self.note_epoch(&topic, partition, observed);
            }
        };
        let of_producer = client == Client::Producer;
        let call = self.call(PendingCall { purpose, of_producer, then: None }, op);
        self.step_client(client, now, call, inbox, out);
    }

    /// Registers a pending call and returns the input to pass to the client.
    fn call(&mut self, pending: PendingCall, mut op: Op) -> Input {
        if let Op::SendOffsets { positions, .. } = &mut op {
            self.add_input_epochs(positions);
            self.add_changelog_epochs(positions);
        } else if let Op::Commit(Some(positions)) = &mut op {
            self.add_input_epochs(positions);
        }
        self.next_call += 1;
        let call = CallId(self.next_call);
        self.pending.insert(call, pending);
        Input::Call { call, op: Arc::new(op) }
    }

    /// Adds offsets to the transaction. If the transaction wrote to the changelog, first requests
    /// the leader epochs of those partitions.
    fn send_offsets(
        &mut self,
        now: Now,
        purpose: Purpose,
        op: Op,
        inbox: &mut Inbox,
        out: &mut Effects,
    ) {
        let (client, op, then) = match self.epochs_request() {
            Some(request) => (Client::Admin, request, Some(op)),
            None => (Client::Producer, op, None),
        };
        let call =
            self.call(PendingCall { purpose, of_producer: true, then: then.map(Box::new) }, op);
        self.step_client(client, now, call, inbox, out);
    }

    /// Returns the request for the changelog's leader epochs, or `None` if the transaction has not
    /// written to the changelog.
    fn epochs_request(&mut self) -> Option<Op> {
        let (changelog, topic) = self.changelog.as_mut().zip(self.setup.changelog.as_ref())?;
        let partitions = changelog.written.partitions();
        for partition in &partitions {
            changelog.admin.follow(self.producer.metadata(), topic, *partition);
        }
        (!partitions.is_empty()).then(|| list_ends(topic, partitions.into_iter()))
    }

    /// Handles the response to [`Self::epochs_request`].
    fn on_epochs(&mut self, ends: &Outcome) -> Result<(), ErrorCode> {
        let both = self.changelog.as_mut().zip(self.setup.changelog.as_ref());
        let (changelog, topic) = both.expect("epochs are requested only if there is a changelog");
        let epochs = take(&mut changelog.written).epochs(ends);
        // On an error, refresh the metadata so that the next transaction avoids the stale leader.
        for (partition, epoch) in epochs.inspect_err(|_| changelog.admin.refresh_leaders())? {
            changelog.admin.note_epoch(topic, partition, epoch.into());
        }
        Ok(())
    }

    fn read_again(&mut self, now: Now, rng: &mut Rng, inbox: &mut Inbox, out: &mut Effects) {
        let restorer = self.changelog.as_ref().map(|changelog| &changelog.restorer);
        let restored = restorer.and_then(Consumer::unreadable);
        let seek = |(topic, partition, offset)| {
            let to = SeekTo::Offset(offset);
            Op::Seek { topic, partition, to }
        };
        if let Some(at) = restored {
            self.execute(now, Command::Restorer(Purpose::Reread, seek(at)), rng, inbox, out);
        }
        if let Some(at) = self.consumer.unreadable() {
            self.execute(now, Command::Consumer(Purpose::Reread, seek(at)), rng, inbox, out);
        }
    }

    /// Adds leader epochs to offsets that are about to be committed, so that the next owner ignores
    /// older leaders (KIP-320).
    fn add_input_epochs(&self, positions: &mut [Position]) {
        self.consumer.add_epochs(positions);
        self.rewind_epochs.add_epochs(positions);
    }

    /// Stores the changelog's leader epochs in the metadata of offsets that are about to be
    /// committed.
    fn add_changelog_epochs(&mut self, positions: &mut [Position]) {
        let Some(changelog) = &mut self.changelog else {
            return;
        };
        let Some(topic) = self.setup.changelog.clone() else {
            return;
        };
        for position in positions {
            let partition = position.partition;
            // The admin client has the epochs from the previous owner's commit and from the leaders
            // that hold the records.
            let epoch = changelog.admin.leader_epoch(&topic, partition);
            let observed = self.producer.metadata().epoch(&topic, partition).or_newer(epoch);
            position.metadata = note(observed);
            // The next owner may be this process itself.
            changelog.admin.note_epoch(&topic, partition, observed);
            changelog.restorer.note_epoch(&topic, partition, observed);
        }
    }

    /// Makes the clients ignore changelog leaders with an older epoch.
    fn note_epoch(&mut self, topic: &TopicName, partition: i32, observed: ObservedEpoch) {
        self.producer.note_epoch(topic, partition, observed);
        if let Some(changelog) = &mut self.changelog {
            changelog.restorer.note_epoch(topic, partition, observed);
            changelog.admin.note_epoch(topic, partition, observed);
        }
    }

    fn renew_producer(&mut self, now: Now, rng: &mut Rng, out: &mut Effects) {
        for conn in take(&mut self.producer_conns) {
            out.push(Effect::Close { conn });
        }
        self.pending.retain(|_, pending| !pending.of_producer);
        // Only the coordinator that accepted the last transaction's offsets reliably reports
        // whether they are committed.
        if let Some(node) = self.producer.group_coordinator() {
            self.consumer.use_coordinator(node);
        }
        let mut setup = ProducerSetup::clone(&self.producer_setup);
        let next = setup.space - FIRST_PRODUCER_SPACE + 1;
        setup.space = FIRST_PRODUCER_SPACE + next % PRODUCER_SPACES;
        self.producer_setup = Arc::new(setup);
        self.producer = Producer::start(&self.producer_setup, seed(rng), now, out);
    }

    /// Handles any input except a call.
    pub fn step(
        &mut self,
        now: Now,
        input: Input,
        rng: &mut Rng,
        inbox: &mut Inbox,
        out: &mut Effects,
    ) {
        let conn = match &input {
            Input::Opened { conn } | Input::Closed { conn } | Input::Response { conn, .. } => *conn,
            Input::Wake
            | Input::Request { .. }
            | Input::Flushed { .. }
            | Input::Saved { .. }
            | Input::Loaded { .. }
            | Input::Lost { .. }
            | Input::LostFile { .. }
            | Input::Call { .. }
            | Input::Identified { .. } => return self.wake(now, rng, inbox, out),
        };
        match conn.space() {
            CONSUMER_SPACE => self.step_client(Client::Consumer, now, input, inbox, out),
            RESTORER_SPACE => self.step_client(Client::Restorer, now, input, inbox, out),
            ADMIN_SPACE => self.step_client(Client::Admin, now, input, inbox, out),
            STORE_SPACE => {
                if let Some(store) = &mut self.store {
                    store.step(now.mono, input, rng, inbox, out);
                }
            }
            space if space == self.producer_setup.space => {
                if matches!(input, Input::Closed { .. }) {
                    self.producer_conns.retain(|open| *open != conn);
                }
                self.step_client(Client::Producer, now, input, inbox, out);
            }
            // The input is for a producer that has been replaced.
            _ => {}
        }
    }

    fn wake(&mut self, now: Now, rng: &mut Rng, inbox: &mut Inbox, out: &mut Effects) {
        for client in [Client::Consumer, Client::Producer, Client::Restorer, Client::Admin] {
            self.step_client(client, now, Input::Wake, inbox, out);
        }
        if let Some(store) = &mut self.store {
            store.step(now.mono, Input::Wake, rng, inbox, out);
        }
    }

    fn step_client(
        &mut self,
        client: Client,
        now: Now,
        input: Input,
        inbox: &mut Inbox,
        out: &mut Effects,
    ) {
        let mut effects = take(&mut self.spare);
        match (client, &mut self.changelog) {
            (Client::Consumer, _) => self.consumer.step(now, input, &mut effects),
            (Client::Producer, _) => self.producer.step(now, input, &mut effects),
            (Client::Restorer, Some(changelog)) => {
                changelog.restorer.step(now, input, &mut effects)
            }
            (Client::Admin, Some(changelog)) => changelog.admin.step(now, input, &mut effects),
            (Client::Restorer | Client::Admin, None) => return,
        }
        for effect in effects.drain() {
            if client == Client::Producer {
                self.watch_producer(&effect);
            }
            self.on_effect(now, effect, inbox, out);
        }
        self.spare = effects;
    }

    fn watch_producer(&mut self, effect: &Effect) {
        if let Effect::Connect { conn, .. } = effect {
            self.producer_conns.push(*conn);
        } else if let Effect::Close { conn } = effect {
            self.producer_conns.retain(|open| open != conn);
        }
    }

    fn on_effect(&mut self, now: Now, effect: Effect, inbox: &mut Inbox, out: &mut Effects) {
        let Effect::Return { call, outcome } = effect else { return out.push(effect) };
        let Some(PendingCall { purpose, then, .. }) = self.pending.swap_remove(&call) else {
            return;
        };
        if let Some(op) = then {
            return match self.on_epochs(&outcome) {
                Ok(()) => self.send_offsets(now, purpose, *op, inbox, out),
                Err(error) => inbox.push_back((purpose, Outcome::Failed(error))),
            };
        }
        if let (Purpose::Send(_, record), Some(changelog)) = (&purpose, &mut self.changelog)
            && self.setup.changelog.as_ref() == Some(&record.topic)
        {
            changelog.written.add(&outcome);
        }
        if let (Purpose::Committed, Outcome::Committed(positions)) = (&purpose, &outcome) {
            self.rewind_epochs.add(positions, self.setup.config.delivery);
        }
        inbox.push_back((purpose, outcome));
    }

    /// Returns the log end offset of each input partition as of its last fetch.
    pub fn ends(&self) -> impl Iterator<Item = (&TopicName, i32, Offset)> {
        self.consumer.ends()
    }

    /// Returns the changelog consumer's position in each partition.
    pub fn restored(&self) -> Vec<(i32, Offset)> {
        let Some(changelog) = &self.changelog else { return Vec::new() };
        changelog.restorer.positions().map(|(_, partition, offset)| (partition, offset)).collect()
    }

    /// Closes the clients that need no shutdown request: the changelog clients and the store
    /// client.
    pub fn close(&mut self, now: Now, out: &mut Effects) {
        for client in [Client::Restorer, Client::Admin] {
            let close = Input::Call { call: CallId(0), op: Arc::new(Op::Close) };
            self.step_client(client, now, close, &mut Inbox::new(), out);
        }
        if let Some(store) = &mut self.store {
            store.close(out);
        }
    }

    pub fn deadline(&self) -> Option<Instant> {
        let clients = earliest([self.consumer.deadline(), self.producer.deadline()]);
        let store = self.store.as_ref().and_then(StoreClient::deadline);
        let changelog = self.changelog.as_ref().and_then(|changelog| {
            earliest([changelog.restorer.deadline(), changelog.admin.deadline()])
        });
        earliest([clients, store, changelog])
    }

    pub fn check(&self) {
        self.consumer.check();
        self.producer.check();
        assert_eq!(
            self.setup.client_id, self.producer_setup.client_id,
            "all clients of a process use the same client id"
        );
    }
}

fn seed(rng: &mut Rng) -> [u8; 32] {
    let mut seed = [0; 32];
    for chunk in seed.as_chunks_mut::<8>().0 {
        chunk.copy_from_slice(&rng.next_u64().to_le_bytes());
    }
    seed
}

fn changelog(setup: &AppSetup, rng: &mut Rng, now: Now, out: &mut Effects) -> Option<Changelog> {
    let is_needed = setup.config.delivery == Delivery::ExactlyOnce && setup.changelog.is_some();
    is_needed.then(|| {
        let admin = Arc::new(admin_setup(setup));
        Changelog {
            restorer: Consumer::start(&Arc::new(restorer_setup(setup)), seed(rng), now, out),
            admin: Admin::start(&admin, seed(rng), now, out),
            written: ChangelogWrites::default(),
        }
    })
}

fn admin_setup(setup: &AppSetup) -> AdminSetup {
    AdminSetup {
        client_id: Arc::clone(&setup.client_id),
        bootstrap: Arc::clone(&setup.bootstrap),
        config: AdminConfig {
            // As in Kafka Streams, all clients of an application have the same
            // `request.timeout.ms`.
            request_timeout: setup.consumer.request_timeout,
            // A transaction waits for this client, so use the timeout of a producer call.
            api_timeout: setup.producer.max_block,
            ..AdminConfig::default()
        },
        defects: setup.defects,
    }
}

fn restorer_setup(setup: &AppSetup) -> ConsumerSetup {
    let mut config = setup.consumer.clone();
    // Records of aborted transactions must not be restored (KIP-98). The defect ignores this.
    config.isolation_level = if setup.defects.has(Defect::ReadUncommittedLedger) {
        IsolationLevel::ReadUncommitted
    } else {
        IsolationLevel::ReadCommitted
    };
    config.auto_offset_reset = OffsetReset::Earliest;
    ConsumerSetup {
        client_id: Arc::clone(&setup.client_id),
        bootstrap: Arc::clone(&setup.bootstrap),
        config,
        group: None,
        defects: setup.defects,
        space: RESTORER_SPACE,
    }
}

fn consumer_setup(setup: &AppSetup) -> ConsumerSetup {
    let mut config = setup.consumer.clone();
    // The application commits offsets explicitly.
    config.enable_auto_commit = false;
    if setup.config.delivery == Delivery::ExactlyOnce {
        config.isolation_level = IsolationLevel::ReadCommitted;
    }
    ConsumerSetup {
        client_id: Arc::clone(&setup.client_id),
        bootstrap: Arc::clone(&setup.bootstrap),
        config,
        group: Some(GroupSetup {
            id: Arc::clone(&setup.group),
            instance: setup.instance.clone(),
            assignor: None,
        }),
        defects: setup.defects,
        space: CONSUMER_SPACE,
    }
}

fn producer_setup(setup: &AppSetup, rng: &mut Rng) -> ProducerSetup {
    let transactional = setup.config.delivery == Delivery::ExactlyOnce;
    ProducerSetup {
        client_id: Arc::clone(&setup.client_id),
        bootstrap: Arc::clone(&setup.bootstrap),
        config: setup.producer.clone(),
        defects: setup.defects,
        partitioner: None,
        transactional_id: transactional.then(|| transactional_id(setup, rng)),
        space: FIRST_PRODUCER_SPACE,
    }
}

/// Returns a transactional id that is stable across restarts, so that the new producer fences the
/// old one and ends its open transaction (KIP-98).
fn transactional_id(setup: &AppSetup, rng: &mut Rng) -> Arc<str> {
    let AppSetup { group, client_id, .. } = setup;
    if setup.defects.has(Defect::RandomTransactionalId) {
        format!("{group}-{client_id}-{:016x}", rng.next_u64()).into()
    } else {
        format!("{group}-{client_id}").into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::app::testing::setup;
    use crate::client::testing::{Script, endpoint, secs};
    use crate::defect::Defects;
    use crate::time::Duration;

    #[test]
    fn transactional_id_is_stable_unless_the_defect_is_enabled() {
        let mut setup = setup(Delivery::ExactlyOnce);
        let ids = |setup: &AppSetup| {
            [1, 2].map(|seed| transactional_id(setup, &mut Rng::from_number(seed)))
        };
        let [first, second] = ids(&setup);
        assert_eq!((&*first, &*second), ("g-x1", "g-x1"));
        setup.defects = Defects::NONE.with(Defect::RandomTransactionalId);
        let [first, second] = ids(&setup);
        let random = cfg!(feature = "defects");
        assert_eq!(first != second, random);
    }

    #[test]
    fn restore_reads_committed_unless_the_defect_is_enabled() {
        let mut setup = setup(Delivery::ExactlyOnce);
        let level = |setup: &AppSetup| restorer_setup(setup).config.isolation_level;
        assert_eq!(level(&setup), IsolationLevel::ReadCommitted);
        setup.defects = Defects::NONE.with(Defect::ReadUncommittedLedger);
        let reads_all = level(&setup) == IsolationLevel::ReadUncommitted;
        assert_eq!(reads_all, cfg!(feature = "defects"));
    }

    /// An unresponsive broker must not delay a restore for longer than it delays any other request.
    #[test]
    fn all_clients_use_the_request_timeout_of_the_consumer() {
        let mut setup = setup(Delivery::ExactlyOnce);
        setup.consumer.request_timeout = secs(3);
        setup.bootstrap = [endpoint(1)].into();
        let admin = Arc::new(admin_setup(&setup));
        let mut script = Script::new(|now, out| Admin::start(&admin, [1; 32], now, out), &[(1, 1)]);
        script.call(1, list_ends(&"orders".into(), 0..1));
        let _pending = script.take_request();
        script.pass(secs(4));
        assert_eq!(script.take_request().node, 1);
    }

    #[test]
    fn exactly_once_uses_read_committed_without_auto_commit() {
        let exact = consumer_setup(&setup(Delivery::ExactlyOnce)).config;
        assert_eq!(exact.isolation_level, IsolationLevel::ReadCommitted);
        assert!(!exact.enable_auto_commit);
        let least = producer_setup(&setup(Delivery::AtLeastOnce), &mut Rng::from_number(1));
        assert_eq!(least.transactional_id, None);
    }

    #[test]
    fn producer_uses_the_application_config() {
        let mut setup = setup(Delivery::AtLeastOnce);
        setup.producer.linger = Duration::from_millis(77);
        let config = producer_setup(&setup, &mut Rng::from_number(1)).config;
        assert_eq!(config, setup.producer);
    }
}
