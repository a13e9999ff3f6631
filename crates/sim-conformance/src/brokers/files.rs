//! D6: a broker checkpoints its high watermarks periodically, at shutdown, and when the saved ones
//! are wrong. It never reuses a log id, and it deletes all files of a removed log.

use bytes::Bytes;
use seedlog::broker::Broker;
use seedlog::event::Event;
use seedlog::ids::LogId;
use seedlog::machine::{Effect, FileKey};
use seedlog::time::Instant;
use seedlog_sim_world::Disk;

use super::life::Life;
use super::shutdown::Shutdown;
use super::{METADATA_LOG, Moment};
use crate::court::Court;
use crate::logs::Found;

#[derive(Clone, Default)]
pub struct Files {
    /// The highest log id that the broker has found or created.
    last_log: Option<LogId>,
    /// The last high watermark checkpoint of this incarnation. `due` is the time of the next one.
    saved: Bytes,
    due: Instant,
    /// The state found on disk at startup. Kept until the broker hosts its partitions.
    found: Option<Found>,
}

impl Files {
    pub fn begin(at: Moment<'_>, disk: &Disk) -> Self {
        let due = at.now() + at.config().high_watermark_checkpoint_interval;
        let last_log = disk.logs().map(|(log, _)| log).max();
        Files { last_log, saved: Bytes::new(), due, found: Some(Found::on(disk)) }
    }

    pub fn step(
        &mut self,
        at: Moment<'_>,
        life: &Life,
        shutdown: &Shutdown,
        court: &mut Court<'_>,
    ) {
        let is_time = at.is_woken() && at.now() >= self.due && !shutdown.has_left();
        if is_time {
            self.due = at.now() + at.config().high_watermark_checkpoint_interval;
        }
        // Until the broker hosts its partitions, the previous incarnation's checkpoint is more
        // accurate.
        let is_due = life.is_published && (is_time || shutdown.leaves_now);
        let found = self.found.take_if(|_| life.is_published);
        let is_wrong =
            found.is_some_and(|it| at.broker.replicas().any(|(_, own)| it.is_wrong_about(own)));
        for effect in at.step.effects {
            if let Effect::Save { file: FileKey::HighWatermarks, value } = effect {
                let is_new = std::mem::replace(&mut self.saved, value.clone()) != *value;
                let may = (is_due || is_wrong) && is_new;
                rule!(
                    court,
                    LogKeeping,
                    may,
                    "saved a high watermark checkpoint that was not due or had not changed"
                );
            } else if let Effect::Create { log, .. } = effect
                && *log != METADATA_LOG
            {
                let is_new = self.last_log.replace(*log) < Some(*log);
                rule!(court, LogKeeping, is_new, "reused the id of an earlier log");
            } else if let Effect::Remove { log } = effect
                && *log != METADATA_LOG
            {
                deletes_files(*log, at, court);
            }
        }
        let is_kept = is_wrong && self.saved.is_empty();
        rule!(
            court,
            LogKeeping,
            !is_kept,
            "kept a high watermark checkpoint that covers batches that reappeared after a crash"
        );
        let moves = || at.step.notes().any(|note| matches!(note, Event::HighWatermark { .. }));
        if is_due && !moves() && !at.step.applies_metadata() {
            let (saved, due) = (&self.saved, checkpoint(at.broker));
            rule!(
                court,
                LogKeeping,
                *saved == due,
                "has the checkpoint {saved:?}; expected {due:?}"
            );
        }
    }
}

fn deletes_files(log: LogId, at: Moment<'_>, court: &mut Court<'_>) {
    for file in [FileKey::LeaderEpochs(log), FileKey::Producers(log), FileKey::LogStart(log)] {
        let deletes = at.step.effects.contains(&Effect::Delete { file });
        rule!(court, LogKeeping, deletes, "removed a log, but kept {file:?}");
    }
}

/// Returns the expected `replication-offset-checkpoint`, with topic ids instead of names.
fn checkpoint(broker: &Broker) -> String {
    let lines = broker
        .replicas()
        .map(|(id, own)| format!("{} {} {}\n", id.topic, id.partition, own.high_watermark()));
    let lines: Vec<String> = lines.collect();
    format!("0\n{}\n{}", lines.len(), lines.concat())
}
