//! Offsets that were sent for one transaction, and become a part of a later one.
//!
//! Before KIP-890 all transactions of a producer had the same epoch, and a TxnOffsetCommit has no
//! sequence number. So a coordinator takes one that its client has given up for a current one:
//! [`Hole::LateCommit`](crate::Hole).

use std::collections::VecDeque;
use std::sync::Arc;

use seedlog::ids::{Offset, ProducerEpoch, ProducerId};
use seedlog::message::Request;
use seedlog::message::transaction::TransactionVersion;
use seedlog::metadata::Image;

use super::is_stray;
use super::offsets::Key;
use super::requests::topic_name;

/// How many offsets are remembered. One that is overtaken by more is not recognised as late.
const REMEMBERED: usize = 256;

/// The last offsets that producers from before KIP-890 have sent, oldest first.
#[derive(Clone, Debug, Default)]
pub struct SentOffsets(VecDeque<SentOffset>);

#[derive(Clone, Debug)]
struct SentOffset {
    by: (ProducerId, ProducerEpoch),
    key: Key,
    offset: Offset,
    transaction: Stage,
}

/// How far the producer is with the transaction that an offset was meant for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Open,
    /// It has asked for the end.
    Ended,
    /// It has added a group to a later one.
    Followed,
}

impl SentOffsets {
    /// A client sends a request.
    pub fn sent(&mut self, request: &Request, image: &Image) {
        if let Request::EndTxn(end) = request {
            self.advance(end.producer_id, Stage::Open, Stage::Ended);
        } else if let Request::AddOffsetsToTxn(added) = request {
            self.advance(added.producer_id, Stage::Ended, Stage::Followed);
        } else if let Request::TxnOffsetCommit(commit) = request
            && commit.version == TransactionVersion::V1
            && !is_stray(&commit.transactional_id)
        {
            let by = (commit.producer_id, commit.producer_epoch);
            for asked in &commit.partitions {
                let Some(topic) = topic_name(image, &asked.topic) else { continue };
                let key = (Arc::clone(&commit.committer.group), (topic, asked.partition));
                self.0.push_back(SentOffset {
                    by,
                    key,
                    offset: asked.offset,
                    transaction: Stage::Open,
                });
            }
            self.0.drain(..self.0.len().saturating_sub(REMEMBERED));
        }
    }

    fn advance(&mut self, producer: ProducerId, from: Stage, to: Stage) {
        let own = self.0.iter_mut().filter(|it| it.by.0 == producer && it.transaction == from);
        own.for_each(|it| it.transaction = to);
    }

    /// Whether an offset that the log commits now was last sent for an earlier transaction.
    pub fn is_late(&self, by: (ProducerId, ProducerEpoch), key: &Key, offset: Offset) -> bool {
        let last = self.0.iter().rfind(|it| it.by == by && it.offset == offset && it.key == *key);
        last.is_some_and(|it| it.transaction == Stage::Followed)
    }
}
