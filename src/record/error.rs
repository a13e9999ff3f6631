//! Batch validation errors.

use core::fmt;

use crate::error::ErrorCode;

/// The reason that a batch is invalid or cannot be appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum BatchError {
    /// The bytes are shorter than a header or than the declared length, as after a torn write.
    Truncated,
    /// Extra bytes follow the batch where exactly one batch was expected.
    Trailing,
    /// The length field is out of range.
    Length,
    /// The magic byte is not 2 (KIP-98). Older formats are not supported.
    Magic,
    /// The CRC-32C does not match.
    Crc,
    /// The CRC matches, but a header field or a record is malformed.
    Invalid,
    /// The records are compressed and cannot be decompressed here.
    Compressed,
    /// The batch's offsets do not continue the log.
    OutOfOrder,
    /// The log's disk has failed.
    Storage,
}

impl BatchError {
    /// Returns the error code for the sender of the batch.
    #[must_use]
    pub const fn code(self) -> ErrorCode {
        match self {
            BatchError::Truncated
            | BatchError::Trailing
            | BatchError::Length
            | BatchError::Magic
            | BatchError::Crc
            | BatchError::OutOfOrder => ErrorCode::CorruptMessage,
            BatchError::Invalid => ErrorCode::InvalidRecord,
            BatchError::Compressed => ErrorCode::UnsupportedCompressionType,
            BatchError::Storage => ErrorCode::KafkaStorageError,
        }
    }
}

impl From<BatchError> for ErrorCode {
    fn from(error: BatchError) -> ErrorCode {
        error.code()
    }
}

impl fmt::Display for BatchError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            BatchError::Truncated => "truncated batch",
            BatchError::Trailing => "trailing bytes after the batch",
            BatchError::Length => "impossible batch length",
            BatchError::Magic => "unsupported batch format (expected magic 2)",
            BatchError::Crc => "checksum mismatch",
            BatchError::Invalid => "invalid batch content",
            BatchError::Compressed => "compressed records",
            BatchError::OutOfOrder => "the batch does not continue the log",
            BatchError::Storage => "the log's disk failed",
        })
    }
}

impl core::error::Error for BatchError {}
