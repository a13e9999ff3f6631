//! Replica tests and their fixtures. Each test checks one rule, using replicas of one partition on
//! brokers 1 to 3. The tests deliver messages manually.

mod alter;
mod following;
mod leading;
mod model;
mod roles;
mod serving;
mod table;
#[cfg(feature = "defects")]
mod zoo;

use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use super::*;
use crate::config::{BrokerConfig, TopicConfig};
#[cfg(feature = "defects")]
use crate::defect::Defect;
use crate::defect::Defects;
use crate::error::ErrorCode;
use crate::event::Event;
use crate::ids::{BrokerEpoch, Endpoint, LogId, TopicId, Uuid};
use crate::log::{Appended, LogConfig};
use crate::machine::{Effect, Effects, LogName};
use crate::message::Records;
use crate::message::fetch::{FetchPartition, FetchedPartition, Isolation};
use crate::message::partition::{AlterPartition, AlteredPartition, LeaderRecovery};
use crate::message::produce::Acks;
use crate::metadata::{BrokerImage, Image, PartitionImage, TopicImage};
use crate::record::{BatchHeader, Builder};
use crate::time::{Duration, Instant, Now, Timestamp};

const ID: PartitionId = PartitionId { topic: TopicId::ZERO, partition: 0 };
const CONSUMER: Reader = Reader::Consumer(Isolation::ReadUncommitted);
const BUDGET: Budget = Budget { bytes: 1 << 20, at_least_one: true };

/// The shared state of brokers 1, 2 and 3, whose broker epochs are 10, 20 and 30.
struct World {
    now: Now,
    image: Image,
    config: BrokerConfig,
    defects: Defects,
    min_isr: u32,
}

impl World {
    fn new(min_isr: u32) -> Self {
        let mut world = World {
            now: Now { mono: Instant::ZERO, wall: Timestamp(1_000) },
            image: Image::default(),
            config: BrokerConfig::default(),
            defects: Defects::NONE,
            min_isr,
        };
        for node in 1..=3 {
            world.register(node, i64::from(node) * 10);
        }
        world
    }

    #[cfg(feature = "defects")]
    fn with(min_isr: u32, on: bool, defect: Defect) -> Self {
        let mut world = World::new(min_isr);
        if on {
            world.defects = world.defects.with(defect);
        }
        world
    }

    fn register(&mut self, node: i32, epoch: i64) {
        let broker = BrokerImage {
            epoch: BrokerEpoch(epoch),
            incarnation: Uuid::ZERO,
            directory: Uuid::ZERO,
            endpoint: Endpoint { host: "b".into(), port: 9092 },
            listeners: Default::default(),
            rack: None,
            fenced: false,
            in_controlled_shutdown: false,
        };
        self.image.brokers.insert(NodeId(node), broker);
    }

    /// Puts the partition into the metadata image.
    fn know(&mut self, partition: &PartitionImage) {
        let partitions = [Arc::new(partition.clone())].into();
        let topic = TopicImage { name: "t".into(), partitions, config: Arc::default() };
        self.image.topics.insert(ID.topic, topic);
    }

    fn broker(&mut self, node: i32) -> &mut BrokerImage {
        self.image.brokers.get_mut(&NodeId(node)).unwrap()
    }

    fn pass(&mut self, seconds: u64) {
        self.now.mono += Duration::from_secs(seconds);
    }

    fn host(&self, node: i32) -> Host {
        let topic = TopicConfig { min_insync_replicas: self.min_isr, ..TopicConfig::default() };
        let config = LogConfig::new(Arc::new(topic), &self.config, self.defects);
        let name = LogName::Partition { topic: "t".into(), id: ID };
        let log = Log::create(LogId(1), Arc::new(name), config, &mut Effects::new());
        Host {
            node: NodeId(node),
            epoch: BrokerEpoch(i64::from(node) * 10),
            replica: Replica::new(ID, log),
            batches: Vec::new(),
            notes: Vec::new(),
        }
    }

    /// Returns three hosts, all in the ISR, with broker 1 as leader in epoch 1.
    fn cluster(&self) -> [Host; 3] {
        let mut hosts = [1, 2, 3].map(|node| self.host(node));
        for host in &mut hosts {
            host.apply(self, &partition(1, 1, &[1, 2, 3]));
        }
        hosts
    }
}

/// Returns a partition image whose partition epoch is ten times its leader epoch.
fn partition(leader: i32, epoch: i32, isr: &[i32]) -> PartitionImage {
    let isr: Vec<_> = isr.iter().copied().map(NodeId).collect();
    PartitionImage {
        leader_epoch: LeaderEpoch(epoch),
        partition_epoch: PartitionEpoch(epoch * 10),
        ..PartitionImage::new(&[1, 2, 3].map(NodeId), &isr, NodeId(leader))
    }
}

/// Returns a later partition image of broker 1's first leader epoch.
fn isr_change(partition_epoch: i32, isr: &[i32]) -> PartitionImage {
    PartitionImage { partition_epoch: PartitionEpoch(partition_epoch), ..partition(1, 1, isr) }
}

fn nodes(list: &[i32]) -> Vec<NodeId> {
    list.iter().copied().map(NodeId).collect()
}

fn batch(value: &str) -> Bytes {
    let mut builder = Builder::new();
    builder.append(Timestamp(5), None, Some(value.as_bytes()));
    builder.build()
}

/// One broker: its replica, its disk and its events.
#[derive(Clone)]
struct Host {
    node: NodeId,
    epoch: BrokerEpoch,
    replica: Replica,
    batches: Vec<Bytes>,
    notes: Vec<Event>,
}

impl Host {
    fn ctx<'a>(&self, world: &'a World) -> Context<'a> {
        Context {
            now: world.now,
            node: self.node,
            broker_epoch: self.epoch,
            config: &world.config,
            defects: world.defects,
            image: &world.image,
        }
    }

    /// Executes the replica's effects and checks its invariants.
    fn settle(&mut self, mut out: Effects) {
        for effect in out.drain() {
            if let Effect::Append { batch, .. } = effect {
                self.batches.push(batch);
            } else if let Effect::Truncate { to, .. } = effect {
                let base = |batch: &Bytes| BatchHeader::parse(batch).unwrap().base_offset;
                self.batches.retain(|batch| base(batch) < to);
            } else if let Effect::Note(event) = effect {
                self.notes.push(event);
            }
        }
        self.replica.check();
    }

    /// Calls the replica and executes its effects.
    fn step<T>(
        &mut self,
        world: &World,
        call: impl FnOnce(&mut Replica, &Context<'_>, &mut Effects) -> T,
    ) -> T {
        let ctx = self.ctx(world);
        let mut out = Effects::new();
        let result = call(&mut self.replica, &ctx, &mut out);
        self.settle(out);
        result
    }

    fn apply(&mut self, world: &World, image: &PartitionImage) {
        self.step(world, |replica, ctx, out| replica.apply(ctx, image, out));
    }

    fn append(&mut self, world: &World, acks: Acks, value: &str) -> Result<Appended, ErrorCode> {
        self.step(world, |replica, ctx, out| replica.append(ctx, acks, &batch(value), out))
    }

    /// Appends a record and returns its offset.
    fn put(&mut self, world: &World, value: &str) -> i64 {
        self.append(world, Acks::Leader, value).unwrap().base.0
    }

    fn next_fetch(&self, world: &World) -> Option<FetchPartition> {
        self.replica.fetch_request(&self.ctx(world))
    }

    /// Serves a follower's fetch, with the records inlined in the response.
    fn serve(
        &mut self,
        world: &World,
        from: (NodeId, BrokerEpoch),
        fetch: &FetchPartition,
    ) -> FetchedPartition {
        let reader = Reader::of(Some(from), Isolation::ReadUncommitted);
        self.serve_to(world, reader, fetch)
    }

    fn serve_to(
        &mut self,
        world: &World,
        reader: Reader,
        fetch: &FetchPartition,
    ) -> FetchedPartition {
        let mut response =
            self.step(world, |replica, ctx, out| replica.fetch(ctx, fetch, reader, BUDGET, out));
        if let Records::Stored(range) = response.records {
            let header = |batch: &&Bytes| BatchHeader::parse(batch).unwrap().base_offset;
            let within = |batch: &&Bytes| (range.from..range.to).contains(&header(batch));
            let batches: Vec<Bytes> = self.batches.iter().filter(within).cloned().collect();
            response.records = Records::Inline(batches);
        }
        response
    }

    fn take(
        &mut self,
        world: &World,
        fetch: &FetchPartition,
        result: &FetchedPartition,
    ) -> Fetched {
        self.step(world, |replica, ctx, out| replica.fetched(ctx, fetch, result, out))
    }

    /// Performs one fetch round trip to `leader`.
    fn pull(&mut self, world: &World, leader: &mut Host) -> Fetched {
        let fetch = self.next_fetch(world).expect("the follower is ready to fetch");
        let response = leader.serve(world, (self.node, self.epoch), &fetch);
        self.take(world, &fetch, &response)
    }

    /// Fetches until caught up, then once more to receive the new high watermark.
    fn catch_up(&mut self, world: &World, leader: &mut Host) {
        for _ in 0..10 {
            if self.pull(world, leader) == Fetched::Idle {
                self.pull(world, leader);
                return;
            }
        }
        panic!("the follower did not catch up: {:?}", self.replica);
    }

    fn tick(&mut self, world: &World) {
        self.step(world, |replica, ctx, out| replica.tick(ctx, out));
    }

    fn proposal(&mut self, world: &World) -> Option<AlterPartition> {
        let ctx = self.ctx(world);
        self.replica.isr_proposal(&ctx)
    }

    /// Delivers the controller's AlterPartition response, with `error` and the next partition
    /// epoch.
    fn respond(&mut self, world: &World, sent: &AlterPartition, error: ErrorCode) {
        let altered = AlteredPartition {
            partition: ID,
            error,
            leader: self.node,
            leader_epoch: sent.leader_epoch,
            partition_epoch: sent.partition_epoch.next(),
            isr: sent.new_isr.iter().map(|(node, _)| *node).collect(),
            recovery: LeaderRecovery::Recovered,
        };
        self.deliver_result(world, sent, Ok(&altered));
    }

    fn deliver_result(
        &mut self,
        world: &World,
        sent: &AlterPartition,
        response: Result<&AlteredPartition, ErrorCode>,
    ) {
        self.step(world, |replica, ctx, out| replica.isr_answer(ctx, sent, response, out));
    }

    fn acked(&self, world: &World, required: i64) -> Option<Result<(), ErrorCode>> {
        self.replica.acked(&self.ctx(world), Offset(required))
    }

    fn hw(&self) -> i64 {
        self.replica.high_watermark().0
    }

    fn leo(&self) -> i64 {
        self.replica.log().end_offset().0
    }

    fn isr(&self) -> (Vec<NodeId>, Vec<NodeId>) {
        let view = self.replica.isr_view().unwrap();
        (view.committed.to_vec(), view.maximal.to_vec())
    }

    /// Returns the leader epoch and the record value of each stored batch.
    fn content(&self) -> Vec<(i32, Bytes)> {
        let each = self.batches.iter().map(|batch| {
            let header = BatchHeader::parse(batch).unwrap();
            let records = crate::record::records(batch).unwrap();
            (header.leader_epoch.0, records[0].value.clone().unwrap())
        });
        each.collect()
    }

    fn values(&self) -> Vec<(i32, alloc::string::String)> {
        let text = |value: Bytes| alloc::string::String::from_utf8(value.to_vec()).unwrap();
        self.content().into_iter().map(|(epoch, value)| (epoch, text(value))).collect()
    }
}

/// A leader with two records of which one is committed.
fn half_committed(world: &World) -> [Host; 3] {
    let [mut b1, mut b2, mut b3] = world.cluster();
    b1.put(world, "a");
    b2.catch_up(world, &mut b1);
    b3.catch_up(world, &mut b1);
    b1.put(world, "b");
    assert_eq!((b1.hw(), b1.leo()), (1, 2));
    [b1, b2, b3]
}

/// KIP-279: 1 leads e1, 2 leads e2, 1 leads e3 with a tail of e1 that 2 lacks. Then 2 catches up.
fn after_alternating_leaders(world: &World) -> [Host; 2] {
    let [mut b1, mut b2, _] = world.cluster();
    b1.put(world, "a");
    b2.catch_up(world, &mut b1);
    b1.put(world, "x");
    b2.apply(world, &partition(2, 2, &[1, 2, 3]));
    b2.put(world, "y");
    b1.apply(world, &partition(1, 3, &[1, 2, 3]));
    b1.put(world, "z");
    b2.apply(world, &partition(1, 3, &[1, 2, 3]));
    b2.catch_up(world, &mut b1);
    [b1, b2]
}

/// Returns a cluster with leader 1, ISR 1 and 2, and one committed record. Broker 3 has no records.
fn three_is_out(world: &World) -> [Host; 3] {
    let [mut b1, mut b2, b3] = world.cluster();
    b1.apply(world, &isr_change(11, &[1, 2]));
    b1.put(world, "a");
    b2.catch_up(world, &mut b1);
    [b1, b2, b3]
}
