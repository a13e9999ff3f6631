//! Conformance check D6: a log deletes and compacts exactly what its settings require, and does so
//! in time.

use seedlog::broker::Broker;
use seedlog::config::CleanupPolicy;
use seedlog::ids::Offset;
use seedlog::log::Log;
use seedlog::machine::Input;
use seedlog::message::{Request, Response};
use seedlog::replica::Replica;
use seedlog::time::{Instant, millis};

use crate::context::{CheckContext, Step};
use crate::responses::find_replica;

/// Checks a log's periodic maintenance. For `compacted`, see [`super::Logs`].
pub fn periodic(replica: &Replica, compacted: Offset, step: &Step<'_>, cx: &mut CheckContext<'_>) {
    let id = replica.id();
    let log = replica.log();
    let topic = &replica.log().config().topic;
    let start = log.start_offset();
    let active = active(log);
    let skew = (step.now.wall.0 - millis(step.now.mono.since(Instant::ZERO))) / 100;
    let mut check_pending = |task: &str, progress: i64| {
        let is_allowed = cx.may_be_pending(
            (task, id, progress, skew),
            2 * step.scenario.broker.log_retention_check_interval,
        );
        rule!(cx, LogKeeping, is_allowed, "did not {task} of {id}");
    };
    let mut segments = log.segments();
    if let (Some(first), Some(second)) = (segments.next(), segments.next())
        && second.base <= replica.last_stable_offset()
        && second.base > start
        && log.batches().next().is_some_and(|batch| batch.base < second.base)
    {
        let is_old = topic
            .retention
            .is_some_and(|time| first.max_timestamp < step.now.wall.saturating_sub(time));
        let size = || {
            log.batches()
                .take_while(|it| it.base < second.base)
                .map(|it| u64::from(it.size))
                .sum::<u64>()
        };
        let is_excess = topic
            .retention_bytes
            .is_some_and(|limit| log.size() > limit && log.size() - size() >= limit);
        if deletes(log) && (is_old || is_excess) {
            check_pending("delete an old segment", start.0);
        }
        let is_sealed = compacted < active && active <= replica.last_stable_offset();
        if topic.cleanup_policy == CleanupPolicy::Compact && is_sealed && !log.is_compacting() {
            check_pending("compact the sealed segments", compacted.0);
        }
    }
    let oldest = step.now.wall.saturating_sub(log.config().producer_id_expiration);
    let mut producers = log.producers().iter();
    if let Some((silent, _)) =
        producers.find(|(_, it)| it.transaction_start.is_none() && it.last_timestamp < oldest)
    {
        check_pending("expire an inactive producer", silent.0 + log.end_offset().0);
    }
}

pub fn active(log: &Log) -> Offset {
    log.segments().last().map_or(Offset::ZERO, |segment| segment.base)
}

fn deletes(log: &Log) -> bool {
    matches!(
        log.config().topic.cleanup_policy,
        CleanupPolicy::Delete | CleanupPolicy::CompactDelete
    )
}

/// Returns whether the leader, a client request or retention justifies the log start offset
/// `start`.
pub fn may_begin_at(
    start: Offset,
    replica: &Replica,
    step: &Step<'_>,
    broker: &Broker,
    cx: &CheckContext<'_>,
) -> bool {
    let is_match = |topic, partition| {
        find_replica(broker, topic, partition).is_some_and(|it| it.id() == replica.id())
    };
    let is_requested_at = |start: Offset| {
        step.begun.iter().any(|request| {
            let Request::DeleteRecords(request) = &**request else { return false };
            let mut parts =
                request.partitions.iter().filter(|it| is_match(&it.topic, it.partition));
            replica.leads() && parts.any(|part| [start, Offset::NONE].contains(&part.before))
        })
    };
    let is_requested = is_requested_at(start);
    let newest = cx.checkers.newest_below(broker.setup().server.node, replica.id(), start);
    // A log that is being opened may return to its saved start offset.
    let Some(newest) = newest.filter(|_| !is_requested && !step.applies_metadata()) else {
        return true;
    };
    let log = replica.log();
    let topic = &replica.log().config().topic;
    if let Some((_, Response::Fetch(reply))) = step.received() {
        let mut reply = reply.partitions.iter().filter(|it| is_match(&it.topic, it.partition));
        return reply.any(|reply| start <= reply.log_start_offset);
    }
    let is_old = topic.retention.is_some_and(|time| newest < step.now.wall.saturating_sub(time));
    // A queued request may delete more in the same step, so the size in between is unknown.
    let is_overtaken = log.start_offset() > start && is_requested_at(log.start_offset());
    let is_excess = topic.retention_bytes.is_some_and(|limit| log.size() >= limit || is_overtaken);
    *step.input == Input::Wake && deletes(log) && (is_old || is_excess)
}
