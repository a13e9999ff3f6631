//! A broker contacts the transaction coordinator before a transaction's first write to a partition,
//! and acts on the result (KIP-890).

use seedlog::broker::Broker;
use seedlog::error::ErrorCode;
use seedlog::ids::{PartitionId, TopicName};
use seedlog::machine::Effect;
use seedlog::message::{Request, Response};
use seedlog::record::BatchHeader;
use seedlog_cluster::cluster::fuzz::errors;

use crate::context::{CheckContext, Step};
use crate::stabilization::error_of;

pub fn step(step: &Step<'_>, broker: &Broker, cx: &mut CheckContext<'_>) {
    let Some((Request::AddPartitionsToTxn(request), received)) = step.received() else { return };
    let [added] = &request.transactions[..] else { return };
    let session = (added.producer_id, added.producer_epoch);
    let id = &added.transactional_id;
    let find = |(topic, partition): &(TopicName, i32)| {
        let topic = *broker.image().names.get(topic)?;
        broker.replica(PartitionId { topic, partition: *partition })
    };
    let verdicts = errors(received);
    if verdicts.iter().all(|error| !error.is_ok()) && step.begun.is_empty() {
        // The request may have other partitions that are already in the transaction.
        let is_refused =
            |log| added.partitions.iter().flat_map(find).any(|it| it.log().id() == log);
        let writes = step.effects.iter().any(|effect| {
            matches!(effect, Effect::Append { log, batch, .. } if is_refused(*log)
                && BatchHeader::parse(batch)
                .is_ok_and(|it| !it.is_control() && (it.producer_id, it.producer_epoch) == session))
        });
        rule!(
            cx,
            JustCoordinator,
            !writes,
            "appended records for {id} although its coordinator rejected the partition"
        );
    }
    let is_ended = |response: &Response| error_of(response) == Some(ErrorCode::InvalidTxnState);
    let ends = step.responses.iter().any(|it| it.waited.is_some() && is_ended(it.response));
    if ends && !added.verify_only && verdicts.iter().all(|error| error.is_ok()) {
        // KAFKA-18575: a marker with the current epoch belongs to the previous transaction.
        let has_marker = added.partitions.iter().map(find).any(|replica| {
            let known = replica
                .filter(|replica| replica.leads())
                .and_then(|replica| replica.log().producers().get(session.0));
            known.is_none_or(|known| known.epoch > session.1)
        });
        rule!(cx, JustCoordinator, has_marker, "treated the open transaction of {id} as ended");
    }
}
