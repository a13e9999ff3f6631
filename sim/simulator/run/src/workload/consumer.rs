//! A consumer without a group that reads every partition.

use std::sync::Arc;

use seedlog::ids::{CallId, TopicName};
use seedlog::op::{ConsumedRecord, Op, Outcome};
use seedlog::time::Duration;
use seedlog_cluster::cluster::Process;
use seedlog_cluster::scenario::Scenario;
use seedlog_world::{ProcessId, World};

use super::rare_calls::RareCalls;
use super::{CALLS_PER_INCARNATION, per_partition};

/// One consumer process. It assigns itself all partitions of all topics, and polls continuously.
#[derive(Clone, Debug)]
pub struct ConsumerClient {
    pub process: ProcessId,
    /// The consumer's index, from 0.
    pub number: u32,
    incarnation: u64,
    calls: u64,
    polling: Option<CallId>,
    topics: Arc<[TopicName]>,
    /// The next offset to read in this incarnation, by topic and partition.
    positions: Vec<Vec<i64>>,
    /// The assigned partitions.
    partitions: Vec<(TopicName, i32)>,
    max_records: usize,
    rare_calls: Option<RareCalls>,
    pub consumed: u64,
}

/// How long a poll waits for records.
const TIMEOUT: Duration = Duration::from_millis(500);

impl ConsumerClient {
    #[must_use]
    pub fn new(scenario: &Scenario, number: u32, process: ProcessId) -> Self {
        let partitions = scenario.topics.iter().flat_map(|topic| {
            (0..).zip(0..topic.partitions).map(|(partition, _)| (topic.name.clone(), partition))
        });
        ConsumerClient {
            process,
            number,
            incarnation: 0,
            calls: 0,
            polling: None,
            topics: scenario.topics.iter().map(|topic| topic.name.clone()).collect(),
            positions: per_partition(scenario, 0),
            max_records: usize::try_from(scenario.workload.poll_records).unwrap_or(usize::MAX),
            partitions: partitions.collect(),
            rare_calls: None,
            consumed: 0,
        }
    }

    pub(super) fn with_rare_calls(self, rare_calls: RareCalls) -> Self {
        ConsumerClient { rare_calls: Some(rare_calls), ..self }
    }

    fn call(&mut self, world: &mut World<Process>, op: Op) -> CallId {
        self.calls += 1;
        let call = CallId(self.incarnation * CALLS_PER_INCARNATION + self.calls);
        world.call(self.process, call, Arc::new(op));
        call
    }

    /// Assigns all partitions and starts polling. Also called after a restart.
    pub fn started(&mut self, world: &mut World<Process>) {
        self.call(world, Op::Assign(self.partitions.clone()));
        self.poll(world);
    }

    fn poll(&mut self, world: &mut World<Process>) {
        let op = Op::Poll { max_records: self.max_records, timeout: TIMEOUT };
        self.polling = Some(self.call(world, op));
    }

    /// Handles the death of the process. The next incarnation reads from the beginning.
    pub fn gone(&mut self) {
        self.incarnation += 1;
        self.polling = None;
        if let Some(rare_calls) = &mut self.rare_calls {
            rare_calls.forget();
        }
        for positions in &mut self.positions {
            positions.fill(0);
        }
    }

    /// Handles the result of a call. Returns the records if it was a non-empty poll.
    pub fn returned(
        &mut self,
        world: &mut World<Process>,
        call: CallId,
        outcome: &Outcome,
    ) -> Option<Arc<[ConsumedRecord]>> {
        if self.polling != Some(call) {
            return None;
        }
        if let Some(seek) = super::retry_seek(world, self.process) {
            self.call(world, seek);
        }
        self.poll(world);
        let rare_calls = self.rare_calls.as_mut();
        if let Some(rare_call) =
            rare_calls.and_then(|it| it.of_consumer(world.now(), &self.partitions))
        {
            self.call(world, rare_call);
        }
        let Outcome::Polled(records) = outcome else { return None };
        self.consumed += u64::try_from(records.len()).expect("a length fits u64");
        for record in records.iter() {
            let topic = self.topics.iter().position(|name| *name == record.topic);
            let partition = usize::try_from(record.partition).ok();
            let Some((topic, partition)) = topic.zip(partition) else { continue };
            if let Some(position) = self.positions[topic].get_mut(partition) {
                *position = record.offset.0 + 1;
            }
        }
        (!records.is_empty()).then(|| Arc::clone(records))
    }

    /// Returns the topic, partition and position of a partition that has unread acknowledged
    /// records.
    #[must_use]
    pub fn behind(&self, acked: &[Vec<i64>]) -> Option<(usize, usize, i64)> {
        for (topic, (positions, highest)) in self.positions.iter().zip(acked).enumerate() {
            let pairs = positions.iter().zip(highest).enumerate();
            let mut behind = pairs.filter(|(_, (position, highest))| *position <= highest);
            if let Some((partition, (position, _))) = behind.next() {
                return Some((topic, partition, *position));
            }
        }
        None
    }
}
