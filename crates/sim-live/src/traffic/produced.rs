//! Finds acknowledged records that are missing from the log, and records that a retry wrote twice.

use std::collections::BTreeMap;
use std::hash::{Hash as _, Hasher as _};
use std::sync::Arc;

use bytes::Bytes;
use rustc_hash::FxHasher;
use seedlog::error::ErrorCode;
use seedlog::ids::{LeaderEpoch, Offset, PartitionId, ProducerEpoch, ProducerId, TopicName};
use seedlog::message::Request;
use seedlog::message::produce::{Acks, ProducePartition, ProduceRequest, ProduceResponse};
use seedlog::record::BatchHeader;
use seedlog::time::{Duration, Instant};
use seedlog_sim_cluster::scenario::claims::ClaimKind;
use seedlog_sim_run::delivery::{Statement, counted, seconds};
use seedlog_sim_run::run::Run;

use super::{checkers, locate, log_end, statement};
use crate::rule::for_each_record;

/// How long a retry is expected. librdkafka's `message.timeout.ms` is the longest default.
const RETRY_WINDOW: Duration = Duration::from_secs(300);
/// The maximum number of unanswered records that are remembered for each partition.
const MAX_UNANSWERED: usize = 200_000;

/// For each partition of a Produce request, an offset at or below the one that its batch can get.
#[derive(Clone, Debug, Default)]
pub struct Floors(BTreeMap<PartitionId, Offset>);

impl Floors {
    pub fn of(run: &Run, request: &Request) -> Floors {
        let Request::Produce(produce) = request else { return Floors::default() };
        let ids = produce.partitions.iter().filter_map(|it| locate(run, &it.topic, it.partition));
        let floor =
            |id| checkers(run).committed_end(id).min(log_end(run, id).unwrap_or(Offset::MAX));
        Floors(ids.map(|(id, _)| (id, floor(id))).collect())
    }

    /// Lowers these floors to those of another request.
    pub fn merge(&mut self, other: &Floors) {
        for (id, floor) in &other.0 {
            self.0.entry(*id).and_modify(|own| *own = (*own).min(*floor)).or_insert(*floor);
        }
    }
}

/// Why a client has no acknowledgment for a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Unanswered {
    NoResponse,
    Error(ErrorCode),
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
    /// The records without an acknowledgment, by hash.
    unanswered: BTreeMap<u64, Doubt>,
    /// Those among them that were acknowledged after a retry.
    retried: BTreeMap<u64, Doubt>,
    /// The unacknowledged copies of retried records.
    duplicates: BTreeMap<Offset, Doubt>,
}

#[derive(Clone, Debug)]
struct Acked {
    count: u64,
    client: Arc<str>,
    acks: Acks,
    at: Instant,
}

/// A record that may have been written although its client has no acknowledgment.
#[derive(Clone, Debug)]
struct Doubt {
    client: Arc<str>,
    why: Unanswered,
    at: Instant,
    floor: Offset,
    /// The producer and sequence number of its batch.
    sequence: (ProducerId, ProducerEpoch, i32),
    /// The number of sends without an acknowledgment.
    sends: u32,
}

/// Returns the offset and the hash of each record.
fn hashes(chunks: &[Bytes]) -> Vec<(Offset, u64)> {
    let mut all = Vec::new();
    for_each_record(chunks, |_, record| {
        let mut hasher = FxHasher::default();
        (record.key, record.value, record.headers).hash(&mut hasher);
        all.push((record.offset, hasher.finish()));
    });
    all
}

fn combined(hashes: &[(Offset, u64)]) -> u64 {
    let mut hasher = FxHasher::default();
    hashes.iter().for_each(|(_, hash)| hasher.write_u64(*hash));
    hasher.finish()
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
                self.doubt(run, client, (part, floors), Unanswered::NoResponse);
            }
        }
    }

    fn doubt(
        &mut self,
        run: &Run,
        client: &Arc<str>,
        (part, floors): (&ProducePartition, &Floors),
        why: Unanswered,
    ) -> Option<()> {
        // A record of an aborted transaction is sent again on purpose.
        let header = header_of(part).filter(|header| !header.is_transactional())?;
        let (id, partition) = self.partition(run, part)?;
        let doubt = Doubt {
            client: Arc::clone(client),
            why,
            at: run.world.now(),
            floor: floors.0.get(&id).copied().unwrap_or_default(),
            sequence: (header.producer_id, header.producer_epoch, header.base_sequence),
            sends: 0,
        };
        for (_, hash) in hashes(part.records.chunks()) {
            if partition.unanswered.len() < MAX_UNANSWERED {
                partition.unanswered.entry(hash).or_insert_with(|| doubt.clone()).sends += 1;
            }
        }
        Some(())
    }

    /// Observes a response that a client received. Returns the number of acknowledged records.
    pub fn answered(
        &mut self,
        run: &Run,
        client: &Arc<str>,
        (request, floors): (&ProduceRequest, &Floors),
        response: &ProduceResponse,
    ) -> u64 {
        let mut total = 0;
        for (part, result) in request.partitions.iter().zip(&response.partitions) {
            if !result.error.is_ok() {
                self.doubt(run, client, (part, floors), Unanswered::Error(result.error));
            } else if let (Some(header), Some((_, partition))) =
                (header_of(part), self.partition(run, part))
            {
                let hashes = hashes(part.records.chunks());
                partition.note_retries(client, &header, &hashes);
                let count = u64::try_from(header.record_count).unwrap_or(0);
                let (client, at) = (Arc::clone(client), run.world.now());
                // A batch that cannot be decompressed has no hashes to look for.
                if hashes.len().try_into() == Ok(count) {
                    let key = (result.base_offset, combined(&hashes));
                    partition.acked.insert(key, Acked { count, client, acks: request.acks, at });
                    partition.unchecked.push(key);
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
                partition.find_duplicates(run, *id, in_flight.0.get(id).copied());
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
    /// Notes the records of an acknowledged batch that their client had sent before.
    fn note_retries(&mut self, client: &str, header: &BatchHeader, hashes: &[(Offset, u64)]) {
        if self.unanswered.is_empty() {
            return;
        }
        let sequence = (header.producer_id, header.producer_epoch, header.base_sequence);
        for (_, hash) in hashes {
            if self.unanswered.get(hash).is_some_and(|doubt| *doubt.client == *client)
                && let Some(doubt) = self.unanswered.remove(hash)
                // A broker recognizes the retry of an idempotent producer.
                && !(header.has_producer() && doubt.sequence == sequence)
            {
                self.retried.insert(*hash, doubt);
            }
        }
    }

    fn find_losses(&mut self, run: &Run, id: PartitionId, epoch: LeaderEpoch) {
        let deleted = checkers(run).deleted(id);
        self.acked = self.acked.split_off(&(deleted, 0));
        // A new leader may lack any batch, and may have one that its predecessor lacked.
        if std::mem::replace(&mut self.epoch, epoch) != epoch {
            self.acked.append(&mut self.lost.split_off(&(deleted, 0)));
            self.unchecked = self.acked.keys().copied().collect();
        }
        for key in std::mem::take(&mut self.unchecked) {
            if self.acked.contains_key(&key) && !is_in_log(run, id, key) {
                self.lost.extend(self.acked.remove_entry(&key));
            }
        }
    }

    /// Looks for retried records in the batches that no client was told about. The batches from
    /// `in_flight` on may still be acknowledged.
    fn find_duplicates(&mut self, run: &Run, id: PartitionId, in_flight: Option<Offset>) {
        let is_recent = |doubt: &Doubt| run.world.now().since(doubt.at) < RETRY_WINDOW;
        self.unanswered.retain(|_, doubt| is_recent(doubt));
        self.retried.retain(|_, doubt| is_recent(doubt) && doubt.sends > 0);
        let Some(from) = self.retried.values().map(|doubt| doubt.floor).min() else { return };
        let from = from.max(checkers(run).deleted(id));
        let Some((_, batches)) = checkers(run).leader_log(id, from) else { return };
        let end = in_flight.unwrap_or(Offset::MAX).min(checkers(run).committed_end(id));
        for batch in batches.take_while(|batch| batch.base < end) {
            let mut acked = self.acked.range((batch.base, 0)..=(batch.base, u64::MAX));
            if acked.next().is_some() || batch.base < from {
                continue;
            }
            for (offset, hash) in hashes(std::slice::from_ref(batch.bytes)) {
                if let Some(doubt) = self.retried.get_mut(&hash)
                    && doubt.sends > 0
                    && offset >= doubt.floor
                    && !self.duplicates.contains_key(&offset)
                {
                    doubt.sends -= 1;
                    self.duplicates.insert(offset, doubt.clone());
                }
            }
        }
    }

    fn loss(&self, run: &Run, id: PartitionId) -> Option<Statement> {
        let ((base, _), first) = self.lost.first_key_value()?;
        let count = self.lost.values().map(|acked| acked.count).sum();
        let what = format!(
            "{} of {}-{} {} missing from the log, the first at offset {base} from client {:?}",
            counted(count, "acknowledged record"),
            self.topic,
            id.partition,
            if count == 1 { "is" } else { "are" },
            first.client
        );
        let reason = if first.acks == Acks::Leader {
            let why = "with acks=1, the leader acknowledged them before any follower had them";
            ("acks-1", why, "use acks=all with min.insync.replicas=2")
        } else if checkers(run).had_unclean_election(id) {
            let why = "an unclean election chose a replica that did not have them";
            ("unclean-election", why, "set min.insync.replicas=2, and avoid unclean elections")
        } else {
            let why = "every replica that had them lost its copy";
            ("copies-lost", why, "use three replicas with min.insync.replicas=2")
        };
        let reason = (reason.0, reason.1.to_owned(), reason.2);
        Some(statement((ClaimKind::Lost, count), (&self.topic, first.at), what, reason))
    }

    fn duplication(&self, id: PartitionId) -> Option<Statement> {
        let (offset, first) = self.duplicates.first_key_value()?;
        let count = u64::try_from(self.duplicates.len()).ok()?;
        let what = format!(
            "{} has {} of retried records, the first at offset {offset}",
            format_args!("{}-{}", self.topic, id.partition),
            counted(count, "duplicate"),
        );
        let got = match first.why {
            Unanswered::NoResponse => "no response".into(),
            Unanswered::Error(error) => error.to_string(),
        };
        let at = seconds(first.at.as_nanos() / 1_000_000);
        let why = format!(
            "client {:?} got {got} at {at} for a request that took effect, and sent the same key, \
             value and headers again",
            first.client
        );
        let cure = match first.sequence.0 == ProducerId::NONE {
            true => "set enable.idempotence=true",
            false => "let the client retry instead of sending the record again, or deduplicate",
        };
        let reason = ("retry", why, cure);
        Some(statement((ClaimKind::Doubled, count), (&self.topic, first.at), what, reason))
    }
}

/// Returns whether the leader has a batch, or had it until compaction removed records from it.
fn is_in_log(run: &Run, id: PartitionId, (base, hash): BatchKey) -> bool {
    let Some((end, mut batches)) = checkers(run).leader_log(id, base) else { return true };
    let Some(batch) = batches.next().filter(|batch| batch.base <= base) else { return base < end };
    let found = hashes(std::slice::from_ref(batch.bytes));
    let is_compacted = i64::try_from(found.len()).is_ok_and(|left| left <= batch.last - batch.base);
    let is_marker = BatchHeader::parse(batch.bytes).is_ok_and(|header| header.is_control());
    batch.base == base && !is_marker && (is_compacted || combined(&found) == hash)
}
