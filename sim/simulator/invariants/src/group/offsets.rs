//! Checks groups' committed offsets against the committed log: G3, G6.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use indexmap::IndexMap;
use rustc_hash::FxBuildHasher;
use seedlog::event::OffsetNote;
use seedlog::ids::{Offset, ProducerId};
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::op::Position;
use seedlog::record::schema::{Corrupt, Reader};
use seedlog::record::{BatchHeader, records};

use super::super::checks::{Check, CheckResults};
use super::super::naming;
use super::super::shadow::ShadowBatch;
use super::super::transaction::Closed;
use super::Named;
use super::epochs::ByEpoch;
use super::late_offsets::SentOffsets;
use crate::is_fuzz_client;
use crate::subject::detail;

/// The number of commits that are remembered for each group and partition.
const MAX_COMMITS: usize = 64;

const TOPIC: &str = CoordinatorKind::Group.topic();

/// A group and one of its partitions.
pub type Key = (Arc<str>, Named);

/// Committed offsets according to the committed log of `__consumer_offsets`.
#[derive(Clone, Debug, Default)]
pub struct Offsets {
    kept: IndexMap<Key, PartitionOffsets, FxBuildHasher>,
    /// The pending offsets of open transactions, by coordinator partition and producer ID.
    staged: BTreeMap<(i32, ProducerId), Vec<Staged>>,
}

#[derive(Clone, Debug)]
struct Staged {
    key: Key,
    commit: CommittedOffset,
    /// Whether the offset was sent for an earlier transaction.
    is_late: bool,
}

/// The changes that the end of a transaction makes to committed offsets.
#[derive(Debug, Default)]
pub struct Moves {
    /// The old and new offsets, for offsets that were sent for this transaction.
    pub sent: Vec<(Named, Offset, Offset)>,
    /// For late offsets, the group's offset without and with them.
    pub late: BTreeMap<Key, (Offset, Offset)>,
}

/// One partition's offsets.
#[derive(Clone, Debug, Default)]
struct PartitionOffsets {
    /// The commit that a coordinator would load from the log.
    now: Option<CommittedOffset>,
    /// The recent commits, oldest first, including `now`.
    recent: VecDeque<AppliedCommit>,
    /// The highest offset and the highest log position of all evicted commits.
    forgotten: Option<CommittedOffset>,
    /// The event of the first commit.
    began: u64,
    /// The first and last commit that each coordinator reported.
    reports: ByEpoch<(Arc<OffsetNote>, Arc<OffsetNote>)>,
}

/// A commit, with the events that applied and replaced it.
#[derive(Clone, Copy, Debug)]
struct AppliedCommit {
    commit: CommittedOffset,
    since: u64,
    until: u64,
}

/// A committed offset and the log position of its record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct CommittedOffset {
    /// [`Offset::NONE`] if the offset was deleted.
    offset: Offset,
    at: Offset,
}

impl PartitionOffsets {
    fn apply(&mut self, commit: CommittedOffset, event: u64) {
        // KAFKA-14505: commits are ordered by their own log position, not by that of their
        // transaction's marker.
        if self.now.is_some_and(|now| now.at > commit.at) {
            let last = self.recent.len() - 1;
            self.recent.insert(last, AppliedCommit { commit, since: event, until: event });
        } else {
            match self.recent.back_mut() {
                Some(last) => last.until = event,
                None => self.began = event,
            }
            self.now = Some(commit);
            self.recent.push_back(AppliedCommit { commit, since: event, until: u64::MAX });
        }
        if self.recent.len() > MAX_COMMITS
            && let Some(AppliedCommit { commit: old, .. }) = self.recent.pop_front()
        {
            let past = self.forgotten.get_or_insert(old);
            *past =
                CommittedOffset { offset: past.offset.max(old.offset), at: past.at.max(old.at) };
        }
    }

    /// Returns whether the log has this commit. Evicted commits count as present.
    fn holds(&self, commit: CommittedOffset) -> bool {
        let old = self.forgotten.is_some_and(|past| commit.at <= past.at);
        old || self.recent.iter().any(|known| known.commit == commit)
    }

    /// Returns whether the offset had already decreased this far between two reported commits. A
    /// replaced coordinator does not report the last records that it wrote.
    fn decreased_between(&self, before: &OffsetNote, note: &OffsetNote) -> bool {
        let mut commits = self.recent.iter().map(|known| known.commit);
        commits.any(|it| before.at < it.at && it.at < note.at && it.offset <= note.offset)
    }

    /// Returns whether the log has a commit of this offset at any position.
    fn holds_offset(&self, offset: Offset) -> bool {
        let old = self.forgotten.is_some_and(|past| offset <= past.offset);
        old || self.recent.iter().any(|known| known.commit.offset == offset)
    }
}

/// Decodes OffsetCommitKey and OffsetCommitValue. Returns `None` for other record types and for
/// fuzzing clients.
fn read(key: &[u8], value: Option<&[u8]>) -> Result<Option<(Key, Offset)>, Corrupt> {
    let mut key = Reader::new(key);
    if !matches!(key.i16()?, 0 | 1) {
        return Ok(None);
    }
    let group = key.string()?;
    let topic = key.string()?;
    let partition = key.i32()?;
    if is_fuzz_client(&group) {
        return Ok(None);
    }
    let offset = match value {
        None => Offset::NONE,
        Some(value) => {
            let mut value = Reader::new(value);
            let _version = value.i16()?;
            Offset(value.i64()?)
        }
    };
    Ok(Some(((group, (topic, partition)), offset)))
}

fn describe(note: &OffsetNote) -> String {
    let OffsetNote { group, topic, partition, offset, member, .. } = note;
    if *offset == Offset::NONE {
        return format!("group {group:?} deletes its offset of {topic}-{partition}");
    }
    format!(
        "group {group:?} commits {topic}-{partition} offset {offset} from {}",
        naming::member(member)
    )
}

/// G3: of two successive commits, the second is later in the log. This also holds across a
/// coordinator change, because the new coordinator has loaded the log.
fn check_order(
    before: &OffsetNote,
    note: &OffsetNote,
    may_rewind: bool,
    checks: &mut CheckResults,
) {
    checks.expect(Check::OffsetMonotone, note.at >= before.at, || {
        detail!(
            [commit(note), offset(before.offset), at_topic(TOPIC, note.shard, before.at)],
            "{}, but a newer commit has {} (__consumer_offsets-{} offset {}, after {})",
            describe(note),
            naming::offset(Some(before.offset)),
            note.shard,
            before.at,
            note.at
        )
    });
    // The commits of one member may overtake each other in flight.
    let is_same_member = before.member == note.member || note.member.is_empty();
    // The offsets of a recreated topic restart.
    let removed = note.offset == Offset::NONE || before.topic_id != note.topic_id;
    let holds = is_same_member || removed || may_rewind || note.offset >= before.offset;
    checks.expect(Check::OffsetMonotone, holds, || {
        detail!(
            [commit(note), commit(before), at_topic(TOPIC, note.shard, note.at)],
            "{} (__consumer_offsets-{} offset {}), but {} had already committed offset {}",
            describe(note),
            note.shard,
            note.at,
            naming::member(&before.member),
            before.offset
        )
    });
}

impl Offsets {
    /// Applies a committed data batch. Returns each offset that it lowers, with the old and new
    /// value.
    pub fn written(
        &mut self,
        shard: i32,
        batch: &ShadowBatch,
        header: &BatchHeader,
        sent: &SentOffsets,
        event: u64,
    ) -> Vec<(Key, Offset, Offset)> {
        let mut rewound = Vec::new();
        for record in records(&batch.bytes).unwrap_or_default() {
            let Some(key) = record.key else { continue };
            let Ok(Some((key, offset))) = read(&key, record.value.as_deref()) else { continue };
            let commit = CommittedOffset { offset, at: record.offset };
            if header.is_transactional() {
                let staged = self.staged.entry((shard, header.producer_id)).or_default();
                let by = (header.producer_id, header.producer_epoch);
                staged.push(Staged { is_late: sent.is_late(by, &key, offset), key, commit });
            } else {
                if offset == Offset::NONE {
                    for staged in self.staged.values_mut() {
                        staged.retain(|other| other.key != key);
                    }
                }
                let before = self.kept.get(&key).and_then(|kept| kept.now);
                if let Some(before) = before.filter(|before| offset < before.offset) {
                    rewound.push((key.clone(), before.offset, offset));
                }
                self.kept.entry(key).or_default().apply(commit, event);
            }
        }
        rewound
    }

    /// Applies a marker that ends a transaction in a coordinator partition.
    pub fn closed(&mut self, shard: i32, closed: &Closed, event: u64) -> Moves {
        let staged = self.staged.remove(&(shard, closed.producer)).unwrap_or_default();
        let mut moves = Moves::default();
        for Staged { key, commit, is_late } in staged.into_iter().filter(|_| closed.commit) {
            let kept = self.kept.entry(key.clone()).or_default();
            let before = kept.now.map_or(Offset::ZERO, |now| now.offset.max(Offset::ZERO));
            kept.apply(commit, event);
            if is_late {
                moves.late.entry(key).or_insert((before, before)).1 = commit.offset;
            } else {
                moves.late.remove(&key);
                moves.sent.push((key.1, before, commit.offset));
            }
        }
        moves
    }

    /// G3, G6: an offset that a coordinator reports is in the committed log, and in order.
    pub fn noted(&mut self, note: &Arc<OffsetNote>, is_cut: bool, checks: &mut CheckResults) {
        let key = (Arc::clone(&note.group), (note.topic.clone(), note.partition));
        let kept = self.kept.entry(key).or_default();
        let commit = CommittedOffset { offset: note.offset, at: note.at };
        let known = kept.holds(commit);
        let check = match note.producer {
            Some(_) => Check::OffsetOutputAtomic,
            None => Check::AckedCommitDurable,
        };
        checks.expect(check, known, || {
            let description = describe(note);
            detail!(
                [commit(note), at_topic(TOPIC, note.shard, note.at)],
                "{description}, but that is not committed at __consumer_offsets-{} offset {}",
                note.shard,
                note.at
            )
        });
        let term = note.coordinator_epoch;
        if let Some((_, before)) = kept.reports.at_or_before(term) {
            check_order(before, note, is_cut || kept.decreased_between(before, note), checks);
        }
        if let Some((after, _)) = kept.reports.after(term) {
            check_order(note, after, is_cut || kept.decreased_between(note, after), checks);
        }
        let reports = (Arc::clone(note), Arc::clone(note));
        kept.reports.report(term, reports, |(_, last), (_, new)| *last = new);
    }

    /// G6: the offsets of an acknowledged commit are in the committed log.
    pub fn acknowledged(
        &self,
        client: u32,
        group: &str,
        positions: &[Position],
        checks: &mut CheckResults,
    ) {
        for position in positions {
            let key = (Arc::from(group), (position.topic.clone(), position.partition));
            let kept = self.kept.get(&key);
            let known = kept.is_some_and(|kept| kept.holds_offset(position.offset));
            checks.expect(Check::AckedCommitDurable, known, || {
                detail!(
                    [
                        consumer(client),
                        group(group),
                        at_topic(&position.topic, position.partition, position.offset)
                    ],
                    "{} received an acknowledgment that group {group:?} committed {}-{} offset \
                     {}, but __consumer_offsets has {} for it",
                    naming::consumer(client),
                    position.topic,
                    position.partition,
                    position.offset,
                    naming::offset(kept.and_then(|kept| kept.now.map(|now| now.offset)))
                )
            });
        }
    }

    /// Returns whether this was the committed offset at some time since the event `requested_at`.
    /// Ignores commits before the event `created`, which were for an older topic of the same name.
    pub fn contained(&self, key: &Key, offset: Offset, requested_at: u64, created: u64) -> bool {
        let Some(kept) = self.kept.get(key) else { return offset == Offset::NONE };
        let mut recent = kept.recent.iter().filter(|known| known.since >= created);
        let began = recent.clone().next().is_none_or(|first| first.since >= requested_at);
        let nothing = kept.began >= requested_at || (created > 0 && began);
        (offset == Offset::NONE && nothing)
            || recent.any(|known| known.commit.offset == offset && known.until >= requested_at)
    }

    /// Returns the last committed offset for a topic that was created in the event `created`.
    pub fn since(&self, key: &Key, created: u64) -> Option<Offset> {
        let last = self.kept.get(key)?.recent.back().filter(|known| known.since >= created);
        last.map(|known| known.commit.offset)
    }

    /// Returns whether a transaction wrote this offset, whether or not its marker is written yet.
    pub fn is_written(&self, group: &str, position: &Position) -> bool {
        let same = |key: &Key| {
            *key.0 == *group && key.1.0 == position.topic && key.1.1 == position.partition
        };
        let staged = self.staged.values().flatten();
        let mut staged = staged.filter(|it| same(&it.key));
        if staged.any(|it| it.commit.offset == position.offset) {
            return true;
        }
        let key = (Arc::from(group), (position.topic.clone(), position.partition));
        self.kept.get(&key).is_some_and(|kept| kept.holds_offset(position.offset))
    }

    /// Returns the committed offset that a coordinator would load from the log.
    pub fn committed(&self, group: &str, partition: &Named) -> Option<Offset> {
        let kept = self.kept.get(&(Arc::from(group), partition.clone()))?;
        kept.now.map(|now| now.offset).filter(|offset| *offset != Offset::NONE)
    }

    pub fn size(&self) -> usize {
        self.kept.values().map(|kept| kept.recent.len()).sum()
    }
}
