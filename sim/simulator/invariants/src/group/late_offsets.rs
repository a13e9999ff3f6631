//! Detects offsets that were sent for one transaction but become part of a later one.
//!
//! Before KIP-890, all transactions of a producer share one epoch, and TxnOffsetCommit has no
//! sequence number. A coordinator therefore cannot distinguish a delayed request of an earlier
//! transaction from a current one. See [`KnownIssue::LateCommit`](crate::KnownIssue).

use std::collections::VecDeque;
use std::sync::Arc;

use seedlog::ids::{Offset, ProducerEpoch, ProducerId};
use seedlog::message::Request;
use seedlog::message::transaction::TransactionVersion;
use seedlog::metadata::Image;

use super::is_fuzz_client;
use super::offsets::Key;
use super::requests::topic_name;

/// How many sent offsets are kept. A late offset is not detected if this many newer ones were sent
/// before it is committed.
const MAX_OFFSETS: usize = 256;

/// The most recent offsets sent by producers without KIP-890, oldest first.
#[derive(Clone, Debug, Default)]
pub struct SentOffsets(VecDeque<SentOffset>);

#[derive(Clone, Debug)]
struct SentOffset {
    by: (ProducerId, ProducerEpoch),
    key: Key,
    offset: Offset,
    transaction: CommitStage,
}

/// The producer's progress in the transaction that an offset was sent for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CommitStage {
    Open,
    /// The producer sent EndTxn.
    Ended,
    /// The producer added a group to a later transaction.
    Followed,
}

impl SentOffsets {
    /// Observes a request that a client sends.
    pub fn sent(&mut self, request: &Request, image: &Image) {
        if let Request::EndTxn(end) = request {
            self.advance(end.producer_id, CommitStage::Open, CommitStage::Ended);
        } else if let Request::AddOffsetsToTxn(added) = request {
            self.advance(added.producer_id, CommitStage::Ended, CommitStage::Followed);
        } else if let Request::TxnOffsetCommit(commit) = request
            && commit.version == TransactionVersion::V1
            && !is_fuzz_client(&commit.transactional_id)
        {
            let by = (commit.producer_id, commit.producer_epoch);
            for part in &commit.partitions {
                let Some(topic) = topic_name(image, &part.topic) else { continue };
                let key = (Arc::clone(&commit.committer.group), (topic, part.partition));
                self.0.push_back(SentOffset {
                    by,
                    key,
                    offset: part.offset,
                    transaction: CommitStage::Open,
                });
            }
            self.0.drain(..self.0.len().saturating_sub(MAX_OFFSETS));
        }
    }

    fn advance(&mut self, producer: ProducerId, from: CommitStage, to: CommitStage) {
        let matching = self.0.iter_mut().filter(|it| it.by.0 == producer && it.transaction == from);
        matching.for_each(|it| it.transaction = to);
    }

    /// Returns whether a newly committed offset was last sent for an earlier transaction.
    pub fn is_late(&self, by: (ProducerId, ProducerEpoch), key: &Key, offset: Offset) -> bool {
        let last = self.0.iter().rfind(|it| it.by == by && it.offset == offset && it.key == *key);
        last.is_some_and(|it| it.transaction == CommitStage::Followed)
    }
}
