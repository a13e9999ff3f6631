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
    stage: Stage,
    targets: Vec<Target>,
    /// Whether a poll is pending. Only one is pending at a time, even if the partitions change.
    polling: bool,
    /// The end of the backoff after a failed poll.
    poll_not_before: Instant,
}

#[derive(Clone, Debug)]
struct Target {
    lane: Partition,
    ownership: u64,
    /// The end offset of the changelog partition.
    end: Offset,
    /// The restore position in the changelog partition.
    reached: Option<Offset>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Idle { not_before: Instant },
    AskingEpochs,
    AskingEnds,
    Seeking { unanswered: usize },
    Reading,
}

impl Default for Restore {
    fn default() -> Self {
        Restore {
            stage: Stage::Idle { not_before: Instant::ZERO },
            targets: Vec::new(),
            polling: false,
            poll_not_before: Instant::ZERO,
        }
    }
}

/// The prefix of the committed offset's metadata. The changelog's topic id and leader epoch follow
/// it.
const METADATA_PREFIX: &str = "changelog=";

pub(super) fn note(heard: ObservedEpoch) -> Option<Arc<str>> {
    let ObservedEpoch { topic, epoch } = heard;
    (epoch != LeaderEpoch::NONE).then(|| format!("{METADATA_PREFIX}{topic}/{}", epoch.0).into())
}

fn noted(position: &Position) -> Option<ObservedEpoch> {
    let (topic, epoch) =
        position.metadata.as_deref()?.strip_prefix(METADATA_PREFIX)?.split_once('/')?;
    Some(ObservedEpoch { topic: TopicId::parse(topic)?, epoch: LeaderEpoch(epoch.parse().ok()?) })
}

/// Builds a request for the end offsets of changelog partitions. The offsets include open
/// transactions, which must commit or abort before the state is complete.
pub(super) fn ask_for_ends(changelog: &TopicName, partitions: impl Iterator<Item = i32>) -> Op {
    let asked = |partition| ListOffsetsPartition {
        topic: TopicRef::Name(changelog.clone()),
        partition,
        current_leader_epoch: LeaderEpoch::NONE,
        spec: OffsetSpec::Latest,
    };
    let (isolation, partitions) = (Isolation::ReadUncommitted, partitions.map(asked).collect());
    Op::Admin(Request::ListOffsets(ListOffsetsRequest { isolation, partitions }))
}

/// Returns the end offsets that were listed without an error.
pub(super) fn ends_in(outcome: &Outcome) -> impl Iterator<Item = &ListedOffset> {
    let answers = if let Outcome::Answered(response) = outcome
        && let Response::ListOffsets(answer) = &**response
    {
        &answer.partitions[..]
    } else {
        &[]
    };
    answers.iter().filter(|found| found.error.is_ok())
}

impl<P: Processor> Engine<P> {
    /// Advances the restore of partitions whose state is not restored yet.
    pub(super) fn restore_lanes(&mut self, now: Instant, todo: &mut TurnOutput) {
        if self.setup.changelog.is_none() {
            return;
        }
        match self.restore.stage {
            Stage::Idle { not_before } => {
                let due = self.lanes.values().any(|lane| !lane.restored);
                // The changelog is complete only once the outcome of the last transaction is known.
                if !due || !self.transaction.is_known() {
                    return;
                }
                if not_before > now {
                    return self.wake_at(not_before);
                }
                self.ask_epochs(todo);
            }
            Stage::Reading => {
                let is_there = |target: &Target| target.reached >= Some(target.end);
                if self.restore.targets.iter().all(is_there) {
                    return self.restored(now, todo);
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
                    todo.asks.push(Command::Restorer(Purpose::RestorePoll, poll));
                }
            }
            Stage::AskingEpochs | Stage::AskingEnds | Stage::Seeking { .. } => {}
        }
    }

    /// Fetches the committed offsets, which carry the changelog's leader epochs.
    fn ask_epochs(&mut self, todo: &mut TurnOutput) {
        let mut targets = Vec::new();
        for (partition, lane) in self.lanes.iter_mut().filter(|(_, lane)| !lane.restored) {
            lane.state.clear();
            let (lane, ownership) = (partition.clone(), lane.ownership);
            targets.push(Target { lane, ownership, end: Offset::MAX, reached: None });
        }
        let partitions = targets.iter().map(|target| target.lane.clone()).collect();
        self.restore.stage = Stage::AskingEpochs;
        self.restore.targets = targets;
        todo.asks.push(Command::Consumer(Purpose::Epochs, Op::Committed(partitions)));
    }

    pub(super) fn epochs_received(
        &mut self,
        now: Instant,
        outcome: &Outcome,
        todo: &mut TurnOutput,
    ) {
        let Some(changelog) = self.setup.changelog.clone() else { return };
        let Outcome::Committed(positions) = outcome else {
            let not_before = now + self.setup.config.retry_backoff;
            self.restore.stage = Stage::Idle { not_before };
            return;
        };
        for position in positions.iter() {
            if let Some(heard) = noted(position) {
                todo.asks.push(Command::NoteEpoch(changelog.clone(), position.partition, heard));
            }
        }
        self.restore.stage = Stage::AskingEnds;
        let partitions = self.restore.targets.iter().map(|target| target.lane.1);
        todo.asks.push(Command::Admin(Purpose::Ends, ask_for_ends(&changelog, partitions)));
    }

    pub(super) fn ends_received(&mut self, now: Instant, outcome: &Outcome, todo: &mut TurnOutput) {
        let Some(changelog) = self.setup.changelog.clone() else { return };
        for found in ends_in(outcome) {
            let targets = &mut self.restore.targets;
            if let Some(target) = targets.iter_mut().find(|of| of.lane.1 == found.partition) {
                target.end = found.offset;
                let heard = found.leader_epoch.into();
                todo.asks.push(Command::NoteEpoch(changelog.clone(), found.partition, heard));
            }
        }
        if self.restore.targets.iter().any(|target| target.end == Offset::MAX) {
            let not_before = now + self.setup.config.retry_backoff;
            self.restore.stage = Stage::Idle { not_before };
            return;
        }
        let list: Vec<Partition> =
            self.restore.targets.iter().map(|target| (changelog.clone(), target.lane.1)).collect();
        todo.asks.push(Command::Restorer(Purpose::RestoreAssign, Op::Assign(list.clone())));
        self.restore.stage = Stage::Seeking { unanswered: list.len() };
        for (topic, partition) in list {
            let seek = Op::Seek { topic, partition, to: SeekTo::Earliest };
            todo.asks.push(Command::Restorer(Purpose::RestoreSeek, seek));
        }
    }

    pub(super) fn restore_sought(&mut self) {
        if let Stage::Seeking { unanswered } = self.restore.stage {
            self.restore.stage = match unanswered - 1 {
                0 => Stage::Reading,
                unanswered => Stage::Seeking { unanswered },
            };
        }
    }

    pub(super) fn restore_polled(
        &mut self,
        now: Instant,
        outcome: &Outcome,
        todo: &mut TurnOutput,
    ) {
        self.restore.polling = false;
        let Outcome::Polled(records) = outcome else {
            self.restore.poll_not_before = now + self.setup.config.retry_backoff;
            todo.asks.push(Command::ReadAgain);
            return;
        };
        for record in records.iter() {
            let targets = &self.restore.targets;
            let Some(target) = targets.iter().find(|target| target.lane.1 == record.partition)
            else {
                continue;
            };
            let Some(lane) = self.lanes.get_mut(&target.lane) else { continue };
            let (true, Some(key)) = (lane.ownership == target.ownership, &record.key) else {
                continue;
            };
            match &record.value {
                Some(value) => drop(lane.state.insert(key.clone(), value.clone())),
                None => drop(lane.state.remove(key)),
            }
        }
    }

    /// Records the restore position of each changelog partition.
    pub(super) fn restored_to(&mut self, positions: &[(i32, Offset)]) {
        if self.restore.stage != Stage::Reading {
            return;
        }
        for target in &mut self.restore.targets {
            let found = positions.iter().find(|(partition, _)| *partition == target.lane.1);
            target.reached = found.map(|(_, offset)| *offset);
        }
    }

    fn restored(&mut self, now: Instant, todo: &mut TurnOutput) {
        let changelog = self.setup.changelog.as_ref().expect("a restore requires a changelog");
        for target in core::mem::take(&mut self.restore.targets) {
            if let Some(lane) = self.lanes.get_mut(&target.lane)
                && lane.ownership == target.ownership
            {
                lane.restored = true;
                todo.notes.push(ApplicationNote::Restored(RestoredNote {
                    by: Arc::clone(&self.setup.client_id),
                    changelog: changelog.clone(),
                    partition: target.lane.1,
                    upto: target.reached.unwrap_or(target.end),
                    digest: digest(&lane.state),
                }));
            }
        }
        self.restore.stage = Stage::Idle { not_before: now };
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
        keys.sort();
        keys.dedup();
        let state = self.lanes.get(partition).map(|lane| &lane.state);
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
