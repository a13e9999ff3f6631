//! What is committed for groups, read from the committed log itself: G3, G6.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use indexmap::IndexMap;
use rustc_hash::FxBuildHasher;
use seedlog::event::OffsetNote;
use seedlog::ids::{Offset, ProducerId};
use seedlog::op::Position;
use seedlog::record::schema::{Corrupt, Reader};
use seedlog::record::{BatchHeader, records};

use super::super::shadow::ShadowBatch;
use super::super::tally::{Check, Tally};
use super::super::transaction::Closed;
use super::super::words;
use super::Named;
use super::epochs::ByEpoch;
use super::late_offsets::SentOffsets;
use crate::is_stray;

/// Commits remembered of each partition of each group.
const REMEMBERED: usize = 64;

/// A group's partition.
pub type Key = (Arc<str>, Named);

/// Committed offsets, as the committed log of `__consumer_offsets` has them.
#[derive(Clone, Debug, Default)]
pub struct Offsets {
    kept: IndexMap<Key, PartitionOffsets, FxBuildHasher>,
    /// By shard and producer: what open transactions are about to commit.
    staged: BTreeMap<(i32, ProducerId), Vec<Staged>>,
}

#[derive(Clone, Debug)]
struct Staged {
    key: Key,
    commit: CommittedOffset,
    /// It was meant for an earlier transaction.
    is_late: bool,
}

/// What the end of a transaction does to committed offsets.
#[derive(Debug, Default)]
pub struct Moves {
    /// By the offsets that were sent for it: from where and to where.
    pub own: Vec<(Named, Offset, Offset)>,
    /// By late ones: where the group would be without them, and where it is.
    pub late: BTreeMap<Key, (Offset, Offset)>,
}

/// One partition's offsets.
#[derive(Clone, Debug, Default)]
struct PartitionOffsets {
    /// The commit that counts for a coordinator that replays the log.
    now: Option<CommittedOffset>,
    /// What it was before, oldest first, `now` included.
    recent: VecDeque<Held>,
    /// The highest offset of all forgotten commits, and the newest position in the log of any.
    forgotten: Option<CommittedOffset>,
    /// The event of the first commit.
    began: u64,
    /// The first and the last commit that each coordinator has reported.
    said: ByEpoch<(Arc<OffsetNote>, Arc<OffsetNote>)>,
}

/// A commit, from the event that brought it to the event that replaced it.
#[derive(Clone, Copy, Debug)]
struct Held {
    commit: CommittedOffset,
    since: u64,
    until: u64,
}

/// An offset, and where its record is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct CommittedOffset {
    /// [`Offset::NONE`]: removed.
    offset: Offset,
    at: Offset,
}

impl PartitionOffsets {
    fn apply(&mut self, commit: CommittedOffset, event: u64) {
        // KAFKA-14505: a commit counts by its place in the log, not by that of its transaction's
        // marker.
        if self.now.is_some_and(|now| now.at > commit.at) {
            let last = self.recent.len() - 1;
            self.recent.insert(last, Held { commit, since: event, until: event });
        } else {
            match self.recent.back_mut() {
                Some(last) => last.until = event,
                None => self.began = event,
            }
            self.now = Some(commit);
            self.recent.push_back(Held { commit, since: event, until: u64::MAX });
        }
        if self.recent.len() > REMEMBERED
            && let Some(Held { commit: old, .. }) = self.recent.pop_front()
        {
            let past = self.forgotten.get_or_insert(old);
            *past =
                CommittedOffset { offset: past.offset.max(old.offset), at: past.at.max(old.at) };
        }
    }

    /// Whether the log has this commit. Commits that are too old to be remembered count as there.
    fn holds(&self, commit: CommittedOffset) -> bool {
        let old = self.forgotten.is_some_and(|past| commit.at <= past.at);
        old || self.recent.iter().any(|known| known.commit == commit)
    }

    /// Whether the offset had already fallen that far between two commits that were reported. A
    /// coordinator that is replaced reports nothing of the last records that it has written.
    fn fell_between(&self, before: &OffsetNote, note: &OffsetNote) -> bool {
        let mut commits = self.recent.iter().map(|known| known.commit);
        commits.any(|it| before.at < it.at && it.at < note.at && it.offset <= note.offset)
    }

    /// Whether the log has a commit of this offset, wherever.
    fn holds_offset(&self, offset: Offset) -> bool {
        let old = self.forgotten.is_some_and(|past| offset <= past.offset);
        old || self.recent.iter().any(|known| known.commit.offset == offset)
    }
}

/// Reads OffsetCommitKey and OffsetCommitValue; none for records of other kinds, or of strays.
fn read(key: &[u8], value: Option<&[u8]>) -> Result<Option<(Key, Offset)>, Corrupt> {
    let mut key = Reader::new(key);
    if !matches!(key.i16()?, 0 | 1) {
        return Ok(None);
    }
    let (group, topic, partition) = (key.string()?, key.string()?, key.i32()?);
    if is_stray(&group) {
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
        "group {group:?} takes {topic}-{partition} offset {offset} from {}",
        words::member(member)
    )
}

/// G3. Of two successive commits the second is later in the log, also across a change of the
/// coordinator: the new one has read what the old one wrote.
fn check_order(before: &OffsetNote, note: &OffsetNote, may_fall: bool, tally: &mut Tally) {
    tally.expect(Check::OffsetMonotone, note.at >= before.at, || {
        format!(
            "{}, but a newer commit has {} (__consumer_offsets-{} offset {}, after {})",
            describe(note),
            words::offset(Some(before.offset)),
            note.shard,
            before.at,
            note.at
        )
    });
    // A member's own commits may overtake each other on their way.
    let own = before.member == note.member || note.member.is_empty();
    // A topic that was made again begins anew.
    let removed = note.offset == Offset::NONE || before.topic_id != note.topic_id;
    let holds = own || removed || may_fall || note.offset >= before.offset;
    tally.expect(Check::OffsetMonotone, holds, || {
        format!(
            "{} (__consumer_offsets-{} offset {}), but {} had already committed offset {}",
            describe(note),
            note.shard,
            note.at,
            words::member(&before.member),
            before.offset
        )
    });
}

impl Offsets {
    /// A data batch of a shard was committed. Returns the offsets that fall by it, from where and
    /// to where.
    pub fn written(
        &mut self,
        shard: i32,
        batch: &ShadowBatch,
        header: &BatchHeader,
        sent: &SentOffsets,
        event: u64,
    ) -> Vec<(Key, Offset, Offset)> {
        let mut fallen = Vec::new();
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
                    fallen.push((key.clone(), before.offset, offset));
                }
                self.kept.entry(key).or_default().apply(commit, event);
            }
        }
        fallen
    }

    /// A marker ended a transaction on a shard.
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
                moves.own.push((key.1, before, commit.offset));
            }
        }
        moves
    }

    /// G3, G6. A coordinator reports a committed offset: it has to be in the committed log, in
    /// order.
    pub fn noted(&mut self, note: &Arc<OffsetNote>, is_cut: bool, tally: &mut Tally) {
        let key = (Arc::clone(&note.group), (note.topic.clone(), note.partition));
        let kept = self.kept.entry(key).or_default();
        let commit = CommittedOffset { offset: note.offset, at: note.at };
        let known = kept.holds(commit);
        let check = match note.producer {
            Some(_) => Check::OffsetOutputAtomic,
            None => Check::AckedCommitDurable,
        };
        tally.expect(check, known, || {
            let what = describe(note);
            format!(
                "{what}, but that is not committed at __consumer_offsets-{} offset {}",
                note.shard, note.at
            )
        });
        let reign = note.coordinator_epoch;
        if let Some((_, before)) = kept.said.upto(reign) {
            check_order(before, note, is_cut || kept.fell_between(before, note), tally);
        }
        if let Some((after, _)) = kept.said.after(reign) {
            check_order(note, after, is_cut || kept.fell_between(note, after), tally);
        }
        let said = (Arc::clone(note), Arc::clone(note));
        kept.said.say(reign, said, |(_, last), (_, new)| *last = new);
    }

    /// G6. A client was told that its offsets are committed.
    pub fn acknowledged(
        &self,
        client: u32,
        group: &str,
        positions: &[Position],
        tally: &mut Tally,
    ) {
        for position in positions {
            let key = (Arc::from(group), (position.topic.clone(), position.partition));
            let kept = self.kept.get(&key);
            let known = kept.is_some_and(|kept| kept.holds_offset(position.offset));
            tally.expect(Check::AckedCommitDurable, known, || {
                format!(
                    "{} was told that group {group:?} has committed {}-{} offset {}, but \
                     __consumer_offsets has {} for it",
                    words::consumer(client),
                    position.topic,
                    position.partition,
                    position.offset,
                    words::offset(kept.and_then(|kept| kept.now.map(|now| now.offset)))
                )
            });
        }
    }

    /// Whether this was the committed offset at some time since the event `asked`. Commits before
    /// the event `birth` do not count: they were for an older topic of the same name.
    pub fn was(&self, key: &Key, offset: Offset, asked: u64, birth: u64) -> bool {
        let Some(kept) = self.kept.get(key) else { return offset == Offset::NONE };
        let mut own = kept.recent.iter().filter(|known| known.since >= birth);
        let began = own.clone().next().is_none_or(|first| first.since >= asked);
        let nothing = kept.began >= asked || (birth > 0 && began);
        (offset == Offset::NONE && nothing)
            || own.any(|known| known.commit.offset == offset && known.until >= asked)
    }

    /// The last committed offset for a topic that was created in the event `birth`.
    pub fn since(&self, key: &Key, birth: u64) -> Option<Offset> {
        let last = self.kept.get(key)?.recent.back().filter(|known| known.since >= birth);
        last.map(|known| known.commit.offset)
    }

    /// Whether a transaction has committed that offset, with its marker written or still to come.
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

    /// The committed offset that a coordinator finds when it replays the log.
    pub fn committed(&self, group: &str, partition: &Named) -> Option<Offset> {
        let kept = self.kept.get(&(Arc::from(group), partition.clone()))?;
        kept.now.map(|now| now.offset).filter(|offset| *offset != Offset::NONE)
    }

    pub fn size(&self) -> usize {
        self.kept.values().map(|kept| kept.recent.len()).sum()
    }
}
