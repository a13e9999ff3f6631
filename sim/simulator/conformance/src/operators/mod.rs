//! Conformance check D8: the controller executes valid admin requests and rejects invalid ones.

mod configs;
mod fuzzed;
mod replicas;
mod topics;

use seedlog::error::ErrorCode;
use seedlog::ids::{NodeId, PartitionId, TopicName};
use seedlog::message::admin::ConfigResource;
use seedlog::message::{Request, Response};
use seedlog::metadata::{Image, PartitionImage};

pub use self::configs::{MIN_ISR, min_isr_of};
pub use self::fuzzed::Fuzzer;
pub use self::replicas::reassignments;
pub use self::topics::describes_new_topics;
use super::context::{CheckContext, Step};

/// The expected error for each part of a request.
#[derive(Clone, Debug)]
pub struct Errors(Vec<ErrorCode>);

impl Errors {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other responses do not belong to admin requests"
    )]
    pub fn matches_response(&self, response: &Response) -> bool {
        let reply: Vec<ErrorCode> = match response {
            Response::CreateTopics(it) => it.topics.iter().map(|it| it.error).collect(),
            Response::DeleteTopics(it) => it.topics.iter().map(|it| it.error).collect(),
            Response::CreatePartitions(it) => it.topics.iter().map(|it| it.1).collect(),
            Response::IncrementalAlterConfigs(it) => it.resources.iter().map(|it| it.1).collect(),
            Response::AlterPartitionReassignments(it) => {
                it.partitions.iter().map(|it| it.2).collect()
            }
            Response::ElectLeaders(it) => it.partitions.iter().map(|it| it.2).collect(),
            Response::DescribeQuorum(it) => vec![it.error],
            _ => return false,
        };
        reply == self.0
    }
}

/// The metadata before and after a request.
#[derive(Clone, Copy)]
struct AdminChange<'a> {
    old: &'a Image,
    new: &'a Image,
    step: &'a Step<'a>,
}

/// One part of a request: its resource, and either its expected error or whether the metadata
/// matches the request.
struct Part {
    resource: ConfigResource,
    outcome: Result<bool, ErrorCode>,
}

impl Part {
    fn of(topic: &TopicName, outcome: Result<bool, ErrorCode>) -> Self {
        Part { resource: ConfigResource::Topic(topic.clone()), outcome }
    }
}

/// Checks the changes made for a request, and returns the expected errors. Returns `None` if the
/// request's parts affect each other.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other requests are not admin requests")]
pub fn judge(
    request: &Request,
    old: &Image,
    new: &Image,
    step: &Step<'_>,
    cx: &mut CheckContext<'_>,
) -> Option<Errors> {
    let order = AdminChange { old, new, step };
    let (parts, validate_only) = match request {
        Request::CreateTopics(it) => (order.create(&it.topics)?, it.validate_only),
        Request::DeleteTopics(it) => (order.delete(&it.topics), false),
        Request::CreatePartitions(it) => (order.grow(&it.topics), it.validate_only),
        Request::AlterPartitionReassignments(it) => (order.reassign(it)?, false),
        Request::ElectLeaders(it) => (order.elect(it)?, false),
        Request::IncrementalAlterConfigs(it) => (order.configure(it)?, it.validate_only),
        Request::DescribeQuorum(_) => return Some(Errors(vec![ErrorCode::None])),
        _ => return None,
    };
    let is_done = validate_only || parts.iter().all(|part| part.outcome != Ok(false));
    rule!(cx, JustController, is_done, "did not execute {request:?}");
    let may_change = |resource: &ConfigResource| {
        !validate_only
            && parts.iter().any(|part| part.outcome.is_ok() && part.resource == *resource)
    };
    let has_same_settings =
        |resource| may_change(resource) || old.configs.get(resource) == new.configs.get(resource);
    let has_same_partitions = |topic: &TopicName| {
        may_change(&ConfigResource::Topic(topic.clone()))
            || may_change(&ConfigResource::Broker(None))
            || partitions(old, topic).eq(partitions(new, topic))
    };
    let stays = old.configs.keys().chain(new.configs.keys()).all(has_same_settings)
        && old.names.keys().chain(new.names.keys()).all(has_same_partitions);
    rule!(cx, JustController, stays, "changed unrelated metadata for {request:?}");
    Some(Errors(parts.iter().map(|part| part.outcome.err().unwrap_or_default()).collect()))
}

fn require(holds: bool, error: ErrorCode) -> Result<(), ErrorCode> {
    if holds { Ok(()) } else { Err(error) }
}

/// Fails unless exactly one item matches, because a request must not name a resource twice.
fn only_one<T>(all: &[T], is_same: impl Fn(&T) -> bool) -> Result<(), ErrorCode> {
    require(all.iter().filter(|it| is_same(it)).count() == 1, ErrorCode::InvalidRequest)
}

fn partitions<'a>(
    image: &'a Image,
    topic: &TopicName,
) -> impl Iterator<Item = &'a PartitionImage> + use<'a> {
    let topic = image.names.get(topic).and_then(|id| image.topics.get(id));
    topic.into_iter().flat_map(|topic| &topic.partitions).map(|it| &**it)
}

fn partition<'a>(
    image: &'a Image,
    topic: &TopicName,
    partition: i32,
) -> Option<&'a PartitionImage> {
    image.partition(PartitionId { topic: *image.names.get(topic)?, partition }).map(|it| &**it)
}

fn are_replicas(nodes: &[NodeId], image: &Image) -> bool {
    !nodes.is_empty()
        && image.brokers.keys().filter(|node| nodes.contains(node)).count() == nodes.len()
}
