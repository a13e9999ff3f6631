//! One batch of records for one partition.

use alloc::vec::Vec;

use bytes::Bytes;

use crate::defect::Defects;
use crate::ids::{CallId, LeaderEpoch, ProducerEpoch, ProducerId};
use crate::op::SendRecord;
use crate::record::{Builder, HEADER_BYTES, Record, advance_sequence, records, varint};
use crate::time::{Instant, Timestamp};

/// A batch, from its first record until it is acknowledged or fails.
#[derive(Clone, Debug)]
pub(crate) struct Batch {
    /// The number of the first record. The producer numbers all records, so the halves of a split
    /// batch have different ids, too.
    pub id: u64,
    /// The ticket of the oldest call in the batch.
    pub ticket: u64,
    data: Data,
    pub transactional: bool,
    pub calls: Vec<(CallId, Timestamp)>,
    pub created: Instant,
    pub state: State,
    /// The number of times the batch was sent.
    pub attempts: u32,
    /// Whether a broker may have appended the batch, because a response was missing or ambiguous.
    pub in_doubt: bool,
    /// The sequence number, once an idempotent producer has sent the batch.
    pub number: Option<Number>,
    /// The bytes of `buffer.memory` that the batch uses.
    pub size: usize,
    /// The epoch of the leader that the batch was last sent to.
    pub sent_to: LeaderEpoch,
}

/// The maximum size of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Limit {
    pub bytes: usize,
    pub records: usize,
}

/// How many batches need distinct sequence numbers at the same time. A partition keeps the last
/// five to detect duplicates (KAFKA-5494), and up to five more are in flight.
const NUMBERED_BATCHES: u32 = 10;

impl Limit {
    /// Computes the limit. If sequence numbers wrap around early, batches must be small. Otherwise
    /// a new batch could reuse the numbers of one that the partition still tracks, and be dropped
    /// as a duplicate.
    pub fn new(batch_size: u32, sequence_max: i32) -> Self {
        let numbers = sequence_max.unsigned_abs() + 1;
        let records = (numbers / NUMBERED_BATCHES).max(1);
        Limit {
            bytes: usize::try_from(batch_size).expect("a u32 fits in a usize"),
            records: usize::try_from(records).expect("a u32 fits in a usize"),
        }
    }
}

#[derive(Clone, Debug)]
enum Data {
    Open(Builder),
    Sealed(Bytes),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// Never sent, or waiting to be renumbered after a gap. Must not be sent before `not_before`.
    Waiting {
        not_before: Instant,
    },
    InFlight,
    /// Waiting for a retry with the same sequence number, at or after `not_before`.
    Retry {
        not_before: Instant,
    },
}

/// The base sequence of a batch, and the producer id and epoch that it belongs to (KIP-98).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Number {
    pub session: Session,
    pub base: i32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Session {
    pub id: ProducerId,
    pub epoch: ProducerEpoch,
}

impl Batch {
    pub fn new(id: u64, ticket: u64, now: Instant, transactional: bool) -> Self {
        Batch {
            id,
            ticket,
            data: Data::Open(builder(transactional)),
            transactional,
            calls: Vec::new(),
            created: now,
            state: State::Waiting { not_before: Instant::ZERO },
            attempts: 0,
            in_doubt: false,
            number: None,
            size: HEADER_BYTES,
            sent_to: LeaderEpoch::NONE,
        }
    }

    /// Returns whether a record of `size` bytes fits. An empty batch accepts a record of any size.
    pub fn has_room(&self, size: usize, limit: Limit) -> bool {
        match &self.data {
            Data::Open(builder) => {
                let fits = builder.size() + size <= limit.bytes && self.calls.len() < limit.records;
                builder.is_empty() || fits
            }
            Data::Sealed(_) => false,
        }
    }

    /// Returns whether the batch is sealed or has reached the limit.
    pub fn is_full(&self, limit: Limit) -> bool {
        match &self.data {
            Data::Open(builder) => {
                builder.size() >= limit.bytes || self.calls.len() >= limit.records
            }
            Data::Sealed(_) => true,
        }
    }

    /// Returns the encoded size of the batch in bytes.
    pub fn wire_size(&self) -> usize {
        match &self.data {
            Data::Open(builder) => builder.size(),
            Data::Sealed(bytes) => bytes.len(),
        }
    }

    pub fn append(
        &mut self,
        call: CallId,
        ticket: u64,
        record: &SendRecord,
        timestamp: Timestamp,
        size: usize,
    ) {
        let Data::Open(builder) = &mut self.data else { panic!("cannot append to a sealed batch") };
        let key = record.key.as_deref();
        let value = record.value.as_deref();
        builder.append_with_headers(timestamp, key, value, &record.headers);
        self.calls.push((call, timestamp));
        self.ticket = self.ticket.min(ticket);
        self.size += size;
    }

    /// Closes the batch to further records.
    pub fn seal(&mut self) {
        if let Data::Open(builder) = &mut self.data {
            self.data = Data::Sealed(core::mem::take(builder).build());
        }
    }

    pub fn count(&self) -> i32 {
        i32::try_from(self.calls.len()).expect("the record count fits in an integer")
    }

    pub fn is_in_flight(&self) -> bool {
        self.state == State::InFlight
    }

    /// Marks a batch that fails while in flight, because a broker may still append it.
    #[must_use]
    pub fn in_doubt_if_sent(mut self) -> Self {
        self.in_doubt |= self.is_in_flight();
        self
    }

    /// Assigns the batch its sequence number.
    pub fn assign(&mut self, number: Number) {
        assert!(self.number.is_none(), "the batch already has a sequence number");
        self.number = Some(number);
        let Number { session: Session { id, epoch }, base } = number;
        match &mut self.data {
            Data::Open(builder) => {
                builder.set_producer(id, epoch, base);
                self.seal();
            }
            // Renumbering after a gap. This is rare.
            Data::Sealed(bytes) => {
                let records = records(bytes).expect("the producer's own batch is valid");
                *bytes = packed(&records, Some(number), self.transactional);
            }
        }
    }

    /// Splits a batch that is too large for the broker. The halves keep the original sequence
    /// numbers and creation time, and start with zero attempts.
    pub fn halve(mut self, max: i32, defects: Defects) -> [Batch; 2] {
        let all = records(&self.bytes()).expect("the producer's own batch is valid");
        let half = all.len() / 2;
        let size = self.size / 2;
        assert!(half > 0, "cannot split a single record");
        let calls = self.calls.split_off(half);
        let behind = |number: Number| {
            let by = i32::try_from(half).expect("the record count fits in an integer");
            Number { base: advance_sequence(number.base, by, max, defects), ..number }
        };
        let second = Batch {
            id: self.id + u64::try_from(half).expect("the record count fits in an integer"),
            calls,
            size: self.size - size,
            number: self.number.map(behind),
            ..self.clone()
        };
        let first = Batch { size, ..self };
        let part = |batch: Batch, records: &[Record]| Batch {
            data: Data::Sealed(packed(records, batch.number, batch.transactional)),
            state: match batch.number {
                Some(_) => State::Retry { not_before: Instant::ZERO },
                None => State::Waiting { not_before: Instant::ZERO },
            },
            attempts: 0,
            ..batch
        };
        [part(first, &all[..half]), part(second, &all[half..])]
    }

    /// Seals the batch and returns its encoded bytes.
    pub fn bytes(&mut self) -> Bytes {
        self.seal();
        let Data::Sealed(bytes) = &self.data else { panic!("the batch was just sealed") };
        bytes.clone()
    }
}

fn builder(transactional: bool) -> Builder {
    if transactional { Builder::new().transactional() } else { Builder::new() }
}

/// Encodes records from an existing batch as a new batch.
fn packed(records: &[Record], number: Option<Number>, transactional: bool) -> Bytes {
    let mut builder = builder(transactional);
    if let Some(Number { session: Session { id, epoch }, base }) = number {
        builder.set_producer(id, epoch, base);
    }
    for record in records {
        let headers: Vec<(&str, Option<Bytes>)> = record
            .headers
            .iter()
            .map(|(key, value)| {
                (core::str::from_utf8(key).expect("header keys are UTF-8"), value.clone())
            })
            .collect();
        let key = record.key.as_deref();
        let value = record.value.as_deref();
        builder.append_with_headers(record.timestamp, key, value, &headers);
    }
    builder.build()
}

/// Returns an upper bound for a record's size in a batch, based on Kafka's estimate.
pub(crate) fn size_of(record: &SendRecord) -> usize {
    /// The length, the attributes, and the timestamp and offset deltas.
    const OVERHEAD: usize = 21;
    let field = |length: usize| {
        varint::size(i64::try_from(length).expect("a length fits in an i64")) + length
    };
    let optional = |bytes: &Option<Bytes>| bytes.as_ref().map_or(1, |bytes| field(bytes.len()));
    let headers = record.headers.iter().map(|(key, value)| field(key.len()) + optional(value));
    let count = field(record.headers.len()) - record.headers.len();
    OVERHEAD + optional(&record.key) + optional(&record.value) + count + headers.sum::<usize>()
}
