//! Checks a broker's response to a retried batch that is already in its log: P6.
//!
//! A broker accepts or rejects a retry in the step in which the request arrives. So only the last
//! request is remembered, and only responses in that step are checked. A later response may belong
//! to an earlier copy of the request, which the broker rejected before the logged batch arrived and
//! whose response waited for another partition.

use std::sync::Arc;

use seedlog::error::ErrorCode;
use seedlog::ids::{ConnId, CorrelationId, NodeId, PartitionId, ProducerId, TopicName, TopicRef};
use seedlog::message::produce::{ProducePartition, ProduceResponse};
use seedlog::message::{Records, Request};
use seedlog::record::BatchHeader;

use super::checks::Check;
use super::naming;
use super::payload::RecordId;
use super::shadow::{ShadowBatch, ShadowLog};
use super::{Checkers, Image};
use crate::subject::{Subject, detail};

/// The number of batches that a log remembers for each producer (KAFKA-5494).
const WINDOW: usize = 5;

/// The last Produce request that arrived at any broker.
#[derive(Clone, Debug)]
pub struct LastProduce {
    event: u64,
    node: NodeId,
    from: ConnId,
    correlation: CorrelationId,
    request: Arc<Request>,
}

impl Checkers {
    /// Observes a request that arrived at a server.
    pub fn requested(
        &mut self,
        node: NodeId,
        from: ConnId,
        correlation: CorrelationId,
        request: &Arc<Request>,
    ) {
        self.transactions.ends.arrived(self.checks.event(), request);
        self.transactions.markers.arrived(self.checks.event(), request);
        self.transactions.old_requests.arrived((node, from, correlation), request);
        if let Request::Produce(produce) = &**request {
            let batches = produce.partitions.iter().flat_map(|it| it.records.chunks());
            let records = batches.filter_map(ShadowBatch::read).flat_map(|batch| {
                RecordId::in_batch(&batch.bytes).map(|(record, _)| record).collect::<Vec<_>>()
            });
            self.history.requested((node, from, correlation), records);
            let event = self.checks.event();
            let request = Arc::clone(request);
            self.last_produce = Some(LastProduce { event, node, from, correlation, request });
        } else if let Request::AlterPartition(alter) = &**request {
            for proposal in &alter.partitions {
                if let Some(partition) = self.partitions.get_mut(&proposal.partition) {
                    partition.proposals.arrived((node, from, correlation), proposal);
                }
            }
        } else {
            self.group_requested(node, from, correlation, request);
        }
    }

    /// P6: a Produce response does not reject a retry of a remembered batch.
    pub(super) fn on_produce_response(
        &mut self,
        node: NodeId,
        to: ConnId,
        correlation: CorrelationId,
        response: &ProduceResponse,
    ) {
        let refused = |error| error == ErrorCode::OutOfOrderSequenceNumber;
        if !response.partitions.iter().any(|result| refused(result.error)) {
            return;
        }
        let Some(last) = &self.last_produce else { return };
        let is_same = (last.node, last.from, last.correlation) == (node, to, correlation);
        if !is_same || last.event != self.checks.event() {
            return;
        }
        let Request::Produce(request) = &*last.request else { return };
        for (part, result) in request.partitions.iter().zip(&response.partitions) {
            if !refused(result.error) {
                continue;
            }
            let Some(id) = partition_id(&self.image, &part.topic, part.partition) else { continue };
            let replica = self.partitions.get(&id).and_then(|shadow| shadow.replicas.get(&node));
            let batch = replica.and_then(|replica| remembered(&replica.log, part));
            self.checks.expect(Check::RetryRecognised, batch.is_none(), || {
                let held = batch.map(ShadowBatch::describe).unwrap_or_default();
                detail!(
                    [server(node), partition(id), maybe(batch, Subject::batch)],
                    "{} rejects a retried batch as out of order, although it already holds it at \
                     {id} {held}",
                    naming::server(node)
                )
            });
        }
    }
}

pub(super) fn partition_id(image: &Image, topic: &TopicRef, partition: i32) -> Option<PartitionId> {
    let by_name = |name: &TopicName| image.names.get(name).copied();
    let topic = match topic {
        TopicRef::Id(id) => *id,
        TopicRef::Name(name) => by_name(name)?,
    };
    Some(PartitionId { topic, partition })
}

/// Returns the logged batch that a request retries, if it is among its producer's last five.
fn remembered<'l>(log: &'l ShadowLog, part: &ProducePartition) -> Option<&'l ShadowBatch> {
    let Records::Inline(chunks) = &part.records else { return None };
    let sent = BatchHeader::parse(chunks.first()?).ok()?;
    if sent.producer_id == ProducerId::NONE {
        return None;
    }
    // Stop at a gap, where compaction may have removed later batches of the producer.
    let mut next = log.end();
    let whole =
        log.latest().take_while(|it| std::mem::replace(&mut next, it.base) == it.last.next());
    let of_producer = whole.filter_map(|batch| {
        let header = BatchHeader::parse(&batch.bytes).ok()?;
        let same = header.producer_id == sent.producer_id && !header.is_control();
        same.then_some((batch, header))
    });
    let numbers = |header: &BatchHeader| {
        (header.producer_epoch, header.base_sequence, header.last_offset_delta)
    };
    let mut last = of_producer.take(WINDOW);
    last.find(|(_, header)| numbers(header) == numbers(&sent)).map(|(batch, _)| batch)
}
