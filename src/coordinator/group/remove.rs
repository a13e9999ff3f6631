//! OffsetDelete and DeleteGroups.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::commit::existing;
use super::groups::{Group, Groups, Kind};
use super::offsets::Partition;
use super::record::Record;
use super::{Author, Step};
use crate::collections::CollectTree as _;
use crate::coordinator::ClientRequest;
use crate::error::ErrorCode;
use crate::ids::TopicRef;
use crate::message::Response;
use crate::message::commit::{OffsetDeleteRequest, OffsetDeleteResponse};
use crate::message::group::{DeleteGroupsRequest, DeleteGroupsResponse};

impl Groups {
    pub(super) fn offset_delete(
        &mut self,
        step: &mut Step<'_>,
        call: &ClientRequest<'_>,
        delete: &OffsetDeleteRequest,
    ) {
        let group = match self.get(&delete.group) {
            Some(group) if group.may_lose_offsets() => group,
            Some(_) => return step.refuse(call.to, call.request, ErrorCode::NonEmptyGroup),
            None => return step.refuse(call.to, call.request, ErrorCode::GroupIdNotFound),
        };
        let mut records = Vec::new();
        let mut partitions = Vec::new();
        for (topic, partition) in &delete.partitions {
            let named = TopicRef::Name(topic.clone());
            let error = if let Err(unknown) = existing(step.ctx.image, &named, *partition) {
                unknown
            } else if group.is_subscribed(topic) {
                ErrorCode::GroupSubscribedToTopic
            } else {
                let at = (topic.clone(), *partition);
                // A pending transactional offset also needs a tombstone, or the commit marker would
                // restore it.
                if group.offsets.knows(&at) {
                    records.push(tombstone(&delete.group, &at));
                }
                ErrorCode::None
            };
            partitions.push((topic.clone(), *partition, error));
        }
        let mut end = group.end;
        if !records.is_empty() {
            match self.append(step, &Author::none(), None, records) {
                Ok(appended) => end = appended,
                Err(error) => return step.refuse(call.to, call.request, error),
            }
        }
        let response = OffsetDeleteResponse { error: ErrorCode::None, partitions };
        step.reply_at(end, call, Response::OffsetDelete(response));
    }

    pub(super) fn delete_groups(
        &mut self,
        step: &mut Step<'_>,
        call: &ClientRequest<'_>,
        request: &DeleteGroupsRequest,
    ) {
        let delete = |name: &Arc<str>| (name.clone(), self.delete_group(step, name));
        let groups: Vec<_> = request.groups.iter().map(delete).collect();
        let response = Response::DeleteGroups(DeleteGroupsResponse { groups });
        step.reply_at(step.log.end(), call, response);
    }

    fn delete_group(&mut self, step: &mut Step<'_>, name: &Arc<str>) -> ErrorCode {
        let Some(group) = self.get(name) else { return ErrorCode::GroupIdNotFound };
        if !group.is_empty() {
            return ErrorCode::NonEmptyGroup;
        }
        let staged = group.offsets.pending.values().flat_map(|staged| staged.keys());
        let partitions: BTreeSet<_> = group.offsets.committed.keys().chain(staged).collect_tree();
        let mut records: Vec<_> =
            partitions.into_iter().map(|partition| tombstone(name, partition)).collect();
        records.extend(group_tombstones(name, group));
        match self.append(step, &Author::none(), None, records) {
            Ok(_) => ErrorCode::None,
            Err(error) => error,
        }
    }
}

impl Group {
    /// Returns whether individual offsets can be deleted, which requires knowing which topics are
    /// in use.
    fn may_lose_offsets(&self) -> bool {
        match &self.kind {
            Kind::Classic(classic) => self.is_empty() || classic.is_of_consumers(),
            Kind::Consumer(_) => true,
        }
    }
}

/// Returns the tombstone for a partition's offset.
pub(super) fn tombstone(group: &Arc<str>, (topic, partition): &Partition) -> Record {
    Record::Offset {
        group: group.clone(),
        topic: topic.clone(),
        partition: *partition,
        value: None,
    }
}

/// Returns the tombstones for an empty group. They must follow the tombstones for its offsets.
pub(super) fn group_tombstones(name: &Arc<str>, group: &Group) -> Vec<Record> {
    match &group.kind {
        Kind::Classic(_) => alloc::vec![Record::Classic { group: name.clone(), value: None }],
        Kind::Consumer(consumer) => consumer.tombstones(name),
    }
}
