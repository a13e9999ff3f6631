//! Responses, which wait until the records that they depend on are committed.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::Step;
use super::deadlines::Timer;
use super::groups::{Groups, Kind};
use super::log::CoordinatorLog;
use super::waiting::Waiting;
use crate::coordinator::{ClientRequest, Requester};
use crate::error::ErrorCode;
use crate::ids::{Offset, ProducerEpoch, ProducerId};
use crate::machine::{Effect, Effects};
use crate::message::group::{JoinGroupResponse, SyncGroupResponse};
use crate::message::{Request, Response, error_response};

/// A producer id with its epoch.
pub(super) type Producer = (ProducerId, ProducerEpoch);

impl Step<'_> {
    pub(super) fn respond(&mut self, (to, correlation): Requester, response: Arc<Response>) {
        self.out.push(Effect::Respond { to, correlation, response });
    }

    pub(super) fn reply(&mut self, to: Requester, response: Response) {
        self.respond(to, Arc::new(response));
    }

    pub(super) fn refuse(&mut self, to: Requester, request: &Request, error: ErrorCode) {
        self.reply(to, refused(request, error));
    }

    /// Sends the response once all records below `end` are committed.
    pub(super) fn reply_at(&mut self, end: Offset, call: &ClientRequest<'_>, response: Response) {
        if end <= self.log.high_watermark() {
            self.reply(call.to, response);
            return;
        }
        let request = Arc::clone(call.request);
        let response = Arc::new(response);
        let number = self.log.wait(end, Waiting::Answer { to: call.to, request, response });
        self.limit_wait(end, number);
    }

    /// Limits a response's wait to `offsets.commit.timeout.ms`.
    pub(super) fn limit_wait(&mut self, end: Offset, number: u64) {
        let at = self.now() + self.ctx.config.offsets_commit_timeout;
        self.deadlines.set(Timer::Write(end, number), at);
    }
}

fn refused(request: &Request, error: ErrorCode) -> Response {
    error_response::coordinated(request, error)
        .expect("every coordinator request has an error response")
}

/// Maps a log append error to the error for the client (Kafka's
/// `CoordinatorOperationExceptionHelper`).
pub(super) const fn append_error(error: ErrorCode) -> ErrorCode {
    if matches!(
        error,
        ErrorCode::UnknownTopicOrPartition
            | ErrorCode::NotEnoughReplicas
            | ErrorCode::NotEnoughReplicasAfterAppend
            | ErrorCode::RequestTimedOut
    ) {
        ErrorCode::CoordinatorNotAvailable
    } else if matches!(error, ErrorCode::NotLeaderOrFollower | ErrorCode::KafkaStorageError) {
        ErrorCode::NotCoordinator
    } else if matches!(
        error,
        ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge | ErrorCode::InvalidFetchSize
    ) {
        ErrorCode::UnknownServerError
    } else {
        error
    }
}

/// Builds a JoinGroup error response.
pub(super) fn join_error(member: Arc<str>, error: ErrorCode) -> Response {
    Response::JoinGroup(JoinGroupResponse {
        error,
        generation: -1,
        protocol_type: None,
        protocol: None,
        leader: Arc::default(),
        skip_assignment: false,
        member,
        members: Vec::new(),
    })
}

/// Builds a SyncGroup error response.
pub(super) fn sync_error(error: ErrorCode) -> Response {
    Response::SyncGroup(SyncGroupResponse {
        error,
        protocol_type: None,
        protocol: None,
        assignment: bytes::Bytes::new(),
    })
}

impl Groups {
    /// Fails a request whose records were not committed in time. The records may still be committed
    /// later.
    pub(super) fn write_timed_out(&mut self, step: &mut Step<'_>, end: Offset, number: u64) {
        match step.log.give_up(end, number) {
            Some(Waiting::Answer { to, request, .. }) => {
                step.refuse(to, &request, append_error(ErrorCode::RequestTimedOut));
            }
            Some(Waiting::Assigned { group, generation, .. }) => {
                let error = append_error(ErrorCode::RequestTimedOut);
                self.not_assigned(step, &group, generation, error);
            }
            Some(Waiting::Note(_)) | None => panic!("only client requests have a write timeout"),
        }
    }

    /// Rejects every request that waits for a response.
    pub(super) fn refuse_all(self, log: CoordinatorLog, out: &mut Effects, error: ErrorCode) {
        let mut refuse = |(to, correlation), response| {
            out.push(Effect::Respond { to, correlation, response: Arc::new(response) });
        };
        for waiting in log.into_waiting() {
            match waiting {
                Waiting::Answer { to, request, .. } => refuse(to, refused(&request, error)),
                Waiting::Assigned { .. } | Waiting::Note(_) => {}
            }
        }
        for (_, group) in self.iter() {
            match &group.kind {
                Kind::Classic(classic) => {
                    for (id, member) in &classic.members {
                        if let Some(to) = member.joining {
                            refuse(to, join_error(id.clone(), error));
                        }
                        if let Some(to) = member.syncing {
                            refuse(to, sync_error(error));
                        }
                    }
                }
                // Consumer protocol requests wait only for the log, so they were rejected above.
                Kind::Consumer(_) => {}
            }
        }
    }
}
