//! The replicas that a broker hosts, indexed by partition and by log.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;

use bytes::Bytes;
use indexmap::IndexMap;
use rustc_hash::FxBuildHasher;

use crate::broker::component::Component;
use crate::broker::node::Node;
use crate::broker::recovery::RecoveredLogs;
use crate::error::ErrorCode;
use crate::ids::{LogId, PartitionId, TopicRef};
use crate::log::Log;
use crate::replica::{Changes, Context, Replica};
use crate::time::{Instant, Now, earliest};

/// The hosted partitions and the context for their replicas, borrowed for one step.
#[derive(Debug)]
pub(super) struct Replicas<'a> {
    pub now: Now,
    pub node: &'a Node,
    pub partitions: &'a mut Partitions,
}

impl<'a> Replicas<'a> {
    pub(super) fn new(now: Now, node: &'a Node, partitions: &'a mut Partitions) -> Self {
        Replicas { now, node, partitions }
    }

    pub(super) fn ctx(&self) -> Context<'a> {
        self.node.for_replicas(self.now)
    }

    /// Resolves a partition named in a request, if this broker hosts it.
    ///
    /// # Errors
    /// Returns the error code for the client if the partition is unknown or not hosted here.
    pub(super) fn find(&self, topic: &TopicRef, partition: i32) -> Result<PartitionId, ErrorCode> {
        self.named(topic, partition).map(Replica::id)
    }

    /// Like [`Self::find`], but returns the replica.
    #[inline(always)]
    pub(super) fn named(&self, topic: &TopicRef, partition: i32) -> Result<&Replica, ErrorCode> {
        Ok(&self.partitions.hosted[self.index_of(topic, partition)?].replica)
    }

    /// Returns the replica for a call that may affect delayed requests, and marks it as touched.
    #[inline(always)]
    pub(super) fn touch_named(
        &mut self,
        topic: &TopicRef,
        partition: i32,
    ) -> Result<&mut Replica, ErrorCode> {
        let index = self.index_of(topic, partition)?;
        Ok(self.partitions.touch_at(index))
    }

    #[inline]
    fn index_of(&self, topic: &TopicRef, partition: i32) -> Result<usize, ErrorCode> {
        let image = self.node.image();
        let unknown = match topic {
            TopicRef::Id(_) => ErrorCode::UnknownTopicId,
            TopicRef::Name(_) => ErrorCode::UnknownTopicOrPartition,
        };
        let topic = image.resolve(topic).ok_or(unknown)?;
        let id = PartitionId { topic, partition };
        if let Some(index) = self.partitions.hosted.get_index_of(&id) {
            return Ok(index);
        }
        core::hint::cold_path();
        if !image.topics.contains_key(&topic) {
            return Err(unknown);
        }
        Err(match image.partition(id) {
            Some(_) => ErrorCode::NotLeaderOrFollower,
            None => ErrorCode::UnknownTopicOrPartition,
        })
    }

    /// Returns the replica of a partition that [`Self::find`] has resolved.
    pub(super) fn get(&self, id: PartitionId) -> &Replica {
        self.partitions.get(id).expect("a resolved partition is hosted")
    }

    /// Returns the replica for a call that may affect delayed requests, and marks it as touched.
    pub(super) fn touch(&mut self, id: PartitionId) -> &mut Replica {
        self.partitions.touch(id).expect("a resolved partition is hosted")
    }
}

#[derive(Clone, Debug)]
struct Hosted {
    replica: Box<Replica>,
    /// Whether the replica is in [`Partitions::touched`].
    is_touched: bool,
}

/// All replicas, and the ones that the current step has touched.
#[derive(Clone, Debug)]
pub(super) struct Partitions {
    /// Sorted by partition id.
    hosted: IndexMap<PartitionId, Hosted, FxBuildHasher>,
    by_log: BTreeMap<LogId, PartitionId>,
    next_log: LogId,
    /// Indexes into `hosted` of the replicas that this step has touched and not yet settled.
    /// Touched does not imply changed: an idle fetch touches many replicas and changes none.
    touched: VecDeque<usize>,
    /// The replicas that this step has changed. Their invariants are checked after the step.
    changed: Vec<PartitionId>,
    /// The earliest deadline of all replicas.
    deadline: Option<Instant>,
    /// The logs found on disk at startup. They are kept here until the metadata shows which are
    /// still needed.
    pub found: RecoveredLogs,
    /// The partitions whose logs the heartbeats report, and whether each log is incomplete.
    pub leaderless: BTreeMap<PartitionId, bool>,
    /// The last high watermark checkpoint written, to skip writing an identical one.
    pub written_high_watermarks: Bytes,
}

impl Partitions {
    /// Creates an empty set of replicas. `next_log` must be greater than every log id on disk.
    pub(super) fn new(next_log: LogId, found: RecoveredLogs) -> Self {
        Partitions {
            hosted: IndexMap::default(),
            by_log: BTreeMap::new(),
            next_log,
            touched: VecDeque::new(),
            changed: Vec::new(),
            deadline: None,
            found,
            leaderless: BTreeMap::new(),
            written_high_watermarks: Bytes::new(),
        }
    }

    /// Allocates an unused log id.
    pub(super) fn new_log(&mut self) -> LogId {
        let log = self.next_log;
        self.next_log = LogId(log.0 + 1);
        log
    }

    pub(super) fn insert(&mut self, replica: Replica) {
        let id = replica.id();
        let log = replica.log().id();
        let other = self.by_log.insert(log, id);
        assert!(other.is_none(), "a log belongs to one replica");
        let hosted = Hosted { replica: Box::new(replica), is_touched: false };
        let (index, old) = self.hosted.insert_sorted(id, hosted);
        assert!(old.is_none(), "a partition has one replica on a broker");
        self.touched.iter_mut().for_each(|other| *other += usize::from(*other >= index));
    }

    pub(super) fn remove(&mut self, id: PartitionId) -> Option<Replica> {
        assert!(self.touched.is_empty(), "replicas are removed only when all are settled");
        let replica = *self.hosted.shift_remove(&id)?.replica;
        self.by_log.remove(&replica.log().id());
        Some(replica)
    }

    pub(super) fn get(&self, id: PartitionId) -> Option<&Replica> {
        self.hosted.get(&id).map(|hosted| &*hosted.replica)
    }

    /// Returns a replica without marking it as touched. The caller must not change anything that
    /// delayed requests wait for.
    pub(super) fn get_mut(&mut self, id: PartitionId) -> Option<&mut Replica> {
        self.hosted.get_mut(&id).map(|hosted| &mut *hosted.replica)
    }

    /// Returns the replica at a position in the order of partition ids.
    pub(super) fn nth(&self, index: usize) -> Option<&Replica> {
        self.hosted.get_index(index).map(|(_, hosted)| &*hosted.replica)
    }

    /// Returns the replica for a call that may affect delayed requests. The replica is marked as
    /// touched and is settled at the end of the step.
    pub(super) fn touch(&mut self, id: PartitionId) -> Option<&mut Replica> {
        let index = self.hosted.get_index_of(&id)?;
        Some(self.touch_at(index))
    }

    #[inline(always)]
    fn touch_at(&mut self, index: usize) -> &mut Replica {
        let Hosted { replica, is_touched } = &mut self.hosted[index];
        if !core::mem::replace(is_touched, true) {
            self.touched.push_back(index);
        }
        replica
    }

    /// Starts a step by clearing the list of changed replicas.
    pub(super) fn begin(&mut self) {
        self.changed.clear();
    }

    pub(super) fn log(&self, log: LogId) -> Option<&Log> {
        self.get(*self.by_log.get(&log)?).map(Replica::log)
    }

    /// Returns the replica that owns a log, and marks it as touched and changed.
    pub(super) fn by_log(&mut self, log: LogId) -> Option<&mut Replica> {
        let id = *self.by_log.get(&log)?;
        self.changed.push(id);
        self.touch(id)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (PartitionId, &Replica)> {
        self.hosted.iter().map(|(id, hosted)| (*id, &*hosted.replica))
    }

    /// Returns all replicas without marking them as touched. The caller must not change anything
    /// that delayed requests wait for.
    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Replica> {
        self.hosted.values_mut().map(|hosted| &mut *hosted.replica)
    }

    pub(super) fn ids(&self) -> Vec<PartitionId> {
        self.hosted.keys().copied().collect()
    }

    /// Returns the next touched replica that has changed. Also records the deadline of each replica
    /// that it visits.
    pub(super) fn next_changed(&mut self) -> Option<(&mut Replica, Changes)> {
        loop {
            let index = self.touched.pop_front()?;
            let Hosted { replica, is_touched } = &mut self.hosted[index];
            *is_touched = false;
            self.deadline = earliest([self.deadline, replica.deadline()]);
            let changes = replica.take_changes();
            if changes.any() {
                self.changed.push(replica.id());
                return Some((&mut self.hosted[index].replica, changes));
            }
        }
    }

    /// Returns the partitions whose deadline has passed. The caller must touch them.
    pub(super) fn take_expired(&mut self, now: Instant) -> Vec<PartitionId> {
        if self.deadline.is_none_or(|at| at > now) {
            return Vec::new();
        }
        let Partitions { hosted, deadline, .. } = self;
        *deadline = None;
        let mut late = Vec::new();
        for (id, Hosted { replica, .. }) in hosted.iter() {
            match replica.deadline() {
                Some(at) if at <= now => late.push(*id),
                at => *deadline = earliest([*deadline, at]),
            }
        }
        late
    }
}

impl Component for Partitions {
    fn deadline(&self) -> Option<Instant> {
        self.deadline
    }

    /// Checks the replicas that the last step changed.
    fn check(&self) {
        assert!(self.touched.is_empty(), "every touched replica is settled in the same step");
        assert_eq!(self.by_log.len(), self.hosted.len(), "each replica has its own log");
        for id in &self.changed {
            let Some(replica) = self.get(*id) else { continue };
            replica.check();
            assert!(replica.log().id() < self.next_log, "log ids are not reused");
        }
    }
}
