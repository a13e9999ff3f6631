//! Compression and decompression of records. The core has no codecs, so the driver supplies them as
//! pure functions.

use alloc::borrow::Cow;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::config::ProducerCompression;
use crate::record::{BatchError, BatchHeader, Compression, HEADER_BYTES, repack};

/// The maximum decompressed size of a batch. A few corrupt bytes can claim gigabytes.
pub const MAX_OPENED: usize = 256 << 20;

impl From<ProducerCompression> for Compression {
    fn from(setting: ProducerCompression) -> Compression {
        match setting {
            ProducerCompression::None => Compression::None,
            ProducerCompression::Gzip => Compression::Gzip,
            ProducerCompression::Snappy => Compression::Snappy,
            ProducerCompression::Lz4 => Compression::Lz4,
            ProducerCompression::Zstd => Compression::Zstd,
        }
    }
}

/// The decompressed records, or an error message.
type Decompressed = Result<Vec<u8>, String>;

/// The functions that compress and decompress batches.
#[derive(Clone, Copy, Debug)]
pub struct Codecs {
    /// Compresses the records of a batch, at the given level or the codec's default.
    pub compress: fn(Compression, Option<i32>, &[u8]) -> Vec<u8>,
    /// Decompresses records. Fails if they are corrupt or exceed the given size.
    pub open: fn(Compression, &[u8], usize) -> Decompressed,
}

impl PartialEq for Codecs {
    fn eq(&self, other: &Codecs) -> bool {
        core::ptr::fn_addr_eq(self.compress, other.compress)
            && core::ptr::fn_addr_eq(self.open, other.open)
    }
}

impl Eq for Codecs {}

/// Returns the record bytes of a batch, decompressed if necessary.
///
/// # Errors
/// `Compressed` if no codec is available, or `Invalid` if decompression fails.
pub fn open<'a>(
    header: &BatchHeader,
    batch: &'a [u8],
    codecs: Option<Codecs>,
) -> Result<Cow<'a, [u8]>, BatchError> {
    let records = &batch[HEADER_BYTES..header.size()];
    match header.compression() {
        Compression::None => Ok(Cow::Borrowed(records)),
        Compression::Unknown => Err(BatchError::Compressed),
        packed @ (Compression::Gzip
        | Compression::Snappy
        | Compression::Lz4
        | Compression::Zstd) => {
            let codecs = codecs.ok_or(BatchError::Compressed)?;
            let opened = (codecs.open)(packed, records, MAX_OPENED);
            opened.map(Cow::Owned).map_err(|_| BatchError::Invalid)
        }
    }
}

/// Returns the batch with its records decompressed.
///
/// # Errors
/// The errors of [`open`], or an error for an invalid header.
pub fn open_batch(batch: &Bytes, codecs: Option<Codecs>) -> Result<Bytes, BatchError> {
    let header = BatchHeader::parse(batch)?;
    Ok(match open(&header, batch, codecs)? {
        Cow::Borrowed(_) => batch.clone(),
        Cow::Owned(records) => repack(&header, Compression::None, &records),
    })
}
