//! The messages of consumer groups.

use seedlog::message::consumer_group::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse, DescribedConsumerGroup, DescribedConsumerMember,
};
use seedlog::message::coordinator::{
    CoordinatorKind, FindCoordinatorRequest, FindCoordinatorResponse, FoundCoordinator,
};
use seedlog::message::group::{
    DeleteGroupsRequest, DeleteGroupsResponse, DescribeGroupsRequest, DescribeGroupsResponse,
    DescribedGroup, DescribedMember, HeartbeatRequest, HeartbeatResponse, JoinGroupRequest,
    JoinGroupResponse, JoinedMember, LeaveGroupRequest, LeaveGroupResponse, LeavingMember,
    ListGroupsRequest, ListGroupsResponse, ListedGroup, SyncGroupRequest, SyncGroupResponse,
};

use super::{enums, structs};

enums! {
    CoordinatorKind { 0 Group, 1 Transaction }
}

structs! {
    FindCoordinatorRequest { kind, keys }
    FindCoordinatorResponse { coordinators }
    FoundCoordinator { key, error, node, endpoint }

    JoinGroupRequest {
        group, member, instance, client_id, client_host, session_timeout, rebalance_timeout,
        protocol_type, protocols, knows_member_id_required,
    }
    JoinGroupResponse {
        error, generation, protocol_type, protocol, leader, skip_assignment, member, members,
    }
    JoinedMember { member, instance, subscription }
    SyncGroupRequest {
        group, generation, member, instance, protocol_type, protocol, assignments,
    }
    SyncGroupResponse { error, protocol_type, protocol, assignment }
    HeartbeatRequest { group, generation, member, instance }
    HeartbeatResponse { error }
    LeaveGroupRequest { group, members }
    LeavingMember { member, instance }
    LeaveGroupResponse { error, members }
    DescribeGroupsRequest { groups }
    DescribeGroupsResponse { groups }
    DescribedGroup { group, error, state, protocol_type, protocol, members }
    DescribedMember { member, instance, client_id, client_host, subscription, assignment }
    ListGroupsRequest { states, types }
    ListGroupsResponse { error, groups }
    ListedGroup { group, protocol_type, state, kind }
    DeleteGroupsRequest { groups }
    DeleteGroupsResponse { groups }

    ConsumerGroupHeartbeatRequest {
        group, member, member_epoch, instance, rack, client_id, client_host, rebalance_timeout,
        subscribed_topics, subscribed_regex, assignor, owned,
    }
    ConsumerGroupHeartbeatResponse {
        error, message, member, member_epoch, heartbeat_interval, assignment,
    }
    ConsumerGroupDescribeRequest { groups }
    ConsumerGroupDescribeResponse { groups }
    DescribedConsumerGroup {
        group, error, state, group_epoch, assignment_epoch, assignor, members,
    }
    DescribedConsumerMember {
        member, instance, client_id, client_host, member_epoch, subscribed_topics,
        subscribed_regex, is_classic, assignment, target,
    }
}
