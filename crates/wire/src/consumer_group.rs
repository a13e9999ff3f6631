//! KIP-848's group protocol: ConsumerGroupHeartbeat (68) and ConsumerGroupDescribe (69).

use kafka_protocol::messages as wire;
use kafka_protocol::protocol::StrBytes;
use seedlog::error::ErrorCode;
use seedlog::ids::{TopicId, TopicName};
use seedlog::message::consumer_group::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse, DescribedConsumerGroup, DescribedConsumerMember,
    TopicPartitions,
};
use seedlog::time::Duration;

use super::convert::{Extras, ON_GROUP, Wire, fields, tuple};
use super::shape::{I8, I32, I32S, Shape, TEXT, TEXTS, UUID, list, since};

pub const CONSUMER_GROUP_HEARTBEAT: Shape =
    &[TEXT, TEXT, I32, TEXT, TEXT, I32, TEXTS, since(1, TEXT), TEXT, list(&[UUID, I32S])];
fields!(ConsumerGroupHeartbeatRequest = wire::ConsumerGroupHeartbeatRequest {
    group = group_id, member = member_id, member_epoch = member_epoch, instance = instance_id,
    rack = rack_id, rebalance_timeout = rebalance_timeout_ms,
    subscribed_topics = subscribed_topic_names, subscribed_regex = subscribed_topic_regex [1],
    assignor = server_assignor, owned = topic_partitions,
} core |_version| {
    // Filled in later, from the request header and the connection.
    client_id: "".into(),
    client_host: "".into(),
});
impl Wire<i32> for Option<Duration> {
    fn to_wire(&self, version: i16) -> i32 {
        self.map_or(-1, |time| time.to_wire(version))
    }
    fn from_wire(wire: i32, _version: i16) -> Self {
        u64::try_from(wire).ok().map(Duration::from_millis)
    }
}
fields!(ConsumerGroupHeartbeatResponse = wire::ConsumerGroupHeartbeatResponse {
    error = error_code, message = error_message, member = member_id, member_epoch = member_epoch,
    heartbeat_interval = heartbeat_interval_ms, assignment = assignment,
} then |out, _version| {
    let known = ERROR_MESSAGES.iter().find(|(error, _)| error.code() == out.error_code);
    let text = known.map(|(_, text)| StrBytes::from_static_str(text));
    out.error_message = out.error_message.take().or(text);
});

/// The default error messages, which clients show to users.
const ERROR_MESSAGES: [(ErrorCode, &str); 9] = [
    (ErrorCode::InvalidRequest, "The heartbeat has missing or conflicting fields."),
    (ErrorCode::UnknownMemberId, "The group has no such member."),
    (ErrorCode::FencedMemberEpoch, "The member epoch is fenced. Rejoin the group."),
    (ErrorCode::UnreleasedInstanceId, "Another member has this group.instance.id."),
    (ErrorCode::FencedInstanceId, "Another member took over this group.instance.id."),
    (ErrorCode::UnsupportedAssignor, "The assignors are uniform and range."),
    (ErrorCode::GroupIdNotFound, "The group does not exist or is not a consumer group."),
    (ErrorCode::GroupMaxSizeReached, "The group is full (group.consumer.max.size)."),
    (ErrorCode::InvalidRegularExpression, "The subscription pattern is not valid RE2 syntax."),
];

pub const CONSUMER_GROUP_DESCRIBE: Shape = &[TEXTS, I8];
fields!(ConsumerGroupDescribeRequest = wire::ConsumerGroupDescribeRequest {
    groups = group_ids,
} extras |wire| {
    Extras { cluster: false, each: wire.include_authorized_operations, ..Extras::default() }
});
fields!(ConsumerGroupDescribeResponse = wire::ConsumerGroupDescribeResponse {
    groups = groups,
} fills |out, extras| {
    for group in out.groups.iter_mut().filter(|group| extras.each && group.error_code == 0) {
        group.authorized_operations = ON_GROUP;
    }
});
fields!(DescribedConsumerGroup = wire::consumer_group_describe_response::DescribedGroup {
    group = group_id, error = error_code, state = group_state, group_epoch = group_epoch,
    assignment_epoch = assignment_epoch, assignor = assignor_name, members = members,
});
fields!(DescribedConsumerMember = wire::consumer_group_describe_response::Member {
    member = member_id, instance = instance_id, client_id = client_id, client_host = client_host,
    member_epoch = member_epoch, subscribed_topics = subscribed_topic_names,
    subscribed_regex = subscribed_topic_regex, is_classic = member_type, assignment = assignment,
    target = target_assignment,
});

/// KIP-1099: the member type, where 0 is the classic protocol.
impl Wire<i8> for bool {
    fn to_wire(&self, version: i16) -> i8 {
        if version >= 1 { i8::from(!*self) } else { -1 }
    }
    fn from_wire(wire: i8, _version: i16) -> Self {
        wire == 0
    }
}

macro_rules! assignment {
    ($($core:ty = $wire:path;)*) => {$(
        impl Wire<$wire> for $core {
            fn to_wire(&self, version: i16) -> $wire {
                <$wire>::default().with_topic_partitions(self.to_wire(version))
            }
            fn from_wire(wire: $wire, version: i16) -> Self {
                Wire::from_wire(wire.topic_partitions, version)
            }
        }
    )*};
}
assignment! {
    TopicPartitions = wire::consumer_group_heartbeat_response::Assignment;
    Vec<(TopicId, TopicName, Vec<i32>)> = wire::consumer_group_describe_response::Assignment;
}
tuple! {
    (TopicId, Vec<i32>) = wire::consumer_group_heartbeat_request::TopicPartitions {
        0 = topic_id, 1 = partitions,
    };
    (TopicId, Vec<i32>) = wire::consumer_group_heartbeat_response::TopicPartitions {
        0 = topic_id, 1 = partitions,
    };
    (TopicId, TopicName, Vec<i32>) = wire::consumer_group_describe_response::TopicPartitions {
        0 = topic_id, 1 = topic_name, 2 = partitions,
    };
}
