//! Serves Fetch, ListOffsets, OffsetForLeaderEpoch and DeleteRecords for one partition.

use alloc::vec::Vec;

use crate::config::CleanupPolicy;
use crate::defect::Defect;
use crate::error::ErrorCode;
use crate::ids::{LeaderEpoch, LogPoint, NodeId, Offset};
use crate::machine::Effects;
use crate::message::Records;
use crate::message::fetch::{
    AbortedTransaction, FetchPartition, FetchedPartition, Isolation, Watermarks,
};
use crate::message::offsets::{
    EpochEnd, EpochPartition, ListOffsetsPartition, ListedOffset, OffsetSpec,
};
use crate::replica::leader::Leader;
use crate::replica::{Budget, Context, Reader, Replica, Role};
use crate::time::Timestamp;

/// How a fetcher's position relates to the leader's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Position {
    /// The fetcher's log is a prefix of this one.
    Within,
    /// The logs diverge at this epoch and offset (KIP-595).
    PartsAt(LogPoint),
    /// The fetch was only a divergence check, and the logs do not diverge.
    LookedUp,
    /// The consumer should fetch from this follower instead (KIP-392).
    Redirected(NodeId),
}

/// The state captured when a fetch arrives. The response is built from this and the log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Arrival {
    position: Result<Position, ErrorCode>,
    /// The high watermark before this fetch was recorded. If this fetch advances the high
    /// watermark, the follower receives the new value only in its next response, as in Kafka.
    high_watermark: Offset,
}

/// Returns whether a follower's fetch is only a divergence check. This is true only with
/// [`Defect::UnfencedTruncationLookup`], which restores the separate lookup that followers made
/// once per leader epoch before KIP-595.
pub(super) fn is_lookup(ctx: &Context<'_>, fetch: &FetchPartition) -> bool {
    ctx.defects.has(Defect::UnfencedTruncationLookup)
        && fetch.last_fetched_epoch != LeaderEpoch::NONE
}

/// Returns whether a follower's fetch offset shows how much of this log it has.
fn counts(ctx: &Context<'_>, position: Position) -> bool {
    match position {
        Position::Within => true,
        // KAFKA-13141: the follower's records after the point of divergence are not copies of this
        // log.
        Position::PartsAt(_) => ctx.defects.has(Defect::DivergingFetchCounts),
        Position::LookedUp | Position::Redirected(_) => false,
    }
}

impl Replica {
    /// Records a follower's position and builds the response to a newly arrived fetch. If it has
    /// too few bytes, the request may be delayed and completed later with [`Self::read`].
    pub fn fetch(
        &mut self,
        ctx: &Context<'_>,
        fetch: &FetchPartition,
        reader: Reader,
        budget: Budget,
        out: &mut Effects,
    ) -> FetchedPartition {
        let arrival = self.arrive(ctx, fetch, reader, out);
        let mut response = FetchedPartition::empty(fetch);
        self.fill_response(ctx, arrival, fetch, reader, budget, &mut response);
        response
    }

    /// The first half of [`Self::fetch`]: validates the fetch and records a follower's position.
    pub(crate) fn arrive(
        &mut self,
        ctx: &Context<'_>,
        fetch: &FetchPartition,
        reader: Reader,
        out: &mut Effects,
    ) -> Arrival {
        let mut arrival = self.validate_fetch(ctx, fetch, reader);
        if let (Reader::Replica(node, epoch), Ok(position)) = (reader, arrival.position)
            && counts(ctx, position)
            && let Err(error) = self.record_fetch(ctx, node, epoch, fetch, out)
        {
            arrival.position = Err(error);
        }
        arrival
    }

    /// Validates a fetch against the current state, without recording it.
    pub(crate) fn validate_fetch(
        &self,
        ctx: &Context<'_>,
        fetch: &FetchPartition,
        reader: Reader,
    ) -> Arrival {
        let position = self.check_fetch(ctx, fetch, reader);
        Arrival { position, high_watermark: self.high_watermark }
    }

    /// Directs a consumer in `rack` to the in-sync follower in that rack with the longest log, as
    /// Kafka's `RackAwareReplicaSelector` does. Leaves `arrival` unchanged if the leader is in that
    /// rack, or if no such follower has the fetch offset.
    pub(crate) fn select_replica(
        &self,
        ctx: &Context<'_>,
        arrival: Arrival,
        fetch: &FetchPartition,
        rack: &str,
    ) -> Arrival {
        let is_in_rack = |node: NodeId| {
            let broker = ctx.image.brokers.get(&node);
            broker.is_some_and(|it| !it.fenced && it.rack.as_deref() == Some(rack))
        };
        let Role::Leader(leader) = &self.role else { return arrival };
        if arrival.position != Ok(Position::Within) || is_in_rack(ctx.node) {
            return arrival;
        }
        let candidates = leader.followers().iter().filter(|it| {
            is_in_rack(it.node)
                && leader.isr().committed().contains(&it.node)
                && (it.log_start..=it.end).contains(&fetch.fetch_offset)
        });
        match candidates.max_by_key(|it| it.end) {
            Some(best) => Arrival { position: Ok(Position::Redirected(best.node)), ..arrival },
            None => arrival,
        }
    }

    /// Returns whether the response would have neither records nor an error. If so, it need not be
    /// built for a fetch that can be delayed.
    pub(crate) fn is_idle(&self, arrival: Arrival, fetch: &FetchPartition, reader: Reader) -> bool {
        arrival.position == Ok(Position::Within) && fetch.fetch_offset >= self.end_for(reader)
    }

    /// Returns whether a fetch session may skip this partition until it changes: a fetch would
    /// return only `watermarks`, and would change nothing but the time of a follower's last fetch.
    pub(crate) fn may_skip_fetch(
        &self,
        ctx: &Context<'_>,
        fetch: &FetchPartition,
        reader: Reader,
        watermarks: Watermarks,
    ) -> bool {
        if let (Reader::Replica(node, _), Role::Leader(leader)) = (reader, &self.role) {
            let known = leader.follower(node).map(|remote| (remote.end, remote.log_start));
            let is_in_sync = known == Some((self.high_watermark, fetch.log_start_offset))
                && fetch.fetch_offset == self.high_watermark
                && leader.isr().pending().is_none()
                && leader.isr().committed().contains(&node);
            if !is_in_sync {
                return false;
            }
        }
        let current = Watermarks {
            high_watermark: self.high_watermark,
            last_stable_offset: self.last_stable_offset(),
            log_start_offset: self.log.start_offset(),
        };
        watermarks == current
            && self.is_idle(self.validate_fetch(ctx, fetch, reader), fetch, reader)
    }

    /// Builds the response to a delayed fetch. The follower's position was recorded on arrival.
    #[must_use]
    pub fn read(
        &self,
        ctx: &Context<'_>,
        fetch: &FetchPartition,
        reader: Reader,
        budget: Budget,
    ) -> FetchedPartition {
        let mut response = FetchedPartition::empty(fetch);
        let arrival = self.validate_fetch(ctx, fetch, reader);
        self.fill_response(ctx, arrival, fetch, reader, budget, &mut response);
        response
    }

    /// The second half of [`Self::fetch`]: fills in a blank response. It writes in place, because
    /// the response is too large to copy for every partition of every fetch.
    pub(crate) fn fill_response(
        &self,
        ctx: &Context<'_>,
        Arrival { position, high_watermark }: Arrival,
        fetch: &FetchPartition,
        reader: Reader,
        budget: Budget,
        response: &mut FetchedPartition,
    ) {
        response.high_watermark = high_watermark;
        response.last_stable_offset = self.last_stable_offset();
        response.log_start_offset = self.log.start_offset();
        match position {
            Err(error) => self.refuse(ctx, reader, error, response),
            Ok(Position::PartsAt(point)) => response.diverging = Some(point),
            Ok(Position::LookedUp) => {}
            Ok(Position::Redirected(node)) => response.preferred_read_replica = Some(node),
            // Most partitions of a fetch have nothing new.
            Ok(Position::Within) if fetch.fetch_offset >= self.end_for(reader) => {}
            Ok(Position::Within) => {
                let from = fetch.fetch_offset;
                let bytes = fetch.max_bytes.min(budget.bytes);
                let range = self.log.read(from, self.end_for(reader), bytes, budget.at_least_one);
                if let Some(range) = range {
                    if let Reader::Consumer(Isolation::ReadCommitted)
                    | Reader::RackAwareConsumer(Isolation::ReadCommitted) = reader
                    {
                        response.aborted = self.aborted(from, range.to);
                    }
                    response.records = Records::Stored(range);
                }
            }
        }
    }

    /// Returns the offset below which this reader may read.
    fn end_for(&self, reader: Reader) -> Offset {
        match reader {
            Reader::Replica(..) => self.log.end_offset(),
            Reader::Consumer(isolation) | Reader::RackAwareConsumer(isolation) => {
                self.readable_end(isolation)
            }
        }
    }

    /// Returns the offset below which consumers may read.
    fn readable_end(&self, isolation: Isolation) -> Offset {
        match isolation {
            Isolation::ReadUncommitted => self.high_watermark,
            Isolation::ReadCommitted => {
                let stable = self.last_stable_offset();
                // The record at the LSO is the first unstable one and must not be read (Redpanda
                // #3036). The defect ignores this.
                if self.log.config().defects.has(Defect::LsoOffByOne) {
                    return stable.next().min(self.high_watermark);
                }
                stable
            }
        }
    }

    fn aborted(&self, from: Offset, upper: Offset) -> Vec<AbortedTransaction> {
        let overlapping = self.log.aborted(from, upper);
        let name = |aborted: crate::log::Aborted| AbortedTransaction {
            producer_id: aborted.producer_id,
            first_offset: aborted.first,
        };
        overlapping.map(name).collect()
    }

    #[cold]
    fn refuse(
        &self,
        ctx: &Context<'_>,
        reader: Reader,
        error: ErrorCode,
        response: &mut FetchedPartition,
    ) {
        response.error = error;
        let is_not_leader =
            matches!(error, ErrorCode::NotLeaderOrFollower | ErrorCode::FencedLeaderEpoch);
        if is_not_leader {
            response.current_leader = self.current_leader();
        }
        if error == ErrorCode::OffsetOutOfRange {
            response.high_watermark = self.high_watermark;
            // Send the follower this log's end offset. Kafka's followers request it with
            // ListOffsets instead.
            if matches!(reader, Reader::Replica(..)) {
                response.diverging = Some(self.log.end_point());
                if ctx.config.replica_fetch_producer_state {
                    response.records = Records::Inline([self.log.producers_at_start()].into());
                }
            }
        } else {
            response.high_watermark = Offset::NONE;
            response.last_stable_offset = Offset::NONE;
            response.log_start_offset = Offset::NONE;
        }
    }

    /// Validates a fetch, and returns how its position relates to this log.
    fn check_fetch(
        &self,
        ctx: &Context<'_>,
        fetch: &FetchPartition,
        reader: Reader,
    ) -> Result<Position, ErrorCode> {
        let follows = matches!(reader, Reader::Replica(..));
        // KIP-320: a follower must fetch in the current leader epoch. The defect ignores this.
        let current = if follows && ctx.defects.has(Defect::HwNoFollowerEpoch) {
            LeaderEpoch::NONE
        } else {
            fetch.current_leader_epoch
        };
        let divergence = self.divergence(ctx, current, fetch)?;
        let looked_up = follows && is_lookup(ctx, fetch);
        if !looked_up {
            self.fence(current)?;
        }
        let start = self.log.start_offset();
        let end = self.log.end_offset();
        // A follower serves records below its own high watermark. A fetch between that and its log
        // end offset waits, as it does on the leader.
        if let (Reader::RackAwareConsumer(_), Role::Follower(_)) = (reader, &self.role) {
            let is_within = (start..=end).contains(&fetch.fetch_offset);
            return if is_within { Ok(Position::Within) } else { Err(ErrorCode::OffsetOutOfRange) };
        }
        let leader = self.leading()?;
        if let Reader::Replica(node, _) = reader
            && leader.follower(node).is_none()
        {
            // The fetcher is not a known follower, so either its metadata or this broker's is
            // stale.
            return Err(if fetch.current_leader_epoch == LeaderEpoch::NONE {
                ErrorCode::NotLeaderOrFollower
            } else {
                ErrorCode::UnknownLeaderEpoch
            });
        }
        if fetch.fetch_offset < start || (divergence.is_none() && fetch.fetch_offset > end) {
            return Err(ErrorCode::OffsetOutOfRange);
        }
        // An ISR member is exempt: it has all committed records, and only committed records are
        // deleted.
        if let Reader::Replica(node, _) = reader
            && self.cannot_compare(fetch)
            && !leader.isr().committed().contains(&node)
        {
            return Err(ErrorCode::OffsetOutOfRange);
        }
        Ok(match divergence {
            Some(point) => Position::PartsAt(point),
            None if looked_up => Position::LookedUp,
            None => Position::Within,
        })
    }

    /// Returns whether the follower's log ends at this log's start offset, in an epoch whose
    /// records this replica has deleted. The leader then cannot detect divergence. A diverged
    /// follower would keep wrong producer state, such as a transaction that no marker will end.
    fn cannot_compare(&self, fetch: &FetchPartition) -> bool {
        fetch.fetch_offset == self.log.start_offset()
            && fetch.log_start_offset < fetch.fetch_offset
            && fetch.last_fetched_epoch != LeaderEpoch::NONE
            && (self.log.epochs().entries().first())
                .is_some_and(|oldest| fetch.last_fetched_epoch < oldest.epoch)
    }

    /// Returns the point at which the fetcher's log diverges from this one, if it does (KIP-595).
    fn divergence(
        &self,
        ctx: &Context<'_>,
        current: LeaderEpoch,
        fetch: &FetchPartition,
    ) -> Result<Option<LogPoint>, ErrorCode> {
        if fetch.last_fetched_epoch == LeaderEpoch::NONE {
            return Ok(None);
        }
        let end = self.lookup(ctx, current, fetch.last_fetched_epoch)?;
        if end.epoch == LeaderEpoch::NONE {
            return Err(ErrorCode::OffsetOutOfRange);
        }
        let parts = end.epoch < fetch.last_fetched_epoch || end.offset < fetch.fetch_offset;
        Ok(parts.then_some(end))
    }

    /// Returns the largest epoch at or below `epoch` in this leader's log, with its end offset.
    fn lookup(
        &self,
        ctx: &Context<'_>,
        current: LeaderEpoch,
        epoch: LeaderEpoch,
    ) -> Result<LogPoint, ErrorCode> {
        // KIP-320: a former leader must not serve the lookup, because its own log may still be
        // truncated.
        if !ctx.defects.has(Defect::UnfencedTruncationLookup) {
            self.fence(current)?;
        }
        self.leading()?;
        let end = self.log.end_offset_for(epoch);
        // KIP-279: if this log lacks the requested epoch, the response must name the next lower
        // one. The defect names the requested epoch.
        if ctx.defects.has(Defect::TruncateSingleEpochLookup) {
            return Ok(LogPoint { epoch, offset: end.offset });
        }
        Ok(end)
    }

    /// Checks a request's leader epoch against this replica's (KIP-320).
    fn fence(&self, current: LeaderEpoch) -> Result<(), ErrorCode> {
        if current == LeaderEpoch::NONE || current == self.leader_epoch {
            Ok(())
        } else if current < self.leader_epoch {
            Err(ErrorCode::FencedLeaderEpoch)
        } else {
            Err(ErrorCode::UnknownLeaderEpoch)
        }
    }

    fn leading(&self) -> Result<&Leader, ErrorCode> {
        match &self.role {
            Role::Leader(leader) => Ok(leader),
            Role::Idle | Role::Follower(_) => Err(ErrorCode::NotLeaderOrFollower),
        }
    }

    /// Serves OffsetForLeaderEpoch: returns the end offset of an epoch (KIP-320).
    #[must_use]
    pub fn epoch_end(&self, ctx: &Context<'_>, query: &EpochPartition) -> EpochEnd {
        let (error, end) = match self.lookup(ctx, query.current_leader_epoch, query.leader_epoch) {
            Ok(end) => (ErrorCode::None, end),
            Err(error) => (error, LogPoint { epoch: LeaderEpoch::NONE, offset: Offset::NONE }),
        };
        EpochEnd {
            topic: query.topic.clone(),
            partition: query.partition,
            error,
            leader_epoch: end.epoch,
            end_offset: end.offset,
        }
    }

    /// Serves ListOffsets. A timestamp search starts at the batch that contains `from` and uses
    /// only the index. It returns a batch's maximum timestamp and base offset instead of those of
    /// the exact record.
    #[must_use]
    pub fn list_offset(
        &self,
        query: &ListOffsetsPartition,
        isolation: Isolation,
        from: Offset,
    ) -> ListedOffset {
        let found = self.find_offset(query, isolation, from);
        let (error, (timestamp, offset)) = match found {
            Ok(found) => (ErrorCode::None, found),
            Err(error) => (error, (Timestamp::NONE, Offset::NONE)),
        };
        let leader_epoch = match (offset, query.spec) {
            (Offset::NONE, _) => LeaderEpoch::NONE,
            (_, OffsetSpec::Latest) => self.leader_epoch,
            (
                _,
                OffsetSpec::Earliest
                | OffsetSpec::MaxTimestamp
                | OffsetSpec::Tiered
                | OffsetSpec::At(_)
                | OffsetSpec::Unknown,
            ) => self.log.epoch_at(offset).unwrap_or(LeaderEpoch::NONE),
        };
        let topic = query.topic.clone();
        ListedOffset { topic, partition: query.partition, error, timestamp, offset, leader_epoch }
    }

    fn find_offset(
        &self,
        query: &ListOffsetsPartition,
        isolation: Isolation,
        from: Offset,
    ) -> Result<(Timestamp, Offset), ErrorCode> {
        self.fence(query.current_leader_epoch)?;
        let leader = self.leading()?;
        let upper = self.readable_end(isolation);
        // KIP-207: a new leader's high watermark may be below the one that clients have seen
        // already.
        let lags = leader.start() > self.high_watermark;
        let readable = |found: Option<(Timestamp, Offset)>| match found {
            Some((timestamp, offset)) if offset < upper => Ok((timestamp, offset)),
            Some(_) if lags => Err(ErrorCode::OffsetNotAvailable),
            Some(_) | None => Ok((Timestamp::NONE, Offset::NONE)),
        };
        match query.spec {
            OffsetSpec::Latest if lags => Err(ErrorCode::OffsetNotAvailable),
            OffsetSpec::Latest => Ok((Timestamp::NONE, upper)),
            OffsetSpec::Earliest => Ok((Timestamp::NONE, self.log.start_offset())),
            OffsetSpec::MaxTimestamp => readable(self.log.max_timestamp()),
            OffsetSpec::At(time) => readable(self.log.offset_for_time(time, from)),
            OffsetSpec::Tiered => Ok((Timestamp::NONE, Offset::NONE)),
            OffsetSpec::Unknown => Err(ErrorCode::UnsupportedVersion),
        }
    }

    /// Deletes the records before an offset, or all committed records for [`Offset::NONE`]. Returns
    /// the offset that [`Self::low_watermark`] must reach to complete the request.
    ///
    /// # Errors
    /// `NOT_LEADER_OR_FOLLOWER`, `OFFSET_OUT_OF_RANGE`, or `POLICY_VIOLATION` if the topic is only
    /// compacted.
    pub fn delete_records(
        &mut self,
        before: Offset,
        out: &mut Effects,
    ) -> Result<Offset, ErrorCode> {
        self.leading()?;
        if self.log.config().topic.cleanup_policy == CleanupPolicy::Compact {
            return Err(ErrorCode::PolicyViolation);
        }
        let before = if before == Offset::NONE { self.high_watermark } else { before };
        if before < Offset::ZERO || before > self.high_watermark {
            return Err(ErrorCode::OffsetOutOfRange);
        }
        if before > self.log.start_offset() {
            self.log.trim(before, out);
            self.changes.start_offset = true;
        }
        Ok(before)
    }

    /// Returns the low watermark: the lowest log start offset of all live replicas. Returns `None`
    /// if this broker is not the leader.
    #[must_use]
    pub fn low_watermark(&self, ctx: &Context<'_>) -> Option<Offset> {
        let Role::Leader(leader) = &self.role else { return None };
        let alive = |node| ctx.image.brokers.get(&node).is_some_and(|broker| !broker.fenced);
        let starts = leader.followers().iter().filter(|remote| alive(remote.node));
        starts.map(|remote| remote.log_start).chain([self.log.start_offset()]).min()
    }
}
