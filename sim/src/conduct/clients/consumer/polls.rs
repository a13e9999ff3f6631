//! A poll waits as long as it may. A member whose application does not poll in time leaves its
//! group (KIP-62), as does one that unsubscribes; no other does.

use seedlog::ids::CallId;
use seedlog::message::Request;
use seedlog::op::{Op, Outcome};
use seedlog::time::Instant;

use super::member::{Member, Stage};
use crate::conduct::calls::Call;
use crate::conduct::clients::Known;
use crate::conduct::clients::turn::{Deed, Turn};

#[derive(Clone, Default)]
pub struct Polls {
    /// The poll that waits, and its timeout.
    open: Option<(CallId, Instant)>,
    /// When the application has to poll again.
    next: Option<Instant>,
    /// The call to unsubscribe or to close, and its timeout.
    leaving: Option<(CallId, Instant)>,
    farewell: Farewell,
}

/// Whether the member tells its coordinator that it leaves.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Farewell {
    #[default]
    No,
    May,
    Must,
}

impl Polls {
    pub fn take(
        &mut self,
        deed: Deed<'_>,
        member: &mut Member,
        known: &Known,
        turn: &mut Turn<'_, '_>,
    ) {
        if !known.coordinators.reaches_group(&known.links) && self.farewell == Farewell::Must {
            self.farewell = Farewell::May;
        }
        match deed {
            Deed::Called(id, op) => self.called(id, op, member, turn),
            Deed::Woken if self.leaving.is_none() && self.next.is_some_and(|at| at <= turn.now) => {
                self.next = None;
                self.leaves(member);
                member.begin(Stage::Away);
            }
            Deed::Sent(flight) => self.sent(&flight.request, member, turn),
            Deed::Returned(call, outcome) => self.returned(call, outcome, member, turn),
            Deed::Woken | Deed::Answered(..) | Deed::Disconnected | Deed::Unanswered(_) => {}
        }
    }

    fn called(&mut self, id: CallId, op: &Op, member: &mut Member, turn: &Turn<'_, '_>) {
        let config = turn.settings.consumer;
        if let (Op::Poll { timeout, .. }, None) = (op, self.open) {
            (self.open, self.next) = (Some((id, turn.now + *timeout)), None);
            member.silent = None;
            if member.stage == Stage::Away {
                member.stage = Stage::Out;
            }
        } else if let (Op::Subscribe(topics), None) = (op, self.leaving) {
            if member.topics.is_empty() || member.stage == Stage::Failed {
                self.next = Some(turn.now + config.max_poll_interval);
                member.begin(Stage::Out);
                member.silent = None;
            }
            member.subscribes(topics);
        } else if let (Op::Unsubscribe | Op::Close, None) = (op, self.leaving) {
            self.leaving = Some((id, turn.now + config.request_timeout));
            self.leaves(member);
            member.is_leaving = true;
        }
    }

    fn leaves(&mut self, member: &Member) {
        // A static member of the classic protocol keeps its place (KIP-345).
        let must = member.stage == Stage::Stable && !(member.is_classic && member.is_static);
        self.farewell = if must { Farewell::Must } else { Farewell::May };
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "no other request leaves a group")]
    fn sent(&mut self, request: &Request, member: &Member, turn: &mut Turn<'_, '_>) {
        let is_right = match request {
            Request::LeaveGroup(_) => !member.is_static,
            Request::ConsumerGroupHeartbeat(beat) if beat.member_epoch < 0 => {
                beat.member_epoch == if beat.instance.is_some() { -2 } else { -1 }
            }
            _ => return,
        };
        must!(turn, is_right, "takes a static member for another, as it leaves");
        let may = std::mem::take(&mut self.farewell) != Farewell::No;
        must!(turn, may, "leaves its group without a reason");
    }

    fn returned(
        &mut self,
        call: &Call,
        outcome: &Outcome,
        member: &mut Member,
        turn: &mut Turn<'_, '_>,
    ) {
        if let Some((_, until)) = self.open.take_if(|(id, _)| *id == call.id) {
            let is_empty = matches!(outcome, Outcome::Polled(records) if records.is_empty());
            let may = !is_empty || until <= turn.now || self.leaving.is_some();
            must!(turn, may, "ends a poll without records before its time");
            let next = turn.now + turn.settings.consumer.max_poll_interval;
            self.next = (!member.topics.is_empty()).then_some(next);
            member.silent = (!turn.settings.consumer.heartbeat_while_working).then_some(turn.now);
        } else if let Some((_, until)) = self.leaving.take_if(|(id, _)| *id == call.id) {
            let owes = self.farewell == Farewell::Must && member.stage == Stage::Stable;
            must!(turn, !owes || until <= turn.now, "leaves its group without a word");
            (self.farewell, self.next) = (Farewell::No, None);
            member.has_left();
        } else if let Op::Poll { .. } = *call.op {
            must!(turn, matches!(outcome, Outcome::Failed(_)), "takes two polls at a time");
        }
    }

    pub fn settled(&mut self, member: &Member, reaches: bool, turn: &mut Turn<'_, '_>) {
        if let Some((_, until)) = self.open {
            turn.owes(until, "end a poll");
        }
        if !reaches && self.farewell == Farewell::Must {
            self.farewell = Farewell::May;
        }
        match (self.leaving, self.next) {
            (Some((_, until)), _) => turn.owes(until, "give up leaving its group"),
            // Without a coordinator there is nobody to tell, and any later step will do.
            (None, Some(next)) if reaches && member.stage == Stage::Stable => {
                turn.owes(next, "leave for want of a poll");
            }
            (None, _) => {}
        }
        let is_silent = member.stage == Stage::Away && self.farewell == Farewell::Must;
        must!(turn, !is_silent || member.is_leaving, "leaves its group without a word");
    }

    pub fn is_open(&self) -> bool {
        self.open.is_some()
    }
}
