mod classic;
mod consumer;
mod failover;
mod offsets;
pub(crate) mod rig;
mod rules;
mod table;

use alloc::sync::Arc;
use alloc::vec::Vec;

use self::rig::Rig;
use crate::defect::{Defect, Defects};
use crate::error::ErrorCode;
use crate::ids::{LeaderEpoch, Offset, TopicName, TopicRef};
use crate::message::commit::{
    CommittedPartition, Committer, OffsetCommitRequest, OffsetDeleteRequest, OffsetFetchGroup,
    OffsetFetchRequest, TxnOffsetCommitRequest,
};
use crate::message::transaction::TransactionVersion;
use crate::message::{Request, Response};
use crate::time::Duration;

const GROUP: &str = "g";

/// Returns a committer that is not a group member.
fn non_member() -> Committer {
    Committer { group: GROUP.into(), member: Arc::default(), instance: None, generation: -1 }
}

fn member(member: &Arc<str>, generation: i32) -> Committer {
    Committer { group: GROUP.into(), member: member.clone(), instance: None, generation }
}

fn orders(offset: i64) -> CommittedPartition {
    CommittedPartition {
        topic: TopicRef::Name("orders".into()),
        partition: 0,
        offset: Offset(offset),
        leader_epoch: LeaderEpoch(3),
        metadata: Some("m".into()),
    }
}

fn commit(committer: Committer, offset: i64) -> Request {
    let partitions = alloc::vec![orders(offset)];
    Request::OffsetCommit(OffsetCommitRequest { committer, partitions })
}

/// Returns a group without members that has committed this offset.
fn with_offset(offset: i64) -> Rig {
    let mut rig = Rig::new();
    rig.settle(commit(non_member(), offset));
    rig
}

fn stage(committer: Committer, offset: i64) -> Request {
    Request::TxnOffsetCommit(TxnOffsetCommitRequest {
        transactional_id: "t".into(),
        producer_id: rig::PRODUCER.0,
        producer_epoch: rig::PRODUCER.1,
        committer,
        partitions: alloc::vec![orders(offset)],
        version: TransactionVersion::V2,
    })
}

fn delete_offset(topic: &str) -> Request {
    let partitions = alloc::vec![(TopicName::from(topic), 0)];
    Request::OffsetDelete(OffsetDeleteRequest { group: GROUP.into(), partitions })
}

fn fetch(require_stable: bool) -> Request {
    let partitions = Some(alloc::vec![(TopicRef::Name("orders".into()), 0)]);
    let groups = alloc::vec![OffsetFetchGroup { group: GROUP.into(), member: None, partitions }];
    Request::OffsetFetch(OffsetFetchRequest { groups, require_stable })
}

/// Returns the first error code in a response.
fn error(response: &Response) -> ErrorCode {
    if let Response::OffsetCommit(response) = response {
        return response.partitions[0].2;
    }
    if let Response::TxnOffsetCommit(response) = response {
        return response.partitions[0].2;
    }
    if let Response::JoinGroup(response) = response {
        return response.error;
    }
    if let Response::SyncGroup(response) = response {
        return response.error;
    }
    if let Response::Heartbeat(response) = response {
        return response.error;
    }
    if let Response::LeaveGroup(response) = response {
        return response.members[0].1;
    }
    if let Response::DeleteGroups(response) = response {
        return response.groups[0].1;
    }
    if let Response::OffsetDelete(response) = response {
        let first = response.partitions.first().map(|(_, _, error)| *error);
        return first.filter(|_| response.error.is_ok()).unwrap_or(response.error);
    }
    panic!("no error code in {response:?}")
}

/// Returns the offset of `orders-0`, or the error code.
fn offset_of(response: &Response) -> Result<i64, ErrorCode> {
    let Response::OffsetFetch(response) = response else { panic!("{response:?}") };
    let group = &response.groups[0];
    if !group.error.is_ok() {
        return Err(group.error);
    }
    let partition = &group.partitions[0];
    if partition.error.is_ok() { Ok(partition.offset.0) } else { Err(partition.error) }
}
