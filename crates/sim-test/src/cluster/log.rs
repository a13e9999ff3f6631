//! Records the logs of a cluster in a history, as a `read_committed` consumer sees them.

use std::collections::BTreeMap;
use std::hash::BuildHasher as _;
use std::sync::Arc;

use bytes::Bytes;
use rustc_hash::FxBuildHasher;
use seedlog::ids::{NodeId, Offset};
use seedlog::record::BatchHeader;
use seedlog::time::{Instant, Timestamp};
use seedlog_sim_live::for_each_record;

use super::recorder::{Fingerprint, Recorder};
use crate::history::{Destination, History, Logged, Partition, Record, Update};
use crate::lineage::{Item, Unattributed};
use crate::spec::Test;

const RECENT_UPDATES: usize = 500;

pub struct LogBatch {
    pub base: Offset,
    pub last: Offset,
    pub bytes: Bytes,
    /// `None` if it is not replicated, or its transaction is open.
    pub state: Option<Logged>,
}

impl LogBatch {
    pub fn is_control(&self) -> bool {
        BatchHeader::parse(&self.bytes).is_ok_and(|header| header.is_control())
    }
}

pub struct LogUpdate {
    pub partition: Partition,
    pub leader: NodeId,
    /// The batches from the next offset on, or `None` if the partition cannot be read.
    pub batches: Option<Vec<LogBatch>>,
}

pub struct LogReader<'a> {
    test: &'a Test,
    next_offsets: BTreeMap<Partition, Offset>,
}

impl<'a> LogReader<'a> {
    pub const fn new(test: &'a Test) -> LogReader<'a> {
        LogReader { test, next_offsets: BTreeMap::new() }
    }

    pub fn next_offset(&self, partition: &Partition) -> Offset {
        self.next_offsets.get(partition).copied().unwrap_or_default()
    }

    /// `updates` must have every partition.
    pub fn record(
        &mut self,
        history: &mut History,
        mut updates: Vec<LogUpdate>,
        recorder: &Recorder<'_>,
        now: Instant,
        time: Timestamp,
    ) {
        // An input must be read before its outputs, which may become readable at the same time.
        updates.sort_by_key(|update| !self.test.is_input(&update.partition.topic));
        history.has_unreadable_records = false;
        history.unreadable.clear();
        for update in &updates {
            self.record_partition(history, update, recorder, now, time);
        }
        history.follow_ids(now);
    }

    fn record_partition(
        &mut self,
        history: &mut History,
        LogUpdate { partition, leader, batches }: &LogUpdate,
        recorder: &Recorder<'_>,
        now: Instant,
        time: Timestamp,
    ) {
        history.logs.entry(partition.clone()).or_default().leader = leader.0;
        let topic = &partition.topic;
        let destination = Destination::Topic(topic.clone());
        if batches.is_none() {
            history.has_unreadable_records = true;
            // Anything that was sent to the partition may be in its log.
            let is_sent = |input: &usize| history.batches_of(*input).any(|it| it.to == *partition);
            let sent: Vec<usize> = (0..history.inputs.len()).filter(is_sent).collect();
            history.unreadable.extend(sent);
        }
        let mut is_blocked = false;
        for batch in batches.iter().flatten() {
            let bytes = std::slice::from_ref(&batch.bytes);
            is_blocked |= batch.state.is_none();
            if !is_blocked && let Some(state) = batch.state {
                self.next_offsets.insert(partition.clone(), batch.last.next());
                let copies = history.logged.entry(Fingerprint::of(partition, bytes).id);
                copies.or_default().insert(batch.base.0, state);
            }
            if batch.state == Some(Logged::Aborted) {
                continue;
            }
            for_each_record(bytes, |header, record| {
                let inputs = recorder.inputs_in(history, partition, header, &record);
                let inputs = Vec::from_iter(inputs);
                if is_blocked {
                    history.has_unreadable_records = true;
                    if inputs.is_empty() && history.lineage.follows(&destination) {
                        let fields = recorder.fields(topic, &record, time);
                        let followed = history.lineage.inputs_of(&destination, &fields, now);
                        history.unreadable.extend(followed);
                    }
                    return history.unreadable.extend(inputs);
                }
                history.logs.entry(partition.clone()).or_default().end = record.offset.0 + 1;
                let is_from_test = !self.test.outputs.contains(topic)
                    && recorder.producer.inputs_in(partition, header, &record).is_some();
                let record = Record {
                    at: now,
                    partition: partition.clone(),
                    offset: record.offset.0,
                    content: FxBuildHasher.hash_one((record.key, record.value)),
                    has_key: record.key.is_some_and(|key| !key.is_empty()),
                    fields: (!is_from_test)
                        .then(|| Arc::new(recorder.fields(topic, &record, time))),
                };
                if inputs.is_empty() {
                    self.add_without_token(history, record);
                } else {
                    history.add_record(&record, &inputs);
                    history.active = now;
                }
            });
        }
    }

    fn add_without_token(&self, history: &mut History, record: Record) {
        let Some(fields) = record.fields.clone() else { return };
        let topic = record.partition.topic.clone();
        let at = record.at;
        if self.test.outputs.contains(&topic) {
            // An application may repeat its totals forever.
            let mut recent = history.updates.iter().rev().take(RECENT_UPDATES);
            if history.is_fixed && !recent.any(|update| update.fields == fields) {
                history.active = at;
            }
            history.updates.push(Update { at, topic: topic.clone(), fields: fields.clone() });
        }
        let destination = Destination::Topic(topic);
        if history.lineage.may_follow(&destination) {
            let item = Item::Record(record);
            history.lineage.unattributed.push(Unattributed { at, destination, fields, item });
        }
    }
}
