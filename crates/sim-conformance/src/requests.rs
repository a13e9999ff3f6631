//! D1, D2: each request is answered once and in time, and nobody floods another with requests.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use seedlog::ids::{CallId, ConnId, CorrelationId};
use seedlog::machine::{Effect, Input};
use seedlog::message::produce::Acks;
use seedlog::message::{Api, Request};
use seedlog::op::Op;
use seedlog::time::{Duration, Instant};

use super::calm::error_of;
use super::court::{Answer, Court, Step};

/// The requests that a process has taken and sent, until they are answered.
#[derive(Clone, Default)]
pub struct Requests {
    /// A connection's requests are served one after the other.
    lines: BTreeMap<ConnId, Line>,
    sent: BTreeMap<(ConnId, CorrelationId), Arc<Request>>,
    /// Connections that it has asked for, and that are not open yet.
    dialled: Vec<ConnId>,
    /// How many it has asked for in all.
    pub dials: u64,
    /// Since the last audit: requests that should be rare, refusals, and attempts to connect.
    rare: BTreeMap<Option<Api>, usize>,
    /// The open calls of an admin client. Each tries by itself, with a back-off of its own.
    errands: BTreeSet<CallId>,
    /// Of the step's `begun`, and of its `answers`.
    begun: Vec<Turn>,
    answered: Vec<Turn>,
    turns: u64,
    /// A broker that flushes its logs for its end serves nobody, however long its disk takes.
    pub has_left: bool,
}

/// One turn of a request. The very same request may have several, as when it is sent again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Turn(u64);

#[derive(Clone, Default)]
struct Line {
    requests: VecDeque<(CorrelationId, Arc<Request>)>,
    /// When the first one's turn came.
    since: Instant,
    turn: Turn,
    /// The first one needs no answer.
    is_dropped: bool,
    /// A log was created since its turn came, which it does not wait for.
    has_new_log: bool,
}

/// Between two audits: so many are a loop without a back-off.
const FLOOD: usize = 64;
/// Between two audits: how often one call of an admin client may try with its back-off.
const TRIES: usize = 3;
/// How long a broker waits for a coordinator to add a partition to a transaction.
const ENROLMENT: Duration = Duration::from_secs(5);
/// What a process may have in flight.
const IN_FLIGHT: usize = 2_000;

impl Requests {
    /// Those whose turn it is.
    pub fn waiting(&self) -> impl Iterator<Item = (ConnId, &Arc<Request>)> {
        self.lines
            .iter()
            .filter(|(_, line)| !line.is_dropped)
            .filter_map(|(conn, line)| Some((*conn, &line.requests.front()?.1)))
    }

    pub fn is_waiting(&self, turn: Turn) -> bool {
        self.lines.values().any(|line| line.turn == turn && !line.requests.is_empty())
    }

    /// The requests whose turn has come in this step.
    pub fn begun<'a>(&self, step: &'a Step<'_>) -> impl Iterator<Item = (Turn, &'a Arc<Request>)> {
        self.begun.iter().copied().zip(&step.begun)
    }

    pub fn answers<'a, 'b>(
        &self,
        step: &'a Step<'b>,
    ) -> impl Iterator<Item = (Turn, &'a Answer<'b>)> {
        self.answered.iter().copied().zip(&step.answers)
    }

    /// Forgets the requests whose turn has not come.
    pub fn forget_queued(&mut self) {
        self.lines.values_mut().for_each(|line| line.requests.truncate(1));
    }

    pub fn has_new_log(&self, conn: ConnId) -> bool {
        self.lines.get(&conn).is_some_and(|line| line.has_new_log)
    }

    /// Whether it waits for such a response, or for a connection on which it might ask.
    pub fn awaits(&self, api: Api) -> bool {
        !self.dialled.is_empty() || self.sent.values().any(|request| request.api() == api)
    }

    pub fn step(&mut self, step: &mut Step<'_>, court: &mut Court<'_>) {
        self.begun.clear();
        self.answered.clear();
        self.take(step);
        for effect in step.effects {
            if let Effect::Respond { to, correlation, .. } | Effect::Served { to, correlation } =
                effect
            {
                self.answered((*to, *correlation), effect, step, court);
            } else if let Effect::Send { conn, correlation, request } = effect {
                self.sends((*conn, *correlation), request);
            } else if let Effect::Connect { conn, .. } = effect {
                self.dialled.push(*conn);
                self.dials += 1;
                *self.rare.entry(None).or_default() += 1;
            } else if let Effect::Create { .. } = effect {
                self.lines
                    .values_mut()
                    .for_each(|line| line.has_new_log = !line.requests.is_empty());
            } else if let Effect::Close { conn } = effect {
                self.closed(*conn);
            } else if let Effect::Return { call, .. } = effect {
                self.errands.remove(call);
            }
        }
        // A replica of the metadata log has one fetch at a time: the leader drops an earlier one.
        let begun = self.begun.iter().zip(&step.begun);
        for (turn, new) in begun.filter(|(_, it)| it.api() == Api::QuorumFetch) {
            let fetcher = |it: &Request| {
                if let Request::QuorumFetch(it) = it { Some(it.replica) } else { None }
            };
            for line in self.lines.values_mut().filter(|line| line.turn < *turn) {
                line.is_dropped |=
                    line.requests.front().is_some_and(|(_, old)| fetcher(old) == fetcher(new));
            }
        }
        if self.sent.len() > IN_FLIGHT {
            rule!(court, NoFlood, false, "has more than {IN_FLIGHT} requests in flight");
        }
        if step.is_audit {
            self.audit(step, court);
        }
    }

    fn take(&mut self, step: &mut Step<'_>) {
        if let Input::Request { from, correlation, request } = step.input {
            let line = self.lines.entry(*from).or_default();
            line.requests.push_back((*correlation, Arc::clone(request)));
            if line.requests.len() == 1 {
                self.begin(*from, step);
            }
        } else if let Input::Response { conn, correlation, response } = step.input {
            step.asked = self.sent.remove(&(*conn, *correlation));
            if !is_rare(response.api()) && error_of(response).is_some() {
                *self.rare.entry(Some(response.api())).or_default() += 1;
            }
        } else if let Input::Call { call, op } = step.input
            && matches!(**op, Op::Admin(_))
        {
            self.errands.insert(*call);
        } else if let Input::Opened { conn } = step.input {
            self.dialled.retain(|other| other != conn);
        } else if let Input::Closed { conn } = step.input {
            self.closed(*conn);
        }
    }

    /// It is the turn of the first request of a connection, if it has one.
    fn begin(&mut self, conn: ConnId, step: &mut Step<'_>) {
        let Some(line) = self.lines.get_mut(&conn) else { return };
        let Some((_, request)) = line.requests.front() else { return };
        self.turns += 1;
        (line.since, line.turn) = (step.now.mono, Turn(self.turns));
        self.begun.push(line.turn);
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
        self.lines.remove(&conn);
        self.sent.retain(|(other, _), _| *other != conn);
        self.dialled.retain(|other| *other != conn);
    }

    fn answered<'a>(
        &mut self,
        (conn, correlation): (ConnId, CorrelationId),
        effect: &'a Effect,
        step: &mut Step<'a>,
        court: &mut Court<'_>,
    ) {
        // Its client has hung up.
        let Some(line) = self.lines.get_mut(&conn) else { return };
        let first = line.requests.pop_front_if(|(first, _)| *first == correlation);
        rule!(court, AnsweredInTime, first.is_some(), "answers a request twice, or out of turn");
        let Some((_, request)) = first else { return };
        if let Effect::Respond { response, .. } = effect {
            let is_new = self.begun.contains(&line.turn);
            let waited = (!is_new).then(|| step.now.mono.since(line.since));
            self.answered.push(line.turn);
            step.answers.push(Answer { request, response, waited });
        }
        (line.is_dropped, line.has_new_log) = (false, false);
        self.begin(conn, step);
    }

    fn audit(&mut self, step: &Step<'_>, court: &mut Court<'_>) {
        for (conn, line) in self.lines.iter().filter(|it| !it.1.is_dropped && !self.has_left) {
            let Some((correlation, request)) = line.requests.front() else { continue };
            let Some(limit) = longest_wait(request, step) else { continue };
            let may = court.may_owe((conn, correlation, line.since), limit);
            rule!(
                court,
                AnsweredInTime,
                may,
                "has not answered {} within {limit:?}",
                request.api().name()
            );
        }
        let flood = FLOOD + TRIES * self.errands.len();
        for (api, count) in std::mem::take(&mut self.rare) {
            let may = count < flood || court.may_owe(("flood", api), Duration::ZERO);
            let what = api.map_or("to connect", Api::name);
            rule!(court, NoFlood, may, "tries {what} again and again, without a pause");
        }
    }
}

/// Whether a member sends it to change its place in its group, to keep it, or to commit.
pub fn is_of_member(request: &Request) -> bool {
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

/// Whether a process sends it by the clock or after a change, and not for each record.
fn is_rare(api: Api) -> bool {
    const RARE: [Api; 15] = [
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
    RARE.contains(&api)
}

/// How long a request may wait for its answer, whatever others do.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others wait for disks or other processes")]
fn longest_wait(request: &Request, step: &Step<'_>) -> Option<Duration> {
    match request {
        Request::Fetch(fetch) => Some(fetch.max_wait),
        Request::QuorumFetch(fetch) => Some(fetch.max_wait),
        Request::Produce(produce) if produce.transactional_id.is_none() => Some(produce.timeout),
        // Its partitions may have to be added to the transaction first.
        Request::Produce(produce) => Some(produce.timeout + ENROLMENT),
        Request::TxnOffsetCommit(_) => {
            Some(ENROLMENT + step.scenario.broker.offsets_commit_timeout)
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
