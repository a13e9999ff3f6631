//! Dispatches newly committed partition batches to the checks.

use seedlog::ids::{Offset, PartitionId};
use seedlog::message::coordinator::CoordinatorKind;
use seedlog::record::BatchHeader;
use seedlog::time::Timestamp;

use super::Checkers;
use super::known_issue::KnownIssue;
use super::payload::RecordId;
use super::shadow::ShadowBatch;
use super::transaction::Closed;

impl Checkers {
    /// Checks the batches that a leader's high watermark has passed for the first time.
    pub(super) fn log_committed(&mut self, id: PartitionId, fresh: &[ShadowBatch]) {
        if fresh.is_empty() || self.partitions.get(&id).is_none_or(|shadow| shadow.exempt) {
            return;
        }
        let kind = seedlog::coordinator::kind_of(&self.image, id);
        for batch in fresh {
            let Ok(header) = BatchHeader::parse(&batch.bytes) else { continue };
            if kind == Some(CoordinatorKind::Transaction) {
                self.decisions_committed(id.partition, batch.base, batch.last, batch.epoch);
            } else {
                let closed = self.batch_committed(id, batch, &header);
                if kind == Some(CoordinatorKind::Group) {
                    self.offsets_committed(id, batch, &header, closed.as_ref());
                }
            }
        }
        if kind.is_none() {
            self.show(id);
        }
    }

    /// Checks a batch. If it is a marker, returns the transaction that it ends.
    fn batch_committed(
        &mut self,
        id: PartitionId,
        batch: &ShadowBatch,
        header: &BatchHeader,
    ) -> Option<Closed> {
        self.note_orphan(header);
        let is_stale = self.reuses_epoch(id, header);
        let expired = self.expired();
        let Checkers { settings, checks, partitions, history, recreated, image, .. } = self;
        let transactions = &mut self.transactions;
        let applications = &self.applications;
        let partition = partitions.get_mut(&id)?;
        partition.sessions.expire(header, expired);
        if partition.is_forgotten(batch, header, expired)
            && checks.issues.excuse(KnownIssue::ForgottenProducer)
        {
            partition.exempt = true;
        }
        partition.exempt |= is_stale;
        if partition.exempt {
            return None;
        }
        let from_start = !recreated.contains_key(&id.topic) && !self.has_external_clients;
        partition.sessions.committed(id, batch, header, settings.sequence_max, from_start, checks);
        let named = image.topics.get(&id.topic).map(|topic| (topic.name.clone(), id.partition));
        let derived = named.as_ref().is_some_and(|(name, _)| applications.derives(name));
        let records: Vec<(RecordId, Offset)> =
            if derived { Vec::new() } else { RecordId::in_batch(&batch.bytes).collect() };
        history.committed(id, &records, settings.guarantees, checks);
        let closed = transactions.committed(id, named.as_ref(), batch, header, &records, checks)?;
        if let (true, Some(open), Some(at)) = (closed.commit, &closed.open, closed.decided) {
            let range = (id, open.first, closed.marker);
            self.cycles.wrote((closed.producer, at), range, checks);
        }
        Some(closed)
    }

    /// Returns the time up to which some broker may have expired idle producers. A follower that
    /// restarts its log inherits that state from its leader.
    pub(super) fn expired(&self) -> Timestamp {
        let latest = self.nodes.values().filter_map(|server| server.latest_time).max();
        latest.map_or(Timestamp::NONE, |it| it.saturating_sub(self.settings.producer_expiration))
    }

    /// Returns whether a transactional batch or marker reuses an earlier epoch of its producer. A
    /// coordinator reissues an epoch if its log lost more data than the protocol tolerates. A
    /// partition that has forgotten the producer cannot detect the reuse.
    fn reuses_epoch(&self, id: PartitionId, header: &BatchHeader) -> bool {
        let Some(sessions) = self.partitions.get(&id).map(|it| &it.sessions) else { return false };
        let mut shards = self.partitions.iter().filter(|(_, shadow)| shadow.exempt);
        header.is_transactional()
            && sessions.refuses(header).is_some()
            && shards.any(|(id, _)| {
                seedlog::coordinator::kind_of(&self.image, *id)
                    == Some(CoordinatorKind::Transaction)
            })
    }
}
