//! Carries out the faults that change the records of the input, or its topics and offsets.

use std::collections::VecDeque;
use std::time::Duration;

use seedlog::time::Instant;
use seedlog_serve::Control;

use super::app::App;
use super::downtime::{Change, Downtime};
use crate::baseline::Baseline;
use crate::fault::records::MALFORMED;
use crate::fault::{Fault, RecordFault};
use crate::history::{ExtraKind, ExtraRecord, Observation, Partition};
use crate::inputs::{BatchFormat, Defect, Input, MAX_PADDED_BYTES, RecordKind};
use crate::plan::Obstacle;
use crate::trial::error::Fatal;
use crate::trial::record::Miss;

/// Whether each of the next inputs of a topic is aborted.
const ABORTS: [bool; 7] = [false, true, true, true, false, true, true];
/// For each of the next inputs of a topic, the number of inputs until its second copy.
const REPEAT_DISTANCES: [usize; 4] = [12, 1, 6, 1];
/// Each name is used twice. The values have 1 to 128 bytes, so their lengths take one or two.
const REPEATED_HEADERS: usize = 24;
/// For large batches, the inputs of one write are padded to this size together.
const LARGE_WRITE_BYTES: usize = 3_000_000;

/// A copy of an input that precedes the input with the number `due`.
struct Repetition {
    due: usize,
    record: Input,
}

/// What the faults of a round do to its next inputs.
#[derive(Default)]
struct Changes {
    format: BatchFormat,
    adds_empty_header: bool,
    repeats_headers: bool,
    has_one_partition: bool,
    /// The most inputs in one write that was padded.
    largest_write: usize,
    defects: VecDeque<Defect>,
    /// The number of malformed records that the next write has in a row.
    flood: usize,
    aborts: VecDeque<bool>,
    repeat_distances: VecDeque<usize>,
    repetitions: Vec<Repetition>,
    downtime: Downtime,
    /// The faults that have fired since the last write, and those that cannot apply.
    unwritten: Vec<RecordFault>,
    impossible: Vec<RecordFault>,
}

/// Keeps the inputs of a topic or a partition back.
pub struct Lag {
    pub fault: Fault,
    pub withheld: Vec<Input>,
}

#[derive(Default)]
pub struct RecordFaults {
    round: Changes,
    added_partition: Option<Partition>,
    pub lag: Option<Lag>,
    /// Whether a further round would not mean what it means in a trial of its own.
    pub affects_later_rounds: bool,
}

impl RecordFaults {
    pub fn begin_round(&mut self) {
        self.round = Changes::default();
    }

    /// Returns why a fault that has fired tested nothing, if it did not. Its round must be over.
    pub fn miss(&self, fault: RecordFault) -> Option<Miss> {
        let Changes { defects, aborts, unwritten, impossible, .. } = &self.round;
        let is_unfinished = !defects.is_empty() || !aborts.is_empty() || unwritten.contains(&fault);
        (is_unfinished || impossible.contains(&fault)).then_some(Miss::NoChange)
    }
}

impl Changes {
    /// Pads a write only if it is much larger than the earlier ones, which bounds the cost.
    fn pad_for_large_batches(&mut self, inputs: &mut [Input], max_batch_bytes: usize) {
        if self.format.is_large && inputs.len() > 2 * self.largest_write {
            self.largest_write = inputs.len();
            let bytes = (LARGE_WRITE_BYTES / inputs.len()).min(MAX_PADDED_BYTES);
            inputs.iter_mut().for_each(|input| input.pad(bytes.min(max_batch_bytes / 2)));
        }
    }

    fn apply(&mut self, input: &mut Input, number: usize) {
        input.format = self.format;
        for index in (0..REPEATED_HEADERS).filter(|_| self.repeats_headers) {
            input.add_header(&format!("header-{}", index / 2), Some(vec![b'x'; 1 << (index / 3)]));
        }
        // As the last header, it also ends its batch.
        if self.adds_empty_header {
            input.add_header("empty", Some(Vec::new()));
        }
        if self.aborts.pop_front() == Some(true) {
            input.kind = RecordKind::Aborted;
        } else if let Some(distance) = self.repeat_distances.pop_front() {
            let record =
                Input { number: None, kind: RecordKind::Repeated(number), ..input.clone() };
            self.repetitions.push(Repetition { due: number + distance, record });
        }
    }
}

/// The topics take turns, so this gives each item to one input of every topic.
fn for_each_topic<T: Copy>(items: &[T], topics: usize) -> impl Iterator<Item = T> {
    items.iter().flat_map(move |item| std::iter::repeat_n(*item, topics))
}

impl App<'_> {
    /// Continues a fault that has fired at some time. Returns whether it is done.
    pub fn advance_record_fault(&mut self, fault: RecordFault, since: Instant) -> bool {
        if !self.is_possible(fault) {
            self.records.round.impossible.push(fault);
            return true;
        }
        let topics = self.inputs.topics();
        let round = &mut self.records.round;
        match fault {
            RecordFault::AddPartitions(time) => return self.add_partition(since, time),
            RecordFault::ExpireOffsets
            | RecordFault::Retention
            | RecordFault::ElectionInBacklog => {
                let mut downtime = std::mem::take(&mut round.downtime);
                let result = downtime.advance(self, fault, since);
                self.records.round.downtime =
                    if result.is_some() { Downtime::default() } else { downtime };
                self.records
                    .round
                    .impossible
                    .extend((result == Some(Change::Impossible)).then_some(fault));
                return result.is_some();
            }
            RecordFault::Setting(_) => {}
            RecordFault::LargeBatches => round.format.is_large = true,
            RecordFault::SmallBatches => round.format.is_small = true,
            RecordFault::RepeatedHeaders => round.repeats_headers = true,
            RecordFault::SkewedKeys => round.has_one_partition = true,
            RecordFault::Compression => round.format.is_compressed = true,
            RecordFault::EmptyHeader => round.adds_empty_header = true,
            RecordFault::CommittedTransactions => round.format.is_transactional = true,
            RecordFault::CompactedInput => round.format.is_compacted = true,
            RecordFault::RepeatedInput => {
                round.repeat_distances.extend(for_each_topic(&REPEAT_DISTANCES, topics));
            }
            RecordFault::AbortedTransactions => {
                round.format.is_transactional = true;
                round.aborts.extend(for_each_topic(&ABORTS, topics));
            }
            RecordFault::Flood(count) => {
                round.flood = count;
                self.records.affects_later_rounds = true;
            }
            RecordFault::BadRecords(defects) => {
                // A valid value would change the totals that only the exit code of a check covers.
                let has_totals =
                    self.baseline.is_some_and(Baseline::is_check_only) || self.test.has_steps();
                let defects = for_each_topic(defects, topics);
                round
                    .defects
                    .extend(defects.filter(|defect| !(has_totals && defect.has_valid_value())));
                self.records.affects_later_rounds = true;
            }
        }
        round.unwritten.push(fault);
        true
    }

    /// A replay file may have a fault that no plan for this application has.
    fn is_possible(&self, fault: RecordFault) -> bool {
        // The records of a key must stay in one partition for the whole trial.
        let can_move_keys = self.inputs.can_add_partitions && self.history.inputs().is_empty();
        if let RecordFault::Setting(action) = fault
            && !self.inputs.settings.contains(&action)
        {
            return false;
        }
        (fault != RecordFault::SkewedKeys || can_move_keys)
            && self.baseline.is_some_and(|baseline| Obstacle::find(baseline, fault).is_none())
    }

    /// Changes new inputs, whose traces exist, as the faults of the round require. Returns them
    /// with the records that those faults add.
    pub fn apply_record_faults(&mut self, mut inputs: Vec<Input>) -> Result<Vec<Input>, Fatal> {
        let max_batch_bytes = self.inputs.limits.max_batch_bytes;
        self.records.round.pad_for_large_batches(&mut inputs, max_batch_bytes);
        let mut records = Vec::with_capacity(inputs.len());
        // Good records precede and follow a bad one in its batch.
        let first_bad = inputs.len() / 2 / self.inputs.topics() * self.inputs.topics();
        for (index, mut input) in inputs.into_iter().enumerate() {
            let Some(number) = input.number else { continue };
            if let Some(partition) = self.changed_partition(&input, number) {
                input.partition.clone_from(&partition);
                let trace = &self.history.inputs()[number];
                self.history.observe(Observation::StepSent {
                    input: number,
                    at: trace.written,
                    key: trace.key.clone(),
                    partition,
                });
            }
            let round = &mut self.records.round;
            round.unwritten.clear();
            round.apply(&mut input, number);
            let due = round.repetitions.extract_if(.., |repetition| repetition.due <= number);
            records.extend(due.map(|repetition| repetition.record));
            if index >= first_bad
                && let Some(defect) = round.defects.pop_front()
            {
                records.push(self.inputs.bad_record(&input, defect).map_err(Fatal::Input)?);
            }
            let flood = if index >= first_bad { std::mem::take(&mut round.flood) } else { 0 };
            for defect in MALFORMED.iter().cycle().take(flood) {
                records.push(self.inputs.bad_record(&input, *defect).map_err(Fatal::Input)?);
            }
            records.push(input);
        }
        self.add_extra_records(&records);
        if let Some(mut lag) = self.records.lag.take() {
            let late = Vec::from_iter(
                records.extract_if(.., |record| record.partition.lags_in(&lag.fault)),
            );
            lag.withheld.extend(late);
            self.records.lag = Some(lag);
        }
        Ok(records)
    }

    fn changed_partition(&self, input: &Input, number: usize) -> Option<Partition> {
        if self.records.round.has_one_partition {
            return Some(Partition { index: 0, ..input.partition.clone() });
        }
        let added = self.records.added_partition.clone();
        added.filter(|_| self.inputs.moves_to_added_partition(number))
    }

    /// Records what is not an ordinary input. A cluster adds the offsets.
    fn add_extra_records(&mut self, records: &[Input]) {
        let at = self.now();
        self.history.observed.extra_records.extend(records.iter().filter_map(|record| {
            let kind = match record.kind {
                RecordKind::Regular | RecordKind::Superseded => return None,
                RecordKind::Aborted => ExtraKind::Aborted(record.number?),
                RecordKind::Repeated(number) => ExtraKind::Repeated(number),
                RecordKind::Bad(_) => ExtraKind::Bad,
            };
            Some(ExtraRecord { at, partition: record.partition.clone(), offset: -1, kind })
        }));
    }

    /// Adds a partition that gets inputs at once, and waits until the application reads it.
    fn add_partition(&mut self, since: Instant, time: Duration) -> bool {
        let Some(added) = &self.records.added_partition else {
            let added = self.inputs.next_partition();
            let count = added.index.cast_unsigned() + 1;
            self.control(Control::AddPartitions { topic: added.topic.to_string(), count });
            self.history.observed.added_partitions.insert(added.clone(), self.now());
            self.records.added_partition = Some(added);
            self.records.affects_later_rounds = true;
            return false;
        };
        self.history.clients.values().any(|client| client.positions.contains_key(added))
            || self.clock.has_reached(since + time)
    }
}
