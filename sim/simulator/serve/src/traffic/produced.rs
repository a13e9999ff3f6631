//! Finds acknowledged records that are missing from the log, and records that a retry wrote twice.

use std::collections::BTreeMap;
use std::hash::BuildHasher as _;
use std::sync::Arc;

use bytes::Bytes;
use rustc_hash::FxBuildHasher;
use seedlog::collections::CollectTree as _;
use seedlog::error::ErrorCode;
use seedlog::ids::{LeaderEpoch, Offset, PartitionId, ProducerEpoch, ProducerId, TopicName};
use seedlog::message::Request;
use seedlog::message::produce::{Acks, ProducePartition, ProduceRequest, ProduceResponse};
use seedlog::record::BatchHeader;
use seedlog::time::Instant;
use seedlog_cluster::scenario::claims::ClaimKind;
use seedlog_run::cause::Cause;
use seedlog_run::delivery::{Reason, Statement, counted, seconds};
use seedlog_run::run::Run;

use super::retries::{Retries, Sent};
use super::{checkers, locate, log_end};
use crate::rule::for_each_record;

/// For each partition of a Produce request, an offset at or below the one that its batch can get,
/// and the time of the request.
#[derive(Clone, Debug, Default)]
pub struct Floors {
    offsets: BTreeMap<PartitionId, Offset>,
    sent_at: Instant,
}

impl Floors {
    pub fn of(run: &Run, request: &Request) -> Floors {
        let Request::Produce(produce) = request else { return Floors::default() };
        let ids = produce.partitions.iter().filter_map(|it| locate(run, &it.topic, it.partition));
        let floor =
            |id| checkers(run).committed_end(id).min(log_end(run, id).unwrap_or(Offset::MAX));
        Floors {
            offsets: ids.map(|(id, _)| (id, floor(id))).collect_tree(),
            sent_at: run.world.now(),
        }
    }

    /// Lowers these floors to those of another request.
    pub fn merge(&mut self, other: &Floors) {
        for (id, floor) in &other.offsets {
            self.offsets.entry(*id).and_modify(|old| *old = (*old).min(*floor)).or_insert(*floor);
        }
    }
}

/// The writes of external clients.
#[derive(Debug, Default)]
pub struct Produced(BTreeMap<PartitionId, Partition>);

/// The base offset of a batch, and the hash of its records.
type BatchKey = (Offset, u64);

#[derive(Debug, Default)]
struct Partition {
    topic: TopicName,
    /// The acknowledged batches that retention has not deleted, except the lost ones.
    acked: BTreeMap<BatchKey, Acked>,
    lost: BTreeMap<BatchKey, Acked>,
    /// The batches that were not compared with the log of the leader of `epoch` yet.
    unchecked: Vec<BatchKey>,
    epoch: LeaderEpoch,
    /// The lost batches whose offsets and content a later acknowledged batch has.
    replaced: Vec<(BatchKey, Acked)>,
    retries: Retries,
}

#[derive(Clone, Debug)]
struct Acked {
    count: u64,
    client: Arc<str>,
    acks: Acks,
    at: Instant,
    /// The producer and sequence number of the batch.
    sequence: (ProducerId, ProducerEpoch, i32),
}

/// Returns the hash of each record.
fn hashes(chunks: &[Bytes]) -> Vec<u64> {
    let mut all = Vec::new();
    for_each_record(chunks, |_, it| {
        all.push(FxBuildHasher.hash_one((it.key, it.value, it.headers)))
    });
    all
}

fn combined(hashes: &[u64]) -> u64 {
    FxBuildHasher.hash_one(hashes)
}

fn sent<'a>(
    client: &'a Arc<str>,
    id: PartitionId,
    floors: &Floors,
    header: &BatchHeader,
    hashes: &'a [u64],
) -> Sent<'a> {
    let floor = floors.offsets.get(&id).copied().unwrap_or_default();
    let at = floors.sent_at;
    let fingerprint = (combined(hashes), header.base_timestamp);
    Sent { client, at, floor, is_idempotent: header.has_producer(), fingerprint, hashes }
}

fn header_of(part: &ProducePartition) -> Option<BatchHeader> {
    BatchHeader::parse(part.records.chunks().first()?).ok()
}

impl Produced {
    fn partition(
        &mut self,
        run: &Run,
        part: &ProducePartition,
    ) -> Option<(PartitionId, &mut Partition)> {
        let (id, topic) = locate(run, &part.topic, part.partition)?;
        Some((id, self.0.entry(id).or_insert_with(|| Partition { topic, ..Partition::default() })))
    }

    /// Observes that a client will get no response to a request.
    pub fn abandoned(&mut self, run: &Run, client: &Arc<str>, request: &Request, floors: &Floors) {
        if let Request::Produce(produce) = request
            && produce.acks != Acks::None
        {
            for part in &produce.partitions {
                self.unacknowledged(run, client, part, floors, None);
            }
        }
    }

    fn unacknowledged(
        &mut self,
        run: &Run,
        client: &Arc<str>,
        part: &ProducePartition,
        floors: &Floors,
        error: Option<ErrorCode>,
    ) -> Option<()> {
        // A record of an aborted transaction is sent again on purpose.
        let header = header_of(part).filter(|header| !header.is_transactional())?;
        let (id, partition) = self.partition(run, part)?;
        let hashes = hashes(part.records.chunks());
        let sent = sent(client, id, floors, &header, &hashes);
        partition.retries.failed(&sent, error, run.world.now());
        Some(())
    }

    /// Observes a response that a client received. Returns the number of acknowledged records.
    pub fn on_response(
        &mut self,
        run: &Run,
        client: &Arc<str>,
        request: &ProduceRequest,
        floors: &Floors,
        response: &ProduceResponse,
    ) -> u64 {
        let mut total = 0;
        for (part, result) in request.partitions.iter().zip(&response.partitions) {
            if !result.error.is_ok() {
                self.unacknowledged(run, client, part, floors, Some(result.error));
            } else if let (Some(header), Some((id, partition))) =
                (header_of(part), self.partition(run, part))
            {
                let hashes = hashes(part.records.chunks());
                let sent = sent(client, id, floors, &header, &hashes);
                partition.retries.acknowledged(&sent, result.base_offset);
                let count = u64::try_from(header.record_count).unwrap_or(0);
                let client = Arc::clone(client);
                let at = run.world.now();
                // A batch that cannot be decompressed has no hashes to look for.
                if hashes.len().try_into() == Ok(count) {
                    let sequence =
                        (header.producer_id, header.producer_epoch, header.base_sequence);
                    let acked = Acked { count, client, acks: request.acks, at, sequence };
                    partition.add((result.base_offset, sent.fingerprint.0), acked);
                }
                total += count;
            }
        }
        total
    }

    /// Compares the acknowledgments with the leaders' logs.
    pub fn compare(&mut self, run: &Run, in_flight: &Floors) {
        for (id, partition) in &mut self.0 {
            let Some(state) = checkers(run).image().partition(*id) else {
                // The topic was deleted.
                (partition.acked, partition.unchecked) = Default::default();
                continue;
            };
            if log_end(run, *id).is_some() {
                partition.find_losses(run, *id, state.leader_epoch);
                partition.find_duplicates(run, *id, in_flight.offsets.get(id).copied());
            }
        }
    }

    pub fn statements(&self, run: &Run) -> Vec<Statement> {
        let lost = self.0.iter().filter_map(|(id, partition)| partition.loss(run, *id));
        let duplicated = self.0.iter().filter_map(|(id, partition)| partition.duplication(*id));
        lost.chain(duplicated).collect()
    }
}

impl Partition {
    fn add(&mut self, key: BatchKey, acked: Acked) {
        let is_other =
            |old: &Acked| old.sequence != acked.sequence || old.sequence.0 == ProducerId::NONE;
        let old = self.lost.remove(&key).or(self.acked.remove(&key));
        self.replaced.extend(old.filter(is_other).map(|old| (key, old)));
        self.acked.insert(key, acked);
        self.unchecked.push(key);
    }

    fn find_losses(&mut self, run: &Run, id: PartitionId, epoch: LeaderEpoch) {
        let deleted = checkers(run).deleted(id);
        self.acked = self.acked.split_off(&(deleted, 0));
        // A new leader may lack any batch, and may have one that its predecessor lacked.
        if std::mem::replace(&mut self.epoch, epoch) != epoch {
            self.acked.append(&mut self.lost.split_off(&(deleted, 0)));
            self.unchecked = self.acked.keys().copied().collect();
        }
        for key @ (base, hash) in std::mem::take(&mut self.unchecked) {
            if self.acked.contains_key(&key) && !is_in_log(run, id, base, hash) {
                self.lost.extend(self.acked.remove_entry(&key));
            }
        }
    }

    /// Looks for retried records in the batches that no client was told about. The batches from
    /// `in_flight` on may still be acknowledged.
    fn find_duplicates(&mut self, run: &Run, id: PartitionId, in_flight: Option<Offset>) {
        let Some(from) = self.retries.prune(run.world.now()) else { return };
        let from = from.max(checkers(run).deleted(id));
        let Some((_, batches)) = checkers(run).leader_log(id, from) else { return };
        let end = in_flight.unwrap_or(Offset::MAX).min(checkers(run).committed_end(id));
        let batches = batches.take_while(|batch| batch.base < end).filter_map(|batch| {
            let is_acked =
                self.acked.range((batch.base, 0)..=(batch.base, u64::MAX)).next().is_some();
            let header = BatchHeader::parse(batch.bytes).ok().filter(|_| !is_acked)?;
            let hash = combined(&hashes(std::slice::from_ref(batch.bytes)));
            Some((batch.base, (hash, header.base_timestamp)))
        });
        self.retries.search(batches, end);
    }

    fn loss(&self, run: &Run, id: PartitionId) -> Option<Statement> {
        let all = || self.lost.iter().chain(self.replaced.iter().map(|(key, acked)| (key, acked)));
        let ((base, _), first) = all().min_by_key(|(key, _)| **key)?;
        let count = all().map(|(_, acked)| acked.count).sum();
        let summary = format!(
            "{} of {}-{} {} missing from the log, the first at offset {base} from client {:?}",
            counted(count, "acknowledged record"),
            self.topic,
            id.partition,
            if count == 1 { "is" } else { "are" },
            first.client
        );
        let reason = if first.acks == Acks::Leader {
            Reason::from(Cause::Acks1)
        } else if checkers(run).had_unclean_election(id) {
            Reason::from(Cause::UncleanElection)
        } else {
            Reason::from(Cause::CopiesLost)
        };
        let topic = Some(self.topic.to_string());
        let at = Some(first.at);
        Some(Statement { topic, at, ..reason.statement(ClaimKind::Lost, count, summary) })
    }

    fn duplication(&self, id: PartitionId) -> Option<Statement> {
        let first = self.retries.duplicated().next()?;
        let offset = first.copies.iter().min()?;
        let count: usize = self.retries.duplicated().map(|record| record.copies.len() - 1).sum();
        let count = u64::try_from(count).ok()?;
        let summary = format!(
            "{} has {} of retried records, the first at offset {offset}",
            format_args!("{}-{}", self.topic, id.partition),
            counted(count, "duplicate"),
        );
        let got = first.error.map_or("no response".into(), |error| error.to_string());
        let at = seconds(first.at.as_nanos() / 1_000_000);
        let text = format!(
            "client {:?} got {got} at {at} for a request that took effect, and sent the same key, \
             value and headers again",
            first.client
        );
        let fix = match first.is_idempotent {
            false => "set enable.idempotence=true",
            true => "let the client retry instead of sending the record again, or deduplicate",
        };
        let reason = Reason::new(Cause::Retry, text).advise(fix);
        let topic = Some(self.topic.to_string());
        let at = Some(first.at);
        Some(Statement { topic, at, ..reason.statement(ClaimKind::Duplicated, count, summary) })
    }
}

/// Returns whether the leader has a batch, or had it until compaction removed records from it.
fn is_in_log(run: &Run, id: PartitionId, base: Offset, hash: u64) -> bool {
    let Some((end, mut batches)) = checkers(run).leader_log(id, base) else { return true };
    let Some(batch) = batches.next().filter(|batch| batch.base <= base) else { return base < end };
    let found = hashes(std::slice::from_ref(batch.bytes));
    let is_compacted = i64::try_from(found.len()).is_ok_and(|left| left <= batch.last - batch.base);
    let is_marker = BatchHeader::parse(batch.bytes).is_ok_and(|header| header.is_control());
    batch.base == base && !is_marker && (is_compacted || combined(&found) == hash)
}
