//! The follower's side: it fetches from the leader, and handles the answers.

use core::cmp::Ordering;

use bytes::Bytes;

use crate::defect::{Defect, Defects};
use crate::error::ErrorCode;
use crate::event::{Event, Mark};
use crate::ids::{LeaderEpoch, LogPoint, Offset, TopicRef};
use crate::log::{Log, Producers};
use crate::machine::Effects;
use crate::message::fetch::{FetchPartition, FetchedPartition};
use crate::record;
use crate::replica::serve::is_lookup;
use crate::replica::{Context, Fetched, Replica, Role};
use crate::time::Instant;

/// What a replica knows while it follows, in one leader epoch.
#[derive(Clone, Debug)]
pub(super) struct Follower {
    /// No fetch before that.
    delayed_until: Option<Instant>,
    /// Only with the defect: fetches without a check for divergence.
    unchecked: bool,
}

impl Follower {
    pub fn new(defects: Defects, same_leader: bool) -> Self {
        // KAFKA-7164: the leader may have truncated its log in an epoch that this follower has
        // missed.
        let unchecked =
            if defects.has(Defect::SkipTruncateOnMissedEpoch) { same_leader } else { false };
        Follower { delayed_until: None, unchecked }
    }

    pub fn delayed_until(&self) -> Option<Instant> {
        self.delayed_until
    }

    /// Ends the back-off if it is over; true if it was.
    pub fn resume(&mut self, now: Instant) -> bool {
        let over = self.delayed_until.is_some_and(|at| at <= now);
        if over {
            self.delayed_until = None;
        }
        over
    }
}

/// Where a follower truncates its log, if the leader answers that the logs diverge. `leader` is the
/// largest epoch that the leader has at or below the follower's last one, and its end there
/// (KIP-279).
pub(super) fn truncation_point(log: &Log, leader: LogPoint) -> Offset {
    let own = log.end_offset_for(leader.epoch);
    let end = log.end_offset();
    match own.epoch.cmp(&leader.epoch) {
        // This log has no epochs to compare, so the leader's offset counts.
        _ if own.epoch == LeaderEpoch::NONE => leader.offset.min(end),
        // Both logs have that epoch: truncates to where it ends in the shorter one.
        Ordering::Equal | Ordering::Greater => leader.offset.min(own.offset).min(end),
        // The follower does not have that epoch: truncates to the end of its own largest one below,
        // and the next fetch checks that.
        Ordering::Less => own.offset.min(end),
    }
}

/// The leader's producer state at the start of its log; none if it is damaged.
///
/// A log accepts any first sequence number from a producer that it does not know. So a follower
/// that begins after deleted records, and leads later, might append one of those batches again.
/// Only the leader still knows their producers. So the answer that says where its log starts now
/// also carries its producer state, in place of records.
fn producers_at_start(ctx: &Context<'_>, answer: &FetchedPartition) -> Option<Producers> {
    let wanted = ctx.config.replica_fetch_producer_state;
    let file = answer.records.chunks().first().filter(|file| wanted && !file.is_empty());
    let Some(file) = file else { return Some(Producers::default()) };
    let (at, producers) = Producers::decode(file)?;
    (at.offset == answer.log_start_offset).then_some(producers)
}

impl Replica {
    /// The next fetch for the leader; none during a back-off, or if there is nothing to fetch.
    #[must_use]
    pub fn fetch_request(&self, ctx: &Context<'_>) -> Option<FetchPartition> {
        let Role::Follower(follower) = &self.role else { return None };
        if follower.delayed_until.is_some_and(|at| at > ctx.now.mono) || self.log.is_lost() {
            return None;
        }
        Some(FetchPartition {
            topic: TopicRef::Id(self.id.topic),
            partition: self.id.partition,
            current_leader_epoch: self.leader_epoch,
            fetch_offset: self.log.end_offset(),
            last_fetched_epoch: self.last_fetched_epoch(follower),
            log_start_offset: self.log.start_offset(),
            max_bytes: ctx.config.replica_fetch_max_bytes,
        })
    }

    /// Takes the leader's answer to `sent`. If the log or the leader epoch has changed since the
    /// fetch was sent, the answer is ignored.
    pub fn fetched(
        &mut self,
        ctx: &Context<'_>,
        sent: &FetchPartition,
        answer: &FetchedPartition,
        out: &mut Effects,
    ) -> Fetched {
        if !self.still_asks(sent) {
            return Fetched::Stale;
        }
        if answer.error == ErrorCode::OffsetOutOfRange {
            return self.out_of_range(ctx, answer, out);
        }
        if !answer.error.is_ok() {
            if matches!(answer.error, ErrorCode::FencedLeaderEpoch | ErrorCode::UnknownLeaderEpoch)
            {
                out.note(Event::Sometimes(Mark::FetchFenced));
            }
            return self.back_off(ctx, answer.error);
        }
        if let Some(leader) = answer.diverging {
            return self.diverged(ctx, leader, out);
        }
        if is_lookup(ctx, sent) {
            return self.looked_up();
        }
        let before = self.log.end_offset();
        let appended = self.append_fetched(ctx, answer.records.chunks(), out);
        // As in Kafka: the leader's high watermark, but at most this log's end. It may fall.
        self.set_high_watermark(answer.high_watermark, out);
        self.trim_to(answer.log_start_offset, out);
        match appended {
            Err(error) => {
                if error == ErrorCode::CorruptMessage {
                    out.note(Event::Sometimes(Mark::CorruptFetched));
                }
                self.back_off(ctx, error)
            }
            Ok(()) if self.log.end_offset() > before => Fetched::Progress,
            Ok(()) => Fetched::Idle,
        }
    }

    /// The fetch was lost, or failed as a whole: backs off.
    pub fn fetch_failed(&mut self, ctx: &Context<'_>, sent: &FetchPartition) {
        if self.still_asks(sent) {
            self.back_off(ctx, ErrorCode::NetworkException);
        }
    }

    /// Whether this replica would send the same fetch again. The last epoch counts, too: the log
    /// may have been truncated and have grown to the same length since, and a late or repeated
    /// answer would truncate it again.
    fn still_asks(&self, sent: &FetchPartition) -> bool {
        let Role::Follower(follower) = &self.role else { return false };
        sent.current_leader_epoch == self.leader_epoch
            && sent.fetch_offset == self.log.end_offset()
            && sent.last_fetched_epoch == self.last_fetched_epoch(follower)
    }

    fn last_fetched_epoch(&self, follower: &Follower) -> LeaderEpoch {
        if follower.unchecked { LeaderEpoch::NONE } else { self.log.last_epoch() }
    }

    /// Appends the fetched batches, up to the first bad one.
    fn append_fetched(
        &mut self,
        ctx: &Context<'_>,
        chunks: &[Bytes],
        out: &mut Effects,
    ) -> Result<(), ErrorCode> {
        if chunks.is_empty() {
            return Ok(());
        }
        self.check_epochs(chunks)?;
        let before = self.log.end_offset();
        let appended = self.log.append_as_follower(ctx.now, chunks, out);
        if self.log.end_offset() != before {
            self.changes.end_offset = true;
        }
        appended.map(|_| ()).map_err(|error| error.code())
    }

    /// A batch's leader epoch is not covered by its CRC. It must not be below the last one, nor
    /// above the leader's (KAFKA-18723).
    fn check_epochs(&self, chunks: &[Bytes]) -> Result<(), ErrorCode> {
        let mut last = self.log.last_epoch();
        for batch in chunks.iter().flat_map(record::batches) {
            let Ok((header, _)) = batch else { return Err(ErrorCode::CorruptMessage) };
            if header.leader_epoch < last || header.leader_epoch > self.leader_epoch {
                return Err(ErrorCode::CorruptMessage);
            }
            last = header.leader_epoch;
        }
        Ok(())
    }

    /// The leader has answered that the logs agree.
    fn looked_up(&mut self) -> Fetched {
        if let Role::Follower(follower) = &mut self.role {
            follower.unchecked = true;
        }
        Fetched::Truncated
    }

    fn diverged(&mut self, ctx: &Context<'_>, leader: LogPoint, out: &mut Effects) -> Fetched {
        let before = self.log.end_point();
        let to = truncation_point(&self.log, leader);
        self.truncate(to, out);
        if self.log.end_point() == before {
            // The leader says that the logs diverge, but there is nothing to truncate: backs off
            // instead of asking in a loop.
            return self.back_off(ctx, ErrorCode::UnknownServerError);
        }
        if self.log.end_offset() < before.offset {
            out.note(Event::Sometimes(Mark::DivergenceTruncated));
        }
        Fetched::Truncated
    }

    /// The leader's log starts at or after the end of this one, or ends before it: resets or
    /// truncates this one.
    fn out_of_range(
        &mut self,
        ctx: &Context<'_>,
        answer: &FetchedPartition,
        out: &mut Effects,
    ) -> Fetched {
        let end = self.log.end_offset();
        // This broker was away for so long that the leader has deleted the next records, or all
        // that it could compare with the last ones here.
        if answer.log_start_offset >= end && answer.log_start_offset > self.log.start_offset() {
            let producers = if self.high_watermark == answer.log_start_offset {
                // What is committed does not diverge.
                Some(self.log.producers().clone())
            } else {
                producers_at_start(ctx, answer)
            };
            let Some(producers) = producers else {
                return self.back_off(ctx, ErrorCode::CorruptMessage);
            };
            self.log.reset_with(answer.log_start_offset, producers, out);
            self.end_moved(out);
            out.note(Event::Sometimes(Mark::FollowerReset));
            return Fetched::Truncated;
        }
        match answer.diverging {
            // KIP-106: after an unclean election the leader's log may be shorter.
            Some(leader) if leader.offset < end => {
                if leader.offset >= self.log.start_offset() {
                    self.truncate(leader.offset, out);
                } else {
                    self.reset(leader.offset, out);
                }
                Fetched::Truncated
            }
            Some(_) | None => self.back_off(ctx, ErrorCode::OffsetOutOfRange),
        }
    }

    fn back_off(&mut self, ctx: &Context<'_>, error: ErrorCode) -> Fetched {
        if let Role::Follower(follower) = &mut self.role {
            follower.delayed_until = Some(ctx.now.mono + ctx.config.replica_fetch_backoff);
        }
        Fetched::BackOff(error)
    }

    /// Truncates the log, and lowers the high watermark if it was above the new end.
    pub(super) fn truncate(&mut self, to: Offset, out: &mut Effects) {
        if to < self.log.start_offset() {
            self.reset(to, out);
            return;
        }
        // It goes back to its last batch: if it led with its end in the gap of a compaction, no
        // follower could reach that end. Only a leader that lacks committed records names one.
        let to = self.log.end_before(to);
        // Needed even if no record is removed: an epoch without records may begin at the end.
        self.log.truncate(to, out);
        self.end_moved(out);
    }

    /// Drops the whole log and begins again.
    pub(super) fn reset(&mut self, to: Offset, out: &mut Effects) {
        self.log.reset(to, out);
        self.end_moved(out);
    }

    /// Keeps the high watermark within the log.
    fn end_moved(&mut self, out: &mut Effects) {
        self.changes.end_offset = true;
        self.set_high_watermark(self.high_watermark, out);
    }

    /// The leader's log starts at this offset now: removes the records before it here, too.
    fn trim_to(&mut self, start: Offset, out: &mut Effects) {
        let start = start.min(self.high_watermark);
        if start > self.log.start_offset() {
            self.log.trim(start, out);
            self.changes.start_offset = true;
        }
    }
}
