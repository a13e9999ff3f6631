//! Sends offset commits to the coordinator one at a time, so that they are not reordered.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::client::consumer::assignor::Partition;
use crate::client::consumer::fetcher::RequestTag;
use crate::client::consumer::position::AssignedPartition;
use crate::client::consumer::{Consumer, Group};
use crate::client::errors::is_retriable;
use crate::collections::CollectTree as _;
use crate::error::ErrorCode;
use crate::ids::{CallId, NodeId, TopicRef};
use crate::machine::{Effect, Effects};
use crate::message::commit::{
    CommittedPartition, Committer, OffsetCommitRequest, OffsetCommitResponse,
};
use crate::message::{Request, Response};
use crate::op::{GroupMetadata, Outcome, Position};
use crate::time::Instant;

#[derive(Clone, Debug)]
pub(crate) struct Commit {
    /// The application's call, or `None` for an auto-commit.
    call: Option<CallId>,
    /// The positions that are not committed yet.
    pub positions: Vec<Position>,
    /// [`super::membership::ownership::Ownership::losses`] at the time of the call. If it
    /// changes, the commit fails, because it belongs to an earlier membership.
    losses: u64,
    until: Instant,
    in_flight: bool,
    /// Whether an earlier attempt may have taken effect.
    in_doubt: bool,
    /// The group metadata sent with the last attempt.
    by: Option<GroupMetadata>,
    not_before: Instant,
    failures: u32,
}

impl Consumer {
    /// Returns the position after the last polled record of each partition.
    pub(super) fn polled_positions(&self) -> Vec<Position> {
        let position = |slot: &AssignedPartition| {
            let at = slot.position()?;
            Some(Position {
                topic: slot.topic.clone(),
                partition: slot.partition,
                offset: at.offset,
                leader_epoch: at.epoch,
                metadata: None,
            })
        };
        self.slots.iter().filter_map(position).collect()
    }

    /// Handles [`crate::op::Op::Commit`]. Returns `Ok(false)` if there is nothing to commit.
    pub(super) fn commit_called(
        &mut self,
        now: Instant,
        call: CallId,
        positions: Option<&[Position]>,
    ) -> Result<bool, ErrorCode> {
        let positions = positions.map_or_else(|| self.polled_positions(), <[Position]>::to_vec);
        if positions.is_empty() && self.group.is_some() {
            return Ok(false);
        }
        let until = now + self.setup.config.api_timeout;
        self.commit(now, Some(call), positions, until).map(|()| true)
    }

    /// Queues a commit. The call returns when the coordinator responds.
    ///
    /// # Errors
    /// Returns an error if the consumer has no group or its membership does not allow a commit now.
    pub(super) fn commit(
        &mut self,
        now: Instant,
        call: Option<CallId>,
        mut positions: Vec<Position>,
        until: Instant,
    ) -> Result<(), ErrorCode> {
        self.add_epochs(&mut positions);
        // As with Kafka's consumer, the application may commit any partition, even one that it has
        // lost.
        self.commit_identity(now)?;
        let group = self.group.as_mut().ok_or(ErrorCode::InvalidGroupId)?;
        let losses = group.ownership.losses();
        group.commits.push_back(Commit {
            call,
            positions,
            losses,
            until,
            in_flight: false,
            in_doubt: false,
            by: None,
            not_before: now,
            failures: 0,
        });
        Ok(())
    }

    /// Returns the group metadata to send with a commit, or `None` if the consumer is not
    /// subscribed.
    ///
    /// # Errors
    /// Returns the reason why the member cannot commit now.
    pub(super) fn commit_identity(
        &mut self,
        now: Instant,
    ) -> Result<Option<GroupMetadata>, ErrorCode> {
        let Some((ctx, group)) = self.context(now) else { return Err(ErrorCode::InvalidGroupId) };
        let membership = group.membership.as_ref();
        membership.map(|membership| membership.commit_identity(&ctx)).transpose()
    }

    /// Returns whether the first queued commit can be sent. Fails commits that can no longer
    /// succeed.
    pub(super) fn next_commit(&mut self, now: Instant, out: &mut Effects) -> bool {
        while self.group.as_ref().is_some_and(|group| !group.commits.is_empty()) {
            let identity = self.commit_identity(now);
            let Some(group) = &mut self.group else { return false };
            let Some(first) = group.commits.front() else { return false };
            if first.in_flight {
                return false;
            }
            let error = if first.positions.is_empty() {
                ErrorCode::None
            } else if first.until <= now {
                ErrorCode::RequestTimedOut
            } else if first.losses != group.ownership.losses() {
                ErrorCode::IllegalGeneration
            } else {
                return identity.is_ok() && first.not_before <= now;
            };
            group.end_commit(error, out);
        }
        false
    }

    pub(super) fn send_commit(&mut self, now: Instant, node: NodeId, out: &mut Effects) {
        let by = self.commit_identity(now).expect("the caller checked that the member can commit");
        let group = self.group.as_mut().expect("a commit requires a group");
        let first = group.commits.front_mut().expect("the caller checked that a commit is queued");
        first.in_flight = true;
        first.by.clone_from(&by);
        let non_member = || Committer {
            group: group.id.clone(),
            member: Arc::default(),
            instance: None,
            generation: -1,
        };
        let committer = by.map_or_else(non_member, |by| Committer {
            group: by.group,
            member: by.member,
            instance: by.instance,
            generation: by.generation,
        });
        let partitions = first.positions.iter().map(|position| CommittedPartition {
            topic: TopicRef::Name(position.topic.clone()),
            partition: position.partition,
            offset: position.offset,
            leader_epoch: position.leader_epoch,
            metadata: position.metadata.clone(),
        });
        let partitions = partitions.collect();
        let request = Request::OffsetCommit(OffsetCommitRequest { committer, partitions });
        self.network.send(now, node, request, RequestTag::Commit, out);
    }

    pub(super) fn committed(
        &mut self,
        now: Instant,
        node: NodeId,
        response: &Response,
        out: &mut Effects,
    ) {
        let Response::OffsetCommit(OffsetCommitResponse { partitions }) = response else {
            return self.on_commit_no_response(now);
        };
        let Some(group) = &mut self.group else { return };
        let Some(first) = group.commits.front_mut().filter(|first| first.in_flight) else { return };
        first.in_flight = false;
        let done: BTreeSet<Partition> = partitions
            .iter()
            .filter_map(|(topic, partition, error)| match topic {
                TopicRef::Name(name) if error.is_ok() => Some((name.clone(), *partition)),
                TopicRef::Name(_) | TopicRef::Id(_) => None,
            })
            .collect_tree();
        first.positions.retain(|at| !done.contains(&(at.topic.clone(), at.partition)));
        if first.positions.is_empty() {
            return group.end_commit(ErrorCode::None, out);
        }
        let errors = partitions.iter().map(|(.., error)| *error).filter(|error| !error.is_ok());
        // A non-retriable error takes precedence.
        let error = errors.clone().find(|error| !is_retriable(*error)).or(errors.clone().next());
        self.commit_refused(now, node, error.unwrap_or(ErrorCode::NetworkException), out);
    }

    fn commit_refused(&mut self, now: Instant, node: NodeId, error: ErrorCode, out: &mut Effects) {
        let identity = self.commit_identity(now).ok().flatten();
        let Some(group) = &mut self.group else { return };
        let Some(first) = group.commits.front_mut() else { return };
        if is_retriable(error) {
            // These errors guarantee that the commit had no effect. After other errors it may still
            // succeed.
            let refused = matches!(
                error,
                ErrorCode::CoordinatorLoadInProgress | ErrorCode::UnknownTopicOrPartition
            );
            first.in_doubt |= !refused;
            if !refused {
                group.coordinator.forget(node);
            }
            return self.commit_later(now);
        }
        let by = first.by.clone();
        if error == ErrorCode::StaleMemberEpoch && identity.is_some() && identity != by {
            // The member already has a newer epoch (KIP-848), so retry with it.
            first.not_before = now;
            return;
        }
        if let (Some(by), Some(membership)) = (by, &mut group.membership) {
            membership.refused(&by, error, &mut group.ownership);
        }
        group.end_commit(error, out);
    }

    /// Schedules a retry of a commit that received no response or an invalid one.
    pub(super) fn on_commit_no_response(&mut self, now: Instant) {
        let Some(group) = &mut self.group else { return };
        let Some(first) = group.commits.front_mut().filter(|first| first.in_flight) else { return };
        first.in_flight = false;
        first.in_doubt = true;
        self.commit_later(now);
    }

    fn commit_later(&mut self, now: Instant) {
        let backoff = self.backoff();
        let Some(group) = &mut self.group else { return };
        let Some(first) = group.commits.front_mut() else { return };
        first.not_before = now + backoff.after(first.failures, &mut self.rng);
        first.failures = first.failures.saturating_add(1);
    }
}

impl Group {
    /// Removes the first queued commit and completes its call.
    fn end_commit(&mut self, error: ErrorCode, out: &mut Effects) {
        let first = self.commits.pop_front().expect("a commit is queued");
        let outcome = if error.is_ok() {
            Outcome::Done
        } else if first.in_doubt {
            Outcome::Unknown(error)
        } else {
            Outcome::Failed(error)
        };
        if let Some(call) = first.call {
            out.push(Effect::Return { call, outcome });
        }
    }

    /// Fails all queued commits. An in-flight commit may still take effect.
    pub(super) fn abandon_commits(&mut self, error: ErrorCode, out: &mut Effects) {
        while let Some(first) = self.commits.front_mut() {
            first.in_doubt |= first.in_flight;
            self.end_commit(error, out);
        }
    }

    /// Returns the next wake-up for the first queued commit. A commit that is already due is
    /// waiting for the member to join, so only its timeout needs a timer.
    pub(super) fn commit_deadline(&self, now: Instant) -> Option<Instant> {
        let first = self.commits.front().filter(|first| !first.in_flight)?;
        let is_ready = first.not_before <= now;
        Some(if is_ready { first.until } else { first.until.min(first.not_before) })
    }
}
