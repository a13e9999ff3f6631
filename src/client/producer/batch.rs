//! One batch of records for one partition.

use alloc::vec::Vec;

use bytes::Bytes;

use crate::defect::Defects;
use crate::ids::{CallId, LeaderEpoch, ProducerEpoch, ProducerId};
use crate::op::SendRecord;
use crate::record::{Builder, HEADER_BYTES, Record, advance_sequence, records, varint};
use crate::time::{Instant, Timestamp};

/// A batch, from its first record to its acknowledgement.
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
    /// How often the batch was sent.
    pub attempts: u32,
    /// A broker may have appended the batch: an answer is missing, or does not say.
    pub doubt: bool,
    /// The sequence number, once an idempotent producer has sent the batch.
    pub number: Option<Number>,
    /// Bytes that the batch takes of `buffer.memory`.
    pub size: usize,
    /// The epoch of the leader to which the batch was sent last.
    pub sent_to: LeaderEpoch,
}

/// How large a batch may get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Limit {
    pub bytes: usize,
    pub records: usize,
}

/// How many batches need distinct sequence numbers at a time: a partition remembers the last five
/// to recognise duplicates (KAFKA-5494), and at most five more are in flight.
const NUMBERED: u32 = 10;

impl Limit {
    /// If sequence numbers wrap around early, batches must be small. Otherwise a new batch could
    /// get the numbers of one that the partition still remembers, and pass for its duplicate.
    pub fn new(batch_size: u32, sequence_max: i32) -> Self {
        let numbers = sequence_max.unsigned_abs() + 1;
        let records = (numbers / NUMBERED).max(1);
        Limit {
            bytes: usize::try_from(batch_size).expect("32 bits fit"),
            records: usize::try_from(records).expect("32 bits fit"),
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
    /// Never sent, or to be renumbered after a gap. Not to be sent before this instant.
    Waiting {
        not_before: Instant,
    },
    InFlight,
    /// To be sent again with the same sequence number. Not before this instant.
    Retry {
        not_before: Instant,
    },
}

/// The first sequence number of a batch, and the session in which it counts (KIP-98).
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
            doubt: false,
            number: None,
            size: HEADER_BYTES,
            sent_to: LeaderEpoch::NONE,
        }
    }

    /// Whether a record of `size` bytes fits. An empty batch takes a record of any size.
    pub fn has_room(&self, size: usize, limit: Limit) -> bool {
        match &self.data {
            Data::Open(builder) => {
                let fits = builder.size() + size <= limit.bytes && self.calls.len() < limit.records;
                builder.is_empty() || fits
            }
            Data::Sealed(_) => false,
        }
    }

    /// Whether the batch has reached the limit.
    pub fn is_full(&self, limit: Limit) -> bool {
        match &self.data {
            Data::Open(builder) => {
                builder.size() >= limit.bytes || self.calls.len() >= limit.records
            }
            Data::Sealed(_) => true,
        }
    }

    /// Bytes of the batch itself.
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
        let Data::Open(builder) = &mut self.data else { panic!("only an open batch grows") };
        let (key, value) = (record.key.as_deref(), record.value.as_deref());
        builder.append_with_headers(timestamp, key, value, &record.headers);
        self.calls.push((call, timestamp));
        self.ticket = self.ticket.min(ticket);
        self.size += size;
    }

    /// Closes the batch for more records.
    pub fn seal(&mut self) {
        if let Data::Open(builder) = &mut self.data {
            self.data = Data::Sealed(core::mem::take(builder).build());
        }
    }

    pub fn count(&self) -> i32 {
        i32::try_from(self.calls.len()).expect("a batch is small")
    }

    pub fn is_in_flight(&self) -> bool {
        self.state == State::InFlight
    }

    /// Marks a batch that is given up while it is in flight: a broker may still append it.
    #[must_use]
    pub fn in_doubt_if_sent(mut self) -> Self {
        self.doubt |= self.is_in_flight();
        self
    }

    /// Gives the batch its sequence number.
    pub fn assign(&mut self, number: Number) {
        assert!(self.number.is_none(), "a batch is numbered once in a session");
        self.number = Some(number);
        let Number { session: Session { id, epoch }, base } = number;
        match &mut self.data {
            Data::Open(builder) => {
                builder.set_producer(id, epoch, base);
                self.seal();
            }
            // Only after a gap, which is rare.
            Data::Sealed(bytes) => {
                let records = records(bytes).expect("the producer built it itself");
                *bytes = packed(&records, Some(number), self.transactional);
            }
        }
    }

    /// Splits a batch that is too large for the broker. The halves keep the sequence numbers and
    /// the age of the whole, and count as never sent.
    pub fn halve(mut self, max: i32, defects: Defects) -> [Batch; 2] {
        let all = records(&self.bytes()).expect("the producer built it itself");
        let (half, size) = (all.len() / 2, self.size / 2);
        assert!(half > 0, "one record is not parted");
        let calls = self.calls.split_off(half);
        let behind = |number: Number| {
            let by = i32::try_from(half).expect("a batch is small");
            Number { base: advance_sequence(number.base, by, max, defects), ..number }
        };
        let second = Batch {
            id: self.id + u64::try_from(half).expect("a batch is small"),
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

    /// The bytes to send.
    pub fn bytes(&mut self) -> Bytes {
        self.seal();
        let Data::Sealed(bytes) = &self.data else { panic!("it was just sealed") };
        bytes.clone()
    }
}

fn builder(transactional: bool) -> Builder {
    if transactional { Builder::new().transactional() } else { Builder::new() }
}

/// Packs records of an old batch into a new one.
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
                (core::str::from_utf8(key).expect("a header's key was a string"), value.clone())
            })
            .collect();
        let (key, value) = (record.key.as_deref(), record.value.as_deref());
        builder.append_with_headers(record.timestamp, key, value, &headers);
    }
    builder.build()
}

/// An upper bound for the bytes that a record takes in a batch, after Kafka's own estimate.
pub(crate) fn size_of(record: &SendRecord) -> usize {
    /// Length, attributes and both deltas.
    const OVERHEAD: usize = 21;
    let field = |length: usize| {
        varint::size(i64::try_from(length).expect("a size in memory fits")) + length
    };
    let optional = |bytes: &Option<Bytes>| bytes.as_ref().map_or(1, |bytes| field(bytes.len()));
    let headers = record.headers.iter().map(|(key, value)| field(key.len()) + optional(value));
    let count = field(record.headers.len()) - record.headers.len();
    OVERHEAD + optional(&record.key) + optional(&record.value) + count + headers.sum::<usize>()
}
