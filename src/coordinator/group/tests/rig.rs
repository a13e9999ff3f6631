//! A test harness for a group coordinator, in which the test advances the high watermark.

use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::config::{BrokerConfig, TopicConfig};
use crate::coordinator::group::GroupCoordinator;
use crate::coordinator::{Context, Coordinator as _, Journal, Requester};
use crate::defect::{Defect, Defects};
use crate::error::ErrorCode;
use crate::event::{Event, GroupNote, OffsetNote};
use crate::ids::{
    ConnId, CorrelationId, LeaderEpoch, NodeId, Offset, ProducerEpoch, ProducerId, TopicId,
    TopicName, Uuid,
};
use crate::machine::{Effect, Effects};
use crate::message::commit::Committer;
use crate::message::{Request, Response};
use crate::metadata::{Image, PartitionImage, TopicImage};
use crate::record::{BatchHeader, marker, stamp};
use crate::time::{Duration, Instant, Now, Timestamp};

pub const PRODUCER: (ProducerId, ProducerEpoch) = (ProducerId(70), ProducerEpoch(1));

/// An in-memory log.
#[derive(Clone, Debug, Default)]
pub struct TestLog {
    pub batches: Vec<Bytes>,
    pub end: Offset,
    pub refuses: Option<ErrorCode>,
}

impl TestLog {
    pub fn push(&mut self, batch: &Bytes) -> Offset {
        let header = BatchHeader::parse(batch).expect("the batch is valid");
        self.batches.push(stamp(batch, self.end, LeaderEpoch(1)));
        let last = self.end + i64::from(header.last_offset_delta);
        self.end = last.next();
        last
    }
}

impl Journal for TestLog {
    fn append(&mut self, batch: &Bytes, _out: &mut Effects) -> Result<Offset, ErrorCode> {
        match self.refuses {
            Some(error) => Err(error),
            None => Ok(self.push(batch)),
        }
    }

    fn producer_id(&mut self) -> Option<ProducerId> {
        None
    }
}

#[derive(Clone, Debug)]
pub struct Rig {
    pub coordinator: GroupCoordinator,
    pub log: TestLog,
    pub committed: Offset,
    pub config: BrokerConfig,
    pub image: Arc<Image>,
    pub defects: Defects,
    pub now: Now,
    next_number: u32,
    /// The leader epoch, which increases with each failover.
    epoch: LeaderEpoch,
    /// The responses and events that the test has not consumed yet.
    pub responses: Vec<(u32, Response)>,
    pub events: Vec<Event>,
}

impl Rig {
    pub fn new() -> Self {
        Rig::with(Defects::NONE)
    }

    pub fn broken(defect: Defect) -> Self {
        Rig::with(Defects::NONE.with(defect))
    }

    fn with(defects: Defects) -> Self {
        let mut image = Image::default();
        topic(&mut image, "orders", 1, 4);
        topic(&mut image, "payments", 2, 2);
        let mut rig = Rig {
            coordinator: GroupCoordinator::new(5),
            log: TestLog::default(),
            committed: Offset::ZERO,
            config: BrokerConfig {
                group_consumer_assignment_interval: Duration::ZERO,
                ..BrokerConfig::default()
            },
            image: Arc::new(image),
            defects,
            now: Now { mono: Instant::from_nanos(1), wall: Timestamp(1_000_000) },
            next_number: 0,
            epoch: LeaderEpoch(1),
            responses: Vec::new(),
            events: Vec::new(),
        };
        rig.step(|coordinator, ctx, log, out| coordinator.lead(ctx, LeaderEpoch(1), log, out));
        rig
    }

    fn step(
        &mut self,
        call: impl FnOnce(&mut GroupCoordinator, &Context<'_>, &mut TestLog, &mut Effects),
    ) {
        let ctx = Context {
            now: self.now,
            node: NodeId(1),
            image: &self.image,
            config: &self.config,
            defects: self.defects,
        };
        let mut out = Effects::new();
        call(&mut self.coordinator, &ctx, &mut self.log, &mut out);
        self.coordinator.check();
        self.take(out);
    }

    fn take(&mut self, mut out: Effects) {
        for effect in out.drain() {
            if let Effect::Respond { correlation, response, .. } = effect {
                self.responses.push((correlation.0, (*response).clone()));
            } else if let Effect::Note(event) = effect {
                self.events.push(event);
            } else {
                panic!("unexpected effect from a coordinator: {effect:?}");
            }
        }
    }

    /// Sends a request and returns its number.
    pub fn send(&mut self, request: Request) -> u32 {
        self.next_number += 1;
        let number = self.next_number;
        let request = Arc::new(request);
        let to: Requester = (ConnId::inbound(number.into()), CorrelationId(number));
        self.step(|coordinator, ctx, log, out| coordinator.request(ctx, log, to, &request, out));
        number
    }

    /// Sends a request and returns its response, which must be immediate.
    pub fn call(&mut self, request: Request) -> Response {
        let number = self.send(request);
        self.response(number).expect("the response is immediate")
    }

    /// Sends a request, commits the log and returns the response.
    pub fn settle(&mut self, request: Request) -> Response {
        let number = self.send(request);
        self.commit();
        self.response(number).expect("the response is sent once the log is committed")
    }

    /// Takes the response to a request, if it has been sent.
    pub fn response(&mut self, number: u32) -> Option<Response> {
        let at = self.responses.iter().position(|(sent, _)| *sent == number)?;
        Some(self.responses.remove(at).1)
    }

    /// Commits everything that is in the log.
    pub fn commit(&mut self) {
        self.commit_to(self.log.end);
    }

    pub fn commit_to(&mut self, end: Offset) {
        self.committed = end;
        self.step(|coordinator, ctx, log, out| coordinator.committed(ctx, log, end, out));
    }

    /// Notifies the coordinator that topics were removed from the image.
    pub fn topics_deleted(&mut self) {
        self.step(GroupCoordinator::topics_deleted);
    }

    pub fn marker(&mut self, commit: bool) {
        let marker = marker(PRODUCER.0, PRODUCER.1, commit, 0, self.now.wall);
        let at = self.log.push(&marker);
        self.step(|coordinator, ctx, log, out| coordinator.marker(ctx, log, &marker, at, out));
    }

    /// Advances time, waking the coordinator at each deadline.
    pub fn pass(&mut self, time: Duration) {
        let end = self.now.mono + time;
        while let Some(at) = self.coordinator.deadline().filter(|at| *at <= end) {
            let at = at.max(self.now.mono);
            self.now.wall = self.now.wall.saturating_add(at.since(self.now.mono));
            self.now.mono = at;
            self.step(|coordinator, ctx, log, out| coordinator.wake(ctx, log, out));
        }
        self.now.wall = self.now.wall.saturating_add(end.since(self.now.mono));
        self.now.mono = end;
    }

    /// Advances time and commits everything that is appended.
    pub fn run_for(&mut self, time: Duration) {
        let end = self.now.mono + time;
        while self.now.mono < end {
            let next = self.coordinator.deadline().filter(|at| *at < end).unwrap_or(end);
            self.pass(next.since(self.now.mono));
            self.commit();
        }
    }

    /// Fails over to a new coordinator, which replays the committed records.
    pub fn fail_over(&mut self) {
        let mut next = GroupCoordinator::new(5);
        core::mem::swap(&mut next, &mut self.coordinator);
        let mut out = Effects::new();
        next.resign(&mut out);
        self.take(out);
        let committed = self.committed;
        let is_committed =
            |batch: &Bytes| BatchHeader::parse(batch).expect("stored").base_offset < committed;
        self.log.batches.retain(is_committed);
        self.log.end = committed;
        for batch in self.log.batches.clone() {
            self.step(|coordinator, ctx, _, _| coordinator.replay(ctx, &batch));
        }
        self.epoch = self.epoch.next();
        let epoch = self.epoch;
        self.step(|coordinator, ctx, log, out| coordinator.lead(ctx, epoch, log, out));
    }

    /// Returns whether a commit from this committer would be accepted now.
    pub fn accepts(&self, by: &Committer, key: &(TopicName, i32)) -> bool {
        let (topic, partition) = key;
        let found =
            || self.image.names.get(topic).map(|id| (*id, *partition)).into_iter().collect();
        self.coordinator.groups.check_commit(by, false, found).is_ok()
    }

    /// Takes all events and returns the offset commits among them, in order.
    pub fn offset_notes(&mut self) -> Vec<OffsetNote> {
        let notes = core::mem::take(&mut self.events);
        let notes = notes.into_iter().filter_map(|event| {
            let Event::OffsetCommitted(note) = event else { return None };
            Some((*note).clone())
        });
        notes.collect()
    }

    /// Returns the latest group event.
    pub fn group_note(&self) -> GroupNote {
        let notes = self.events.iter().rev().find_map(|event| {
            let Event::Group(note) = event else { return None };
            Some((**note).clone())
        });
        notes.expect("a group event was emitted")
    }
}

pub fn topic_id(number: u32) -> TopicId {
    Uuid([number, 0, 0, 9])
}

pub fn topic(image: &mut Image, name: &str, number: u32, partitions: usize) {
    let state = Arc::new(PartitionImage::new(&[NodeId(1)], &[NodeId(1)], NodeId(1)));
    let config = Arc::new(TopicConfig::default());
    let topic =
        TopicImage { name: name.into(), partitions: alloc::vec![state; partitions], config };
    image.topics.insert(topic_id(number), topic);
    image.names.insert(name.into(), topic_id(number));
}
