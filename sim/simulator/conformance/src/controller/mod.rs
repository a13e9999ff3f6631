//! Conformance check D8: the active controller makes exactly the metadata changes that requests and
//! timers require.

mod brokers;
mod fuzzed;
mod isr;
mod moves;
mod partitions;
mod periodic;
mod standby;

use std::sync::Arc;

use seedlog::controller::Controller;
use seedlog::ids::{Offset, QuorumEpoch};
use seedlog::machine::Input;
use seedlog::message::{Request, Response};
use seedlog::metadata::Image;
use seedlog::time::Instant;

use self::brokers::Sessions;
use self::periodic::{PeriodicTasks, ReadyTasks};
use super::context::{CheckContext, Step};
use super::operators::{self, Errors};
use super::requests::{AttemptId, Requests};

#[derive(Clone, Default)]
pub struct ControllerModel {
    term: Option<Term>,
    /// When a clone of the controller was last fuzzed.
    tried: Instant,
}

/// The reference model of a controller since it became active.
#[derive(Clone)]
struct Term {
    epoch: QuorumEpoch,
    /// The metadata including uncommitted changes. `end` is the end offset of the metadata log.
    image: Arc<Image>,
    end: Offset,
    sessions: Sessions,
    periodic: PeriodicTasks,
    /// The expected responses to pending requests.
    expected_responses: Vec<(AttemptId, ExpectedResponse)>,
}

/// An expected response.
#[derive(Clone, Debug)]
enum ExpectedResponse {
    Whole(Box<Response>),
    Errors(Errors),
}

/// The metadata change of one step.
struct Change<'a> {
    step: &'a Step<'a>,
    request: Option<&'a Request>,
    tasks: ReadyTasks,
    old: &'a Image,
    new: &'a Image,
    /// The log end offset before and after the step.
    ends: (Offset, Offset),
}

impl ControllerModel {
    pub fn step(
        &mut self,
        step: &Step<'_>,
        controller: &Controller,
        requests: &Requests,
        cx: &mut CheckContext<'_>,
    ) {
        self.term
            .take_if(|term| term.epoch != controller.raft().epoch() || !controller.is_active());
        let has_snapshot = controller.applied() >= controller.raft().start_offset();
        rule!(cx, JustController, has_snapshot, "has not loaded its metadata snapshot");
        let should_probe = step.now.mono.since(self.tried) >= fuzzed::INTERVAL;
        if should_probe {
            self.tried = step.now.mono;
        }
        let Some(image) = controller.speculative() else {
            if step.is_audit {
                standby::audit(controller, requests, cx);
            }
            if should_probe {
                standby::probe_clone(step, controller, cx);
            }
            return;
        };
        let is_new = self.term.is_none();
        let term = self.term.get_or_insert_with(|| Term {
            epoch: controller.raft().epoch(),
            image: Arc::clone(image),
            end: controller.raft().high_watermark(),
            sessions: Sessions::begin(controller.image(), step),
            periodic: PeriodicTasks::begin(step.now.mono),
            expected_responses: Vec::new(),
        });
        term.step(step, controller, requests, is_new, cx);
        if should_probe {
            fuzzed::probe_clone(term, step, controller, requests, cx);
        }
    }
}

impl Term {
    fn step(
        &mut self,
        step: &Step<'_>,
        controller: &Controller,
        requests: &Requests,
        is_first: bool,
        cx: &mut CheckContext<'_>,
    ) {
        let Some(new) = controller.speculative() else { return };
        let old = std::mem::replace(&mut self.image, Arc::clone(new));
        let end = controller.raft().end_offset();
        let ends = (std::mem::replace(&mut self.end, end), end);
        let tasks = if is_first { ReadyTasks::default() } else { self.periodic.ready_tasks(step) };
        let begun = requests.begun(step).next();
        let request = begun.map(|(_, request)| &**request);
        let change = Change { step, request, tasks, old: &old, new, ends };
        // The state between two requests, or between a timer and a request, is not observable.
        let is_isolated =
            !is_first && step.begun.len() + usize::from(*step.input == Input::Wake) <= 1;
        if is_isolated {
            let expected = self.decides(&change, controller, cx);
            self.expected_responses.extend(begun.map(|(seq, _)| seq).zip(expected));
        }
        self.sessions.step(&change, is_isolated, controller, cx);
        self.periodic.step(&change, controller, cx);
        self.check_responses(step, requests, cx);
    }

    fn decides(
        &self,
        change: &Change<'_>,
        controller: &Controller,
        cx: &mut CheckContext<'_>,
    ) -> Option<ExpectedResponse> {
        let Change { step, old, new, .. } = *change;
        if !std::ptr::eq(old, new) {
            self.sessions.changes(change, cx);
            change.partitions(cx);
        }
        self.periodic.check_tasks(change, cx);
        let request = change.request?;
        let whole = if let Request::AlterPartition(request) = request {
            Some(Response::AlterPartition(change.alters(request, cx)))
        } else if let Request::ListPartitionReassignments(request) = request {
            // The response reflects only committed metadata.
            Some(operators::reassignments(request, controller.image()))
        } else {
            self.sessions.expected_response(change, cx)
        };
        let whole = whole.map(|response| ExpectedResponse::Whole(Box::new(response)));
        whole
            .or_else(|| operators::judge(request, old, new, step, cx).map(ExpectedResponse::Errors))
    }

    fn check_responses(&mut self, step: &Step<'_>, requests: &Requests, cx: &mut CheckContext<'_>) {
        for (seq, sent) in requests.responses(step) {
            let request = &*sent.request;
            let reply = sent.response;
            if let (Request::CreateTopics(request), Response::CreateTopics(reply)) =
                (request, reply)
            {
                let is_valid = operators::describes_new_topics(request, reply);
                rule!(cx, JustController, is_valid, "responded with {reply:?} to {request:?}");
            }
            let Some((_, expected)) = self.expected_responses.iter().find(|(of, _)| *of == seq)
            else {
                continue;
            };
            let is_right = match expected {
                ExpectedResponse::Whole(expected) => *reply == **expected,
                ExpectedResponse::Errors(expected) => expected.matches_response(reply),
            };
            rule!(
                cx,
                JustController,
                is_right,
                "responded with {reply:?} to {request:?}; expected {expected:?}"
            );
        }
        self.expected_responses.retain(|(seq, _)| requests.is_waiting(*seq));
    }
}
