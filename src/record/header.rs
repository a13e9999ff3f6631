//! The batch header, and validation of a whole batch.

use core::cmp::Ordering;

use crate::defect::{Defect, Defects};
use crate::ids::{LeaderEpoch, Offset, ProducerEpoch, ProducerId};
use crate::record::BatchError;
use crate::time::Timestamp;

/// Size of a batch header: everything before the first record.
pub const HEADER_BYTES: usize = 61;

/// Bytes before the part that the length field counts.
pub(crate) const LENGTH_END: usize = 12;
pub(crate) const EPOCH_AT: usize = 12;
pub(crate) const MAGIC_AT: usize = 16;
pub(crate) const CRC_AT: usize = 17;
/// The CRC covers everything from the attributes on: not the base offset and the leader epoch,
/// which brokers rewrite.
pub(crate) const CRC_COVERS: usize = 21;
pub(crate) const MAX_TIMESTAMP_AT: usize = 35;

pub(crate) const COMPRESSION_BITS: i16 = 7;
pub(crate) const TIMESTAMP_TYPE_BIT: i16 = 1 << 3;
pub(crate) const TRANSACTIONAL_BIT: i16 = 1 << 4;
pub(crate) const CONTROL_BIT: i16 = 1 << 5;
/// If set, the base timestamp is the time after which tombstones may be removed (KIP-534).
pub(crate) const DELETE_HORIZON_BIT: i16 = 1 << 6;

/// Returns `attributes` with the timestamp type bit set or cleared.
pub(crate) const fn timed(attributes: i16, is_append_time: bool) -> i16 {
    if is_append_time { attributes | TIMESTAMP_TYPE_BIT } else { attributes & !TIMESTAMP_TYPE_BIT }
}

/// Computes a CRC-32C (Castagnoli) checksum.
#[must_use]
pub fn crc32c(bytes: &[u8]) -> u32 {
    ::crc32c::crc32c(bytes)
}

/// The parsed header of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct BatchHeader {
    pub base_offset: Offset,
    /// Bytes after the length field itself; see [`Self::size`].
    pub length: u32,
    /// The epoch of the leader that appended it; producers write -1.
    pub leader_epoch: LeaderEpoch,
    pub crc: u32,
    /// Bits 0-2 compression, 3 LogAppendTime, 4 transactional, 5 control, 6 delete horizon.
    pub attributes: i16,
    /// The last offset minus the base offset. Compaction does not change it.
    pub last_offset_delta: i32,
    /// The first record's timestamp, or the delete horizon.
    pub base_timestamp: Timestamp,
    pub max_timestamp: Timestamp,
    pub producer_id: ProducerId,
    pub producer_epoch: ProducerEpoch,
    /// The first record's sequence number; -1 without idempotence.
    pub base_sequence: i32,
    /// The number of records. Can be zero after compaction.
    pub record_count: i32,
}

/// How the records of a batch are compressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Compression {
    None,
    Gzip,
    Snappy,
    Lz4,
    Zstd,
    /// A codec id that Kafka does not define.
    Unknown,
}

impl Compression {
    /// Returns the codec id used in batch attributes, or `None` for [`Self::Unknown`].
    #[must_use]
    pub const fn number(self) -> Option<i16> {
        match self {
            Compression::None => Some(0),
            Compression::Gzip => Some(1),
            Compression::Snappy => Some(2),
            Compression::Lz4 => Some(3),
            Compression::Zstd => Some(4),
            Compression::Unknown => None,
        }
    }

    /// Returns Kafka's name for the codec.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Compression::None => "none",
            Compression::Gzip => "gzip",
            Compression::Snappy => "snappy",
            Compression::Lz4 => "lz4",
            Compression::Zstd => "zstd",
            Compression::Unknown => "unknown compression",
        }
    }
}

impl BatchHeader {
    /// Parses the header of the first batch in `bytes`. Validates the length and the offsets, but
    /// not the CRC.
    ///
    /// # Errors
    /// `Truncated`, `Length`, `Magic`, or `Invalid` for out-of-range offsets or counts.
    pub fn parse(bytes: &[u8]) -> Result<BatchHeader, BatchError> {
        let header = BatchHeader::parse_torn(bytes)?;
        if bytes.len() < header.size() {
            return Err(BatchError::Truncated);
        }
        header.validated()
    }

    /// Parses a header without requiring the rest of the batch. Validates only the magic byte and
    /// the length field.
    ///
    /// # Errors
    /// `Truncated`, `Length` or `Magic`.
    pub fn parse_torn(bytes: &[u8]) -> Result<BatchHeader, BatchError> {
        let Some(fixed) = bytes.first_chunk::<HEADER_BYTES>() else {
            return Err(BatchError::Truncated);
        };
        if fixed[MAGIC_AT] != 2 {
            return Err(BatchError::Magic);
        }
        let length = i32_at(fixed, 8);
        let Some(length) = u32::try_from(length).ok().filter(|length| *length >= 49) else {
            return Err(BatchError::Length);
        };
        if length > u32::try_from(i32::MAX - 12).expect("a positive constant") {
            return Err(BatchError::Length);
        }
        Ok(BatchHeader {
            base_offset: Offset(i64_at(fixed, 0)),
            length,
            leader_epoch: LeaderEpoch(i32_at(fixed, EPOCH_AT)),
            crc: i32_at(fixed, CRC_AT).cast_unsigned(),
            attributes: i16_at(fixed, 21),
            last_offset_delta: i32_at(fixed, 23),
            base_timestamp: Timestamp(i64_at(fixed, 27)),
            max_timestamp: Timestamp(i64_at(fixed, 35)),
            producer_id: ProducerId(i64_at(fixed, 43)),
            producer_epoch: ProducerEpoch(i16_at(fixed, 51)),
            base_sequence: i32_at(fixed, 53),
            record_count: i32_at(fixed, 57),
        })
    }

    /// Reads only the base offset, length and leader epoch of a corrupt batch. Returns `None` if
    /// the batch is incomplete or these fields are out of range.
    pub(crate) fn parse_corrupt(bytes: &[u8]) -> Option<BatchHeader> {
        let fixed = bytes.first_chunk::<HEADER_BYTES>()?;
        let header = BatchHeader {
            base_offset: Offset(i64_at(fixed, 0)),
            length: u32::try_from(i32_at(fixed, 8)).ok()?,
            leader_epoch: LeaderEpoch(i32_at(fixed, EPOCH_AT)),
            crc: 0,
            attributes: 0,
            last_offset_delta: 0,
            base_timestamp: Timestamp::NONE,
            max_timestamp: Timestamp::NONE,
            producer_id: ProducerId(-1),
            producer_epoch: ProducerEpoch(-1),
            base_sequence: -1,
            record_count: 0,
        };
        let whole = (HEADER_BYTES..=bytes.len()).contains(&header.size());
        header.validated().ok().filter(|header| whole && header.leader_epoch.0 >= 0)
    }

    /// Returns the header if its offsets and counts are in range.
    pub(crate) fn validated(self) -> Result<BatchHeader, BatchError> {
        // Limit offsets to half the range, so that later arithmetic cannot overflow.
        let offsets = self.base_offset.0 >= 0 && self.base_offset.0 < i64::MAX >> 1;
        if offsets && self.last_offset_delta >= 0 && self.record_count >= 0 {
            Ok(self)
        } else {
            Err(BatchError::Invalid)
        }
    }

    /// Returns the size of the batch in bytes, including the header.
    #[must_use]
    pub fn size(&self) -> usize {
        usize::try_from(self.length).expect("at most i32::MAX") + LENGTH_END
    }

    /// Returns the offset of the last record, even if compaction removed it.
    #[must_use]
    pub fn last_offset(&self) -> Offset {
        self.base_offset + i64::from(self.last_offset_delta)
    }

    #[must_use]
    pub fn is_transactional(&self) -> bool {
        self.attributes & TRANSACTIONAL_BIT != 0
    }

    /// Returns whether this is a transaction marker or a Raft control batch.
    #[must_use]
    pub fn is_control(&self) -> bool {
        self.attributes & CONTROL_BIT != 0
    }

    /// Returns whether the broker set the timestamp. If so, all records have
    /// [`Self::max_timestamp`].
    #[must_use]
    pub fn is_log_append_time(&self) -> bool {
        self.attributes & TIMESTAMP_TYPE_BIT != 0
    }

    /// Returns the header with a new maximum timestamp and timestamp type. See
    /// [`Self::is_log_append_time`].
    #[must_use]
    pub fn with_times(self, max_timestamp: Timestamp, is_append_time: bool) -> Self {
        let attributes = timed(self.attributes, is_append_time);
        BatchHeader { attributes, max_timestamp, ..self }
    }

    /// Returns the time after which tombstones may be removed, if compaction has set one (KIP-534).
    #[must_use]
    pub fn delete_horizon(&self) -> Option<Timestamp> {
        (self.attributes & DELETE_HORIZON_BIT != 0).then_some(self.base_timestamp)
    }

    /// Returns whether the batch is from an idempotent or transactional producer.
    #[must_use]
    pub fn has_producer(&self) -> bool {
        self.producer_id.0 >= 0
    }

    #[must_use]
    pub fn compression(&self) -> Compression {
        match self.attributes & COMPRESSION_BITS {
            0 => Compression::None,
            1 => Compression::Gzip,
            2 => Compression::Snappy,
            3 => Compression::Lz4,
            4 => Compression::Zstd,
            _unassigned => Compression::Unknown,
        }
    }

    /// Returns the header with a different compression type.
    ///
    /// # Panics
    /// If `compression` is unknown.
    #[must_use]
    pub fn compressed_by(self, compression: Compression) -> Self {
        let number = compression.number().expect("the compression type must be known");
        BatchHeader { attributes: (self.attributes & !COMPRESSION_BITS) | number, ..self }
    }

    /// Returns whether the producer fields are consistent. A data batch with a producer id needs an
    /// epoch and a sequence number. A transactional batch needs a producer id.
    #[must_use]
    pub fn producer_fields_agree(&self) -> bool {
        let numbered = self.base_sequence >= 0 && self.producer_epoch.0 >= 0;
        let is_plain = !self.has_producer() && !self.is_transactional();
        is_plain || (self.has_producer() && (numbered || self.is_control()))
    }

    /// Returns the last record's sequence number, or -1 without idempotence. Sequences wrap after
    /// `max`.
    #[must_use]
    pub fn last_sequence(&self, max: i32, defects: Defects) -> i32 {
        if self.base_sequence < 0 {
            return -1;
        }
        advance_sequence(self.base_sequence, self.last_offset_delta, max, defects)
    }
}

/// Returns the sequence number `by` records after `sequence` (KIP-98). Wraps to 0 after `max`.
#[must_use]
pub fn advance_sequence(sequence: i32, by: i32, max: i32, defects: Defects) -> i32 {
    // KAFKA-7692: the sequence number after the maximum is 0. The defect ignores this.
    if defects.has(Defect::SeqWrap) {
        return sequence.wrapping_add(by);
    }
    let wrapped = (i64::from(sequence) + i64::from(by)).rem_euclid(i64::from(max) + 1);
    i32::try_from(wrapped).expect("the remainder is below 2^31")
}

/// Checks that `batch` is exactly one valid batch: length, magic, CRC-32C and counts. Does not
/// validate the records; see [`crate::record::check_records`].
///
/// # Errors
/// The first check that failed.
pub fn verify(batch: &[u8]) -> Result<BatchHeader, BatchError> {
    let header = BatchHeader::parse_torn(batch)?;
    match batch.len().cmp(&header.size()) {
        Ordering::Less => return Err(BatchError::Truncated),
        Ordering::Equal => {}
        Ordering::Greater => return Err(BatchError::Trailing),
    }
    // Check the CRC before other fields, so that network or disk corruption is not reported as a
    // producer error.
    if crc32c(&batch[CRC_COVERS..]) != header.crc {
        return Err(BatchError::Crc);
    }
    let header = header.validated()?;
    // Compaction leaves fewer records than offsets, never more.
    if i64::from(header.record_count) > i64::from(header.last_offset_delta) + 1 {
        return Err(BatchError::Invalid);
    }
    Ok(header)
}

fn i64_at(bytes: &[u8; HEADER_BYTES], at: usize) -> i64 {
    i64::from_be_bytes(bytes[at..at + 8].try_into().expect("eight bytes"))
}

fn i32_at(bytes: &[u8; HEADER_BYTES], at: usize) -> i32 {
    i32::from_be_bytes(bytes[at..at + 4].try_into().expect("four bytes"))
}

fn i16_at(bytes: &[u8; HEADER_BYTES], at: usize) -> i16 {
    i16::from_be_bytes(bytes[at..at + 2].try_into().expect("two bytes"))
}
