//! Conformance check D1: a broker forwards client requests to the controller, and retries until the
//! controller responds or the request times out (KIP-590, KIP-730).

use std::sync::Arc;

use seedlog::error::ErrorCode;
use seedlog::ids::{ConnId, CorrelationId, ProducerId};
use seedlog::machine::{Effect, Input};
use seedlog::message::error_response::error_of;
use seedlog::message::{Request, Response};
use seedlog::time::{Duration, Instant};
use seedlog::tuning::FORWARD_RETRY_BACKOFF;
use seedlog::tuning::PRODUCER_ID_TIMEOUT;

use crate::context::{CheckContext, SentResponse, Step};
use crate::quorum::closed;
use crate::requests::{AttemptId, Requests};

#[derive(Clone, Default)]
pub struct Forwards {
    waiting: Vec<Waiting>,
    /// The connection of the last attempt, while it is open.
    conn: Option<ConnId>,
    /// The attempts to get a block of producer ids.
    block: Attempts,
    /// The unused part of the last block: the next id and the exclusive end.
    ids: (ProducerId, ProducerId),
}

#[derive(Clone)]
struct Waiting {
    seq: AttemptId,
    request: Arc<Request>,
    until: Instant,
    attempts: Attempts,
}

#[derive(Clone, Copy, Default)]
struct Attempts {
    in_flight: Option<(ConnId, CorrelationId)>,
    retry_at: Instant,
}

impl Attempts {
    fn is_ready(&self, now: Instant) -> bool {
        self.in_flight.is_none() && now >= self.retry_at
    }

    /// Ends the in-flight attempt if `is_match` accepts its connection and correlation id. Returns
    /// whether the attempt ended.
    fn ends(&mut self, is_match: impl Fn((ConnId, CorrelationId)) -> bool, now: Instant) -> bool {
        let ends = self.in_flight.take_if(|id| is_match(*id)).is_some();
        if ends {
            self.retry_at = now + FORWARD_RETRY_BACKOFF;
        }
        ends
    }
}

/// Returns how long a request waits for the controller, or `None` if it does not need the
/// controller.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "no simulated process forwards the other requests"
)]
fn timeout(request: &Request, step: &Step<'_>) -> Option<Duration> {
    let forwarded = match request {
        Request::InitProducerId(it) if it.transactional_id.is_none() => {
            return Some(PRODUCER_ID_TIMEOUT);
        }
        Request::CreateTopics(it) => it.timeout,
        Request::DeleteTopics(it) => it.timeout,
        Request::CreatePartitions(it) => it.timeout,
        Request::AlterPartitionReassignments(it) => it.timeout,
        Request::ElectLeaders(it) => it.timeout,
        Request::IncrementalAlterConfigs(_)
        | Request::ListPartitionReassignments(_)
        | Request::DescribeQuorum(_) => Duration::ZERO,
        _ => return None,
    };
    let longest = step.scenario.broker.request_timeout;
    Some(if forwarded.is_zero() { longest } else { forwarded.min(longest) })
}

impl Forwards {
    pub fn step(&mut self, step: &Step<'_>, requests: &Requests, cx: &mut CheckContext<'_>) {
        let now = step.now.mono;
        let old_ids = self.ids;
        let needed = self.needed_ids();
        let decided = self.on_response(step);
        let new_ids = (self.ids != old_ids).then(|| self.ids.1.0 - self.ids.0.0);
        for conn in closed(step) {
            self.conn.take_if(|open| *open == conn);
            let all = self.waiting.iter_mut().map(|it| &mut it.attempts);
            for attempts in all.chain([&mut self.block]) {
                attempts.ends(|(on, _)| on == conn, now);
            }
        }
        for (seq, request) in requests.begun(step) {
            let Some(until) = timeout(request, step).map(|timeout| now + timeout) else {
                continue;
            };
            let request = Arc::clone(request);
            self.waiting.push(Waiting { seq, request, until, attempts: Attempts::default() });
        }
        for (seq, sent) in requests.responses(step) {
            let Some(waiting) = self.waiting.iter().find(|it| it.seq == seq) else { continue };
            let is_late = now >= waiting.until && !error_of(sent.response).is_ok();
            let is_decided = decided.is_some_and(|it| it == (seq, sent.response));
            let is_allowed = is_late || is_decided || self.has_unused_id(sent);
            rule!(
                cx,
                AnsweredInTime,
                is_allowed,
                "responded with {:?} without a controller response or a timeout",
                sent.response
            );
        }
        self.waiting.retain(|it| requests.is_waiting(it.seq));
        if let Some(count) = new_ids
            && step.begun.is_empty()
        {
            self.uses_block(needed.saturating_sub(count.try_into().unwrap_or(0)), step, cx);
        }
        step.effects.iter().for_each(|effect| self.sends(effect, now, cx));
        for Waiting { seq, request, until, attempts } in &self.waiting {
            let wants_id = matches!(**request, Request::InitProducerId(_));
            let attempts = if wants_id { &self.block } else { attempts };
            let is_idle = self.conn.is_some() && attempts.is_ready(now);
            let is_late = *step.input == Input::Wake && now >= *until;
            let is_allowed = !is_idle && !is_late && decided.is_none_or(|(of, _)| of != *seq);
            rule!(
                cx,
                AnsweredInTime,
                is_allowed,
                "neither responded to {request:?} nor forwarded it to the controller"
            );
        }
    }

    /// Returns the number of producers that are waiting for an id.
    fn needed_ids(&self) -> usize {
        self.waiting.iter().filter(|it| matches!(*it.request, Request::InitProducerId(_))).count()
    }

    /// Checks that the ids of a new block go to the waiting producers. `left` is the number of
    /// producers that the block cannot serve. The broker may request another block only if `left`
    /// is above 0.
    fn uses_block(&self, left: usize, step: &Step<'_>, cx: &mut CheckContext<'_>) {
        let allocates = step.sent().any(|it| matches!(it, Request::AllocateProducerIds(_)));
        let is_allowed = self.needed_ids() == left && (left > 0 || !allocates);
        rule!(cx, AnsweredInTime, is_allowed, "did not use its new block of producer ids");
    }

    /// Processes a controller response. Returns it if it completes a forwarded request, which means
    /// that the broker must not retry.
    fn on_response<'a>(&mut self, step: &Step<'a>) -> Option<(AttemptId, &'a Response)> {
        let Input::Response { conn, correlation, response } = step.input else { return None };
        let is_match = |id| id == (*conn, *correlation);
        let now = step.now.mono;
        if self.block.ends(is_match, now)
            && let Response::AllocateProducerIds(reply) = &**response
            && reply.error.is_ok()
            && reply.first.0 >= 0
            && reply.count > 0
        {
            self.ids = (reply.first, ProducerId(reply.first.0 + i64::from(reply.count)));
            self.block.retry_at = now;
        }
        let mut all = self.waiting.iter_mut();
        let seq = all.find_map(|it| it.attempts.ends(is_match, now).then_some(it.seq))?;
        (error_of(response) != ErrorCode::NotController).then_some((seq, &**response))
    }

    /// Returns whether a response has an unused id from the block. Coordinators also take ids, so
    /// there may be gaps.
    fn has_unused_id(&mut self, sent: &SentResponse<'_>) -> bool {
        let Response::InitProducerId(reply) = sent.response else { return false };
        let is_new = (self.ids.0..self.ids.1).contains(&reply.producer_id);
        self.ids.0 = self.ids.0.max(ProducerId(reply.producer_id.0 + 1));
        is_new && reply.producer_epoch.0 == 0
    }

    fn sends(&mut self, effect: &Effect, now: Instant, cx: &mut CheckContext<'_>) {
        let Effect::Send { conn, correlation, request } = effect else { return };
        let attempts = if matches!(**request, Request::AllocateProducerIds(_)) {
            Some(&mut self.block)
        } else {
            // The same client request may have arrived on two connections.
            let same = self.waiting.iter_mut().filter(|it| Arc::ptr_eq(&it.request, request));
            same.map(|it| &mut it.attempts).min_by_key(|attempts| !attempts.is_ready(now))
        };
        let Some(attempts) = attempts else { return };
        let api = request.api().name();
        rule!(cx, NoFlood, attempts.is_ready(now), "resent {api} without backoff");
        attempts.in_flight = Some((*conn, *correlation));
        self.conn = Some(*conn);
    }
}
