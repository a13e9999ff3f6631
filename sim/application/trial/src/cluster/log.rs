//! Records the logs of a cluster in a history, as a `read_committed` consumer sees them.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::BuildHasher as _;
use std::sync::Arc;

use bytes::Bytes;
use rustc_hash::FxBuildHasher;
use seedlog::collections::CompactSort as _;
use seedlog::ids::{NodeId, Offset};
use seedlog::record::{BatchHeader, RecordView, varint};
use seedlog::time::{Instant, Timestamp};
use seedlog_serve::for_each_record;

use super::CommittedRecords;
use super::producer::Origin;
use super::recorder::{Fingerprint, Recorder};
use crate::history::{Destination, History, Logged, Observation, Partition, Record};
use crate::inputs::{Header, RecordKind};
use crate::spec::{StoredRecord, Test};

const RECENT_UPDATES: usize = 500;

pub struct LogBatch {
    pub base: Offset,
    pub last: Offset,
    pub bytes: Bytes,
    pub is_replicated: bool,
    /// `None` if it is not replicated, or its transaction is open.
    pub state: Option<Logged>,
}

impl LogBatch {
    pub fn is_control(&self) -> bool {
        BatchHeader::parse(&self.bytes).is_ok_and(|header| header.is_control())
    }
}

/// Returns the records in some batches of a partition.
pub fn stored_records(batches: &[Bytes], partition: i32) -> Vec<StoredRecord> {
    let mut records = Vec::new();
    for_each_record(batches, |_, record| {
        records.push(StoredRecord {
            partition,
            key: record.key.map(Into::into),
            value: record.value.map(Into::into),
            headers: headers_in(record.headers).unwrap_or_default(),
        });
    });
    records
}

fn headers_in(bytes: &[u8]) -> Option<Vec<Header<Vec<u8>>>> {
    let mut at = 0;
    let count = varint::read(bytes, &mut at)?;
    // The length of null is -1.
    let mut field = || {
        let length = usize::try_from(varint::read(bytes, &mut at)?).ok()?;
        at += length;
        bytes.get(at - length..at).map(Vec::from)
    };
    let headers = (0..count).map(|_| {
        let name = String::from_utf8_lossy(&field()?).into();
        Some(Header { name, value: field() })
    });
    headers.collect()
}

pub struct LogUpdate {
    pub partition: Partition,
    pub leader: NodeId,
    /// The batches from the next offset on, or `None` if the partition cannot be read.
    pub batches: Option<Vec<LogBatch>>,
}

/// One read of one partition.
#[derive(Clone, Copy)]
struct Read<'a> {
    partition: &'a Partition,
    recorder: &'a Recorder<'a>,
    now: Instant,
    time: Timestamp,
}

impl Read<'_> {
    fn record(self, record: &RecordView<'_>, has_fields: bool) -> Record {
        let Read { partition, recorder, now, time } = self;
        Record {
            at: now,
            partition: partition.clone(),
            offset: record.offset.0,
            content: FxBuildHasher.hash_one((record.key, record.value)),
            key: record.key.filter(|key| !key.is_empty()).map(|key| FxBuildHasher.hash_one(key)),
            fields: has_fields.then(|| Arc::new(recorder.fields(&partition.topic, record, time))),
        }
    }
}

/// The inputs in a batch that is not readable yet.
struct Unreadable {
    crc: u32,
    inputs: BTreeSet<usize>,
}

pub struct LogReader<'a> {
    test: &'a Test,
    next_offsets: BTreeMap<Partition, Offset>,
    pub committed: CommittedRecords,
    /// With this, the records of an open transaction are not decoded at each read.
    unreadable: BTreeMap<Partition, BTreeMap<Offset, Unreadable>>,
}

impl<'a> LogReader<'a> {
    pub fn new(test: &'a Test) -> LogReader<'a> {
        LogReader {
            test,
            committed: CommittedRecords::default(),
            next_offsets: BTreeMap::new(),
            unreadable: BTreeMap::new(),
        }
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
        if self.test.queries_table("records") {
            self.committed.add(history, &updates, recorder);
        }
        // An input must be read before its outputs, which may become readable at the same time.
        let turn = history.traffic.turns.last().map(|turn| &turn.topic);
        updates.compact_sort_by_key(|LogUpdate { partition, .. }| {
            [!self.test.is_input(&partition.topic), turn != Some(&partition.topic)]
        });
        history.observed.has_unreadable_records = false;
        history.observed.unreadable.clear();
        for LogUpdate { partition, leader, batches } in &updates {
            history.observed.logs.entry(partition.clone()).or_default().leader = leader.0;
            match batches {
                Some(batches) => {
                    self.add_batches(history, Read { partition, recorder, now, time }, batches)
                }
                None => add_unreadable_partition(history, partition),
            }
        }
        history.observe(Observation::LogsRead { at: now });
    }

    fn add_batches(&mut self, history: &mut History, read: Read<'_>, batches: &[LogBatch]) {
        let mut is_blocked = false;
        for batch in batches {
            let Ok(header) = BatchHeader::parse(&batch.bytes) else { continue };
            let origins = read.recorder.producer.origins(read.partition, &header);
            // The test knows how its own transactions end, and their outputs may come before that.
            let is_known = origins.is_some() && batch.is_replicated;
            is_blocked |= batch.state.is_none() && !is_known;
            if !is_blocked {
                self.next_offsets.insert(read.partition.clone(), batch.last.next());
            }
            match (origins, batch.state) {
                _ if header.is_control() => {}
                (Some(origins), _) if is_blocked => {
                    history.observed.has_unreadable_records = true;
                    history
                        .observed
                        .unreadable
                        .extend(origins.iter().filter_map(|origin| origin.number));
                }
                (Some(origins), _) => self.add_inputs(history, read, batch, origins),
                (None, Some(state)) if !is_blocked => self.add_outputs(history, read, batch, state),
                (None, Some(Logged::Aborted)) => {}
                (None, _) => self.add_unreadable(history, read, batch, header.crc),
            }
        }
        if !is_blocked {
            self.unreadable.remove(read.partition);
        }
    }

    /// Records a batch that the test has written.
    fn add_inputs(
        &self,
        history: &mut History,
        read: Read<'_>,
        batch: &LogBatch,
        origins: &[Origin],
    ) {
        let is_output = self.test.outputs.contains(&read.partition.topic);
        for_each_record(std::slice::from_ref(&batch.bytes), |_, record| {
            let index = usize::try_from(record.offset - batch.base).ok();
            let Some(&Origin { number, kind }) = index.and_then(|index| origins.get(index)) else {
                return;
            };
            if let Some(number) = number.filter(|_| !history.traffic.turns.is_empty()) {
                let fields = read.recorder.fields(&read.partition.topic, &record, read.time);
                history.observed.traffic.input_fields.insert(number, fields);
            }
            let record = read.record(&record, is_output);
            match kind {
                RecordKind::Superseded => return,
                RecordKind::Regular => set_end(history, &record),
                RecordKind::Aborted | RecordKind::Bad(_) => set_extra_offset(history, &record),
                RecordKind::Repeated(_) => {
                    set_end(history, &record);
                    set_extra_offset(history, &record);
                }
            }
            self.add_record(history, record, number.as_slice());
        });
    }

    /// Records a batch that the application has written.
    fn add_outputs(&self, history: &mut History, read: Read<'_>, batch: &LogBatch, state: Logged) {
        let bytes = std::slice::from_ref(&batch.bytes);
        let copies = history.observed.logged.entry(Fingerprint::of(read.partition, bytes).id);
        copies.or_default().insert(batch.base.0, state);
        if state == Logged::Aborted {
            return;
        }
        for_each_record(bytes, |_, record| {
            let inputs = read.recorder.inputs_in(history, &read.partition.topic, &record);
            let record = read.record(&record, true);
            set_end(history, &record);
            self.add_record(history, record, &Vec::from_iter(inputs));
        });
    }

    fn add_unreadable(
        &mut self,
        history: &mut History,
        read: Read<'_>,
        batch: &LogBatch,
        crc: u32,
    ) {
        history.observed.has_unreadable_records = true;
        let known = self.unreadable.entry(read.partition.clone()).or_default();
        if let Some(known) = known.get(&batch.base).filter(|known| known.crc == crc) {
            return history.observed.unreadable.extend(&known.inputs);
        }
        let topic = &read.partition.topic;
        let destination = Destination::Topic(topic.clone());
        let is_followed = history.lineage().follows(&destination);
        let mut inputs = BTreeSet::new();
        for_each_record(std::slice::from_ref(&batch.bytes), |_, record| {
            let found = read.recorder.inputs_in(history, topic, &record);
            if found.is_empty() && is_followed {
                let fields = read.recorder.fields(topic, &record, read.time);
                inputs.extend(history.lineage().inputs_of(&destination, &fields, read.now));
            }
            inputs.extend(found);
        });
        history.observed.unreadable.extend(&inputs);
        // The input of a generated ID may become known later.
        if !is_followed {
            known.insert(batch.base, Unreadable { crc, inputs });
        }
    }

    fn add_record(&self, history: &mut History, record: Record, inputs: &[usize]) {
        if inputs.is_empty() {
            return self.add_without_token(history, record);
        }
        history.observed.active = record.at;
        history.observe(Observation::Record { record, inputs: inputs.into() });
    }

    fn add_without_token(&self, history: &mut History, record: Record) {
        let Some(fields) = &record.fields else { return };
        let is_output = self.test.outputs.contains(&record.partition.topic);
        // An application may repeat its totals forever.
        let mut recent = history.updates().iter().rev().take(RECENT_UPDATES);
        if is_output && history.is_fixed && !recent.any(|update| update.fields == *fields) {
            history.observed.active = record.at;
        }
        history.observe(Observation::RecordWithoutToken { record, is_output });
    }
}

fn set_end(history: &mut History, last: &Record) {
    if let Some(log) = history.observed.logs.get_mut(&last.partition) {
        log.end = last.offset + 1;
    }
}

/// The extra records of a partition reach its log in the order in which the history has them.
fn set_extra_offset(history: &mut History, record: &Record) {
    let mut unwritten = history.observed.extra_records.iter_mut().filter(|extra| extra.offset < 0);
    if let Some(extra) = unwritten.find(|extra| extra.partition == record.partition) {
        extra.offset = record.offset;
    }
}

/// Anything that was sent to a partition without a leader may be in its log.
fn add_unreadable_partition(history: &mut History, partition: &Partition) {
    history.observed.has_unreadable_records = true;
    let is_sent = |input: &usize| history.batches_of(*input).any(|batch| batch.to == *partition);
    let sent: Vec<usize> = (0..history.inputs().len()).filter(is_sent).collect();
    history.observed.unreadable.extend(sent);
}
