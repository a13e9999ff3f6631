//! D4: a follower tells its leader how its log ends, takes the answers of its present leader and no
//! others, and pauses after an error.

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

use crate::answers::replica;
use crate::court::{Court, Step};

#[derive(Clone, Default)]
pub struct Backoffs {
    /// Until when partitions are not fetched.
    until: BTreeMap<PartitionId, Instant>,
    /// In which each has begun to follow. Only a new one ends a pause early.
    epochs: BTreeMap<PartitionId, LeaderEpoch>,
}

impl Backoffs {
    pub fn step(&mut self, step: &Step<'_>, broker: &Broker, court: &mut Court<'_>) {
        if let Some((Request::Fetch(asked), Response::Fetch(told))) = step.heard() {
            let is_own = asked.replica.is_some_and(|(_, epoch)| epoch == broker.epoch());
            for (ask, told) in asked.partitions.iter().zip(&told.partitions) {
                let Some(own) = replica(broker, &ask.topic, ask.partition) else { continue };
                if ask.current_leader_epoch != own.leader_epoch() || !is_own {
                    ignores(own, step, court);
                } else if let Some(leader) = told.diverging.filter(|_| told.error.is_ok()) {
                    truncates(own, leader, court);
                } else if told.error.is_ok() {
                    copies(own, ask, told, court);
                } else if told.error != ErrorCode::OffsetOutOfRange && is_asked(own, ask) {
                    self.until.insert(
                        own.id(),
                        step.now.mono + step.scenario.broker.replica_fetch_backoff,
                    );
                }
            }
        }
        for effect in step.effects {
            if let Effect::Note(Event::FollowerStarted { partition, leader_epoch, .. }) = effect {
                self.until.remove(partition);
                let is_new = self.epochs.insert(*partition, *leader_epoch) != Some(*leader_epoch);
                rule!(court, JustReplica, is_new, "begins to follow in {partition} twice an epoch");
            } else if let Effect::Note(Event::ReplicaStopped { partition }) = effect {
                self.epochs.remove(partition);
            } else if let Effect::Send { request, .. } = effect
                && let Request::Fetch(fetch) = &**request
            {
                self.fetches(fetch, step, broker, court);
            }
        }
    }

    fn fetches(
        &mut self,
        fetch: &FetchRequest,
        step: &Step<'_>,
        broker: &Broker,
        court: &mut Court<'_>,
    ) {
        let is_own = fetch.replica == Some((broker.setup().server.node, broker.epoch()));
        for ask in &fetch.partitions {
            let own = replica(broker, &ask.topic, ask.partition);
            let is_true = own.is_some_and(|own| {
                is_asked(own, ask) && ask.log_start_offset == own.log().start_offset()
            });
            rule!(court, JustReplica, is_own && is_true, "is not what its fetch says: {ask:?}");
            if let Some((id, until)) = own.and_then(|own| self.until.remove_entry(&own.id())) {
                let may = step.now.mono >= until;
                rule!(court, NoFlood, may, "fetches {id} again at once after an error");
            }
        }
    }
}

/// Whether a replica is as it is in that fetch (KIP-320, KIP-595).
pub fn is_asked(own: &Replica, ask: &FetchPartition) -> bool {
    let end = LogPoint { epoch: ask.last_fetched_epoch, offset: ask.fetch_offset };
    own.follows().is_some()
        && ask.current_leader_epoch == own.leader_epoch()
        && end == own.log().end_point()
}

fn ignores(own: &Replica, step: &Step<'_>, court: &mut Court<'_>) {
    let (id, own_log) = (own.id(), own.log().id());
    let changes = step.effects.iter().any(|effect| {
        matches!(effect, Effect::Append { log, .. } | Effect::Truncate { log, .. }
            if *log == own_log)
            || matches!(effect, Effect::Note(Event::HighWatermark { partition, .. })
                if *partition == id)
    });
    rule!(court, JustReplica, !changes, "changes {id} as the leader of an earlier epoch says");
}

/// KIP-279: nothing is left of later epochs, nor more of that one than the leader has.
fn truncates(own: &Replica, leader: LogPoint, court: &mut Court<'_>) {
    let (id, log) = (own.id(), own.log());
    let last = log.batches().last().filter(|last| last.last >= log.start_offset());
    let is_cut = last.is_none_or(|last| (last.epoch, last.last) < (leader.epoch, leader.offset));
    rule!(court, JustReplica, is_cut, "keeps batches of {id} that its leader does not have");
}

fn copies(own: &Replica, ask: &FetchPartition, told: &FetchedPartition, court: &mut Court<'_>) {
    let (id, log) = (own.id(), own.log());
    // Its replica was removed, and has come back empty.
    if log.end_offset() < ask.fetch_offset {
        return;
    }
    let mark = told.high_watermark.min(log.end_offset()).max(log.start_offset());
    let has = own.high_watermark() == mark && log.start_offset() >= told.log_start_offset.min(mark);
    rule!(court, JustReplica, has, "does not take its leader's high watermark and start of {id}");
    let chunks = told.records.chunks();
    // Its own last batch overlaps the leader's first, as it may after a loss of committed records.
    // It has deleted its records only now, and takes the leader's with the next fetch.
    let overlaps = |header: BatchHeader| header.base_offset < ask.fetch_offset;
    if ask.log_start_offset < ask.fetch_offset
        && ask.fetch_offset == told.log_start_offset
        && chunks.first().is_some_and(|first| BatchHeader::parse(first).is_ok_and(overlaps))
    {
        return;
    }
    let is_new = |header: BatchHeader| header.base_offset >= log.end_offset();
    let is_left = chunks.last().is_some_and(|last| BatchHeader::parse(last).is_ok_and(is_new));
    let is_good = || chunks.iter().all(|chunk| record::verify(chunk).is_ok());
    rule!(
        court,
        JustReplica,
        !(is_left && is_good()),
        "does not copy its leader's batches of {id}"
    );
}
