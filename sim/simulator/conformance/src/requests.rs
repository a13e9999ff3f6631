//! Conformance checks D1 and D2: each request gets exactly one response in time, and no process
//! floods another with requests.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use seedlog::event::Event;
use seedlog::ids::{CallId, ConnId, CorrelationId};
use seedlog::machine::{Effect, Input};
use seedlog::message::produce::Acks;
use seedlog::message::{Api, Request};
use seedlog::op::Op;
use seedlog::time::{Duration, Instant};
use seedlog::tuning::VERIFICATION_TIMEOUT;

use super::context::{CheckContext, SentResponse, Step};
use super::stabilization::error_of;

/// The requests that a process has received or sent and that have no response yet.
#[derive(Clone, Default)]
pub struct Requests {
    /// The request queue of each connection. Its requests are served in order.
    queues: BTreeMap<ConnId, RequestQueue>,
    sent: BTreeMap<(ConnId, CorrelationId), Arc<Request>>,
    /// Outbound connections that are not open yet.
    connecting: Vec<ConnId>,
    /// The total number of connection attempts.
    pub connects: u64,
    /// Counts since the last audit: requests that should be rare, error responses, and connection
    /// attempts (key `None`).
    rare: BTreeMap<Option<Api>, usize>,
    /// The open calls of an admin client. Each call retries with its own backoff.
    admin_calls: BTreeSet<CallId>,
    /// The ids of the requests in the step's `begun` and `responses`.
    begun: Vec<AttemptId>,
    completed: Vec<AttemptId>,
    last_seq: u64,
    /// Whether the broker is flushing its logs to shut down. It then serves no requests, however
    /// long the flush takes.
    pub has_left: bool,
}

/// Identifies one attempt to serve a request. A request that is sent again gets a new id.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct AttemptId(u64);

#[derive(Clone, Default)]
struct RequestQueue {
    requests: VecDeque<(CorrelationId, Arc<Request>)>,
    /// When the process began to serve the first request.
    since: Instant,
    seq: AttemptId,
    /// Whether the first request needs no response.
    is_dropped: bool,
    /// Whether a log was created after the first request began. The request does not wait on that
    /// log.
    has_new_log: bool,
    /// The end of the throttle time. No request is served until a wake-up at or after it.
    muted_until: Option<Instant>,
}

/// This many attempts between two audits indicate a retry loop without backoff.
const FLOOD: usize = 64;
/// The attempts that one admin call may make between two audits, given its backoff.
const MAX_ATTEMPTS: usize = 3;
/// The maximum number of in-flight requests of a process.
const IN_FLIGHT: usize = 2_000;

impl RequestQueue {
    /// Returns whether the first request, if there is one, is being served and needs a response.
    fn is_serving(&self) -> bool {
        !self.is_dropped && self.muted_until.is_none()
    }
}

impl Requests {
    /// Returns the requests that are being served.
    pub fn waiting(&self) -> impl Iterator<Item = (ConnId, &Arc<Request>)> {
        self.queues
            .iter()
            .filter(|(_, queue)| queue.is_serving())
            .filter_map(|(conn, queue)| Some((*conn, &queue.requests.front()?.1)))
    }

    pub fn is_waiting(&self, seq: AttemptId) -> bool {
        self.queues.values().any(|queue| {
            queue.seq == seq && queue.muted_until.is_none() && !queue.requests.is_empty()
        })
    }

    /// Returns the requests that the process began to serve in this step.
    pub fn begun<'a>(
        &self,
        step: &'a Step<'_>,
    ) -> impl Iterator<Item = (AttemptId, &'a Arc<Request>)> {
        self.begun.iter().copied().zip(&step.begun)
    }

    pub fn responses<'a, 'b>(
        &self,
        step: &'a Step<'b>,
    ) -> impl Iterator<Item = (AttemptId, &'a SentResponse<'b>)> {
        self.completed.iter().copied().zip(&step.responses)
    }

    /// Drops the queued requests that are not being served yet.
    pub fn forget_queued(&mut self) {
        self.queues.values_mut().for_each(|queue| queue.requests.truncate(1));
    }

    pub fn has_new_log(&self, conn: ConnId) -> bool {
        self.queues.get(&conn).is_some_and(|queue| queue.has_new_log)
    }

    /// Returns whether the process is waiting for a response of `api`, or for a connection on which
    /// it might send the request.
    pub fn awaits(&self, api: Api) -> bool {
        !self.connecting.is_empty() || self.sent.values().any(|request| request.api() == api)
    }

    pub fn step(&mut self, step: &mut Step<'_>, cx: &mut CheckContext<'_>) {
        self.begun.clear();
        self.completed.clear();
        self.take(step);
        for effect in step.effects {
            if let Effect::Respond { to, correlation, .. } | Effect::Served { to, correlation } =
                effect
            {
                self.on_response(*to, *correlation, effect, step, cx);
            } else if let Effect::Send { conn, correlation, request } = effect {
                self.sends((*conn, *correlation), request);
            } else if let Effect::Connect { conn, .. } = effect {
                self.connecting.push(*conn);
                self.connects += 1;
                *self.rare.entry(None).or_default() += 1;
            } else if let Effect::Create { .. } = effect {
                self.queues
                    .values_mut()
                    .for_each(|queue| queue.has_new_log = !queue.requests.is_empty());
            } else if let Effect::Close { conn } = effect {
                self.closed(*conn);
            } else if let Effect::Return { call, .. } = effect {
                self.admin_calls.remove(call);
            }
        }
        // A replica of the metadata log has one fetch at a time, so the leader drops an earlier
        // one.
        let begun = self.begun.iter().zip(&step.begun);
        for (seq, new) in begun.filter(|(_, it)| it.api() == Api::QuorumFetch) {
            let fetcher = |it: &Request| {
                if let Request::QuorumFetch(it) = it { Some(it.replica) } else { None }
            };
            for queue in self.queues.values_mut().filter(|queue| queue.seq < *seq) {
                queue.is_dropped |=
                    queue.requests.front().is_some_and(|(_, old)| fetcher(old) == fetcher(new));
            }
        }
        if self.sent.len() > IN_FLIGHT {
            rule!(cx, NoFlood, false, "has more than {IN_FLIGHT} requests in flight");
        }
        if step.is_audit {
            self.audit(step, cx);
        }
    }

    fn take(&mut self, step: &mut Step<'_>) {
        if let Input::Request { from, correlation, request } = step.input {
            let queue = self.queues.entry(*from).or_default();
            queue.requests.push_back((*correlation, Arc::clone(request)));
            if queue.requests.len() == 1 {
                self.begin(*from, step);
            }
        } else if let Input::Response { conn, correlation, response } = step.input {
            step.request = self.sent.remove(&(*conn, *correlation));
            if !is_rare(response.api()) && error_of(response).is_some() {
                *self.rare.entry(Some(response.api())).or_default() += 1;
            }
        } else if let Input::Call { call, op } = step.input
            && matches!(**op, Op::Admin(_))
        {
            self.admin_calls.insert(*call);
        } else if let Input::Opened { conn } = step.input {
            self.connecting.retain(|other| other != conn);
        } else if let Input::Closed { conn } = step.input {
            self.closed(*conn);
        } else if let Input::Wake = step.input {
            let now = step.now.mono;
            let over = self.queues.iter_mut().filter_map(|(conn, queue)| {
                queue.muted_until.take_if(|until| *until <= now).map(|_| *conn)
            });
            over.collect::<Vec<_>>().into_iter().for_each(|conn| self.begin(conn, step));
        }
    }

    /// Begins serving the first request of a connection, if there is one.
    fn begin(&mut self, conn: ConnId, step: &mut Step<'_>) {
        let Some(queue) = self.queues.get_mut(&conn) else { return };
        let first = queue.requests.front().filter(|_| queue.muted_until.is_none());
        let Some((_, request)) = first else { return };
        self.last_seq += 1;
        queue.since = step.now.mono;
        queue.seq = AttemptId(self.last_seq);
        self.begun.push(queue.seq);
        step.begun.push(Arc::clone(request));
    }

    fn sends(&mut self, key: (ConnId, CorrelationId), request: &Arc<Request>) {
        if !matches!(&**request, Request::Produce(produce) if produce.acks == Acks::None) {
            self.sent.insert(key, Arc::clone(request));
        }
        if is_rare(request.api()) {
            *self.rare.entry(Some(request.api())).or_default() += 1;
        }
    }

    fn closed(&mut self, conn: ConnId) {
        self.queues.remove(&conn);
        self.sent.retain(|(other, _), _| *other != conn);
        self.connecting.retain(|other| *other != conn);
    }

    fn on_response<'a>(
        &mut self,
        conn: ConnId,
        correlation: CorrelationId,
        effect: &'a Effect,
        step: &mut Step<'a>,
        cx: &mut CheckContext<'_>,
    ) {
        // The client has disconnected.
        let Some(queue) = self.queues.get_mut(&conn) else { return };
        rule!(cx, AnsweredInTime, queue.muted_until.is_none(), "served a throttled connection");
        let first = queue.requests.pop_front_if(|(first, _)| *first == correlation);
        rule!(cx, AnsweredInTime, first.is_some(), "responded to a request twice or out of order");
        let Some((_, request)) = first else { return };
        if let Effect::Respond { response, .. } = effect {
            let is_new = self.begun.contains(&queue.seq);
            let waited = (!is_new).then(|| step.now.mono.since(queue.since));
            self.completed.push(queue.seq);
            step.responses.push(SentResponse { request, response, waited });
        }
        queue.is_dropped = false;
        queue.has_new_log = false;
        queue.muted_until = step.notes().find_map(|note| {
            let Event::Throttled { request, time, .. } = note else { return None };
            (*request == (conn, correlation)).then(|| step.now.mono + *time)
        });
        self.begin(conn, step);
    }

    fn audit(&mut self, step: &Step<'_>, cx: &mut CheckContext<'_>) {
        for (conn, queue) in self.queues.iter().filter(|it| it.1.is_serving() && !self.has_left) {
            let Some((correlation, request)) = queue.requests.front() else { continue };
            let Some(limit) = longest_wait(request, step) else { continue };
            let is_allowed = cx.may_be_pending((conn, correlation, queue.since), limit);
            rule!(
                cx,
                AnsweredInTime,
                is_allowed,
                "did not respond to {} within {limit:?}",
                request.api().name()
            );
        }
        let flood = FLOOD + MAX_ATTEMPTS * self.admin_calls.len();
        for (api, count) in std::mem::take(&mut self.rare) {
            let is_allowed = count < flood || cx.may_be_pending(("flood", api), Duration::ZERO);
            let action = api.map_or("to connect", Api::name);
            rule!(cx, NoFlood, is_allowed, "kept retrying {action} without backoff");
        }
    }
}

/// Returns whether a group member sends `request` to change or keep its membership, or to commit.
pub fn is_member_request(request: &Request) -> bool {
    matches!(
        request,
        Request::JoinGroup(_)
            | Request::SyncGroup(_)
            | Request::Heartbeat(_)
            | Request::LeaveGroup(_)
            | Request::ConsumerGroupHeartbeat(_)
            | Request::OffsetCommit(_)
    )
}

/// Returns whether `api` is sent periodically or after a change, and not per record.
fn is_rare(api: Api) -> bool {
    const RARE_APIS: [Api; 15] = [
        Api::Metadata,
        Api::FindCoordinator,
        Api::JoinGroup,
        Api::SyncGroup,
        Api::Heartbeat,
        Api::ConsumerGroupHeartbeat,
        Api::OffsetForLeaderEpoch,
        Api::InitProducerId,
        Api::BrokerRegistration,
        Api::BrokerHeartbeat,
        Api::AllocateProducerIds,
        Api::AlterPartition,
        Api::Vote,
        Api::BeginQuorumEpoch,
        Api::EndQuorumEpoch,
    ];
    RARE_APIS.contains(&api)
}

/// Returns the longest time that a response may take, regardless of other processes.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the other requests wait for disks or other processes"
)]
fn longest_wait(request: &Request, step: &Step<'_>) -> Option<Duration> {
    match request {
        Request::Fetch(fetch) => Some(fetch.max_wait),
        Request::QuorumFetch(fetch) => Some(fetch.max_wait),
        Request::Produce(produce) if produce.transactional_id.is_none() => Some(produce.timeout),
        // Its partitions may have to be added to the transaction first.
        Request::Produce(produce) => Some(produce.timeout + VERIFICATION_TIMEOUT),
        Request::TxnOffsetCommit(_) => {
            Some(VERIFICATION_TIMEOUT + step.scenario.broker.offsets_commit_timeout)
        }
        Request::DeleteRecords(delete) => Some(delete.timeout),
        Request::InitProducerId(init) if init.transactional_id.is_none() => None,
        Request::InitProducerId(_)
        | Request::AddPartitionsToTxn(_)
        | Request::AddOffsetsToTxn(_)
        | Request::EndTxn(_) => Some(step.scenario.broker.request_timeout),
        Request::OffsetCommit(_)
        | Request::ConsumerGroupHeartbeat(_)
        | Request::Heartbeat(_)
        | Request::DescribeGroups(_)
        | Request::ConsumerGroupDescribe(_)
        | Request::ListGroups(_)
        | Request::DeleteGroups(_)
        | Request::OffsetDelete(_)
        | Request::OffsetFetch(_)
        | Request::DescribeTransactions(_)
        | Request::ListTransactions(_)
        | Request::LeaveGroup(_) => Some(step.scenario.broker.offsets_commit_timeout),
        Request::Metadata(_)
        | Request::FindCoordinator(_)
        | Request::OffsetForLeaderEpoch(_)
        | Request::BeginQuorumEpoch(_)
        | Request::EndQuorumEpoch(_)
        | Request::FetchSnapshot(_) => Some(Duration::ZERO),
        _ => None,
    }
}
