//! A consumer commits what its application asks for, in order and in the name of its membership,
//! and tells it what came of that. One that commits by itself does so in time.

use std::collections::VecDeque;
use std::sync::Arc;

use seedlog::error::ErrorCode;
use seedlog::ids::{CallId, LeaderEpoch, TopicRef};
use seedlog::message::commit::{CommittedPartition, OffsetCommitRequest};
use seedlog::message::{Request, Response};
use seedlog::op::{Op, Outcome, Position, Rebalance};
use seedlog::time::Instant;

use super::member::{Member, Stage};
use crate::conduct::calls::Call;
use crate::conduct::calm::error_of;
use crate::conduct::clients::Known;
use crate::conduct::clients::turn::{Deed, Retry, Turn, is_elsewhere, passes};

#[derive(Clone, Default)]
pub struct Commits {
    /// The application's, oldest first.
    calls: VecDeque<Commit>,
    is_in_flight: bool,
    /// The last request has failed, so that a commit may wait for its next try.
    has_failed: bool,
    /// When records were polled that nothing has kept the consumer from committing.
    polled: Option<Instant>,
    /// It has to commit these in this step.
    is_due: bool,
}

#[derive(Clone)]
struct Commit {
    call: CallId,
    op: Arc<Op>,
    /// [`Member::losses`] at the time of the call.
    losses: u64,
    retry: Retry,
    /// A try may have had its effect.
    is_in_doubt: bool,
    /// The last answer, unless that only says to try again.
    verdict: Option<ErrorCode>,
}

impl Commits {
    pub fn take(
        &mut self,
        deed: Deed<'_>,
        member: &Member,
        known: &Known,
        turn: &mut Turn<'_, '_>,
    ) {
        let config = turn.settings.consumer;
        match deed {
            Deed::Called(call, op) if matches!(**op, Op::Commit(_)) => {
                let (op, losses, retry) = (Arc::clone(op), member.losses, Retry::default());
                let commit = Commit { call, op, losses, retry, is_in_doubt: false, verdict: None };
                self.calls.push_back(commit);
            }
            Deed::Called(_, op) => {
                let has_waited = |at| turn.now.since(at) >= config.auto_commit_interval;
                let polls = matches!(**op, Op::Poll { .. }) && self.polled.is_some_and(has_waited);
                self.is_due |= polls || (**op == Op::Close && !member.is_leaving);
            }
            Deed::Sent(flight) => {
                if let Request::OffsetCommit(request) = &*flight.request {
                    self.sent(request, member, turn);
                }
            }
            Deed::Answered(_, response @ Response::OffsetCommit(_)) => {
                self.ended(error_of(response).unwrap_or_default(), turn);
            }
            Deed::Answered(_, response) if may_end_position(response) => self.polled = None,
            Deed::Unanswered(flight) if matches!(*flight.request, Request::OffsetCommit(_)) => {
                self.ended(ErrorCode::NetworkException, turn);
            }
            Deed::Returned(_, Outcome::Polled(records)) if !records.is_empty() => {
                self.polled = self.polled.or(config.enable_auto_commit.then_some(turn.now));
            }
            Deed::Returned(_, Outcome::Rebalanced(change)) => {
                let revokes = matches!(**change, Rebalance::Revoked(_));
                self.is_due |= revokes && config.commit_before_rejoin;
                self.polled = self.polled.filter(|_| self.is_due || !revokes);
            }
            Deed::Returned(call, outcome) => {
                self.returned(call, outcome, (member, member.is_at_rest(&known.leaders)), turn);
            }
            Deed::Woken | Deed::Answered(..) | Deed::Disconnected | Deed::Unanswered(_) => {}
        }
    }

    fn sent(&mut self, request: &OffsetCommitRequest, member: &Member, turn: &mut Turn<'_, '_>) {
        must!(turn, !self.is_in_flight, "sends a commit while it waits for one");
        (self.is_in_flight, self.polled) = (true, None);
        let is_nobody = member.topics.is_empty() || member.is_leaving;
        let is_own =
            member.is(&request.committer) || (is_nobody && request.committer.generation < 0);
        must!(turn, is_own, "commits in the name of a place that it does not have");
        if turn.settings.consumer.enable_auto_commit {
            return;
        }
        let Some(first) = self.calls.front_mut() else {
            return must!(turn, false, "commits, though nobody has asked it to");
        };
        let may = first.verdict.take().is_none_or(|it| it == ErrorCode::StaleMemberEpoch);
        must!(turn, may, "repeats a commit that has its answer");
        first.retry.tries("a commit", turn);
        if let Op::Commit(Some(positions)) = &*first.op {
            let is_asked = |sent| positions.iter().any(|asked| is_same(asked, sent));
            must!(
                turn,
                request.partitions.iter().all(is_asked),
                "commits other offsets than asked"
            );
        }
        // KIP-320: the next owner has to find out whether the log was truncated.
        let has_epochs = request.partitions.iter().all(|it| it.leader_epoch != LeaderEpoch::NONE);
        must!(turn, has_epochs, "commits an offset without its leader epoch");
    }

    fn ended(&mut self, error: ErrorCode, turn: &Turn<'_, '_>) {
        (self.is_in_flight, self.has_failed) = (false, passes(error));
        let is_called = !turn.settings.consumer.enable_auto_commit;
        let Some(first) = self.calls.front_mut().filter(|_| is_called) else { return };
        if passes(error) {
            first.retry.failed(turn);
            first.is_in_doubt |= is_elsewhere(error)
                || matches!(error, ErrorCode::NetworkException | ErrorCode::RequestTimedOut);
        } else {
            first.verdict = Some(error);
        }
    }

    fn returned(
        &mut self,
        call: &Call,
        outcome: &Outcome,
        (member, is_at_rest): (&Member, bool),
        turn: &mut Turn<'_, '_>,
    ) {
        let index = self.calls.iter().position(|commit| commit.call == call.id);
        let Some(commit) = index.and_then(|index| self.calls.remove(index)) else { return };
        let config = turn.settings.consumer;
        if config.enable_auto_commit {
            return;
        }
        let is_accepted = commit.verdict == Some(ErrorCode::None);
        let (Outcome::Failed(error) | Outcome::Unknown(error)) = *outcome else {
            let is_empty = !matches!(&*call.op, Op::Commit(Some(it)) if !it.is_empty());
            return must!(turn, is_accepted || is_empty, "tells of a commit that nobody accepted");
        };
        let is_true = match matches!(outcome, Outcome::Failed(_)) {
            true => !commit.is_in_doubt,
            false => commit.retry.failures > 0,
        };
        must!(turn, is_true && !is_accepted, "tells its application {outcome:?} of a commit");
        let has_reason = commit.verdict.is_some()
            || turn.now.since(call.since) >= config.api_timeout
            || commit.losses != member.losses
            || member.is_leaving
            || (turn.brings(call.id) && !is_at_rest);
        must!(turn, has_reason, "gives a commit up with {error:?}, without a reason");
    }

    pub fn settled(&mut self, member: &Member, can: bool, turn: &mut Turn<'_, '_>) {
        let config = turn.settings.consumer;
        let can = can && member.stage == Stage::Stable;
        let is_due = std::mem::take(&mut self.is_due);
        self.polled = self.polled.filter(|_| can && !self.is_busy());
        if let Some(at) = self.polled {
            must!(turn, !is_due, "does not commit what its application has polled");
            self.polled = self.polled.filter(|_| !member.is_leaving);
            if config.auto_commit_in_background && !member.is_leaving {
                turn.owes(at + config.auto_commit_interval, "commit");
            }
        }
        let Some(first) = self.calls.front().filter(|_| !config.enable_auto_commit) else { return };
        let is_open = first.verdict.is_none_or(|it| it == ErrorCode::StaleMemberEpoch);
        must!(turn, is_open, "does not tell what has come of a commit");
        if can && !self.is_in_flight && !member.round.must_rejoin {
            turn.owes(first.retry.latest, "send a commit");
        }
    }

    /// Whether a commit may be under way.
    pub fn is_busy(&self) -> bool {
        self.is_in_flight || self.has_failed || !self.calls.is_empty()
    }
}

/// Whether a consumer may have no position after this answer, and so nothing to commit.
fn may_end_position(response: &Response) -> bool {
    let ends = |error: ErrorCode| {
        error == ErrorCode::OffsetOutOfRange || !(error.is_ok() || passes(error))
    };
    matches!(response, Response::Fetch(it) if it.partitions.iter().any(|part| ends(part.error)))
        || matches!(response, Response::OffsetForLeaderEpoch(_))
}

fn is_same(asked: &Position, sent: &CommittedPartition) -> bool {
    matches!(&sent.topic, TopicRef::Name(name) if *name == asked.topic)
        && (sent.partition, sent.offset) == (asked.partition, asked.offset)
}
