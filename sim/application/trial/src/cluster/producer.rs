//! Builds the requests that write the inputs, each exactly once, and recognizes their records.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use seedlog::collections::CollectTree as _;
use seedlog::ids::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, TopicName, TopicRef};
use seedlog::message::commit::{CommittedPartition, Committer, OffsetCommitRequest};
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::message::offsets::{DeleteRecordsPartition, DeleteRecordsRequest};
use seedlog::message::produce::{Acks, InitProducerIdRequest, ProducePartition, ProduceRequest};
use seedlog::message::transaction::{
    AddPartitionsToTxnRequest, AddedTransaction, EndTxnRequest, TransactionVersion,
};
use seedlog::message::{Records, Request, Response};
use seedlog::record::{BatchHeader, Builder};
use seedlog::time::{Instant, Timestamp};

use super::batches;
use crate::history::{Name, Partition};
use crate::inputs::{BatchFormat, Input, Inputs, RecordKind};

/// The name of the test's own clients, which no instance can have.
pub const CLIENT: &str = "sim test";
pub const TIMEOUT: Duration = Duration::from_secs(1);
pub const TRANSACTIONAL_ID: &str = "seedlog-inputs";
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(60);
/// The time in which a consumer fetches what was written so far.
const FETCH_TIME: Duration = Duration::from_millis(200);
/// One of this many transactions follows an empty one, whose marker is alone in a Fetch response.
const EMPTY_TRANSACTION_INTERVAL: usize = 16;
/// Only so many successive writes to a partition get gaps. Each leaves an empty batch that is alone
/// in a Fetch response, and Kafka keeps few of those: the last one of each active producer.
/// librdkafka reports an error after ten, which a real topic would not cause.
const MAX_COMPACTED_WRITES: usize = 2;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Recipient {
    AnyBroker,
    Leader(Partition),
    Coordinator(CoordinatorKind, Name),
}

/// A request that is repeated until it succeeds. Those for one recipient must be sent in order.
pub struct Call {
    pub to: Recipient,
    pub request: Request,
}

/// Returns a commit of offset 0, unless there are no partitions.
pub fn commit_at_start(
    group: &Name,
    topic: &TopicName,
    partitions: impl Iterator<Item = i32>,
) -> Option<Request> {
    let partitions = partitions.map(|partition| CommittedPartition {
        topic: TopicRef::Name(topic.clone()),
        partition,
        offset: Offset::ZERO,
        leader_epoch: LeaderEpoch::NONE,
        metadata: None,
    });
    let committer =
        Committer { group: group.clone(), member: "".into(), instance: None, generation: -1 };
    let request = OffsetCommitRequest { committer, partitions: partitions.collect() };
    (!request.partitions.is_empty()).then_some(Request::OffsetCommit(request))
}

/// Returns the call that deletes every record of a partition.
pub fn delete_all(partition: Partition) -> Call {
    let partitions = vec![DeleteRecordsPartition {
        topic: TopicRef::Name(partition.topic.clone()),
        partition: partition.index,
        before: Offset::NONE,
    }];
    let request = Request::DeleteRecords(DeleteRecordsRequest { timeout: TIMEOUT, partitions });
    Call { to: Recipient::Leader(partition), request }
}

/// What a record of the test is.
#[derive(Clone, Copy, Debug)]
pub struct Origin {
    pub number: Option<usize>,
    pub kind: RecordKind,
}

/// A producer ID, and its records in each partition by their sequence numbers.
struct Identity {
    id: ProducerId,
    epoch: ProducerEpoch,
    written: BTreeMap<Partition, Vec<Origin>>,
}

impl Identity {
    const fn new(id: ProducerId) -> Identity {
        Identity { id, epoch: ProducerEpoch(0), written: BTreeMap::new() }
    }
}

/// A step of a transaction. It begins when the calls before it are done.
enum Step {
    Init,
    AddPartitions(BTreeSet<Partition>),
    Produce(Vec<Input>),
    End { commit: bool },
    Pause,
    Finish,
}

pub struct InputProducer {
    idempotent: Identity,
    transactional: Identity,
    transactional_id: Name,
    max_batch_bytes: usize,
    unsent: VecDeque<Input>,
    steps: VecDeque<Step>,
    transactions: usize,
    /// The number of successive writes to each partition that were to be compacted.
    compacted_writes: BTreeMap<Partition, usize>,
    paused_until: Instant,
}

impl InputProducer {
    pub fn new(id: ProducerId, transactional_id: Name, inputs: &Inputs) -> InputProducer {
        InputProducer {
            idempotent: Identity::new(id),
            transactional: Identity::new(ProducerId::NONE),
            transactional_id,
            max_batch_bytes: inputs.limits.max_batch_bytes,
            unsent: VecDeque::new(),
            steps: VecDeque::new(),
            transactions: 0,
            compacted_writes: BTreeMap::new(),
            paused_until: Instant::ZERO,
        }
    }

    /// Returns what each offset of a batch has, or `None` if another producer wrote it.
    pub fn origins(&self, partition: &Partition, header: &BatchHeader) -> Option<&[Origin]> {
        let mut identities = [&self.idempotent, &self.transactional].into_iter();
        let identity = identities.find(|identity| identity.id == header.producer_id)?;
        let first = usize::try_from(header.base_sequence).ok()?;
        let last = first + usize::try_from(header.last_offset_delta).ok()?;
        identity.written.get(partition)?.get(first..=last)
    }

    pub fn write(&mut self, records: &[Input]) {
        self.unsent.extend(records.iter().cloned());
    }

    /// Returns whether all calls so far have been taken.
    pub fn is_done(&self) -> bool {
        self.unsent.is_empty() && self.steps.is_empty()
    }

    /// Takes the calls that are due. `is_idle` says whether all earlier calls have succeeded.
    pub fn next_calls(&mut self, is_idle: bool, now: Instant, time: Timestamp) -> Vec<Call> {
        if self.steps.is_empty() {
            let records = self.take_similar_records();
            if records.first().is_none_or(|first| !first.format.is_transactional) {
                return self.produce(records, time);
            }
            self.plan_transaction(records);
        }
        if !is_idle || now < self.paused_until {
            return Vec::new();
        }
        let transactional_id = self.transactional_id.clone();
        let to = Recipient::Coordinator(CoordinatorKind::Transaction, transactional_id.clone());
        let Identity { id: producer_id, epoch: producer_epoch, .. } = self.transactional;
        let request = match self.steps.pop_front() {
            None | Some(Step::Finish) => return self.next_calls(is_idle, now, time),
            Some(Step::Produce(records)) => return self.produce(records, time),
            Some(Step::Pause) => {
                self.paused_until = now + FETCH_TIME;
                return Vec::new();
            }
            Some(Step::Init) => Request::InitProducerId(InitProducerIdRequest {
                transactional_id: Some(transactional_id),
                transaction_timeout: TRANSACTION_TIMEOUT,
                producer_id: ProducerId::NONE,
                producer_epoch: ProducerEpoch::NONE,
            }),
            Some(Step::AddPartitions(partitions)) => {
                let transactions = vec![AddedTransaction {
                    transactional_id,
                    producer_id,
                    producer_epoch,
                    verify_only: false,
                    by_client: true,
                    partitions: partitions
                        .into_iter()
                        .map(|added| (added.topic, added.index))
                        .collect(),
                }];
                Request::AddPartitionsToTxn(AddPartitionsToTxnRequest { transactions })
            }
            Some(Step::End { commit }) => Request::EndTxn(EndTxnRequest {
                transactional_id,
                producer_id,
                producer_epoch,
                commit,
                version: TransactionVersion::V1,
            }),
        };
        vec![Call { to, request }]
    }

    /// Handles the response to a call that has succeeded.
    pub const fn on_response(&mut self, response: &Response) {
        if let Response::InitProducerId(init) = response {
            self.transactional.id = init.producer_id;
            self.transactional.epoch = init.producer_epoch;
        }
    }

    /// Takes the first records that can share batches and a transaction.
    fn take_similar_records(&mut self) -> Vec<Input> {
        let Some(first) = self.unsent.front() else { return Vec::new() };
        let similar = self.unsent.iter().take_while(|record| {
            record.format == first.format && is_aborted(record) == is_aborted(first)
        });
        let count = similar.count();
        self.unsent.drain(..count).collect()
    }

    fn plan_transaction(&mut self, records: Vec<Input>) {
        let partitions: BTreeSet<Partition> =
            records.iter().map(|record| record.partition.clone()).collect_tree();
        let commit = !records.iter().any(is_aborted);
        if self.transactions == 0 {
            self.steps.push_back(Step::Init);
        } else if self.transactions % EMPTY_TRANSACTION_INTERVAL == 1 {
            let add = Step::AddPartitions(partitions.clone());
            self.steps.extend([Step::Pause, add, Step::End { commit: true }, Step::Pause]);
        }
        self.transactions += 1;
        self.steps.extend([Step::AddPartitions(partitions), Step::Produce(records)]);
        self.steps.extend([Step::End { commit }, Step::Finish]);
    }

    /// Returns one Produce request for each batch.
    fn produce(&mut self, records: Vec<Input>, now: Timestamp) -> Vec<Call> {
        let Some(format) = records.first().map(|first| first.format) else { return Vec::new() };
        let mut by_partition: BTreeMap<Partition, Vec<Input>> = BTreeMap::new();
        for record in records {
            by_partition.entry(record.partition.clone()).or_default().push(record);
        }
        let identity =
            if format.is_transactional { &mut self.transactional } else { &mut self.idempotent };
        let mut calls = Vec::new();
        for (partition, records) in by_partition {
            let writes = self.compacted_writes.entry(partition.clone()).or_default();
            *writes = if format.is_compacted { *writes + 1 } else { 0 };
            let is_compacted = (1..=MAX_COMPACTED_WRITES).contains(writes);
            let format = BatchFormat { is_compacted, ..format };
            let written = identity.written.entry(partition.clone()).or_default();
            for batch in batches::group(records, format, self.max_batch_bytes) {
                let sequence = written.len().try_into().expect("the inputs are limited");
                let builder = Builder::new().producer(identity.id, identity.epoch, sequence);
                written.extend(
                    batch.iter().map(|&Input { number, kind, .. }| Origin { number, kind }),
                );
                let request = Request::Produce(ProduceRequest {
                    transactional_id: format
                        .is_transactional
                        .then(|| self.transactional_id.clone()),
                    version: TransactionVersion::V1,
                    acks: Acks::All,
                    timeout: TIMEOUT,
                    partitions: vec![ProducePartition {
                        topic: TopicRef::Name(partition.topic.clone()),
                        partition: partition.index,
                        records: Records::Inline(vec![batches::encode(
                            builder, batch, format, now,
                        )]),
                    }],
                    client_id: None,
                });
                calls.push(Call { to: Recipient::Leader(partition.clone()), request });
            }
        }
        calls
    }
}

fn is_aborted(record: &Input) -> bool {
    record.kind == RecordKind::Aborted
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inputs::{Defect, build};
    use crate::process::Workspace;
    use seedlog_spec::fixtures::{spec, test_of};

    fn inputs() -> Inputs {
        build(&test_of(spec()).unwrap(), &Workspace::new(|| false).unwrap()).unwrap()
    }

    fn requests(inputs: &Inputs, records: &[Input]) -> Vec<Request> {
        let mut producer = InputProducer::new(ProducerId(1), TRANSACTIONAL_ID.into(), inputs);
        producer.write(records);
        let mut calls = Vec::new();
        let mut now = Instant::ZERO;
        while !producer.is_done() {
            calls.extend(producer.next_calls(true, now, Timestamp(0)));
            now += FETCH_TIME;
        }
        calls.into_iter().map(|call| call.request).collect()
    }

    #[test]
    fn an_aborted_input_has_a_transaction_of_its_own() {
        let inputs = inputs();
        let format = BatchFormat { is_transactional: true, ..BatchFormat::default() };
        let good = Input { format, ..inputs.get(0).unwrap() };
        let aborted = Input { kind: RecordKind::Aborted, ..good.clone() };
        let mut steps = Vec::new();
        for request in requests(&inputs, &[good.clone(), aborted, good]) {
            if let Request::EndTxn(end) = request {
                steps.push(if end.commit { "commit" } else { "abort" });
            } else if let Request::Produce(_) = request {
                steps.push("write");
            }
        }
        assert_eq!(steps, ["write", "commit", "commit", "write", "abort", "write", "commit"]);
    }

    #[test]
    fn steady_input_does_not_get_an_empty_batch_with_every_write() {
        let inputs = inputs();
        let plain = inputs.get(0).unwrap();
        let format = BatchFormat { is_compacted: true, ..BatchFormat::default() };
        let compacted = Input { format, ..plain.clone() };
        let mut producer = InputProducer::new(ProducerId(1), TRANSACTIONAL_ID.into(), &inputs);
        let batches = [&compacted, &compacted, &compacted, &plain, &compacted]
            .map(|record| producer.produce(vec![record.clone()], Timestamp(0)).len());
        assert_eq!(batches, [4, 4, 1, 1, 4]);
    }

    #[test]
    fn a_large_record_exceeds_the_default_fetch_size_but_not_the_limit_of_the_topic() {
        let inputs = inputs();
        let good = inputs.get(0).unwrap();
        let large = inputs.bad_record(&good, Defect::Large).unwrap();
        let [_, Request::Produce(alone), _] = &requests(&inputs, &[good.clone(), large, good])[..]
        else {
            panic!("each record has its own batch");
        };
        assert!((1_048_577..=1_048_588).contains(&alone.partitions[0].records.size()));
    }
}
