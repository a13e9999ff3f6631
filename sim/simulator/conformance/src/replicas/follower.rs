//! Conformance check D4: a follower reports its log end to its leader, applies only responses from
//! its current leader, and backs off after an error.

use std::collections::BTreeMap;

use seedlog::broker::Broker;
use seedlog::error::ErrorCode;
use seedlog::event::Event;
use seedlog::ids::{LeaderEpoch, LogPoint, PartitionId};
use seedlog::machine::Effect;
use seedlog::message::fetch::{FetchPartition, FetchRequest, FetchedPartition};
use seedlog::message::{Request, Response};
use seedlog::record::{self, BatchHeader};
use seedlog::replica::Replica;
use seedlog::time::Instant;

use crate::context::{CheckContext, Step};
use crate::responses::find_replica;

#[derive(Clone, Default)]
pub struct Backoffs {
    /// The end of each partition's fetch backoff.
    until: BTreeMap<PartitionId, Instant>,
    /// The leader epoch in which each replica started following. Only a new epoch ends a backoff
    /// early.
    epochs: BTreeMap<PartitionId, LeaderEpoch>,
}

impl Backoffs {
    pub fn step(&mut self, step: &Step<'_>, broker: &Broker, cx: &mut CheckContext<'_>) {
        if let Some((Request::Fetch(request), Response::Fetch(reply))) = step.received() {
            let is_current = request.replica.is_some_and(|(_, epoch)| epoch == broker.epoch());
            for (part, reply) in request.partitions.iter().zip(&reply.partitions) {
                let Some(replica) = find_replica(broker, &part.topic, part.partition) else {
                    continue;
                };
                if part.current_leader_epoch != replica.leader_epoch() || !is_current {
                    ignores(replica, step, cx);
                } else if let Some(leader) = reply.diverging
                    && reply.error.is_ok()
                {
                    truncates(replica, leader, cx);
                } else if reply.error.is_ok() {
                    copies(replica, part, reply, cx);
                } else if reply.error != ErrorCode::OffsetOutOfRange && matches_fetch(replica, part)
                {
                    self.until.insert(
                        replica.id(),
                        step.now.mono + step.scenario.broker.replica_fetch_backoff,
                    );
                }
            }
        }
        for effect in step.effects {
            if let Effect::Note(Event::FollowerStarted { partition, leader_epoch, .. }) = effect {
                self.until.remove(partition);
                let is_new = self.epochs.insert(*partition, *leader_epoch) != Some(*leader_epoch);
                rule!(
                    cx,
                    JustReplica,
                    is_new,
                    "started following {partition} twice in one leader epoch"
                );
            } else if let Effect::Note(Event::ReplicaStopped { partition }) = effect {
                self.epochs.remove(partition);
            } else if let Effect::Send { request, .. } = effect
                && let Request::Fetch(fetch) = &**request
            {
                self.fetches(fetch, step, broker, cx);
            }
        }
    }

    fn fetches(
        &mut self,
        fetch: &FetchRequest,
        step: &Step<'_>,
        broker: &Broker,
        cx: &mut CheckContext<'_>,
    ) {
        let is_current = fetch.replica == Some((broker.setup().server.node, broker.epoch()));
        for part in &fetch.partitions {
            let replica = find_replica(broker, &part.topic, part.partition);
            let is_valid = replica.is_some_and(|replica| {
                matches_fetch(replica, part)
                    && part.log_start_offset == replica.log().start_offset()
            });
            rule!(
                cx,
                JustReplica,
                is_current && is_valid,
                "sent a fetch that contradicts its state: {part:?}"
            );
            if let Some((id, until)) =
                replica.and_then(|replica| self.until.remove_entry(&replica.id()))
            {
                let is_allowed = step.now.mono >= until;
                rule!(cx, NoFlood, is_allowed, "fetched {id} again without backoff after an error");
            }
        }
    }
}

/// Returns whether a replica's state matches a fetch (KIP-320, KIP-595).
pub fn matches_fetch(replica: &Replica, part: &FetchPartition) -> bool {
    let end = LogPoint { epoch: part.last_fetched_epoch, offset: part.fetch_offset };
    replica.follows().is_some()
        && part.current_leader_epoch == replica.leader_epoch()
        && end == replica.log().end_point()
}

fn ignores(replica: &Replica, step: &Step<'_>, cx: &mut CheckContext<'_>) {
    let id = replica.id();
    let log_id = replica.log().id();
    let changes = step.effects.iter().any(|effect| {
        matches!(effect, Effect::Append { log, .. } | Effect::Truncate { log, .. }
            if *log == log_id)
            || matches!(effect, Effect::Note(Event::HighWatermark { partition, .. })
                if *partition == id)
    });
    rule!(cx, JustReplica, !changes, "changed {id} in response to an outdated fetch");
}

/// Checks that nothing remains of later epochs, and no more of the leader's epoch than the leader
/// has (KIP-279).
fn truncates(replica: &Replica, leader: LogPoint, cx: &mut CheckContext<'_>) {
    let id = replica.id();
    let log = replica.log();
    let last = log.batches().last().filter(|last| last.last >= log.start_offset());
    let is_cut = last.is_none_or(|last| (last.epoch, last.last) < (leader.epoch, leader.offset));
    rule!(cx, JustReplica, is_cut, "kept batches of {id} that its leader does not have");
}

fn copies(
    replica: &Replica,
    part: &FetchPartition,
    reply: &FetchedPartition,
    cx: &mut CheckContext<'_>,
) {
    let id = replica.id();
    let log = replica.log();
    // The replica was removed and has been recreated empty.
    if log.end_offset() < part.fetch_offset {
        return;
    }
    let hwm = reply.high_watermark.min(log.end_offset()).max(log.start_offset());
    let has =
        replica.high_watermark() == hwm && log.start_offset() >= reply.log_start_offset.min(hwm);
    rule!(
        cx,
        JustReplica,
        has,
        "did not adopt its leader's high watermark and log start offset for {id}"
    );
    let chunks = reply.records.chunks();
    // The follower's last batch overlaps the leader's first, which can happen after committed
    // records are lost. It has only now deleted its records, and gets the leader's with the next
    // fetch.
    let overlaps = |header: BatchHeader| header.base_offset < part.fetch_offset;
    if part.log_start_offset < part.fetch_offset
        && part.fetch_offset == reply.log_start_offset
        && chunks.first().is_some_and(|first| BatchHeader::parse(first).is_ok_and(overlaps))
    {
        return;
    }
    let is_new = |header: BatchHeader| header.base_offset >= log.end_offset();
    let has_new = chunks.last().is_some_and(|last| BatchHeader::parse(last).is_ok_and(is_new));
    let is_valid = || chunks.iter().all(|chunk| record::verify(chunk).is_ok());
    rule!(cx, JustReplica, !(has_new && is_valid()), "did not append its leader's batches of {id}");
}
