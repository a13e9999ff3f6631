//! Holds the unacknowledged records: their queues, their memory usage, and the pending flushes and
//! blocked sends.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::client::metadata::{Leader, Metadata};
use crate::client::producer::batch::{Batch, Limit};
use crate::client::producer::partitioner::PartitionerState;
use crate::client::producer::queue::Queue;
use crate::ids::{CallId, TopicName};
use crate::op::{Op, SendRecord};
use crate::time::{Instant, Timestamp};

#[derive(Clone, Debug, Default)]
pub(crate) struct Accumulator {
    topics: Vec<Topic>,
    by_name: BTreeMap<TopicName, usize>,
    pub queues: Vec<Queue>,
    /// The indexes of the queues that may have batches, in ascending order.
    pub busy: Vec<usize>,
    /// The total size of all batches in bytes.
    used: usize,
    /// The number of the next record.
    next_record: u64,
    /// A counter that orders calls, so that a flush waits only for earlier sends.
    next_ticket: u64,
    /// Whether the batches are transactional.
    transactional: bool,
    /// Sends that are waiting for metadata or memory, oldest first.
    pub waiting: VecDeque<Waiting>,
    pub flushes: Vec<Flush>,
}

#[derive(Clone, Debug)]
pub(crate) struct Topic {
    pub name: TopicName,
    pub spread: PartitionerState,
    /// The index of each partition's queue.
    queues: Vec<Option<usize>>,
}

/// A send that is blocked on metadata or memory.
#[derive(Clone, Debug)]
pub(crate) struct Waiting {
    pub call: CallId,
    pub op: Arc<Op>,
    pub ticket: u64,
    pub until: Instant,
}

impl Waiting {
    pub fn record(&self) -> &SendRecord {
        let Op::Send(record) = &*self.op else { panic!("a waiting call must be a send") };
        record
    }
}

/// A pending flush. It returns when no record with a smaller ticket is left.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Flush {
    pub call: CallId,
    pub ticket: u64,
}

/// A record whose partition has been chosen.
pub(crate) struct PartitionedRecord<'a> {
    pub call: CallId,
    pub ticket: u64,
    pub record: &'a SendRecord,
    pub timestamp: Timestamp,
    pub size: usize,
    pub partition: i32,
}

/// The effect of an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Appended {
    /// The record started a new batch, which needs a timer.
    pub new_batch: bool,
    /// A batch is full and can be sent.
    pub full: bool,
}

impl Accumulator {
    pub fn new(transactional: bool) -> Self {
        Accumulator { transactional, ..Accumulator::default() }
    }

    pub fn ticket(&mut self) -> u64 {
        self.next_ticket += 1;
        self.next_ticket
    }

    /// Returns the index of a topic, and whether it was just added.
    pub fn topic(&mut self, name: &TopicName) -> (usize, bool) {
        if let Some(index) = self.by_name.get(name) {
            return (*index, false);
        }
        let index = self.topics.len();
        let topic =
            Topic { name: name.clone(), spread: PartitionerState::default(), queues: Vec::new() };
        self.topics.push(topic);
        self.by_name.insert(name.clone(), index);
        (index, true)
    }

    pub fn topic_mut(&mut self, index: usize) -> &mut Topic {
        &mut self.topics[index]
    }

    /// Returns the topic that a queue belongs to.
    pub fn topic_of(&self, queue: &Queue) -> &TopicName {
        &self.topics[queue.topic].name
    }

    /// Returns the leader of a queue's partition, if it is known.
    #[inline]
    pub fn leader_of(&mut self, queue: usize, metadata: &Metadata) -> Option<Leader> {
        let Queue { topic, partition, leader, .. } = &mut self.queues[queue];
        leader.get(metadata, || metadata.leader(&self.topics[*topic].name, *partition))
    }

    pub fn has_memory(&self, size: usize, buffer_memory: u64) -> bool {
        u64::try_from(self.used + size).is_ok_and(|after| after <= buffer_memory)
    }

    fn queue(&mut self, topic: usize, partition: i32) -> usize {
        let index = usize::try_from(partition).expect("the partition is not negative");
        let slots = &mut self.topics[topic].queues;
        if slots.len() <= index {
            slots.resize(index + 1, None);
        }
        if let Some(queue) = slots[index] {
            return queue;
        }
        let queue = self.queues.len();
        slots[index] = Some(queue);
        self.queues.push(Queue::new(topic, partition));
        queue
    }

    /// Appends a record to the last batch of its partition, or to a new batch.
    pub fn append(
        &mut self,
        now: Instant,
        topic: usize,
        placed: &PartitionedRecord<'_>,
        limit: Limit,
    ) -> Appended {
        let queue = self.queue(topic, placed.partition);
        if let Err(index) = self.busy.binary_search(&queue) {
            self.busy.insert(index, queue);
        }
        let queue = &mut self.queues[queue];
        let new_batch =
            !queue.batches.back().is_some_and(|batch| batch.has_room(placed.size, limit));
        let has_full_batch = new_batch && !queue.batches.is_empty();
        if new_batch {
            let batch = Batch::new(self.next_record, placed.ticket, now, self.transactional);
            self.used += batch.size;
            queue.batches.push_back(batch);
        }
        let batch = queue.batches.back_mut().expect("the queue has an open batch");
        let PartitionedRecord { call, ticket, record, timestamp, size, partition: _ } = *placed;
        batch.append(call, ticket, record, timestamp, size);
        self.next_record += 1;
        self.used += size;
        Appended { new_batch, full: has_full_batch || batch.is_full(limit) }
    }

    /// Removes the empty queues from [`Self::busy`].
    pub fn prune(&mut self) {
        self.busy.retain(|index| !self.queues[*index].batches.is_empty());
    }

    pub fn busy_queues(&self) -> impl Iterator<Item = &Queue> {
        self.busy.iter().map(|index| &self.queues[*index])
    }

    /// Frees the memory of a batch that has left its queue.
    pub fn release(&mut self, batch: &Batch) {
        self.used -= batch.size;
    }

    /// Returns the ticket of the latest flush. Batches with a smaller ticket do not linger.
    pub fn flush_below(&self) -> u64 {
        self.flushes.iter().map(|flush| flush.ticket).max().unwrap_or(0)
    }

    /// Removes the completed flushes and returns their calls.
    pub fn flushed(&mut self) -> Vec<CallId> {
        if self.flushes.is_empty() {
            return Vec::new();
        }
        let queued = self.busy_queues().flat_map(|queue| &queue.batches).map(|batch| batch.ticket);
        let waiting = self.waiting.iter().map(|waiting| waiting.ticket);
        let oldest = queued.chain(waiting).min().unwrap_or(u64::MAX);
        let (done, left): (Vec<Flush>, Vec<Flush>) =
            self.flushes.drain(..).partition(|flush| flush.ticket < oldest);
        self.flushes = left;
        done.into_iter().map(|flush| flush.call).collect()
    }

    pub fn is_empty(&self) -> bool {
        self.used == 0 && self.waiting.is_empty()
    }

    pub fn check(&self, idempotent: bool) {
        let mut used = 0;
        for queue in self.busy_queues().filter(|queue| !queue.batches.is_empty()) {
            queue.check(idempotent);
            used += queue.batches.iter().map(|batch| batch.size).sum::<usize>();
        }
        assert_eq!(self.used, used, "used memory must equal the size of all batches");
    }
}
