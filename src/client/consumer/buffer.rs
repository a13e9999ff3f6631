//! The fetched batches of one partition that the application has not polled yet.

use alloc::collections::{BTreeSet, VecDeque};
use alloc::vec::Vec;

use bytes::Bytes;

use crate::collections::CompactSort as _;
use crate::defect::{Defect, Defects};
use crate::ids::{LeaderEpoch, Offset, ProducerId};
use crate::message::fetch::{AbortedTransaction, Isolation};
use crate::record::{BatchError, BatchHeader, Control, Record, batches, records, verify};

/// A queue of batches. A batch is decoded only when the application polls its records.
#[derive(Clone, Debug, Default)]
pub(crate) struct Buffer {
    pieces: VecDeque<BufferedBatch>,
    /// The remaining records of the batch that is being delivered.
    open: VecDeque<Record>,
    /// The error of the corrupt batch that follows `pieces`. No later record is delivered until the
    /// position is changed.
    bad: Option<BatchError>,
}

/// One buffered batch. For a batch that is hidden from the application, only the end offset and
/// epoch are kept.
#[derive(Clone, Debug)]
struct BufferedBatch {
    /// `None` for a control batch or a batch of an aborted transaction.
    batch: Option<Bytes>,
    next: Offset,
    epoch: LeaderEpoch,
}

/// The consumer's position after a step through the buffer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Reached {
    pub offset: Offset,
    pub epoch: LeaderEpoch,
}

/// The settings for reading batches.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReadOptions {
    pub isolation: Isolation,
    pub check_crcs: bool,
    pub defects: Defects,
}

impl Buffer {
    pub fn is_empty(&self) -> bool {
        self.pieces.is_empty() && self.bad.is_none()
    }

    /// Returns the error of the next batch, if it is corrupt.
    pub fn fault(&self) -> Option<BatchError> {
        self.bad.filter(|_| self.pieces.is_empty())
    }

    pub fn clear(&mut self) {
        *self = Buffer::default();
    }

    /// Adds the fetched batches from `position` up to the first corrupt one. A truncated last batch
    /// is ignored, because a broker may cut a response at a size limit.
    pub fn fill(
        &mut self,
        position: Offset,
        chunks: &[Bytes],
        aborted: &[AbortedTransaction],
        options: ReadOptions,
    ) {
        self.bad = self.take(position, chunks, aborted, options).err();
    }

    fn take(
        &mut self,
        position: Offset,
        chunks: &[Bytes],
        aborted: &[AbortedTransaction],
        options: ReadOptions,
    ) -> Result<(), BatchError> {
        if chunks.is_empty() {
            return Ok(());
        }
        let mut filter = Filter::new(aborted, options);
        for chunk in chunks {
            for batch in batches(chunk) {
                let (header, bytes) = match batch {
                    Ok(batch) => batch,
                    Err(BatchError::Truncated) if !self.is_empty() => return Ok(()),
                    Err(error) => return Err(error),
                };
                let last = self.pieces.back().map_or(position, |piece| piece.next);
                if header.last_offset() < last {
                    continue;
                }
                if options.check_crcs {
                    verify(&bytes)?;
                }
                let hidden = filter.hides(&header, &bytes);
                self.pieces.push_back(BufferedBatch {
                    batch: (!hidden).then_some(bytes),
                    next: header.last_offset().next(),
                    epoch: header.leader_epoch,
                });
            }
        }
        Ok(())
    }

    /// Skips leading hidden batches. Returns the position after them, if there were any.
    pub fn skip_hidden(&mut self) -> Option<Reached> {
        let mut reached = None;
        while self.pieces.front().is_some_and(|piece| piece.batch.is_none()) {
            reached = self.pieces.pop_front().map(|piece| piece.reached());
        }
        reached
    }

    /// Returns the next record at or after `position`, and the position after it. At the end of a
    /// batch, it may return a new position without a record.
    ///
    /// # Errors
    /// Returns an error if the next batch is corrupt. Later calls return the same error.
    pub fn next(
        &mut self,
        position: Offset,
    ) -> Result<Option<(Option<Record>, Reached)>, BatchError> {
        let Some(piece) = self.pieces.front() else { return self.bad.map_or(Ok(None), Err) };
        if self.open.is_empty()
            && let Some(batch) = &piece.batch
        {
            match records(batch) {
                Ok(records) => self.open = records.into(),
                Err(error) => {
                    self.pieces.clear();
                    self.bad = Some(error);
                    return Err(error);
                }
            }
        }
        while let Some(record) = self.open.pop_front() {
            if record.offset < position {
                continue;
            }
            let ends = self.open.is_empty();
            let offset = if ends { piece.next } else { record.offset.next() };
            let reached = Reached { offset, epoch: piece.epoch };
            if ends {
                self.pieces.pop_front();
            }
            return Ok(Some((Some(record), reached)));
        }
        let reached = piece.reached();
        self.pieces.pop_front();
        Ok(Some((None, reached)))
    }
}

impl BufferedBatch {
    fn reached(&self) -> Reached {
        Reached { offset: self.next, epoch: self.epoch }
    }
}

/// Hides control batches and, with `read_committed`, the batches of aborted transactions (KIP-98).
/// A producer's batches are hidden from the first offset of an aborted transaction to its abort
/// marker.
struct Filter {
    pending: VecDeque<AbortedTransaction>,
    active: BTreeSet<ProducerId>,
    defects: Defects,
}

impl Filter {
    fn new(aborted: &[AbortedTransaction], options: ReadOptions) -> Self {
        let mut pending: Vec<AbortedTransaction> = match options.isolation {
            Isolation::ReadCommitted => aborted.to_vec(),
            Isolation::ReadUncommitted => Vec::new(),
        };
        pending.compact_sort_by_key(|transaction| transaction.first_offset);
        let pending = pending.into();
        Filter { pending, active: BTreeSet::new(), defects: options.defects }
    }

    fn hides(&mut self, header: &BatchHeader, bytes: &[u8]) -> bool {
        // The same producer's earlier and later committed transactions must stay visible. The
        // defect ignores this.
        if self.defects.has(Defect::ClientAbortFilterLoose) {
            self.active.extend(self.pending.iter().map(|aborted| aborted.producer_id));
        } else {
            self.move_to(header, bytes);
        }
        let aborted = header.is_transactional() && self.active.contains(&header.producer_id);
        header.is_control() || aborted
    }

    /// Updates the set of aborted transactions that are open at this batch.
    fn move_to(&mut self, header: &BatchHeader, bytes: &[u8]) {
        while let Some(first) = self.pending.front()
            && first.first_offset <= header.last_offset()
        {
            self.active.insert(first.producer_id);
            self.pending.pop_front();
        }
        if header.is_control() && matches!(Control::read(bytes), Some(Control::Abort { .. })) {
            self.active.remove(&header.producer_id);
        }
    }
}
