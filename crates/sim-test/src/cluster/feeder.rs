//! The client that prepares a trial's cluster and writes its inputs, each exactly once.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use seedlog::ids::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, TopicName, TopicRef};
use seedlog::message::commit::{CommittedPartition, Committer, OffsetCommitRequest};
use seedlog::message::coordinator::{CoordinatorKind, FindCoordinatorRequest};
use seedlog::message::produce::{Acks, ProducePartition, ProduceRequest};
use seedlog::message::transaction::TransactionVersion;
use seedlog::message::{Records, Request};
use seedlog::record::{BatchHeader, Builder, RecordView};
use seedlog::time::{Instant, Timestamp};
use seedlog_sim_cluster::scenario::script::Part;
use seedlog_sim_live::Input as Command;
use seedlog_sim_live::server::Driver;
use seedlog_sim_run::run::refused;
use seedlog_wire as wire;

use crate::history::{Name, Partition, Reader};
use crate::inputs::Input;

/// Its client ID, which no instance can have.
pub const CLIENT: &str = "sim test";
/// An ID that the cluster does not give out.
const PRODUCER: ProducerId = ProducerId(1 << 40);
/// An ApiVersions response with the newest versions that name their topics: Produce 12,
/// OffsetCommit 9 and FindCoordinator 4.
const VERSIONS: &[u8] =
    &[0, 0, 0, 0, 0, 0, 0, 0, 0, 3, 0, 0, 0, 0, 0, 12, 0, 8, 0, 0, 0, 9, 0, 10, 0, 0, 0, 4];
const MAX_BATCH: usize = 200_000;
const RETRY_DELAY: Duration = Duration::from_millis(20);
const TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Target {
    Any,
    Leader(TopicName, i32),
    Coordinator(Name),
}

struct Call {
    to: Target,
    request: Request,
    /// The connection and the version of the current attempt.
    attempt: Option<(u32, i16)>,
    /// When the next attempt begins.
    due: Instant,
}

#[derive(Default)]
pub struct Feeder {
    /// The unfinished calls. Those with the same target are made in order.
    calls: Vec<Call>,
    /// The number of each input, by its sequence number.
    written: BTreeMap<Partition, Vec<Option<usize>>>,
}

impl Feeder {
    /// Creates the coordinators, for which a client would wait a second, and commits offset 0 for
    /// each group and topic, so that the application resumes as one that has run before.
    pub fn prepare<'a>(&mut self, driver: &Driver, readers: impl Iterator<Item = &'a Reader>) {
        for kind in [CoordinatorKind::Group, CoordinatorKind::Transaction] {
            let request = FindCoordinatorRequest { kind: Some(kind), keys: vec![CLIENT.into()] };
            self.call(Target::Any, Request::FindCoordinator(request));
        }
        for Reader { group, topic, .. } in readers {
            let partitions = driver.session.run.view().partitions_of(topic).into_iter();
            let partitions = partitions.map(|Part { topic, partition }| CommittedPartition {
                topic: TopicRef::Name(topic),
                partition,
                offset: Offset::ZERO,
                leader_epoch: LeaderEpoch::NONE,
                metadata: None,
            });
            let committer = Committer {
                group: group.clone(),
                member: "".into(),
                instance: None,
                generation: -1,
            };
            let request = OffsetCommitRequest { committer, partitions: partitions.collect() };
            if !request.partitions.is_empty() {
                self.call(Target::Coordinator(group.clone()), Request::OffsetCommit(request));
            }
        }
    }

    fn call(&mut self, to: Target, request: Request) {
        self.calls.push(Call { to, request, attempt: None, due: Instant::ZERO });
    }

    pub fn is_done(&self) -> bool {
        self.calls.is_empty()
    }

    /// Returns the input that a record is, or nothing for a preloaded one. Returns `None` if
    /// another producer wrote it.
    pub fn inputs_in(
        &self,
        partition: &Partition,
        header: &BatchHeader,
        record: &RecordView<'_>,
    ) -> Option<BTreeSet<usize>> {
        let written = self.written.get(partition).filter(|_| header.producer_id == PRODUCER)?;
        let sequence = i64::from(header.base_sequence) + record.offset.0 - header.base_offset.0;
        Some(written.get(usize::try_from(sequence).ok()?)?.iter().copied().collect())
    }

    pub fn write(&mut self, driver: &Driver, inputs: &[Input]) {
        let mut batches: BTreeMap<&Partition, Vec<Builder>> = BTreeMap::new();
        for Input { number, partition, key, value, headers, timestamp } in inputs {
            let all = batches.entry(partition).or_default();
            let written = self.written.entry(partition.clone()).or_default();
            if all.last().is_none_or(|batch| batch.size() > MAX_BATCH) {
                let sequence = written.len().try_into().expect("the inputs are limited");
                all.push(Builder::new().producer(PRODUCER, ProducerEpoch(0), sequence));
            }
            let headers: Vec<_> =
                headers.iter().map(|it| (&it.name, it.value.clone().map(Bytes::from))).collect();
            let (batch, time) = (
                all.last_mut().expect("there is a batch"),
                timestamp.map_or(driver.now().1, Timestamp),
            );
            batch.append_with_headers(time, key.as_deref(), value.as_deref(), &headers);
            written.push(*number);
        }
        for (&Partition { ref topic, index: partition }, batch) in
            batches.into_iter().flat_map(|(at, all)| all.into_iter().map(move |it| (at, it)))
        {
            let (name, records) =
                (TopicRef::Name(topic.clone()), Records::Inline(vec![batch.build()]));
            let request = ProduceRequest {
                transactional_id: None,
                version: TransactionVersion::V2,
                acks: Acks::All,
                timeout: TIMEOUT,
                partitions: vec![ProducePartition { topic: name, partition, records }],
                client_id: None,
            };
            self.call(Target::Leader(topic.clone(), partition), Request::Produce(request));
        }
    }

    /// Makes the attempts that are due.
    pub fn poll(&mut self, driver: &mut Driver) {
        let (now, mut busy) = (driver.now().0, BTreeSet::new());
        for call in self.calls.iter_mut().filter(|it| busy.insert(it.to.clone()) && it.due <= now) {
            call.attempt
                .take()
                .into_iter()
                .for_each(|(conn, _)| driver.input(Command::Close { conn }));
            let view = driver.session.run.view();
            let broker = match &call.to {
                Target::Any => Some(1),
                Target::Leader(topic, partition) => {
                    let state =
                        view.partition(&Part { topic: topic.clone(), partition: *partition });
                    state.and_then(|state| u32::try_from(state.leader.0).ok())
                }
                Target::Coordinator(group) => {
                    view.coordinator(CoordinatorKind::Group, group).map(|it| it.0 + 1)
                }
            };
            let Some(broker) = broker else { continue };
            let versions = wire::decode_versions_response(Bytes::from_static(VERSIONS), false);
            let encoded =
                versions.and_then(|it| wire::encode_request(&it, 0, CLIENT, &call.request));
            let (frame, version) = encoded.expect("the request fits its version");
            let conn = driver.connect(broker);
            driver.input(Command::Frame { conn, frame: frame.slice(4..) });
            (call.attempt, call.due) = (Some((conn, version)), now + TIMEOUT);
        }
    }

    /// Handles the response on a connection, or its close.
    pub fn finish(&mut self, driver: &mut Driver, conn: u32, response: Option<Bytes>) {
        let is_its = |call: &Call| call.attempt.is_some_and(|(number, _)| number == conn);
        let Some(index) = self.calls.iter().position(is_its) else { return };
        let call = &mut self.calls[index];
        let version = call.attempt.take().map_or(0, |(_, version)| version);
        let response = response
            .and_then(|it| wire::decode_response(&call.request, version, it.slice(4..)).ok());
        call.due = driver.now().0 + RETRY_DELAY;
        if response.is_some_and(|response| refused(&response).is_none()) {
            self.calls.remove(index);
        }
        driver.input(Command::Close { conn });
    }
}
