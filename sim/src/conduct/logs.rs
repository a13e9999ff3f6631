//! D5, D6: what a log knows is what its batches say, and it deletes what its settings say.

use std::collections::BTreeMap;

use seedlog::broker::Broker;
use seedlog::config::CleanupPolicy;
use seedlog::event::Event;
use seedlog::ids::{LogId, Offset, ProducerId};
use seedlog::log::{BatchKind, BatchMeta, Log, decode_offset};
use seedlog::machine::{Effect, FileKey, Input};
use seedlog::message::{Request, Response};
use seedlog::replica::Replica;
use seedlog::time::{Duration, Instant, millis};

use super::answers::{replica, replica_of};
use super::court::{Court, Step};

/// The logs of a broker.
#[derive(Clone, Default)]
pub struct Logs {
    /// Where the active segment began when a log was last read, as for a compaction.
    compacted: BTreeMap<LogId, Offset>,
    /// How often it has saved its high watermarks, and their sum at the last time.
    checkpoints: (u64, Option<i64>),
    audits: usize,
}

impl Logs {
    pub fn step(&mut self, step: &Step<'_>, broker: &Broker, court: &mut Court<'_>) {
        for effect in step.effects {
            self.effect(effect, step, broker, court);
        }
        if !step.is_audit || broker.is_shutting_down() {
            return;
        }
        self.audits += 1;
        for (turn, (_, own)) in (self.audits..).zip(broker.replicas()) {
            self.chores(own, step, court);
            // It takes a pass over the whole log.
            if turn.is_multiple_of(32) {
                knows_its_batches(own, step, court);
                has_indexed_its_disk(own, step, broker, court);
            }
        }
        // Until it has acted on the metadata, it keeps all. One is the metadata log.
        let has_strays =
            (1..step.logs_on_disk.saturating_sub(1)).contains(&broker.replicas().count());
        let may = !has_strays || court.may_owe(("strays", step.logs_on_disk), Duration::ZERO);
        rule!(court, LogKeeping, may, "keeps the log of a partition that it does not host");
        let (count, saved) = &mut self.checkpoints;
        if *saved.get_or_insert(high_watermarks(broker)) != high_watermarks(broker) {
            let every = step.scenario.broker.high_watermark_checkpoint_interval;
            let may = court.may_owe(("checkpoint", count), 2 * every);
            rule!(court, LogKeeping, may, "has not saved its high watermarks within {every:?}");
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the others change no log")]
    fn effect(&mut self, effect: &Effect, step: &Step<'_>, broker: &Broker, court: &mut Court<'_>) {
        let of = |log: &LogId| replica_of(broker, *log);
        match effect {
            Effect::Remove { log } => drop(self.compacted.remove(log)),
            Effect::Save { file: FileKey::HighWatermarks, .. } => {
                self.checkpoints = (self.checkpoints.0 + 1, Some(high_watermarks(broker)));
            }
            Effect::Load { log, .. } if let Some(own) = of(log) => {
                let upto = self.compacted.entry(*log).or_default();
                *upto = active(own.log()).max(*upto);
            }
            Effect::Save { file: FileKey::LogStart(log), value } if let Some(own) = of(log) => {
                let start = decode_offset(value).unwrap_or_default();
                let may = may_begin_at(start, own, step, broker, court);
                rule!(
                    court,
                    LogKeeping,
                    may,
                    "deletes {} below offset {start}, which neither its settings nor anybody asks for",
                    own.id()
                );
            }
            Effect::Trim { log, .. } if let Some(own) = of(log) => {
                let mut before = step.effects.iter().take_while(|other| *other != effect);
                let key = FileKey::Producers(*log);
                let saves = |it: &Effect| matches!(it, Effect::Save { file, .. } if *file == key);
                let may =
                    own.log().producers().is_empty() || before.any(saves) || step.begun.len() > 1;
                rule!(
                    court,
                    LogKeeping,
                    may,
                    "deletes batches of {} without saving their producers",
                    own.id()
                );
            }
            Effect::Truncate { log, .. } | Effect::Rewrite { log, .. }
                if let Some(own) = of(log) =>
            {
                knows_its_batches(own, step, court);
            }
            Effect::Note(
                Event::LeaderStarted { partition, .. } | Event::FollowerStarted { partition, .. },
            ) if let Some(own) = broker.replica(*partition) => knows_its_batches(own, step, court),
            _ => {}
        }
    }

    /// What a broker has to do for a log by itself.
    fn chores(&self, own: &Replica, step: &Step<'_>, court: &mut Court<'_>) {
        let (id, log, topic) = (own.id(), own.log(), &own.log().config().topic);
        let compacted = self.compacted.get(&log.id()).copied().unwrap_or_default();
        let (start, active) = (log.start_offset(), active(log));
        let skew = (step.now.wall.0 - millis(step.now.mono.since(Instant::ZERO))) / 100;
        let mut owes = |chore: &str, progress: i64| {
            let may = court.may_owe(
                (chore, id, progress, skew),
                2 * step.scenario.broker.log_retention_check_interval,
            );
            rule!(court, LogKeeping, may, "does not {chore} of {id}");
        };
        let mut segments = log.segments();
        if let (Some(first), Some(second)) = (segments.next(), segments.next())
            && second.base <= own.last_stable_offset()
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
            let is_spare = topic
                .retention_bytes
                .is_some_and(|limit| log.size() > limit && log.size() - size() >= limit);
            if deletes(log) && (is_old || is_spare) {
                owes("delete an old segment", start.0);
            }
            let is_sealed = compacted < active && active <= own.last_stable_offset();
            if topic.cleanup_policy == CleanupPolicy::Compact && is_sealed && !log.is_compacting() {
                owes("compact the sealed segments", compacted.0);
            }
        }
        let oldest = step.now.wall.saturating_sub(log.config().producer_id_expiration);
        let mut producers = log.producers().iter();
        if let Some((silent, _)) =
            producers.find(|(_, it)| it.transaction_start.is_none() && it.last_timestamp < oldest)
        {
            owes("forget a silent producer", silent.0 + log.end_offset().0);
        }
    }
}

fn high_watermarks(broker: &Broker) -> i64 {
    broker.replicas().map(|(_, own)| own.high_watermark().0).sum()
}

fn active(log: &Log) -> Offset {
    log.segments().last().map_or(Offset::ZERO, |segment| segment.base)
}

fn deletes(log: &Log) -> bool {
    matches!(
        log.config().topic.cleanup_policy,
        CleanupPolicy::Delete | CleanupPolicy::CompactDelete
    )
}

/// Whether its leader, a client or its retention lets a log begin there.
fn may_begin_at(
    start: Offset,
    own: &Replica,
    step: &Step<'_>,
    broker: &Broker,
    court: &Court<'_>,
) -> bool {
    let is_own =
        |topic, partition| replica(broker, topic, partition).is_some_and(|it| it.id() == own.id());
    let is_asked = step.begun.iter().any(|request| {
        let Request::DeleteRecords(request) = &**request else { return false };
        let mut asks = request.partitions.iter().filter(|it| is_own(&it.topic, it.partition));
        own.leads() && asks.any(|ask| [start, Offset::NONE].contains(&ask.before))
    });
    let newest = court.checkers.newest_below(broker.setup().server.node, own.id(), start);
    // A log that is opened may go back to the start that it had saved.
    let Some(newest) = newest.filter(|_| !is_asked && !step.applies_metadata()) else {
        return true;
    };
    let (log, topic) = (own.log(), &own.log().config().topic);
    if let Some((_, Response::Fetch(told))) = step.heard() {
        let mut told = told.partitions.iter().filter(|it| is_own(&it.topic, it.partition));
        return told.any(|told| start <= told.log_start_offset);
    }
    let is_old = topic.retention.is_some_and(|time| newest < step.now.wall.saturating_sub(time));
    let is_spare = topic.retention_bytes.is_some_and(|limit| log.size() >= limit);
    *step.input == Input::Wake && deletes(log) && (is_old || is_spare)
}

fn has_indexed_its_disk(own: &Replica, step: &Step<'_>, broker: &Broker, court: &mut Court<'_>) {
    let (id, start) = (own.id(), own.log().start_offset());
    // The checkers hear of this step's writes later, and forget a topic as soon as it is deleted.
    let only_talks =
        step.effects.iter().all(|it| matches!(it, Effect::Send { .. } | Effect::Respond { .. }));
    if only_talks && court.checkers.image().partition(id).is_some() {
        let indexed = own.log().batches().map(|batch| batch.base).filter(|base| *base >= start);
        let is_same = indexed.eq(court.checkers.written(broker.setup().server.node, id, start));
        rule!(
            court,
            LogKnowledge,
            is_same,
            "has other batches of {id} in its index than on its disk"
        );
    }
}

/// Whatever was truncated, compacted or recovered: epochs, segments, producers and transactions are
/// what one pass over the batches gives.
fn knows_its_batches(own: &Replica, step: &Step<'_>, court: &mut Court<'_>) {
    let (id, log) = (own.id(), own.log());
    log.check_all();
    // Of each producer: its last batch, and where its open transaction begins.
    let mut producers: BTreeMap<ProducerId, (&BatchMeta, Option<Offset>)> = BTreeMap::new();
    let mut segments = log.segments().peekable();
    let mut segment = None;
    for batch in log.batches().filter(|batch| batch.base >= log.start_offset()) {
        while let Some(next) = segments.next_if(|next| next.base <= batch.base) {
            segment = Some(next);
        }
        let is_placed = log.epoch_at(batch.base) == Some(batch.epoch)
            && segment.is_some_and(|it| it.max_timestamp >= batch.max_timestamp);
        if !is_placed {
            return rule!(
                court,
                LogKnowledge,
                false,
                "has the wrong leader epoch or segment for {id} offset {}",
                batch.base
            );
        }
        let (last, open) = producers.entry(batch.producer_id).or_insert((batch, None));
        *last = batch;
        if batch.kind == BatchKind::Data && batch.transactional {
            open.get_or_insert(batch.base);
        } else if let Some(first) = open.take() {
            let is_listed =
                log.aborted(first, batch.base).any(|it| it.last == batch.last && it.first <= first);
            let is_aborted = matches!(batch.kind, BatchKind::Abort { .. });
            rule!(
                court,
                LogKnowledge,
                is_listed == is_aborted,
                "is wrong about whether {id} offset {first} was aborted"
            );
        }
    }
    // No clock of a run is that wrong.
    let never_expires = log.config().producer_id_expiration > 100 * step.scenario.phases.safety;
    for (producer, (last, open)) in producers.range(ProducerId(0)..) {
        let knows =
            log.producers().get(*producer).map_or(open.is_none() && !never_expires, |known| {
                let is_numbered = last.kind == BatchKind::Data && last.base_sequence >= 0;
                let newest = known.batches().last().map(|batch| batch.last);
                known.epoch >= last.producer_epoch
                    && match (known.transaction_start, open) {
                        (Some(start), Some(open)) => start <= *open,
                        // Compaction may have removed its records, and a power loss its marker.
                        (start, open) => {
                            open.is_none() && start.is_none_or(|start| start > last.last)
                        }
                    }
                    && (!is_numbered
                        || known.epoch > last.producer_epoch
                        || newest >= Some(last.last))
            });
        rule!(
            court,
            LogKnowledge,
            knows,
            "is wrong about producer {producer}, whose last batch in {id} is at offset {}",
            last.base
        );
    }
}
