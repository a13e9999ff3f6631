//! A consumer commits the offsets that its application requests, in order and with its current
//! membership, and reports the outcomes. Auto-commits happen on time and no more often than
//! configured.

use std::sync::Arc;

use seedlog::error::ErrorCode;
use seedlog::ids::{CallId, LeaderEpoch, NodeId, TopicRef};
use seedlog::message::Response;
use seedlog::message::commit::{CommittedPartition, Committer, OffsetCommitRequest};
use seedlog::op::{GroupMetadata, Outcome, Position};
use seedlog::time::Instant;

use super::{Consumer, Reply};
use crate::clients::context::{Bound, ClientContext, Retry, passes};

#[derive(Clone)]
pub struct Commit {
    /// `None` for an auto-commit.
    call: Option<CallId>,
    /// The positions that are not accepted yet.
    positions: Vec<Position>,
    /// The value of [`super::ownership::Ownership::losses`] when the commit was requested.
    losses: u64,
    until: Instant,
    retry: Retry,
    /// The membership in the in-flight request, if there is one.
    sent_by: Option<GroupMetadata>,
    /// Whether an attempt may have taken effect.
    is_in_doubt: bool,
}

impl Consumer {
    pub(super) fn polled(&self) -> Vec<Position> {
        let all = self.readings.iter().filter_map(|(key, it)| Some((key.clone(), it.at()?)));
        all.map(|((topic, partition), at)| Position {
            topic,
            partition,
            offset: at.offset,
            leader_epoch: at.epoch,
            metadata: None,
        })
        .collect()
    }

    pub(super) fn queues(&mut self, call: Option<CallId>, mut all: Vec<Position>, until: Instant) {
        // KIP-320: the next owner needs the epoch to detect log truncation.
        for it in all.iter_mut().filter(|it| it.leader_epoch == LeaderEpoch::NONE) {
            let partition = (it.topic.clone(), it.partition);
            let present = self.readings.get(&partition).and_then(|reading| reading.at());
            it.leader_epoch = match (self.delivered.get(&partition), present) {
                (Some((_, epoch, end)), _) if it.offset <= *end => *epoch,
                (_, Some(at)) if it.offset <= at.offset => at.epoch,
                _ => LeaderEpoch::NONE,
            };
        }
        let losses = self.member.ownership.losses;
        let retry = Retry::default();
        let positions = all;
        let commit =
            Commit { call, positions, losses, until, retry, sent_by: None, is_in_doubt: false };
        self.commits.push_back(commit);
    }

    fn is_automatic(&self) -> bool {
        self.config.enable_auto_commit && self.member.group.is_some()
    }

    pub(super) fn commits_by_itself(&mut self, until: Instant) {
        if self.is_automatic() && self.member.commit_error().is_none() {
            let positions = self.polled();
            let is_new = self.commits.back().is_none_or(|last| last.positions != positions);
            if is_new && !positions.is_empty() {
                self.queues(None, positions, until);
            }
        }
    }

    /// Auto-commits if `auto.commit.interval.ms` has elapsed. A setting selects whether this
    /// happens in a poll or in the background.
    pub(super) fn commits_in_time(&mut self, is_in_background: bool, now: Instant) {
        let config = &self.config;
        let is_free = self.commits.is_empty() && self.leaving.is_none();
        if is_free && self.auto_at <= now && config.auto_commit_in_background == is_in_background {
            self.auto_at = now + config.auto_commit_interval;
            self.commits_by_itself(self.auto_at);
        }
    }

    pub(super) fn expire_commits(&mut self, now: Instant) {
        while let Some(first) = self.commits.front().filter(|it| it.sent_by.is_none()) {
            if first.until <= now {
                self.ends_commit(ErrorCode::RequestTimedOut);
            } else if first.losses == self.member.ownership.losses {
                return;
            } else {
                self.ends_commit(ErrorCode::IllegalGeneration);
            }
        }
    }

    pub(super) fn abandons_commits(&mut self, error: ErrorCode) {
        while let Some(first) = self.commits.front_mut() {
            first.is_in_doubt |= first.sent_by.is_some();
            self.ends_commit(error);
        }
    }

    fn ends_commit(&mut self, error: ErrorCode) {
        let Some(Commit { call, is_in_doubt, .. }) = self.commits.pop_front() else { return };
        let failure = if is_in_doubt { Outcome::Unknown(error) } else { Outcome::Failed(error) };
        let outcome = if error.is_ok() { Outcome::Done } else { failure };
        self.outcomes.extend(call.map(|call| (call, outcome)));
    }

    pub(super) fn commit_deadline(&self, bound: Bound) -> Option<Instant> {
        let first = self.commits.front().filter(|it| it.sent_by.is_none())?;
        self.member.commit_error().is_none().then(|| bound.of(first.retry))
    }

    /// Records a commit request, and returns whether it matches the first queued commit.
    pub(super) fn sends_commit(&mut self, request: &OffsetCommitRequest) -> bool {
        let mut by = self.member.named();
        if !self.member.is_subscribed() {
            by.member = Arc::default();
            by.instance = None;
            by.generation = -1;
        }
        let Some(first) = self.commits.front_mut() else { return false };
        first.sent_by = Some(by.clone());
        let GroupMetadata { group, member, instance, generation } = by;
        let partitions = first.positions.iter().cloned().map(|it| {
            let Position { topic, partition, offset, leader_epoch, metadata } = it;
            let topic = TopicRef::Name(topic);
            CommittedPartition { topic, partition, offset, leader_epoch, metadata }
        });
        request.committer == Committer { group, member, instance, generation }
            && partitions.eq(request.partitions.iter().cloned())
    }

    pub(super) fn commit_ended(
        &mut self,
        node: NodeId,
        reply: Reply<'_>,
        ctx: &ClientContext<'_, '_>,
    ) {
        let Some(first) = self.commits.front_mut() else { return };
        let by = first.sent_by.take();
        let Some(Response::OffsetCommit(response)) = reply.response else {
            first.is_in_doubt = true;
            return first.retry.failed(ctx);
        };
        first.positions.retain(|it| {
            let accepted = (TopicRef::Name(it.topic.clone()), it.partition, ErrorCode::None);
            !response.partitions.contains(&accepted)
        });
        // A non-retriable error takes precedence.
        let errors = response.partitions.iter().map(|it| it.2).filter(|it| !it.is_ok());
        let error = errors.min_by_key(|it| passes(*it)).unwrap_or(ErrorCode::NetworkException);
        let identity = self.member.is_member().then(|| self.member.named());
        if first.positions.is_empty() {
            self.ends_commit(ErrorCode::None);
        } else if passes(error) {
            use ErrorCode::{CoordinatorLoadInProgress, UnknownTopicOrPartition};
            first.retry.failed(ctx);
            if !matches!(error, CoordinatorLoadInProgress | UnknownTopicOrPartition) {
                first.is_in_doubt = true;
                self.coordinator.is_denied(node, ctx.now);
            }
        } else if error == ErrorCode::StaleMemberEpoch && identity.is_some() && identity != by {
            // KIP-848: the consumer retries with its newer member epoch.
            first.retry.shorten_to(ctx.now);
        } else {
            if self.member.is_classic() && identity == by {
                self.member.commit_refused(error);
            }
            self.ends_commit(error);
        }
    }

    pub(super) fn check_commit_progress(&self, ctx: &mut ClientContext<'_, '_>) {
        let has_timer = self.is_automatic() && self.config.auto_commit_in_background;
        match self.commits.front() {
            Some(first) if first.sent_by.is_none() => {
                ctx.must_wake_by(first.until, "time out a commit")
            }
            None if has_timer && !self.readings.is_empty() && self.leaving.is_none() => {
                ctx.must_wake_by(self.auto_at, "commit");
            }
            Some(_) | None => {}
        }
    }
}
