//! D6: a broker saves its high watermarks by the clock, at its end, and when it finds the saved
//! ones wrong. It uses a log's id once, and leaves no file of a log that it removes.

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
    /// The highest id of a log that it has found or made.
    last_log: Option<LogId>,
    /// The last checkpoint of high watermarks of this life, and when the next is due.
    saved: Bytes,
    due: Instant,
    /// What it has started with, until it hosts its partitions.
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
        // Until it hosts its partitions, the checkpoint of its last life is the better one.
        let is_due = life.is_published && (is_time || shutdown.leaves_now);
        let found = self.found.take_if(|_| life.is_published);
        let is_wrong =
            found.is_some_and(|it| at.broker.replicas().any(|(_, own)| it.is_wrong_about(own)));
        for effect in at.step.effects {
            if let Effect::Save { file: FileKey::HighWatermarks, value } = effect {
                let is_new = std::mem::replace(&mut self.saved, value.clone()) != *value;
                let may = (is_due || is_wrong) && is_new;
                rule!(court, LogKeeping, may, "has no cause to save high watermarks");
            } else if let Effect::Create { log, .. } = effect
                && *log != METADATA_LOG
            {
                let is_new = self.last_log.replace(*log) < Some(*log);
                rule!(court, LogKeeping, is_new, "gives a new log the id of an earlier one");
            } else if let Effect::Remove { log } = effect
                && *log != METADATA_LOG
            {
                deletes_files(*log, at, court);
            }
        }
        let is_kept = is_wrong && self.saved.is_empty();
        rule!(court, LogKeeping, !is_kept, "keeps a checkpoint that covers revived batches");
        let moves = || at.step.notes().any(|note| matches!(note, Event::HighWatermark { .. }));
        if is_due && !moves() && !at.step.applies_metadata() {
            let (saved, due) = (&self.saved, checkpoint(at.broker));
            rule!(court, LogKeeping, *saved == due, "has the checkpoint {saved:?}, not {due:?}");
        }
    }
}

fn deletes_files(log: LogId, at: Moment<'_>, court: &mut Court<'_>) {
    for file in [FileKey::LeaderEpochs(log), FileKey::Producers(log), FileKey::LogStart(log)] {
        let deletes = at.step.effects.contains(&Effect::Delete { file });
        rule!(court, LogKeeping, deletes, "removes a log, and keeps {file:?}");
    }
}

/// `replication-offset-checkpoint`, with the ids of topics.
fn checkpoint(broker: &Broker) -> String {
    let lines = broker
        .replicas()
        .map(|(id, own)| format!("{} {} {}\n", id.topic, id.partition, own.high_watermark()));
    let lines: Vec<String> = lines.collect();
    format!("0\n{}\n{}", lines.len(), lines.concat())
}
