//! Kafka's records, as they are stored in a log.

// Kafka's record batch format v2.
//
// A batch is a byte string with a fixed 61-byte header. `BatchHeader::parse` reads the header,
// `verify` validates a whole batch, `batches` splits a chunk without copying, `records`
// decodes an uncompressed batch, and `Builder` creates one. Bytes from the network or a disk may
// be corrupt; no parser here panics on them.
//
// `schema` encodes and decodes the Kafka schemas that coordinators and consumers embed in
// records and requests.

mod builder;
mod chunk;
mod codec;
mod control;
mod error;
mod header;
mod item;
#[doc(hidden)]
pub mod schema;
mod summary;
#[cfg(test)]
mod tests;
#[doc(hidden)]
pub mod varint;

#[doc(hidden)]
pub use builder::{Builder, rebuild, repack};
#[doc(hidden)]
pub use chunk::{Batches, batches, stamp, stamp_append_time, stamp_times};
#[doc(hidden)]
pub use codec::{Codecs, MAX_OPENED, open, open_batch};
#[doc(hidden)]
pub use control::{Control, LeaderChange, leader_change, marker};
#[doc(hidden)]
pub use error::BatchError;
#[doc(hidden)]
pub use header::{BatchHeader, Compression, HEADER_BYTES, advance_sequence, crc32c, verify};
pub use item::{Record, RecordHeader};
#[doc(hidden)]
pub use item::{RecordView, Records, check_records, records};
#[doc(hidden)]
pub use summary::{RecordRequirements, RecordSummary, number, survey};

pub(crate) use header::MAGIC_AT;
