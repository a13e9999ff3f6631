//! Client operations for scripts and recordings. The automatic workload uses the same functions.

use seedlog::ids::TopicName;
use seedlog_cluster::cluster::Process;
use seedlog_cluster::scenario::script::{MemberAct, Part, TransactAct};
use seedlog_invariants::Decision;
use seedlog_world::{ProcessId, World};

use super::Workload;

/// Producers and members are identified by their index in the workload's lists.
impl Workload {
    #[must_use]
    pub fn member(&self, process: ProcessId) -> Option<usize> {
        self.members.iter().position(|member| member.process == process)
    }

    /// Sends `records` records from a producer to a topic.
    pub fn send(
        &mut self,
        producer: usize,
        (topic, partition): (&TopicName, Option<i32>),
        records: u64,
        world: &mut World<Process>,
    ) {
        for _ in 0..records {
            self.producers[producer].send(world, topic, partition, &mut self.events);
        }
    }

    /// Sends one record from a producer to a random topic, and returns the topic.
    pub fn send_anywhere(&mut self, producer: usize, world: &mut World<Process>) -> TopicName {
        let topic = self.producers[producer].topic();
        self.send(producer, (&topic, None), 1, world);
        topic
    }

    /// Performs a transactional call. Returns false if the producer is not transactional.
    pub fn transact(
        &mut self,
        producer: usize,
        act: TransactAct,
        world: &mut World<Process>,
    ) -> bool {
        let client = &mut self.producers[producer];
        match act {
            TransactAct::Init => client.init(world),
            TransactAct::Begin => client.begin(world),
            TransactAct::Commit => client.end(world, Decision::Commit, &mut self.events),
            TransactAct::Abort => client.end(world, Decision::Abort, &mut self.events),
        }
    }

    /// Adds a member's uncommitted offsets to a producer's transaction.
    pub fn send_offsets(
        &mut self,
        producer: usize,
        member: usize,
        world: &mut World<Process>,
    ) -> bool {
        let member = &mut self.members[member];
        let mut positions = member.take_positions();
        let group = member.metadata().clone();
        if let Some(Process::Consumer(consumer)) = world.node(member.process) {
            consumer.add_epochs(&mut positions);
        }
        self.producers[producer].send_offsets(world, positions, group, &mut self.events)
    }

    /// Performs a member's call. Returns false for a commit if there is nothing to commit.
    pub fn act(&mut self, member: usize, act: MemberAct, world: &mut World<Process>) -> bool {
        let member = &mut self.members[member];
        match act {
            MemberAct::Subscribe => member.subscribe(world),
            MemberAct::Unsubscribe => {
                member.unsubscribe(world);
            }
            MemberAct::Poll => member.poll(world),
            MemberAct::Commit => return member.commit(world).is_some(),
        }
        self.events.append(&mut member.events);
        true
    }

    /// Sends a feed's next record, retries first. Returns false if the process is not a feed.
    pub fn feed(&mut self, process: ProcessId, world: &mut World<Process>) -> bool {
        let mut feeders = self.feeders.iter_mut();
        let Some(feeder) = feeders.find(|feeder| feeder.process == process) else { return false };
        feeder.send(world);
        true
    }

    /// Sends one record to each partition, in a transaction if the producer is transactional.
    /// Returns whether it is.
    pub fn probe(&mut self, producer: usize, parts: &[Part], world: &mut World<Process>) -> bool {
        let in_transaction = self.producers[producer].begin(world);
        for part in parts {
            self.send(producer, (&part.topic, Some(part.partition)), 1, world);
        }
        if in_transaction {
            self.producers[producer].end(world, Decision::Commit, &mut self.events);
        }
        in_transaction
    }
}
