//! A random walk of an application clone. One request is delayed while the others get random
//! responses, connections break and the clock advances. The clone must match its model at every
//! step.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::client::SPACE;
use seedlog::error::ErrorCode as E;
use seedlog::ids::{ConnId, CorrelationId, NodeId, Offset, ProducerEpoch};
use seedlog::machine::{Effect, Input, Machine as _};
use seedlog::message::produce::Acks;
use seedlog::message::store::{StoreRequest, StoreResponse};
use seedlog::message::{Api, Request, Response};
use seedlog::op::Op;
use seedlog::time::Instant;
use seedlog_cluster::cluster::Process;

use super::{ClonedProcess, error_response};
use crate::clients::links::InFlight;
use crate::clients::{ClientStep, Clients};
use crate::context::{CheckContext, Step};
use crate::stabilization::error_of;

const STEPS: usize = 24;

/// The last successful response of each API whose responses cannot be generated from the request.
#[derive(Clone, Default)]
pub struct ResponseCache(BTreeMap<Api, Arc<Response>>);

const CACHED_APIS: [Api; 5] = [
    Api::Metadata,
    Api::JoinGroup,
    Api::SyncGroup,
    Api::ConsumerGroupHeartbeat,
    Api::InitProducerId,
];

impl ResponseCache {
    pub fn take(&mut self, response: &Arc<Response>) {
        let is_unchanged =
            matches!(&**response, Response::ConsumerGroupHeartbeat(it) if it.assignment.is_none());
        if CACHED_APIS.contains(&response.api()) && error_of(response).is_none() && !is_unchanged {
            self.0.insert(response.api(), Arc::clone(response));
        }
    }
}

struct Walk<'a> {
    clone: ClonedProcess,
    response_cache: &'a ResponseCache,
    /// The in-flight requests, oldest first.
    requests: Vec<(ConnId, CorrelationId, Arc<Request>)>,
    connects: Vec<ConnId>,
}

impl Clients {
    pub(super) fn walk(
        &self,
        clone: ClonedProcess,
        late: &InFlight,
        at: &ClientStep<'_>,
        cx: &mut CheckContext<'_>,
    ) {
        let links = || self.spaces.values().map(|client| &client.known.links);
        let flights = links().flat_map(|links| links.flights());
        let mut walk = Walk {
            clone,
            response_cache: &self.response_cache,
            requests: flights
                .map(|it| (it.conn, it.correlation, Arc::clone(&it.request)))
                .collect(),
            connects: links().flat_map(|links| links.connecting()).collect(),
        };
        let mut engine = self.engine.clone();
        let delay = walk.clone.rng.index(STEPS);
        for number in 0..STEPS {
            let input = walk.next(late.conn, number.cmp(&delay));
            let effects = walk.clone.step(input.clone());
            let machine = &walk.clone.machine;
            let now = walk.clone.now;
            let Process::App(hosted) = machine else { return };
            let Some(app) = at.app else { return };
            let Some(journal) = hosted.journal().filter(|_| !effects.contains(&Effect::Halt))
            else {
                return;
            };
            let step = Step::new(at.step.scenario, now, &input, &effects, false);
            let wake = machine.deadline().unwrap_or(Instant::FAR);
            let ClientStep { role, producer, consumer, .. } = *at;
            let at = ClientStep { step: &step, role, app: Some(app), producer, consumer, wake };
            engine.step(app, journal, &mut at.context(SPACE, cx));
            effects.iter().for_each(|effect| walk.follows(effect));
        }
    }
}

impl Walk<'_> {
    fn follows(&mut self, effect: &Effect) {
        if let Effect::Send { conn, correlation, request } = effect {
            if !matches!(&**request, Request::Produce(it) if it.acks == Acks::None) {
                self.requests.push((*conn, *correlation, Arc::clone(request)));
            }
        } else if let Effect::Connect { conn, .. } = effect {
            self.connects.push(*conn);
        } else if let Effect::Close { conn } = effect {
            self.requests.retain(|(other, ..)| other != conn);
            self.connects.retain(|other| other != conn);
        }
    }

    /// Picks the next input. The connection `late` gets no response before its turn.
    fn next(&mut self, late: ConnId, order: Ordering) -> Input {
        let may_respond = |conn: &ConnId| order.is_gt() || (*conn == late) == order.is_eq();
        // A response to a fetch would only trigger the next fetch.
        let waiting = self.requests.iter().filter(|(.., request)| request.api() != Api::Fetch);
        let conns: Vec<ConnId> = waiting.map(|(conn, ..)| *conn).filter(may_respond).collect();
        if self.clone.rng.chance(1, 32) {
            let op = if self.clone.rng.chance(3, 4) { Op::Close } else { Op::Flush };
            return self.clone.calling(op);
        }
        if let Some(conn) = self.connects.pop_if(|_| order.is_ne()) {
            return Input::Opened { conn };
        }
        if conns.is_empty() || self.clone.rng.chance(1, 6) {
            let ClonedProcess { machine, now, .. } = &mut self.clone;
            now.mono = now.mono.max(machine.deadline().unwrap_or(now.mono));
            return Input::Wake;
        }
        let conn = self.clone.rng.pick(&conns);
        let first = self.requests.iter().position(|(other, ..)| *other == conn);
        let (_, correlation, request) =
            self.requests.remove(first.expect("the connection has an in-flight request"));
        let Some(response) = self.respond(&request) else {
            self.follows(&Effect::Close { conn });
            return Input::Closed { conn };
        };
        Input::Response { conn, correlation, response }
    }

    /// Generates a response, or returns `None` if the connection breaks instead.
    fn respond(&mut self, request: &Request) -> Option<Arc<Response>> {
        let api = request.api();
        let clone = &mut self.clone;
        if let Request::Store(request) = request {
            return store_response(request, clone)
                .map(|response| Arc::new(Response::Store(response)));
        }
        if clone.rng.chance(1, 3) {
            let error = clone.rng.pick(errors(api)?);
            return error_response(request, error).map(Arc::new);
        }
        if CACHED_APIS.contains(&api) {
            return self.response_cache.0.get(&api).cloned();
        }
        let mut response = error_response(request, E::None)?;
        if let Response::FindCoordinator(response) = &mut response {
            response.coordinators.iter_mut().for_each(|it| it.node = NodeId(1));
        } else if let Response::OffsetFetch(response) = &mut response {
            // Simulate a replaced coordinator that has missed commits.
            for it in response.groups.iter_mut().flat_map(|group| &mut group.partitions) {
                it.offset = clone.rng.pick(&[Offset::NONE, Offset::ZERO]);
            }
        } else if let (Request::EndTxn(end), Response::EndTxn(response)) = (request, &mut response)
        {
            let epoch = ProducerEpoch(end.producer_epoch.0.checked_add(1)?);
            response.producer_id = end.producer_id;
            response.producer_epoch = epoch;
        }
        Some(Arc::new(response))
    }
}

fn store_response(request: &StoreRequest, clone: &mut ClonedProcess) -> Option<StoreResponse> {
    let rng = &mut clone.rng;
    Some(match request {
        _ if rng.chance(1, 6) => return None,
        StoreRequest::Tokens { scopes } => StoreResponse::Tokens(vec![0; scopes.len()]),
        StoreRequest::Claim { fences } => {
            StoreResponse::Claimed(fences.iter().map(|_| rng.chance(2, 3)).collect())
        }
        StoreRequest::Apply(it) if it.once.is_some() && rng.chance(1, 2) => {
            StoreResponse::Duplicate
        }
        StoreRequest::Apply(_) | StoreRequest::Put { .. } => StoreResponse::Fenced,
        StoreRequest::Get { .. } => StoreResponse::Value(None),
    })
}

/// Returns the errors that reach the application or remove it from its group.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the clients retry the other requests on their own"
)]
fn errors(api: Api) -> Option<&'static [E]> {
    Some(match api {
        Api::Produce => &[E::InvalidRecord, E::InvalidProducerEpoch, E::NotEnoughReplicas],
        Api::Heartbeat => &[E::UnknownMemberId, E::RebalanceInProgress],
        Api::ConsumerGroupHeartbeat => &[E::FencedMemberEpoch, E::UnreleasedInstanceId],
        Api::OffsetCommit => &[E::IllegalGeneration, E::RebalanceInProgress],
        Api::OffsetFetch => &[E::UnstableOffsetCommit, E::GroupAuthorizationFailed],
        Api::ListOffsets => &[E::TopicAuthorizationFailed],
        Api::TxnOffsetCommit => &[E::IllegalGeneration, E::ProducerFenced],
        Api::AddPartitionsToTxn | Api::AddOffsetsToTxn | Api::EndTxn | Api::InitProducerId => {
            &[E::TransactionAbortable, E::ProducerFenced]
        }
        _ => return None,
    })
}
