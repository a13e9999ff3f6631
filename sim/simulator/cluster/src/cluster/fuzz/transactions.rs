//! Fuzzed requests of both transaction protocol versions. The transactions have partitions and
//! offsets, but no records.

use std::sync::Arc;

use seedlog::coordinator::transaction::Entry;
use seedlog::event::TransactionState;
use seedlog::ids::{ProducerEpoch, ProducerId};
use seedlog::message::Request;
use seedlog::message::commit::TxnOffsetCommitRequest;
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::message::produce::InitProducerIdRequest;
use seedlog::message::transaction::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, AddedTransaction,
    DescribeTransactionsRequest, EndTxnRequest, ListTransactionsRequest, TransactionVersion,
};
use seedlog::time::Duration;

use super::{Fuzzer, GROUPS};

/// Transactional ids. The first uses the protocol before KIP-890, and the last is rarely used.
const IDS: [&str; 3] = ["stray.old\u{fdd0}", "stray.new\u{fdd0}", "stray.seldom\u{fdd0}"];

impl<'a> Fuzzer<'a> {
    pub(super) fn producer(&mut self) -> Request {
        let common = self.rng.pick(&IDS[..2]);
        let id = self.or_invalid(common, &[IDS[2], IDS[2], ""]);
        let version = if id == IDS[0] { TransactionVersion::V1 } else { TransactionVersion::V2 };
        let (producer_id, producer_epoch) = self.session(id);
        let transactional_id = Arc::from(id);
        let group = Arc::from(self.rng.pick(&GROUPS));
        match self.rng.below(20) {
            number if number < 10 && self.entry(id).is_none() => self.init(id),
            0..=2 => self.init(id),
            3..=6 => {
                let mut transactions = vec![self.added(id)];
                if id != IDS[2] && self.rng.chance(1, 8) {
                    transactions.push(self.added(IDS[2]));
                }
                Request::AddPartitionsToTxn(AddPartitionsToTxnRequest { transactions })
            }
            7 | 8 => Request::AddOffsetsToTxn(AddOffsetsToTxnRequest {
                transactional_id,
                producer_id,
                producer_epoch,
                group,
            }),
            9..=12 => Request::TxnOffsetCommit(TxnOffsetCommitRequest {
                transactional_id,
                producer_id,
                producer_epoch,
                committer: self.committer(group),
                partitions: self.positions(),
                version,
            }),
            13..=17 => Request::EndTxn(EndTxnRequest {
                transactional_id,
                producer_id,
                producer_epoch,
                commit: self.rng.chance(1, 2),
                version,
            }),
            18 => Request::DescribeTransactions(DescribeTransactionsRequest {
                transactional_ids: vec![transactional_id, IDS[2].into()],
            }),
            _ => self.list_transactions(producer_id),
        }
    }

    fn entry(&self, id: &str) -> Option<&'a Entry> {
        let (broker, shard) = self.coordinator(CoordinatorKind::Transaction, id)?;
        broker.transaction_coordinator(shard)?.entry(id).map(|entry| &**entry)
    }

    /// Returns the current producer id and epoch, or a stale, future or unknown one.
    fn session(&mut self, id: &str) -> (ProducerId, ProducerEpoch) {
        let unknown = ProducerId(i64::MAX);
        let Some(entry) = self.entry(id) else { return (unknown, ProducerEpoch(0)) };
        let producer = entry.producer_id;
        let epoch = entry.producer_epoch.0;
        let last = self.view.scenario.broker.producer_epoch_max - 1;
        let (producer, epoch) = match self.rng.below(16) {
            0..=2 => (producer, (epoch - 1).max(0)),
            3 => (producer, self.rng.pick(&[0, epoch.saturating_add(1)])),
            4 => (unknown, self.rng.pick(&[epoch, last])),
            5..=9 if entry.previous_producer_id != producer => {
                (entry.previous_producer_id, self.rng.pick(&[last, last, 0]))
            }
            _ => (producer, epoch),
        };
        (producer, ProducerEpoch(epoch))
    }

    fn init(&mut self, id: &str) -> Request {
        let session = self.session(id);
        let (producer_id, producer_epoch) =
            self.rng.pick(&[session, session, (ProducerId::NONE, ProducerEpoch::NONE)]);
        // No transaction may stay open longer than those of the scenario's producers.
        let longest = self.view.scenario.producer.transaction_timeout;
        let common = self.millis(&[50, 300, 60_000]).min(longest);
        let beyond = self.view.scenario.broker.transaction_max_timeout + Duration::from_millis(1);
        Request::InitProducerId(InitProducerIdRequest {
            transactional_id: Some(id.into()),
            transaction_timeout: self.or_invalid(common, &[Duration::ZERO, beyond]),
            producer_id,
            producer_epoch,
        })
    }

    fn added(&mut self, id: &str) -> AddedTransaction {
        let (producer_id, producer_epoch) = self.session(id);
        let [first, _] = self.topics();
        let mut partitions = vec![(first, self.rng.pick(&[0, 1]))];
        match self.rng.below(8) {
            0 => partitions.push((CoordinatorKind::Group.topic().into(), 0)),
            1 | 2 => partitions.push(self.partition()),
            _ => {}
        }
        AddedTransaction {
            transactional_id: id.into(),
            producer_id,
            producer_epoch,
            verify_only: self.rng.chance(1, 3),
            by_client: self.rng.chance(1, 2),
            partitions,
        }
    }

    fn list_transactions(&mut self, producer: ProducerId) -> Request {
        let ongoing = TransactionState::Ongoing.name();
        let patterns = [None, None, None, Some(""), Some("stray.o.*"), Some("(")];
        Request::ListTransactions(ListTransactionsRequest {
            states: self.rng.pick(&[vec![], vec![], vec![ongoing.into(), "Other".into()]]),
            producer_ids: self.rng.pick(&[vec![], vec![], vec![producer]]),
            longer_than: self.rng.pick(&[None, None, Some(Duration::from_millis(200))]),
            pattern: self.rng.pick(&patterns).map(Arc::from),
        })
    }
}
