//! A broker asks a transaction's coordinator before the first record of a partition (KIP-890), and
//! keeps to what it hears.

use seedlog::broker::Broker;
use seedlog::error::ErrorCode;
use seedlog::ids::{PartitionId, TopicName};
use seedlog::machine::Effect;
use seedlog::message::{Request, Response};
use seedlog::record::BatchHeader;
use seedlog_sim_cluster::cluster::stray::errors;

use crate::calm::error_of;
use crate::court::{Court, Step};

pub fn step(step: &Step<'_>, broker: &Broker, court: &mut Court<'_>) {
    let Some((Request::AddPartitionsToTxn(asked), heard)) = step.heard() else { return };
    let [added] = &asked.transactions[..] else { return };
    let session = (added.producer_id, added.producer_epoch);
    let id = &added.transactional_id;
    let own = |(topic, partition): &(TopicName, i32)| {
        let topic = *broker.image().names.get(topic)?;
        broker.replica(PartitionId { topic, partition: *partition })
    };
    let verdicts = errors(heard);
    if verdicts.iter().all(|error| !error.is_ok()) && step.begun.is_empty() {
        // The request may have other partitions, which are in the transaction already.
        let is_refused = |log| added.partitions.iter().flat_map(own).any(|it| it.log().id() == log);
        let writes = step.effects.iter().any(|effect| {
            matches!(effect, Effect::Append { log, batch, .. } if is_refused(*log)
                && BatchHeader::parse(batch)
                .is_ok_and(|it| !it.is_control() && (it.producer_id, it.producer_epoch) == session))
        });
        rule!(court, JustCoordinator, !writes, "writes for {id}, whose coordinator has refused");
    }
    let is_ended = |answer: &Response| error_of(answer) == Some(ErrorCode::InvalidTxnState);
    let ends = step.answers.iter().any(|it| it.waited.is_some() && is_ended(it.response));
    if ends && !added.verify_only && verdicts.iter().all(|error| error.is_ok()) {
        // KAFKA-18575: a marker of the present epoch has ended the transaction before.
        let has_marker = added.partitions.iter().map(own).any(|own| {
            let known =
                own.filter(|own| own.leads()).and_then(|own| own.log().producers().get(session.0));
            known.is_none_or(|known| known.epoch > session.1)
        });
        rule!(court, JustCoordinator, has_marker, "takes the open transaction of {id} for ended");
    }
}
