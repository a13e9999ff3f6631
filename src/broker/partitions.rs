//! The replicas that a broker hosts, by partition and by log.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;

use bytes::Bytes;
use indexmap::IndexMap;
use rustc_hash::FxBuildHasher;

use crate::broker::node::Node;
use crate::broker::recovery::Found;
use crate::broker::room::Room;
use crate::error::ErrorCode;
use crate::ids::{LogId, PartitionId, TopicRef};
use crate::log::Log;
use crate::replica::{Changes, Context, Replica};
use crate::time::{Instant, Now, earliest};

/// The hosted partitions with the context for their replicas, for the length of one step.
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

    /// The partition that a request means, if this broker hosts it.
    ///
    /// # Errors
    /// The error for the client: the partition is unknown, or led by another broker.
    pub(super) fn find(&self, topic: &TopicRef, partition: i32) -> Result<PartitionId, ErrorCode> {
        self.named(topic, partition).map(Replica::id)
    }

    /// The same, as its replica.
    #[inline(always)]
    pub(super) fn named(&self, topic: &TopicRef, partition: i32) -> Result<&Replica, ErrorCode> {
        Ok(&self.partitions.hosted[self.place_of(topic, partition)?].replica)
    }

    /// The same, for a call that may change something that requests wait for.
    #[inline(always)]
    pub(super) fn touch_named(
        &mut self,
        topic: &TopicRef,
        partition: i32,
    ) -> Result<&mut Replica, ErrorCode> {
        let place = self.place_of(topic, partition)?;
        Ok(self.partitions.touch_at(place))
    }

    #[inline]
    fn place_of(&self, topic: &TopicRef, partition: i32) -> Result<usize, ErrorCode> {
        let image = self.node.image();
        let unknown = match topic {
            TopicRef::Id(_) => ErrorCode::UnknownTopicId,
            TopicRef::Name(_) => ErrorCode::UnknownTopicOrPartition,
        };
        let topic = image.resolve(topic).ok_or(unknown)?;
        let id = PartitionId { topic, partition };
        if let Some(place) = self.partitions.hosted.get_index_of(&id) {
            return Ok(place);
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

    /// The replica of a partition that was just found.
    pub(super) fn get(&self, id: PartitionId) -> &Replica {
        self.partitions.get(id).expect("only what is hosted is found")
    }

    /// The same, for a call that may change something that requests wait for.
    pub(super) fn touch(&mut self, id: PartitionId) -> &mut Replica {
        self.partitions.touch(id).expect("only what is hosted is found")
    }
}

#[derive(Clone, Debug)]
struct Hosted {
    replica: Box<Replica>,
    /// Whether it is in [`Partitions::touched`].
    is_touched: bool,
}

/// All replicas, and which of them the present step has touched.
#[derive(Clone, Debug)]
pub(super) struct Partitions {
    /// In the order of their ids.
    hosted: IndexMap<PartitionId, Hosted, FxBuildHasher>,
    by_log: BTreeMap<LogId, PartitionId>,
    next_log: LogId,
    /// The replicas that the step has touched and not yet settled, by their places in `hosted`: an
    /// idle fetch touches many, and changes none.
    touched: VecDeque<usize>,
    /// Those that the step has changed. They are checked after it.
    changed: Vec<PartitionId>,
    /// The earliest deadline of all replicas.
    due: Option<Instant>,
    /// The logs that were on the disk at the start. They wait here until the metadata says which
    /// are still needed.
    pub found: Found,
    /// The last checkpoint of high watermarks, so that the same one is not written twice.
    pub written_high_watermarks: Bytes,
}

impl Partitions {
    /// `next_log` is above every log that the disk holds.
    pub(super) fn new(next_log: LogId, found: Found) -> Self {
        Partitions {
            hosted: IndexMap::default(),
            by_log: BTreeMap::new(),
            next_log,
            touched: VecDeque::new(),
            changed: Vec::new(),
            due: None,
            found,
            written_high_watermarks: Bytes::new(),
        }
    }

    /// A new log id, which no log of this broker has had.
    pub(super) fn new_log(&mut self) -> LogId {
        let log = self.next_log;
        self.next_log = LogId(log.0 + 1);
        log
    }

    pub(super) fn insert(&mut self, replica: Replica) {
        let (id, log) = (replica.id(), replica.log().id());
        let other = self.by_log.insert(log, id);
        assert!(other.is_none(), "a log belongs to one replica");
        let hosted = Hosted { replica: Box::new(replica), is_touched: false };
        let (place, old) = self.hosted.insert_sorted(id, hosted);
        assert!(old.is_none(), "a partition has one replica on a broker");
        self.touched.iter_mut().for_each(|other| *other += usize::from(*other >= place));
    }

    pub(super) fn remove(&mut self, id: PartitionId) -> Option<Replica> {
        assert!(self.touched.is_empty(), "places change only when all replicas are settled");
        let replica = *self.hosted.shift_remove(&id)?.replica;
        self.by_log.remove(&replica.log().id());
        Some(replica)
    }

    pub(super) fn get(&self, id: PartitionId) -> Option<&Replica> {
        self.hosted.get(&id).map(|hosted| &*hosted.replica)
    }

    /// A replica, for a call that may change something that requests wait for: it is settled at the
    /// end of the step.
    pub(super) fn touch(&mut self, id: PartitionId) -> Option<&mut Replica> {
        let place = self.hosted.get_index_of(&id)?;
        Some(self.touch_at(place))
    }

    #[inline(always)]
    fn touch_at(&mut self, place: usize) -> &mut Replica {
        let Hosted { replica, is_touched } = &mut self.hosted[place];
        if !core::mem::replace(is_touched, true) {
            self.touched.push_back(place);
        }
        replica
    }

    /// A new step begins: forgets which replicas the last one has changed.
    pub(super) fn begin(&mut self) {
        self.changed.clear();
    }

    pub(super) fn log(&self, log: LogId) -> Option<&Log> {
        self.get(*self.by_log.get(&log)?).map(Replica::log)
    }

    /// The replica of a log; it counts as touched and as changed.
    pub(super) fn by_log(&mut self, log: LogId) -> Option<&mut Replica> {
        let id = *self.by_log.get(&log)?;
        self.changed.push(id);
        self.touch(id)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (PartitionId, &Replica)> {
        self.hosted.iter().map(|(id, hosted)| (*id, &*hosted.replica))
    }

    /// All replicas, for calls that change nothing that requests wait for.
    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Replica> {
        self.hosted.values_mut().map(|hosted| &mut *hosted.replica)
    }

    pub(super) fn ids(&self) -> Vec<PartitionId> {
        self.hosted.keys().copied().collect()
    }

    /// The next touched replica that has changed. Notes the new deadlines of all on the way.
    pub(super) fn next_changed(&mut self) -> Option<(&mut Replica, Changes)> {
        loop {
            let place = self.touched.pop_front()?;
            let Hosted { replica, is_touched } = &mut self.hosted[place];
            *is_touched = false;
            self.due = earliest([self.due, replica.deadline()]);
            let changes = replica.take_changes();
            if changes.any() {
                self.changed.push(replica.id());
                return Some((&mut self.hosted[place].replica, changes));
            }
        }
    }

    /// The replicas that have something due. The caller touches them.
    pub(super) fn take_due(&mut self, now: Instant) -> Vec<PartitionId> {
        if self.due.is_none_or(|due| due > now) {
            return Vec::new();
        }
        let Partitions { hosted, due, .. } = self;
        *due = None;
        let mut late = Vec::new();
        for (id, Hosted { replica, .. }) in hosted.iter() {
            match replica.deadline() {
                Some(at) if at <= now => late.push(*id),
                at => *due = earliest([*due, at]),
            }
        }
        late
    }
}

impl Room for Partitions {
    fn deadline(&self) -> Option<Instant> {
        self.due
    }

    /// Looks at the replicas that the last step has changed.
    fn check(&self) {
        assert!(self.touched.is_empty(), "a step settles what it touched");
        assert_eq!(self.by_log.len(), self.hosted.len(), "each replica has a log of its own");
        for id in &self.changed {
            let Some(replica) = self.get(*id) else { continue };
            replica.check();
            assert!(replica.log().id() < self.next_log, "log ids are used once");
        }
    }
}
