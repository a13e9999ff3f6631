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
use super::responses::{replica, replica_of};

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
        } else if let Input::Flushed { log, upto } = step.input
            && let Some(history) = self.histories.get_mut(log)
        {
            history.flushed(*upto);
        }
        self.follow(step, broker, cx);
        self.copies(step, broker, cx);
        for effect in step.effects {
            self.effect(effect, step, broker, cx);
        }
        if step.applies_metadata() {
            broker.replicas().for_each(|(_, own)| self.hosts(own, step, cx));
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
                && let Some((history, own)) = self.of(*log, broker)
            {
                let (id, may) = (own.id(), may_truncate(history, *to, own, step, broker));
                rule!(cx, JustReplica, may, "truncated {id} to offset {to} without a reason");
            }
        }
        let latest = self.latest;
        for effect in step.effects {
            if let Some((history, own)) = log_of(effect).and_then(|log| self.of(log, broker)) {
                history.effect(effect, own, latest, cx);
            }
        }
        for effect in step.effects {
            if let Effect::Append { log, .. } | Effect::Truncate { log, .. } = effect
                && let Some((history, own)) = self.of(*log, broker)
            {
                history.written(own, cx);
            }
        }
    }

    fn copies(&mut self, step: &Step<'_>, broker: &Broker, cx: &mut CheckContext<'_>) {
        for mut modeled in self.followers.drain(..).filter(|_| !step.applies_metadata()) {
            let Some((Request::Fetch(asked), Response::Fetch(reply))) = step.received() else {
                return;
            };
            let (id, config) = (modeled.own.id(), &broker.setup().broker);
            let is_own = asked.replica.is_some_and(|(_, epoch)| epoch == broker.epoch());
            for (sent, reply) in asked.partitions.iter().zip(&reply.partitions).filter(|_| is_own) {
                let own = replica(broker, &sent.topic, sent.partition).filter(|it| it.id() == id);
                let Some(own) = own else { continue };
                let (now, effects) = (step.now.mono, step.effects);
                let wrong =
                    modeled.on_response(&Exchange { sent, reply, now, config, own, effects }).err();
                let (holds, what) = (wrong.is_none(), wrong.unwrap_or_default());
                rule!(
                    cx,
                    LogKnowledge,
                    holds,
                    "processed a fetch response for {id}, and then differed from the model in \
                     {what}"
                );
            }
        }
    }

    /// Updates a history after new metadata, which may have opened the log or changed its config.
    fn hosts(&mut self, own: &Replica, step: &Step<'_>, cx: &mut CheckContext<'_>) {
        let (id, log, run) = (own.id(), own.log(), step.scenario.phases.safety);
        if let Some(history) = self.histories.get_mut(&log.id()) {
            return history.configured(log, run);
        }
        self.histories.entry(log.id()).or_insert(History::opened(log, step)).judge(own, cx);
        let mark = self.found.high_watermark(own);
        // A leader that is the only ISR member commits immediately.
        let has = own.high_watermark() == mark || (own.leads() && own.high_watermark() > mark);
        rule!(
            cx,
            LogKeeping,
            has,
            "opened {id} with a high watermark that differs from its checkpoint"
        );
    }

    fn audit(&mut self, step: &Step<'_>, broker: &Broker, cx: &mut CheckContext<'_>) {
        self.audits += 1;
        for (turn, (_, own)) in (self.audits..).zip(broker.replicas()) {
            let log = own.log().id();
            let compacted = self.compacted.get(&log).copied().unwrap_or_default();
            retention::periodic(own, compacted, step, cx);
            let Some(history) = self.histories.get_mut(&log) else { continue };
            history.audit(own, self.latest, cx);
            // These checks scan the whole log, so they run rarely.
            if turn.is_multiple_of(32) {
                history.judge(own, cx);
                has_indexed_its_disk(own, step, broker, cx);
            }
        }
        // A broker keeps all logs until it has applied the metadata. One log is the metadata log.
        let has_orphans =
            (1..step.logs_on_disk.saturating_sub(1)).contains(&broker.replicas().count());
        let may = !has_orphans || cx.may_be_pending(("strays", step.logs_on_disk), Duration::ZERO);
        rule!(cx, LogKeeping, may, "kept the log of a partition that it does not host");
        let (count, saved) = &mut self.checkpoints;
        if *saved.get_or_insert(high_watermarks(broker)) != high_watermarks(broker) {
            let every = step.scenario.broker.high_watermark_checkpoint_interval;
            let may = cx.may_be_pending(("checkpoint", count), 2 * every);
            rule!(cx, LogKeeping, may, "did not checkpoint its high watermarks within {every:?}");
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
                let is_clean = broker.replicas().map(|(_, own)| own.log()).all(|log| {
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
            Effect::Load { log, .. } if let Some(own) = of(log) => {
                let upto = self.compacted.entry(*log).or_default();
                *upto = retention::active(own.log()).max(*upto);
            }
            Effect::Save { file: FileKey::LogStart(log), value } if let Some(own) = of(log) => {
                let (id, start) = (own.id(), decode_offset(value).unwrap_or_default());
                let may = retention::may_begin_at(start, own, step, broker, cx);
                rule!(cx, LogKeeping, may, "deleted {id} below offset {start} without a reason");
            }
            Effect::Trim { log, .. } if let Some(own) = of(log) => {
                let mut before = step.effects.iter().take_while(|other| *other != effect);
                let (id, key) = (own.id(), FileKey::Producers(*log));
                let saves = |it: &Effect| matches!(it, Effect::Save { file, .. } if *file == key);
                let may =
                    own.log().producers().is_empty() || before.any(saves) || step.begun.len() > 1;
                rule!(
                    cx,
                    LogKeeping,
                    may,
                    "deleted batches of {id} without saving the producer state"
                );
            }
            Effect::Rewrite { log, .. } => self.judge(*log, broker, cx),
            Effect::Note(
                Event::LeaderStarted { partition, .. } | Event::FollowerStarted { partition, .. },
            ) if let Some(own) = broker.replica(*partition) => {
                self.judge(own.log().id(), broker, cx);
            }
            _ => {}
        }
    }

    fn judge(&mut self, log: LogId, broker: &Broker, cx: &mut CheckContext<'_>) {
        let latest = self.latest;
        if let Some((history, own)) = self.of(log, broker) {
            history.audit(own, latest, cx);
            history.judge(own, cx);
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
    broker.replicas().map(|(_, own)| own.high_watermark().0).sum()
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
    own: &Replica,
    step: &Step<'_>,
    broker: &Broker,
) -> bool {
    let Some((_, Response::Fetch(reply))) = step.received() else { return false };
    reply.partitions.iter().any(|reply| {
        replica(broker, &reply.topic, reply.partition).is_some_and(|it| it.id() == own.id())
            && history.may_truncate(to, reply)
    })
}

fn has_indexed_its_disk(
    own: &Replica,
    step: &Step<'_>,
    broker: &Broker,
    cx: &mut CheckContext<'_>,
) {
    let (id, start) = (own.id(), own.log().start_offset());
    // The checkers receive this step's writes later, and drop a topic as soon as it is deleted.
    let writes_nothing =
        step.effects.iter().all(|it| matches!(it, Effect::Send { .. } | Effect::Respond { .. }));
    if writes_nothing && cx.checkers.image().partition(id).is_some() {
        let indexed = own.log().batches().map(|batch| batch.base).filter(|base| *base >= start);
        let is_same = indexed.eq(cx.checkers.written(broker.setup().server.node, id, start));
        rule!(
            cx,
            LogKnowledge,
            is_same,
            "has an index for {id} that differs from the batches on disk"
        );
    }
}
