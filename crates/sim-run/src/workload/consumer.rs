//! An application that reads everything.

use std::sync::Arc;

use seedlog::ids::{CallId, TopicName};
use seedlog::op::{ConsumedRecord, Op, Outcome};
use seedlog::time::Duration;
use seedlog_sim_cluster::cluster::Process;
use seedlog_sim_cluster::scenario::Scenario;
use seedlog_sim_world::{ProcessId, World};

use super::whims::Whims;

/// One consumer process: it has all partitions of all topics assigned and polls without a pause.
#[derive(Clone, Debug)]
pub struct ConsumerClient {
    pub process: ProcessId,
    /// From 0.
    pub number: u32,
    life: u64,
    calls: u64,
    polling: Option<CallId>,
    topics: Arc<[TopicName]>,
    /// The next offset to read, by topic and partition, in this life.
    positions: Vec<Vec<i64>>,
    /// All that it reads.
    partitions: Vec<(TopicName, i32)>,
    max_records: usize,
    whims: Option<Whims>,
    pub consumed: u64,
}

/// How long a poll waits for records.
const TIMEOUT: Duration = Duration::from_millis(500);

impl ConsumerClient {
    #[must_use]
    pub fn new(scenario: &Scenario, number: u32, process: ProcessId) -> Self {
        let positions = |topic: &seedlog_sim_cluster::scenario::Topic| {
            vec![0; usize::try_from(topic.partitions).expect("few partitions")]
        };
        let partitions = scenario.topics.iter().flat_map(|topic| {
            (0..).zip(0..topic.partitions).map(|(partition, _)| (topic.name.clone(), partition))
        });
        ConsumerClient {
            process,
            number,
            life: 0,
            calls: 0,
            polling: None,
            topics: scenario.topics.iter().map(|topic| topic.name.clone()).collect(),
            positions: scenario.topics.iter().map(positions).collect(),
            max_records: usize::try_from(scenario.workload.poll_records).unwrap_or(usize::MAX),
            partitions: partitions.collect(),
            whims: None,
            consumed: 0,
        }
    }

    pub(super) fn with_whims(self, whims: Whims) -> Self {
        ConsumerClient { whims: Some(whims), ..self }
    }

    fn call(&mut self, world: &mut World<Process>, op: Op) -> CallId {
        self.calls += 1;
        let call = CallId((self.life << 40) + self.calls);
        world.call(self.process, call, Arc::new(op));
        call
    }

    /// Takes all partitions and begins to poll; also after a restart.
    pub fn started(&mut self, world: &mut World<Process>) {
        self.call(world, Op::Assign(self.partitions.clone()));
        self.poll(world);
    }

    fn poll(&mut self, world: &mut World<Process>) {
        let op = Op::Poll { max_records: self.max_records, timeout: TIMEOUT };
        self.polling = Some(self.call(world, op));
    }

    /// The process died; the next life reads from the beginning.
    pub fn gone(&mut self) {
        self.life += 1;
        self.polling = None;
        self.whims.iter_mut().for_each(Whims::forget);
        for positions in &mut self.positions {
            positions.fill(0);
        }
    }

    /// The records of a poll, if the answered call was one.
    pub fn returned(
        &mut self,
        world: &mut World<Process>,
        call: CallId,
        outcome: &Outcome,
    ) -> Option<Arc<[ConsumedRecord]>> {
        if self.polling != Some(call) {
            return None;
        }
        if let Some(seek) = super::read_again(world, self.process) {
            self.call(world, seek);
        }
        self.poll(world);
        let whims = self.whims.as_mut();
        if let Some(whim) = whims.and_then(|it| it.of_consumer(world.now(), &self.partitions)) {
            self.call(world, whim);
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

    /// A partition that it has not read up to its last acknowledged offset, and how far it has come
    /// there.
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
