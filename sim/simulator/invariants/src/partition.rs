//! The shadow state of one partition, and the replication invariants R1-R9.

mod changes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use seedlog::config::IsolationLevel;
use seedlog::event::IsrView;
use seedlog::ids::{LeaderEpoch, NodeId, Offset, PartitionId};
use seedlog::metadata::PartitionImage;
use seedlog::record::{self, BatchHeader};
use seedlog::time::Timestamp;

use super::checks::{Check, CheckResults};
use super::compaction::Compactions;
use super::known_issue::KnownIssue;
use super::naming;
use super::producer::Sessions;
use super::proposals::Proposals;
use super::shadow::{Mismatch, RecoveredLog, Replica, ShadowBatch, ShadowLog};
use super::transaction::{PartitionTransactions, TransactionOutcome};
use crate::subject::{Detail, detail};

/// The checkers' state for one partition.
#[derive(Clone, Debug, Default)]
pub struct Partition {
    pub id: PartitionId,
    /// The disk contents by broker, including brokers that are down.
    pub replicas: BTreeMap<NodeId, Replica>,
    /// Every committed batch, as it was when a leader's high watermark first passed it.
    pub committed: ShadowLog,
    /// The digest of each batch by offset and leader epoch (R2), from the start of `committed`.
    pub created: BTreeMap<(Offset, LeaderEpoch), u64>,
    /// The leader of each epoch (R9).
    leaders: BTreeMap<LeaderEpoch, Term>,
    /// The leaders' own views of the ISR.
    views: BTreeMap<NodeId, Arc<IsrView>>,
    /// The last high watermark of each broker as a leader.
    leader_watermarks: BTreeMap<NodeId, (LeaderEpoch, Offset)>,
    pub sessions: Sessions,
    pub proposals: Proposals,
    /// The losses of brokers that have not rejoined the ISR since.
    losses: BTreeMap<NodeId, Loss>,
    /// The offset below which at least one replica has deleted records, by retention or on request.
    /// These records are no longer required anywhere.
    pub deleted: Offset,
    pub compactions: Compactions,
    /// The offset from which a leader committed with too few replicas, because it had not applied a
    /// raised `min.insync.replicas`.
    under_replicated: Option<Offset>,
    /// The ELR members that lack some of those records. Nothing is lost until one of them is
    /// elected.
    incomplete: BTreeSet<NodeId>,
    /// The minimum number of copies of every committed record, by the settings at the time of its
    /// commit.
    copies: Option<usize>,
    /// The leader epoch of the last unclean election.
    pub unclean: Option<LeaderEpoch>,
    /// Whether committed records may be missing, because more data was lost than the protocol
    /// tolerates or an unclean election chose an incomplete log.
    pub exempt: bool,
}

/// The leader of one epoch.
#[derive(Clone, Copy, Debug)]
struct Term {
    leader: NodeId,
    /// The [`Replica::restart`] of the leader's log, which may be removed before its writes are
    /// committed.
    restart: Offset,
}

/// The data that one broker lost in a crash or wipe.
#[derive(Clone, Debug, Default)]
struct Loss {
    /// Whether committed batches were lost.
    committed: bool,
    /// Lost batches that may still be committed, because the leader may have counted this copy.
    in_doubt: BTreeSet<(Offset, LeaderEpoch)>,
}

/// The cluster state that the checks of one partition need.
pub struct PartitionContext<'a> {
    /// The committed partition metadata, if the topic still exists.
    pub image: Option<&'a PartitionImage>,
    pub min_insync_replicas: usize,
    /// Returns whether a broker is running in the incarnation that the controller has registered.
    pub current: &'a dyn Fn(NodeId) -> bool,
    /// Returns whether a broker has applied the last raise of `min.insync.replicas`, if any.
    pub has_min_isr: &'a dyn Fn(NodeId) -> bool,
    /// Returns whether a broker's own `min.insync.replicas` is lower than the controller's.
    pub needs_fewer: &'a dyn Fn(NodeId) -> bool,
}

impl Partition {
    #[must_use]
    pub fn new(id: PartitionId) -> Self {
        Partition { id, ..Partition::default() }
    }

    /// Returns the offset below which every record has been committed.
    #[must_use]
    pub fn true_high_watermark(&self) -> Offset {
        self.committed.end()
    }

    pub fn appended(&mut self, node: NodeId, batch: ShadowBatch, checks: &mut CheckResults) {
        let batch = self.compactions.with_original_digest(batch, &self.created);
        let position = (batch.base, batch.epoch);
        let created = match self.created.last_key_value() {
            // Followers usually copy the batch that their leader just wrote.
            Some((last, digest)) if *last == position => *digest,
            Some(_) | None => *self.created.entry(position).or_insert(batch.digest),
        };
        checks.expect(Check::EpochOffsetUnique, created == batch.digest, || {
            detail!(
                [server(node), partition(self.id), batch(&batch)],
                "{} writes {} {}, but different content was written there in the same leader epoch",
                naming::server(node),
                self.id,
                batch.describe()
            )
        });
        self.replicas.entry(node).or_default().log.append(batch);
    }

    pub fn truncated(
        &mut self,
        node: NodeId,
        to: Offset,
        cx: &PartitionContext<'_>,
        checks: &mut CheckResults,
    ) {
        let replica = self.replicas.entry(node).or_default();
        replica.truncate(to);
        if to < replica.begins {
            replica.restart = replica.restart.max(replica.begins);
        }
        if replica.log.is_empty() {
            replica.log = ShadowLog::starting_at(replica.begins.max(to));
        }
        if to < self.true_high_watermark() {
            self.check_some_replica_has(cx, checks);
        }
    }

    /// Records that whole batches were deleted from a replica's disk.
    pub fn trimmed(&mut self, node: NodeId, to: Offset) {
        self.replicas.entry(node).or_default().log.trim(to);
        self.deleted = self.deleted.max(to);
    }

    /// Sets a replica's log start offset. If `start` is beyond the log end, the leader has deleted
    /// the records in between, and the replica restarts its log there.
    pub fn begins(&mut self, node: NodeId, start: Offset) {
        let replica = self.replicas.entry(node).or_default();
        replica.begins = start;
        if start > replica.log.end() {
            replica.restart = start;
            // A nonempty log is truncated first.
            if replica.log.is_empty() {
                replica.log = ShadowLog::starting_at(start);
            }
        } else {
            replica.log.begin_at(start);
            self.deleted = self.deleted.max(start);
        }
    }

    /// Forgets the batches that no replica has, unless the application checks have not seen them
    /// yet.
    pub fn forget(&mut self, seen: Offset) {
        let low = self.replicas.values().map(|replica| replica.log.start()).min();
        let low = low.unwrap_or(Offset::ZERO).min(self.committed.end()).min(seen);
        if low <= self.committed.start() {
            return;
        }
        // A log may start inside a batch, which other replicas still copy whole.
        let low = self.committed.at(low).map_or(low, |batch| batch.base);
        self.committed.trim(low);
        self.sessions.trimmed(low);
        self.created = self.created.split_off(&(low, LeaderEpoch(0)));
        self.compactions.trimmed(low);
    }

    /// Returns whether the record at `offset` was deleted or compacted away.
    pub fn is_gone(&self, offset: Offset) -> bool {
        let holds = |batch: &ShadowBatch| {
            let records = record::records(&batch.bytes).unwrap_or_default();
            records.iter().any(|record| record.offset == offset)
        };
        let compacted = || {
            !self.compactions.is_empty()
                && offset < self.committed.end()
                && !self.committed.at(offset).is_some_and(holds)
        };
        offset < self.deleted || compacted()
    }

    /// Returns the first undeleted record of an open transaction. Ignores fully deleted
    /// transactions, because a replica that restarted its log has no state for them.
    pub fn first_undecided(&self, view: &PartitionTransactions) -> Option<Offset> {
        let (first, _) = view.first_open()?;
        if first >= self.deleted {
            return Some(first);
        }
        let is_open = |batch: &&ShadowBatch| {
            let header = BatchHeader::parse(&batch.bytes);
            header.is_ok_and(|header| view.outcome(&header) == TransactionOutcome::Undecided)
        };
        let left = self.committed.batches_from(self.deleted).find(is_open);
        left.map(|batch| batch.base.max(self.deleted))
    }

    /// Compares a replica's log with the committed, undeleted batches.
    fn verify(&mut self, node: NodeId, end: Offset) -> Result<Offset, Mismatch> {
        let replica = self.replicas.entry(node).or_default();
        replica.verify(&self.committed, self.deleted, end)
    }

    /// Returns whether a replica has every committed, undeleted batch below `end`.
    pub fn holds(&mut self, node: NodeId, end: Offset) -> bool {
        self.replicas.entry(node).or_default().holds(&self.committed, (self.deleted, end))
    }

    /// Returns the number of batches kept for the replicas and the committed log.
    pub fn batches(&self) -> usize {
        let replicas = self.replicas.values().map(|replica| replica.log.len());
        replicas.sum::<usize>() + self.committed.len()
    }

    /// Returns the last observed log of a broker's replica.
    pub fn held(&self, node: NodeId) -> Option<&ShadowLog> {
        self.replicas.get(&node).map(|replica| &replica.log)
    }

    /// Returns the offset at which a broker last restarted its log.
    pub(crate) fn restart_of(&self, node: NodeId) -> Offset {
        self.replicas.get(&node).map_or(Offset::ZERO, |replica| replica.restart)
    }

    /// Replaces a restarted broker's replica with the log and log start offset on its disk.
    pub fn recover(
        &mut self,
        node: NodeId,
        RecoveredLog { mut log, whole }: RecoveredLog,
        begins: Offset,
        cx: &PartitionContext<'_>,
        checks: &mut CheckResults,
    ) {
        if log.is_empty() || begins <= log.end() {
            log.begin_at(begins);
        }
        if !self.compactions.is_empty() {
            log.recall(|batch| self.compactions.with_original_digest(batch, &self.created));
        }
        let restart = self.restart_of(node);
        // Batches that were lost below the log start are never fetched again.
        let restart = if whole < begins { restart.max(begins) } else { restart };
        // A power loss may undo a truncation. Later writes are then lost, regardless of the log's
        // length.
        let replaced = self.held(node).and_then(|old| old.first_replaced(&log));
        let kept = replaced.map_or(whole, |base| base.min(whole));
        let replica = Replica { log, begins, restart, verified: Offset::ZERO };
        let old = self.replicas.insert(node, replica);
        self.leader_watermarks.remove(&node);
        self.views.remove(&node);
        if let Some(old) = old
            && self.lost(node, old.log.from(kept), cx)
        {
            self.check_some_replica_has(cx, checks);
        }
    }

    /// Records that a broker's disk was wiped (`lossy`) or its replica was removed.
    pub fn removed(
        &mut self,
        node: NodeId,
        lossy: bool,
        cx: &PartitionContext<'_>,
        checks: &mut CheckResults,
    ) {
        let Some(old) = self.replicas.remove(&node) else { return };
        if lossy {
            self.lost(node, old.log.batches_from(old.log.start()), cx);
        } else if self.is_unaware_of_unclean_election(node, cx) {
            // The broker was removed from the partition and added again, and applies the removal
            // only now. So the election chose an empty log.
            self.exempt |= self.true_high_watermark() > Offset::ZERO;
        }
        self.check_some_replica_has(cx, checks);
    }

    /// Returns whether the last unclean election chose this broker and it has not led since.
    fn is_unaware_of_unclean_election(&self, node: NodeId, cx: &PartitionContext<'_>) -> bool {
        let last_led = self.leaders.last_key_value().map(|(epoch, _)| *epoch);
        let is_chosen = |it: &PartitionImage| it.isr.contains(&node) || it.elr.contains(&node);
        last_led < self.unclean && cx.image.is_some_and(is_chosen)
    }

    /// Records that a disk lost these batches through a power loss, a failed write, or corruption
    /// found during recovery. Returns whether the missing copy may matter.
    fn lost<'a>(
        &mut self,
        node: NodeId,
        batches: impl Iterator<Item = &'a ShadowBatch>,
        cx: &PartitionContext<'_>,
    ) -> bool {
        let mut loss = Loss::default();
        for batch in batches.filter(|batch| batch.last >= self.deleted) {
            if batch.base >= self.true_high_watermark() {
                loss.in_doubt.insert((batch.base, batch.epoch));
            } else {
                let committed = self.committed.at(batch.base);
                loss.committed |= committed.is_some_and(|committed| committed.same(batch));
            }
        }
        let matters = loss.committed || !loss.in_doubt.is_empty();
        if matters {
            let known = self.losses.entry(node).or_default();
            known.committed |= loss.committed;
            known.in_doubt.append(&mut loss.in_doubt);
            self.assess_losses(cx);
        }
        matters
    }

    /// Exempts the partition after too many losses. Committed records are on `min.insync.replicas`
    /// disks and survive the loss of all but one. After more losses, checks continue only if a
    /// replica still holds everything.
    fn assess_losses(&mut self, cx: &PartitionContext<'_>) {
        let lossy = self.losses.values().filter(|loss| loss.committed).count();
        let copies = self.copies.unwrap_or(cx.min_insync_replicas);
        if !self.exempt && lossy >= copies.min(cx.min_insync_replicas).max(1) {
            self.exempt = !self.is_held_somewhere();
        }
    }

    /// Returns whether some replica, running or not, holds every committed record.
    pub fn is_held_somewhere(&mut self) -> bool {
        let range = (self.deleted, self.true_high_watermark());
        self.replicas.values_mut().any(|replica| replica.holds(&self.committed, range))
    }

    /// R11: some replica holds every committed record, unless the losses exceed what the protocol
    /// tolerates.
    fn check_some_replica_has(&mut self, cx: &PartitionContext<'_>, checks: &mut CheckResults) {
        self.assess_losses(cx);
        let needed = self.true_high_watermark();
        if self.exempt || cx.image.is_none() || needed == Offset::ZERO {
            return;
        }
        let held = self.deleted >= needed || self.is_held_somewhere();
        checks.expect(Check::AckedDurable, held, || {
            detail!(
                [partition(self.id), offset(needed)],
                "{}: every record below offset {needed} was committed, but no replica still \
                 holds all of them",
                self.id
            )
        });
    }

    /// Detects [`KnownIssue::ForgottenProducer`]: a leader appended a batch that it should have
    /// rejected, because it had no state for the producer. Either it restarted its log after the
    /// producer's last batch, or it expired the producer. `expired` is the time up to which a
    /// broker may have expired producers.
    #[must_use]
    pub fn is_forgotten(
        &self,
        batch: &ShadowBatch,
        header: &BatchHeader,
        expired: Timestamp,
    ) -> bool {
        let Some(last) = self.sessions.refuses(header) else { return false };
        let term = self.leaders.get(&batch.epoch);
        term.is_some_and(|term| last.offset < term.restart) || last.may_expire(expired)
    }

    /// Returns the last epoch in which a broker was leader, among the remembered epochs.
    #[must_use]
    pub fn last_led_by(&self, node: NodeId) -> Option<LeaderEpoch> {
        self.leaders.iter().rfind(|(_, term)| term.leader == node).map(|(epoch, _)| *epoch)
    }

    pub fn leader_started(
        &mut self,
        node: NodeId,
        epoch: LeaderEpoch,
        cx: &PartitionContext<'_>,
        checks: &mut CheckResults,
    ) {
        let restart = self.restart_of(node);
        let term = self.leaders.entry(epoch).or_insert(Term { leader: node, restart });
        term.restart = term.restart.max(restart);
        let leader = term.leader;
        checks.expect(Check::OneLeaderPerEpoch, leader == node, || {
            detail!(
                [partition(self.id), server(leader), server(node)],
                "{}: {} and {} are both leader in leader epoch {epoch}",
                self.id,
                naming::server(leader),
                naming::server(node)
            )
        });
        while self.leaders.len() > 16 {
            self.leaders.pop_first();
        }
        let current =
            cx.image.is_some_and(|image| image.leader_epoch == epoch && image.leader == node);
        self.assess_losses(cx);
        if current && !self.exempt {
            let needed = self.true_high_watermark();
            self.expect_complete(Check::LeaderCompleteness, node, needed, "becomes leader", checks);
        }
    }

    fn expect_complete(
        &mut self,
        check: Check,
        node: NodeId,
        needed: Offset,
        role: &str,
        checks: &mut CheckResults,
    ) {
        let id = self.id;
        match self.verify(node, needed) {
            Ok(end) => checks.expect(check, end >= needed, || {
                detail!(
                    [server(node), at(id, end), offset(needed)],
                    "{} {role}, but lacks {id} offset {end}, although every record below offset \
                     {needed} was committed",
                    naming::server(node)
                )
            }),
            Err(mismatch) => checks.expect(check, false, || {
                detail!(
                    [server(node), partition(id), mismatch(&mismatch)],
                    "{id}: {} {role}, but holds {mismatch}",
                    naming::server(node)
                )
            }),
        }
    }

    /// Checks a change of a replica's high watermark. Returns the newly committed batches.
    pub fn high_watermark(
        &mut self,
        node: NodeId,
        epoch: LeaderEpoch,
        hwm: Offset,
        leads: bool,
        cx: &PartitionContext<'_>,
        checks: &mut CheckResults,
    ) -> Vec<ShadowBatch> {
        let id = self.id;
        let replica = self.replicas.entry(node).or_default();
        let end = replica.log.end();
        let begins = replica.begins;
        // A compacted log may start in a gap before its first batch.
        let first = replica.log.start();
        let start = if self.compactions.is_empty() { first } else { first.min(begins) };
        // A log may start only where no earlier committed record remains.
        let within = start <= hwm && hwm <= end && self.has_nothing_below(begins);
        checks.expect(Check::Bounds, within, || {
            let node = naming::server(node);
            let deleted = self.deleted;
            if hwm > end {
                detail!(
                    [partition(id), process(&node)],
                    "{id}: {node} has high watermark {hwm}, but its log end offset is {end}"
                )
            } else if hwm < start {
                detail!(
                    [partition(id), process(&node)],
                    "{id}: {node} has high watermark {hwm}, but its log starts at {start}"
                )
            } else {
                detail!(
                    [at(id, begins), process(&node), offset(deleted)],
                    "{id}: the log of {node} starts at offset {begins}, but only records below \
                     offset {deleted} were deleted"
                )
            }
        });
        // An unclean election does not wait for the old leader, which may still commit with an ISR
        // that excludes the new leader.
        self.exempt |= leads && Some(epoch) < self.unclean;
        if !self.exempt {
            let matches = self.verify(node, hwm.min(self.committed.end()));
            let check = if leads { Check::ConsistentRead } else { Check::LogMatching };
            self.exempt = leads
                && matches.is_err()
                && self.is_stale_leader(node, cx)
                && checks.issues.excuse(KnownIssue::RaisedMinimum);
            checks.expect(check, matches.is_ok() || self.exempt, || {
                let Err(mismatch) = matches else { return Detail::default() };
                detail!(
                    [server(node), partition(id), mismatch(&mismatch)],
                    "{id}: below its high watermark {hwm}, {} holds {mismatch}",
                    naming::server(node)
                )
            });
        }
        if !leads {
            return Vec::new();
        }
        if let Some((old_epoch, old)) = self.leader_watermarks.insert(node, (epoch, hwm)) {
            checks.expect(Check::ConsistentRead, old_epoch != epoch || old <= hwm, || {
                detail!(
                    [server(node), partition(id)],
                    "{id}: the high watermark of leader {} fell from {old} to {hwm} within leader \
                     epoch {epoch}",
                    naming::server(node)
                )
            });
        }
        self.commit(node, hwm, cx, checks)
    }

    fn commit(
        &mut self,
        node: NodeId,
        hwm: Offset,
        cx: &PartitionContext<'_>,
        checks: &mut CheckResults,
    ) -> Vec<ShadowBatch> {
        let from = self.committed.end();
        if hwm <= from {
            return Vec::new();
        }
        self.count_copies(node, from, cx);
        let replica = self.replicas.entry(node).or_default();
        let fresh: Vec<ShadowBatch> =
            replica.log.from(from).take_while(|batch| batch.base < hwm).cloned().collect();
        for batch in &fresh {
            self.committed.append(batch.clone());
            for loss in self.losses.values_mut() {
                loss.committed |= loss.in_doubt.remove(&(batch.base, batch.epoch));
            }
        }
        if replica.verified >= from {
            replica.verified = self.committed.end();
        }
        self.assess_losses(cx);
        if !self.exempt && self.is_stale_leader(node, cx) {
            let range = (self.deleted, self.true_high_watermark());
            let mut isr = cx.image.iter().flat_map(|image| image.isr.iter());
            self.exempt = isr
                .any(|it| !self.replicas.entry(*it).or_default().holds(&self.committed, range))
                && checks.issues.excuse(KnownIssue::RaisedMinimum);
        }
        self.check_candidates(cx, checks);
        fresh
    }

    /// Updates the number of copies of committed records: at most `min.insync.replicas`.
    fn count_copies(&mut self, leader: NodeId, from: Offset, cx: &PartitionContext<'_>) {
        let min_isr = cx.min_insync_replicas;
        let in_sync = self.views.get(&leader).map_or(min_isr, |view| view.committed.len());
        self.copies = Some(self.copies.unwrap_or(min_isr).min(min_isr).min(in_sync).max(1));
        // The controller then keeps replicas in the ELR that lack committed records.
        self.exempt |= in_sync < min_isr && (cx.needs_fewer)(leader);
        if in_sync < min_isr && !(cx.has_min_isr)(leader) {
            self.under_replicated.get_or_insert(from);
        }
    }

    /// Detects [`KnownIssue::RaisedMinimum`]: an electable replica lacks only records that a leader
    /// committed before it applied the raised `min.insync.replicas`.
    fn is_incomplete(&mut self, node: NodeId, image: &PartitionImage) -> bool {
        let Some(from) = self.under_replicated else { return false };
        let needed = self.true_high_watermark();
        image.elr.contains(&node) && self.holds(node, from) && !self.holds(node, needed)
    }

    /// Detects [`KnownIssue::RaisedMinimum`] when the election comes first: a replaced leader has
    /// not applied the raised `min.insync.replicas` and commits with fewer replicas.
    fn is_stale_leader(&self, leader: NodeId, cx: &PartitionContext<'_>) -> bool {
        let Some((image, view)) = cx.image.zip(self.views.get(&leader)) else { return false };
        view.leader_epoch < image.leader_epoch
            && view.committed.len() < cx.min_insync_replicas
            && !(cx.has_min_isr)(leader)
    }

    /// Tracks the replicas that [`KnownIssue::RaisedMinimum`] left incomplete, until they leave the
    /// ELR.
    fn track_incomplete(&mut self, image: &PartitionImage, checks: &mut CheckResults) {
        for node in image.elr.iter() {
            if self.is_incomplete(*node, image)
                && (!self.incomplete.is_empty() || checks.issues.excuse(KnownIssue::RaisedMinimum))
            {
                self.incomplete.insert(*node);
            }
        }
        if self.incomplete.contains(&image.leader) {
            let needed = self.true_high_watermark();
            self.exempt |= !self.holds(image.leader, needed);
        }
        self.incomplete.retain(|node| image.elr.contains(node));
    }

    /// R4: each replica that the controller may elect holds every committed record.
    pub fn check_candidates(&mut self, cx: &PartitionContext<'_>, checks: &mut CheckResults) {
        let Some(image) = cx.image else { return };
        self.assess_losses(cx);
        self.exempt |= self.views.values().any(|view| self.proposals.has_unawaited_member(view));
        if !self.exempt {
            self.track_incomplete(image, checks);
        }
        if self.exempt {
            return;
        }
        let needed = self.true_high_watermark();
        let isr = image.isr.iter().map(|node| (node, "is in the ISR and may be elected"));
        let elr = image.elr.iter().map(|node| (node, "is in the ELR and may be elected"));
        for (node, role) in isr.chain(elr) {
            if (cx.current)(*node) && !self.incomplete.contains(node) {
                self.expect_complete(Check::CandidateCompleteness, *node, needed, role, checks);
            }
        }
    }

    pub fn isr_view(
        &mut self,
        node: NodeId,
        view: Arc<IsrView>,
        cx: &PartitionContext<'_>,
        checks: &mut CheckResults,
    ) {
        self.exempt |= self.proposals.has_unawaited_member(&view);
        self.views.insert(node, view);
        self.check_superset(cx, checks);
    }

    /// Returns whether a replaced leader may have reported this offset as its log end to a client
    /// with equally stale metadata.
    #[must_use]
    pub fn was_end(&self, offset: Offset, isolation: IsolationLevel) -> bool {
        let newest = self.leaders.last_key_value().map(|(epoch, _)| *epoch);
        let old = self.leader_watermarks.values().filter(|(epoch, _)| Some(*epoch) < newest);
        let mut ends = old.map(|(_, hwm)| *hwm);
        // An open transaction lowers the end that a consumer sees.
        ends.any(|end| match isolation {
            IsolationLevel::ReadUncommitted => offset == end,
            IsolationLevel::ReadCommitted => offset <= end,
        })
    }

    /// Returns whether every committed record below `offset` was deleted or compacted away.
    #[must_use]
    pub fn has_nothing_below(&self, offset: Offset) -> bool {
        offset <= self.deleted || {
            let before = self.committed.batches_from(self.deleted);
            let mut before = before.take_while(|batch| batch.base < offset);
            offset <= self.committed.end() && before.all(ShadowBatch::is_gone)
        }
    }

    /// R5: a leader that may commit waits for each replica that the controller may elect.
    pub fn check_superset(&self, cx: &PartitionContext<'_>, checks: &mut CheckResults) {
        let Some(image) = cx.image else { return };
        if !(cx.current)(image.leader) {
            return;
        }
        let Some(view) = self.views.get(&image.leader) else { return };
        let may_commit = view.committed.len() >= cx.min_insync_replicas;
        let has_unawaited = self.proposals.has_unawaited_member(view);
        if view.leader_epoch != image.leader_epoch || !may_commit || has_unawaited {
            return;
        }
        let missing =
            image.isr.iter().chain(image.elr.iter()).find(|node| !view.maximal.contains(node));
        checks.expect(Check::QuorumSuperset, missing.is_none(), || {
            detail!(
                [
                    partition(self.id),
                    server(image.leader),
                    servers(&*image.isr),
                    servers(&*image.elr)
                ],
                "{}: leader {} commits without waiting for {}, which may be elected (ISR: {}; ELR: \
                 {})",
                self.id,
                naming::server(image.leader),
                naming::servers(missing),
                naming::servers(&*image.isr),
                naming::servers(&*image.elr)
            )
        });
    }
}
