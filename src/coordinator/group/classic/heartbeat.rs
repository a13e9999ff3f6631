//! Heartbeat. Also dispatches classic protocol requests to a classic group or a consumer group
//! (KIP-848).

use alloc::sync::Arc;

use super::{ClassicGroup, State};
use crate::coordinator::group::Step;
use crate::coordinator::group::groups::Groups;
use crate::coordinator::{ClientRequest, Requester};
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
        let call = &ClientRequest { to, request };
        if let Request::JoinGroup(join) = &**request {
            self.join(step, call, join);
        } else if let Request::SyncGroup(sync) = &**request {
            if self.is_mixed(&sync.group) {
                self.sync_mixed(step, call, sync);
            } else {
                self.sync(step, call, sync);
            }
        } else if let Request::Heartbeat(heartbeat) = &**request {
            if self.is_mixed(&heartbeat.group) {
                self.heartbeat_mixed(step, call, heartbeat);
            } else {
                self.heartbeat(step, to, heartbeat);
            }
        } else if let Request::LeaveGroup(leave) = &**request {
            if self.is_mixed(&leave.group) {
                self.leave_mixed(step, call, leave);
            } else {
                self.leave(step, to, leave);
            }
        } else {
            return false;
        }
        true
    }

    fn heartbeat(&self, step: &mut Step<'_>, to: Requester, request: &HeartbeatRequest) {
        let classic = self.classic(&request.group);
        let verdict = classic.map_or(Err(ErrorCode::UnknownMemberId), |classic| {
            classic.check_heartbeat(request).map(|()| classic.state)
        });
        let error = match verdict {
            Ok(State::PreparingRebalance) => ErrorCode::RebalanceInProgress,
            Ok(State::Empty | State::CompletingRebalance | State::Stable) => ErrorCode::None,
            Err(error) => error,
        };
        if verdict.is_ok() {
            self.renew_session(step, &request.group, &request.member);
        }
        step.reply(to, Response::Heartbeat(HeartbeatResponse { error }));
    }
}

impl ClassicGroup {
    fn check_heartbeat(&self, request: &HeartbeatRequest) -> Result<(), ErrorCode> {
        self.check_member(&request.member, request.instance.as_deref())?;
        if request.generation == self.generation {
            Ok(())
        } else {
            Err(ErrorCode::IllegalGeneration)
        }
    }
}
