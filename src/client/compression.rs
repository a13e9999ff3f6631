//! Compression for the code that drives a client. The driver compresses the batches that a producer
//! sends and decompresses those that a consumer fetches. The producer and the consumer only see
//! uncompressed batches.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;

use bytes::Bytes;

use crate::ids::Offset;
use crate::message::{Records, Request, Response};
use crate::record::{
    self, BatchHeader, Codecs, Compression, HEADER_BYTES, MAX_OPENED, repack, verify,
};

/// A fetched batch that cannot be decompressed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unreadable {
    pub partition: i32,
    pub offset: Offset,
    pub compression: Compression,
    /// The codec's error message.
    pub why: String,
}

impl fmt::Display for Unreadable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Unreadable { partition, offset, compression, why: reason } = self;
        write!(f, "partition {partition}, offset {}: {}: {reason}", offset.0, compression.name())
    }
}

/// Compresses the batches of a Produce request. Other requests are returned unchanged.
///
/// # Panics
/// Panics if a batch is malformed. This crate's producer never sends such a batch.
#[must_use]
pub fn compress_produced(
    mut request: Arc<Request>,
    compression: Compression,
    codecs: Codecs,
) -> Arc<Request> {
    if compression == Compression::None || !matches!(&*request, Request::Produce(_)) {
        return request;
    }
    let Request::Produce(produce) = Arc::make_mut(&mut request) else { return request };
    for partition in &mut produce.partitions {
        let chunks = partition.records.chunks().iter();
        let chunks = chunks.map(|batch| {
            let header =
                BatchHeader::parse(batch).expect("the producer sends only well-formed batches");
            let packed = (codecs.compress)(compression, None, &batch[HEADER_BYTES..]);
            repack(&header, compression, &packed)
        });
        partition.records = Records::Inline(chunks.collect());
    }
    request
}

/// Decompresses the batches of a Fetch response. A batch that cannot be decompressed is left as it
/// is, and the consumer stops before it. Returns the first such batch.
pub fn open_fetched(response: &mut Arc<Response>, codecs: Codecs) -> Option<Unreadable> {
    let packed = |chunk: &Bytes| {
        record::batches(chunk)
            .flatten()
            .any(|(header, _)| header.compression() != Compression::None)
    };
    let Response::Fetch(fetch) = &**response else { return None };
    if !fetch.partitions.iter().any(|partition| partition.records.chunks().iter().any(packed)) {
        return None;
    }
    let Response::Fetch(fetch) = Arc::make_mut(response) else { return None };
    let mut failure = None;
    for partition in &mut fetch.partitions {
        let mut opened = Vec::with_capacity(partition.records.chunks().len());
        for chunk in partition.records.chunks() {
            let failed = open_chunk(chunk, codecs, &mut opened);
            failure = failure.or_else(|| {
                let (header, reason) = failed?;
                let offset = header.base_offset;
                let compression = header.compression();
                let partition = partition.partition;
                Some(Unreadable { partition, offset, compression, why: reason })
            });
        }
        partition.records = Records::Inline(opened);
    }
    failure
}

/// Appends the decompressed batches of `chunk` to `opened`. At the first batch that cannot be
/// decompressed, appends the rest unchanged and returns that batch's header and the error.
fn open_chunk(
    chunk: &Bytes,
    codecs: Codecs,
    opened: &mut Vec<Bytes>,
) -> Option<(BatchHeader, String)> {
    let mut done = 0;
    for batch in record::batches(chunk) {
        // The consumer handles truncated and corrupt batches.
        let Ok((header, batch)) = batch else { break };
        // Decompression computes a new CRC. A corrupt batch must keep its old CRC, or the
        // corruption would go undetected.
        if header.compression() == Compression::None || verify(&batch).is_err() {
            done += batch.len();
            opened.push(batch);
            continue;
        }
        match (codecs.open)(header.compression(), &batch[HEADER_BYTES..], MAX_OPENED) {
            Ok(records) => opened.push(repack(&header, Compression::None, &records)),
            Err(reason) => {
                opened.push(chunk.slice(done..));
                return Some((header, reason));
            }
        }
        done += batch.len();
    }
    if done < chunk.len() {
        opened.push(chunk.slice(done..));
    }
    None
}
