//! Restores a partition's state from its changelog. Before any record of the partition is
//! processed, the changelog is read up to the end offset that it had at assignment.
//!
//! Only the changelog's leader has that end offset, and a former leader may still respond. Each
//! committed offset therefore carries a changelog leader epoch whose log contains all committed
//! writes (see `changelog_writes`). The next owner ignores leaders with an older epoch.

use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::client::app::engine::{Command, Engine, Partition, Purpose, TurnOutput};
use crate::client::app::processor::{Processor, digest};
use crate::client::metadata::ObservedEpoch;
use crate::collections::CompactSort as _;
use crate::event::{ApplicationNote, RestoredNote};
use crate::ids::{LeaderEpoch, Offset, TopicId, TopicName, TopicRef};
use crate::message::fetch::Isolation;
use crate::message::offsets::{ListOffsetsPartition, ListOffsetsRequest, ListedOffset, OffsetSpec};
use crate::message::{Request, Response};
use crate::op::{Op, Outcome, Position, SeekTo, SendRecord};
use crate::time::Instant;
use crate::tuning::RESTORE_POLL_RECORDS;
use crate::tuning::RESTORE_POLL_TIMEOUT;

/// The partitions that are being restored. They go through the steps together.
#[derive(Clone, Debug)]
pub(super) struct Restore {
    stage: RestoreStage,
    targets: Vec<Target>,
    /// Whether a poll is pending. Only one is pending at a time, even if the partitions change.
    polling: bool,
    /// The end of the backoff after a failed poll.
    poll_not_before: Instant,
}

#[derive(Clone, Debug)]
struct Target {
    partition: Partition,
    ownership: u64,
    /// The end offset of the changelog partition.
    end: Offset,
    /// The restore position in the changelog partition.
    reached: Option<Offset>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RestoreStage {
    Idle { not_before: Instant },
    FetchingEpochs,
    FetchingEnds,
    Seeking { pending: usize },
    Reading,
}

impl Default for Restore {
    fn default() -> Self {
        Restore {
            stage: RestoreStage::Idle { not_before: Instant::ZERO },
            targets: Vec::new(),
            polling: false,
            poll_not_before: Instant::ZERO,
        }
    }
}

/// The prefix of the committed offset's metadata. The changelog's topic id and leader epoch follow
/// it.
const METADATA_PREFIX: &str = "changelog=";

pub(super) fn note(seen: ObservedEpoch) -> Option<Arc<str>> {
    let ObservedEpoch { topic, epoch } = seen;
    (epoch != LeaderEpoch::NONE).then(|| format!("{METADATA_PREFIX}{topic}/{}", epoch.0).into())
}

fn noted(position: &Position) -> Option<ObservedEpoch> {
    let (topic, epoch) =
        position.metadata.as_deref()?.strip_prefix(METADATA_PREFIX)?.split_once('/')?;
    Some(ObservedEpoch { topic: TopicId::parse(topic)?, epoch: LeaderEpoch(epoch.parse().ok()?) })
}

/// Builds a request for the end offsets of changelog partitions. The offsets include open
/// transactions, which must commit or abort before the state is complete.
pub(super) fn list_ends(changelog: &TopicName, partitions: impl Iterator<Item = i32>) -> Op {
    let query = |partition| ListOffsetsPartition {
        topic: TopicRef::Name(changelog.clone()),
        partition,
        current_leader_epoch: LeaderEpoch::NONE,
        spec: OffsetSpec::Latest,
    };
    let partitions = partitions.map(query).collect();
    Op::Admin(Request::ListOffsets(ListOffsetsRequest {
        isolation: Isolation::ReadUncommitted,
        partitions,
    }))
}

/// Returns the end offsets that were listed without an error.
pub(super) fn ends_in(outcome: &Outcome) -> impl Iterator<Item = &ListedOffset> {
    let offsets = if let Outcome::Answered(response) = outcome
        && let Response::ListOffsets(response) = &**response
    {
        &response.partitions[..]
    } else {
        &[]
    };
    offsets.iter().filter(|found| found.error.is_ok())
}

impl<P: Processor> Engine<P> {
    /// Advances the restore of partitions whose state is not restored yet.
    pub(super) fn restore_partitions(&mut self, now: Instant, turn: &mut TurnOutput) {
        if self.setup.changelog.is_none() {
            return;
        }
        match self.restore.stage {
            RestoreStage::Idle { not_before } => {
                let is_needed = self.partitions.values().any(|state| !state.restored);
                // The changelog is complete only once the outcome of the last transaction is known.
                if !is_needed || !self.transaction.is_known() {
                    return;
                }
                if not_before > now {
                    return self.wake_at(not_before);
                }
                self.fetch_epochs(turn);
            }
            RestoreStage::Reading => {
                let is_restored = |target: &Target| target.reached >= Some(target.end);
                if self.restore.targets.iter().all(is_restored) {
                    return self.restored(now, turn);
                }
                if self.restore.poll_not_before > now {
                    return self.wake_at(self.restore.poll_not_before);
                }
                if !self.restore.polling {
                    self.restore.polling = true;
                    let poll = Op::Poll {
                        max_records: RESTORE_POLL_RECORDS,
                        timeout: RESTORE_POLL_TIMEOUT,
                    };
                    turn.commands.push(Command::Restorer(Purpose::RestorePoll, poll));
                }
            }
            RestoreStage::FetchingEpochs
            | RestoreStage::FetchingEnds
            | RestoreStage::Seeking { .. } => {}
        }
    }

    /// Fetches the committed offsets, which carry the changelog's leader epochs.
    fn fetch_epochs(&mut self, turn: &mut TurnOutput) {
        let mut targets = Vec::new();
        for (partition, state) in self.partitions.iter_mut().filter(|(_, state)| !state.restored) {
            state.local.clear();
            let partition = partition.clone();
            let ownership = state.ownership;
            targets.push(Target { partition, ownership, end: Offset::MAX, reached: None });
        }
        let partitions = targets.iter().map(|target| target.partition.clone()).collect();
        self.restore.stage = RestoreStage::FetchingEpochs;
        self.restore.targets = targets;
        turn.commands.push(Command::Consumer(Purpose::Epochs, Op::Committed(partitions)));
    }

    pub(super) fn epochs_received(
        &mut self,
        now: Instant,
        outcome: &Outcome,
        turn: &mut TurnOutput,
    ) {
        let Some(changelog) = self.setup.changelog.clone() else { return };
        let Outcome::Committed(positions) = outcome else {
            let not_before = now + self.setup.config.retry_backoff;
            self.restore.stage = RestoreStage::Idle { not_before };
            return;
        };
        for position in positions.iter() {
            if let Some(seen) = noted(position) {
                turn.commands.push(Command::NoteEpoch(changelog.clone(), position.partition, seen));
            }
        }
        self.restore.stage = RestoreStage::FetchingEnds;
        let partitions = self.restore.targets.iter().map(|target| target.partition.1);
        turn.commands.push(Command::Admin(Purpose::Ends, list_ends(&changelog, partitions)));
    }

    pub(super) fn ends_received(&mut self, now: Instant, outcome: &Outcome, turn: &mut TurnOutput) {
        let Some(changelog) = self.setup.changelog.clone() else { return };
        for found in ends_in(outcome) {
            let targets = &mut self.restore.targets;
            if let Some(target) = targets.iter_mut().find(|of| of.partition.1 == found.partition) {
                target.end = found.offset;
                let seen = found.leader_epoch.into();
                turn.commands.push(Command::NoteEpoch(changelog.clone(), found.partition, seen));
            }
        }
        if self.restore.targets.iter().any(|target| target.end == Offset::MAX) {
            let not_before = now + self.setup.config.retry_backoff;
            self.restore.stage = RestoreStage::Idle { not_before };
            return;
        }
        let targets = self.restore.targets.iter();
        let list: Vec<Partition> = targets.map(|it| (changelog.clone(), it.partition.1)).collect();
        turn.commands.push(Command::Restorer(Purpose::RestoreAssign, Op::Assign(list.clone())));
        self.restore.stage = RestoreStage::Seeking { pending: list.len() };
        for (topic, partition) in list {
            let seek = Op::Seek { topic, partition, to: SeekTo::Earliest };
            turn.commands.push(Command::Restorer(Purpose::RestoreSeek, seek));
        }
    }

    pub(super) fn on_restore_seek(&mut self) {
        if let RestoreStage::Seeking { pending } = self.restore.stage {
            self.restore.stage = match pending - 1 {
                0 => RestoreStage::Reading,
                pending => RestoreStage::Seeking { pending },
            };
        }
    }

    pub(super) fn restore_polled(
        &mut self,
        now: Instant,
        outcome: &Outcome,
        turn: &mut TurnOutput,
    ) {
        self.restore.polling = false;
        let Outcome::Polled(records) = outcome else {
            self.restore.poll_not_before = now + self.setup.config.retry_backoff;
            turn.commands.push(Command::ReadAgain);
            return;
        };
        for record in records.iter() {
            let targets = &self.restore.targets;
            let Some(target) = targets.iter().find(|target| target.partition.1 == record.partition)
            else {
                continue;
            };
            let Some(state) = self.partitions.get_mut(&target.partition) else { continue };
            let (true, Some(key)) = (state.ownership == target.ownership, &record.key) else {
                continue;
            };
            match &record.value {
                Some(value) => {
                    state.local.insert(key.clone(), value.clone());
                }
                None => {
                    state.local.remove(key);
                }
            }
        }
    }

    /// Records the restore position of each changelog partition.
    pub(super) fn restored_to(&mut self, positions: &[(i32, Offset)]) {
        if self.restore.stage != RestoreStage::Reading {
            return;
        }
        for target in &mut self.restore.targets {
            let found = positions.iter().find(|(partition, _)| *partition == target.partition.1);
            target.reached = found.map(|(_, offset)| *offset);
        }
    }

    fn restored(&mut self, now: Instant, turn: &mut TurnOutput) {
        let changelog = self.setup.changelog.as_ref().expect("a restore requires a changelog");
        for target in core::mem::take(&mut self.restore.targets) {
            if let Some(state) = self.partitions.get_mut(&target.partition)
                && state.ownership == target.ownership
            {
                state.restored = true;
                turn.notes.push(ApplicationNote::Restored(RestoredNote {
                    by: Arc::clone(&self.setup.client_id),
                    changelog: changelog.clone(),
                    partition: target.partition.1,
                    upto: target.reached.unwrap_or(target.end),
                    digest: digest(&state.local),
                }));
            }
        }
        self.restore.stage = RestoreStage::Idle { not_before: now };
        self.wake_at(now);
    }

    /// Returns the changelog records to write: the latest value of each changed key.
    pub(super) fn changelog(
        &self,
        partition: &Partition,
        changed: &[(Bytes, Option<Bytes>)],
    ) -> Vec<SendRecord> {
        let Some(topic) = self.setup.changelog.as_ref().filter(|_| self.has_changelog()) else {
            return Vec::new();
        };
        let mut keys: Vec<&Bytes> = changed.iter().map(|(key, _)| key).collect();
        keys.compact_sort();
        keys.dedup();
        let state = self.partitions.get(partition).map(|state| &state.local);
        let record = |key: &Bytes| SendRecord {
            topic: topic.clone(),
            partition: Some(partition.1),
            key: Some(key.clone()),
            value: state.and_then(|state| state.get(key)).cloned(),
            headers: Vec::new(),
            timestamp: None,
        };
        keys.into_iter().map(record).collect()
    }
}
