//! Admin tool requests to partition leaders.

use seedlog::ids::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, TopicRef};
use seedlog::message::fetch::Isolation;
use seedlog::message::offsets::{self, OffsetSpec};
use seedlog::message::{Records, Request, produce, transaction};
use seedlog::record::Builder;
use seedlog::time::Duration;
use seedlog_cluster::scenario::script::Part;

use super::{TOPICS, Tool};

impl Tool<'_> {
    pub(super) fn look_up(&mut self) -> Request {
        let now = self.view.world.clock(self.view.cluster.admin()).wall;
        let parts = self.view.partitions();
        let query = |Part { topic, partition }| {
            let at =
                OffsetSpec::At(now.saturating_sub(Duration::from_millis(self.rng.below(10_000))));
            let spec = self.rng.pick(&[
                at,
                at,
                OffsetSpec::MaxTimestamp,
                OffsetSpec::Latest,
                OffsetSpec::Earliest,
            ]);
            offsets::ListOffsetsPartition {
                topic: TopicRef::Name(topic),
                partition,
                current_leader_epoch: LeaderEpoch::NONE,
                spec,
            }
        };
        let partitions = parts.into_iter().map(query).collect();
        let isolation = self.rng.pick(&[Isolation::ReadUncommitted, Isolation::ReadCommitted]);
        Request::ListOffsets(offsets::ListOffsetsRequest { isolation, partitions })
    }

    /// Builds a Produce request, for any broker, with a record for each of the tool's partitions.
    /// Half of the batches are invalid.
    pub(super) fn produce(&mut self) -> Request {
        let now = self.view.world.clock(self.view.cluster.admin()).wall;
        let parts = TOPICS.map(|topic| self.view.partitions_of(&topic.into())).concat();
        let partitions = parts.into_iter().map(|Part { topic, partition }| {
            let variant = self.rng.below(10);
            let mut batch = match variant {
                0 => Builder::new().at(Offset(7), LeaderEpoch::NONE),
                1 => Builder::new().producer(ProducerId(i64::MAX), ProducerEpoch(0), -1),
                _ => Builder::new(),
            };
            let ahead = Duration::from_secs(if variant == 2 { 86_400 } else { 0 });
            batch.append(now.saturating_add(ahead), (variant != 3).then_some(b"key"), None);
            let records = Records::Inline(vec![batch.build(); 1 + usize::from(variant == 4)]);
            produce::ProducePartition { topic: TopicRef::Name(topic), partition, records }
        });
        Request::Produce(produce::ProduceRequest {
            partitions: partitions.collect(),
            transactional_id: None,
            version: transaction::TransactionVersion::V2,
            acks: self.rng.pick(&[produce::Acks::All, produce::Acks::Leader]),
            timeout: Duration::from_millis(300),
            client_id: None,
        })
    }
}
