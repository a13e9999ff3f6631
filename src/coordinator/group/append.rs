//! Writes the records of a decision: appends them as one batch, applies them and emits events for
//! checkers.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::groups::{Groups, Kind};
use super::record::Record;
use super::response::{Producer, append_error};
use super::{Author, Step};
use crate::error::ErrorCode;
use crate::event::{Event, GroupNote, OffsetNote};
use crate::ids::{Offset, TopicId};
use crate::record::Builder;

impl Groups {
    /// Appends records as one batch, applies them and returns the offset after the batch. If
    /// `producer` is set, the batch is part of its transaction.
    ///
    /// # Errors
    /// Returns the error for the client if the log rejects the batch. The state is then unchanged.
    pub(super) fn append(
        &mut self,
        step: &mut Step<'_>,
        author: &Author,
        producer: Option<Producer>,
        records: Vec<Record>,
    ) -> Result<Offset, ErrorCode> {
        let mut builder = Builder::new();
        if let Some((id, epoch)) = producer {
            builder = builder.producer(id, epoch, -1).transactional();
        }
        for record in &records {
            let (key, value) = record.encode();
            builder.append(step.ctx.now.wall, Some(&key), value.as_deref());
        }
        let last = step.journal.append(&builder.build(), step.out).map_err(append_error)?;
        let count = i64::try_from(records.len()).expect("the record count fits in i64");
        let base = last + (1 - count);
        step.log.append(base, last);
        let mut changed: Vec<Arc<str>> = Vec::new();
        for (index, record) in (0..count).zip(records) {
            if matches!(record, Record::Consumer { .. }) && !changed.contains(record.group()) {
                changed.push(record.group().clone());
            }
            self.apply_appended(step, author, producer, record, base + index);
        }
        for name in changed {
            self.note_group(step, &name);
        }
        Ok(last.next())
    }

    /// Applies a record that was just appended at `at`.
    fn apply_appended(
        &mut self,
        step: &mut Step<'_>,
        author: &Author,
        producer: Option<Producer>,
        record: Record,
        at: Offset,
    ) {
        if let Record::Offset { group, topic, partition, value } = &record {
            if let Some((id, _)) = producer {
                step.log.note_staged(id, group, author);
            } else {
                let (shard, coordinator_epoch) = step.log.shard_and_epoch();
                let note = OffsetNote {
                    group: group.clone(),
                    topic: topic.clone(),
                    topic_id: value.as_ref().map_or(TopicId::ZERO, |value| value.topic_id),
                    partition: *partition,
                    offset: value.as_ref().map_or(Offset::NONE, |value| value.offset),
                    member: author.member.clone(),
                    generation: author.generation,
                    producer: None,
                    shard,
                    at,
                    coordinator_epoch,
                };
                step.log.note(Event::OffsetCommitted(Arc::new(note)));
            }
        }
        // A classic group's record omits the in-memory rebalance state, so it must not replace the
        // group.
        if let Record::Classic { group, value: Some(_) } = &record {
            if let Some(group) = self.get_mut(group) {
                group.end = at.next();
            }
        } else {
            self.apply(record, at, producer.map(|(id, _)| id), step.ctx.defects);
        }
    }

    /// Handles the marker at `at`, which ends a producer's transaction. Applies the transaction's
    /// offsets if it committed.
    pub(super) fn transaction_ended(
        &mut self,
        step: &mut Step<'_>,
        producer: Producer,
        commit: bool,
        at: Offset,
    ) {
        let applied = self.end_transaction(producer.0, commit, at, step.ctx.defects);
        let (shard, coordinator_epoch) = step.log.shard_and_epoch();
        for (group, (topic, partition), commit) in applied {
            let author = step.log.txn_author(producer.0, &group);
            let note = OffsetNote {
                group,
                topic,
                topic_id: commit.topic_id,
                partition,
                offset: commit.offset,
                member: author.member,
                generation: author.generation,
                producer: Some(producer),
                shard,
                at: commit.at,
                coordinator_epoch,
            };
            step.log.note(Event::OffsetCommitted(Arc::new(note)));
        }
        step.log.forget_stagers(producer.0);
    }

    /// Returns the high watermark that a response about the group must wait for.
    pub(super) fn end_of(&self, step: &Step<'_>, name: &str) -> Offset {
        // A missing group may have been removed by a record that is not committed yet.
        self.get(name).map_or(step.log.end(), |group| group.end)
    }

    /// Returns an event for checkers with the group's members and their partitions, or `None` if
    /// the group never had members.
    pub(super) fn group_note(&self, step: &Step<'_>, name: &Arc<str>) -> Option<Event> {
        let group = self.get(name)?;
        let (generation, members) = match &group.kind {
            Kind::Classic(classic) => (classic.generation, classic.notes()),
            Kind::Consumer(consumer) => (consumer.epoch, consumer.notes(step.ctx.image)),
        };
        if generation == 0 {
            return None;
        }
        let (shard, coordinator_epoch) = step.log.shard_and_epoch();
        let group = name.clone();
        let members = members.into();
        let note = GroupNote { group, generation, shard, coordinator_epoch, members };
        Some(Event::Group(Arc::new(note)))
    }

    /// Emits the group's members and their partitions for checkers, once they are committed.
    pub(super) fn note_group(&self, step: &mut Step<'_>, name: &Arc<str>) {
        if let Some(note) = self.group_note(step, name) {
            step.log.note(note);
        }
    }
}

impl Author {
    pub(super) fn none() -> Self {
        Author { member: Arc::default(), generation: -1 }
    }
}
