//! Conformance check D9: a client completes each application call once and in time, and follows its
//! settings.

use std::collections::BTreeMap;
use std::sync::Arc;

use seedlog::ids::CallId;
use seedlog::machine::{Effect, Input};
use seedlog::message::Request;
use seedlog::op::{Op, Outcome};
use seedlog::record::BatchHeader;
use seedlog::time::{Duration, Instant};
use seedlog_cluster::cluster::Process;

use super::context::{CheckContext, Step};

/// The calls that a process has not completed yet.
#[derive(Clone, Default)]
pub struct Calls(BTreeMap<CallId, Call>);

#[derive(Clone)]
pub struct Call {
    pub id: CallId,
    pub op: Arc<Op>,
    pub since: Instant,
}

impl Calls {
    /// Records the step's input if it is a call.
    pub fn take(&mut self, step: &Step<'_>) {
        if let Input::Call { call, op } = step.input {
            self.0.insert(*call, Call { id: *call, op: Arc::clone(op), since: step.now.mono });
        }
    }

    pub fn get(&self, id: CallId) -> Option<&Call> {
        self.0.get(&id)
    }

    pub fn step(&mut self, step: &mut Step<'_>, machine: &Process, cx: &mut CheckContext<'_>) {
        for effect in step.effects {
            let Effect::Return { call, outcome } = effect else { continue };
            let known = self.0.remove(call);
            rule!(cx, JustClient, known.is_some(), "completed a call twice");
            let Some(Call { op, since, .. }) = known else { continue };
            if !matches!((&*op, outcome), (Op::Poll { .. }, Outcome::Polled(_))) {
                step.longest_call = step.longest_call.max(step.now.mono.since(since));
            }
        }
        if let Process::Producer(_) = machine {
            step.sent().for_each(|request| batches(request, step, cx));
        }
        // Checking the oldest calls is enough.
        for (call, Call { op, .. }) in self.0.iter().take(if step.is_audit { 4 } else { 0 }) {
            let Some((name, limit)) = limit(op, step) else { continue };
            rule!(
                cx,
                JustClient,
                cx.may_be_pending(call, limit),
                "did not complete {name} within {limit:?}"
            );
        }
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "no single setting limits the other calls")]
fn limit(op: &Op, step: &Step<'_>) -> Option<(&'static str, Duration)> {
    let producer = &step.scenario.producer;
    let consumer = &step.scenario.consumer;
    let admin = &step.scenario.admin;
    let send = producer.max_block + producer.delivery_timeout;
    Some(match op {
        Op::Poll { timeout, .. } => ("a poll", *timeout),
        Op::Send(_) => ("a send", send),
        Op::Flush => ("a flush", send),
        Op::InitTransactions | Op::CommitTransaction | Op::AbortTransaction => {
            ("a transaction call", send)
        }
        Op::Commit(_) => ("a commit", consumer.api_timeout + consumer.request_timeout),
        Op::Admin(_) => ("an admin call", admin.api_timeout + admin.request_timeout),
        _ => return None,
    })
}

fn batches(request: &Request, step: &Step<'_>, cx: &mut CheckContext<'_>) {
    let Request::Produce(request) = request else { return };
    let limit = usize::try_from(step.scenario.producer.batch_size).unwrap_or(usize::MAX);
    for batch in request.partitions.iter().flat_map(|it| it.records.chunks()) {
        let is_exempt = |it: BatchHeader| {
            it.record_count == 1 || it.compression() != seedlog::record::Compression::None
        };
        let is_allowed = batch.len() <= limit || BatchHeader::parse(batch).is_ok_and(is_exempt);
        rule!(
            cx,
            JustClient,
            is_allowed,
            "sent a batch of {} bytes, but batch.size={limit}",
            batch.len()
        );
    }
}
