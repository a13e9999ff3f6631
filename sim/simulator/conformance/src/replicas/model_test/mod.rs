//! A model test: a replica receives arbitrary responses, fetches and metadata at the boundaries of
//! its timeouts, and is compared with a reference model after each one. Peers in a run produce few
//! of these inputs.

mod following;
mod leading;
mod proposals;

use std::sync::Arc;

use bytes::Bytes;
use seedlog::config::{BrokerConfig, TopicConfig};
use seedlog::defect::Defects;
use seedlog::ids::{
    BrokerEpoch, Endpoint, LeaderEpoch, LogId, NodeId, PartitionEpoch, PartitionId, TopicId, Uuid,
};
use seedlog::log::{Log, LogConfig};
use seedlog::machine::{Effects, LogName};
use seedlog::message::partition::LeaderRecovery;
use seedlog::metadata::{BrokerImage, Image, PartitionImage, TopicImage};
use seedlog::record::Builder;
use seedlog::replica::{Changes, Context, Replica};
use seedlog::rng::Rng;
use seedlog::time::{Duration, Instant, Now, Timestamp};

use crate::context::{CheckResult, expect};

const CHANGES: usize = 64;
const ID: PartitionId = PartitionId { topic: TopicId::ZERO, partition: 0 };
const LOCAL: NodeId = NodeId(1);
const PEERS: [NodeId; 3] = [NodeId(2), NodeId(3), NodeId(4)];
/// The initial broker epoch of all brokers.
const BROKER_EPOCH: BrokerEpoch = BrokerEpoch(10);
/// All timeouts are multiples of this. It is also the leader's backoff before it resends a
/// proposal.
const TICK: Duration = Duration::from_millis(50);

/// A broker with one replica.
struct Fixture {
    replica: Replica,
    world: World,
    /// The newest partition state that the replica has received.
    state: PartitionImage,
    /// The changes that the replica must report for the current operation.
    changes: Changes,
    rng: Rng,
    out: Effects,
}

struct World {
    now: Now,
    config: BrokerConfig,
    image: Image,
}

impl World {
    fn ctx(&self) -> Context<'_> {
        let World { now, config, image } = self;
        Context {
            now: *now,
            node: LOCAL,
            broker_epoch: BROKER_EPOCH,
            config,
            defects: Defects::NONE,
            image,
        }
    }
}

#[test]
fn replica_matches_its_model_for_random_inputs() {
    assert_eq!((0..2_048).try_for_each(run_case), Ok(()));
}

fn run_case(number: u64) -> CheckResult {
    let rng = &mut Rng::from_number(number);
    let verdict =
        leading::run_case(Fixture::new(rng)).and_then(|()| following::run_case(Fixture::new(rng)));
    verdict.map_err(|message| {
        format!("the replica differs from the model in {message} (case {number})")
    })
}

fn batch(records: usize) -> Bytes {
    let mut builder = Builder::new();
    (0..records).for_each(|_| builder.append(Timestamp(0), None, None));
    builder.build()
}

impl Fixture {
    fn new(rng: &mut Rng) -> Self {
        let config = BrokerConfig {
            replica_lag_time_max: 4 * TICK,
            request_timeout: 2 * TICK,
            replica_fetch_backoff: TICK,
            replica_commit_awaits_metadata: rng.chance(1, 3),
            replica_fetch_producer_state: rng.chance(2, 3),
            ..BrokerConfig::default()
        };
        let broker = BrokerImage {
            epoch: BROKER_EPOCH,
            incarnation: Uuid::ZERO,
            directory: Uuid::ZERO,
            endpoint: Endpoint { host: "drill".into(), port: 0 },
            listeners: Default::default(),
            rack: None,
            fenced: false,
            in_controlled_shutdown: false,
        };
        let brokers = PEERS.into_iter().chain([LOCAL]).map(|node| (node, broker.clone())).collect();
        let image = Image { brokers, ..Image::default() };
        let min_insync_replicas = rng.pick(&[1, 2, 2, 3]);
        let topic = Arc::new(TopicConfig { min_insync_replicas, ..TopicConfig::default() });
        let name = Arc::new(LogName::Partition { topic: "drill".into(), id: ID });
        let log = LogConfig::new(topic, &config, Defects::NONE);
        let state = PartitionImage {
            replicas: [LOCAL, PEERS[0], PEERS[1]].into(),
            isr: [LOCAL].into(),
            elr: [].into(),
            last_known_elr: [].into(),
            leader: NodeId::NONE,
            leader_epoch: LeaderEpoch(2),
            partition_epoch: PartitionEpoch(0),
            recovery: LeaderRecovery::Recovered,
            adding: [].into(),
            removing: [].into(),
        };
        Fixture {
            replica: Replica::new(ID, Log::create(LogId(1), name, log, &mut Effects::new())),
            world: World { now: Now::default(), config, image },
            state,
            changes: Changes::NONE,
            rng: Rng::from_number(rng.next_u64()),
            out: Effects::new(),
        }
    }

    fn now(&self) -> Instant {
        self.world.now.mono
    }

    /// Advances the clock, usually by whole ticks so that deadlines are hit exactly.
    fn pass(&mut self) {
        let moment = Duration::from_nanos(1);
        let time = self.rng.pick(&[TICK, TICK, TICK, TICK, 2 * TICK, TICK - moment, moment]);
        self.world.now.mono += time;
    }

    /// Publishes the newest partition state to the broker's metadata and to the replica.
    fn publish(&mut self) {
        let partitions = vec![Arc::new(self.state.clone())];
        let topic = TopicImage { name: "drill".into(), partitions, config: Arc::default() };
        self.world.image.topics.insert(ID.topic, topic);
        self.replica.apply(&self.world.ctx(), &self.state, &mut self.out);
    }

    /// Applies metadata that is outdated or meant for another broker epoch. It must change nothing.
    fn apply_stale_metadata(&mut self) {
        let mut ctx = self.world.ctx();
        let mut state = PartitionImage { leader: NodeId::NONE, ..self.state.clone() };
        state.partition_epoch.0 += 1;
        match self.rng.below(3) {
            0 => state.partition_epoch.0 -= 2,
            1 => state.leader_epoch.0 -= 1,
            _ => ctx.broker_epoch.0 += 1,
        }
        self.replica.apply(&ctx, &state, &mut self.out);
    }

    /// Checks the replica after each operation.
    fn settle(&mut self) -> CheckResult {
        self.replica.check();
        self.out = Effects::new();
        let changes = self.replica.take_changes();
        let expected = std::mem::take(&mut self.changes);
        if changes != expected {
            return Err(format!("its reported changes: {changes:?}; expected {expected:?}"));
        }
        let replica = &self.replica;
        let state = &self.state;
        let is_reported = (replica.leader(), replica.leader_epoch())
            == (state.leader, state.leader_epoch)
            && (replica.partition_epoch(), replica.replicas())
                == (state.partition_epoch, &state.replicas);
        expect(is_reported, "its leader, its epochs or its replicas")
    }
}
