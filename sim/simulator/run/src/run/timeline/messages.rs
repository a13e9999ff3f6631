//! Describes requests and responses that change state, arrive late or fail.

use seedlog::ids::{NodeId, Offset};
use seedlog::message::commit::{CommittedPartition, Committer};
use seedlog::message::fetch::{FetchRequest, FetchedPartition, Isolation};
use seedlog::message::partition::AlterPartition;
use seedlog::message::store::{Apply, Fence, StoreRequest};
use seedlog::message::{Records, Request, Response};
use seedlog::record::BatchHeader;
use seedlog_cluster::cluster::Cluster;
use seedlog_invariants::RecordId;

use super::description::{
    Description, Detail, Entity, Extent, Shape, Weight, decision, list, nodes, partition,
};
use super::logs::content;
use crate::run::response_error::refused;

/// What a request does for one partition, group or transaction.
pub struct Purpose {
    entity: Entity,
    /// The phrase that follows the words "a request".
    pub text: String,
    detail: Option<Detail>,
    /// Whether the text identifies a batch, so that only a retry has the same text.
    pub is_unique_write: bool,
}

impl Purpose {
    fn new(entity: Entity, text: String) -> Purpose {
        Purpose { entity, text, detail: None, is_unique_write: false }
    }

    pub fn describe(self, weight: Weight, prefix: &str) -> Description {
        self.entity.describe(weight, format!("{prefix} {}", self.text)).with_detail(self.detail)
    }
}

pub fn purposes(request: &Request, cluster: &Cluster) -> Vec<Purpose> {
    if let Request::Produce(produce) = request {
        let parts = produce.partitions.iter().filter_map(|requested| {
            let part = partition(&requested.topic, requested.partition);
            let batch = requested.records.chunks().first()?;
            let (content, detail) = content(&BatchHeader::parse(batch).ok()?, batch);
            let is_unique_write = detail.is_some() || RecordId::in_batch(batch).next().is_some();
            let text = format!("to write {content} to {part}");
            Some(Purpose { entity: Entity::Records(part), text, detail, is_unique_write })
        });
        parts.collect()
    } else if let Request::Fetch(FetchRequest { replica: Some(_), partitions, .. }) = request {
        let parts = partitions.iter().map(|requested| {
            let part = partition(&requested.topic, requested.partition);
            let offset = requested.fetch_offset;
            let epoch = requested.current_leader_epoch;
            let text = format!("to fetch {part} from offset {offset} in leader epoch {epoch}");
            Purpose::new(Entity::Replicas(part), text)
        });
        parts.collect()
    } else if let Request::AlterPartition(alter) = request {
        let parts = alter.partitions.iter().map(|AlterPartition { partition, new_isr, .. }| {
            let isr: Vec<NodeId> = new_isr.iter().map(|(node, _)| *node).collect();
            let text = format!("to set the ISR of {partition} to {}", nodes(&isr, cluster));
            Purpose::new(Entity::Replicas(partition.to_string()), text)
        });
        parts.collect()
    } else if let Request::WriteTxnMarkers(write) = request {
        let markers = write.markers.iter().flat_map(|marker| {
            marker.partitions.iter().map(move |(topic, number)| {
                let part = partition(topic, *number);
                let kind = decision(marker.commit);
                let epoch = marker.producer_epoch;
                let of = marker.coordinator_epoch;
                let epochs = format!("producer epoch {epoch}, coordinator epoch {of}");
                let text = format!("to mark the {kind} in {part} ({epochs})");
                Purpose::new(Entity::Records(part.clone()), text)
            })
        });
        markers.collect()
    } else {
        purpose(request).into_iter().collect()
    }
}

fn purpose(request: &Request) -> Option<Purpose> {
    Some(if let Request::EndTxn(end) = request {
        let kind = decision(end.commit);
        let epoch = end.producer_epoch;
        let text = format!("to {kind} its transaction (epoch {epoch})");
        Purpose::new(Entity::Transaction(end.transactional_id.to_string()), text)
    } else if let Request::InitProducerId(init) = request {
        let id = init.transactional_id.as_ref()?;
        let text = format!("to initialize the transactional ID {id}");
        Purpose::new(Entity::Transaction(id.to_string()), text)
    } else if let Request::OffsetCommit(commit) = request {
        offsets(&commit.committer, &commit.partitions, "")
    } else if let Request::TxnOffsetCommit(commit) = request {
        offsets(&commit.committer, &commit.partitions, " with its transaction")
    } else if let Request::Store(request) = request {
        Purpose::new(Entity::Store, stored(request)?)
    } else if let Request::BrokerRegistration(_) = request {
        Purpose::new(Entity::Brokers, "to register".into())
    } else {
        return None;
    })
}

fn stored(request: &StoreRequest) -> Option<String> {
    let token = |fence: &Option<Fence>| {
        fence.as_ref().map_or("no fencing token".into(), |it| format!("fencing token {}", it.token))
    };
    Some(match request {
        StoreRequest::Get { key } => format!("to read {key}"),
        StoreRequest::Put { request, key, value, fence, .. } => {
            format!("to set {key} to {value} for request {request} ({})", token(fence))
        }
        StoreRequest::Apply(Apply { request, once, fence, .. }) => {
            let once = once
                .as_ref()
                .map_or("no idempotency key".into(), |key| format!("idempotency key {key}"));
            format!("to apply request {request} ({once}, {})", token(fence))
        }
        StoreRequest::Claim { fences } => {
            let all = fences.iter().map(|it| format!("token {} for {}", it.token, it.scope));
            format!("to fence others with {}", list(all, "nothing"))
        }
        StoreRequest::Tokens { .. } => return None,
    })
}

fn offsets(by: &Committer, all: &[CommittedPartition], suffix: &str) -> Purpose {
    let all =
        all.iter().map(|it| format!("{} offset {}", partition(&it.topic, it.partition), it.offset));
    let text = format!("to commit {}{suffix} (generation {})", list(all, "nothing"), by.generation);
    Purpose::new(Entity::Group(by.group.to_string()), text)
}

/// Describes the sending of a request. Most requests are omitted because their effects are shown.
pub fn sent(request: &Request, cluster: &Cluster) -> Vec<Description> {
    let write = |all: &[CommittedPartition]| {
        Shape::Write(all.last().map(|it| Extent::GroupOffset(it.offset)))
    };
    let (peer, weight, shape) = if let Request::AlterPartition(_) = request {
        ("the controller ", Weight::Routine, Shape::Line)
    } else if let Request::OffsetCommit(commit) = request {
        ("", Weight::Routine, write(&commit.partitions))
    } else if let Request::TxnOffsetCommit(commit) = request {
        ("", Weight::Routine, write(&commit.partitions))
    } else if let Request::EndTxn(_) = request {
        ("", Weight::Routine, Shape::Line)
    } else if let Request::InitProducerId(_) = request {
        ("", Weight::Minor, Shape::Line)
    } else if let Request::Store(_) = request {
        ("the store ", Weight::Routine, Shape::Line)
    } else {
        return Vec::new();
    };
    let described =
        |it: Purpose| it.describe(weight, &format!("sends {peer}a request")).shaped(shape);
    purposes(request, cluster).into_iter().map(described).collect()
}

/// Describes the response to a request from `peer`.
pub fn responded(
    request: &Request,
    response: &Response,
    peer: &str,
    of: &Cluster,
) -> Vec<Description> {
    if let (Request::Fetch(fetch), Response::Fetch(response)) = (request, response) {
        response.partitions.iter().filter_map(|part| fetched(fetch, part, peer)).collect()
    } else if let Response::Produce(response) = response {
        let refused = response.partitions.iter().filter(|part| !part.error.is_ok());
        let described = refused.map(|refused| {
            let part = partition(&refused.topic, refused.partition);
            let text = format!("returns {} to {peer} for a write to {part}", refused.error);
            Entity::Records(part).describe(Weight::Routine, text)
        });
        described.collect()
    } else if let Some(error) = refused(response) {
        let prefix = format!("returns {error} to {peer} for the request");
        purposes(request, of).into_iter().map(|it| it.describe(Weight::Minor, &prefix)).collect()
    } else if let Response::OffsetFetch(response) = response {
        let groups = response.groups.iter().map(|group| {
            let offsets = group.partitions.iter().map(|it| {
                let part = partition(&it.topic, it.partition);
                match it.offset {
                    Offset::NONE => format!("none for {part}"),
                    offset => format!("{part} offset {offset}"),
                }
            });
            let text = format!(
                "returns the group's committed offsets to {peer}: {}",
                list(offsets, "none")
            );
            Entity::Group(group.group.to_string()).describe(Weight::Routine, text)
        });
        groups.collect()
    } else if let (Request::Vote(vote), Response::Vote(response)) = (request, response)
        && response.granted
        && !vote.pre_vote
    {
        let epoch = vote.epoch;
        let end = vote.last.offset;
        let last = vote.last.epoch;
        let text =
            format!("votes in epoch {epoch} for {peer}, whose log ends at {end} with epoch {last}");
        vec![Entity::Quorum.describe(Weight::Change, text)]
    } else {
        Vec::new()
    }
}

fn fetched(fetch: &FetchRequest, response: &FetchedPartition, peer: &str) -> Option<Description> {
    let part = || partition(&response.topic, response.partition);
    if let Some(point) = response.diverging {
        let mut requested = fetch.partitions.iter();
        let requested = requested
            .find(|it| it.topic == response.topic && it.partition == response.partition)?;
        let end = requested.fetch_offset;
        let last = requested.last_fetched_epoch;
        let text = format!(
            "reports to {peer} (log end {end}, last epoch {last}) that their logs of {} diverge: \
             epoch {} ends at {}",
            part(),
            point.epoch,
            point.offset
        );
        return Some(Entity::Replicas(part()).describe(Weight::Anomaly, text));
    }
    let Records::Stored(range) = &response.records else { return None };
    (fetch.isolation == Isolation::ReadCommitted).then(|| {
        let aborted = response.aborted.iter();
        let aborted =
            aborted.map(|it| format!("producer id {} from {}", it.producer_id, it.first_offset));
        let text = format!(
            "serves {peer} {} {} (read_committed; last stable offset {}; aborted: {})",
            part(),
            super::description::offsets(range.from, Offset(range.to.0 - 1)),
            response.last_stable_offset,
            list(aborted, "nothing")
        );
        Entity::Served(part()).describe(Weight::Minor, text)
    })
}
