//! Requests that a probed broker cannot serve without other servers.

use seedlog::broker::Broker;
use seedlog::ids::{PartitionId, ProducerEpoch, ProducerId, TopicRef};
use seedlog::machine::Machine as _;
use seedlog::message::coordinator::{CoordinatorKind, FindCoordinatorRequest};
use seedlog::message::metadata::MetadataRequest;
use seedlog::message::overview::DescribeQuorumRequest;
use seedlog::message::produce::{Acks, InitProducerIdRequest, ProducePartition, ProduceRequest};
use seedlog::message::transaction::{TransactionVersion, TxnMarker, WriteTxnMarkersRequest};
use seedlog::message::{Records, Request};
use seedlog::record::Builder;
use seedlog::time::Duration;

use super::{Focus, Probe};

/// Producer ids that no client of a run has.
const PRODUCERS: [ProducerId; 2] = [ProducerId(i64::MAX - 1), ProducerId(i64::MAX - 2)];

pub fn has_transactions(broker: &Broker) -> bool {
    broker.image().names.contains_key(CoordinatorKind::Transaction.topic())
}

impl Probe {
    pub(super) fn request(&mut self) -> Option<Request> {
        match self.focus {
            _ if !self.broker.listens() => None,
            Focus::ControllerRequests => Some(self.controller_request()),
            Focus::Fetches => None,
            Focus::Transactions | Focus::Shutdown if self.rng.chance(1, 2) => self.marker(),
            Focus::Transactions | Focus::Shutdown => self.produce(),
        }
    }

    fn controller_request(&mut self) -> Request {
        match self.rng.below(6) {
            0 | 1 => Request::InitProducerId(InitProducerIdRequest {
                transactional_id: None,
                transaction_timeout: Duration::ZERO,
                producer_id: ProducerId::NONE,
                producer_epoch: ProducerEpoch::NONE,
            }),
            2 => Request::DescribeQuorum(DescribeQuorumRequest),
            3 => {
                let kind = self.rng.pick(&[CoordinatorKind::Group, CoordinatorKind::Transaction]);
                let keys = vec!["stray".into()];
                Request::FindCoordinator(FindCoordinatorRequest { kind: Some(kind), keys })
            }
            _ => Request::Metadata(MetadataRequest {
                topics: Some(["stray.new", "stray?"].map(|it| TopicRef::Name(it.into())).into()),
                allow_auto_topic_creation: self.rng.chance(3, 4),
            }),
        }
    }

    /// Returns the first few partitions that the broker leads, so that requests interact there.
    fn led(&self, with_internal: bool) -> Vec<(TopicRef, i32)> {
        // A broker that is shutting down sees topic deletions but keeps the replicas.
        let named = |id: PartitionId| Some((&self.broker.image().topics.get(&id.topic)?.name, id));
        let led = self.broker.replicas().filter(|(_, replica)| replica.leads()).map(|(id, _)| id);
        let targets =
            led.filter_map(named).filter(|(name, _)| with_internal || !CoordinatorKind::owns(name));
        targets.take(3).map(|(name, id)| (TopicRef::Name(name.clone()), id.partition)).collect()
    }

    fn session(&mut self) -> (ProducerId, ProducerEpoch, TransactionVersion) {
        let producer = PRODUCERS[usize::from(self.rng.chance(1, 4))];
        let version = self.rng.pick(&[TransactionVersion::V1, TransactionVersion::V2]);
        (producer, ProducerEpoch(self.rng.pick(&[1, 1, 2])), version)
    }

    /// Builds the first batches of a transaction. The rarest session also includes a batch of
    /// another producer.
    fn produce(&mut self) -> Option<Request> {
        let (producer, epoch, version) = self.session();
        let first_of = |producer| {
            let mut batch = Builder::new().producer(producer, epoch, 0).transactional();
            batch.append(self.now.wall, Some(b"key"), None);
            Records::Inline(vec![batch.build()])
        };
        let records = first_of(producer);
        let partitions = self.led(false).into_iter().map(|(topic, partition)| ProducePartition {
            topic,
            partition,
            records: records.clone(),
        });
        let mut partitions: Vec<_> = partitions.collect();
        if (producer, epoch) == (PRODUCERS[1], ProducerEpoch(2)) {
            let other = partitions.first().cloned();
            let records = first_of(PRODUCERS[0]);
            partitions.extend(other.map(|it| ProducePartition { records, ..it }));
        }
        (!partitions.is_empty()).then(|| {
            Request::Produce(ProduceRequest {
                transactional_id: Some("stray".into()),
                version,
                acks: Acks::Leader,
                timeout: Duration::ZERO,
                partitions,
                client_id: None,
            })
        })
    }

    fn marker(&mut self) -> Option<Request> {
        let (producer_id, producer_epoch, version) = self.session();
        let with_internal = self.rng.chance(1, 3);
        let partition = self.any(&self.led(with_internal))?;
        let markers = vec![TxnMarker {
            producer_id,
            producer_epoch,
            commit: false,
            coordinator_epoch: 0,
            partitions: vec![partition],
            version,
        }];
        Some(Request::WriteTxnMarkers(WriteTxnMarkersRequest { markers }))
    }
}
