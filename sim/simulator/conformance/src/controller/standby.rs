//! A standby controller makes no decisions and serves no data, because its metadata may be stale.
//! It rejects requests so that their senders look for the active controller (KIP-631).

use std::sync::Arc;

use seedlog::controller::Controller;
use seedlog::error::ErrorCode;
use seedlog::ids::{ConnId, CorrelationId};
use seedlog::machine::{Effect, Effects, Input, Machine as _};
use seedlog::message::Api;
use seedlog::message::error_response::error_of;
use seedlog::rng::Rng;

use super::fuzzed::of_broker;
use crate::context::{CheckContext, Step};
use crate::operators::Fuzzer;
use crate::requests::Requests;

pub fn audit(controller: &Controller, requests: &Requests, cx: &mut CheckContext<'_>) {
    for (_, request) in requests.waiting() {
        let is_allowed = matches!(request.api(), Api::Vote | Api::QuorumFetch);
        let action = request.api().name();
        rule!(
            cx,
            AnsweredInTime,
            is_allowed,
            "is not the active controller, but delayed its response to {action}"
        );
    }
    let is_allowed =
        controller.image().brokers.keys().all(|it| controller.session_end(*it).is_none());
    rule!(
        cx,
        JustController,
        is_allowed,
        "is not the active controller, but keeps broker sessions"
    );
}

/// Sends fuzzed requests to a clone, because brokers rarely contact a standby in a run.
pub fn probe_clone(step: &Step<'_>, controller: &Controller, cx: &mut CheckContext<'_>) {
    let rng = &mut Rng::from_number(step.now.mono.as_nanos());
    let mut fuzzer = Fuzzer { image: controller.image(), rng };
    let requests = [Some(fuzzer.order()), Some(fuzzer.order()), of_broker(&mut fuzzer)];
    let mut copy = controller.clone();
    for request in requests.into_iter().flatten().map(Arc::new) {
        let from = ConnId::inbound(u64::MAX);
        let out = &mut Effects::new();
        let api = request.api().name();
        copy.step(step.now, Input::Request { from, correlation: CorrelationId(0), request }, out);
        let refuses = out.as_slice().iter().any(|effect| {
            matches!(effect, Effect::Respond { to, response, .. }
                if *to == from && error_of(response) == ErrorCode::NotController)
        });
        rule!(
            cx,
            JustController,
            refuses,
            "failed a probe: it is not the active controller, but its clone did not reject {api}"
        );
    }
}
