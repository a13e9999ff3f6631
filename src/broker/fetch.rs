//! Fetch: responds immediately if enough bytes are available, and delays the request otherwise.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::broker::partitions::Replicas;
use crate::broker::purgatory::{Purgatory, WaitResult};
use crate::coordinator::Requester;
use crate::coordinator::respond;
use crate::defect::Defect;
use crate::error::ErrorCode;
use crate::ids::PartitionId;
use crate::machine::Effects;
use crate::message::fetch::{FetchPartition, FetchRequest, FetchResponse, FetchedPartition};
use crate::message::{Request, Response};
use crate::replica::{Budget, Reader, Replica};

/// The response that a fetch would receive now.
struct FetchResult {
    partitions: Vec<FetchedPartition>,
    bytes: u32,
}

impl FetchResult {
    /// Builds the response by calling `fill` for each item of `fetches`, with the byte budget that
    /// the previous partitions left.
    fn of<A>(
        request: &FetchRequest,
        fetches: impl Iterator<Item = A>,
        fill: impl Fn(A, Budget, &mut FetchedPartition),
    ) -> Self {
        let mut partitions: Vec<_> =
            request.partitions.iter().map(FetchedPartition::empty).collect();
        let mut bytes = 0_u32;
        for (fetch, partition) in fetches.zip(&mut partitions) {
            let left = request.max_bytes.saturating_sub(bytes);
            fill(fetch, Budget { bytes: left, at_least_one: bytes == 0 }, partition);
            bytes = bytes.saturating_add(partition.records.size());
        }
        FetchResult { partitions, bytes }
    }

    /// Returns whether the response has an error, a diverging epoch or a preferred read replica,
    /// which must be sent without delay.
    fn is_urgent(&self) -> bool {
        // An unknown partition does not end the wait, because the other partitions may still
        // receive records.
        let non_fatal =
            [ErrorCode::None, ErrorCode::UnknownTopicId, ErrorCode::UnknownTopicOrPartition];
        self.partitions.iter().any(|it| {
            !non_fatal.contains(&it.error)
                || it.diverging.is_some()
                || it.preferred_read_replica.is_some()
        })
    }

    fn send(self, client: Requester, out: &mut Effects) {
        respond(client, Response::Fetch(FetchResponse::of(self.partitions)), out);
    }
}

/// Delayed fetches, which found too few bytes and wait for a change to one of their partitions.
pub(super) type Fetches = Purgatory<PartitionId, Arc<Request>, ()>;

fn as_fetch(request: &Request) -> &FetchRequest {
    let Request::Fetch(request) = request else {
        panic!("the fetch purgatory holds only Fetch requests")
    };
    request
}

pub(super) fn fetch(
    replicas: &mut Replicas<'_>,
    fetches: &mut Fetches,
    client: Requester,
    shared: &Arc<Request>,
    request: &FetchRequest,
    out: &mut Effects,
) {
    let reader = Reader::of_request(request);
    let ctx = replicas.ctx();
    let rack = request
        .rack
        .as_deref()
        .filter(|_| request.replica.is_none() && ctx.config.selects_replica_by_rack());
    let mut arrivals = Vec::with_capacity(request.partitions.len());
    let mut watched = Vec::with_capacity(request.partitions.len());
    let mut is_idle = true;
    for fetch in &request.partitions {
        let arrival = replicas.touch_named(&fetch.topic, fetch.partition).map(|replica| {
            let mut arrival = replica.arrive(&ctx, fetch, reader, out);
            if let Some(rack) = rack {
                arrival = replica.select_replica(&ctx, arrival, fetch, rack);
            }
            is_idle &= replica.is_idle(arrival, fetch, reader);
            watched.push((replica.id(), ()));
            (replica.id(), arrival)
        });
        is_idle &= arrival.is_ok();
        arrivals.push(arrival);
    }
    // The idle partitions of a session are not in the request, and may receive records too.
    let has_partitions = !watched.is_empty() || request.is_incremental();
    let may_wait = has_partitions && request.min_bytes > 0 && !request.max_wait.is_zero();
    // Most fetches find no records and are delayed. For those, building the response is deferred.
    if !(is_idle && may_wait) {
        let arrived = request.partitions.iter().zip(&arrivals);
        let result =
            FetchResult::of(request, arrived, |(fetch, arrival), budget, to| match *arrival {
                Ok((id, arrival)) => {
                    replicas.get(id).fill_response(&ctx, arrival, fetch, reader, budget, to)
                }
                Err(error) => *to = refused(replicas, fetch, error),
            });
        let has_enough = || result.bytes >= request.min_bytes || is_full(replicas, request);
        if !may_wait || result.is_urgent() || has_enough() {
            return result.send(client, out);
        }
    }
    let deadline = replicas.now.mono + request.max_wait;
    fetches.park(client, deadline, Arc::clone(shared), watched);
}

/// Adds a partition of its session to a client's fetch, if that is delayed.
pub(super) fn extend(
    fetches: &mut Fetches,
    client: Requester,
    id: PartitionId,
    fetch: &FetchPartition,
) {
    if let Some(Request::Fetch(request)) = fetches.extend(client, (id, ())).map(Arc::make_mut) {
        request.partitions.push(fetch.clone());
    }
}

/// Completes the delayed fetches on this partition that are now satisfied. If `role` is true, the
/// leadership changed and all of them are completed.
pub(super) fn moved(
    replicas: &Replicas<'_>,
    fetches: &mut Fetches,
    id: PartitionId,
    role: bool,
    out: &mut Effects,
) {
    let done = fetches.check_and_complete(id, |request, ()| {
        if role || is_satisfied(replicas, id, as_fetch(request)) {
            WaitResult::Enough
        } else {
            WaitResult::Waits
        }
    });
    for parked in done {
        send_response(replicas, parked.client, &parked.request, out);
    }
}

/// Completes the fetches whose maximum wait has elapsed, with the records that are available.
pub(super) fn expire(replicas: &Replicas<'_>, fetches: &mut Fetches, out: &mut Effects) {
    while let Some(late) = fetches.expire(replicas.now.mono) {
        send_response(replicas, late.client, &late.request, out);
    }
}

/// Returns whether a delayed fetch can complete after a change to partition `id`.
fn is_satisfied(replicas: &Replicas<'_>, id: PartitionId, request: &FetchRequest) -> bool {
    let image = replicas.node.image();
    let found = request.partitions.iter().find(|fetch| {
        fetch.partition == id.partition && image.resolve(&fetch.topic) == Some(id.topic)
    });
    // The topic is no longer in the metadata, so the fetch completes with an error.
    let Some(fetch) = found else { return true };
    // Most changes give a fetch nothing to read, such as a new high watermark for a follower.
    let reader = Reader::of_request(request);
    let is_idle =
        |it: &Replica| it.is_idle(it.validate_fetch(&replicas.ctx(), fetch, reader), fetch, reader);
    if replicas.partitions.get(id).is_some_and(is_idle) {
        return false;
    }
    let result = read(replicas, id, request, fetch);
    if !result.error.is_ok() || result.diverging.is_some() {
        return true;
    }
    match result.records.size() {
        0 => false,
        bytes if bytes >= request.min_bytes => true,
        _ => {
            available(replicas, request) >= u64::from(request.min_bytes)
                || is_full(replicas, request)
        }
    }
}

/// Sends the response to a delayed fetch.
fn send_response(replicas: &Replicas<'_>, client: Requester, request: &Request, out: &mut Effects) {
    let request = as_fetch(request);
    let reader = Reader::of_request(request);
    let ctx = replicas.ctx();
    let mut result = FetchResult::of(request, request.partitions.iter(), |fetch, budget, to| {
        match replicas.named(&fetch.topic, fetch.partition) {
            Ok(replica) => {
                let arrival = replica.validate_fetch(&ctx, fetch, reader);
                replica.fill_response(&ctx, arrival, fetch, reader, budget, to)
            }
            Err(error) => *to = refused(replicas, fetch, error),
        }
    });
    // KAFKA-5376: the response to a delayed fetch must also list the aborted transactions. The
    // defect ignores this.
    if ctx.defects.has(Defect::AbortedListDropped) {
        result.partitions.iter_mut().for_each(|partition| partition.aborted.clear());
    }
    result.send(client, out);
}

/// Returns what a delayed fetch would read from one partition.
fn read(
    replicas: &Replicas<'_>,
    id: PartitionId,
    request: &FetchRequest,
    fetch: &FetchPartition,
) -> FetchedPartition {
    let Some(replica) = replicas.partitions.get(id) else {
        return refused(replicas, fetch, ErrorCode::NotLeaderOrFollower);
    };
    let reader = Reader::of_request(request);
    let budget = Budget { bytes: request.max_bytes, at_least_one: true };
    replica.read(&replicas.ctx(), fetch, reader, budget)
}

/// Returns the total number of bytes available to a delayed fetch.
fn available(replicas: &Replicas<'_>, request: &FetchRequest) -> u64 {
    let read = |fetch: &FetchPartition| {
        let id = replicas.find(&fetch.topic, fetch.partition).ok()?;
        Some(u64::from(read(replicas, id, request, fetch).records.size()))
    };
    request.partitions.iter().filter_map(read).sum()
}

/// Returns whether `max_bytes` are available. Waiting cannot add to the response then, even if its
/// whole batches have fewer than `min_bytes`.
fn is_full(replicas: &Replicas<'_>, request: &FetchRequest) -> bool {
    let ctx = replicas.ctx();
    let reader = Reader::of_request(request);
    let bytes = request.partitions.iter().filter_map(|partition| {
        let replica = replicas.named(&partition.topic, partition.partition).ok()?;
        let unlimited = FetchPartition { max_bytes: u32::MAX, ..partition.clone() };
        let budget = Budget { bytes: u32::MAX, at_least_one: true };
        let size = replica.read(&ctx, &unlimited, reader, budget).records.size();
        Some(u64::from(size.min(partition.max_bytes)))
    });
    request.min_bytes > 1 && bytes.sum::<u64>() >= u64::from(request.max_bytes.max(1))
}

#[cold]
fn refused(replicas: &Replicas<'_>, fetch: &FetchPartition, error: ErrorCode) -> FetchedPartition {
    let is_not_leader = error == ErrorCode::NotLeaderOrFollower;
    let known = is_not_leader.then(|| replicas.node.leader_of(&fetch.topic, fetch.partition));
    let current_leader = known.flatten();
    FetchedPartition { current_leader, ..FetchedPartition::refused(fetch, error) }
}
