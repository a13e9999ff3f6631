//! Fuzzes read-only requests about the cluster, leader epochs and producers, and requests that a
//! broker must reject.

use seedlog::error::ErrorCode;
use seedlog::ids::{LeaderEpoch, Offset, TopicRef};
use seedlog::message::access::CreateAclsRequest;
use seedlog::message::coordinator::{CoordinatorKind, FindCoordinatorRequest};
use seedlog::message::metadata::{DescribeClusterRequest, MetadataRequest};
use seedlog::message::offsets::{EpochPartition, OffsetForLeaderEpochRequest};
use seedlog::message::overview::DescribeLogDirsRequest;
use seedlog::message::partition::AlterPartitionRequest;
use seedlog::message::store::{StoreRequest, StoreResponse};
use seedlog::message::transaction::{ActiveProducer, DescribeProducersRequest};
use seedlog::message::{Request, Response};

use super::{CheckResult, Fuzzer};
use crate::context::{CheckContext, SentResponse};
use crate::responses::judge;
use crate::responses::metadata::is_cluster;

impl Fuzzer {
    pub(super) fn query(&mut self, cx: &mut CheckContext<'_>) -> CheckResult {
        let request = self.draw_query();
        let sent = self.send(request);
        let holds = match (&*sent.request, self.response(&sent)) {
            (Request::DescribeCluster(describe), Some(Response::DescribeCluster(reply))) => {
                let image = self.broker.image();
                is_cluster(reply.controller, &reply.brokers, describe.include_fenced_brokers, image)
            }
            (_, Some(Response::DescribeProducers(reply))) => {
                reply.partitions.first().is_some_and(|(.., reply)| *reply == self.producers())
            }
            (_, Some(Response::DescribeLogDirs(reply))) => {
                let logs = self.broker.replicas().map(|(_, replica)| replica.log());
                let sizes = logs.map(|log| log.batches().map(|it| u64::from(it.size)).sum::<u64>());
                sizes.eq(reply.logs.iter().map(|(.., size)| *size))
            }
            (_, Some(Response::AlterPartition(reply))) => reply.error == ErrorCode::NotController,
            (_, Some(Response::CreateAcls(reply))) => {
                reply.results.iter().map(|it| it.0).eq([ErrorCode::SecurityDisabled])
            }
            (_, Some(Response::Store(reply))) => {
                *reply == StoreResponse::Failed(ErrorCode::UnsupportedVersion)
            }
            (_, Some(response)) => {
                let request = sent.request.clone();
                judge(&SentResponse { request, response, waited: None }, &self.broker, cx);
                true
            }
            (_, None) => false,
        };
        self.expect(&sent, holds, "a response that matches the broker's state")
    }

    fn draw_query(&mut self) -> Request {
        match self.rng.below(12) {
            0 => {
                let include_fenced_brokers = self.rng.chance(1, 2);
                Request::DescribeCluster(DescribeClusterRequest { include_fenced_brokers })
            }
            1 => {
                let topic = self.broker.image().topics[&self.id.topic].name.clone();
                let partitions = vec![(topic, self.id.partition)];
                Request::DescribeProducers(DescribeProducersRequest { partitions })
            }
            2 => Request::DescribeLogDirs(DescribeLogDirsRequest { partitions: None }),
            3 => {
                let node = self.broker.setup().server.node;
                let broker_epoch = self.broker.epoch();
                let partitions = Vec::new();
                Request::AlterPartition(AlterPartitionRequest { node, broker_epoch, partitions })
            }
            6 => self.rng.pick(&[
                Request::CreateAcls(CreateAclsRequest { acls: vec![None] }),
                Request::Store(StoreRequest::Get { key: "stray".into() }),
            ]),
            7 => {
                let kinds =
                    [Some(CoordinatorKind::Group), Some(CoordinatorKind::Transaction), None];
                let kind = self.rng.pick(&kinds);
                let keys = vec!["stray".into(), "astray".into()];
                Request::FindCoordinator(FindCoordinatorRequest { kind, keys })
            }
            4 | 5 => {
                let topics = vec![self.any_partition().0, TopicRef::Name("stray?".into())];
                let topics = self.rng.chance(3, 4).then_some(topics);
                Request::Metadata(MetadataRequest { topics, allow_auto_topic_creation: false })
            }
            _ => {
                let both = [self.partition_ref(self.id), self.any_partition()];
                let epochs = u64::try_from(self.replica().leader_epoch().0 + 3).unwrap_or(1);
                let partitions = both.map(|(topic, partition)| EpochPartition {
                    topic,
                    partition,
                    current_leader_epoch: self.leader_epoch(),
                    leader_epoch: LeaderEpoch(
                        i32::try_from(self.rng.below(epochs)).unwrap_or(0) - 1,
                    ),
                });
                let request =
                    OffsetForLeaderEpochRequest { replica: None, partitions: partitions.into() };
                Request::OffsetForLeaderEpoch(request)
            }
        }
    }

    fn producers(&self) -> Vec<ActiveProducer> {
        let all = self.replica().log().producers().iter().map(|(producer_id, it)| ActiveProducer {
            producer_id,
            producer_epoch: it.epoch,
            last_sequence: it.batches().last().map_or(-1, |batch| batch.last_sequence),
            last_timestamp: it.last_timestamp,
            coordinator_epoch: it.coordinator_epoch,
            transaction_start: it.transaction_start.unwrap_or(Offset::NONE),
        });
        all.collect()
    }
}
