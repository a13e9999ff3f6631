//! The requests with which named faults act on a group or a transactional ID.

use std::sync::Arc;

use seedlog::error::ErrorCode;
use seedlog::ids::{ProducerEpoch, ProducerId};
use seedlog::message::group::{LeaveGroupRequest, LeavingMember};
use seedlog::message::produce::InitProducerIdRequest;
use seedlog::message::{Api, Request};
use seedlog::time::Duration;

/// The member that joins and leaves a group to start a rebalance.
const TEMPORARY_MEMBER: &str = "sim-rebalance";

/// The errors after which a request to a coordinator is sent again.
pub const COORDINATOR_NOT_READY: [ErrorCode; 4] = [
    ErrorCode::NotCoordinator,
    ErrorCode::CoordinatorNotAvailable,
    ErrorCode::CoordinatorLoadInProgress,
    ErrorCode::ConcurrentTransactions,
];

/// Removes a member from a group.
#[must_use]
pub fn leave(group: &Arc<str>, member: &str, instance: Option<&str>) -> Request {
    let members = vec![LeavingMember { member: member.into(), instance: instance.map(Into::into) }];
    Request::LeaveGroup(LeaveGroupRequest { group: Arc::clone(group), members })
}

/// Gets a producer ID. With a transactional ID, this aborts its transaction and fences its owner.
#[must_use]
pub const fn init_producer(transactional_id: Option<Arc<str>>) -> Request {
    Request::InitProducerId(InitProducerIdRequest {
        transactional_id,
        transaction_timeout: Duration::from_secs(1),
        producer_id: ProducerId::NONE,
        producer_epoch: ProducerEpoch::NONE,
    })
}

/// Another member joins a group and leaves it.
#[non_exhaustive]
pub struct Rebalance {
    /// A JoinGroup gets its response only when the other members have joined again.
    pub join: Request,
    pub leave: Request,
    /// What Kafka responds to a commit during the rebalance.
    pub error: ErrorCode,
}

impl Rebalance {
    /// `join` is the request with which a real member joined.
    #[must_use]
    pub fn new(group: &Arc<str>, mut join: Request, commit: Api) -> Rebalance {
        let mut error = ErrorCode::StaleMemberEpoch;
        let mut leave_request = leave(group, TEMPORARY_MEMBER, None);
        if let Request::JoinGroup(classic) = &mut join {
            classic.member = "".into();
            classic.instance = Some(TEMPORARY_MEMBER.into());
            leave_request = leave(group, "", Some(TEMPORARY_MEMBER));
            error = ErrorCode::RebalanceInProgress;
        } else if let Request::ConsumerGroupHeartbeat(heartbeat) = &mut join {
            heartbeat.member = TEMPORARY_MEMBER.into();
            heartbeat.instance = None;
        }
        if commit == Api::TxnOffsetCommit {
            error = ErrorCode::IllegalGeneration;
        }
        Rebalance { join, leave: leave_request, error }
    }
}
