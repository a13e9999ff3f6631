//! Ghost state of one partition, and the invariants of replication: R1-R9.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use seedlog::config::IsolationLevel;
use seedlog::event::IsrView;
use seedlog::ids::{LeaderEpoch, NodeId, Offset, PartitionId};
use seedlog::metadata::PartitionImage;
use seedlog::record::{self, BatchHeader};
use seedlog::time::Timestamp;

use super::compaction::Compactions;
use super::hole::Hole;
use super::producer::Sessions;
use super::proposals::Proposals;
use super::shadow::{Mismatch, Replica, ShadowBatch, ShadowLog, Survivor};
use super::tally::{Check, Tally};
use super::transaction::{Fate, PartitionTransactions};
use super::words;

/// Everything the oracle knows of one partition.
#[derive(Clone, Debug, Default)]
pub struct Partition {
    pub id: PartitionId,
    /// By broker, also of brokers that are down: what is on their disks.
    pub replicas: BTreeMap<NodeId, Replica>,
    /// What was ever committed, fixed at the first leader's high watermark that passed it.
    pub committed: ShadowLog,
    /// The digest of each batch by its offset and leader epoch (R2), as far as `committed` reaches
    /// back.
    pub created: BTreeMap<(Offset, LeaderEpoch), u64>,
    /// Who led in which epoch (R9).
    leaders: BTreeMap<LeaderEpoch, Term>,
    /// The leaders' own views of the ISR.
    views: BTreeMap<NodeId, Arc<IsrView>>,
    /// The last high watermark of each broker as a leader.
    leader_marks: BTreeMap<NodeId, (LeaderEpoch, Offset)>,
    pub sessions: Sessions,
    pub proposals: Proposals,
    /// What brokers have lost and not got back: they were not admitted to the ISR since.
    losses: BTreeMap<NodeId, Loss>,
    /// Records below were deleted by retention or on request, at least at one replica: nobody needs
    /// them any more.
    pub deleted: Offset,
    pub compactions: Compactions,
    /// What was committed from here on was committed by a leader that had not heard of a raised
    /// min.insync.replicas, with fewer replicas than that.
    unheard: Option<Offset>,
    /// The members of the ELR that lack some of that. Nothing is lost until one of them is elected.
    left_behind: BTreeSet<NodeId>,
    /// Everything committed is on at least this many disks, by the settings in force when it was
    /// committed.
    copies: Option<usize>,
    /// The leader epoch that the last unclean election has begun.
    unclean: Option<LeaderEpoch>,
    /// More was lost than the protocol promises to survive, or an unclean election chose a log that
    /// lacks something: what was committed is no longer expected to be there.
    pub excused: bool,
}

/// The leader of one epoch.
#[derive(Clone, Copy, Debug)]
struct Term {
    leader: NodeId,
    /// [`Replica::anew`] of its log, which may be removed before what it wrote is committed.
    anew: Offset,
}

/// What a crash or a wipe took from one broker.
#[derive(Clone, Debug, Default)]
struct Loss {
    /// Whether committed batches were lost.
    committed: bool,
    /// Lost batches that were not committed, but may still be: the leader may have counted this
    /// copy.
    in_doubt: BTreeSet<(Offset, LeaderEpoch)>,
}

/// What the oracle knows about the cluster while it looks at one partition.
pub struct Surroundings<'a> {
    /// The committed registration, if the topic still exists.
    pub image: Option<&'a PartitionImage>,
    pub min_insync_replicas: usize,
    /// Whether a broker runs in the incarnation that the controller has registered.
    pub current: &'a dyn Fn(NodeId) -> bool,
    /// Whether a broker knows the min.insync.replicas in force, if that was raised.
    pub has_heard: &'a dyn Fn(NodeId) -> bool,
}

impl Partition {
    #[must_use]
    pub fn new(id: PartitionId) -> Self {
        Partition { id, ..Partition::default() }
    }

    /// Everything below this offset was committed once.
    #[must_use]
    pub fn true_high_watermark(&self) -> Offset {
        self.committed.end()
    }

    pub fn appended(&mut self, node: NodeId, batch: ShadowBatch, tally: &mut Tally) {
        let batch = self.compactions.as_created(batch, &self.created);
        let place = (batch.base, batch.epoch);
        let created = match self.created.last_key_value() {
            // Followers mostly copy what their leader has just written.
            Some((last, digest)) if *last == place => *digest,
            Some(_) | None => *self.created.entry(place).or_insert(batch.digest),
        };
        tally.expect(Check::EpochOffsetUnique, created == batch.digest, || {
            format!(
                "{} writes {} {}, but other content was written there in the same leader epoch",
                words::server(node),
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
        around: &Surroundings<'_>,
        tally: &mut Tally,
    ) {
        let replica = self.replicas.entry(node).or_default();
        replica.truncate(to);
        if to < replica.begins {
            replica.anew = replica.anew.max(replica.begins);
        }
        if replica.log.is_empty() {
            replica.log = ShadowLog::starting_at(replica.begins.max(to));
        }
        if to < self.true_high_watermark() {
            self.check_held_somewhere(around, tally);
        }
    }

    /// Whole batches were deleted from a replica's disk.
    pub fn trimmed(&mut self, node: NodeId, to: Offset) {
        self.replicas.entry(node).or_default().log.trim(to);
        self.deleted = self.deleted.max(to);
    }

    /// A replica's log begins at `start` from now on. If that is beyond its end, its leader has
    /// deleted the records in between, and the replica starts anew from there.
    pub fn begins(&mut self, node: NodeId, start: Offset) {
        let replica = self.replicas.entry(node).or_default();
        replica.begins = start;
        if start > replica.log.end() {
            replica.anew = start;
            // A log that is not empty is truncated first.
            if replica.log.is_empty() {
                replica.log = ShadowLog::starting_at(start);
            }
        } else {
            replica.log.begin_at(start);
            self.deleted = self.deleted.max(start);
        }
    }

    /// Forgets what no replica has any more, except for what applications' checks have not seen
    /// yet.
    pub fn forget(&mut self, seen: Offset) {
        let low = self.replicas.values().map(|replica| replica.log.start()).min();
        let low = low.unwrap_or(Offset::ZERO).min(self.committed.end()).min(seen);
        if low <= self.committed.start() {
            return;
        }
        // A log may begin within a batch, which others then still copy whole.
        let low = self.committed.at(low).map_or(low, |batch| batch.base);
        self.committed.trim(low);
        self.sessions.trimmed(low);
        self.created = self.created.split_off(&(low, LeaderEpoch(0)));
        self.compactions.trimmed(low);
    }

    /// Whether readers get the record at `offset` no more, as it was deleted or compacted away.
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

    /// The first record of an open transaction that is not deleted. Transactions without any such
    /// record do not count: a replica that began its log anew does not know of them.
    pub fn first_undecided(&self, view: &PartitionTransactions) -> Option<Offset> {
        let (first, _) = view.first_open()?;
        if first >= self.deleted {
            return Some(first);
        }
        let is_open = |batch: &&ShadowBatch| {
            let header = BatchHeader::parse(&batch.bytes);
            header.is_ok_and(|header| view.fate(&header) == Fate::Undecided)
        };
        let left = self.committed.holding(self.deleted).find(is_open);
        left.map(|batch| batch.base.max(self.deleted))
    }

    /// Compares a replica's log with what is committed and not deleted.
    fn verify(&mut self, node: NodeId, upto: Offset) -> Result<Offset, Mismatch> {
        let replica = self.replicas.entry(node).or_default();
        replica.verify(&self.committed, (self.deleted, upto))
    }

    /// Whether a replica has all that is committed below `upto` and not deleted.
    fn holds(&mut self, node: NodeId, upto: Offset) -> bool {
        self.replicas.entry(node).or_default().holds(&self.committed, (self.deleted, upto))
    }

    /// Batches that the oracle keeps, of replicas and of what is committed.
    pub fn batches(&self) -> usize {
        let replicas = self.replicas.values().map(|replica| replica.log.len());
        replicas.sum::<usize>() + self.committed.len()
    }

    /// What a broker's replica held when it was last seen.
    pub fn held(&self, node: NodeId) -> Option<&ShadowLog> {
        self.replicas.get(&node).map(|replica| &replica.log)
    }

    /// A broker starts with what its disk kept, and with the log start offset that it had saved.
    pub fn survived(
        &mut self,
        node: NodeId,
        (survivor, begins): (Survivor, Offset),
        around: &Surroundings<'_>,
        tally: &mut Tally,
    ) {
        let Survivor { mut log, whole } = survivor;
        if log.is_empty() || begins <= log.end() {
            log.begin_at(begins);
        }
        if !self.compactions.is_empty() {
            log.recall(|batch| self.compactions.as_created(batch, &self.created));
        }
        let anew = self.replicas.get(&node).map_or(Offset::ZERO, |replica| replica.anew);
        // Batches that were lost below the log start are never fetched again.
        let anew = if whole < begins { anew.max(begins) } else { anew };
        // A power loss may undo a truncation: then what was written after it is lost, however long
        // the log is.
        let replaced = self.held(node).and_then(|old| old.first_replaced(&log));
        let kept = replaced.map_or(whole, |base| base.min(whole));
        let replica = Replica { log, begins, anew, verified: Offset::ZERO };
        let old = self.replicas.insert(node, replica);
        self.leader_marks.remove(&node);
        self.views.remove(&node);
        if let Some(old) = old
            && self.lost(node, old.log.from(kept), around)
        {
            self.check_held_somewhere(around, tally);
        }
    }

    /// A broker's disk was wiped, or its replica removed.
    pub fn removed(
        &mut self,
        node: NodeId,
        lossy: bool,
        around: &Surroundings<'_>,
        tally: &mut Tally,
    ) {
        let Some(old) = self.replicas.remove(&node) else { return };
        if lossy {
            self.lost(node, old.log.holding(old.log.start()), around);
        } else if self.is_unaware_of_unclean_election(node, around) {
            // It had been removed from the partition and added again, and hears of that only now:
            // the election has chosen an empty log.
            self.excused |= self.true_high_watermark() > Offset::ZERO;
        }
        self.check_held_somewhere(around, tally);
    }

    /// Whether the last unclean election has chosen this broker, and it has not led since.
    fn is_unaware_of_unclean_election(&self, node: NodeId, around: &Surroundings<'_>) -> bool {
        let last_led = self.leaders.last_key_value().map(|(epoch, _)| *epoch);
        let is_chosen = |it: &PartitionImage| it.isr.contains(&node) || it.elr.contains(&node);
        last_led < self.unclean && around.image.is_some_and(is_chosen)
    }

    /// A disk has lost these batches: by a power loss, a failed write, or rot that was found when
    /// the log was scanned. Returns whether the missing copy may matter.
    fn lost<'a>(
        &mut self,
        node: NodeId,
        batches: impl Iterator<Item = &'a ShadowBatch>,
        around: &Surroundings<'_>,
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
            self.weigh_losses(around);
        }
        matters
    }

    /// What is committed is on `min.insync.replicas` disks, and survives the loss of all but one.
    /// After more losses nothing is promised, and checks go on only if a replica still holds
    /// everything.
    fn weigh_losses(&mut self, around: &Surroundings<'_>) {
        let lossy = self.losses.values().filter(|loss| loss.committed).count();
        let copies = self.copies.unwrap_or(around.min_insync_replicas);
        if !self.excused && lossy >= copies.min(around.min_insync_replicas).max(1) {
            self.excused = !self.is_held_somewhere();
        }
    }

    /// Whether some replica, running or not, holds everything that was committed.
    fn is_held_somewhere(&mut self) -> bool {
        let range = (self.deleted, self.true_high_watermark());
        self.replicas.values_mut().any(|replica| replica.holds(&self.committed, range))
    }

    /// R11: no committed record is lost by all replicas, up to the losses that the protocol
    /// survives.
    fn check_held_somewhere(&mut self, around: &Surroundings<'_>, tally: &mut Tally) {
        self.weigh_losses(around);
        let wanted = self.true_high_watermark();
        if self.excused || around.image.is_none() || wanted == Offset::ZERO {
            return;
        }
        let held = self.deleted >= wanted || self.is_held_somewhere();
        tally.expect(Check::AckedDurable, held, || {
            format!(
                "{}: everything below offset {wanted} was committed, but no replica holds all of \
                 it any more",
                self.id
            )
        });
    }

    /// [`Hole::ForgottenProducer`]: a batch was appended that should have been refused. Its leader
    /// had begun its log anew, after everything that the producer had written, and did not know it.
    /// Or it had let the producer expire: `expired` says up to which time a broker may have.
    #[must_use]
    pub fn is_forgotten(
        &self,
        batch: &ShadowBatch,
        header: &BatchHeader,
        expired: Timestamp,
    ) -> bool {
        let Some(last) = self.sessions.refuses(header) else { return false };
        let term = self.leaders.get(&batch.epoch);
        term.is_some_and(|term| last.offset < term.anew) || last.may_expire(expired)
    }

    /// The last epoch in which a broker has led, unless that was long ago.
    #[must_use]
    pub fn last_led_by(&self, node: NodeId) -> Option<LeaderEpoch> {
        self.leaders.iter().rfind(|(_, term)| term.leader == node).map(|(epoch, _)| *epoch)
    }

    pub fn leader_started(
        &mut self,
        node: NodeId,
        epoch: LeaderEpoch,
        around: &Surroundings<'_>,
        tally: &mut Tally,
    ) {
        let anew = self.replicas.get(&node).map_or(Offset::ZERO, |replica| replica.anew);
        let term = self.leaders.entry(epoch).or_insert(Term { leader: node, anew });
        term.anew = term.anew.max(anew);
        let leader = term.leader;
        tally.expect(Check::OneLeaderPerEpoch, leader == node, || {
            format!(
                "{}: {} and {} are both leader in leader epoch {epoch}",
                self.id,
                words::server(leader),
                words::server(node)
            )
        });
        while self.leaders.len() > 16 {
            self.leaders.pop_first();
        }
        let current =
            around.image.is_some_and(|image| image.leader_epoch == epoch && image.leader == node);
        self.weigh_losses(around);
        if current && !self.excused {
            let wanted = self.true_high_watermark();
            self.expect_complete(Check::LeaderCompleteness, node, wanted, "becomes leader", tally);
        }
    }

    fn expect_complete(
        &mut self,
        check: Check,
        node: NodeId,
        wanted: Offset,
        role: &str,
        tally: &mut Tally,
    ) {
        let id = self.id;
        match self.verify(node, wanted) {
            Ok(upto) => tally.expect(check, upto >= wanted, || {
                format!(
                    "{} {role}, but lacks {id} offset {upto}, though everything below offset \
                     {wanted} was committed",
                    words::server(node)
                )
            }),
            Err(mismatch) => tally.expect(check, false, || {
                format!("{id}: {} {role}, but holds {mismatch}", words::server(node))
            }),
        }
    }

    /// A replica's high watermark moved. Returns the newly committed batches.
    pub fn high_watermark(
        &mut self,
        node: NodeId,
        epoch: LeaderEpoch,
        mark: Offset,
        leads: bool,
        around: &Surroundings<'_>,
        tally: &mut Tally,
    ) -> Vec<ShadowBatch> {
        let id = self.id;
        let replica = self.replicas.entry(node).or_default();
        let (end, begins) = (replica.log.end(), replica.begins);
        // A log may start in the gap of a compaction, before its first batch.
        let first = replica.log.start();
        let start = if self.compactions.is_empty() { first } else { first.min(begins) };
        // A log may only begin where nothing is left of what was committed before.
        let within = start <= mark && mark <= end && self.has_nothing_below(begins);
        tally.expect(Check::Bounds, within, || {
            let (node, deleted) = (words::server(node), self.deleted);
            if mark > end {
                format!("{id}: {node} has high watermark {mark}, but its log end offset is {end}")
            } else if mark < start {
                format!("{id}: {node} has high watermark {mark}, but its log starts at {start}")
            } else {
                format!(
                    "{id}: the log of {node} starts at offset {begins}, but only records below \
                     offset {deleted} were deleted"
                )
            }
        });
        // An unclean election does not wait for the old leader: that may still commit, with an ISR
        // that the new one was never in.
        self.excused |= leads && Some(epoch) < self.unclean;
        if !self.excused {
            let matches = self.verify(node, mark.min(self.committed.end()));
            let check = if leads { Check::ConsistentRead } else { Check::LogMatching };
            self.excused = leads
                && matches.is_err()
                && self.is_replaced_unheard(node, around)
                && tally.holes.excuse(Hole::RaisedMinimum);
            tally.expect(check, matches.is_ok() || self.excused, || {
                let Err(mismatch) = matches else { return String::new() };
                format!(
                    "{id}: below its high watermark {mark}, {} holds {mismatch}",
                    words::server(node)
                )
            });
        }
        if !leads {
            return Vec::new();
        }
        if let Some((old_epoch, old)) = self.leader_marks.insert(node, (epoch, mark)) {
            tally.expect(Check::ConsistentRead, old_epoch != epoch || old <= mark, || {
                format!(
                    "{id}: the high watermark of leader {} fell from {old} to {mark} within leader \
                     epoch {epoch}",
                    words::server(node)
                )
            });
        }
        self.commit(node, mark, around, tally)
    }

    fn commit(
        &mut self,
        node: NodeId,
        mark: Offset,
        around: &Surroundings<'_>,
        tally: &mut Tally,
    ) -> Vec<ShadowBatch> {
        let from = self.committed.end();
        if mark <= from {
            return Vec::new();
        }
        self.count_copies(node, from, around);
        let replica = self.replicas.entry(node).or_default();
        let fresh: Vec<ShadowBatch> =
            replica.log.from(from).take_while(|batch| batch.base < mark).cloned().collect();
        for batch in &fresh {
            self.committed.append(batch.clone());
            for loss in self.losses.values_mut() {
                loss.committed |= loss.in_doubt.remove(&(batch.base, batch.epoch));
            }
        }
        if replica.verified >= from {
            replica.verified = self.committed.end();
        }
        self.weigh_losses(around);
        if !self.excused && self.is_replaced_unheard(node, around) {
            let range = (self.deleted, self.true_high_watermark());
            let mut isr = around.image.iter().flat_map(|image| image.isr.iter());
            self.excused = isr
                .any(|it| !self.replicas.entry(*it).or_default().holds(&self.committed, range))
                && tally.holes.excuse(Hole::RaisedMinimum);
        }
        self.check_candidates(around, tally);
        fresh
    }

    /// Notes how many disks have what is committed now: as many as the setting in force asks for,
    /// or fewer if the ISR is smaller.
    fn count_copies(&mut self, leader: NodeId, from: Offset, around: &Surroundings<'_>) {
        let wanted = around.min_insync_replicas;
        let in_sync = self.views.get(&leader).map_or(wanted, |view| view.committed.len());
        let copies = self.copies.get_or_insert(wanted);
        *copies = (*copies).min(wanted).min(in_sync).max(1);
        if in_sync < wanted && !(around.has_heard)(leader) {
            self.unheard.get_or_insert(from);
        }
    }

    /// [`Hole::RaisedMinimum`]: a replica may be elected that lacks only what a leader committed
    /// before it heard of the raised `min.insync.replicas`.
    fn is_left_behind(&mut self, node: NodeId, image: &PartitionImage) -> bool {
        let Some(from) = self.unheard else { return false };
        let wanted = self.true_high_watermark();
        image.elr.contains(&node) && self.holds(node, from) && !self.holds(node, wanted)
    }

    /// [`Hole::RaisedMinimum`], if the election comes first: a replaced leader has not heard
    /// of the raised `min.insync.replicas`, and commits with fewer.
    fn is_replaced_unheard(&self, leader: NodeId, around: &Surroundings<'_>) -> bool {
        let Some((image, view)) = around.image.zip(self.views.get(&leader)) else { return false };
        view.leader_epoch < image.leader_epoch
            && view.committed.len() < around.min_insync_replicas
            && !(around.has_heard)(leader)
    }

    /// Follows the replicas that [`Hole::RaisedMinimum`] leaves behind, until they leave the ELR.
    fn follow_left_behind(&mut self, image: &PartitionImage, tally: &mut Tally) {
        for node in image.elr.iter() {
            if self.is_left_behind(*node, image)
                && (!self.left_behind.is_empty() || tally.holes.excuse(Hole::RaisedMinimum))
            {
                self.left_behind.insert(*node);
            }
        }
        if self.left_behind.contains(&image.leader) {
            let wanted = self.true_high_watermark();
            self.excused |= !self.holds(image.leader, wanted);
        }
        self.left_behind.retain(|node| image.elr.contains(node));
    }

    /// R4: each replica that the controller may elect holds everything committed.
    pub fn check_candidates(&mut self, around: &Surroundings<'_>, tally: &mut Tally) {
        let Some(image) = around.image else { return };
        self.weigh_losses(around);
        self.excused |= self.views.values().any(|view| self.proposals.has_slipped_in(view));
        if !self.excused {
            self.follow_left_behind(image, tally);
        }
        if self.excused {
            return;
        }
        let wanted = self.true_high_watermark();
        let isr = image.isr.iter().map(|node| (node, "is in the ISR and may be elected"));
        let elr = image.elr.iter().map(|node| (node, "is in the ELR and may be elected"));
        for (node, role) in isr.chain(elr) {
            if (around.current)(*node) && !self.left_behind.contains(node) {
                self.expect_complete(Check::CandidateCompleteness, *node, wanted, role, tally);
            }
        }
    }

    pub fn isr_view(
        &mut self,
        node: NodeId,
        view: Arc<IsrView>,
        around: &Surroundings<'_>,
        tally: &mut Tally,
    ) {
        self.excused |= self.proposals.has_slipped_in(&view);
        self.views.insert(node, view);
        self.check_superset(around, tally);
    }

    /// Whether a replaced leader may have given this offset as the end of its log, to a client that
    /// did not know of the new leader either.
    #[must_use]
    pub fn was_end(&self, offset: Offset, isolation: IsolationLevel) -> bool {
        let newest = self.leaders.last_key_value().map(|(epoch, _)| *epoch);
        let old = self.leader_marks.values().filter(|(epoch, _)| Some(*epoch) < newest);
        let mut ends = old.map(|(_, mark)| *mark);
        // An open transaction makes the log end earlier.
        ends.any(|end| match isolation {
            IsolationLevel::ReadUncommitted => offset == end,
            IsolationLevel::ReadCommitted => offset <= end,
        })
    }

    /// Whether nothing is left of what was committed below: it was deleted or compacted away.
    #[must_use]
    pub fn has_nothing_below(&self, offset: Offset) -> bool {
        offset <= self.deleted || {
            let before = self.committed.holding(self.deleted);
            let mut before = before.take_while(|batch| batch.base < offset);
            offset <= self.committed.end() && before.all(ShadowBatch::is_gone)
        }
    }

    /// R5: a leader that may commit waits for each replica that the controller may elect.
    pub fn check_superset(&self, around: &Surroundings<'_>, tally: &mut Tally) {
        let Some(image) = around.image else { return };
        if !(around.current)(image.leader) {
            return;
        }
        let Some(view) = self.views.get(&image.leader) else { return };
        let may_commit = view.committed.len() >= around.min_insync_replicas;
        let is_deceived = self.proposals.has_slipped_in(view);
        if view.leader_epoch != image.leader_epoch || !may_commit || is_deceived {
            return;
        }
        let missing =
            image.isr.iter().chain(image.elr.iter()).find(|node| !view.maximal.contains(node));
        tally.expect(Check::QuorumSuperset, missing.is_none(), || {
            format!(
                "{}: leader {} commits without waiting for {}, which may be elected (ISR: {}; ELR: \
                 {})",
                self.id,
                words::server(image.leader),
                words::servers(missing),
                words::servers(&*image.isr),
                words::servers(&*image.elr)
            )
        });
    }

    /// The controller's registration changed.
    pub fn registered(
        &mut self,
        old: Option<&PartitionImage>,
        around: &Surroundings<'_>,
        fenced: &dyn Fn(NodeId) -> bool,
        elr_enabled: bool,
        tally: &mut Tally,
    ) {
        let Some(image) = around.image else { return };
        check_sane(self.id, image, around.min_insync_replicas, fenced, elr_enabled, tally);
        if let Some(old) = old {
            self.proposals.changed(old, image);
            let monotone = old.leader_epoch <= image.leader_epoch
                && old.partition_epoch <= image.partition_epoch;
            tally.expect(Check::EpochsMonotone, monotone, || {
                format!(
                    "{}: an epoch falls: the leader epoch goes from {} to {}, the partition epoch \
                     from {} to {}",
                    self.id,
                    old.leader_epoch,
                    image.leader_epoch,
                    old.partition_epoch,
                    image.partition_epoch
                )
            });
            // A reassignment has removed replicas, and their copies with them: the rest may be
            // fewer than the setting asks for.
            if old.replicas.iter().any(|node| !image.replicas.contains(node)) {
                let left = image.replicas.iter().filter(|node| self.counts_as_copy(**node)).count();
                let copies = self.copies.unwrap_or(around.min_insync_replicas);
                self.copies = Some(copies.min(left).max(1));
            }
        }
        let joined = |node: &NodeId| {
            image.isr.contains(node) && old.is_some_and(|old| !old.isr.contains(node))
        };
        self.losses.retain(|node, _| {
            let is_back = joined(node) && (around.current)(*node);
            image.replicas.contains(node) && !is_back
        });
        self.check_candidates(around, tally);
        self.check_superset(around, tally);
        self.admitted(image, around);
    }

    /// Whether a replica holds everything committed, or is one of the losses that are counted.
    fn counts_as_copy(&mut self, node: NodeId) -> bool {
        let range = (self.deleted, self.true_high_watermark());
        self.losses.get(&node).is_some_and(|loss| loss.committed)
            || self.replicas.get_mut(&node).is_some_and(|it| it.holds(&self.committed, range))
    }

    /// If the ISR is large enough, everything committed is on enough disks again.
    fn admitted(&mut self, image: &PartitionImage, around: &Surroundings<'_>) {
        if image.isr.len() >= around.min_insync_replicas {
            self.copies = Some(around.min_insync_replicas);
            self.unheard = None;
        }
    }

    /// A leader was elected from outside of ISR and ELR: what it lacks is gone. If it lacks
    /// nothing, as after a crash that left every disk whole, all promises stand.
    pub fn elected_unclean(&mut self, leader: NodeId, epoch: LeaderEpoch) {
        self.unclean = Some(epoch);
        let wanted = self.true_high_watermark();
        self.excused |= !self.holds(leader, wanted) || self.holds_others(leader);
    }

    /// Whether readers of a replica get other batches than were committed, be it at offsets that
    /// another replica has deleted.
    fn holds_others(&self, node: NodeId) -> bool {
        let is_other = |batch: &ShadowBatch| {
            let committed = self.committed.at(batch.base);
            committed.is_some_and(|it| it.base <= batch.last && !it.same(batch))
        };
        self.held(node).is_some_and(|log| log.holding(log.start()).any(is_other))
    }
}

/// R7: what the controller has registered of a partition does not contradict itself.
fn check_sane(
    id: PartitionId,
    image: &PartitionImage,
    min_insync_replicas: usize,
    fenced: &dyn Fn(NodeId) -> bool,
    elr_enabled: bool,
    tally: &mut Tally,
) {
    let within = image.isr.iter().all(|node| image.replicas.contains(node));
    let leads = image.leader == NodeId::NONE || image.isr.contains(&image.leader);
    let apart = !image.isr.iter().any(|node| image.elr.contains(node));
    let min = min_insync_replicas.min(image.replicas.len());
    let settled = image.isr.len() < min || image.elr.is_empty();
    let unfenced = !elr_enabled || !image.isr.iter().any(|node| fenced(*node));
    for (holds, rule) in [
        (within, "the ISR is not within the replicas"),
        (leads, "the leader is not in the ISR"),
        (apart, "ISR and ELR overlap"),
        (settled, "the ELR is not empty though the ISR is large enough"),
        (unfenced, "a fenced broker is in the ISR"),
    ] {
        tally.expect(Check::MetadataSane, holds, || {
            format!(
                "{id}: {rule} (leader: {}; replicas: {}; ISR: {}; ELR: {}; fenced: {})",
                words::servers([&image.leader]),
                words::servers(&*image.replicas),
                words::servers(&*image.isr),
                words::servers(&*image.elr),
                words::servers(image.replicas.iter().filter(|node| fenced(**node)))
            )
        });
    }
}
