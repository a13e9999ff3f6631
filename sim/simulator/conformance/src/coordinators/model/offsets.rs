//! The rules for committing, deleting and expiring a group's offsets.

use std::collections::BTreeSet;

use seedlog::collections::CollectTree as _;
use seedlog::coordinator::group::view::{Commit, ConsumerGroup, Offsets, State};
use seedlog::error::ErrorCode;
use seedlog::ids::{ProducerId, TopicId, TopicName, TopicRef};
use seedlog::message::Response;
use seedlog::message::commit::{
    CommittedPartition, Committer, OffsetCommitRequest, OffsetCommitResponse, OffsetDeleteRequest,
    OffsetDeleteResponse, TxnOffsetCommitRequest, TxnOffsetCommitResponse,
};
use seedlog::message::group::DeleteGroupsResponse;
use seedlog::metadata::Image;
use seedlog::time::Duration;

use super::classic::require;
use super::embedded::{self, CONSUMER};
use super::{Model, Outcome, stale, subscription};

type Partition = (TopicName, i32);

/// Returns the id and the name of a partition's topic, or an error if the partition does not exist.
pub fn existing(
    image: &Image,
    topic: &TopicRef,
    index: i32,
) -> Result<(TopicId, TopicName), ErrorCode> {
    let found = match topic {
        TopicRef::Name(name) => image.names.get(name).ok_or(ErrorCode::UnknownTopicOrPartition)?,
        TopicRef::Id(id) => id,
    };
    let known = image.topics.get(found).ok_or(ErrorCode::UnknownTopicId)?;
    let exists = usize::try_from(index).is_ok_and(|index| known.partitions.get(index).is_some());
    require(exists, ErrorCode::UnknownTopicOrPartition).map(|()| (*found, known.name.clone()))
}

pub fn has_live_topic(commit: &Commit, image: &Image) -> bool {
    image.topics.contains_key(&commit.topic_id)
}

impl Model<'_> {
    fn is_empty(&self) -> bool {
        self.classic.state == State::Empty && !self.is_mixed()
    }

    fn is_consumer_type(&self) -> bool {
        self.classic.protocol_type.as_deref() == Some(CONSUMER)
    }

    /// Returns whether a member subscribes to `topic`. An undecodable subscription counts for every
    /// topic.
    fn is_subscribed(&self, topic: &TopicName) -> bool {
        if let Some(group) = &self.consumer {
            return group.subscribed.contains_key(topic);
        }
        let members = self.classic.members.values().filter(|_| self.is_consumer_type());
        let mut all = members.map(|member| subscription(member, self.classic.protocol.as_ref()));
        all.any(|bytes| {
            embedded::subscription(&bytes).ok().is_none_or(|it| it.topics.contains(topic))
        })
    }

    fn all_commits(&self) -> impl Iterator<Item = (&Partition, &Commit)> {
        self.offsets.committed.iter().chain(self.offsets.pending.values().flatten())
    }

    /// Validates a committer. Producers from before KIP-447 send no member id.
    fn may_commit(
        &self,
        by: &Committer,
        partitions: &[CommittedPartition],
        in_transaction: bool,
    ) -> Result<(), ErrorCode> {
        // As in Kafka, any negative generation means "none" in a classic group, but only -1 does in
        // other groups.
        let has_none =
            if self.consumer.is_some() { by.generation == -1 } else { by.generation < 0 };
        let is_unnamed = has_none && by.member.is_empty() && by.instance.is_none();
        if (by.generation < 0 && self.is_empty()) || (is_unnamed && in_transaction) {
            return Ok(());
        }
        require(self.exists(), ErrorCode::GroupIdNotFound)?;
        if let Some(group) = &self.consumer {
            return self.owns(group, by, partitions, in_transaction);
        }
        self.identify(&by.member, by.instance.as_ref())?;
        require(by.generation == self.classic.generation, ErrorCode::IllegalGeneration)?;
        let is_assigning = self.classic.state == State::CompletingRebalance;
        require(in_transaction || !is_assigning, ErrorCode::RebalanceInProgress)
    }

    /// Validates a KIP-848 committer. An older epoch is valid for partitions that the member has
    /// owned since that epoch (KIP-1251).
    fn owns(
        &self,
        group: &ConsumerGroup,
        by: &Committer,
        partitions: &[CommittedPartition],
        in_transaction: bool,
    ) -> Result<(), ErrorCode> {
        let member = group.members.get(&by.member).ok_or(ErrorCode::UnknownMemberId)?;
        let now = &member.current;
        let mut named = partitions.iter().filter_map(|part| {
            let (topic, _) = existing(self.image, &part.topic, part.partition).ok()?;
            Some((topic, part.partition))
        });
        let has_owned = |named| {
            let mut held = now.assigned.iter().chain(&now.revoking);
            held.any(|(it, since)| *it == named && *since <= by.generation)
        };
        let is_late = by.generation < now.epoch && named.clone().all(has_owned);
        let is_taken = |named| {
            let others = group.members.iter().filter(|(id, _)| **id != by.member);
            let mut held =
                others.flat_map(|(_, it)| it.current.assigned.iter().chain(&it.current.revoking));
            held.any(|(it, since)| *it == named && *since > by.generation)
        };
        // A member that is behind the group epoch is suspect in two cases. If it owns no
        // partitions, it may have had this epoch in an earlier membership. Or it may have released,
        // in this epoch, a partition that another member now owns.
        let is_empty = now.assigned.is_empty() && now.revoking.is_empty();
        let is_suspect =
            now.epoch < group.epoch && ((in_transaction && is_empty) || named.any(is_taken));
        require((by.generation == now.epoch && !is_suspect) || is_late, stale(member))
    }

    pub(super) fn offset_commit(&mut self, request: &OffsetCommitRequest) -> Outcome {
        self.may_commit(&request.committer, &request.partitions, false)?;
        self.renew(&request.committer.member);
        let partitions = self.take_offsets(None, &request.partitions)?;
        Ok(Some(Response::OffsetCommit(OffsetCommitResponse { partitions })))
    }

    pub(super) fn txn_offset_commit(&mut self, request: &TxnOffsetCommitRequest) -> Outcome {
        let unsupported = [ErrorCode::StaleMemberEpoch, ErrorCode::GroupIdNotFound];
        self.may_commit(&request.committer, &request.partitions, true).map_err(|error| {
            if unsupported.contains(&error) { ErrorCode::IllegalGeneration } else { error }
        })?;
        let partitions = self.take_offsets(Some(request.producer_id), &request.partitions)?;
        Ok(Some(Response::TxnOffsetCommit(TxnOffsetCommitResponse { partitions })))
    }

    fn take_offsets(
        &mut self,
        producer: Option<ProducerId>,
        partitions: &[CommittedPartition],
    ) -> Result<Vec<(TopicRef, i32, ErrorCode)>, ErrorCode> {
        let image = self.image;
        let limit = self.config.offset_metadata_max_bytes;
        let verdict = |part: &CommittedPartition| {
            let topic = existing(image, &part.topic, part.partition)?;
            let length = part.metadata.as_ref().map_or(0, |metadata| metadata.len());
            let fits = u32::try_from(length).is_ok_and(|length| length <= limit);
            require(fits, ErrorCode::OffsetMetadataTooLarge).map(|()| topic)
        };
        let taken: Vec<_> =
            partitions.iter().filter_map(|it| Some((it, verdict(it).ok()?))).collect();
        if !taken.is_empty() {
            self.write()?;
            self.depends_on = self.end;
            self.had_offsets = true;
        }
        let first = -i64::try_from(taken.len()).expect("the partition count fits in i64");
        for (back, (part, (topic_id, topic))) in (first..).zip(taken) {
            let commit = Commit {
                topic_id,
                offset: part.offset,
                leader_epoch: part.leader_epoch,
                metadata: part.metadata.clone().unwrap_or_default(),
                timestamp: self.now.wall,
                at: self.end + back,
            };
            let Offsets { committed, pending } = &mut self.offsets;
            let kept = producer.map_or(committed, |producer| pending.entry(producer).or_default());
            kept.insert((topic, part.partition), commit);
        }
        let outcome = |it: &CommittedPartition| {
            (it.topic.clone(), it.partition, verdict(it).err().unwrap_or_default())
        };
        Ok(partitions.iter().map(outcome).collect())
    }

    /// Applies a marker. The later offset record wins, regardless of the marker's position
    /// (KAFKA-14505).
    pub fn end_transaction(&mut self, producer: ProducerId, commits: bool) {
        let staged = self.offsets.pending.remove(&producer).filter(|_| commits);
        for (partition, commit) in staged.into_iter().flatten() {
            if self.offsets.committed.get(&partition).is_none_or(|old| old.at < commit.at) {
                self.offsets.committed.insert(partition, commit);
            }
        }
    }

    /// Deletes the offsets of `partitions`, including those pending in open transactions.
    fn forget(&mut self, partitions: &BTreeSet<Partition>) -> Result<(), ErrorCode> {
        if self.all_commits().any(|(partition, _)| partitions.contains(partition)) {
            self.write()?;
        }
        let Offsets { committed, pending } = &mut self.offsets;
        for kept in pending.values_mut().chain([committed]) {
            kept.retain(|partition, _| !partitions.contains(partition));
        }
        pending.retain(|_, staged| !staged.is_empty());
        Ok(())
    }

    pub(super) fn offset_delete(&mut self, request: &OffsetDeleteRequest) -> Outcome {
        require(self.exists(), ErrorCode::GroupIdNotFound)?;
        let knows_topics = self.consumer.is_some() || self.is_empty() || self.is_consumer_type();
        require(knows_topics, ErrorCode::NonEmptyGroup)?;
        let verdict = |(topic, index): &Partition| {
            let verdict =
                existing(self.image, &TopicRef::Name(topic.clone()), *index).and_then(|_| {
                    require(!self.is_subscribed(topic), ErrorCode::GroupSubscribedToTopic)
                });
            (topic.clone(), *index, verdict.err().unwrap_or_default())
        };
        let partitions: Vec<_> = request.partitions.iter().map(verdict).collect();
        let gone = partitions.iter().filter(|it| it.2.is_ok()).map(|it| (it.0.clone(), it.1));
        self.forget(&gone.collect_tree())?;
        let response = OffsetDeleteResponse { error: ErrorCode::None, partitions };
        self.durable(Response::OffsetDelete(response))
    }

    pub(super) fn delete(&mut self) -> Outcome {
        let deleted = require(self.exists(), ErrorCode::GroupIdNotFound)
            .and_then(|()| require(self.is_empty(), ErrorCode::NonEmptyGroup))
            .and_then(|()| self.write());
        if deleted.is_ok() {
            self.offsets = Offsets::default();
            self.remove_group();
        }
        let groups = vec![(self.name.clone(), deleted.err().unwrap_or_default())];
        self.durable(Response::DeleteGroups(DeleteGroupsResponse { groups }))
    }

    /// Returns the partitions whose offsets all belong to deleted topics.
    pub fn of_deleted_topics(&self) -> BTreeSet<Partition> {
        let exists = |partition: &Partition| {
            self.all_commits()
                .any(|(other, it)| other == partition && has_live_topic(it, self.image))
        };
        self.all_commits()
            .map(|(partition, _)| partition)
            .filter(|it| !exists(it))
            .cloned()
            .collect_tree()
    }

    /// Expires offsets (KIP-211). In an empty classic group they age from when the last member
    /// left, and otherwise from their commit. Offsets of subscribed topics are kept.
    pub(super) fn expire(&mut self) {
        if !self.exists() || !self.ctx.can_write() {
            return;
        }
        let _written = self.forget(&self.of_deleted_topics());
        let group = &self.classic;
        let is_empty = self.is_empty();
        let is_stable = group.state == State::Stable && self.is_consumer_type();
        if self.consumer.is_none() && !is_empty && !is_stable {
            return;
        }
        let emptied = (is_empty && group.protocol_type.is_some()).then_some(group.since);
        let retention = Duration::from_secs(60) * self.config.offsets_retention_minutes;
        let is_expired = |(partition, commit): &(&Partition, &Commit)| {
            emptied.unwrap_or(commit.timestamp).saturating_add(retention) <= self.now.wall
                && self.offsets.pending.values().all(|staged| !staged.contains_key(*partition))
                && !self.is_subscribed(&partition.0)
        };
        let expired = self
            .offsets
            .committed
            .iter()
            .filter(is_expired)
            .map(|(it, _)| it.clone())
            .collect_tree();
        let _written = self.forget(&expired);
        if is_empty && self.offsets == Offsets::default() && self.classic.pending.is_empty() {
            let _written = self.write();
            self.remove_group();
        }
    }
}
