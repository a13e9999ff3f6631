//! The classic group protocol: JoinGroup (11), Heartbeat (12), LeaveGroup (13) and SyncGroup (14).
//! Also the group admin APIs: DescribeGroups (15), ListGroups (16) and DeleteGroups (42).

use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;

use crate::error::ErrorCode;
use crate::time::Duration;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct JoinGroupRequest {
    pub group: Arc<str>,
    /// Empty for a member that has no id yet.
    pub member: Arc<str>,
    /// The `group.instance.id` of a static member (KIP-345).
    pub instance: Option<Arc<str>>,
    /// The `client.id`. Informational only.
    pub client_id: Arc<str>,
    /// The client's address, or empty if the driver does not provide it. Informational only.
    pub client_host: Arc<str>,
    pub session_timeout: Duration,
    pub rebalance_timeout: Duration,
    /// `consumer` for consumers.
    pub protocol_type: Arc<str>,
    /// Names of assignors with the member's subscription for each, in order of preference.
    pub protocols: Vec<(Arc<str>, Bytes)>,
    /// Whether the client supports `MEMBER_ID_REQUIRED` (KIP-394, API version 4 and later). If so,
    /// a new member first receives its id and then joins with it in a second request.
    pub knows_member_id_required: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct JoinGroupResponse {
    pub error: ErrorCode,
    /// -1 on error.
    pub generation: i32,
    pub protocol_type: Option<Arc<str>>,
    /// The selected assignor, which all members support.
    pub protocol: Option<Arc<str>>,
    /// The id of the member that computes the assignment.
    pub leader: Arc<str>,
    /// Whether the previous assignment remains valid, so the leader must not compute one (KIP-814).
    pub skip_assignment: bool,
    /// The requesting member's id. With `MEMBER_ID_REQUIRED`, the id to rejoin with.
    pub member: Arc<str>,
    /// All members. Only the leader receives them.
    pub members: Vec<JoinedMember>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct JoinedMember {
    pub member: Arc<str>,
    pub instance: Option<Arc<str>>,
    /// The member's subscription for the selected assignor.
    pub subscription: Bytes,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SyncGroupRequest {
    pub group: Arc<str>,
    pub generation: i32,
    pub member: Arc<str>,
    pub instance: Option<Arc<str>>,
    /// `None` before version 5 of the API.
    pub protocol_type: Option<Arc<str>>,
    pub protocol: Option<Arc<str>>,
    /// The assignments of all members. Empty unless the leader sends the request.
    pub assignments: Vec<(Arc<str>, Bytes)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SyncGroupResponse {
    pub error: ErrorCode,
    pub protocol_type: Option<Arc<str>>,
    pub protocol: Option<Arc<str>>,
    /// The requesting member's assignment. Empty on error.
    pub assignment: Bytes,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct HeartbeatRequest {
    pub group: Arc<str>,
    pub generation: i32,
    pub member: Arc<str>,
    pub instance: Option<Arc<str>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct HeartbeatResponse {
    pub error: ErrorCode,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct LeaveGroupRequest {
    pub group: Arc<str>,
    pub members: Vec<LeavingMember>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct LeavingMember {
    /// Empty if an admin removes a static member by its instance id alone.
    pub member: Arc<str>,
    pub instance: Option<Arc<str>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct LeaveGroupResponse {
    pub error: ErrorCode,
    /// In request order.
    pub members: Vec<(LeavingMember, ErrorCode)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DescribeGroupsRequest {
    pub groups: Vec<Arc<str>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DescribeGroupsResponse {
    pub groups: Vec<DescribedGroup>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DescribedGroup {
    pub group: Arc<str>,
    /// GROUP_ID_NOT_FOUND for an unknown or KIP-848 group.
    pub error: ErrorCode,
    /// Kafka's name of the state: `Empty`, `PreparingRebalance`, `CompletingRebalance`, `Stable`,
    /// `Dead`.
    pub state: Arc<str>,
    pub protocol_type: Arc<str>,
    /// The selected assignor, if any.
    pub protocol: Arc<str>,
    pub members: Vec<DescribedMember>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DescribedMember {
    pub member: Arc<str>,
    pub instance: Option<Arc<str>>,
    pub client_id: Arc<str>,
    pub client_host: Arc<str>,
    pub subscription: Bytes,
    pub assignment: Bytes,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ListGroupsRequest {
    /// The states to list, by Kafka's names. Empty selects all.
    pub states: Vec<Arc<str>>,
    /// The group types to list: `classic` or `consumer`. Empty selects both.
    pub types: Vec<Arc<str>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ListGroupsResponse {
    pub error: ErrorCode,
    pub groups: Vec<ListedGroup>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ListedGroup {
    pub group: Arc<str>,
    pub protocol_type: Arc<str>,
    pub state: Arc<str>,
    /// `classic` or `consumer`.
    pub kind: Arc<str>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DeleteGroupsRequest {
    pub groups: Vec<Arc<str>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DeleteGroupsResponse {
    pub groups: Vec<(Arc<str>, ErrorCode)>,
}
