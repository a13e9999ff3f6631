//! Describes requests and responses that change state, arrive late or fail.

use seedlog::ids::{NodeId, Offset};
use seedlog::message::commit::{CommittedPartition, Committer};
use seedlog::message::fetch::{FetchRequest, FetchedPartition, Isolation};
use seedlog::message::partition::AlterPartition;
use seedlog::message::store::{Apply, Fence, StoreRequest};
use seedlog::message::{Records, Request, Response};
use seedlog::record::BatchHeader;
use seedlog_sim_cluster::cluster::Cluster;

use super::description::{About, Description, Shape, Weight, decision, list, nodes, partition};
use super::logs::content;
use crate::run::response_error::refused;

/// Describes the purposes of a request, as phrases that follow the words "a request".
pub fn purposes(request: &Request, cluster: &Cluster) -> Vec<(About, String)> {
    if let Request::Produce(produce) = request {
        let parts = produce.partitions.iter().filter_map(|asked| {
            let (part, batch) =
                (partition(&asked.topic, asked.partition), asked.records.chunks().first()?);
            let content = content(&BatchHeader::parse(batch).ok()?, batch);
            Some((About::Records(part.clone()), format!("to write {content} to {part}")))
        });
        parts.collect()
    } else if let Request::Fetch(FetchRequest { replica: Some(_), partitions, .. }) = request {
        let parts = partitions.iter().map(|asked| {
            let part = partition(&asked.topic, asked.partition);
            let (offset, epoch) = (asked.fetch_offset, asked.current_leader_epoch);
            let what = format!("to fetch {part} from offset {offset} in leader epoch {epoch}");
            (About::Replicas(part), what)
        });
        parts.collect()
    } else if let Request::AlterPartition(alter) = request {
        let parts = alter.partitions.iter().map(|AlterPartition { partition, new_isr, .. }| {
            let isr: Vec<NodeId> = new_isr.iter().map(|(node, _)| *node).collect();
            let what = format!("to set the ISR of {partition} to {}", nodes(&isr, cluster));
            (About::Replicas(partition.to_string()), what)
        });
        parts.collect()
    } else if let Request::WriteTxnMarkers(write) = request {
        let markers = write.markers.iter().flat_map(|marker| {
            marker.partitions.iter().map(move |(topic, number)| {
                let (part, kind) = (partition(topic, *number), decision(marker.commit));
                let (epoch, of) = (marker.producer_epoch, marker.coordinator_epoch);
                let epochs = format!("producer epoch {epoch}, coordinator epoch {of}");
                (About::Records(part.clone()), format!("to mark the {kind} in {part} ({epochs})"))
            })
        });
        markers.collect()
    } else {
        purpose(request).into_iter().collect()
    }
}

fn purpose(request: &Request) -> Option<(About, String)> {
    Some(if let Request::EndTxn(end) = request {
        let (kind, epoch) = (decision(end.commit), end.producer_epoch);
        let what = format!("to {kind} its transaction (epoch {epoch})");
        (About::Transaction(end.transactional_id.to_string()), what)
    } else if let Request::InitProducerId(init) = request {
        let id = init.transactional_id.as_ref()?;
        (About::Transaction(id.to_string()), format!("to initialize the transactional ID {id}"))
    } else if let Request::OffsetCommit(commit) = request {
        offsets(&commit.committer, &commit.partitions, "")
    } else if let Request::TxnOffsetCommit(commit) = request {
        offsets(&commit.committer, &commit.partitions, " with its transaction")
    } else if let Request::Store(request) = request {
        (About::Store, stored(request)?)
    } else if let Request::BrokerRegistration(_) = request {
        (About::Brokers, "to register".into())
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

fn offsets(by: &Committer, all: &[CommittedPartition], how: &str) -> (About, String) {
    let all =
        all.iter().map(|it| format!("{} offset {}", partition(&it.topic, it.partition), it.offset));
    let what = format!("to commit {}{how} (generation {})", list(all, "nothing"), by.generation);
    (About::Group(by.group.to_string()), what)
}

/// Describes the sending of a request. Most requests are omitted because their effects are shown.
pub fn sent(request: &Request, cluster: &Cluster) -> Vec<Description> {
    let (peer, weight, shape) = if let Request::AlterPartition(_) = request {
        ("the controller ", Weight::Routine, Shape::Line)
    } else if let Request::OffsetCommit(_) | Request::TxnOffsetCommit(_) = request {
        ("", Weight::Routine, Shape::Write)
    } else if let Request::EndTxn(_) = request {
        ("", Weight::Routine, Shape::Line)
    } else if let Request::InitProducerId(_) = request {
        ("", Weight::Minor, Shape::Line)
    } else if let Request::Store(_) = request {
        ("the store ", Weight::Routine, Shape::Line)
    } else {
        return Vec::new();
    };
    let described = |(about, purpose): (About, String)| {
        about.describe(weight, format!("sends {peer}a request {purpose}")).shaped(shape.clone())
    };
    purposes(request, cluster).into_iter().map(described).collect()
}

/// Describes the response to a request from `peer`.
pub fn answered(
    request: &Request,
    response: &Response,
    peer: &str,
    of: &Cluster,
) -> Vec<Description> {
    if let (Request::Fetch(fetch), Response::Fetch(answer)) = (request, response) {
        answer.partitions.iter().filter_map(|part| fetched(fetch, part, peer)).collect()
    } else if let Response::Produce(answer) = response {
        let refused = answer.partitions.iter().filter(|part| !part.error.is_ok());
        let described = refused.map(|refused| {
            let part = partition(&refused.topic, refused.partition);
            let what = format!("returns {} to {peer} for a write to {part}", refused.error);
            About::Records(part).describe(Weight::Routine, what)
        });
        described.collect()
    } else if let Some(error) = refused(response) {
        let described = |(about, purpose): (About, String)| {
            about.describe(
                Weight::Minor,
                format!("returns {error} to {peer} for the request {purpose}"),
            )
        };
        purposes(request, of).into_iter().map(described).collect()
    } else if let Response::OffsetFetch(answer) = response {
        let groups = answer.groups.iter().map(|group| {
            let places = group.partitions.iter().map(|it| {
                let part = partition(&it.topic, it.partition);
                match it.offset {
                    Offset::NONE => format!("none for {part}"),
                    offset => format!("{part} offset {offset}"),
                }
            });
            let what = format!(
                "returns the group's committed offsets to {peer}: {}",
                list(places, "none")
            );
            About::Group(group.group.to_string()).describe(Weight::Routine, what)
        });
        groups.collect()
    } else if let (Request::Vote(vote), Response::Vote(answer)) = (request, response)
        && answer.granted
        && !vote.pre_vote
    {
        let (epoch, end, last) = (vote.epoch, vote.last.offset, vote.last.epoch);
        let what =
            format!("votes in epoch {epoch} for {peer}, whose log ends at {end} with epoch {last}");
        vec![About::Quorum.describe(Weight::Change, what)]
    } else {
        Vec::new()
    }
}

fn fetched(fetch: &FetchRequest, answer: &FetchedPartition, peer: &str) -> Option<Description> {
    let part = || partition(&answer.topic, answer.partition);
    if let Some(point) = answer.diverging {
        let mut asked = fetch.partitions.iter();
        let asked =
            asked.find(|it| it.topic == answer.topic && it.partition == answer.partition)?;
        let (end, last) = (asked.fetch_offset, asked.last_fetched_epoch);
        let what = format!(
            "reports to {peer} (log end {end}, last epoch {last}) that their logs of {} diverge: \
             epoch {} ends at {}",
            part(),
            point.epoch,
            point.offset
        );
        return Some(About::Replicas(part()).describe(Weight::Anomaly, what));
    }
    let Records::Stored(range) = &answer.records else { return None };
    (fetch.isolation == Isolation::ReadCommitted).then(|| {
        let aborted = answer.aborted.iter();
        let aborted =
            aborted.map(|it| format!("producer id {} from {}", it.producer_id, it.first_offset));
        let what = format!(
            "serves {peer} {} {} (read_committed; last stable offset {}; aborted: {})",
            part(),
            super::description::offsets(range.from, Offset(range.to.0 - 1)),
            answer.last_stable_offset,
            list(aborted, "nothing")
        );
        About::Served(part()).describe(Weight::Minor, what)
    })
}
