//! Builds unusual and malformed batches that no producer of a run sends.

use bytes::Bytes;
use seedlog::error::ErrorCode;
use seedlog::ids::{ProducerEpoch, ProducerId};
use seedlog::record::{Builder, HEADER_BYTES, crc32c};
use seedlog::time::Timestamp;

/// Byte positions of the batch header fields that are modified.
const BASE_OFFSET_END: usize = 8;
const MAGIC: usize = 16;
const CRC: std::ops::Range<usize> = 17..21;
const ATTRIBUTES_END: usize = 23;
const LAST_OFFSET_DELTA_END: usize = 27;
const MAX_TIMESTAMP_END: usize = 43;
/// The position in a short first record, after its length, attributes and timestamp delta.
const OFFSET_DELTA: usize = HEADER_BYTES + 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BatchDefect {
    BaseOffset,
    Control,
    AppendTime,
    Miscounted,
    OldFormat,
    TwoBatches,
    TwoChunks,
    Checksum,
    /// The broker corrects this flaw and the next one.
    Unnumbered,
    MaxTimestamp,
}

impl BatchDefect {
    pub const ALL: [BatchDefect; 10] = [
        BatchDefect::BaseOffset,
        BatchDefect::Control,
        BatchDefect::AppendTime,
        BatchDefect::Miscounted,
        BatchDefect::OldFormat,
        BatchDefect::TwoBatches,
        BatchDefect::TwoChunks,
        BatchDefect::Checksum,
        BatchDefect::Unnumbered,
        BatchDefect::MaxTimestamp,
    ];

    pub fn error(self) -> Option<ErrorCode> {
        match self {
            BatchDefect::BaseOffset
            | BatchDefect::Control
            | BatchDefect::Miscounted
            | BatchDefect::OldFormat
            | BatchDefect::TwoBatches
            | BatchDefect::TwoChunks => Some(ErrorCode::InvalidRecord),
            BatchDefect::AppendTime => Some(ErrorCode::InvalidTimestamp),
            BatchDefect::Checksum => Some(ErrorCode::CorruptMessage),
            BatchDefect::Unnumbered | BatchDefect::MaxTimestamp => None,
        }
    }

    fn corrupt(self, batch: &Bytes) -> Vec<Bytes> {
        let mut bytes = batch.to_vec();
        match self {
            BatchDefect::BaseOffset => bytes[BASE_OFFSET_END - 1] = 1,
            BatchDefect::Control => bytes[ATTRIBUTES_END - 1] |= 1 << 5,
            BatchDefect::AppendTime => bytes[ATTRIBUTES_END - 1] |= 1 << 3,
            BatchDefect::Miscounted => bytes[LAST_OFFSET_DELTA_END - 3] += 1,
            BatchDefect::OldFormat => bytes[MAGIC] = 1,
            BatchDefect::TwoBatches => return vec![bytes.repeat(2).into()],
            BatchDefect::TwoChunks => return vec![batch.clone(); 2],
            BatchDefect::Checksum => {}
            BatchDefect::Unnumbered => bytes[OFFSET_DELTA] = 2,
            BatchDefect::MaxTimestamp => bytes[MAX_TIMESTAMP_END - 1] ^= 1,
        }
        let crc = crc32c(&bytes[CRC.end..]) ^ u32::from(self == BatchDefect::Checksum);
        bytes[CRC].copy_from_slice(&crc.to_be_bytes());
        vec![bytes.into()]
    }
}

/// An idempotent producer, and the sequence number of a batch's first record.
#[derive(Clone, Copy, Debug)]
pub struct Sender {
    pub id: ProducerId,
    pub epoch: ProducerEpoch,
    pub sequence: i32,
}

/// The description of a batch to build.
#[derive(Clone, Copy, Debug)]
pub struct BatchSpec {
    pub sender: Option<Sender>,
    pub is_transactional: bool,
    pub count: i64,
    pub timestamp: Timestamp,
    pub has_keys: bool,
    /// The size of the last record's value.
    pub padding: usize,
    pub flaw: Option<BatchDefect>,
}

impl BatchSpec {
    pub fn chunks(&self) -> Vec<Bytes> {
        let mut builder = Builder::new();
        if let Some(Sender { id, epoch, sequence }) = self.sender {
            builder.set_producer(id, epoch, sequence);
        }
        if self.is_transactional {
            builder = builder.transactional();
        }
        for left in (0..self.count).rev() {
            let value = vec![b'.'; if left == 0 { self.padding } else { 0 }];
            builder.append(self.timestamp, self.has_keys.then_some(b"k"), Some(&value));
        }
        let batch = builder.build();
        self.flaw.map_or_else(|| vec![batch.clone()], |flaw| flaw.corrupt(&batch))
    }
}
