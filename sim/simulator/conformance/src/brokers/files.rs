//! Conformance check D6: a broker checkpoints its high watermarks periodically, at shutdown, and
//! when the saved ones are wrong. It never reuses a log id, and it deletes all files of a removed
//! log.

use bytes::Bytes;
use seedlog::broker::Broker;
use seedlog::event::Event;
use seedlog::ids::LogId;
use seedlog::machine::{Effect, FileKey};
use seedlog::time::Instant;
use seedlog_world::Disk;

use super::incarnation::Incarnation;
use super::shutdown::Shutdown;
use super::{METADATA_LOG, StepView};
use crate::context::CheckContext;
use crate::logs::StartupCheckpoints;

#[derive(Clone, Default)]
pub struct Files {
    /// The highest log id that the broker has found or created.
    last_log: Option<LogId>,
    /// The last high watermark checkpoint of this incarnation. `deadline` is the time of the next
    /// one.
    saved: Bytes,
    deadline: Instant,
    /// The state found on disk at startup. Kept until the broker hosts its partitions.
    found: Option<StartupCheckpoints>,
}

impl Files {
    pub fn begin(at: StepView<'_>, disk: &Disk) -> Self {
        let deadline = at.now() + at.config().high_watermark_checkpoint_interval;
        let last_log = disk.logs().map(|(log, _)| log).max();
        Files { last_log, saved: Bytes::new(), deadline, found: Some(StartupCheckpoints::on(disk)) }
    }

    pub fn step(
        &mut self,
        at: StepView<'_>,
        incarnation: &Incarnation,
        shutdown: &Shutdown,
        cx: &mut CheckContext<'_>,
    ) {
        let is_due = at.is_woken() && at.now() >= self.deadline && !shutdown.has_left();
        if is_due {
            self.deadline = at.now() + at.config().high_watermark_checkpoint_interval;
        }
        // Until the broker hosts its partitions, the previous incarnation's checkpoint is more
        // accurate.
        let must_save = incarnation.is_published && (is_due || shutdown.leaves_now);
        let found = self.found.take_if(|_| incarnation.is_published);
        let is_stale = found
            .is_some_and(|it| at.broker.replicas().any(|(_, replica)| it.is_stale_for(replica)));
        for effect in at.step.effects {
            if let Effect::Save { file: FileKey::HighWatermarks, value } = effect {
                let is_new = std::mem::replace(&mut self.saved, value.clone()) != *value;
                let is_allowed = (must_save || is_stale) && is_new;
                rule!(
                    cx,
                    LogKeeping,
                    is_allowed,
                    "saved a high watermark checkpoint that was not due or had not changed"
                );
            } else if let Effect::Create { log, .. } = effect
                && *log != METADATA_LOG
            {
                let is_new = self.last_log.replace(*log) < Some(*log);
                rule!(cx, LogKeeping, is_new, "reused the id of an earlier log");
            } else if let Effect::Remove { log } = effect
                && *log != METADATA_LOG
            {
                deletes_files(*log, at, cx);
            }
        }
        let is_kept = is_stale && self.saved.is_empty();
        rule!(
            cx,
            LogKeeping,
            !is_kept,
            "kept a high watermark checkpoint that covers batches that reappeared after a crash"
        );
        let moves = || at.step.notes().any(|note| matches!(note, Event::HighWatermark { .. }));
        if must_save && !moves() && !at.step.applies_metadata() {
            let saved = &self.saved;
            let expected = checkpoint(at.broker);
            rule!(
                cx,
                LogKeeping,
                *saved == expected,
                "has the checkpoint {saved:?}; expected {expected:?}"
            );
        }
    }
}

fn deletes_files(log: LogId, at: StepView<'_>, cx: &mut CheckContext<'_>) {
    for file in [FileKey::LeaderEpochs(log), FileKey::Producers(log), FileKey::LogStart(log)] {
        let deletes = at.step.effects.contains(&Effect::Delete { file });
        rule!(cx, LogKeeping, deletes, "removed a log, but kept {file:?}");
    }
}

/// Returns the expected `replication-offset-checkpoint`, with topic ids instead of names.
fn checkpoint(broker: &Broker) -> String {
    let lines = broker.replicas().map(|(id, replica)| {
        format!("{} {} {}\n", id.topic, id.partition, replica.high_watermark())
    });
    let lines: Vec<String> = lines.collect();
    format!("0\n{}\n{}", lines.len(), lines.concat())
}
