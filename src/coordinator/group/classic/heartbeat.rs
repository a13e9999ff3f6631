//! Heartbeat. Also dispatches classic protocol requests to a classic group or a consumer group
//! (KIP-848).

use alloc::sync::Arc;

use super::{ClassicGroup, State};
use crate::coordinator::Requester;
use crate::coordinator::group::Step;
use crate::coordinator::group::groups::Groups;
use crate::error::ErrorCode;
use crate::message::group::{HeartbeatRequest, HeartbeatResponse};
use crate::message::{Request, Response};

impl Groups {
    pub(in crate::coordinator::group) fn classic_request(
        &mut self,
        step: &mut Step<'_>,
        to: Requester,
        request: &Arc<Request>,
    ) -> bool {
        let from = (to, request);
        if let Request::JoinGroup(asked) = &**request {
            self.join(step, from, asked);
        } else if let Request::SyncGroup(asked) = &**request {
            if self.is_mixed(&asked.group) {
                self.sync_mixed(step, from, asked);
            } else {
                self.sync(step, from, asked);
            }
        } else if let Request::Heartbeat(asked) = &**request {
            if self.is_mixed(&asked.group) {
                self.heartbeat_mixed(step, from, asked);
            } else {
                self.heartbeat(step, to, asked);
            }
        } else if let Request::LeaveGroup(asked) = &**request {
            if self.is_mixed(&asked.group) {
                self.leave_mixed(step, from, asked);
            } else {
                self.leave(step, to, asked);
            }
        } else {
            return false;
        }
        true
    }

    fn heartbeat(&self, step: &mut Step<'_>, to: Requester, asked: &HeartbeatRequest) {
        let classic = self.classic(&asked.group);
        let verdict = classic.map_or(Err(ErrorCode::UnknownMemberId), |classic| {
            classic.check_heartbeat(asked).map(|()| classic.state)
        });
        let error = match verdict {
            Ok(State::PreparingRebalance) => ErrorCode::RebalanceInProgress,
            Ok(State::Empty | State::CompletingRebalance | State::Stable) => ErrorCode::None,
            Err(error) => error,
        };
        if verdict.is_ok() {
            self.renew_session(step, &asked.group, &asked.member);
        }
        step.answer(to, Response::Heartbeat(HeartbeatResponse { error }));
    }
}

impl ClassicGroup {
    fn check_heartbeat(&self, asked: &HeartbeatRequest) -> Result<(), ErrorCode> {
        self.check_member(&asked.member, asked.instance.as_deref())?;
        if asked.generation == self.generation { Ok(()) } else { Err(ErrorCode::IllegalGeneration) }
    }
}
