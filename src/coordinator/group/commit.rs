//! OffsetCommit and TxnOffsetCommit.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::deadlines::Timer;
use super::groups::{Groups, Kind};
use super::record::{OffsetValue, Partitions, Record};
use super::response::Producer;
use super::{Author, Step};
use crate::collections::CollectTree as _;
use crate::coordinator::{ClientRequest, Requester};
use crate::defect::Defect;
use crate::error::ErrorCode;
use crate::ids::{TopicId, TopicName, TopicRef};
use crate::message::commit::{
    CommittedPartition, Committer, OffsetCommitRequest, OffsetCommitResponse,
    TxnOffsetCommitRequest, TxnOffsetCommitResponse,
};
use crate::message::{Request, Response};
use crate::metadata::Image;

/// The requested partitions, each with its error code.
type Outcomes = Vec<(TopicRef, i32, ErrorCode)>;

impl Groups {
    pub(super) fn offsets_request(
        &mut self,
        step: &mut Step<'_>,
        to: Requester,
        request: &Arc<Request>,
    ) -> bool {
        let call = &ClientRequest { to, request };
        if let Request::OffsetCommit(commit) = &**request {
            self.offset_commit(step, call, commit);
        } else if let Request::TxnOffsetCommit(commit) = &**request {
            self.txn_offset_commit(step, call, commit);
        } else if let Request::OffsetDelete(delete) = &**request {
            self.offset_delete(step, call, delete);
        } else if let Request::DeleteGroups(delete) = &**request {
            self.delete_groups(step, call, delete);
        } else {
            return false;
        }
        true
    }

    fn offset_commit(
        &mut self,
        step: &mut Step<'_>,
        call: &ClientRequest<'_>,
        commit: &OffsetCommitRequest,
    ) {
        let by = &commit.committer;
        // KAFKA-2555: a member that has lost its partitions must not commit offsets for them. The
        // defect ignores this.
        let allowed = if step.ctx.defects.has(Defect::CommitNoGenerationCheck) {
            Ok(())
        } else {
            self.check_commit(by, false, || found(step.ctx.image, &commit.partitions))
        };
        if let Err(error) = allowed {
            return step.refuse(call.to, call.request, error);
        }
        self.renew_session(step, &by.group, &by.member);
        match self.store(step, by, None, &commit.partitions) {
            Ok((end, partitions)) => {
                let response = Response::OffsetCommit(OffsetCommitResponse { partitions });
                step.reply_at(end, call, response);
            }
            Err(error) => step.refuse(call.to, call.request, error),
        }
    }

    /// Handles TxnOffsetCommit. The broker has already added or verified the group's partition in
    /// the producer's transaction.
    fn txn_offset_commit(
        &mut self,
        step: &mut Step<'_>,
        call: &ClientRequest<'_>,
        commit: &TxnOffsetCommitRequest,
    ) {
        let by = &commit.committer;
        // KIP-447: a consumer that has lost its partitions must not commit offsets for them, even
        // if its producer is not fenced. The defect ignores this.
        let allowed = if step.ctx.defects.has(Defect::TxnCommitNoFencing) {
            Ok(())
        } else {
            self.check_commit(by, true, || found(step.ctx.image, &commit.partitions))
        };
        if let Err(error) = allowed {
            // TxnOffsetCommit has no error codes for a stale member epoch or a missing group.
            let new = matches!(error, ErrorCode::StaleMemberEpoch | ErrorCode::GroupIdNotFound);
            let error = if new { ErrorCode::IllegalGeneration } else { error };
            return step.refuse(call.to, call.request, error);
        }
        // The member's session is not renewed, because the request comes from the producer.
        let producer = (commit.producer_id, commit.producer_epoch);
        match self.store(step, by, Some(producer), &commit.partitions) {
            Ok((end, partitions)) => {
                let response = Response::TxnOffsetCommit(TxnOffsetCommitResponse { partitions });
                step.reply_at(end, call, response);
            }
            Err(error) => step.refuse(call.to, call.request, error),
        }
    }

    pub(super) fn check_commit(
        &self,
        by: &Committer,
        transactional: bool,
        partitions: impl FnOnce() -> Partitions,
    ) -> Result<(), ErrorCode> {
        match self.get(&by.group) {
            Some(group) => group.check_commit(by, transactional, partitions),
            // A commit without a generation is allowed for a group without members.
            None if by.generation < 0 => Ok(()),
            None => Err(ErrorCode::GroupIdNotFound),
        }
    }

    /// Appends the offsets of the partitions that exist. Returns the high watermark that the
    /// response must wait for, and each partition's error code.
    fn store(
        &mut self,
        step: &mut Step<'_>,
        by: &Committer,
        producer: Option<Producer>,
        partitions: &[CommittedPartition],
    ) -> Result<(crate::ids::Offset, Outcomes), ErrorCode> {
        let mut records = Vec::new();
        let mut outcomes = Vec::new();
        for entry in partitions {
            let error = match offset_record(step, by, entry) {
                Ok(record) => {
                    records.push(record);
                    ErrorCode::None
                }
                Err(error) => error,
            };
            outcomes.push((entry.topic.clone(), entry.partition, error));
        }
        if records.is_empty() {
            return Ok((step.log.high_watermark(), outcomes));
        }
        let author = Author { member: by.member.clone(), generation: by.generation };
        Ok((self.append(step, &author, producer, records)?, outcomes))
    }

    /// Renews the session of a classic group's member. In a consumer group (KIP-848), only
    /// heartbeats renew a session.
    pub(super) fn renew_session(&self, step: &mut Step<'_>, group: &Arc<str>, member: &Arc<str>) {
        let kind = self.get(group).map(|group| &group.kind);
        let Some(Kind::Classic(classic)) = kind else { return };
        if let Some(known) = classic.members.get(member) {
            let at = step.now() + known.session_timeout;
            step.deadlines.set(Timer::Session(group.clone(), member.clone()), at);
        }
    }
}

fn offset_record(
    step: &Step<'_>,
    by: &Committer,
    entry: &CommittedPartition,
) -> Result<Record, ErrorCode> {
    let (topic_id, topic) = existing(step.ctx.image, &entry.topic, entry.partition)?;
    let metadata = entry.metadata.clone().unwrap_or_default();
    let limit = usize::try_from(step.ctx.config.offset_metadata_max_bytes);
    if limit.is_ok_and(|limit| metadata.len() > limit) {
        return Err(ErrorCode::OffsetMetadataTooLarge);
    }
    let value = OffsetValue {
        topic_id,
        offset: entry.offset,
        leader_epoch: entry.leader_epoch,
        metadata,
        timestamp: step.ctx.now.wall,
    };
    let group = by.group.clone();
    let partition = entry.partition;
    Ok(Record::Offset { group, topic, partition, value: Some(value) })
}

/// Returns the requested partitions that exist.
fn found(image: &Image, partitions: &[CommittedPartition]) -> Partitions {
    let found = partitions.iter().filter_map(|entry| {
        let (topic, _) = existing(image, &entry.topic, entry.partition).ok()?;
        Some((topic, entry.partition))
    });
    found.collect_tree()
}

/// Returns the id and name of the topic, if it exists and has this partition.
pub(super) fn existing(
    image: &Image,
    topic: &TopicRef,
    partition: i32,
) -> Result<(TopicId, TopicName), ErrorCode> {
    let (id, unknown) = match topic {
        TopicRef::Name(name) => (image.names.get(name), ErrorCode::UnknownTopicOrPartition),
        TopicRef::Id(id) => (Some(id), ErrorCode::UnknownTopicId),
    };
    let (id, found) = id.and_then(|id| image.topics.get_key_value(id)).ok_or(unknown)?;
    let exists = usize::try_from(partition).is_ok_and(|index| index < found.partitions.len());
    if exists { Ok((*id, found.name.clone())) } else { Err(ErrorCode::UnknownTopicOrPartition) }
}
