//! The group coordinator, which manages the groups in one partition of `__consumer_offsets`.
//!
//! It supports two membership protocols. In the classic protocol (`classic`), all members join
//! together and the group leader assigns the partitions. In the consumer protocol of KIP-848
//! (`consumer`), the coordinator computes the assignment and moves each member to its target
//! incrementally. A group migrates between the protocols as its members do. A group also has
//! committed offsets, which outlive its members.
//!
//! All state that must survive a failover is stored as records (`record`). The coordinator applies
//! a record as soon as it is appended. A response that depends on the record waits until it is
//! committed.

mod append;
mod assignor;
mod classic;
mod commit;
mod consumer;
mod deadlines;
mod deleted;
mod embedded;
mod expire;
mod fetch;
mod groups;
mod log;
mod offsets;
mod read;
mod record;
mod remove;
mod response;
#[cfg(test)]
pub(crate) mod tests;
pub mod view;
mod waiting;

pub use record::reads_back;

use alloc::sync::Arc;

use bytes::Bytes;

use self::deadlines::{Deadlines, Timer};
use self::groups::{Group, Groups, Kind};
use self::log::CoordinatorLog;
use self::record::{MemberState, Record};
use self::waiting::Waiting;
use crate::coordinator::{Context, Coordinator, Journal, Requester};
use crate::error::ErrorCode;
use crate::ids::{ConnId, LeaderEpoch, Offset, TopicName};
use crate::machine::Effects;
use crate::message::Request;
use crate::message::coordinator::CoordinatorKind;
use crate::record::{BatchHeader, Control, Records};
use crate::time::Instant;

/// The coordinator of the groups in one partition of `__consumer_offsets`.
#[derive(Clone, Debug)]
pub struct GroupCoordinator {
    groups: Groups,
    log: CoordinatorLog,
    deadlines: Deadlines,
}

/// The member that caused a record, for checkers.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Author {
    member: Arc<str>,
    generation: i32,
}

/// The context of one coordinator call: the broker's arguments and all coordinator state except the
/// groups.
struct Step<'a> {
    ctx: Context<'a>,
    journal: &'a mut dyn Journal,
    out: &'a mut Effects,
    log: &'a mut CoordinatorLog,
    deadlines: &'a mut Deadlines,
}

impl Step<'_> {
    fn now(&self) -> Instant {
        self.ctx.now.mono
    }
}

impl Coordinator for GroupCoordinator {
    const KIND: CoordinatorKind = CoordinatorKind::Group;

    fn new(shard: i32) -> Self {
        GroupCoordinator {
            groups: Groups::default(),
            log: CoordinatorLog::new(shard),
            deadlines: Deadlines::default(),
        }
    }

    /// Skips records that cannot be decoded, as Kafka skips records of unknown types.
    fn replay(&mut self, ctx: &Context<'_>, batch: &Bytes) {
        let Ok(header) = BatchHeader::parse(batch) else { return };
        let base = header.base_offset;
        self.log.append(base, base + i64::from(header.last_offset_delta));
        let producer = header.is_transactional().then_some(header.producer_id);
        if header.is_control() {
            if let Some(commit) = outcome(batch) {
                let id = header.producer_id;
                let at = header.base_offset;
                self.groups.end_transaction(id, commit, at, ctx.defects);
            }
            return;
        }
        let Ok(records) = Records::new(batch) else { return };
        for view in records.flatten() {
            let Some(key) = view.key else { continue };
            if let Ok(Some(record)) = Record::decode(key, view.value) {
                self.groups.apply(record, view.offset, producer, ctx.defects);
            }
        }
    }

    fn lead(
        &mut self,
        ctx: &Context<'_>,
        epoch: LeaderEpoch,
        journal: &mut impl Journal,
        out: &mut Effects,
    ) {
        self.log.lead(epoch);
        let (groups, mut step) = self.step(ctx, journal, out);
        let next = step.now() + ctx.config.offsets_retention_check_interval;
        step.deadlines.set(Timer::Expire, next);
        for (name, group) in groups.iter() {
            group.start_sessions(&mut step, name);
            if let Some(note) = groups.group_note(&step, name) {
                step.out.note(note);
            }
        }
        groups.forget_deleted(&mut step);
    }

    fn request(
        &mut self,
        ctx: &Context<'_>,
        journal: &mut impl Journal,
        to: Requester,
        request: &Arc<Request>,
        out: &mut Effects,
    ) {
        let (groups, mut step) = self.step(ctx, journal, out);
        let known = groups.offsets_request(&mut step, to, request)
            || groups.classic_request(&mut step, to, request)
            || groups.consumer_request(&mut step, to, request)
            || groups.read_request(&mut step, to, request);
        assert!(known, "the group coordinator cannot handle {}", request.api().name());
    }

    fn marker(
        &mut self,
        ctx: &Context<'_>,
        journal: &mut impl Journal,
        marker: &Bytes,
        offset: Offset,
        out: &mut Effects,
    ) {
        let (groups, mut step) = self.step(ctx, journal, out);
        step.log.append(offset, offset);
        let header = BatchHeader::parse(marker).expect("this broker built the marker");
        if let Some(commit) = outcome(marker) {
            let producer = (header.producer_id, header.producer_epoch);
            groups.transaction_ended(&mut step, producer, commit, offset);
        }
    }

    fn committed(
        &mut self,
        ctx: &Context<'_>,
        journal: &mut impl Journal,
        high_watermark: Offset,
        out: &mut Effects,
    ) {
        let (groups, mut step) = self.step(ctx, journal, out);
        step.log.commit(high_watermark);
        while let Some((key, waiting)) = step.log.pop_committed() {
            step.deadlines.cancel(&Timer::Write(key.0, key.1));
            match waiting {
                Waiting::Answer { to, response, .. } => step.respond(to, response),
                Waiting::Note(event) => step.out.note(event),
                Waiting::Assigned { group, generation, assignments } => {
                    groups.assigned(&mut step, &group, generation, &assignments);
                }
            }
        }
    }

    fn wake(&mut self, ctx: &Context<'_>, journal: &mut impl Journal, out: &mut Effects) {
        let (groups, mut step) = self.step(ctx, journal, out);
        while let Some(timer) = step.deadlines.pop_expired(step.now()) {
            match timer {
                Timer::Expire => groups.expire(&mut step),
                Timer::Write(end, number) => groups.write_timed_out(&mut step, end, number),
                Timer::Join(group) => groups.join_timed_out(&mut step, &group),
                Timer::Sync(group) => groups.sync_timed_out(&mut step, &group),
                Timer::Session(group, member) => {
                    groups.session_timed_out(&mut step, &group, &member);
                    groups.fence_timed_out(&mut step, &group, &member);
                }
                Timer::Revoke(group, member) => groups.fence_timed_out(&mut step, &group, &member),
                Timer::Patterns(group) => groups.look_up_patterns(&mut step, &group),
                // The next heartbeat from any member computes the new target assignment, if one is
                // needed.
                Timer::Assigned(_) => {}
            }
        }
    }

    fn deadline(&self) -> Option<Instant> {
        self.deadlines.next()
    }

    /// As in Kafka, a member stays in the group if its connection closes during JoinGroup or
    /// SyncGroup. It usually reconnects. If not, its session expires.
    fn hang_up(&mut self, conn: ConnId) {
        for (end, number) in self.log.hang_up(conn) {
            self.deadlines.cancel(&Timer::Write(end, number));
        }
    }

    fn resign(self, out: &mut Effects) {
        self.groups.refuse_all(self.log, out, ErrorCode::NotCoordinator);
    }

    fn check(&self) {
        if self.log.serves() {
            self.groups.check();
        }
        self.deadlines.check();
        self.log.check();
    }
}

/// Returns `true` for a commit marker, `false` for an abort marker and `None` for any other control
/// batch.
fn outcome(batch: &Bytes) -> Option<bool> {
    match Control::read(batch)? {
        Control::Commit { .. } => Some(true),
        Control::Abort { .. } => Some(false),
        Control::LeaderChange { .. } | Control::Other(_) => None,
    }
}

impl GroupCoordinator {
    /// Splits the coordinator into its groups and the context of a call.
    fn step<'a>(
        &'a mut self,
        ctx: &Context<'a>,
        journal: &'a mut dyn Journal,
        out: &'a mut Effects,
    ) -> (&'a mut Groups, Step<'a>) {
        let GroupCoordinator { groups, log, deadlines } = self;
        (groups, Step { ctx: *ctx, journal, out, log, deadlines })
    }

    /// Returns the group's offset for a partition, if its record is below the high watermark.
    #[must_use]
    pub fn committed(&self, group: &str, topic: &TopicName, partition: i32) -> Option<Offset> {
        let offsets = &self.groups.get(group)?.offsets;
        let commit = offsets.committed.get(&(topic.clone(), partition))?;
        (commit.at < self.log.high_watermark()).then_some(commit.offset)
    }

    /// Removes the committed offsets of deleted topics.
    pub fn topics_deleted(
        &mut self,
        ctx: &Context<'_>,
        journal: &mut impl Journal,
        out: &mut Effects,
    ) {
        let (groups, mut step) = self.step(ctx, journal, out);
        groups.forget_deleted(&mut step);
    }
}

impl Group {
    /// Starts the timers of the members that were loaded from the log.
    fn start_sessions(&self, step: &mut Step<'_>, name: &Arc<str>) {
        match &self.kind {
            Kind::Classic(classic) => {
                for (id, member) in &classic.members {
                    let timer = Timer::Session(name.clone(), id.clone());
                    step.deadlines.set(timer, step.now() + member.session_timeout);
                }
            }
            Kind::Consumer(consumer) => {
                let session = step.ctx.config.group_consumer_session_timeout;
                for (id, member) in &consumer.members {
                    let classic = member.about.classic.as_ref();
                    let session = classic.map_or(session, |classic| classic.session_timeout);
                    let timer = Timer::Session(name.clone(), id.clone());
                    step.deadlines.set(timer, step.now() + session);
                    let revokes = member.current.state == MemberState::UnrevokedPartitions;
                    if revokes && classic.is_none() {
                        let timer = Timer::Revoke(name.clone(), id.clone());
                        step.deadlines.set(timer, step.now() + member.about.rebalance_timeout);
                    }
                }
                consumer.start_pattern_timer(step, name);
            }
        }
    }
}
