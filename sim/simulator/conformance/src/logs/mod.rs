//! Conformance checks D5 and D6: a log's derived state matches its batches, and it deletes only
//! what its settings require.

mod cleaner;
mod copying;
mod flushes;
mod history;
mod model;
#[cfg(test)]
mod model_test;
mod modeled;
mod probe;
mod restart;
mod retention;
mod sessions;
mod startup;
mod walk;

use std::collections::BTreeMap;

use seedlog::broker::Broker;
use seedlog::event::Event;
use seedlog::ids::{LogId, Offset};
use seedlog::log::decode_offset;
use seedlog::machine::{Effect, FileKey, Input};
use seedlog::message::{Request, Response};
use seedlog::replica::Replica;
use seedlog::time::{Duration, Timestamp};

use self::copying::Exchange;
use self::history::History;
use self::modeled::ModeledReplica;
pub use self::startup::StartupCheckpoints;
use super::context::{CheckContext, Step};
use super::responses::{find_replica, replica_of};

pub use self::probe::Stored;
pub use self::sessions::sequence_after;

/// The reference models of a broker's logs.
#[derive(Clone, Default)]
pub struct Logs {
    histories: BTreeMap<LogId, History>,
    /// The base offset of each log's active segment when the log was last read, for example by a
    /// compaction.
    compacted: BTreeMap<LogId, Offset>,
    /// The number of high watermark checkpoints, and the sum of the high watermarks in the last
    /// one.
    checkpoints: (u64, Option<i64>),
    found: StartupCheckpoints,
    /// The latest time that the broker's wall clock has shown.
    latest: Timestamp,
    /// The follower replicas as they were before this step's fetch response.
    followers: Vec<ModeledReplica>,
    /// The number of file writes in progress.
    saving: usize,
    inputs: u64,
    audits: usize,
}

impl Logs {
    pub fn step(&mut self, step: &Step<'_>, broker: &Broker, cx: &mut CheckContext<'_>) {
        self.latest = self.latest.max(step.now.wall);
        if let Input::Saved { .. } = step.input {
            self.saving = self.saving.saturating_sub(1);
        } else if let Input::Flushed { log, upto: end } = step.input
            && let Some(history) = self.histories.get_mut(log)
        {
            history.flushed(*end);
        }
        self.follow(step, broker, cx);
        self.copies(step, broker, cx);
        for effect in step.effects {
            self.effect(effect, step, broker, cx);
        }
        if step.applies_metadata() {
            broker.replicas().for_each(|(_, replica)| self.hosts(replica, step, cx));
        }
        if step.is_audit && !broker.is_shutting_down() {
            self.audit(step, broker, cx);
        }
    }

    fn of<'a>(&mut self, log: LogId, broker: &'a Broker) -> Option<(&mut History, &'a Replica)> {
        Some((self.histories.get_mut(&log)?, replica_of(broker, log)?))
    }

    /// Records the step's writes in the log histories.
    fn follow(&mut self, step: &Step<'_>, broker: &Broker, cx: &mut CheckContext<'_>) {
        for effect in step.effects {
            if let Effect::Truncate { log, to } = effect
                && let Some((history, replica)) = self.of(*log, broker)
            {
                let id = replica.id();
                let is_allowed = may_truncate(history, *to, replica, step, broker);
                rule!(
                    cx,
                    JustReplica,
                    is_allowed,
                    "truncated {id} to offset {to} without a reason"
                );
            }
        }
        let latest = self.latest;
        for effect in step.effects {
            if let Some((history, replica)) = log_of(effect).and_then(|log| self.of(log, broker)) {
                history.effect(effect, replica, latest, cx);
            }
        }
        for effect in step.effects {
            if let Effect::Append { log, .. } | Effect::Truncate { log, .. } = effect
                && let Some((history, replica)) = self.of(*log, broker)
            {
                history.written(replica, cx);
            }
        }
    }

    fn copies(&mut self, step: &Step<'_>, broker: &Broker, cx: &mut CheckContext<'_>) {
        for mut modeled in self.followers.drain(..).filter(|_| !step.applies_metadata()) {
            let Some((Request::Fetch(request), Response::Fetch(reply))) = step.received() else {
                return;
            };
            let id = modeled.replica.id();
            let config = &broker.setup().broker;
            let is_current = request.replica.is_some_and(|(_, epoch)| epoch == broker.epoch());
            for (sent, reply) in
                request.partitions.iter().zip(&reply.partitions).filter(|_| is_current)
            {
                let replica =
                    find_replica(broker, &sent.topic, sent.partition).filter(|it| it.id() == id);
                let Some(replica) = replica else { continue };
                let now = step.now.mono;
                let effects = step.effects;
                let mismatch = modeled
                    .on_response(&Exchange { sent, reply, now, config, replica, effects })
                    .err();
                let holds = mismatch.is_none();
                let message = mismatch.unwrap_or_default();
                rule!(
                    cx,
                    LogKnowledge,
                    holds,
                    "processed a fetch response for {id}, and then differed from the model in \
                     {message}"
                );
            }
        }
    }

    /// Updates a history after new metadata, which may have opened the log or changed its config.
    fn hosts(&mut self, replica: &Replica, step: &Step<'_>, cx: &mut CheckContext<'_>) {
        let id = replica.id();
        let log = replica.log();
        let run = step.scenario.phases.safety;
        if let Some(history) = self.histories.get_mut(&log.id()) {
            return history.configured(log, run);
        }
        self.histories.entry(log.id()).or_insert(History::opened(log, step)).judge(replica, cx);
        let hwm = self.found.high_watermark(replica);
        // A leader that is the only ISR member commits immediately.
        let has =
            replica.high_watermark() == hwm || (replica.leads() && replica.high_watermark() > hwm);
        rule!(
            cx,
            LogKeeping,
            has,
            "opened {id} with a high watermark that differs from its checkpoint"
        );
    }

    fn audit(&mut self, step: &Step<'_>, broker: &Broker, cx: &mut CheckContext<'_>) {
        self.audits += 1;
        for (round, (_, replica)) in (self.audits..).zip(broker.replicas()) {
            let log = replica.log().id();
            let compacted = self.compacted.get(&log).copied().unwrap_or_default();
            retention::periodic(replica, compacted, step, cx);
            let Some(history) = self.histories.get_mut(&log) else { continue };
            history.audit(replica, self.latest, cx);
            // These checks scan the whole log, so they run rarely.
            if round.is_multiple_of(32) {
                history.judge(replica, cx);
                has_indexed_its_disk(replica, step, broker, cx);
            }
        }
        // A broker keeps all logs until it has applied the metadata. One log is the metadata log.
        let has_orphans =
            (1..step.logs_on_disk.saturating_sub(1)).contains(&broker.replicas().count());
        let is_allowed =
            !has_orphans || cx.may_be_pending(("strays", step.logs_on_disk), Duration::ZERO);
        rule!(cx, LogKeeping, is_allowed, "kept the log of a partition that it does not host");
        let (count, saved) = &mut self.checkpoints;
        if *saved.get_or_insert(high_watermarks(broker)) != high_watermarks(broker) {
            let every = step.scenario.broker.high_watermark_checkpoint_interval;
            let is_allowed = cx.may_be_pending(("checkpoint", count), 2 * every);
            rule!(
                cx,
                LogKeeping,
                is_allowed,
                "did not checkpoint its high watermarks within {every:?}"
            );
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the other effects do not change a log")]
    fn effect(
        &mut self,
        effect: &Effect,
        step: &Step<'_>,
        broker: &Broker,
        cx: &mut CheckContext<'_>,
    ) {
        let of = |log: &LogId| replica_of(broker, *log);
        self.saving += usize::from(matches!(effect, Effect::Save { .. }));
        match effect {
            Effect::Remove { log } => {
                self.compacted.remove(log);
                self.histories.remove(log);
            }
            // The high watermarks may advance later in the same step.
            Effect::Save { file: FileKey::HighWatermarks, value } => {
                self.checkpoints = (self.checkpoints.0 + 1, Some(saved_high_watermarks(value)));
            }
            Effect::Save { file: FileKey::CleanShutdown, .. } => {
                let is_clean = broker.replicas().map(|(_, replica)| replica.log()).all(|log| {
                    let history = self.histories.get(&log.id());
                    history.is_none_or(|it| it.durable(log) >= log.end_offset())
                });
                rule!(
                    cx,
                    LogKeeping,
                    is_clean,
                    "marked its shutdown as clean before all logs were flushed"
                );
            }
            Effect::Load { log, .. } if let Some(replica) = of(log) => {
                let end = self.compacted.entry(*log).or_default();
                *end = retention::active(replica.log()).max(*end);
            }
            Effect::Save { file: FileKey::LogStart(log), value } if let Some(replica) = of(log) => {
                let id = replica.id();
                let start = decode_offset(value).unwrap_or_default();
                let is_allowed = retention::may_begin_at(start, replica, step, broker, cx);
                rule!(
                    cx,
                    LogKeeping,
                    is_allowed,
                    "deleted {id} below offset {start} without a reason"
                );
            }
            Effect::Trim { log, .. } if let Some(replica) = of(log) => {
                let mut before = step.effects.iter().take_while(|other| *other != effect);
                let id = replica.id();
                let key = FileKey::Producers(*log);
                let saves = |it: &Effect| matches!(it, Effect::Save { file, .. } if *file == key);
                let is_allowed = replica.log().producers().is_empty()
                    || before.any(saves)
                    || step.begun.len() > 1;
                rule!(
                    cx,
                    LogKeeping,
                    is_allowed,
                    "deleted batches of {id} without saving the producer state"
                );
            }
            Effect::Rewrite { log, .. } => self.judge(*log, broker, cx),
            Effect::Note(
                Event::LeaderStarted { partition, .. } | Event::FollowerStarted { partition, .. },
            ) if let Some(replica) = broker.replica(*partition) => {
                self.judge(replica.log().id(), broker, cx);
            }
            _ => {}
        }
    }

    fn judge(&mut self, log: LogId, broker: &Broker, cx: &mut CheckContext<'_>) {
        let latest = self.latest;
        if let Some((history, replica)) = self.of(log, broker) {
            history.audit(replica, latest, cx);
            history.judge(replica, cx);
        }
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "histories do not track the other effects")]
fn log_of(effect: &Effect) -> Option<LogId> {
    match effect {
        Effect::Append { log, .. }
        | Effect::Truncate { log, .. }
        | Effect::Flush { log, .. }
        | Effect::Rewrite { log, .. }
        | Effect::Save { file: FileKey::LogStart(log) | FileKey::LeaderEpochs(log), .. } => {
            Some(*log)
        }
        _ => None,
    }
}

fn high_watermarks(broker: &Broker) -> i64 {
    broker.replicas().map(|(_, replica)| replica.high_watermark().0).sum()
}

/// Returns the sum of the high watermarks in a checkpoint. Each line has a topic, a partition and
/// an offset.
fn saved_high_watermarks(checkpoint: &[u8]) -> i64 {
    let text = String::from_utf8_lossy(checkpoint);
    text.lines().filter_map(|line| line.split(' ').nth(2)?.parse::<i64>().ok()).sum()
}

/// Returns whether a truncation is justified. Only a leader's fetch response may truncate an open
/// log.
fn may_truncate(
    history: &History,
    to: Offset,
    replica: &Replica,
    step: &Step<'_>,
    broker: &Broker,
) -> bool {
    let Some((_, Response::Fetch(reply))) = step.received() else { return false };
    reply.partitions.iter().any(|reply| {
        find_replica(broker, &reply.topic, reply.partition)
            .is_some_and(|it| it.id() == replica.id())
            && history.may_truncate(to, reply)
    })
}

fn has_indexed_its_disk(
    replica: &Replica,
    step: &Step<'_>,
    broker: &Broker,
    cx: &mut CheckContext<'_>,
) {
    let id = replica.id();
    let start = replica.log().start_offset();
    // The checkers receive this step's writes later, and drop a topic as soon as it is deleted.
    let writes_nothing =
        step.effects.iter().all(|it| matches!(it, Effect::Send { .. } | Effect::Respond { .. }));
    if writes_nothing && cx.checkers.image().partition(id).is_some() {
        let indexed = replica.log().batches().map(|batch| batch.base).filter(|base| *base >= start);
        let is_same = indexed.eq(cx.checkers.written(broker.setup().server.node, id, start));
        rule!(
            cx,
            LogKnowledge,
            is_same,
            "has an index for {id} that differs from the batches on disk"
        );
    }
}
